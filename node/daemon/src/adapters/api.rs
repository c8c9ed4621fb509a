//! The node's implementation of the control API. Longer handlers are in submodules.

mod daily;
mod library;
mod presence;
mod removal;
pub(super) mod status;
mod tools;
mod trust;

use std::{sync::Arc, time::Instant};

use futures::StreamExt;
use pagi_api::{
    ApiError, EventFilter, EventStream, LoggedEvent, Node, PublishEvent, PublishedEvent, Thing,
    approvals::Origin,
    callers::{CallerId, Marks},
    goal::*,
    membership::*,
    messages::*,
    parse_cid,
    swarm::*,
    tools::*,
    twins::*,
    work::*,
};
use pagi_hive::{Hive, review};
use pagi_macros::dyn_async;
use pagi_mail::{Carrier, Mail, MailboxServer};
use pagi_membership::{Gate, targets};
use pagi_messages::{ArtifactStatus, Event, EventType, SigningIdentity, event::in_utc};
use pagi_playbook::Genesis;
use pagi_replication::Log;
use pagi_store::Store;
use pagi_swarm::Swarm;
use pagi_twin::{InferError, Mind, event_now};
use serde_json::{Value, json};

use super::{
    announcements::Board,
    gateway::Gateway,
    last_seen::Heard,
    reach,
    views::{filter, logged, shared_task},
    work::{Market, keeps_secrets},
};

/// The node behind the control API.
pub struct PagiNode {
    pub(super) identity: SigningIdentity,
    pub(super) swarm_name: String,
    pub(super) document: Value,
    pub(super) bootstrap: Vec<String>,
    pub(super) genesis: Genesis,
    pub(super) store: Store,
    pub(super) swarm: Swarm,
    pub(super) log: Log,
    pub(super) hive: Hive,
    pub(super) mind: Mind,
    pub(super) mail: Mail,
    pub(super) models: super::models::ModelRoom,
    pub(super) copies: Arc<pagi_membership::Copies>,
    pub(super) git: Option<pagi_hive::git::Bridge>,
    pub(super) gateway: Arc<Gateway>,
    pub(super) mcp_servers: Arc<pagi_gateway::McpServers>,
    pub(super) agents: pagi_gateway::Agents,
    /// Set during startup, because the server needs the finished node.
    pub(super) a2a: std::sync::OnceLock<Arc<pagi_a2a::Server>>,
    pub(super) scheduler: Arc<pagi_schedule::Scheduler>,
    pub(super) pinning: Arc<pagi_pinning::Pinning>,
    pub(super) activity: Arc<super::activity::Activity>,
    pub(super) snapshotter: super::snapshots::Snapshotter,
    pub(super) config_file: std::path::PathBuf,
    pub(super) market: Market,
    pub(super) gate: Gate,
    pub(super) relays: bool,
    pub(super) board: Arc<Board>,
    pub(super) keeper: Arc<MailboxServer>,
    pub(super) heard: Arc<Heard>,
    pub(super) started: Instant,
    /// Held while the user's bans are changed, because each change rewrites the whole list.
    pub(super) banning: tokio::sync::Mutex<()>,
}

#[dyn_async]
impl Node for PagiNode {
    async fn info(&self) -> Result<NodeInfo, ApiError> {
        self.glance().await
    }

    fn a2a(&self) -> Option<&dyn pagi_api::agents::A2aServer> {
        Some(&**self.a2a.get()?)
    }

    fn budgets(&self) -> Option<&pagi_api::budget::Budgets> {
        Some(self.store.budgets())
    }

    fn other_agents(&self) -> Option<&dyn pagi_api::agents::OtherAgents> {
        Some(self)
    }

    async fn did_document(&self) -> Result<Value, ApiError> {
        Ok(self.document.clone())
    }

    async fn metrics(&self) -> Result<String, ApiError> {
        self.counters().await
    }

    async fn create_twin(&self, request: CreateTwin) -> Result<Twin, ApiError> {
        let twin = self.mind.create_twin(request).await?;
        self.announce_twin(&twin).await?;
        Ok(twin)
    }

