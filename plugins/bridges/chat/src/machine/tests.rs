use serde_json::json;

use super::*;

const BOT: &str = "@bot:x";
const ANNA: &str = "@anna:x";
const EVE: &str = "@eve:x";
const NOW: u64 = 10 * STALE_MS;

fn people() -> BTreeSet<String> {
    BTreeSet::from([ANNA.to_owned()])
}

fn machine() -> Machine {
    let mut machine = Machine::default();
    machine.installed(BOT, "s0".into(), NOW);
    machine.restarted(&people());
    machine
}

/// The machine as the next program finds it.
fn restart(machine: &Machine) -> Machine {
    let mut next: Machine = serde_json::from_value(json!(machine)).unwrap();
    next.restarted(&people());
    next
}

fn text(sender: &str, body: &str) -> Value {
    json!({"type": "m.room.message", "sender": sender, "event_id": format!("${body}"),
        "origin_server_ts": NOW, "content": {"msgtype": "m.text", "body": body}})
}

fn receive(machine: &mut Machine, room: &str, events: &[Value], audience: &Audience) {
    let rooms = json!({"join": {room: {"timeline": {"events": events}}}});
    let sync = serde_json::from_value(json!({"next_batch": "s1", "rooms": rooms}));
    machine.synced(&sync.unwrap(), NOW);
    while machine.next_check().is_some() {
        machine.checked(audience);
    }
}

fn write(machine: &mut Machine, room: &str, body: &str) {
    receive(machine, room, &[text(ANNA, body)], &Ok(people()));
}

/// Sends all that can be sent while every room has this audience.
fn deliver(machine: &mut Machine, audience: &Audience) -> Vec<(Message, String)> {
    let mut sent = Vec::new();
    while let Some((message, room)) = machine.next_message() {
        if machine.clear(&message, &room, audience) {
            machine.sent(&message.id);
            sent.push((message, room));
        }
    }
    sent
}

fn started(machine: &mut Machine) -> Option<Wish> {
    machine.start().map(|request| request.wish)
}

fn goal(text: &str) -> Option<Wish> {
    Some(Wish::Goal(text.into()))
}

#[test]
fn strangers_and_the_bot_itself_start_nothing() {
    let mut machine = machine();
    let events = [text(EVE, "go"), text(BOT, "on"), text("@anna:y", "!help")];
    receive(&mut machine, "!a", &events, &Ok(people()));
    let invite = |sender: &str| {
        json!({"invite_state": {"events": [{"type": "m.room.member", "state_key": BOT,
            "sender": sender, "content": {"membership": "invite"}}]}})
    };
    let rooms = json!({"invite": {"!eve": invite(EVE), "!anna": invite(ANNA)}});
    let sync = serde_json::from_value(json!({"next_batch": "s2", "rooms": rooms}));
    machine.synced(&sync.unwrap(), NOW);
    assert!(!machine.can_start() && machine.outbox.is_empty());
    assert_eq!(Vec::from_iter(machine.invites.keys()), ["!anna"]);
}

#[test]
fn a_person_is_invited_once() {
    let mut machine = machine();
    let visit = machine.next_visit().unwrap();
    assert_eq!((&*visit.person, &visit.room), (ANNA, &None));
    machine.visited(visit, Some("!new".into()));
    machine.checked(&Ok(people()));
    assert_eq!(deliver(&mut machine, &Ok(people()))[0].1, "!new");
    machine.close("!new", Closed::Gone);
    assert_eq!(restart(&machine).next_visit(), None);
}

#[test]
fn history_and_stale_messages_are_not_run_and_nothing_runs_twice() {
    let mut machine = machine();
    let entry = json!({"type": "m.room.member", "state_key": BOT, "sender": BOT,
        "content": {"membership": "join"}});
    let mut renamed = entry.clone();
    renamed["unsigned"] = json!({"prev_content": {"membership": "join"}});
    let mut stale = text(ANNA, "stale");
    stale["origin_server_ts"] = json!(NOW - STALE_MS - 1);
    let events = [text(ANNA, "old"), entry, stale, text(ANNA, "new"), renamed];
    receive(&mut machine, "!a", &events, &Ok(people()));
    write(&mut machine, "!a", "new");
    assert_eq!(machine.jobs.len(), 1);
    assert_eq!(started(&mut machine), goal("new"));
    assert_eq!(machine.outbox[0].answers.as_deref(), Some("$stale"));
}

#[test]
fn a_restart_repeats_no_goal_and_keeps_results_with_their_transaction_ids() {
    let mut machine = machine();
    for body in ["one", "two", "three"] {
        write(&mut machine, "!a", body);
    }
    let one = machine.start().unwrap();
    assert_eq!(machine.start(), None);
    machine.ended(&one, &["result".into()]);
    assert_eq!(started(&mut machine), goal("two"));
    let result = machine.next_message().unwrap();

    let mut machine = restart(&machine);
    assert_eq!(machine.since(), "s1");
    assert_eq!(started(&mut machine), goal("three"));
    let sent = deliver(&mut machine, &Ok(people()));
    assert_eq!((sent.len(), &sent[0]), (2, &result));
    assert_eq!(sent[1].0.answers.as_deref(), Some("$two"));
    assert_ne!(sent[1].0.id, result.0.id);
}

