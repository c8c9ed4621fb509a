//! How this node asks to join others, and how its user learns that another node asks.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use pagi_api::{membership::JoinRequest, now_ms};
use pagi_bootstrap::{BootstrapAddress, JoinTicket};
use pagi_cli::{
    CliError,
    config::Config,
    swarms::{self, KnownSwarm},
};
use pagi_membership::{Access, GateEvent, Joining};
use pagi_messages::{Did, Event, EventType, event::from_unix_ms};
use pagi_playbook::Genesis;
use pagi_store::{Batch, Store};
use pagi_swarm::SwarmConfig;
use serde_json::json;
use tokio::sync::{
    Notify,
    broadcast::{Receiver, error::RecvError},
};
use uuid::Uuid;

use super::{cannot, desktop};

/// Which nodes this one admits and which it asks to join, by its settings. `network` is its own network's.
pub fn of(config: &Config, playbook: &Genesis, network: SwarmConfig) -> Result<Joining, CliError> {
    let node = &config.node;
    let hosts = node.bootstrap.iter().filter_map(|address| {
        let address = BootstrapAddress::parse(address).ok()?;
        Did::from_peer_id(address.peer_id().as_str()).ok()
    });
    let may_move = !node.open && !node.swarm_named;
    Ok(Joining {
        network: may_move.then(|| SwarmConfig {
            data_dir: network.data_dir.join("joining"),
            listen: Vec::new(),
            mdns: false,
            ..network
        }),
        access: if node.open {
            Access::Open
        } else {
            Access::Private
        },
        name: name(),
        hosts: hosts.collect(),
        playbook: playbook
            .check()
            .map_err(|error| cannot("the starter playbook", &error, "report this as a bug"))?,
    })
}

/// `user@machine`. Not a twin's name, since nothing of a twin leaves the node before the yes.
fn name() -> String {
    let user = std::env::var("USER").or_else(|_| std::env::var("LOGNAME"));
    let parts: Vec<String> = user
        .into_iter()
        .chain(sysinfo::System::host_name())
        .collect();
    parts.join("@")
}

/// Makes the swarm of a founder's invitation this node's swarm from its next start on.
fn enter(link: &str, data_dir: &Path) -> Result<KnownSwarm, CliError> {
    let ticket = JoinTicket::parse(link)
        .map_err(|error| cannot("the invitation", &error, "ask for another one"))?;
    swarms::enter(data_dir, KnownSwarm::from_ticket(ticket, None)?)
}

/// Shows each request to join in the node's terminal, on the desktop and in the event log. Notifies `restart` once
/// a founder has let this node in.
pub async fn follow(
    mut events: Receiver<GateEvent>,
    store: Store,
    data_dir: PathBuf,
    restart: Arc<Notify>,
) {
    loop {
        let JoinRequest { did, name, code } = match events.recv().await {
            Ok(GateEvent::JoinRequested(request)) => request,
            Ok(GateEvent::Invited(link)) => {
                match enter(&link, &data_dir) {
                    Ok(swarm) => {
                        tracing::warn!(
                            "this node was let into {}, and starts again there",
                            swarm.network()
                        );
                        restart.notify_one();
                    }
                    Err(error) => tracing::error!(next = error.next, "{}", error.cause),
                }
                continue;
            }
            Err(RecvError::Closed) => return,
            Ok(_) | Err(RecvError::Lagged(_)) => continue,
        };
        let title = format!("{name} wants to join");
        let body = format!(
            "If the other machine shows the code {code}, `pagi swarm admit {code}` lets it in."
        );
        tracing::warn!("{title}. {body}");
        desktop::notify(title, body, "swarm", &data_dir);
        // The name stays out: events can start goals, and a stranger chose it.
        let (now, payload) = (from_unix_ms(now_ms()), json!({"code": code}));
        let mut event = Event::new(
            Uuid::new_v4(),
            now,
            EventType::JoinRequested,
            "gate",
            payload,
        );
        event.subject = Some(did);
        if let Err(error) = store.write(Batch::new().event(event)).await {
            tracing::error!(%error, "a request to join was not logged");
        }
    }
}
