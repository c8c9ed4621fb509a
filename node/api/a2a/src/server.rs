//! The operations of section 3.1, for one caller and one twin.

use std::{
    sync::{Arc, Weak},
    time::SystemTime,
};

use a2a::{A2AError, SendMessageRequest, StreamResponse, TaskState, error_code, methods};
use futures::{StreamExt, stream};
use pagi_api::{
    ApiError, Thing,
    agents::{A2aRequest, A2aResponse, A2aServer},
};
use pagi_egress::Outbound;
use pagi_macros::dyn_async;
use pagi_messages::SigningIdentity;
use pagi_policy::Egress;
use pagi_store::Store;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, broadcast::error::RecvError};
use tokio_util::sync::CancellationToken;

use crate::{
    Agent, Host, Place,
    binding::{self, Operation, Reply},
    card,
    record::{Record, is_at_rest, with_history},
    rules::{check, count, page, take_message},
    tasks::{Tasks, Watched, internal, key},
};

/// Maximum number of A2A goals that run concurrently; others wait as `submitted`.
const MAX_RUNNING: usize = 4;

/// The twins of a node and of its swarm, as agents.
pub struct Server {
    pub(crate) host: Box<dyn Host>,
    pub(crate) tasks: Tasks,
    pub(crate) web: Outbound,
    pub(crate) public_web: Outbound,
    pub(crate) running: Semaphore,
    identity: SigningIdentity,
    stop: CancellationToken,
    this: Weak<Self>,
}

fn read<T: DeserializeOwned>(params: Value) -> Result<T, A2AError> {
    serde_json::from_value(params).map_err(|error| A2AError::invalid_params(error.to_string()))
}

impl Server {
    /// Resumes the tasks that were open when the node stopped. Cards are signed with `identity`.
    ///
    /// # Errors
    /// [`ApiError::Internal`] if the store cannot be read.
    pub fn open(
        store: Store,
        identity: SigningIdentity,
        egress: Egress,
        host: Box<dyn Host>,
    ) -> Result<Arc<Self>, ApiError> {
        let (tasks, open) = Tasks::open(store).map_err(ApiError::internal)?;
        let server = Arc::new_cyclic(|this| Self {
            host,
            tasks,
            web: Outbound::new(egress.clone()),
            public_web: Outbound::public_only(egress),
            running: Semaphore::new(MAX_RUNNING),
            identity,
            stop: CancellationToken::new(),
            this: this.clone(),
        });
        open.into_iter().for_each(|key| server.drive(key));
        Ok(server)
    }

    /// Stops all work immediately, for node shutdown.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Ends and deletes the tasks of a twin of this node.
    ///
    /// # Errors
    /// [`ApiError::Internal`] if the store fails.
    pub async fn remove_twin(&self, twin_id: &str) -> Result<(), ApiError> {
        let removed = self.tasks.remove_twin(twin_id).await;
        removed.map_err(ApiError::internal)
    }

