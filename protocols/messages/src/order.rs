//! The kill switch: signed orders to stop or resume a swarm or one twin, and the resulting state. Sans-IO.
//!
//! A founder's order outranks the Master Orchestrator's: only a founder can lift a founder's stop, and a
//! founder's later resume lifts the orchestrator's stop. Within one rank the newer order wins, and in the same
//! millisecond the stop wins. So the order of arrival does not matter. The orchestrator's stop ends with its
//! office: a node that held the office briefly must not stop others permanently.

use serde::{Deserialize, Serialize};

use crate::{
    did::Did,
    signed::{Domain, Signed, Verified},
    wire::MAX_CLOCK_SKEW_MS,
};

/// Maximum length of an order's reason, in characters.
pub const MAX_REASON: usize = 300;
/// Maximum number of stored orders for single twins; the oldest is evicted first.
pub const MAX_TARGETS: usize = 4_096;

/// What is ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Resume.
    Resume,
    /// Stop.
    Stop,
}

/// An order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Order {
    /// The swarm's name: an order is valid in one swarm only.
    pub swarm: String,
    /// The target twin; `None` for the whole swarm.
    pub twin: Option<Did>,
    /// What is to be done.
    pub action: Action,
    /// Why, for people to read.
    pub reason: String,
    /// Milliseconds since the Unix epoch.
    pub at_ms: u64,
}

impl Domain for Order {
    const DOMAIN: &'static str = crate::wire::domain::ORDER;
}

/// The authority under which an author may give orders, lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rank {
    /// The Master Orchestrator whose certificate this node has checked.
    Orchestrator,
    /// A founder of the swarm.
    Founder,
}

/// Why an order is not obeyed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderRefused {
    /// It is for another swarm.
    #[error("it is for the swarm `{0}`")]
    OtherSwarm(String),
    /// Its author has no authority to give orders.
    #[error("{0} is neither a founder nor the Master Orchestrator of this swarm")]
    NoAuthority(Did),
    /// Its time lies in the future.
    #[error("it is of a time to come")]
    FromTheFuture,
    /// Its reason is too long.
    #[error("its reason is longer than {MAX_REASON} characters")]
    TooLong,
    /// A newer or higher-ranking order is in force.
    #[error("a newer order, or one of higher rank, is in force")]
    Outranked,
    /// It is already stored.
    #[error("it is known")]
    Known,
}

/// An order in force, with its author's rank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// The signed order as it is sent.
    pub signed: Signed<Order>,
    /// Its author's rank when the order was accepted.
    pub rank: Rank,
    /// Whether the node's own user has overridden it.
    #[serde(default)]
    pub overridden: bool,
}

/// The newest order of each rank for each target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orders {
    standing: Vec<Standing>,
}

impl Standing {
    fn is_for(&self, twin: Option<&Did>, rank: Rank) -> bool {
        self.signed.body.twin.as_ref() == twin && self.rank == rank
    }
}

impl Orders {
    /// Accepts an order at `now_ms`. `rank` is its author's authority to give orders, if any.
    ///
    /// # Errors
    /// [`OrderRefused`]; nothing has changed then.
    pub fn take(
        &mut self,
        order: Verified<Order>,
        swarm: &str,
        rank: Option<Rank>,
        now_ms: u64,
    ) -> Result<(), OrderRefused> {
        let body = order.body();
        if body.swarm != swarm {
            return Err(OrderRefused::OtherSwarm(
                body.swarm.chars().take(64).collect(),
            ));
        }
        if body.reason.chars().count() > MAX_REASON {
            return Err(OrderRefused::TooLong);
        }
        if self
            .standing
            .iter()
            .any(|known| known.signed == *order.as_signed())
        {
            return Err(OrderRefused::Known);
        }
        let rank = rank.ok_or_else(|| OrderRefused::NoAuthority(order.author().clone()))?;
        if body.at_ms > now_ms.saturating_add(MAX_CLOCK_SKEW_MS) {
            return Err(OrderRefused::FromTheFuture);
        }
        let newness = |order: &Order| (order.at_ms, order.action);
        let place = self
            .standing
            .iter()
            .position(|known| known.is_for(body.twin.as_ref(), rank));
        if let Some(place) = place
            && newness(&self.standing[place].signed.body) >= newness(body)
        {
            return Err(OrderRefused::Outranked);
        }
        if let Some(place) = place {
            self.standing.remove(place);
        } else if self.standing.len() >= MAX_TARGETS {
            let oldest = (0..self.standing.len())
                .filter(|at| self.standing[*at].signed.body.twin.is_some())
                .min_by_key(|at| self.standing[*at].signed.body.at_ms);
            if let Some(oldest) = oldest {
                self.standing.remove(oldest);
            }
        }
        self.standing.push(Standing {
            signed: order.into_signed(),
            rank,
            overridden: false,
        });
        Ok(())
    }

