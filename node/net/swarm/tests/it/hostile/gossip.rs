//! Gossip that is forged, malformed, replayed or too much.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsigned_and_wrongly_signed_gossip_gets_its_sender_banned() {
    let (mut victim, honest) = pair(150, |_| ()).await;
    let addr = victim.addr().await;
    for (n, kind) in ["unsigned", "another's key", "another's name", "bent"]
        .into_iter()
        .enumerate()
    {
        let mut attacker = Attacker::connect(&addr, from(60 + n as u8)).await.unwrap();
        let mut stream = attacker.gossip().await.unwrap();
        let other = libp2p::identity::Keypair::generate_ed25519();
        let own = attacker.peer.to_bytes();
        for number in 0..8u64 {
            let data = format!("{kind} {number}").into_bytes();
            let message = match kind {
                "unsigned" => unsigned(&own, TOPIC, &data, number),
                "another's key" => signed(&other, &own, TOPIC, &data, number),
                "another's name" => {
                    let name = other.public().to_peer_id().to_bytes();
                    signed(&attacker.key, &name, TOPIC, &data, number)
                }
                _ => {
                    let mut message = attacker.signed(TOPIC, &data, number);
                    let end = message.len() - 1;
                    message[end] ^= 1;
                    message
                }
            };
            // Once banned, the rest is not taken.
            if send(&mut stream, &packet(&[message])).await.is_err() {
                break;
            }
        }
        gets_banned(&victim, &mut attacker).await;
        hears(&mut victim, &honest, kind).await;
    }
    assert_eq!(victim.swarm.stats().received, 4, "of the honest node alone");
    let back = Attacker::connect(&addr, from(70)).await;
    assert!(back.is_ok(), "others may come from elsewhere");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_and_oversize_gossip_is_not_taken() {
    let (mut victim, honest) = pair(152, |_| ()).await;
    let addr = victim.addr().await;
    let large = vec![9; 256 * 1024 + 1];
    let mut attacker = Attacker::connect(&addr, from(61)).await.unwrap();
    let whole = packet(&[attacker.signed(TOPIC, b"half", 1)]);
    let attacks: Vec<Vec<u8>> = vec![
        frame(&[0xff; 500]),
        vec![0xff; 500],
        frame(&[]),
        packet(&[vec![0x22, 0x05, b'a']]),
        packet(&[attacker.signed(TOPIC, &large, 2)]),
        whole[..whole.len() / 2].to_vec(),
    ];
    for attack in attacks {
        let Ok(mut stream) = attacker.gossip().await else {
            break;
        };
        // The victim may close the stream before all of it is sent.
        let _ = send(&mut stream, &attack).await;
        hears(
            &mut victim,
            &honest,
            &format!("after {} bytes", attack.len()),
        )
        .await;
    }
    assert!(victim.swarm.stats().received >= 1);
    until("all that came is judged, and taken", || async {
        victim.swarm.stats().accepted == victim.swarm.stats().received
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replayed_message_is_taken_once_though_gossip_has_forgotten_it() {
    let (mut victim, honest) = pair(154, |config| config.limits.duplicate_seconds = 1).await;
    let mut attacker = Attacker::connect(&victim.addr().await, from(62))
        .await
        .unwrap();
    let mut stream = attacker.gossip().await.unwrap();
    let old = packet(&[attacker.signed(TOPIC, b"old news", 1)]);
    send(&mut stream, &old).await.unwrap();
    let message = victim.message().await;
    assert_eq!(message.data, b"old news");
    message.verdict.accept();
    let deadline = tokio::time::Instant::now() + DEADLINE;
    while victim.swarm.stats().replayed < 2 {
        assert!(tokio::time::Instant::now() < deadline, "no replay noticed");
        send(&mut stream, &old).await.unwrap();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    hears(&mut victim, &honest, "news").await;
    assert!(victim.inbound.gossip.try_recv().is_err());
    until("both are counted", || async {
        victim.swarm.stats().accepted == 2
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn own_messages_that_come_back_are_not_held_against_who_brings_them() {
    let (victim, mut honest) = pair(175, |config| config.limits.duplicate_seconds = 1).await;
    let mut bringer = Attacker::connect(&victim.addr().await, from(75))
        .await
        .unwrap();
    let mut stream = bringer.gossip().await.unwrap();
    let own = libp2p::identity::Keypair::ed25519_from_bytes([175; 32]).unwrap();
    let name = own.public().to_peer_id().to_bytes();
    // More than the invalid ones that end an acquaintance.
    for n in 0..12u64 {
        let again = signed(&own, &name, TOPIC, format!("mine {n}").as_bytes(), n);
        send(&mut stream, &packet(&[again])).await.unwrap();
    }
    until("they are noticed", || async {
        victim.swarm.stats().replayed == 12
    })
    .await;
    hears(&mut honest, &victim, "still here").await;
    assert!(bringer.is_connected() && !is_banned(&victim, &bringer).await);
    assert_eq!(victim.swarm.stats().bans, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_author_does_not_fill_the_queue() {
    const EACH: usize = 10;
    let (mut victim, honest) = pair(177, |config| {
        config.limits.max_waiting_per_author = EACH;
        config.limits.inbound_queue = 2 * EACH;
    })
    .await;
    let mut loud = Attacker::connect(&victim.addr().await, from(76))
        .await
        .unwrap();
    let mut stream = loud.gossip().await.unwrap();
    for n in 0..100u64 {
        let message = loud.signed(TOPIC, format!("loud {n}").as_bytes(), n);
        send(&mut stream, &packet(&[message])).await.unwrap();
    }
    // Nobody reads meanwhile.
    until("the excess is dropped", || async {
        victim.swarm.stats().inbound_dropped == 100 - EACH as u64
    })
    .await;
    hears(&mut victim, &honest, "a word").await;
    until("all is judged", || async {
        victim.swarm.stats().accepted == EACH as u64 + 1
    })
    .await;
    for n in 100..110u64 {
        let message = loud.signed(TOPIC, format!("loud {n}").as_bytes(), n);
        send(&mut stream, &packet(&[message])).await.unwrap();
    }
    for _ in 0..EACH {
        let message = victim.message().await;
        assert_eq!(message.author_peer, loud.peer.to_string());
        message.verdict.accept();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_says_first_what_another_will_say_does_not_silence_it() {
    let (mut victim, honest) = pair(169, |_| ()).await;
    let mut attacker = Attacker::connect(&victim.addr().await, from(71))
        .await
        .unwrap();
    let mut stream = attacker.gossip().await.unwrap();
    let stolen = packet(&[attacker.signed(TOPIC, b"the truth", 1)]);
    send(&mut stream, &stolen).await.unwrap();
    // The application sees that it is not of whom it says, and refuses it.
    let message = victim.message().await;
    assert_eq!(message.author_peer, attacker.peer.to_string());
    message.verdict.reject();
    until("it is judged", || async {
        victim.swarm.stats().rejected == 1
    })
    .await;
    hears(&mut victim, &honest, "the truth").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_valid_gossip_is_cut_and_its_sender_banned() {
    const SPAM: u64 = 20_000;
    const BURST: u32 = 200;
    const PER_SECOND: u32 = 50;
    const HONEST: u64 = 20;
    let (mut victim, honest) = pair(156, |config| {
        config.limits.gossip_rate = Some(Rate {
            per_second: PER_SECOND,
            burst: BURST,
        });
    })
    .await;
    let mut attacker = Attacker::connect(&victim.addr().await, from(63))
        .await
        .unwrap();
    let mut stream = attacker.gossip().await.unwrap();
    let spam: Vec<Vec<u8>> = (0..SPAM)
        .map(|n| packet(&[attacker.signed(TOPIC, format!("spam {n}").as_bytes(), n)]))
        .collect();
    let began = tokio::time::Instant::now();
    let flood = tokio::spawn(async move {
        for message in spam {
            if send(&mut stream, &message).await.is_err() {
                return;
            }
        }
    });
    for n in 0..HONEST {
        hears(&mut victim, &honest, &format!("honest {n}")).await;
    }
    gets_banned(&victim, &mut attacker).await;
    flood.await.unwrap();
    let stats = victim.swarm.stats();
    assert!(stats.gossip_limited > 100, "{stats:?}");
    let refilled = u64::from(PER_SECOND) * (began.elapsed().as_secs() + 1);
    let most = HONEST + u64::from(BURST) + refilled;
    assert!(stats.accepted <= most, "{stats:?}");
    let peer = victim.peer(&honest).await.unwrap();
    assert!(peer.in_mesh && peer.limited == 0, "{peer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_on_topics_nobody_listens_to_gets_its_sender_banned() {
    // So little that what a busy machine can send is a flood still.
    let (mut victim, honest) = pair(158, |config| {
        config.limits.gossip_rate = Some(Rate {
            per_second: 5,
            burst: 20,
        });
    })
    .await;
    let mut attacker = Attacker::connect(&victim.addr().await, from(64))
        .await
        .unwrap();
    let mut stream = attacker.gossip().await.unwrap();
    for n in 0..40_000 {
        let topic = format!("topic {n}");
        let message = attacker.signed(&topic, b"x", n);
        if send(&mut stream, &packet(&[message])).await.is_err() {
            break;
        }
    }
    gets_banned(&victim, &mut attacker).await;
    hears(&mut victim, &honest, "still here").await;
    assert_eq!(victim.swarm.stats().received, 1);
}
