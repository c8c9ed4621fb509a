//! Nodes, each with the real machine, and the network between them.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use cid::Cid;
use pagi_election::{Config, Durable, ElectionMessage, Input, Machine, Output, Proofs, Roster};
use pagi_messages::{Did, SigningIdentity, Verified};
use pagi_simulator::{EPOCH_MS, Random};

use crate::queue::{Event, Queue};

/// Until it is noticed that nodes came, went or are cut off.
pub const REPORT_MS: u64 = 1_000;
/// The longest way of one hop; the shortest is 5 ms.
const HOP_MS: u64 = 100;

struct Node {
    machine: Option<Machine>,
    /// When its timer is set; 0 where it is not.
    tick_at: u64,
    /// The highest term it followed in its present life.
    followed: u64,
    /// The last term it stood for, and the component it knew then.
    stood: (u64, Component),
    /// What it persisted: all that is left after a crash.
    disk: Durable,
    identity: SigningIdentity,
}

/// Since when its nodes have known who belongs to it, and which part it is.
type Component = (u64, u8);

/// What is looked at for all nodes again and again, and so kept close together.
#[derive(Clone, Copy, Default)]
struct Place {
    up: bool,
    group: u8,
    /// The group it was in when that was last noticed.
    known_group: u8,
    /// Whom the node follows, as its outputs say.
    mo: Option<u32>,
}

/// An MO that should stay in office.
pub struct Watch {
    mo: u32,
    since: u64,
    /// How often a node followed another nevertheless.
    pub left: u64,
}

pub struct Swarm {
    nodes: Vec<Node>,
    places: Vec<Place>,
    numbers: BTreeMap<Did, u32>,
    /// Each receiver loses each message with this chance, in percent.
    loss: u64,
    hops: u64,
    pub rng: Random,
    pub now: u64,
    queue: Queue,
    /// Messages under way, by number, with the time they were sent.
    messages: VecDeque<(u64, Verified<ElectionMessage>)>,
    /// The number of the first of them.
    first: u32,
    proofs: Proofs,
    pub sent: u64,
    pub received: u64,
    /// How often a node took the office.
    pub elections: u64,
    pub watched: Option<Watch>,
    /// Whom each node voted for in each term.
    votes: BTreeMap<(usize, u64), (Did, Cid)>,
    /// Who won each term, by the component it stood in.
    wins: BTreeMap<(u64, Component), usize>,
    /// When it was last noticed that the components had changed.
    era: u64,
    /// When that is noticed next.
    report_at: u64,
    /// What should never have happened.
    pub broken: Vec<String>,
}

