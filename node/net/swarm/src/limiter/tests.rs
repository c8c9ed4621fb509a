use proptest::prelude::*;

use super::*;
use crate::scoring;

const RATE: Rate = Rate {
    per_second: 10,
    burst: 20,
};

fn passed(limiter: &mut Limiter<u8>, peer: u8, topic: &str, count: usize, now: Instant) -> usize {
    (0..count)
        .filter(|_| limiter.message(peer, peer, topic, 1, now))
        .count()
}

#[test]
fn each_peer_and_topic_has_its_own_bucket_that_refills() {
    let start = Instant::now();
    let mut limiter = Limiter::new(Some(RATE), None);
    assert_eq!(passed(&mut limiter, 1, "a", 50, start), 20);
    assert_eq!(passed(&mut limiter, 1, "b", 50, start), 20);
    assert_eq!(
        passed(&mut limiter, 2, "a", 15, start),
        15,
        "others are not hurt"
    );
    let later = start + Duration::from_secs(1);
    assert_eq!(passed(&mut limiter, 1, "a", 50, later), 10);
    assert_eq!((limiter.offences(&1), limiter.offences(&2)), (100, 0));
}

#[test]
fn spam_silences_the_spammer_for_a_while_and_is_forgotten() {
    let start = Instant::now();
    let mut limiter = Limiter::new(Some(RATE), None);
    passed(&mut limiter, 1, "a", 120, start);
    assert_eq!(limiter.scores(start), [(1, 0.0)], "a slip is forgiven");
    passed(&mut limiter, 1, "a", 5000, start);
    let worst = limiter.scores(start)[0].1;
    let best = scoring::params(true).topic_score_cap;
    let graylist = scoring::thresholds().graylist_threshold;
    assert!(worst + best < graylist, "{worst}");
    let later = start + Duration::from_secs(300);
    assert_eq!(limiter.scores(later), [(1, 0.0)], "five minutes later");
    passed(&mut limiter, 2, "a", 5000, start);
    assert!(limiter.hopeless(&2));
    limiter.pardon(&2);
    assert!(!limiter.hopeless(&2));
    limiter.sweep(start + Duration::from_secs(3600));
    assert_eq!(limiter.peers.len(), 0);
}

#[test]
fn requests_are_counted_apart_and_no_limit_is_no_limit() {
    let now = Instant::now();
    let mut limiter = Limiter::new(None, Some(RATE));
    assert_eq!(passed(&mut limiter, 1, "a", 5000, now), 5000);
    assert_eq!((0..50).filter(|_| limiter.request(1, now)).count(), 20);
    assert_eq!(limiter.offences(&1), 30);
}

#[test]
fn a_forwarder_does_not_pay_for_what_others_wrote() {
    let now = Instant::now();
    let mut limiter = Limiter::new(Some(RATE), None);
    // Peer 1 forwards 60 messages of 12 authors: more than it may, no offence yet.
    let taken = (0..60)
        .filter(|n| limiter.message(1u32, 100 + n % 12, "a", 2, now))
        .count();
    assert_eq!((taken, limiter.offences(&1)), (20, 0));
    let flood = (0..400).filter(|n| limiter.message(1, 100 + n % 12, "a", 2, now));
    assert_eq!(flood.count(), 0);
    assert_eq!(limiter.offences(&1), 380);
}

#[test]
fn who_repeats_what_an_author_said_does_not_silence_the_author() {
    let now = Instant::now();
    let mut limiter = Limiter::new(Some(RATE), None);
    let (author, honest, replayer) = (1u32, 2, 3);
    let again = (0..500).filter(|_| limiter.repeated(replayer, "a", now));
    assert_eq!(again.count(), 20, "as many as a peer may send");
    assert!(limiter.offences(&replayer) > 400);
    // A quarter of a peer's rate, none of which the replayer has taken.
    let heard = (0..9).filter(|_| limiter.message(honest, author, "a", 2, now));
    assert_eq!(heard.count(), 5);
}

