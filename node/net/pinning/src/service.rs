//! The IPFS Pinning Service API 1.0 as this node serves it to friends. Pure: requests and the time come in;
//! answers, fetches and documents go out.

mod filter;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use pagi_api::{
    ApiError,
    storage::{FriendView, ServiceRequest},
};
use pagi_messages::event::{from_unix_ms, rfc3339};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use self::filter::Filter;
use crate::{Changes, MAX_ADDRESSES, canonical};

/// The prefix of friend documents; the friend's name follows.
pub(crate) const FRIENDS: &str = "pinning/friends/";
/// The prefix of pin documents; the friend's name and the request id follow.
pub(crate) const PINS: &str = "pinning/pins/";
/// Maximum number of pins per friend, of any status.
const MAX_PINS: usize = 10_000;
/// Longest pin object as JSON, bytes.
const MAX_PIN_BYTES: usize = 8 * 1024;
/// Longest name of a pin by the specification, characters.
const MAX_NAME: usize = 255;
/// Maximum fetch attempts before a pin is marked as failed.
const TRIES: u32 = 5;
/// The pause after the first failed fetch, milliseconds; it doubles each time.
const PAUSE_MS: u64 = 15_000;
/// How long a friend's fetch runs alone, in milliseconds. Then a second one may start, so the queue moves on.
const OVERTAKE_MS: u64 = 120_000;

/// An HTTP status and a body.
pub(crate) type Answer = (u16, Option<Value>);

#[derive(Debug, Default, Serialize, Deserialize)]
struct Friend {
    /// SHA-256 of the token; the token itself is not kept.
    token: String,
    quota: u64,
    /// The oldest first.
    #[serde(skip)]
    pins: BTreeMap<u64, Pin>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Pin {
    id: String,
    /// Unique among a friend's pins, since clients page by it.
    created_ms: u64,
    /// The pin object as the friend sent it.
    pin: Value,
    root: String,
    /// The root on disk and its bytes: this pin's own, or that of the pin it replaces.
    held: Option<(String, u64)>,
    failed: bool,
    details: Option<String>,
    #[serde(skip)]
    fetching_since_ms: Option<u64>,
    #[serde(skip)]
    tries: u32,
    #[serde(skip)]
    rests_ms: u64,
}

impl Pin {
    fn status(&self) -> &'static str {
        match &self.held {
            Some((root, _)) if *root == self.root => "pinned",
            _ if self.failed => "failed",
            _ if self.fetching_since_ms.is_some() => "pinning",
            _ => "queued",
        }
    }

    /// The specification's `PinStatus`.
    fn shown(&self, delegates: &[String]) -> Value {
        let details = self.details.iter();
        let info = details.map(|text| ("status_details".to_owned(), json!(text)));
        json!({
            "requestid": self.id,
            "status": self.status(),
            "created": rfc3339(from_unix_ms(self.created_ms)),
            "pin": self.pin,
            "delegates": delegates,
            "info": info.collect::<Map<_, _>>(),
        })
    }

    fn change(&self, friend: &str, stays: bool) -> (String, Option<Value>) {
        let name = format!("{PINS}{friend}/{}", self.id);
        (name, stays.then(|| json!(self)))
    }
}

impl Friend {
    /// Bytes in use by the pins that `counts`; a root that is pinned twice counts once.
    fn used(&self, counts: &dyn Fn(&Pin) -> bool) -> u64 {
        let mut roots = BTreeSet::new();
        let held = self.pins.values().filter(|pin| counts(pin));
        let held = held.filter_map(|pin| pin.held.as_ref());
        held.filter(|(root, _)| roots.insert(root.as_str()))
            .map(|(_, bytes)| bytes)
            .sum()
    }
}

/// Content to fetch for a friend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fetch {
    pub(crate) friend: String,
    pub(crate) created_ms: u64,
    pub(crate) root: String,
    pub(crate) origins: Vec<String>,
    pub(crate) max_bytes: u64,
    pub(crate) started_ms: u64,
}

