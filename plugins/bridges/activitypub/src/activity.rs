//! What an activity from another server means for one account (ActivityPub, section 7), without I/O.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    keys::fingerprint,
    peer::{Peer, id, origin, same_origin, values},
    records::Mention,
    text,
};

/// Objects that are read like a note.
const POSTS: [&str; 4] = ["Note", "Article", "Page", "Question"];

/// What an activity asks for.
#[derive(Clone, Debug, PartialEq)]
pub enum Intent {
    /// To follow, with the id of the `Follow`.
    Follow(String),
    /// To follow no longer; if an id is given, only where that is the id of the `Follow`.
    Unfollow(Option<String>),
    /// The actor has a new document.
    ActorChanged,
    /// The actor is deleted.
    ActorDeleted,
    /// A note is new, edited or deleted.
    Post(Post),
    /// Nothing that concerns the account, or nothing that the actor has a say in.
    Nothing,
}

/// A note of the actor that signed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Post {
    /// Its address.
    pub id: String,
    /// As plain text; none if it is deleted.
    pub text: Option<String>,
    /// It came in an `Update`.
    pub is_edit: bool,
    /// When it was last edited, seconds since 1970.
    pub updated_s: Option<u64>,
    /// The address of the account's note that it answers.
    pub reply_to: Option<String>,
    /// It is addressed to the account, or mentions it.
    pub mentions: bool,
}

/// What happened to a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// It is new, and answers a note of the twin.
    Reply,
    /// It is new, and names the twin.
    Mention,
    /// Its text has changed.
    Edit,
    /// It is gone.
    Delete,
}

/// The message for the twin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tidings {
    /// What happened.
    pub kind: Kind,
    /// The author's address.
    pub author: String,
    /// The author's handle.
    pub handle: String,
    /// The note's address.
    pub note: String,
    /// The address of the twin's note that it answers.
    pub reply_to: Option<String>,
    /// Its text; empty if it is deleted.
    pub text: String,
}

fn is(object: &Value, kind: &str) -> bool {
    values(&object["type"]).iter().any(|one| one == kind)
}

/// What `activity`, which `actor` has signed, asks of the account whose actor is `us`.
pub fn intent(activity: &Value, actor: &str, us: &str) -> Intent {
    let object = &activity["object"];
    let own = |id: &&str| same_origin(id, actor);
    let kind = values(&activity["type"]).first().and_then(Value::as_str);
    let intent = match (kind.unwrap_or_default(), id(object)) {
        ("Follow", Some(target)) if target == us => {
            let follow_id = activity["id"].as_str().filter(own);
            follow_id.map(|id| Intent::Follow(id.to_owned()))
        }
        ("Undo", _) if is(object, "Follow") => {
            (id(&object["object"]) == Some(us)).then_some(Intent::Unfollow(None))
        }
        ("Undo", Some(undone)) => Some(Intent::Unfollow(Some(undone.to_owned()))),
        ("Block", Some(target)) if target == us => Some(Intent::Unfollow(None)),
        ("Update", Some(target)) if target == actor => Some(Intent::ActorChanged),
        ("Delete", Some(target)) if target == actor => Some(Intent::ActorDeleted),
        ("Delete", Some(target)) if own(&target) => Some(Intent::Post(Post {
            id: target.to_owned(),
            ..Post::default()
        })),
        (kind @ ("Create" | "Update"), Some(target)) if own(&target) => {
            post(activity, actor, us, kind == "Update").map(Intent::Post)
        }
        _ => None,
    };
    intent.unwrap_or(Intent::Nothing)
}

fn post(activity: &Value, actor: &str, us: &str, is_edit: bool) -> Option<Post> {
    let note = &activity["object"];
    let names = |property: &Value, who| values(property).iter().any(|one| id(one) == Some(who));
    if !POSTS.iter().any(|kind| is(note, kind)) || !names(&note["attributedTo"], actor) {
        return None;
    }
    let audience = [&note["to"], &note["cc"], &activity["to"], &activity["cc"]];
    let mut tags = values(&note["tag"]).iter();
    let ours = |url: &&str| url.starts_with(&format!("{us}/notes/")) && origin(url).is_some();
    let translated = || note["contentMap"].as_object()?.values().next()?.as_str();
    let html = note["content"].as_str().or_else(translated);
    let updated = note["updated"].as_str().map(str::parse::<jiff::Timestamp>);
    Some(Post {
        id: id(note)?.to_owned(),
        text: Some(text::from_html(html.unwrap_or_default())),
        is_edit,
        updated_s: updated.and_then(|time| time.ok()?.as_second().try_into().ok()),
        reply_to: id(&note["inReplyTo"]).filter(ours).map(str::to_owned),
        mentions: audience.into_iter().any(|property| names(property, us))
            || tags.any(|tag| is(tag, "Mention") && tag["href"] == us),
    })
}