    async fn twins(&self) -> Result<Vec<Twin>, ApiError> {
        self.mind.twins().map_err(ApiError::from)
    }

    async fn twin(&self, twin_id: &str) -> Result<Twin, ApiError> {
        self.mind.twin(twin_id).map_err(ApiError::from)
    }

    async fn twin_did(&self, twin_id: &str) -> Result<TwinDid, ApiError> {
        self.mind.twin_did(twin_id).map_err(ApiError::from)
    }

    async fn patch_state(&self, twin_id: &str, patch: Value) -> Result<Twin, ApiError> {
        let twin = self.mind.patch_state(twin_id, patch).await?;
        self.announce_twin(&twin).await?;
        Ok(twin)
    }

    async fn append_memory(
        &self,
        twin_id: &str,
        entry: AppendMemory,
        caller: Option<CallerId>,
    ) -> Result<Memory, ApiError> {
        let access = self.mind.permissions().access(Origin::User, caller)?;
        self.mind
            .memory()
            .within(access.memories(), Marks::new())
            .append(twin_id, entry)
            .await
            .map_err(ApiError::from)
    }

    async fn memories(&self, twin_id: &str, limit: Option<usize>) -> Result<Vec<Memory>, ApiError> {
        self.mind
            .memory()
            .list(twin_id, limit)
            .map_err(ApiError::from)
    }

    async fn search_memory(
        &self,
        twin_id: &str,
        query: &str,
        limit: usize,
    ) -> Result<Vec<Memory>, ApiError> {
        self.mind
            .memory()
            .search(twin_id, query, limit)
            .await
            .map_err(ApiError::from)
    }

    async fn emotion(&self, twin_id: &str) -> Result<Emotion, ApiError> {
        self.mind.emotion(twin_id).map_err(ApiError::from)
    }

    async fn set_emotion(&self, twin_id: &str, emotion: SetEmotion) -> Result<Emotion, ApiError> {
        self.mind
            .set_emotion(twin_id, emotion)
            .await
            .map_err(ApiError::from)
    }

    async fn act(&self, request: ActRequest) -> Result<ActOutcome, ApiError> {
        self.mind.act(request).await.map_err(ApiError::from)
    }

    async fn build_context(
        &self,
        request: BuildContext,
        emotional: bool,
    ) -> Result<BuiltContext, ApiError> {
        self.mind
            .build_context(request, emotional)
            .await
            .map_err(ApiError::from)
    }

    async fn infer(&self, request: InferRequest) -> Result<InferResponse, ApiError> {
        self.mind.infer(request).await.map_err(|error| match error {
            InferError::Twin(error) => ApiError::from(error),
            InferError::Model(error) => ApiError::Upstream(error.to_string()),
        })
    }

    async fn interact(
        &self,
        twin_id: &str,
        request: GoalRequest,
        progress: Option<ProgressSink>,
    ) -> Result<Interaction, ApiError> {
        let done = self.mind.interact(twin_id, request, progress).await?;
        self.activity.goal_ended(done.status);
        Ok(done)
    }

    async fn plan(&self, request: PlanRequest) -> Result<Plan, ApiError> {
        self.mind.plan(request).await.map_err(ApiError::from)
    }

    async fn register_tool(&self, request: RegisterTool) -> Result<Tool, ApiError> {
        let tool = self.gateway.register(request).await?;
        self.announce_twins().await?;
        Ok(tool)
    }

    async fn remove_tool(&self, name: &str) -> Result<Tool, ApiError> {
        self.remove_tools(self.gateway.unregister(name)).await
    }

    async fn tools(&self, twin_id: Option<&str>) -> Result<Vec<Tool>, ApiError> {
        self.gateway.list(twin_id)
    }

    async fn allow_tool(&self, twin_id: &str, request: AllowTool) -> Result<Tool, ApiError> {
        let tool = self.gateway.allow(twin_id, request).await?;
        self.announce_twins().await?;
        Ok(tool)
    }

