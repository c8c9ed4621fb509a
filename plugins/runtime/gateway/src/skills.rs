//! Skills as tools: a model sees the descriptions of those that fit a goal, and calls one to read it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use pagi_builtin_tools::{Folders, part_of};
use pagi_macros::dyn_async;
use pagi_plugin_host::{
    Annotations, Caller, NativeTool, ToolError, ToolSource, ToolSpec, run_program,
};
use pagi_sandbox::Sandbox;
use pagi_skills::{SKILL_FILE, Skill};
use serde_json::{Value, json};

use crate::Gateway;

/// The tool that runs a script of a skill.
pub const RUN_SCRIPT: &str = "run_skill_script";

fn usable(data_dir: &Path) -> impl Iterator<Item = Skill> {
    pagi_skills::find(data_dir)
        .into_iter()
        .filter_map(|(_, skill)| skill.ok())
}

fn failed(error: impl std::fmt::Display) -> ToolError {
    ToolError::failed(error.to_string())
}

/// The skill and the script that a call names.
fn script(data_dir: &Path, parameters: &Value) -> Result<(Skill, PathBuf), ToolError> {
    let skill = usable(data_dir)
        .find(|skill| parameters["skill"] == skill.name)
        .ok_or_else(|| failed("there is no such skill"))?;
    let file = skill
        .file(parameters["script"].as_str().unwrap_or_default())
        .map_err(failed)?;
    Ok((skill, file))
}

impl Gateway {
    /// Rescans the skill folders. If two skills have the same name, the first wins.
    pub fn refresh_skills(&self) {
        let mut tools: Vec<Arc<dyn NativeTool>> = usable(&self.data_dir)
            .map(|skill| Arc::new(ReadSkill(skill)) as _)
            .collect();
        if !tools.is_empty() {
            tools.push(Arc::new(RunScript {
                data_dir: self.data_dir.clone(),
                folders: self.folders.clone(),
            }));
        }
        self.host().replace_source(&ToolSource::Skill, tools);
    }

    /// The script that a call names, and the other files of its skill, which it may load.
    pub(super) fn script_bytes(&self, parameters: &Value) -> Option<Vec<u8>> {
        let (skill, file) = script(&self.data_dir, parameters).ok()?;
        let mut bytes = std::fs::read(file).ok()?;
        bytes.extend(json!(skill.bundle().ok()).to_string().into_bytes());
        Some(bytes)
    }
}

struct ReadSkill(Skill);

#[dyn_async]
impl NativeTool for ReadSkill {
    fn spec(&self) -> ToolSpec {
        let parameters = json!({"type": "object", "properties": {
            "file": {"type": "string", "default": SKILL_FILE}, "offset": {"type": "integer", "minimum": 0}}});
        ToolSpec::native(
            format!("skill__{:.57}", self.0.name),
            format!("Instructions: {}", self.0.description),
            parameters,
        )
        .with_annotations(Annotations {
            read_only: true,
            idempotent: true,
            open_world: false,
        })
    }

    async fn call(&self, _: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let file = self
            .0
            .file(parameters["file"].as_str().unwrap_or(SKILL_FILE))
            .map_err(failed)?;
        let mut part = part_of(
            &tokio::fs::read_to_string(file).await.map_err(failed)?,
            &parameters["offset"],
        );
        part["scripts_run_with"] = RUN_SCRIPT.into();
        Ok(part)
    }
}

struct RunScript {
    data_dir: PathBuf,
    folders: Folders,
}

impl RunScript {
    fn sandbox(&self) -> Sandbox {
        Sandbox::for_user_program(self.folders.closed(), self.folders.list())
    }
}

#[dyn_async]
impl NativeTool for RunScript {
    fn spec(&self) -> ToolSpec {
        let parameters = json!({"type": "object", "required": ["skill", "script"], "properties": {
            "skill": {"type": "string"}, "script": {"type": "string", "description": "such as scripts/run.py"},
            "arguments": {"type": "array", "items": {"type": "string"}}}});
        ToolSpec::native(
            RUN_SCRIPT,
            "Runs a script that the instructions of a skill name",
            parameters,
        )
        .with_annotations(Annotations {
            open_world: true,
            ..Annotations::default()
        })
    }

    fn touches(&self) -> Vec<String> {
        self.sandbox().describe()
    }

    async fn call(&self, _: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let (skill, file) = script(&self.data_dir, &parameters)?;
        let mut command =
            pagi_sandbox::command(match file.extension().and_then(|ending| ending.to_str()) {
                Some("py") => "python3",
                Some("js" | "mjs") => "node",
                Some("sh") => "bash",
                _ => {
                    return Err(failed(
                        "only scripts that end in .py, .js, .mjs or .sh can be run",
                    ));
                }
            });
        command
            .arg(file)
            .args(
                parameters["arguments"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_str),
            )
            .current_dir(&skill.folder);
        if Sandbox::is_available() {
            let mut sandbox = self.sandbox();
            sandbox.read.push(skill.folder);
            sandbox.apply(&mut command).map_err(failed)?;
        }
        Ok(json!({"text": String::from_utf8_lossy(&run_program(command, b"").await?)}))
    }
}
