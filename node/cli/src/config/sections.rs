//! The sections of `config.toml`, with their defaults.

use std::collections::BTreeSet;

use pagi_hive::{Review, git::GitSection};
use pagi_playbook::canary;
use pagi_policy::HarmCategory;
use serde::Deserialize;

/// `[mailbox]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MailboxSection {
    /// Whether to keep letters for twins of others; where nothing is said, a meeting point does.
    pub offer: Option<bool>,
    /// Have letters kept for the twins here.
    pub collect: bool,
    /// The nodes to keep them; any that offers it where there are none.
    pub keepers: Vec<String>,
}

impl Default for MailboxSection {
    fn default() -> Self {
        Self {
            offer: None,
            collect: true,
            keepers: Vec::new(),
        }
    }
}

/// `[hive]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HiveSection {
    /// Who decides what is merged.
    pub review: Review,
    /// The test tasks that judge artifacts: the name of a built-in suite, or the path of a JSON Lines file.
    pub suite: String,
    /// Whether artifacts are tried on a part of the swarm before they are merged.
    pub canary: bool,
    /// How long a trial runs, in minutes.
    pub canary_minutes: u16,
    /// The smallest swarm that tries anything.
    pub canary_nodes: usize,
    /// A Git repository to mirror to.
    pub git: GitSection,
}

impl HiveSection {
    /// How artifacts are tried; none where they are not.
    #[must_use]
    pub fn canary(&self) -> Option<canary::Config> {
        self.canary.then(|| canary::Config {
            window_ms: u64::from(self.canary_minutes) * 60_000,
            min_swarm: self.canary_nodes,
            ..canary::Config::default()
        })
    }
}

impl Default for HiveSection {
    fn default() -> Self {
        Self {
            review: Review::Auto,
            suite: "base".to_owned(),
            canary: true,
            canary_minutes: 10,
            canary_nodes: 30,
            git: GitSection::default(),
        }
    }
}

/// `[node]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeSection {
    /// The swarm's name.
    pub swarm: String,
    /// Multiaddrs to listen on. Of the default, those for IPv6 count only where this machine has it.
    pub listen: Vec<String>,
    /// Multiaddrs to dial first.
    pub bootstrap: Vec<String>,
    /// Look for nodes on the local network.
    pub mdns: bool,
    /// `HOST:PORT` of the control API; empty for the unix socket alone.
    pub control: String,
    /// Also bind the prototype's ports.
    pub compat_ports: bool,
    /// The command line named the swarm: then no swarm that was joined counts.
    #[serde(skip)]
    pub swarm_named: bool,
    /// DIDs of nodes whose orders to stop are obeyed.
    pub founders: Vec<String>,
    /// Whether the elected node's orders to stop are obeyed in a swarm without founders, where that may be
    /// a stranger.
    pub obey_orchestrator: bool,
    /// The domain under which `/.well-known/did.json` is reached; empty where it is not.
    pub domain: String,
}

impl Default for NodeSection {
    fn default() -> Self {
        Self {
            swarm: pagi_messages::wire::DEFAULT_SWARM.to_owned(),
            listen: vec![
                "/ip4/0.0.0.0/tcp/4011".to_owned(),
                "/ip4/0.0.0.0/udp/4011/quic-v1".to_owned(),
                "/ip6/::/tcp/4011".to_owned(),
                "/ip6/::/udp/4011/quic-v1".to_owned(),
            ],
            bootstrap: Vec::new(),
            mdns: true,
            control: "127.0.0.1:8006".to_owned(),
            compat_ports: false,
            swarm_named: false,
            founders: Vec::new(),
            obey_orchestrator: false,
            domain: String::new(),
        }
    }
}

/// `[network]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkSection {
    /// Whether to use relays, and let others test whether this node can be reached.
    pub relay: Switch,
    /// Relay for others.
    pub relay_server: bool,
    /// Ask the router to forward a port.
    pub upnp: bool,
    /// Multiaddrs to be found at that the node cannot know.
    pub announce: Vec<String>,
    /// Multiaddrs of nodes to enter the public IPFS DHT by; the node stays out of it without.
    pub public_dht: Vec<String>,
    /// Connections in total.
    pub max_connections: u32,
    /// Inbound connections from one address.
    pub max_connections_per_ip: u32,
    /// Resident memory beyond which no inbound connection is taken, in MiB; 0 for no limit.
    pub max_memory_mib: u64,
    /// Peers to be connected with.
    pub target_peers: usize,
    /// Gossip messages a second from one peer on one topic; 0 for no limit.
    pub gossip_per_second: u32,
    /// Requests a second from one peer; 0 for no limit.
    pub requests_per_second: u32,
}

