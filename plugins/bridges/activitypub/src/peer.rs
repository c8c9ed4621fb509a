//! Actors of other servers, read from their documents, without I/O.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::Url;

use crate::{documents::Origin, keys::PublicKey, signature::Claim};

const MAX_ADDRESS_BYTES: usize = 512;
const MAX_KEYS: usize = 4;
const MAX_NAME_CHARS: usize = 64;

/// The values of a property, which may hold one or a list.
pub fn values(property: &Value) -> &[Value] {
    match property {
        Value::Null => &[],
        Value::Array(values) => values,
        value => std::slice::from_ref(value),
    }
}

/// The id of a property's object, which may be given in full or by its id alone.
pub fn id(property: &Value) -> Option<&str> {
    let first = values(property).first()?;
    first.as_str().or_else(|| first["id"].as_str())
}

/// The origin of a web address that is short, plain and fit to be part of a key in the store.
pub fn origin(address: &str) -> Option<Origin> {
    let plain = !address.contains(|c: char| c.is_whitespace() || c.is_control());
    let url = Url::parse(address).ok()?;
    let origin = Origin::of(&url);
    let fits = address.len() <= MAX_ADDRESS_BYTES && address.starts_with(origin.as_str());
    (plain && fits && matches!(url.scheme(), "http" | "https")).then_some(origin)
}

/// Whether both are addresses on one server.
pub fn same_origin(one: &str, other: &str) -> bool {
    origin(one).is_some_and(|one| Some(one) == origin(other))
}

/// An actor of another server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Peer {
    /// Its address.
    pub id: String,
    /// `@name@server`. The name is its own choice; the server is where its document came from.
    pub handle: String,
    /// Its own inbox.
    pub inbox: String,
    /// The inbox for all actors of its server, or its own.
    pub shared_inbox: String,
    /// Its keys, with their ids.
    keys: Vec<(String, PublicKey)>,
}

impl Peer {
    /// Reads the document that was fetched from `address`. None if it is no actor, or speaks for another address.
    pub fn read(address: &str, document: &Value) -> Option<Self> {
        if document["id"] != address {
            return None;
        }
        let link = |property| id(property).filter(|link| origin(link).is_some());
        let inbox = link(&document["inbox"])?;
        let name = document["preferredUsername"].as_str().unwrap_or_default();
        let plain = |c: &char| c.is_alphanumeric() || "_.-".contains(*c);
        let name: String = name.chars().filter(plain).take(MAX_NAME_CHARS).collect();
        let key = |key: &Value| {
            let owner = id(&key["owner"]).or_else(|| id(&key["controller"]));
            let key_id = key["id"].as_str().filter(|id| same_origin(id, address))?;
            let public = match key["publicKeyPem"].as_str() {
                Some(pem) => PublicKey::from_pem(pem),
                None => PublicKey::from_multibase(key["publicKeyMultibase"].as_str()?),
            };
            let public = public.filter(|_| owner.is_none_or(|owner| owner == address))?;
            Some((key_id.to_owned(), public))
        };
        let keys = ["publicKey", "assertionMethod"].into_iter();
        let keys = keys.flat_map(|property| values(&document[property]).iter().take(MAX_KEYS));
        let shared_inbox = link(&document["endpoints"]["sharedInbox"]).unwrap_or(inbox);
        Some(Self {
            id: address.to_owned(),
            handle: origin(address)?.handle(&name),
            inbox: inbox.to_owned(),
            shared_inbox: shared_inbox.to_owned(),
            keys: keys.filter_map(key).take(MAX_KEYS).collect(),
        })
    }

    /// Whether one of its keys made the signature.
    pub fn signed(&self, claim: &Claim) -> bool {
        // Some servers name the actor where its key is meant.
        let named = |id: &String| *id == claim.key_id || self.id == claim.key_id;
        let mut keys = self.keys.iter();
        keys.any(|(id, key)| named(id) && claim.is_by(key))
    }

    /// What the addresses of all actors of its server begin with.
    pub fn server_prefix(&self) -> String {
        origin(&self.id).map_or_else(|| self.id.clone(), |at| format!("{}/", at.as_str()))
    }
}
