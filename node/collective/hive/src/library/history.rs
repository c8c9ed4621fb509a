//! Fetches, checks and adopts other nodes' revisions.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cid::Cid;
use pagi_api::{now_ms, now_text};
use pagi_messages::{
    ArtifactStatus, Coordination, Did, Event, EventType, Verified,
    event::{from_unix_ms, rfc3339},
};
use pagi_playbook::{Dag, Insert, Merged, Revision};
use pagi_store::{AuditRecord, Batch};
use serde_json::json;
use uuid::Uuid;

use super::{
    AUTHORS, Done, HEADS, Library, MAX_NOTED, artifacts::record, budget::Unstored,
    reconcile::Joining, snapshot,
};
use crate::{
    authors::Authors,
    bundle::{Bundle, BundleError, Quest},
    election::Office,
    error::HiveError,
    gates::Refused,
    head_trust::Belief,
};

/// Timeout for one stage of fetching an announced head.
const FETCH_PATIENCE: Duration = Duration::from_secs(120);

/// The result of fetching a head.
pub(super) struct Fetched {
    head: Cid,
    sources: Vec<Did>,
    /// The MO in office when the head was judged.
    office: Option<Office>,
    result: Result<(Bundle, Belief), BundleError>,
}

/// The result of storing the blocks of revisions.
pub(super) struct Adopted {
    head: Cid,
    sources: Vec<Did>,
    /// The MO and certificate at the time the head was judged. An MO signs the joining revision under these.
    office: Option<Office>,
    bundle: Bundle,
    /// For a branch being joined: its author, and the bytes it adds to the history.
    cost: Option<(Did, usize)>,
    result: Result<(), HiveError>,
}

/// The term of every revision, 0 for the genesis.
pub(crate) fn terms(dag: &Dag) -> Arc<BTreeMap<Cid, u64>> {
    let revisions = dag
        .iter()
        .map(|(cid, revision)| (*cid, revision.body().term));
    Arc::new(revisions.chain([(dag.root(), 0)]).collect())
}

impl Library {
    /// Fetches an announced head, if it is trusted.
    pub(super) fn fetch_head(&mut self, head: Cid, sources: Vec<Did>) {
        if self.dag.contains(&head) {
            self.heads.forget(&head);
            return;
        }
        let (content, known) = (self.content.clone(), self.known.clone());
        let state = self.snapshot.borrow().state.clone();
        let (standing, ethics) = (self.standing(), self.ethics.clone());
        let is_catching_up = self.catching_up.is_some();
        self.beside(async move {
            let unstored = Unstored(content.clone());
            let office = standing.office.clone();
            let providers: Vec<String> = sources.iter().flat_map(Did::peer_id).collect();
            let quest = Quest {
                content: &unstored,
                providers: &providers,
                known: &known,
                state: &state,
                ethics: &ethics,
                ceiling: standing.ceiling(),
            };
            let fetch = async {
                let certificate = quest.head(&head).await?;
                let belief = standing.judge(&certificate, &sources);
                if let Belief::NotYet(why) = belief {
                    return Err(BundleError::NotYet(why));
                }
                // A long history does not fit in memory, so that of the MO is stored as it arrives.
                let quest = match is_catching_up && !matches!(belief, Belief::Probation) {
                    true => Quest {
                        content: content.as_ref(),
                        ..quest
                    },
                    false => quest,
                };
                Ok::<_, BundleError>((quest.fetch(&head).await?, belief))
            };
            let result = tokio::time::timeout(FETCH_PATIENCE, fetch).await;
            Done::Head(Fetched {
                head,
                result: result.unwrap_or(Err(BundleError::Slow)),
                sources,
                office,
            })
        });
    }

