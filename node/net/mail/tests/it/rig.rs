//! The parts that mail is tested with: twins that run no goal, and a postman in place of a network.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering},
};

use pagi_api::{goal::GoalStatus, now_text};
use pagi_didcomm::{AnyDid, Party};
use pagi_identity::KeyStore;
use pagi_macros::dyn_async;
use pagi_mail::{
    Mail, MailError, ReceiveError,
    ports::{Courier, Delivered, DeliveryError, Freshness, ResearchResult, Stopped, Twins},
};
use pagi_messages::Did;
use pagi_policy::{EthicsConfig, EthicsGate};
use pagi_store::{Batch, Store, TwinRecord};
use serde_json::json;
use tokio::sync::Notify;
use uuid::Uuid;

/// Twins with the default ethics rules, and one answer to every question.
pub struct FakeTwins {
    gate: Arc<EthicsGate>,
    is_stopped: AtomicBool,
    changed: Notify,
    records: tokio::sync::Mutex<()>,
}

impl FakeTwins {
    /// Stops all twins, or lets them go on.
    pub fn set_stopped(&self, is_stopped: bool) {
        self.is_stopped.store(is_stopped, Ordering::Relaxed);
        self.changed.notify_one();
    }
}

#[dyn_async]
impl Twins for FakeTwins {
    fn ethics(&self) -> Result<Arc<EthicsGate>, MailError> {
        Ok(self.gate.clone())
    }

    fn stopped(&self, _: Option<&str>) -> Option<Stopped> {
        self.is_stopped.load(Ordering::Relaxed).then(|| Stopped {
            twin: false,
            detail: "a drill".into(),
        })
    }

    async fn orders_changed(&self) {
        self.changed.notified().await;
    }

    fn record_lock(&self) -> &tokio::sync::Mutex<()> {
        &self.records
    }

    async fn research(&self, _: &str, _: &Did, _: String) -> Result<ResearchResult, MailError> {
        Ok(ResearchResult {
            status: GoalStatus::Completed,
            output: "42".into(),
            artifact_cid: None,
        })
    }
}

/// A postman who keeps what he carries, and brings it to another node's mail where he is told one.
#[derive(Default)]
pub struct Postman {
    pub carried: Mutex<Vec<String>>,
    pub other: Mutex<Option<Mail>>,
    /// What he says in place of going.
    pub excuse: Mutex<Option<DeliveryError>>,
    /// Whether he forgets to say that he delivered.
    pub silent: Mutex<bool>,
    /// The endpoints that he posted to, and the DIDs that he fetched.
    pub reached: Mutex<Vec<String>>,
}

#[dyn_async]
impl Courier for Postman {
    fn check(&self, url: &str) -> Result<(), String> {
        if url.starts_with("http") {
            Ok(())
        } else {
            Err("only http may be posted to".into())
        }
    }

    async fn deliver(
        &self,
        _: &Did,
        _: Option<&str>,
        packed: &str,
    ) -> Result<Delivered, DeliveryError> {
        if let Some(excuse) = self.excuse.lock().unwrap().clone() {
            return Err(excuse);
        }
        self.carried.lock().unwrap().push(packed.to_owned());
        let Some(other) = self.other.lock().unwrap().clone() else {
            return Err(DeliveryError::Later("nobody is there".into()));
        };
        match other.receive_message(packed).await {
            Ok(_) if *self.silent.lock().unwrap() => {
                Err(DeliveryError::Later("no receipt came".into()))
            }
            Ok(_) | Err(ReceiveError::Replayed) => Ok(Delivered::Stored),
            Err(error) => Err(DeliveryError::Never(error.to_string())),
        }
    }

    async fn deliver_quietly(&self, to: &Did, packed: &str) -> Result<Delivered, DeliveryError> {
        self.deliver(to, None, packed).await
    }

    async fn post(&self, url: &str, _: &str) -> Result<(), DeliveryError> {
        self.reached.lock().unwrap().push(url.to_owned());
        Ok(())
    }

    async fn fetch_party(&self, did: &AnyDid, _: Freshness) -> Result<Party, DeliveryError> {
        self.reached.lock().unwrap().push(did.to_string());
        crate::outsiders::web_party(did).ok_or(DeliveryError::Never("not found".into()))
    }
}

/// A node's mail and what it is joined to.
pub struct Rig {
    pub postman: Arc<Postman>,
    pub mail: Mail,
    pub store: Store,
    pub keys: KeyStore,
    pub twins: Arc<FakeTwins>,
    _dir: tempfile::TempDir,
}

impl Rig {
    /// Makes a twin.
    pub async fn twin(&self) -> TwinRecord {
        let twin_id = Uuid::new_v4().to_string();
        let record = TwinRecord {
            did: self.keys.new_twin(&twin_id).unwrap().did().to_string(),
            twin_id,
            state: json!({"status": "active"}),
            created_at: now_text(),
            updated_at: now_text(),
        };
        let batch = Batch::new().twin(record.clone());
        self.store.write(batch).await.unwrap();
        record
    }

    /// Mail for the same twins, with another courier.
    pub fn mail_with(&self, courier: Arc<dyn Courier>) -> Mail {
        Mail::new(
            self.store.clone(),
            self.keys.clone(),
            self.twins.clone(),
            courier,
        )
    }
}

pub fn rig() -> Rig {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let keys = KeyStore::open(&dir.path().join("keys")).unwrap();
    let postman = Arc::new(Postman::default());
    let twins = Arc::new(FakeTwins {
        gate: Arc::new(EthicsGate::new(EthicsConfig::default()).unwrap()),
        is_stopped: AtomicBool::new(false),
        changed: Notify::new(),
        records: tokio::sync::Mutex::default(),
    });
    Rig {
        mail: Mail::new(store.clone(), keys.clone(), twins.clone(), postman.clone()),
        postman,
        store,
        keys,
        twins,
        _dir: dir,
    }
}
