//! Starting background tasks.

use futures::FutureExt;
use tokio::task::JoinHandle;

/// Runs `task` in the background, as [`tokio::spawn`] does.
///
/// The task is boxed first: tokio compiles about 400 functions for each type of future that it is given.
///
/// # Panics
/// Outside a tokio runtime.
#[track_caller]
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task.boxed())
}
