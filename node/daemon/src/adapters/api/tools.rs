//! Tool calls by the node's user, and what twins may access.

use std::time::Instant;

use pagi_api::{ApiError, Thing, agents::*, approvals::*, callers::*, mcp::*, now_text, tools::*};
use pagi_gateway::api_error;
use pagi_macros::dyn_async;
use pagi_messages::EventType;
use pagi_permission::{FORWARD_TASK, private::shown};
use pagi_store::AuditRecord;
use pagi_twin::event_now;
use serde_json::json;

use super::PagiNode;

impl PagiNode {
    pub(super) async fn call(
        &self,
        name: &str,
        request: ExecuteTool,
        marks: Marks,
    ) -> Result<ToolResult, ApiError> {
        let did = match &request.twin_id {
            Some(twin_id) => Some(self.mind.twin(twin_id)?.did),
            None => None,
        };
        if let Some(stop) = self.mind.stopped(did.as_deref()) {
            return Err(stop.into());
        }
        let start = Instant::now();
        // The signing twin may be named only in the parameters, as in the prototype.
        let twin_id = request.twin_id.as_deref();
        self.mind
            .judge_call(twin_id, name, &request.parameters)
            .await?;
        let caller = pagi_plugin_host::Caller {
            twin_id: request.twin_id.clone(),
            provenance: Provenance {
                caller: None,
                marks,
            },
        };
        let result = self
            .gateway
            .execute(name, &caller, request.parameters.clone())
            .await;
        let duration_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
        let (verdict, action) = match result.as_ref().map_err(pagi_plugin_host::ToolError::cause) {
            Ok(_) => ("ok", "tool_call"),
            Err(pagi_plugin_host::ToolError::Denied { .. }) => ("refused", "tool_denied"),
            Err(_) => ("failed", "tool_call"),
        };
        // A call of an unknown tool, or with invalid parameters, changes nothing and is not logged.
        let ran = !matches!(
            &result,
            Err(pagi_plugin_host::ToolError::Unknown { .. }
                | pagi_plugin_host::ToolError::InvalidParameters { .. })
        );
        if ran {
            let error = result.as_ref().err().map(ToString::to_string);
            let mut event = event_now(
                EventType::ToolExecuted,
                "gateway",
                json!({"tool": name, "parameters": shown(name, &request.parameters),
                       "status": verdict, "error": error,
                       "result": result.as_ref().ok().map(|result| shown(name, result)),
                       "duration_ms": duration_ms}),
            )
            .about(name);
            event.twin_id = request.twin_id.clone();
            let audit = AuditRecord::new(
                now_text(),
                request.twin_id.as_deref().unwrap_or("user"),
                action,
                verdict,
            )
            .about(name)
            .with_detail(json!({"parameters": shown(name, &request.parameters), "error": error}));
            // Waiting for the disk would double the time of a small read.
            if result.is_ok() && self.gateway.host().says_read_only(name) {
                self.store.log_soon(event, audit).await?;
            } else {
                self.store
                    .write(pagi_store::Batch::new().event(event).audit(audit))
                    .await?;
            }
        }
        Ok(ToolResult {
            tool: name.to_owned(),
            status: "ok".into(),
            result: result.map_err(api_error)?,
            duration_ms,
        })
    }
}

#[pagi_macros::dyn_async]
impl ToolAccess for PagiNode {
    async fn approvals(&self) -> Result<Approvals, ApiError> {
        Ok(self.mind.permissions().approvals()?)
    }

    async fn answer(&self, id: u64, answer: AnswerApproval) -> Result<Approval, ApiError> {
        Ok(self.mind.decide(id, answer).await?)
    }

    async fn request_call(
        &self,
        twin_id: &str,
        tool: &str,
        parameters: &serde_json::Value,
    ) -> Result<Option<Approval>, ApiError> {
        // A goal is judged step by step, so giving one needs no approval.
        if tool == ASK_TWIN {
            self.mind
                .permissions()
                .check_not_blocked(twin_id, tool, parameters)?;
            return Ok(None);
        }
        self.mind
            .request_call(twin_id, tool, parameters)
            .await?
            .map_err(|denied| ApiError::Forbidden(denied.message))
    }

