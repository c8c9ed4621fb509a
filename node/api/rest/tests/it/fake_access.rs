//! Approvals, MCP servers and folders of the node in memory.

use pagi_api::{ApiError, approvals::*, mcp::*, tools::*};
use pagi_macros::dyn_async;
use serde_json::{Value, json};

use crate::fake_node::{FakeNode, shape};

#[dyn_async]
impl ToolAccess for FakeNode {
    async fn mcp_servers(&self) -> Result<Vec<McpServer>, ApiError> {
        Ok(Vec::new())
    }

    async fn add_mcp_server(&self, request: AddMcpServer) -> Result<McpServer, ApiError> {
        self.wrote("add_mcp_server");
        Ok(shape(
            json!({"name": request.name, "command": [request.launch.command], "tools": []}),
        ))
    }

    async fn remove_mcp_server(&self, name: &str) -> Result<McpServer, ApiError> {
        self.wrote("remove_mcp_server");
        Ok(shape(
            json!({"name": name, "command": ["npx"], "tools": []}),
        ))
    }

    async fn approvals(&self) -> Result<Approvals, ApiError> {
        Ok(Approvals::default())
    }

    async fn answer(&self, id: u64, _: AnswerApproval) -> Result<Approval, ApiError> {
        self.wrote("answer");
        Ok(shape(json!({
            "id": id, "twin_id": "t1", "tool": "calculator", "parameters": {}, "goal": "g",
            "asked_at": "", "expires_at": "", "state": "done",
        })))
    }

    async fn request_call(
        &self,
        _: &str,
        _: &str,
        _: &Value,
    ) -> Result<Option<Approval>, ApiError> {
        Ok(None)
    }

    async fn await_approval(&self, _: u64) -> Result<Approval, ApiError> {
        Ok(Approval::default())
    }

    async fn add_rule(&self, rule: ToolRule) -> Result<ToolRule, ApiError> {
        Ok(rule)
    }

    async fn forget_rules(&self, which: &str) -> Result<Vec<ToolRule>, ApiError> {
        Ok(vec![shape(json!({"tool": which, "allowed": true}))])
    }

    async fn test_mcp_server(&self, name: &str) -> Result<McpServer, ApiError> {
        Ok(shape(json!({"name": name})))
    }

    async fn folders(&self) -> Result<Vec<std::path::PathBuf>, ApiError> {
        Ok(Vec::new())
    }

    async fn set_folder(&self, request: SetFolder) -> Result<Vec<std::path::PathBuf>, ApiError> {
        Ok(vec![request.path])
    }
}
