//! Exposes a tool of an MCP server as a tool of the node.

use std::{sync::Arc, time::Duration};

use pagi_macros::dyn_async;
use pagi_plugin_host::{Annotations, Caller, NativeTool, ToolError, ToolSource, ToolSpec};
use rmcp::model::{
    CallToolRequestParams, GetPromptRequestParams, PaginatedRequestParams,
    ReadResourceRequestParams, Tool,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{
    Host, McpFault, Server, answer,
    connection::{Connection, MAX_MESSAGE_BYTES},
};

/// Maximum length of a tool description, in bytes. The rest is cut: some servers write whole manuals.
const LONGEST: usize = 2000;
const MAX_TOOLS: usize = 500;
const MAX_PAGES: usize = 500;
/// The longest a call may take, however much progress it reports.
const CALL_TIMEOUT: Duration = Duration::from_secs(590);

/// The MCP feature behind a tool. Resources and prompts are offered as one tool each, so the same rules apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    #[default]
    Tool,
    Resources,
    Prompts,
}

/// A tool as its server describes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Described {
    /// The tool's name on the server.
    pub name: String,
    /// What it does.
    #[serde(default)]
    pub description: String,
    /// JSON Schema of its parameters.
    pub parameters: Value,
    /// The server claims that the tool changes nothing. This is only a hint, about the data that the server
    /// manages.
    #[serde(default)]
    pub read_only: bool,
    #[serde(default)]
    kind: Kind,
}

impl From<Tool> for Described {
    fn from(tool: Tool) -> Self {
        let description = tool.description.or(tool.title.map(Into::into));
        let description = description.unwrap_or_default();
        let end = description.floor_char_boundary(LONGEST);
        let hints = tool.annotations.unwrap_or_default();
        Self {
            name: tool.name.into_owned(),
            description: description.get(..end).unwrap_or_default().to_owned(),
            parameters: Value::Object((*tool.input_schema).clone()),
            read_only: hints.read_only_hint == Some(true),
            kind: Kind::Tool,
        }
    }
}

/// A tool of `server` that a node can call. Its name begins with the server's, so that two servers can have tools of
/// the same name.
#[must_use]
pub fn tool(server: &Arc<Server>, described: Described) -> Arc<dyn NativeTool> {
    Arc::new(OfServer {
        server: server.clone(),
        described,
    })
}

struct OfServer {
    server: Arc<Server>,
    described: Described,
}

#[dyn_async]
impl NativeTool for OfServer {
    fn spec(&self) -> ToolSpec {
        let server = self.server.name();
        let name = format!("{server}__{}", self.described.name);
        let mut spec = ToolSpec::native(
            name,
            self.described.description.clone(),
            self.described.parameters.clone(),
        );
        spec.source = ToolSource::Server {
            name: server.to_owned(),
        };
        spec.with_annotations(Annotations {
            read_only: self.described.read_only,
            idempotent: false,
            open_world: true,
        })
    }

    fn timeout(&self) -> Option<Duration> {
        Some(CALL_TIMEOUT)
    }

    fn touches(&self) -> Vec<String> {
        self.server.touches()
    }

    async fn call(&self, _caller: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let parameters = match parameters {
            Value::Object(parameters) => parameters,
            other => {
                let told = json!({"parameters": other});
                return Err(ToolError::failed(format!(
                    "parameters are an object, not {told}"
                )));
            }
        };
        let called = self.server.call(&self.described, parameters).await;
        called.map_err(|fault| match fault {
            McpFault::Call(error) => error,
            fault => ToolError::Unreachable {
                url: format!("the MCP server `{}`", self.server.name()),
                reason: fault.to_string(),
            },
        })
    }
}

