//! Many machines on a simulated network, with simulated time.

use pagi_messages::{SigningIdentity, cid_of};

use super::*;

const TICK_MS: u64 = 500;
const PATIENCE_S: u32 = 10;
const BYTES: u64 = 1000;
const ROOMY: u64 = 1 << 30;

struct Node {
    identity: SigningIdentity,
    machine: Copies,
    up: bool,
    disk: BTreeMap<String, Value>,
}

enum Packet {
    Request(Report),
    Answer(Option<Report>),
}

struct Swarm {
    nodes: Vec<Node>,
    dids: Vec<Did>,
    now: u64,
    chance: u64,
    /// Of each hundred packets.
    loss: u64,
    /// Pairs of nodes that cannot reach each other.
    cut: Vec<(usize, usize)>,
    /// Arrival time, sender, receiver.
    flying: Vec<(u64, usize, usize, Packet)>,
    fetched: usize,
    /// Requests sent, and the entries in them.
    sent: (usize, usize),
}

fn offer(quota: u64) -> Offer {
    let owners = Vec::new();
    Offer { quota, owners }
}

impl Swarm {
    fn new(count: u8, quota: u64, seed: u8) -> Self {
        let node = |n| {
            let mut key = [seed; 32];
            key[0] = n;
            let identity = SigningIdentity::from_seed(&key);
            Node {
                machine: Copies::new(identity.did().clone(), "s".into(), offer(quota), 0),
                identity,
                up: true,
                disk: BTreeMap::new(),
            }
        };
        let nodes: Vec<Node> = (0..count).map(node).collect();
        Self {
            dids: nodes.iter().map(|it| it.identity.did().clone()).collect(),
            nodes,
            now: 0,
            chance: u64::from(seed),
            loss: 0,
            cut: Vec::new(),
            flying: Vec::new(),
            fetched: 0,
            sent: (0, 0),
        }
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.chance = self
            .chance
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.chance >> 33) % below
    }

    fn keep(&mut self, owner: usize, name: &str, content: &str, copies: u8) -> Verified<Policy> {
        self.now += 1;
        let policy = Policy {
            swarm: "s".into(),
            name: name.into(),
            version: self.now,
            cid: cid_of(content.as_bytes()).to_string(),
            bytes: BYTES,
            copies,
            patience_s: PATIENCE_S,
        };
        let node = &mut self.nodes[owner];
        let policy = Verified::sign(&node.identity, policy).unwrap();
        node.machine.set_own(policy.clone(), self.now);
        policy
    }

    /// The running nodes that have the content on disk.
    fn holders(&self, content: &str) -> Vec<usize> {
        let cid = cid_of(content.as_bytes()).to_string();
        let holds = |node: &Node| node.up && node.machine.roots().any(|root| root == cid);
        (0..self.nodes.len())
            .filter(|n| holds(&self.nodes[*n]))
            .collect()
    }

    /// Starts a node again with what it had stored.
    fn restart(&mut self, n: usize) {
        self.flying.retain(|(_, from, to, packet)| match packet {
            Packet::Request(_) => *from != n,
            Packet::Answer(_) => *to != n,
        });
        let node = &mut self.nodes[n];
        let offer = node.machine.offer.clone();
        node.machine = Copies::new(self.dids[n].clone(), "s".into(), offer, self.now);
        for document in node.disk.values() {
            node.machine.load(document.clone()).unwrap();
        }
        node.up = true;
    }

    fn reaches(&self, a: usize, b: usize) -> bool {
        self.nodes[b].up && !self.cut.contains(&(a, b)) && !self.cut.contains(&(b, a))
    }

    fn index(&self, did: &Did) -> usize {
        self.dids.iter().position(|it| it == did).unwrap()
    }

    fn send(&mut self, from: usize, to: usize, packet: Packet) {
        let at = self.now + self.draw(2 * TICK_MS);
        self.flying.push((at, from, to, packet));
    }

    fn deliver(&mut self, from: usize, to: usize, packet: Packet) {
        let arrives = self.reaches(from, to) && self.draw(100) >= self.loss;
        let (machine, sender) = (&mut self.nodes[to].machine, &self.dids[from]);
        match packet {
            Packet::Request(request) => {
                let answer = arrives.then(|| machine.answer(sender, request, self.now));
                self.send(to, from, Packet::Answer(answer));
            }
            Packet::Answer(answer) => {
                machine.answered(sender, answer.filter(|_| arrives), self.now)
            }
        }
    }

    fn act(&mut self, n: usize) {
        for fetch in self.nodes[n].machine.fetches(self.now) {
            // It takes some ticks, and needs a node that has the content.
            if self.draw(3) == 0 {
                let has = |m: usize| self.nodes[m].machine.roots().any(|it| it == fetch.cid);
                let found = (0..self.nodes.len()).any(|m| self.reaches(n, m) && has(m));
                self.fetched += usize::from(found);
                let bytes = found.then_some(fetch.bytes);
                self.nodes[n]
                    .machine
                    .fetched(&fetch.key, &fetch.cid, bytes, self.now);
            }
        }
        // The dead stay in the list of nodes, as they do in a real swarm for minutes.
        for (to, request) in self.nodes[n].machine.step(&self.dids, self.now) {
            self.sent = (self.sent.0 + 1, self.sent.1 + request.entries.len());
            self.send(n, self.index(&to), Packet::Request(request));
        }
        let node = &mut self.nodes[n];
        for (name, document) in node.machine.take_changes() {
            match document {
                Some(document) => node.disk.insert(name, document),
                None => node.disk.remove(&name),
            };
        }
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 1000 / TICK_MS {
            self.now += TICK_MS;
            let due: Vec<_> = self.flying.extract_if(.., |it| it.0 <= self.now).collect();
            for (_, from, to, packet) in due {
                self.deliver(from, to, packet);
            }
            for n in 0..self.nodes.len() {
                if self.nodes[n].up {
                    self.act(n);
                }
            }
        }
    }

    /// Runs, and checks after each second that no file has fewer copies than `least`.
    fn run_keeping(&mut self, seconds: u64, files: &[String], least: usize) {
        for _ in 0..seconds {
            self.run(1);
            for file in files {
                assert!(self.holders(file).len() >= least, "{file} at {}", self.now);
            }
        }
    }

    #[track_caller]
    fn assert_copies(&self, files: &[String], copies: usize) {
        let found: Vec<usize> = files.iter().map(|it| self.holders(it).len()).collect();
        assert_eq!(found, vec![copies; files.len()]);
    }

    /// A file on three nodes for each of the first `count` nodes.
    fn files(&mut self, count: usize) -> Vec<String> {
        let files: Vec<String> = (0..count).map(|n| format!("file{n}")).collect();
        for (n, file) in files.iter().enumerate() {
            self.keep(n, file, file, 3);
        }
        self.run(30);
        self.assert_copies(&files, 3);
        files
    }
}

