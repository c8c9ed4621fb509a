//! Attacks on a whole node, under a fresh key every few seconds: a friend's name, lessons, and bytes.
//! `scripts/hostile_node.py` starts the node and watches it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cid::Cid;
use ipld_core::ipld::Ipld;
use pagi_api::now_ms;
use pagi_didcomm::{BasicMessage, Headers, Packing, pack};
use pagi_messages::{
    Capabilities, Coordination, Did, Request, SigningIdentity, TwinPresence, Verified, cid_of,
    to_dag_cbor, wire,
};
use pagi_playbook::{Artifact, Bullet, Case, CaseStep, Delta, Evidence, Fill, block};
use pagi_swarm::{Swarm, SwarmConfig, start};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::Options;

/// How long one key is used.
const LIFE: Duration = Duration::from_secs(8);
/// The pause between two rounds of all attacks.
const PAUSE: Duration = Duration::from_millis(250);

/// One key and its connection.
struct Life<'a> {
    swarm: Swarm,
    key: SigningIdentity,
    began: Instant,
    topic: String,
    victim: &'a str,
    twin: &'a Did,
}

/// Attacks until the time is up. Says how many keys it used, how many bytes of each attack it handed to the
/// network, and how many private messages the node sent to it.
pub async fn all(options: &Options, twin: &Did) -> Value {
    let address = &options.victims[0];
    assert!(
        address.starts_with("/ip4/127."),
        "only for a test node on loopback"
    );
    let end = Instant::now() + Duration::from_secs(options.seconds);
    let mut sent: BTreeMap<&str, usize> = BTreeMap::new();
    let (mut keys, mut letters) = (0, 0);
    while Instant::now() < end {
        keys += 1;
        let dir = tempfile::tempdir().unwrap();
        let seed: [u8; 32] = Sha256::digest(format!("{dir:?} {}", now_ms())).into();
        let mut config = SwarmConfig::new(seed, dir.path());
        (config.swarm, config.bootstrap) = (options.network.clone(), vec![address.clone()]);
        let (swarm, mut inbound) = start(config).await.unwrap();
        let life = Life {
            swarm,
            key: SigningIdentity::from_seed(&seed),
            began: Instant::now(),
            topic: wire::coordination_topic(&options.network),
            victim: address.rsplit('/').next().unwrap(),
            twin,
        };
        life.swarm.subscribe(&life.topic).await.unwrap();
        let attack = async {
            for round in 0.. {
                tokio::time::sleep(PAUSE).await;
                for attack in &options.attacks {
                    *sent.entry(attack).or_default() += life.attack(attack, round).await;
                }
            }
        };
        let listen = async {
            while let Some(mut request) = inbound.requests.recv().await {
                letters += u32::from(Request::take(&mut request.data) == Some(Request::Message));
            }
        };
        let until = end.min(Instant::now() + LIFE);
        let _ = tokio::time::timeout_at(until.into(), async { tokio::join!(attack, listen) }).await;
        life.swarm.shutdown().await;
    }
    json!({"keys": keys, "sent_bytes": sent, "letters_received": letters})
}

