//! Credentials of others: the contexts that the user keeps for them, and the verdict on one.
//!
//! Nothing here stores a credential, so none of them counts for reputation. No context is ever fetched.

use std::collections::BTreeMap;

use pagi_api::{
    ApiError, Thing, now_ms, now_text,
    trust::{AddContext, ContextView},
};
use pagi_credentials::{
    CredentialError, ProofError,
    foreign::{self, Foreign, ForeignError, check_context, is_built_in},
};
use pagi_didcomm::{AnyDid, Party, Purpose, resolve::ResolveError};
use pagi_messages::cid_of;
use pagi_store::{AuditRecord, Batch, Store};
use serde_json::{Value, json};
use tokio::sync::{Mutex, Semaphore};

/// Most contexts that are kept.
const MAX_KEPT: usize = 64;
const PREFIX: &str = "context/";
/// The note on the content of every foreign credential, independent of its proof.
const MEANING: &str = "this node gives its content no meaning, and it counts for no reputation";
const RENAMABLE: &str = "; it defines terms itself, which its signature does not cover: read its \
                         @context before you rely on the names of its members";

/// Checks credentials whose contexts are not ours.
pub struct ForeignCredentials {
    store: Store,
    /// Held while the contexts change.
    writing: Mutex<()>,
    /// JSON-LD processing can take a second of CPU time, so one credential is read at a time.
    reading: std::sync::Arc<Semaphore>,
}

/// Why a credential is invalid or cannot be checked.
#[derive(Debug, thiserror::Error)]
enum Objection {
    #[error(transparent)]
    Credential(#[from] ForeignError),
    #[error("its issuer cannot be used: {0}")]
    Issuer(#[from] ResolveError),
    #[error("the keys of its issuer are at {0}, which is fetched only when the user asks")]
    NotFetched(String),
    #[error("the document of its issuer cannot be fetched: {0}")]
    Unreachable(String),
}

fn name_of(url: &str) -> String {
    format!("{PREFIX}{}", cid_of(url.as_bytes()))
}

fn view(kept: &AddContext) -> ContextView {
    ContextView {
        id: cid_of(kept.url.as_bytes()).to_string(),
        url: kept.url.clone(),
        bytes: kept.document.to_string().len(),
    }
}

impl ForeignCredentials {
    pub(crate) fn new(store: Store) -> Self {
        Self {
            store,
            writing: Mutex::default(),
            reading: Semaphore::new(1).into(),
        }
    }

    /// The contexts that are kept, by URL.
    ///
    /// # Errors
    /// [`ApiError`] where the store fails.
    pub fn contexts(&self) -> Result<Vec<ContextView>, ApiError> {
        let mut views = Vec::new();
        for (_, kept) in self.store.documents(PREFIX)? {
            views.push(view(
                &serde_json::from_value(kept).map_err(ApiError::internal)?,
            ));
        }
        views.sort_by(|one, other| one.url.cmp(&other.url));
        Ok(views)
    }

    /// Keeps a context, in place of an earlier one with its URL.
    ///
    /// # Errors
    /// [`ApiError::Invalid`] if it is not a context; [`ApiError::Conflict`] if it is built in or 64 are kept
    /// already.
    pub async fn add_context(&self, context: AddContext) -> Result<ContextView, ApiError> {
        let url = &context.url;
        check_context(url, &context.document)
            .map_err(|error| ApiError::invalid(error.to_string()))?;
        if is_built_in(url) {
            return Err(ApiError::Conflict(format!(
                "the context {url} is built in; leave it out"
            )));
        }
        let _writing = self.writing.lock().await;
        let name = name_of(url);
        if self.store.count_documents(PREFIX)? >= MAX_KEPT && self.store.document(&name)?.is_none()
        {
            return Err(ApiError::Conflict(format!(
                "{MAX_KEPT} contexts are kept already; `pagi cred context remove URL` makes room"
            )));
        }
        let audit = AuditRecord::new(now_text(), "user", "context_added", "done").about(url);
        self.store
            .write(Batch::new().document(name, json!(context)).audit(audit))
            .await?;
        Ok(view(&context))
    }

    /// Removes the context with this [`ContextView::id`].
    ///
    /// # Errors
    /// [`ApiError::NotFound`].
    pub async fn remove_context(&self, id: &str) -> Result<ContextView, ApiError> {
        let _writing = self.writing.lock().await;
        let kept = self.contexts()?.into_iter().find(|kept| kept.id == id);
        let kept = kept.ok_or_else(|| ApiError::NotFound {
            what: Thing::Document,
            id: id.chars().take(100).collect(),
        })?;
        let audit =
            AuditRecord::new(now_text(), "user", "context_removed", "done").about(&kept.url);
        self.store
            .write(Batch::new().document_gone(name_of(&kept.url)).audit(audit))
            .await?;
        Ok(kept)
    }

    /// The verdict on a credential, as the tool `vc_verify` returns it. The contexts `given`, by URL, take
    /// precedence over stored ones. `fetch` gets the document of a `did:web` issuer; it is `None` unless the user
    /// asks.
    ///
    /// # Errors
    /// [`ApiError`] if the node itself fails. An invalid credential is not an error.
    pub async fn verdict<E: ToString, F: Future<Output = Result<Party, E>>>(
        &self,
        credential: Value,
        given: BTreeMap<String, Value>,
        fetch: Option<impl FnOnce(AnyDid) -> F>,
    ) -> Result<Value, ApiError> {
        let store = self.store.clone();
        let turn = self
            .reading
            .clone()
            .acquire_owned()
            .await
            .map_err(ApiError::internal)?;
        let read = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let failure = std::cell::OnceCell::new();
            let kept = |url: &str| {
                let kept = store
                    .document(&name_of(url))
                    .map_err(|error| failure.set(error));
                kept.ok()??.get_mut("document").map(Value::take)
            };
            let read = foreign::read(&credential, &|url| {
                given.get(url).cloned().or_else(|| kept(url))
            });
            failure.into_inner().map_or(Ok(read), Err)
        });
        let read = read.await.map_err(ApiError::internal)??;
        let verified = async {
            let unproven = read?;
            let did: AnyDid = unproven.issuer().parse()?;
            let issuer = match (Party::of(&did, &[]), fetch) {
                (Err(ResolveError::Elsewhere { did, .. }), Some(fetch)) => fetch(did)
                    .await
                    .map_err(|why| Objection::Unreachable(why.to_string()))?,
                (Err(ResolveError::Elsewhere { url, .. }), None) => {
                    return Err(Objection::NotFetched(url));
                }
                (found, _) => found?,
            };
            let key = issuer.signing_key(unproven.method(), Purpose::Assertion)?;
            Ok(unproven.verify(&key, now_ms() / 1000)?)
        };
        Ok(match verified.await {
            Ok(verified) => in_favour(&verified),
            Err(objection) => against(&objection),
        })
    }
}