#[test]
fn lost_copies_are_replaced_without_the_owner_and_spare_ones_go_when_it_is_back() {
    for seed in 0..4 {
        let mut swarm = Swarm::new(20, ROOMY, seed);
        let mut files = swarm.files(8);
        let dead = [0, 1, 10, 11];
        for n in dead {
            swarm.nodes[n].up = false;
        }
        files.retain(|file| !swarm.holders(file).is_empty());
        let lost: usize = files.iter().map(|it| 3 - swarm.holders(it).len()).sum();
        swarm.fetched = 0;
        swarm.run(45);
        swarm.assert_copies(&files, 3);
        assert!(swarm.fetched <= lost + 1, "{} for {lost}", swarm.fetched);
        for n in dead {
            swarm.restart(n);
        }
        swarm.run_keeping(30, &files, 3);
        swarm.assert_copies(&files, 3);
        assert!(swarm.holders("file0").contains(&0));
    }
}

#[test]
fn a_swarm_at_rest_only_pings_and_a_restart_moves_nothing() {
    let mut swarm = Swarm::new(8, ROOMY, 1);
    swarm.run(5);
    assert_eq!(swarm.sent, (0, 0));
    let files = swarm.files(2);
    (swarm.sent, swarm.fetched) = ((0, 0), 0);
    swarm.run(20);
    assert!(swarm.sent.0 > 0 && swarm.sent.1 == 0, "{:?}", swarm.sent);
    let keeper = *swarm.holders("file0").last().unwrap();
    swarm.nodes[keeper].up = false;
    swarm.run(u64::from(PATIENCE_S) / 2);
    (0..8).for_each(|n| swarm.restart(n));
    swarm.run_keeping(30, &files, 3);
    assert_eq!(swarm.fetched, 0);
}

#[test]
fn a_split_swarm_with_lost_packets_never_has_too_few_copies_and_ends_with_just_enough() {
    for seed in 0..6 {
        let mut swarm = Swarm::new(10, ROOMY, seed);
        let files = swarm.files(4);
        swarm.loss = 20;
        swarm.cut = (0..5).flat_map(|a| (5..10).map(move |b| (a, b))).collect();
        swarm.run_keeping(50, &files, 3);
        swarm.cut.clear();
        swarm.run_keeping(30, &files, 3);
        swarm.loss = 0;
        swarm.run_keeping(40, &files, 3);
        swarm.assert_copies(&files, 3);
    }
}

