use multihash_codetable::{Code, MultihashDigest};

use super::*;

fn cid(n: u8) -> Cid {
    Cid::new_v1(0x55, Code::Sha2_256.digest(&[n]))
}

struct Scene {
    fetcher: Fetcher,
    now: Instant,
}

impl Scene {
    fn new(peers: &[PeerId]) -> Self {
        let (mut fetcher, now) = (Fetcher::default(), Instant::now());
        for peer in peers {
            fetcher.peer_up(*peer, now);
        }
        Scene { fetcher, now }
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.fetcher.tick(self.now);
    }

    fn told(&mut self, peer: &PeerId) -> Vec<(Cid, Ask)> {
        let taken = self.fetcher.take(peer, 100).0.into_iter();
        taken.map(|entry| (entry.cid, entry.ask)).collect()
    }
}

fn peers<const N: usize>() -> [PeerId; N] {
    std::array::from_fn(|_| PeerId::random())
}

#[test]
fn a_named_peer_is_asked_alone_and_then_everybody() {
    let [a, b] = peers();
    let mut s = Scene::new(&[a, b]);
    s.fetcher.want(&cid(1), &[b], s.now);
    assert_eq!(s.told(&b), [(cid(1), Ask::Block)]);
    assert_eq!(s.told(&a), []);
    s.pass(ALONE);
    assert_eq!(s.told(&a), [(cid(1), Ask::Have)]);
    // It has it, but the other one was asked first.
    s.fetcher.presence(&a, &cid(1), true, s.now);
    assert_eq!(s.told(&a), []);
    s.pass(SLOW);
    assert_eq!(s.told(&a), [(cid(1), Ask::Block)]);
    // Both deliver; the second copy is late, not unasked.
    assert_eq!(s.fetcher.block(&a, &cid(1), s.now), Received::Wanted);
    assert_eq!(s.told(&b), [(cid(1), Ask::Cancel)]);
    assert_eq!(s.fetcher.block(&b, &cid(1), s.now), Received::Late);
    assert_eq!(s.fetcher.block(&b, &cid(1), s.now), Received::Unasked);
    assert!(s.fetcher.wants.is_empty());
}

#[test]
fn who_delivered_is_asked_first_and_who_has_not_makes_room_at_once() {
    let [a, b] = peers();
    let mut s = Scene::new(&[a, b]);
    s.fetcher.want(&cid(1), &[], s.now);
    assert_eq!(s.told(&a), [(cid(1), Ask::Have)]);
    assert_eq!(s.told(&b), [(cid(1), Ask::Have)]);
    s.fetcher.presence(&b, &cid(1), true, s.now);
    assert_eq!(s.told(&b), [(cid(1), Ask::Block)]);
    s.fetcher.block(&b, &cid(1), s.now);
    assert_eq!(s.told(&a), [(cid(1), Ask::Cancel)]);
    s.fetcher.want(&cid(2), &[], s.now);
    assert_eq!(s.told(&b), [(cid(2), Ask::Block)]);
    assert_eq!(s.told(&a), []);
    s.fetcher.presence(&b, &cid(2), false, s.now);
    assert_eq!(s.told(&a), [(cid(2), Ask::Have)]);
}

#[test]
fn a_want_taken_back_before_it_was_sent_is_never_heard_of() {
    let [a] = peers();
    let mut s = Scene::new(&[a]);
    s.fetcher.want(&cid(1), &[], s.now);
    s.fetcher.unwant(&cid(1), s.now);
    assert_eq!(s.told(&a), []);
}

#[test]
fn who_has_not_got_it_is_told_too_that_it_is_wanted_no_longer() {
    let [a] = peers();
    let mut s = Scene::new(&[a]);
    s.fetcher.want(&cid(1), &[], s.now);
    s.told(&a);
    s.fetcher.presence(&a, &cid(1), false, s.now);
    s.fetcher.unwant(&cid(1), s.now);
    assert_eq!(s.told(&a), [(cid(1), Ask::Cancel)]);
    assert_eq!(s.fetcher.block(&a, &cid(1), s.now), Received::Late);
}

#[test]
fn a_peer_that_comes_later_is_asked() {
    let [a, b] = peers();
    let mut s = Scene::new(&[]);
    s.fetcher.want(&cid(1), &[b], s.now);
    s.fetcher.peer_up(a, s.now);
    s.fetcher.peer_up(b, s.now);
    assert_eq!(s.told(&a), [(cid(1), Ask::Have)]);
    assert_eq!(s.told(&b), [(cid(1), Ask::Block)]);
    // It goes, and the other one takes its place.
    s.fetcher.presence(&a, &cid(1), true, s.now);
    s.fetcher.peer_down(&b, s.now);
    assert_eq!(s.told(&a), [(cid(1), Ask::Block)]);
}