/// The answer for a credential whose proof and dates are valid.
fn in_favour(verified: &Foreign) -> Value {
    let warning = if verified.renamable { RENAMABLE } else { "" };
    let mut answer = json!({
        "valid": !verified.revocable,
        "proof": verified.suite.name(),
        "issuer": verified.issuer,
        "subject": verified.subjects.first(),
        "type": verified.types.first().map_or("VerifiableCredential", String::as_str),
        "understood": false,
        "renamable": verified.renamable,
        "meaning": format!("{MEANING}{warning}"),
    });
    // As with our own credentials, one that may have been revoked is not trusted.
    if verified.revocable {
        answer["revocation"] = json!("unknown");
        answer["code"] = json!("revocation-unknown");
        answer["reason"] = json!(
            "its signature and dates hold, but this node does not read the status lists of others"
        );
        answer["next"] = json!("look up its credentialStatus with the software of its issuer");
    }
    answer
}

/// The answer for a credential that is invalid or cannot be checked.
fn against(objection: &Objection) -> Value {
    use CredentialError::{Expired, NotYetValid, Proof};
    use ForeignError::{
        BadContext, Credential, MissingContexts, NotTheIssuers, TooComplex, Unsigned,
    };

    const NEW_ONE: &str = "ask its issuer for a new one";
    const ELSEWHERE: &str = "check it with other software";
    let (code, next) = match objection {
        Objection::Credential(error) => match error {
            MissingContexts(_) => (
                "context-missing",
                "get the context from a source you trust; give it with `--context URL=FILE`, or keep it with \
                 `pagi cred context add URL FILE`",
            ),
            BadContext(_) => (
                "context-unusable",
                "give the JSON-LD document that its URL stands for",
            ),
            Unsigned(_) => (
                "unsigned-data",
                "check that the contexts are the issuer's, or ask it for a new one",
            ),
            TooComplex(_) => ("too-complex", ELSEWHERE),
            NotTheIssuers { .. } => ("wrong-key", NEW_ONE),
            Credential(Proof(ProofError::WrongSignature { .. })) => (
                "wrong-signature",
                "check that the contexts are the issuer's, or ask it for a new one",
            ),
            Credential(Proof(
                ProofError::UnsupportedSuite { .. } | ProofError::UnknownMember(_),
            )) => ("unsupported-proof", ELSEWHERE),
            Credential(Expired { .. } | Proof(ProofError::Expired { .. })) => ("expired", NEW_ONE),
            Credential(NotYetValid { .. }) => {
                ("not-yet-valid", "check it again when its time has come")
            }
            _ => ("malformed", NEW_ONE),
        },
        Objection::Issuer(ResolveError::NoKey { .. }) => ("wrong-key", NEW_ONE),
        Objection::Issuer(_) => ("issuer-unsupported", ELSEWHERE),
        Objection::NotFetched(_) => (
            "issuer-not-fetched",
            "check it yourself with `pagi cred verify FILE`",
        ),
        Objection::Unreachable(_) => (
            "issuer-unreachable",
            "try again later, and check that [egress] in the settings allows the host",
        ),
    };
    let mut answer =
        json!({"valid": false, "code": code, "reason": objection.to_string(), "next": next});
    if let Objection::Credential(MissingContexts(urls)) = objection {
        answer["missing_contexts"] = json!(urls);
    }
    answer
}

#[cfg(test)]
mod tests;
