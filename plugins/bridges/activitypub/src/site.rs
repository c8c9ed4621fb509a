//! What all parts of the running bridge share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pagi_bridge::{Context, Fault, FaultKind, Node};
use pagi_egress::Outbound;
use tokio::sync::Notify;

use crate::{
    inbox::Allowance,
    keys::{self, KeyError, Signer},
    records::{ACCOUNTS, FOLLOWERS, HOME, Home, JOBS},
    remote::Remote,
    schedule::Schedule,
    settings::Settings,
    store::{Read, Store, StoreError, Transaction, blocking},
};

/// Seconds since 1970.
pub fn now_s() -> u64 {
    pagi_api::now_ms() / 1000
}

/// Locks something that stays sound even if a holder of the lock panicked.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl From<KeyError> for Fault {
    fn from(error: KeyError) -> Self {
        let next = "try again; if it stays so, restore the data directory from a backup";
        Self::new(FaultKind::Failed, error, next)
    }
}

/// An account that the settings name.
pub struct Actor {
    /// Its name.
    pub name: String,
    /// Its twin.
    pub twin_id: String,
    /// Its RSA key.
    pub signer: Signer,
}

/// The running bridge.
pub struct Site {
    /// Its settings.
    pub settings: Settings,
    /// Its database.
    pub store: Store,
    /// In the order of the settings.
    pub actors: Vec<Actor>,
    /// The node that started it.
    pub node: Node,
    /// Other servers.
    pub remote: Remote,
    /// See [`Home::seed`].
    pub seed: [u8; 32],
    /// How much other servers have sent lately.
    pub allowance: Mutex<Allowance>,
    /// The queues that hold jobs.
    pub schedule: Mutex<Schedule>,
    /// Told when the schedule has changed.
    pub changed: Notify,
}

impl Site {
    /// Opens the accounts that [`crate::accounts::prepare`] stored, and schedules the jobs that are left.
    ///
    /// # Errors
    /// A [`Fault`] if the store is damaged, or its followers know another address.
    pub async fn open(
        settings: Settings,
        store: Store,
        context: Context,
    ) -> Result<Arc<Self>, Fault> {
        let (wanted, folder) = (settings.clone(), context.state_dir.display().to_string());
        let seed = store.write(move |tx| settle(tx, &wanted, &folder)).await?;
        let mut actors = Vec::new();
        for name in settings.actors.iter().map(|wanted| wanted.name.clone()) {
            if let Some(account) = store.get(&ACCOUNTS, &name)? {
                actors.push(Actor {
                    signer: account.key.signer(settings.origin.key_url(&name))?,
                    twin_id: account.twin_id,
                    name,
                });
            }
        }
        let mut schedule = Schedule::default();
        for (key, _) in store.all(&JOBS, "")? {
            schedule.add(key.split(' ').next().unwrap_or_default(), now_s());
        }
        let outbound = match settings.local_peers {
            true => Outbound::new(context.egress),
            false => Outbound::public_only(context.egress),
        };
        Ok(Arc::new(Self {
            remote: Remote::new(outbound, settings.clone(), store.clone()),
            settings,
            store,
            actors,
            node: context.node,
            seed,
            allowance: Mutex::default(),
            schedule: Mutex::new(schedule),
            changed: Notify::new(),
        }))
    }

    /// The account of this name.
    pub fn actor(&self, name: &str) -> Option<&Actor> {
        self.actors.iter().find(|actor| actor.name == name)
    }

    /// Makes changes and schedules the queues that `change` lists, even if the caller stops waiting.
    ///
    /// # Errors
    /// As [`Store::write`].
    pub async fn write<R: Send + 'static, E: From<StoreError> + Send + 'static>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut Transaction<'_>, &mut Vec<String>) -> Result<R, E> + Send + 'static,
    ) -> Result<R, E> {
        let site = self.clone();
        blocking(move || {
            let mut queues = Vec::new();
            let result = site.store.write_now(|tx| change(tx, &mut queues))?;
            for queue in queues {
                lock(&site.schedule).add(&queue, now_s());
            }
            site.changed.notify_one();
            Ok(result)
        })
        .await
    }
}

/// Brings the store in line with the settings, and gives the seed.
fn settle(tx: &mut Transaction<'_>, settings: &Settings, folder: &str) -> Result<[u8; 32], Fault> {
    let origin = settings.origin.as_str().to_owned();
    let seed = match tx.get(&HOME, "")? {
        Some(home) if home.origin != origin && tx.count(&FOLLOWERS, "")? > 0 => {
            return Err(Fault::new(
                FaultKind::Conflict,
                format!("followers know these accounts at {}", home.origin),
                format!("keep that `url`, or delete {folder} to begin again without them"),
            ));
        }
        Some(home) => home.seed,
        None => keys::random()?,
    };
    tx.put(&HOME, "", &Home { origin, seed })?;
    for (key, follower) in tx.all(&FOLLOWERS, "")? {
        if settings.blocks(&follower.peer.id) {
            follower.remove(tx, key.split(' ').next().unwrap_or_default())?;
        }
    }
    Ok(seed)
}