/// All that a server offers.
pub(crate) async fn list(connection: &Connection) -> Result<Vec<Described>, McpFault> {
    let service = &connection.service;
    let offers = service
        .peer_info()
        .map(|info| info.capabilities.clone())
        .unwrap_or_default();
    let has_only_others =
        offers.tools.is_none() && (offers.resources.is_some() || offers.prompts.is_some());
    let mut tools = if has_only_others {
        Vec::new()
    } else {
        all_pages(connection).await?
    };
    let mut add = |kind, name: &str, description: &str, properties: Value| {
        tools.push(Described {
            name: name.to_owned(),
            description: description.to_owned(),
            parameters: json!({"type": "object", "properties": properties}),
            read_only: true,
            kind,
        })
    };
    let text = json!({"type": "string"});
    // Many servers declare resources and prompts but have neither.
    if offers.resources.is_some()
        && (connection
            .briefly(service.list_resources(None))
            .await
            .is_ok_and(|page| !page.resources.is_empty())
            || connection
                .briefly(service.list_resource_templates(None))
                .await
                .is_ok_and(|page| !page.resource_templates.is_empty()))
    {
        add(
            Kind::Resources,
            "resources",
            "Reads the server's resource with this uri, or lists its resources",
            json!({"uri": text, "cursor": text}),
        );
    }
    if offers.prompts.is_some()
        && connection
            .briefly(service.list_prompts(None))
            .await
            .is_ok_and(|page| !page.prompts.is_empty())
    {
        add(
            Kind::Prompts,
            "prompts",
            "Gets the server's prompt with this name, or lists its prompts",
            json!({"name": text, "arguments": {"type": "object"}, "cursor": text}),
        );
    }
    Ok(tools)
}

fn page_at(cursor: Option<String>) -> Option<PaginatedRequestParams> {
    Some(PaginatedRequestParams::default().with_cursor(cursor))
}

async fn all_pages(connection: &Connection) -> Result<Vec<Described>, McpFault> {
    let (mut tools, mut cursor, mut bytes) = (Vec::new(), None, 0);
    for _ in 0..MAX_PAGES {
        let page = connection
            .briefly(connection.service.list_tools(page_at(cursor)))
            .await?;
        bytes += json!(page.tools).to_string().len();
        tools.extend(page.tools.into_iter().map(Described::from));
        cursor = page.next_cursor.filter(|cursor| !cursor.is_empty());
        if tools.len() > MAX_TOOLS || bytes > MAX_MESSAGE_BYTES {
            break;
        }
        if cursor.is_none() {
            return Ok(tools);
        }
    }
    Err(McpFault::Broken(format!(
        "its list is longer than {MAX_TOOLS} tools or {MAX_MESSAGE_BYTES} bytes"
    )))
}

pub(crate) async fn call(
    connection: &Connection,
    host: &dyn Host,
    tool: &Described,
    parameters: Map<String, Value>,
) -> Result<Value, McpFault> {
    let service = &connection.service;
    let text = |name: &str| {
        parameters
            .get(name)
            .and_then(Value::as_str)
            .map(str::to_owned)
    };
    let page = page_at(text("cursor"));
    let mut result = match (tool.kind, text("uri"), text("name")) {
        (Kind::Tool, ..) => json!(
            connection
                .call(CallToolRequestParams::new(tool.name.clone()).with_arguments(parameters))
                .await?
        ),
        (Kind::Resources, Some(uri), _) => json!(
            connection
                .briefly(service.read_resource(ReadResourceRequestParams::new(uri)))
                .await?
        ),
        (Kind::Resources, None, _) => {
            let mut listed = json!(connection.briefly(service.list_resources(page)).await?);
            if let Ok(found) = connection
                .briefly(service.list_resource_templates(None))
                .await
            {
                listed["templates"] = json!(found.resource_templates);
            }
            listed
        }
        (Kind::Prompts, _, Some(name)) => {
            let mut wanted = GetPromptRequestParams::new(name);
            wanted.arguments = parameters
                .get("arguments")
                .and_then(Value::as_object)
                .cloned();
            json!(connection.briefly(service.get_prompt(wanted)).await?)
        }
        (Kind::Prompts, _, None) => json!(connection.briefly(service.list_prompts(page)).await?),
    };
    let mut files = Vec::new();
    for (media_type, bytes) in answer::take_files(&mut result)? {
        let size = bytes.len();
        let cid = host.store_file(bytes).await?;
        files.push(json!({"cid": cid, "media_type": media_type, "bytes": size}));
    }
    if tool.kind == Kind::Tool {
        result = answer::read(result, files)?;
    } else if !files.is_empty() {
        result["files"] = files.into();
    }
    let text = result.to_string();
    if text.len() <= answer::MAX_RESULT_BYTES {
        return Ok(result);
    }
    let start = format!("{text:.8000}");
    let cid = host.store_file(text.into_bytes()).await?;
    Ok(
        json!({"text": format!("The result is too long to show; `pagi ipfs cat {cid}` prints it. It begins: {start}"), "cid": cid}),
    )
}
