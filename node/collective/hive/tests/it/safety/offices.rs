//! Revisions count only under an office that was won.

use super::*;

/// A valid certificate of one vote for oneself.
fn own_certificate(who: &SigningIdentity, term: u64) -> Vec<u8> {
    let electorate: Vec<Did> = vec![who.did().clone()];
    let vote = ElectionMessage::Vote {
        term,
        candidate: who.did().clone(),
        electorate: electorate_digest(&electorate).unwrap(),
        timestamp: now_ms(),
    };
    let certificate = Certificate {
        term,
        mo: who.did().clone(),
        electorate,
        votes: vec![Verified::sign(who, vote).unwrap().into_signed()],
    };
    certificate.verify().unwrap();
    to_dag_cbor(&certificate).unwrap()
}

/// A sound revision by `who` in `term` under its own certificate; it sets the model's name.
fn own_revision(bus: &Bus, node: &Node, who: &SigningIdentity, term: u64) -> cid::Cid {
    let peer = who.did().peer_id().unwrap();
    let certificate = bus.plant(&peer, own_certificate(who, term));
    let delta = Delta {
        set: vec![Setting {
            path: vec!["optimization".into(), "model_version".into()],
            value: Some(json!("mine")),
        }],
        ..Delta::default()
    };
    let mut lesson = node
        .artifact("a better model", delta.clone())
        .into_signed()
        .body;
    lesson.nonce = format!("{term}");
    let lesson = Verified::sign(who, lesson).unwrap();
    let (artifact, bytes) = block::seal(&lesson).unwrap();
    bus.plant(&peer, bytes);
    let revision = Revision {
        parents: vec![node.hive.playbook().genesis],
        lamport: 1,
        term,
        certificate: Some(certificate),
        merged: vec![Merged {
            artifact,
            author: who.did().clone(),
            delta,
        }],
        evaluation: None,
        timestamp: now_ms(),
    };
    let (cid, bytes) = block::seal(&Verified::sign(who, revision).unwrap()).unwrap();
    assert_eq!(bus.plant(&peer, bytes), cid);
    cid
}

async fn refused(node: &Node, head: &cid::Cid, why: &str) {
    until("the refusal is audited", || {
        node.store
            .audit_after(0, 5000)
            .unwrap()
            .iter()
            .any(|record| {
                record.action == "revision_adopted"
                    && record.verdict == "refused"
                    && record.subject.as_deref() == Some(&head.to_string())
                    && record.detail.to_string().contains(why)
            })
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_of_ones_own_vote_changes_nobodys_playbook() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let genesis = a.hive.playbook().head;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let term = a.hive.office().unwrap().term;
    for (term, why) in [(term, "not"), (1, "not"), (TERM_MAX, "beyond")] {
        let head = own_revision(&bus, &a, &stranger, term);
        let update = Coordination::PlaybookUpdate {
            cid: head,
            timestamp: now_ms(),
        };
        say(&bus, &stranger, update);
        refused(&a, &head, why).await;
        refused(&b, &head, why).await;
    }
    assert_eq!(a.hive.playbook().head, genesis);
    assert_eq!(b.hive.playbook().head, genesis);
    // A node of the swarm that certifies itself gets no further than the swarm's MO lets it.
    let (mo, other) = if a.is_mo() { (&a, &b) } else { (&b, &a) };
    let head = own_revision(&bus, &a, &other.identity, TERM_MAX);
    let update = Coordination::PlaybookUpdate {
        cid: head,
        timestamp: now_ms(),
    };
    say(&bus, &other.identity, update);
    refused(mo, &head, "beyond").await;
    let cid = other
        .hive
        .publish(other.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[cid]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_was_mo_once_takes_nothing_back_later() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let [a, b, c] = start_all(&bus, dir.path()).await;
    let all = [&a, &b, &c];
    one_mo(&all).await;
    let lesson = a.lesson(&["disk"], "system_monitor");
    let lesson = a.hive.publish(lesson).await.unwrap();
    same_head(&all, &[lesson]).await;
    let former = all.into_iter().find(|node| node.is_mo()).unwrap();
    let office = former.hive.office().unwrap();
    step_down(former, || {
        let next = |node: &&Node| node.hive.office().is_some_and(|now| now.mo != office.mo);
        all.iter().all(next)
    })
    .await;
    one_mo(&all).await;

    let delta = Delta {
        revert: vec![lesson],
        ..Delta::default()
    };
    let undo = former.artifact("it misled", delta).into_signed().body;
    let undo = Verified::sign(&former.identity, undo).unwrap();
    let (artifact, bytes) = block::seal(&undo).unwrap();
    bus.plant(&former.peer, bytes);
    let revision = Revision {
        parents: vec![former.hive.playbook().head],
        lamport: former.hive.log(1).await.unwrap()[0].1.body().lamport + 1,
        term: office.term,
        certificate: Some(office.certificate),
        merged: vec![Merged {
            artifact,
            author: former.identity.did().clone(),
            delta: undo.body().delta.clone(),
        }],
        evaluation: None,
        timestamp: now_ms(),
    };
    let revision = Verified::sign(&former.identity, revision).unwrap();
    let (head, bytes) = block::seal(&revision).unwrap();
    bus.plant(&former.peer, bytes);
    let timestamp = now_ms();
    say(
        &bus,
        &former.identity,
        Coordination::PlaybookUpdate {
            cid: head,
            timestamp,
        },
    );
    for node in all.into_iter().filter(|node| node.peer != former.peer) {
        let why = if node.is_mo() {
            "takes back"
        } else {
            "not in office any more"
        };
        refused(node, &head, why).await;
    }
    let next = b.hive.publish(b.lesson(&["sum"], "calculator"));
    let next = next.await.unwrap();
    same_head(&all, &[lesson, next]).await;
    assert!(!a.hive.playbook().state.is_reverted(&lesson));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_takes_the_history_of_offices_it_never_saw() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let alone = a
        .hive
        .publish(a.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    until("merged alone", || a.hive.playbook().state.applied(&alone)).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let both = b
        .hive
        .publish(b.lesson(&["sum"], "calculator"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[alone, both]).await;
    let c = start(&bus, 3, &dir.path().join("c")).await;
    one_mo(&[&a, &b, &c]).await;
    same_head(&[&a, &b, &c], &[alone, both]).await;
    assert_eq!(c.hive.verify().await.unwrap().artifacts, 2);
}