#[test]
fn one_peer_does_not_fill_a_topic_and_several_leave_each_its_share() {
    let now = Instant::now();
    let mut limiter = Limiter::new(Some(RATE), None);
    let mut taken = |peer: u32, peers: usize| {
        let all = (0..60).filter(|_| limiter.message(peer, peer, "a", peers, now));
        all.count()
    };
    assert_eq!(taken(1, 4), 20);
    assert_eq!(taken(2, 4), 20, "as if there were no other");
    assert_eq!(taken(3, 4), 2, "the topic is full");
    assert_eq!(taken(4, 4), 2);
    // What a node passes on at most is no offence to the next one.
    const { assert!(TOPIC + 1 < FORWARDED) };
}

#[test]
fn a_flood_that_a_peer_passes_on_drowns_neither_it_nor_quiet_authors() {
    let rate = Rate {
        per_second: 300,
        burst: 600,
    };
    let start = Instant::now();
    let mut limiter = Limiter::new(Some(rate), None);
    let (honest, quiet) = (1u32, 2u32);
    // Ten loud authors fill the topic by way of all nine peers.
    for millis in 0..20_000u64 {
        let now = start + Duration::from_millis(millis);
        for loud in 0..2 {
            let author = 100 + (millis % 5) as u32 * 2 + loud;
            limiter.message(1 + (millis % 9) as u32, author, "a", 9, now);
        }
        if millis % 200 == 0 {
            assert!(limiter.message(honest, honest, "a", 9, now), "{millis}");
            assert!(limiter.message(3, quiet, "a", 9, now), "{millis}");
        }
    }
}

#[test]
fn one_author_and_many_strangers_are_cut_wherever_they_come_from() {
    let now = Instant::now();
    let rate = Rate {
        per_second: 1000,
        burst: 4000,
    };
    let mut limiter = Limiter::new(Some(rate), None);
    let one = (0..4u32).map(|peer| {
        let sent = (0..1000).filter(|_| limiter.message(peer, 99, "a", 4, now));
        sent.count()
    });
    assert_eq!(
        one.sum::<usize>(),
        1000,
        "a quarter of the rate for one author"
    );
    let sybils = (0..2000).filter(|n| limiter.message(7, 1000 + n, "b", 4, now));
    assert_eq!(sybils.count(), STRANGERS.burst as usize);
    assert_eq!(limiter.offences(&7), 0);
    assert!(
        limiter.message(7, 1000, "b", 4, now),
        "authors known by now"
    );
}

#[test]
fn faults_add_up() {
    let now = Instant::now();
    let mut limiter: Limiter<u8> = Limiter::new(Some(RATE), None);
    for _ in 0..12 {
        assert!(!limiter.hopeless(&1));
        limiter.fault(1, 50, now);
    }
    assert!(limiter.hopeless(&1));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn never_more_than_burst_and_rate_allow_and_memory_is_bounded(
        steps in proptest::collection::vec((0u64..400, 1usize..30), 1..200),
    ) {
        let start = Instant::now();
        let mut now = start;
        let mut limiter = Limiter::new(Some(RATE), None);
        let mut through = 0;
        for (n, (millis, count)) in steps.into_iter().enumerate() {
            now += Duration::from_millis(millis);
            through += passed(&mut limiter, 1, "a", count, now);
            passed(&mut limiter, 1, &format!("topic {n}"), 1, now);
            let allowed = 20.0 + (now - start).as_secs_f64() * 10.0;
            prop_assert!(through as f64 <= allowed + 1e-6);
            prop_assert!(limiter.scores(now).iter().all(|(_, s)| (-MAX_LOSS..=0.0).contains(s)));
        }
        prop_assert!(limiter.peers[&1].gossip.len() <= MAX_TOPICS + 1);
    }
}

#[test]
fn peers_beyond_the_bound_push_out_the_quietest() {
    let start = Instant::now();
    let mut limiter = Limiter::new(Some(RATE), None);
    for peer in 0..MAX_PEERS + 10 {
        limiter.message(
            peer,
            peer,
            "a",
            1,
            start + Duration::from_millis(peer as u64),
        );
    }
    assert_eq!(limiter.peers.len(), MAX_PEERS);
    assert!(!limiter.peers.contains_key(&9) && limiter.peers.contains_key(&10));
}
