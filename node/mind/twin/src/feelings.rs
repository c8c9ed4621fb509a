//! Detects the writer's feelings in a text, if an embedding model is installed.

use std::{collections::BTreeMap, sync::Arc};

use pagi_model::{Kinds, ModelFault, Use};
use pagi_store::Batch;
use unicode_segmentation::UnicodeSegmentation;

use crate::{
    Mind, TwinError,
    emotion::{self, Feeling, NO_FEELING},
    twins::feel,
};

/// Minimum score for a feeling to count as detected.
const SURE: f32 = 0.7;
/// Minimum margin of a feeling's score over the score for "no feeling".
const LEAD: f32 = 0.1;
/// Longest text checked for feelings, in bytes. A longer one is taken to be pasted, and not the user's own.
const MAX_TEXT_BYTES: usize = 600;

/// The classifier of feelings, with the name of the model that embedded its examples.
pub(crate) type Feelings = tokio::sync::Mutex<Option<(String, Arc<Kinds>)>>;

/// Wraps a mood word in a sentence, the form in which the model recognises feelings best.
fn in_a_sentence(mood: &str) -> String {
    format!("I feel {mood}")
}

/// The feeling that `scores` clearly indicate, if any.
fn clearest(scores: &BTreeMap<&str, f32>) -> Option<Feeling> {
    let (kind, score) = scores.iter().max_by(|a, b| a.1.total_cmp(b.1))?;
    let none = scores.get(NO_FEELING).copied().unwrap_or_default();
    Feeling::of_kind(kind).filter(|_| *score >= SURE.max(none + LEAD))
}

impl Mind {
    /// Moves a twin's emotion towards what its user shows in `text`, and gives that feeling.
    ///
    /// # Errors
    /// Store errors.
    pub(crate) async fn feel_with(
        &self,
        twin_id: &str,
        text: &str,
    ) -> Result<Option<Feeling>, TwinError> {
        let Some(feeling) = self.feeling_in(text).await else {
            return Ok(None);
        };
        let after = emotion::moved(&self.emotion_record(twin_id)?, feeling, pagi_api::now_ms());
        let batch = feel(Batch::new(), twin_id, &after, "conversation");
        self.store().write(batch).await?;
        Ok(Some(feeling))
    }

    /// The valence of a mood that a user names; 0 where it is not understood.
    pub(crate) async fn valence_of(&self, mood: &str) -> f64 {
        if let Some(valence) = emotion::valence_of(mood) {
            return valence;
        }
        let feeling = self.feeling_in(&in_a_sentence(mood)).await;
        feeling.map_or(0.0, |feeling| feeling.valence)
    }

    /// The last feeling that `text` shows. A model failure is logged and gives `None`.
    async fn feeling_in(&self, text: &str) -> Option<Feeling> {
        let model = self.models().name(Use::Meaning);
        let model = model.filter(|_| text.len() <= MAX_TEXT_BYTES)?;
        let sentences = text.unicode_sentences().map(|one| one.trim().to_owned());
        let sentences: Vec<String> = sentences.collect();
        let read = async {
            let kinds = self.feelings(model).await?;
            Ok::<_, TwinError>((kinds, self.models().meaning(sentences.clone()).await?))
        };
        let (kinds, meanings) = read
            .await
            .inspect_err(|error| tracing::warn!(%error, "the mood stays as it is"))
            .ok()?;
        let mut read = sentences.into_iter().zip(meanings).rev();
        read.find_map(|(text, parts)| clearest(&kinds.scores(&(text, parts.into_iter().next()?))))
    }

    /// The classifier of feelings, trained on the examples as embedded by `model`.
    pub(crate) async fn feelings(&self, model: String) -> Result<Arc<Kinds>, TwinError> {
        let mut learned = self.inner.feelings.lock().await;
        if let Some((_, kinds)) = learned.as_ref().filter(|(by, _)| *by == model) {
            return Ok(kinds.clone());
        }
        let examples = emotion::examples().map(|(kind, text)| {
            let text = match text.starts_with(char::is_lowercase) {
                true => in_a_sentence(text),
                false => text.to_owned(),
            };
            (kind.to_owned(), text)
        });
        let (names, texts): (Vec<String>, Vec<String>) = examples.unzip();
        let vectors = self.inner.planners.embeddings.cached(&texts).await?;
        let examples = names
            .into_iter()
            .zip(texts.into_iter().zip(vectors))
            .collect();
        let kinds = tokio::task::spawn_blocking(|| Kinds::learn(examples)).await;
        let kinds = Arc::new(kinds.map_err(|error| ModelFault::Engine(error.to_string()))?);
        *learned = Some((model, kinds.clone()));
        Ok(kinds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_feeling_counts() {
        let of =
            |sad: f32, none: f32| clearest(&BTreeMap::from([("sad", sad), (NO_FEELING, none)]));
        assert_eq!(of(1.0, 0.6), Feeling::of_kind("sad"));
        for (sad, none) in [(0.6, 0.2), (0.9, 0.85), (0.8, 1.3)] {
            assert_eq!(of(sad, none), None);
        }
    }
}
