//! The node's configuration: `config.toml` in the data directory, then the environment, then the
//! command line; the later wins.

mod sections;
mod storage;

use std::{collections::BTreeSet, path::Path, time::Duration};

use pagi_bootstrap::BootstrapList;
use pagi_inference::{ChatModel, ModelConfig};
use pagi_messages::Did;
use pagi_policy::{Egress, EthicsConfig};
use pagi_twin::Engine;
use serde::Deserialize;

use crate::{CliError, RunArgs, passphrase::Source};

pub use self::sections::{
    ActuatorSection, EthicsSection, Fallback, HiveSection, InferenceSection, MailboxSection,
    NetworkSection, NodeSection, PluginGrant, PluginsSection, Switch, ToolsSection, WorkSection,
};
pub use self::storage::StorageSection;

/// Where the file is, below the data directory.
pub const FILE: &str = "config.toml";

/// What is written on first use: every setting with its default, as comments.
pub const TEMPLATE: &str = r#"# Settings of this pagi node. Every line shows a default; remove the `#` to change it.

[node]
# swarm = "pagi"                                   # the swarm to belong to
# listen = ["/ip4/0.0.0.0/tcp/4011", "/ip4/0.0.0.0/udp/4011/quic-v1", "/ip6/::/tcp/4011", "/ip6/::/udp/4011/quic-v1"]
# bootstrap = []                                   # nodes to join and dial first, each ends in /p2p/PEERID
# open = false                                     # let anybody join without a yes, as `pagi up --open` does
# mdns = true                                      # look for nodes on the local network
# control = "127.0.0.1:8006"                       # the control API
# founders = []                                    # DIDs of nodes whose orders to stop are obeyed
# obey_orchestrator = false                        # obey those of the elected node too, where there are no founders
# domain = ""                                      # where others reach /.well-known/did.json: did:web:DOMAIN

[network]
# relay = "auto"                                   # use relays where nobody can reach this node: "on", "off"
# relay_server = false                             # relay for others: for nodes everybody can reach
# upnp = false                                     # ask the router to forward a port
# announce = []                                    # addresses to be found at that the node cannot know
# public_dht = []                                  # join the public IPFS DHT by these nodes, each ends in /p2p/PEERID
# max_connections = 256                            # with all peers together
# max_connections_per_ip = 32                      # with one address
# max_memory_mib = 1024                            # beyond it no inbound connections; 0: no limit
# target_peers = 8                                 # dial peers until so many are connected
# gossip_per_second = 300                          # from one peer on one topic; 0: no limit
# requests_per_second = 100                        # from one peer; 0: no limit

[inference]
# url = ""                                         # an OpenAI-compatible server; PAGI_LLM_URL
# model = ""                                       # PAGI_LLM_MODEL; the key is PAGI_LLM_API_KEY
# peers = []                                       # DIDs of nodes whose model to use instead; pagi model use
# lend_to = []                                     # DIDs of nodes that may use this node's model; pagi model lend
# timeout_s = 120                                  # how long to wait for the server, seconds
# max_turns = 8                                    # turns with tool calls for one goal
# fallback = "none"                                # "planner": answer without the model while it is away

[plugins]
# dir = ""                                         # a folder of plugin folders; PLUGIN_DIR
# auto_discover = false                            # load what is in it, also later; AUTO_DISCOVER_PLUGINS
# grant = "none"                                   # "all": every twin may call every plugin's tools

[tools]
# mode = "ask"                                     # calls that change something: "ask" first, unless a goal orders them; "read-only", "auto"

[actuator]
# allow = ["notify", "write_file", "call_tool"]    # what twins may do through POST /act

[ethics]
# red_lines = []                                   # added to the built-in ones and the playbook's
# harm_categories = []                             # [{ name = "…", terms = ["…"] }]

[work]
# accept = false                                   # do tasks that other nodes offer; run --accept-work
# max_parallel = 2                                 # at most so many at a time
# tools = ["calculator", "clock", "did_verify_artifact", "hive_pull", "list_known_twins", "vc_verify"] # what they may use

