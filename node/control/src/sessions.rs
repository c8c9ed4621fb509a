//! Logins to the web interface: a code that works once buys a token that lasts until the node stops.
//!
//! The token is no cookie, because a browser sends those to every port of a host.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use pagi_api::ApiError;

use crate::Token;

const CODE_LIFETIME: Duration = Duration::from_secs(300);
/// So many codes and so many tokens are kept, the newest.
const MOST: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    codes: Mutex<Vec<(Token, Instant)>>,
    tokens: Mutex<Vec<Token>>,
}

fn keep<T>(list: &Mutex<Vec<T>>, item: T) {
    let mut list = list.lock().unwrap_or_else(PoisonError::into_inner);
    list.insert(0, item);
    list.truncate(MOST);
}

impl Sessions {
    pub(crate) fn new_code(&self, now: Instant) -> Result<Token, ApiError> {
        let code = Token::random().map_err(ApiError::internal)?;
        keep(&self.codes, (code.clone(), now + CODE_LIFETIME));
        Ok(code)
    }

    pub(crate) fn redeem(&self, shown: &str, now: Instant) -> Result<Token, ApiError> {
        let mut codes = self.codes.lock().unwrap_or_else(PoisonError::into_inner);
        let at = codes
            .iter()
            .position(|(code, until)| code.matches(shown.as_bytes()) && now < *until);
        codes.remove(at.ok_or_else(|| {
            ApiError::Unauthorized(
                "this login was used or is too old; `pagi ui` makes a new one".into(),
            )
        })?);
        let token = Token::random().map_err(ApiError::internal)?;
        keep(&self.tokens, token.clone());
        Ok(token)
    }

    pub(crate) fn knows(&self, shown: &str) -> bool {
        self.tokens
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .any(|token| token.matches(shown.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_works_once_and_briefly_and_is_no_token() {
        let (sessions, now) = (Sessions::default(), Instant::now());
        let code = sessions.new_code(now).unwrap();
        assert!(!sessions.knows(code.expose()));
        assert!(sessions.redeem(code.expose(), now + CODE_LIFETIME).is_err());
        assert!(sessions.knows(sessions.redeem(code.expose(), now).unwrap().expose()));
        assert!(sessions.redeem(code.expose(), now).is_err());
    }
}
