//! Announces this node's twins to the swarm.

use pagi_api::{ApiError, now_ms, twins::*};
use pagi_messages::{Capabilities, Did, TwinPresence};
use pagi_twin::ports::Tools;

use super::{PagiNode, status};

impl PagiNode {
    /// Tells the hive which twins live here, so that it announces them.
    ///
    /// # Errors
    /// [`ApiError`] if the store fails.
    pub async fn announce_twins(&self) -> Result<(), ApiError> {
        let mut twins = Vec::new();
        for twin in self.mind.twins()? {
            twins.extend(self.presence(&twin).await?);
        }
        self.hive.set_twins(twins);
        self.market.refresh();
        Ok(())
    }

    /// Tells the hive of one twin that is new or has changed.
    pub(super) async fn announce_twin(&self, twin: &Twin) -> Result<(), ApiError> {
        match self.presence(twin).await? {
            Some(presence) => self.hive.set_twin(presence),
            None => self.hive.drop_twin(&twin.twin_id),
        }
        Ok(())
    }

    /// The presence to announce for a twin; `None` if the twin is not active.
    pub(super) async fn presence(&self, twin: &Twin) -> Result<Option<TwinPresence>, ApiError> {
        if !twin.is_active() || self.mind.keys().is_removed(&twin.twin_id) {
            return Ok(None);
        }
        let did: Did = twin.did.parse().map_err(ApiError::internal)?;
        let tools = self.gateway.catalog(&twin.twin_id).await;
        Ok(Some(TwinPresence {
            did,
            timestamp: now_ms(),
            capabilities: Capabilities {
                tools: tools.into_iter().map(|tool| tool.name).collect(),
                inference: self.mind.engine().name().to_owned(),
                name: status::said(twin, "name"),
                role: status::said(twin, "role"),
            },
            twin_id: twin.twin_id.clone(),
        }))
    }
}
