//! The fold of a genesis and a set of revisions.
//!
//! A state depends on which revisions it has seen, never on their order or number of arrivals:
//!
//! - cases and bullets only grow, by id; should two ever share an id, the smaller content wins;
//! - an artifact counts once, by its CID, however many revisions merged it; if they disagree about it, the
//!   claim with the lowest stamp wins;
//! - an author has one vote per entry, however many artifacts it signs: helpful if it found the entry helpful
//!   more often than harmful, harmful in the opposite case, both on a tie;
//! - a reverted artifact's counts and settings do not apply, and entries that only it added leave the views; a
//!   revert is itself an artifact, so it can be reverted too, and the newest revert wins;
//! - settings are written in the order of their stamps, so the last writer by (term, lamport, revision CID)
//!   wins; the genesis has (0, 0).
//!
//! An artifact that this node *ignores* is merged like any other and counts as known, but the views leave out
//! its texts and settings. So a node can accept a history with content that its own gates would refuse, and
//! validate and merge as other nodes do, without showing that content to any twin.
//!
//! Entries that harmed clearly more often than they helped are *retired*: they leave the views but stay in the
//! history, and come back if the counts improve. Bullets with the same meaning are shown as one. The playbook
//! is kept within its size limit by hiding what helped least.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

use cid::Cid;
use pagi_messages::Did;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shown::Cached;

use crate::{
    delta::{Bullet, Case, Count, Setting},
    document::{self, DocumentError},
    revision::{Genesis, Merged, Revision},
};

mod meaning;
mod queries;
mod shown;

pub use shown::{DEFAULT_MAX_BYTES, MAX_BYTES};

/// How many more harmful than helpful counts retire a case or bullet.
pub const RETIRE_MARGIN: u64 = 3;

/// How often something helped and harmed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// How many authors found it helpful.
    pub helpful: u64,
    /// How many authors found it harmful.
    pub harmful: u64,
}

impl Tally {
    /// Whether the harmful count exceeds the helpful count by at least [`RETIRE_MARGIN`].
    #[must_use]
    pub fn is_retired(&self) -> bool {
        self.harmful >= self.helpful.saturating_add(RETIRE_MARGIN)
    }

    /// Reduces an author's counts to one vote, however large they are.
    fn voice(self) -> Self {
        Self {
            helpful: u64::from(self.helpful > 0 && self.helpful >= self.harmful),
            harmful: u64::from(self.harmful > 0 && self.harmful >= self.helpful),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            helpful: self.helpful.saturating_add(other.helpful),
            harmful: self.harmful.saturating_add(other.harmful),
        }
    }

    fn is_zero(self) -> bool {
        self == Self::default()
    }

    /// Helpful minus harmful.
    #[must_use]
    pub fn score(&self) -> i64 {
        let signed = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        signed(self.helpful).saturating_sub(signed(self.harmful))
    }
}

/// The order of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Stamp {
    term: u64,
    lamport: u64,
    revision: Cid,
    /// Which of the revision's artifacts.
    merged: usize,
    /// Which of the artifact's settings.
    setting: usize,
}

/// The winning claim about one artifact: the one with the lowest stamp.
#[derive(Clone, Debug, PartialEq)]
struct Counted {
    stamp: Stamp,
    author: Did,
    counts: Vec<Count>,
    revert: Vec<Cid>,
    may_return: bool,
}

/// The playbook that results from a set of revisions.
#[derive(Clone, Debug, PartialEq)]
pub struct State {
    /// The genesis settings, without what is `learned`.
    base: Value,
    /// The settings now, without what is `learned`.
    settings: Value,
    writes: BTreeMap<Stamp, (Cid, Setting)>,
    cases: BTreeMap<String, Arc<Case>>,
    bullets: BTreeMap<String, Arc<Bullet>>,
    /// Bullet ids by meaning.
    meanings: BTreeMap<String, BTreeSet<String>>,
    /// Which artifacts brought a case or bullet.
    bearers: BTreeMap<String, BTreeSet<Cid>>,
    /// The cases and bullets of the genesis.
    founded: BTreeSet<String>,
    /// The genesis' counts.
    founding: BTreeMap<String, Tally>,
    /// What each author counted, by target and author.
    voices: BTreeMap<String, BTreeMap<Did, Tally>>,
    tallies: BTreeMap<String, Tally>,
    applied: BTreeMap<Cid, Arc<Counted>>,
    /// Maps each reverted artifact to the newest artifact that reverts it.
    reverted: BTreeMap<Cid, Cid>,
    /// Maps each artifact that is reverted and may not be relearned to the newest artifact that bars it.
    barred: BTreeMap<Cid, Cid>,
    /// Artifacts that the views leave out.
    ignored: BTreeSet<Cid>,
    cached: Cached,
}