[hive]
# review = "auto"                                  # "manual": a person approves all that is merged, not only settings (pagi artifact approve)
# suite = "base"                                   # tasks a change must pass: a starter suite or a JSON Lines file
# canary = true                                    # as MO, try changes on a tenth of the swarm first
# canary_minutes = 10                              # how long; twice as long where few goals end
# canary_nodes = 30                                # smaller swarms try nothing: the gates alone decide

[hive.git]
# remote = ""                                      # a Git repository that hive_pull and hive_push mirror to; what people merge there is offered to the swarm
# branch = "main"                                  # its branch for playbook.toml
# program = "git"                                  # the git to run
# fetch_seconds = 300                              # how often that branch is read; 0: only at hive_pull
# branch_each_lesson = false                       # every lesson gets a branch, not only those of hive_push

[mailbox]
# offer = false                                    # keep letters for twins of others that are away; unless set, `pagi bootstrap` does
# collect = true                                   # have letters kept while this node is away
# keepers = []                                     # DIDs of the nodes to keep them; any that offers it

[storage]
# peer_mib_per_hour = 2                            # what one other node may make this one store; all together, twice that
# token_mib_per_hour = 4                           # the same for one token
# lessons_mib_per_hour = 4                         # the same for what one node adds to the playbook's history
# reserve_mib = 256                                # disk space kept free for your own notes and goals
# events_mib = 128                                 # beyond this size the oldest events are removed
# events_days = 90                                 # and beyond this age
# audit_mib = 64                                   # beyond this size the oldest audit records are removed

[egress]
# private_networks = true                          # http tools may reach private addresses
"#;

/// The environment variables that the program reads, apart from those for plugins.
const VARIABLES: [&str; 12] = [
    pagi_update::LAUNCH_VARIABLE,
    "PAGI_CONTROL",
    "PAGI_DATA_DIR",
    "PAGI_LLM_API_KEY",
    "PAGI_LLM_FALLBACK",
    "PAGI_LLM_MODEL",
    "PAGI_LLM_URL",
    "PAGI_LOG",
    "PAGI_PASSPHRASE",
    "PAGI_PASSPHRASE_COMMAND",
    "PAGI_PASSPHRASE_FILE",
    "PAGI_TOKEN",
];

/// The environment variables in `names` that look meant for this program but have no effect.
pub fn variables_without_effect(names: impl Iterator<Item = String>) -> Vec<String> {
    let meant = |name: &String| name.starts_with("PAGI_") || name == "BIND_ADDR";
    names
        .filter(|name| meant(name) && !VARIABLES.contains(&name.as_str()))
        .collect()
}

/// The configuration.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The node and its network.
    pub node: NodeSection,
    /// Connectivity and network limits.
    pub network: NetworkSection,
    /// The engine that handles goals.
    pub inference: InferenceSection,
    /// Plugins.
    pub plugins: PluginsSection,
    /// Calls of tools.
    pub tools: ToolsSection,
    /// The actions that twins may perform.
    pub actuator: ActuatorSection,
    /// The node's own ethics rules.
    pub ethics: EthicsSection,
    /// Tasks of other nodes.
    pub work: WorkSection,
    /// How changes get into the playbook.
    pub hive: HiveSection,
    /// Messages stored for other nodes' twins, and by other nodes for this node's twins.
    pub mailbox: MailboxSection,
    /// What others may store here, and how much of the logs is kept.
    pub storage: StorageSection,
    /// The destinations that HTTP tools may reach.
    pub egress: Egress,
    /// Where the passphrase of the keys comes from; not in the file.
    #[serde(skip)]
    pub passphrase: Source,
}

