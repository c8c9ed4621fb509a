//! One twin's notes, indexed by words and, if an embedding model is installed, by meaning.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs,
    hash::{DefaultHasher, Hash, Hasher},
    io::ErrorKind,
    path::{Path, PathBuf},
};

use pagi_api::callers::MemoryScope;
use pagi_model::{Kept, ModelFault, Models, TextIndex, Vector};
use pagi_store::{MemoryEntry, MemoryKind, Store};

use crate::{
    error::MemoryError,
    lexical::Bm25,
    words::{stems, words},
};

/// Number of notes older than the index that a search waits to have embedded. The rest follow in the background.
const MIN_AWAITED: usize = 32;
/// Maximum number of new notes that a search waits to have embedded. A note that was just added must be found.
const MAX_AWAITED: usize = 2_000;
/// Number of newest entries in which earlier goals are searched.
const SEARCHED_HISTORY: u64 = 2_000;

/// A note that matches a query.
#[derive(Clone, Debug)]
pub(crate) struct Hit {
    pub(crate) note: MemoryEntry,
    /// The BM25 score, or with a model the same as `similarity`.
    pub(crate) score: f64,
    /// Cosine similarity, plus up to 0.3 for shared words; 0 without a model.
    pub(crate) similarity: f32,
}

/// A cache of what the store holds.
#[derive(Default)]
pub(crate) struct Index {
    /// Oldest first, in the order of the documents of `by_words`.
    pub(crate) notes: Vec<MemoryEntry>,
    by_words: Bm25,
    by_meaning: Option<Embeddings>,
    /// The sequence numbers and stems of the recent goals, oldest first.
    goals: VecDeque<(u64, BTreeSet<String>)>,
    /// The sequence number of the newest entry that was read, of any kind.
    newest: u64,
}

struct Embeddings {
    model: String,
    index: TextIndex,
    file: Kept,
    /// How many of the notes are in `index`.
    count: usize,
    /// Notes up to this position were there when the index was made.
    backlog_end: usize,
    /// Positions of the notes that are not embedded yet, newest first.
    pending: VecDeque<usize>,
}

impl Index {
    /// Reads the entries added since the last call, and follows a change of model.
    pub(crate) fn update(
        &mut self,
        store: &Store,
        models: &Models,
        twin_id: &str,
    ) -> Result<(), MemoryError> {
        let entries = store.memories_after(twin_id, self.newest)?;
        self.newest = entries.last().map_or(self.newest, |entry| entry.seq);
        let too_old = self.newest.saturating_sub(SEARCHED_HISTORY);
        let expired = self.goals.partition_point(|(seq, _)| *seq <= too_old);
        self.goals.drain(..expired);
        for entry in entries {
            if entry.kind == MemoryKind::Goal && entry.seq > too_old {
                self.goals.push_back((entry.seq, stems(&entry.content)));
            }
            if entry.kind == MemoryKind::Added {
                let stems = words(&entry.content)
                    .into_iter()
                    .filter_map(|word| word.stem);
                self.by_words.add_terms(stems);
                self.notes.push(entry);
            }
        }
        let model = models.name_for_notes();
        self.by_meaning
            .take_if(|old| Some(&old.model) != model.as_ref());
        let mut stored = BTreeMap::new();
        if let (None, Some(model)) = (&self.by_meaning, model) {
            match Kept::open(&vector_file(models, &model, twin_id)) {
                Ok((file, vectors)) => {
                    stored.extend(vectors);
                    self.by_meaning = Some(Embeddings {
                        model,
                        index: TextIndex::default(),
                        file,
                        count: 0,
                        backlog_end: self.notes.len(),
                        pending: VecDeque::new(),
                    });
                }
                Err(error) => tracing::warn!(%error, "notes are searched by their words alone"),
            }
        }
        if let Some(embeddings) = &mut self.by_meaning {
            for (at, note) in self.notes.iter().enumerate().skip(embeddings.count) {
                let hashes = self.by_words.terms_of(at).map(hash).collect();
                embeddings.index.add(at as u64, hashes);
                match stored.remove(&note.seq) {
                    Some(vectors) => embeddings.index.means(at as u64, vectors),
                    None => embeddings.pending.push_front(at),
                }
            }
            embeddings.count = self.notes.len();
        }
        Ok(())
    }

    /// The sequence numbers and scores of the recent goals that share a stem with `query`: best first, then newest.
    pub(crate) fn rank_goals(&self, query: &BTreeSet<String>) -> Vec<(u64, f64)> {
        let (mut seqs, mut matching) = (Vec::new(), Bm25::default());
        for (seq, stems) in self.goals.iter().rev() {
            if !stems.is_disjoint(query) {
                matching.add_terms(stems.iter().cloned());
                seqs.push(*seq);
            }
        }
        let ranked = matching.rank(query).into_iter();
        ranked.map(|(at, score)| (seqs[at], score)).collect()
    }

    pub(crate) fn has_pending(&self) -> bool {
        (self.by_meaning.as_ref()).is_some_and(|embeddings| !embeddings.pending.is_empty())
    }

    /// How many pending notes a search should wait for.
    pub(crate) fn awaited(&self) -> usize {
        self.by_meaning.as_ref().map_or(0, |embeddings| {
            let new = embeddings
                .pending
                .iter()
                .take_while(|at| **at >= embeddings.backlog_end);
            new.count().clamp(MIN_AWAITED, MAX_AWAITED)
        })
    }