    fn drive(&self, key: String) {
        let Some(server) = self.this.upgrade() else {
            return;
        };
        pagi_api::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let (worked, pushed) = tokio::join!(server.work(&key), server.push(&key));
            // Not finding the task is normal: revoking a token deletes its tasks.
            if let Err(error) = worked.and(pushed)
                && error.code != error_code::TASK_NOT_FOUND
            {
                tracing::warn!(task = key, %error, "a task of an agent waits for the next start");
            }
        }));
    }

    /// The twin with this id, DID or name; without one, the caller's only twin or the node's first.
    async fn agent(&self, name: Option<&str>, only: Option<&str>) -> Result<Agent, ApiError> {
        let name = name.filter(|name| !name.is_empty());
        let mut agents = self.host.agents().await?;
        agents.retain(|agent| {
            only.is_none_or(|only| agent.place == Place::Here && agent.twin_id == only)
        });
        let first = agents
            .iter()
            .find(|agent| agent.place == Place::Here)
            .cloned();
        // Other nodes choose their twins' ids and names freely, so local twins win, and ambiguity is an error.
        agents.retain(|agent| match (name, agent.place) {
            (None, place) => place == Place::Here,
            (Some(name), Place::Here) => {
                name == agent.twin_id || name == agent.did || agent.name.as_deref() == Some(name)
            }
            // An id that is no UUID could pass for a name.
            (Some(name), Place::Swarm) => {
                name == agent.did || name == agent.twin_id && uuid::Uuid::try_parse(name).is_ok()
            }
        });
        if let (Some(name), Some(first), None, []) = (name, first, only, agents.as_slice())
            && !name.starts_with("did:")
            && let Some(did) = self.host.bound_did(&first.twin_id, name).await?
        {
            let known = self
                .host
                .agents()
                .await?
                .into_iter()
                .find(|agent| agent.did == did);
            return Ok(known.unwrap_or(Agent {
                twin_id: did.clone(),
                did,
                name: Some(name.to_owned()),
                role: None,
                place: Place::Swarm,
            }));
        }
        match agents.as_slice() {
            [first, ..] if first.place == Place::Here => Ok(first.clone()),
            [only] => Ok(only.clone()),
            [] => Err(ApiError::NotFound {
                what: Thing::Twin,
                id: format!("{:.100}", name.unwrap_or("(any)")),
            }),
            _ => Err(ApiError::Conflict(
                "several twins go by this name: use the DID of one".into(),
            )),
        }
    }

    /// A twin's card for the token `caller`; without one, the public card.
    async fn card_of(
        &self,
        agent: &Agent,
        url: &str,
        caller: Option<&str>,
    ) -> Result<Value, ApiError> {
        let mut skills = self.host.skills(agent, caller).await?;
        skills.retain(|skill| skill.is_common || caller.is_some());
        Ok(card::signed(agent, &skills, url, &self.identity))
    }

    async fn named_card(
        &self,
        request: &A2aRequest,
        name: Option<&str>,
    ) -> Result<Value, ApiError> {
        let agent = self.agent(name, request.only_twin.as_deref()).await?;
        let url = format!("{}/a2a/{}", request.origin, agent.did);
        self.card_of(&agent, &url, Some(&request.caller)).await
    }

    /// A task of this caller. Other callers' tasks are reported as not found (section 3.3.2).
    async fn own(&self, request: &A2aRequest, id: &Value) -> Result<Watched, A2AError> {
        let id = id.as_str().filter(|id| !id.is_empty());
        let id = id.ok_or_else(|| A2AError::invalid_params("the id of the task is missing"))?;
        self.tasks.watch(&key(&request.caller, id)).await
    }

    async fn operate(&self, request: &A2aRequest, operation: Operation) -> Result<Reply, A2AError> {
        let Operation {
            agent,
            method,
            params,
        } = operation;
        let (agent, params) = (agent.as_deref(), Value::Object(params));
        let one = match method.as_str() {
            methods::SEND_MESSAGE | methods::SEND_STREAMING_MESSAGE => {
                let is_stream = method == methods::SEND_STREAMING_MESSAGE;
                return self.send(request, agent, read(params)?, is_stream).await;
            }
            methods::SUBSCRIBE_TO_TASK => {
                let watched = self.own(request, &params["id"]).await?;
                if watched.record.has_ended() {
                    return Err(A2AError::unsupported_operation(
                        "the task has ended; GetTask has its result",
                    ));
                }
                return Ok(self.stream(watched, None, TaskState::is_terminal));
            }
            methods::GET_TASK => {
                let length = count("historyLength", read(params["historyLength"].clone())?)?;
                json!(with_history(
                    self.own(request, &params["id"]).await?.record.task,
                    length
                ))
            }
            methods::LIST_TASKS => page(self.tasks.of(&request.caller).await?, &read(params)?)?,
            methods::CANCEL_TASK => {
                self.cancel(self.own(request, &params["id"]).await?.record)
                    .await?
            }
            methods::GET_EXTENDED_AGENT_CARD => self
                .named_card(request, agent)
                .await
                .map_err(unknown_twin)?,
            methods::CREATE_PUSH_CONFIG
            | methods::GET_PUSH_CONFIG
            | methods::LIST_PUSH_CONFIGS
            | methods::DELETE_PUSH_CONFIG => {
                let record = self.own(request, &params["taskId"]).await?.record;
                self.hooks(&method, &record, params, request.may_approve)
                    .await?
            }
            other => return Err(A2AError::method_not_found(&format!("{other:.64}"))),
        };
        Ok(Reply::One(one))
    }

    async fn cancel(&self, record: Record) -> Result<Value, A2AError> {
        let mut waiting = Vec::new();
        let mut cancel = |record: &mut Record| {
            if record.has_ended() {
                return Err(A2AError::task_not_cancelable(&record.task.id));
            }
            waiting = record.approvals().to_vec();
            Ok(record.set_status(TaskState::Canceled, None, SystemTime::now()))
        };
        let record = self.tasks.change(&record.key(), &mut cancel).await?;
        self.host
            .withdraw(&self.tasks.unwanted(waiting).await)
            .await;
        Ok(json!(record.task))
    }

    async fn hooks(
        &self,
        method: &str,
        record: &Record,
        params: Value,
        may_be_local: bool,
    ) -> Result<Value, A2AError> {
        let mut configs = record.hooks.iter().map(|hook| &hook.config);
        let id = params["id"].as_str();
        let mut answer = json!({});
        match method {
            methods::LIST_PUSH_CONFIGS => Ok(json!({"configs": configs.collect::<Vec<_>>()})),
            methods::GET_PUSH_CONFIG => match configs.find(|config| config.id.as_deref() == id) {
                Some(config) => Ok(json!(config)),
                None => Err(A2AError::new(
                    error_code::TASK_NOT_FOUND,
                    "the task has no web hook of this id",
                )),
            },
            _ => {
                let mut change = |record: &mut Record| {
                    if method == methods::CREATE_PUSH_CONFIG {
                        answer =
                            json!(self.add_hook(record, read(params.clone())?, may_be_local)?);
                    } else {
                        record.hooks.retain(|hook| hook.config.id.as_deref() != id);
                    }
                    Ok(Vec::new())
                };
                self.tasks.change(&record.key(), &mut change).await?;
                Ok(answer)
            }
        }
    }

    async fn send(
        &self,
        request: &A2aRequest,
        agent: Option<&str>,
        send: SendMessageRequest,
        is_stream: bool,
    ) -> Result<Reply, A2AError> {
        let mut message = send.message;
        message.task_id.take_if(|id| id.is_empty());
        message.context_id.take_if(|id| id.is_empty());
        check(&message)?;
        let wishes = send.configuration.as_ref();
        let length = count(
            "historyLength",
            wishes.and_then(|wishes| wishes.history_length),
        )?;
        let hook = wishes.and_then(|wishes| wishes.task_push_notification_config.as_ref());
        let mut take = |record: &mut Record| {
            if let Some(hook) = hook {
                self.add_hook(record, hook.clone(), request.may_approve)?;
            }
            take_message(record, message.clone(), SystemTime::now())
        };
        let watched = if let Some(id) = &message.task_id {
            let key = key(&request.caller, id);
            self.tasks.change(&key, &mut take).await?;
            self.tasks.watch(&key).await?
        } else {
            let agent = self
                .agent(agent, request.only_twin.as_deref())
                .await
                .map_err(unknown_twin)?;
            let context = message
                .context_id
                .clone()
                .unwrap_or_else(a2a::new_context_id);
            let mut record = Record::new(
                a2a::new_task_id(),
                context,
                request.caller.clone(),
                agent,
                SystemTime::now(),
            );
            record.is_admins = request.is_admin;
            take(&mut record)?;
            let key = record.key();
            self.tasks.add(record).await?;
            // Subscribe before the work begins, so that no event is missed.
            let watched = self.tasks.watch(&key).await;
            self.drive(key);
            watched?
        };
        if is_stream {
            // An approval comes from somebody else, so the stream stays open for it (section 7.6).
            return Ok(self.stream(watched, length, |state| {
                state.is_terminal() || *state == TaskState::InputRequired
            }));
        }
        let Watched {
            mut record,
            mut events,
            ..
        } = watched;
        let waits = wishes.is_none_or(|wishes| wishes.return_immediately != Some(true));
        while waits && !is_at_rest(&record.task.status.state) {
            match request.gone.run_until_cancelled(events.recv()).await {
                None => break,
                Some(Ok(StreamResponse::ArtifactUpdate(_))) => {}
                Some(_) => record = self.tasks.get(&record.key()).await?,
            }
        }
        Ok(Reply::One(
            json!({"task": with_history(record.task, length)}),
        ))
    }

    /// The task, then its events up to a state that `is_last`.
    fn stream(
        &self,
        watched: Watched,
        length: Option<usize>,
        is_last: fn(&TaskState) -> bool,
    ) -> Reply {
        let Watched { record, events, .. } = watched;
        let goes_on = (!is_last(&record.task.status.state)).then_some(events);
        let first = json!({"task": with_history(record.task, length)});
        let rest = stream::unfold(goes_on, move |events| async move {
            let mut events = events?;
            loop {
                match events.recv().await {
                    Ok(event) => {
                        let ends = matches!(&event, StreamResponse::StatusUpdate(news) if is_last(&news.status.state));
                        return Some((json!(event), (!ends).then_some(events)));
                    }
                    // Only text chunks come fast enough to lag, and the whole answer follows them.
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return None,
                }
            }
        });
        Reply::Stream(stream::iter([first]).chain(rest).boxed())
    }
}

