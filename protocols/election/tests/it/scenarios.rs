//! Swarms in fair and foul weather.

use pagi_election::{Durable, Input, Role};
use pagi_simulator::Network;

use crate::{
    invariants::{check, one_mo_per_component, one_vote_per_term, safety},
    sim::Sim,
};

const LEASE: u64 = 6_000;
const SETTLE: u64 = 1_500;
/// Call, vote and heartbeat at the longest delay, and the jitter before the first call.
const VOTE_ROUND: u64 = 3 * 100 + 200;

fn agreed(sim: &Sim) -> bool {
    one_mo_per_component(sim).is_ok()
}

/// Runs for `leases` and expects agreement by then.
fn expect_agreement(sim: &mut Sim, seed: u64, what: &str, leases: u64) {
    sim.run_for(leases * LEASE);
    check(seed, what, one_mo_per_component(sim));
    check(seed, what, safety(sim));
}

/// An agreed swarm.
fn settled(seed: u64, n: usize, loss: u64) -> Sim {
    let mut sim = Sim::started(seed, n, Network::with_loss(loss));
    expect_agreement(&mut sim, seed, "first election", 3);
    sim
}

fn first_election(n: usize, seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let mut sim = Sim::started(seed, n, Network::with_loss(0));
        let took = sim.run_until(3 * LEASE, agreed);
        assert!(
            took.is_some_and(|ms| ms <= SETTLE + VOTE_ROUND + 1_200),
            "seed {seed}: {n} nodes took {took:?} ms without loss"
        );
        check(seed, "first election", safety(&sim));
        let mo = sim.mo().unwrap();
        sim.run_for(LEASE);
        assert_eq!(sim.mo(), Some(mo), "seed {seed}: the first MO stays");

        let mut sim = Sim::started(seed, n, Network::with_loss(10));
        expect_agreement(&mut sim, seed, "first election at 10 % loss", 3);
    }
}

#[test]
fn nodes_that_start_together_agree_within_settling_and_a_vote_round() {
    for n in [1, 2, 3, 5, 7] {
        first_election(n, 0..15);
    }
    // Here the follower loses its lease to bad luck, elects itself alone at a higher term, and
    // the two then wait for each other's vote unless one concedes.
    first_election(2, 31..32);
}

#[test]
fn thirty_one_nodes_agree() {
    first_election(31, 0..3);
}

#[test]
fn a_hundred_nodes_agree_with_an_electorate_of_thirty_one() {
    let seed = 1;
    let mut sim = Sim::started(seed, 100, Network::with_loss(2));
    let took = sim.run_until(3 * LEASE, agreed);
    assert!(
        took.is_some(),
        "seed {seed}: {:?}",
        one_mo_per_component(&sim)
    );
    check(seed, "hundred", safety(&sim));
    let certificate = sim.leader(0).unwrap().certificate;
    assert_eq!(certificate.verify(), Ok(()));
    assert_eq!(
        (certificate.electorate.len(), certificate.votes.len()),
        (31, 16)
    );
}

/// Fifty nodes share a machine that needs longer to carry one round of votes than a candidate waits.
/// Whoever then asks all the more only makes it worse.
#[test]
fn a_machine_that_is_too_slow_for_a_round_of_votes_still_gets_an_mo() {
    for seed in 0..3 {
        let mut sim = Sim::new(seed, 50, Network::with_loss(0));
        sim.cost_us = 900;
        for node in 0..sim.len() {
            sim.start(node);
        }
        let took = sim.run_until(6 * LEASE, agreed);
        assert!(
            took.is_some(),
            "seed {seed}: {:?}, {} messages",
            one_mo_per_component(&sim),
            sim.trace.sent
        );
        let mo = sim.mo();
        sim.run_for(LEASE);
        let sent = sim.trace.sent;
        sim.run_for(2 * LEASE);
        assert_eq!(sim.mo(), mo, "seed {seed}: the first MO stays");
        let more = sim.trace.sent - sent;
        assert!(
            more < 30,
            "seed {seed}: {more} messages in two quiet leases"
        );
        check(seed, "slow machine", safety(&sim));
    }
}

