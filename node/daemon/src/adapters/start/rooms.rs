//! Opens each component with its settings.

use std::{path::Path, sync::Arc};

use pagi_cli::{
    CliError,
    config::{Config, PluginGrant, variables_without_effect},
    lost_keys, passphrase, store_advice, swarms,
};
use pagi_gateway::GatewayConfig;
use pagi_hive::{ElectionConfig, Hive, HiveConfig, HiveError, git::Bridge};
use pagi_identity::KeyStore;
use pagi_mail::{Mail, MailboxClient, MailboxServer, SwarmCourier};
use pagi_membership::{Gate, GateConfig};
use pagi_messages::{SigningIdentity, wire};
use pagi_playbook::Genesis;
use pagi_plugin_host::{AddressCheck, HostConfig, ToolHost};
use pagi_store::Store;
use pagi_swarm::{Inbound, Swarm, SwarmConfig, SwarmError};
use pagi_twin::{Engine, Mind, MindConfig};
use pagi_update::{UpdateFolder, Updater};
use pagi_work::{Driver, Work};
use tokio::task::JoinHandle;

use super::{RESTORE, RESTORE_STORE};
use crate::adapters::{
    Gateway, announcements, cannot, content, evaluate, joining, last_seen::Heard, mail::MailTwins,
    network, pinning, place::Place, reach, reputation, updates, work,
};

/// What every component depends on.
pub(super) struct Base<'a> {
    data_dir: &'a Path,
    config: &'a Config,
    pub store: Store,
    pub identity: SigningIdentity,
    pub place: Place,
}

impl<'a> Base<'a> {
    /// The store, the keys, and the swarm that the node belongs to.
    pub(super) async fn open(
        data_dir: &'a Path,
        config: &'a Config,
    ) -> Result<(Self, KeyStore), CliError> {
        let store = Store::open(data_dir)
            .map_err(|error| cannot("the store", &error, &store_advice(&error)))?;
        let storage = &config.storage;
        store
            .budgets()
            .enforce(storage.rates(), storage.reserve(data_dir));
        // Check before a key is generated: a lost key must not be replaced.
        lost_keys::missing(data_dir, &store)?;
        let keys = passphrase::open_keys(data_dir, &config.passphrase)?;
        let seed = keys
            .node_seed()
            .map_err(|error| cannot("the node's key", &error, lost_keys::RESTORE_KEY))?;
        let identity = SigningIdentity::from_seed(&seed);
        lost_keys::remember(&store, identity.did()).await?;
        let recovered = keys.recover_twins(&store, pagi_api::now_ms()).await;
        for twin_id in recovered.map_err(|error| cannot("the twins", &error, RESTORE_STORE))? {
            tracing::warn!(
                twin_id,
                "the store lacked a twin, which was taken up from its key; `pagi doctor` says how to get \
                 its notes back"
            );
        }
        let place = Place::of(data_dir, config, &identity)?;
        store
            .enter_swarm(config.node.swarm.clone(), place.network.clone())
            .await
            .map_err(|error| cannot("the store", &error, RESTORE_STORE))?;
        let base = Self {
            data_dir,
            config,
            store,
            identity,
            place,
        };
        Ok((base, keys))
    }

    fn known_peers(&self) -> Result<Vec<String>, CliError> {
        let peers = self.store.peers();
        peers.map_err(|error| cannot("the store", &error, RESTORE_STORE))
    }

    fn network(&self, keys: &KeyStore) -> Result<SwarmConfig, CliError> {
        let seed = keys
            .node_seed()
            .map_err(|error| cannot("the node's key", &error, lost_keys::RESTORE_KEY))?;
        Ok(SwarmConfig {
            secret_key: seed,
            data_dir: self.data_dir.to_owned(),
            swarm: self.place.network.clone(),
            listen: self.place.listen.clone(),
            bootstrap: self.place.bootstrap.clone(),
            mdns: self.config.node.mdns,
            limits: reach::limits(&self.config.network),
        })
    }

