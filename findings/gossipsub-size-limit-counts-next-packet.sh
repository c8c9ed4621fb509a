#!/usr/bin/env bash
# libp2p-gossipsub 0.50.1 (libp2p 0.57.1): messages within `max_transmit_size` are lost when they follow one another.
#
# One would expect: whatever `publish` accepts, a peer with the same settings accepts too. Seen: the receiver
# compares the limit with all that it has read so far, which includes up to 8 KiB of the next packet. It then
# gives up the stream with a decoding error. The sender sees success for every message.
#
#   65000 bytes, one by one: 4 of 4 arrive
#   56000 bytes, in a row: 4 of 4 arrive
#   65000 bytes, in a row: fewer than 4 arrive
#
# It matters to anybody who fills messages up to the limit. Leave 8 KiB of room.
set -euo pipefail
script=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"

[dependencies]
libp2p = { version = "=0.57.1", features = ["ed25519", "gossipsub", "plaintext", "tcp", "tokio", "yamux"] }
libp2p-gossipsub = "=0.50.1"
tokio = { version = "1", features = ["macros", "rt", "time"] }

[profile.dev]
debug = false
TOML
cat >src/main.rs <<'RUST'
use libp2p::{futures::StreamExt, gossipsub::*, plaintext, swarm::SwarmEvent, yamux, Swarm, SwarmBuilder};

const COUNT: u8 = 4;

/// A node with the default limit of 65,536 bytes.
fn node(topic: &IdentTopic) -> Swarm<Behaviour> {
    let mut node = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(Default::default(), |key: &_| Ok::<_, std::io::Error>(plaintext::Config::new(key)), yamux::Config::default)
        .unwrap()
        .with_behaviour(|key| Behaviour::new(MessageAuthenticity::Signed(key.clone()), Config::default()).unwrap())
        .unwrap()
        .build();
    node.behaviour_mut().subscribe(topic).unwrap();
    node
}

/// Publishes COUNT messages, `at_once` at a time, and counts those that arrive.
async fn arrivals(bytes: usize, at_once: u8) -> u8 {
    let topic = IdentTopic::new("t");
    let (mut sender, mut receiver) = (node(&topic), node(&topic));
    receiver.listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
    let (mut is_ready, mut sent, mut arrived) = (false, 0, 0);
    let exchange = async {
        while arrived < COUNT {
            tokio::select! {
                event = sender.select_next_some() => {
                    is_ready |= matches!(event, SwarmEvent::Behaviour(Event::Subscribed { .. }));
                }
                event = receiver.select_next_some() => match event {
                    SwarmEvent::NewListenAddr { address, .. } => sender.dial(address).unwrap(),
                    SwarmEvent::Behaviour(Event::Message { .. }) => arrived += 1,
                    _ => {}
                }
            }
            while is_ready && sent < COUNT && sent - arrived < at_once {
                sender.behaviour_mut().publish(topic.clone(), vec![sent; bytes]).unwrap();
                sent += 1;
            }
        }
    };
    let _ = tokio::time::timeout(std::time::Duration::from_secs(8), exchange).await;
    arrived
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    for (bytes, at_once, how) in [(65_000, 1, "one by one"), (56_000, COUNT, "in a row"), (65_000, COUNT, "in a row")] {
        match arrivals(bytes, at_once).await {
            COUNT => println!("{bytes} bytes, {how}: {COUNT} of {COUNT} arrive"),
            _ => println!("{bytes} bytes, {how}: fewer than {COUNT} arrive"),
        }
    }
}
RUST
seen=$(cargo run --quiet)
echo "$seen"
if [ "$seen" != "$(sed -n 's/^#   //p' "$script")" ]; then
    echo "CHANGED: this is not what the header says" >&2
    exit 1
fi
