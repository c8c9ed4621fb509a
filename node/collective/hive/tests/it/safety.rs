//! What keeps one hostile or broken node from steering, stalling or filling the others.

mod offices;
mod quotas;

use std::time::Duration;

use cid::Cid;
use pagi_election::{Certificate, ElectionMessage, TERM_MAX, electorate_digest};
use pagi_hive::quota::BYTES_PER_HOUR;
use pagi_messages::{
    ArtifactStatus, Coordination, Did, Gate, SigningIdentity, Verified, cid_of, to_dag_cbor,
};
use pagi_playbook::{Bullet, Count, Delta, Merged, Revision, Setting, block};
use serde_json::json;

use crate::{
    bus::{Bus, Node, one_mo, same_head, start, start_all, step_down, until},
    hostile::{introduce, now_ms, say},
};

#[tokio::test(flavor = "multi_thread")]
async fn fake_heads_and_artifacts_of_one_peer_delay_nobody() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    bus.set_silent(&stranger.did().peer_id().unwrap());
    for n in 0..600u32 {
        let cid = cid_of(&n.to_le_bytes());
        let timestamp = now_ms();
        say(
            &bus,
            &stranger,
            Coordination::PlaybookUpdate { cid, timestamp },
        );
        say(
            &bus,
            &stranger,
            Coordination::ArtifactPublished { cid, timestamp },
        );
    }
    let cid = b
        .hive
        .publish(b.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[cid]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_refused_is_fetched_once_and_its_announcer_is_reported() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let peer = stranger.did().peer_id().unwrap();
    let cid = bus.plant(&peer, b"no artifact and no revision".to_vec());
    let timestamp = now_ms();
    say(
        &bus,
        &stranger,
        Coordination::ArtifactPublished { cid, timestamp },
    );
    say(
        &bus,
        &stranger,
        Coordination::PlaybookUpdate { cid, timestamp },
    );
    until("both are blamed on it", || bus.blame_of(&peer).len() == 2).await;
    let asked = bus.times_asked(&cid);
    assert_eq!(asked, 2);
    for _ in 0..20 {
        say(
            &bus,
            &stranger,
            Coordination::ArtifactPublished {
                cid,
                timestamp: now_ms(),
            },
        );
        say(
            &bus,
            &stranger,
            Coordination::PlaybookUpdate {
                cid,
                timestamp: now_ms(),
            },
        );
    }
    // Something honest that is sent later is dealt with later.
    let lesson = a.lesson(&["disk"], "system_monitor");
    let (honest, bytes) = block::seal(&lesson).unwrap();
    bus.plant(&peer, bytes);
    say(
        &bus,
        &stranger,
        Coordination::ArtifactPublished {
            cid: honest,
            timestamp: now_ms(),
        },
    );
    until("the honest one is merged", || {
        a.hive.playbook().state.applied(&honest)
    })
    .await;
    assert_eq!(bus.times_asked(&cid), asked, "it is not fetched again");
    assert_eq!(bus.blame_of(&peer).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_head_that_cannot_be_had_yet_is_tried_again_without_a_word() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let lesson = a.lesson(&["disk"], "system_monitor");
    let (cid, bytes) = block::seal(&lesson).unwrap();
    say(
        &bus,
        &stranger,
        Coordination::ArtifactPublished {
            cid,
            timestamp: now_ms(),
        },
    );
    until("it was asked for in vain", || bus.times_asked(&cid) > 0).await;
    bus.plant(&stranger.did().peer_id().unwrap(), bytes);
    until("it is merged", || a.hive.playbook().state.applied(&cid)).await;
}

/// Announces an artifact of `twin` by `node` that says a case did harm.
fn spite(bus: &Bus, at: &Node, node: &SigningIdentity, twin: &SigningIdentity, case: &str) -> Cid {
    let counts = vec![Count {
        target: case.to_owned(),
        helpful: 0,
        harmful: 1,
    }];
    let delta = Delta {
        counts,
        ..Delta::default()
    };
    let body = at.artifact("it did harm", delta).into_signed().body;
    let (cid, bytes) = block::seal(&Verified::sign(twin, body).unwrap()).unwrap();
    bus.plant(&node.did().peer_id().unwrap(), bytes);
    let timestamp = now_ms();
    say(
        bus,
        node,
        Coordination::ArtifactPublished { cid, timestamp },
    );
    cid
}

#[tokio::test(flavor = "multi_thread")]
async fn one_member_cannot_retire_a_case_with_many_keys() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let lesson = a.lesson(&["disk"], "system_monitor");
    let case = lesson.body().delta.cases[0].id.clone();
    let cid = a.hive.publish(lesson).await.unwrap();
    until("merged", || a.hive.playbook().state.applied(&cid)).await;

    let member = SigningIdentity::from_seed(&[66; 32]);
    let keys = [71, 72, 73, 74, 75].map(|n| SigningIdentity::from_seed(&[n; 32]));
    let unknown = spite(&bus, &a, &member, &keys[0], &case);
    until("it was fetched", || bus.times_asked(&unknown) > 0).await;
    assert!(!a.hive.playbook().state.applied(&unknown), "nobody's twin");
    keys.iter().for_each(|key| introduce(&bus, &member, key));
    until("it is heard when its node has announced it", || {
        a.hive.playbook().state.applied(&unknown)
    })
    .await;
    let refusals = || {
        let audit = a.store.audit_after(0, 5000).unwrap().into_iter();
        audit.filter(|one| one.detail["gate"] == "author").count()
    };
    for (n, key) in (1..).zip(&keys[1..]) {
        spite(&bus, &a, &member, key, &case);
        until("another of the same node is refused", || refusals() == n).await;
    }
    // Said again, it is not looked at again: each refusal is told to the whole swarm.
    keys[1..].iter().for_each(|key| {
        spite(&bus, &a, &member, key, &case);
    });
    let next = a.hive.publish(a.lesson(&["sum"], "calculator"));
    let next = next.await.unwrap();
    until("merged", || a.hive.playbook().state.applied(&next)).await;
    assert_eq!(refusals(), 4);
    let state = a.hive.playbook().state;
    assert_eq!(state.tally(&case).harmful, 1);
    assert_eq!(state.cases().count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_refusal_does_not_unmerge() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let (mo, other) = if a.is_mo() { (&a, &b) } else { (&b, &a) };
    let cid = other
        .hive
        .publish(other.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[cid]).await;
    let refusal = Coordination::ArtifactRefused {
        cid,
        gate: Gate::Novelty,
        reason: "too late".into(),
        timestamp: now_ms(),
    };
    say(&bus, &mo.identity, refusal);
    // What is said afterwards is dealt with afterwards.
    let next = other
        .hive
        .publish(other.lesson(&["sum"], "calculator"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[cid, next]).await;
    assert_eq!(other.status_of(&cid), Some(ArtifactStatus::Merged));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_count_that_comes_before_its_case_waits_for_it() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let peer = stranger.did().peer_id().unwrap();
    let lesson = a.lesson(&["disk"], "system_monitor");
    let counts = vec![Count {
        target: lesson.body().delta.cases[0].id.clone(),
        helpful: 1,
        harmful: 0,
    }];
    let delta = Delta {
        counts,
        ..Delta::default()
    };
    let mut body = a.artifact("it helped", delta).into_signed().body;
    body.twin_id = "other".into();
    let count = Verified::sign(&stranger, body).unwrap();
    introduce(&bus, &stranger, &stranger);
    let (early, bytes) = block::seal(&count).unwrap();
    bus.plant(&peer, bytes);
    say(
        &bus,
        &stranger,
        Coordination::ArtifactPublished {
            cid: early,
            timestamp: now_ms(),
        },
    );
    until("it was fetched", || bus.times_asked(&early) > 0).await;
    let cid = a.hive.publish(lesson).await.unwrap();
    until("both are merged", || {
        let state = a.hive.playbook().state;
        state.applied(&cid) && state.applied(&early)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_office_is_taken_while_its_certificate_cannot_be_stored() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    bus.set_fickle();
    let a = start(&bus, 1, &dir.path().join("a")).await;
    bus.set_full(&a.peer, true);
    // It may have stored one before.
    a.hive.step_down().await.unwrap();
    let elections = || {
        let audit = a.store.audit_after(0, 5000).unwrap().into_iter();
        audit.filter(|one| one.action == "mo_elected").count()
    };
    let before = elections();
    until("it won an election", || elections() > before).await;
    assert_eq!(a.hive.office(), None);
    bus.set_full(&a.peer, false);
    until("it takes the office when it can", || a.is_mo()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn merges_that_fail_are_tried_less_and_less_often() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let lesson = a.lesson(&["disk"], "system_monitor");
    let (cid, bytes) = block::seal(&lesson).unwrap();
    bus.plant(&stranger.did().peer_id().unwrap(), bytes);
    bus.set_full(&a.peer, true);
    say(
        &bus,
        &stranger,
        Coordination::ArtifactPublished {
            cid,
            timestamp: now_ms(),
        },
    );
    until("it was fetched", || bus.times_asked(&cid) > 0).await;
    // It answers all the while.
    for _ in 0..50 {
        let head = a.hive.log(1).await.unwrap();
        assert!(head.is_empty());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    bus.set_full(&a.peer, false);
    until("it is merged in the end", || {
        a.hive.playbook().state.applied(&cid)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_network_that_takes_nothing_stops_neither_library_nor_votes() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    bus.set_stuck(&a.peer);
    let cid = a
        .hive
        .publish(a.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    until("merged all the same", || {
        a.hive.playbook().state.applied(&cid)
    })
    .await;
    assert!(a.hive.election().await.unwrap().0.mo.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_presence_costs_no_mo_its_office() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let term = a.hive.office().unwrap().term;
    let loud = SigningIdentity::from_seed(&[66; 32]);
    for _ in 0..3000 {
        let hello = Coordination::NodeOnline {
            timestamp: now_ms(),
            heads: Vec::new(),
        };
        say(&bus, &loud, hello);
    }
    let cid = b
        .hive
        .publish(b.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[cid]).await;
    assert!(a.hive.office().is_some() && a.hive.office().unwrap().term <= term + 1);
}

/// Cuts a swarm in two, each with an MO of its own.
async fn part(bus: &Bus, left: &[&Node], right: &[&Node]) {
    for node in right {
        bus.split(node, 1);
    }
    for (ours, theirs) in [(left, right), (right, left)] {
        for node in ours {
            for other in theirs {
                node.hive.peer_gone(&other.peer).await;
            }
        }
    }
    for side in [left, right] {
        // Until it is missed, the MO of all counts for both.
        until("each part to have an MO", || {
            side.iter().any(|node| node.is_mo())
        })
        .await;
        one_mo(side).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_part_that_was_cut_off_brings_its_lessons_through_the_gates() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    bus.set_fickle();
    let nodes = start_all::<5>(&bus, dir.path()).await;
    let all: Vec<_> = nodes.iter().collect();
    one_mo(&all).await;
    let (left, right) = all.split_at(3);
    part(&bus, left, right).await;
    let one = left[0]
        .hive
        .publish(left[0].lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    let two = right[0]
        .hive
        .publish(right[0].lesson(&["sum"], "calculator"))
        .await
        .unwrap();
    same_head(left, &[one]).await;
    same_head(right, &[two]).await;
    bus.heal();
    one_mo(&all).await;
    same_head(&all, &[one, two]).await;
    for node in &all {
        node.hive.verify().await.unwrap();
    }
}

/// Publishes twelve lessons, in all more than a member may add in an hour.
async fn publish_much(author: &Node) -> Vec<Cid> {
    let mut all = Vec::new();
    for n in 0..12 {
        let bullets = (0..16).map(|m| Bullet::new("s", format!("{n}.{m} {}", "読".repeat(590))));
        let delta = Delta {
            bullets: bullets.collect(),
            ..Delta::default()
        };
        let lesson = author.artifact("a lesson", delta);
        all.push(author.hive.publish(lesson).await.unwrap());
    }
    all
}

/// Whether the MO has told `author` that this has to wait.
fn is_put_off(author: &Node, artifact: &Cid) -> bool {
    author.status_of(artifact) == Some(ArtifactStatus::Pending)
        && author.refused_by(artifact) == Some(Gate::Budget)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_mo_that_was_restarted_hears_of_lessons_anew() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let data = [1, 2].map(|n: u8| (n, dir.path().join(n.to_string())));
    let [one, two] = &data;
    let (a, b) = (
        start(&bus, one.0, &one.1).await,
        start(&bus, two.0, &two.1).await,
    );
    one_mo(&[&a, &b]).await;
    let (mo, other, (n, path)) = if a.is_mo() { (a, b, one) } else { (b, a, two) };
    let all = publish_much(&other).await;
    until(
        "what it may add is merged, and its author hears of the rest",
        || {
            let state = other.hive.playbook().state;
            let is_settled = |one| state.applied(one) || is_put_off(&other, one);
            all.iter().all(is_settled)
        },
    )
    .await;
    // It ends without a goodbye.
    bus.split(&mo, 1);
    mo.hive.shutdown().await;
    mo.store.close().await;
    bus.heal();
    let mo = start(&bus, *n, path).await;
    one_mo(&[&mo, &other]).await;
    same_head(&[&mo, &other], &all).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_mo_alone_cannot_suppress_a_lesson() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let [a, b, c] = start_all(&bus, dir.path()).await;
    one_mo(&[&a, &b, &c]).await;
    let (mos, others): (Vec<Node>, Vec<Node>) = [a, b, c].into_iter().partition(Node::is_mo);
    let mo = mos.into_iter().next().unwrap();
    bus.hold_suites(true);
    let author = &others[0];
    let lesson = author.lesson(&["disk"], "system_monitor");
    let cid = author.hive.publish(lesson).await.unwrap();
    let refusal = Coordination::ArtifactRefused {
        cid,
        gate: Gate::Evaluation,
        reason: "it is of no use to me".into(),
        timestamp: now_ms(),
    };
    say(&bus, &mo.identity, refusal);
    until("its author hears of it", || {
        author.status_of(&cid) == Some(ArtifactStatus::Rejected)
    })
    .await;
    mo.die(&bus).await;
    bus.hold_suites(false);
    until("the next MO takes it in", || {
        let applied = |node: &Node| node.hive.playbook().state.applied(&cid);
        others.iter().all(applied)
    })
    .await;
}
