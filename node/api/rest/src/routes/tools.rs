//! The tool gateway and plugins.

use std::path::PathBuf;

use axum::{Json, extract::State, http::StatusCode, response::IntoResponse};
use pagi_api::tools::{
    AllowTool, DURATION_HEADER, ExecuteTool, InstallPlugin, Plugin, RegisterTool, SetFolder,
    TOOL_HEADER, Tool,
};

use serde_json::Value;

use super::{Api, Route};
use crate::{
    extract::{JsonObject, MaybeObject, Segment},
    failure::Failure,
    rights::READ,
};

const TAG: &str = "tools";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/register_tool", register)
            .about(TAG, "Register a tool")
            .detail("With a `twin_id`, for that twin alone. `examples` teach the twin which requests the tool is for.")
            .takes::<RegisterTool>(
                r#"{"tool":{"name":"weather","description":"The weather in a city","plugin_url":"http://127.0.0.1:9000","endpoint":"/weather","parameters":{"type":"object","properties":{"city":{"type":"string"}}},"annotations":{"read_only":true},"examples":["Will it rain?",{"request":"How warm is it in Oslo?","parameters":{"city":"Oslo"}}]}}"#,
            )
            .creates()
            .gives::<Tool>(),
        Route::get("/tools", list)
            .needs(READ)
            .about(TAG, "List every tool")
            .gives::<Vec<Tool>>(),
        Route::get("/tools/{twin_id}", list_for_twin)
            .needs(READ)
            .per_twin()
            .about(TAG, "List a twin's tools and which of them it may call")
            .gives::<Vec<Tool>>(),
        Route::delete("/tools/{twin_id}", unregister)
            .variable("registered_tool")
            .about(TAG, "Remove a registered tool, and what was allowed of it")
            .detail("409 for a tool of the node itself or of a plugin.")
            .gives::<Tool>(),
        Route::post("/tools/{twin_id}/allow", allow)
            .about(TAG, "Grant a tool to a twin, or deny it")
            .takes::<AllowTool>(r#"{"name":"calculator","allowed":true}"#)
            .gives::<Tool>(),
        Route::post("/execute/{tool_name}", execute)
            .about(TAG, "Call a tool")
            .detail(
                "As the node's user, or as the twin that is named. The body is the tool's own result; the headers \
                 `Pagi-Tool` and `Pagi-Duration-Ms` say what ran and for how long.",
            )
            .takes::<ExecuteTool>(r#"{"parameters":{"expression":"6*7"}}"#)
            .or_nothing()
            .gives::<Value>(),
        Route::get("/folders", folders)
            .about(TAG, "List the folders that are open to the file tools")
            .gives::<Vec<PathBuf>>(),
        Route::post("/folders", set_folder)
            .about(TAG, "Open or close a folder")
            .takes::<SetFolder>(r#"{"path":"/home/me/notes","open":true}"#)
            .gives::<Vec<PathBuf>>(),
        Route::get("/plugins", plugins)
            .about(TAG, "List the plugins found, loaded or not")
            .gives::<Vec<Plugin>>(),
        Route::post("/plugins", install)
            .about(TAG, "Install a plugin")
            .detail(
                "Its folder, on the node's machine, is tried, copied and loaded; it is there after \
                 a restart too. Its tools are for the node's user until they are allowed to a twin. \
                 409 where a plugin of its name is there.",
            )
            .takes::<InstallPlugin>(r#"{"path":"/home/me/plugins/text_stats"}"#)
            .creates()
            .gives::<Plugin>(),
        Route::delete("/plugins/{plugin_name}", remove)
            .about(TAG, "Remove an installed plugin, and what was allowed of it")
            .gives::<Plugin>(),
    ]
}

async fn register(
    State(api): State<Api>,
    JsonObject(request): JsonObject<RegisterTool>,
) -> Result<(StatusCode, Json<Tool>), Failure> {
    Ok((
        StatusCode::CREATED,
        Json(api.node.register_tool(request).await?),
    ))
}

async fn unregister(State(api): State<Api>, Segment(name): Segment) -> Result<Json<Tool>, Failure> {
    Ok(Json(api.node.remove_tool(&name).await?))
}

async fn list(State(api): State<Api>) -> Result<Json<Vec<Tool>>, Failure> {
    Ok(Json(api.node.tools(None).await?))
}

async fn list_for_twin(
    State(api): State<Api>,
    Segment(twin_id): Segment,
) -> Result<Json<Vec<Tool>>, Failure> {
    Ok(Json(api.node.tools(Some(&twin_id)).await?))
}

async fn allow(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    JsonObject(request): JsonObject<AllowTool>,
) -> Result<Json<Tool>, Failure> {
    Ok(Json(api.node.allow_tool(&twin_id, request).await?))
}

async fn execute(
    State(api): State<Api>,
    Segment(name): Segment,
    MaybeObject(request): MaybeObject<ExecuteTool>,
) -> Result<impl IntoResponse, Failure> {
    let done = api.node.execute_tool(&name, request).await?;
    let headers = [
        (TOOL_HEADER, done.tool.escape_default().to_string()),
        (DURATION_HEADER, done.duration_ms.to_string()),
    ];
    Ok((headers, Json(done.result)))
}

async fn plugins(State(api): State<Api>) -> Result<Json<Vec<Plugin>>, Failure> {
    Ok(Json(api.node.plugins().await?))
}

async fn install(
    State(api): State<Api>,
    JsonObject(request): JsonObject<InstallPlugin>,
) -> Result<(StatusCode, Json<Plugin>), Failure> {
    Ok((
        StatusCode::CREATED,
        Json(api.node.install_plugin(request).await?),
    ))
}

async fn remove(State(api): State<Api>, Segment(name): Segment) -> Result<Json<Plugin>, Failure> {
    Ok(Json(api.node.remove_plugin(&name).await?))
}

async fn folders(State(api): State<Api>) -> Result<Json<Vec<PathBuf>>, Failure> {
    Ok(Json(api.node.folders().await?))
}

async fn set_folder(
    State(api): State<Api>,
    JsonObject(request): JsonObject<SetFolder>,
) -> Result<Json<Vec<PathBuf>>, Failure> {
    Ok(Json(api.node.set_folder(request).await?))
}