    /// The stop order in force for the twin `did` (for the whole node if `None`), if any. `mo` is the Master
    /// Orchestrator that this node follows; while there is none, the last one's stop stays in force.
    #[must_use]
    pub fn stopped(&self, did: Option<&Did>, mo: Option<&Did>) -> Option<&Standing> {
        self.stop_of(None, mo)
            .or_else(|| did.and_then(|did| self.stop_of(Some(did), mo)))
    }

    /// The stop order for one target. A founder's stop always applies; the orchestrator's applies unless a
    /// founder resumed the target later.
    fn stop_of(&self, twin: Option<&Did>, mo: Option<&Did>) -> Option<&Standing> {
        let of = |rank| self.standing.iter().find(|one| one.is_for(twin, rank));
        let stops = |one: &&Standing| one.signed.body.action == Action::Stop;
        let founder = of(Rank::Founder);
        let found = founder.filter(stops).or_else(|| {
            let freed_ms = founder.map(|one| one.signed.body.at_ms);
            of(Rank::Orchestrator)
                .filter(stops)
                .filter(|one| mo.is_none_or(|mo| *mo == one.signed.author))
                .filter(|one| freed_ms.is_none_or(|freed_ms| one.signed.body.at_ms > freed_ms))
        });
        found.filter(|one| !one.overridden)
    }

    /// Overrides all current stop orders for the node's own user, and returns how many. Later orders apply as
    /// usual.
    pub fn override_stops(&mut self) -> usize {
        let mut count = 0;
        for one in &mut self.standing {
            if one.signed.body.action == Action::Stop && !one.overridden {
                one.overridden = true;
                count += 1;
            }
        }
        count
    }

