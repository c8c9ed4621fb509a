//! Hostile peers: each sends what it should not over a real connection, and the honest nodes go on.
//!
//! Attackers connect from loopback addresses of their own, so that what is counted by address does
//! not hit the honest nodes.

mod gossip;

use std::net::IpAddr;
use std::time::Duration;

use pagi_swarm::{Rate, SwarmConfig};

use crate::attacker::{
    Attacker, add_provider, block, frame, packet, poison, put_value, read_all, record_key, send,
    signed, unsigned, wantlist,
};
use crate::support::{DEADLINE, Node, mesh, node, node_with, until};

const TOPIC: &str = "test-topic";
const REQUEST: &str = "/pagi/pagi/request/1";

/// A node that treats loopback like any other network.
fn strict(config: &mut SwarmConfig) {
    config.limits.spare_loopback = false;
}

fn from(last: u8) -> IpAddr {
    IpAddr::from([127, 0, 0, last])
}

/// A victim and an honest node, meshed.
async fn pair(seed: u8, change: impl FnOnce(&mut SwarmConfig)) -> (Node, Node) {
    let victim = node(seed, |config| {
        strict(config);
        change(config);
    })
    .await;
    let addr = victim.addr().await;
    let honest = node(seed + 1, |config| {
        strict(config);
        config.bootstrap = vec![addr];
    })
    .await;
    mesh(TOPIC, &[&victim, &honest], &[(0, 1)]).await;
    (victim, honest)
}

/// The next message of the honest node arrives, whatever else does.
async fn hears(victim: &mut Node, honest: &Node, text: &str) {
    honest
        .swarm
        .publish(TOPIC, text.as_bytes().to_vec())
        .await
        .unwrap();
    loop {
        let message = victim.message().await;
        let (author, data) = (message.author_peer.clone(), message.data.clone());
        message.verdict.accept();
        if author == honest.id() && data == text.as_bytes() {
            return;
        }
    }
}

async fn is_banned(victim: &Node, attacker: &Attacker) -> bool {
    let id = attacker.peer.to_string();
    let banned = victim.swarm.banned().await.unwrap();
    banned.iter().any(|banned| banned.peer_id == id)
}

