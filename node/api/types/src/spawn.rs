//! Starting background tasks.

use futures::FutureExt;
use tokio::task::JoinHandle;

use crate::budget::Payer;

/// Runs `task` in the background, as [`tokio::spawn`] does. It inherits the caller's [`Payer`].
///
/// The task is boxed first: tokio compiles about 400 functions for each type of future that it is given.
///
/// # Panics
/// Outside a tokio runtime.
#[track_caller]
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let task = task.boxed();
    tokio::spawn(match Payer::current() {
        Some(payer) => payer.run(task).boxed(),
        None => task,
    })
}
