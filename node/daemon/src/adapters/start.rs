//! How a node starts: one room after the other, each with what it needs of those before it.

use std::{path::Path, sync::Arc, time::Instant};

use pagi_cli::{
    CliError,
    config::{Config, PluginGrant, variables_without_effect},
    lost_keys, passphrase, store_advice, swarms,
};
use pagi_gateway::{GatewayConfig, McpServers};
use pagi_hive::{ElectionConfig, Hive, HiveConfig, HiveError, git::Bridge};
use pagi_mail::{MailboxClient, MailboxServer, SwarmCourier, address_record};
use pagi_membership::{Copies, Gate};
use pagi_messages::{SigningIdentity, wire};
use pagi_playbook::Genesis;
use pagi_plugin_host::{AddressCheck, HostConfig, ToolHost};
use pagi_replication::Log;
use pagi_store::Store;
use pagi_swarm::{Inbound, Swarm, SwarmConfig, SwarmError};
use pagi_twin::{Mind, MindConfig, identity::KeyStore, inference::Engine};
use pagi_update::{UpdateFolder, Updater};
use pagi_work::{Driver, Work};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{
    Gateway, PagiNode, Running, announcements, cannot, content, evaluate, gateway::ForServers,
    inbound, last_seen, models::ModelRoom, network, node_tools, peer_exchange, pinning,
    place::Place, reach, reputation, work,
};

/// What every room rests on.
struct Base<'a> {
    data_dir: &'a Path,
    config: &'a Config,
    store: Store,
    identity: SigningIdentity,
    place: Place,
}

