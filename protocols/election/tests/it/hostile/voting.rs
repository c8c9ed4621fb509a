//! Who gets a vote, and which votes count.

use super::*;

#[test]
fn nobody_gets_a_vote_while_the_mo_lives_but_the_mo_itself() {
    let mut bench = Bench::following();
    let rival = bench.candidate(3, 2, &[1, 2, 3, 4, 5]);
    assert_eq!(
        refused(&rival),
        Some(&Refusal::MoAlive {
            mo: did(2),
            term: 1
        })
    );
    assert_eq!(
        bench.machine.durable().term,
        1,
        "a refused candidate raises no term"
    );
    assert_eq!(votes(&bench.candidate(2, 2, &[1, 2, 3, 4, 5])), 1);
}

/// The other missed the dead MO's last heartbeat, and so knows earlier.
#[test]
fn a_member_that_still_had_an_mo_does_not_stand_against_one_that_already_calls() {
    let mut bench = Bench::following();
    let lease = bench.lease();
    bench.after(lease - 100);
    assert_eq!(votes(&bench.candidate(3, 2, &[1, 2, 3, 4, 5])), 0);
    bench.after(100);
    assert_eq!(bench.mo(), None);
    let calls = |outputs: &[Output]| {
        let call = |o: &&Output| matches!(o, Output::Send(ElectionMessage::Candidate { .. }));
        outputs.iter().find(call).cloned()
    };
    for _ in 0..8 {
        assert_eq!(calls(&bench.after(100)), None, "the other still calls");
    }
    let call = (0..50).find_map(|_| calls(&bench.after(100)));
    let Some(Output::Send(ElectionMessage::Candidate { term, .. })) = call else {
        panic!("it stands when the other has given up: {call:?}");
    };
    assert_eq!(term, 3, "above the term the other stood for");
}

#[test]
fn an_mo_with_a_reason_to_stand_again_is_not_held_up_by_others_that_call() {
    let mut bench = Bench::alone();
    // Long enough to judge certificates by the view.
    for _ in 0..6 {
        bench.after(1_000);
    }
    for n in 2..=70 {
        bench.give(Input::MemberSeen {
            did: did(n),
            reputation: 0,
        });
    }
    let mut stands = false;
    for term in 2..52 {
        let mut outputs = bench.candidate(3, term, &[2, 3, 4]);
        outputs.extend(bench.after(100));
        stands |= outputs
            .iter()
            .any(|o| matches!(o, Output::Send(ElectionMessage::Candidate { .. })));
    }
    assert!(
        stands,
        "it speaks for one of seventy, and is protected for a lease"
    );
}

#[test]
fn one_vote_a_term_and_repeats_of_it_are_equal() {
    let mut bench = Bench::vacant();
    let first = bench.candidate(3, 2, &[1, 2, 3, 4, 5]);
    let persist = first
        .iter()
        .position(|output| matches!(output, Output::Persist(_)));
    let send = first
        .iter()
        .position(|output| matches!(output, Output::Send(_)));
    assert!(persist.is_some() && persist < send, "{first:?}");
    assert_eq!(
        votes(&bench.candidate(3, 2, &[1, 2, 3, 4, 5])),
        1,
        "a repeat"
    );
    assert_eq!(
        votes(&bench.candidate(3, 2, &[1, 3, 4, 5])),
        0,
        "another electorate"
    );
    assert_eq!(
        votes(&bench.candidate(4, 2, &[1, 2, 3, 4, 5])),
        0,
        "another candidate"
    );
    let hasty = bench.candidate(4, 3, &[1, 2, 3, 4, 5]);
    assert_eq!(refused(&hasty), Some(&Refusal::Promised(did(3))));

    // The same after a restart from what was persisted.
    let mut bench = Bench::new(bench.machine.durable().clone());
    for n in 2..=5 {
        bench.give(Input::MemberSeen {
            did: did(n),
            reputation: 0,
        });
    }
    bench.now += 1_501;
    assert_eq!(votes(&bench.candidate(4, 2, &[1, 2, 3, 4, 5])), 0);
    assert_eq!(votes(&bench.candidate(3, 2, &[1, 3, 4, 5])), 0);
    assert_eq!(votes(&bench.candidate(3, 2, &[1, 2, 3, 4, 5])), 1);
}

#[test]
fn an_elector_tells_a_candidate_once_which_term_it_is_at() {
    let declined = |outputs: &[Output]| {
        let told = |o: &&Output| matches!(o, Output::Send(ElectionMessage::Declined { .. }));
        outputs.iter().filter(told).count()
    };
    let mut bench = Bench::vacant();
    assert_eq!(declined(&bench.candidate(3, 7, &[1, 3, 4, 5])), 0);
    bench.after(5_000);
    assert_eq!(declined(&bench.candidate(4, 6, &[1, 3, 4, 5])), 1);
    assert_eq!(declined(&bench.candidate(4, 6, &[1, 3, 4, 5])), 0);
    // Whether others are ahead is nothing to a candidate.
    assert_eq!(declined(&bench.candidate(5, 6, &[3, 4, 5])), 0);
}