    pub(super) async fn head_fetched(&mut self, fetched: Fetched) -> Result<(), HiveError> {
        let Fetched {
            head,
            sources,
            office,
            mut result,
        } = fetched;
        if let Ok((bundle, _)) = &mut result
            && !self.fit_to_budget(bundle)
        {
            self.heads.postpone(&head, now_ms());
            return Ok(());
        }
        match result {
            // The office changed during the fetch, and a new MO may back a different head.
            Ok(_) if !self.is_in_office(office.as_ref()) => {
                self.heads.postpone(&head, now_ms());
                Ok(())
            }
            Ok((bundle, Belief::Probation)) if !self.is_common(&head, bundle.more) => {
                self.vet(head, sources, bundle).await
            }
            Ok((bundle, _)) => {
                self.store_blocks(head, sources, bundle, None);
                Ok(())
            }
            Err(error) if error.is_misbehaviour() => {
                self.blame(&sources, &error.to_string());
                self.heads.refuse(head);
                self.note(head, &sources, &error.to_string()).await
            }
            Err(BundleError::NotYet(why)) => {
                self.heads.postpone(&head, now_ms());
                if !self.is_news(head, false) {
                    return Ok(());
                }
                // Normal for a newcomer, which will trust the head shortly.
                tracing::debug!(%head, %why, "an announced revision is not believed now");
                self.audit_refusal(head, &sources, &format!("not believed now: {why}"))
                    .await
            }
            Err(error) => {
                tracing::debug!(%head, %error, "an announced revision could not be fetched");
                let given_up = self.heads.retry(&head, now_ms());
                if !given_up || !matches!(error, BundleError::Incomplete { .. }) {
                    return Ok(());
                }
                // The announcer of a revision must have all its blocks. Blame only live peers: the others
                // cannot answer.
                let here: Vec<Did> = {
                    let live = self.live.borrow();
                    let live = |one: &&Did| live.contains(*one);
                    sources.iter().filter(live).cloned().collect()
                };
                self.blame(&here, &error.to_string());
                self.note(head, &sources, &error.to_string()).await
            }
        }
    }

    /// Logs and audits, once, why a head was not adopted.
    pub(super) async fn note(
        &mut self,
        head: Cid,
        sources: &[Did],
        why: &str,
    ) -> Result<(), HiveError> {
        if !self.is_news(head, true) {
            return Ok(());
        }
        tracing::warn!(%head, why, "an announced revision was not adopted");
        self.audit_refusal(head, sources, why).await
    }

    /// Whether this is the first refusal of a head or, with `told`, the first one reported to the user.
    fn is_news(&mut self, head: Cid, told: bool) -> bool {
        if self.noted.len() >= MAX_NOTED {
            self.noted.clear();
        }
        self.noted.insert((head, told))
    }

    async fn audit_refusal(&self, head: Cid, sources: &[Did], why: &str) -> Result<(), HiveError> {
        let from = sources.first().map(ToString::to_string).unwrap_or_default();
        let audit = AuditRecord::new(now_text(), from, "revision_adopted", "refused")
            .about(head.to_string())
            .with_detail(json!({"error": why}));
        let batch = Batch::new().audit(audit).by_outsiders();
        self.store.write(batch).await?;
        Ok(())
    }