    async fn execute_tool(&self, name: &str, request: ExecuteTool) -> Result<ToolResult, ApiError> {
        self.call(name, request, Marks::new()).await
    }

    async fn plugins(&self) -> Result<Vec<Plugin>, ApiError> {
        Ok(self.gateway.plugins().await)
    }

    async fn install_plugin(&self, request: InstallPlugin) -> Result<Plugin, ApiError> {
        let plugin = self.gateway.install(request).await?;
        self.announce_twins().await?;
        Ok(plugin)
    }

    async fn remove_plugin(&self, name: &str) -> Result<Plugin, ApiError> {
        self.remove_tools(self.gateway.remove(name)).await
    }

    async fn send_message(
        &self,
        twin_id: &str,
        request: SendMessage,
    ) -> Result<SentMessage, ApiError> {
        self.mail
            .send_message(twin_id, request)
            .await
            .map_err(ApiError::from)
    }

    async fn receive_message(&self, packed: &str) -> Result<MessageReceipt, ApiError> {
        let taken = self.mail.take_message(packed, &Carrier::Http).await;
        taken.outcome.map_err(ApiError::from)
    }

    async fn messages(
        &self,
        twin_id: &str,
        unread: bool,
        limit: usize,
    ) -> Result<Vec<ReceivedMessage>, ApiError> {
        self.mail
            .inbox(twin_id, unread, limit)
            .map_err(ApiError::from)
    }

    async fn sent_messages(&self, twin_id: &str, limit: usize) -> Result<Vec<SentState>, ApiError> {
        self.mail.sent(twin_id, limit).map_err(ApiError::from)
    }

    async fn mark_read(&self, twin_id: &str, request: MarkRead) -> Result<MarkedRead, ApiError> {
        let read = self.mail.mark_read(twin_id, request.seqs).await?;
        Ok(MarkedRead { read })
    }

    async fn publish(&self, request: PublishEvent) -> Result<PublishedEvent, ApiError> {
        let kind: EventType = request
            .event_type
            .parse()
            .map_err(|error| ApiError::invalid(format!("{error}")))?;
        let source = request.source.as_deref().unwrap_or("api");
        if source.is_empty() || source.len() > 64 {
            return Err(ApiError::invalid("source is a name of 1 to 64 characters"));
        }
        let task = shared_task(kind, &request.payload)?;
        if let Some(task) = &task {
            keeps_secrets(&self.mind, &task.to_string())?;
        }
        let mut event: Event = event_now(kind, source, request.payload);
        event.id = request.id.filter(|id| !id.is_empty()).unwrap_or(event.id);
        if event.id.len() > 128 {
            return Err(ApiError::invalid("id has at most 128 bytes"));
        }
        let shares_event = request.shared && task.is_none();
        if shares_event {
            super::views::check_shareable(&event)?;
            keeps_secrets(&self.mind, &event.payload.to_string())?;
        }
        if let Some(ts) = request.ts {
            event.ts = in_utc(&ts).ok_or_else(|| {
                ApiError::invalid("ts is a time such as 2026-01-31T12:00:00Z (RFC 3339)")
            })?;
        }
        event.twin_id = request.twin_id;
        event.subject = request.subject;
        let shared = shares_event || task.is_some();
        let share = async {
            match task {
                Some(task) => self.hive.share_task(task).await,
                None if shares_event => self.hive.share_event(event.clone()).await,
                None => Ok(()),
            }
        };
        // Run concurrently, so that both writes share one commit.
        let (seq, sent) = tokio::join!(self.store.append_event(event.clone()), share);
        let seq = seq?;
        sent?;
        let logged = LoggedEvent { seq, event };
        Ok(PublishedEvent { logged, shared })
    }

    async fn events(
        &self,
        after: u64,
        limit: usize,
        wanted: EventFilter,
    ) -> Result<Vec<LoggedEvent>, ApiError> {
        self.store.flush().await;
        let events = self.store.events_after(after, limit, &filter(wanted))?;
        Ok(events.into_iter().map(logged).collect())
    }

