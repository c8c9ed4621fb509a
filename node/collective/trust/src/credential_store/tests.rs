use pagi_credentials::issue;
use pagi_messages::SigningIdentity;

use super::*;

const NOW: u64 = 1_700_000_000;

fn who(seed: u8) -> SigningIdentity {
    SigningIdentity::from_seed(&[seed; 32])
}

fn vouch(by: u8, subject: u8, from: u64, until: u64) -> Value {
    let claims = Claims::Reputation {
        reputation_score: 1.0,
        contributions: json!([]),
    };
    issue(&who(by), who(subject).did(), &claims, from, until, None).unwrap()
}

fn kept(document: Value, own: bool) -> Kept {
    Kept {
        document,
        own,
        public: true,
    }
}

#[test]
fn what_is_early_or_late_is_no_fault_of_who_passed_it_on() {
    let one = vouch(1, 2, NOW, NOW + 60);
    for now in [NOW - 1, NOW + 61] {
        assert_eq!(refused(&verify(&one, now).unwrap_err()), Heard::Known);
    }
    let mut proof_over = one.clone();
    proof_over["proof"]["expires"] = json!("2001-01-01T00:00:00Z");
    let list = StatusList::new(who(1).did()).issue(&who(1), NOW).unwrap();
    let early = StatusList::verify(&list, NOW - 1).unwrap_err();
    assert_eq!(refused(&early), Heard::Known);
    // What is forged or malformed is, whatever the time.
    let mut forged = one.clone();
    forged["credentialSubject"]["reputationScore"] = json!(0.5);
    let mut stretched = one.clone();
    stretched["validUntil"] = json!("2100-01-01T00:00:00Z");
    for bad in [forged, stretched, proof_over, json!({}), json!("x")] {
        let refused = refused(&verify(&bad, NOW + 61).unwrap_err());
        assert!(matches!(refused, Heard::Bad(_)), "{bad}: {refused:?}");
    }
}

#[test]
fn what_is_over_is_told_to_nobody_counts_for_nothing_and_goes() {
    let (short, long, old) = (
        vouch(1, 2, NOW - 90, NOW + 10),
        vouch(1, 3, NOW - 90, NOW + 1_000_000),
        vouch(1, 4, NOW - 90, NOW - 10),
    );
    let own = vouch(9, 5, NOW - 90, NOW + 10);
    let documents = [("short", short, false), ("long", long.clone(), false)];
    let rest = [("old", old, false), ("own", own, true)];
    let all = documents.into_iter().chain(rest);
    let all = all.map(|(id, document, own)| (id.to_owned(), kept(document, own)));
    let mut store = CredentialStore::new(all, [], NOW);
    let mut brought = kept(vouch(1, 6, NOW - 90, NOW - 10), false);
    brought.public = false;
    store.put("brought".to_owned(), brought, NOW);
    store.put("damaged".to_owned(), kept(json!({"a": 1}), false), NOW);
    assert_eq!(store.public(10, NOW).0.len(), 3);
    assert_eq!(store.public(2, NOW).0.len(), 2);
    assert_eq!(store.public(10, NOW + 11).0, [long.to_string()]);
    let roots = vec![who(1).did().clone()];
    let standing = |store: &mut CredentialStore, of: u8, now| {
        let found = store.standings(roots.clone(), Did::clone, now);
        found.get(who(of).did()).map_or(0.0, |one| one.standing)
    };
    assert!(standing(&mut store, 2, NOW) > 0.0);
    assert_eq!(standing(&mut store, 4, NOW), 0.0);
    assert_eq!(standing(&mut store, 2, NOW + 11), 0.0);
    assert!(standing(&mut store, 3, NOW + 11) > 0.0);
    assert!(store.over(NOW + 60).is_empty(), "it is kept for a while");
    let over = store.over(NOW + 2 * KEPT_ON_S);
    assert_eq!(over, ["old", "short"]);
    store.remove(&over);
    assert_eq!(store.slots.len(), 4);
    assert!(store.get("own").is_some() && store.get("old").is_none());
}

#[test]
fn signatures_are_checked_once_and_standings_reckoned_when_something_changed() {
    let one = vouch(1, 2, NOW, NOW + 1_000_000);
    let mut store = CredentialStore::new([("one".to_owned(), kept(one, false))], [], NOW);
    let roots = vec![who(1).did().clone()];
    let first = store.standings(roots.clone(), Did::clone, NOW);
    // Were the document read again, its signature would not hold now.
    if let Some(slot) = store.slots.get_mut("one") {
        slot.kept.document["credentialSubject"]["reputationScore"] = json!(0.25);
    }
    assert!(Arc::ptr_eq(
        &first,
        &store.standings(roots.clone(), Did::clone, NOW + 1)
    ));
    let soon = store.reckoned(NOW + GOOD_FOR_S - 1).unwrap();
    assert!(Arc::ptr_eq(&first, &soon));
    assert!(store.reckoned(NOW + GOOD_FOR_S).is_none());
    let later = store.standings(roots.clone(), Did::clone, NOW + RECKONED_S);
    assert!(later[who(2).did()].standing > 0.0);
    let two = vouch(2, 3, NOW, NOW + 1_000_000);
    store.put("two".to_owned(), kept(two, false), NOW + RECKONED_S);
    let changed = store.standings(roots.clone(), Did::clone, NOW + RECKONED_S);
    assert!(changed[who(3).did()].standing > 0.0);
    let list = {
        let mut list = StatusList::new(who(2).did());
        list.revoke(0);
        list.issue(&who(2), NOW).unwrap()
    };
    store.put_list(StatusList::verify(&list, NOW).unwrap(), list);
    assert!(store.reckoned(NOW).is_none());
    let other = vec![who(2).did().clone()];
    assert_eq!(
        store.standings(other, Did::clone, NOW + RECKONED_S)[who(2).did()].standing,
        1.0
    );
}

