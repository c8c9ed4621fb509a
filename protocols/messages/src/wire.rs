//! Every message on the wire, and the limits on size and age.
//!
//! A message travels in one of three ways:
//!
//! - by gossip, on one of the five topics below;
//! - as a private [`Request`] from one node to another, over the encrypted link;
//! - as a block or a DHT record that others fetch.
//!
//! Signed bodies are listed in [`domain`]. libp2p's own protocols (identify, ping, Kademlia, Bitswap, relays) and
//! the confirmations that pace gossip belong to `pagi_swarm`.

use cid::Cid;

/// The swarm a node belongs to unless it is told otherwise.
pub const DEFAULT_SWARM: &str = "pagi";

/// Largest gossip message, in bytes.
pub const MAX_GOSSIP_BYTES: usize = 256 * 1024;
/// Largest artifact or playbook revision block, in bytes.
pub const MAX_BLOCK_BYTES: usize = 1024 * 1024;
/// How far a message's timestamp may lie ahead of the receiver's clock, in milliseconds.
pub const MAX_CLOCK_SKEW_MS: u64 = 120_000;
/// How old a coordination message may be when it arrives, in milliseconds.
pub const MAX_MESSAGE_AGE_MS: u64 = 600_000;

/// The topic of `swarm` for [`domain::COORDINATION`]. The default swarm has the bare name.
#[must_use]
pub fn coordination_topic(swarm: &str) -> String {
    scoped("pagi-swarm-coordination-v1", swarm)
}

/// The topic of `swarm` for [`domain::ELECTION`].
#[must_use]
pub fn election_topic(swarm: &str) -> String {
    scoped("pagi-swarm-election-v1", swarm)
}

/// The topic of `swarm` for [`domain::TASK`].
#[must_use]
pub fn work_topic(swarm: &str) -> String {
    scoped("pagi-swarm-work-v1", swarm)
}

/// The topic of `swarm` for [`crate::Announcement`]s: credentials, key changes, orders and releases.
#[must_use]
pub fn notice_topic(swarm: &str) -> String {
    format!("pagi-swarm-notices-v1/{swarm}")
}

/// The topic of `swarm` for [`domain::ADMITTANCE`] and [`domain::REVOCATION`].
#[must_use]
pub fn admission_topic(swarm: &str) -> String {
    format!("pagi-swarm-admission-v1/{swarm}")
}

fn scoped(topic: &str, swarm: &str) -> String {
    if swarm == DEFAULT_SWARM {
        topic.to_owned()
    } else {
        format!("{topic}/{swarm}")
    }
}

/// Whether `name` may be a swarm's name: 1 to 32 of `a-z 0-9 - _`, starting with a letter or digit.
#[must_use]
pub fn is_swarm_name(name: &str) -> bool {
    (1..=32).contains(&name.len())
        && name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_".contains(&b))
        && !name.starts_with(['-', '_'])
}

/// The name that each kind of signed body is signed under, so that no signature fits a body of another kind.
pub mod domain {
    /// [`crate::Coordination`]: presence, artifacts, heads and trials.
    pub const COORDINATION: &str = "coordination/1";
    /// `pagi_election::ElectionMessage`: candidacies, votes and heartbeats.
    pub const ELECTION: &str = "election/1";
    /// `pagi_task::TaskMessage`: offers, assignments and results.
    pub const TASK: &str = "task/1";
    /// `pagi_playbook::Artifact`: a change of the playbook, stored as a block.
    pub const ARTIFACT: &str = "artifact/1";
    /// `pagi_playbook::Revision`: merged artifacts, stored as a block.
    pub const REVISION: &str = "revision/1";
    /// [`crate::Order`]: stops or resumes a swarm or a twin.
    pub const ORDER: &str = "halt-order/1";
    /// [`crate::Release`]: a new build of the program.
    pub const RELEASE: &str = "release/1";
    /// [`crate::Rotation`]: a twin's new key.
    pub const KEY_ROTATION: &str = "key-rotation/1";
    /// `pagi_didcomm::Receipt`: what became of a private message.
    pub const RECEIPT: &str = "didcomm-receipt/1";
    /// `pagi_mailbox::Lease`: which nodes keep a twin's mail.
    pub const MAIL_LEASE: &str = "mail-lease/1";
    /// `pagi_swarm::Whereabouts`: the node and addresses behind a DID, stored in the DHT.
    pub const ADDRESS_RECORD: &str = "whereabouts/1";
    /// `pagi_pinning::Policy`: how many copies of its files a node wants.
    pub const KEEP_POLICY: &str = "keep-policy/1";
    /// `pagi_bootstrap::Invitation`: permission to join.
    pub const INVITATION: &str = "swarm-invitation/1";
    /// `pagi_bootstrap::Delegation`: permission to invite.
    pub const DELEGATION: &str = "swarm-delegation/1";
    /// `pagi_bootstrap::Claim`: proof of holding an invitation.
    pub const CLAIM: &str = "swarm-claim/1";
    /// `pagi_bootstrap::Admittance`: a member's statement that it let a node in.
    pub const ADMITTANCE: &str = "swarm-admittance/1";
    /// `pagi_bootstrap::Revocation`: takes back an invitation, a delegation or a membership.
    pub const REVOCATION: &str = "swarm-revocation/1";
    /// `pagi_bootstrap::Statement`: whom a member of a swarm without a genesis let in, joined or put out.
    pub const ROSTER: &str = "swarm-roster/1";
}