    async fn follow_events(
        &self,
        after: Option<u64>,
        wanted: EventFilter,
    ) -> Result<EventStream, ApiError> {
        self.store.flush().await;
        let after = match after {
            Some(after) => after,
            None => self.store.last_event_seq()?,
        };
        let tail = self.store.follow(after, filter(wanted));
        Ok(futures::stream::unfold(tail, |mut tail| async move {
            match tail.next().await {
                Ok(Some(event)) => Some((Ok(logged(event)), tail)),
                Ok(None) => None,
                Err(error) => Some((Err(ApiError::from(error)), tail)),
            }
        })
        .boxed())
    }

    async fn audit(&self, after: u64, limit: usize) -> Result<Vec<AuditEntry>, ApiError> {
        self.store.flush().await;
        let records = self.store.audit_after(after, limit)?;
        Ok(records
            .into_iter()
            .map(|record| AuditEntry {
                seq: record.seq,
                ts: record.ts,
                actor: record.actor,
                action: record.action,
                subject: record.subject,
                verdict: record.verdict,
                detail: record.detail,
            })
            .collect())
    }

    async fn swarm(&self) -> Result<SwarmView, ApiError> {
        self.surroundings().await
    }

    async fn swarm_twins(&self) -> Result<Vec<KnownTwin>, ApiError> {
        self.everybody().await
    }

    async fn ask_swarm(&self, request: AskSwarm) -> Result<SwarmTask, ApiError> {
        self.market.ask(request).await
    }

    async fn swarm_tasks(&self) -> Result<SwarmTasks, ApiError> {
        self.market.tasks().await
    }

    async fn swarm_task(&self, id: &str) -> Result<SwarmTask, ApiError> {
        self.market.task(id).await
    }

    async fn watch_swarm_task(&self, id: &str) -> Result<TaskStream, ApiError> {
        self.market.watch(id).await
    }

    async fn cancel_swarm_task(&self, id: &str) -> Result<SwarmTask, ApiError> {
        self.market.cancel(id).await
    }

    async fn peers(&self) -> Result<Vec<Peer>, ApiError> {
        self.connected().await
    }

    async fn membership(&self) -> Result<Membership, ApiError> {
        self.gate.membership().await
    }

    async fn invite(&self, request: NewInvitation) -> Result<InvitationView, ApiError> {
        let invitation = self.gate.invite(request, &self.swarm).await?;
        let detail = json!({"invitation": invitation.id, "invitee": invitation.invitee,
                            "uses": invitation.uses, "expires_at": invitation.expires_at});
        self.log_audit("user", "invited", "done", detail).await;
        Ok(invitation)
    }

    async fn admit(&self, request: NewAdmission) -> Result<Admitted, ApiError> {
        let did = self.gate.admit(request.node).await?.to_string();
        Ok(Admitted { did })
    }

    async fn revoke(&self, request: NewRevocation) -> Result<Membership, ApiError> {
        let named = targets(&request.targets)?;
        let detail = json!({"targets": format!("{named:?}")});
        let membership = self.gate.revoke(named).await?;
        self.log_audit("user", "revoked", "done", detail).await;
        Ok(membership)
    }

    async fn network(&self) -> Result<NetworkView, ApiError> {
        reach::view(&self.store, &self.swarm, self.relays).await
    }

    async fn ban(&self, request: NewBan) -> Result<NetworkView, ApiError> {
        let seconds = request.seconds;
        let banning = self.banning.lock().await;
        let peer = reach::ban(&self.store, &self.swarm, request).await?;
        drop(banning);
        let detail = json!({"peer": peer, "seconds": seconds});
        self.log_audit("user", "peer_banned", "done", detail).await;
        self.network().await
    }

    async fn unban(&self, peer: &str) -> Result<NetworkView, ApiError> {
        let banning = self.banning.lock().await;
        let peer = reach::unban(&self.store, &self.swarm, peer).await?;
        drop(banning);
        self.log_audit("user", "peer_unbanned", "done", json!({"peer": peer}))
            .await;
        self.network().await
    }