/// A machine that is busy with other things as well: whoever answers, answers seconds later.
#[test]
fn nodes_that_hear_each_other_late_still_get_an_mo() {
    for seed in 0..10 {
        let net = Network {
            delay_ms: (500, 3_500),
            ..Network::with_loss(0)
        };
        let mut sim = Sim::new(seed, 50, net);
        for node in 0..sim.len() {
            sim.start(node);
        }
        let took = sim.run_until(8 * LEASE, agreed);
        assert!(took.is_some(), "seed {seed}: {} messages", sim.trace.sent);
        check(seed, "late", safety(&sim));
    }
}

#[test]
fn a_newcomer_follows_at_once_and_disturbs_nobody() {
    for seed in 0..20 {
        let mut sim = Sim::new(seed, 4, Network::with_loss(0));
        (0..3).for_each(|node| sim.start(node));
        sim.run_for(3 * LEASE);
        let mo = sim.mo().unwrap();
        let term = sim.leader(mo).unwrap().term;
        sim.start(3);
        let took = sim.run_until(LEASE, agreed);
        assert!(
            took.is_some_and(|ms| ms <= SETTLE),
            "seed {seed}: took {took:?} ms"
        );
        sim.run_for(2 * LEASE);
        assert_eq!(
            sim.leader(3).map(|leader| leader.term),
            Some(term),
            "seed {seed}"
        );
        assert_eq!(sim.mo(), Some(mo), "seed {seed}");
    }
}

#[test]
fn nodes_whose_drivers_report_no_members_agree_by_heartbeats_alone() {
    for seed in 0..20 {
        let mut sim = Sim::new(seed, 4, Network::with_loss(5));
        sim.reports_members = false;
        (0..4).for_each(|node| sim.start(node));
        expect_agreement(&mut sim, seed, "no reports", 3);
        let before = sim.trace.changes.len();
        sim.run_for(20 * LEASE);
        assert_eq!(sim.trace.changes.len(), before, "seed {seed}: flaps");
    }
}

#[test]
fn a_dead_mo_is_replaced_within_two_leases() {
    for (n, seeds) in [(2, 50), (3, 100), (5, 200), (31, 2)] {
        let mut slow = Vec::new();
        for seed in 0..seeds {
            let mut sim = settled(seed, n, seed % 11);
            let mo = sim.mo().unwrap();
            sim.crash(mo);
            let took = sim.run_until(5 * LEASE, agreed);
            let Some(took) = took else {
                panic!("seed {seed}: {n} nodes: {:?}", one_mo_per_component(&sim))
            };
            if took > 2 * LEASE {
                slow.push((seed, took));
            }
            check(seed, "replacement", safety(&sim));
        }
        let allowed = usize::try_from(seeds / 100).unwrap();
        assert!(
            slow.len() <= allowed,
            "{n} nodes: too slow (seed, ms): {slow:?}"
        );
    }
}

#[test]
fn ten_percent_loss_changes_no_mo_in_a_hundred_leases() {
    for (n, seeds, leases) in [(3, 10, 100), (5, 10, 100), (31, 1, 10)] {
        for seed in 0..seeds {
            let mut sim = settled(seed, n, 10);
            let before = sim.trace.changes.len();
            sim.run_for(leases * LEASE);
            let changes = &sim.trace.changes[before..];
            assert!(changes.is_empty(), "seed {seed}: {n} nodes: {changes:?}");
            check(seed, "steady state", safety(&sim));
        }
    }
}