/// The kinds of private requests. Each starts with the name of its kind and a zero byte; the rest is its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Requests admission to the swarm, or exchanges who is admitted: `pagi_bootstrap::wire`.
    Admission,
    /// The block with a CID; the body is the CID's bytes. Answered by the block, or by nothing.
    Block,
    /// The random number that the sender generated at startup, 16 bytes: `pagi_membership::Copies`.
    Instance,
    /// Which copies of files both nodes keep: `pagi_pinning::Report`.
    Keep,
    /// Delivers a packed DIDComm message. Answered by a receipt, or by the reason there is none.
    Message,
    /// Whether the node holds mail for other nodes' twins: `yes` or `no`.
    MailOffer,
    /// Where mail for a DID is kept. Answered by that DID's lease as JSON, or `null`.
    MailPlace,
    /// The use of a language model, or the files of one: `pagi_lending::wire`.
    Model,
    /// The notices the node holds, as DAG-CBOR.
    Notices,
    /// Who else is in the swarm: `pagi_hive::peer_exchange`.
    Roll,
    /// The status lists of the issuer with a DID, as notices.
    StatusLists,
    /// The log entries that the receiver has and the sender lacks: `pagi_sync::wire`.
    Sync,
    /// Delivers a signed message about a task. The answer is empty.
    Task,
    /// Delivers an election message meant for one member only. The answer is empty.
    Vote,
}

impl Request {
    const ALL: [Self; 14] = [
        Self::Admission,
        Self::Block,
        Self::Instance,
        Self::Keep,
        Self::Message,
        Self::MailOffer,
        Self::MailPlace,
        Self::Model,
        Self::Notices,
        Self::Roll,
        Self::StatusLists,
        Self::Sync,
        Self::Task,
        Self::Vote,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::Admission => "pagi-gate/1\0",
            Self::Block => "pagi-block/1\0",
            Self::Instance => "pagi-instance/1\0",
            Self::Keep => "pagi-keep/1\0",
            Self::Message => "pagi-didcomm/1\0",
            Self::MailOffer => "pagi-mail-offer/1\0",
            Self::MailPlace => "pagi-mail-where/1\0",
            Self::Model => "pagi-model/1\0",
            Self::Notices => "pagi-notices/1\0",
            Self::Roll => "pagi-roll/1\0",
            Self::StatusLists => "pagi-status-lists/1\0",
            Self::Sync => "pagi-sync/1\0",
            Self::Task => "pagi-task/1\0",
            Self::Vote => "pagi-vote/1\0",
        }
    }

    /// A request of this kind with `body`.
    #[must_use]
    pub fn encode(self, body: &[u8]) -> Vec<u8> {
        [self.name().as_bytes(), body].concat()
    }

    /// Strips the kind's name from a request, leaving its body. Returns `None` if the name is unknown.
    pub fn take(data: &mut Vec<u8>) -> Option<Self> {
        let named = |kind: &Self| data.starts_with(kind.name().as_bytes());
        let kind = Self::ALL.into_iter().find(named)?;
        data.drain(..kind.name().len());
        Some(kind)
    }
}

/// The CID that the body of [`Request::Block`] asks for.
#[must_use]
pub fn wanted_block(body: &[u8]) -> Option<Cid> {
    let cid = Cid::try_from(body).ok()?;
    // The parser stops at the end of the CID, so trailing bytes must be rejected here.
    (cid.to_bytes() == body).then_some(cid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cid_of;

    #[test]
    fn swarms_have_topics_of_their_own() {
        assert_eq!(coordination_topic("pagi"), "pagi-swarm-coordination-v1");
        assert_ne!(coordination_topic("lab"), coordination_topic("pagi"));
        assert_ne!(work_topic("lab"), work_topic("pagi"));
        assert!(is_swarm_name("lab-2") && !is_swarm_name("") && !is_swarm_name("A/b"));
    }

    #[test]
    fn each_request_is_read_as_what_it_is() {
        for kind in Request::ALL {
            let mut data = kind.encode(b"body\0");
            assert_eq!(Request::take(&mut data), Some(kind));
            assert_eq!(data, b"body\0");
        }
        for mut other in [
            b"".to_vec(),
            b"pagi-vote".to_vec(),
            b"\0pagi-vote/1\0".to_vec(),
        ] {
            assert_eq!(Request::take(&mut other), None);
        }
    }

    #[test]
    fn nothing_may_follow_the_cid_of_a_block() {
        let cid = cid_of(b"x");
        let mut body = cid.to_bytes();
        assert_eq!(wanted_block(&body), Some(cid));
        body.push(0);
        assert_eq!(wanted_block(&body), None);
        assert_eq!(wanted_block(b""), None);
    }
}
