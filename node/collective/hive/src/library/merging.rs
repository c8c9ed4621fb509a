//! As MO: merges the ready artifacts into one revision that joins all heads.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cid::Cid;
use pagi_api::now_ms;
use pagi_messages::{
    ArtifactStatus, Coordination, Did, Gate, ReviewCause, SigningIdentity, Verified,
    content::to_dag_cbor, wire::MAX_BLOCK_BYTES,
};
use pagi_playbook::{Artifact, Dag, Merged, Revision, State, block, evaluation::Report};
use pagi_store::Batch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Done, Library, Waiting, artifacts::record, backlog::Stage, trial::Cleared};
use crate::{
    election::Office,
    error::HiveError,
    gates::{self, Refused},
    ports::{Content, Evaluate, EvaluateError},
};

/// Maximum number of artifacts in one revision.
const MAX_MERGED: usize = 64;
/// Maximum number of artifacts from any one other node in one revision.
const MERGED_OF_ONE: usize = 16;
/// Maximum number of suite runs for one node's failing artifacts. Those not judged by then wait for the next
/// revision. Bisecting the largest revision down to one artifact takes fewer runs.
const MOST_SUITES: usize = 16;
/// Time after which no further suite run starts for one node's artifacts.
const PATIENCE: Duration = Duration::from_secs(120);

/// One artifact to merge.
pub(super) struct Picked {
    cid: Cid,
    /// The node it comes from.
    home: Did,
    artifact: Verified<Artifact>,
    bytes: Vec<u8>,
}

/// What becomes of the artifacts that wait.
#[derive(Default)]
struct Choice {
    /// To be merged, in this order.
    picked: Vec<Picked>,
    /// Refused, or deferred until their references are known.
    stopped: Vec<(Cid, Refused)>,
    /// Held for manual review, with the reason.
    held: Vec<(Cid, ReviewCause)>,
}

/// A merge that runs in the background.
pub(super) struct Job {
    office: Office,
    picked: Vec<Picked>,
    /// Evaluate only: the artifacts go through a canary trial before they are merged.
    trial: bool,
}

/// A merge that ended.
pub(super) struct Finished {
    job: Job,
    result: Result<Made, HiveError>,
}

/// A revision whose blocks are stored.
#[derive(Default)]
pub(super) struct Made {
    /// The job's artifacts that passed the evaluation.
    kept: BTreeSet<Cid>,
    refused: Vec<(Cid, Refused)>,
    unjudged: BTreeSet<Did>,
    revision: Option<Signed>,
}

/// The task suite's verdict on a job's artifacts.
#[derive(Default)]
struct Judged<'a> {
    /// Artifacts that pass together.
    kept: Vec<&'a Picked>,
    refused: Vec<(Cid, Refused)>,
    /// Nodes that used up their runs of the suite; the rest of their artifacts waits.
    unjudged: BTreeSet<Did>,
    /// The report of the run that `kept` passed.
    report: Option<Report>,
}

/// A revision and its block.
type Signed = (Cid, Verified<Revision>, Vec<u8>);

/// Runs the suite under both playbooks.
pub(super) async fn compare(
    evaluate: &dyn Evaluate,
    current: &Arc<State>,
    candidate: &Arc<State>,
) -> Result<Report, EvaluateError> {
    evaluate.evaluate(current.clone(), candidate.clone()).await
}