#[test]
fn every_part_of_a_split_swarm_has_an_mo_and_the_healed_swarm_has_one() {
    for seed in 0..60 {
        let n = [2, 3, 4, 5, 7][seed as usize % 5];
        let mut sim = settled(seed, n, 5);
        for node in 0..n {
            let group = sim.rng.index(3);
            sim.set_group(node, group);
        }
        expect_agreement(&mut sim, seed, "split", 3);
        sim.heal();
        expect_agreement(&mut sim, seed, "healed", 3);
        let before = sim.trace.changes.len();
        let electorate = sim.leader(0).unwrap().certificate.electorate.len();
        assert!(
            electorate * 2 > n,
            "seed {seed}: {electorate} of {n} is no mandate"
        );
        sim.run_for(5 * LEASE);
        assert_eq!(
            sim.trace.changes.len(),
            before,
            "seed {seed}: flaps after healing"
        );
    }
}

#[test]
fn two_lone_nodes_that_meet_keep_one_of_their_mos_and_give_it_a_mandate() {
    for seed in 0..50 {
        let mut sim = Sim::new(seed, 2, Network::with_loss(seed % 11));
        sim.set_group(1, 1);
        sim.start(0);
        sim.start(1);
        expect_agreement(&mut sim, seed, "alone", 2);
        let before = sim.trace.changes.len();
        sim.heal();
        expect_agreement(&mut sim, seed, "met", 2);
        assert_eq!(
            sim.trace.changes.len(),
            before + 1,
            "seed {seed}: one gives way, once"
        );
        assert_eq!(
            sim.leader(0).unwrap().certificate.votes.len(),
            2,
            "seed {seed}"
        );
    }
}

#[test]
fn a_lone_node_with_a_far_higher_term_does_not_take_the_office() {
    for seed in 0..20 {
        let mut sim = settled(seed, 5, 5);
        let loner = (0..5).find(|node| Some(*node) != sim.mo()).unwrap();
        let mo = sim.mo().unwrap();
        sim.set_group(loner, 1);
        for _ in 0..3 {
            sim.run_for(LEASE);
            sim.crash(loner);
            sim.start(loner);
        }
        sim.run_for(3 * LEASE);
        let ahead = sim.leader(loner).unwrap().term;
        assert!(ahead > sim.leader(mo).unwrap().term, "seed {seed}");
        sim.heal();
        expect_agreement(&mut sim, seed, "loner back", 3);
        assert_eq!(sim.mo(), Some(mo), "seed {seed}");
        assert!(
            sim.leader(mo).unwrap().term > ahead,
            "seed {seed}: followed terms never fall"
        );
    }
}

/// A minute of everything going wrong.
fn chaos(seed: u64, n: usize) -> Sim {
    let loss = seed % 11;
    let mut sim = Sim::started(
        seed,
        n,
        Network {
            duplicate_percent: 10,
            ..Network::with_loss(loss)
        },
    );
    for _ in 0..30 {
        let pause = sim.rng.between(100, 3_500);
        sim.run_for(pause);
        let node = sim.rng.index(n);
        match sim.rng.index(7) {
            0 => {
                let group = sim.rng.index(2);
                sim.set_group(node, group);
            }
            1 => sim.heal(),
            2 => sim.crash(node),
            3 | 4 => {
                let outputs = sim.rng.index(6);
                sim.crash_after(node, outputs);
            }
            5 => {
                let by = sim.rng.between(0, 20_000) as i64 - 10_000;
                sim.step_clock(node, by);
            }
            _ => sim.drive(node, Input::StepDown),
        }
        for node in 0..n {
            if !sim.is_up(node) && sim.rng.percent(60) {
                sim.start(node);
            }
        }
    }
    sim
}