impl Config {
    /// Reads the file in `data_dir`, writing the commented template if it is missing, and applies overrides from
    /// the environment.
    ///
    /// # Errors
    /// [`CliError`] that names the file and what is wrong in it.
    pub fn load(data_dir: &Path) -> Result<Self, CliError> {
        let path = data_dir.join(FILE);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                std::fs::write(&path, TEMPLATE).map_err(|error| {
                    CliError::new(
                        format!("cannot write {}: {error}", path.display()),
                        "check the rights of the data directory, or choose one with --data-dir",
                    )
                })?;
                TEMPLATE.to_owned()
            }
            Err(error) => {
                return Err(CliError::new(
                    format!("cannot read {}: {error}", path.display()),
                    "check its rights, or move it away: a new one is made at the next start",
                ));
            }
        };
        let mut config: Self = toml::from_str(&text).map_err(|error| {
            CliError::new(
                format!("{}, {}", path.display(), wrong(&text, &error)),
                "correct that line, or move the file away: a new one is made at the next start",
            )
        })?;
        config
            .take_environment(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))?;
        Ok(config)
    }

    fn take_environment(
        &mut self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<(), CliError> {
        if let Some(url) = variable("PAGI_LLM_URL") {
            self.inference.url = url;
        }
        if let Some(model) = variable("PAGI_LLM_MODEL") {
            self.inference.model = model;
        }
        if let Some(fallback) = variable("PAGI_LLM_FALLBACK") {
            self.inference.fallback = match fallback.as_str() {
                "planner" => Fallback::Planner,
                "none" => Fallback::None,
                other => {
                    return Err(CliError::usage(
                        format!("PAGI_LLM_FALLBACK is `{other}`"),
                        "set it to `planner` or `none`",
                    ));
                }
            };
        }
        if let Some(dir) = variable("PLUGIN_DIR") {
            self.plugins.dir = dir;
        }
        if let Some(flag) = variable("AUTO_DISCOVER_PLUGINS") {
            self.plugins.auto_discover =
                matches!(flag.to_lowercase().as_str(), "true" | "1" | "yes");
        }
        Ok(())
    }

    /// One warning for each setting that currently has no effect. `is_tool` checks whether the node has a tool.
    pub fn doubts(&self, is_tool: impl Fn(&str) -> bool) -> Vec<String> {
        let mut doubts = Vec::new();
        let dir = &self.plugins.dir;
        if self.plugins.auto_discover && dir.is_empty() {
            doubts.push(
                "plugins are to be discovered, but no folder is named: set PLUGIN_DIR".to_owned(),
            );
        } else if self.plugins.auto_discover && !Path::new(dir).is_dir() {
            doubts.push(format!(
                "[plugins] dir: there is no folder {dir}; plugins are loaded once it is there"
            ));
        }
        let tools = self.work.tools.iter().filter(|name| !is_tool(name));
        let unknown: Vec<String> = tools.map(|name| format!("`{name}`")).collect();
        if !unknown.is_empty() {
            doubts.push(format!(
                "[work] tools: this node has no tool {}; `pagi tool list` shows those it has",
                unknown.join(", ")
            ));
        }
        doubts
    }

    /// Applies overrides from the command line.
    ///
    /// # Errors
    /// [`CliError`] for a bootstrap address that cannot be dialled.
    pub fn take_arguments(&mut self, args: &RunArgs) -> Result<(), CliError> {
        if !args.listen.is_empty() {
            self.node.listen.clone_from(&args.listen);
        }
        if !args.bootstrap.is_empty() {
            self.node.bootstrap.clone_from(&args.bootstrap);
        }
        self.node.open |= args.open;
        if args.no_mdns {
            self.node.mdns = false;
        }
        if let Some(swarm) = &args.swarm {
            self.node.swarm.clone_from(swarm);
            self.node.swarm_named = true;
        }
        self.network.relay_server |= args.relay_server;
        self.network.upnp |= args.upnp;
        if args.no_relay {
            self.network.relay = Switch::Off;
        }
        if !args.announce.is_empty() {
            self.network.announce.clone_from(&args.announce);
        }
        if args.meeting_point {
            self.network.serve_others();
            self.mailbox.offer.get_or_insert(true);
        }
        if let Some(control) = &args.control {
            self.node.control.clone_from(control);
        }
        if args.no_control_tcp {
            self.node.control.clear();
        }
        self.node.compat_ports |= args.compat_ports;
        self.work.accept |= args.accept_work;
        if args.keep_mail {
            self.mailbox.offer = Some(true);
        }
        self.passphrase = args.passphrase.source();
        if !pagi_messages::wire::is_swarm_name(&self.node.swarm) {
            return Err(CliError::usage(
                format!("`{}` cannot be a swarm's name", self.node.swarm),
                "use 1 to 32 of a-z, 0-9, - and _, starting with a letter or digit",
            ));
        }
        let list = BootstrapList::from_args(&self.node.bootstrap).map_err(|error| {
            CliError::usage(error.to_string(), "correct the --bootstrap address")
        })?;
        self.node.bootstrap = list.as_slice().iter().map(ToString::to_string).collect();
        Ok(())
    }

    /// The swarm's founders according to this configuration.
    ///
    /// # Errors
    /// [`CliError`] for an invalid DID.
    pub fn founders(&self) -> Result<Vec<Did>, CliError> {
        dids(&self.node.founders, "node.founders")
    }

    /// The node's DID document: the did:web document if the node has a domain.
    ///
    /// # Errors
    /// [`CliError`] for an invalid domain.
    pub fn did_document(&self, did: &Did) -> Result<serde_json::Value, CliError> {
        let domain = &self.node.domain;
        if domain.is_empty() {
            return did.document().map_err(|error| {
                CliError::new(format!("the node's DID: {error}"), "report this as a bug")
            });
        }
        pagi_didcomm::resolve::web_document(domain, did).map_err(|error| {
            CliError::usage(
                format!("node.domain = \"{domain}\": {error}"),
                "write a domain name, with :PORT where it is not 443",
            )
        })
    }

    /// The nodes to use as mailboxes.
    ///
    /// # Errors
    /// [`CliError`] for an invalid DID.
    pub fn keepers(&self) -> Result<Vec<Did>, CliError> {
        dids(&self.mailbox.keepers, "mailbox.keepers")
    }

    /// The nodes whose model handles this node's goals. Empty if a model server is set, which takes precedence.
    ///
    /// # Errors
    /// [`CliError`] for an invalid DID.
    pub fn lenders(&self) -> Result<Vec<Did>, CliError> {
        let mut lenders = dids(&self.inference.peers, "inference.peers")?;
        lenders.retain(|_| self.inference.url.is_empty());
        Ok(lenders)
    }

    /// The nodes that may use this node's model.
    ///
    /// # Errors
    /// [`CliError`] for an invalid DID.
    pub fn borrowers(&self) -> Result<Vec<Did>, CliError> {
        dids(&self.inference.lend_to, "inference.lend_to")
    }

    /// The settings for requests to the model.
    #[must_use]
    pub fn model(&self, api_key: Option<String>) -> ModelConfig {
        let section = &self.inference;
        ModelConfig {
            url: section.url.clone(),
            model: section.model.clone(),
            api_key: api_key.map(Into::into),
            timeout: Duration::from_secs(section.timeout_s.max(1)),
            max_turns: section.max_turns,
            fall_back_to_planner: section.fallback == Fallback::Planner,
        }
    }

    /// The engine that handles goals when there are no [lenders](Config::lenders).
    ///
    /// # Errors
    /// [`CliError`] where a URL is set without a model, or cannot be used.
    pub fn engine(&self, api_key: Option<String>) -> Result<Engine, CliError> {
        let section = &self.inference;
        if section.url.is_empty() {
            return Ok(Engine::Planner);
        }
        if section.model.is_empty() {
            return Err(CliError::usage(
                format!("the model server {} is set, but no model", section.url),
                "set PAGI_LLM_MODEL or inference.model to the name of a model it serves",
            ));
        }
        let model = ChatModel::new(&self.model(api_key))
            .map_err(|error| CliError::usage(error.to_string(), "correct PAGI_LLM_URL"))?;
        Ok(Engine::Model(Box::new(model)))
    }

    /// The node's ethics rules: the built-in ones and its own.
    #[must_use]
    pub fn ethics(&self) -> EthicsConfig {
        EthicsConfig::default().merge(&EthicsConfig {
            red_lines: self.ethics.red_lines.clone(),
            harm_categories: self.ethics.harm_categories.clone(),
            refusal_response: String::new(),
            alignment_check: true,
        })
    }
}

