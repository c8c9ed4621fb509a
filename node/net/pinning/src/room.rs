//! The [`Pinning`] handle: it owns the state machines, persists them, and serves the control API.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, Weak},
};

use pagi_api::{ApiError, Thing, now_ms, parse_cid, storage::*};
use pagi_egress::Outbound;
use pagi_macros::dyn_async;
use pagi_messages::{Did, SigningIdentity, Verified};
use pagi_store::{Batch, Store};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, Notify},
    time::Instant,
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{
    Host, MAX_ADDRESSES, canonical, check_name,
    client::{self, Client},
    copies::{self, Copies},
    report::{MAX_BYTES, MAX_COPIES, PATIENCE_S, Policy, Report},
    service::{self, Service},
};

/// The prefix of all documents of this crate.
const DOCUMENTS: &str = "pinning/";
const SETTINGS: &str = "pinning/settings";
/// The default patience of a policy, in seconds. Long enough for a node to restart.
const DEFAULT_PATIENCE_S: u32 = 60;
/// How many nodes are notified of a new offer at once; the others learn of it when they next ask.
const GREETED: usize = 32;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Settings {
    services: Vec<NewService>,
    listen: Option<String>,
    offer: Offer,
}

/// The copies and the patience of a policy's next version, given the one before; `None` signs nothing.
type Terms<'a> = dyn Fn(Option<&Policy>) -> Option<(u8, u32)> + Sync + 'a;

pub(crate) struct State {
    settings: Settings,
    pub(crate) service: Service,
    pub(crate) copies: Copies,
    /// Roots that the user's own calls are fetching, and how many calls each.
    pub(crate) adding: BTreeMap<String, u64>,
    /// Roots that may be on disk, whole or in part; `None` until the first release after a start.
    pub(crate) on_disk: Option<BTreeSet<String>>,
    running: bool,
}

/// Durable storage; see the crate's documentation.
pub struct Pinning {
    this: Weak<Self>,
    identity: SigningIdentity,
    swarm: String,
    store: Store,
    web: Outbound,
    started: (u64, Instant),
    pub(crate) host: Box<dyn Host>,
    pub(crate) state: Mutex<State>,
    /// Held while roots are released, so that none is added between the decision and the removal.
    pub(crate) releasing: Mutex<()>,
    pub(crate) wake_watcher: Notify,
    pub(crate) wake_fetcher: Notify,
    pub(crate) stopped: CancellationToken,
}

impl Pinning {
    /// Loads the stored setup and resumes its work. `swarm` names the network that the node is in.
    ///
    /// # Errors
    /// [`ApiError`] if the store or one of this crate's documents cannot be read. Continuing without a document
    /// would delete the files that it keeps pinned.
    pub fn open(
        identity: SigningIdentity,
        swarm: String,
        store: Store,
        web: Outbound,
        host: Box<dyn Host>,
    ) -> Result<Arc<Self>, ApiError> {
        let damaged = |name: &str| ApiError::Internal(format!("the document {name} is damaged"));
        let settings: Settings = match store.document(SETTINGS)? {
            Some(document) => serde_json::from_value(document).map_err(|_| damaged(SETTINGS))?,
            None => Settings::default(),
        };
        let (me, now) = (identity.did().clone(), now_ms());
        let mut copies = Copies::new(me, swarm.clone(), settings.offer.clone(), now);
        let mut service = Service::default();
        let documents = store.documents(DOCUMENTS)?;
        let (set_up, has_services) = (!documents.is_empty(), !settings.services.is_empty());
        for (name, document) in documents {
            let loaded = match name.as_str() {
                SETTINGS => Some(()),
                name if name.starts_with(copies::DOCUMENTS) => copies.load(document),
                name => service.load(name, document),
            };
            loaded.ok_or_else(|| damaged(&name))?;
        }
        let room = Arc::new_cyclic(|this| Self {
            this: this.clone(),
            identity,
            swarm,
            store,
            web,
            started: (now, Instant::now()),
            host,
            state: Mutex::new(State {
                settings,
                service,
                copies,
                adding: BTreeMap::new(),
                on_disk: None,
                running: set_up,
            }),
            releasing: Mutex::default(),
            wake_watcher: Notify::new(),
            wake_fetcher: Notify::new(),
            stopped: CancellationToken::new(),
        });
        if set_up {
            room.clone().spawn_tasks();
        }
        if has_services {
            room.host.offer_tools(Some(room.clone()));
        }
        Ok(room)
    }

