//! Signed requests to other servers, and the actors they brought.

use std::{collections::HashMap, sync::Mutex, time::Duration};

use pagi_egress::{Outbound, WebError};
use reqwest::{Method, Response, header};
use serde_json::Value;
use tokio::sync::Semaphore;
use url::Url;

use crate::{
    documents::{ACTIVITY_JSON, Origin},
    keys::{KeyError, Signer},
    peer::{Peer, same_origin},
    records::WANTS_RFC9421,
    schedule::is_passing,
    settings::Settings,
    signature::{self, Claim, Request, Scheme},
    site::{lock, now_s},
    store::{Read, Store, StoreError},
};

const POST_TIMEOUT: Duration = Duration::from_secs(20);
/// The sender waits for our answer meanwhile, and Mastodon gives up after 10 seconds.
const GET_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_DOCUMENT_BYTES: usize = 256 * 1024;
const MAX_FETCHES: usize = 32;
/// Most actors in memory, and most servers known to want RFC 9421.
const MAX_REMEMBERED: usize = 4096;
/// How long an actor's keys are believed, seconds.
const KEEP_ACTOR_S: u64 = 3600;
/// Bad signatures make us fetch one actor no more often than this, seconds.
const FETCH_AGAIN_S: u64 = 60;
/// After so many seconds the draft is tried first again: a server that only seems to take RFC 9421 drops notes.
const KEEP_SCHEME_S: u64 = 30 * 24 * 3600;

/// Why a request brought nothing.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    /// The settings forbid the address.
    #[error("the address is blocked, or is not https")]
    Blocked,
    /// No answer came.
    #[error(transparent)]
    Web(#[from] WebError),
    /// The answer's status is not 2xx.
    #[error("it answered {status}")]
    Status {
        /// The status.
        status: u16,
        /// Its `Retry-After`, seconds; 0 without one.
        retry_after_s: u64,
    },
    /// The answer is not the document that was asked for.
    #[error("its answer is not an actor's document")]
    Document,
    /// Too many fetches are under way, or the last one failed a moment ago.
    #[error("it cannot be asked just now")]
    Busy,
    /// Our key failed.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// Our database failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl RemoteError {
    /// Whether the same request may succeed later.
    pub fn is_passing(&self) -> bool {
        match self {
            Self::Status { status, .. } => is_passing(*status),
            Self::Blocked | Self::Document => false,
            Self::Web(error) => !matches!(error, WebError::Denied(_) | WebError::TooLarge(_)),
            Self::Busy | Self::Key(_) | Self::Store(_) => true,
        }
    }

    /// Whether the kind of signature may be the reason.
    fn may_be_the_scheme(&self) -> bool {
        matches!(self, Self::Status { status: status @ 400..500, .. }
            if !matches!(status, 404 | 408 | 410 | 413 | 429))
    }
}

/// The last fetch of an actor.
#[derive(Clone)]
struct Fetched {
    at_s: u64,
    /// The actor; without one, whether the failure may pass.
    peer: Result<Peer, bool>,
}

/// The other servers.
pub struct Remote {
    outbound: Outbound,
    settings: Settings,
    store: Store,
    actors: Mutex<HashMap<String, Fetched>>,
    fetches: Semaphore,
}

impl Remote {
    /// Reaches what both `outbound` and `settings` allow.
    pub fn new(outbound: Outbound, settings: Settings, store: Store) -> Self {
        Self {
            outbound,
            settings,
            store,
            actors: Mutex::default(),
            fetches: Semaphore::new(MAX_FETCHES),
        }
    }

    async fn send_once(
        &self,
        scheme: Scheme,
        request: Request<'_>,
        signer: &Signer,
    ) -> Result<Response, RemoteError> {
        let url = request.url.as_str();
        let mut builder = if request.method == "GET" {
            let get = self.outbound.request(Method::GET, url)?;
            get.timeout(GET_TIMEOUT)
        } else {
            let post = self.outbound.request(Method::POST, url)?;
            let post = post.header(header::CONTENT_TYPE, ACTIVITY_JSON);
            post.body(request.body.to_vec()).timeout(POST_TIMEOUT)
        };
        for (name, value) in signature::sign(scheme, request, signer, now_s())? {
            builder = builder.header(name, value);
        }
        let response = builder.header(header::ACCEPT, ACTIVITY_JSON).send().await;
        let response = response.map_err(WebError::from)?;
        if response.status().is_success() {
            return Ok(response);
        }
        let retry_after = response.headers().get(header::RETRY_AFTER);
        let retry_after_s = retry_after.and_then(|value| value.to_str().ok()?.parse().ok());
        Err(RemoteError::Status {
            status: response.status().as_u16(),
            retry_after_s: retry_after_s.unwrap_or_default(),
        })
    }

