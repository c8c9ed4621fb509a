//! Budgets in bytes: how much other nodes and tokens may make this node store.
//!
//! Each [`Party`] may store a number of bytes an hour, at once or spread out. Keys cost nothing, so all parties
//! of one [`Kind`] together get twice that. Nobody gets anything while the disk's [`Reserve`] is in use.
//!
//! Where the size is known beforehand, call [`Budgets::charge`]. Work that writes as it goes, such as a goal,
//! runs in [`Payer::run`], and the store bills each of its writes.

mod ledger;

use std::{
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use serde::{Deserialize, Serialize};

use self::ledger::Ledger;
use crate::{ApiError, disk::Reserve};

tokio::task_local! {
    static PAYER: Payer;
}

/// A kind of budget.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Another node, by DID: its events, announcements and tasks, and the strangers' mail that it delivers.
    Peer,
    /// A twin that one of this node's twins knows, by DID: its mail and questions.
    Contact,
    /// Another node, by DID: what it adds to the playbook's history.
    Lessons,
    /// A token or a phone, by name: its goals, notes and schedules.
    Token,
}

impl Kind {
    /// The party of this kind with that DID or name.
    #[must_use]
    pub fn named(self, name: impl fmt::Display) -> Party {
        Party {
            kind: self,
            name: name.to_string(),
        }
    }
}

/// The holder of a budget.
#[derive(
    Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema,
)]
pub struct Party {
    /// Which budget it has.
    pub kind: Kind,
    /// A DID, or the name of a token.
    pub name: String,
}

impl fmt::Display for Party {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match self.kind {
            Kind::Peer => write!(out, "the peer {name}"),
            Kind::Contact => write!(out, "the contact {name}"),
            Kind::Lessons => write!(out, "the peer {name}, with its lessons,"),
            Kind::Token => write!(out, "the token `{name}`"),
        }
    }
}

/// The budget of one party, in bytes an hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rates {
    /// For [`Kind::Peer`] and [`Kind::Contact`].
    pub peer: u64,
    /// For [`Kind::Token`].
    pub token: u64,
    /// For [`Kind::Lessons`].
    pub lessons: u64,
}

impl Rates {
    const fn of(self, kind: Kind) -> u64 {
        match kind {
            Kind::Peer | Kind::Contact => self.peer,
            Kind::Token => self.token,
            Kind::Lessons => self.lessons,
        }
    }
}

/// A party that was over its budget within the last hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Overrun {
    /// Who it is.
    #[serde(flatten)]
    pub party: Party,
    /// Bytes that were not stored.
    pub refused_bytes: u64,
    /// Seconds since the last refusal.
    pub seconds_ago: u64,
}

/// The state of a node's disk and budgets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct DiskView {
    /// Free bytes on the disk of the data directory; absent where the system does not report them.
    pub free_bytes: Option<u64>,
    /// Bytes that are kept free for the store.
    pub reserve_bytes: u64,
    /// Those who were over their budget within the last hour, most refused bytes first.
    pub over_budget: Vec<Overrun>,
}

/// Why something is not stored now. Both causes pass.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoBudget {
    /// The party, or all of its kind together, stored too much lately.
    #[error("{0} is over its storage budget, which refills within an hour")]
    Spent(Party),
    /// Only the reserve is left of the disk.
    #[error("the node's disk is nearly full")]
    Reserve,
}

impl From<NoBudget> for ApiError {
    fn from(error: NoBudget) -> Self {
        match error {
            NoBudget::Spent(_) => Self::TooMany(error.to_string()),
            NoBudget::Reserve => Self::Unavailable(error.to_string()),
        }
    }
}

/// A cloneable handle on a node's budgets. They allow everything until [`Budgets::enforce`] is called. The
/// accounts are kept in memory, so a restart refills them.
#[derive(Clone, Debug, Default)]
pub struct Budgets(Arc<Mutex<Option<Enforced>>>);

#[derive(Debug)]
struct Enforced {
    ledger: Ledger,
    reserve: Reserve,
    since: Instant,
}