impl State {
    /// The state of a genesis alone.
    ///
    /// # Errors
    /// [`DocumentError`] where the genesis document is not a playbook.
    pub fn new(genesis: &Genesis) -> Result<Self, DocumentError> {
        document::check(&genesis.document)?;
        let learned = document::learned(&genesis.document)?;
        let mut base = genesis.document.clone();
        if let Value::Object(map) = &mut base {
            map.remove("learned");
        }
        base.sort_all_objects();
        let mut state = Self {
            settings: base.clone(),
            base,
            writes: BTreeMap::new(),
            cases: BTreeMap::new(),
            bullets: BTreeMap::new(),
            meanings: BTreeMap::new(),
            bearers: BTreeMap::new(),
            founded: BTreeSet::new(),
            founding: BTreeMap::new(),
            voices: BTreeMap::new(),
            tallies: BTreeMap::new(),
            applied: BTreeMap::new(),
            reverted: BTreeMap::new(),
            barred: BTreeMap::new(),
            ignored: BTreeSet::new(),
            cached: Cached::default(),
        };
        for (case, tally) in &learned.cases {
            state.learn_case(case);
            state.founded.insert(case.id.clone());
            state.founding.insert(case.id.clone(), *tally);
        }
        for (bullet, tally) in &learned.bullets {
            state.learn_bullet(bullet);
            state.founded.insert(bullet.id.clone());
            state.founding.insert(bullet.id.clone(), *tally);
        }
        state.founding.extend(learned.tools);
        state.founding.retain(|_, tally| !tally.is_zero());
        state.tallies = state.founding.clone();
        Ok(state)
    }

    /// This state with `merged` applied last. The next artifact is validated against it while a revision is
    /// being assembled.
    #[must_use]
    pub fn preview(&self, merged: Vec<Merged>) -> Self {
        let mut preview = self.clone();
        let revision = Revision {
            parents: Vec::new(),
            lamport: u64::MAX,
            term: u64::MAX,
            certificate: None,
            merged,
            evaluation: None,
            timestamp: 0,
        };
        preview.absorb(Cid::default(), &revision);
        preview
    }

    /// Applies a revision that was not applied before.
    pub(crate) fn absorb(&mut self, cid: Cid, revision: &Revision) {
        self.cached = Cached::default();
        let mut rebuild = false;
        for (index, merged) in revision.merged.iter().enumerate() {
            let stamp = Stamp {
                term: revision.term,
                lamport: revision.lamport,
                revision: cid,
                merged: index,
                setting: 0,
            };
            let (delta, ignored) = (&merged.delta, self.ignored.contains(&merged.artifact));
            for case in &delta.cases {
                self.learn_case(case);
                self.brought(&case.id, merged.artifact);
            }
            for bullet in &delta.bullets {
                self.learn_bullet(bullet);
                self.brought(&bullet.id, merged.artifact);
            }
            rebuild |= self.count(
                merged.artifact,
                Counted {
                    stamp,
                    author: merged.author.clone(),
                    counts: delta.counts.clone(),
                    revert: delta.revert.clone(),
                    may_return: delta.may_return,
                },
            );
            for (number, setting) in delta.set.iter().enumerate() {
                let stamp = Stamp {
                    setting: number,
                    ..stamp
                };
                let newest = self
                    .writes
                    .last_key_value()
                    .is_none_or(|(last, _)| *last < stamp);
                if newest && !rebuild && !ignored {
                    document::apply(&mut self.settings, setting);
                } else if !ignored {
                    rebuild = true;
                }
                self.writes
                    .insert(stamp, (merged.artifact, setting.clone()));
            }
        }
        if rebuild {
            self.refold();
        }
    }

    /// Recomputes everything that depends on which claims win and which artifacts are reverted.
    fn refold(&mut self) {
        self.take_back();
        self.voices.clear();
        for (artifact, counted) in &self.applied {
            if !self.reverted.contains_key(artifact) {
                hear(&mut self.voices, &counted.author, &counted.counts);
            }
        }
        self.tallies = self.founding.clone();
        for (target, voices) in &self.voices {
            let founding = self.founding.get(target).copied().unwrap_or_default();
            self.tallies.insert(target.clone(), sum(founding, voices));
        }
        self.write_settings();
    }

    fn write_settings(&mut self) {
        self.settings = self.base.clone();
        for (artifact, setting) in self.writes.values() {
            if !self.reverted.contains_key(artifact) && !self.ignored.contains(artifact) {
                document::apply(&mut self.settings, setting);
            }
        }
    }

