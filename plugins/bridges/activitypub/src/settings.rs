//! The settings, checked.

use std::net::SocketAddr;

use pagi_bridge::{Fault, FaultKind};
use serde::Deserialize;
use url::Url;

use crate::documents::Origin;

/// The settings, for a person to read.
pub const HELP: &str = "\
url          the public address, such as https://social.example.org (required)
listen       where your web server passes that address on to [default: 127.0.0.1:8480]
actors       account names, as NAME or NAME:TWIN, with commas between [default: twin]
blocked      servers and addresses of accounts to have no contact with, with commas between
local_peers  true allows plain http, and servers on this machine or a private network [default: false]";

const MAX_NAME_BYTES: usize = 30;

/// The settings as the user gave them; see [`HELP`].
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Given {
    url: Option<String>,
    listen: Option<String>,
    actors: Option<String>,
    blocked: Option<String>,
    local_peers: Option<String>,
}

/// An account that the user asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// What stands before the server's name in the handle.
    pub name: String,
    /// The twin's id, DID or name; the oldest active twin without it.
    pub twin: Option<String>,
}

/// Settings that make sense.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The public address.
    pub origin: Origin,
    /// The address to listen on.
    pub listen: SocketAddr,
    /// At least one. The first is the user's own.
    pub actors: Vec<Wanted>,
    /// Whether plain HTTP and servers that are not public are allowed.
    pub local_peers: bool,
    blocked: Vec<String>,
}

fn invalid(cause: impl std::fmt::Display, example: &str) -> Fault {
    Fault::new(FaultKind::Invalid, cause, format!("give --set {example}"))
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    let items = list.split([',', '\n']).map(str::trim);
    items.filter(|item| !item.is_empty())
}

impl Settings {
    /// Checks what the user gave.
    ///
    /// # Errors
    /// [`FaultKind::Invalid`], naming the setting.
    pub fn check(given: &Given) -> Result<Self, Fault> {
        let local_peers = given.local_peers.as_deref().unwrap_or("false").parse();
        let local_peers = local_peers
            .map_err(|_| invalid("`local_peers` is true or false", "local_peers=false"))?;
        let listen = given.listen.as_deref().unwrap_or("127.0.0.1:8480").parse();
        Ok(Self {
            origin: origin(given.url.as_deref(), local_peers)?,
            listen: listen.map_err(|_| {
                invalid(
                    "`listen` is no address with a port",
                    "listen=127.0.0.1:8480",
                )
            })?,
            actors: actors(given.actors.as_deref().unwrap_or("twin"))?,
            local_peers,
            blocked: blocked(given.blocked.as_deref().unwrap_or_default())?,
        })
    }

    /// Whether the settings allow contact with this address.
    pub fn allows(&self, address: &str) -> bool {
        (self.local_peers || address.starts_with("https://")) && !self.blocks(address)
    }

    /// Whether the user blocked this address. Blocking a server blocks the names below it too.
    pub fn blocks(&self, address: &str) -> bool {
        let Ok(url) = Url::parse(address) else {
            return false;
        };
        let host = url.host_str().unwrap_or_default().trim_end_matches('.');
        let blocks = |entry: &String| {
            let above = host.strip_suffix(entry.as_str());
            entry == address || above.is_some_and(|above| above.is_empty() || above.ends_with('.'))
        };
        self.blocked.iter().any(blocks)
    }
}

fn origin(url: Option<&str>, local_peers: bool) -> Result<Origin, Fault> {
    let wrong = |cause| {
        invalid(
            cause,
            "url=https://social.example.org, with a name of yours",
        )
    };
    let url = url.ok_or_else(|| wrong("other servers need a public address to reach a twin at"))?;
    let url = Url::parse(url).map_err(|_| wrong("`url` is no web address"))?;
    if url.scheme() != "https" && !(local_peers && url.scheme() == "http") {
        return Err(wrong("`url` must begin with https://"));
    }
    // WebFinger lives at the root of a server.
    if url.as_str() != format!("{}/", url.origin().ascii_serialization()) {
        return Err(wrong("`url` must name a server and nothing after it"));
    }
    Ok(Origin::of(&url))
}

fn actors(list: &str) -> Result<Vec<Wanted>, Fault> {
    let wrong = |cause: String| invalid(cause, "actors=NAME or actors=NAME:TWIN,NAME:TWIN");
    let mut actors = Vec::<Wanted>::new();
    for item in items(list) {
        let (name, twin) = match item.split_once(':') {
            Some((name, twin)) => (name, Some(twin.trim().to_owned())),
            None => (item, None),
        };
        let name = name.trim().to_ascii_lowercase();
        let plain = name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        if !plain || !(1..=MAX_NAME_BYTES).contains(&name.len()) || twin.as_deref() == Some("") {
            return Err(wrong(format!(
                "`{item}` is no account: a name has 1 to {MAX_NAME_BYTES} letters, digits or _"
            )));
        }
        if actors.iter().any(|other| other.name == name) {
            return Err(wrong(format!("the account `{name}` is named twice")));
        }
        actors.push(Wanted { name, twin });
    }
    if actors.is_empty() {
        return Err(wrong("`actors` names no account".to_owned()));
    }
    Ok(actors)
}

fn blocked(list: &str) -> Result<Vec<String>, Fault> {
    let entry = |item: &str| {
        let entry = match Url::parse(item) {
            Ok(url) if url.path() == "/" => url.host_str().map(str::to_owned),
            Ok(url) => url.has_host().then(|| item.to_owned()),
            Err(_) => url::Host::parse(item).ok().map(|host| host.to_string()),
        };
        entry.ok_or_else(|| {
            invalid(
                format!("`{item}` is neither a server nor the address of an account"),
                "blocked=spam.example,https://social.example/users/bob",
            )
        })
    };
    items(list).map(entry).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn check(given: Value) -> Result<Settings, Fault> {
        Settings::check(&serde_json::from_value(given).unwrap())
    }

    #[test]
    fn settings_that_cannot_work_are_refused() {
        let url = "https://a.example";
        for given in [
            json!({}),
            json!({"url": "http://a.example"}),
            json!({"url": "https://a.example/blog"}),
            json!({"url": "https://me@a.example"}),
            json!({"url": url, "listen": "8480"}),
            json!({"url": url, "actors": "a b"}),
            json!({"url": url, "actors": "ada,Ada:x"}),
            json!({"url": url, "actors": ","}),
            json!({"url": url, "blocked": "@bob@b.example"}),
            json!({"url": url, "local_peers": "yes"}),
        ] {
            let fault = check(given.clone()).unwrap_err();
            assert_eq!(fault.kind, FaultKind::Invalid, "{given}");
        }
    }

    #[test]
    fn blocked_servers_accounts_and_plain_http_are_not_allowed() {
        let blocked = "Spam.example, https://b.example/users/bob";
        let settings = check(json!({"url": "https://a.example", "blocked": blocked})).unwrap();
        for (address, allowed) in [
            ("https://spam.example/u/1", false),
            ("https://www.spam.example./u/1", false),
            ("https://nospam.example/u/1", true),
            ("https://b.example/users/bob", false),
            ("https://b.example/users/bobby", true),
            ("http://b.example/users/bobby", false),
        ] {
            assert_eq!(settings.allows(address), allowed, "{address}");
        }
    }
}
