//! The operations of section 3.1, for one caller and one twin.

use std::{
    sync::{Arc, Weak},
    time::SystemTime,
};

use a2a::{
    A2AError, ListTasksRequest, Message, Role, SendMessageRequest, StreamResponse, TaskState,
    error_code, methods,
};
use async_trait::async_trait;
use futures::{StreamExt, stream};
use pagi_api::{
    ApiError, Thing,
    agents::{A2aRequest, A2aResponse, A2aServer},
};
use pagi_egress::Outbound;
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
    card, parts,
    record::{Record, Stage, is_at_rest, with_history},
    tasks::{Tasks, Watched, internal},
};

/// Goals of agents that run at once; others wait as `submitted`.
const MAX_RUNNING: usize = 4;
const MAX_MESSAGES: usize = 32;
const MAX_ID_BYTES: usize = 256;
/// Of a message without its parts, bytes.
const MAX_ENVELOPE_BYTES: usize = 16 * 1024;

/// The twins of a node and of its swarm, as agents.
pub struct Server {
    pub(crate) host: Box<dyn Host>,
    pub(crate) tasks: Tasks,
    pub(crate) web: Outbound,
    pub(crate) running: Semaphore,
    identity: SigningIdentity,
    stop: CancellationToken,
    this: Weak<Self>,
}

fn read<T: DeserializeOwned>(params: Value) -> Result<T, A2AError> {
    serde_json::from_value(params).map_err(|error| A2AError::invalid_params(error.to_string()))
}

fn count(name: &str, number: Option<i32>) -> Result<Option<usize>, A2AError> {
    let count = number.map(usize::try_from).transpose();
    count.map_err(|_| A2AError::invalid_params(format!("`{name}` is not negative")))
}

