//! The nodes that ask to join, and those that are merely nearby. Pure: time comes in as an argument.
//!
//! Anybody can make keys, so both lists are bounded and live in memory only.

use std::collections::BTreeMap;

use pagi_api::membership::{JoinRequest, NearbyNode};
use pagi_bootstrap::JoinCode;
use pagi_messages::Did;

/// Most requests kept. More than one address may have connections, so that one machine cannot fill the list.
const MAX_REQUESTS: usize = 64;
/// Most nearby nodes kept.
const MAX_NEARBY: usize = 16;
/// Longest name, in characters.
const MAX_NAME: usize = 40;
/// How long an entry is kept after its node was last seen, in milliseconds.
const KEPT_MS: u64 = 3_600_000;
/// Time without a repeat after which a request may give way to another, in milliseconds.
const IDLE_MS: u64 = 10_000;
/// Most requests that the user is alerted to within [`KEPT_MS`].
const MAX_ALERTS: usize = 10;

struct Request {
    name: String,
    code: JoinCode,
    seen_ms: u64,
}

/// Why a code names no node.
#[derive(Debug, PartialEq, Eq)]
pub enum NoMatch {
    /// No request has it.
    Unknown,
    /// Several requests have it.
    Ambiguous,
}

/// See the module documentation.
#[derive(Default)]
pub struct Strangers {
    requests: BTreeMap<Did, Request>,
    /// Each node's address, and when it was seen.
    nearby: BTreeMap<Did, (String, u64)>,
    /// The times of the recent alerts.
    alerts: Vec<u64>,
}

impl Strangers {
    /// Records that `did` asks to join. Returns the request if the user should be alerted to it.
    pub fn asks(
        &mut self,
        did: &Did,
        name: &str,
        code: JoinCode,
        now_ms: u64,
    ) -> Option<JoinRequest> {
        self.expire(now_ms);
        self.nearby.remove(did);
        if let Some(known) = self.requests.get_mut(did) {
            known.seen_ms = now_ms;
            return None;
        }
        if self.requests.len() >= MAX_REQUESTS {
            let requests = self.requests.iter();
            let idle = requests.filter(|(_, one)| one.seen_ms + IDLE_MS <= now_ms);
            let oldest = idle.min_by_key(|(_, one)| one.seen_ms)?.0.clone();
            self.requests.remove(&oldest);
        }
        let request = Request {
            name: harmless(name),
            code,
            seen_ms: now_ms,
        };
        let alert = (self.alerts.len() < MAX_ALERTS).then(|| view(did, &request));
        self.alerts.extend(alert.as_ref().map(|_| now_ms));
        self.requests.insert(did.clone(), request);
        alert
    }

    /// Records a node that did not ask to join, with a multiaddr that ends in its peer id.
    pub fn met(&mut self, did: &Did, address: String, now_ms: u64) {
        self.expire(now_ms);
        self.nearby.insert(did.clone(), (address, now_ms));
        if self.nearby.len() > MAX_NEARBY {
            let oldest = self.nearby.iter().min_by_key(|(_, (_, at_ms))| *at_ms);
            if let Some(oldest) = oldest.map(|(did, _)| did.clone()) {
                self.nearby.remove(&oldest);
            }
        }
    }

    /// Forgets a node that was let in or refused.
    pub fn remove(&mut self, did: &Did) {
        self.requests.remove(did);
        self.nearby.remove(did);
    }

    /// Whether the node has asked to join a moment ago.
    pub fn is_asking(&self, did: &Did, now_ms: u64) -> bool {
        let request = self.requests.get(did);
        request.is_some_and(|request| now_ms < request.seen_ms + IDLE_MS)
    }

    /// The one node whose request has this code.
    ///
    /// # Errors
    /// [`NoMatch`].
    pub fn find(&self, code: &JoinCode) -> Result<&Did, NoMatch> {
        let mut matching = self.requests.iter().filter(|(_, one)| one.code == *code);
        match (matching.next(), matching.next()) {
            (Some((did, _)), None) => Ok(did),
            (Some(_), Some(_)) => Err(NoMatch::Ambiguous),
            (None, _) => Err(NoMatch::Unknown),
        }
    }

    /// Forgets the nodes that were not seen for long.
    pub fn expire(&mut self, now_ms: u64) {
        let recent = |at_ms: u64| now_ms < at_ms + KEPT_MS;
        self.requests.retain(|_, request| recent(request.seen_ms));
        self.nearby.retain(|_, (_, at_ms)| recent(*at_ms));
        self.alerts.retain(|at_ms| recent(*at_ms));
    }

    /// The requests to join.
    pub fn requests(&self) -> Vec<JoinRequest> {
        let requests = self.requests.iter();
        requests.map(|(did, request)| view(did, request)).collect()
    }

    /// The nodes nearby.
    pub fn nearby(&self) -> Vec<NearbyNode> {
        let node = |(did, (address, _)): (&Did, &(String, u64))| NearbyNode {
            did: did.to_string(),
            address: address.clone(),
        };
        self.nearby.iter().map(node).collect()
    }
}

fn view(did: &Did, request: &Request) -> JoinRequest {
    JoinRequest {
        did: did.to_string(),
        name: request.name.clone(),
        code: request.code.to_string(),
    }
}

/// A stranger's name as one short word, which can carry neither markup nor a sentence.
fn harmless(name: &str) -> String {
    let allowed = |c: &char| c.is_alphanumeric() || "@.-_".contains(*c);
    let name: String = name.chars().filter(allowed).take(MAX_NAME).collect();
    if name.is_empty() {
        return "unnamed".to_owned();
    }
    name
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    fn did(seed: u8) -> Did {
        SigningIdentity::from_seed(&[seed; 32]).did().clone()
    }

    fn code(seed: u8) -> JoinCode {
        JoinCode::new(&did(0), &did(seed))
    }

    #[test]
    fn a_flood_is_bounded_and_pushes_out_no_node_that_still_asks() {
        let mut strangers = Strangers::default();
        let alerts = (1..200).filter_map(|seed| strangers.asks(&did(seed), "x", code(seed), 0));
        assert_eq!(alerts.count(), MAX_ALERTS);
        assert_eq!(strangers.requests().len(), MAX_REQUESTS);
        strangers.asks(&did(1), "x", code(1), IDLE_MS);
        for seed in 100..=200 {
            strangers.asks(&did(seed), "x", code(seed), IDLE_MS);
            strangers.met(&did(seed), String::new(), IDLE_MS);
        }
        assert_eq!(strangers.find(&code(1)), Ok(&did(1)));
        assert_eq!(strangers.find(&code(100)), Ok(&did(100)));
        assert_eq!(strangers.nearby().len(), MAX_NEARBY);
        strangers.expire(IDLE_MS + KEPT_MS);
        assert_eq!(strangers.find(&code(1)), Err(NoMatch::Unknown));
    }

    #[test]
    fn a_code_that_two_nodes_have_names_neither() {
        let mut strangers = Strangers::default();
        for seed in [1, 2] {
            strangers.asks(&did(seed), "x", code(1), 0);
        }
        assert_eq!(strangers.find(&code(1)), Err(NoMatch::Ambiguous));
    }

    #[test]
    fn a_name_is_one_short_word() {
        assert_eq!(harmless("zoë@laptop-2"), "zoë@laptop-2");
        assert_eq!(harmless("<b>a\u{202e}\n\u{1b}[1m `b`"), "ba1mb");
        assert_eq!(harmless(" "), "unnamed");
        assert_eq!(harmless(&"a".repeat(1000)).len(), MAX_NAME);
    }
}