#[test]
fn what_was_lost_is_asked_again_and_everybody_now_and_then() {
    let [a] = peers();
    let mut s = Scene::new(&[a]);
    s.fetcher.want(&cid(1), &[], s.now);
    assert_eq!(s.told(&a).len(), 1);
    s.fetcher.lost(&a, s.now);
    assert_eq!(s.told(&a), []);
    s.pass(RETRY);
    assert_eq!(s.told(&a), [(cid(1), Ask::Have)]);
    s.fetcher.presence(&a, &cid(1), false, s.now);
    s.pass(AGAIN);
    assert_eq!(s.told(&a), [(cid(1), Ask::Have)]);
}

#[test]
fn a_lost_message_makes_nobody_ask_without_end_and_its_cancels_are_made_up_for() {
    let [a, b] = peers();
    let mut s = Scene::new(&[a, b]);
    s.fetcher.want(&cid(1), &[a], s.now);
    s.fetcher.want(&cid(2), &[a], s.now);
    assert_eq!(s.told(&a).len(), 2);
    s.fetcher.unwant(&cid(2), s.now);
    s.fetcher.lost(&a, s.now);
    // The other one is asked meanwhile, the first one not before its time.
    assert_eq!(s.told(&a), []);
    assert_eq!(s.told(&b), [(cid(1), Ask::Have)]);
    s.pass(RETRY);
    let (entries, anew) = s.fetcher.take(&a, 10);
    assert!(anew && entries.len() == 1 && entries[0].cid == cid(1));
    assert_eq!(s.fetcher.block(&a, &cid(2), s.now), Received::Late);
}

#[test]
fn a_peer_hears_one_thing_of_a_block_at_a_time() {
    let [a] = peers();
    let mut s = Scene::new(&[a]);
    s.fetcher.want(&cid(1), &[], s.now);
    s.told(&a);
    s.fetcher.unwant(&cid(1), s.now);
    s.fetcher.want(&cid(1), &[], s.now);
    assert_eq!(s.told(&a), [(cid(1), Ask::Have)]);
    // However often it changes its mind.
    for n in 0..100 {
        s.fetcher.presence(&a, &cid(1), n % 2 == 0, s.now);
    }
    assert!(s.told(&a).len() <= 1);
}

#[test]
fn however_many_say_no_everybody_is_asked_in_time() {
    let all: [PeerId; 6] = peers();
    let mut s = Scene::new(&all);
    for (n, peer) in all[..5].iter().enumerate() {
        s.fetcher.want(&cid(n as u8), &[*peer], s.now);
        s.fetcher.block(peer, &cid(n as u8), s.now);
    }
    all.iter().for_each(|peer| drop(s.told(peer)));
    s.fetcher.want(&cid(9), &[], s.now);
    for _ in 0..3 {
        s.pass(ALONE / 3);
        for peer in &all[..5] {
            if !s.told(peer).is_empty() {
                s.fetcher.presence(peer, &cid(9), false, s.now);
            }
        }
    }
    s.pass(ALONE / 3);
    assert_eq!(s.told(&all[5]), [(cid(9), Ask::Have)]);
}

#[test]
fn words_of_peers_that_were_not_asked_count_for_nothing() {
    let [a, b] = peers();
    let mut s = Scene::new(&[a]);
    s.fetcher.want(&cid(1), &[], s.now);
    s.told(&a);
    s.fetcher.presence(&b, &cid(1), true, s.now);
    s.fetcher.presence(&a, &cid(2), true, s.now);
    assert_eq!(s.told(&a), []);
    assert_eq!(s.fetcher.block(&a, &cid(2), s.now), Received::Unasked);
}

#[test]
fn both_versions_of_a_cid_are_one_block() {
    let [a] = peers();
    let mut s = Scene::new(&[a]);
    let old = Cid::new_v0(Code::Sha2_256.digest(b"old")).unwrap();
    s.fetcher.want(&old, &[], s.now);
    assert_eq!(s.told(&a), [(old, Ask::Have)]);
    assert_eq!(s.fetcher.block(&a, &v1(&old), s.now), Received::Wanted);
}
