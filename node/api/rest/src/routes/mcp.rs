//! Routes for MCP servers.

use axum::{Json, extract::State, http::StatusCode};
use pagi_api::mcp::{AddMcpServer, McpServer};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
};

const TAG: &str = "tools";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/mcp/servers", list)
            .about(TAG, "List the MCP servers")
            .gives::<Vec<McpServer>>(),
        Route::post("/mcp/servers", add)
            .about(TAG, "Start an MCP server and take in its tools")
            .detail(
                "It runs when it is needed, and inherits a handful of variables: what else it needs is named in \
                 `env`. One of the same name is replaced. 502 where it does not start or speak.",
            )
            .takes::<AddMcpServer>(
                r#"{"name":"files","command":"npx","args":["-y","@modelcontextprotocol/server-filesystem","/home/me/notes"]}"#,
            )
            .creates()
            .gives::<McpServer>(),
        Route::post("/mcp/servers/{server}/test", test)
            .about(TAG, "Read an MCP server's tools again, or begin its login")
            .gives::<McpServer>(),
        Route::delete("/mcp/servers/{server}", remove)
            .about(TAG, "End an MCP server and take its tools away")
            .gives::<McpServer>(),
    ]
}

async fn list(State(api): State<Api>) -> Result<Json<Vec<McpServer>>, Failure> {
    Ok(Json(api.node.mcp_servers().await?))
}

async fn add(
    State(api): State<Api>,
    JsonObject(request): JsonObject<AddMcpServer>,
) -> Result<(StatusCode, Json<McpServer>), Failure> {
    let server = api.node.add_mcp_server(request).await?;
    Ok((StatusCode::CREATED, Json(server)))
}

async fn remove(
    State(api): State<Api>,
    Segment(name): Segment,
) -> Result<Json<McpServer>, Failure> {
    Ok(Json(api.node.remove_mcp_server(&name).await?))
}

async fn test(State(api): State<Api>, Segment(name): Segment) -> Result<Json<McpServer>, Failure> {
    Ok(Json(api.node.test_mcp_server(&name).await?))
}
