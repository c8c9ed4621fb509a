//! What the library does when the Master Orchestrator or the swarm around it changes.

use std::{collections::BTreeSet, sync::Arc};

use pagi_api::now_ms;
use pagi_messages::Did;
use pagi_store::Store;
use serde_json::json;

use super::{Library, MAX_MEMBERS, MEMBER_AFTER_MS, MEMBERS, offered};
use crate::error::HiveError;

impl Library {
    pub(super) async fn office_changed(&mut self) -> Result<(), HiveError> {
        let standing = self.standing();
        if let Some(office) = standing.office.as_ref().filter(|_| standing.has_mandate()) {
            self.remember(office.electorate.iter().cloned()).await?;
        }
        let now = now_ms();
        if let Some(office) = &standing.office {
            // The MO may have announced its heads before this node knew it was the MO.
            for head in self.said.get(&office.mo).into_iter().flatten() {
                self.heads.offer_by_mo(*head, &office.mo, now);
            }
            let in_office = Some((office.mo.clone(), office.term));
            if self.told != in_office {
                self.told = in_office;
                self.own.values_mut().for_each(offered::Offered::begin_anew);
            }
        }
        self.say_heads();
        self.heads.wake(now);
        self.announced.wake(now);
        self.failures = 0;
        self.trials().await?;
        self.remind().await
    }

    pub(super) async fn view_changed(&mut self) -> Result<(), HiveError> {
        let (now, live) = (now_ms(), self.live.borrow_and_update().clone());
        self.since.retain(|did, _| live.contains(did));
        self.said.retain(|did, _| live.contains(did));
        for did in live.iter() {
            self.since.entry(did.clone()).or_insert(now);
        }
        self.heads.wake(now);
        let standing = self.standing();
        match standing.office.as_ref().filter(|_| standing.has_mandate()) {
            Some(office) => self.remember(office.electorate.iter().cloned()).await,
            None => Ok(()),
        }
    }

    /// Adds to the members, durably.
    pub(super) async fn remember(
        &mut self,
        new: impl Iterator<Item = Did>,
    ) -> Result<(), HiveError> {
        let new: Vec<Did> = new.filter(|did| !self.members.contains(did)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let mut members = self.members.as_ref().clone();
        if members.len() + new.len() > MAX_MEMBERS {
            let live = self.live.borrow().clone();
            members.retain(|did| live.contains(did));
        }
        members.extend(new);
        self.store.put_setting(MEMBERS, json!(members)).await?;
        self.members = Arc::new(members);
        self.heads.wake(now_ms());
        Ok(())
    }

    /// Announces this node's unmerged artifacts, and records long-lived nodes as members.
    pub(super) async fn remind(&mut self) -> Result<(), HiveError> {
        self.reasons.remind();
        let now = now_ms();
        let long = |since: &u64| now.saturating_sub(*since) >= MEMBER_AFTER_MS;
        let known: Vec<Did> = self
            .since
            .iter()
            .filter(|(_, since)| long(since))
            .map(|(did, _)| did.clone())
            .collect();
        self.remember(known.into_iter()).await?;
        self.announce_own();
        self.announce_trial();
        Ok(())
    }
}

pub(super) fn stored_members(store: &Store) -> Arc<BTreeSet<Did>> {
    let stored = store.get_setting(MEMBERS).ok().flatten();
    let members = stored.and_then(|value| serde_json::from_value(value).ok());
    Arc::new(members.unwrap_or_default())
}
