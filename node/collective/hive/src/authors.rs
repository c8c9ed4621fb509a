//! Tracks which node each artifact author (a twin) belongs to. Sans-IO.
//!
//! Keys cost nothing, so "one author, one vote" is weak by itself: a member could sign with a new key each
//! time. Votes are therefore counted per *node*, since membership is per node. An artifact is merged only if
//! a node announced its author. It may count a case, bullet or tool only if no other twin of that node did.
//!
//! Nodes claim their twins without proof. A false claim hurts only the claiming node: it shares its vote with
//! one more twin, and a twin can vote as long as one of its nodes has a vote left.
//!
//! Counted twins are stored permanently. Otherwise a node could announce another twin and vote again. So a twin
//! that there is no room to store may not vote, and no single node can use up that room.

use std::collections::{BTreeMap, BTreeSet};

use pagi_messages::{Did, Gate, Verified};
use pagi_playbook::{Artifact, State};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::gates::Refused;

/// Maximum number of remembered twins that were never counted.
const MAX_HEARD: usize = 20_000;
/// Maximum number of remembered twins that were counted.
const MAX_COUNTED: usize = 32_768;
/// Maximum number of counted twins of one node.
const MAX_COUNTED_OF_ONE: usize = 256;
/// Maximum number of nodes remembered per twin.
const MAX_NODES: usize = 4;

/// Which nodes announced which twin. Each node is also listed as its own twin.
#[derive(Clone, Debug)]
pub struct Authors {
    twins: BTreeMap<Did, Twin>,
    counted: usize,
    /// Capacity for twins that were never counted.
    room: usize,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Twin {
    nodes: BTreeSet<Did>,
    heard_ms: u64,
    #[serde(skip)]
    counted: bool,
}

impl Authors {
    /// Restores the state from the output of [`kept`](Self::kept).
    #[must_use]
    pub fn restore(kept: Value) -> Self {
        let mut twins: BTreeMap<Did, Twin> = serde_json::from_value(kept).unwrap_or_default();
        twins.values_mut().for_each(|twin| twin.counted = true);
        Self {
            counted: twins.len(),
            twins,
            room: MAX_HEARD,
        }
    }

    /// The twins that were counted, to be stored.
    #[must_use]
    pub fn kept(&self) -> Value {
        let counted = self.twins.iter().filter(|(_, twin)| twin.counted);
        serde_json::to_value(counted.collect::<BTreeMap<_, _>>()).unwrap_or_default()
    }

    /// `node` announced a twin.
    pub fn heard(&mut self, twin: &Did, node: &Did, now_ms: u64) {
        if !self.twins.contains_key(twin) && self.twins.len() - self.counted >= self.room {
            let fleeting = self.twins.iter().filter(|(_, known)| !known.counted);
            let oldest = fleeting.min_by_key(|(_, known)| known.heard_ms);
            if let Some(oldest) = oldest.map(|(did, _)| did.clone()) {
                self.twins.remove(&oldest);
            }
        }
        let known = self.twins.entry(twin.clone()).or_default();
        known.heard_ms = known.heard_ms.max(now_ms);
        if known.nodes.len() < MAX_NODES {
            known.nodes.insert(node.clone());
        }
    }

    /// Records that counts by `author` were merged. Returns whether the state changed and must be stored.
    pub fn counts(&mut self, author: &Did) -> bool {
        let room = self.counted < MAX_COUNTED;
        let twin = self.twins.get_mut(author).filter(|twin| !twin.counted);
        let Some(twin) = twin.filter(|_| room) else {
            return false;
        };
        twin.counted = true;
        self.counted += 1;
        true
    }

    /// Whether a node announced this twin.
    #[must_use]
    pub fn knows(&self, author: &Did) -> bool {
        self.twins.contains_key(author)
    }

    /// The nodes that announced a twin.
    pub fn homes(&self, author: &Did) -> impl Iterator<Item = &Did> {
        self.twins
            .get(author)
            .into_iter()
            .flat_map(|twin| &twin.nodes)
    }

    /// Whether `node` announced this twin.
    #[must_use]
    pub fn is_of(&self, author: &Did, node: &Did) -> bool {
        let twin = self.twins.get(author);
        twin.is_some_and(|twin| twin.nodes.contains(node))
    }

    /// Whether one of the nodes that announced `author` has fewer than `most` queued artifacts. `waiting`
    /// yields the author of each queued artifact.
    pub fn has_place<'a>(
        &self,
        author: &Did,
        waiting: impl Iterator<Item = &'a Did> + Clone,
        most: usize,
    ) -> bool {
        self.homes(author).any(|node| {
            let theirs = waiting.clone().filter(|one| self.is_of(one, node));
            theirs.take(most).count() < most
        })
    }

    fn has_room_to_count(&self, twin: &Twin) -> bool {
        let has_room = |node: &Did| {
            let counted = self.twins.values().filter(|other| other.counted);
            counted.filter(|other| other.nodes.contains(node)).count() < MAX_COUNTED_OF_ONE
        };
        self.counted < MAX_COUNTED && twin.nodes.iter().any(has_room)
    }