    pub(super) async fn swarm(&self, keys: &KeyStore) -> Result<(Swarm, Inbound), CliError> {
        let options = reach::options(self.config, self.place.created(), self.known_peers()?);
        let started = pagi_swarm::start_with(self.network(keys)?, options);
        let (swarm, inbound) = started.await.map_err(|error| {
            let next = match &error {
                SwarmError::BadConfig { .. } => "correct that setting in config.toml",
                _ => "choose other addresses: --listen /ip4/0.0.0.0/tcp/0",
            };
            cannot("the network", &error, next)
        })?;
        swarm.set_reserve(self.store.budgets().reserve().bytes);
        reach::enforce_bans(&self.store, &swarm)
            .await
            .map_err(|error| cannot("the bans", &error, "restore the store from a backup"))?;
        Ok((swarm, inbound))
    }

    /// Subscribes to the swarm's topics.
    pub(super) async fn topics(&self, swarm: &Swarm) -> Result<network::Topics, CliError> {
        let name = &self.place.network;
        let topics = network::Topics {
            coordination: wire::coordination_topic(name),
            election: wire::election_topic(name),
            work: wire::work_topic(name),
        };
        let admission = pagi_messages::wire::admission_topic(name);
        for topic in [
            &topics.coordination,
            &topics.election,
            &topics.work,
            &admission,
        ] {
            subscribe(swarm, topic).await?;
        }
        Ok(topics)
    }

    /// The genesis of the swarm's playbook.
    pub(super) fn genesis(&self) -> Result<Genesis, CliError> {
        match &self.place.known {
            Some(known) => Ok(known.playbook.clone()),
            None => swarms::starter(&self.place.name),
        }
    }

    pub(super) async fn hive(
        &self,
        genesis: &Genesis,
        sandbox: &Arc<evaluate::Sandbox>,
        network: &Arc<network::Network>,
        gateway: &Arc<Gateway>,
    ) -> Result<Hive, CliError> {
        let expected = !self.place.bootstrap.is_empty() || !self.known_peers()?.is_empty();
        let config = HiveConfig {
            identity: self.identity.clone(),
            genesis: genesis.clone(),
            election: election(expected),
            review: self.config.hive.review,
            canary: self.config.hive.canary(),
            patience: Default::default(),
            evaluate: Some(sandbox.clone()),
            tools: gateway.clone(),
        };
        let hive = Hive::start(config, self.store.clone(), network.clone(), network.clone());
        hive.await.map_err(|error| {
            let next = match error {
                HiveError::History(_) | HiveError::NotACid(_) => {
                    "`pagi playbook verify` names the first bad link; then restore the data \
                     directory from a backup"
                }
                _ => RESTORE,
            };
            cannot("the hive", &error, next)
        })
    }

    pub(super) fn gate(
        &self,
        swarm: &Swarm,
        keys: &KeyStore,
        playbook: &Genesis,
        neighbours: Arc<network::HivePort>,
    ) -> Result<(Gate, JoinHandle<()>), CliError> {
        let known = self.place.known.clone();
        let known = known.map(|known| pagi_membership::KnownSwarm {
            block: known.block,
            bootstrap: known.bootstrap,
            key: known.key,
            invitation: known.invitation,
            secret: known.secret,
        });
        let config = GateConfig {
            identity: self.identity.clone(),
            name: self.place.name.clone(),
            network: self.place.network.clone(),
            known,
            joining: joining::of(self.config, playbook, self.network(keys)?)?,
        };
        Gate::open(config, self.store.clone(), swarm.clone(), neighbours)
            .map_err(|error| cannot("who belongs to the swarm", &error, RESTORE))
    }