    /// Stops the tasks. Interrupted fetches resume at the next start.
    pub fn stop(&self) {
        self.stopped.cancel();
    }

    /// Answers another node's [`Report`]; `None` if the request is invalid or the store fails.
    pub async fn reply(&self, peer_id: &str, request: &[u8]) -> Option<Vec<u8>> {
        let from = Did::from_peer_id(peer_id).ok()?;
        let request = Report::decode(request)?;
        let mut state = self.state.lock().await;
        let answer = state.copies.answer(&from, request, self.now_ms());
        self.save(&mut state, false).await.ok()?;
        self.wake_watcher.notify_one();
        Some(answer.encode())
    }

    /// Monotonic time, in milliseconds since 1970.
    pub(crate) fn now_ms(&self) -> u64 {
        self.started.0 + self.started.1.elapsed().as_millis() as u64
    }

    /// Persists pending changes, including the settings if `settings` is set, and wakes the tasks.
    pub(crate) async fn save(&self, state: &mut State, settings: bool) -> Result<(), ApiError> {
        let mut changes = state.service.take_changes();
        changes.append(&mut state.copies.take_changes());
        if settings {
            changes.push((SETTINGS.to_owned(), Some(json!(state.settings))));
        }
        if changes.is_empty() {
            return Ok(());
        }
        let add = |batch: Batch, (name, value)| match value {
            Some(value) => batch.document(name, value),
            None => batch.document_gone(name),
        };
        let batch = changes.into_iter().fold(Batch::default(), add);
        self.store.write(batch).await?;
        self.wake(state);
        Ok(())
    }

    fn wake(&self, state: &mut State) {
        if !std::mem::replace(&mut state.running, true)
            && let Some(this) = self.this.upgrade()
        {
            this.spawn_tasks();
        }
        self.wake_watcher.notify_one();
        self.wake_fetcher.notify_one();
    }

    /// The name of the service, where there is just one.
    pub(crate) async fn only_service(&self) -> Result<String, ApiError> {
        let state = self.state.lock().await;
        let names: Vec<&str> = state.settings.services.iter().map(|it| &*it.name).collect();
        match names[..] {
            [name] => Ok(name.to_owned()),
            _ => Err(ApiError::invalid(format!(
                "say which `service`: {}",
                names.join(", ")
            ))),
        }
    }

    async fn client(&self, name: &str) -> Result<Client, ApiError> {
        let state = self.state.lock().await;
        let found = state.settings.services.iter().find(|it| it.name == name);
        let found = found.ok_or_else(|| missing(Thing::PinningService, name))?;
        Ok(self.client_of(found))
    }

    fn client_of(&self, service: &NewService) -> Client {
        Client {
            web: self.web.clone(),
            endpoint: service.endpoint.clone(),
            token: service.token.clone(),
        }
    }

    async fn addresses(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let mut addresses = self.host.addresses().await;
        addresses.retain(|address| seen.insert(address.clone()));
        addresses.truncate(MAX_ADDRESSES);
        addresses
    }

    /// Fetches `cid` and signs the next version of the policy of this name.
    pub(crate) async fn keep(
        &self,
        name: &str,
        cid: &str,
        make: &Terms<'_>,
    ) -> Result<(), ApiError> {
        let root = parse_cid(cid)?;
        {
            let _releasing = self.releasing.lock().await;
            let mut state = self.state.lock().await;
            *state.adding.entry(cid.to_owned()).or_default() += 1;
            if let Some(on_disk) = &mut state.on_disk {
                on_disk.insert(cid.to_owned());
            }
        }
        let held = self.host.hold(root, &[], MAX_BYTES).await;
        let mut state = self.state.lock().await;
        state.adding.entry(cid.to_owned()).and_modify(|n| *n -= 1);
        state.adding.retain(|_, calls| *calls > 0);
        self.wake(&mut state);
        let (bytes, old) = (held?, state.copies.own(name));
        let Some((copies, patience_s)) = make(old) else {
            return Ok(());
        };
        let policy = Policy {
            swarm: self.swarm.clone(),
            name: name.to_owned(),
            version: old.map_or(0, |old| old.version),
            cid: cid.to_owned(),
            bytes,
            copies,
            patience_s,
        };
        self.sign(&mut state, policy).await
    }

