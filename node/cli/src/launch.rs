//! The arguments of the commands that start nodes: `run`, `up` and `demo`.

use std::path::Path;

use clap::Args;
use pagi_api::swarm::PlaybookCheck;
use pagi_macros::dyn_async;
use pagi_store::Store;
use serde::{Deserialize, Serialize};

use super::{CliError, Context, key::PassphraseArg};

/// `pagi run`. What is not given comes from the configuration.
#[derive(Clone, Debug, Default, Args)]
pub struct RunArgs {
    /// Listen here, a multiaddr such as /ip4/0.0.0.0/tcp/4001; may be given more than once
    #[arg(long, value_name = "MULTIADDR")]
    pub listen: Vec<String>,
    /// Ask this node to let yours join, and stay connected with it: a multiaddr that ends in /p2p/PEERID; may be given more than once
    #[arg(long, value_name = "MULTIADDR")]
    pub bootstrap: Vec<String>,
    /// Let anybody who can reach this node join, without a yes: they see your twins' names, can write to them,
    /// change the shared playbook and fetch files whose id they know
    #[arg(long)]
    pub open: bool,
    /// Do not look for nodes on the local network
    #[arg(long)]
    pub no_mdns: bool,
    /// The swarm to belong to
    #[arg(long, value_name = "NAME")]
    pub swarm: Option<String>,
    /// Do tasks that other nodes of the swarm offer, with the tools `[work]` allows
    #[arg(long)]
    pub accept_work: bool,
    /// Relay for nodes that nobody can reach: for a node that everybody can
    #[arg(long)]
    pub relay_server: bool,
    /// Use no relay, and let nobody test whether this node can be reached
    #[arg(long)]
    pub no_relay: bool,
    /// Ask the router to forward a port
    #[arg(long)]
    pub upnp: bool,
    /// An address to be found at that the node cannot know; may be given more than once
    #[arg(long, value_name = "MULTIADDR")]
    pub announce: Vec<String>,
    /// Join by an invitation first: a file that holds it, or `-` to paste it. The pagi://join/… string itself
    /// works too, but other users of this machine can read a program's arguments
    #[arg(long, value_name = "FILE", conflicts_with = "swarm")]
    pub join: Option<String>,
    /// Also serve the control API on the prototype's ports, on loopback
    #[arg(long)]
    pub compat_ports: bool,
    /// Serve the control API on the unix socket alone
    #[arg(long, conflicts_with = "compat_ports")]
    pub no_control_tcp: bool,
    /// Stand in for a meeting point: relay, keep mail, and take more connections; `bootstrap` sets it.
    #[arg(skip)]
    pub meeting_point: bool,
    /// Keep letters for twins of other nodes that are away
    #[arg(long)]
    pub keep_mail: bool,
    /// Where the passphrase of the keys comes from.
    #[command(flatten)]
    pub passphrase: PassphraseArg,
    /// The control address; it comes from the global `--control`.
    #[arg(skip)]
    pub control: Option<String>,
    /// The first twin's name; only `up` sets it.
    #[arg(skip)]
    pub twin_name: Option<String>,
}

impl RunArgs {
    /// The same arguments, for a bootstrap node.
    pub(super) fn meeting_point(self) -> Self {
        Self {
            meeting_point: true,
            ..self
        }
    }

    /// Copies `--control` from the global options.
    pub(super) fn checked(mut self, ctx: &Context) -> Result<Self, CliError> {
        self.control.clone_from(&ctx.control);
        if self.no_control_tcp && self.control.is_some() {
            return Err(CliError::usage(
                "--no-control-tcp and a control address rule each other out",
                "leave one of them out; PAGI_CONTROL counts as --control",
            ));
        }
        Ok(self)
    }
}

/// `pagi up`.
#[derive(Clone, Debug, Default, Args)]
pub struct UpArgs {
    #[command(flatten)]
    run: RunArgs,
    /// The name of the first twin, where one is made
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
}

impl UpArgs {
    /// The `run` arguments that `up` stands for.
    pub(super) fn into_run(self) -> RunArgs {
        RunArgs {
            twin_name: self.name,
            ..self.run
        }
    }
}

/// `pagi demo`.
#[derive(Clone, Debug, Args)]
pub struct DemoArgs {
    /// How many nodes to start
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub nodes: u8,
    /// What one of them is to reach [default: a goal of the demo's own]
    pub goal: Option<String>,
}

/// The operations that need a node's components. The binary that embeds this CLI implements them.
#[dyn_async(local)]
pub trait NodeProgram {
    /// Runs a node until it is told to stop; `up` also makes a first twin and says what to type next.
    ///
    /// # Errors
    /// [`CliError`] with the part that failed and a next step.
    async fn run(&self, args: RunArgs, ctx: &Context, up: bool) -> anyhow::Result<()>;

    /// Checks the playbook history in `store`, which belongs to the stopped node in `data_dir`.
    ///
    /// # Errors
    /// [`CliError`] if the store cannot be read, or does not record the initial playbook.
    async fn check_playbook(
        &self,
        data_dir: &Path,
        store: &Store,
    ) -> Result<PlaybookCheck, CliError>;
}

/// What a node reports once it has started: the output of `pagi run --json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ready {
    /// libp2p peer id.
    pub peer_id: String,
    /// The node's DID.
    pub did: String,
    /// The swarm's name.
    pub swarm: String,
    /// The CID of the swarm's genesis, where it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub swarm_id: Option<String>,
    /// Multiaddrs others can dial, each with `/p2p/PEERID`.
    pub listen: Vec<String>,
    /// `http://HOST:PORT` of the control API, where TCP is served.
    pub control: Option<String>,
    /// The control socket.
    pub socket: String,
    /// Startup time in milliseconds, until the node was ready.
    pub ready_ms: u64,
    /// The first twin, with `pagi up`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin_id: Option<String>,
}

/// Whether a multiaddr is a loopback address.
pub fn is_loopback(address: &str) -> bool {
    address.starts_with("/ip4/127.") || address.starts_with("/ip6/::1/")
}
