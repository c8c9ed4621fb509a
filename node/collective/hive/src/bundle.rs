//! Fetches revisions with the blocks needed to verify them, and verifies the whole.
//!
//! For each revision a node fetches the election certificate, each merged artifact and the evaluation report.
//! It checks that the certificate elects the revision's author in the revision's term, that the term is
//! neither above the current MO's nor below its parents', and that lessons have a report. Each artifact must
//! be signed by its author, be well formed, leave ethics unchanged and carry exactly the merged delta.
//! Whether the certificate itself is trusted is decided by [`head_trust`](crate::head_trust).
//!
//! An artifact's *text* does not affect validity: the text gates' word lists differ between builds, and a
//! history that one build accepted must stay valid for the next. An artifact that these gates refuse is
//! adopted with its revision but [ignored](pagi_playbook::Dag::ignore): no peer is blamed for it, and no twin
//! ever reads it.
//!
//! A long history is fetched in stages: first only its links, from the head down, then the oldest revisions
//! with all blocks they reference. Each stage continues where the last one ended.

use std::collections::{BTreeMap, btree_map::Entry};

use cid::Cid;
use pagi_api::budget::Payer;
use pagi_election::Certificate;
use pagi_messages::{
    Did, Gate, Verified,
    content::{check_cid, from_dag_cbor, to_dag_cbor},
    wire::MAX_BLOCK_BYTES,
};
use pagi_playbook::{
    Artifact, Limits, Revision, State, block, evaluation::Report, validate_artifact,
};
use pagi_policy::EthicsGate;

use crate::{
    gates::{self, Refused},
    ports::{Content, FetchError, NetworkError},
};

/// Maximum number of revisions per stage.
pub const STAGE_REVISIONS: usize = 2_000;
/// Maximum bytes per stage: revisions, certificates, artifacts and reports.
pub const STAGE_BYTES: usize = 64 * 1024 * 1024;
/// Maximum bytes read while walking the links of a history.
const WALK_BYTES: usize = 1024 * 1024 * 1024;
/// Maximum number of unknown revisions whose links are followed.
const WALK_REVISIONS: usize = 1_000_000;
/// Maximum bytes of revisions cached during the walk for use in the stage.
const KEPT_BYTES: usize = 16 * 1024 * 1024;
/// Maximum number of artifacts merged by one revision.
pub const MAX_MERGED: usize = 256;
/// Why an announced revision was not adopted.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    /// A block could not be fetched.
    #[error("{cid} cannot be fetched: {cause}")]
    Missing {
        /// The block.
        cid: Cid,
        /// The cause.
        cause: NetworkError,
    },
    /// A revision was fetched, but a block it references could not be.
    #[error("{part} {cid} not found: {cause} (it belongs to {of})")]
    Incomplete {
        /// What it is: `parent`, `certificate`, `report` or `artifact`.
        part: &'static str,
        /// The block.
        cid: Cid,
        /// The revision.
        of: Cid,
        /// The cause.
        cause: NetworkError,
    },
    /// A block is invalid.
    #[error("{cid} is not sound: the {gate} gate: {cause}")]
    Unsound {
        /// The block.
        cid: Cid,
        /// The gate that refused it.
        gate: Gate,
        /// The reason, for a person.
        cause: String,
    },
    /// The fetch timed out. It is retried, and most blocks that already arrived are not fetched again.
    #[error("the unknown revisions did not arrive in time")]
    Slow,
    /// The history exceeds this node's length or size limit.
    #[error("more unknown history than this node follows")]
    TooLong,
    /// The revision is valid, but may not be adopted yet.
    #[error("not believed now: {0}")]
    NotYet(String),
}

impl BundleError {
    /// Whether the announcing peer is at fault, rather than the network.
    #[must_use]
    pub fn is_misbehaviour(&self) -> bool {
        matches!(self, Self::Unsound { .. } | Self::TooLong)
    }
}

/// A verified revision with the blocks it references.
#[derive(Clone, Debug)]
pub struct Checked {
    /// Its CID.
    pub cid: Cid,
    /// The revision.
    pub revision: Verified<Revision>,
    /// Its block.
    pub bytes: Vec<u8>,
    /// The artifacts it merged, with their blocks.
    pub artifacts: Vec<(Cid, Verified<Artifact>, Vec<u8>)>,
    /// Other referenced blocks: the certificate and the evaluation report.
    pub others: Vec<Vec<u8>>,
    /// Artifacts that this node's gates refuse: the [unreadable](gates::readable) ones of this revision, and
    /// those of earlier revisions that this revision reverts.
    pub refused: Vec<(Cid, Refused)>,
}

