//! Approvals, MCP servers and folders of the node in memory.

use pagi_api::{ApiError, approvals::*, callers::*, mcp::*, tools::*};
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

    async fn call_for_client(&self, tool: &str, call: ExecuteTool) -> Result<ToolResult, ApiError> {
        pagi_api::Node::execute_tool(self, tool, call).await
    }

    async fn callers(&self) -> Result<Callers, ApiError> {
        Ok(Callers::default())
    }

    async fn change_caller(&self, _: &CallerId, _: ChangeCaller) -> Result<Opened, ApiError> {
        self.wrote("change_caller");
        Ok(Opened::default())
    }

    async fn forget_caller(&self, _: &CallerId) -> Result<(), ApiError> {
        Ok(())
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
