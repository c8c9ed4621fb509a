//! Schedules and settings of the node in memory.

use pagi_api::{ApiError, daily::*, models::*, schedules::*, updates::*};
use pagi_macros::dyn_async;

use crate::fake_node::FakeNode;

#[dyn_async]
impl Daily for FakeNode {
    fn schedules(&self) -> &dyn Schedules {
        self
    }
    fn models(&self) -> &dyn NodeModels {
        self
    }
    fn updates(&self) -> &dyn Updates {
        self
    }
    async fn stop_goals(&self, _: &str) -> Result<(), ApiError> {
        Ok(())
    }
    async fn forget(&self, _: &str, _: &str) -> Result<(), ApiError> {
        Ok(())
    }
    async fn remove_twin(&self, twin_id: &str) -> Result<pagi_api::twins::Twin, ApiError> {
        pagi_api::Node::twin(self, twin_id).await
    }
    async fn settings(&self) -> Result<Settings, ApiError> {
        Ok(Default::default())
    }
    async fn take_snapshot(&self) -> Result<TakenSnapshot, ApiError> {
        Ok(Default::default())
    }
    async fn usage(&self) -> Result<Vec<Usage>, ApiError> {
        Ok(Default::default())
    }
}

#[dyn_async]
impl Schedules for FakeNode {
    async fn list(&self) -> Result<Vec<Schedule>, ApiError> {
        Ok(Default::default())
    }
    async fn add(&self, _: NewSchedule) -> Result<Schedule, ApiError> {
        Ok(Default::default())
    }
    async fn set_paused(&self, _: u64, _: bool) -> Result<Schedule, ApiError> {
        Ok(Default::default())
    }
    async fn remove(&self, _: u64) -> Result<Schedule, ApiError> {
        Ok(Default::default())
    }
    async fn runs(&self, _: Option<u64>, _: usize) -> Result<Vec<Run>, ApiError> {
        Ok(Default::default())
    }
}

#[dyn_async]
impl Updates for FakeNode {
    async fn status(&self) -> Result<UpdateStatus, ApiError> {
        Ok(Default::default())
    }
    async fn check(&self) -> Result<UpdateStatus, ApiError> {
        Ok(Default::default())
    }
    async fn set_policy(&self, _: UpdatePolicy) -> Result<UpdateStatus, ApiError> {
        Ok(Default::default())
    }
    async fn apply(&self) -> Result<UpdateStatus, ApiError> {
        Ok(Default::default())
    }
    async fn roll_back(&self) -> Result<UpdateStatus, ApiError> {
        Ok(Default::default())
    }
    async fn release(&self, release: NewRelease) -> Result<NewRelease, ApiError> {
        Ok(release)
    }
}

#[dyn_async]
impl NodeModels for FakeNode {
    async fn view(&self) -> Result<ModelsView, ApiError> {
        Ok(Default::default())
    }
    async fn reload(&self) -> Result<ModelsView, ApiError> {
        Ok(Default::default())
    }
    async fn offer(&self) -> Result<ModelOffer, ApiError> {
        Ok(Default::default())
    }
    async fn answer_offer(&self, _: OfferAnswer) -> Result<ModelOffer, ApiError> {
        Ok(Default::default())
    }
    async fn server_models(&self) -> Result<Vec<ServerModel>, ApiError> {
        Ok(Default::default())
    }
    async fn trial(&self) -> Result<ModelTrial, ApiError> {
        Ok(Default::default())
    }
    async fn file_range(&self, _: &str, _: &str, _: u64) -> Result<Vec<u8>, ApiError> {
        Ok(Default::default())
    }
}
