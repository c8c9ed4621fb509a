//! Native tools for language models and MCP clients: tasks for other machines, and texts by CID.

use futures::TryStreamExt;
use pagi_api::{
    content::{Content, Fetch, Keep},
    work::AskSwarm,
};
use serde_json::json;

use super::{
    content::ContentNode,
    node_tools::{Native, READS, SHARES, failed, native, read, twin_of},
    work::Market,
};

/// The names of these tools, which the planner does not use.
pub(super) const NAMES: [&str; 3] = ["ask_swarm", "ipfs_add", "ipfs_cat"];
/// Maximum number of bytes of text that one `ipfs_cat` call returns.
const PAGE_BYTES: usize = 12 * 1024;
const MAX_FILE_BYTES: u64 = 16 * 1024 * 1024;

pub(super) fn tools(market: &Market, files: &ContentNode) -> [Native; 3] {
    [
        ask_swarm(market.clone()),
        ipfs_add(files.clone()),
        ipfs_cat(files.clone()),
    ]
}

fn ask_swarm(market: Market) -> Native {
    native(
        "ask_swarm",
        "Gives a goal to one other machine of the swarm; returns the task, whose result comes later",
        json!({"type": "object", "required": ["goal"], "properties": {
            "goal": {"type": "string", "minLength": 1}, "deadline_s": {"type": "integer", "minimum": 1}}}),
        SHARES,
        move |caller, parameters| {
            let market = market.clone();
            async move {
                let mut request: AskSwarm = read(parameters)?;
                if caller.twin_id.is_some() {
                    request.twin_id = Some(twin_of(&caller, request.twin_id)?);
                }
                Ok(json!(market.ask(request).await.map_err(failed)?))
            }
        },
    )
}

fn ipfs_add(files: ContentNode) -> Native {
    native(
        "ipfs_add",
        "Stores a text where the swarm can fetch it, and returns its CID",
        json!({"type": "object", "required": ["text"], "properties": {"text": {"type": "string"}}}),
        SHARES,
        move |_, mut parameters| {
            let files = files.clone();
            async move {
                let text: String = read(parameters["text"].take())?;
                let body = Box::pin(futures::stream::iter([Ok(text.into_bytes())]));
                Ok(json!(
                    files
                        .add_file(
                            body,
                            Keep {
                                pin: true,
                                ..Keep::default()
                            }
                        )
                        .await
                        .map_err(failed)?
                ))
            }
        },
    )
}

fn ipfs_cat(files: ContentNode) -> Native {
    #[derive(serde::Deserialize)]
    struct In {
        cid: String,
        #[serde(default)]
        offset: usize,
    }
    // Peers see which CID is wanted.
    let annotations = pagi_plugin_host::Annotations {
        open_world: true,
        ..READS
    };
    native(
        "ipfs_cat",
        "Fetches a text by its CID",
        json!({"type": "object", "required": ["cid"], "properties": {
            "cid": {"type": "string"}, "offset": {"type": "integer", "minimum": 0, "description": "bytes to skip"}}}),
        annotations,
        move |_, parameters| {
            let files = files.clone();
            async move {
                let In { cid, offset } = read(parameters)?;
                let file = files
                    .cat(
                        &cid,
                        "",
                        Fetch {
                            timeout_s: Some(20),
                            max_bytes: Some(MAX_FILE_BYTES),
                        },
                    )
                    .await
                    .map_err(failed)?;
                let (mut body, mut bytes) = (file.body, Vec::new());
                while let Some(chunk) = body.try_next().await.map_err(failed)? {
                    bytes.extend(chunk);
                    // Check while reading: a few repeated blocks can expand to a file of any size.
                    if bytes.len() as u64 > MAX_FILE_BYTES {
                        return Err(failed("it is too large; `pagi ipfs get` saves it"));
                    }
                }
                let text = String::from_utf8(bytes)
                    .map_err(|_| failed("it is no text; `pagi ipfs get` saves it"))?;
                let (start, end) = (
                    text.floor_char_boundary(offset),
                    text.floor_char_boundary(offset.saturating_add(PAGE_BYTES)),
                );
                let mut result = json!({"text": text[start..end]});
                if end < text.len() {
                    result["next_offset"] = end.into();
                }
                Ok(result)
            }
        },
    )
}
