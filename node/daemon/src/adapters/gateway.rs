//! The tool gateway as the mind sees it.

use std::ops::Deref;

use pagi_api::{
    approvals::Question,
    callers::Provenance,
    content::{Content, Keep},
    tools::ToolInfo,
};
use pagi_builtin_tools::FILE_TOOLS;
use pagi_gateway::{RUN_SCRIPT, real_name};
use pagi_macros::dyn_async;
use pagi_plugin_host::{Caller, ToolSource, ToolSpec};
use pagi_twin::ports::{CallFacts, CallFailure, Risk, Tools};
use serde_json::Value;

use super::{content::ContentNode, node_tools::failed};

/// The node's tools whose results contain no outside text, or carry the marks of what they quote.
const OWN_RESULTS: [&str; 12] = [
    "calculator",
    "clock",
    "schedule_goal",
    "set_reminder",
    "list_reminders",
    "cancel_reminder",
    "system_monitor",
    "remember",
    "recall",
    "forget",
    "write_file",
    "did_sign_artifact",
];

/// The node's tools whose results are a `ToolReply`.
const REPLY_IN_WORDS: [&str; 7] = [
    "remember",
    "recall",
    "forget",
    "schedule_goal",
    "set_reminder",
    "list_reminders",
    "cancel_reminder",
];
/// The node's tools that sign, or speak to the whole swarm.
const OUTRIGHT: [&str; 4] = [
    "did_sign_artifact",
    "vc_issue_reputation",
    "broadcast_swarm_task",
    "hive_push",
];

/// The tool gateway.
pub struct Gateway(pub pagi_gateway::Gateway);

impl Deref for Gateway {
    type Target = pagi_gateway::Gateway;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

fn failure(error: pagi_plugin_host::ToolError) -> CallFailure {
    CallFailure {
        kind: error.kind().into(),
        message: error.to_string(),
    }
}

fn needs_model(spec: &ToolSpec) -> bool {
    spec.source == ToolSource::Skill
        || [super::updates::CHECK, super::updates::APPLY].contains(&spec.name.as_str())
        || super::swarm_tools::NAMES.contains(&spec.name.as_str())
}

#[dyn_async]
impl Tools for Gateway {
    async fn catalog(&self, twin_id: &str) -> Vec<ToolInfo> {
        let has_folders = !self.folders().is_empty();
        let is_useful = |spec: &ToolSpec| {
            !needs_model(spec) && (has_folders || !FILE_TOOLS.contains(&spec.name.as_str()))
        };
        self.allowed(twin_id)
            .into_iter()
            .filter(is_useful)
            .map(info)
            .collect()
    }

    fn for_models(&self, twin_id: &str) -> Vec<ToolInfo> {
        self.refresh_skills();
        self.allowed(twin_id)
            .into_iter()
            .filter(needs_model)
            .map(info)
            .collect()
    }

    async fn withheld(&self, twin_id: &str) -> Vec<ToolInfo> {
        self.not_granted(twin_id).into_iter().map(info).collect()
    }

    async fn call_with(
        &self,
        twin_id: &str,
        name: &str,
        parameters: Value,
        provenance: Provenance,
    ) -> Result<Value, CallFailure> {
        let caller = Caller {
            provenance,
            ..Caller::twin(twin_id)
        };
        self.execute(name, &caller, parameters)
            .await
            .map_err(failure)
    }

    fn check(&self, twin_id: &str, name: &str, parameters: &Value) -> Result<(), CallFailure> {
        self.0
            .check(name, Some(twin_id), parameters)
            .map_err(failure)
    }

    fn needs_outright_request(&self, name: &str) -> bool {
        OUTRIGHT.contains(&name) || self.host().publishes(name)
    }

    fn replies_in_words(&self, name: &str) -> bool {
        REPLY_IN_WORDS.contains(&name)
    }

    fn is_unfinished(&self, name: &str, result: &Value) -> bool {
        self.agent_waits(name, result)
    }

    fn leaves_node(&self, name: &str) -> bool {
        self.sends_out(name)
    }

    fn facts(&self, name: &str, parameters: &Value) -> Option<CallFacts> {
        let tool = info(self.host().get(real_name(name))?);
        let risk = match tool.name.as_str() {
            RUN_SCRIPT | super::updates::APPLY => Risk::RunsCode,
            name if self.host().publishes(name) => Risk::Publishes,
            "fetch_url" => Risk::Browses,
            "remember" | "forget" => Risk::Remembers,
            _ if !tool.read_only => Risk::Acts,
            name if self.sends_out(name) => Risk::Queries,
            _ => Risk::Reads,
        };
        Some(CallFacts {
            risk,
            effect: self.effect_of(&tool.name, parameters),
            returns_outside_text: !OWN_RESULTS.contains(&tool.name.as_str()),
            tool: tool.name,
        })
    }
}

impl pagi_hive::ports::Tools for Gateway {
    fn acts(&self, name: &str) -> bool {
        let spec = self.host().get(real_name(name));
        spec.is_some_and(|spec| !only_reads(&spec))
    }
}

/// A server's annotations are only hints, and describe its own resources rather than this machine.
pub(super) fn only_reads(spec: &ToolSpec) -> bool {
    spec.annotations.read_only && !matches!(spec.source, ToolSource::Server { .. })
}

/// A tool as the planner sees it.
pub(super) fn info(spec: ToolSpec) -> ToolInfo {
    ToolInfo {
        read_only: only_reads(&spec),
        name: spec.name,
        description: spec.description,
        parameters: spec.parameters,
        examples: spec.examples,
    }
}

/// The user and the file store, as MCP servers need them.
pub(super) struct ForServers(pub pagi_twin::Mind, pub ContentNode);

#[dyn_async]
impl pagi_gateway::ServerNeeds for ForServers {
    async fn ask(&self, server: &str, question: Question) -> Option<Value> {
        self.0.permissions().ask_question(server, question).await
    }

    async fn store_file(&self, bytes: Vec<u8>) -> Result<String, pagi_plugin_host::ToolError> {
        let body = Box::pin(futures::stream::iter([Ok(bytes)]));
        // Not pinned, since pins are announced to the swarm.
        Ok(self
            .1
            .add_file(body, Keep::default())
            .await
            .map_err(failed)?
            .cid)
    }
}
