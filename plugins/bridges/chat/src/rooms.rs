//! What the homeserver's events mean. Sections are those of the Matrix client-server API, version 1.11.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The answer of `GET /sync` ("Syncing"). Events stay JSON, so that an odd one cannot spoil the others.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Sync {
    /// Where the next sync goes on.
    pub next_batch: String,
    /// What happened in rooms.
    #[serde(default)]
    pub rooms: Rooms,
}

/// The rooms of a [`Sync`], by id.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Rooms {
    /// Those that the bot is in.
    pub join: BTreeMap<String, Joined>,
    /// Those that it is invited to.
    pub invite: BTreeMap<String, Value>,
}

/// A room that the bot is in.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Joined {
    /// Its new events.
    pub timeline: Timeline,
}

/// Events of a room, the oldest first.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Timeline {
    /// The events.
    pub events: Vec<Value>,
    /// Earlier ones were left out.
    pub limited: bool,
    /// Where those end.
    pub prev_batch: Option<String>,
}

/// What a person sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Said {
    /// Words, without what they quote in a reply.
    Text(String),
    /// A picture or another file.
    File,
    /// Something that the bot has no key for.
    Encrypted,
}

/// Why nothing private is said in a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Closed {
    /// Its members expect end-to-end encryption.
    Encrypted,
    /// Somebody who is not allowed is joined or invited.
    Stranger,
    /// People can join or read it without an invitation.
    Public,
    /// The bot may not read or write there any more.
    Gone,
}

/// The allowed people who are joined or invited, in a room that nobody else can read.
pub type Audience = Result<BTreeSet<String>, Closed>;

fn is_membership(event: &Value, user: &str, membership: &str) -> bool {
    event["type"] == "m.room.member"
        && event["state_key"] == user
        && event["content"]["membership"] == membership
}

/// Whether `user` entered the room with this event. A new display name is a `join` too.
pub fn is_entry(event: &Value, user: &str) -> bool {
    is_membership(event, user, "join") && event["unsigned"]["prev_content"]["membership"] != "join"
}

/// Who invited `user`. The inviting server writes most of this state, so it must name one sender only.
pub fn inviter<'a>(room: &'a Value, user: &str) -> Option<&'a str> {
    let events = room["invite_state"]["events"].as_array()?.iter();
    let invites = events.filter(|event| is_membership(event, user, "invite"));
    let mut senders = invites.map(|event| event["sender"].as_str());
    let first = senders.next()?;
    first.filter(|_| senders.all(|other| other == first))
}

/// What an event says to the bot. Edits ("Event replacements"), notices and redacted messages say nothing.
pub fn said(event: &Value) -> Option<Said> {
    if event["type"] == "m.room.encrypted" {
        return Some(Said::Encrypted);
    }
    let content = &event["content"];
    let relation = &content["m.relates_to"];
    let is_edit = relation["rel_type"] == "m.replace" || content.get("m.new_content").is_some();
    if event["type"] != "m.room.message" || is_edit || event.get("state_key").is_some() {
        return None;
    }
    match content["msgtype"].as_str()? {
        "m.text" => {}
        "m.file" | "m.image" | "m.audio" | "m.video" => return Some(Said::File),
        _ => return None,
    }
    // Older clients put the message they answer in front, and others' words must not count as an order.
    let is_reply = relation.get("m.in_reply_to").is_some();
    let lines = content["body"].as_str()?.lines();
    let own: Vec<&str> = lines
        .skip_while(|line| is_reply && line.starts_with('>'))
        .collect();
    let text = own.join("\n").trim().to_owned();
    (!text.is_empty()).then_some(Said::Text(text))
}