impl Running {
    /// Starts a node in `data_dir`. The control API is started by the caller, over [`Running::node`].
    ///
    /// # Errors
    /// [`CliError`] with the room that failed and a next step.
    pub async fn start(data_dir: &Path, config: &Config) -> Result<Self, CliError> {
        let started = Instant::now();
        let (base, keys) = Base::open(data_dir, config).await?;
        let (swarm, delivered) = base.swarm(&keys).await?;
        let topics = base.topics(&swarm).await?;
        let work_topic = topics.work.clone();
        let (log, sleeping) = Log::open(
            base.store.clone(),
            base.identity.did().clone(),
            network::glance,
        )
        .map_err(|error| cannot("the log of messages", &error, "restore it from a backup"))?;
        let network = Arc::new(network::Network::new(swarm.clone(), topics, log.clone()));
        let genesis = base.genesis()?;
        let sandbox = Arc::new(evaluate::Sandbox::open(&config.hive.suite)?);
        let hive = base.hive(&genesis, &sandbox, &network).await?;
        let port = Arc::new(network::HivePort(hive.clone()));
        let (gate, gatekeeper) = base.gate(&swarm, port.clone())?;
        let gateway = base.tools().await?;
        sandbox.see(gateway.clone());
        let (keeper, courier) = base.mail(&swarm, port.clone())?;
        let mind = base.mind(keys, gateway.clone(), port, courier.clone())?;
        let settled = mind.fail_interrupted_calls().await;
        settled.map_err(|error| cannot("the approvals", &error, RESTORE))?;
        let models = ModelRoom::open(base.identity.did(), &mind, &swarm, data_dir, config)?;
        let (work, driver) = base.work(&swarm, &mind, work_topic)?;
        let market = work::Market::new(work.clone(), hive.clone(), mind.clone());
        let board = base.board(&swarm, &hive, &mind).await?;
        let collector = Arc::new(MailboxClient {
            mind: mind.clone(),
            swarm: swarm.clone(),
            store: base.store.clone(),
            post: courier,
            keepers: config.keepers()?,
            wake: Default::default(),
        });
        let (git, mirror) = base.git(&hive)?.unzip();
        let files = content::ContentNode::new(swarm.clone(), hive.clone(), base.store.clone());
        node_tools::register(
            &gateway,
            &mind,
            &hive,
            &market,
            &board,
            &files,
            git.as_ref(),
        )
        .map_err(|error| cannot("the native tools", &error, "report this as a bug"))?;
        let scheduler =
            super::schedules::open(&base.store, &mind, &gateway, base.identity.did(), data_dir)
                .map_err(|error| cannot("the schedules", &error, RESTORE))?;
        let rooms = pinning::Rooms(swarm.clone(), hive.clone(), files.clone(), gateway.clone());
        let pinning = base.pinning(rooms)?;
        let plugins_seen = gateway.sight().await;
        gateway.discover().await;
        let needs = Arc::new(ForServers(mind.clone(), files));
        let mcp_servers = McpServers::open(&gateway, needs.clone()).await;
        let agents = pagi_gateway::Agents::open(&gateway, needs)
            .map_err(|error| cannot("the added agents", &error, RESTORE))?;
        warn_of_settings(config, &gateway);

        let heard = last_seen::Heard::open(hive.clone(), base.store.clone(), &base.place.network);
        let heard = heard.map_err(|error| cannot("the store", &error, RESTORE_STORE))?;
        let heard = Arc::new(heard);
        let awake = sleeping.run(Arc::new(network::Members {
            swarm: swarm.clone(),
            hive: hive.clone(),
            gate: gate.clone(),
        }));
        let came = Arc::new(tokio::sync::Notify::new());
        let copies = Arc::new(Copies::default());
        let rooms = Arc::new(inbound::Rooms {
            lender: models.lender.clone(),
            pinning: pinning.clone(),
            copies: copies.clone(),
            hive: hive.clone(),
            mind: mind.clone(),
            board: board.clone(),
            keeper: keeper.clone(),
            collector: collector.clone(),
            work,
            network,
            gate: gate.clone(),
            came: came.clone(),
        });
        let mut pumps = inbound::deliver(delivered, rooms);
        pumps.extend([gatekeeper, awake]);
        pumps.extend(mirror.map(tokio::spawn));
        pumps.push(reach::keep_peers(base.store.clone(), swarm.clone(), came));
        pumps.extend(base.mail_tasks(&swarm, &mind, &keeper, collector)?);
        let stop_work = CancellationToken::new();
        let work = tokio::spawn(driver.run(stop_work.clone()));

        let document = config.did_document(base.identity.did())?;
        let node = Arc::new(PagiNode {
            identity: base.identity,
            swarm_name: base.place.name,
            document,
            bootstrap: base.place.bootstrap,
            genesis,
            store: base.store.clone(),
            swarm: swarm.clone(),
            log,
            hive: hive.clone(),
            mind,
            models,
            copies,
            mcp_servers,
            agents,
            a2a: Default::default(),
            scheduler,
            pinning,
            activity: Arc::default(),
            config_file: data_dir.join("config.toml"),
            gateway,
            market,
            gate,
            relays: config.network.relay_server,
            board,
            keeper,
            heard: heard.clone(),
            started,
            banning: Default::default(),
        });
        node.announce_twins()
            .await
            .map_err(|error| cannot("the twins", &error, "report this as a bug"))?;
        let a2a = super::agents::open(&node)
            .map_err(|error| cannot("the tasks of agents", &error, RESTORE))?;
        node.a2a.get_or_init(|| a2a);
        pumps.extend(node.upkeep(plugins_seen));
        Ok(Self {
            schedules: tokio::spawn(node.scheduler.clone().drive()),
            node,
            hive,
            swarm,
            store: base.store,
            heard,
            pumps,
            work,
            stop_work,
        })
    }
}

impl PagiNode {
    /// Starts what keeps the node's knowledge fresh.
    fn upkeep(&self, plugins_seen: Option<pagi_gateway::Sight>) -> [JoinHandle<()>; 9] {
        let gateway = self.gateway.clone();
        [
            tokio::spawn(async move { gateway.watch(plugins_seen).await }),
            peer_exchange::spawn(self.swarm.clone(), self.hive.clone(), self.gate.clone()),
            tokio::spawn(self.board.clone().keep_asking()),
            tokio::spawn(self.board.updater.clone().drive()),
            tokio::spawn(self.heard.clone().watch()),
            tokio::spawn(content::announce_pins(self.swarm.clone())),
            tokio::spawn(self.mind.clone().read_ahead()),
            tokio::spawn(self.copies.clone().watch(self.swarm.clone())),
            tokio::spawn(self.activity.clone().count(&self.store)),
        ]
    }
}

/// What to do where a part of the data directory cannot be read.
const RESTORE: &str = "restore the data directory from a backup";
/// What to do where the store cannot be read.
const RESTORE_STORE: &str = "restore it from a backup";

