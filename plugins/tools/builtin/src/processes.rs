//! The `list_processes` tool.

use pagi_macros::dyn_async;
use pagi_plugin_host::{Caller, NativeTool, ToolError, ToolSpec};
use serde_json::{Value, json};
use sysinfo::{MINIMUM_CPU_UPDATE_INTERVAL, ProcessRefreshKind, ProcessesToUpdate, System};

use crate::{HARMLESS, REQUESTS, blocking};

/// Takes `{by?: "memory"|"cpu", limit?}` and returns `{processes: [{pid, name, memory_mib, cpu_percent}]}`.
/// Command lines are left out, since they often hold secrets.
#[derive(Debug)]
pub struct ListProcesses;

#[dyn_async]
impl NativeTool for ListProcesses {
    fn spec(&self) -> ToolSpec {
        let parameters = json!({"type": "object", "properties": {
            "by": {"enum": ["memory", "cpu"]}, "limit": {"type": "integer", "minimum": 1, "maximum": 500}}});
        ToolSpec::native(
            "list_processes",
            "Lists running programs, the heaviest first",
            parameters,
        )
        .with_annotations(HARMLESS)
        .with_examples(REQUESTS)
    }

    async fn call(&self, _: &Caller, parameters: Value) -> Result<Value, ToolError> {
        blocking(move || {
            let mut system = System::new().map_err(|error| ToolError::failed(error.to_string()))?;
            let wanted = ProcessRefreshKind::nothing()
                .with_cpu()
                .with_memory()
                .without_tasks();
            // Processor use is the difference between two readings.
            let _ = system.refresh_processes_specifics(ProcessesToUpdate::All, true, wanted);
            std::thread::sleep(MINIMUM_CPU_UPDATE_INTERVAL);
            let _ = system.refresh_processes_specifics(ProcessesToUpdate::All, true, wanted);
            let mut all: Vec<_> = system.processes().values().collect();
            all.sort_by_key(|process| std::cmp::Reverse(process.memory()));
            if parameters["by"] == "cpu" {
                all.sort_by(|a, b| b.cpu_usage().total_cmp(&a.cpu_usage()));
            }
            all.truncate(parameters["limit"].as_u64().unwrap_or(15) as usize);
            let rows = all.iter().map(|one| {
                json!({"pid": one.pid().as_u32(), "name": one.name().to_string_lossy(),
                    "memory_mib": one.memory() >> 20, "cpu_percent": one.cpu_usage().round()})
            });
            Ok(json!({"processes": rows.collect::<Value>()}))
        })
        .await
    }
}