impl Library {
    /// Picks what to merge and starts the work.
    pub(super) async fn start_merge(&mut self) -> Result<(), HiveError> {
        let Some(office) = self.my_office() else {
            return Ok(());
        };
        if self.merging {
            return Ok(());
        }
        let beyond = |cid: &Cid| self.known.get(cid).is_some_and(|term| *term > office.term);
        if self.dag.heads().iter().any(beyond) {
            // A head has a higher term. The nodes that hold it will make this node run for a term above it.
            self.failures = self.failures.saturating_add(1);
            return Ok(());
        }
        let Choice {
            mut picked,
            stopped,
            held,
        } = self.choose()?;
        for (cid, why) in held {
            if let Some(Waiting { artifact, bytes }) = self.backlog.take(&cid) {
                self.hold(cid, &artifact, bytes, why).await?;
            }
        }
        for (cid, refused) in stopped {
            if let Some(Waiting { artifact, bytes }) = self.backlog.take(&cid) {
                self.gate_refused(cid, artifact, bytes, refused).await?;
            }
        }
        let mut trial = false;
        if !picked.iter().any(Picked::reverts) {
            let all = picked.iter().map(|one| one.cid).collect();
            let live = self.live.borrow().len();
            let cleared = match self.canary.clear(&all, live) {
                Cleared::Merge(cleared) => cleared,
                Cleared::Try(cleared) => {
                    trial = true;
                    cleared
                }
                Cleared::Nothing => BTreeSet::new(),
            };
            picked.retain(|one| cleared.contains(&one.cid));
        }
        trial &= !picked.is_empty();
        if picked.is_empty() && self.dag.heads().len() < 2 {
            return Ok(());
        }
        self.merging = true;
        self.judging = CancellationToken::new();
        let judging = self.judging.clone();
        let (dag, identity) = (self.dag.clone(), self.identity.clone());
        let (content, evaluate) = (self.content.clone(), self.evaluate.clone());
        let job = Job {
            office,
            picked,
            trial,
        };
        self.beside(async move {
            let run = job.run(dag, identity, content, evaluate);
            let result = judging.run_until_cancelled(run).await;
            // A cancelled merge restarts after the revert that pre-empted it.
            let result = result.unwrap_or_else(|| Ok(Made::default()));
            Done::Merge(Box::new(Finished { job, result }))
        });
        Ok(())
    }

    /// Chooses what of the waiting artifacts may be merged now.
    fn choose(&self) -> Result<Choice, HiveError> {
        let mut choice = Choice::default();
        let (mut state, mut size) = (self.dag.state(), 0);
        // A manual revert gets its own revision and skips the suite.
        let undoes = self.backlog.ready().any(|(_, one)| one.reverts());
        let mut order = fair_order(self.backlog.ready());
        // Artifacts that passed a trial, or are next for one, go before newer ones.
        order.sort_by_key(|cid| !self.canary.has_begun(cid));
        let mut homes: BTreeMap<Did, usize> = BTreeMap::new();
        for cid in order {
            let Some(waiting) = self.backlog.artifact(&cid) else {
                continue;
            };
            if waiting.reverts() != undoes {
                continue;
            }
            // This node's own artifacts were checked when published, and approved ones by a person.
            let own = self.own.contains_key(&cid);
            let artifact = &waiting.artifact;
            let for_a_person = if own {
                let rejected = self.rejected_elsewhere(&cid)?;
                rejected.map(ReviewCause::RejectedElsewhere)
            } else {
                self.is_for_a_person(artifact)
            };
            if let Some(why) = for_a_person {
                choice.held.push((cid, why));
                continue;
            }
            if choice.picked.len() >= MAX_MERGED || size + waiting.bytes.len() > MAX_BLOCK_BYTES / 2
            {
                break;
            }
            let home = self.home(artifact.author(), &homes);
            let of_one = homes.get(&home).copied().unwrap_or_default();
            let most = if !undoes && self.unjudged.contains(&home) {
                1
            } else if own {
                MAX_MERGED
            } else {
                MERGED_OF_ONE
            };
            if of_one >= most {
                continue;
            }
            let me = self.identity.did();
            let checked =
                gates::check(&state, artifact, &self.ethics, &*self.tools, me).and_then(|()| {
                    let judged = (!own).then(|| self.authors().judge(&state, artifact));
                    judged.unwrap_or(Ok(()))
                });
            if let Err(refused) = checked {
                choice.stopped.push((cid, refused));
                continue;
            }
            size += waiting.bytes.len();
            homes.insert(home.clone(), of_one + 1);
            let one = Picked {
                cid,
                home,
                artifact: artifact.clone(),
                bytes: waiting.bytes.clone(),
            };
            // The next artifact is judged against what this one adds.
            state.put_on_top(merged(&one));
            choice.picked.push(one);
        }
        Ok(choice)
    }

    /// Picks a node of `author`: preferably one that did not use up its suite runs, then the one with the
    /// fewest artifacts in `counts`. Returns the author itself if no node is known.
    fn home(&self, author: &Did, counts: &BTreeMap<Did, usize>) -> Did {
        let authors = self.authors();
        let homes = authors.homes(author);
        let fewest = homes.min_by_key(|home| {
            let count = counts.get(*home).copied().unwrap_or_default();
            (self.unjudged.contains(*home), count)
        });
        fewest.unwrap_or(author).clone()
    }