impl Server {
    /// Takes up the tasks that were open when the node stopped. Cards are signed with `identity`.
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
            web: Outbound::new(egress),
            running: Semaphore::new(MAX_RUNNING),
            identity,
            stop: CancellationToken::new(),
            this: this.clone(),
        });
        open.into_iter().for_each(|id| server.drive(id));
        Ok(server)
    }

    /// Stops all work where it stands, as the node stops.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    fn drive(&self, id: String) {
        let Some(server) = self.this.upgrade() else {
            return;
        };
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let (worked, pushed) = tokio::join!(server.work(&id), server.push(&id));
            if let Err(error) = worked.and(pushed) {
                tracing::warn!(task = id, %error, "a task of an agent waits for the next start");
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
        // Other nodes choose their twins' ids and names freely, so this node's go first, and a doubt is an error.
        agents.retain(|agent| match name {
            Some(name) => [Some(&agent.twin_id), Some(&agent.did), agent.name.as_ref()]
                .into_iter()
                .flatten()
                .any(|own| own == name),
            None => agent.place == Place::Here,
        });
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

    async fn card_of(&self, agent: &Agent, url: &str, is_public: bool) -> Result<Value, ApiError> {
        let mut skills = self.host.skills(agent).await?;
        skills.retain(|skill| skill.is_common || !is_public);
        Ok(card::signed(agent, &skills, url, &self.identity))
    }

    async fn named_card(
        &self,
        request: &A2aRequest,
        name: Option<&str>,
    ) -> Result<Value, ApiError> {
        let agent = self.agent(name, request.only_twin.as_deref()).await?;
        let url = format!("{}/a2a/{}", request.origin, agent.did);
        self.card_of(&agent, &url, false).await
    }

    /// A task of this caller. Those of others do not exist for it (section 3.3.2).
    async fn own(&self, request: &A2aRequest, id: &Value) -> Result<Watched, A2AError> {
        let id = id.as_str().filter(|id| !id.is_empty());
        let id = id.ok_or_else(|| A2AError::invalid_params("the id of the task is missing"))?;
        let watched = self.tasks.watch(id).await?;
        match is_visible(&watched.record, request) {
            true => Ok(watched),
            false => Err(A2AError::task_not_found(id)),
        }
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
            methods::LIST_TASKS => {
                let mut records = self.tasks.of(&request.caller).await?;
                records.retain(|record| is_visible(record, request));
                page(records, &read(params)?)?
            }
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
                self.hooks(&method, &record, params).await?
            }
            other => return Err(A2AError::method_not_found(&format!("{other:.64}"))),
        };
        Ok(Reply::One(one))
    }

    async fn cancel(&self, record: Record) -> Result<Value, A2AError> {
        let mut waiting = Vec::new();
        let mut cancel = |record: &mut Record| {
            match &record.stage {
                Stage::Ended => return Err(A2AError::task_not_cancelable(&record.task.id)),
                Stage::Approvals(ids) => waiting.clone_from(ids),
                _ => {}
            }
            Ok(record.set_status(TaskState::Canceled, None, SystemTime::now()))
        };
        let record = self.tasks.change(&record.task.id, &mut cancel).await?;
        self.host.withdraw(&waiting).await;
        Ok(json!(record.task))
    }

    async fn hooks(&self, method: &str, record: &Record, params: Value) -> Result<Value, A2AError> {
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
                        answer = json!(self.add_hook(record, read(params.clone())?)?);
                    } else {
                        record.hooks.retain(|hook| hook.config.id.as_deref() != id);
                    }
                    Ok(Vec::new())
                };
                self.tasks.change(&record.task.id, &mut change).await?;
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
                self.add_hook(record, hook.clone())?;
            }
            take_message(record, message.clone(), SystemTime::now())
        };
        let watched = if let Some(id) = &message.task_id {
            self.own(request, &json!(id)).await?;
            self.tasks.change(id, &mut take).await?;
            self.tasks.watch(id).await?
        } else {
            let agent = self
                .agent(agent, request.only_twin.as_deref())
                .await
                .map_err(unknown_twin)?;
            let context = message
                .context_id
                .clone()
                .unwrap_or_else(a2a::new_context_id);
            let id = a2a::new_task_id();
            let mut record = Record::new(
                id.clone(),
                context,
                request.caller.clone(),
                agent,
                SystemTime::now(),
            );
            take(&mut record)?;
            self.tasks.add(record).await?;
            // Before the work begins, so that no event is missed.
            let watched = self.tasks.watch(&id).await;
            self.drive(id);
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
                Some(_) => record = self.tasks.get(&record.task.id).await?,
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
                    // Only pieces of text come so fast, and the whole answer follows them.
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return None,
                }
            }
        });
        Reply::Stream(stream::iter([first]).chain(rest).boxed())
    }
}

/// A name may have gone to a new token with less in its reach.
fn is_visible(record: &Record, request: &A2aRequest) -> bool {
    let is_its_twin =
        |only: &String| record.agent.place == Place::Here && record.agent.twin_id == *only;
    record.owner == request.caller && request.only_twin.as_ref().is_none_or(is_its_twin)
}

fn unknown_twin(error: ApiError) -> A2AError {
    match error {
        ApiError::NotFound { .. } | ApiError::Conflict(_) => {
            A2AError::invalid_params(error.to_string())
        }
        other => internal(other),
    }
}

fn check(message: &Message) -> Result<(), A2AError> {
    let envelope = Message {
        parts: Vec::new(),
        ..message.clone()
    };
    let why = if message.role != Role::User {
        "the role of a client's message is ROLE_USER"
    } else if message.parts.is_empty() {
        "a message has at least one part"
    } else if message.message_id.is_empty() {
        "`messageId` is missing"
    } else if message
        .context_id
        .as_ref()
        .is_some_and(|id| id.len() > MAX_ID_BYTES)
    {
        "`contextId` is too long"
    } else if json!(envelope).to_string().len() > MAX_ENVELOPE_BYTES {
        "the metadata of the message is too long"
    } else {
        return Ok(());
    };
    Err(A2AError::invalid_params(why))
}