/// See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct Service {
    friends: BTreeMap<String, Friend>,
    last_ms: u64,
    changes: Changes,
}

impl Service {
    /// Loads a stored friend or pin; friends must be loaded first. `None` if it cannot be read.
    pub(crate) fn load(&mut self, name: &str, document: Value) -> Option<()> {
        if let Some(name) = name.strip_prefix(FRIENDS) {
            let friend = serde_json::from_value(document).ok()?;
            self.friends.insert(name.to_owned(), friend);
            return Some(());
        }
        let (friend, _) = name.strip_prefix(PINS)?.split_once('/')?;
        let pin: Pin = serde_json::from_value(document).ok()?;
        self.last_ms = self.last_ms.max(pin.created_ms);
        self.friends
            .get_mut(friend)?
            .pins
            .insert(pin.created_ms, pin);
        Some(())
    }

    /// Takes the changes that must be persisted before anything is answered.
    pub(crate) fn take_changes(&mut self) -> Changes {
        std::mem::take(&mut self.changes)
    }

    pub(crate) fn has_friends(&self) -> bool {
        !self.friends.is_empty()
    }

    pub(crate) fn view(&self) -> Vec<FriendView> {
        let view = |(name, friend): (&String, &Friend)| FriendView {
            name: name.clone(),
            quota: friend.quota,
            used: friend.used(&|_| true),
            pins: friend.pins.len(),
        };
        self.friends.iter().map(view).collect()
    }

    /// Revokes a friend's token, so that [`Service::set_friend`] sets a new one.
    pub(crate) fn end_token(&mut self, name: &str) {
        if let Some(friend) = self.friends.get_mut(name) {
            friend.token.clear();
        }
    }

    /// Sets a friend's quota. Returns `true` if the friend had no token and was given `token`.
    pub(crate) fn set_friend(&mut self, name: &str, token: &str, quota: u64) -> bool {
        let friend = self.friends.entry(name.to_owned()).or_default();
        let is_new = friend.token.is_empty();
        if is_new {
            friend.token = hash(token);
        }
        friend.quota = quota;
        let document = Some(json!(friend));
        self.changes.push((format!("{FRIENDS}{name}"), document));
        is_new
    }

    /// Removes a friend with all pins; returns whether the friend existed.
    pub(crate) fn remove_friend(&mut self, name: &str) -> bool {
        let Some(friend) = self.friends.remove(name) else {
            return false;
        };
        self.changes.push((format!("{FRIENDS}{name}"), None));
        let pins = friend.pins.values();
        self.changes.extend(pins.map(|pin| pin.change(name, false)));
        true
    }

    /// Answers a request; `new_id` is the id of a pin that it makes.
    pub(crate) fn serve(
        &mut self,
        request: &ServiceRequest,
        delegates: &[String],
        new_id: String,
        now_ms: u64,
    ) -> Answer {
        // Hashes are compared, so the timing leaks nothing about a token.
        let token = hash(&request.token);
        let mut friends = self.friends.iter_mut();
        let Some((name, friend)) = friends.find(|(_, friend)| friend.token == token) else {
            return failure(401, "the access token is missing or not valid");
        };
        let old = match request.path.strip_prefix("/pins") {
            Some("" | "/") => None,
            rest => {
                let id = rest.and_then(|rest| rest.strip_prefix('/'));
                match friend.pins.values().find(|pin| Some(&*pin.id) == id) {
                    None => return failure(404, "there is no such pin or path"),
                    found => found,
                }
            }
        };
        let old_ms = old.map(|pin| pin.created_ms);
        let (mut answer, mut new) = (None, None);
        match (request.method.as_str(), old) {
            ("GET", None) => return list(friend, &request.query, delegates),
            ("GET", Some(pin)) => return (200, Some(pin.shown(delegates))),
            ("DELETE", Some(_)) => {}
            ("POST", old) => {
                let mut pin = match read_pin(&request.body) {
                    Ok(pin) => pin,
                    Err(why) => return failure(400, why),
                };
                // The old content stays until the new one is here, as the specification asks.
                pin.held = old.and_then(|old| old.held.clone());
                let used = friend.used(&|other| competes(other, &pin.root, old_ms));
                if used >= friend.quota || (old.is_none() && friend.pins.len() >= MAX_PINS) {
                    return failure(409, "the quota is used up; remove pins or ask for more");
                }
                self.last_ms = now_ms.max(self.last_ms + 1);
                (pin.id, pin.created_ms) = (new_id, self.last_ms);
                answer = Some(pin.shown(delegates));
                new = Some(pin);
            }
            _ => return failure(405, "this path does not take that method"),
        }
        if let Some(old) = old_ms.and_then(|at| friend.pins.remove(&at)) {
            self.changes.push(old.change(name, false));
        }
        if let Some(pin) = new {
            self.changes.push(pin.change(name, true));
            friend.pins.insert(pin.created_ms, pin);
        }
        (202, answer)
    }