    async fn call_for_client(&self, tool: &str, call: ExecuteTool) -> Result<ToolResult, ApiError> {
        let marks = self.mind.permissions().client_marks();
        let done = self.call(tool, call, marks).await?;
        self.mind.show_client(tool, &done.result);
        Ok(done)
    }

    async fn callers(&self) -> Result<Callers, ApiError> {
        Ok(self.mind.permissions().callers()?)
    }

    async fn change_caller(
        &self,
        caller: &CallerId,
        change: ChangeCaller,
    ) -> Result<Opened, ApiError> {
        let is_known = |name: &&String| {
            name.contains('*') || *name == FORWARD_TASK || self.gateway.host().get(name).is_some()
        };
        if let Some(name) = change.allow.iter().find(|name| !is_known(name)) {
            return Err(api_error(pagi_plugin_host::ToolError::Unknown {
                name: format!("{name:.64}"),
            }));
        }
        Ok(self
            .mind
            .permissions()
            .change_caller(caller, change)
            .await?)
    }

    async fn forget_caller(&self, caller: &CallerId) -> Result<(), ApiError> {
        Ok(self.mind.permissions().forget_caller(caller).await?)
    }

    async fn await_approval(&self, id: u64) -> Result<Approval, ApiError> {
        Ok(self.mind.permissions().await_approval(id).await?)
    }

    async fn mcp_servers(&self) -> Result<Vec<McpServer>, ApiError> {
        Ok(self.mcp_servers.list().await)
    }

    async fn add_mcp_server(&self, request: AddMcpServer) -> Result<McpServer, ApiError> {
        let server = self.mcp_servers.add(request).await?;
        self.announce_twins().await?;
        Ok(server)
    }

    async fn remove_mcp_server(&self, name: &str) -> Result<McpServer, ApiError> {
        self.remove_tools(self.mcp_servers.remove(name)).await
    }

    async fn add_rule(&self, mut rule: ToolRule) -> Result<ToolRule, ApiError> {
        rule.tool = pagi_gateway::real_name(&rule.tool).to_owned();
        Ok(self.mind.permissions().add_rule(rule).await?)
    }

    async fn forget_rules(&self, which: &str) -> Result<Vec<ToolRule>, ApiError> {
        let rules = self.mind.permissions().forget_rules(which).await?;
        if rules.is_empty() {
            return Err(ApiError::NotFound {
                what: Thing::ToolRule,
                id: which.to_owned(),
            });
        }
        Ok(rules)
    }

    async fn test_mcp_server(&self, name: &str) -> Result<McpServer, ApiError> {
        self.mcp_servers.test(name).await
    }

    async fn folders(&self) -> Result<Vec<std::path::PathBuf>, ApiError> {
        Ok(self.gateway.folders())
    }

    async fn set_folder(&self, request: SetFolder) -> Result<Vec<std::path::PathBuf>, ApiError> {
        self.gateway.set_folder(request).await
    }
}

impl PagiNode {
    /// Runs a removal of tools, forgets what allowed them, and announces what the twins can still do.
    pub(super) async fn remove_tools<T>(
        &self,
        removal: impl Future<Output = Result<T, ApiError>>,
    ) -> Result<T, ApiError> {
        let names = || -> Vec<String> {
            let tools = self.gateway.host().list().into_iter();
            tools.map(|tool| tool.name).collect()
        };
        let before = names();
        let removed = removal.await?;
        let permissions = self.mind.permissions();
        let now = names();
        permissions.forget_orphaned_rules(&before, &now).await?;
        permissions.close_removed_tools(&before, &now).await?;
        self.announce_twins().await?;
        Ok(removed)
    }
}

#[dyn_async]
impl OtherAgents for PagiNode {
    async fn list(&self) -> Vec<AddedAgent> {
        self.agents.list().await
    }

    async fn add(&self, request: AddAgent) -> Result<AddedAgent, ApiError> {
        self.agents.add(request).await
    }

    async fn remove(&self, name: &str) -> Result<AddedAgent, ApiError> {
        self.remove_tools(self.agents.remove(name)).await
    }
}