impl<'a> Base<'a> {
    /// The store, the keys, and the swarm that the node belongs to.
    async fn open(data_dir: &'a Path, config: &'a Config) -> Result<(Self, KeyStore), CliError> {
        let store = Store::open(data_dir)
            .map_err(|error| cannot("the store", &error, &store_advice(&error)))?;
        // Before a key is made: one that is lost must not be replaced.
        lost_keys::missing(data_dir, &store)?;
        let keys = passphrase::open_keys(data_dir, &config.passphrase)?;
        let seed = keys
            .node_seed()
            .map_err(|error| cannot("the node's key", &error, RESTORE_STORE))?;
        let identity = SigningIdentity::from_seed(&seed);
        lost_keys::remember(&store, identity.did()).await?;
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

    async fn swarm(&self, keys: &KeyStore) -> Result<(Swarm, Inbound), CliError> {
        let seed = keys
            .node_seed()
            .map_err(|error| cannot("the node's key", &error, RESTORE_STORE))?;
        let (config, place) = (self.config, &self.place);
        let started = pagi_swarm::start_with(
            SwarmConfig {
                secret_key: seed,
                data_dir: self.data_dir.to_owned(),
                swarm: place.network.clone(),
                listen: place.listen.clone(),
                bootstrap: place.bootstrap.clone(),
                mdns: config.node.mdns,
                limits: reach::limits(&config.network),
            },
            reach::options(config, place.known.as_ref(), self.known_peers()?),
        );
        let (swarm, inbound) = started.await.map_err(|error| {
            let next = match &error {
                SwarmError::BadConfig { .. } => "correct that setting in config.toml",
                _ => "choose other addresses: --listen /ip4/0.0.0.0/tcp/0",
            };
            cannot("the network", &error, next)
        })?;
        reach::enforce_bans(&self.store, &swarm)
            .await
            .map_err(|error| cannot("the bans", &error, "restore the store from a backup"))?;
        Ok((swarm, inbound))
    }

    /// Listens to the swarm's topics.
    async fn topics(&self, swarm: &Swarm) -> Result<network::Topics, CliError> {
        let name = &self.place.network;
        let topics = network::Topics {
            coordination: wire::coordination_topic(name),
            election: wire::election_topic(name),
            work: wire::work_topic(name),
        };
        let admission = pagi_membership::topic(name);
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

    /// What the swarm's playbook starts from.
    fn genesis(&self) -> Result<Genesis, CliError> {
        match &self.place.known {
            Some(known) => Ok(known.playbook.clone()),
            None => swarms::starter(&self.place.name),
        }
    }

    async fn hive(
        &self,
        genesis: &Genesis,
        sandbox: &Arc<evaluate::Sandbox>,
        network: &Arc<network::Network>,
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

    fn gate(
        &self,
        swarm: &Swarm,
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
        Gate::open(
            self.identity.clone(),
            self.place.name.clone(),
            self.place.network.clone(),
            known,
            self.store.clone(),
            swarm.clone(),
            neighbours,
        )
        .map_err(|error| cannot("who belongs to the swarm", &error, RESTORE))
    }

    async fn tools(&self) -> Result<Arc<Gateway>, CliError> {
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

    fn mail(
        &self,
        swarm: &Swarm,
        directory: Arc<network::HivePort>,
    ) -> Result<(Arc<MailboxServer>, Arc<SwarmCourier>), CliError> {
        let offers = self.config.mailbox.offer.unwrap_or(false);
        let keeper = MailboxServer::open(self.identity.clone(), self.store.clone(), offers)
            .map_err(|error| cannot("the mailboxes", &error, RESTORE))?;
        let keeper = Arc::new(keeper);
        let egress = self.config.egress.clone();
        let courier = SwarmCourier::new(swarm.clone(), directory, egress, keeper.clone())
            .map_err(|error| cannot("the HTTP client", &error, "report this as a bug"))?;
        Ok((keeper, Arc::new(courier)))
    }

    fn mind(
        &self,
        keys: KeyStore,
        gateway: Arc<Gateway>,
        hive: Arc<network::HivePort>,
        courier: Arc<SwarmCourier>,
    ) -> Result<Mind, CliError> {
        let config = MindConfig {
            // Until the models are opened.
            engine: Engine::Planner,
            ethics: self.config.ethics(),
            allowed_acts: self.config.actuator.allow.clone(),
            files: self.data_dir.join("twins"),
            permission: self.config.tools.mode,
            models: pagi_model::Models::open(self.data_dir),
        };
        Mind::new(self.store.clone(), keys, gateway, hive, courier, config)
            .map_err(|error| cannot("the mind", &error, "correct [ethics] in config.toml"))
    }

    fn work(&self, swarm: &Swarm, mind: &Mind, topic: String) -> Result<(Work, Driver), CliError> {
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

    /// The notices of the swarm, and whom this node believes.
    async fn board(
        &self,
        swarm: &Swarm,
        hive: &Hive,
        mind: &Mind,
    ) -> Result<Arc<announcements::Board>, CliError> {
        let mut founders = self.config.founders()?;
        if let Some(known) = &self.place.known {
            founders.extend(known.block.genesis().founders.iter().cloned());
        }
        let keys = Arc::new(reputation::TwinKeys {
            mind: mind.clone(),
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
                Box::new(super::updates::BoardPeers(board.clone())),
                self.config.passphrase.must_be_typed(self.data_dir),
            )
        };
        let board = Arc::new_cyclic(|board| {
            announcements::Board::new(
                swarm.clone(),
                hive.clone(),
                mind.clone(),
                pagi_trust::Credentials::new(me, self.store.clone(), keys),
                updater(board),
                self.place.network.clone(),
                announcements::Authority {
                    obeys_orchestrator: self.config.node.obey_orchestrator || !founders.is_empty(),
                    founders,
                },
            )
        });
        mind.believes(Arc::new(reputation::Reputation(Arc::downgrade(&board))));
        subscribe(swarm, &board.topic).await?;
        Ok(board)
    }

    fn pinning(&self, rooms: pinning::Rooms) -> Result<Arc<pagi_pinning::Pinning>, CliError> {
        let (identity, network) = (self.identity.clone(), self.place.network.clone());
        let web = pagi_egress::Outbound::new(self.config.egress.clone());
        pagi_pinning::Pinning::open(identity, network, self.store.clone(), web, Box::new(rooms))
            .map_err(|error| cannot("the pins and copies", &error, RESTORE))
    }

    fn git(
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

    /// What sends and fetches mail as long as the node runs.
    fn mail_tasks(
        &self,
        swarm: &Swarm,
        mind: &Mind,
        keeper: &Arc<MailboxServer>,
        collector: Arc<MailboxClient>,
    ) -> Result<Vec<JoinHandle<()>>, CliError> {
        mind.resume_research()
            .map_err(|error| cannot("the inboxes", &error, "report this as a bug"))?;
        let (swarm, identity) = (swarm.clone(), self.identity.clone());
        let (outbox, sweeper) = (mind.clone(), keeper.clone());
        let mut tasks = vec![
            tokio::spawn(address_record::announce(swarm, identity, mind.clone())),
            tokio::spawn(async move { sweeper.sweep().await }),
            tokio::spawn(async move { outbox.run_outbox().await }),
        ];
        if self.config.mailbox.collect {
            tasks.push(tokio::spawn(collector.run()));
        }
        Ok(tasks)
    }
}

async fn subscribe(swarm: &Swarm, topic: &str) -> Result<(), CliError> {
    let subscribed = swarm.subscribe(topic).await;
    subscribed.map_err(|error| cannot("the gossip topic", &error, "report this as a bug"))
}

/// Says in the log which settings do not do what their user may expect.
fn warn_of_settings(config: &Config, gateway: &Gateway) {
    for doubt in config.doubts(|name| gateway.host().get(name).is_some()) {
        tracing::warn!("{doubt}");
    }
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in variables_without_effect(variables) {
        tracing::warn!("the variable {name} has no effect; settings are in config.toml");
    }
}

/// A node that has somebody to look for expects an MO there, and gives it time to be heard of.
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
        address_check: Some(AddressCheck::of(config.egress.clone())),
        ..HostConfig::default()
    })
    .map_err(|error| cannot("the plugin host", &error, "report this as a bug"))
}
