//! Removes a twin from every part of the node.
//!
//! The key goes first and the record last. So a record whose key was removed marks a removal that a crash interrupted,
//! and no key is ever left without its record.

use pagi_api::{ApiError, Thing, twins::Twin};

use super::PagiNode;

impl PagiNode {
    pub(super) async fn remove(&self, twin_id: &str) -> Result<Twin, ApiError> {
        // Only the list has a twin whose removal has begun.
        let mut twins = self.mind.twins()?.into_iter();
        let twin = twins.find(|twin| twin.twin_id == twin_id);
        let twin = twin.ok_or_else(|| ApiError::NotFound {
            what: Thing::Twin,
            id: format!("{twin_id:.64}"),
        })?;
        self.mind.begin_removal(twin_id).await?;
        self.scheduler.remove_twin(twin_id).await?;
        if let Some(a2a) = self.a2a.get() {
            a2a.remove_twin(twin_id).await?;
        }
        for tool in self.store.list_tools()? {
            if tool.registered_by.as_deref() == Some(twin_id) {
                self.gateway.unregister(&tool.name).await?;
            }
        }
        let batch = self.mail.removal_of(twin_id, &twin.did)?;
        self.mind.finish_removal(twin_id, batch).await?;
        self.announce_twins().await?;
        self.snapshotter.replace_all().await?;
        Ok(twin)
    }

    /// Completes the removals that were interrupted. Call this at startup.
    pub(in crate::adapters) async fn resume_removals(&self) -> Result<(), ApiError> {
        for twin in self.store.list_twins()? {
            if self.mind.keys().is_removed(&twin.twin_id) {
                self.remove(&twin.twin_id).await?;
            }
        }
        Ok(())
    }
}
