//! Why this node is not in its swarm yet, and what its user can do about it. Pure.

use pagi_api::membership::Waiting;
use pagi_bootstrap::{BootstrapAddress, JoinCode, wire::Remedy};
use pagi_messages::{
    Did,
    event::{from_unix_ms, rfc3339},
};

use crate::pending_peers::Entry;

/// What a node that waits for admission knows about its own state.
pub struct Situation<'a> {
    /// This node.
    pub me: &'a Did,
    /// The founder to ask for an invitation.
    pub founder: Option<&'a Did>,
    /// Whether a founder expelled this node.
    pub put_out: bool,
    /// When its invitation expires, if it has one, in milliseconds since the Unix epoch.
    pub invitation: Option<u64>,
    /// Number of connected nodes that have not yet admitted this one.
    pub undecided: usize,
    /// The node that refused it last, the reason, and how many nodes refused it.
    pub refused: Option<(&'a Did, &'a Entry, usize)>,
    /// The bootstrap addresses it dials.
    pub dialled: &'a [BootstrapAddress],
    /// The time, milliseconds since the Unix epoch.
    pub now_ms: u64,
}

/// Maximum number of addresses listed in a reason.
const NAMED: usize = 2;
/// What to do about an invitation that seems to come from the future.
const SET_CLOCKS: &str = "set the clocks of this machine and of that one right";

/// Explains why the node is still waiting.
pub fn why(situation: &Situation<'_>) -> Waiting {
    let founder = situation.founder.map_or("a founder", Did::as_str);
    let new = format!(
        "ask {founder} for an invitation of its own: `pagi swarm invite --for {}` there, and \
         `pagi swarm join` here with what it prints",
        situation.me
    );
    let waiting = |state: &str, reason: String, next: String| Waiting {
        state: state.to_owned(),
        reason,
        next,
        code: None,
    };
    if situation.put_out {
        return waiting(
            "put_out",
            "a founder put this node out of the swarm".to_owned(),
            format!("{founder} can say why; a node that is put out gets in by no invitation"),
        );
    }
    let Some(until) = situation.invitation else {
        return waiting(
            "uninvited",
            "the swarm lets in who is invited, and this node has no invitation".to_owned(),
            new,
        );
    };
    if until <= situation.now_ms {
        let until = rfc3339(from_unix_ms(until));
        return waiting("expired", format!("its invitation expired at {until}"), new);
    }
    if let Some((did, entry, nodes)) = situation.refused {
        let others = match nodes {
            0 | 1 => String::new(),
            more => format!(" and {} more", more - 1),
        };
        let next = match entry.remedy {
            Remedy::SetClock => SET_CLOCKS.to_owned(),
            Remedy::NewInvitation => new,
        };
        return waiting(
            "refused",
            format!("refused by {did}{others}: {}", entry.reason),
            next,
        );
    }
    if situation.undecided > 0 {
        return waiting(
            "judged",
            format!(
                "the invitation is being judged by {}",
                count(situation.undecided)
            ),
            "wait a few seconds and look again".to_owned(),
        );
    }
    let mut named: Vec<&str> = situation
        .dialled
        .iter()
        .map(BootstrapAddress::as_str)
        .collect();
    let more = named.len().saturating_sub(NAMED);
    named.truncate(NAMED);
    let mut at = named.join(", ");
    if more > 0 {
        at.push_str(&format!(" and {more} more"));
    }
    if at.is_empty() {
        at = "no address at all: its string holds none".to_owned();
    }
    waiting(
        "unreached",
        format!("no member was reached yet; tried is {at}"),
        "see that the node which invited runs and can be reached from here, or ask it for a new \
         string: addresses change; `pagi doctor` looks at this side"
            .to_owned(),
    )
}

/// How far this node's request to join another is. Of several requests, the user sees the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    /// The other node has let this one in.
    Welcomed,
    /// It has not answered yet.
    Unreached,
    /// It belongs to a swarm of another name, or to one with a genesis.
    OtherSwarm,
    /// It waits for its user's yes.
    Pending,
}