impl Post {
    /// What to tell the twin and to keep, given what is `known` of this note. None if it is no news: servers
    /// send an activity again when they miss our answer, and not always in order.
    pub fn news(
        self,
        author: &Peer,
        known: Option<&Mention>,
        now_s: u64,
    ) -> Option<(Tidings, Mention)> {
        let mention = Mention {
            fingerprint: self.text.as_deref().map(fingerprint),
            updated_s: self.updated_s,
            received_s: now_s,
        };
        let kind = match (known, &self.text) {
            (None, Some(_)) if self.reply_to.is_some() => Kind::Reply,
            (None, Some(_)) if self.mentions => Kind::Mention,
            (None, _) => return None,
            (Some(known), _) if known.fingerprint.is_none() => return None,
            (Some(_), None) => Kind::Delete,
            (Some(known), Some(_)) => {
                let changed = known.fingerprint != mention.fingerprint;
                let current = known.updated_s <= self.updated_s;
                (self.is_edit && changed && current).then_some(Kind::Edit)?
            }
        };
        let tidings = Tidings {
            kind,
            author: author.id.clone(),
            handle: author.handle.clone(),
            note: self.id,
            reply_to: self.reply_to,
            text: self.text.unwrap_or_default(),
        };
        Some((tidings, mention))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const US: &str = "https://a.example/users/ada";
    const BOB: &str = "https://b.example/bob";
    const NOTE: &str = "https://b.example/1";

    fn of(kind: &str, object: Value) -> Intent {
        let activity = json!({"id": "https://b.example/a", "type": kind, "object": object});
        intent(&activity, BOB, US)
    }

    fn note(content: &str, updated: &str) -> Value {
        json!({"id": NOTE, "type": "Note", "attributedTo": BOB, "content": content,
            "updated": updated, "tag": {"type": "Mention", "href": US}})
    }

    #[test]
    fn nobody_speaks_for_others() {
        for (property, value) in [
            ("id", "https://c.example/1"),
            ("id", "https://b.example.c.example/1"),
            ("attributedTo", "https://b.example/carol"),
        ] {
            let mut note = note("hi", "");
            note[property] = json!(value);
            assert_eq!(of("Create", note), Intent::Nothing, "{value}");
        }
        assert_eq!(of("Delete", json!("https://c.example/1")), Intent::Nothing);
        assert_eq!(of("Follow", json!(BOB)), Intent::Nothing);
        let other = json!({"type": "Follow", "object": "https://a.example/users/eve"});
        assert_eq!(of("Undo", other), Intent::Nothing);
    }

    #[test]
    fn a_twin_is_told_of_each_change_once_and_never_of_an_older_one() {
        let bob = Peer::read(BOB, &json!({"id": BOB, "inbox": BOB})).unwrap();
        let (early, late) = ("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z");
        let mut for_others = note("hi", "");
        for_others["tag"] = json!([]);
        let mut known = None;
        for (kind, object, told) in [
            ("Delete", json!(NOTE), None),
            ("Create", for_others, None),
            ("Create", note("one", ""), Some(Kind::Mention)),
            ("Create", note("one", ""), None),
            ("Update", note("three", late), Some(Kind::Edit)),
            ("Update", note("three", late), None),
            ("Update", note("two", early), None),
            ("Delete", json!({"id": NOTE}), Some(Kind::Delete)),
            ("Delete", json!(NOTE), None),
            ("Update", note("four", late), None),
        ] {
            let Intent::Post(post) = of(kind, object.clone()) else {
                panic!("{kind} {object}");
            };
            let news = post.news(&bob, known.as_ref(), 0);
            let seen = news.as_ref().map(|(tidings, _)| tidings.kind);
            assert_eq!(seen, told, "{kind} {object}");
            known = news.map(|(_, mention)| mention).or(known);
        }
    }
}
