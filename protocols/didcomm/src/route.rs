//! The route to an agent that lists an endpoint. It leads through the agent's mediators, each of which
//! removes one layer of encryption (DIDComm v2.1, section "Routing Protocol 2.0").

use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use crate::{
    AnyDid, Attachment, AttachmentData, DidcommError, Headers, jwe,
    party::{AgreementKey, Party},
    protocols::routing::FORWARD,
    resolve::ResolveError,
};

/// Maximum number of mediators on a route. Each makes the message a third longer.
const MAX_MEDIATORS: usize = 4;

/// Where a message for an agent is posted, and who passes it on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The HTTP URL.
    pub url: String,
    to: AnyDid,
    /// Each routing key id with the keys it resolves to; the first mediator gets the message first.
    mediators: Vec<(String, Vec<AgreementKey>)>,
}

impl Route {
    /// The route that the document of `to` names, if any. `fetched` is as in [`Party::of`].
    ///
    /// # Errors
    /// [`ResolveError`] where a mediator has no document, key or URL, or there are more than four.
    pub fn to(to: &Party, fetched: &[Party]) -> Result<Option<Self>, ResolveError> {
        let bad = |reason| ResolveError::Malformed {
            method: "DIDComm service",
            reason,
        };
        let Some(mut endpoint) = to.endpoint() else {
            return Ok(None);
        };
        if endpoint.uri.starts_with("did:") {
            let mediator = Party::of(&AnyDid::of_key(&endpoint.uri)?, fetched)?;
            let own = mediator
                .endpoint()
                .filter(|own| !own.uri.starts_with("did:"));
            let own = own.ok_or(bad("its mediator lists no HTTP endpoint"))?;
            let first = own
                .routing_keys
                .into_iter()
                .chain([mediator.did().to_string()]);
            endpoint.routing_keys.splice(..0, first);
            endpoint.uri = own.uri;
        }
        if endpoint.routing_keys.len() > MAX_MEDIATORS {
            return Err(bad("it names more than 4 mediators"));
        }
        let mut mediators = Vec::new();
        for kid in &endpoint.routing_keys {
            let mediator = Party::of(&AnyDid::of_key(kid)?, fetched)?;
            let keys = mediator.agreement_keys(kid.contains('#').then_some(kid))?;
            mediators.push((kid.clone(), keys));
        }
        Ok(Some(Self {
            url: endpoint.uri,
            to: to.did().clone(),
            mediators,
        }))
    }

    /// Wraps a packed message for each mediator.
    ///
    /// # Errors
    /// [`DidcommError::Malformed`] where `packed` is not JSON, [`DidcommError::Sealing`].
    pub fn wrap(&self, mut packed: String) -> Result<String, DidcommError> {
        let mut next = self.to.as_str();
        for (mediator, keys) in self.mediators.iter().rev() {
            let json: Value = serde_json::from_str(&packed)
                .map_err(|error| DidcommError::malformed("the packed message", error))?;
            let headers = Headers {
                // The hash is as unique as the envelope, and tells the mediator nothing new.
                id: format!("{:.32x}", Sha256::digest(&packed)),
                from: None,
                to: vec![AnyDid::of_key(mediator)?],
                thid: None,
                pthid: None,
                created_time: None,
                expires_time: None,
            };
            let body = Map::from_iter([("next".to_owned(), next.into())]);
            let mut forward = headers.message(FORWARD, body);
            let data = AttachmentData {
                json: Some(json),
                ..AttachmentData::default()
            };
            forward.attachments.push(Attachment {
                data,
                ..Attachment::default()
            });
            packed = jwe::seal(forward.to_json()?.as_bytes(), None, keys)?;
            next = mediator;
        }
        Ok(packed)
    }
}
