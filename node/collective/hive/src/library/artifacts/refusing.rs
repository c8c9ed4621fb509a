//! Artifacts that are refused, here or by the Master Orchestrator.

use cid::Cid;
use pagi_api::{now_ms, now_text};
use pagi_messages::{ArtifactReason, ArtifactStatus, Coordination, Did, Gate, Verified};
use pagi_playbook::Artifact;
use pagi_store::{AuditRecord, Batch};
use serde_json::json;

use super::super::{
    Library, REFUSALS, REFUSED_MS, Waiting, backlog::Stage, offered, reasons::MAX_CHARS,
};
use crate::{error::HiveError, gates::Refused, quota::HOUR_MS};

impl Library {
    /// Handles a gate's refusal of a waiting artifact: refuses it, or defers it until its references are known.
    pub(in crate::library) async fn gate_refused(
        &mut self,
        cid: Cid,
        artifact: Verified<Artifact>,
        bytes: Vec<u8>,
        refused: Refused,
    ) -> Result<(), HiveError> {
        if refused.waits {
            if self.own.contains_key(&cid) || self.may_wait(artifact.author()) {
                self.defer(cid, Waiting { artifact, bytes });
            }
            return Ok(());
        }
        if !refused.relative {
            self.announced.refuse(cid);
        }
        self.refuse(cid, refused).await
    }

    /// Refuses an artifact and, as MO, announces the refusal.
    pub(in crate::library) async fn refuse(
        &mut self,
        cid: Cid,
        refused: Refused,
    ) -> Result<(), HiveError> {
        tracing::info!(%cid, reason = %refused, "an artifact was refused");
        let (gate, reason) = (refused.gate, refused.reason.clone());
        self.reasons.keep(cid, gate, &reason);
        self.backlog.take(&cid);
        let own = self.own.remove(&cid);
        self.announced.forget(&cid);
        self.end_trial_of(&cid);
        if refused.relative {
            let until_ms = now_ms().saturating_add(REFUSED_MS);
            self.backlog.set(cid, Stage::Paused { until_ms });
        }
        let actor = self.identity.did().to_string();
        let audit = AuditRecord::new(now_text(), actor, "artifact_refused", "refused")
            .about(cid.to_string())
            .with_detail(json!({"gate": gate, "reason": refused.to_string()}));
        let mut batch = Batch::new()
            .known_artifact_status(
                cid.to_string(),
                ArtifactStatus::Rejected,
                Some(refused.into()),
            )
            .audit(audit);
        if own.is_some_and(|own| own.was_refused()) {
            batch = batch.setting(REFUSALS, offered::refusals(&self.own));
        }
        self.store.write(batch).await?;
        self.say_refused(cid, gate, reason);
        Ok(())
    }

    /// As MO, tells everybody that an artifact is refused.
    pub(in crate::library) fn say_refused(&self, cid: Cid, gate: Gate, reason: String) {
        if self.my_office().is_some() {
            self.outbox.say(Coordination::ArtifactRefused {
                cid,
                gate,
                reason,
                timestamp: now_ms(),
            });
        }
    }

    /// Handles the MO's refusal of an artifact. A merged artifact stays merged, and one of this node's own is
    /// offered to later MOs.
    pub(in crate::library) async fn refused_elsewhere(
        &mut self,
        cid: Cid,
        refused: (Gate, String),
        from: &Did,
    ) -> Result<(), HiveError> {
        let office = self.office.borrow().clone();
        let is_mo = office.is_some_and(|office| office.mo == *from);
        if !is_mo || self.dag.view().applied(&cid) || self.rejected.contains(&cid) {
            return Ok(());
        }
        let (gate, text) = refused;
        let text: String = text.chars().take(MAX_CHARS).collect();
        let for_now = gate == Gate::Budget;
        if for_now {
            // The author's node offers it again when its budget allows; on other nodes it keeps waiting.
            let Some(own) = self.own.get_mut(&cid) else {
                return Ok(());
            };
            own.rest(now_ms().saturating_add(HOUR_MS));
        } else {
            self.canary.settled(|one| *one == cid);
            self.show();
        }
        if matches!(self.backlog.stage(&cid), Some(Stage::Held))
            && let Some(own) = self.own.get_mut(&cid)
        {
            // This node's reviewer decides. This MO is not asked again, or not until the budget allows.
            if !for_now {
                own.refused(from);
                let batch = Batch::new().setting(REFUSALS, offered::refusals(&self.own));
                self.store.write(batch).await?;
            }
            return Ok(());
        }
        // A person's rejection is kept, even if a gate refuses the artifact later.
        let said = self.rejected_elsewhere(&cid)?;
        let status = if for_now && said.is_none() {
            ArtifactStatus::Pending
        } else {
            ArtifactStatus::Rejected
        };
        let reason = match said {
            Some(text) => ArtifactReason::Refused {
                gate: Gate::Review,
                text,
            },
            None => ArtifactReason::Refused { gate, text },
        };
        let mut batch = Batch::new().known_artifact_status(cid.to_string(), status, Some(reason));
        if for_now {
            self.store.write(batch).await?;
            return Ok(());
        }
        let (is_own, is_sound) = (self.own.contains_key(&cid), self.is_sound(&cid));
        let own = self.own.get_mut(&cid);
        let goes_on = own.is_some_and(|own| own.refused(from)) && is_sound;
        if !goes_on {
            self.announced.forget(&cid);
            self.backlog.take(&cid);
            self.own.remove(&cid);
        }
        if is_own {
            batch = batch.setting(REFUSALS, offered::refusals(&self.own));
        }
        self.store.write(batch).await?;
        Ok(())
    }

    /// Why a person on another node rejected an artifact, if one did and nobody here approved it since.
    pub(in crate::library) fn rejected_elsewhere(
        &self,
        cid: &Cid,
    ) -> Result<Option<String>, HiveError> {
        let known = self.store.get_artifact(&cid.to_string())?;
        Ok(match known.and_then(|record| record.reason) {
            Some(ArtifactReason::Refused {
                gate: Gate::Review,
                text,
            }) => Some(text),
            _ => None,
        })
    }
}