/// Adds a client's message to a task that is new or asked for one (section 3.4).
fn take_message(
    record: &mut Record,
    message: Message,
    now: SystemTime,
) -> Result<Vec<StreamResponse>, A2AError> {
    if message
        .context_id
        .as_ref()
        .is_some_and(|id| *id != record.task.context_id)
    {
        return Err(A2AError::invalid_params(
            "the task belongs to another context",
        ));
    }
    let is_asked_for =
        matches!(record.stage, Stage::NeedsGoal) && record.history().len() < MAX_MESSAGES;
    if !record.history().is_empty() && !is_asked_for {
        return Err(A2AError::unsupported_operation(
            "this task takes no more messages: send yours with its `contextId` and no `taskId`",
        ));
    }
    record.add_message(message);
    let asked = parts::asked(record.history())?;
    if record.agent.place == Place::Swarm && !asked.attachments.is_empty() {
        let why = "a twin on another node takes text only";
        return Err(A2AError::new(error_code::CONTENT_TYPE_NOT_SUPPORTED, why));
    }
    if asked.goal.is_empty() {
        record.stage = Stage::NeedsGoal;
        return Ok(record.set_status(
            TaskState::InputRequired,
            Some("What shall I do with this?"),
            now,
        ));
    }
    record.stage = Stage::Ready;
    Ok(record.set_status(TaskState::Submitted, None, now))
}

/// One page of tasks, the latest change first (section 3.1.4). Its token is the place of its last task.
fn page(records: Vec<Record>, wanted: &ListTasksRequest) -> Result<Value, A2AError> {
    let size = count("pageSize", wanted.page_size)?.unwrap_or(50);
    if !(1..=100).contains(&size) {
        return Err(A2AError::invalid_params("`pageSize` is 1 to 100"));
    }
    let length = count("historyLength", wanted.history_length)?;
    let place = |task: &a2a::Task| {
        (
            task.status
                .timestamp
                .map_or(0, |time| time.timestamp_micros()),
            task.id.clone(),
        )
    };
    let token = wanted
        .page_token
        .as_deref()
        .filter(|token| !token.is_empty());
    let after = token.map(|token| {
        let place = token
            .split_once('_')
            .and_then(|(time, id)| Some((time.parse::<i64>().ok()?, id.to_owned())));
        place.ok_or_else(|| A2AError::invalid_params("`pageToken` is not one of this agent's"))
    });
    let after = after.transpose()?;
    let mut tasks: Vec<_> = records.into_iter().map(|record| record.task).collect();
    tasks.retain(|task| {
        wanted
            .context_id
            .as_ref()
            .is_none_or(|id| id.is_empty() || *id == task.context_id)
            && wanted
                .status
                .as_ref()
                .is_none_or(|state| [&TaskState::Unspecified, &task.status.state].contains(&state))
            && task.status.timestamp >= wanted.status_timestamp_after
    });
    let total = tasks.len();
    tasks.retain(|task| after.as_ref().is_none_or(|after| place(task) < *after));
    tasks.sort_by_cached_key(|task| std::cmp::Reverse(place(task)));
    let last = tasks
        .get(size - 1)
        .filter(|_| tasks.len() > size)
        .map(place);
    let next = last
        .map(|(time, id)| format!("{time}_{id}"))
        .unwrap_or_default();
    let shown = tasks.into_iter().take(size).map(|mut task| {
        task.artifacts
            .take_if(|_| wanted.include_artifacts != Some(true));
        with_history(task, length)
    });
    Ok(
        json!({"tasks": shown.collect::<Vec<_>>(), "nextPageToken": next, "pageSize": size, "totalSize": total}),
    )
}

#[async_trait]
impl A2aServer for Server {
    async fn public_card(&self, origin: &str) -> Result<Value, ApiError> {
        self.card_of(
            &self.agent(None, None).await?,
            &format!("{origin}/a2a"),
            true,
        )
        .await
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