    pub(super) async fn tools(&self) -> Result<Arc<Gateway>, CliError> {
        let plugins = &self.config.plugins;
        let config = GatewayConfig {
            data_dir: self.data_dir.to_owned(),
            scan: (plugins.auto_discover && !plugins.dir.is_empty())
                .then(|| plugins.dir.clone().into()),
            grant_all_plugins: plugins.grant == PluginGrant::All,
        };
        pagi_gateway::Gateway::open(
            host(self.config, self.data_dir)?,
            self.store.clone(),
            config,
        )
        .await
        .map(|gateway| Arc::new(Gateway(gateway)))
        .map_err(|error| {
            cannot(
                "the tools",
                &error,
                "check the rights of the data directory",
            )
        })
    }

    pub(super) fn courier(
        &self,
        swarm: &Swarm,
        directory: Arc<network::HivePort>,
    ) -> Result<(Arc<MailboxServer>, Arc<SwarmCourier>), CliError> {
        let offers = self.config.mailbox.offer.unwrap_or(false);
        let keeper = MailboxServer::open(self.identity.clone(), self.store.clone(), offers)
            .map_err(|error| cannot("the mailboxes", &error, RESTORE))?;
        let keeper = Arc::new(keeper);
        let egress = self.config.egress.clone();
        let courier = SwarmCourier::new(swarm.clone(), directory, egress, keeper.clone());
        Ok((keeper, Arc::new(courier)))
    }

    pub(super) fn mind(
        &self,
        keys: KeyStore,
        gateway: Arc<Gateway>,
        hive: Arc<network::HivePort>,
    ) -> Result<Mind, CliError> {
        let config = MindConfig {
            // A placeholder until the models are opened.
            engine: Engine::Planner,
            ethics: self.config.ethics(),
            allowed_acts: self.config.actuator.allow.clone(),
            files: self.data_dir.join("twins"),
            permission: self.config.tools.mode,
            task_tools: self.config.work.tools.clone(),
            models: pagi_model::Models::open(self.data_dir),
        };
        Mind::new(self.store.clone(), keys, gateway, hive, config)
            .map_err(|error| cannot("the mind", &error, "correct [ethics] in config.toml"))
    }

    pub(super) fn mail(&self, mind: &Mind, courier: Arc<SwarmCourier>) -> Mail {
        let twins = Arc::new(MailTwins(mind.clone()));
        Mail::new(self.store.clone(), mind.keys().clone(), twins, courier)
    }

    pub(super) fn work(
        &self,
        swarm: &Swarm,
        mind: &Mind,
        topic: String,
    ) -> Result<(Work, Driver), CliError> {
        pagi_work::open(pagi_work::Parts {
            identity: self.identity.clone(),
            config: self.config.work.machine(),
            store: self.store.clone(),
            wire: Arc::new(work::TaskWire {
                swarm: swarm.clone(),
                topic,
            }),
            bench: Arc::new(work::TaskBench {
                mind: mind.clone(),
                section: self.config.work.clone(),
            }),
        })
        .map_err(|error| cannot("the tasks of the swarm", &error, RESTORE))
    }

    /// The swarm's announcements, and the authorities that this node trusts.
    pub(super) async fn board(
        &self,
        swarm: &Swarm,
        hive: &Hive,
        mind: &Mind,
        mail: &Mail,
    ) -> Result<Arc<announcements::Board>, CliError> {
        let mut founders = self.config.founders()?;
        if let Some(known) = self.place.created() {
            founders.extend(known.block.genesis().founders.iter().cloned());
        }
        let keys = Arc::new(reputation::TwinKeys {
            keys: mind.keys().clone(),
            mail: mail.clone(),
            store: self.store.clone(),
        });
        let me = self.identity.did().clone();
        let updater = |board: &std::sync::Weak<_>| {
            Updater::new(
                UpdateFolder::of(self.data_dir),
                self.identity.clone(),
                Arc::new(content::ContentNode::new(
                    swarm.clone(),
                    hive.clone(),
                    self.store.clone(),
                )),
                Box::new(updates::BoardPeers(board.clone())),
                self.config.passphrase.must_be_typed(self.data_dir),
            )
        };
        let board = Arc::new_cyclic(|board| {
            announcements::Board::new(
                swarm.clone(),
                hive.clone(),
                (mind.clone(), mail.clone()),
                pagi_trust::Credentials::new(me, self.store.clone(), keys),
                updater(board),
                self.place.network.clone(),
                announcements::Authority {
                    obeys_orchestrator: self.config.node.obey_orchestrator || !founders.is_empty(),
                    founders,
                },
            )
        });
        mail.set_reputation(Arc::new(reputation::Reputation(Arc::downgrade(&board))));
        subscribe(swarm, &board.topic).await?;
        Ok(board)
    }

