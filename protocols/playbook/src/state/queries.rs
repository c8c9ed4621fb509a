//! Queries on a state.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cid::Cid;
use pagi_messages::Did;
use serde_json::{Map, Value, json};
use shown::with_counts;

use super::{State, Tally, meaning, shown};
use crate::{
    delta::{Bullet, Case, Count},
    document, toml_form,
};

impl State {
    /// The playbook as a document: the settings, and what is learnt and not retired under
    /// `learned` as `cases`, `bullets` and, where there are any, `tools`, each entry with its
    /// counts. Keys are sorted, so equal states print equal text.
    #[must_use]
    pub fn document(&self) -> Value {
        let cases: Vec<_> = self
            .cases()
            .map(|(case, tally)| with_counts(case, tally))
            .collect();
        let bullets: Vec<_> = self
            .bullets()
            .map(|(bullet, tally)| with_counts(bullet, tally))
            .collect();
        let tools: Vec<_> = self
            .tools()
            .map(|(name, tally)| with_counts(&json!({ "name": name }), tally))
            .collect();
        let mut learned = Map::new();
        learned.insert("cases".into(), cases.into());
        learned.insert("bullets".into(), bullets.into());
        if !tools.is_empty() {
            learned.insert("tools".into(), tools.into());
        }
        let mut document = self.settings.clone();
        document["learned"] = Value::Object(learned);
        document.sort_all_objects();
        document
    }

    /// The document as TOML, without the empty lists of `learned`: TOML does not allow `[[learned.bullets]]`
    /// after `bullets = []`.
    #[must_use]
    pub fn to_toml(&self) -> String {
        let mut document = self.document();
        if let Some(Value::Object(learned)) = document.get_mut("learned") {
            learned.retain(|_, list| list.as_array().is_none_or(|list| !list.is_empty()));
        }
        toml_form::to_toml(&document)
    }

    /// The settings alone, without what is `learned`.
    #[must_use]
    pub fn settings(&self) -> &Value {
        &self.settings
    }

    /// The setting at `path`.
    #[must_use]
    pub fn setting(&self, path: &[&str]) -> Option<&Value> {
        document::at(&self.settings, path)
    }

    /// The settings of the genesis, whatever was learned since.
    #[must_use]
    pub fn founding(&self) -> &Value {
        &self.base
    }

    /// What the genesis says at `path`, whatever was learned since.
    #[must_use]
    pub fn founding_setting(&self, path: &[&str]) -> Option<&Value> {
        document::at(&self.base, path)
    }

    /// The active cases, by id, with their counts: neither retired nor hidden by the size limit.
    pub fn cases(&self) -> impl Iterator<Item = (&Case, Tally)> {
        let shown = self.shown();
        self.all_cases()
            .filter(|(case, _)| shown.cases.contains(&case.id))
    }

    /// All cases, retired ones too.
    pub fn all_cases(&self) -> impl Iterator<Item = (&Case, Tally)> {
        self.cases
            .values()
            .map(|case| (case.as_ref(), self.tally(&case.id)))
    }

    /// The active bullets, by id: neither retired nor hidden by the size limit. Of bullets with the same
    /// meaning only the best is returned, with their combined counts.
    pub fn bullets(&self) -> impl Iterator<Item = (&Bullet, Tally)> {
        self.shown()
            .bullets
            .iter()
            .filter_map(|(id, tally)| Some((self.bullet(id)?, *tally)))
    }

    /// All bullets, retired ones too.
    pub fn all_bullets(&self) -> impl Iterator<Item = (&Bullet, Tally)> {
        self.bullets
            .values()
            .map(|bullet| (bullet.as_ref(), self.tally(&bullet.id)))
    }

    /// The tools that have counts and fit the size limit, by name.
    pub fn tools(&self) -> impl Iterator<Item = (&str, Tally)> {
        let shown = self.shown();
        self.counted_tools()
            .filter(|(name, _)| shown.tools.contains(*name))
    }

    pub(super) fn counted_tools(&self) -> impl Iterator<Item = (&str, Tally)> {
        self.tallies
            .iter()
            .filter_map(|(target, tally)| target.strip_prefix("tool:").map(|name| (name, *tally)))
    }

    /// The case with this id, retired or not.
    #[must_use]
    pub fn case(&self, id: &str) -> Option<&Case> {
        self.cases.get(id).map(Arc::as_ref)
    }

    /// The bullet with this id, retired or not.
    #[must_use]
    pub fn bullet(&self, id: &str) -> Option<&Bullet> {
        self.bullets.get(id).map(Arc::as_ref)
    }

    /// The counts of a case id, bullet id or `tool:NAME`; zeroes where there are none.
    #[must_use]
    pub fn tally(&self, target: &str) -> Tally {
        self.tallies.get(target).copied().unwrap_or_default()
    }