    /// Signs and stores the next version.
    async fn sign(&self, state: &mut State, mut policy: Policy) -> Result<(), ApiError> {
        // Use the clock as the version, so that it also supersedes policies signed before a data loss.
        policy.version = now_ms().max(policy.version.saturating_add(1));
        let policy = Verified::sign(&self.identity, policy).map_err(ApiError::internal)?;
        state.copies.set_own(policy, self.now_ms());
        self.save(state, false).await
    }

    /// This node's policy for its playbook, while it is in force in this swarm.
    pub(crate) fn playbook_policy<'a>(&self, state: &'a State) -> Option<&'a Policy> {
        let policy = state.copies.own(PLAYBOOK);
        policy.filter(|policy| policy.copies > 0 && policy.swarm == self.swarm)
    }
}

fn missing(what: Thing, id: &str) -> ApiError {
    let id = id.to_owned();
    ApiError::NotFound { what, id }
}

#[dyn_async]
impl Storage for Pinning {
    async fn view(&self) -> StorageView {
        let state = self.state.lock().await;
        let service = |service: &NewService| ServiceView {
            name: service.name.clone(),
            endpoint: service.endpoint.clone(),
        };
        let listen = state.settings.listen.clone();
        StorageView {
            services: state.settings.services.iter().map(service).collect(),
            friends: state.service.view(),
            listen: listen.filter(|_| state.service.has_friends()),
            offer: state.copies.offer().clone(),
            offer_used: state.copies.used(),
            policies: state.copies.view(),
        }
    }

    async fn add_service(&self, mut service: NewService) -> Result<(), ApiError> {
        check_name(&service.name)?;
        service.endpoint = client::endpoint(&service.endpoint)?;
        if service.token.is_empty() || !service.token.bytes().all(|it| it.is_ascii_graphic()) {
            return Err(ApiError::invalid("a token is one word of ASCII"));
        }
        self.client_of(&service).check().await?;
        let mut state = self.state.lock().await;
        let first = state.settings.services.is_empty();
        state.settings.services.retain(|it| it.name != service.name);
        state.settings.services.push(service);
        self.save(&mut state, true).await?;
        if first {
            self.host.offer_tools(self.this.upgrade());
        }
        Ok(())
    }

    async fn remove_service(&self, name: &str) -> Result<(), ApiError> {
        self.client(name).await?;
        let mut state = self.state.lock().await;
        state.settings.services.retain(|it| it.name != name);
        if state.settings.services.is_empty() {
            self.host.offer_tools(None);
        }
        self.save(&mut state, true).await
    }

    async fn remote_pins(&self, service: &str) -> Result<Vec<RemotePin>, ApiError> {
        self.client(service).await?.list(None).await
    }

    async fn pin_remote(&self, service: &str, what: RemoteContent) -> Result<RemotePin, ApiError> {
        let (root, client) = (canonical(&what.cid)?, self.client(service).await?);
        let mut known = client.list(Some(&what.cid)).await?.into_iter();
        let usable = |pin: &RemotePin| pin.status != "failed" && is_of(pin, &root);
        if let Some(pin) = known.find(usable) {
            return Ok(pin);
        }
        let (pin, delegates) = client.add(&what, &self.addresses().await).await?;
        // The service may be unable to dial this node, for example behind NAT.
        self.host.dial(&delegates).await;
        Ok(pin)
    }

    async fn unpin_remote(&self, service: &str, cid: &str) -> Result<Vec<RemotePin>, ApiError> {
        let (root, client) = (canonical(cid)?, self.client(service).await?);
        let mut pins = client.list(Some(cid)).await?;
        // If the service ignores the filter, the user's other pins must not be deleted.
        pins.retain(|pin| is_of(pin, &root));
        if pins.is_empty() {
            return Err(missing(Thing::Pin, cid));
        }
        for pin in &pins {
            client.remove(&pin.request_id).await?;
        }
        Ok(pins)
    }

