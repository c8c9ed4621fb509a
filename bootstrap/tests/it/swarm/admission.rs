//! Who is admitted, and how nodes agree on it.

use super::*;

fn announced(outputs: &[GateOutput]) -> Admittance {
    outputs
        .iter()
        .find_map(|output| match output {
            GateOutput::Announce(admittance) => Some((**admittance).clone()),
            _ => None,
        })
        .unwrap()
}

fn revoke(by: u8, swarm: &SwarmBlock, targets: Vec<RevocationTarget>) -> GateInput {
    let body = Revocation {
        swarm: *swarm.id(),
        targets,
        issued_ms: NOW,
    };
    GateInput::Revoke(Verified::sign(&who(by), body).unwrap())
}

#[test]
fn founders_members_and_open_swarms_need_no_invitation() {
    let mut gate = Gatekeeper::new(swarm(), []);
    assert_eq!(
        verdict(&present(&mut gate, 1, &[], NOW)),
        Ok(Basis::Founder)
    );
    assert_eq!(
        verdict(&present(&mut gate, 9, &[], NOW)),
        Err(Refusal::NotInvited)
    );
    let invitation = sign(1, body(gate.swarm()));
    let bad = sign(9, body(gate.swarm()));
    // One that holds is enough, whatever else is shown.
    let outputs = present(&mut gate, 9, &[&bad, &invitation], NOW);
    let id = invitation_id(&invitation).unwrap();
    assert_eq!(verdict(&outputs), Ok(Basis::Invitation(id)));
    assert!(
        matches!(outputs[0], GateOutput::Persist(_)),
        "stored before anything is done"
    );
    assert_eq!(
        verdict(&present(&mut gate, 9, &[], NOW + 9 * DAY)),
        Ok(Basis::Member)
    );
    let many = vec![&bad; MAX_PRESENTED + 1];
    assert_eq!(
        verdict(&present(&mut gate, 8, &many, NOW)),
        Err(Refusal::TooMany(MAX_PRESENTED))
    );

    let open = swarm_of(Admission::Open, 5);
    let mut gate = Gatekeeper::new(open.clone(), []);
    assert_eq!(verdict(&present(&mut gate, 9, &[], NOW)), Ok(Basis::Open));
    gate.handle(
        revoke(1, &open, vec![RevocationTarget::Member(did(9))]),
        NOW,
    );
    assert_eq!(
        verdict(&present(&mut gate, 9, &[], NOW)),
        Err(Refusal::Revoked)
    );
}

#[test]
fn a_full_swarm_admits_nobody_more() {
    let swarm = swarm_of(Admission::Invited, 3);
    let mut gate = Gatekeeper::new(swarm.clone(), []);
    let invitation = sign(1, body(&swarm));
    assert!(verdict(&present(&mut gate, 9, &[&invitation], NOW)).is_ok());
    assert_eq!(
        verdict(&present(&mut gate, 8, &[&invitation], NOW)),
        Err(Refusal::Full)
    );
    assert!(verdict(&present(&mut gate, 9, &[&invitation], NOW)).is_ok());
}

#[test]
fn a_single_use_invitation_is_used_once_even_after_a_restart() {
    let swarm = swarm();
    let mut once = body(&swarm);
    once.max_uses = Some(1);
    let once = sign(1, once);
    let mut gate = Gatekeeper::new(swarm.clone(), []);
    let outputs = present(&mut gate, 9, &[&once], NOW);
    assert!(verdict(&outputs).is_ok());
    // Not at the same moment, not when the clock was set back, not by a restarted node.
    for peer in 3..9 {
        assert_eq!(
            verdict(&present(&mut gate, peer, &[&once], NOW)),
            Err(Refusal::UsedUp)
        );
        assert_eq!(
            verdict(&present(&mut gate, peer, &[&once], NOW - 50)),
            Err(Refusal::UsedUp)
        );
    }
    let stored: Vec<GateRecord> = records(&outputs)
        .iter()
        .map(|record| from_dag_cbor(&to_dag_cbor(record).unwrap()).unwrap())
        .collect();
    let mut again = Gatekeeper::new(swarm.clone(), stored.clone());
    assert_eq!(
        verdict(&present(&mut again, 8, &[&once], NOW)),
        Err(Refusal::UsedUp)
    );
    assert_eq!(
        verdict(&present(&mut again, 9, &[&once], NOW)),
        Ok(Basis::Member)
    );
    // Nor by putting out the one who used it.
    gate.handle(
        revoke(2, &swarm, vec![RevocationTarget::Member(did(9))]),
        NOW,
    );
    assert_eq!(
        verdict(&present(&mut gate, 8, &[&once], NOW)),
        Err(Refusal::UsedUp)
    );
    // A second signature over the same words is the same invitation.
    assert_eq!(
        invitation_id(&once).unwrap(),
        invitation_id(&sign(1, once.body.clone())).unwrap()
    );
}