    /// Adopts the finished revision, if this node is still MO.
    pub(super) async fn merged(&mut self, finished: Finished) -> Result<(), HiveError> {
        let Finished { job, result } = finished;
        self.merging = false;
        let mut made = result?;
        self.unjudged = made.unjudged.clone();
        for (cid, refused) in std::mem::take(&mut made.refused) {
            self.announced.refuse(cid);
            self.refuse(cid, refused).await?;
        }
        let Some(office) = self.my_office() else {
            tracing::info!("a merge was dropped: this node is not MO any more");
            return Ok(());
        };
        let is_refused = |cid: &Cid| {
            !matches!(self.backlog.stage(cid), Some(Stage::Ready(_)))
                && !self.dag.view().applied(cid)
        };
        if made.kept.iter().any(is_refused) {
            // The others still wait, and are judged again without it.
            tracing::info!("a merge was dropped: one of its artifacts was refused meanwhile");
            return Ok(());
        }
        let Some((cid, revision, bytes)) = made.revision.take() else {
            if job.trial {
                self.failures = 0;
                return self.open_trial(office, made.kept).await;
            }
            return Ok(());
        };
        if office != job.office {
            let body = revision.body().clone();
            self.sign_again(Job { office, ..job }, made, body);
            return Ok(());
        }
        let mut dag = self.dag.clone();
        dag.insert(cid, &revision)?;
        let mut batch = Batch::new();
        for one in &job.picked {
            if made.kept.contains(&one.cid) {
                let bytes = one.bytes.clone();
                batch = batch.artifact(record(
                    one.cid,
                    &one.artifact,
                    bytes,
                    ArtifactStatus::Merged,
                ));
            }
        }
        let batch = batch.revision(cid.to_string(), bytes);
        let batch = self.adoption(batch, &dag, [(cid, &revision)].into_iter());
        let merged = revision.body().merged.iter();
        self.write_counted(batch, merged).await?;
        self.install(dag);
        // Re-check heads that waited for this revision, such as one that reverts the same artifacts.
        self.heads.wake(now_ms());
        self.failures = 0;
        self.outbox.say(Coordination::PlaybookUpdate {
            cid,
            timestamp: now_ms(),
        });
        Ok(())
    }
}

impl Library {
    /// Signs a revision again under the current certificate, because the merge outlasted its term. The
    /// evaluation stays valid.
    fn sign_again(&mut self, job: Job, made: Made, body: Revision) {
        self.merging = true;
        let (identity, content) = (self.identity.clone(), self.content.clone());
        self.beside(async move {
            let revision = job.sign(body, &identity, content.as_ref()).await;
            let result = revision.map(|revision| Made {
                revision: Some(revision),
                ..made
            });
            Done::Merge(Box::new(Finished { job, result }))
        });
    }
}

impl Picked {
    fn reverts(&self) -> bool {
        !self.artifact.body().delta.revert.is_empty()
    }
}

impl Job {
    async fn run(
        &self,
        dag: Dag,
        identity: SigningIdentity,
        content: Arc<dyn Content>,
        evaluate: Option<Arc<dyn Evaluate>>,
    ) -> Result<Made, HiveError> {
        let current = dag.shared_state();
        let judged = !self.picked.is_empty() && !self.picked.iter().any(Picked::reverts);
        let judged = match evaluate.filter(|_| judged) {
            Some(evaluate) => self.judge(evaluate.as_ref(), &current, PATIENCE).await?,
            None => Judged {
                kept: self.picked.iter().collect(),
                ..Judged::default()
            },
        };
        let (kept, report) = (judged.kept, judged.report);
        let mut made = Made {
            kept: kept.iter().map(|one| one.cid).collect(),
            refused: judged.refused,
            unjudged: judged.unjudged,
            revision: None,
        };
        if self.trial {
            for one in &kept {
                content.put(one.bytes.clone()).await?;
            }
            return Ok(made);
        }
        if kept.is_empty() && dag.heads().len() < 2 {
            return Ok(made);
        }
        let report = match report {
            Some(report) => Some(content.put(to_dag_cbor(&report)?).await?),
            None => None,
        };
        for one in &kept {
            content.put(one.bytes.clone()).await?;
        }
        let merged = kept.into_iter().map(merged).collect();
        let revision = dag.next(merged, self.office.term, None, report, now_ms());
        made.revision = Some(self.sign(revision, &identity, content.as_ref()).await?);
        Ok(made)
    }

