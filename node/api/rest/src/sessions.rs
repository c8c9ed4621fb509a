//! Logins to the web interface: a one-time code is exchanged for a token with the rights of the code's creator.
//! The token lasts until logout, until the creator is revoked, or until the node stops.
//!
//! The token is not a cookie, because a browser sends cookies to every port of a host.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use pagi_api::ApiError;

use crate::{
    Token,
    rights::{Caller, Kind},
};

pub(crate) const CODE_LIFETIME: Duration = Duration::from_secs(300);
/// Maximum number of codes, and separately of tokens, per user; the newest are kept.
const MOST: usize = 32;

#[derive(Debug)]
struct Entry {
    secret: Token,
    caller: Caller,
    made: Instant,
}

impl Entry {
    fn matches(&self, shown: &str) -> bool {
        self.secret.matches(shown.as_bytes()) && !self.caller.revoked.is_cancelled()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    codes: Mutex<Vec<Entry>>,
    tokens: Mutex<Vec<Entry>>,
}

fn issue(list: &Mutex<Vec<Entry>>, caller: Caller, made: Instant) -> Result<Token, ApiError> {
    let secret = Token::random().map_err(ApiError::internal)?;
    let mut list = list.lock().unwrap_or_else(PoisonError::into_inner);
    list.retain(|entry| !entry.caller.revoked.is_cancelled());
    let own = list
        .iter()
        .filter(|entry| entry.caller.grant == caller.grant);
    own.skip(MOST - 1)
        .for_each(|old| old.caller.revoked.cancel());
    list.insert(
        0,
        Entry {
            secret: secret.clone(),
            caller,
            made,
        },
    );
    Ok(secret)
}

impl Sessions {
    pub(crate) fn new_code(&self, maker: Caller, now: Instant) -> Result<Token, ApiError> {
        let revoked = maker.revoked.child_token();
        issue(
            &self.codes,
            Caller {
                kind: Kind::Login,
                revoked,
                ..maker
            },
            now,
        )
    }

    pub(crate) fn redeem(&self, shown: &str, now: Instant) -> Result<Token, ApiError> {
        let mut codes = self.codes.lock().unwrap_or_else(PoisonError::into_inner);
        let at = codes
            .iter()
            .position(|code| code.matches(shown) && now < code.made + CODE_LIFETIME);
        let code = codes.remove(at.ok_or_else(|| {
            ApiError::Unauthorized(
                "this login was used or is too old; `pagi ui` makes a new one".into(),
            )
        })?);
        issue(&self.tokens, code.caller, now)
    }

    pub(crate) fn caller(&self, shown: &str) -> Option<Caller> {
        let tokens = self.tokens.lock().unwrap_or_else(PoisonError::into_inner);
        Some(
            tokens
                .iter()
                .find(|token| token.matches(shown))?
                .caller
                .clone(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_works_once_and_briefly_and_is_no_token() {
        let (sessions, now) = (Sessions::default(), Instant::now());
        let code = sessions.new_code(Caller::owner(), now).unwrap();
        assert!(sessions.caller(code.expose()).is_none());
        assert!(sessions.redeem(code.expose(), now + CODE_LIFETIME).is_err());
        let token = sessions.redeem(code.expose(), now).unwrap();
        assert!(sessions.caller(token.expose()).is_some());
        assert!(sessions.redeem(code.expose(), now).is_err());
    }
}
