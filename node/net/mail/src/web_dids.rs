//! The documents of `did:web` DIDs, fetched over HTTPS and remembered for a while.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use pagi_didcomm::{AnyDid, Party, resolve::web_url};
use tokio::sync::OnceCell;

use crate::{
    http::Http,
    ports::{DeliveryError, Freshness},
};

/// How long a document or a failure is cached. Anybody can post messages in a contact's name, and that must not
/// cause a request each time.
const REMEMBERED: Duration = Duration::from_secs(60);
/// Most DIDs remembered. Only the user and contacts add to them.
const MAX_REMEMBERED: usize = 256;

/// The outcome of one request, shared by all who wait for it.
type Fetch = Arc<OnceCell<Result<Party, DeliveryError>>>;

/// The requests of the last minute, by DID.
#[derive(Default)]
pub(crate) struct WebDids(Mutex<BTreeMap<String, (Instant, Fetch)>>);

impl WebDids {
    /// The party of a `did:web`.
    pub(crate) async fn party(
        &self,
        http: &Http,
        did: &AnyDid,
        freshness: Freshness,
    ) -> Result<Party, DeliveryError> {
        let request = || async {
            let never = |error: &dyn std::fmt::Display| DeliveryError::Never(error.to_string());
            let url = web_url(did.as_str()).map_err(|error| never(&error))?;
            Party::of_web(did, http.get_json(&url).await?).map_err(|error| never(&error))
        };
        let fetch = self.fetch(did, freshness, Instant::now());
        fetch.get_or_init(request).await.clone()
    }

    fn fetch(&self, did: &AnyDid, freshness: Freshness, now: Instant) -> Fetch {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (since, _)| now.duration_since(*since) < REMEMBERED);
        if freshness == Freshness::Now {
            all.remove(did.as_str());
        }
        if all.len() >= MAX_REMEMBERED && !all.contains_key(did.as_str()) {
            all.pop_first();
        }
        let (_, fetch) = all
            .entry(did.to_string())
            .or_insert_with(|| (now, Fetch::default()));
        fetch.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_share_one_request_for_a_minute_and_the_user_gets_a_new_one() {
        let (dids, start) = (WebDids::default(), Instant::now());
        let did = "did:web:example.org".parse().unwrap();
        let first = dids.fetch(&did, Freshness::Recent, start);
        assert!(Arc::ptr_eq(
            &first,
            &dids.fetch(&did, Freshness::Recent, start + REMEMBERED / 2)
        ));
        let later = dids.fetch(&did, Freshness::Recent, start + REMEMBERED);
        assert!(!Arc::ptr_eq(&first, &later));
        assert!(!Arc::ptr_eq(
            &later,
            &dids.fetch(&did, Freshness::Now, start + REMEMBERED)
        ));
    }
}
