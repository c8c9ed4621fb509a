//! What two nodes tell each other about copies: one [`Report`] as the request, and one as the answer. JSON.

use pagi_messages::{Did, Domain, Signed, Verified};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{canonical, is_name};

/// Maximum number of copies per policy.
pub(crate) const MAX_COPIES: u8 = 10;
/// The range of a policy's patience, in seconds. The minimum limits the polling rate that a stranger can cause.
pub(crate) const PATIENCE_S: std::ops::RangeInclusive<u32> = 5..=86_400;
/// Maximum entries per report. With up to `MAX_NAMED` nodes named in each, a report fits into one request.
pub(crate) const MAX_ENTRIES: usize = 768;
pub(crate) const MAX_NAMED: usize = 12;
/// The largest DAG, bytes; it also keeps sums of sizes from overflowing.
pub(crate) const MAX_BYTES: u64 = 1 << 40;

/// An instruction to keep content on a number of nodes, signed by its owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The swarm it is for; the content is offered to no other.
    pub swarm: String,
    /// The policy's name, unique per owner.
    pub name: String,
    /// A higher version replaces a lower one.
    pub version: u64,
    /// The root, CID version 1.
    pub cid: String,
    /// Bytes on disk of a copy. A keeper fetches no more.
    pub bytes: u64,
    /// Copies wanted, the owner's included; 0 withdraws the policy.
    pub copies: u8,
    /// Seconds that a node may be silent before its copy is replaced.
    pub patience_s: u32,
}

impl Domain for Policy {
    const DOMAIN: &'static str = pagi_messages::wire::domain::KEEP_POLICY;
}

impl Policy {
    fn is_valid(&self) -> bool {
        is_name(&self.name)
            && self.copies <= MAX_COPIES
            && self.bytes <= MAX_BYTES
            && PATIENCE_S.contains(&self.patience_s)
            && canonical(&self.cid).is_ok_and(|cid| cid == self.cid)
    }
}

/// What a node has of a policy's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    Absent,
    Fetching,
    Holds,
    /// The node still serves the content, but does not count as a copy.
    Leaving,
}

/// What the sender knows of one policy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry<P> {
    pub(crate) policy: P,
    pub(crate) stage: Stage,
    /// Other nodes that told the sender that they have a copy, and still answer.
    pub(crate) holders: Vec<Did>,
    /// Other nodes that told the sender that they are fetching a copy, and still answer.
    pub(crate) fetching: Vec<Did>,
    /// Whether the receiver is asked to keep a copy.
    pub(crate) invite: bool,
}

/// A node's state. Without entries it is only a ping that checks the peer for changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report<P = Verified<Policy>> {
    /// Whether the sender keeps files of others.
    pub(crate) offers: bool,
    /// A counter that changes whenever one of the sender's entries does.
    pub(crate) changes: u64,
    pub(crate) entries: Vec<Entry<P>>,
}

impl<P> Report<P> {
    fn convert<Q>(self, policy: fn(P) -> Option<Q>) -> Report<Q> {
        let entries = self.entries.into_iter().take(MAX_ENTRIES);
        let entries = entries.filter_map(|mut entry| {
            entry.holders.truncate(MAX_NAMED);
            entry.fetching.truncate(MAX_NAMED - entry.holders.len());
            Some(Entry {
                policy: policy(entry.policy)?,
                stage: entry.stage,
                holders: entry.holders,
                fetching: entry.fetching,
                invite: entry.invite,
            })
        });
        Report {
            offers: self.offers,
            changes: self.changes,
            entries: entries.collect(),
        }
    }
}

impl Report {
    /// Encodes the report for the wire.
    #[must_use]
    pub fn encode(self) -> Vec<u8> {
        let signed = self.convert(|policy| Some(policy.into_signed()));
        serde_json::json!(signed).to_string().into_bytes()
    }

    /// Decodes a report; `None` if it is malformed. Entries whose policy is forged or out of bounds are left out.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(bytes).ok()?;
        let signed: Report<Signed<Policy>> = serde_json::from_value(value).ok()?;
        Some(signed.convert(|policy| policy.verify().ok().filter(|it| it.body().is_valid())))
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::{SigningIdentity, cid_of};

    use super::*;

    fn report(change: fn(&mut Policy)) -> Report {
        let owner = SigningIdentity::from_seed(&[1; 32]);
        let mut policy = Policy {
            swarm: "x".repeat(100),
            name: "n".repeat(128),
            version: u64::MAX,
            cid: cid_of(b"x").to_string(),
            bytes: MAX_BYTES,
            copies: MAX_COPIES,
            patience_s: 60,
        };
        change(&mut policy);
        let entry = Entry {
            policy: Verified::sign(&owner, policy).unwrap(),
            stage: Stage::Fetching,
            holders: vec![owner.did().clone(); MAX_NAMED],
            fetching: Vec::new(),
            invite: false,
        };
        Report {
            offers: true,
            changes: 1,
            entries: vec![entry],
        }
    }

    #[test]
    fn only_sound_policies_are_read() {
        let sound = report(|_| {});
        assert_eq!(Report::decode(&sound.clone().encode()), Some(sound.clone()));
        let text = String::from_utf8(sound.encode()).unwrap();
        let forged = text.replace("\"copies\":10", "\"copies\":0");
        assert_eq!(Report::decode(forged.as_bytes()).unwrap().entries, []);
        let bent: [fn(&mut Policy); 5] = [
            |policy| policy.copies += 1,
            |policy| policy.bytes += 1,
            |policy| policy.patience_s = 0,
            |policy| policy.name = "a/b".into(),
            |policy| policy.cid.clear(),
        ];
        for change in bent {
            let read = Report::decode(&report(change).encode());
            assert_eq!(read.unwrap().entries, []);
        }
        assert_eq!(Report::decode(b"[]"), None);
    }

    #[test]
    fn the_longest_report_fits_into_a_request() {
        let mut longest = report(|_| {});
        longest.entries = vec![longest.entries[0].clone(); 2 * MAX_ENTRIES];
        assert!(longest.encode().len() < 1024 * 1024 - 64);
    }
}
