//! The tools that the suite calls by name.

use std::time::Duration;

use futures::future::try_join_all;
use pagi_macros::dyn_async;
use pagi_mcp_server::{Call, Catalog};
use rmcp::model::{CallToolResult, Tool};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    Reply,
    content::{audio, embedded, image, text},
    input::question,
    internal, typed,
};

/// The pause that the suite asks for between two notifications.
pub(crate) const STEP: Duration = Duration::from_millis(50);

const SHORT: &[&str] = &[
    "test_simple_text",
    "test_image_content",
    "test_audio_content",
    "test_embedded_resource",
    "test_multiple_content_types",
    "test_error_handling",
    "test_tool_with_progress",
    "test_tool_with_logging",
    "test_logging_tool",
    "test_reconnection",
    "test_sampling",
    "test_elicitation",
    "test_elicitation_sep1034_defaults",
    "test_elicitation_sep1330_enums",
    "test_missing_capability",
    "test_streaming_elicitation",
    "test_custom_header",
    "test_input_required_result_elicitation",
    "test_input_required_result_sampling",
    "test_input_required_result_list_roots",
    "test_input_required_result_request_state",
    "test_input_required_result_multiple_inputs",
    "test_input_required_result_multi_round",
    "test_input_required_result_tampered_state",
    "test_input_required_result_capabilities",
    "json_schema_2020_12_tool",
    "greet",
];
const LONG: &[&str] = &[
    "slow_compute",
    "failing_job",
    "protocol_error_job",
    "confirm_delete",
    "multi_input",
    "test_tool_with_task",
];

pub(crate) struct TestTools(Vec<Tool>);

impl TestTools {
    pub(crate) fn new() -> Reply<Self> {
        let tools = SHORT
            .iter()
            .chain(LONG)
            .map(|name| json!({"name": name, "description": name, "inputSchema": schema(name)}));
        typed(tools.collect()).map(Self)
    }
}

fn schema(tool: &str) -> Value {
    let string = json!({"type": "string"});
    match tool {
        "test_custom_header" => json!({
            "type": "object",
            "properties": {"region": {"type": "string", "x-mcp-header": "Region"}},
        }),
        "json_schema_2020_12_tool" => json!({
            "$schema": "https://json-schema.org/draft/2020-12/schema",
            "type": "object",
            "$defs": {"address": {"$anchor": "addressDef", "type": "object"}},
            "properties": {"address": {"$ref": "#/$defs/address"}, "phone": string, "email": string},
            "allOf": [{"anyOf": [{"required": ["phone"]}, {"required": ["email"]}]}],
            "if": {"required": ["address"]},
            "then": {"required": ["phone"]},
            "else": {"required": ["email"]},
            "additionalProperties": false,
        }),
        _ => json!({"type": "object"}),
    }
}

/// Keeps the call's task waiting until the client has answered a question for each key.
async fn confirm(call: &Call, keys: &[&str]) -> Reply<Value> {
    let task = call
        .task
        .as_ref()
        .ok_or_else(|| internal("this tool runs only as a task"))?;
    let answers = try_join_all(keys.iter().copied().map(|key| async move {
        let request = typed(question("confirm", "boolean"))?;
        task.request_input(key, request)
            .await
            .map_err(|_| internal("the task ended without an answer"))
    }));
    Ok(text(&Value::from(answers.await?).to_string()))
}

#[dyn_async]
impl Catalog for TestTools {
    fn tools(&self) -> Vec<Tool> {
        self.0.clone()
    }

    fn is_long(&self, tool: &str) -> bool {
        LONG.contains(&tool)
    }

    async fn call(&self, call: Call) -> Reply<CallToolResult> {
        let arguments = &call.arguments;
        let block = match call.tool.as_str() {
            "test_image_content" => image(),
            "test_audio_content" => audio(),
            "test_embedded_resource" => embedded("test://embedded-resource"),
            "test_multiple_content_types" => {
                return typed(
                    json!({"content": [text("Mixed."), image(), embedded("test://mixed")]}),
                );
            }
            "test_error_handling" | "failing_job" => {
                return typed(json!({"content": [text("It failed on purpose.")], "isError": true}));
            }
            "protocol_error_job" => return Err(internal("it broke on purpose")),
            "test_tool_with_progress" => {
                for step in 1..=3 {
                    call.report(format!("step {step}"));
                    sleep(STEP).await;
                }
                text("Done.")
            }
            "slow_compute" => {
                let time = Duration::from_secs(arguments["seconds"].as_u64().unwrap_or_default());
                call.cancelled.run_until_cancelled(sleep(time)).await;
                text("Done.")
            }
            "greet" => text(&format!(
                "Hello, {}!",
                arguments["name"].as_str().unwrap_or_default()
            )),
            "confirm_delete" => confirm(&call, &["delete"]).await?,
            "multi_input" => confirm(&call, &["first", "second"]).await?,
            // The handler has refused any state that it did not issue.
            "test_input_required_result_request_state" => text("state-ok"),
            _ => text(&format!("Called with {arguments}")),
        };
        typed(json!({"content": [block]}))
    }
}
