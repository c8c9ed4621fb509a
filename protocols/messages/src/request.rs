//! Every private request: from one node straight to another, over the encrypted link. It starts with the
//! name of its kind and a zero byte; what follows is its body.

use cid::Cid;

/// The kinds of private requests, and what is asked and answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// To be let into the swarm, and what members tell each other of who is: `pagi_bootstrap::wire`.
    Admission,
    /// The block with a CID; the body is the CID's bytes. Answered by the block, or by nothing.
    Block,
    /// The number that the asking node drew at its start, 16 bytes: `pagi_membership::Copies`.
    Instance,
    /// Which copies of files both nodes keep: `pagi_pinning::Report`.
    Keep,
    /// Takes a packed DIDComm message. Answered by a receipt, or by why there is none.
    Message,
    /// Whether the node keeps mail for twins of others: `yes` or `no`.
    MailOffer,
    /// Where mail for a DID is kept. Answered by that DID's lease as JSON, or `null`.
    MailPlace,
    /// The use of a language model, or the files of one: `pagi_lending::wire`.
    Model,
    /// The notices the node holds, as DAG-CBOR.
    Notices,
    /// Who else is in the swarm: `pagi_hive::roll`.
    Roll,
    /// The status lists of the issuer with a DID, as notices.
    StatusLists,
    /// What the node's log has and this one lacks: `pagi_sync::wire`.
    Sync,
    /// Takes a signed message about a task. The answer is empty.
    Task,
    /// Takes an election message that is for one member alone. The answer is empty.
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

    /// Takes the name off a request and leaves its body; none where no kind has such a name.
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
    // The reader stops where a CID ends: what follows it makes the request another.
    (cid.to_bytes() == body).then_some(cid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cid_of;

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
