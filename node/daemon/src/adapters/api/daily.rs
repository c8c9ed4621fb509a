//! Day-to-day administration of the node.

use pagi_api::{
    ApiError, daily::*, models::NodeModels, schedules::Schedules, twins::Twin, updates::Updates,
};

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
        self.mind.memory().forget(twin_id, id).await?;
        Ok(())
    }

    async fn remove_twin(&self, twin_id: &str) -> Result<Twin, ApiError> {
        self.remove(twin_id).await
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

    async fn take_snapshot(&self) -> Result<TakenSnapshot, ApiError> {
        self.snapshotter.take_requested().await
    }

    async fn usage(&self) -> Result<Vec<Usage>, ApiError> {
        Ok(self.mind.usage().by_day()?)
    }
}