    /// Embeds up to `most` pending notes.
    pub(crate) async fn embed(&mut self, models: &Models, most: usize) -> Result<(), ModelFault> {
        let Some(embeddings) = self
            .by_meaning
            .as_mut()
            .filter(|all| !all.pending.is_empty())
        else {
            return Ok(());
        };
        // Notes stay pending until they are embedded, because a goal that waits here may be cancelled.
        let next: Vec<usize> = embeddings.pending.iter().take(most).copied().collect();
        let texts = next
            .iter()
            .map(|at| self.notes[*at].content.clone())
            .collect();
        for (at, vectors) in next.into_iter().zip(models.meaning_of_notes(texts).await?) {
            // A file entry without vectors would end the file for its readers.
            if !vectors.is_empty()
                && let Err(error) = embeddings.file.add(self.notes[at].seq, &vectors)
            {
                tracing::warn!(%error, "an embedding was not stored; it is computed again");
            }
            embeddings.index.means(at as u64, vectors);
            embeddings.pending.pop_front();
        }
        Ok(())
    }

    /// The best `most` notes by meaning, the best `most` by words, and the newest `most` that have all `stems`.
    /// Best first, and only those that `scope` shows.
    pub(crate) fn search(
        &self,
        stems: &BTreeSet<String>,
        query: Option<&Vector>,
        most: usize,
        scope: &MemoryScope,
    ) -> Vec<Hit> {
        let is_shown = |at: usize| scope.shows_note(&self.notes[at].provenance);
        let mut ranked = self.by_words.rank(stems);
        ranked.retain(|(at, _)| is_shown(*at));
        ranked.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        let has_all = |(at, _): &&(usize, f64)| self.by_words.has_all(*at, stems);
        let mut scores: BTreeMap<usize, f64> =
            ranked.iter().filter(has_all).take(most).copied().collect();
        ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
        scores.extend(ranked.into_iter().take(most));

        let mut similarities = BTreeMap::new();
        if let (Some(embeddings), Some(_)) = (&self.by_meaning, query) {
            let hashes: Vec<u64> = stems.iter().map(|stem| hash(stem)).collect();
            let all = embeddings.index.search(&hashes, query, self.notes.len());
            scores.values_mut().for_each(|score| *score = 0.0);
            let all = all.into_iter().filter(|one| is_shown(one.number as usize));
            for (rank, found) in all.enumerate() {
                let at = found.number as usize;
                if rank < most || scores.contains_key(&at) {
                    scores.insert(at, f64::from(found.score));
                    similarities.insert(at, found.score);
                }
            }
        }
        let hit = |(at, score): (usize, f64)| Hit {
            note: self.notes[at].clone(),
            score,
            similarity: similarities.get(&at).copied().unwrap_or(0.0),
        };
        // On equal scores, the newer note comes first.
        let mut hits: Vec<Hit> = scores.into_iter().rev().map(hit).collect();
        hits.sort_by(|a, b| b.score.total_cmp(&a.score));
        hits
    }
}

fn hash(stem: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    stem.hash(&mut hasher);
    hasher.finish()
}

fn vector_file(models: &Models, model: &str, twin_id: &str) -> PathBuf {
    models.files().at(model).join("notes").join(twin_id)
}

/// Removes the stored embeddings of the entries `seqs`, for every installed model. The twin's [`Index`] must have
/// been dropped, since it has such a file open.
pub(crate) fn remove_vectors(
    models: &Models,
    twin_id: &str,
    seqs: &BTreeSet<u64>,
) -> Result<(), MemoryError> {
    for model in models.files().installed() {
        let path = vector_file(models, &model.name, twin_id);
        if path.exists() {
            rewrite_without(&path, seqs)?;
        }
    }
    Ok(())
}

/// Deletes all stored embeddings of a twin. Its [`Index`] must have been dropped.
pub(crate) fn remove_vector_files(models: &Models, twin_id: &str) -> std::io::Result<()> {
    for model in models.files().installed() {
        match fs::remove_file(vector_file(models, &model.name, twin_id)) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

fn rewrite_without(path: &Path, seqs: &BTreeSet<u64>) -> Result<(), MemoryError> {
    let (_, stored) = Kept::open(path)?;
    let temporary = path.with_extension("new");
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    let (mut file, _) = Kept::open(&temporary)?;
    for (seq, vectors) in stored.iter().filter(|(seq, _)| !seqs.contains(seq)) {
        file.add(*seq, vectors)?;
    }
    drop(file);
    fs::OpenOptions::new()
        .append(true)
        .open(&temporary)?
        .sync_all()?;
    fs::rename(&temporary, path)?;
    #[cfg(unix)]
    if let Some(folder) = path.parent() {
        fs::File::open(folder)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_removed_vectors_leave_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("twin");
        let vectors = vec![Vector::new(&[1.0, 2.0])];
        let (mut file, _) = Kept::open(&path).unwrap();
        for seq in 1..=3 {
            file.add(seq, &vectors).unwrap();
        }
        drop(file);
        rewrite_without(&path, &BTreeSet::from([2])).unwrap();
        assert_eq!(
            Kept::open(&path).unwrap().1,
            [(1, vectors.clone()), (3, vectors)]
        );
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