    /// Checks that the artifact's author, a [known](Self::knows) twin, may vote on everything it counts.
    ///
    /// # Errors
    /// [`Refused`] where another twin of its node was counted already, or too many twins were.
    pub fn judge(&self, state: &State, artifact: &Verified<Artifact>) -> Result<(), Refused> {
        let author = artifact.author();
        let Some(twin) = self.twins.get(author) else {
            return Ok(());
        };
        let counts = &artifact.body().delta.counts;
        if !counts.is_empty() && !twin.counted && !self.has_room_to_count(twin) {
            let reason = "too many twins, of its node or in all, were counted already";
            return Err(Refused {
                relative: true,
                ..Refused::new(Gate::Author, reason)
            });
        }
        for count in counts {
            let target = &count.target;
            let spoken = |node: &Did| {
                let mut others = state.speakers(target).filter(|other| *other != author);
                others.any(|other| self.is_of(other, node))
            };
            if twin.nodes.iter().all(spoken) {
                let reason = format!("another twin of its node has counted `{target}` already");
                return Err(Refused {
                    relative: true,
                    ..Refused::new(Gate::Author, reason)
                });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;
    use pagi_playbook::{Count, Delta, Evidence, Genesis, Merged};

    use super::*;

    fn key(n: u8) -> SigningIdentity {
        SigningIdentity::from_seed(&[n; 32])
    }

    fn did(n: u8) -> Did {
        key(n).did().clone()
    }

    fn harm(by: u8) -> Verified<Artifact> {
        let count = Count {
            target: "tool:calculator".into(),
            helpful: 0,
            harmful: 1,
        };
        let body = Artifact {
            twin_id: "t".into(),
            base: Default::default(),
            critique: "it failed".into(),
            delta: Delta {
                counts: vec![count],
                ..Delta::default()
            },
            evidence: Evidence::default(),
            timestamp: 1,
            nonce: String::new(),
        };
        Verified::sign(&key(by), body).unwrap()
    }

    fn with(state: &State, artifact: &Verified<Artifact>) -> State {
        state.preview(vec![Merged {
            artifact: Default::default(),
            author: artifact.author().clone(),
            delta: artifact.body().delta.clone(),
        }])
    }

    fn start() -> State {
        State::new(&Genesis::from_toml("lab", "version = \"1\"\n").unwrap()).unwrap()
    }

    #[test]
    fn a_node_has_as_many_places_whatever_it_calls_its_twins() {
        let mut authors = Authors::restore(Value::Null);
        for (twin, node) in [(11, 1), (12, 1), (21, 2), (30, 1), (30, 2)] {
            authors.heard(&did(twin), &did(node), 0);
        }
        let waiting = [did(11), did(12), did(21)];
        let has_place = |twin| authors.has_place(&did(twin), waiting.iter(), 2);
        assert!(!has_place(11) && !has_place(12) && has_place(21));
        assert!(has_place(30), "it is at home with the second one too");
        assert!(!has_place(99), "nobody's twin");
    }

    #[test]
    fn a_node_has_one_voice_whatever_it_calls_its_twins() {
        let mut authors = Authors::restore(Value::Null);
        let first = start();
        assert!(!authors.knows(&did(11)), "nobody's twin");
        for twin in [11, 12] {
            authors.heard(&did(twin), &did(1), 0);
        }
        authors.heard(&did(21), &did(2), 0);
        assert_eq!(authors.judge(&first, &harm(11)), Ok(()));
        let then = with(&first, &harm(11));
        assert_eq!(authors.judge(&then, &harm(11)), Ok(()), "it is one voice");
        let why = authors.judge(&then, &harm(12)).unwrap_err();
        assert!(
            why.relative && why.to_string().contains("another twin"),
            "{why}"
        );
        assert_eq!(authors.judge(&then, &harm(21)), Ok(()));
        // A claim to a twin of another takes no voice away, and gives none.
        authors.heard(&did(21), &did(1), 0);
        assert_eq!(authors.judge(&then, &harm(21)), Ok(()));
        authors.heard(&did(13), &did(1), 0);
        assert!(authors.judge(&then, &harm(13)).is_err());
    }

    #[test]
    fn a_node_with_thousands_of_twins_loses_its_own_new_votes_and_gives_nobody_a_second() {
        let mut authors = Authors::restore(Value::Null);
        for n in 0..4200_u16 {
            let mut seed = [200; 32];
            seed[..2].copy_from_slice(&n.to_be_bytes());
            let twin = SigningIdentity::from_seed(&seed).did().clone();
            authors.heard(&twin, &did(9), 0);
            assert!(authors.counts(&twin), "{n}");
        }
        authors.heard(&did(91), &did(9), 0);
        assert!(authors.judge(&start(), &harm(91)).is_err());
        authors.heard(&did(11), &did(1), 0);
        assert_eq!(authors.judge(&start(), &harm(11)), Ok(()));
        assert!(authors.counts(&did(11)));
    }

    #[test]
    fn who_was_counted_is_remembered_over_restarts_and_floods() {
        let mut authors = Authors::restore(Value::Null);
        authors.heard(&did(11), &did(1), 0);
        assert!(authors.counts(&did(11)) && !authors.counts(&did(11)));
        let mut authors = Authors::restore(authors.kept());
        authors.room = 5;
        for n in 100..120 {
            authors.heard(&did(n), &did(9), n.into());
        }
        assert_eq!(authors.twins.len(), 1 + authors.room);
        assert!(authors.knows(&did(119)) && !authors.knows(&did(100)));
        authors.heard(&did(12), &did(1), 0);
        let then = with(&start(), &harm(11));
        assert!(authors.judge(&then, &harm(12)).is_err());
    }
}