/// Explains how far the request of `me` to join `host` is, unless it was granted.
pub fn request(me: &Did, host: &Did, progress: Progress) -> Option<Waiting> {
    let code = JoinCode::new(host, me);
    let (state, reason, next) = match progress {
        Progress::Welcomed => return None,
        Progress::Unreached => (
            "unreached",
            format!("{host} was not reached yet"),
            "see that it runs and that its address is right; `pagi doctor` looks at this side"
                .to_owned(),
        ),
        Progress::OtherSwarm => (
            "other_swarm",
            format!("{host} belongs to another swarm"),
            "ask for what `pagi swarm invite` prints there, save it in a file, and start with \
             `pagi up --join FILE`"
                .to_owned(),
        ),
        Progress::Pending => (
            "asked",
            format!("this node asks to join, with the code {code}"),
            format!("on the other machine, type `pagi swarm admit {code}`"),
        ),
    };
    Some(Waiting {
        state: state.to_owned(),
        reason,
        next,
        code: (progress == Progress::Pending).then(|| code.to_string()),
    })
}

/// Explains that `host`, a node of a swarm without a genesis, refused `me`.
pub fn refused(me: &Did, host: &Did, refusal: &Entry) -> Waiting {
    Waiting {
        state: "refused".to_owned(),
        reason: format!("refused by {host}: {}", refusal.reason),
        next: match refusal.remedy {
            Remedy::SetClock => SET_CLOCKS.to_owned(),
            Remedy::NewInvitation => {
                format!("its user can let this node in: `pagi swarm admit {me}`")
            }
        },
        code: None,
    }
}

fn count(nodes: usize) -> String {
    match nodes {
        1 => "1 node".to_owned(),
        more => format!("{more} nodes"),
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    fn did(seed: u8) -> Did {
        SigningIdentity::from_seed(&[seed; 32]).did().clone()
    }

    #[test]
    fn each_way_to_wait_has_a_reason_and_a_next_step_of_its_own() {
        let (me, founder, member) = (did(1), did(2), did(3));
        let refused = Entry {
            reason: "the invitation has been used as often as it may be".to_owned(),
            remedy: Remedy::NewInvitation,
            at_ms: 5,
            times: 2,
        };
        let early = Entry {
            reason: "it was issued ahead of this node's clock".to_owned(),
            remedy: Remedy::SetClock,
            ..refused.clone()
        };
        let address = format!("/ip4/127.0.0.1/tcp/4011/p2p/{}", founder.peer_id().unwrap());
        let dialled = [BootstrapAddress::parse(&address).unwrap()];
        let situation = || Situation {
            me: &me,
            founder: Some(&founder),
            put_out: false,
            invitation: Some(9_000),
            undecided: 0,
            refused: None,
            dialled: &dialled,
            now_ms: 1_000,
        };
        let cases = [
            (situation(), "unreached", "/tcp/4011/", "runs"),
            (
                Situation {
                    dialled: &[],
                    ..situation()
                },
                "unreached",
                "no address",
                "new string",
            ),
            (
                Situation {
                    undecided: 2,
                    ..situation()
                },
                "judged",
                "by 2 nodes",
                "wait",
            ),
            (
                Situation {
                    undecided: 2,
                    refused: Some((&member, &refused, 3)),
                    ..situation()
                },
                "refused",
                "and 2 more: the invitation has been used",
                "pagi swarm invite --for did:key:",
            ),
            (
                Situation {
                    refused: Some((&member, &early, 1)),
                    ..situation()
                },
                "refused",
                ": it was issued ahead",
                "clocks",
            ),
            (
                Situation {
                    now_ms: 9_000,
                    refused: Some((&member, &refused, 1)),
                    ..situation()
                },
                "expired",
                "at 1970-01-01T00:00:09Z",
                "pagi swarm join",
            ),
            (
                Situation {
                    invitation: None,
                    ..situation()
                },
                "uninvited",
                "no invitation",
                me.as_str(),
            ),
            (
                Situation {
                    put_out: true,
                    undecided: 1,
                    ..situation()
                },
                "put_out",
                "put this node out",
                founder.as_str(),
            ),
        ];
        for (situation, state, reason, next) in cases {
            let found = why(&situation);
            assert_eq!(found.state, state, "{found:?}");
            assert!(found.reason.contains(reason), "{found:?}");
            assert!(found.next.contains(next), "{found:?}");
        }
    }
}