    /// Signs by the draft first, because some servers answer 202 to RFC 9421 and then drop the activity. If one
    /// kind is refused and the other is taken, that one is remembered for the server.
    async fn send(
        &self,
        method: &str,
        address: &str,
        body: &[u8],
        signer: &Signer,
    ) -> Result<Response, RemoteError> {
        let url = Url::parse(address).ok();
        let url = url.filter(|_| self.settings.allows(address));
        let mut url = url.ok_or(RemoteError::Blocked)?;
        url.set_fragment(None);
        let server = Origin::of(&url).as_str().to_owned();
        let (first, second) = match self.store.get(&WANTS_RFC9421, &server)? {
            Some(since_s) if now_s() < since_s + KEEP_SCHEME_S => (Scheme::Rfc9421, Scheme::Cavage),
            _ => (Scheme::Cavage, Scheme::Rfc9421),
        };
        let url = &url;
        let request = Request { method, url, body };
        let refused = match self.send_once(first, request, signer).await {
            Err(error) if error.may_be_the_scheme() => error,
            other => return other,
        };
        let response = match self.send_once(second, request, signer).await {
            Ok(response) => response,
            // A server that cannot read the second kind must not end the retries of the first.
            Err(error) if refused.is_passing() && !error.is_passing() => return Err(refused),
            Err(error) => return Err(error),
        };
        let remembered = self.store.write(move |tx| {
            tx.remove(&WANTS_RFC9421, &server)?;
            if second == Scheme::Rfc9421 && tx.count(&WANTS_RFC9421, "")? < MAX_REMEMBERED {
                tx.put(&WANTS_RFC9421, &server, &now_s())?;
            }
            Ok::<_, StoreError>(())
        });
        remembered.await?;
        Ok(response)
    }

    /// Posts an activity to an inbox.
    ///
    /// # Errors
    /// [`RemoteError`].
    pub async fn post(
        &self,
        inbox: &str,
        activity: &Value,
        signer: &Signer,
    ) -> Result<(), RemoteError> {
        let body = activity.to_string();
        self.send("POST", inbox, body.as_bytes(), signer).await?;
        Ok(())
    }

    /// Always signed: many servers show their actors to nobody else.
    async fn get(&self, address: &str, signer: &Signer) -> Result<Value, RemoteError> {
        let response = self.send("GET", address, &[], signer).await?;
        // Without this, a file that a user uploaded to a server could pose as one of its actors.
        let kind = response.headers().get(header::CONTENT_TYPE);
        let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
        if !kind.starts_with(ACTIVITY_JSON) && !kind.starts_with("application/ld+json") {
            return Err(RemoteError::Document);
        }
        let body = pagi_egress::read(response, MAX_DOCUMENT_BYTES).await?;
        serde_json::from_slice(&body).map_err(|_| RemoteError::Document)
    }

    /// The actor at `address` as its server shows it now.
    ///
    /// # Errors
    /// [`RemoteError`].
    pub async fn fetch_actor(&self, address: &str, signer: &Signer) -> Result<Peer, RemoteError> {
        let _place = self.fetches.try_acquire().map_err(|_| RemoteError::Busy)?;
        let mut document = self.get(address, signer).await?;
        let linked = document["publicKey"].as_str();
        if let Some(key) = linked.filter(|key| same_origin(key, address)) {
            document["publicKey"] = self.get(key, signer).await?;
        }
        Peer::read(address, &document).ok_or(RemoteError::Document)
    }

    /// The actor at `address`, if a key that its own document lists made the signature.
    ///
    /// # Errors
    /// [`RemoteError`] if its keys cannot be had.
    pub async fn author(
        &self,
        address: &str,
        claim: &Claim,
        signer: &Signer,
    ) -> Result<Option<Peer>, RemoteError> {
        let last = lock(&self.actors).get(address).cloned();
        if let Some(Fetched { at_s, peer }) = last {
            let age_s = now_s().abs_diff(at_s);
            match peer {
                Ok(peer) if age_s < KEEP_ACTOR_S && peer.signed(claim) => return Ok(Some(peer)),
                // It may have a new key by now.
                _ if age_s >= FETCH_AGAIN_S => {}
                Err(true) => return Err(RemoteError::Busy),
                Err(false) => return Err(RemoteError::Document),
                Ok(_) => return Ok(None),
            }
        }
        let fetched = self.fetch_actor(address, signer).await;
        let peer = fetched.as_ref().cloned().map_err(RemoteError::is_passing);
        let mut actors = lock(&self.actors);
        if actors.len() >= MAX_REMEMBERED {
            actors.clear();
        }
        let at_s = now_s();
        actors.insert(address.to_owned(), Fetched { at_s, peer });
        drop(actors);
        Ok(Some(fetched?).filter(|peer| peer.signed(claim)))
    }

    /// Drops what is known of an actor, so that its document is fetched the next time.
    pub fn forget(&self, address: &str) {
        lock(&self.actors).remove(address);
    }
}
