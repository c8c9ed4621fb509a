//! Node startup: opens the components in dependency order.

mod rooms;

use std::{path::Path, sync::Arc, time::Instant};

use futures::{FutureExt, future::BoxFuture};
use pagi_cli::{CliError, config::Config};
use pagi_gateway::{McpServers, Sight};
use pagi_mail::{MailboxClient, address_record};
use pagi_replication::{Log, Sleeping};
use pagi_swarm::Inbound;
use pagi_work::{Driver, Work};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::rooms::{Base, warn_of_settings};
use super::{
    PagiNode, Running, cannot, content, evaluate, gateway::ForServers, inbound, joining,
    models::ModelRoom, network, node_tools, peer_exchange, reach, schedules,
    snapshots::Snapshotter, upkeep::Upkeep, work,
};

/// Advice for the user if part of the data directory cannot be read.
const RESTORE: &str = "restore a backup with `pagi restore --replace FILE`";
/// Advice for the user if the store cannot be read.
const RESTORE_STORE: &str = "go back to a snapshot with `pagi restore --snapshot`, or restore a backup with `pagi restore --replace FILE`";

/// The parts that start running once all components are open.
struct Waiting {
    delivered: Inbound,
    log: Sleeping,
    network: Arc<network::Network>,
    collector: Arc<MailboxClient>,
    work: Work,
    driver: Driver,
    mirror: Option<BoxFuture<'static, ()>>,
    gatekeeper: JoinHandle<()>,
    plugins_seen: Option<Sight>,
}

impl Running {
    /// Starts a node in `data_dir`. The control API is started by the caller, over [`Running::node`].
    ///
    /// # Errors
    /// [`CliError`] with the component that failed and a next step.
    pub async fn start(data_dir: &Path, config: &Config) -> Result<Self, CliError> {
        let (node, waiting) = open(data_dir, config).await?;
        warn_of_settings(config, &node.gateway);
        super::directory::connect(&node);
        let awake = waiting.log.run(Arc::new(network::Members {
            swarm: node.swarm.clone(),
            hive: node.hive.clone(),
            gate: node.gate.clone(),
        }));
        let came = Arc::new(tokio::sync::Notify::new());
        let rooms = Arc::new(inbound::Rooms {
            lender: node.models.lender.clone(),
            pinning: node.pinning.clone(),
            copies: node.copies.clone(),
            hive: node.hive.clone(),
            mail: node.mail.clone(),
            board: node.board.clone(),
            keeper: node.keeper.clone(),
            collector: waiting.collector.clone(),
            work: waiting.work,
            network: waiting.network,
            gate: node.gate.clone(),
            came: came.clone(),
        });
        let joined = Arc::new(tokio::sync::Notify::new());
        let joins = joining::follow(
            node.gate.events(),
            node.store.clone(),
            data_dir.to_owned(),
            joined.clone(),
        );
        let mut pumps = inbound::deliver(waiting.delivered, rooms);
        pumps.extend([waiting.gatekeeper, awake, pagi_api::spawn(joins)]);
        pumps.extend(waiting.mirror.map(tokio::spawn));
        pumps.push(reach::keep_peers(
            node.store.clone(),
            node.swarm.clone(),
            came,
        ));
        pumps.extend(node.mail_tasks()?);
        pumps.push(pagi_api::spawn(node.snapshotter.clone().run()));
        if config.mailbox.collect {
            pumps.push(pagi_api::spawn(waiting.collector.run()));
        }
        let stop_work = CancellationToken::new();
        let work = pagi_api::spawn(waiting.driver.run(stop_work.clone()));

        node.announce_twins()
            .await
            .map_err(|error| cannot("the twins", &error, "report this as a bug"))?;
        let a2a = super::agents::open(&node)
            .map_err(|error| cannot("the tasks of agents", &error, RESTORE))?;
        node.a2a.get_or_init(|| a2a);
        let resumed = node.resume_removals().await;
        resumed.map_err(|error| {
            cannot(
                "the removal of a twin",
                &error,
                "check the rights of the data directory",
            )
        })?;
        pumps.extend(node.upkeep(waiting.plugins_seen));
        let files =
            content::ContentNode::new(node.swarm.clone(), node.hive.clone(), node.store.clone());
        let upkeep = Upkeep::new(
            node.store.clone(),
            data_dir,
            config.storage.retention(data_dir),
        );
        pumps.push(pagi_api::spawn(upkeep.run(files)));
        Ok(Self {
            schedules: pagi_api::spawn(node.scheduler.clone().drive()),
            node,
            pumps,
            work,
            stop_work,
            joined,
        })
    }
}

