//! How a node of a swarm without a genesis answers a peer that presents itself. Pure.

use cid::Cid;
use pagi_bootstrap::Refusal;

use crate::Access;

/// What is known of a peer that is neither a member nor put out.
pub struct Newcomer {
    /// Whether its user asked to join this node.
    pub asks: bool,
    /// Whether this node's user asked to join it.
    pub is_asked: bool,
    /// Whether it says that it lets everybody in.
    pub open: bool,
    /// Its access, if it runs as the same user on this machine.
    pub same_user: Option<Access>,
    /// The id of the invitation that it showed, or why that does not count.
    pub invitation: Option<Result<Cid, Refusal>>,
}

/// What to do with a newcomer.
#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    /// Let it in, by this invitation if any.
    Admit(Option<Cid>),
    /// Show its request to the user.
    AskUser,
    /// Wait for its answer to this node's own request.
    AwaitAnswer,
    /// Send it away.
    Refuse(Refusal),
    /// Neither node wants anything of the other.
    Ignore,
}

/// Whether two nodes of one user belong together without being told so. An open node would open the other's swarm.
pub fn belong_together(access: Access, same_user: Option<Access>) -> bool {
    access == Access::Private && same_user == Some(Access::Private)
}

/// Decides on `newcomer` for a node with this `access`.
pub fn decide(access: Access, newcomer: Newcomer) -> Decision {
    let open = access == Access::Open;
    match newcomer.invitation {
        Some(Ok(id)) => Decision::Admit(Some(id)),
        Some(Err(_)) if open => Decision::Admit(None),
        _ if newcomer.asks && (open || newcomer.same_user.is_some()) => Decision::Admit(None),
        _ if newcomer.asks => Decision::AskUser,
        Some(Err(refusal)) => Decision::Refuse(refusal),
        None if newcomer.is_asked => Decision::AwaitAnswer,
        None if open && newcomer.open => Decision::Admit(None),
        None if belong_together(access, newcomer.same_user) => Decision::Admit(None),
        None => Decision::Ignore,
    }
}

#[cfg(test)]
mod tests {
    use Access::{Open, Private};

    use super::*;

    #[test]
    fn without_a_yes_only_the_same_user_and_open_swarms_let_in() {
        let admit = || Decision::Admit(None);
        for (access, asks, open, same_user, expected) in [
            (Private, true, false, None, Decision::AskUser),
            (Private, true, true, None, Decision::AskUser),
            (Private, false, true, None, Decision::Ignore),
            (Private, false, false, Some(Private), admit()),
            (Private, true, true, Some(Open), admit()),
            (Private, false, true, Some(Open), Decision::Ignore),
            (Open, false, false, Some(Private), Decision::Ignore),
            (Open, true, false, None, admit()),
            (Open, false, true, None, admit()),
        ] {
            let newcomer = Newcomer {
                asks,
                is_asked: false,
                open,
                same_user,
                invitation: None,
            };
            let case = format!("{access:?} {asks} {open} {same_user:?}");
            assert_eq!(decide(access, newcomer), expected, "{case}");
        }
    }
}