#[test]
fn a_room_that_is_not_private_runs_nothing_and_is_told_once() {
    for why in [Closed::Encrypted, Closed::Stranger, Closed::Public] {
        let mut machine = machine();
        let events = [text(ANNA, "go"), text(ANNA, "!approvals")];
        receive(&mut machine, "!a", &events, &Err(why));
        assert!(!machine.can_start());
        let sent = deliver(&mut machine, &Err(why));
        assert_eq!((sent.len(), &sent[0].0.person), (1, &None));
    }
}

#[test]
fn a_result_waits_for_a_private_room() {
    let nobody = Ok(BTreeSet::new());
    for audience in [Err(Closed::Stranger), Err(Closed::Gone), nobody] {
        let mut machine = machine();
        write(&mut machine, "!a", "go");
        let request = machine.start().unwrap();
        machine.ended(&request, &["secret".into()]);
        let sent = deliver(&mut machine, &audience);
        assert!(sent.iter().all(|(message, _)| message.person.is_none()));

        let mut machine = restart(&machine);
        write(&mut machine, "!b", "hello");
        let (message, room) = machine.next_message().unwrap();
        assert_eq!((&*message.text, &*room), ("secret", "!b"));
        assert_eq!(message.answers, None);
    }
}

#[test]
fn a_second_try_goes_to_the_same_room() {
    let mut machine = machine();
    write(&mut machine, "!a", "go");
    machine.ran(1, NOW, &Run::default());
    let (message, room) = machine.next_message().unwrap();
    assert!(machine.clear(&message, &room, &Ok(people())));
    write(&mut machine, "!b", "on");
    assert_eq!(machine.next_message().unwrap().1, "!a");
}

#[test]
fn only_what_was_shown_in_full_is_approved() {
    let mut machine = machine();
    let call = |id, length| Approval {
        id,
        parameters: json!({"text": "x".repeat(length)}),
        ..Approval::default()
    };
    let calls = [call(2, 100_000), call(1, 1)];
    machine.approvals(&calls);
    let mut machine = restart(&machine);
    machine.approvals(&calls);
    assert_eq!(machine.outbox.len(), 2);
    for body in ["!approve 2", "!approve 3", "!deny 2", "!approve 1"] {
        write(&mut machine, "!a", body);
    }
    assert_eq!(started(&mut machine), Some(Wish::Decide(2, Answer::No)));
    assert_eq!(started(&mut machine), Some(Wish::Decide(1, Answer::Once)));
    assert_eq!(started(&mut machine), None);
}

#[test]
fn an_answer_goes_to_its_own_conversation_and_decides_no_approval() {
    let mut machine = machine();
    machine.approvals(&[Approval {
        id: 1,
        ..Approval::default()
    }]);
    let mut conversations = Vec::new();
    for (room, body) in [("!a", "yes"), ("!a", "1"), ("!b", "2")] {
        write(&mut machine, room, body);
        let request = machine.start().unwrap();
        assert_eq!(request.wish, Wish::Goal(body.into()));
        machine.ended(&request, &[]);
        conversations.push(request.conversation());
        let of_another = Request {
            person: EVE.into(),
            ..request
        };
        assert!(!conversations.contains(&of_another.conversation()));
    }
    assert_eq!(conversations[0], conversations[1]);
    assert_ne!(conversations[1], conversations[2]);
}

#[test]
fn a_goal_that_waits_lets_others_pass_and_stop_empties_the_queue() {
    let mut machine = machine();
    for body in ["one", "two", "three"] {
        write(&mut machine, "!a", body);
    }
    let one = machine.start().unwrap();
    machine.waits(&one);
    assert_eq!(started(&mut machine), goal("two"));
    write(&mut machine, "!a", "!stop");
    assert_eq!(started(&mut machine), Some(Wish::Stop));
    assert_eq!(machine.jobs.len(), 3);
    assert!(!machine.can_start());
}

#[test]
fn new_results_of_schedules_are_told_once_and_queues_are_bounded() {
    let mut machine = machine();
    let run = |status| Run {
        status,
        ..Run::default()
    };
    machine.ran(1, NOW - 1, &run(RunStatus::Completed));
    machine.ran(2, NOW, &run(RunStatus::Quiet));
    machine.ran(3, NOW, &run(RunStatus::Failed));
    machine.ran(3, NOW, &run(RunStatus::Failed));
    assert_eq!((machine.outbox.len(), machine.last_run()), (1, 3));
    for seq in 4..300 {
        machine.ran(seq, NOW, &run(RunStatus::Completed));
    }
    assert_eq!(machine.outbox.len(), MAX_HELD);
    for number in 0..=MAX_GOALS {
        write(&mut machine, "!a", &number.to_string());
    }
    assert_eq!(machine.jobs.len(), MAX_GOALS);
}

#[test]
fn a_person_who_is_no_longer_allowed_gets_nothing_more() {
    let mut machine = machine();
    write(&mut machine, "!a", "go");
    machine.ran(1, NOW, &Run::default());
    machine.restarted(&BTreeSet::from(["@ben:x".to_owned()]));
    assert!(!machine.can_start() && machine.outbox.is_empty());
}