    /// The next fetch of each friend that has none running: one at a time keeps the quota exact.
    pub(crate) fn fetches(&self, now_ms: u64) -> Vec<Fetch> {
        let next = |(name, friend): (&String, &Friend)| {
            let mut running = friend.pins.values().filter_map(|pin| pin.fetching_since_ms);
            let is_young = |since_ms: u64| now_ms.saturating_sub(since_ms) < OVERTAKE_MS;
            if running.next().is_some_and(is_young) || running.next().is_some() {
                return None;
            }
            let due = |pin: &&Pin| pin.status() == "queued" && now_ms >= pin.rests_ms;
            let pin = friend.pins.values().filter(due).min_by_key(|it| it.tries)?;
            let used = friend.used(&|other| competes(other, &pin.root, Some(pin.created_ms)));
            Some(Fetch {
                friend: name.clone(),
                created_ms: pin.created_ms,
                root: pin.root.clone(),
                origins: texts(&pin.pin["origins"]),
                max_bytes: friend.quota.saturating_sub(used),
                started_ms: now_ms,
            })
        };
        self.friends.iter().filter_map(next).collect()
    }

    /// Whether a pin waits for its turn.
    pub(crate) fn has_queued(&self) -> bool {
        self.pins().any(|pin| pin.status() == "queued")
    }

    /// Marks a fetch as running; returns whether its pin still exists.
    pub(crate) fn fetching(&mut self, fetch: &Fetch) -> bool {
        let friend = self.friends.get_mut(&fetch.friend);
        let pin = friend.and_then(|friend| friend.pins.get_mut(&fetch.created_ms));
        pin.map(|pin| pin.fetching_since_ms = Some(fetch.started_ms))
            .is_some()
    }

    /// Records the result of a fetch: the bytes on disk, or the error.
    pub(crate) fn fetched(&mut self, fetch: &Fetch, end: Result<u64, ApiError>, now_ms: u64) {
        let Some(friend) = self.friends.get_mut(&fetch.friend) else {
            return;
        };
        // Another fetch may have used the quota meanwhile.
        let used = friend.used(&|other| competes(other, &fetch.root, Some(fetch.created_ms)));
        let left = friend.quota.saturating_sub(used);
        let end = end.and_then(|bytes| match bytes <= left {
            true => Ok(bytes),
            false => Err(ApiError::TooLarge(format!("{left} bytes are left"))),
        });
        let Some(pin) = friend.pins.get_mut(&fetch.created_ms) else {
            return;
        };
        pin.fetching_since_ms = None;
        match end {
            Ok(bytes) => (pin.held, pin.details) = (Some((pin.root.clone(), bytes)), None),
            Err(error) => {
                pin.rests_ms = now_ms + (PAUSE_MS << pin.tries);
                pin.tries += 1;
                let (last, details) = match error {
                    ApiError::TooLarge(why) => (true, format!("it does not fit the quota: {why}")),
                    ApiError::Invalid { detail, .. } => (true, detail),
                    ApiError::Timeout(why) => (false, why),
                    // Do not reveal this machine's internal errors to friends.
                    _ => (false, "the node could not store it".to_owned()),
                };
                (pin.failed, pin.details) = (last || pin.tries >= TRIES, Some(details));
            }
        }
        self.changes.push(pin.change(&fetch.friend, true));
    }

