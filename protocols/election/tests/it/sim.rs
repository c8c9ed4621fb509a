//! A deterministic swarm: real machines and real signatures, simulated clocks, network and disks.
//!
//! One seed decides everything. Messages are lost, delayed, duplicated and so reordered; nodes lie
//! in groups that cannot hear each other; a crash can strike between any two outputs, and the disk
//! then has lost every Persist that was not committed.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
    rc::Rc,
};

use cid::Cid;
use pagi_election::{Config, Durable, ElectionMessage, Input, Leader, Machine, Output};
use pagi_messages::{Did, SigningIdentity, Verified};
use pagi_simulator::{Network, Random, Timeline};

/// How often a node says that it is present.
const PRESENCE_MS: u64 = 1_000;
/// After how much silence a node is lost to the others.
const PRESENCE_TIMEOUT_MS: u64 = 5_000;

/// Keeps the random numbers of the simulation apart from others of the same seed.
const SEED_MASK: u64 = 0x005e_ed0f_a11d_1ce5;

enum Event {
    Tick {
        node: usize,
        at: u64,
    },
    Deliver {
        to: usize,
        message: Rc<Verified<ElectionMessage>>,
    },
    Presence {
        node: usize,
    },
    PresenceArrives {
        to: usize,
        from: usize,
    },
}

struct Node {
    identity: SigningIdentity,
    machine: Option<Machine>,
    /// What is committed.
    disk: Durable,
    /// What was persisted but not committed.
    staged: Option<Durable>,
    /// Added to the simulated time by this node's clock; may step.
    clock_error: i64,
    group: usize,
    tick_at: Option<u64>,
    heard: BTreeMap<usize, u64>,
    /// Crash before this many more outputs are carried out.
    crash_in: Option<usize>,
}

/// What happened, for the invariants.
#[derive(Default)]
pub struct Trace {
    /// Every ballot ever sent, by voter and term.
    pub ballots: BTreeMap<(Did, u64), BTreeSet<(Did, Cid)>>,
    /// (term, certified) of each node at every commit and every start, in order.
    pub terms: BTreeMap<usize, Vec<(u64, u64)>>,
    /// The MOs and terms each node followed in its present life, in order.
    pub followed: BTreeMap<usize, Vec<(Did, u64)>>,
    /// (time, node, MO) whenever a node's MO became another node than before.
    pub changes: Vec<(u64, usize, Did)>,
    last_mo: BTreeMap<usize, Did>,
    /// Messages sent.
    pub sent: usize,
}

pub struct Sim {
    pub config: Config,
    pub net: Network,
    pub rng: Random,
    pub trace: Trace,
    /// A driver with a bug: it sends before it commits.
    pub commits_late: bool,
    /// Whether the drivers report members at all.
    pub reports_members: bool,
    /// What one message costs the one machine that all nodes share, in microseconds.
    pub cost_us: u64,
    /// Until when it is busy.
    busy_us: u64,
    time: Timeline<Event>,
    nodes: Vec<Node>,
}

impl Sim {
    /// `n` nodes, none of them started.
    pub fn new(seed: u64, n: usize, net: Network) -> Self {
        let nodes = (0..n)
            .map(|i| {
                let mut key = [0; 32];
                key[..8].copy_from_slice(&seed.to_le_bytes());
                key[8..16].copy_from_slice(&(i as u64).to_le_bytes());
                Node {
                    identity: SigningIdentity::from_seed(&key),
                    machine: None,
                    disk: Durable::default(),
                    staged: None,
                    clock_error: 0,
                    group: 0,
                    tick_at: None,
                    heard: BTreeMap::new(),
                    crash_in: None,
                }
            })
            .collect();
        let mut sim = Self {
            config: Config::default(),
            net,
            rng: Random::new(seed ^ SEED_MASK),
            trace: Trace::default(),
            commits_late: false,
            reports_members: true,
            cost_us: 0,
            busy_us: 0,
            time: Timeline::default(),
            nodes,
        };
        for node in 0..n {
            sim.nodes[node].clock_error = sim.rng.between(0, 4_000) as i64 - 2_000;
        }
        sim
    }

