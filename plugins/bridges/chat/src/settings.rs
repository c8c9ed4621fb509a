//! What `pagi plugin install chat --set NAME=VALUE` gives.

use std::collections::BTreeSet;

use pagi_api::twins::Twin;
use pagi_bridge::{Fault, FaultKind};
use serde::Deserialize;
use url::Url;

/// The settings, for a person.
pub const HELP: &str = "\
homeserver  address of the bot's Matrix server, such as https://matrix.example.org
token       the bot's access token; token=@FILE reads it from a file
user        instead of a token: the bot's user name ...
password    ... and its password
allow       Matrix ids that may use the node, with commas: @anna:example.org,@ben:example.org
twin        id or name of the twin that answers [default: the oldest active one]";

/// The settings as they were given.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    homeserver: String,
    allow: String,
    token: Option<String>,
    user: Option<String>,
    password: Option<String>,
    /// Id, DID or name of the twin that answers.
    pub twin: Option<String>,
}

/// How the bot proves who it is.
pub enum Login {
    /// An access token.
    Token(String),
    /// A user name or Matrix id, and its password.
    Password(String, String),
}

fn invalid(cause: impl std::fmt::Display, next: &str) -> Fault {
    Fault::new(FaultKind::Invalid, cause, next)
}

impl Settings {
    /// The homeserver's base URL.
    ///
    /// # Errors
    /// [`FaultKind::Invalid`] unless it is a plain HTTP or HTTPS address.
    pub fn address(&self) -> Result<Url, Fault> {
        let is_plain = |url: &Url| {
            ["http", "https"].contains(&url.scheme())
                && url.username().is_empty()
                && url.password().is_none()
                && url.query().is_none()
        };
        let url = Url::parse(self.homeserver.trim()).ok().filter(is_plain);
        url.ok_or_else(|| {
            let next = "give it as --set homeserver=https://matrix.example.org";
            invalid("`homeserver` is not the address of a server", next)
        })
    }

    /// The allowed Matrix ids. The `@` may be left out.
    ///
    /// # Errors
    /// [`FaultKind::Invalid`] if there is none, or one is no Matrix id.
    pub fn people(&self) -> Result<BTreeSet<String>, Fault> {
        let next = "give Matrix ids as --set allow=@anna:example.org,@ben:example.org";
        let mut people = BTreeSet::new();
        for given in self.allow.replace(',', " ").split_whitespace() {
            let id = given.strip_prefix('@').unwrap_or(given);
            let parts = id.split_once(':');
            if parts.is_none_or(|(name, server)| name.is_empty() || server.is_empty())
                || id.contains('*')
            {
                return Err(invalid(format!("`{given}` is no Matrix id"), next));
            }
            people.insert(format!("@{id}"));
        }
        if people.is_empty() {
            return Err(invalid("`allow` names nobody", next));
        }
        Ok(people)
    }

    /// The way to log in.
    ///
    /// # Errors
    /// [`FaultKind::Invalid`] unless exactly one is given.
    pub fn login(&self) -> Result<Login, Fault> {
        match (&self.token, &self.user, &self.password) {
            (Some(token), None, None) if is_token(token.trim()) => {
                Ok(Login::Token(token.trim().to_owned()))
            }
            (None, Some(user), Some(password)) => Ok(Login::Password(
                user.trim().to_owned(),
                password.trim_end_matches(['\r', '\n']).to_owned(),
            )),
            _ => Err(invalid(
                "the bot needs either a token, or a user and a password",
                "give --set token=@FILE, or --set user=NAME --set password=@FILE",
            )),
        }
    }
}

fn is_token(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic())
}

/// The twin that `wanted` names; without it the only twin, or the oldest active one.
pub fn pick<'a>(twins: &'a [Twin], wanted: Option<&str>) -> Option<&'a Twin> {
    let Some(wanted) = wanted else {
        let able = |twin: &&Twin| twin.is_active() || twins.len() == 1;
        let made = |twin: &&Twin| twin.created_at.parse().unwrap_or(jiff::Timestamp::MAX);
        return twins.iter().filter(able).min_by_key(made);
    };
    let mut named = twins.iter().filter(|twin| {
        twin.twin_id == wanted || twin.did == wanted || twin.state["name"] == wanted
    });
    named.next().filter(|_| named.next().is_none())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn with(name: &str, value: &str) -> Settings {
        let mut all = json!({"homeserver": "https://example.org", "allow": "a:x", "token": "t\n"});
        all[name] = Value::from(value);
        serde_json::from_value(all).unwrap()
    }

    #[test]
    fn people_are_whole_matrix_ids() {
        let people = with("allow", "anna:x.org, @ben:y.org:8448\n").people();
        assert_eq!(
            Vec::from_iter(people.unwrap()),
            ["@anna:x.org", "@ben:y.org:8448"]
        );
        for bad in ["", " , ", "anna", "@:x.org", "anna:", "*:x.org"] {
            assert!(with("allow", bad).people().is_err(), "{bad}");
        }
    }

    #[test]
    fn there_is_one_server_and_one_way_to_log_in() {
        for bad in [
            "example.org",
            "ftp://example.org",
            "https://a:b@example.org",
        ] {
            assert!(with("homeserver", bad).address().is_err(), "{bad}");
        }
        assert!(matches!(with("twin", "a").login(), Ok(Login::Token(token)) if token == "t"));
        assert!(with("password", "p").login().is_err());
        assert!(with("token", "two words").login().is_err());
    }
}
