//! The tool gateway: the plugin host behind grants, egress rules and the store.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use pagi_api::{
    ApiError, Thing, now_text,
    tools::{AllowTool, Plugin, RegisterTool, Tool},
};
use pagi_builtin_tools::{FetchUrl, Folders, ListProcesses};
use pagi_plugin_host::{Annotations, Caller, ToolError, ToolHost, ToolSource, ToolSpec};
use pagi_policy::{Grant, ToolFacts, check_url, decide};
use pagi_store::{AuditRecord, Batch, Store, StoreError, ToolRecord};
use serde_json::{Value, json};
use tokio::sync::{Mutex, RwLock};

use crate::{
    bridges::Bridges,
    plugins::shown,
    views::{unusable, view},
};

/// Other names for tools.
const ALIASES: [(&str, &str); 3] = [
    ("now", "clock"),
    ("swarm_sync_pull_latest_playbook", "hive_pull"),
    ("swarm_sync_push_artifact", "hive_push"),
];

/// Interval at which the plugin folder is polled for changes.
const LOOK_AGAIN: Duration = Duration::from_secs(2);

/// A snapshot of a plugin folder: each manifest and module with its modification time and size.
pub type Sight = BTreeMap<PathBuf, (SystemTime, u64)>;

/// How a gateway is set up.
pub struct GatewayConfig {
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// A folder whose plugins are loaded without being installed.
    pub scan: Option<PathBuf>,
    /// Every twin may call every plugin's tools.
    pub grant_all_plugins: bool,
}

/// The tool gateway.
pub struct Gateway {
    host: ToolHost,
    store: Store,
    pub(super) data_dir: PathBuf,
    pub(super) folders: Folders,
    pub(super) bridges: Bridges,
    grant_all_plugins: bool,
    scan: Option<PathBuf>,
    /// Where installed plugins are.
    installed: PathBuf,
    found: RwLock<Vec<Plugin>>,
    /// Held while a tool is registered or removed: host and store change one after the other.
    pub(super) registering: Mutex<()>,
}

impl Gateway {
    /// Registers the built-in tools and the stored tools that the user registered earlier. A stored tool that can
    /// no longer be registered (its file is gone) is logged and skipped, but stays in the store.
    ///
    /// # Errors
    /// [`ToolError`] where a built-in tool cannot be registered.
    pub async fn open(
        host: ToolHost,
        store: Store,
        config: GatewayConfig,
    ) -> Result<Self, ToolError> {
        pagi_builtin_tools::register_all(&host)?;
        host.register_native(Arc::new(FetchUrl(host.web().clone())))?;
        host.register_native(Arc::new(ListProcesses))?;
        let folders = super::folders::restore(&host, &store)?;
        let installed = config.data_dir.join("plugins");
        super::plugins::restore(&host, &store, &installed)?;
        let records = store
            .list_tools()
            .map_err(|error| ToolError::failed(error.to_string()))?;
        for record in records {
            let spec: ToolSpec = match serde_json::from_value(record.spec) {
                Ok(spec) => spec,
                Err(error) => {
                    tracing::warn!(tool = record.name, %error, "a stored tool cannot be read");
                    continue;
                }
            };
            if let Err(error) = host.register(spec).await {
                tracing::warn!(tool = record.name, %error, "a stored tool cannot be used now");
            }
        }
        Ok(Self {
            bridges: Bridges::open(host.clone(), store.clone(), config.data_dir.clone())?,
            host,
            store,
            folders,
            data_dir: config.data_dir,
            grant_all_plugins: config.grant_all_plugins,
            scan: config.scan,
            installed,
            found: RwLock::default(),
            registering: Mutex::default(),
        })
    }

    /// The plugin host.
    pub fn host(&self) -> &ToolHost {
        &self.host
    }

    /// The store.
    pub(super) fn store(&self) -> &Store {
        &self.store
    }