    /// The same, with every node started.
    pub fn started(seed: u64, n: usize, net: Network) -> Self {
        let mut sim = Self::new(seed, n, net);
        for node in 0..n {
            sim.start(node);
        }
        sim
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    pub fn did(&self, node: usize) -> &Did {
        self.nodes[node].identity.did()
    }

    pub fn is_up(&self, node: usize) -> bool {
        self.nodes[node].machine.is_some()
    }

    pub fn leader(&self, node: usize) -> Option<Leader> {
        self.nodes[node].machine.as_ref().and_then(Machine::leader)
    }

    /// The one node that the others call MO, if they agree.
    pub fn mo(&self) -> Option<usize> {
        let up = (0..self.len()).find(|node| self.is_up(*node))?;
        let leader = self.leader(up)?;
        (0..self.len()).find(|node| *self.did(*node) == leader.did)
    }

    pub fn group(&self, node: usize) -> usize {
        self.nodes[node].group
    }

    pub fn set_group(&mut self, node: usize, group: usize) {
        self.nodes[node].group = group;
    }

    pub fn heal(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.group = 0);
    }

    /// Sets a node's clock forward or back.
    pub fn step_clock(&mut self, node: usize, by_ms: i64) {
        self.nodes[node].clock_error += by_ms;
    }

    fn clock(&self, node: usize) -> u64 {
        self.time.wall_clock(self.nodes[node].clock_error)
    }

    pub fn start(&mut self, node: usize) {
        let seed = self.rng.bits();
        let (clock, config) = (self.clock(node), self.config.clone());
        let this = &mut self.nodes[node];
        let did = this.identity.did().clone();
        this.machine = Some(Machine::new(config, did, this.disk.clone(), clock, seed));
        this.heard.clear();
        let terms = (this.disk.term, this.disk.certified);
        self.trace.terms.entry(node).or_default().push(terms);
        self.trace.followed.insert(node, Vec::new());
        self.time.push(1, Event::Presence { node });
        self.schedule_tick(node);
    }

    pub fn crash(&mut self, node: usize) {
        let this = &mut self.nodes[node];
        this.machine = None;
        this.staged = None;
        this.tick_at = None;
        this.crash_in = None;
    }

    /// Crashes the node before its next but `outputs` output.
    pub fn crash_after(&mut self, node: usize, outputs: usize) {
        self.nodes[node].crash_in = Some(outputs);
    }

    fn schedule_tick(&mut self, node: usize) {
        let clock = self.clock(node);
        let this = &mut self.nodes[node];
        let Some(machine) = &this.machine else { return };
        let next = machine.next_tick_ms();
        assert!(
            next > clock || this.clock_error != 0,
            "a tick must lie ahead"
        );
        let at = self.time.now() + next.saturating_sub(clock).max(1);
        if this
            .tick_at
            .is_none_or(|due| at < due || due <= self.time.now())
        {
            this.tick_at = Some(at);
            self.time
                .push(at - self.time.now(), Event::Tick { node, at });
        }
    }

    /// Sends to everyone in the sender's group, through the network.
    fn broadcast(&mut self, from: usize, cost_us: u64, make: impl Fn(usize) -> Event) {
        self.send_to(0..self.nodes.len(), from, cost_us, make);
    }

    /// Sends to those of `receivers` that are in the sender's group.
    fn send_to(
        &mut self,
        receivers: Range<usize>,
        from: usize,
        cost_us: u64,
        make: impl Fn(usize) -> Event,
    ) {
        for to in receivers {
            if to == from || self.nodes[to].group != self.nodes[from].group {
                continue;
            }
            for delay in self.net.delays(&mut self.rng) {
                self.busy_us = self.busy_us.max(self.time.now() * 1000) + cost_us;
                let busy = (self.busy_us / 1000).saturating_sub(self.time.now());
                self.time.push(delay.max(busy), make(to));
            }
        }
    }

    fn commit(&mut self, node: usize) {
        if let Some(durable) = self.nodes[node].staged.take() {
            let terms = (durable.term, durable.certified);
            self.trace.terms.entry(node).or_default().push(terms);
            self.nodes[node].disk = durable;
        }
    }

