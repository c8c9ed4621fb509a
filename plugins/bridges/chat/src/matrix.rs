//! The calls of the Matrix client-server API (version 1.11) that the bridge makes.

use std::{collections::BTreeSet, path::Path, time::Duration};

use pagi_bridge::{Fault, FaultKind};
use pagi_egress::{Outbound, WebError};
use reqwest::Method;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use url::Url;

use crate::{
    disk,
    machine::Message,
    rooms::{self, Audience, Closed, Sync, Timeline},
    settings::Login,
};

/// How long the homeserver holds a sync open, milliseconds.
const POLL_MS: &str = "30000";
/// Time for one request, a held sync included.
const PATIENCE: Duration = Duration::from_secs(60);
/// Longest answer, bytes.
const MAX_BYTES: usize = 16 << 20;
/// Events of a room in one answer.
const PAGE: usize = 50;
/// Pages read to fill a gap in a room's timeline.
const MAX_PAGES: usize = 20;
/// Longest pause after a failure, and the longest that a rate limit is believed.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
const LONGEST_LIMIT: Duration = Duration::from_secs(600);

const CHECK_ADDRESS: &str = "check that `homeserver` is the address that Matrix clients connect to";

/// Why the homeserver gave no usable answer.
#[derive(Debug, thiserror::Error)]
pub enum MatrixError {
    /// It was not reached.
    #[error(transparent)]
    Web(#[from] WebError),
    /// It answered with an error ("Standard error response").
    #[error("{}", answered(*.status, .code, .text))]
    Refused {
        /// The HTTP status.
        status: u16,
        /// Its `errcode`; empty if the answer is not Matrix's, as from a proxy.
        code: String,
        /// Its explanation.
        text: String,
        /// How long it wants to be left alone.
        retry_after: Option<Duration>,
    },
    /// The answer is not what the API says.
    #[error("the homeserver's answer is not Matrix: {0}")]
    Unreadable(#[from] serde_json::Error),
}

fn answered(status: u16, code: &str, text: &str) -> String {
    match code {
        "" => format!("the server answers HTTP {status}, and not as a Matrix homeserver does"),
        _ => format!("the homeserver answers {status} {code}: {text}"),
    }
}

impl MatrixError {
    /// Whether the homeserver refused with this HTTP status.
    pub fn is(&self, wanted: u16) -> bool {
        matches!(self, Self::Refused { status, code, .. } if *status == wanted && !code.is_empty())
    }

    /// How long to wait after so many failures in a row; `None` if another try cannot help.
    pub fn pause(&self, failures: u32) -> Option<Duration> {
        let growing = LONGEST_PAUSE.min(Duration::from_millis(250 << failures.min(10)));
        match self {
            Self::Web(WebError::Denied(_) | WebError::TooLarge(_)) => None,
            Self::Refused {
                status: 429,
                retry_after: Some(wanted),
                ..
            } => Some((*wanted).clamp(Duration::from_millis(250), LONGEST_LIMIT)),
            Self::Refused { status, code, .. }
                if *status < 500 && *status != 429 && !code.is_empty() =>
            {
                None
            }
            _ => Some(growing),
        }
    }
}

impl From<MatrixError> for Fault {
    fn from(error: MatrixError) -> Self {
        let (kind, next) = match error {
            MatrixError::Web(error) => return error.into(),
            _ if error.is(401) || error.is(403) => (
                FaultKind::Denied,
                "install the bridge again with a valid token, or user and password",
            ),
            _ if error.is(429) => (FaultKind::Unreachable, "try again in a few minutes"),
            MatrixError::Refused {
                status: 429 | 500..,
                ..
            } => (FaultKind::Unreachable, CHECK_ADDRESS),
            _ => (FaultKind::Invalid, CHECK_ADDRESS),
        };
        Self::new(kind, error, next)
    }
}

/// What a login with a password gave. It is kept, since homeservers allow few logins.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Session {
    /// The homeserver and user that it is for.
    owner: String,
    access_token: String,
    /// Transaction ids belong to a device, so a new login names the old one.
    device_id: Option<String>,
}

/// The bot's connection to its homeserver.
pub struct Homeserver {
    web: Outbound,
    address: Url,
    token: Option<String>,
    user: String,
}

impl Homeserver {
    /// Logs in, and learns the bot's Matrix id. A session is kept in `folder`.
    ///
    /// # Errors
    /// [`FaultKind::Denied`] for a wrong token or password, [`FaultKind::Unreachable`].
    pub async fn connect(
        web: Outbound,
        address: Url,
        login: Login,
        folder: &Path,
    ) -> Result<Self, Fault> {
        let mut server = Self {
            web,
            address,
            token: None,
            user: String::new(),
        };
        let (user, password) = match login {
            Login::Token(token) => {
                server.identify(token).await?;
                return Ok(server);
            }
            Login::Password(user, password) => (user, password),
        };
        let (path, owner) = (
            folder.join("session.json"),
            format!("{} {user}", server.address),
        );
        let mut body = json!({"type": "m.login.password", "password": password,
            "identifier": {"type": "m.id.user", "user": user}, "initial_device_display_name": "pagi"});
        if let Some(kept) = disk::load::<Session>(&path)?.filter(|kept| kept.owner == owner) {
            match server.identify(kept.access_token).await {
                Ok(()) => return Ok(server),
                Err(error) if error.is(401) => server.token = None,
                Err(error) => return Err(error.into()),
            }
            body["device_id"] = json!(kept.device_id);
        }
        let given: Session = server.write(Method::POST, &["login"], &body).await?;
        let session = Session { owner, ..given };
        disk::save(&path, &session)?;
        server.identify(session.access_token).await?;
        Ok(server)
    }

