//! Keeps a trained planner for each set of tools, and runs it with the clock and the model for meaning.

use std::{collections::VecDeque, sync::Arc};

use jiff::ZonedDateTime;
use pagi_model::{ModelFault, Vector};
use pagi_planner::{Context, Encoder, Planner, TOPICS, Tool};
use tokio::runtime::Handle;

use crate::{embeddings::Embeddings, error::TwinError};

/// Maximum number of planners kept. Twins with the same tools share one.
const MAX_PLANNERS: usize = 3;

/// The hash of a planner's tools, and the name of its model.
type Key = (u64, Option<String>);

type Trained = (Key, Arc<Planner>);

/// A cloneable handle to the trained planners.
#[derive(Clone)]
pub(crate) struct Planners {
    pub(crate) embeddings: Embeddings,
    /// The one used last comes first.
    trained: Arc<tokio::sync::Mutex<VecDeque<Trained>>>,
}

/// What a goal is understood with, besides its tools; see [`Context`].
#[derive(Clone, Default)]
pub(crate) struct Circumstances {
    pub(crate) unavailable: Vec<String>,
    pub(crate) learned: Vec<String>,
    pub(crate) has_model: bool,
}

fn or_words_alone(embedded: Result<Vec<Vector>, ModelFault>) -> Option<Vec<Vector>> {
    let warn = |error: &ModelFault| tracing::warn!(%error, "tools are chosen by their words alone");
    embedded.inspect_err(warn).ok()
}

/// Runs `work` off the async threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce(Handle) -> T + Send + 'static,
) -> Result<T, TwinError> {
    let runtime = Handle::current();
    let done = tokio::task::spawn_blocking(move || work(runtime)).await;
    done.map_err(|error| TwinError::Planner(error.to_string()))
}

impl Planners {
    pub(crate) fn new(embeddings: Embeddings) -> Self {
        Self {
            embeddings,
            trained: Arc::default(),
        }
    }

    /// The planner for `tools`, trained now if need be.
    pub(crate) async fn get(&self, tools: Vec<Tool>) -> Result<Arc<Planner>, TwinError> {
        let key = (Planner::fingerprint(&tools), self.embeddings.model());
        let mut trained = self.trained.lock().await;
        let known = trained.iter().position(|(own, _)| *own == key);
        let planner = match known.and_then(|at| trained.remove(at)) {
            Some((_, planner)) => planner,
            None => Arc::new(self.train(tools, key.1.is_some()).await?),
        };
        // A model that failed gets another try with the next goal.
        if planner.has_meaning() == key.1.is_some() {
            trained.push_front((key, planner.clone()));
            trained.truncate(MAX_PLANNERS);
        }
        Ok(planner)
    }

    async fn train(&self, tools: Vec<Tool>, has_model: bool) -> Result<Planner, TwinError> {
        // Embedding may take a minute, so it is awaited here, where a stopping node can drop it.
        let vectors = match has_model {
            true => or_words_alone(
                self.embeddings
                    .cached(&Planner::texts_to_embed(&tools, TOPICS))
                    .await,
            ),
            false => None,
        };
        let is_multilingual = self.embeddings.is_multilingual();
        let encoder = vectors.map(|vectors| Encoder {
            vectors,
            is_multilingual,
        });
        blocking(move |_| Planner::new(tools, encoder)).await
    }

    /// Runs `work` with the planner and the context of this moment.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        planner: &Arc<Planner>,
        circumstances: &Circumstances,
        work: impl FnOnce(&Planner, &Context<'_>) -> T + Send + 'static,
    ) -> Result<T, TwinError> {
        let (planner, given, embeddings) = (
            planner.clone(),
            circumstances.clone(),
            self.embeddings.clone(),
        );
        blocking(move |runtime| {
            let embed = |text: &str| {
                or_words_alone(runtime.block_on(embeddings.uncached(&[text.to_owned()])))?.pop()
            };
            let context = Context {
                now: &ZonedDateTime::now(),
                embed: Some(&embed),
                unavailable: &given.unavailable,
                learned: &given.learned,
                has_model: given.has_model,
            };
            work(&planner, &context)
        })
        .await
    }
}
