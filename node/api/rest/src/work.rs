//! Work in flight: tasks that outlive their client's connection, and their shutdown.

use std::{future::Future, sync::Arc, time::Duration};

use axum::{
    extract::{Request, State},
    http::Method,
    middleware::Next,
    response::{IntoResponse, Response},
};
use pagi_api::ApiError;
use tokio::{sync::Notify, task::JoinHandle};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{failure::Failure, routes::Api};

/// The tasks of one control server: connections, requests and goals.
#[derive(Clone, Debug, Default)]
pub(crate) struct Work {
    tasks: TaskTracker,
    closing: CancellationToken,
    aborting: CancellationToken,
}

impl Work {
    /// Runs `task` to completion. Gives `None` if a shutdown's grace period expires first.
    pub(crate) fn spawn<F>(&self, task: F) -> JoinHandle<Option<F::Output>>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let task = self.aborting.clone().run_until_cancelled_owned(task);
        pagi_api::spawn(self.tasks.track_future(task))
    }

    /// Resolves when the server begins to close: streams end and nothing new is accepted.
    pub(crate) fn closing(&self) -> impl Future<Output = ()> + Send + 'static {
        self.closing.clone().cancelled_owned()
    }

    /// A token that is cancelled when the server begins to close.
    pub(crate) fn closing_token(&self) -> CancellationToken {
        self.closing.child_token()
    }

    /// Ends streams at once, and gives all other tasks up to `grace` to finish.
    pub(crate) async fn close(&self, grace: Duration) {
        self.closing.cancel();
        self.tasks.close();
        if tokio::time::timeout(grace, self.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                tasks = self.tasks.len(),
                "requests did not end in time; dropping them"
            );
            self.aborting.cancel();
            // Dropping takes effect at a task's next await; one that never awaits is left behind.
            let _ = tokio::time::timeout(Duration::from_secs(1), self.tasks.wait()).await;
        }
    }

    /// Ends the work without waiting.
    pub(crate) fn abort(&self) {
        self.closing.cancel();
        self.aborting.cancel();
    }
}

/// Tells [`run_to_the_end`] that a request is making progress, which restarts its response timeout.
#[derive(Clone, Default)]
pub(crate) struct UnderWay(Arc<Notify>);

impl UnderWay {
    pub(crate) fn tell(&self) {
        self.0.notify_one();
    }
}

/// Lets a request that may change something run to completion even if its client disconnects (hyper drops the
/// request's future then), and applies the response timeout.
pub(crate) async fn run_to_the_end(
    State(api): State<Api>,
    mut request: Request,
    next: Next,
) -> Response {
    let under_way = UnderWay::default();
    request.extensions_mut().insert(under_way.clone());
    let reads = matches!(
        *request.method(),
        Method::GET | Method::HEAD | Method::OPTIONS
    );
    let answer = async {
        if reads {
            return next.run(request).await;
        }
        match api.work.spawn(next.run(request)).await {
            Ok(Some(response)) => response,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Ok(None) | Err(_) => {
                Failure::from(ApiError::Unavailable("the node is stopping".into())).into_response()
            }
        }
    };
    tokio::pin!(answer);
    loop {
        tokio::select! {
            biased;
            response = &mut answer => return response,
            () = under_way.0.notified() => {}
            () = tokio::time::sleep(api.limits.answer) => break,
        }
    }
    Failure::from(ApiError::Timeout(format!(
        "there was no answer within {} s{}",
        api.limits.answer.as_secs(),
        if reads {
            ""
        } else {
            "; what the request began goes on"
        }
    )))
    .into_response()
}
