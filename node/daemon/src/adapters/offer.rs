//! The offer of a first model: one state, for the terminal and the web interface alike.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pagi_api::{
    ApiError,
    models::{Download, ModelOffer, ServerModel},
};
use pagi_model::{CATALOGUE, Files, Known, OfferStep, Progress};

/// The model that is offered: the smallest, and the one that helps most.
const MODEL: &Known = &CATALOGUE[0];

/// Remembers the answer, and downloads the model.
pub(super) struct Offer {
    files: Files,
    download: Arc<Mutex<Option<Download>>>,
}

impl Offer {
    pub(super) fn new(files: Files) -> Self {
        Self {
            files,
            download: Arc::default(),
        }
    }

    /// The offer as it stands. `uses_model` says whether goals go to a server or to another node's model.
    pub(super) fn view(&self, uses_model: bool) -> ModelOffer {
        let has_model = uses_model || !self.files.installed().is_empty();
        ModelOffer {
            open: !has_model && !self.files.offer_was(OfferStep::Answered),
            model: MODEL.name.to_owned(),
            bytes: MODEL.size(),
            source: pagi_model::hub(),
            licence: MODEL.licence.to_owned(),
            download: lock(&self.download).clone(),
        }
    }

    /// Records durably that the user has answered.
    pub(super) fn close(&self) -> Result<(), ApiError> {
        let recorded = self.files.record_offer(OfferStep::Answered);
        recorded.map_err(ApiError::internal)
    }

    /// Starts the download unless it is running or needless. `then` runs once the model is installed.
    pub(super) fn download(&self, then: impl Future<Output = ()> + Send + 'static) {
        let mut download = lock(&self.download);
        if matches!(*download, Some(Download::Running { .. })) {
            return;
        }
        let installed = self.files.installed();
        if installed.iter().any(|model| model.name == MODEL.name) {
            *download = Some(Download::Done);
            return;
        }
        *download = Some(Download::Running { bytes: 0 });
        let (files, download) = (self.files.clone(), self.download.clone());
        pagi_api::spawn(async move {
            let mut report = |progress| {
                if let Progress::Fetched(bytes, _) = progress {
                    *lock(&download) = Some(Download::Running { bytes });
                }
            };
            match files.fetch(MODEL, &mut report).await {
                Ok(_) => {
                    *lock(&download) = Some(Download::Done);
                    then.await;
                }
                Err(error) => {
                    let cause = error.to_string();
                    *lock(&download) = Some(Download::Failed { cause });
                }
            }
        });
    }
}

/// The models of the servers that answer on this machine now.
pub(super) async fn server_models() -> Vec<ServerModel> {
    let mut found = Vec::new();
    for server in pagi_model::servers_here().await {
        found.extend(server.models.into_iter().map(|model| ServerModel {
            program: server.program.to_owned(),
            url: server.url.clone(),
            model,
        }));
    }
    found
}

fn lock(download: &Mutex<Option<Download>>) -> MutexGuard<'_, Option<Download>> {
    download.lock().unwrap_or_else(PoisonError::into_inner)
}
