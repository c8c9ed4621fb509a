//! Messages between gates: a private request in each direction right after two nodes connect, and signed notices
//! by gossip.
//!
//! A [`Request::Admission`] holds an [`Ask`] as DAG-CBOR; the reply is an [`Answer`] as DAG-CBOR. A notice is
//! gossiped as a [`Notice`]. It is signed by its author, so any member can forward it.

use cid::Cid;
use pagi_messages::{
    Did, Request, Signed,
    content::{ContentError, cid_of, from_dag_cbor, to_dag_cbor},
};
use serde::{Deserialize, Serialize};

use crate::{Admittance, Claim, Invitation, Refusal, Revocation, Statement};

/// Most admittances that lead from a founder to a member.
pub const MAX_PROOF: usize = 64;
/// Most notices in one answer.
pub const PAGE: usize = 200;
/// Longest reason that is passed on, characters.
const MAX_REASON: usize = 200;

/// What one gate asks another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Asks for admission.
    Hello {
        /// The swarm's id.
        swarm: Cid,
        /// The asking node's invitations.
        invitations: Vec<Signed<Invitation>>,
        /// The chain of admittances from a founder to the asking node, the founder's first.
        proof: Vec<Signed<Admittance>>,
        /// Proofs that the asking node holds its invitations.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        claims: Vec<Signed<Claim>>,
    },
    /// Asks for admission to a swarm without a genesis.
    Join(Box<Join>),
    /// Asks a founder for an invitation, from outside its swarm.
    Invitation {
        /// What the asking node calls itself. Nothing proves it.
        name: String,
    },
    /// Tells the peer that it is refused.
    Refused {
        /// The reason.
        reason: String,
    },
    /// Asks for a page of notices.
    Notices {
        /// The offset: how many of the peer's notices the asking node has seen.
        after: u64,
    },
    /// Asks for the proof of a node's membership.
    WhoIs {
        /// The node.
        did: Did,
    },
}

/// Why a node should be let into a swarm without a genesis.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Join {
    /// What the asking node calls itself, if its user asked to join. Nothing proves it.
    pub name: Option<String>,
    /// Whether the asking node lets everybody in.
    pub open: bool,
    /// An invitation that the asked node issued.
    pub invitation: Option<Signed<Invitation>>,
    /// The proof that the asking node holds the invitation.
    pub claim: Option<Signed<Claim>>,
    /// The statements that lead from the asked node to the asking one.
    pub proof: Vec<Signed<Statement>>,
}

/// What a refused node can do to be let in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Remedy {
    /// Correct the clock of one of the machines.
    SetClock,
    /// Ask for another invitation.
    #[default]
    #[serde(other)]
    NewInvitation,
}

impl From<&Refusal> for Remedy {
    fn from(refusal: &Refusal) -> Self {
        match refusal {
            Refusal::NotYetValid(_) => Self::SetClock,
            _ => Self::NewInvitation,
        }
    }
}

/// What the other gate answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The asking node is admitted.
    Welcome {
        /// The proof of its membership, to show to others.
        proof: Vec<Signed<Admittance>>,
        /// An order-independent digest of all notices of the answering node.
        digest: String,
    },
    /// The asking node is refused.
    Refused {
        /// The reason.
        reason: String,
        /// What may help.
        #[serde(default)]
        remedy: Remedy,
    },
    /// A page of notices, in the order they were accepted.
    Notices {
        /// The notices.
        notices: Vec<Notice>,
        /// How many there are in all.
        total: u64,
    },
    /// The proof of a node's membership; empty if it is not a member.
    Proof {
        /// The admittances, the founder's first.
        proof: Vec<Signed<Admittance>>,
    },
    /// The invitation that was asked for.
    Invitation {
        /// A join string for the asking node alone.
        link: String,
    },
    /// The asking node is neither admitted nor refused yet, and should ask again.
    Pending,
    /// This node knows the asking one neither as a member nor as a newcomer, or knows no such genesis.
    NoGate,
}

impl Answer {
    /// The answer that gives `refusal` as its reason.
    #[must_use]
    pub fn refused(refusal: &Refusal) -> Self {
        Self::Refused {
            reason: refusal.to_string(),
            remedy: refusal.into(),
        }
    }
}

/// What members tell each other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Notice {
    /// Somebody was let in.
    Admittance(Box<Signed<Admittance>>),
    /// A founder revoked something.
    Revocation(Signed<Revocation>),
    /// A member of a swarm without a genesis let a node in, joined it or put it out.
    Statement(Box<Signed<Statement>>),
}

impl Notice {
    /// The CID of the notice.
    ///
    /// # Errors
    /// [`ContentError::Encode`] where it has no canonical bytes.
    pub fn id(&self) -> Result<Cid, ContentError> {
        Ok(cid_of(&to_dag_cbor(self)?))
    }
}

/// The bytes of a request.
///
/// # Errors
/// [`ContentError::Encode`].
pub fn request(ask: &Ask) -> Result<Vec<u8>, ContentError> {
    Ok(Request::Admission.encode(&to_dag_cbor(ask)?))
}

/// Reads the body of a [`Request::Admission`].
///
/// # Errors
/// [`ContentError::Decode`].
pub fn read(body: &[u8]) -> Result<Ask, ContentError> {
    from_dag_cbor(body)
}

/// Strips control characters from another node's reason and truncates it for display.
#[must_use]
pub fn cut(reason: &str) -> String {
    let shown = reason.chars().filter(|c| !c.is_control());
    shown.take(MAX_REASON).collect()
}

#[cfg(test)]
mod tests {
    use pagi_messages::{SigningIdentity, Verified};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn what_is_said_is_read_again() {
        let founder = SigningIdentity::from_seed(&[1; 32]);
        let swarm = cid_of(b"swarm");
        let revocation = Revocation {
            swarm,
            targets: Vec::new(),
            issued_ms: 1,
        };
        let notice =
            Notice::Revocation(Verified::sign(&founder, revocation).unwrap().into_signed());
        let hello = Ask::Hello {
            swarm,
            invitations: Vec::new(),
            proof: Vec::new(),
            claims: Vec::new(),
        };
        for ask in [
            hello,
            Ask::Notices { after: 3 },
            Ask::WhoIs {
                did: founder.did().clone(),
            },
        ] {
            let mut bytes = request(&ask).unwrap();
            assert_eq!(Request::take(&mut bytes), Some(Request::Admission));
            assert_eq!(read(&bytes).unwrap(), ask);
        }
        let answer = Answer::Notices {
            notices: vec![notice],
            total: 1,
        };
        let bytes = to_dag_cbor(&answer).unwrap();
        assert_eq!(from_dag_cbor::<Answer>(&bytes).unwrap(), answer);
        assert_eq!(cut("a\nb"), "ab");
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(data: Vec<u8>) {
            let _ = read(&data);
            let _ = from_dag_cbor::<Answer>(&data);
            let _ = from_dag_cbor::<Notice>(&data);
        }
    }
}