    /// Where installed plugins are.
    pub(super) fn installed(&self) -> &Path {
        &self.installed
    }

    /// The plugins found. The write lock is held for the whole of a scan, install or removal.
    pub(super) fn found(&self) -> &RwLock<Vec<Plugin>> {
        &self.found
    }

    /// A snapshot of the configured plugin folder; `None` if no folder is configured.
    pub async fn sight(&self) -> Option<Sight> {
        let dir = self.scan.clone()?;
        tokio::task::spawn_blocking(move || sight(&dir)).await.ok()
    }

    /// Reloads the plugins whenever the configured folder changes from `seen`. Returns at once if no folder is
    /// configured.
    pub async fn watch(&self, seen: Option<Sight>) {
        let mut loaded = seen;
        let mut last = loaded.clone();
        while last.is_some() {
            tokio::time::sleep(LOOK_AGAIN).await;
            let now = self.sight().await;
            // Wait for two equal snapshots, since a plugin may still be being copied in.
            if now == last && now != loaded {
                self.discover().await;
                loaded.clone_from(&now);
            }
            last = now;
        }
    }

    /// Loads the plugins in the configured folder, if any, and the installed ones. If a plugin is in both, the
    /// installed one wins. Plugins that are gone are unregistered.
    pub async fn discover(&self) {
        let mut before = self.found.write().await;
        let mut found = Vec::new();
        if let Some(dir) = self.scan.as_ref().filter(|dir| **dir != self.installed) {
            found = shown(self.host.discover(dir).await, false);
        }
        let installed = shown(self.host.discover(&self.installed).await, true);
        let replaced = |plugin: &Plugin| {
            installed
                .iter()
                .any(|other| other.name == plugin.name && other.error.is_none())
        };
        found.retain(|plugin| !replaced(plugin));
        found.extend(installed);
        let names = |plugins: &[Plugin]| {
            let loaded = plugins.iter().filter(|plugin| plugin.error.is_none());
            loaded
                .map(|plugin| plugin.name.clone())
                .collect::<BTreeSet<_>>()
        };
        for gone in names(&before).difference(&names(&found)) {
            self.host.unregister_plugin(gone);
        }
        *before = found;
    }

    /// Plugins found.
    pub async fn plugins(&self) -> Vec<Plugin> {
        let found = self.found.read().await.clone();
        [found, self.bridges.list().await].concat()
    }

    /// Stops the bridge processes when the node shuts down.
    pub async fn end(&self) {
        self.bridges.end().await;
    }

    /// A twin's explicit grants and denials by tool name; empty for the node's user.
    fn grants(&self, twin_id: Option<&str>) -> Result<BTreeMap<String, bool>, StoreError> {
        twin_id.map_or_else(|| Ok(BTreeMap::new()), |twin_id| self.store.grants(twin_id))
    }

    fn grant(
        &self,
        spec: &ToolSpec,
        twin_id: Option<&str>,
        grants: &BTreeMap<String, bool>,
    ) -> Grant {
        let facts = ToolFacts {
            name: &spec.name,
            native: spec.source == ToolSource::Native,
            read_only: spec.annotations.read_only,
            owner_twin: spec.owner_twin.as_deref(),
            default_allowed: !matches!(spec.source, ToolSource::Plugin { .. }),
        };
        decide(&facts, twin_id, grants, self.grant_all_plugins)
    }