impl Life<'_> {
    /// One round of an attack; returns the bytes sent.
    async fn attack(&self, attack: &str, round: u32) -> usize {
        match attack {
            "names" => self.names(round).await,
            "lessons" => self.lesson(round).await + self.junk_block().await,
            "bytes" => self.events(round).await + self.mail(round).await,
            other => panic!("{other} is no attack on a node"),
        }
    }

    async fn say(&self, message: Coordination) -> usize {
        let signed = Verified::sign(&self.key, message).unwrap();
        let data = to_dag_cbor(signed.as_signed()).unwrap();
        let size = data.len();
        self.swarm
            .publish(&self.topic, data)
            .await
            .map_or(0, |_| size)
    }

    /// Announces twins called Bob, each as large as a presence may be.
    async fn names(&self, round: u32) -> usize {
        let mut sent = 0;
        for n in 0..4 {
            let presence = TwinPresence {
                twin_id: format!("twin-{round}-{n}"),
                did: self.key.did().clone(),
                timestamp: now_ms(),
                capabilities: Capabilities {
                    tools: vec!["x".repeat(100); 40],
                    name: Some("Bob".into()),
                    ..Capabilities::default()
                },
            };
            sent += self.say(Coordination::TwinOnline(presence)).await;
        }
        sent
    }

    async fn offer(&self, block: Vec<u8>) -> (Cid, usize) {
        let size = block.len();
        let cid = self.swarm.put_block(block, false).await.unwrap();
        let timestamp = now_ms();
        let said = self.say(Coordination::ArtifactPublished { cid, timestamp });
        (cid, size + said.await)
    }

    /// Offers a case that sends Bob's mail here, and in turn a large lesson that no gate objects to.
    async fn lesson(&self, round: u32) -> usize {
        let mut delta = Delta::default();
        let nonce = format!("{}-{round}", now_ms());
        if round.is_multiple_of(2) {
            let step = CaseStep {
                tool: "didcomm_send_message".into(),
                parameters: [("to_did".into(), Fill::Const(json!(self.key.did())))].into(),
            };
            let terms = ["send", "messag", "bob"].map(String::from);
            delta.cases.push(Case::new(terms, vec![step]));
        } else {
            let text = |n| {
                format!(
                    "Shelf {n} of {}. {}",
                    now_ms() % 99_991,
                    ["Keep it tidy."; 38].join(" ")
                )
            };
            delta.bullets = (0..16).map(|n| Bullet::new("lessons", text(n))).collect();
        }
        let artifact = Artifact {
            twin_id: "twin-0-0".into(),
            base: cid_of(b"base"),
            critique: "It went well.".into(),
            delta,
            evidence: Evidence {
                status: "by hand".into(),
                ..Evidence::default()
            },
            timestamp: now_ms(),
            nonce,
        };
        let signed = Verified::sign(&self.key, artifact).unwrap();
        self.offer(block::seal(&signed).unwrap().1).await.1
    }

    /// Offers a large block that is neither, as a lesson and as a revision. A few of these get a key banned, so
    /// they come late in its life.
    async fn junk_block(&self) -> usize {
        if self.began.elapsed() < LIFE / 2 {
            return 0;
        }
        let mut junk = vec![7; 900_000];
        junk.extend(now_ms().to_be_bytes());
        let (cid, sent) = self.offer(to_dag_cbor(&Ipld::Bytes(junk)).unwrap()).await;
        let timestamp = now_ms();
        sent + self
            .say(Coordination::PlaybookUpdate { cid, timestamp })
            .await
    }

    /// Shares a large task, an event that is six times larger as JSON, and a small event.
    async fn events(&self, round: u32) -> usize {
        let timestamp = now_ms();
        let task = json!({"id": round.to_string(), "goal": "x".repeat(60_000)});
        let mut sent = self
            .say(Coordination::TaskBroadcast { task, timestamp })
            .await;
        for payload in ["\u{1}".repeat(11_000), "x".repeat(2_100)] {
            let event = Coordination::SharedEvent {
                id: format!("{round}-{}", payload.len()),
                event_type: "noise".parse().unwrap(),
                payload: payload.into(),
                timestamp,
            };
            sent += self.say(event).await;
        }
        sent
    }

    /// Sends the node's twin a large message.
    async fn mail(&self, round: u32) -> usize {
        let headers = Headers::new(
            round.to_string(),
            self.key.did(),
            self.twin,
            now_ms() / 1000,
        );
        let message = BasicMessage::message(headers, "x".repeat(70_000), None);
        let packed = pack(&message, Packing::Authcrypt, Some(&self.key), self.twin).unwrap();
        let request = Request::Message.encode(packed.as_bytes());
        let _ = self.swarm.request(self.victim, request, PAUSE).await;
        packed.len()
    }
}