async fn gets_banned(victim: &Node, attacker: &mut Attacker) {
    until("the attacker is banned", || is_banned(victim, attacker)).await;
    assert!(attacker.thrown_out(DEADLINE).await);
    let stats = victim.swarm.stats();
    assert!(stats.bans >= 1 && stats.banned >= 1, "{stats:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_identities_of_one_address_gain_nothing() {
    const ALLOWED: u32 = 8;
    let (mut victim, honest) = pair(160, |config| {
        config.limits.max_connections_per_ip = ALLOWED;
    })
    .await;
    let addr = victim.addr().await;
    let mut sybils = Vec::new();
    for _ in 0..40 {
        if let Ok(attacker) = Attacker::connect(&addr, from(65)).await {
            sybils.push(attacker);
        }
    }
    assert_eq!(sybils.len(), ALLOWED as usize);
    assert!(victim.swarm.stats().refused_connections >= 32);
    // Four of them misbehave: then the address is kept out.
    for attacker in sybils.iter_mut().take(4) {
        let mut stream = attacker.gossip().await.unwrap();
        for number in 0..8 {
            let message = unsigned(&attacker.peer.to_bytes(), TOPIC, b"x", number);
            let _ = send(&mut stream, &packet(&[message])).await;
        }
        gets_banned(&victim, attacker).await;
    }
    until("the address is kept out", || async {
        victim.swarm.stats().banned_ips == 1
    })
    .await;
    assert!(Attacker::connect(&addr, from(65)).await.is_err());
    hears(&mut victim, &honest, "still here").await;
    let newcomer = node_with(162, &victim).await;
    crate::support::acquainted(&victim, &newcomer).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn half_open_and_oversize_requests_leave_room_for_honest_ones() {
    let (mut victim, honest) = pair(163, |_| ()).await;
    let addr = victim.addr().await;
    let id = victim.id();
    let mut requests = std::mem::replace(&mut victim.inbound.requests, {
        let (_, closed) = tokio::sync::mpsc::channel(1);
        closed
    });
    tokio::spawn(async move {
        while let Some(request) = requests.recv().await {
            request.reply.send(request.data);
        }
    });
    let mut attacker = Attacker::connect(&addr, from(66)).await.unwrap();
    let mut open = Vec::new();
    for n in 0..200u32 {
        let Ok(mut stream) = attacker.open(REQUEST).await else {
            break;
        };
        // A megabyte is announced, a little of it comes; or nothing at all.
        if n % 2 == 0 {
            let _ = send(&mut stream, &(1024u32 * 1024).to_be_bytes()).await;
            let _ = send(&mut stream, &[1; 100]).await;
        }
        open.push(stream);
    }
    let answer = honest.swarm.request(&id, b"hello".to_vec(), DEADLINE);
    assert_eq!(answer.await.unwrap(), b"hello");

    let mut rude = Attacker::connect(&addr, from(67)).await.unwrap();
    for _ in 0..40 {
        let Ok(mut stream) = rude.open(REQUEST).await else {
            break;
        };
        let _ = send(&mut stream, &u32::MAX.to_be_bytes()).await;
        let _ = read_all(&mut stream).await;
    }
    gets_banned(&victim, &mut rude).await;
    // Fewer would not be enough for a ban.
    assert!(victim.swarm.stats().requests_bad >= 7);
    let answer = honest.swarm.request(&id, b"again".to_vec(), DEADLINE);
    assert_eq!(answer.await.unwrap(), b"again");
    drop(open);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_peer_cannot_fill_the_dht() {
    let (mut victim, honest) = pair(165, |_| ()).await;
    let mut attacker = Attacker::connect(&victim.addr().await, from(68))
        .await
        .unwrap();
    let key = |n: u32| [&[0x12, 32][..], &[5; 28], &n.to_be_bytes()].concat();
    let mut stream = attacker.open("/pagi/pagi/kad/1").await.unwrap();
    for n in 0..3000 {
        send(&mut stream, &add_provider(&attacker.peer, &key(n)))
            .await
            .unwrap();
    }
    until("the excess is refused", || async {
        victim.swarm.stats().records_refused == 3000 - 1024
    })
    .await;
    for n in 0..10 {
        send(&mut stream, &put_value(&key(n), &[7; 3000]))
            .await
            .unwrap();
    }
    until("the records are refused", || async {
        victim.swarm.stats().records_refused == 3000 - 1024 + 10
    })
    .await;
    hears(&mut victim, &honest, "still here").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_wants_without_end_is_banned_and_what_it_wanted_is_forgotten() {
    const ALLOWED: usize = 5000;
    let (mut victim, honest) = pair(171, |config| {
        config.limits.max_wants_per_peer = ALLOWED;
    })
    .await;
    let addr = victim.addr().await;
    let mut modest = Attacker::connect(&addr, from(72)).await.unwrap();
    let mut stream = modest.open("/ipfs/bitswap/1.2.0").await.unwrap();
    let some = wantlist(ALLOWED as u32 - 1, 1);
    send(&mut stream, &some).await.unwrap();
    until("what it wants is counted", || async {
        victim.swarm.stats().wants == ALLOWED as u64 - 1
    })
    .await;
    let mut greedy = Attacker::connect(&addr, from(73)).await.unwrap();
    let mut flood = greedy.open("/ipfs/bitswap/1.2.0").await.unwrap();
    for salt in 0..1000 {
        if send(&mut flood, &wantlist(1000, salt)).await.is_err() {
            break;
        }
    }
    gets_banned(&victim, &mut greedy).await;
    // Until it is gone it may come to too much again. Nobody else does.
    let stats = victim.swarm.stats();
    assert!(stats.wants_cut >= 1 && stats.bans == 1, "{stats:?}");
    until("its list is gone", || async {
        victim.swarm.stats().wants == ALLOWED as u64 - 1
    })
    .await;
    assert!(modest.is_connected());
    hears(&mut victim, &honest, "still here").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_sends_blocks_nobody_asked_for_is_banned() {
    let (mut victim, honest) = pair(192, |_| ()).await;
    let mut attacker = Attacker::connect(&victim.addr().await, from(77))
        .await
        .unwrap();
    let mut stream = attacker.open("/ipfs/bitswap/1.2.0").await.unwrap();
    let unasked = block(&[7; 1024 * 1024]);
    // A few may be answers to wants that were given up.
    send(&mut stream, &unasked).await.unwrap();
    until("it is noticed", || async {
        victim.swarm.stats().blocks_unasked == 1
    })
    .await;
    hears(&mut victim, &honest, "a block nobody wanted").await;
    assert!(attacker.is_connected() && !is_banned(&victim, &attacker).await);
    for _ in 0..200 {
        if send(&mut stream, &unasked).await.is_err() {
            break;
        }
    }
    gets_banned(&victim, &mut attacker).await;
    let banned = victim.swarm.banned().await.unwrap();
    assert!(banned[0].reason.contains("too much"), "{banned:?}");
    hears(&mut victim, &honest, "still here").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn poisoned_records_and_routes_do_not_lead_astray() {
    let (mut victim, honest) = pair(173, |_| ()).await;
    let identity = pagi_messages::SigningIdentity::from_seed(&[174; 32]);
    honest.swarm.announce(&identity).await.unwrap();
    let addr = victim.addr().await;
    let mut attacker = Attacker::connect_as_member(&addr, from(74), poison)
        .await
        .unwrap();
    until("it passes for a node", || async {
        victim.swarm.stats().connected == 2
    })
    .await;
    let mut stream = attacker.open("/pagi/pagi/kad/1").await.unwrap();
    let key = libp2p::identity::Keypair::ed25519_from_bytes([174; 32]).unwrap();
    let record = put_value(&record_key(&key), &attacker.whereabouts());
    send(&mut stream, &record).await.unwrap();
    until("its record is refused", || async {
        victim.swarm.stats().records_refused == 1
    })
    .await;
    let place = victim.swarm.resolve(identity.did(), DEADLINE).await;
    assert_eq!(place.unwrap().unwrap().peer_id, honest.id());
    // Of a node nobody announced there is only what the attacker says.
    let nobody = pagi_messages::SigningIdentity::from_seed(&[99; 32]);
    let place = victim.swarm.resolve(nobody.did(), Duration::from_secs(20));
    assert_eq!(place.await.unwrap(), None);
    for _ in 0..20 {
        if send(&mut stream, &record).await.is_err() {
            break;
        }
    }
    gets_banned(&victim, &mut attacker).await;
    hears(&mut victim, &honest, "still here").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_wants_does_not_keep_honest_nodes_from_talking() {
    let (mut victim, honest) = pair(167, |_| ()).await;
    let mut attacker = Attacker::connect(&victim.addr().await, from(69))
        .await
        .unwrap();
    let mut stream = attacker.open("/ipfs/bitswap/1.2.0").await.unwrap();
    let flood = tokio::spawn(async move {
        for salt in 0..5 {
            if send(&mut stream, &wantlist(20_000, salt)).await.is_err() {
                return;
            }
        }
    });
    for n in 0..20 {
        hears(&mut victim, &honest, &format!("honest {n}")).await;
    }
    flood.await.unwrap();
    let block = crate::support::dag_cbor(&[3; 400]);
    let cid = honest.swarm.put_block(block.clone(), true).await.unwrap();
    let got = victim.swarm.get_block(&cid, &[honest.id()], DEADLINE).await;
    assert_eq!(got.unwrap(), block);
    assert!(attacker.is_connected() || is_banned(&victim, &attacker).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_that_is_pardoned_is_heard_again() {
    let (mut victim, honest) = pair(194, |_| ()).await;
    let addr = victim.addr().await;
    let mut attacker = Attacker::connect(&addr, from(78)).await.unwrap();
    let mut stream = attacker.gossip().await.unwrap();
    for number in 0..8 {
        let message = unsigned(&attacker.peer.to_bytes(), TOPIC, b"x", number);
        let _ = send(&mut stream, &packet(&[message])).await;
    }
    gets_banned(&victim, &mut attacker).await;
    let id = attacker.peer.to_string();
    victim.swarm.unblock_peer(&id).await.unwrap();
    until("it may come back", || async {
        !is_banned(&victim, &attacker).await
    })
    .await;
    let mut back = Attacker::connect_as(attacker.key.clone(), &addr, from(78))
        .await
        .unwrap();
    let mut stream = back.gossip().await.unwrap();
    let message = back.signed(TOPIC, b"a word", 9);
    send(&mut stream, &packet(&[message])).await.unwrap();
    let message = victim.message().await;
    assert_eq!(message.author_peer, id);
    message.verdict.accept();
    hears(&mut victim, &honest, "and another").await;
    assert!(back.is_connected() && victim.swarm.stats().bans == 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_requests_that_do_not_end_leave_room_for_those_of_others() {
    const LONG: usize = 1024 * 1024;
    let (mut victim, honest) = pair(196, |_| ()).await;
    let (addr, id) = (victim.addr().await, victim.id());
    let mut attacker = Attacker::connect(&addr, from(79)).await.unwrap();
    // More than all may be in the middle of sending.
    let mut open = Vec::new();
    let mut almost = u32::try_from(LONG).unwrap().to_be_bytes().to_vec();
    almost.resize(LONG, 1);
    for _ in 0..70 {
        let Ok(mut stream) = attacker.open(REQUEST).await else {
            break;
        };
        // What is too much is not taken.
        let _ = send(&mut stream, &almost).await;
        open.push(stream);
    }
    let answer = tokio::spawn({
        let swarm = honest.swarm.clone();
        async move { swarm.request(&id, vec![7; LONG], DEADLINE).await }
    });
    let request = tokio::time::timeout(DEADLINE, victim.inbound.requests.recv());
    let request = request.await.expect("a request in time").unwrap();
    assert_eq!(request.data.len(), LONG);
    request.reply.send(b"all of it".to_vec());
    assert_eq!(answer.await.unwrap().unwrap(), b"all of it");
    drop(open);
}

/// A mesh alone does not ensure this: `identify` may answer later on a busy machine.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pair_can_use_the_dht_at_once() {
    let identity = pagi_messages::SigningIdentity::from_seed(&[174; 32]);
    for _ in 0..40 {
        let (_victim, honest) = pair(173, |_| ()).await;
        honest.swarm.announce(&identity).await.unwrap();
    }
}
