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
    /// Whether to store messages for other nodes' twins. If unset, only a bootstrap node does.
    pub offer: Option<bool>,
    /// Whether other nodes should store messages for this node's twins.
    pub collect: bool,
    /// The nodes to use as mailboxes. If empty, any node that offers a mailbox.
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
    /// How long a canary trial runs, in minutes.
    pub canary_minutes: u16,
    /// Minimum number of nodes in the swarm for canary trials.
    pub canary_nodes: usize,
    /// A Git repository to mirror to.
    pub git: GitSection,
}

impl HiveSection {
    /// The canary trial settings; `None` if trials are off.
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
    /// Multiaddrs to listen on. The default IPv6 ones are used only if this machine has IPv6.
    pub listen: Vec<String>,
    /// Multiaddrs to dial first.
    pub bootstrap: Vec<String>,
    /// Let anybody join without a yes.
    pub open: bool,
    /// Look for nodes on the local network.
    pub mdns: bool,
    /// `HOST:PORT` of the control API; empty for the unix socket alone.
    pub control: String,
    /// Also bind the prototype's ports.
    pub compat_ports: bool,
    /// Whether the command line named the swarm. If so, any joined swarm is ignored.
    #[serde(skip)]
    pub swarm_named: bool,
    /// DIDs of nodes whose stop orders are obeyed.
    pub founders: Vec<String>,
    /// Whether to obey the elected node's stop orders in a swarm without founders. There, the elected node may be
    /// a stranger.
    pub obey_orchestrator: bool,
    /// The domain that serves `/.well-known/did.json`; empty for none.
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
            open: false,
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
    /// External multiaddrs to announce, which the node cannot discover itself.
    pub announce: Vec<String>,
    /// Multiaddrs of bootstrap nodes for the public IPFS DHT. If empty, the node does not join it.
    pub public_dht: Vec<String>,
    /// Maximum number of connections in total.
    pub max_connections: u32,
    /// Maximum number of inbound connections from one IP address.
    pub max_connections_per_ip: u32,
    /// Resident memory above which inbound connections are refused, in MiB; 0 for no limit.
    pub max_memory_mib: u64,
    /// The number of connected peers to aim for.
    pub target_peers: usize,
    /// Maximum gossip messages per second from one peer on one topic; 0 for no limit.
    pub gossip_per_second: u32,
    /// Maximum requests per second from one peer; 0 for no limit.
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

/// Defaults for a bootstrap node: connections, connections per IP address, target peers, and memory in MiB.
pub(super) const MEETING_POINT: (u32, u32, usize, u64) = (1024, 128, 32, 4096);

impl NetworkSection {
    /// Configures a bootstrap node: it relays, and accepts more connections.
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

/// On, off, or automatic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Switch {
    /// Decided automatically.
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
    /// Timeout for one model response, in seconds.
    pub timeout_s: u64,
    /// Maximum number of turns with tool calls for one goal.
    pub max_turns: u32,
    /// What handles goals while the model is unavailable.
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

/// What handles goals while the model is unavailable.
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
    /// Whether to load the plugins in `dir`, at start and whenever it changes.
    pub auto_discover: bool,
    /// Who may call plugins' tools.
    pub grant: PluginGrant,
}

/// Who may call plugins' tools.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PluginGrant {
    /// Only twins that were granted the tools.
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
    pub mode: pagi_permission::Mode,
}

/// `[actuator]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ActuatorSection {
    /// The actions that twins may perform.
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
    /// Maximum number of such tasks running at once.
    pub max_parallel: usize,
    /// The tools such a task may use, if the twin may use them too. None of the defaults acts on this machine or
    /// reads its private data.
    pub tools: BTreeSet<String>,
}

impl Default for WorkSection {
    fn default() -> Self {
        Self {
            accept: false,
            max_parallel: 2,
            tools: pagi_permission::HARMLESS_TOOLS.map(str::to_owned).into(),
        }
    }
}

impl WorkSection {
    /// The settings of the task state machine.
    #[must_use]
    pub fn machine(&self) -> pagi_task::Config {
        pagi_task::Config {
            max_running: self.max_parallel,
            ..Default::default()
        }
    }
}
