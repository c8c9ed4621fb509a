//! Who belongs to a swarm without a genesis.

use pagi_bootstrap::{
    Invitation, Nonce, Refusal, RevocationTarget, Roster, Stance, Statement, SwarmBlock,
    invitation_id,
};
use pagi_messages::{Did, SigningIdentity, Verified, cid_of};

use Stance::{Admitted, Joined, Revoked};

fn who(seed: u8) -> SigningIdentity {
    SigningIdentity::from_seed(&[seed; 32])
}

fn did(seed: u8) -> Did {
    who(seed).did().clone()
}

fn statement(author: u8, stance: Stance, node: u8, at_ms: u64) -> Verified<Statement> {
    let body = Statement {
        swarm: "pagi".to_owned(),
        subject: RevocationTarget::Member(did(node)),
        stance,
        invitation: None,
        at_ms,
    };
    Verified::sign(&who(author), body).unwrap()
}

/// 2 and 3 joined 1, and 4 joined 2.
const FAMILY: [(u8, Stance, u8); 6] = [
    (1, Admitted, 2),
    (2, Joined, 1),
    (1, Admitted, 3),
    (3, Joined, 1),
    (2, Admitted, 4),
    (4, Joined, 2),
];

/// The roster of `me` after it was offered the family's statements, and then `more`.
fn roster(me: u8, more: &[(u8, Stance, u8)]) -> Roster {
    let mut roster = Roster::new(did(me), "pagi".to_owned(), []);
    let family = FAMILY.iter().cycle().take(3 * FAMILY.len());
    let statements = family.map(|one| (one, 1)).chain(more.iter().zip(2..));
    for ((author, stance, node), at_ms) in statements {
        let _ = roster.accept(&statement(*author, *stance, *node, at_ms));
    }
    roster
}

fn members(me: u8, more: &[(u8, Stance, u8)]) -> Vec<u8> {
    let roster = roster(me, more);
    let is_member = |seed: &u8| roster.members().contains(&did(*seed));
    (1..10).filter(is_member).collect()
}

#[test]
fn all_members_agree_and_a_stranger_neither_gets_in_nor_pulls_anybody_in() {
    let claims = [(9, Joined, 1), (9, Admitted, 8), (9, Revoked, 2)];
    for me in 1..=4 {
        assert_eq!(members(me, &claims), [1, 2, 3, 4]);
    }
    assert_eq!(members(8, &claims), [8]);
}

#[test]
fn a_member_is_put_out_with_those_it_let_in_and_only_by_a_host() {
    for me in [1, 3] {
        assert_eq!(members(me, &[(1, Revoked, 2)]), [1, 3]);
        assert_eq!(members(me, &[(2, Revoked, 4)]), [1, 2, 3]);
        let back = [(1, Revoked, 2), (3, Admitted, 2), (2, Admitted, 9)];
        assert_eq!(members(me, &back), [1, 3]);
        let pardon = [(1, Revoked, 2), (1, Admitted, 2)];
        assert_eq!(members(me, &pardon), [1, 2, 3, 4]);
        // Claiming to have let a node in gives no power over it.
        let coup = [(4, Admitted, 1), (4, Revoked, 1), (4, Revoked, 3)];
        assert_eq!(members(me, &coup), [1, 2, 3, 4]);
    }
    assert_eq!(members(2, &[(2, Revoked, 1)]), [2, 4], "it has left");
}

#[test]
fn a_replayed_admission_does_not_undo_a_revocation() {
    let mut roster = roster(3, &[(1, Revoked, 2)]);
    let replayed = roster.accept(&statement(1, Admitted, 2, 1));
    assert_eq!(replayed, Err(Refusal::Known));
}

#[test]
fn a_proof_convinces_a_member_that_missed_the_admissions() {
    let joined = statement(3, Joined, 1, 1).into_signed();
    let mut absent = Roster::new(did(3), "pagi".to_owned(), [joined]);
    for statement in roster(4, &[]).proof(&did(3), &did(4)) {
        let _ = absent.accept(&statement.verify().unwrap());
    }
    assert!(absent.members().contains(&did(4)));
    assert!(roster(4, &[]).proof(&did(9), &did(4)).is_empty());
}

#[test]
fn a_member_cannot_make_a_node_store_statements_without_end() {
    let flip = |at_ms| statement(2, Admitted, 9, at_ms).into_signed();
    let admitted = statement(1, Admitted, 2, 1).into_signed();
    let stored = std::iter::repeat_n(flip(1), 2048).chain([admitted]);
    let mut roster = Roster::new(did(1), "pagi".to_owned(), stored);
    assert!(matches!(roster.check(&flip(2)), Err(Refusal::TooMany(_))));
    roster.accept(&statement(1, Revoked, 2, 2)).unwrap();
}

#[test]
fn an_invitation_ends_when_it_is_used_up_or_its_user_is_put_out() {
    let own = SwarmBlock::of_inviter("pagi", did(2), cid_of(b"playbook")).unwrap();
    let invitation = |max_uses| {
        let body = Invitation {
            swarm: *own.id(),
            invitee: None,
            issued_ms: 0,
            not_after_ms: 100,
            max_uses,
            key: None,
            delegation: None,
            nonce: Nonce::new([0; 16]),
        };
        Verified::sign(&who(2), body).unwrap().into_signed()
    };
    for (max_uses, revoker, refusal) in [
        (Some(1), None, Some(Refusal::UsedUp)),
        (None, None, None),
        (None, Some(1), Some(Refusal::Revoked)),
        (None, Some(2), Some(Refusal::Revoked)),
    ] {
        let (mut roster, invitation) = (roster(2, &[]), invitation(max_uses));
        let id = invitation_id(&invitation).ok();
        let user = RevocationTarget::Member(did(5));
        let admitted = roster.draft(user.clone(), Admitted, id, 10);
        let admitted = Verified::sign(&who(2), admitted).unwrap();
        roster.accept(&admitted).unwrap();
        if let Some(revoker) = revoker {
            let revoked = roster.draft(user, Revoked, None, 10);
            let revoked = Verified::sign(&who(revoker), revoked).unwrap();
            roster.accept(&revoked).unwrap();
        }
        let checked = roster.check_invitation(&own, &invitation, None, &did(6), 50);
        assert_eq!(checked.err(), refusal);
    }
}
