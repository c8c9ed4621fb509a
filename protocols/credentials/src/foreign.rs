//! Foreign credentials: Verifiable Credentials 1.1 and 2.0 under any contexts that the caller has.
//!
//! This module checks that the issuer signed all of the content and that the credential is within its validity
//! period. It does not know what the content means, so the result is a [`Foreign`] and never a
//! [`crate::Verified`], which alone counts for reputation.
//!
//! It takes two steps: [`read`] does all that needs no key, so the caller looks an issuer up only for a
//! credential that may be valid; [`Unproven::verify`] checks the signature and the dates.

mod canonical;
mod contexts;
mod error;
mod expand;

use oxrdf::{NamedOrBlankNode, Quad, Term, vocab::rdf::TYPE};
use pagi_messages::Did;
use serde_json::Value;

pub use self::{
    contexts::{MAX_CONTEXT_BYTES, check_context, is_built_in},
    error::ForeignError,
};
use crate::{
    context::{CREDENTIALS_V2, ED25519_2020, is_own_context},
    credential::malformed,
    error::{CredentialError, ProofError},
    proof::{self, Proof, Suite, Timestamp, cut, hash_pair},
    rdf,
};

/// Longest credential, in bytes of canonical JSON.
pub const MAX_CREDENTIAL_BYTES: usize = 256 * 1024;
/// The vocabulary of the Data Model, the same in 1.1 and 2.0.
const VOCABULARY: &str = "https://www.w3.org/2018/credentials#";
/// The vocabulary of this node's own credentials.
const OWN_VOCABULARY: &str = "urn:pagi:credentials#";

/// The content of a foreign credential. All of it is read from the signed statements, since the JSON can spell
/// one statement in many ways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Foreign {
    /// The issuer's DID.
    pub issuer: String,
    /// The subjects that have an id.
    pub subjects: Vec<String>,
    /// The IRIs of its types other than `VerifiableCredential`.
    pub types: Vec<String>,
    /// The suite of its proof.
    pub suite: Suite,
    /// Whether it has a `credentialStatus`: the issuer may have revoked it, which is not checked here.
    pub revocable: bool,
    /// Whether it defines terms itself and its proof is over RDF. Such a proof does not cover the
    /// definitions, so a holder can rename the members.
    pub renamable: bool,
}

/// A well-formed credential whose signature and dates are not checked yet.
#[derive(Clone, Debug)]
pub struct Unproven {
    says: Foreign,
    proof: Proof,
    hash: [u8; 64],
    starts: Vec<Timestamp>,
    ends: Vec<Timestamp>,
}

/// Whether a credential is one for [`read`] rather than for [`crate::verify`]: it has contexts, and not ours.
#[must_use]
pub fn is_foreign(credential: &Value) -> bool {
    let context = credential.get("@context");
    context.is_some() && !is_own_context(context)
}

/// Reads a credential. `given` returns the context document that the user supplied for a URL. It is not called
/// for built-in contexts.
///
/// # Errors
/// [`ForeignError`].
pub fn read(
    credential: &Value,
    given: &dyn Fn(&str) -> Option<Value>,
) -> Result<Unproven, ForeignError> {
    let (proof, document) = Proof::split(credential)?;
    let document = Value::Object(document);
    let json = proof::canonical(&document)?;
    if json.len() > MAX_CREDENTIAL_BYTES {
        return Err(ForeignError::TooComplex("it is longer than 256 KiB"));
    }
    let context = &document["@context"];
    let first = context.get(0).unwrap_or(context);
    if first != CREDENTIALS_V2 && first != contexts::CREDENTIALS_V1 {
        let why = "does not start with that of Verifiable Credentials 1.1 or 2.0";
        return Err(malformed("@context", why).into());
    }
    // Some libraries name the context of the suite in the proof alone.
    let of_suite = |named: &Value| {
        proof.suite == Suite::Signature2020 && named.get(0).unwrap_or(named) == ED25519_2020
    };
    let named = proof.options.get("@context");
    if named.is_some_and(|named| named != context && !of_suite(named)) {
        return Err(ProofError::ForeignContext.into());
    }
    let contexts = contexts::Contexts::of(&document, given)?;
    let (root, quads) = expand::statements(&document, &json, &contexts)?;
    let node = Node::root(&root, &quads)?;
    let says = Foreign {
        issuer: node.issuer()?,
        subjects: iris(node.values("credentialSubject")),
        types: node.types()?,
        suite: proof.suite,
        revocable: node.values("credentialStatus").next().is_some(),
        renamable: contexts.inline > 0 && proof.suite != Suite::Jcs,
    };
    if proof.method.split_once('#').map(|(did, _)| did) != Some(&says.issuer) {
        return Err(ForeignError::NotTheIssuers {
            issuer: cut(&says.issuer),
            method: cut(&proof.method),
        });
    }
    let hash = match proof.suite {
        Suite::Jcs => hash_pair(&proof::canonical(&proof.options.clone().into())?, &json),
        // The terms of a proof keep their fixed meaning, so no context can hide its `expires`.
        Suite::Rdfc | Suite::Signature2020 => hash_pair(
            rdf::of_proof(&proof.options)?.as_bytes(),
            canonical::n_quads(&quads)?.as_bytes(),
        ),
    };
    Ok(Unproven {
        starts: node.times(["validFrom", "issuanceDate"])?,
        ends: node.times(["validUntil", "expirationDate"])?,
        says,
        proof,
        hash,
    })
}