impl Enforced {
    fn now_ms(&self) -> u64 {
        u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

impl Budgets {
    /// Sets the budgets and the reserve, with empty accounts.
    pub fn enforce(&self, rates: Rates, reserve: Reserve) {
        *self.lock() = Some(Enforced {
            ledger: Ledger::new(rates),
            reserve,
            since: Instant::now(),
        });
    }

    fn lock(&self) -> MutexGuard<'_, Option<Enforced>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with<T: Default>(&self, work: impl FnOnce(&mut Ledger, u64) -> T) -> T {
        self.lock().as_mut().map_or_else(T::default, |enforced| {
            let now_ms = enforced.now_ms();
            work(&mut enforced.ledger, now_ms)
        })
    }

    /// The reserve of the disk.
    #[must_use]
    pub fn reserve(&self) -> Reserve {
        let reserve = self.lock().as_ref().map(|it| it.reserve.clone());
        reserve.unwrap_or_default()
    }

    /// Takes `bytes` from the budget of `party`.
    ///
    /// # Errors
    /// [`NoBudget`]; nothing is taken then.
    pub fn charge(&self, party: &Party, bytes: u64) -> Result<(), NoBudget> {
        if !self.reserve().allows(bytes) {
            return Err(NoBudget::Reserve);
        }
        let refusal = self.with(|ledger, now_ms| {
            if ledger.has_room(party, bytes, now_ms) {
                ledger.add(party, signed(bytes), now_ms);
                return None;
            }
            ledger.refuse(party, bytes, now_ms);
            Some(NoBudget::Spent(party.clone()))
        });
        refusal.map_or(Ok(()), Err)
    }

    /// Gives back `bytes` that were charged and not stored.
    pub fn refund(&self, party: &Party, bytes: u64) {
        self.with(|ledger, now_ms| ledger.add(party, -signed(bytes), now_ms));
    }

    /// Records that a limit other than these budgets refused `bytes` of `party`.
    pub fn note_refusal(&self, party: &Party, bytes: u64) {
        self.with(|ledger, now_ms| ledger.refuse(party, bytes, now_ms));
    }

    /// Admits work of `party` that is expected to store `bytes`. They are held as a deposit until the work ends,
    /// so that many requests at once cannot overdraw the budget.
    ///
    /// # Errors
    /// [`NoBudget`].
    pub fn admit(&self, party: Party, bytes: u64) -> Result<Payer, NoBudget> {
        self.charge(&party, bytes)?;
        Ok(self.account(party, bytes))
    }

    /// The payer for work of `party` that was admitted before.
    #[must_use]
    pub fn payer(&self, party: Party) -> Payer {
        self.account(party, 0)
    }

    fn account(&self, party: Party, deposit: u64) -> Payer {
        Payer(Arc::new(Account {
            budgets: self.clone(),
            party,
            deposit,
        }))
    }

    /// The parties that were over their budget within the last hour, most refused bytes first.
    #[must_use]
    pub fn overruns(&self) -> Vec<Overrun> {
        self.with(|ledger, now_ms| ledger.overruns(now_ms))
    }
}

/// The party that pays for the writes of some work.
#[derive(Clone, Debug)]
pub struct Payer(Arc<Account>);

#[derive(Debug)]
struct Account {
    budgets: Budgets,
    party: Party,
    deposit: u64,
}

impl Drop for Account {
    fn drop(&mut self) {
        self.budgets.refund(&self.party, self.deposit);
    }
}

impl Payer {
    /// The payer of the running task, if it has one.
    #[must_use]
    pub fn current() -> Option<Self> {
        PAYER.try_with(Self::clone).ok()
    }

    /// Runs `work`, and the tasks that it starts with [`crate::spawn`], at this payer's expense.
    pub fn run<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        PAYER.scope(self, work)
    }

    /// Bills `bytes`, even beyond the budget: work that was admitted is finished, and the next has to wait.
    pub fn bill(&self, bytes: u64) {
        let Account { budgets, party, .. } = &*self.0;
        budgets.with(|ledger, now_ms| ledger.add(party, signed(bytes), now_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budgets(reserve: u64) -> Budgets {
        let budgets = Budgets::default();
        let rates = Rates {
            peer: 1000,
            token: 1000,
            lessons: 1000,
        };
        let reserve = Reserve {
            dir: std::env::temp_dir(),
            bytes: reserve,
        };
        budgets.enforce(rates, reserve);
        budgets
    }

    #[tokio::test]
    async fn a_deposit_comes_back_and_what_the_work_stored_stays_charged() {
        let (budgets, token) = (budgets(0), Kind::Token.named("guest"));
        let payer = budgets.admit(token.clone(), 900).unwrap();
        assert!(budgets.admit(token.clone(), 900).is_err());
        let work = async { crate::spawn(async { Payer::current() }).await };
        payer.run(work).await.unwrap().unwrap().bill(500);
        assert!(budgets.charge(&token, 900).is_err());
        assert_eq!(budgets.charge(&token, 400), Ok(()));
    }

    #[test]
    fn nobody_is_served_or_blamed_while_the_reserve_is_in_use() {
        let budgets = budgets(u64::MAX);
        let refused = budgets.charge(&Kind::Peer.named("a"), 1);
        assert_eq!(refused, Err(NoBudget::Reserve));
        assert_eq!(budgets.overruns(), []);
    }
}