    pub(super) fn pinning(
        &self,
        swarm: &Swarm,
        hive: &Hive,
        files: &content::ContentNode,
        gateway: &Arc<Gateway>,
    ) -> Result<Arc<pagi_pinning::Pinning>, CliError> {
        let rooms = pinning::Rooms {
            swarm: swarm.clone(),
            hive: hive.clone(),
            files: files.clone(),
            gateway: gateway.clone(),
        };
        let (identity, network) = (self.identity.clone(), self.place.network.clone());
        let web = pagi_egress::Outbound::new(self.config.egress.clone());
        pagi_pinning::Pinning::open(identity, network, self.store.clone(), web, Box::new(rooms))
            .map_err(|error| cannot("the pins and copies", &error, RESTORE))
    }

    pub(super) fn git(
        &self,
        hive: &Hive,
    ) -> Result<Option<(Bridge, impl Future<Output = ()> + Send + use<>)>, CliError> {
        let (store, hive) = (self.store.clone(), hive.clone());
        Bridge::open(&self.config.hive.git, self.data_dir, store, hive).map_err(|error| {
            cannot(
                "the Git bridge",
                &error,
                "correct [hive.git] in config.toml",
            )
        })
    }

    pub(super) fn collector(
        &self,
        swarm: &Swarm,
        mail: &Mail,
        post: Arc<SwarmCourier>,
    ) -> Result<Arc<MailboxClient>, CliError> {
        Ok(Arc::new(MailboxClient {
            mail: mail.clone(),
            swarm: swarm.clone(),
            store: self.store.clone(),
            post,
            keepers: self.config.keepers()?,
            wake: Default::default(),
        }))
    }

    pub(super) fn heard(&self, hive: &Hive) -> Result<Arc<Heard>, CliError> {
        let heard =
            Heard::open(hive.clone(), self.store.clone(), &self.place.network).map(Arc::new);
        heard.map_err(|error| cannot("the store", &error, RESTORE_STORE))
    }
}

async fn subscribe(swarm: &Swarm, topic: &str) -> Result<(), CliError> {
    let subscribed = swarm.subscribe(topic).await;
    subscribed.map_err(|error| cannot("the gossip topic", &error, "report this as a bug"))
}

/// Logs a warning for each setting that may not do what the user expects.
pub(super) fn warn_of_settings(config: &Config, gateway: &Gateway) {
    for doubt in config.doubts(|name| gateway.host().get(name).is_some()) {
        tracing::warn!("{doubt}");
    }
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in variables_without_effect(variables) {
        tracing::warn!("the variable {name} has no effect; settings are in config.toml");
    }
}

/// A node with known peers waits for their MO before it starts an election.
fn election(expected: bool) -> ElectionConfig {
    const JOIN_MS: u64 = 8_000;
    ElectionConfig {
        join_ms: if expected { JOIN_MS } else { 0 },
        ..ElectionConfig::default()
    }
}

fn host(config: &Config, data_dir: &Path) -> Result<ToolHost, CliError> {
    ToolHost::new(HostConfig {
        // Only the node's user registers tools, and may read those files anyway.
        allow_any_path: true,
        egress: config.egress.clone(),
        data_dir: Some(data_dir.to_owned()),
        passphrase_file: config.passphrase.file.clone(),
        address_check: Some(AddressCheck::of(config.egress.clone())),
        ..HostConfig::default()
    })
    .map_err(|error| cannot("the plugin host", &error, "report this as a bug"))
}
