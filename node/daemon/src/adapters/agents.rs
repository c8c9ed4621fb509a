//! The twins of this node and of the swarm, as the A2A server needs them.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use pagi_a2a::{Agent, Host, Place, Server, Skill};
use pagi_api::{
    ApiError,
    approvals::{Answer, AnswerApproval, Origin},
    callers::CallerId,
    goal::{GoalRequest, GoalStatus, Interaction, ProgressSink},
    messages::SentMessage,
    names::NameLookup,
    schedules::RunStatus,
    twins::Twin,
};
use pagi_macros::dyn_async;
use pagi_mail::Mail;
use pagi_plugin_host::ToolSource;
use pagi_twin::{Engine, Mind, NameError, TwinError};
use serde_json::json;

use super::{PagiNode, api::status::said, gateway::only_reads};

struct Twins {
    mind: Mind,
    mail: Mail,
    node: Weak<PagiNode>,
}

pub(super) fn open(node: &Arc<PagiNode>) -> Result<Arc<Server>, ApiError> {
    let twins = Twins {
        mind: node.mind.clone(),
        mail: node.mail.clone(),
        node: Arc::downgrade(node),
    };
    let egress = node.gateway.host().config().egress.clone();
    Server::open(
        node.store.clone(),
        node.identity.clone(),
        egress,
        Box::new(twins),
    )
}

impl Twins {
    fn node(&self) -> Result<Arc<PagiNode>, ApiError> {
        let node = self.node.upgrade();
        node.ok_or_else(|| ApiError::Unavailable("the node is stopping".into()))
    }
}

#[dyn_async]
impl Host for Twins {
    async fn agents(&self) -> Result<Vec<Agent>, ApiError> {
        let own = self.mind.twins()?.into_iter();
        let own = own.filter(Twin::is_active).map(|twin| Agent {
            place: Place::Here,
            name: said(&twin, "name"),
            role: said(&twin, "role"),
            twin_id: twin.twin_id,
            did: twin.did,
        });
        let others = self.node()?.twins_elsewhere().await?.into_iter();
        let others = others.map(|twin| Agent {
            place: Place::Swarm,
            twin_id: twin.twin_id,
            did: twin.did,
            name: twin.name,
            role: twin.role,
        });
        Ok(own.chain(others).collect())
    }

    async fn bound_did(&self, twin_id: &str, name: &str) -> Result<Option<String>, ApiError> {
        match self.mind.look_up_name(twin_id, name) {
            Ok(NameLookup::Known { did, .. }) => Ok(Some(did)),
            Ok(NameLookup::Unconfirmed { question }) => Err(ApiError::Conflict(format!(
                "{} The node's user says yes with `pagi msg names bind NAME DID`; the DID works without that.",
                question.text
            ))),
            Err(TwinError::Name(NameError::Unknown(_))) => Ok(None),
            Err(TwinError::Name(error)) => Err(ApiError::Conflict(error.to_string())),
            Err(error) => Err(error.into()),
        }
    }

    async fn skills(&self, agent: &Agent, caller: Option<&str>) -> Result<Vec<Skill>, ApiError> {
        let node = self.node()?;
        let mut tools = node.gateway.allowed(if agent.place == Place::Here {
            &agent.twin_id
        } else {
            ""
        });
        // An empty name stands for any token or contact, to which nothing was opened.
        let (origin, caller) = match agent.place {
            Place::Here => (
                Origin::Visitor,
                CallerId::Token(caller.unwrap_or_default().into()),
            ),
            Place::Swarm => (Origin::Peer, CallerId::Contact(String::new())),
        };
        let access = self.mind.permissions().access(origin, Some(caller))?;
        tools.retain(|tool| access.may_call(&tool.name, !only_reads(tool)));
        let tools = tools.into_iter().map(|tool| Skill {
            is_common: tool.source == ToolSource::Native,
            examples: tool
                .examples
                .iter()
                .map(|example| example.request.clone())
                .collect(),
            id: tool.name,
            description: tool.description,
            tag: "tool",
        });
        let playbook = node.hive.playbook();
        let lessons = playbook.state.cases().map(|(case, _)| {
            Skill::lesson(
                &case.id,
                &case.terms,
                case.steps.iter().map(|step| step.tool.as_str()).collect(),
            )
        });
        Ok(tools.chain(lessons).collect())
    }

    fn has_model(&self) -> bool {
        matches!(self.mind.engine(), Engine::Model(_))
    }

    async fn run(
        &self,
        twin_id: &str,
        goal: GoalRequest,
        progress: ProgressSink,
    ) -> Result<Interaction, ApiError> {
        let done = self.mind.interact(twin_id, goal, Some(progress)).await?;
        // A task that resumes while the node starts must not fail for want of a counter.
        if let Ok(node) = self.node() {
            node.activity.goal_ended(done.status);
        }
        Ok(done)
    }

    async fn await_approvals(&self, ids: &[u64]) -> Result<(GoalStatus, String), ApiError> {
        for id in ids {
            self.mind.permissions().await_approval(*id).await?;
        }
        Ok(
            match self.mind.answered(ids, 64 * 1024).unwrap_or_default() {
                (RunStatus::Completed, text) => (GoalStatus::Completed, text),
                (_, text) => (GoalStatus::Failed, text),
            },
        )
    }

    async fn withdraw(&self, ids: &[u64]) {
        for id in ids {
            let no = AnswerApproval {
                decision: Answer::No,
                values: Default::default(),
            };
            // This fails if the user has just answered.
            let _ = self.mind.decide(*id, no).await;
        }
    }

    async fn request_forwarding(
        &self,
        from_twin: &str,
        to: &Agent,
        caller: &str,
        task_id: &str,
        question: &str,
    ) -> Result<Option<u64>, ApiError> {
        let shown = json!({"to": to.name, "to_did": to.did, "question": question, "task": task_id});
        let caller = CallerId::Token(caller.into());
        match self
            .mind
            .request_forwarding(from_twin, caller, &shown)
            .await?
        {
            Ok(approval) => Ok(approval.map(|approval| approval.id)),
            Err(denied) => Err(ApiError::Forbidden(denied.message)),
        }
    }

    async fn send(
        &self,
        from_twin: &str,
        to_did: &str,
        question: &str,
        life: Duration,
    ) -> Result<SentMessage, ApiError> {
        Ok(self
            .mail
            .ask_research(from_twin, to_did, question, life)
            .await?)
    }

    async fn await_answer(
        &self,
        from_twin: &str,
        sent: &SentMessage,
        wait: Duration,
    ) -> Result<Option<(GoalStatus, String)>, ApiError> {
        Ok(self.mail.await_research(from_twin, sent, wait).await?)
    }
}