/// Some of the unknown history of a head.
#[derive(Clone, Debug)]
pub struct Bundle {
    /// Checked revisions, parents before children. All their other ancestors are already known.
    pub revisions: Vec<Checked>,
    /// Whether more revisions remain between these and the head.
    pub more: bool,
    /// Who pays for the revisions if they are adopted, and how many bytes.
    pub costs: Vec<(Payer, u64)>,
}

/// Where blocks are fetched from, and what they are checked against.
pub struct Quest<'a> {
    /// Blocks by CID.
    pub content: &'a dyn Content,
    /// Peer ids to ask first.
    pub providers: &'a [String],
    /// The term of each revision already stored, and of the genesis (0).
    pub known: &'a BTreeMap<Cid, u64>,
    /// The state that the gates check against. No check depends on the order of revisions.
    pub state: &'a State,
    /// The red lines of the swarm: what crosses them is ignored.
    pub ethics: &'a EthicsGate,
    /// The highest term a revision may have.
    pub ceiling: u64,
}

/// What the walk records about a revision.
struct Link {
    lamport: u64,
    term: u64,
}

impl Quest<'_> {
    /// Fetches the certificate of a head, and checks both as far as possible without the head's ancestors.
    ///
    /// # Errors
    /// [`BundleError`].
    pub async fn head(&self, cid: &Cid) -> Result<Certificate, BundleError> {
        let bytes = self.get(cid).await?;
        let revision: Verified<Revision> = open(cid, &bytes)?;
        let at = revision
            .body()
            .certificate
            .ok_or_else(|| unsound(cid, "it names no election certificate"))?;
        let bytes = self.part("certificate", &at, cid).await?;
        let certificate = open_certificate(&at, &bytes)?;
        elects(cid, &certificate, &revision)?;
        Ok(certificate)
    }

    /// Fetches the oldest unknown ancestors of `head`, and `head` itself where they are not too many.
    ///
    /// # Errors
    /// [`BundleError`] with the first block that is missing or invalid. Nothing may be adopted in that case.
    pub async fn fetch(&self, head: &Cid) -> Result<Bundle, BundleError> {
        let (links, mut kept) = self.walk(head).await?;
        let mut order: Vec<(u64, Cid)> = links
            .iter()
            .map(|(cid, link)| (link.lamport, *cid))
            .collect();
        // A parent's Lamport number is below its child's, so a prefix of this order includes its own ancestors.
        order.sort();
        let all = order.len();
        let mut certificates = BTreeMap::new();
        let (mut revisions, mut spent) = (Vec::new(), 0);
        for (_, cid) in order.into_iter().take(STAGE_REVISIONS) {
            let bytes = match kept.remove(&cid) {
                Some(bytes) => bytes,
                None => self.get(&cid).await?,
            };
            let checked = self.check(cid, bytes, &links, &mut certificates).await?;
            spent += size(&checked);
            if spent > STAGE_BYTES && !revisions.is_empty() {
                break;
            }
            revisions.push(checked);
        }
        let more = revisions.len() < all;
        Ok(Bundle {
            revisions,
            more,
            costs: Vec::new(),
        })
    }

    /// Follows the links of the unknown history, from the head down.
    async fn walk(
        &self,
        head: &Cid,
    ) -> Result<(BTreeMap<Cid, Link>, BTreeMap<Cid, Vec<u8>>), BundleError> {
        let (mut links, mut kept) = (BTreeMap::new(), BTreeMap::new());
        let (mut read, mut wanted) = (0, vec![(*head, None)]);
        while let Some((cid, child)) = wanted.pop() {
            if self.known.contains_key(&cid) || links.contains_key(&cid) {
                continue;
            }
            let bytes = match child {
                Some(child) => self.part("parent", &cid, &child).await?,
                None => self.get(&cid).await?,
            };
            read += bytes.len();
            if links.len() >= WALK_REVISIONS || read > WALK_BYTES {
                return Err(BundleError::TooLong);
            }
            let revision: Verified<Revision> = open(&cid, &bytes)?;
            let body = revision.body();
            if body.term > self.ceiling {
                return Err(BundleError::NotYet(format!(
                    "{cid} is of term {}, beyond {}, that of the office",
                    body.term, self.ceiling
                )));
            }
            wanted.extend(body.parents.iter().map(|parent| (*parent, Some(cid))));
            let link = Link {
                lamport: body.lamport,
                term: body.term,
            };
            links.insert(cid, link);
            if read <= KEPT_BYTES {
                kept.insert(cid, bytes);
            }
        }
        Ok((links, kept))
    }

    /// Checks already stored revisions and all blocks they reference.
    ///
    /// # Errors
    /// [`BundleError`] with the first block that is missing or unsound.
    pub async fn recheck(&self, revisions: Vec<(Cid, Vec<u8>)>) -> Result<(), BundleError> {
        let mut certificates = BTreeMap::new();
        for (cid, bytes) in revisions {
            self.check(cid, bytes, &BTreeMap::new(), &mut certificates)
                .await?;
        }
        Ok(())
    }

    async fn check(
        &self,
        cid: Cid,
        bytes: Vec<u8>,
        links: &BTreeMap<Cid, Link>,
        certificates: &mut BTreeMap<Cid, (Certificate, Vec<u8>)>,
    ) -> Result<Checked, BundleError> {
        let revision: Verified<Revision> = open(&cid, &bytes)?;
        let body = revision.body();
        for parent in &body.parents {
            let link = links.get(parent);
            let lamport = link.map_or(0, |link| link.lamport);
            let term = link
                .map(|link| link.term)
                .or_else(|| self.known.get(parent).copied());
            // Otherwise the order of stages and of writes could be reversed.
            if lamport >= body.lamport || term.is_some_and(|term| term > body.term) {
                return Err(unsound(&cid, "its term or number is below its parents'"));
            }
        }
        if body.merged.len() > MAX_MERGED {
            return Err(unsound(&cid, "it merges too many artifacts at once"));
        }
        let at = body
            .certificate
            .ok_or_else(|| unsound(&cid, "it names no election certificate"))?;
        let (certificate, certificate_bytes) = match certificates.entry(at) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let bytes = self.part("certificate", &at, &cid).await?;
                entry.insert((open_certificate(&at, &bytes)?, bytes))
            }
        };
        elects(&cid, certificate, &revision)?;
        let mut others = vec![certificate_bytes.clone()];
        if let Some(report) = body.evaluation {
            let bytes = self.part("report", &report, &cid).await?;
            accepted(&report, &bytes)?;
            others.push(bytes);
        } else if !body.merged.iter().all(|one| one.delta.only_reverts()) {
            return Err(unsound(&cid, "it merges lessons without an evaluation"));
        }
        let (mut artifacts, mut refused) = (Vec::new(), Vec::new());
        for merged in &body.merged {
            if !merged.delta.revert.is_empty() && merged.author != *revision.author() {
                return Err(unsound(&cid, "it reverts at the word of someone else"));
            }
            let bytes = self.part("artifact", &merged.artifact, &cid).await?;
            let author = Some(&merged.author);
            let artifact = open_artifact(&merged.artifact, &bytes, author, self.state)?;
            let unreadable = gates::readable(&merged.delta, self.ethics).err();
            refused.extend(unreadable.map(|why| (merged.artifact, why)));
            if artifact.body().delta != merged.delta {
                let cause = format!("it merges another delta than {} holds", merged.artifact);
                return Err(unsound(&cid, cause));
            }
            artifacts.push((merged.artifact, artifact, bytes));
        }
        Ok(Checked {
            cid,
            revision,
            bytes,
            artifacts,
            others,
            refused,
        })
    }

    async fn get(&self, cid: &Cid) -> Result<Vec<u8>, BundleError> {
        get(self.content, cid, self.providers).await
    }

    /// Fetches a block that the revision `of` references.
    async fn part(&self, part: &'static str, cid: &Cid, of: &Cid) -> Result<Vec<u8>, BundleError> {
        self.get(cid).await.map_err(|error| match error {
            BundleError::Missing { cid, cause } => BundleError::Incomplete {
                part,
                cid,
                of: *of,
                cause,
            },
            other => other,
        })
    }
}