    /// Registers a tool durably.
    ///
    /// # Errors
    /// [`ApiError`]; on error nothing changes.
    pub async fn register(&self, request: RegisterTool) -> Result<Tool, ApiError> {
        let definition = request.tool;
        if let Some(twin_id) = &request.twin_id {
            self.require_twin(twin_id)?;
        }
        if is_http(&definition.plugin_url) {
            check_url(&definition.plugin_url, &self.host.config().egress)
                .map_err(|refusal| ApiError::Forbidden(refusal.to_string()))?;
        }
        let annotations = Annotations {
            read_only: definition.is_read_only(),
            idempotent: definition.is_idempotent(),
            open_world: true,
        };
        let spec = ToolSpec {
            name: definition.name,
            description: definition.description,
            plugin_url: definition.plugin_url,
            endpoint: definition.endpoint,
            parameters: if definition.parameters.is_null() {
                json!({"type": "object"})
            } else {
                definition.parameters
            },
            annotations,
            owner_twin: request.twin_id,
            source: ToolSource::Registered,
            examples: definition.examples.into(),
        };
        let _registering = self.registering.lock().await;
        let before = self.host.get(&spec.name);
        let spec = self.host.register(spec).await.map_err(unusable)?;
        let record = ToolRecord {
            name: spec.name.clone(),
            spec: serde_json::to_value(&spec)
                .map_err(|error| ApiError::Internal(error.to_string()))?,
            registered_by: spec.owner_twin.clone(),
        };
        if let Err(error) = self.store.put_tool(record).await {
            // The write failed, so undo the registration.
            self.host.unregister(&spec.name);
            if let Some(before) = before {
                let _ = self.host.register(before).await;
            }
            return Err(ApiError::Internal(error.to_string()));
        }
        Ok(view(spec, None))
    }

    /// Removes a registered tool, durably and audited. Also revokes its grants, so that a later tool of the same
    /// name does not inherit them. Works for a stored tool that can no longer be loaded, too.
    ///
    /// # Errors
    /// [`ApiError::NotFound`], [`ApiError::FixedTool`] for a tool of the node itself or of a plugin.
    pub async fn unregister(&self, name: &str) -> Result<Tool, ApiError> {
        let _registering = self.registering.lock().await;
        let name = real_name(name);
        let spec = match self.host.get(name) {
            Some(spec) => spec,
            None => {
                let record = self.store.get_tool(name).map_err(ApiError::internal)?;
                let record = record.ok_or_else(|| ApiError::NotFound {
                    what: Thing::Tool,
                    id: clip(name),
                })?;
                let mut spec: ToolSpec = serde_json::from_value(record.spec)
                    .unwrap_or_else(|_| ToolSpec::native(name, "", Value::Null));
                spec.source = ToolSource::Registered;
                spec
            }
        };
        match &spec.source {
            ToolSource::Registered => {}
            ToolSource::Skill => {
                return Err(ApiError::FixedTool(format!(
                    "`{name}` belongs to a skill: `pagi skill remove` takes it away"
                )));
            }
            ToolSource::Native => {
                return Err(ApiError::FixedTool(format!(
                    "`{name}` is a tool of the node itself, which stays; `pagi tool allow {name} \
                     --deny` keeps a twin from it"
                )));
            }
            ToolSource::Server { name: server } => {
                return Err(ApiError::FixedTool(format!(
                    "`{name}` is a tool of the MCP server `{server}`: `pagi mcp remove {server}` takes both away"
                )));
            }
            ToolSource::Agent { name: agent } => {
                return Err(ApiError::FixedTool(format!(
                    "`{name}` asks the agent `{agent}`: `pagi agent remove {agent}` takes both away"
                )));
            }
            ToolSource::Plugin { name: plugin, .. } | ToolSource::Bridge { name: plugin } => {
                return Err(ApiError::FixedTool(format!(
                    "`{name}` is a tool of the plugin `{plugin}`: `pagi plugin remove {plugin}` takes \
                     both away"
                )));
            }
        }
        let audit = AuditRecord::new(now_text(), "user", "tool_removed", "allowed")
            .about(name)
            .with_detail(json!({"plugin_url": spec.plugin_url}));
        let batch = Batch::new().remove_tool(name).revoke(name).audit(audit);
        self.store.write(batch).await.map_err(ApiError::internal)?;
        self.host.unregister(name);
        Ok(view(spec, None))
    }

