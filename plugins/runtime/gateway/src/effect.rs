//! What the user is shown of a call before approving it.

use pagi_api::approvals::Effect;
use pagi_builtin_tools::FILE_TOOLS;
use pagi_plugin_host::ToolSource;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::{Gateway, RUN_SCRIPT};

impl Gateway {
    /// Where a call would run and what it could touch.
    pub fn effect_of(&self, name: &str, parameters: &Value) -> Effect {
        let Some(spec) = self.host().get(name) else {
            return Effect::default();
        };
        let mut touches = self.host().touches(name);
        let path = parameters["path"]
            .as_str()
            .filter(|_| FILE_TOOLS.contains(&name));
        if !spec.annotations.read_only
            && let Some(Ok(path)) = path.map(|path| self.folders.resolve(path))
        {
            touches.push(match path.metadata() {
                Ok(old) => format!("{} (overwrites its {} bytes)", path.display(), old.len()),
                Err(_) => format!("{} (a new file)", path.display()),
            });
        }
        let script = (name == RUN_SCRIPT)
            .then(|| self.script_bytes(parameters))
            .flatten()
            .unwrap_or_default();
        // The store may reorder keys, which must not look like a change.
        let mut definition = json!([
            spec.description,
            spec.parameters,
            spec.plugin_url,
            spec.endpoint,
            touches
        ]);
        definition.sort_all_objects();
        let hash = Sha256::new()
            .chain_update(definition.to_string())
            .chain_update(script)
            .finalize();
        Effect {
            fingerprint: (spec.source != ToolSource::Native).then(|| hex::encode(hash)),
            server: match spec.source {
                ToolSource::Server { name } => Some(name),
                _ => None,
            },
            touches,
            paths: path
                .map(|path| self.folders.spellings(path))
                .unwrap_or_default(),
        }
    }
}
