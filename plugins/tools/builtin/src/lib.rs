//! First-party tools that are part of every node.
//!
//! | tool | parameters | answer |
//! |---|---|---|
//! | `system_monitor` | `{include?: ["cpu"\|"memory"\|"disk"\|"load"\|"processes"]}` | figures of this machine |
//! | `calculator` | `{expression: string}` | `{expression, result}` |
//! | `clock` | `{place?: string, date?: string}` | `{text, date, weekday}`, and the time or `days_away` |
//!
//! These only read. [`FetchUrl`], [`ListProcesses`] and the tools of [`Folders`] have wider access, and are
//! registered separately.

mod calculator;
mod clock;
mod expression;
mod fetch_url;
mod files;
mod processes;
mod system_monitor;

pub use calculator::Calculator;
pub use clock::Clock;
pub use expression::{ExpressionError, evaluate};
pub use fetch_url::FetchUrl;
pub use files::{FILE_TOOLS, Folders};
pub use processes::ListProcesses;
pub use system_monitor::SystemMonitor;

use pagi_plugin_host::{Annotations, NativeTool, ToolError, ToolHost};
use std::sync::Arc;

/// The tools of the table above.
#[must_use]
pub fn all() -> Vec<Arc<dyn NativeTool>> {
    vec![
        Arc::new(SystemMonitor),
        Arc::new(Calculator),
        Arc::new(Clock),
    ]
}

/// Registers the tools of [`all`].
///
/// # Errors
/// As [`ToolHost::register_native`], when a name is taken.
pub fn register_all(host: &ToolHost) -> Result<(), ToolError> {
    all()
        .into_iter()
        .try_for_each(|tool| host.register_native(tool))
}

/// Example user requests for these tools.
const REQUESTS: &str = include_str!("requests.tsv");

/// Annotations for a tool that only reads from this machine.
const HARMLESS: Annotations = Annotations {
    read_only: true,
    idempotent: true,
    open_world: false,
};

/// Maximum bytes of a long text returned per call.
const PART_BYTES: usize = 12_000;

/// `{text}` from the byte `offset` on, with `next_offset` if there is more.
#[must_use]
pub fn part_of(text: &str, offset: &serde_json::Value) -> serde_json::Value {
    let start = text.floor_char_boundary(offset.as_u64().unwrap_or(0) as usize);
    let end = text.floor_char_boundary(start + PART_BYTES);
    let part = &text[start..end];
    if end == text.len() {
        return serde_json::json!({"text": part});
    }
    let text = format!(
        "{part}\n… ({} more bytes; read on with offset={end})",
        text.len() - end
    );
    serde_json::json!({"next_offset": end, "text": text})
}

/// Runs slow work off the async threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ToolError> + Send + 'static,
) -> Result<T, ToolError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| ToolError::failed(error.to_string()))?
}