    /// Whether this case or bullet is part of the genesis, or one of `authors` brought it.
    #[must_use]
    pub fn is_founded_or_by(&self, id: &str, authors: &BTreeSet<Did>) -> bool {
        let bearers = self.bearers.get(id).into_iter().flatten();
        let mut artifacts = bearers.filter_map(|cid| self.applied.get(cid));
        self.founded.contains(id) || artifacts.any(|one| authors.contains(&one.author))
    }

    /// The authors of the changes in force to the top-level setting `key`, or to a part of it.
    pub fn setting_authors(&self, key: &str) -> impl Iterator<Item = &Did> {
        self.writes
            .values()
            .filter(move |(cid, setting)| {
                setting.path.first().is_none_or(|first| first == key) && !self.is_reverted(cid)
            })
            .filter_map(|(cid, _)| Some(&self.applied.get(cid)?.author))
    }

    /// Whether every artifact that brought this case or bullet is reverted.
    #[must_use]
    pub fn is_withdrawn(&self, id: &str) -> bool {
        let bearers = self.bearers.get(id);
        bearers.is_some_and(|all| all.iter().all(|one| self.reverted.contains_key(one)))
            && !self.founded.contains(id)
    }

    /// If this case or bullet is withdrawn and barred, the artifact that bars it. The entry cannot be learned
    /// again while that revert is in force.
    #[must_use]
    pub fn barred_by(&self, id: &str) -> Option<Cid> {
        let mut bearers = self
            .bearers
            .get(id)
            .filter(|_| self.is_withdrawn(id))?
            .iter();
        bearers.find_map(|one| self.barred.get(one)).copied()
    }

    /// Whether a case or bullet is active or retired, rather than unknown or withdrawn.
    #[must_use]
    pub fn knows(&self, id: &str) -> bool {
        (self.cases.contains_key(id) || self.bullets.contains_key(id)) && !self.is_withdrawn(id)
    }

    /// Whether a bullet with the same meaning is active or retired.
    #[must_use]
    pub fn has_learned(&self, bullet: &Bullet) -> bool {
        let same = self.meanings.get(&meaning::of(bullet));
        same.is_some_and(|same| same.iter().any(|id| !self.is_withdrawn(id)))
    }

    /// The id of a [barred](Self::barred_by) bullet with the same meaning, and the artifact that bars it.
    /// `None` if a bullet with that meaning is active or retired.
    #[must_use]
    pub fn barred_bullet(&self, bullet: &Bullet) -> Option<(&str, Cid)> {
        if self.has_learned(bullet) {
            return None;
        }
        let mut same = self.meanings.get(&meaning::of(bullet))?.iter();
        same.find_map(|id| Some((id.as_str(), self.barred_by(id)?)))
    }

    /// The authors who submitted counts for a case id, bullet id or `tool:NAME`.
    pub fn speakers(&self, target: &str) -> impl Iterator<Item = &Did> {
        self.voices.get(target).into_iter().flat_map(BTreeMap::keys)
    }

    /// Whether adding `count` would leave the vote of `author` unchanged.
    #[must_use]
    pub fn has_said(&self, author: &Did, count: &Count) -> bool {
        let said = self
            .voices
            .get(&count.target)
            .and_then(|voices| voices.get(author));
        said.is_some_and(|said| {
            let more = Tally {
                helpful: count.helpful.into(),
                harmful: count.harmful.into(),
            };
            said.voice() == said.plus(more).voice()
        })
    }

    /// The artifacts that the views leave out.
    #[must_use]
    pub fn ignored(&self) -> &BTreeSet<Cid> {
        &self.ignored
    }

    /// Whether the artifact with this CID is reverted and its lessons may not be learned again.
    #[must_use]
    pub fn is_barred(&self, artifact: &Cid) -> bool {
        self.barred.contains_key(artifact)
    }

    /// The reverts in force that forbid relearning, each with the artifacts it reverts.
    pub fn bars(&self) -> impl Iterator<Item = (&Cid, &[Cid])> {
        let all = self.applied.iter();
        all.filter(|(cid, one)| !one.may_return && !self.reverted.contains_key(cid))
            .map(|(cid, one)| (cid, one.revert.as_slice()))
            .filter(|(_, revert)| !revert.is_empty())
    }

    /// Whether the artifact with this CID is merged and was reverted since.
    #[must_use]
    pub fn is_reverted(&self, artifact: &Cid) -> bool {
        self.reverted.contains_key(artifact)
    }

    /// The artifact that reverts this one, the newest if there are several.
    #[must_use]
    pub fn reverted_by(&self, artifact: &Cid) -> Option<Cid> {
        self.reverted.get(artifact).copied()
    }

    /// Whether the artifact with this CID is merged.
    #[must_use]
    pub fn applied(&self, artifact: &Cid) -> bool {
        self.applied.contains_key(artifact)
    }

    /// How many artifacts are merged.
    #[must_use]
    pub fn artifacts(&self) -> usize {
        self.applied.len()
    }
}
