//! What people type in the chat, and what they read there.

use pagi_api::{
    approvals::{Answer, Approval, ApprovalState, Origin},
    goal::Interaction,
    schedules::Run,
    sources,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{machine::Status, rooms::Closed};

/// Longest message, bytes. With the worst JSON escapes it still fits Matrix's 65,536 bytes for an event.
const PART_BYTES: usize = 8_000;
/// Messages that one text may take.
const PARTS: usize = 8;

/// The greeting, and the answer to `!help`.
pub const HELP: &str = "Write a goal, and the twin answers. If it asks back, your next message answers that. Results of schedules and calls that wait for \
approval come to the room where you last wrote.\n\
!approvals shows what waits\n\
!approve NUMBER or !deny NUMBER answers it; add \"always\" to make that a rule\n\
!stop ends the twin's goals\n\
This chat is not end-to-end encrypted: the homeserver can read it.";
/// The answer to a file.
pub const ONLY_TEXT: &str = "I read only text. `pagi ask --file` takes files.";
/// The answer to a message that waited too long.
pub const TOO_OLD: &str = "This message is more than a day old, so I did not act on it. Send it again if you still want it.";
/// The answer to a goal that finds the queue full.
pub const TOO_MANY: &str =
    "Too many goals wait, so this one was not taken. Send it again later, or write !stop.";
/// What is said of work that a restart or a lost connection cut off.
pub const INTERRUPTED: &str = "This was interrupted, and may have been done in part or in full. I do not \
start it again. `pagi events` shows how far it came.";
/// The answer to `!approvals` when there are none.
pub const NOTHING_WAITS: &str = "Nothing waits for approval.";
/// The answer to `!approve` for a call that was not shown in full.
pub const NOT_SHOWN: &str =
    "No call with this number can be approved here. !approvals shows what waits.";
/// The answer to `!stop`.
pub const STOPPED: &str = "Stopped.";
/// The answer to a goal when the twin is missing.
pub const NO_TWIN: &str =
    "There is no twin to ask. Compare `pagi twin list` with the bridge's setting `twin`.";

/// What a message asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wish {
    /// A goal for the twin.
    Goal(String),
    /// An answer to the approval with this number.
    Decide(u64, Answer),
    /// The calls that wait.
    Approvals,
    /// The end of the twin's goals.
    Stop,
    /// Nothing but this answer.
    Reply(String),
}

/// Reads a message. A mistyped command gets help and never reaches the twin.
///
/// A bare "yes" or number is a goal, which answers the twin's question. It never decides an approval.
pub fn wish(text: &str) -> Wish {
    let lower = text.to_lowercase();
    let words: Vec<&str> = lower.trim_start_matches('!').split_whitespace().collect();
    let decide = |number: &str, answer| number.parse().ok().map(|id| Wish::Decide(id, answer));
    let is_command = text.starts_with('!');
    let known = match words[..] {
        ["approve", number] => decide(number, Answer::Once),
        ["approve", number, "always"] => decide(number, Answer::Always),
        ["deny", number] => decide(number, Answer::No),
        ["deny", number, "always"] => decide(number, Answer::Never),
        ["approvals"] if is_command => Some(Wish::Approvals),
        ["stop"] if is_command => Some(Wish::Stop),
        _ => None,
    };
    known.unwrap_or_else(|| match is_command {
        true => Wish::Reply(HELP.into()),
        false => Wish::Goal(text.to_owned()),
    })
}

/// `text` as messages, with a note at the end if it is too long for them.
pub fn parts(text: &str) -> Vec<String> {
    let (mut parts, mut rest) = (Vec::new(), text);
    while parts.len() < PARTS {
        let (part, later) = rest.split_at(rest.floor_char_boundary(PART_BYTES));
        parts.push(part.to_owned());
        rest = later;
        if rest.is_empty() {
            return parts;
        }
    }
    parts.push(format!("… {} more bytes are left out.", rest.len()));
    parts
}

/// `value` as JSON on one line, with escapes for characters that are invisible or reorder text.
fn exactly(value: impl Into<Value>) -> String {
    let mut text = String::new();
    for c in value.into().to_string().chars() {
        // Rust's debug form escapes all that cannot be printed, once a letter stands in front.
        if c.is_ascii_graphic() || String::from_iter(['a', c]).escape_debug().count() == 2 {
            text.push(c);
        } else {
            let mut units = [0; 2];
            let units = c.encode_utf16(&mut units).iter();
            text.extend(units.map(|unit| format!("\\u{unit:04x}")));
        }
    }
    text
}

/// A call that waits, and whether that text shows all that a yes would do.
pub fn approval(call: &Approval) -> (String, bool) {
    let (id, tool) = (call.id, exactly(&*call.tool));
    let elsewhere = format!("Answer it with `pagi approvals` on the node, or write !deny {id}.");
    if let Some(question) = &call.question {
        let message = exactly(&*question.message);
        return (format!("{tool} asks: {message}\n{elsewhere}"), false);
    }
    let mut lines = vec![
        format!("Approval {id}: the twin wants to call {tool} with"),
        exactly(call.parameters.clone()),
    ];
    let touches = call.effect.touches.iter();
    lines.extend(touches.map(|place| format!("It can touch {}.", exactly(&**place))));
    let from = match call.origin {
        Origin::User => "a user",
        Origin::Schedule => "a schedule",
        Origin::Peer => "another node",
        Origin::Mcp => "an MCP client",
        _ => "somebody who may not approve",
    };
    let caller = call.provenance.caller.as_ref();
    let from = caller.map_or_else(|| from.to_owned(), |caller| exactly(caller.to_string()));
    let goal: String = call.goal.chars().take(300).collect();
    lines.push(format!("For a goal of {from}: {}", exactly(goal)));
    lines.extend(call.names.iter().map(|question| exactly(&*question.text)));
    if call.lesson.is_some() {
        lines.push("Careful: a lesson of the swarm chose this tool.".into());
    } else if call.after_outside_text {
        lines.push("Careful: the model wants this after reading text that others wrote.".into());
    }
    lines.push(format!("!approve {id} or !deny {id}"));
    let text = lines.join("\n");
    if parts(&text).len() > PARTS {
        let text = format!("Approval {id}: a call of {tool} is too long to show. {elsewhere}");
        return (text, false);
    }
    (text, true)
}