    /// Gives a node an input and carries out what it answers, as a driver does.
    pub fn drive(&mut self, node: usize, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let clock = self.clock(node);
            let Some(machine) = &mut self.nodes[node].machine else {
                return;
            };
            for output in machine.handle(input, clock) {
                if let Some(left) = &mut self.nodes[node].crash_in {
                    if *left == 0 {
                        self.crash(node);
                        return;
                    }
                    *left -= 1;
                }
                match output {
                    Output::Persist(durable) => self.nodes[node].staged = Some(durable),
                    Output::Send(body) => {
                        if !self.commits_late {
                            self.commit(node);
                        }
                        inputs.push_back(Input::Message(self.send(node, body)));
                    }
                    Output::Elected {
                        mo,
                        term,
                        certificate,
                    } => {
                        assert_eq!((&certificate.mo, certificate.term), (&mo, term));
                        self.trace
                            .followed
                            .entry(node)
                            .or_default()
                            .push((mo.clone(), term));
                        if self.trace.last_mo.insert(node, mo.clone()).as_ref() != Some(&mo) {
                            self.trace.changes.push((self.time.now(), node, mo));
                        }
                    }
                    Output::Vacant { .. } | Output::Refused { .. } => {}
                }
            }
            if self.nodes[node].crash_in == Some(0) {
                self.crash(node);
                return;
            }
            self.commit(node);
        }
        self.schedule_tick(node);
    }

    fn send(&mut self, node: usize, body: ElectionMessage) -> Verified<ElectionMessage> {
        let message = Verified::sign(&self.nodes[node].identity, body).unwrap();
        if let ElectionMessage::Vote {
            term,
            candidate,
            electorate,
            ..
        } = message.body()
        {
            self.trace
                .ballots
                .entry((message.author().clone(), *term))
                .or_default()
                .insert((candidate.clone(), *electorate));
        }
        self.trace.sent += 1;
        let shared = Rc::new(message.clone());
        let receivers = match message.body().recipient() {
            Some(did) => {
                let known = self
                    .nodes
                    .iter()
                    .position(|node| node.identity.did() == did);
                known.map_or(0..0, |to| to..to + 1)
            }
            None => 0..self.nodes.len(),
        };
        self.send_to(receivers, node, self.cost_us, |to| Event::Deliver {
            to,
            message: Rc::clone(&shared),
        });
        message
    }

    fn presence(&mut self, node: usize) {
        if !self.is_up(node) {
            return;
        }
        self.broadcast(node, 0, |to| Event::PresenceArrives { to, from: node });
        let now = self.time.now();
        let heard = &mut self.nodes[node].heard;
        let lost: Vec<usize> = heard
            .iter()
            .filter(|(_, last)| now - **last > PRESENCE_TIMEOUT_MS)
            .map(|(peer, _)| *peer)
            .collect();
        for peer in lost {
            self.nodes[node].heard.remove(&peer);
            let did = self.did(peer).clone();
            self.drive(node, Input::MemberLost { did });
        }
        let next = self.rng.between(PRESENCE_MS - 100, PRESENCE_MS + 100);
        self.time.push(next, Event::Presence { node });
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Tick { node, at } => {
                if self.nodes[node].tick_at == Some(at) {
                    self.nodes[node].tick_at = None;
                    self.drive(node, Input::Tick);
                }
            }
            Event::Deliver { to, message } => {
                self.drive(to, Input::Message(Verified::clone(&message)));
            }
            Event::Presence { node } => self.presence(node),
            Event::PresenceArrives { to, from } => {
                if self.is_up(to) && self.reports_members {
                    self.nodes[to].heard.insert(from, self.time.now());
                    let did = self.did(from).clone();
                    self.drive(to, Input::MemberSeen { did, reputation: 1 });
                }
            }
        }
    }

    pub fn run_for(&mut self, ms: u64) {
        let until = self.time.now() + ms;
        while let Some(event) = self.time.advance(until) {
            self.happen(event);
        }
    }

    /// Runs until `done` holds, looked at every 20 ms, for at most `ms`. How long it took, or
    /// nothing.
    pub fn run_until(&mut self, ms: u64, done: impl Fn(&Self) -> bool) -> Option<u64> {
        let start = self.time.now();
        loop {
            if done(self) {
                return Some(self.time.now() - start);
            }
            if self.time.now() >= start + ms {
                return None;
            }
            self.run_for(20);
        }
    }
}