    async fn identify(&mut self, token: String) -> Result<(), MatrixError> {
        #[derive(Deserialize)]
        struct Who {
            user_id: String,
        }
        self.token = Some(token);
        self.user = self.read::<Who>(&["account", "whoami"], &[]).await?.user_id;
        Ok(())
    }

    /// The bot's Matrix id.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The homeserver's base URL.
    pub fn address(&self) -> &Url {
        &self.address
    }

    /// The present place in the homeserver's stream and the open invites, without any message.
    pub async fn first_sync(&self) -> Result<Sync, MatrixError> {
        // A filter that was never used before keeps Synapse from answering out of its cache.
        let nothing = json!({"limit": 1, "types": [uuid::Uuid::new_v4()]});
        let filter = sync_filter(&nothing).to_string();
        self.read(&["sync"], &[("filter", &filter)]).await
    }

    /// Waits for what `people` do after `since`; in `only` these rooms, if given.
    pub async fn sync(
        &self,
        since: &str,
        people: &BTreeSet<String>,
        only: Option<&[String]>,
    ) -> Result<Sync, MatrixError> {
        let senders: Vec<&String> = people.iter().chain([&self.user]).collect();
        let wanted = json!({"limit": PAGE, "senders": senders,
            "types": ["m.room.message", "m.room.encrypted", "m.room.member"]});
        let mut filter = sync_filter(&wanted);
        if let Some(rooms) = only {
            filter["room"]["rooms"] = json!(rooms);
        }
        let filter = filter.to_string();
        let query = [("since", since), ("timeout", POLL_MS), ("filter", &filter)];
        let mut sync: Sync = self.read(&["sync"], &query).await?;
        for (room, joined) in &mut sync.rooms.join {
            match self.fill(room, &mut joined.timeline, since, &wanted).await {
                // The bot was removed from the room meanwhile.
                Err(error) if error.is(403) => joined.timeline.events.clear(),
                other => other?,
            }
        }
        Ok(sync)
    }

    /// Reads what a sync left out of a timeline, back to `since` or to the bot's entry.
    async fn fill(
        &self,
        room: &str,
        timeline: &mut Timeline,
        since: &str,
        filter: &Value,
    ) -> Result<(), MatrixError> {
        #[derive(Deserialize)]
        struct Page {
            chunk: Vec<Value>,
            end: Option<String>,
        }
        let (filter, limit) = (filter.to_string(), PAGE.to_string());
        let mut from = timeline.prev_batch.take().filter(|_| timeline.limited);
        for _ in 0..MAX_PAGES {
            let is_entry = |event: &Value| rooms::is_entry(event, &self.user);
            let Some(start) = from.filter(|_| !timeline.events.iter().any(is_entry)) else {
                return Ok(());
            };
            let query = [
                ("dir", "b"),
                ("from", &start),
                ("to", since),
                ("limit", &limit),
                ("filter", &filter),
            ];
            let page: Page = self.read(&["rooms", room, "messages"], &query).await?;
            from = page.end.filter(|end| *end != start);
            timeline.events.splice(..0, page.chunk.into_iter().rev());
        }
        tracing::warn!(room, "too many messages came; the oldest are not read");
        Ok(())
    }

    /// Who can read `room` at this moment.
    pub async fn audience(
        &self,
        room: &str,
        people: &BTreeSet<String>,
    ) -> Result<Audience, MatrixError> {
        match self
            .read::<Vec<Value>>(&["rooms", room, "state"], &[])
            .await
        {
            Ok(state) => Ok(rooms::audience(&state, &self.user, people)),
            Err(MatrixError::Web(WebError::TooLarge(_))) => Ok(Err(Closed::Stranger)),
            Err(error) if [400, 403, 404].iter().any(|status| error.is(*status)) => {
                Ok(Err(Closed::Gone))
            }
            Err(error) => Err(error),
        }
    }

