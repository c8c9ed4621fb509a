//! The visible part of a state: each lesson once, within the size limit.
//!
//! Hiding loses nothing: the revisions stay unchanged, and a hidden entry comes back when its counts or the
//! other entries change enough. The result depends only on the set of revisions, so nodes with the same
//! revisions show the same, except for artifacts that a node ignores.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use pagi_messages::Did;
use serde::Serialize;
use serde_json::{Value, json};

use super::{State, Tally, sum};
use crate::delta::Bullet;

/// Path of the genesis setting for the playbook's size limit.
pub const MAX_BYTES: [&str; 3] = ["ace", "curation", "max_playbook_bytes"];
/// The size limit in bytes if the genesis sets none. An export of this size is still small enough to be the
/// genesis of another swarm.
pub const DEFAULT_MAX_BYTES: usize = 512 * 1024;
/// Tools get at most `1 / TOOLS_PART` of the space for learned entries, because anyone can submit counts for
/// tools that do not exist.
const TOOLS_PART: usize = 16;
/// Bytes of JSON overhead around the learned entries.
const FRAME: usize = 64;

/// What the views of a state show.
#[derive(Debug, Default)]
pub(super) struct Shown {
    pub(super) cases: BTreeSet<String>,
    /// The best wording of each lesson, with the counts of all its wordings.
    pub(super) bullets: BTreeMap<String, Tally>,
    pub(super) tools: BTreeSet<String>,
}

/// [`Shown`], computed lazily. It is derived from the rest of the state, so equality ignores it.
#[derive(Clone, Debug, Default)]
pub(super) struct Cached(OnceLock<Arc<Shown>>);

impl PartialEq for Cached {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Tool,
    Case,
    Bullet,
}

struct Entry<'a> {
    /// Entries with the lowest weight are hidden first.
    weight: (i64, u64),
    kind: Kind,
    id: &'a str,
    tally: Tally,
    bytes: usize,
}

/// A learned entry with its counts, as it appears in the document.
pub(super) fn with_counts(entry: &impl Serialize, tally: Tally) -> Value {
    let mut entry = serde_json::to_value(entry).unwrap_or_default();
    entry["helpful"] = tally.helpful.into();
    entry["harmful"] = tally.harmful.into();
    entry
}

impl State {
    pub(super) fn shown(&self) -> &Shown {
        self.cached.0.get_or_init(|| Arc::new(self.show()))
    }

    /// How many bytes of JSON the settings have grown by since the genesis.
    #[must_use]
    pub fn learned_settings_bytes(&self) -> usize {
        let bytes = |settings: &Value| settings.to_string().len();
        bytes(&self.settings).saturating_sub(bytes(&self.base))
    }

    /// The document's size limit in bytes of JSON, not counting growth of the settings. Only the genesis can
    /// set it.
    fn max_bytes(&self) -> usize {
        self.founding_setting(&MAX_BYTES)
            .and_then(Value::as_u64)
            .and_then(|bytes| usize::try_from(bytes).ok())
            .unwrap_or(DEFAULT_MAX_BYTES)
    }

    fn show(&self) -> Shown {
        let entry = |kind, id, tally: Tally, value: Value| Entry {
            weight: match kind {
                // That a tool harms is worth knowing too.
                Kind::Tool => (i64::MAX, tally.helpful.saturating_add(tally.harmful)),
                Kind::Case | Kind::Bullet => (tally.score(), tally.helpful),
            },
            kind,
            id,
            tally,
            bytes: value.to_string().len() + 1,
        };
        let mut entries: Vec<Entry<'_>> = self
            .counted_tools()
            .map(|(name, tally)| {
                let value = with_counts(&json!({ "name": name }), tally);
                entry(Kind::Tool, name, tally, value)
            })
            .collect();
        for (case, tally) in self.all_cases() {
            if !tally.is_retired() && !self.is_hidden(&case.id) {
                entries.push(entry(Kind::Case, &case.id, tally, with_counts(case, tally)));
            }
        }
        for same in self.meanings.values() {
            let best = self.best(same).filter(|(_, tally)| !tally.is_retired());
            let Some((best, tally)) = best else { continue };
            entries.push(entry(
                Kind::Bullet,
                &best.id,
                tally,
                with_counts(best, tally),
            ));
        }
        self.fit(entries)
    }

    /// Shows the best entries that there is room for.
    fn fit(&self, mut entries: Vec<Entry<'_>>) -> Shown {
        // Settings added after the genesis take no space from lessons; they have their own limit.
        let taken = self.base.to_string().len() + FRAME;
        let mut room = self.max_bytes().saturating_sub(taken);
        if entries.iter().map(|entry| entry.bytes).sum::<usize>() > room {
            entries.sort_by_key(|entry| (Reverse(entry.weight), entry.kind, entry.id));
            let mut for_tools = room / TOOLS_PART;
            let take = |room: &mut usize, bytes| {
                let left = room.checked_sub(bytes);
                *room = left.unwrap_or(*room);
                left.is_some()
            };
            entries.retain(|entry| {
                let may = entry.kind != Kind::Tool || take(&mut for_tools, entry.bytes);
                may && take(&mut room, entry.bytes)
            });
        }
        let mut shown = Shown::default();
        for Entry {
            kind, id, tally, ..
        } in entries
        {
            match kind {
                Kind::Tool => _ = shown.tools.insert(id.to_owned()),
                Kind::Case => _ = shown.cases.insert(id.to_owned()),
                Kind::Bullet => _ = shown.bullets.insert(id.to_owned(), tally),
            }
        }
        shown
    }

    /// The best-rated of several bullets with the same meaning, with their combined counts. Each author has one
    /// vote for the whole group.
    fn best(&self, same: &BTreeSet<String>) -> Option<(&Bullet, Tally)> {
        let here: Vec<&Bullet> = same
            .iter()
            .filter(|id| !self.is_hidden(id))
            .filter_map(|id| self.bullet(id))
            .collect();
        let record = |bullet: &&&Bullet| {
            let tally = self.tally(&bullet.id);
            (tally.score(), tally.helpful, Reverse(bullet.id.clone()))
        };
        let best = here.iter().max_by_key(record).copied()?;
        if here.len() == 1 {
            return Some((best, self.tally(&best.id)));
        }
        let (mut founding, mut voices) = (Tally::default(), BTreeMap::<Did, Tally>::new());
        for bullet in here {
            founding = founding.plus(self.founding.get(&bullet.id).copied().unwrap_or_default());
            for (author, said) in self.voices.get(&bullet.id).into_iter().flatten() {
                let all = voices.entry(author.clone()).or_default();
                *all = all.plus(*said);
            }
        }
        Some((best, sum(founding, &voices)))
    }
}
