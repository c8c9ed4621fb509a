//! The node's REST API, over its control socket.

use std::{fs::File, path::Path, sync::Arc};

use futures::{Stream, stream};
use pagi_api::{
    Problem,
    sse::{SseEvent, SseParser},
};
use pagi_egress::WebError;
use reqwest::{Client, Method, RequestBuilder, Response};
use serde::{Serialize, de::DeserializeOwned};

use crate::{Fault, FaultKind};

/// Why the node gave no answer.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// It refused the request.
    #[error("{}", .0.detail)]
    Problem(Box<Problem>),
    /// It does not listen yet, has stopped, or answered what cannot be read.
    #[error("the node does not answer: {0}")]
    Unreachable(WebError),
}

impl From<reqwest::Error> for NodeError {
    fn from(error: reqwest::Error) -> Self {
        Self::Unreachable(error.into())
    }
}

impl From<NodeError> for Fault {
    fn from(error: NodeError) -> Self {
        match error {
            NodeError::Problem(problem) if problem.status < 500 => {
                Self::new(FaultKind::Invalid, problem.detail, problem.next)
            }
            other => Self::new(FaultKind::Failed, other, "see `pagi doctor`"),
        }
    }
}

/// A client of the node, with the rights of its owner. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Node {
    client: Client,
    /// A socket with a long path is reached through its open folder.
    _folder: Arc<Option<File>>,
}

impl Node {
    /// A client for the socket at this path. Nothing is sent yet.
    ///
    /// # Errors
    /// [`FaultKind::Failed`] if the path cannot be used.
    pub fn new(socket: &Path) -> Result<Self, Fault> {
        let failed = |error: &dyn std::fmt::Display| {
            let cause = format!("cannot use {}: {error}", socket.display());
            Fault::new(FaultKind::Failed, cause, "see `pagi doctor`")
        };
        pagi_egress::choose_cryptography();
        let (path, folder) = pagi_api::within_reach(socket).map_err(|error| failed(&error))?;
        let client = Client::builder()
            .unix_socket(path)
            .tls_certs_only(std::iter::empty())
            .build();
        Ok(Self {
            client: client.map_err(|error| failed(&error))?,
            _folder: Arc::new(folder),
        })
    }

    /// Begins a request for `path`, which starts with `/` and may have a query. [`Node::send`] sends it.
    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client
            .request(method, format!("http://localhost{path}"))
    }

    /// Sends a request.
    ///
    /// # Errors
    /// [`NodeError::Problem`] for any status but 2xx.
    pub async fn send(request: RequestBuilder) -> Result<Response, NodeError> {
        let response = request.send().await?;
        if response.status().is_success() {
            return Ok(response);
        }
        Err(NodeError::Problem(response.json().await?))
    }

    /// `GET path`.
    ///
    /// # Errors
    /// [`NodeError`].
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, NodeError> {
        Ok(Self::send(self.request(Method::GET, path))
            .await?
            .json()
            .await?)
    }

    /// `POST path` with a JSON body.
    ///
    /// # Errors
    /// [`NodeError`].
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, NodeError> {
        let request = self.request(Method::POST, path).json(body);
        Ok(Self::send(request).await?.json().await?)
    }

    /// The server-sent events that a request is answered with, until the node ends them or goes away.
    ///
    /// # Errors
    /// [`NodeError`].
    pub async fn events(
        request: RequestBuilder,
    ) -> Result<impl Stream<Item = SseEvent> + Send + Unpin, NodeError> {
        let response = Self::send(request.header("accept", "text/event-stream")).await?;
        let state = (
            response,
            SseParser::default(),
            std::collections::VecDeque::new(),
        );
        Ok(Box::pin(stream::unfold(
            state,
            |(mut response, mut parser, mut ready)| async {
                while ready.is_empty() {
                    let chunk = response.chunk().await.ok()??;
                    parser.push(&chunk, &mut ready).ok()?;
                }
                Some((ready.pop_front()?, (response, parser, ready)))
            },
        )))
    }
}
