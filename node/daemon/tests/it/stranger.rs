//! A node of the swarm that is the network alone: what it says and answers is up to the test.

use pagi_membership::{Access, SameUser};
use pagi_messages::{SigningIdentity, wire};
use pagi_swarm::{Inbound, Swarm, SwarmConfig};
use tempfile::TempDir;
use zeroize::Zeroizing;

/// Starts one with the key of `seed` that knows the addresses in `bootstrap` and hears the coordination
/// topic. It runs as the same user as the nodes, so they let it in. That and its directory end with the last value.
pub async fn start(
    seed: [u8; 32],
    bootstrap: Vec<String>,
) -> (Swarm, Inbound, (TempDir, SameUser)) {
    let peer_id = SigningIdentity::from_seed(&seed).did().peer_id().unwrap();
    let same_user = SameUser::register(&peer_id, Access::Private).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let (swarm, inbound) = pagi_swarm::start(SwarmConfig {
        secret_key: Zeroizing::new(seed),
        data_dir: dir.path().to_owned(),
        swarm: "pagi".into(),
        listen: vec!["/ip4/127.0.0.1/tcp/0".into()],
        bootstrap,
        mdns: false,
        limits: Default::default(),
    })
    .await
    .unwrap();
    let topic = wire::coordination_topic("pagi");
    swarm.subscribe(&topic).await.unwrap();
    (swarm, inbound, (dir, same_user))
}