    fn require_twin(&self, twin_id: &str) -> Result<(), ApiError> {
        match self.store.get_twin(twin_id) {
            Ok(Some(_)) => Ok(()),
            Ok(None) => Err(ApiError::NotFound {
                what: Thing::Twin,
                id: twin_id.chars().take(64).collect(),
            }),
            Err(error) => Err(ApiError::Internal(error.to_string())),
        }
    }

    /// Every tool, or those of a twin with whether it may call them.
    ///
    /// # Errors
    /// [`ApiError::NotFound`] for an unknown twin.
    pub fn list(&self, twin_id: Option<&str>) -> Result<Vec<Tool>, ApiError> {
        if let Some(twin_id) = twin_id {
            self.require_twin(twin_id)?;
        }
        let grants = self.grants(twin_id).map_err(ApiError::internal)?;
        self.refresh_skills();
        let mut tools = Vec::new();
        for spec in self.host.list() {
            let allowed = match twin_id {
                None => None,
                // Another twin's tool is not listed until it is granted.
                Some(twin_id)
                    if spec.owner_twin.as_deref().is_some_and(|own| own != twin_id)
                        && !grants.contains_key(&spec.name) =>
                {
                    continue;
                }
                Some(_) => Some(self.grant(&spec, twin_id, &grants).is_allowed()),
            };
            let unreachable = self.host.unreachable(&spec.name);
            tools.push(Tool {
                unreachable,
                ..view(spec, allowed)
            });
        }
        Ok(tools)
    }

    /// Grants or denies a tool to a twin, durably and audited.
    ///
    /// # Errors
    /// [`ApiError::NotFound`] for an unknown twin or tool.
    pub async fn allow(&self, twin_id: &str, request: AllowTool) -> Result<Tool, ApiError> {
        self.require_twin(twin_id)?;
        let spec = self
            .host
            .get(real_name(&request.name))
            .ok_or_else(|| ApiError::NotFound {
                what: Thing::Tool,
                id: request.name.clone(),
            })?;
        let verdict = if request.allowed { "allowed" } else { "denied" };
        let audit = AuditRecord::new(now_text(), "user", "grant_changed", verdict)
            .about(&spec.name)
            .with_detail(json!({"twin_id": twin_id}));
        let batch = Batch::new()
            .allow(twin_id, &spec.name, request.allowed)
            .audit(audit);
        self.store
            .write(batch)
            .await
            .map_err(|error| ApiError::Internal(error.to_string()))?;
        let grants = self
            .grants(Some(twin_id))
            .map_err(|error| ApiError::Internal(error.to_string()))?;
        let grant = self.grant(&spec, Some(twin_id), &grants);
        Ok(view(spec, Some(grant.is_allowed())))
    }

    /// Checks grant and egress rules, and returns the parameters as the tool takes them.
    fn admit(
        &self,
        name: &str,
        twin_id: Option<&str>,
        parameters: Value,
    ) -> Result<Value, ToolError> {
        let name = real_name(name);
        let spec = self
            .host
            .get(name)
            .ok_or_else(|| ToolError::Unknown { name: clip(name) })?;
        let grants = self
            .grants(twin_id)
            .map_err(|error| ToolError::failed(error.to_string()))?;
        if let Grant::Denied { why } = self.grant(&spec, twin_id, &grants) {
            return Err(ToolError::Denied { reason: why });
        }
        if is_http(&spec.plugin_url) {
            check_url(&spec.plugin_url, &self.host.config().egress).map_err(|refusal| {
                ToolError::Denied {
                    reason: refusal.to_string(),
                }
            })?;
        }
        Ok(match parameters {
            Value::Null => json!({}),
            // The prototype wrapped the parameters in an `artifact` field.
            Value::Object(mut wrapped)
                if name == "hive_push" && wrapped.contains_key("artifact") =>
            {
                wrapped.remove("artifact").unwrap_or_default()
            }
            other => other,
        })
    }

