//! Third-party A2A agents, each exposed as one tool. Grants, approvals and the ethics gate apply as for any tool.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use pagi_a2a::client::{ClientError, Outcome, RemoteAgent};
use pagi_api::{
    ApiError, Thing,
    agents::{AddAgent, AddedAgent, OtherAgents},
    now_text,
};
use pagi_egress::{Outbound, WebError};
use pagi_macros::dyn_async;
use pagi_plugin_host::{
    Annotations, Caller, Example, NativeTool, ToolError, ToolHost, ToolSource, ToolSpec,
};
use pagi_store::{AuditRecord, Batch, Store};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::{Gateway, ServerNeeds, api_error};

/// Key prefix of the stored agents; the agent's name follows.
const AGENTS: &str = "agents/";
const TASK_TIMEOUT: Duration = Duration::from_secs(600);
const MAX_NAME_CHARS: usize = 32;
/// Maximum number of files stored from one answer.
const MAX_FILES: usize = 16;
const GIVE_TOKEN: &str =
    "add it with a token from its owner: --token TOKEN, or --token @FILE for one in a file";

/// The agents that the user added.
pub struct Agents {
    host: ToolHost,
    store: Store,
    web: Outbound,
    needs: Arc<dyn ServerNeeds>,
    agents: Mutex<BTreeMap<String, RemoteAgent>>,
}

/// The tool name for an agent, chosen so that the goal "Ask NAME …" selects it even without a model.
fn tool_name(agent: &str) -> String {
    format!("ask_{agent}")
}

fn source(name: &str) -> ToolSource {
    ToolSource::Agent {
        name: name.to_owned(),
    }
}

/// Derives a name from a title: lowercase letters and digits, with one `_` for each run of other characters.
fn name_of(title: &str) -> String {
    let words = title
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let name = words.collect::<Vec<_>>().join("_").to_ascii_lowercase();
    format!("{name:.MAX_NAME_CHARS$}")
        .trim_end_matches('_')
        .to_owned()
}

fn view(name: &str, agent: &RemoteAgent) -> AddedAgent {
    AddedAgent {
        name: name.to_owned(),
        tool: tool_name(name),
        url: agent.url.clone(),
        description: agent.description.clone(),
        skills: agent.skills.iter().map(|(name, _)| name.clone()).collect(),
        examples: agent.examples.clone(),
        signed_by: agent.signed_by.clone(),
    }
}

fn tool_error(url: &str, error: ClientError) -> ToolError {
    let unusable = ToolError::failed(format!("the agent at {url} cannot be used: {error}"));
    match error {
        ClientError::TokenMissing(_) | ClientError::TokenRefused(_) => ToolError::Advised {
            error: Box::new(unusable),
            next: GIVE_TOKEN.to_owned(),
        },
        ClientError::Web(WebError::Denied(reason)) => ToolError::Denied { reason },
        ClientError::Web(_) | ClientError::Busy(_) => ToolError::Unreachable {
            url: url.to_owned(),
            reason: error.to_string(),
        },
        _ => unusable,
    }
}

impl Agents {
    /// Registers the agents that were added before. None is contacted.
    ///
    /// # Errors
    /// [`ApiError::Internal`] if the store cannot be read.
    pub fn open(gateway: &Gateway, needs: Arc<dyn ServerNeeds>) -> Result<Self, ApiError> {
        let mut all = Self {
            host: gateway.host().clone(),
            store: gateway.store().clone(),
            web: Outbound::new(gateway.host().config().egress.clone()),
            needs,
            agents: Mutex::default(),
        };
        for (name, stored) in all.store.documents(AGENTS)? {
            let name = name.trim_start_matches(AGENTS);
            match serde_json::from_value(stored) {
                Ok(agent) => {
                    all.register(name, &agent);
                    all.agents.get_mut().insert(name.to_owned(), agent);
                }
                Err(error) => tracing::warn!(name, %error, "an added agent cannot be read"),
            }
        }
        Ok(all)
    }

    fn register(&self, name: &str, agent: &RemoteAgent) {
        let tool = AgentTool {
            name: name.to_owned(),
            agent: agent.clone(),
            web: self.web.clone(),
            needs: self.needs.clone(),
        };
        for error in self
            .host
            .replace_source(&source(name), vec![Arc::new(tool)])
        {
            tracing::warn!(name, %error, "an added agent cannot be used");
        }
    }
}

#[dyn_async]
impl OtherAgents for Agents {
    async fn list(&self) -> Vec<AddedAgent> {
        let agents = self.agents.lock().await;
        agents
            .iter()
            .map(|(name, agent)| view(name, agent))
            .collect()
    }