/// Configures goals to use `model`, on the server at `url` or on `peers`. If all are empty, no model is used.
///
/// # Errors
/// [`CliError`] where the file cannot be read or written.
pub fn set_model(data_dir: &Path, url: &str, model: &str, peers: &[Did]) -> Result<(), CliError> {
    let text = |text: &str| (!text.is_empty()).then(|| text.into());
    set_inference(
        data_dir,
        [
            ("url", text(url)),
            ("model", text(model)),
            ("peers", list(peers)),
        ],
    )
}

/// Lets these nodes use the model, and no others.
///
/// # Errors
/// As [`set_model`].
pub fn set_borrowers(data_dir: &Path, nodes: &BTreeSet<Did>) -> Result<(), CliError> {
    set_inference(data_dir, [("lend_to", list(nodes))])
}

fn list<'a>(nodes: impl IntoIterator<Item = &'a Did>) -> Option<toml_edit::Value> {
    let list: toml_edit::Array = nodes.into_iter().map(Did::as_str).collect();
    (!list.is_empty()).then(|| list.into())
}

/// Sets or removes settings of `[inference]`. The rest of the file stays as it is.
fn set_inference(
    data_dir: &Path,
    settings: impl IntoIterator<Item = (&'static str, Option<toml_edit::Value>)>,
) -> Result<(), CliError> {
    // Loading creates a missing file and rejects an invalid one.
    Config::load(data_dir)?;
    let path = data_dir.join(FILE);
    let cannot = |error: &dyn std::fmt::Display| {
        CliError::new(
            format!("cannot change {}: {error}", path.display()),
            "check its rights",
        )
    };
    let text = std::fs::read_to_string(&path).map_err(|error| cannot(&error))?;
    let mut file: toml_edit::DocumentMut = text.parse().map_err(|error| cannot(&error))?;
    let section = file.entry("inference").or_insert_with(toml_edit::table);
    let before = section.to_string();
    for (name, value) in settings {
        if let Some(value) = value {
            section[name] = toml_edit::value(value);
        } else if let Some(section) = section.as_table_like_mut() {
            section.remove(name);
        }
    }
    if section.to_string() == before {
        return Ok(());
    }
    let begun = path.with_extension("part");
    std::fs::write(&begun, file.to_string())
        .and_then(|()| std::fs::File::open(&begun)?.sync_all())
        .and_then(|()| std::fs::rename(&begun, &path))
        .map_err(|error| cannot(&error))
}

/// What is wrong in the file's `text`: the line, the setting and the cause.
fn wrong(text: &str, error: &toml::de::Error) -> String {
    let cause = error.message();
    let Some(span) = error.span() else {
        return cause.to_owned();
    };
    let before = text.get(..span.start).unwrap_or(text);
    let number = before.matches('\n').count() + 1;
    let line = text.lines().nth(number - 1).unwrap_or_default();
    let name = line.split('=').next().unwrap_or_default().trim();
    let is_bare = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    // The cause already names an unknown setting.
    if name.is_empty() || !name.chars().all(is_bare) || cause.contains(&format!("`{name}`")) {
        return format!("line {number}: {cause}");
    }
    format!("line {number}: {name}: {cause}")
}

fn dids(list: &[String], setting: &str) -> Result<Vec<Did>, CliError> {
    let read = list.iter().map(|text| text.parse::<Did>());
    read.collect::<Result<_, _>>().map_err(|error| {
        CliError::usage(
            format!("{setting}: {error}"),
            "give DIDs of nodes (did:key:z6Mk…), as `pagi status` shows them",
        )
    })
}

#[cfg(test)]
mod tests;