impl Default for NetworkSection {
    fn default() -> Self {
        Self {
            relay: Switch::Auto,
            relay_server: false,
            upnp: false,
            announce: Vec::new(),
            public_dht: Vec::new(),
            max_connections: 256,
            max_connections_per_ip: 32,
            max_memory_mib: 1024,
            target_peers: 8,
            gossip_per_second: 300,
            requests_per_second: 100,
        }
    }
}

/// What a node that everybody starts from holds itself to, where the configuration says nothing else.
pub(super) const MEETING_POINT: (u32, u32, usize, u64) = (1024, 128, 32, 4096);

impl NetworkSection {
    /// Makes the node one that others start from: it relays, and takes more connections.
    pub fn serve_others(&mut self) {
        let usual = Self::default();
        self.relay_server = true;
        let (connections, per_ip, peers, memory) = MEETING_POINT;
        if self.max_connections == usual.max_connections {
            self.max_connections = connections;
        }
        if self.max_connections_per_ip == usual.max_connections_per_ip {
            self.max_connections_per_ip = per_ip;
        }
        if self.target_peers == usual.target_peers {
            self.target_peers = peers;
        }
        if self.max_memory_mib == usual.max_memory_mib {
            self.max_memory_mib = memory;
        }
    }
}

/// On, off, or as fits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Switch {
    /// As fits.
    Auto,
    /// On.
    On,
    /// Off.
    Off,
}

/// `[inference]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct InferenceSection {
    /// Base URL of the server; empty for the planner.
    pub url: String,
    /// The model's name.
    pub model: String,
    /// DIDs of the nodes whose model is used, where there is no `url`.
    pub peers: Vec<String>,
    /// DIDs of the nodes that may use this node's model.
    pub lend_to: Vec<String>,
    /// Seconds for one answer.
    pub timeout_s: u64,
    /// Turns with tool calls for one goal.
    pub max_turns: u32,
    /// What answers while the model is away.
    pub fallback: Fallback,
}

impl Default for InferenceSection {
    fn default() -> Self {
        Self {
            url: String::new(),
            model: String::new(),
            peers: Vec::new(),
            lend_to: Vec::new(),
            timeout_s: 120,
            max_turns: 8,
            fallback: Fallback::None,
        }
    }
}

/// What answers while the model is away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fallback {
    /// Nothing: the goal fails and says why.
    None,
    /// The embedded planner.
    Planner,
}

/// `[plugins]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PluginsSection {
    /// A folder whose subfolders are plugins to load in addition to the installed ones; none by default.
    pub dir: String,
    /// Load what is in it, at start and whenever it changes.
    pub auto_discover: bool,
    /// Who may call plugins' tools.
    pub grant: PluginGrant,
}

/// Who may call plugins' tools.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PluginGrant {
    /// Twins they were granted to.
    #[default]
    None,
    /// Every twin.
    All,
}

/// `[tools]`.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ToolsSection {
    /// What happens to calls that change something.
    pub mode: pagi_twin::Mode,
}

/// `[actuator]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ActuatorSection {
    /// Acts twins may do.
    pub allow: BTreeSet<String>,
}

impl Default for ActuatorSection {
    fn default() -> Self {
        Self {
            allow: ["notify", "write_file", "call_tool"]
                .map(str::to_owned)
                .into(),
        }
    }
}

/// `[ethics]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EthicsSection {
    /// Red lines in addition to the built-in ones and the playbook's.
    pub red_lines: Vec<String>,
    /// Kinds of harm in addition to the built-in ones and the playbook's, each a name and its terms.
    pub harm_categories: Vec<HarmCategory>,
}

/// `[work]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WorkSection {
    /// Do tasks that other nodes offer.
    pub accept: bool,
    /// At most so many at a time.
    pub max_parallel: usize,
    /// The tools such a task may use, as far as the twin may: nothing here acts on this machine or
    /// looks into what is private to it.
    pub tools: BTreeSet<String>,
}

impl Default for WorkSection {
    fn default() -> Self {
        Self {
            accept: false,
            max_parallel: 2,
            tools: [
                "calculator",
                "did_verify_artifact",
                "hive_pull",
                "list_known_twins",
                "vc_verify",
            ]
            .map(str::to_owned)
            .into(),
        }
    }
}

impl WorkSection {
    /// The settings of the task machine.
    #[must_use]
    pub fn machine(&self) -> pagi_task::Config {
        pagi_task::Config {
            max_running: self.max_parallel,
            ..Default::default()
        }
    }
}