fn size(checked: &Checked) -> usize {
    let artifacts = checked.artifacts.iter().map(|(_, _, bytes)| bytes.len());
    let others = checked.others.iter().map(Vec::len);
    checked.bytes.len() + artifacts.sum::<usize>() + others.sum::<usize>()
}

fn unsound(cid: &Cid, cause: impl Into<String>) -> BundleError {
    unsound_by(cid, Gate::Schema, cause)
}

fn unsound_by(cid: &Cid, gate: Gate, cause: impl Into<String>) -> BundleError {
    BundleError::Unsound {
        cid: *cid,
        gate,
        cause: cause.into(),
    }
}

fn open<T: pagi_messages::Domain + serde::de::DeserializeOwned>(
    cid: &Cid,
    bytes: &[u8],
) -> Result<Verified<T>, BundleError> {
    block::open(cid, bytes).map_err(|error| unsound(cid, error.to_string()))
}

fn elects(
    cid: &Cid,
    certificate: &Certificate,
    revision: &Verified<Revision>,
) -> Result<(), BundleError> {
    let (author, term) = (revision.author(), revision.body().term);
    if certificate.mo == *author && certificate.term == term {
        return Ok(());
    }
    Err(unsound(
        cid,
        format!(
            "its certificate elects {} in term {}, not {author} in term {term}",
            certificate.mo, certificate.term
        ),
    ))
}

