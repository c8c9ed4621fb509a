//! The twins of other nodes, as the mind needs them to look up names.

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
};

use pagi_twin::ports::{Announced, Directory};

use super::PagiNode;

struct OtherTwins(Weak<PagiNode>);

/// Lets the mind of `node` look up the twins of other nodes.
pub(super) fn connect(node: &Arc<PagiNode>) {
    let directory = OtherTwins(Arc::downgrade(node));
    node.mind.set_directory(Arc::new(directory));
}

impl Directory for OtherTwins {
    fn announced(&self) -> Vec<Announced> {
        let Some(node) = self.0.upgrade() else {
            return Vec::new();
        };
        let online = node.hive.known_twins().into_iter();
        let online = online.map(|seen| (seen.presence, seen.node, true));
        let earlier = node.heard.list().into_iter();
        let earlier = earlier.filter(|seen| node.gate.has(&seen.node));
        let mut listed = BTreeSet::new();
        online
            .chain(earlier.map(|seen| (seen.presence, seen.node, false)))
            .filter(|(twin, home, _)| listed.insert((twin.twin_id.clone(), home.clone())))
            .map(|(twin, home, is_online)| Announced {
                name: twin.capabilities.name,
                did: twin.did.to_string(),
                node: home.to_string(),
                is_online,
            })
            .collect()
    }

    fn contacts(&self, twin_id: &str) -> Vec<String> {
        let node = self.0.upgrade();
        let contacts = node.and_then(|node| node.mail.contacts(twin_id).ok());
        contacts.unwrap_or_default().known
    }

    fn current_did(&self, did: &str) -> Option<String> {
        self.0.upgrade()?.mail.current_of_text(did)
    }
}