    /// Finds which artifacts are reverted, and by which. Reverts are processed newest first; one that has
    /// itself been reverted by then has no effect.
    fn take_back(&mut self) {
        let all = self.applied.iter();
        let mut reverts: Vec<_> = all.filter(|(_, one)| !one.revert.is_empty()).collect();
        reverts.sort_by_key(|(_, one)| Reverse(one.stamp));
        let (mut reverted, mut barred) = (BTreeMap::new(), BTreeMap::new());
        for (artifact, one) in reverts {
            if reverted.contains_key(artifact) {
                continue;
            }
            for gone in &one.revert {
                reverted.entry(*gone).or_insert(*artifact);
                if !one.may_return {
                    barred.entry(*gone).or_insert(*artifact);
                }
            }
        }
        (self.reverted, self.barred) = (reverted, barred);
    }

    fn brought(&mut self, id: &str, artifact: Cid) {
        self.bearers
            .entry(id.to_owned())
            .or_default()
            .insert(artifact);
    }

    fn learn_case(&mut self, case: &Case) {
        match self.cases.entry(case.id.clone()) {
            Entry::Vacant(place) => {
                place.insert(Arc::new(case.clone()));
            }
            Entry::Occupied(mut place) if case.canonical() < place.get().canonical() => {
                place.insert(Arc::new(case.clone()));
            }
            Entry::Occupied(_) => {}
        }
    }

    fn learn_bullet(&mut self, bullet: &Bullet) {
        let known = self.bullets.get(&bullet.id);
        if known.is_some_and(|known| known.canonical() <= bullet.canonical()) {
            return;
        }
        if let Some(known) = known {
            let meaning = meaning::of(known);
            if let Some(same) = self.meanings.get_mut(&meaning) {
                same.remove(&bullet.id);
                if same.is_empty() {
                    self.meanings.remove(&meaning);
                }
            }
        }
        let same = self.meanings.entry(meaning::of(bullet)).or_default();
        same.insert(bullet.id.clone());
        self.bullets
            .insert(bullet.id.clone(), Arc::new(bullet.clone()));
    }

    /// Counts an artifact, or replaces its current claim with one that has a lower stamp. Returns whether
    /// everything must be recomputed.
    fn count(&mut self, artifact: Cid, counted: Counted) -> bool {
        let standing = self.applied.get(&artifact);
        if standing.is_some_and(|standing| standing.stamp <= counted.stamp) {
            // If the artifact is reverted, recompute so that its settings are not applied.
            return self.reverted.contains_key(&artifact);
        }
        let anew = standing.is_some()
            || !counted.revert.is_empty()
            || self.reverted.contains_key(&artifact);
        if !anew {
            hear(&mut self.voices, &counted.author, &counted.counts);
            for count in &counted.counts {
                let target = &count.target;
                let founding = self.founding.get(target).copied().unwrap_or_default();
                let voices = self.voices.get(target);
                let tally = voices.map_or(founding, |voices| sum(founding, voices));
                self.tallies.insert(target.clone(), tally);
            }
        }
        self.applied.insert(artifact, Arc::new(counted));
        anew
    }

    /// Leaves these artifacts, and no others, out of the views, whether they are merged already or not.
    pub(crate) fn ignore(&mut self, artifacts: BTreeSet<Cid>) {
        self.ignored = artifacts;
        self.cached = Cached::default();
        self.write_settings();
    }

    /// Whether every artifact that added this case or bullet is reverted or ignored.
    fn is_hidden(&self, id: &str) -> bool {
        let gone = |one: &Cid| self.reverted.contains_key(one) || self.ignored.contains(one);
        let bearers = self.bearers.get(id);
        bearers.is_some_and(|all| all.iter().all(gone)) && !self.founded.contains(id)
    }

    /// Applies one more artifact last, in place. Like [`preview`](Self::preview), but for artifacts that are
    /// validated one at a time.
    pub fn put_on_top(&mut self, merged: Merged) {
        let revision = Revision {
            parents: Vec::new(),
            // Order it after the artifacts applied so far, but before any that a preview adds.
            lamport: u64::try_from(self.applied.len()).unwrap_or(u64::MAX),
            term: u64::MAX,
            certificate: None,
            merged: vec![merged],
            evaluation: None,
            timestamp: 0,
        };
        self.absorb(Cid::default(), &revision);
    }
}

/// Adds one artifact's counts to what its author counted.
fn hear(voices: &mut BTreeMap<String, BTreeMap<Did, Tally>>, author: &Did, counts: &[Count]) {
    for count in counts {
        let more = Tally {
            helpful: count.helpful.into(),
            harmful: count.harmful.into(),
        };
        let voices = voices.entry(count.target.clone()).or_default();
        let said = voices.entry(author.clone()).or_default();
        *said = said.plus(more);
    }
}

fn sum(founding: Tally, voices: &BTreeMap<Did, Tally>) -> Tally {
    voices
        .values()
        .fold(founding, |sum, said| sum.plus(said.voice()))
}

#[cfg(test)]
mod tests;