fn accepted(cid: &Cid, bytes: &[u8]) -> Result<(), BundleError> {
    let report: Report = from_dag_cbor(bytes).map_err(|error| unsound(cid, error.to_string()))?;
    report
        .verdict()
        .map_err(|worse| unsound(cid, format!("its own evaluation refuses it: {worse}")))
}

/// Reads and verifies a certificate block.
///
/// # Errors
/// [`BundleError::Unsound`].
pub fn open_certificate(cid: &Cid, bytes: &[u8]) -> Result<Certificate, BundleError> {
    check_cid(cid, bytes).map_err(|error| unsound(cid, error.to_string()))?;
    let certificate: Certificate =
        from_dag_cbor(bytes).map_err(|error| unsound(cid, error.to_string()))?;
    // Like an artifact or a revision, a certificate has exactly one valid encoding.
    let canonical = to_dag_cbor(&certificate).map_err(|error| unsound(cid, error.to_string()))?;
    if canonical != bytes {
        return Err(unsound(cid, "it is not in canonical form".to_owned()));
    }
    certificate
        .verify()
        .map_err(|error| unsound(cid, error.to_string()))?;
    Ok(certificate)
}

/// Reads an artifact block and checks its form, sizes and protected paths. Novelty and count targets depend
/// on the playbook, and text checks on this build's word lists, so those are left to [`gates::check`].
///
/// # Errors
/// [`BundleError::Unsound`].
pub fn open_artifact(
    cid: &Cid,
    bytes: &[u8],
    author: Option<&Did>,
    state: &State,
) -> Result<Verified<Artifact>, BundleError> {
    let artifact: Verified<Artifact> = open(cid, bytes)?;
    if author.is_some_and(|author| author != artifact.author()) {
        return Err(unsound(
            cid,
            format!("it is signed by {}", artifact.author()),
        ));
    }
    let alone = gates::reverts_alone(&artifact.body().delta);
    alone.map_err(|refused| unsound_by(cid, refused.gate, refused.reason))?;
    // Text checks and state-dependent checks run last, so an artifact they refuse passed all the others.
    match validate_artifact(state, artifact.body(), &Limits::default()) {
        Err(refusal) if !refusal.is_relative() && !refusal.is_textual() => {
            Err(unsound_by(cid, refusal.gate(), refusal.to_string()))
        }
        _ => Ok(artifact),
    }
}

/// One block, its size and hash checked.
///
/// # Errors
/// [`BundleError::Missing`] and [`BundleError::Unsound`].
pub async fn get(
    content: &dyn Content,
    cid: &Cid,
    providers: &[String],
) -> Result<Vec<u8>, BundleError> {
    let got = match content.get(cid, providers).await {
        Ok(bytes) if bytes.len() > MAX_BLOCK_BYTES => Err(FetchError::TooLarge(bytes.len())),
        other => other,
    };
    let bytes = got.map_err(|error| match error {
        FetchError::TooLarge(_) => unsound_by(cid, Gate::Size, error.to_string()),
        FetchError::Network(cause) => BundleError::Missing { cid: *cid, cause },
    })?;
    check_cid(cid, &bytes).map_err(|error| unsound(cid, error.to_string()))?;
    Ok(bytes)
}
