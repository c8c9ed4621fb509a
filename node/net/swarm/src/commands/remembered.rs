//! The peers that a node dials after a restart.

use std::collections::HashSet;

use crate::behaviour::NodeBehaviour;

/// Maximum peer addresses returned for use after a restart.
const MAX_REMEMBERED: usize = 128;

impl NodeBehaviour {
    /// Addresses worth remembering: first those this node dialled successfully, then those that connected
    /// members advertise. Strangers are left out, unless they are bootstrap peers.
    pub(super) fn remembered(&self) -> Vec<String> {
        let reached = self.dialer.remembered();
        // A connected peer advertises its current addresses; one that worked earlier may be stale.
        let claimed = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.member)
            .flat_map(|(id, peer)| peer.listen_addrs.iter().map(|addr| (*id, addr.clone())));
        let mut seen = HashSet::new();
        reached
            .into_iter()
            .chain(claimed)
            .filter(|(peer, _)| self.gate.is_in(peer) || self.dialer.is_bootstrap(peer))
            .filter(|known| seen.insert(known.clone()))
            .take(MAX_REMEMBERED)
            .filter_map(|(peer, addr)| addr.with_p2p(peer).ok())
            .map(|addr| addr.to_string())
            .collect()
    }
}
