//! Adapters between mail, the keys and the trust component.

use std::sync::Weak;

use pagi_api::ApiError;
use pagi_identity::KeyStore;
use pagi_mail::Mail;
use pagi_messages::{Did, SigningIdentity};
use pagi_store::Store;

use super::announcements::Board;

/// The reputation of others, for mail.
pub struct Reputation(pub Weak<Board>);

impl pagi_mail::ports::Reputation for Reputation {
    fn of(&self, did: &Did) -> f64 {
        self.0
            .upgrade()
            .map_or(0.0, |board| board.credentials.reputation(did))
    }
}

/// The twins' keys, for issuing credentials.
pub struct TwinKeys {
    pub keys: KeyStore,
    pub mail: Mail,
    pub store: Store,
}

impl pagi_trust::Keys for TwinKeys {
    fn signing(&self, did: &str) -> Result<Option<SigningIdentity>, ApiError> {
        let keys = &self.keys;
        for twin in self.store.list_twins()? {
            let current = keys
                .twin(&twin.twin_id, &twin.did)
                .map_err(ApiError::internal)?;
            if current.did().as_str() == did {
                return Ok(Some(current));
            }
            let earlier = keys
                .earlier_keys(&twin.twin_id)
                .map_err(ApiError::internal)?;
            if let Some(key) = earlier.into_iter().find(|key| key.did().as_str() == did) {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    fn current(&self, did: &Did) -> Result<Did, ApiError> {
        Ok(self.mail.current_did(did)?)
    }
}