fn unknown_twin(error: ApiError) -> A2AError {
    match error {
        ApiError::NotFound { .. } | ApiError::Conflict(_) => {
            A2AError::invalid_params(error.to_string())
        }
        other => internal(other),
    }
}

#[dyn_async]
impl A2aServer for Server {
    async fn public_card(&self, origin: &str) -> Result<Value, ApiError> {
        self.card_of(
            &self.agent(None, None).await?,
            &format!("{origin}/a2a"),
            None,
        )
        .await
    }

    async fn forget(&self, caller: &str) -> Result<(), ApiError> {
        let waiting = self
            .tasks
            .forget(caller)
            .await
            .map_err(ApiError::internal)?;
        self.host
            .withdraw(&self.tasks.unwanted(waiting).await)
            .await;
        Ok(())
    }

    async fn serve(&self, request: A2aRequest) -> Result<A2aResponse, ApiError> {
        if let Some(name) = binding::card_of(&request) {
            let body = self.named_card(&request, Some(name)).await?;
            return Ok(A2aResponse::Json { status: 200, body });
        }
        let (binding, operation) = binding::read(&request);
        let reply = match operation {
            Ok(operation) => self.operate(&request, operation).await,
            Err(error) => Err(error),
        };
        Ok(binding::write(binding, reply))
    }
}
