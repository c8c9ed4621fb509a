//! As MO: joins a branch made by a network partition or a former MO. The branch's own checks are not trusted:
//! anything in it that the artifact gates, the task suite or a person refuse is reverted by the same revision
//! that joins it. A refusal therefore applies on every node, and no node keeps a separate head that the next
//! MO would join unchecked.

use std::{collections::BTreeMap, sync::Arc};

use cid::Cid;
use pagi_api::now_ms;
use pagi_messages::{Did, Gate, ReviewCause, SigningIdentity, Verified};
use pagi_playbook::{Artifact, Dag, Delta, Evidence, Merged, State, block, delta::MAX_REVERTS};
use uuid::Uuid;

use super::{Library, merging::compare};
use crate::{
    bundle::{Bundle, Checked},
    election::Office,
    error::HiveError,
    gates::{self, Refused},
    ports::Evaluate,
};

/// Maximum number of suite runs to find the failing artifacts. After that all remaining suspects are reverted.
const MOST_SUITES: usize = 64;

/// What becomes of revisions on probation.
enum Vetted<'a> {
    /// They are joined; the task suite is next.
    Passed(Box<Joining>),
    /// They are refused permanently.
    Refused(String),
    /// They cannot be joined yet, for the given reason.
    NotYet(String),
    /// They contain counts by twins that no node has announced to this one yet.
    Strangers(Vec<Waiting<'a>>),
    /// These artifacts need manual review first.
    Review(Vec<Waiting<'a>>),
}

/// An artifact with its block.
type Sealed = (Cid, Verified<Artifact>, Vec<u8>);

/// An artifact, and why it waits.
type Waiting<'a> = (&'a Sealed, ReviewCause);

/// A branch that is joined.
pub(super) struct Joining {
    /// The history with the branch.
    dag: Dag,
    /// The branch's new artifacts that no gate refused.
    new: Vec<Merged>,
    /// The branch's refused artifacts, with the reasons.
    refused: BTreeMap<Cid, Refused>,
    office: Office,
    identity: SigningIdentity,
    /// Who adds the branch to the history, and how many bytes of artifacts it brings.
    pub(super) cost: Option<(Did, usize)>,
}

impl Library {
    /// Whether most of the swarm already has this head, which means that this MO is the one that is behind.
    /// An MO with an empty history does not count itself in the total.
    pub(super) fn is_common(&mut self, head: &Cid, more: bool) -> bool {
        let live = self.live.borrow().clone();
        let says = |node: &&Did| self.said.get(*node).is_some_and(|said| said.contains(head));
        let all = live.len() - usize::from(self.dag.is_empty());
        let common = self.common.contains(head) || live.iter().filter(says).count() * 2 > all;
        if common && more {
            // The rest of its history is fetched in later stages.
            self.common.insert(*head);
        }
        common
    }

    /// Judges a head on probation, and acts on it.
    pub(super) async fn vet(
        &mut self,
        head: Cid,
        sources: Vec<Did>,
        bundle: Bundle,
    ) -> Result<(), HiveError> {
        let heads = self.dag.heads();
        let mut terms = heads.iter().filter_map(|cid| self.known.get(cid));
        let office = self.my_office();
        let Some(office) = office.filter(|office| terms.all(|term| *term <= office.term)) else {
            // The next MO will join it.
            self.heads.postpone(&head, now_ms());
            return Ok(());
        };
        let (why, waiting) = match self.weigh(&bundle, office) {
            Vetted::Passed(joining) if !self.may_join(&joining) => {
                let why = "its author has added too much lately, and waits some hours";
                (why.to_owned(), Vec::new())
            }
            Vetted::Passed(joining) => {
                self.store_blocks(head, sources, bundle, Some(*joining));
                return Ok(());
            }
            Vetted::Refused(why) => {
                self.heads.refuse(head);
                return self.note(head, &sources, &why).await;
            }
            // A twin's presence may arrive after its artifacts.
            Vetted::Strangers(_) if !self.heads.retry(&head, now_ms()) => return Ok(()),
            Vetted::NotYet(why) => (why, Vec::new()),
            Vetted::Strangers(waiting) | Vetted::Review(waiting) => {
                let why = "the review gate: a person has not approved its artifacts yet";
                (why.to_owned(), waiting)
            }
        };
        // Those that a person approves are merged here; then the head is joined.
        for ((cid, artifact, bytes), why) in waiting {
            self.hold(*cid, artifact, bytes.clone(), why).await?;
        }
        self.heads.postpone(&head, now_ms());
        self.note(head, &sources, &why).await
    }