    /// Writes a batch of revisions atomically with the authors whose counts they merge. A node that lost
    /// those authors in a crash could count another twin of the same node again.
    pub(super) async fn write_counted<'a>(
        &self,
        batch: Batch,
        merged: impl Iterator<Item = &'a Merged> + Clone,
    ) -> Result<(), HiveError> {
        // Record every author; do not stop at the first new one.
        let count = |authors: &mut Authors| {
            let counting = merged
                .clone()
                .filter(|merged| !merged.delta.counts.is_empty());
            counting.fold(false, |new, merged| authors.counts(&merged.author) | new)
        };
        let mut counted = self.authors().clone();
        let batch = match count(&mut counted) {
            true => batch.setting(AUTHORS, counted.kept()),
            false => batch,
        };
        self.store.write(batch).await?;
        // More twins may have been announced meanwhile, so update the original instead of replacing it.
        count(&mut self.authors());
        Ok(())
    }

    /// Stores the blocks of checked revisions. A branch that is `joining` is settled first.
    pub(super) fn store_blocks(
        &self,
        head: Cid,
        sources: Vec<Did>,
        mut bundle: Bundle,
        joining: Option<Joining>,
    ) {
        let (content, evaluate) = (self.content.clone(), self.evaluate.clone());
        let (current, office) = (self.dag.shared_state(), self.office.borrow().clone());
        let cost = joining.as_ref().and_then(|joining| joining.cost.clone());
        self.beside(async move {
            let work = async {
                if let Some(joining) = joining {
                    let settled = joining.settle(evaluate.as_deref(), &current).await?;
                    bundle.revisions.extend(settled);
                }
                for checked in &bundle.revisions {
                    let artifacts = checked.artifacts.iter().map(|(_, _, bytes)| bytes);
                    for block in checked
                        .others
                        .iter()
                        .chain(artifacts)
                        .chain([&checked.bytes])
                    {
                        content.put(block.clone()).await?;
                    }
                }
                Ok::<(), HiveError>(())
            };
            let result = work.await;
            Done::Adopt(Adopted {
                head,
                sources,
                office,
                bundle,
                cost,
                result,
            })
        });
    }

    /// Adopts other nodes' revisions in one transaction: all or none.
    pub(super) async fn adopt(&mut self, adopted: Adopted) -> Result<(), HiveError> {
        let Adopted {
            head,
            sources,
            office,
            bundle,
            cost,
            result,
        } = adopted;
        if let Err(error) = result {
            tracing::warn!(%head, %error, "an announced revision is tried again later");
            self.heads.retry(&head, now_ms());
            return Ok(());
        }
        if !self.is_in_office(office.as_ref()) {
            // The office changed while blocks were stored or a suite ran, so the head must be judged again.
            self.heads.postpone(&head, now_ms());
            return Ok(());
        }
        let ceiling = self.standing().ceiling();
        let mut dag = self.dag.clone();
        let mut added = Vec::new();
        for checked in bundle.revisions {
            if checked.revision.body().term > ceiling {
                self.heads.postpone(&head, now_ms());
                return Ok(());
            }
            match dag.insert(checked.cid, &checked.revision) {
                Ok(Insert::Added) => added.push(checked),
                Ok(Insert::Duplicate) => {}
                Ok(Insert::MissingParents(missing)) => {
                    tracing::warn!(?missing, %head, "a revision's parents are missing");
                    self.heads.retry(&head, now_ms());
                    return Ok(());
                }
                Err(error) => {
                    self.blame(&sources, &error.to_string());
                    self.heads.refuse(head);
                    return self.note(head, &sources, &error.to_string()).await;
                }
            }
        }
        if !added.is_empty() {
            if let Some((author, bytes)) = cost
                && !self.allowance.owe(&author, bytes, now_ms())
            {
                // Another branch of the same author was adopted meanwhile.
                self.heads.postpone(&head, now_ms());
                return Ok(());
            }
            let mut ignored = dag.view().ignored().clone();
            for checked in &added {
                let own = |cid: &Cid| checked.artifacts.iter().any(|(one, ..)| one == cid);
                let refused = checked.refused.iter().map(|(cid, _)| *cid);
                ignored.extend(refused.filter(own));
            }
            dag.ignore(ignored);
            let mut batch = Batch::new();
            for checked in &added {
                for (cid, artifact, bytes) in &checked.artifacts {
                    batch = batch.artifact(record(
                        *cid,
                        artifact,
                        bytes.clone(),
                        ArtifactStatus::Merged,
                    ));
                }
                batch = batch.revision(checked.cid.to_string(), checked.bytes.clone());
            }
            let refused = added.iter().flat_map(|one| &one.refused);
            let refused: BTreeMap<Cid, &Refused> = refused.map(|(cid, why)| (*cid, why)).collect();
            for (cid, why) in refused {
                batch = self.without_effect(batch, &dag, cid, why);
            }
            let bodies = added.iter().map(|one| (one.cid, &one.revision));
            let batch = self.adoption(batch, &dag, bodies);
            let merged = added.iter().flat_map(|one| &one.revision.body().merged);
            self.write_counted(batch, merged).await?;
            self.install(dag);
            for (payer, bytes) in &bundle.costs {
                payer.bill(*bytes);
            }
        }
        if bundle.more {
            self.heads.again(&head, now_ms());
            return Ok(());
        }
        self.catching_up = None;
        self.heads.forget(&head);
        self.common.remove(&head);
        self.say_heads();
        Ok(())
    }

    /// Whether the MO is still the one of `office`, by the same certificate.
    fn is_in_office(&self, office: Option<&Office>) -> bool {
        self.office.borrow().as_ref() == office
    }

    /// Notes in a batch that an artifact is merged and has no effect here, and why.
    fn without_effect(&self, batch: Batch, dag: &Dag, cid: Cid, why: &Refused) -> Batch {
        let is_ignored = dag.view().ignored().contains(&cid);
        if !is_ignored && !dag.view().is_reverted(&cid) {
            // It was reverted, but that revert was reverted too.
            return batch;
        }
        tracing::info!(%cid, reason = %why, "an artifact is merged and has no effect here");
        let status = match is_ignored {
            true => ArtifactStatus::Ignored,
            false => ArtifactStatus::Merged,
        };
        let actor = self.identity.did().to_string();
        let audit = AuditRecord::new(now_text(), actor, "artifact_refused", "refused")
            .about(cid.to_string())
            .with_detail(json!({"gate": why.gate, "reason": why.to_string()}));
        batch
            .known_artifact_status(cid.to_string(), status, Some(why.clone().into()))
            .audit(audit)
    }

    /// As MO, announces its heads. Other nodes adopt a head that the MO did not make only after this.
    pub(super) fn say_heads(&mut self) {
        if self.my_office().is_none() {
            return;
        }
        for cid in self.dag.heads().into_iter().take(HEADS.waiting) {
            self.outbox.say(Coordination::PlaybookUpdate {
                cid,
                timestamp: now_ms(),
            });
        }
    }

    /// Adds heads, events and audit entries of an adoption to a batch.
    pub(super) fn adoption<'a>(
        &self,
        batch: Batch,
        dag: &Dag,
        added: impl Iterator<Item = (Cid, &'a Verified<Revision>)>,
    ) -> Batch {
        let now = from_unix_ms(now_ms());
        let before = self.dag.head().to_string();
        let mut batch = batch.heads(dag.heads().iter().map(ToString::to_string).collect());
        for (cid, revision) in added {
            let body = revision.body();
            let merged: Vec<String> = body
                .merged
                .iter()
                .map(|merged| merged.artifact.to_string())
                .collect();
            let detail = json!({"cid": cid.to_string(), "before": before,
                "head": dag.head().to_string(), "author": revision.author(),
                "term": body.term, "merged": merged,
                "evaluation": body.evaluation.map(|cid| cid.to_string())});
            let event = Event::new(
                Uuid::new_v4(),
                now,
                EventType::PlaybookUpdated,
                "hive",
                detail.clone(),
            )
            .about(cid.to_string());
            let action = if revision.author() == self.identity.did() {
                "revision_authored"
            } else {
                "revision_adopted"
            };
            let author = revision.author().to_string();
            let audit = AuditRecord::new(rfc3339(now), author, action, "accepted")
                .about(cid.to_string())
                .with_detail(detail);
            batch = batch.event(event).audit(audit);
        }
        batch
    }

    pub(super) fn install(&mut self, dag: Dag) {
        self.dag = dag;
        self.known = terms(&self.dag);
        let view = self.dag.view();
        self.backlog.forget_merged(|cid| view.applied(cid));
        self.rejected.retain(|cid| !view.applied(cid));
        self.own.retain(|cid, _| !view.applied(cid));
        self.announced.drop_done(|cid| view.applied(cid));
        self.heads.drop_done(|cid| self.known.contains_key(cid));
        self.said.retain(|_, heads| {
            heads.retain(|cid| !self.known.contains_key(cid));
            !heads.is_empty()
        });
        self.take_deferred();
        self.canary.settled(|cid| self.dag.view().applied(cid));
        self.show();
    }

    /// Publishes a snapshot of the current playbook.
    pub(super) fn show(&mut self) {
        let mut now = snapshot(&self.dag);
        now.trial = self.on_trial();
        self.snapshot.send_replace(now);
    }
}
