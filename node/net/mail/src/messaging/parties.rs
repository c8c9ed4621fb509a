//! The keys and the endpoint behind a DID.
//!
//! A `did:web` is fetched for two reasons only: the user names it, or the twin has written to it before. So a
//! stranger's message never makes the node open a connection.

use pagi_didcomm::{
    AnyDid, DidcommError, Limits, Message, Packing, Party, Route, Unpacked, pack_for,
    resolve::ResolveError, unpack_with,
};
use pagi_messages::{Did, SigningIdentity};

use super::{MAX_PACKED_BYTES, ReceiveError};
use crate::{
    Mail, MailError,
    ports::{DeliveryError, Freshness},
};

/// Maximum number of DID documents fetched for one recipient: its own and those of its mediators.
const MAX_FETCHED: usize = 4;

/// A recipient, and the route to it.
pub(super) struct Address {
    party: Party,
    /// The route given in the recipient's DID document.
    route: Option<Route>,
}

impl Address {
    /// The address of a twin. It needs no route, because the swarm finds the twin.
    pub(super) fn of_twin(did: &Did) -> Result<Self, MailError> {
        let party = Party::of(&did.into(), &[]).map_err(DidcommError::from)?;
        Ok(Self { party, route: None })
    }

    pub(super) fn did(&self) -> &AnyDid {
        self.party.did()
    }

    /// The URL to post the sealed message to, if the DID document gives one.
    pub(super) fn url(&self) -> Option<String> {
        self.route.as_ref().map(|route| route.url.clone())
    }

    /// Encrypts a message for the recipient, and wraps it in a `forward` for each of the recipient's mediators.
    pub(super) fn seal(
        &self,
        message: &Message,
        packing: Packing,
        identity: &SigningIdentity,
    ) -> Result<String, MailError> {
        let mut packed = pack_for(message, packing, Some(identity), &self.party)?;
        if let Some(route) = &self.route {
            packed = route.wrap(packed)?;
        }
        if packed.len() > MAX_PACKED_BYTES {
            return Err(MailError::Invalid(format!(
                "the sealed message has {} bytes; at most {MAX_PACKED_BYTES} are allowed",
                packed.len()
            )));
        }
        Ok(packed)
    }
}

impl Mail {
    /// Fetches the document of a `did:web` that the user named, within the egress rules.
    ///
    /// # Errors
    /// Why the document could not be fetched.
    pub async fn fetch_party(&self, did: &AnyDid) -> Result<Party, DeliveryError> {
        self.inner.courier.fetch_party(did, Freshness::Now).await
    }

    /// The current DID for `did`, following key rotations. Only a `did:key` can be rotated.
    pub(super) fn current_of(&self, did: &AnyDid) -> Result<AnyDid, MailError> {
        match did.key() {
            Some(key) => Ok((&self.current_did(&key)?).into()),
            None => Ok(did.clone()),
        }
    }

    /// The current DID for the text of a DID of any supported method; `None` if it is none, or the store fails.
    #[must_use]
    pub fn current_of_text(&self, did: &str) -> Option<String> {
        Some(self.current_of(&did.parse().ok()?).ok()?.to_string())
    }

    /// The address of a DID that the user named or that is a contact of the twin. With `direct`, the caller
    /// supplies the URL and the endpoint in the DID document is ignored.
    pub(super) async fn address_of(
        &self,
        did: &AnyDid,
        direct: bool,
        freshness: Freshness,
    ) -> Result<Address, MailError> {
        let invalid = |why: &dyn std::fmt::Display| MailError::Invalid(format!("to_did: {why}"));
        let mut fetched = Vec::new();
        let address = loop {
            let found = Party::of(did, &fetched).and_then(|party| {
                let route = if direct {
                    None
                } else {
                    Route::to(&party, &fetched)?
                };
                Ok(Address { party, route })
            });
            match found {
                Ok(address) => break address,
                Err(ResolveError::Elsewhere { did, .. }) if fetched.len() < MAX_FETCHED => {
                    let party = self.inner.courier.fetch_party(&did, freshness).await;
                    fetched.push(party.map_err(|error| invalid(&error))?);
                }
                Err(error) => return Err(invalid(&error)),
            }
        };
        match address.url() {
            Some(url) => self.inner.courier.check(&url).map_err(MailError::Refused)?,
            None if direct || did.key().is_some() => {}
            None => {
                let why = "its document lists no DIDComm endpoint with HTTP; say where to post the \
                           message with `--url` (to_url)";
                return Err(invalid(&why));
            }
        }
        Ok(address)
    }

    /// The address for an automatic reply to `sender`, if any. Endpoints named by strangers get no reply.
    pub(super) async fn answer_address(&self, sender: &AnyDid, known: bool) -> Option<Address> {
        let address = match sender.key() {
            Some(twin) => Address::of_twin(&twin),
            None if known => self.address_of(sender, false, Freshness::Recent).await,
            None => return None,
        };
        let unanswered =
            |error: &MailError| tracing::debug!(%sender, %error, "it cannot be answered");
        address.inspect_err(unanswered).ok()
    }

    /// Opens a message for a twin. The outer error is a failure of this node; the inner one is an invalid message.
    pub(super) async fn open_envelope(
        &self,
        twin_id: &str,
        identity: &SigningIdentity,
        packed: &str,
        now_s: u64,
        limits: &Limits,
    ) -> Result<Result<Unpacked, DidcommError>, ReceiveError> {
        let opened = unpack_with(packed, identity, now_s, limits, &[]);
        let Err(DidcommError::Resolve(ResolveError::Elsewhere { did, .. })) = &opened else {
            return Ok(opened);
        };
        if !self.is_known(&self.contacts_of(twin_id)?, did) {
            return Ok(opened);
        }
        let sender = self.inner.courier.fetch_party(did, Freshness::Recent).await;
        let sender = sender.map_err(|error| {
            tracing::info!(%did, %error, "the document of a sender cannot be fetched");
            ReceiveError::Unresolved
        })?;
        Ok(unpack_with(packed, identity, now_s, limits, &[sender]))
    }
}
