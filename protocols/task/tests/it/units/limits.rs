//! Bounds on offers, tasks and results.

use super::*;

#[test]
fn offers_are_bounded_and_the_worst_goes() {
    let config = Config {
        max_offers: 3,
        ..Config::default()
    };
    let mut asker = Machine::new(config, did(1), Durable::default(), NOW);
    asker.handle(Input::LocalTask(spec("a")), NOW);
    for (from, score) in [(2, 50), (3, 100), (4, 60), (5, 70), (6, 20)] {
        hear(&mut asker, from, offer(1, "a", 0, score), NOW);
    }
    let mut order = Vec::from_iter(chosen(&asker.handle(Input::Tick, NOW + 1_500)));
    for (attempt, from) in [(1, 3), (2, 5), (3, 4)] {
        let decline = TaskMessage::Decline {
            task: key(1, "a"),
            attempt,
            reason: "busy".into(),
            timestamp: NOW,
        };
        // The next best is asked at once, until there is none.
        order.extend(chosen(&hear(&mut asker, from, decline, NOW + 1_600)));
    }
    assert_eq!(order, [did(3), did(5), did(4)]);
    // One that declined is left alone for a while.
    let outputs = hear(&mut asker, 3, offer(1, "a", 0, 100), NOW + 1_700);
    assert_eq!(refusal(&outputs), Some(&Refusal::NotOpen));
    hear(&mut asker, 3, offer(1, "a", 0, 100), NOW + 7_000);
    assert_eq!(chosen(&asker.handle(Input::Tick, NOW + 9_000)), None);
    let (_, record) = asker.asked().next().unwrap();
    let Phase::Assigned { worker } = &record.phase else {
        panic!("{record:?}");
    };
    assert_eq!((&worker.did, record.attempt), (&did(3), 4));
}

#[test]
fn one_asker_has_a_share_of_a_workers_offers() {
    let mut worker = machine(2);
    able(&mut worker);
    let offers = |worker: &mut Machine, asker: u8, name: &str| {
        let outputs = hear(worker, asker, broadcast(name), NOW);
        sent(&outputs).len()
    };
    let taken: usize = (0..100)
        .map(|n| offers(&mut worker, 3, &format!("f{n}")))
        .sum();
    assert_eq!(taken, Config::default().max_standing_per_asker);
    assert_eq!(offers(&mut worker, 1, "a"), 1, "another asker");
}

#[test]
fn tasks_that_are_over_make_room_for_new_ones() {
    let config = Config {
        max_worked: 6,
        max_worked_per_asker: 4,
        ..Config::default()
    };
    let mut worker = Machine::new(config, did(2), Durable::default(), NOW);
    able(&mut worker);
    let work = |worker: &mut Machine, asker: u8, name: &str, taken: bool| {
        hear(worker, asker, broadcast(name), NOW);
        let outputs = hear(worker, asker, assign(name, 2, 1), NOW);
        let begun = outputs.iter().any(|o| matches!(o, Output::Start { .. }));
        if begun {
            let ack = TaskMessage::Ack {
                id: id(name),
                worker: did(2),
                attempt: 1,
                verdict: Verdict::Accepted,
                timestamp: NOW,
            };
            let outcome = Outcome::Completed {
                output: "done".into(),
            };
            let task = key(asker, name);
            let finished = Input::LocalResult {
                task,
                attempt: 1,
                outcome,
            };
            worker.handle(finished, NOW);
            if taken {
                hear(worker, asker, ack, NOW);
            }
        }
        begun
    };
    for n in 0..40 {
        assert!(work(&mut worker, 3, &format!("f{n}"), true), "{n}");
    }
    assert_eq!(worker.worked().count(), 4, "one asker's share");
    // Results that it has not taken are kept.
    for n in 0..4 {
        assert!(work(&mut worker, 3, &format!("r{n}"), false), "{n}");
    }
    assert!(!work(&mut worker, 3, "r4", false));
    for n in 0..20 {
        let asker = 4 + n % 5;
        assert!(work(&mut worker, asker, &format!("g{n}"), true), "{n}");
    }
    assert_eq!(worker.worked().count(), 6);
}

#[test]
fn results_that_wait_past_their_deadline_make_room_for_new_work_the_oldest_first() {
    let config = Config {
        max_worked_per_asker: 2,
        ..Config::default()
    };
    let mut worker = Machine::new(config, did(2), Durable::default(), NOW);
    able(&mut worker);
    let work = |worker: &mut Machine, name: &str, now: u64| {
        let (mut offered, mut given) = (broadcast(name), assign(name, 2, 1));
        for message in [&mut offered, &mut given] {
            if let TaskMessage::Broadcast { deadline_ms, .. }
            | TaskMessage::Assign { deadline_ms, .. } = message
            {
                *deadline_ms = now + 60_000;
            }
            if let TaskMessage::Broadcast { timestamp, .. } = message {
                *timestamp = now;
            }
        }
        hear(worker, 1, offered, now);
        let outputs = hear(worker, 1, given, now);
        let outcome = Outcome::Completed { output: "o".into() };
        let task = key(1, name);
        let attempt = 1;
        worker.handle(
            Input::LocalResult {
                task,
                attempt,
                outcome,
            },
            now,
        );
        outputs.iter().any(|o| matches!(o, Output::Start { .. }))
    };
    assert!(work(&mut worker, "a", NOW));
    assert!(work(&mut worker, "b", NOW + 1_000));
    assert!(!work(&mut worker, "c", NOW + 2_000), "its asker may come");
    assert!(work(&mut worker, "d", NOW + 70_000));
    let kept: Vec<&str> = worker.worked().map(|(key, _)| key.id.as_str()).collect();
    assert_eq!(kept, ["b", "d"]);
}