    /// Joins `room`, or without one makes a private room and invites `person`. Returns the room's id.
    pub async fn enter(&self, room: Option<&str>, person: &str) -> Result<String, MatrixError> {
        #[derive(Deserialize)]
        struct Entered {
            room_id: String,
        }
        // People who are invited later must not read what was said before.
        let history = json!({"type": "m.room.history_visibility", "state_key": "",
            "content": {"history_visibility": "invited"}});
        let (path, body) = match room {
            Some(room) => (vec!["rooms", room, "join"], json!({})),
            None => (
                vec!["createRoom"],
                json!({"preset": "trusted_private_chat", "is_direct": true, "name": "PAGI",
                    "invite": [person], "initial_state": [history]}),
            ),
        };
        let entered: Entered = self.write(Method::POST, &path, &body).await?;
        Ok(entered.room_id)
    }

    /// Sends a message. The homeserver takes one transaction id only once.
    pub async fn send(&self, room: &str, message: &Message) -> Result<(), MatrixError> {
        // Other bots do not answer a notice, but it makes no phone ring.
        let kind = if message.is_news {
            "m.text"
        } else {
            "m.notice"
        };
        let mut content = json!({"msgtype": kind, "body": message.text, "m.mentions": {}});
        if let Some(event) = &message.answers {
            content["m.relates_to"] = json!({"m.in_reply_to": {"event_id": event}});
        }
        let path = ["rooms", room, "send", "m.room.message", &message.id];
        let sent = self.write::<Value>(Method::PUT, &path, &content).await;
        sent.map(drop)
    }

    async fn read<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<T, MatrixError> {
        let mut url = self.url(path);
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        self.call(self.web.request(Method::GET, url.as_str())?)
            .await
    }

    async fn write<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        body: &Value,
    ) -> Result<T, MatrixError> {
        let request = self.web.request(method, self.url(path).as_str())?;
        self.call(request.json(body)).await
    }

    fn url(&self, path: &[&str]) -> Url {
        let mut url = self.address.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            let api = ["_matrix", "client", "v3"];
            segments.pop_if_empty().extend(api).extend(path);
        }
        url
    }

    async fn call<T: DeserializeOwned>(
        &self,
        mut request: reqwest::RequestBuilder,
    ) -> Result<T, MatrixError> {
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        let response = request.timeout(PATIENCE).send().await;
        let response = response.map_err(WebError::from)?;
        let status = response.status();
        let header = response.headers().get("retry-after");
        let seconds = header.and_then(|value| value.to_str().ok()?.parse().ok());
        let body = pagi_egress::read(response, MAX_BYTES).await?;
        if status.is_success() {
            return Ok(serde_json::from_slice(&body)?);
        }
        Err(refusal(status.as_u16(), seconds, &body))
    }
}

/// A filter ("Filtering") that lets through invites and the timeline events of `timeline`.
fn sync_filter(timeline: &Value) -> Value {
    let none = json!({"not_types": ["*"]});
    json!({"presence": none, "account_data": none, "room": {
        "timeline": timeline, "state": none, "ephemeral": none, "account_data": none}})
}

fn refusal(status: u16, retry_after_s: Option<u64>, body: &[u8]) -> MatrixError {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let line = |name: &str| -> String {
        let text = body[name].as_str().unwrap_or_default().chars();
        text.filter(|c| !c.is_control()).take(200).collect()
    };
    let in_body = body["retry_after_ms"].as_u64().map(Duration::from_millis);
    MatrixError::Refused {
        status,
        code: line("errcode"),
        text: line("error"),
        retry_after: retry_after_s.map(Duration::from_secs).or(in_body),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_is_not_matrix_is_a_wrong_setting_and_no_outage() {
        let kind = |status, body: &[u8]| Fault::from(refusal(status, None, body)).kind;
        assert_eq!(kind(401, b"{}"), FaultKind::Invalid);
        assert_eq!(kind(404, b"<html>"), FaultKind::Invalid);
        assert_eq!(kind(502, b"<html>"), FaultKind::Unreachable);
        assert_eq!(
            kind(401, br#"{"errcode":"M_UNKNOWN_TOKEN"}"#),
            FaultKind::Denied
        );
    }

    #[test]
    fn limits_and_outages_are_waited_out_and_refusals_are_not() {
        let limited = br#"{"errcode":"M_LIMIT_EXCEEDED","retry_after_ms":1500}"#;
        let pause = |status, header, body: &[u8]| refusal(status, header, body).pause(0);
        assert_eq!(pause(429, None, limited), Some(Duration::from_millis(1500)));
        assert_eq!(pause(429, Some(7), limited), Some(Duration::from_secs(7)));
        assert_eq!(pause(429, Some(u64::MAX), b""), Some(LONGEST_LIMIT));
        assert_eq!(pause(403, None, br#"{"errcode":"M_FORBIDDEN"}"#), None);
        // A proxy whose homeserver is away may answer anything.
        for status in [404, 502] {
            let away = refusal(status, None, b"<html>");
            assert!(away.pause(0) < away.pause(1) && !away.is(status));
            assert_eq!(away.pause(u32::MAX), Some(LONGEST_PAUSE));
        }
    }
}