    /// Whether the author of a branch's newest revision has budget left: a branch grows the history just as
    /// artifacts do. The budget is charged when the branch is adopted.
    fn may_join(&self, joining: &Joining) -> bool {
        let author = joining.cost.as_ref().map(|(author, _)| author);
        author.is_none_or(|author| self.allowance.has_left(author, now_ms()))
    }

    /// Who adds these revisions to the history, and how many bytes of artifacts they bring.
    fn cost(&self, bundle: &Bundle) -> Option<(Did, usize)> {
        let all = bundle.revisions.iter().flat_map(|one| &one.artifacts);
        let new = all.filter(|(cid, ..)| !self.dag.view().applied(cid));
        let bytes: usize = new.map(|(_, _, bytes)| bytes.len()).sum();
        let newest = bundle.revisions.last()?;
        Some((newest.revision.author().clone(), bytes))
    }

    fn weigh<'a>(&self, bundle: &'a Bundle, office: Office) -> Vetted<'a> {
        let (mut dag, mut waiting, mut strangers) = (self.dag.clone(), Vec::new(), false);
        let (mut new, mut refused) = (Vec::new(), BTreeMap::new());
        for checked in &bundle.revisions {
            if dag.contains(&checked.cid) {
                // It came with another head meanwhile.
                continue;
            }
            for (all, merged) in checked
                .artifacts
                .iter()
                .zip(&checked.revision.body().merged)
            {
                let (cid, artifact, _) = all;
                let delta = &artifact.body().delta;
                if dag.view().applied(cid) && !delta.revert.is_empty() {
                    // The older merge of an artifact wins, so a later revert of this one could be ordered
                    // before it.
                    return Vetted::Refused(format!("it merges the revert {cid} again"));
                }
                if dag.view().applied(cid) {
                    continue;
                }
                if let Some(foreign) = self.foreign(&dag, artifact) {
                    // Otherwise any former MO could undo everything.
                    return Vetted::NotYet(format!(
                        "it takes back {foreign}, which was not merged there alone: \
                         `pagi playbook revert {foreign}` on the MO's node agrees to it"
                    ));
                }
                if delta.only_reverts() {
                    continue;
                }
                if let Some(why) = self.refusal(&dag, artifact) {
                    refused.insert(*cid, why);
                    continue;
                }
                let authors = self.authors();
                let counts = !delta.counts.is_empty();
                let strange = counts && !authors.knows(artifact.author());
                let mute = authors.judge(dag.view(), artifact).is_err();
                let no_voice = (strange || mute).then_some(ReviewCause::UncertainAuthor);
                match self.is_for_a_person(artifact).or(no_voice) {
                    _ if self.rejected.contains(cid) => {
                        let why = Refused::new(Gate::Review, "a person on this node rejected it");
                        refused.insert(*cid, why);
                    }
                    None => new.push(merged.clone()),
                    Some(why) => {
                        waiting.push((all, why));
                        strangers |= strange;
                    }
                }
            }
            if let Err(error) = dag.insert(checked.cid, &checked.revision) {
                return Vetted::Refused(error.to_string());
            }
        }
        // Artifacts that the branch merged and then reverted stay reverted, whatever the reason. But only the
        // MO in office may bar them from being learned anywhere, so this MO reverts them in its own name.
        for (by, gone) in dag.view().bars() {
            if !self.dag.view().applied(by) {
                let why = "the part that had merged it took it back";
                let all = gone.iter().chain([by]);
                refused.extend(all.map(|cid| (*cid, Refused::new(Gate::Revert, why))));
            }
        }
        new.retain(|one: &Merged| !dag.view().is_reverted(&one.artifact));
        match (waiting.is_empty(), strangers) {
            (true, _) => Vetted::Passed(Box::new(Joining {
                dag,
                new,
                refused,
                office,
                identity: self.identity.clone(),
                cost: self.cost(bundle),
            })),
            (false, true) => Vetted::Strangers(waiting),
            (false, false) => Vetted::Review(waiting),
        }
    }

    /// The first artifact that `artifact` reverts and that is not the branch's own. `dag` is the history
    /// before it.
    fn foreign(&self, dag: &Dag, artifact: &Verified<Artifact>) -> Option<Cid> {
        let here = self.dag.view();
        let may_go = |one: &Cid| {
            let theirs = dag.view().applied(one) && !here.applied(one);
            theirs || here.is_reverted(one)
        };
        let mut reverts = artifact.body().delta.revert.iter();
        reverts.find(|one| !may_go(one)).copied()
    }

    /// The gates' refusal, if any, of an artifact that is not a revert; its lesson may have been reverted
    /// permanently. `dag` is the history before it.
    fn refusal(&self, dag: &Dag, artifact: &Verified<Artifact>) -> Option<Refused> {
        let me = self.identity.did();
        let refused = gates::check(dag.view(), artifact, &self.ethics, &*self.tools, me).err();
        refused.filter(|refused| !refused.relative || refused.gate == Gate::Revert)
    }
}