impl Swarm {
    /// `n` nodes that all start at once and know each other.
    pub fn new(seed: u64, n: usize, loss: u64) -> Self {
        let nodes: Vec<Node> = (0..n)
            .map(|i| {
                let mut key = [0; 32];
                key[..8].copy_from_slice(&seed.to_le_bytes());
                key[8..16].copy_from_slice(&(i as u64).to_le_bytes());
                Node {
                    machine: None,
                    tick_at: 0,
                    followed: 0,
                    stood: (0, (0, 0)),
                    disk: Durable::default(),
                    identity: SigningIdentity::from_seed(&key),
                }
            })
            .collect();
        let dids = nodes.iter().map(|node| node.identity.did().clone());
        let mut swarm = Self {
            numbers: dids.zip(0..).collect(),
            places: vec![Place::default(); n],
            nodes,
            loss,
            hops: 1 + (n as f64).log(8.0).floor() as u64,
            rng: Random::new(seed ^ 0x5eed),
            now: 0,
            queue: Queue::new(),
            messages: VecDeque::new(),
            first: 0,
            proofs: Proofs::default(),
            sent: 0,
            received: 0,
            elections: 0,
            watched: None,
            votes: BTreeMap::new(),
            wins: BTreeMap::new(),
            era: 0,
            report_at: 0,
            broken: Vec::new(),
        };
        (0..n).for_each(|node| swarm.start(node));
        swarm.report();
        swarm
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Starts a node with what its disk holds. Whom it knows is for [`report`](Self::report) to say.
    pub fn start(&mut self, node: usize) {
        let (seed, clock) = (self.rng.bits(), EPOCH_MS + self.now);
        let this = &mut self.nodes[node];
        let did = this.identity.did().clone();
        let machine = Machine::new(Config::default(), did, this.disk.clone(), clock, seed);
        this.machine = Some(machine.with_proofs(self.proofs.clone()));
        this.tick_at = 0;
        this.followed = 0;
        self.places[node].up = true;
    }

    /// Ends a node; false where it was not running.
    pub fn crash(&mut self, node: usize) -> bool {
        let place = &mut self.places[node];
        (place.up, place.mo) = (false, None);
        self.nodes[node].machine.take().is_some()
    }

    /// Cuts the swarm in two halves, or joins them. Their nodes notice later.
    pub fn split(&mut self, apart: bool) {
        let half = self.len() / 2;
        for place in &mut self.places[..half] {
            place.group = u8::from(apart);
        }
        self.report_at = self.now + REPORT_MS;
    }

    /// Tells every node who else is up in its component.
    pub fn report(&mut self) {
        for group in 0..=1 {
            let up: Vec<usize> = self.up(group).map(|(node, _)| node).collect();
            let did = |node: &usize| (self.nodes[*node].identity.did().clone(), 1);
            let roster = Arc::new(Roster::from_iter(up.iter().map(did)));
            for node in up {
                self.drive(node, Input::Roster(Arc::clone(&roster)));
            }
        }
    }

    /// The running nodes of a component.
    fn up(&self, group: u8) -> impl Iterator<Item = (usize, &Place)> {
        let places = self.places.iter().enumerate();
        places.filter(move |(_, place)| place.up && place.group == group)
    }

    fn drive(&mut self, node: usize, input: Input) {
        let clock = EPOCH_MS + self.now;
        if let Some(machine) = &mut self.nodes[node].machine {
            let outputs = machine.handle(input, clock);
            self.carry_out(node, outputs);
        }
    }

    fn deliver(&mut self, node: usize, message: u32) {
        let clock = EPOCH_MS + self.now;
        let message = &self.messages[(message - self.first) as usize].1;
        if let Some(machine) = &mut self.nodes[node].machine {
            self.received += 1;
            let outputs = machine.handle_message(message, clock);
            self.carry_out(node, outputs);
        }
    }

    /// Does what a machine wants done, in order, and sets its timer.
    fn carry_out(&mut self, node: usize, outputs: Vec<Output>) {
        let mut outputs = VecDeque::from(outputs);
        while let Some(output) = outputs.pop_front() {
            match output {
                Output::Persist(durable) => {
                    let disk = &mut self.nodes[node].disk;
                    if durable.term < disk.term || durable.certified < disk.certified {
                        self.broken.push(format!("a stored term of {node} falls"));
                    }
                    self.nodes[node].disk = durable;
                }
                Output::Send(body) => {
                    self.note_candidate(node, &body);
                    self.check_vote(node, &body);
                    let message = Verified::sign(&self.nodes[node].identity, body).unwrap();
                    if let Some(machine) = &mut self.nodes[node].machine {
                        outputs.extend(machine.handle_message(&message, EPOCH_MS + self.now));
                    }
                    self.send(node, message);
                }
                Output::Elected { mo, term, .. } => self.elected(node, &mo, term),
                Output::Vacant { .. } => self.places[node].mo = None,
                Output::Refused { .. } => {}
            }
        }
        self.set_timer(node);
    }

    fn set_timer(&mut self, node: usize) {
        let this = &mut self.nodes[node];
        let Some(machine) = &this.machine else { return };
        let wait = machine.next_tick_ms().saturating_sub(EPOCH_MS + self.now);
        let at = self.now + wait.max(1);
        if this.tick_at <= self.now || at < this.tick_at {
            this.tick_at = at;
            self.queue.push(self.now, at, node, Event::Tick);
        }
    }

    fn elected(&mut self, node: usize, mo: &Did, term: u64) {
        let mo = self.numbers[mo];
        let before = self.places[node].mo.replace(mo);
        let this = &mut self.nodes[node];
        if term < this.followed {
            let followed = this.followed;
            self.broken
                .push(format!("{node} follows term {term} after {followed}"));
        }
        this.followed = term;
        if let Some(watch) = self.watched.as_mut().filter(|watch| watch.mo != mo) {
            // The last heartbeat of one that gave way just before may still reach a node that does not
            // follow the MO yet.
            let is_late = self.now <= watch.since + self.hops * HOP_MS
                && before != Some(watch.mo)
                && mo as usize != node;
            watch.left += u64::from(!is_late);
        }
        if mo as usize == node {
            self.elections += 1;
            let first = *self.wins.entry(this.stood).or_insert(node);
            if first != node {
                self.broken
                    .push(format!("{first} and {node} are both MO of term {term}"));
            }
        }
    }

    fn note_candidate(&mut self, node: usize, body: &ElectionMessage) {
        if let ElectionMessage::Candidate { term, .. } = body
            && *term != self.nodes[node].stood.0
        {
            self.nodes[node].stood = (*term, (self.era, self.places[node].known_group));
        }
    }

    fn check_vote(&mut self, node: usize, body: &ElectionMessage) {
        if let ElectionMessage::Vote {
            term,
            candidate,
            electorate,
            ..
        } = body
        {
            let vote = (candidate.clone(), *electorate);
            let first = self.votes.entry((node, *term));
            if *first.or_insert_with(|| vote.clone()) != vote {
                self.broken
                    .push(format!("{node} votes twice in term {term}"));
            }
        }
    }

    /// Sends a message to its recipient by the direct way, or by gossip to everybody.
    fn send(&mut self, from: usize, message: Verified<ElectionMessage>) {
        let recipient = message.body().recipient();
        let recipient = recipient.map(|did| self.numbers[did] as usize);
        if recipient == Some(from) {
            return;
        }
        let (receivers, hops) = match recipient {
            Some(to) => (to..to + 1, 1),
            None => (0..self.places.len(), self.hops),
        };
        self.sent += 1;
        let oldest = self.now.saturating_sub(self.hops * HOP_MS);
        while self.messages.front().is_some_and(|(at, _)| *at < oldest) {
            self.messages.pop_front();
            self.first += 1;
        }
        let number = self.first + self.messages.len() as u32;
        self.messages.push_back((self.now, message));
        let group = self.places[from].group;
        for to in receivers {
            if to == from || self.places[to].group != group || self.rng.below(100) < self.loss {
                continue;
            }
            let delay: u64 = (0..hops).map(|_| 5 + self.rng.below(HOP_MS - 4)).sum();
            let at = self.now + delay;
            self.queue.push(self.now, at, to, Event::Message(number));
        }
    }

    pub fn run_for(&mut self, ms: u64) {
        let until = self.now + ms;
        while self.now < until {
            self.now += 1;
            let bucket = self.queue.take(self.now);
            for (node, event) in &bucket {
                let node = *node as usize;
                match Queue::event(*event) {
                    Event::Message(number) => self.deliver(node, number),
                    Event::Tick if self.nodes[node].tick_at == self.now => {
                        self.drive(node, Input::Tick);
                    }
                    Event::Tick => {}
                }
            }
            self.queue.put_back(self.now, bucket);
            if self.now == self.report_at {
                self.era = self.now;
                for place in &mut self.places {
                    place.known_group = place.group;
                }
                self.report();
            }
        }
    }

    /// The one MO in office in a component, and the share of the component's running nodes that
    /// follow it.
    pub fn mo(&self, group: u8) -> Option<(usize, f64)> {
        let mut in_office = self
            .up(group)
            .filter(|(node, place)| place.mo == Some(*node as u32));
        let (Some((mo, _)), None) = (in_office.next(), in_office.next()) else {
            return None;
        };
        let followers = self.up(group);
        let followers = followers.filter(|(_, place)| place.mo == Some(mo as u32));
        Some((mo, followers.count() as f64 / self.up(group).count() as f64))
    }

    /// Counts from now on who follows another than `mo`.
    pub fn watch(&mut self, mo: usize) {
        self.watched = Some(Watch {
            mo: mo as u32,
            since: self.now,
            left: 0,
        });
    }

    /// What each of the first nodes of a component thinks.
    pub fn describe(&self, group: u8) -> String {
        let mut text = String::new();
        for (at, place) in self.up(group) {
            let node = &self.nodes[at];
            let Some(machine) = &node.machine else {
                continue;
            };
            let status = machine.status(EPOCH_MS + self.now);
            text += &format!(
                "  {at}: {:?}, MO {:?}, term {}, stored {:?}, {} live; {}\n",
                status.role,
                place.mo,
                status.term,
                (node.disk.term, node.disk.certified),
                machine.view().len(),
                status.why_not_me
            );
            if text.len() > 8_000 {
                break;
            }
        }
        text
    }
}