async fn open(data_dir: &Path, config: &Config) -> Result<(Arc<PagiNode>, Waiting), CliError> {
    let started = Instant::now();
    // Must run before any component creates an HTTP client.
    pagi_egress::choose_cryptography();
    let (base, keys) = Base::open(data_dir, config).await?;
    let (me, store) = (base.identity.did(), base.store.clone());
    let (swarm, delivered) = base.swarm(&keys).await?;
    let topics = base.topics(&swarm).await?;
    let work_topic = topics.work.clone();
    let (log, sleeping) = Log::open(store.clone(), me.clone(), network::glance)
        .map_err(|error| cannot("the log of messages", &error, RESTORE_STORE))?;
    let network = Arc::new(network::Network::new(swarm.clone(), topics, log.clone()));
    let genesis = base.genesis()?;
    let sandbox = Arc::new(evaluate::Sandbox::open(&config.hive.suite)?);
    let gateway = base.tools().await?;
    let hive = base.hive(&genesis, &sandbox, &network, &gateway).await?;
    let port = Arc::new(network::HivePort(hive.clone()));
    let (gate, gatekeeper) = base.gate(&swarm, &keys, &genesis, port.clone())?;
    let (keeper, courier) = base.courier(&swarm, port.clone())?;
    let mind = base.mind(keys, gateway.clone(), port)?;
    let mail = base.mail(&mind, courier.clone());
    let settled = mind.permissions().fail_interrupted_calls().await;
    settled.map_err(|error| cannot("the approvals", &error, RESTORE))?;
    let models = ModelRoom::open(me, &mind, &swarm, data_dir, config)?;
    let (work, driver) = base.work(&swarm, &mind, work_topic)?;
    let market = work::Market::new(work.clone(), hive.clone(), mind.clone());
    let board = base.board(&swarm, &hive, &mind, &mail).await?;
    let (git, mirror) = base.git(&hive)?.unzip();
    let files = content::ContentNode::new(swarm.clone(), hive.clone(), store.clone());
    let forge = git.as_ref();
    node_tools::register(
        &gateway,
        (&mind, &mail),
        &hive,
        &market,
        &board,
        &files,
        forge,
    )
    .map_err(|error| cannot("the native tools", &error, "report this as a bug"))?;
    let scheduler = schedules::open(&store, &mind, &mail, &gateway, me, data_dir)
        .map_err(|error| cannot("the schedules", &error, RESTORE))?;
    let pinning = base.pinning(&swarm, &hive, &files, &gateway)?;
    let waiting = Waiting {
        delivered,
        log: sleeping,
        network,
        collector: base.collector(&swarm, &mail, courier)?,
        work,
        driver,
        mirror: mirror.map(FutureExt::boxed),
        gatekeeper,
        plugins_seen: gateway.sight().await,
    };
    gateway.discover().await;
    let needs = Arc::new(ForServers(mind.clone(), files));
    let node = PagiNode {
        mcp_servers: McpServers::open(&gateway, needs.clone()).await,
        agents: pagi_gateway::Agents::open(&gateway, needs)
            .map_err(|error| cannot("the added agents", &error, RESTORE))?,
        heard: base.heard(&hive)?,
        document: config.did_document(me)?,
        identity: base.identity,
        swarm_name: base.place.name,
        bootstrap: base.place.bootstrap,
        genesis,
        snapshotter: Snapshotter::new(data_dir, store.clone()),
        store,
        swarm,
        log,
        hive,
        mind,
        mail,
        models,
        copies: Arc::default(),
        git,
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
        started,
        banning: Default::default(),
    };
    Ok((Arc::new(node), waiting))
}

impl PagiNode {
    /// Starts the background tasks that send and hold mail.
    fn mail_tasks(&self) -> Result<[JoinHandle<()>; 3], CliError> {
        let resumed = self.mail.resume_research();
        resumed.map_err(|error| cannot("the inboxes", &error, "report this as a bug"))?;
        let (swarm, identity) = (self.swarm.clone(), self.identity.clone());
        let (outbox, sweeper) = (self.mail.clone(), self.keeper.clone());
        Ok([
            pagi_api::spawn(address_record::announce(swarm, identity, self.mail.clone())),
            pagi_api::spawn(async move { sweeper.sweep().await }),
            pagi_api::spawn(async move { outbox.run_outbox().await }),
        ])
    }

    /// Starts the background tasks that keep the node's state up to date.
    fn upkeep(&self, plugins_seen: Option<Sight>) -> [JoinHandle<()>; 9] {
        let gateway = self.gateway.clone();
        [
            pagi_api::spawn(async move { gateway.watch(plugins_seen).await }),
            peer_exchange::spawn(self.swarm.clone(), self.hive.clone(), self.gate.clone()),
            pagi_api::spawn(self.board.clone().keep_asking()),
            pagi_api::spawn(self.board.updater.clone().drive()),
            pagi_api::spawn(self.heard.clone().watch()),
            pagi_api::spawn(content::announce_pins(self.swarm.clone())),
            pagi_api::spawn(self.mind.clone().read_ahead()),
            pagi_api::spawn(self.copies.clone().watch(self.swarm.clone())),
            pagi_api::spawn(self.activity.clone().count(&self.store)),
        ]
    }
}