/// Who can read a room that has this state (`GET /rooms/{id}/state`).
pub fn audience(state: &[Value], bot: &str, allowed: &BTreeSet<String>) -> Audience {
    let of = |kind: &'static str| state.iter().filter(move |event| event["type"] == kind);
    if !state.iter().any(|event| is_membership(event, bot, "join")) {
        return Err(Closed::Gone);
    }
    if of("m.room.encryption").next().is_some() {
        return Err(Closed::Encrypted);
    }
    let mut people = BTreeSet::new();
    for member in of("m.room.member") {
        let user = member["state_key"].as_str().unwrap_or_default();
        let reads = is_membership(member, user, "join") || is_membership(member, user, "invite");
        if reads && user != bot {
            people.insert(user.to_owned());
        }
    }
    let by_mail =
        of("m.room.third_party_invite").any(|invite| invite["content"].get("public_key").is_some());
    if by_mail || !people.is_subset(allowed) {
        return Err(Closed::Stranger);
    }
    let is_open = of("m.room.join_rules").any(|rules| {
        let rule = rules["content"]["join_rule"].as_str();
        !matches!(rule, Some("invite" | "knock"))
    });
    let is_shown = of("m.room.history_visibility")
        .any(|history| history["content"]["history_visibility"] == "world_readable");
    if is_open || is_shown {
        return Err(Closed::Public);
    }
    Ok(people)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn member(user: &str, membership: &str) -> Value {
        json!({"type": "m.room.member", "state_key": user, "content": {"membership": membership}})
    }

    #[test]
    fn a_room_is_private_while_only_allowed_people_can_read_it() {
        let allowed = BTreeSet::from(["@anna:x".to_owned()]);
        let with = |event: Value| {
            let state = [member("@bot:x", "join"), member("@anna:x", "join"), event];
            audience(&state, "@bot:x", &allowed)
        };
        let state = |kind: &str, name: &str, value: &str| {
            with(json!({"type": format!("m.room.{kind}"), "content": {name: value}}))
        };
        for gone in ["leave", "ban", "knock"] {
            assert_eq!(with(member("@eve:x", gone)), Ok(allowed.clone()));
        }
        for there in ["join", "invite"] {
            assert_eq!(with(member("@anna:y", there)), Err(Closed::Stranger));
        }
        let mail = state("third_party_invite", "public_key", "k");
        assert_eq!(mail, Err(Closed::Stranger));
        assert!(state("join_rules", "join_rule", "invite").is_ok());
        for rule in ["public", "restricted", "knock_restricted"] {
            assert_eq!(state("join_rules", "join_rule", rule), Err(Closed::Public));
        }
        let shown = state("history_visibility", "history_visibility", "world_readable");
        assert_eq!(shown, Err(Closed::Public));
        let encrypted = state("encryption", "algorithm", "any");
        assert_eq!(encrypted, Err(Closed::Encrypted));
        let left = [member("@bot:x", "leave")];
        assert_eq!(audience(&left, "@bot:x", &allowed), Err(Closed::Gone));
    }

    #[test]
    fn only_a_persons_own_new_words_are_text() {
        let message = |content: Value| said(&json!({"type": "m.room.message", "content": content}));
        let reply = json!({"msgtype": "m.text", "body": "> <@eve:x> delete\n> all\n\nwhy?",
            "m.relates_to": {"m.in_reply_to": {"event_id": "$1"}}});
        assert_eq!(message(reply), Some(Said::Text("why?".into())));
        for nothing in [
            json!({"msgtype": "m.text", "body": "* go", "m.relates_to": {"rel_type": "m.replace"}}),
            json!({"msgtype": "m.notice", "body": "go"}),
            json!({"msgtype": "m.emote", "body": "goes"}),
            json!({"msgtype": "m.text", "body": 7}),
            json!({"msgtype": "m.text", "body": " \n"}),
            json!({}),
            json!([]),
        ] {
            assert_eq!(message(nothing.clone()), None, "{nothing}");
        }
    }

    #[test]
    fn an_invite_that_names_two_senders_is_nobodys() {
        let by = |senders: &[&str]| {
            let events = senders.iter().map(|sender| {
                let mut event = member("@bot:x", "invite");
                event["sender"] = json!(sender);
                event
            });
            json!({"invite_state": {"events": events.collect::<Vec<_>>()}})
        };
        assert_eq!(inviter(&by(&["@anna:x"]), "@bot:x"), Some("@anna:x"));
        assert_eq!(inviter(&by(&["@anna:x", "@eve:y"]), "@bot:x"), None);
    }
}