#[test]
fn what_founders_revoke_no_longer_counts() {
    let swarm = swarm();
    let mut gate = Gatekeeper::new(swarm.clone(), []);
    let invitation = sign(1, body(&swarm));
    let mut by_delegate = body(&swarm);
    by_delegate.delegation = Some(delegation(1, 5, &swarm));
    let by_delegate = sign(5, by_delegate);
    assert!(verdict(&present(&mut gate, 9, &[&invitation], NOW)).is_ok());

    let target = RevocationTarget::Invitation(invitation_id(&invitation).unwrap());
    for (by, swarm) in [(9, &swarm), (5, &swarm), (1, &swarm_of(Admission::Open, 5))] {
        let outputs = gate.handle(revoke(by, swarm, vec![target.clone()]), NOW);
        assert!(
            matches!(outputs[..], [GateOutput::Ignored { .. }]),
            "{outputs:?}"
        );
    }
    let outputs = gate.handle(revoke(2, &swarm, vec![target.clone()]), NOW);
    assert!(matches!(outputs[..], [GateOutput::Persist(_)]));
    assert!(
        gate.handle(revoke(2, &swarm, vec![target]), NOW).is_empty(),
        "once is enough"
    );
    assert_eq!(
        verdict(&present(&mut gate, 8, &[&invitation], NOW)),
        Err(Refusal::Revoked)
    );
    assert!(gate.is_member(&did(9)), "those it let in stay");

    // A delegate put out, or its delegation taken back, takes its invitations along.
    let delegation = delegation_id(&delegation(1, 5, &swarm)).unwrap();
    for target in [
        RevocationTarget::Member(did(5)),
        RevocationTarget::Delegation(delegation),
    ] {
        let mut gate = Gatekeeper::new(swarm.clone(), []);
        assert!(verdict(&present(&mut gate, 7, &[&by_delegate], NOW)).is_ok());
        let records = records(&gate.handle(revoke(1, &swarm, vec![target]), NOW));
        assert_eq!(
            verdict(&present(&mut gate, 8, &[&by_delegate], NOW)),
            Err(Refusal::Revoked)
        );
        let mut again = Gatekeeper::new(swarm.clone(), records);
        assert_eq!(
            verdict(&present(&mut again, 8, &[&by_delegate], NOW)),
            Err(Refusal::Revoked)
        );
    }

    let outputs = gate.handle(
        revoke(1, &swarm, vec![RevocationTarget::Member(did(9))]),
        NOW,
    );
    assert!(matches!(outputs.last(), Some(GateOutput::Expel { .. })));
    assert!(!gate.is_member(&did(9)));
    let outputs = gate.handle(
        revoke(1, &swarm, vec![RevocationTarget::Member(did(2))]),
        NOW,
    );
    assert!(
        matches!(outputs[..], [GateOutput::Ignored { .. }]),
        "founders stay"
    );
    assert!(gate.is_member(&did(2)));
}

#[test]
fn nodes_that_admitted_two_by_one_invitation_agree_on_the_first() {
    let swarm = swarm();
    let mut once = body(&swarm);
    once.max_uses = Some(1);
    let once = sign(1, once);
    let (mut a, mut b) = (
        Gatekeeper::new(swarm.clone(), []),
        Gatekeeper::new(swarm.clone(), []),
    );
    let heard_a = announced(&present(&mut a, 8, &[&once], NOW + 20));
    let heard_b = announced(&present(&mut b, 9, &[&once], NOW + 10));
    let from = |by: u8, admittance: &Admittance| {
        GateInput::Heard(Box::new(
            Verified::sign(&who(by), admittance.clone()).unwrap(),
        ))
    };
    // A stranger's word, or one's word for oneself, is worth nothing.
    for by in [7, 9] {
        let outputs = a.handle(from(by, &heard_b), NOW + 30);
        assert!(matches!(outputs[..], [GateOutput::Ignored { .. }]));
    }
    let outputs = a.handle(from(2, &heard_b), NOW + 30);
    assert!(
        outputs
            .iter()
            .any(|o| matches!(o, GateOutput::Expel { peer, .. } if *peer == did(8)))
    );
    let outputs = b.handle(from(1, &heard_a), NOW + 30);
    assert!(matches!(
        &outputs[..],
        [GateOutput::Ignored {
            reason: Refusal::UsedUp,
            ..
        }]
    ));
    for gate in [&a, &b] {
        assert!(gate.is_member(&did(9)) && !gate.is_member(&did(8)));
    }
    assert!(a.handle(from(2, &heard_b), NOW + 31).is_empty(), "old news");
    // An admittance is believed after the invitation's end, if it was in time; none from before it.
    let mut late = Gatekeeper::new(swarm.clone(), []);
    late.handle(from(2, &heard_b), NOW + 5 * DAY);
    assert!(late.is_member(&did(9)));
    let mut early = heard_a.clone();
    early.at_ms = NOW - DAY;
    let outputs = late.handle(from(2, &early), NOW + 5 * DAY);
    assert!(matches!(outputs[..], [GateOutput::Ignored { .. }]));
}