#[test]
fn after_chaos_and_three_quiet_leases_every_component_has_one_mo() {
    // More on request, to look for what two hundred do not find.
    let seeds = std::env::var("PAGI_TEST_SEEDS").map_or(200, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let n = [3, 5, 5, 7][seed as usize % 4];
        let mut sim = chaos(seed, n);
        check(seed, "chaos", safety(&sim));
        // Quiet: no more crashes, no more moves; the loss stays.
        for node in 0..n {
            sim.crash_after(node, usize::MAX);
            if !sim.is_up(node) && seed % 2 == 0 {
                sim.start(node);
            }
        }
        expect_agreement(&mut sim, seed, "quiet after chaos", 3);
    }
}

/// Survivors of a dead MO crash around their vote, and then each starts over alone.
fn crash_around_the_vote(seed: u64, outputs: usize, commits_late: bool) -> Sim {
    let mut sim = settled(seed, 3, 0);
    sim.commits_late = commits_late;
    let mo = sim.mo().unwrap();
    sim.crash(mo);
    let survivors: Vec<usize> = (0..3).filter(|node| *node != mo).collect();
    sim.run_until(2 * LEASE, |sim| {
        survivors.iter().all(|node| sim.leader(*node).is_none())
    });
    for node in &survivors {
        sim.crash_after(*node, outputs);
    }
    sim.run_for(LEASE);
    for node in &survivors {
        sim.crash(*node);
        sim.set_group(*node, 1 + node);
        sim.start(*node);
    }
    sim.run_for(3 * LEASE);
    sim
}

#[test]
fn a_crash_around_the_vote_never_leads_to_a_second_vote() {
    let runs = || (0..6).flat_map(|seed| (0..6).map(move |outputs| (seed, outputs)));
    for (seed, outputs) in runs() {
        let sim = crash_around_the_vote(seed, outputs, false);
        check(seed, "crash around the vote", safety(&sim));
    }
    // The simulator must find the bug it is there to find: sending before committing.
    let caught = runs()
        .filter(|(seed, outputs)| {
            one_vote_per_term(&crash_around_the_vote(*seed, *outputs, true).trace).is_err()
        })
        .count();
    assert!(
        caught > 0,
        "a driver that sends before it commits went unnoticed"
    );
}

#[test]
fn an_mo_that_steps_down_hands_over_and_a_lone_one_comes_back() {
    for seed in 0..20 {
        let mut sim = settled(seed, 3, 0);
        let mo = sim.mo().unwrap();
        sim.drive(mo, Input::StepDown);
        let took = sim.run_until(LEASE, agreed);
        assert!(
            took.is_some_and(|ms| ms < LEASE / 2),
            "seed {seed}: took {took:?} ms"
        );
        assert_ne!(sim.mo(), Some(mo), "seed {seed}");
        check(seed, "step down", safety(&sim));
    }
    let mut alone = settled(0, 1, 0);
    alone.drive(0, Input::StepDown);
    assert!(alone.leader(0).is_none());
    alone.run_for(LEASE / 2);
    assert!(alone.leader(0).is_none(), "it abstains for a lease");
    expect_agreement(&mut alone, 0, "back in office", 1);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let run = |seed| {
        let sim = chaos(seed, 5);
        let ballots: Vec<_> = sim.trace.ballots.into_iter().collect();
        (sim.trace.sent, sim.trace.changes, format!("{ballots:?}"))
    };
    assert_eq!(run(7), run(7));
    assert_ne!(run(7).0, run(8).0);
}

#[test]
fn durable_state_survives_json_and_old_files() {
    let mut sim = settled(3, 3, 0);
    sim.run_for(LEASE);
    let durable = Durable {
        term: 4,
        voted: Some((4, sim.did(0).clone())),
        ..Durable::default()
    };
    let text = serde_json::to_string(&durable).unwrap();
    assert_eq!(serde_json::from_str::<Durable>(&text).unwrap(), durable);
    assert_eq!(
        serde_json::from_str::<Durable>("{}").unwrap(),
        Durable::default()
    );
    assert_eq!(
        serde_json::to_value(Role::Orchestrator).unwrap(),
        "orchestrator"
    );
}