#[test]
fn what_was_revoked_stays_so_whatever_list_comes_later() {
    let list = |places: &[u64], at| {
        let mut list = StatusList::new(who(1).did());
        assert!(places.iter().all(|place| list.revoke(*place)));
        let document = list.issue(&who(1), at).unwrap();
        (StatusList::verify(&document, NOW + 9).unwrap(), document)
    };
    let claims = Claims::Membership {
        swarm: "s".into(),
        role: "r".into(),
    };
    let entry = pagi_credentials::StatusEntry {
        list: pagi_credentials::list_id(who(1).did()),
        index: 7,
    };
    let one = issue(&who(1), who(2).did(), &claims, NOW, NOW + 99, Some(&entry)).unwrap();
    let one = verify(&one, NOW).unwrap();
    let mut store = CredentialStore::default();
    assert_eq!(store.status(&one), None);
    let (early, document) = list(&[7], NOW);
    store.put_list(early, document);
    // A key that came back from a backup without its account starts again.
    let (late, document) = list(&[8], NOW + 5);
    assert!(!store.knows(&late));
    assert_eq!(store.beside(&late).len(), 1);
    store.put_list(late, document);
    let both = store.lists_of(who(1).did());
    assert_eq!(both.len(), 2);
    let mut again = CredentialStore::new([], both, NOW + 9);
    assert_eq!(again.status(&one), Some(Err(CredentialError::Revoked)));
    assert_eq!(again.revoked_by(who(1).did()), [7, 8]);
    // Nor can one who has the key push it out, with lists that each take back something else.
    for place in 20..26 {
        let (other, document) = list(&[place], NOW + 5);
        again.put_list(other, document.clone());
        assert_eq!(again.has_list(&document), place < 22);
    }
    assert_eq!(again.status(&one), Some(Err(CredentialError::Revoked)));
    assert_eq!(again.lists_of(who(1).did()).len(), MAX_LISTS);
    // What there is no room to tell is taken back all the same, also after a restart.
    let (next, document) = list(&[30], NOW + 5);
    let stored = again.stored_with(&next, document);
    let restarted = CredentialStore::new([], stored, NOW + 9);
    let taken = [7, 8, 20, 21, 22, 23, 24, 25, 30];
    assert_eq!(restarted.revoked_by(who(1).did()), taken);
    assert_eq!(restarted.lists_of(who(1).did()).len(), MAX_LISTS);
    assert!(restarted.knows(&next) && !again.knows(&next));
    assert!(restarted.lists[who(1).did()].taken.len() < 1_000);
    let (whole, document) = list(&[7, 8, 9, 20, 21], NOW + 6);
    assert!(again.beside(&whole).is_empty());
    again.put_list(whole.clone(), document);
    assert_eq!(again.lists_of(who(1).did()).len(), 1);
    assert!(again.knows(&whole) && again.knows(&list(&[8], NOW + 7).0));
    assert_eq!(again.spare_list(1, |_| false).as_ref(), Some(who(1).did()));
    assert!(again.spare_list(2, |_| false).is_none() && again.spare_list(1, |_| true).is_none());
}

#[test]
fn a_list_with_an_end_is_not_sound_nor_is_one_without_measure() {
    let mut list = StatusList::new(who(1).did());
    let document = list.issue(&who(1), NOW).unwrap();
    assert!(is_sound(&list, &document));
    let mut over = document.clone();
    over["validUntil"] = json!("2100-01-01T00:00:00Z");
    assert!(!is_sound(&list, &over));
    let mut over = document.clone();
    over["proof"]["expires"] = json!("2100-01-01T00:00:00Z");
    assert!(!is_sound(&list, &over));
    list.id = "urn:x".to_owned();
    assert!(!is_sound(&list, &document));
}

#[test]
fn one_issuer_does_not_have_all_places() {
    let documents = [vouch(1, 2, NOW, NOW + 9), vouch(1, 3, NOW, NOW + 9)];
    let documents = documents.into_iter().zip(["a", "b"]);
    let all = documents.map(|(document, id)| (id.to_owned(), kept(document, false)));
    let store = CredentialStore::new(all, [], NOW);
    let takes = |issuer: u8, most| store.takes(who(issuer).did(), most);
    assert!(!takes(1, 20) && takes(1, 21) && takes(2, 20) && !takes(2, 2));
}

#[test]
fn vouches_go_on_for_whoever_took_the_place_of_a_key() {
    let vouches = [vouch(1, 2, NOW, NOW + 99), vouch(2, 3, NOW, NOW + 99)];
    let vouches = vouches.into_iter().zip(["a", "b"]);
    let all = vouches.map(|(document, id)| (id.to_owned(), kept(document, false)));
    let mut store = CredentialStore::new(all, [], NOW);
    // 1 is 11 by now, and 2 is 12.
    let current = |did: &Did| match did {
        did if did == who(1).did() => who(11).did().clone(),
        did if did == who(2).did() => who(12).did().clone(),
        did => did.clone(),
    };
    let seen = store.standings(vec![who(11).did().clone()], current, NOW);
    for heir in [2, 12, 3] {
        assert!(seen[who(heir).did()].standing > 0.5, "{heir}");
    }
}

#[test]
fn one_that_comes_early_holds_when_its_time_comes() {
    let early = vouch(1, 2, NOW + 100, NOW + 1_000);
    let mut store = CredentialStore::new([("one".to_owned(), kept(early, false))], [], NOW);
    assert!(store.public(9, NOW).0.is_empty() && store.over(NOW).is_empty());
    assert_eq!(store.public(9, NOW + 100).0.len(), 1);
}