/// A member cannot use what it reads in notices to put out who came by it, nor to let others in.
#[test]
fn a_notice_gives_nobody_the_invitation_in_it() {
    let swarm = swarm();
    let (once, own) = (held(&swarm, Some(1)), sign(1, body(&swarm)));
    let mut gate = Gatekeeper::new(swarm.clone(), []);
    assert!(verdict(&present(&mut gate, 5, &[&own], NOW + 10)).is_ok());
    let notice = announced(&present(&mut gate, 8, &[&once], NOW + 20));
    let foreign = claim(&SwarmKey::new([1; 32]), &once, &did(77)).unwrap();
    let mut renamed = notice.claim.clone().unwrap();
    renamed.body.peer = did(77);
    let other = held(&swarm, Some(2));
    for claim in [
        None,
        notice.claim.clone(),
        Some(foreign),
        Some(renamed),
        shown(77, &other),
    ] {
        let outputs = gate.handle(said(5, 77, &once, claim, NOW), NOW + 30);
        assert!(
            matches!(
                &outputs[..],
                [GateOutput::Ignored {
                    reason: Refusal::NotHeld,
                    ..
                }]
            ),
            "{outputs:?}"
        );
    }
    assert!(gate.is_member(&did(8)) && !gate.is_member(&did(77)));
    // Nor does it revive it, whatever its end and however many may use it.
    let endless = held(&swarm, None);
    assert!(verdict(&present(&mut gate, 9, &[&endless], NOW + 20)).is_ok());
    let late = said(5, 77, &endless, None, NOW + 30);
    gate.handle(late, NOW + 5 * DAY);
    assert!(!gate.is_member(&did(77)));
    // At the door as well, only the one who holds the string comes in.
    let bare = GateInput::Present {
        peer: did(78),
        invitations: vec![endless.clone()],
        claims: Vec::new(),
    };
    assert_eq!(verdict(&gate.handle(bare, NOW)), Err(Refusal::NotHeld));
    // What was told about who did hold it is believed.
    let mut far = Gatekeeper::new(swarm.clone(), []);
    let told = GateInput::Heard(Box::new(Verified::sign(&who(2), notice).unwrap()));
    far.handle(told, NOW + 5 * DAY);
    assert!(far.is_member(&did(8)));
}

/// Who holds a join string that several came by cannot put out those who came before it.
#[test]
fn nobody_says_that_somebody_came_before_it_came_itself() {
    const HOUR: u64 = 3_600_000;
    let swarm = swarm();
    let link = held(&swarm, Some(3));
    let mut gate = Gatekeeper::new(swarm.clone(), []);
    for (peer, hours) in [(8, 1), (9, 2), (5, 3)] {
        assert!(verdict(&present(&mut gate, peer, &[&link], NOW + hours * HOUR)).is_ok());
    }
    for at_ms in [NOW, NOW + HOUR, NOW + 2 * HOUR, NOW + 3 * HOUR - DAY / 240] {
        let lie = said(5, 77, &link, shown(77, &link), at_ms);
        let outputs = gate.handle(lie, NOW + 4 * HOUR);
        assert!(
            matches!(&outputs[..], [GateOutput::Ignored { .. }]),
            "{outputs:?}"
        );
    }
    for member in [8, 9, 5] {
        assert!(gate.is_member(&did(member)));
    }
    // Clocks differ by a little: what it says of the moment it came counts.
    let mut gate = Gatekeeper::new(swarm, []);
    assert!(verdict(&present(&mut gate, 5, &[&link], NOW + 3 * HOUR)).is_ok());
    let told = said(5, 8, &link, shown(8, &link), NOW + 3 * HOUR - 60_000);
    gate.handle(told, NOW + 4 * HOUR);
    assert!(gate.is_member(&did(8)));
}

/// One that keeps changing what it said makes no work and no records.
#[test]
fn changing_ones_word_makes_no_records_without_end() {
    let swarm = swarm();
    for max_uses in [Some(3), None] {
        let link = held(&swarm, max_uses);
        let mut gate = Gatekeeper::new(swarm.clone(), []);
        present(&mut gate, 8, &[&link], NOW + 2_000);
        let mut stored = 0;
        for n in 0..1_000 {
            let word = said(2, 8, &link, shown(8, &link), NOW + 1_500 - n);
            stored += records(&gate.handle(word, NOW + 3_000)).len();
        }
        assert!((1..=8).contains(&stored), "{stored} records");
    }
    // Nor do many names for one place.
    let link = held(&swarm, Some(1));
    let mut gate = Gatekeeper::new(swarm.clone(), []);
    present(&mut gate, 8, &[&link], NOW + 2_000);
    let mut stored = 0;
    for peer in 10..200 {
        let word = said(
            2,
            peer,
            &link,
            shown(peer, &link),
            NOW + 1_500 - u64::from(peer),
        );
        stored += records(&gate.handle(word, NOW + 3_000)).len();
    }
    assert!((1..=20).contains(&stored), "{stored} records");
}