    async fn listen(&self) -> Option<SocketAddr> {
        let state = self.state.lock().await;
        let listen = state.settings.listen.as_ref()?;
        listen.parse().ok().filter(|_| state.service.has_friends())
    }

    async fn add_friend(
        &self,
        friend: NewFriend,
        listen: SocketAddr,
    ) -> Result<Option<String>, ApiError> {
        check_name(&friend.name)?;
        let token = format!("pin_{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
        let mut state = self.state.lock().await;
        if friend.new_token {
            state.service.end_token(&friend.name);
        }
        let is_new = state.service.set_friend(&friend.name, &token, friend.quota);
        state.settings.listen = Some(listen.to_string());
        self.save(&mut state, true).await?;
        Ok(is_new.then_some(token))
    }

    async fn remove_friend(&self, name: &str) -> Result<(), ApiError> {
        let mut state = self.state.lock().await;
        if !state.service.remove_friend(name) {
            return Err(missing(Thing::Friend, name));
        }
        self.save(&mut state, false).await
    }

    async fn serve(&self, request: ServiceRequest) -> (u16, Option<Value>) {
        let (delegates, id) = (self.addresses().await, Uuid::new_v4().to_string());
        let mut state = self.state.lock().await;
        let answer = state.service.serve(&request, &delegates, id, now_ms());
        match self.save(&mut state, false).await {
            Ok(()) => answer,
            Err(_) => service::failure(500, "the node could not store the change"),
        }
    }

    async fn set_offer(&self, offer: Offer) -> Result<(), ApiError> {
        for owner in &offer.owners {
            let read = owner.parse::<Did>();
            read.map_err(|error| ApiError::invalid(error.to_string()))?;
        }
        let mut state = self.state.lock().await;
        state.settings.offer = offer.clone();
        state.copies.set_offer(offer, self.now_ms());
        self.save(&mut state, true).await?;
        let greeting = state.copies.greeting().encode();
        for node in self.host.nodes().into_iter().take(GREETED) {
            if let Some(this) = self.this.upgrade() {
                let greeting = greeting.clone();
                self.spawn(Box::pin(async move {
                    this.host.ask(&node, greeting).await;
                }));
            }
        }
        Ok(())
    }

    async fn add_policy(&self, wish: NewPolicy) -> Result<(), ApiError> {
        let patience_s = wish.patience_s.unwrap_or(DEFAULT_PATIENCE_S);
        if !(1..=MAX_COPIES).contains(&wish.copies) || !PATIENCE_S.contains(&patience_s) {
            return Err(ApiError::invalid(
                "a policy has 1 to 10 copies and a patience of 5 to 86400 seconds",
            ));
        }
        let name = wish.name.as_ref().unwrap_or(&wish.cid);
        if (name == PLAYBOOK) != (wish.cid == PLAYBOOK) {
            return Err(ApiError::invalid(
                "the playbook's policy is called `playbook`, and no other is",
            ));
        }
        let cid = match wish.cid.as_str() {
            PLAYBOOK => self.host.playbook_file().await?.to_string(),
            cid => canonical(cid)?,
        };
        check_name(name)?;
        {
            let copies = &self.state.lock().await.copies;
            let new = copies.own(name).is_none_or(|old| old.copies == 0);
            if new && copies.in_force(self.identity.did()) >= copies::PER_OWNER {
                return Err(ApiError::Conflict(
                    "a node has at most 256 policies; put files into a folder and keep that".into(),
                ));
            }
        }
        self.keep(name, &cid, &|_| Some((wish.copies, patience_s)))
            .await
    }

    async fn remove_policy(&self, name: &str) -> Result<(), ApiError> {
        let mut state = self.state.lock().await;
        let policy = state.copies.own(name).filter(|policy| policy.copies > 0);
        let mut policy = policy.ok_or_else(|| missing(Thing::Policy, name))?.clone();
        policy.copies = 0;
        self.sign(&mut state, policy).await
    }
}

fn is_of(pin: &RemotePin, root: &str) -> bool {
    canonical(&pin.cid).is_ok_and(|cid| cid == root)
}