#[test]
fn absurd_terms_get_no_vote_and_move_no_term() {
    let mut bench = Bench::vacant();
    let term = bench.machine.durable().term;
    for absurd in [term + 1_000_001, TERM_MAX, TERM_MAX + 1, u64::MAX] {
        let outputs = bench.candidate(3, absurd, &[1, 2, 3, 4, 5]);
        assert!(
            matches!(refused(&outputs), Some(Refusal::TermJump { .. })),
            "{outputs:?}"
        );
        let hint = ElectionMessage::Ahead {
            term: absurd,
            to: did(1),
            timestamp: bench.now,
        };
        assert!(matches!(
            bench.refusal(3, hint),
            Some(Refusal::TermJump { .. })
        ));
        let weak = certificate(absurd, 3, &[3], &[3]);
        assert!(matches!(
            bench.heartbeat(3, 1, &weak),
            Some(Refusal::TermJump { .. })
        ));
    }
    assert_eq!(bench.machine.durable().term, term);
    // A mandate of known voters may be any distance ahead, up to the last term.
    let mandate = certificate(TERM_MAX, 3, &[1, 2, 3, 4, 5], &[3, 4, 5]);
    assert_eq!(bench.heartbeat(3, 1, &mandate), None);
    bench.after(6_001);
    bench.after(6_000);
    let status = bench.machine.status(bench.now);
    assert_eq!(status.role, Role::Waiting);
    assert!(
        status.why_not_me.contains("is the last there is"),
        "{}",
        status.why_not_me
    );
}

#[test]
fn narrow_and_malformed_electorates_get_no_vote() {
    let mut bench = Bench::vacant();
    let narrow = bench.candidate(3, 2, &[1, 3]);
    assert!(matches!(
        refused(&narrow),
        Some(Refusal::NarrowElectorate { electorate: 2, .. })
    ));
    for electorate in [vec![], vec![did(3), did(3), did(3), did(3)]] {
        let body = ElectionMessage::Candidate {
            term: 2,
            electorate,
            heard: 0,
            timestamp: bench.now,
        };
        assert_eq!(bench.refusal(3, body), Some(Refusal::MalformedElectorate));
    }
    let long_ago = ElectionMessage::Candidate {
        term: 2,
        electorate: dids(&[1, 2, 3, 4, 5]),
        heard: 0,
        timestamp: bench.now - 200_000,
    };
    assert!(matches!(
        bench.refusal(3, long_ago),
        Some(Refusal::OutOfTime(_))
    ));
}

#[test]
fn votes_from_outside_and_second_votes_do_not_count() {
    let mut bench = Bench::vacant();
    // Let node 1 stand.
    let (term, electorate) = (0..100)
        .find_map(|_| {
            bench.after(50).into_iter().find_map(|output| match output {
                Output::Send(ElectionMessage::Candidate {
                    term, electorate, ..
                }) => Some((term, electorate)),
                _ => None,
            })
        })
        .expect("it stands");
    assert!(
        !electorate.contains(&did(2)),
        "the MO that fell silent has no vote"
    );
    let vote = |candidate, timestamp| ElectionMessage::Vote {
        term,
        candidate: did(candidate),
        electorate: electorate_digest(&electorate).unwrap(),
        timestamp,
    };
    let now = bench.now;
    assert_eq!(
        bench.refusal(77, vote(1, now)),
        Some(Refusal::OutsideElectorate)
    );
    assert_eq!(bench.refusal(3, vote(4, now)), None);
    assert_eq!(
        bench.refusal(3, vote(1, now)),
        Some(Refusal::DoubleVote(term))
    );
    for (voter, wins) in [(1, false), (4, false), (4, false), (5, true)] {
        let outputs = bench.say(voter, vote(1, now));
        let elected = outputs
            .iter()
            .any(|output| matches!(output, Output::Elected { .. }));
        assert_eq!(elected, wins, "vote of {voter}: {outputs:?}");
    }
    assert!(bench.machine.is_mo());
    let leader = bench.machine.leader().unwrap();
    assert_eq!(leader.certificate.verify(), Ok(()));
    assert_eq!(bench.machine.status(bench.now).why_not_me, "");
}

#[test]
fn a_candidate_that_never_shows_a_certificate_holds_up_nobody_for_long() {
    let mut bench = Bench::vacant();
    let vacant_since = bench.now;
    let mut term = 10;
    // It calls in a new term before anybody else may.
    while bench.now < vacant_since + 60_000 {
        term += 1;
        let call = ElectionMessage::Candidate {
            term,
            electorate: dids(&[1, 3, 4, 5]),
            heard: 0,
            timestamp: bench.now,
        };
        bench.say(3, call);
        for _ in 0..9 {
            let stands = |o: &Output| matches!(o, Output::Send(ElectionMessage::Candidate { .. }));
            if bench.after(100).iter().any(stands) {
                return;
            }
        }
    }
    panic!("nobody else stands in a minute");
}

#[test]
fn a_second_vote_is_found_in_a_certificate() {
    let mut bench = Bench::vacant();
    let all = [1, 2, 3, 4, 5];
    let first = certificate(3, 3, &all, &[3, 4, 5]);
    assert_eq!(bench.heartbeat(3, 1, &first), None);
    // 2 wins the same term, and 5 is among those who voted for both.
    let second = certificate(3, 2, &all, &[1, 2, 5]);
    let beat = ElectionMessage::Heartbeat {
        term: 3,
        timestamp: bench.now,
        seq: 1,
        certificate: second,
    };
    let outputs = bench.say(2, beat);
    let twice = Output::Refused {
        author: did(5),
        reason: Refusal::DoubleVote(3),
    };
    assert!(outputs.contains(&twice), "{outputs:?}");
    let blamed =
        |o: &&Output| matches!(o, Output::Refused { reason, .. } if reason.is_misbehaviour());
    assert_eq!(outputs.iter().filter(blamed).count(), 1, "{outputs:?}");
}