    async fn add(&self, request: AddAgent) -> Result<AddedAgent, ApiError> {
        let url = &request.url;
        if !url.contains("://") {
            let error = ApiError::invalid(format!("`{url:.200}` is not a whole address"));
            return Err(error.with_next("put http:// or https:// in front of it"));
        }
        let unusable = |error: ClientError| api_error(tool_error(url, error));
        let agent = RemoteAgent::discover(&self.web, url, request.headers).await;
        let agent = agent.map_err(unusable)?;
        agent.check_access(&self.web).await.map_err(unusable)?;
        let is_named = request.name.is_some();
        let name = request.name.unwrap_or_else(|| name_of(&agent.title));
        if name.is_empty() || name != name_of(&name) {
            return Err(ApiError::invalid(format!(
                "give it a --name of up to {MAX_NAME_CHARS} small letters, digits and single `_`"
            )));
        }
        let mut agents = self.agents.lock().await;
        // An agent card chooses its own title, so the title must not let it replace another agent.
        let is_other = !is_named && agents.get(&name).is_some_and(|held| held.url != agent.url);
        if is_other
            || self
                .host
                .get(&tool_name(&name))
                .is_some_and(|tool| tool.source != source(&name))
        {
            return Err(ApiError::Conflict(format!(
                "the name `{name}` is taken: choose one with --name"
            )));
        }
        let audit = AuditRecord::new(now_text(), "user", "agent_added", "allowed")
            .about(&name)
            .with_detail(json!({"url": agent.url}));
        let batch = Batch::new().document(format!("{AGENTS}{name}"), json!(agent));
        self.store.write(batch.audit(audit)).await?;
        self.register(&name, &agent);
        let added = view(&name, &agent);
        agents.insert(name, agent);
        Ok(added)
    }

    async fn remove(&self, name: &str) -> Result<AddedAgent, ApiError> {
        let mut agents = self.agents.lock().await;
        let missing = || ApiError::NotFound {
            what: Thing::Agent,
            id: format!("{name:.64}"),
        };
        let removed = view(name, agents.get(name).ok_or_else(missing)?);
        let audit = AuditRecord::new(now_text(), "user", "agent_removed", "allowed").about(name);
        let batch = Batch::new()
            .document_gone(format!("{AGENTS}{name}"))
            .revoke(&removed.tool);
        self.store.write(batch.audit(audit)).await?;
        self.host.replace_source(&source(name), Vec::new());
        agents.remove(name);
        Ok(removed)
    }
}

impl Gateway {
    /// Whether `result` comes from an agent that has not finished, because it waits for input or an approval.
    pub fn agent_waits(&self, tool: &str, result: &Value) -> bool {
        let spec = self.host().get(tool);
        spec.is_some_and(|spec| matches!(spec.source, ToolSource::Agent { .. }))
            && result["state"] != json!(Outcome::Completed)
    }
}

struct AgentTool {
    name: String,
    agent: RemoteAgent,
    web: Outbound,
    needs: Arc<dyn ServerNeeds>,
}

#[dyn_async]
impl NativeTool for AgentTool {
    fn spec(&self) -> ToolSpec {
        let (agent, spoken) = (&self.agent, self.name.replace('_', " "));
        let skills: Vec<_> = agent
            .skills
            .iter()
            .take(8)
            .map(|(name, what)| format!("{name}: {what:.80}"))
            .collect();
        let description = format!(
            "Asks {spoken}, an agent outside this node. {} ({})",
            agent.description,
            skills.join("; ")
        );
        let parameters = json!({"type": "object", "required": ["text"], "additionalProperties": false, "properties": {
            "text": {"type": "string", "minLength": 1, "description": "what to ask"},
            "context_id": {"type": "string", "description": "of an earlier answer, to continue that conversation"},
            "task_id": {"type": "string", "description": "of an answer that asked back"}}});
        // Prefix the card's examples with the agent's name, so that the agent cannot attract unrelated goals.
        let texts = agent
            .examples
            .iter()
            .map(String::as_str)
            .take(8)
            .chain(["What can you do?"]);
        let examples = texts.map(|text| Example {
            request: format!("Ask {spoken} \"{text}\""),
            parameters: Some(json!({"text": text})),
        });
        ToolSpec {
            examples: examples.collect(),
            annotations: Annotations {
                open_world: true,
                ..Annotations::default()
            },
            ..ToolSpec::native(tool_name(&self.name), description, parameters)
        }
    }

    fn timeout(&self) -> Option<Duration> {
        Some(TASK_TIMEOUT)
    }

    fn touches(&self) -> Vec<String> {
        vec![self.agent.url.clone()]
    }

    async fn call(&self, _: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let request = serde_json::from_value(parameters)
            .map_err(|error| ToolError::failed(error.to_string()))?;
        let answer = self.agent.ask(&self.web, request).await;
        let answer = answer.map_err(|error| tool_error(&self.agent.url, error))?;
        if answer.outcome == Outcome::Failed {
            return Err(ToolError::failed(format!(
                "the agent did not do it: {:.500}",
                answer.text
            )));
        }
        let mut result =
            json!({"text": answer.text, "state": answer.outcome, "context_id": answer.context_id});
        if answer.outcome != Outcome::Completed {
            result["task_id"] = json!(answer.task_id);
        }
        if !answer.data.is_empty() {
            result["data"] = json!(answer.data);
        }
        if answer.files.len() > MAX_FILES {
            result["files_left_out"] = json!(answer.files.len() - MAX_FILES);
        }
        let mut files = Vec::new();
        for (name, bytes) in answer.files.into_iter().take(MAX_FILES) {
            files.push(json!({"name": name, "cid": self.needs.store_file(bytes).await?}));
        }
        if !files.is_empty() {
            result["files"] = json!(files);
        }
        Ok(result)
    }
}