    async fn playbook(&self) -> Result<PlaybookView, ApiError> {
        let snapshot = self.hive.playbook();
        Ok(PlaybookView {
            head: snapshot.head.to_string(),
            heads: if snapshot.heads.is_empty() {
                vec![snapshot.head.to_string()]
            } else {
                snapshot.heads.iter().map(ToString::to_string).collect()
            },
            genesis: snapshot.genesis.to_string(),
            revisions: snapshot.revisions,
            document: snapshot.state.document(),
            toml: snapshot.state.to_toml(),
        })
    }

    async fn playbook_log(&self, limit: usize) -> Result<Vec<RevisionView>, ApiError> {
        self.revisions(limit).await
    }

    async fn verify_playbook(&self) -> Result<PlaybookCheck, ApiError> {
        self.replayed().await
    }

    async fn playbook_diff(
        &self,
        from: Option<&str>,
        to: Option<&str>,
    ) -> Result<PlaybookDiff, ApiError> {
        self.compared(from, to).await
    }

    async fn artifacts(&self, limit: usize) -> Result<Vec<ArtifactView>, ApiError> {
        let records = self.store.newest_artifacts(limit)?;
        let placed = |view| review::placed(&self.hive, &self.store, view);
        let views = records.into_iter().map(review::artifact_view);
        views.map(|view| view.map(placed)).collect()
    }

    async fn artifact(&self, cid: &str) -> Result<ArtifactView, ApiError> {
        let cid = parse_cid(cid)?.to_string();
        let record = self.store.get_artifact(&cid)?;
        let record = record.ok_or(ApiError::NotFound {
            what: Thing::Artifact,
            id: cid,
        })?;
        let view = review::with_changes(&self.hive.playbook().state, record)?;
        Ok(review::placed(&self.hive, &self.store, view))
    }

    async fn approve_artifact(&self, cid: &str) -> Result<ArtifactView, ApiError> {
        review::review(&self.hive, cid, Ok(())).await?;
        self.artifact(cid).await
    }

    async fn reject_artifact(
        &self,
        cid: &str,
        request: RejectArtifact,
    ) -> Result<ArtifactView, ApiError> {
        let before = self.artifact(cid).await;
        review::review(&self.hive, cid, Err(request.reason)).await?;
        let mut view = self.artifact(cid).await?;
        // An artifact that awaited review on this node was never offered to other nodes.
        if before.is_ok_and(|before| before.status != ArtifactStatus::Review) {
            view.elsewhere = review::left_to_others(&self.hive);
        }
        Ok(view)
    }

    async fn revert_playbook(&self, request: RevertPlaybook) -> Result<ArtifactView, ApiError> {
        let cid = review::revert(&self.hive, request).await?;
        self.artifact(&cid.to_string()).await
    }

    async fn mo(&self) -> Result<MoView, ApiError> {
        let (status, _) = self.hive.election().await?;
        let office = self.hive.office();
        Ok(MoView {
            is_me: status.mo.as_ref() == Some(self.identity.did()),
            mo: status.mo.as_ref().map(ToString::to_string),
            term: status.term,
            certificate: office
                .map(|office| office.certificate.to_string())
                .or_else(|| status.certificate.clone()),
            election: serde_json::to_value(&status).map_err(ApiError::internal)?,
        })
    }

    async fn step_down(&self) -> Result<MoView, ApiError> {
        self.give_up_office().await
    }

    async fn put_document(&self, document: Value) -> Result<String, ApiError> {
        self.keep_document(document).await
    }

    async fn get_document(&self, cid: &str) -> Result<Value, ApiError> {
        self.fetch_document(cid).await
    }

    fn storage(&self) -> Option<Arc<dyn pagi_api::storage::Storage>> {
        Some(self.pinning.clone())
    }

    fn content(&self) -> Option<Arc<dyn pagi_api::content::Content>> {
        let (swarm, hive) = (self.swarm.clone(), self.hive.clone());
        Some(Arc::new(super::content::ContentNode::new(
            swarm,
            hive,
            self.store.clone(),
        )))
    }
}
