//! Adds to [`Server`] what the node does not offer. Every tool call still ends in the server.

#![allow(deprecated, reason = "revision 2025-11-25 has logging and sampling")]

use pagi_mcp_server::Server;
use rmcp::{ErrorData, RoleServer, ServerHandler, model::*, service::RequestContext};
use serde_json::{Value, json};

use crate::{Reply, content, input, internal, tools::STEP, typed};

type Context = RequestContext<RoleServer>;
type Page = Option<PaginatedRequestParams>;

#[derive(Clone)]
pub(crate) struct Fixture {
    server: Server,
    rounds: input::Rounds,
}

impl Fixture {
    pub(crate) fn new(server: Server) -> Self {
        Self {
            server,
            rounds: input::Rounds::default(),
        }
    }
}

/// Refuses a tool that needs a capability which the client lacks.
fn require_capabilities(tool: &str, client: &ClientCapabilities) -> Reply<()> {
    let missing = match tool {
        "test_missing_capability" | "test_sampling" if client.sampling.is_none() => {
            typed(json!({"sampling": {}}))?
        }
        "failing_job" | "test_tool_with_task" if !client.supports_tasks() => {
            ClientCapabilities::builder().enable_tasks().build()
        }
        _ => return Ok(()),
    };
    Err(ErrorData::missing_required_client_capability(missing))
}

async fn log_steps(context: &Context) -> Reply<()> {
    for step in ["started", "working", "done"] {
        let message = typed(json!({"level": "info", "data": step}))?;
        context
            .peer
            .notify_logging_message(message)
            .await
            .map_err(internal)?;
        tokio::time::sleep(STEP).await;
    }
    Ok(())
}

impl ServerHandler for Fixture {
    fn get_info(&self) -> ServerConfig {
        let mut info = self.server.get_info();
        let offers = &mut info.capabilities;
        offers.logging.get_or_insert_default();
        offers.completions.get_or_insert_default();
        offers.prompts.get_or_insert_default();
        offers.resources.get_or_insert_default().subscribe = Some(true);
        info
    }

    fn get_tool(&self, name: &str) -> Option<Tool> {
        self.server.get_tool(name)
    }

    async fn list_tools(&self, page: Page, context: Context) -> Reply<ListToolsResult> {
        self.server.list_tools(page, context).await
    }

    async fn call_tool(
        &self,
        mut request: CallToolRequestParams,
        context: Context,
    ) -> Reply<CallToolResponse> {
        let client = context.client_capabilities().unwrap_or_default();
        require_capabilities(&request.name, &client)?;
        let params = json!(request);
        if let Some(missing) = self.rounds.missing(&params, &json!(client))? {
            return Ok(missing.into());
        }
        if request.name == "test_tool_with_logging" {
            log_steps(&context).await?;
        }
        let arguments = request.arguments.get_or_insert_default();
        arguments.extend(request.input_responses.take().into_iter().flatten());
        if let Some(question) = input::request(&request.name, &params["arguments"]) {
            let answer = context.peer.send_request(typed(question)?).await;
            arguments.insert("answer".to_owned(), json!(answer.map_err(internal)?));
        }
        self.server.call_tool(request, context).await
    }

    async fn get_task(&self, request: GetTaskParams, context: Context) -> Reply<GetTaskResult> {
        self.server.get_task(request, context).await
    }

    async fn update_task(&self, request: UpdateTaskParams, context: Context) -> Reply<()> {
        self.server.update_task(request, context).await
    }

    async fn cancel_task(&self, request: CancelTaskParams, context: Context) -> Reply<()> {
        self.server.cancel_task(request, context).await
    }

    async fn list_prompts(&self, _: Page, _: Context) -> Reply<ListPromptsResult> {
        typed(content::prompts())
    }

    async fn get_prompt(
        &self,
        request: GetPromptRequestParams,
        _: Context,
    ) -> Reply<GetPromptResponse> {
        let params = json!(request);
        if let Some(missing) = self.rounds.missing(&params, &Value::Null)? {
            return Ok(missing.into());
        }
        typed::<GetPromptResult>(content::prompt(&request.name, &params["arguments"])?)
            .map(Into::into)
    }

    async fn list_resources(&self, _: Page, _: Context) -> Reply<ListResourcesResult> {
        typed(content::resources())
    }

    async fn list_resource_templates(
        &self,
        _: Page,
        _: Context,
    ) -> Reply<ListResourceTemplatesResult> {
        typed(content::templates())
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        _: Context,
    ) -> Reply<ReadResourceResponse> {
        typed::<ReadResourceResult>(content::resource(&request.uri)?).map(Into::into)
    }

    // Nothing here ever changes, so subscriptions need no record.
    fn accepted_subscription_filter(
        &self,
        requested: &SubscriptionFilter,
    ) -> Option<SubscriptionFilter> {
        Some(requested.clone())
    }

    async fn subscribe(&self, request: SubscribeRequestParams, _: Context) -> Reply<()> {
        content::resource(&request.uri).map(drop)
    }

    async fn unsubscribe(&self, _: UnsubscribeRequestParams, _: Context) -> Reply<()> {
        Ok(())
    }

    async fn set_level(&self, _: SetLevelRequestParams, _: Context) -> Reply<()> {
        Ok(())
    }
}