impl Unproven {
    /// The DID that is named as the issuer.
    #[must_use]
    pub fn issuer(&self) -> &str {
        &self.says.issuer
    }

    /// The id of the issuer's key that is said to have signed.
    #[must_use]
    pub fn method(&self) -> &str {
        &self.proof.method
    }

    /// Checks the signature and the dates at `now_s` (seconds since 1970). `key` is the key that the issuer's
    /// DID document lists as [`Self::method`] under `assertionMethod`.
    ///
    /// # Errors
    /// [`ForeignError::Credential`] for a wrong signature, or if the credential is expired or not yet valid.
    pub fn verify(self, key: &Did, now_s: u64) -> Result<Foreign, ForeignError> {
        self.proof.check(&self.hash, key, now_s)?;
        if let Some(start) = self.starts.iter().find(|time| !time.is_reached(now_s)) {
            let (valid_from, now) = (start.seconds(), now_s);
            return Err(CredentialError::NotYetValid { valid_from, now }.into());
        }
        if let Some(end) = self.ends.iter().find(|time| time.is_past(now_s)) {
            let (valid_until, now) = (end.seconds(), now_s);
            return Err(CredentialError::Expired { valid_until, now }.into());
        }
        Ok(self.says)
    }
}

/// The statements about the credential itself.
struct Node<'a>(Vec<&'a Quad>);

impl<'a> Node<'a> {
    fn root(root: &NamedOrBlankNode, quads: &'a [Quad]) -> Result<Self, CredentialError> {
        let own = |iri: &str| iri.starts_with(OWN_VOCABULARY);
        // One of our own credentials, written differently, must not bypass the stricter rules for them.
        if quads.iter().any(|quad| own(quad.predicate.as_str())) {
            return Err(CredentialError::UnknownContext);
        }
        // In a cycle the same statements could be written with another node at the top.
        let itself = Term::from(root.clone());
        if quads.iter().any(|quad| quad.object == itself) {
            return Err(malformed("id", "is also the value of one of its members"));
        }
        let about = |quad: &&Quad| quad.subject == *root && quad.graph_name.is_default_graph();
        let node = Self(quads.iter().filter(about).collect());
        if node.values("credentialSubject").next().is_none() {
            return Err(malformed("credentialSubject", "is missing"));
        }
        Ok(node)
    }

    /// The values of a term of the Data Model.
    fn values(&self, term: &'static str) -> impl Iterator<Item = &'a Term> {
        let has =
            move |quad: &&&Quad| quad.predicate.as_str().strip_prefix(VOCABULARY) == Some(term);
        self.0.iter().filter(has).map(|quad| &quad.object)
    }

    fn issuer(&self) -> Result<String, CredentialError> {
        let mut issuers = self.values("issuer");
        match (issuers.next(), issuers.next()) {
            (Some(Term::NamedNode(issuer)), None) => Ok(issuer.as_str().to_owned()),
            _ => Err(malformed("issuer", "is not one DID")),
        }
    }

    fn types(&self) -> Result<Vec<String>, CredentialError> {
        let typed = self.0.iter().filter(|quad| quad.predicate == TYPE);
        let mut types = iris(typed.map(|quad| &quad.object));
        let all = types.len();
        types.retain(|iri| iri.strip_prefix(VOCABULARY) != Some("VerifiableCredential"));
        if types.len() == all {
            return Err(malformed("type", "does not have VerifiableCredential"));
        }
        Ok(types)
    }

    fn times(&self, terms: [&'static str; 2]) -> Result<Vec<Timestamp>, CredentialError> {
        let mut times = Vec::new();
        for term in terms {
            for value in self.values(term) {
                let time = match value {
                    Term::Literal(text) => Timestamp::parse(text.value()),
                    _ => None,
                };
                times.push(time.ok_or(malformed(term, "is not a date and time with a time zone"))?);
            }
        }
        Ok(times)
    }
}

fn iris<'a>(terms: impl Iterator<Item = &'a Term>) -> Vec<String> {
    let iri = |term: &Term| match term {
        Term::NamedNode(iri) => Some(iri.as_str().to_owned()),
        _ => None,
    };
    terms.filter_map(iri).collect()
}
