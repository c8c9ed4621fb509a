//! The largest messages, and arbitrary ones.

use super::*;

#[test]
fn messages_and_records_survive_the_wire_at_their_largest() {
    let word = "w".repeat(MAX_WORD_BYTES);
    let largest = TaskMessage::Broadcast {
        id: id(&"i".repeat(MAX_ID_CHARS)),
        twin: did(1),
        summary: "s".repeat(MAX_SUMMARY_BYTES),
        keywords: vec![word.clone(); MAX_WORDS],
        needs: vec![word; MAX_WORDS],
        deadline_ms: u64::MAX,
        timestamp: u64::MAX,
    };
    let result = TaskMessage::Result {
        task: key(1, "a"),
        attempt: 7,
        outcome: Outcome::Completed {
            output: "o".repeat(MAX_OUTPUT_BYTES),
        },
        timestamp: 1,
    };
    for message in [largest, result, assign("a", 2, 1), offer(1, "a", 1, 2)] {
        message.check().unwrap();
        let signed = Verified::sign(&who(1), message.clone()).unwrap();
        let bytes = to_dag_cbor(signed.as_signed()).unwrap();
        assert!(bytes.len() < pagi_messages::wire::MAX_GOSSIP_BYTES);
        let back: Signed<TaskMessage> = from_dag_cbor(&bytes).unwrap();
        assert_eq!(back.verify().unwrap().body(), &message);
        assert!(serde_json::to_value(&message).unwrap()["type"].is_string());
    }
    let mut asker = machine(1);
    let mut outputs = asker.handle(Input::LocalTask(spec("a")), NOW);
    hear(&mut asker, 2, offer(1, "a", 0, 100), NOW);
    outputs.extend(asker.handle(Input::Tick, NOW + 1_500));
    let mut durable = Durable::default();
    for output in outputs {
        if let Output::Persist(change) = output {
            let bytes = to_dag_cbor(&change).unwrap();
            durable.apply(from_dag_cbor(&bytes).unwrap());
        }
    }
    assert_eq!(durable.asked.len(), 1);
    let bytes = to_dag_cbor(&durable).unwrap();
    assert_eq!(from_dag_cbor::<Durable>(&bytes).unwrap(), durable);
}

fn any_message() -> impl Strategy<Value = TaskMessage> {
    let stamp = prop_oneof![
        Just(0),
        Just(NOW),
        NOW - 1_000..NOW + 200_000,
        Just(u64::MAX)
    ];
    let deadline = prop_oneof![Just(0), NOW..NOW + 100_000, Just(u64::MAX)];
    let attempt = prop_oneof![0u32..5, Just(u32::MAX), Just(u32::MAX - 1)];
    let parts = (
        0u8..8,
        1u8..4,
        0u8..3,
        attempt,
        any::<u8>(),
        stamp,
        deadline,
        any::<bool>(),
    );
    parts.prop_map(
        |(kind, other, task, attempt, number, timestamp, deadline_ms, yes)| {
            let task = key(other, &format!("t{task}"));
            let id = task.id.clone();
            let text = if yes { "x".repeat(600) } else { String::new() };
            match kind {
                0 => TaskMessage::Broadcast {
                    id,
                    twin: did(1),
                    summary: text,
                    keywords: vec![],
                    needs: vec!["system_monitor".into()],
                    deadline_ms,
                    timestamp,
                },
                1 => TaskMessage::Offer {
                    task,
                    twin: did(2),
                    load: number,
                    score: number,
                    timestamp,
                },
                2 => TaskMessage::Assign {
                    id,
                    worker: did(other),
                    twin: did(2),
                    attempt,
                    asked_by: did(1),
                    goal: text,
                    deadline_ms,
                    timestamp,
                },
                3 => TaskMessage::Decline {
                    task,
                    attempt,
                    reason: text,
                    timestamp,
                },
                4 => TaskMessage::Progress {
                    task,
                    attempt,
                    percent: number,
                    note: text,
                    timestamp,
                },
                5 => TaskMessage::Result {
                    task,
                    attempt,
                    outcome: if yes {
                        Outcome::Completed { output: text }
                    } else {
                        Outcome::Failed { reason: text }
                    },
                    timestamp,
                },
                6 => TaskMessage::Ack {
                    id,
                    worker: did(other),
                    attempt,
                    verdict: if yes {
                        Verdict::Accepted
                    } else {
                        Verdict::Superseded
                    },
                    timestamp,
                },
                _ => TaskMessage::Cancel {
                    id,
                    worker: did(other),
                    below: attempt,
                    timestamp,
                },
            }
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Any messages, in any order, with a clock that jumps: no panic, a tick that lies ahead, and
    /// what was persisted is what the machine holds.
    #[test]
    fn hostile_input_never_panics_and_state_is_what_was_persisted(
        steps in proptest::collection::vec(
            (any_message(), 2u8..4, -5_000i64..40_000, 0u8..6),
            1..40,
        ),
    ) {
        let mut machine = machine(1);
        able(&mut machine);
        let mut durable = Durable::default();
        let mut now = NOW;
        for (message, from, jump, act) in steps {
            now = now.saturating_add_signed(jump);
            let input = match act {
                0 => Input::LocalTask(TaskSpec { deadline_ms: now + 20_000, ..spec("t1") }),
                1 => Input::LocalResult {
                    task: key(2, "t1"),
                    attempt: 1,
                    outcome: Outcome::Completed { output: "o".into() },
                },
                _ => Input::Message(Box::new(Verified::sign(&who(from), message).unwrap())),
            };
            for output in machine.handle(input, now) {
                if let Output::Persist(change) = output {
                    durable.apply(change);
                }
            }
            prop_assert!(machine.next_tick_ms() > now);
        }
        let mut held = Durable::default();
        for (id, record) in machine.asked() {
            held.asked.insert(id.clone(), record.clone());
        }
        for (key, record) in machine.worked() {
            held.worked.insert(key.clone(), record.clone());
        }
        prop_assert_eq!(held, durable);
    }
}
