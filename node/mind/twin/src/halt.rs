//! The kill switch as a mind obeys it: while a stop is in force, its twins take no goal, ask no model,
//! call no tool, send no message and do not act.

use std::sync::{Mutex, PoisonError};

use pagi_api::{now_ms, now_text};
use pagi_messages::{Did, Order, Orders, Rank, Verified};
use pagi_store::{AuditRecord, Batch, Store, TwinRecord};
use serde_json::json;
use tokio::sync::Notify;

use crate::{error::TwinError, mind::Mind};

/// The name of the document that stores the orders.
const DOCUMENT: &str = "orders";

/// A stop that is in force.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Stopped {
    /// The stopped twin; `None` if all are stopped.
    pub twin: Option<Did>,
    /// The node or twin that signed the order.
    pub by: Did,
    /// The reason given in the order.
    pub reason: String,
}

impl std::fmt::Display for Stopped {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.twin {
            None => write!(out, "the swarm is stopped by {}", self.by)?,
            Some(twin) => write!(out, "the twin {twin} is stopped by {}", self.by)?,
        }
        match self.reason.as_str() {
            "" => Ok(()),
            reason => write!(out, ": {reason}"),
        }
    }
}

/// The stop and resume orders that a node has taken.
pub struct StopOrders {
    store: Store,
    orders: Mutex<Orders>,
    /// Held from reading the orders to writing them back, so that none is lost.
    changing: tokio::sync::Mutex<()>,
    changed: Notify,
}

impl StopOrders {
    /// Loads the stored orders.
    pub(crate) fn open(store: Store) -> Result<Self, TwinError> {
        let orders = match store.document(DOCUMENT)? {
            Some(value) => serde_json::from_value(value)
                .map_err(|error| TwinError::Invalid(format!("the kept orders: {error}")))?,
            None => Orders::default(),
        };
        Ok(Self {
            store,
            orders: Mutex::new(orders),
            changing: tokio::sync::Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Resolves when the orders have changed since it last resolved. A change wakes one waiter only.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// The orders in force.
    #[must_use]
    pub fn orders(&self) -> Orders {
        self.orders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Applies an order. It is stored and in force when this returns.
    ///
    /// # Errors
    /// [`TwinError::Order`] if the order is rejected.
    pub async fn obey(
        &self,
        order: Verified<Order>,
        swarm: &str,
        rank: Option<Rank>,
    ) -> Result<(), TwinError> {
        let _changing = self.changing.lock().await;
        let mut orders = self.orders();
        let (author, body) = (order.author().clone(), order.body().clone());
        orders.take(order, swarm, rank, now_ms())?;
        let action = match body.action {
            pagi_messages::Action::Stop => "stopped",
            pagi_messages::Action::Resume => "resumed",
        };
        let target = body.twin.as_ref().map_or("swarm", Did::as_str);
        let audit = AuditRecord::new(now_text(), author.as_str(), action, "allowed")
            .about(target)
            .with_detail(json!({"reason": body.reason, "rank": rank}));
        self.keep(orders, audit).await
    }

    /// Overrides every stop in force, at the request of the node's own user. Returns how many there were.
    ///
    /// # Errors
    /// [`TwinError::Store`].
    pub async fn override_stops(&self) -> Result<usize, TwinError> {
        let _changing = self.changing.lock().await;
        let mut orders = self.orders();
        let count = orders.override_stops();
        if count > 0 {
            let audit = AuditRecord::new(now_text(), "user", "stop_overridden", "allowed")
                .with_detail(json!({"orders": count}));
            self.keep(orders, audit).await?;
        }
        Ok(count)
    }

    async fn keep(&self, orders: Orders, audit: AuditRecord) -> Result<(), TwinError> {
        let value =
            serde_json::to_value(&orders).map_err(|error| TwinError::Invalid(error.to_string()))?;
        let batch = Batch::new().document(DOCUMENT, value).audit(audit);
        self.store.write(batch).await?;
        *self.orders.lock().unwrap_or_else(PoisonError::into_inner) = orders;
        self.changed.notify_one();
        Ok(())
    }

    /// The stop in force for the twin `did`, or for the whole node, while `mo` is the Master Orchestrator.
    fn stopped(&self, did: Option<&Did>, mo: Option<&Did>) -> Option<Stopped> {
        let orders = self.orders.lock().unwrap_or_else(PoisonError::into_inner);
        let order = &orders.stopped(did, mo)?.signed;
        Some(Stopped {
            twin: order.body.twin.clone(),
            by: order.author.clone(),
            reason: order.body.reason.clone(),
        })
    }
}

impl Mind {
    /// The stop and resume orders.
    #[must_use]
    pub fn stop_orders(&self) -> &StopOrders {
        &self.inner.stop_orders
    }

    /// The stop in force for the twin `did`, or for the whole node if `did` is `None`.
    #[must_use]
    pub fn stopped(&self, did: Option<&str>) -> Option<Stopped> {
        let did = did.and_then(|did| did.parse::<Did>().ok());
        let mo = self.inner.collective.orchestrator();
        self.stop_orders().stopped(did.as_ref(), mo.as_ref())
    }

    /// Fails if the twin is stopped.
    pub(crate) fn going(&self, twin: &TwinRecord) -> Result<(), TwinError> {
        self.stopped(Some(&twin.did))
            .map_or(Ok(()), |stop| Err(TwinError::Stopped(stop)))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use pagi_messages::{Action, SigningIdentity};

    use super::*;

    #[tokio::test]
    async fn a_stop_is_signalled_and_lasts_over_a_restart_until_it_is_overridden() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let orders = StopOrders::open(store.clone()).unwrap();
        let stop = Order {
            swarm: "test".into(),
            twin: None,
            action: Action::Stop,
            reason: "a drill".into(),
            at_ms: 1,
        };
        let stop = Verified::sign(&SigningIdentity::from_seed(&[9; 32]), stop).unwrap();
        assert!(orders.changed().now_or_never().is_none());
        orders
            .obey(stop, "test", Some(Rank::Founder))
            .await
            .unwrap();
        assert!(orders.changed().now_or_never().is_some());

        let orders = StopOrders::open(store).unwrap();
        assert_eq!(orders.stopped(None, None).unwrap().reason, "a drill");
        assert_eq!(orders.override_stops().await.unwrap(), 1);
        assert_eq!(orders.stopped(None, None), None);
        assert!(orders.changed().now_or_never().is_some());
    }
}
