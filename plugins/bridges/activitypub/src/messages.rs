//! Replies and mentions as DIDComm basic messages in a twin's inbox.
//!
//! Each author gets a `did:key` that the bridge derives, so the node treats each as a stranger of its own: its
//! limits and `pagi msg block` apply to one author, and a basic message starts nothing.

use std::time::Duration;

use pagi_bridge::{Fault, Node, NodeError};
use pagi_didcomm::{BasicMessage, DidcommError, Headers, Packing, pack};
use pagi_messages::{Did, SigningIdentity};
use reqwest::{Method, header};
use ring::hmac;
use serde_json::json;

use crate::{
    accounts,
    activity::{Kind, Tidings},
    keys::fingerprint,
    site::{Actor, Site},
};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Why the twin did not get a message.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    /// The node did not list its twins.
    #[error(transparent)]
    Twins(#[from] Fault),
    /// The account's twin is no longer there.
    #[error("the account's twin is gone")]
    NoTwin,
    /// It cannot be encrypted.
    #[error(transparent)]
    Pack(#[from] DidcommError),
    /// The node did not take it.
    #[error(transparent)]
    Node(#[from] NodeError),
}

impl MessageError {
    /// Whether the node may take it later.
    pub fn is_passing(&self) -> bool {
        match self {
            Self::Node(NodeError::Problem(problem)) => matches!(problem.status, 408 | 429 | 500..),
            Self::Node(NodeError::Unreachable(_)) | Self::Twins(_) => true,
            Self::NoTwin | Self::Pack(_) => false,
        }
    }
}

/// The encrypted message with the id `id`, written at `at_s` (seconds since 1970). A note and its changes share
/// a thread.
///
/// # Errors
/// [`DidcommError`] if `twin` has no key to encrypt to.
pub fn seal(
    seed: &[u8; 32],
    (id, at_s): (&str, u64),
    tidings: &Tidings,
    twin: &Did,
) -> Result<String, DidcommError> {
    let Tidings {
        handle, note, text, ..
    } = tidings;
    let mut secret = [0; 32];
    let key = hmac::Key::new(hmac::HMAC_SHA256, seed);
    secret.copy_from_slice(hmac::sign(&key, tidings.author.as_bytes()).as_ref());
    let sender = SigningIdentity::from_seed(&secret);
    let content = match tidings.kind {
        Kind::Reply => format!("{handle} replied on the Fediverse: {text}"),
        Kind::Mention => format!("{handle} mentioned you on the Fediverse: {text}"),
        Kind::Edit => format!("{handle} edited their note on the Fediverse: {text}"),
        Kind::Delete => format!("{handle} deleted their note {note}"),
    };
    let mut headers = Headers::new(id, sender.did(), twin, at_s);
    headers.thid = Some(fingerprint(note));
    let mut message = BasicMessage::message(headers, content, None);
    let about = json!({"kind": tidings.kind, "author": tidings.author, "note": note,
        "reply_to": tidings.reply_to});
    message.body.insert("fediverse".to_owned(), about);
    pack(&message, Packing::HiddenAuthcrypt, Some(&sender), twin)
}

/// Puts a message into the inbox of the twin of `us`, unless it is there already.
///
/// # Errors
/// [`MessageError`].
pub async fn hand_over(
    site: &Site,
    us: &Actor,
    stamp: (&str, u64),
    tidings: &Tidings,
) -> Result<(), MessageError> {
    // Asked each time, because a twin can change its key.
    let twins = accounts::twins(&site.node).await?;
    let twin = twins.iter().find(|twin| twin.twin_id == us.twin_id);
    let did: Option<Did> = twin.and_then(|twin| twin.did.parse().ok());
    let packed = seal(
        &site.seed,
        stamp,
        tidings,
        &did.ok_or(MessageError::NoTwin)?,
    )?;
    let request = site.node.request(Method::POST, "/receive");
    let request = request.header(header::CONTENT_TYPE, pagi_didcomm::ENCRYPTED);
    match Node::send(request.body(packed).timeout(TIMEOUT)).await {
        Ok(_) => Ok(()),
        Err(NodeError::Problem(problem)) if problem.status == 409 => Ok(()),
        Err(error) => Err(error.into()),
    }
}
