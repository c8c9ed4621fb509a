//! Which swarm a node starts in, and on which addresses.

use std::path::Path;

use pagi_bootstrap::Admission;
use pagi_cli::{
    CliError,
    config::{Config, NodeSection},
    swarms::{self, KnownSwarm},
};
use pagi_messages::SigningIdentity;

/// The swarm a node starts in.
pub(super) struct Place {
    /// The swarm's name.
    pub(super) name: String,
    /// Its name in topics and protocols.
    pub(super) network: String,
    /// The swarm's stored details; `None` if the node neither made it nor was invited to it.
    pub(super) known: Option<KnownSwarm>,
    pub(super) listen: Vec<String>,
    pub(super) bootstrap: Vec<String>,
}

impl Place {
    /// The swarm named on the command line, else the one joined last, else the one the configuration
    /// names.
    pub(super) fn of(
        data_dir: &Path,
        config: &Config,
        identity: &SigningIdentity,
    ) -> Result<Self, CliError> {
        let node = &config.node;
        let known = if node.swarm_named {
            swarms::find(data_dir, &node.swarm)?
        } else {
            swarms::current(data_dir)?
        };
        let (mut listen, mut bootstrap) = (listened_on(&node.listen), node.bootstrap.clone());
        let Some(known) = known else {
            return Ok(Self {
                name: node.swarm.clone(),
                network: node.swarm.clone(),
                known: None,
                listen,
                bootstrap,
            });
        };
        if node.open && known.block.genesis().admission == Admission::Invited {
            return Err(CliError::usage(
                format!(
                    "the swarm `{}` is by invitation, and cannot be opened",
                    known.block.genesis().name
                ),
                "leave out --open, or `pagi swarm leave` first",
            ));
        }
        let me = identity.did().peer_id().ok();
        for address in &known.bootstrap {
            let own = me.as_deref() == Some(address.peer_id().as_str());
            let text = address.to_string();
            if !own && !bootstrap.contains(&text) {
                bootstrap.push(text);
            }
        }
        if known.key.is_some() {
            // The pre-shared key applies only to TCP; QUIC would bypass it.
            let tcp = |address: &String| !address.contains("/quic");
            listen.retain(tcp);
            bootstrap.retain(tcp);
            if listen.is_empty() {
                return Err(CliError::usage(
                    format!(
                        "the swarm `{}` has a pre-shared key, which works over TCP alone, and no TCP \
                         address is listened on",
                        known.block.genesis().name
                    ),
                    "listen on one: --listen /ip4/0.0.0.0/tcp/4011",
                ));
            }
        }
        Ok(Self {
            name: known.block.genesis().name.clone(),
            network: known.network(),
            listen,
            bootstrap,
            known: Some(known),
        })
    }

    /// The swarm, if it has a genesis and founders.
    pub(super) fn created(&self) -> Option<&KnownSwarm> {
        self.known.as_ref().filter(|known| known.is_created())
    }
}

/// The addresses to listen on. IPv6 is dropped from the default addresses on a machine without it, where that
/// listener would only delay startup.
fn listened_on(configured: &[String]) -> Vec<String> {
    let mut listen = configured.to_vec();
    if listen == NodeSection::default().listen && !has_ipv6() {
        listen.retain(|address| !address.starts_with("/ip6/"));
    }
    listen
}

/// Whether this machine has an IPv6 address other than that of loopback. Linux lists them in a file; other
/// systems give every interface one.
fn has_ipv6() -> bool {
    const LOOPBACK: &str = "00000000000000000000000000000001 ";
    match std::fs::read_to_string("/proc/net/if_inet6") {
        Ok(addresses) => addresses.lines().any(|line| !line.starts_with(LOOPBACK)),
        Err(_) => !cfg!(target_os = "linux"),
    }
}
