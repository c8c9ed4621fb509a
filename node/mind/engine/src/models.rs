//! The models a node has loaded. Each runs on its own thread, which loads it on first use and exits when idle.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    time::Duration,
};

use rten::ThreadPool;
use tokio::sync::oneshot;

use crate::{
    error::{ModelFault, Use},
    files::Files,
    language::Language,
    meaning::{Meaning, Vector},
};

/// A model that is idle for this long is unloaded.
const IDLE: Duration = Duration::from_secs(600);

/// A cloneable handle to the models that run here.
#[derive(Clone)]
pub struct Models {
    inner: Arc<Inner>,
}

struct Inner {
    files: Files,
    /// The compute thread pool, started when the first model is used.
    threads: OnceLock<Arc<ThreadPool>>,
    meaning: Mutex<Option<Worker<Meaning>>>,
    notes: Mutex<Option<Worker<Meaning>>>,
    text: Mutex<Option<Worker<Language>>>,
}

/// A job for a model's thread. It receives the model, or the error from loading it.
type Job<T> = Box<dyn FnOnce(Result<&mut T, ModelFault>) + Send>;

/// A handle to a model's thread.
struct Worker<T> {
    name: String,
    jobs: mpsc::Sender<Job<T>>,
}

/// Sets its flag when dropped, so that the model stops when the caller stops waiting.
struct Waiting(Arc<AtomicBool>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Models {
    /// The models of a node with this data directory. None is loaded yet.
    #[must_use]
    pub fn open(data_dir: &Path) -> Self {
        let inner = Inner {
            files: Files::of(data_dir),
            threads: OnceLock::new(),
            meaning: Mutex::default(),
            notes: Mutex::default(),
            text: Mutex::default(),
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    /// The files of the models.
    #[must_use]
    pub fn files(&self) -> &Files {
        &self.inner.files
    }

    /// The name of the model in use for `wanted`, if one is installed.
    #[must_use]
    pub fn name(&self, wanted: Use) -> Option<String> {
        Some(self.inner.files.in_use(wanted)?.name)
    }

    /// Whether the model in use for [`Use::Meaning`] knows many languages; false if there is none.
    #[must_use]
    pub fn is_multilingual(&self) -> bool {
        self.inner.files.is_multilingual()
    }

    /// The vectors of each of `texts`: one, or several for a long text. Many texts in one call are much faster
    /// than one at a time; other calls wait meanwhile.
    ///
    /// # Errors
    /// [`ModelFault::NotInstalled`] where there is no model for it, and those of the engine.
    pub async fn meaning(&self, texts: Vec<String>) -> Result<Vec<Vec<Vector>>, ModelFault> {
        self.read(Use::Meaning, &self.inner.meaning, texts).await
    }

    /// The name of the model that embeds notes and questions about them, if one is installed.
    #[must_use]
    pub fn name_for_notes(&self) -> Option<String> {
        self.name(Use::Notes).or_else(|| self.name(Use::Meaning))
    }

    /// Like [`Models::meaning`], but uses the model named by [`Models::name_for_notes`].
    ///
    /// # Errors
    /// As [`Models::meaning`].
    pub async fn meaning_of_notes(
        &self,
        texts: Vec<String>,
    ) -> Result<Vec<Vec<Vector>>, ModelFault> {
        match self.name(Use::Notes) {
            Some(_) => self.read(Use::Notes, &self.inner.notes, texts).await,
            None => self.meaning(texts).await,
        }
    }

    async fn read(
        &self,
        wanted: Use,
        slot: &Mutex<Option<Worker<Meaning>>>,
        texts: Vec<String>,
    ) -> Result<Vec<Vec<Vector>>, ModelFault> {
        let (name, folder) = self.in_use(wanted)?;
        let threads = self.threads();
        let load = move || Meaning::load(&folder, threads);
        let read = move |model: &mut Meaning| model.read(&texts);
        ask(slot, name, load, read).await
    }

    /// Runs `work` with the language model. The callback passed to `work` returns true once the caller stops
    /// waiting.
    ///
    /// # Errors
    /// [`ModelFault::NotInstalled`] where there is no model for it, and those of `work`.
    pub async fn text<R: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Language, &dyn Fn() -> bool) -> Result<R, ModelFault> + Send + 'static,
    ) -> Result<R, ModelFault> {
        let (name, folder) = self.in_use(Use::Text)?;
        let threads = self.threads();
        let load = move || Language::load(&folder, threads);
        let gone = Arc::new(AtomicBool::new(false));
        let _waiting = Waiting(gone.clone());
        let work = move |language: &mut Language| work(language, &|| gone.load(Ordering::Relaxed));
        ask(&self.inner.text, name, load, work).await
    }

    fn threads(&self) -> Arc<ThreadPool> {
        let start = || {
            // One core stays free for everything else.
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            Arc::new(ThreadPool::with_num_threads(cores.saturating_sub(1).max(1)))
        };
        self.inner.threads.get_or_init(start).clone()
    }

    fn in_use(&self, wanted: Use) -> Result<(String, PathBuf), ModelFault> {
        let name = self.name(wanted).ok_or(ModelFault::NotInstalled(wanted))?;
        let folder = self.inner.files.at(&name);
        Ok((name, folder))
    }
}

/// Runs `work` on the thread of the model `name`, starting that thread if necessary.
async fn ask<T: 'static, R: Send + 'static>(
    slot: &Mutex<Option<Worker<T>>>,
    name: String,
    load: impl FnOnce() -> Result<T, ModelFault> + Send + 'static,
    work: impl FnOnce(&mut T) -> Result<R, ModelFault> + Send + 'static,
) -> Result<R, ModelFault> {
    let (answer, answered) = oneshot::channel();
    let job: Job<T> = Box::new(move |model| {
        // The caller may have stopped waiting.
        let _ = answer.send(model.and_then(work));
    });
    {
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
        let known = slot.take().filter(|worker| worker.name == name);
        let left = match known {
            Some(worker) => match worker.jobs.send(job) {
                Ok(()) => {
                    *slot = Some(worker);
                    None
                }
                // The thread exited after its idle timeout.
                Err(mpsc::SendError(job)) => Some(job),
            },
            None => Some(job),
        };
        if let Some(job) = left {
            let (jobs, waiting) = mpsc::channel();
            let start = std::thread::Builder::new().name("model".to_owned());
            start
                .spawn(move || serve(load, job, &waiting))
                .map_err(ModelFault::engine)?;
            *slot = Some(Worker { name, jobs });
        }
    }
    let ended = || ModelFault::engine("its thread ended; the log says why");
    answered.await.unwrap_or_else(|_| Err(ended()))
}

/// Loads a model and runs jobs on it in order, until the idle timeout.
fn serve<T>(
    load: impl FnOnce() -> Result<T, ModelFault>,
    first: Job<T>,
    jobs: &mpsc::Receiver<Job<T>>,
) {
    let mut model = match load() {
        Ok(model) => model,
        Err(error) => return first(Err(error)),
    };
    first(Ok(&mut model));
    while let Ok(job) = jobs.recv_timeout(IDLE) {
        job(Ok(&mut model));
    }
}