    /// Signs a revision under the certificate of the job's office, and stores its block.
    async fn sign(
        &self,
        revision: Revision,
        identity: &SigningIdentity,
        content: &dyn Content,
    ) -> Result<Signed, HiveError> {
        let revision = Revision {
            term: self.office.term,
            certificate: Some(self.office.certificate),
            ..revision
        };
        let signed = Verified::sign(identity, revision)?;
        let (cid, bytes) = block::seal(&signed)?;
        content.put(bytes.clone()).await?;
        Ok((cid, signed, bytes))
    }

    /// Evaluates all artifacts together and, if that fails, each node's separately, so that one node's bad
    /// artifacts do not block another's. A node's artifacts are bisected until the failing ones are found, or
    /// until the [run limit](MOST_SUITES) or the time limit is reached.
    async fn judge(
        &self,
        evaluate: &dyn Evaluate,
        current: &Arc<State>,
        patience: Duration,
    ) -> Result<Judged<'_>, HiveError> {
        let mut homes: Vec<&Did> = Vec::new();
        for one in &self.picked {
            if !homes.contains(&&one.home) {
                homes.push(&one.home);
            }
        }
        let mut judged = Judged::default();
        let all: Vec<&Picked> = self.picked.iter().collect();
        if homes.len() > 1 && judged.add(&all, evaluate, current).await?.is_none() {
            return Ok(judged);
        }
        for home in homes {
            let theirs = all.iter().filter(|one| one.home == *home).copied();
            let (mut parts, mut runs) = (vec![theirs.collect::<Vec<_>>()], 0);
            let began = Instant::now();
            while let Some(part) = parts.pop() {
                if runs >= MOST_SUITES || (runs > 0 && began.elapsed() >= patience) {
                    judged.unjudged.insert(home.clone());
                    break;
                }
                runs += 1;
                let Some(why) = judged.add(&part, evaluate, current).await? else {
                    continue;
                };
                if let [one] = part[..] {
                    let refused = Refused::new(Gate::Evaluation, why);
                    judged.refused.push((one.cid, refused));
                    continue;
                }
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second.to_vec(), first.to_vec()]);
            }
        }
        Ok(judged)
    }
}

impl<'a> Judged<'a> {
    /// Adds `part` to `kept` if the suite passes with it. Otherwise returns the reason.
    async fn add(
        &mut self,
        part: &[&'a Picked],
        evaluate: &dyn Evaluate,
        current: &Arc<State>,
    ) -> Result<Option<String>, HiveError> {
        let with: Vec<&Picked> = self.kept.iter().chain(part).copied().collect();
        let merged = with.iter().map(|one| merged(one)).collect();
        let candidate = Arc::new(current.preview(merged));
        match compare(evaluate, current, &candidate).await {
            Ok(report) => match report.verdict() {
                Ok(()) => {
                    (self.kept, self.report) = (with, Some(report));
                    Ok(None)
                }
                Err(worse) => Ok(Some(worse.to_string())),
            },
            Err(error) => {
                // Blame the artifacts only if the suite runs without them.
                compare(evaluate, current, current).await?;
                Ok(Some(error.to_string()))
            }
        }
    }
}

fn merged(one: &Picked) -> Merged {
    Merged {
        artifact: one.cid,
        author: one.artifact.author().clone(),
        delta: one.artifact.body().delta.clone(),
    }
}

/// Authors take turns, so that one with many artifacts fills no revision alone.
fn fair_order<'a>(ready: impl Iterator<Item = (&'a Cid, &'a Waiting)>) -> Vec<Cid> {
    let mut counts: BTreeMap<&Did, usize> = BTreeMap::new();
    let mut order: Vec<(usize, Cid)> = ready
        .map(|(cid, waiting)| {
            let turn = counts.entry(waiting.artifact.author()).or_default();
            *turn += 1;
            (*turn, *cid)
        })
        .collect();
    order.sort();
    order.into_iter().map(|(_, cid)| cid).collect()
}

#[cfg(test)]
mod tests;