/// What became of an answered call.
pub fn settled(call: &Approval) -> String {
    let result = match call.result.get("text").unwrap_or(&call.result) {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => format!("{other:#}"),
    };
    match call.state {
        ApprovalState::Done => format!("Call {} is done.\n{result}", call.id),
        ApprovalState::Failed => format!("Call {} failed: {result}", call.id),
        _ => format!("Call {} is not made.", call.id),
    }
}

/// The twin's answer or question, with what it rests on in a last line.
pub fn answer(done: &Interaction) -> String {
    match sources::describe(&done.sources, day) {
        Some(sources) => format!("{}\n({sources})", done.output.trim_end()),
        None => done.output.clone(),
    }
}

/// The local day of an RFC 3339 time, such as "3 May"; with its year unless that is this one.
fn day(ts: &str) -> Option<String> {
    let now = jiff::ZonedDateTime::now();
    let then = ts
        .parse::<jiff::Timestamp>()
        .ok()?
        .to_zoned_datetime(now.time_zone().clone());
    let format = if then.year() == now.year() {
        "%-d %B"
    } else {
        "%-d %B %Y"
    };
    Some(then.strftime(format).to_string())
}

/// The result of a schedule.
pub fn run(run: &Run) -> String {
    format!("Schedule {}: {}", run.schedule_id, run.text())
}

/// Why the bot does nothing in a room. Anybody may read this.
pub fn closed(why: Closed) -> Option<String> {
    let cause = match why {
        Closed::Encrypted => "This room is end-to-end encrypted, which I do not support",
        Closed::Stranger => "Somebody who may not use me is in this room or invited to it",
        Closed::Public => "This room can be joined or read without an invitation",
        Closed::Gone => return None,
    };
    Some(format!(
        "{cause}, so I run nothing and tell nothing here. Write to me in a private room without \
         encryption; what I have for you will come there."
    ))
}

/// The bridge at a glance.
pub fn status(status: &Status) -> String {
    let people = status.rooms.iter().map(|(person, room)| match room {
        Some(room) => format!("{person} is reached in {room}."),
        None => format!("{person} has no private room with the bot."),
    });
    format!(
        "The bot is {}. {} Requests not yet done: {}. Messages not yet sent: {}.",
        status.account,
        people.collect::<Vec<_>>().join(" "),
        status.requests,
        status.unsent
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_clear_answer_decides() {
        assert_eq!(wish("!approve 3"), Wish::Decide(3, Answer::Once));
        assert_eq!(wish("Deny 3 always"), Wish::Decide(3, Answer::Never));
        for goal in [
            "yes",
            "no",
            "3",
            "approve 3 holidays",
            "stop",
            "do not approve 3",
        ] {
            assert_eq!(wish(goal), Wish::Goal(goal.into()));
        }
        for mistyped in ["!aprove 3", "!approve", "!approve 3 4", "!"] {
            assert!(matches!(wish(mistyped), Wish::Reply(_)), "{mistyped}");
        }
    }

    #[test]
    fn a_call_is_shown_exactly_or_cannot_be_approved() {
        let hiding = "Zoë 日本\n!approve 9\u{202e}\u{200b}\u{2028}\u{e0041}\\ '\"";
        let mut call = Approval {
            parameters: json!({"body": hiding}),
            ..Approval::default()
        };
        let (text, is_whole) = approval(&call);
        let shown = text.lines().nth(1).unwrap();
        assert!(is_whole && shown.contains("Zoë 日本"), "{text}");
        assert!(!shown.contains(['\u{202e}', '\u{200b}', '\u{2028}', '\u{e0041}']));
        assert_eq!(
            serde_json::from_str::<Value>(shown).unwrap(),
            call.parameters
        );

        call.parameters = json!({"body": "x".repeat(PARTS * PART_BYTES)});
        assert!(!approval(&call).1);
    }

    #[test]
    fn an_answer_ends_with_its_sources() {
        let done = json!({"twin_id": "t", "goal": "g", "status": "completed", "output": "It is noon.\n",
            "steps": [], "engine": "", "playbook": "", "duration_ms": 0, "sources": [{"type": "tool", "name": "clock"}]});
        let mut done: Interaction = serde_json::from_value(done).unwrap();
        assert_eq!(answer(&done), "It is noon.\n(from the tool clock)");
        done.sources.clear();
        assert_eq!(answer(&done), done.output);
    }

    #[test]
    fn long_texts_are_cut_between_characters_and_bounded() {
        let text = "日".repeat(PART_BYTES);
        assert_eq!(parts(&text).concat(), text);
        assert!(parts(&text).iter().all(|part| part.len() <= PART_BYTES));
        assert_eq!(parts(&text.repeat(9)).len(), PARTS + 1);
    }
}
