//! Our addresses and the documents at them (Activity Streams 2.0), without I/O.

use jiff::Timestamp;
use serde_json::{Value, json};
use url::Url;

use crate::{
    keys::fingerprint,
    records::{Account, Note, Visibility},
    text,
};

/// The media type of all documents but WebFinger's.
pub const ACTIVITY_JSON: &str = "application/activity+json";
const CONTEXT: &str = "https://www.w3.org/ns/activitystreams";
const EVERYBODY: &str = "https://www.w3.org/ns/activitystreams#Public";

/// Seconds since 1970 in the form of RFC 3339.
pub fn time(seconds: u64) -> String {
    let time = i64::try_from(seconds).map(Timestamp::from_second);
    time.ok()
        .and_then(Result::ok)
        .unwrap_or_default()
        .to_string()
}

/// A document that stands by itself.
pub fn with_context(mut document: Value) -> Value {
    document["@context"] = json!(CONTEXT);
    document
}

/// A server's scheme, host and port, without a slash at the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin(String);

impl Origin {
    /// The origin of a web address.
    pub fn of(url: &Url) -> Self {
        Self(url.origin().ascii_serialization())
    }

    /// As text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    fn authority(&self) -> &str {
        self.0.rsplit('/').next().unwrap_or_default()
    }

    /// What people search for: `@name@server`.
    pub fn handle(&self, name: &str) -> String {
        format!("@{name}@{}", self.authority())
    }

    /// The id of an account's actor.
    pub fn actor_url(&self, name: &str) -> String {
        format!("{}/users/{name}", self.0)
    }

    /// The id of an account's RSA key.
    pub fn key_url(&self, name: &str) -> String {
        format!("{}#main-key", self.actor_url(name))
    }

    /// The id of a note.
    pub fn note_url(&self, name: &str, id: &str) -> String {
        format!("{}/notes/{id}", self.actor_url(name))
    }

    /// The answer to a WebFinger query (RFC 7033), if `resource` means this account.
    pub fn webfinger(&self, name: &str, resource: &str) -> Option<Value> {
        let (actor, subject) = (
            self.actor_url(name),
            format!("acct:{name}@{}", self.authority()),
        );
        (resource == actor || resource.eq_ignore_ascii_case(&subject)).then(|| {
            let link = json!({"rel": "self", "type": ACTIVITY_JSON, "href": actor});
            json!({"subject": subject, "aliases": [actor], "links": [link]})
        })
    }

    /// The actor (ActivityPub, section 4.1), with the twin's Ed25519 key as FEP-521a lists it.
    pub fn actor(&self, name: &str, account: &Account) -> Value {
        let id = self.actor_url(name);
        json!({
            "@context": [
                CONTEXT,
                "https://w3id.org/security/v1",
                "https://www.w3.org/ns/did/v1",
                "https://w3id.org/security/multikey/v1",
            ],
            "id": id,
            // Servers show this type as an automated account.
            "type": "Service",
            "preferredUsername": name,
            "name": account.display_name.as_deref().unwrap_or(name),
            "inbox": format!("{id}/inbox"),
            "outbox": format!("{id}/outbox"),
            "followers": format!("{id}/followers"),
            "following": format!("{id}/following"),
            "publicKey": {
                "id": self.key_url(name),
                "owner": id,
                "publicKeyPem": account.key.public_pem,
            },
            "assertionMethod": [{
                "id": format!("{id}#ed25519-key"),
                "type": "Multikey",
                "controller": id,
                "publicKeyMultibase": account.did.trim_start_matches("did:key:"),
            }],
        })
    }

    fn addressed(&self, name: &str, note: &Note, mut document: Value) -> Value {
        let followers = json!([format!("{}/followers", self.actor_url(name))]);
        (document["to"], document["cc"]) = match note.visibility {
            Visibility::Public => (json!([EVERYBODY]), followers),
            Visibility::Followers => (followers, json!([])),
        };
        document
    }

    /// A note as it is now; a `Tombstone` once it is deleted.
    pub fn note(&self, name: &str, note: &Note) -> Value {
        let id = self.note_url(name, &note.id);
        let Some(text) = &note.text else {
            return json!({"id": id, "type": "Tombstone"});
        };
        let mut document = json!({
            "id": id,
            "type": "Note",
            "attributedTo": self.actor_url(name),
            "content": text::to_html(text),
            "published": time(note.published_s),
        });
        if let Some(updated_s) = note.updated_s {
            document["updated"] = json!(time(updated_s));
        }
        self.addressed(name, note, document)
    }

    /// The activity for the change made at `updated_s`, or the `Create` without a time. None if a later change
    /// has made it pointless.
    pub fn change(&self, name: &str, note: &Note, updated_s: Option<u64>) -> Option<Value> {
        let url = self.note_url(name, &note.id);
        let (kind, id) = match (updated_s, &note.text) {
            (None, Some(_)) => ("Create", format!("{url}/activity")),
            (None, None) => return None,
            (Some(_), _) if updated_s != note.updated_s => return None,
            (Some(at), Some(_)) => ("Update", format!("{url}#update-{at}")),
            (Some(_), None) => ("Delete", format!("{url}#delete")),
        };
        let activity = json!({
            "id": id,
            "type": kind,
            "actor": self.actor_url(name),
            "published": time(updated_s.unwrap_or(note.published_s)),
            "object": self.note(name, note),
        });
        Some(self.addressed(name, note, activity))
    }

    /// The `Accept` of a `Follow` (ActivityPub, section 7.5).
    pub fn accept(&self, name: &str, follower: &str, follow_id: &str, queued_s: u64) -> Value {
        let actor = self.actor_url(name);
        let unique = fingerprint(&format!("{follower} {follow_id} {queued_s}"));
        json!({
            "id": format!("{actor}#accept-{unique}"),
            "type": "Accept",
            "actor": actor,
            "to": [follower],
            "object": {"id": follow_id, "type": "Follow", "actor": follower, "object": actor},
        })
    }
}