impl Joining {
    /// Runs the task suite, and makes the revision that joins the branch and reverts its refused artifacts.
    /// `None` if nothing was refused: the next merge then joins the branch.
    pub(super) async fn settle(
        mut self,
        evaluate: Option<&dyn Evaluate>,
        current: &Arc<State>,
    ) -> Result<Option<Checked>, HiveError> {
        if let Some(evaluate) = evaluate {
            self.judge(evaluate, current).await?;
        }
        if self.refused.is_empty() {
            return Ok(None);
        }
        let refused: Vec<Cid> = self.refused.keys().copied().collect();
        let parts = refused.chunks(MAX_REVERTS);
        let artifacts = parts.map(|part| self.taking_back(part));
        let artifacts: Vec<Sealed> = artifacts.collect::<Result<_, HiveError>>()?;
        let merged = artifacts.iter().map(|(cid, artifact, _)| Merged {
            artifact: *cid,
            author: artifact.author().clone(),
            delta: artifact.body().delta.clone(),
        });
        let (term, certificate) = (self.office.term, Some(self.office.certificate));
        let merged = merged.collect();
        let revision = self.dag.next(merged, term, certificate, None, now_ms());
        let revision = Verified::sign(&self.identity, revision)?;
        let (cid, bytes) = block::seal(&revision)?;
        Ok(Some(Checked {
            cid,
            revision,
            bytes,
            artifacts,
            others: Vec::new(),
            refused: self.refused.into_iter().collect(),
        }))
    }

    /// Runs the suite with all new artifacts and, if a task fails, bisects them to find the cause. They were
    /// already accepted in their own branch, so here they only have to do no harm.
    async fn judge(
        &mut self,
        evaluate: &dyn Evaluate,
        current: &Arc<State>,
    ) -> Result<(), HiveError> {
        let (mut kept, mut runs): (Vec<Merged>, usize) = (Vec::new(), 0);
        let mut parts = vec![std::mem::take(&mut self.new)];
        while let Some(mut part) = parts.pop() {
            if part.is_empty() {
                continue;
            }
            let with: Vec<Merged> = kept.iter().chain(&part).cloned().collect();
            let candidate = Arc::new(current.preview(with.clone()));
            runs += 1;
            let why = match compare(evaluate, current, &candidate).await {
                Ok(report) => match report.lost.first() {
                    None => {
                        kept = with;
                        continue;
                    }
                    Some(goal) => format!("{goal:?} fails with it"),
                },
                Err(error) => {
                    // Blame the artifacts only if the suite runs without them.
                    compare(evaluate, current, current).await?;
                    error.to_string()
                }
            };
            if part.len() > 1 && runs < MOST_SUITES {
                let second = part.split_off(part.len() / 2);
                parts.extend([second, part]);
                continue;
            }
            let refused = part.into_iter().map(|one| one.artifact);
            let refused = refused.map(|cid| (cid, Refused::new(Gate::Evaluation, why.clone())));
            self.refused.extend(refused);
        }
        Ok(())
    }

    /// Creates an artifact of this node that reverts `others`.
    fn taking_back(&self, others: &[Cid]) -> Result<Sealed, HiveError> {
        let artifact = Artifact {
            twin_id: "node".into(),
            base: self.dag.head(),
            critique: "refused when the part of the swarm that had merged it was joined".into(),
            delta: Delta {
                revert: others.to_vec(),
                may_return: true,
                ..Delta::default()
            },
            evidence: Evidence {
                status: "refused".into(),
                ..Evidence::default()
            },
            timestamp: now_ms(),
            nonce: Uuid::new_v4().to_string(),
        };
        let artifact = Verified::sign(&self.identity, artifact)?;
        let (cid, bytes) = block::seal(&artifact)?;
        Ok((cid, artifact, bytes))
    }
}
