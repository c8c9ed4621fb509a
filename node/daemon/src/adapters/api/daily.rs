//! Day-to-day administration of the node.

use pagi_api::{
    ApiError, Thing, daily::*, models::NodeModels, schedules::Schedules, updates::Updates,
};
use pagi_store::Batch;

use super::PagiNode;

#[pagi_macros::dyn_async]
impl Daily for PagiNode {
    fn schedules(&self) -> &dyn Schedules {
        &*self.scheduler
    }

    fn models(&self) -> &dyn NodeModels {
        &self.models
    }

    fn updates(&self) -> &dyn Updates {
        &*self.board.updater
    }

    async fn stop_goals(&self, twin_id: &str) -> Result<(), ApiError> {
        Ok(self.mind.stop_goals(twin_id)?)
    }

    async fn forget(&self, twin_id: &str, id: &str) -> Result<(), ApiError> {
        self.mind.twin(twin_id)?;
        let entry = self
            .store
            .memories(twin_id, None, true)?
            .into_iter()
            .find(|entry| entry.id == id);
        let entry = entry.ok_or_else(|| ApiError::NotFound {
            what: Thing::Memory,
            id: format!("{id:.64}"),
        })?;
        self.store.write(Batch::new().forget(entry)).await?;
        Ok(())
    }

    async fn settings(&self) -> Result<Settings, ApiError> {
        let toml = tokio::fs::read_to_string(&self.config_file)
            .await
            .map_err(ApiError::internal)?;
        Ok(Settings {
            path: self.config_file.display().to_string(),
            toml,
        })
    }

    async fn usage(&self) -> Result<Vec<Usage>, ApiError> {
        Ok(self.mind.usage().by_day()?)
    }
}