    /// The orders, in the order they came.
    #[must_use]
    pub fn all(&self) -> &[Standing] {
        &self.standing
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::did::SigningIdentity;

    fn key(n: u8) -> SigningIdentity {
        SigningIdentity::from_seed(&[n; 32])
    }

    fn order(author: u8, action: Action, at_ms: u64) -> Verified<Order> {
        let order = Order {
            swarm: "s".into(),
            twin: None,
            action,
            reason: "a test".into(),
            at_ms,
        };
        Verified::sign(&key(author), order).unwrap()
    }

    #[test]
    fn a_stop_holds_until_a_newer_resume_and_strangers_are_not_heard() {
        let mut orders = Orders::default();
        let founder = Some(Rank::Founder);
        assert!(matches!(
            orders.take(order(9, Action::Stop, 5), "s", None, 10),
            Err(OrderRefused::NoAuthority(_))
        ));
        assert!(matches!(
            orders.take(order(1, Action::Stop, 5), "other", founder, 10),
            Err(OrderRefused::OtherSwarm(_))
        ));
        assert!(matches!(
            orders.take(order(1, Action::Stop, 900_000), "s", founder, 10),
            Err(OrderRefused::FromTheFuture)
        ));
        assert!(orders.stopped(None, None).is_none());
        let stop = order(1, Action::Stop, 5);
        orders.take(stop.clone(), "s", founder, 10).unwrap();
        assert_eq!(
            orders.take(stop, "s", founder, 10),
            Err(OrderRefused::Known)
        );
        assert!(orders.stopped(Some(key(7).did()), None).is_some());
        // An older resume, and one of the orchestrator, do not lift it.
        let resume = order(1, Action::Resume, 4);
        assert_eq!(
            orders.take(resume, "s", founder, 10),
            Err(OrderRefused::Outranked)
        );
        let resume = order(2, Action::Resume, 9);
        orders
            .take(resume, "s", Some(Rank::Orchestrator), 10)
            .unwrap();
        assert!(orders.stopped(None, None).is_some());
        orders
            .take(order(1, Action::Resume, 6), "s", founder, 10)
            .unwrap();
        assert!(orders.stopped(None, None).is_none());
        // After a founder let the swarm go on, the orchestrator may stop it anew.
        orders
            .take(
                order(2, Action::Stop, 10),
                "s",
                Some(Rank::Orchestrator),
                10,
            )
            .unwrap();
        assert!(orders.stopped(None, None).is_some());
    }

    #[test]
    fn the_stop_of_an_orchestrator_ends_with_its_office() {
        let mut orders = Orders::default();
        let rank = Some(Rank::Orchestrator);
        orders
            .take(order(2, Action::Stop, 5), "s", rank, 10)
            .unwrap();
        let (author, next) = (key(2), key(3));
        assert!(orders.stopped(None, Some(author.did())).is_some());
        assert!(orders.stopped(None, None).is_some(), "the office is vacant");
        assert!(orders.stopped(None, Some(next.did())).is_none());
        let founder = Some(Rank::Founder);
        orders
            .take(order(1, Action::Stop, 6), "s", founder, 10)
            .unwrap();
        assert!(orders.stopped(None, Some(next.did())).is_some());
    }

    #[test]
    fn a_twin_is_stopped_alone_and_the_user_overrides_what_came_so_far() {
        let mut orders = Orders::default();
        let twin = key(7).did().clone();
        let mut body = order(1, Action::Stop, 5).body().clone();
        body.twin = Some(twin.clone());
        let one = Verified::sign(&key(1), body).unwrap();
        orders.take(one, "s", Some(Rank::Founder), 10).unwrap();
        assert!(orders.stopped(Some(&twin), None).is_some());
        assert!(
            orders.stopped(Some(key(8).did()), None).is_none()
                && orders.stopped(None, None).is_none()
        );
        assert_eq!((orders.override_stops(), orders.override_stops()), (1, 0));
        assert!(orders.stopped(Some(&twin), None).is_none());
        let newer = order(1, Action::Stop, 6);
        orders.take(newer, "s", Some(Rank::Founder), 10).unwrap();
        assert!(orders.stopped(Some(&twin), None).is_some());
        let text = serde_json::to_string(&orders).unwrap();
        assert_eq!(serde_json::from_str::<Orders>(&text).unwrap(), orders);
    }

    proptest! {
        #[test]
        fn orders_come_to_the_same_in_whatever_order_they_arrive(
            given in proptest::collection::vec((any::<bool>(), any::<bool>(), 0u64..6), 1..8),
            turn in 0usize..8,
        ) {
            let orders: Vec<_> = given
                .iter()
                .map(|(founder, stop, at)| {
                    let action = if *stop { Action::Stop } else { Action::Resume };
                    let (author, rank) = if *founder {
                        (1, Rank::Founder)
                    } else {
                        (2, Rank::Orchestrator)
                    };
                    (order(author, action, *at), rank)
                })
                .collect();
            let fold = |list: &[(Verified<Order>, Rank)]| {
                let mut state = Orders::default();
                for (one, rank) in list {
                    let _ = state.take(one.clone(), "s", Some(*rank), 10);
                }
                state.stopped(None, None).is_some()
            };
            let mut turned = orders.clone();
            turned.rotate_left(turn % orders.len());
            prop_assert_eq!(fold(&orders), fold(&turned));
            turned.reverse();
            prop_assert_eq!(fold(&orders), fold(&turned));
        }
    }
}
