//! An issuer's own record of its status list: which indices it assigned to credentials, and which it revoked. The
//! record belongs to the issuer's key and is backed up with it. Without it, the key would assign an index twice
//! and publish a list that omits earlier revocations.

use std::collections::BTreeSet;

use pagi_credentials::{StatusList, status::PLACES};
use pagi_messages::Did;
use pagi_store::{Store, StoreError};
use serde::{Deserialize, Serialize};

/// Where accounts are kept, each under its issuer's DID.
const PREFIX: &str = "statuslist/";

/// The account of one issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Earlier versions assigned the indices below this one, in order.
    #[serde(default)]
    next: u64,
    #[serde(default)]
    given: BTreeSet<u64>,
    revoked: BTreeSet<u64>,
}

impl Account {
    /// The name it is kept under.
    pub fn name(issuer: &Did) -> String {
        format!("{PREFIX}{issuer}")
    }

    /// The account of `issuer`; `None` where it has issued nothing yet.
    ///
    /// # Errors
    /// Any read error, and [`StoreError::Corrupt`] if the account cannot be parsed.
    pub fn of(store: &Store, issuer: &Did) -> Result<Option<Self>, StoreError> {
        let name = Self::name(issuer);
        let value = store.document(&name)?;
        value
            .map(serde_json::from_value)
            .transpose()
            .map_err(|error| StoreError::Corrupt {
                table: "documents",
                key: name,
                reason: error.to_string(),
            })
    }

    /// Assigns the first free index from `start` on; `None` if none is free. Random indices hide how many
    /// credentials were issued, and two copies of one key rarely assign the same one.
    pub fn give(&mut self, start: u64) -> Option<u64> {
        let places = (0..PLACES).map(|step| (start % PLACES + step) % PLACES);
        let place = places
            .filter(|place| *place >= self.next && !self.revoked.contains(place))
            .find(|place| !self.given.contains(place))?;
        self.given.insert(place);
        Some(place)
    }

    /// Revokes the credentials with these indices.
    pub fn revoke(&mut self, places: impl IntoIterator<Item = u64>) {
        self.revoked.extend(places);
    }

    /// The status list with this account's revocations.
    pub fn list(&self, issuer: &Did) -> StatusList {
        let mut list = StatusList::new(issuer);
        for place in &self.revoked {
            list.revoke(*place);
        }
        list
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_place_is_given_twice_nor_one_that_was_taken_back() {
        let mut account: Account =
            serde_json::from_value(json!({"next": 2, "revoked": [1]})).unwrap();
        account.revoke([3]);
        let given: Vec<_> = (0..3).filter_map(|_| account.give(PLACES)).collect();
        assert_eq!(given, [2, 4, 5]);
        assert_eq!(account.give(PLACES - 1), Some(PLACES - 1));
        assert_eq!(account.give(PLACES - 1), Some(6));
        let mut full = Account {
            next: PLACES,
            ..Account::default()
        };
        assert_eq!(full.give(7), None);
    }
}
