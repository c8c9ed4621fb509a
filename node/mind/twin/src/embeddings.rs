//! The vectors of examples and descriptions, kept on disk so that each text is embedded once.

use std::{
    collections::{HashMap, hash_map::DefaultHasher},
    hash::{Hash, Hasher},
    sync::Arc,
};

use pagi_model::{Kept, ModelFault, Models, Use, Vector};

/// Number of texts embedded at a time, so that an interruption loses little and other goals get their turn.
const BATCH: usize = 256;

/// One model's vectors, by the hash of their text.
struct Cache {
    model: String,
    file: Kept,
    vectors: HashMap<u64, Vector>,
}

/// A cloneable handle to the cached vectors of the model for meaning.
#[derive(Clone)]
pub(crate) struct Embeddings {
    models: Models,
    cache: Arc<tokio::sync::Mutex<Option<Cache>>>,
}

fn key(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

impl Embeddings {
    pub(crate) fn new(models: Models) -> Self {
        Self {
            models,
            cache: Arc::default(),
        }
    }

    /// The name of the model for meaning, if one is installed.
    pub(crate) fn model(&self) -> Option<String> {
        self.models.name(Use::Meaning)
    }

    pub(crate) fn is_multilingual(&self) -> bool {
        self.models.is_multilingual()
    }

    /// The vector of each text's beginning. For the user's own words, which must not be kept.
    pub(crate) async fn uncached(&self, texts: &[String]) -> Result<Vec<Vector>, ModelFault> {
        let all = self.models.meaning(texts.to_vec()).await?.into_iter();
        let first =
            |parts: Vec<Vector>| parts.into_iter().next().unwrap_or_else(|| Vector::new(&[]));
        Ok(all.map(first).collect())
    }

    /// As [`Embeddings::uncached`], for texts that come again.
    pub(crate) async fn cached(&self, texts: &[String]) -> Result<Vec<Vector>, ModelFault> {
        let model = self.model().ok_or(ModelFault::NotInstalled(Use::Meaning))?;
        let mut guard = self.cache.lock().await;
        let cache = match guard.take().filter(|cache| cache.model == model) {
            Some(cache) => cache,
            None => {
                let (file, found) = Kept::open(&self.models.files().at(&model).join("requests"))?;
                let first =
                    |(key, parts): (u64, Vec<Vector>)| Some((key, parts.into_iter().next()?));
                let vectors = found.into_iter().filter_map(first).collect();
                Cache {
                    model,
                    file,
                    vectors,
                }
            }
        };
        let cache = guard.insert(cache);
        let new = texts
            .iter()
            .filter(|text| !cache.vectors.contains_key(&key(text)));
        let mut new: Vec<String> = new.cloned().collect();
        // Texts of the same length are embedded together, which is faster.
        new.sort_by_key(String::len);
        for batch in new.chunks(BATCH) {
            for (text, vector) in batch.iter().zip(self.uncached(batch).await?) {
                if let Err(error) = cache.file.add(key(text), std::slice::from_ref(&vector)) {
                    tracing::warn!(%error, "the vector of an example was not kept");
                }
                cache.vectors.insert(key(text), vector);
            }
        }
        Ok(texts
            .iter()
            .filter_map(|text| cache.vectors.get(&key(text)).cloned())
            .collect())
    }
}
