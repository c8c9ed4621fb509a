//! Finds another process that runs with this node's key, as after its data directory was copied. Pure.
//!
//! libp2p refuses a connection whose other end has the local key, but only after that end has proved to have it.
//! So a suspect address is dialled, and that refusal is the evidence. A node that dials itself is refused too, but
//! then it also sees the connection come in, and the probe does not count.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, multiaddr::Protocol};

/// Most addresses under suspicion.
const MAX_SUSPECTS: usize = 32;
/// Number of probes in a row without evidence after which an address is dropped.
const MAX_MISSES: u8 = 3;
/// Time limit for a probe.
const PROBE_TIME: Duration = Duration::from_secs(5);
/// How long after the refusal of a probe its incoming end may still be reported.
const ECHO_TIME: Duration = Duration::from_millis(1500);
/// Interval between probes of an address.
const INTERVAL: Duration = Duration::from_secs(15);
/// Longest random delay of a probe, in milliseconds. It keeps two copies from always probing at the same time.
const JITTER_MS: u64 = 5_000;
/// How long a copy counts as running after it was last reached.
const VALID_FOR: Duration = Duration::from_secs(60);

struct Suspect {
    due: Instant,
    misses: u8,
    /// Whether the user gave the address, so that it is never dropped.
    given: bool,
}

struct Probe {
    addr: Multiaddr,
    ends: Instant,
    /// Whether the address proved to have this node's key.
    reached: bool,
    /// Whether a connection with this node's key came in meanwhile.
    echoed: bool,
}

/// See the module documentation.
#[derive(Default)]
pub(crate) struct SameKey {
    suspects: HashMap<Multiaddr, Suspect>,
    probe: Option<Probe>,
    found: Option<(Multiaddr, Instant)>,
    random: RandomState,
}

impl SameKey {
    /// Notes an address that is said to have this node's key. `given` if the user said so.
    pub(crate) fn suspect(&mut self, addr: Multiaddr, given: bool, now: Instant) {
        // Only over TCP does a node see its own probe come in.
        let is_tcp = matches!(addr.iter().last(), Some(Protocol::Tcp(_)));
        if is_tcp && self.suspects.len() < MAX_SUSPECTS {
            let (due, misses) = (now + ECHO_TIME + self.jitter(now), 0);
            let suspect = Suspect { due, misses, given };
            self.suspects.entry(addr).or_insert(suspect);
        }
    }

    /// Whether [`SameKey::due`] needs to be called.
    pub(crate) fn has_suspects(&self) -> bool {
        !self.suspects.is_empty()
    }

    /// A dial of `addr` was refused because the other end has this node's key.
    pub(crate) fn reached(&mut self, addr: &Multiaddr, now: Instant) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.addr == *addr) {
            (probe.reached, probe.ends) = (true, now + ECHO_TIME);
        }
    }

    /// A connection with this node's key came in. Nodes dial from the port they listen on, so `from` is a suspect.
    pub(crate) fn was_dialled(&mut self, from: Multiaddr, now: Instant) {
        match &mut self.probe {
            Some(probe) => probe.echoed = true,
            None => self.suspect(from, false, now),
        }
    }

    /// The address to dial now. `is_own` tells whether this process listens on an address.
    pub(crate) fn due(
        &mut self,
        is_own: impl Fn(&Multiaddr) -> bool,
        now: Instant,
    ) -> Option<Multiaddr> {
        if let Some(probe) = self.probe.take_if(|probe| now >= probe.ends) {
            self.conclude(probe, now);
        }
        if self.probe.is_some() {
            return None;
        }
        self.suspects.retain(|addr, _| !is_own(addr));
        let (addr, _) = self.suspects.iter().find(|(_, one)| one.due <= now)?;
        self.probe = Some(Probe {
            addr: addr.clone(),
            ends: now + PROBE_TIME,
            reached: false,
            echoed: false,
        });
        Some(addr.clone())
    }

    /// Where a copy was reached lately.
    pub(crate) fn copy(&self, now: Instant) -> Option<&Multiaddr> {
        let (addr, at) = self.found.as_ref()?;
        (now < *at + VALID_FOR).then_some(addr)
    }

    fn conclude(&mut self, probe: Probe, now: Instant) {
        let (is_copy, jitter) = (probe.reached && !probe.echoed, self.jitter(now));
        if let Some(suspect) = self.suspects.get_mut(&probe.addr) {
            suspect.misses = if is_copy {
                0
            } else {
                suspect.misses.saturating_add(1)
            };
            // The echo may have been the copy's own probe, so try again soon.
            let retry = probe.reached && (1..MAX_MISSES).contains(&suspect.misses);
            suspect.due = now + jitter + if retry { Duration::ZERO } else { INTERVAL };
            if suspect.misses > MAX_MISSES && !suspect.given {
                self.suspects.remove(&probe.addr);
            }
        }
        if is_copy {
            if self.copy(now).is_none() {
                tracing::error!(
                    at = %probe.addr,
                    "another node runs with the same key as this one; `pagi doctor` says what to do"
                );
            }
            self.found = Some((probe.addr, now));
        }
    }

    fn jitter(&self, now: Instant) -> Duration {
        Duration::from_millis(self.random.hash_one(now) % JITTER_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_probe_that_does_not_come_back_to_this_node_finds_a_copy() {
        let addr: Multiaddr = "/ip4/192.0.2.1/tcp/4011".parse().unwrap();
        for (answers, echoes) in [(true, false), (true, true), (false, false)] {
            let (mut same_key, mut now) = (SameKey::default(), Instant::now());
            same_key.suspect(addr.clone(), false, now);
            for _ in 0..300 {
                now += Duration::from_secs(1);
                if same_key.due(|_| false, now).is_some() && answers {
                    same_key.reached(&addr, now);
                    if echoes {
                        same_key.was_dialled(Multiaddr::empty(), now);
                    }
                }
            }
            let is_copy = answers && !echoes;
            assert_eq!(same_key.copy(now).is_some(), is_copy);
            assert_eq!(same_key.has_suspects(), is_copy);
            assert_eq!(same_key.copy(now + VALID_FOR), None);
        }
    }
}