#[test]
fn two_holders_that_cannot_reach_each_other_do_not_move_copies_for_ever() {
    let mut swarm = Swarm::new(8, ROOMY, 2);
    let files = swarm.files(1);
    let holders = swarm.holders("file0");
    swarm.cut.push((holders[1], holders[2]));
    swarm.run_keeping(60, &files, 3);
    swarm.fetched = 0;
    swarm.run(60);
    assert_eq!(swarm.fetched, 0);
}

#[test]
fn a_withdrawal_reaches_a_sleeper_without_the_owner_and_a_replay_brings_nothing_back() {
    let mut swarm = Swarm::new(6, ROOMY, 3);
    let old = swarm.keep(0, "a", "a", 3);
    swarm.run(20);
    let [_, sleeper, keeper] = swarm.holders("a")[..] else {
        panic!("not three copies");
    };
    swarm.nodes[sleeper].up = false;
    swarm.keep(0, "a", "a", 0);
    swarm.run(10);
    assert_eq!(swarm.holders("a").len(), 0);
    swarm.nodes[0].up = false;
    swarm.restart(keeper);
    swarm.restart(sleeper);
    swarm.run(10);
    assert_eq!(swarm.holders("a").len(), 0);
    let mut replay = swarm.nodes[0].machine.greeting();
    replay.entries.push(Entry {
        policy: old,
        stage: Stage::Holds,
        holders: Vec::new(),
        fetching: Vec::new(),
        invite: true,
    });
    let machine = &mut swarm.nodes[keeper].machine;
    let answer = machine.answer(&swarm.dids[sleeper], replay, swarm.now);
    assert_eq!(answer.entries[0].policy.body().copies, 0);
    assert_eq!((machine.used(), machine.fetches(u64::MAX).len()), (0, 0));
    swarm.restart(0);
    swarm.run(30);
    assert!(swarm.nodes.iter().all(|node| !node.machine.is_active()));
}

#[test]
fn only_nodes_that_offer_room_to_the_owner_keep_copies_and_never_beyond_their_quota() {
    let mut swarm = Swarm::new(12, 0, 4);
    let for_another = Offer {
        quota: ROOMY,
        owners: vec![swarm.dids[1].to_string()],
    };
    swarm.nodes[9].machine.set_offer(for_another, 0);
    swarm.nodes[10].machine.set_offer(offer(2 * BYTES + 999), 0);
    let files = ["a", "b", "c", "d"];
    for file in files {
        swarm.keep(0, file, file, 3);
    }
    swarm.run(30);
    let mut keepers = files.map(|file| swarm.holders(file)).concat();
    keepers.retain(|n| *n != 0);
    assert_eq!(keepers, [10, 10]);
    assert!(swarm.nodes[1..10].iter().all(|node| node.disk.is_empty()));
    swarm.nodes[11].machine.set_offer(offer(ROOMY), swarm.now);
    swarm.run(30);
    assert!(files.iter().all(|file| swarm.holders(file).contains(&11)));
}

#[test]
fn a_node_that_ends_its_offer_hands_the_last_copy_over_first() {
    let mut swarm = Swarm::new(4, ROOMY, 5);
    swarm.keep(0, "a", "a", 2);
    swarm.run(20);
    let keeper = swarm.holders("a")[1];
    swarm.nodes[0].up = false;
    swarm.nodes[keeper].machine.set_offer(offer(0), swarm.now);
    swarm.run_keeping(45, &["a".to_owned()], 1);
    assert_eq!(swarm.holders("a").len(), 2);
    assert_eq!(swarm.nodes[keeper].machine.used(), 0);
}

#[test]
fn a_new_version_replaces_the_old_and_an_owner_that_lost_its_disk_gets_it_back() {
    let mut swarm = Swarm::new(6, ROOMY, 6);
    swarm.keep(0, "playbook", "old", 3);
    swarm.run(20);
    let before = swarm.holders("old");
    swarm.keep(0, "playbook", "new", 3);
    swarm.run(20);
    assert_eq!(
        (swarm.holders("old").len(), swarm.holders("new")),
        (0, before.clone())
    );
    swarm.nodes[0].disk.clear();
    swarm.restart(0);
    swarm.run(30);
    assert_eq!(swarm.holders("new"), before);
}

#[test]
fn copies_of_one_swarm_are_not_offered_to_another() {
    let mut swarm = Swarm::new(3, ROOMY, 7);
    swarm.keep(0, "a", "a", 3);
    for node in &mut swarm.nodes {
        node.machine.swarm = "another".into();
    }
    swarm.run(20);
    assert_eq!((swarm.sent, swarm.holders("a")), ((0, 0), vec![0]));
}