    /// Checks a call without making it.
    ///
    /// # Errors
    /// The [`ToolError`] that would keep it from starting.
    pub fn check(
        &self,
        name: &str,
        twin_id: Option<&str>,
        parameters: &Value,
    ) -> Result<(), ToolError> {
        self.host.check_parameters(
            real_name(name),
            &self.admit(name, twin_id, parameters.clone())?,
        )
    }

    /// Calls a tool: grant, egress, schema, then the tool itself.
    ///
    /// # Errors
    /// [`ToolError`].
    pub async fn execute(
        &self,
        name: &str,
        caller: &Caller,
        parameters: Value,
    ) -> Result<Value, ToolError> {
        let parameters = self.admit(name, caller.twin_id.as_deref(), parameters)?;
        self.host
            .execute_granted(real_name(name), caller, parameters)
            .await
    }

    /// The tools that a twin may call; those of the node's user for an empty id.
    pub fn allowed(&self, twin_id: &str) -> Vec<ToolSpec> {
        let twin_id = (!twin_id.is_empty()).then_some(twin_id);
        let Ok(grants) = self.grants(twin_id) else {
            return Vec::new();
        };
        let allowed = |spec: &ToolSpec| self.grant(spec, twin_id, &grants).is_allowed();
        self.host.list().into_iter().filter(allowed).collect()
    }

    /// The tools that a twin could call if the user granted them.
    pub fn not_granted(&self, twin_id: &str) -> Vec<ToolSpec> {
        let Ok(grants) = self.grants(Some(twin_id)) else {
            return Vec::new();
        };
        let own = |spec: &ToolSpec| spec.owner_twin.as_deref().is_none_or(|own| own == twin_id);
        let withheld = |spec: &ToolSpec| {
            own(spec)
                && !grants.contains_key(&spec.name)
                && !self.grant(spec, Some(twin_id), &grants).is_allowed()
        };
        self.host.list().into_iter().filter(withheld).collect()
    }

    /// Whether a call of this tool sends its parameters off the node.
    pub fn sends_out(&self, name: &str) -> bool {
        self.host
            .get(real_name(name))
            .is_some_and(|spec| is_http(&spec.plugin_url) || spec.annotations.open_world)
    }
}

/// Takes a snapshot of the readable plugin files in `dir`.
fn sight(dir: &Path) -> Sight {
    let files = |dir: &Path| {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        entries.map(|entry| entry.path())
    };
    let plugins = files(dir).filter(|folder| folder.join("manifest.toml").is_file());
    let told = plugins.flat_map(|folder| files(&folder)).filter(|file| {
        let kind = file.extension();
        kind.is_some_and(|kind| kind == "toml" || kind == "wasm")
    });
    told.filter_map(|file| {
        let about = file.metadata().ok()?;
        Some((file, (about.modified().ok()?, about.len())))
    })
    .collect()
}

/// Whether a tool's address is HTTP(S), and so leaves the node. The scheme is case-insensitive.
fn is_http(plugin_url: &str) -> bool {
    let scheme = plugin_url.trim().split(':').next().unwrap_or_default();
    ["http", "https"]
        .iter()
        .any(|http| scheme.eq_ignore_ascii_case(http))
}

/// The name that a tool is registered under.
pub fn real_name(name: &str) -> &str {
    ALIASES
        .iter()
        .find(|(alias, _)| *alias == name)
        .map_or(name, |(_, real)| real)
}

fn clip(text: &str) -> String {
    text.chars().take(64).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_that_leaves_the_node_is_known_as_such() {
        for url in ["http://x/", "HTTP://x/", " https://x", "hTTps://x"] {
            assert!(is_http(url), "{url}");
        }
        assert!(!is_http("") && !is_http("wasm:///x.wasm") && !is_http("WASM:///x.wasm"));
    }
}