    /// The roots that must stay on disk.
    pub(crate) fn roots(&self) -> impl Iterator<Item = &str> {
        self.pins().filter_map(|pin| Some(&*pin.held.as_ref()?.0))
    }

    fn pins(&self) -> impl Iterator<Item = &Pin> {
        self.friends.values().flat_map(|it| it.pins.values())
    }
}

/// Whether `other` counts against the quota for a pin of `root` that replaces the pin created at `replaced_ms`.
fn competes(other: &Pin, root: &str, replaced_ms: Option<u64>) -> bool {
    Some(other.created_ms) != replaced_ms && other.held.as_ref().is_some_and(|it| it.0 != root)
}

fn list(friend: &Friend, query: &[(String, String)], delegates: &[String]) -> Answer {
    let filter = match Filter::read(query) {
        Ok(filter) => filter,
        Err(why) => return failure(400, &why),
    };
    let found = friend.pins.values().rev();
    let found: Vec<&Pin> = found.filter(|pin| filter.matches(pin)).collect();
    let page = found.iter().take(filter.limit);
    let results: Vec<Value> = page.map(|pin| pin.shown(delegates)).collect();
    (200, Some(json!({"count": found.len(), "results": results})))
}

/// Parses the specification's `Pin` object. Unknown fields are dropped.
fn read_pin(body: &[u8]) -> Result<Pin, &'static str> {
    let sent: Value = serde_json::from_slice(body).map_err(|_| "the body is not JSON")?;
    let cid = sent["cid"].as_str().unwrap_or_default();
    let root = canonical(cid).map_err(|_| "`cid` must be a CID")?;
    let mut pin = json!({ "cid": cid });
    match &sent["name"] {
        Value::Null => {}
        Value::String(name) if name.chars().count() <= MAX_NAME => pin["name"] = json!(name),
        _ => return Err("`name` must be a text of at most 255 characters"),
    }
    match &sent["origins"] {
        Value::Null => {}
        // A node with many addresses sends more than the specification allows.
        Value::Array(all) if all.iter().all(Value::is_string) => {
            pin["origins"] = all.iter().take(MAX_ADDRESSES).cloned().collect();
        }
        _ => return Err("`origins` must be a list of multiaddrs"),
    }
    match &sent["meta"] {
        Value::Null => {}
        Value::Object(meta) if meta.values().all(Value::is_string) => {
            pin["meta"] = Value::Object(meta.clone());
        }
        _ => return Err("`meta` must be an object of texts"),
    }
    if pin.to_string().len() > MAX_PIN_BYTES {
        return Err("the pin object is longer than 8192 bytes");
    }
    Ok(Pin {
        pin,
        root,
        ..Pin::default()
    })
}

/// The strings of a JSON array, from its first `MAX_ADDRESSES` items.
pub(crate) fn texts(list: &Value) -> Vec<String> {
    let items = list.as_array().into_iter().flatten().take(MAX_ADDRESSES);
    items.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// The specification's `Failure`.
pub(crate) fn failure(status: u16, details: &str) -> Answer {
    let reason = match status {
        400 => "BAD_REQUEST",
        401 => "UNAUTHORIZED",
        404 => "NOT_FOUND",
        405 => "METHOD_NOT_ALLOWED",
        409 => "INSUFFICIENT_FUNDS",
        _ => "INTERNAL_SERVER_ERROR",
    };
    let body = json!({"error": {"reason": reason, "details": details}});
    (status, Some(body))
}

fn hash(token: &str) -> String {
    hex::encode(Sha256::digest(token))
}
