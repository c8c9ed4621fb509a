//! Installing and removing plugins. A folder is copied, tested in a separate host, and only then loaded.
//!
//! Installed plugins live in `plugins` in the data directory and are loaded at every start. The copy is made in a
//! temporary folder there and then renamed, so that a crash leaves a complete plugin or none.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use pagi_api::{
    ApiError, Thing, now_text,
    tools::{BRIDGES, InstallPlugin, Plugin, Powers},
};
use pagi_plugin_host::{Discovery, HostConfig, ToolError, ToolHost};
use pagi_store::{AuditRecord, Batch, Store};
use serde_json::json;

use crate::{Gateway, api_error};

/// Key prefix of the stored plugin powers; the plugin's name follows.
const POWERS: &str = "plugin_powers/";
/// Maximum number of files and folders in a plugin.
const MAX_ENTRIES: usize = 256;
/// Maximum total size of a plugin, in bytes.
const MAX_BYTES: u64 = 64 * 1024 * 1024;
/// Maximum folder depth in a plugin.
const MAX_DEPTH: usize = 8;
/// Name prefix of the temporary folders for unfinished copies and removed plugins.
const UNFINISHED: &str = ".pagi-";

/// Why a folder cannot be installed.
#[derive(Debug, thiserror::Error)]
enum CopyError {
    /// A file system operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path that failed.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A link or a device.
    #[error("{} is neither a plain file nor a folder", path.display())]
    Kind {
        /// The path of the entry.
        path: PathBuf,
    },
    /// The folder exceeds a limit on size, file count or depth.
    #[error("it is larger than {MAX_BYTES} bytes, {MAX_ENTRIES} files or {MAX_DEPTH} folders deep")]
    TooLarge,
}

/// The plugins of a discovery as the API shows them.
pub(super) fn shown(found: Discovery, installed: bool) -> Vec<Plugin> {
    let loaded = found.loaded.into_iter().map(|plugin| Plugin {
        name: plugin.name,
        version: plugin.version,
        tools: plugin.tools,
        path: plugin.dir.display().to_string(),
        installed,
        error: None,
        powers: plugin.powers,
        needs: plugin.needs,
    });
    let failed = found.failed.into_iter().map(|plugin| Plugin {
        name: plugin
            .dir
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default(),
        version: String::new(),
        tools: Vec::new(),
        powers: Vec::new(),
        needs: Vec::new(),
        path: plugin.dir.display().to_string(),
        installed,
        error: Some(plugin.error.to_string()),
    });
    loaded.chain(failed).collect()
}

/// Makes the folder of installed plugins, and clears what a crash left in it.
pub(super) fn open_folder(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// Prepares the folder of installed plugins, and tells the host what they were granted.
pub(super) fn restore(host: &ToolHost, store: &Store, installed: &Path) -> Result<(), ToolError> {
    open_folder(installed)
        .map_err(|error| ToolError::failed(format!("{}: {error}", installed.display())))?;
    for (name, powers) in store
        .documents(POWERS)
        .map_err(|error| ToolError::failed(error.to_string()))?
    {
        host.grant(
            installed.join(name.trim_start_matches(POWERS)),
            serde_json::from_value(powers).unwrap_or_default(),
        );
    }
    Ok(())
}

impl Gateway {
    /// Rejects folders that do not exist, or that would expose the node's keys.
    fn check_powers(&self, powers: &Powers) -> Result<(), ApiError> {
        let data_dir = self.data_dir.canonicalize().map_err(ApiError::internal)?;
        for folder in powers.read.iter().chain(&powers.write) {
            let real = super::folders::real_folder(folder)?;
            if data_dir.starts_with(&real) || real.starts_with(&data_dir) {
                return Err(ApiError::invalid(format!(
                    "{} holds the node's own data: grant another folder",
                    folder.display()
                )));
            }
        }
        Ok(())
    }

    /// Copies the plugin into the node and loads it, durably and audited.
    ///
    /// # Errors
    /// [`ApiError::Invalid`] for a folder that is not a plugin or cannot be copied, [`ApiError::Conflict`] if its
    /// name or that of one of its tools is taken, [`ApiError::Forbidden`] if loading the plugin is denied. On
    /// error nothing changes.
    pub async fn install(&self, request: InstallPlugin) -> Result<Plugin, ApiError> {
        match (
            BRIDGES.contains(&request.path.as_str()),
            request.powers == Powers::default(),
        ) {
            (true, true) => return self.bridges.install(&request.path, request.settings).await,
            (false, _) if request.settings.is_empty() => {}
            _ => {
                return Err(ApiError::invalid(
                    "a first-party plugin takes settings (--set) and no powers; a plugin from a folder the reverse",
                ));
            }
        }
        self.check_powers(&request.powers)?;
        let source = PathBuf::from(request.path);
        if !source.is_absolute() {
            return Err(ApiError::invalid(
                "path: give the absolute path of the plugin's folder",
            ));
        }
        let mut found = self.found().write().await;
        let folder = self.installed().to_owned();
        let staging = tempfile::Builder::new()
            .prefix(UNFINISHED)
            .tempdir_in(&folder)
            .map_err(ApiError::internal)?;
        let copy = staging.path().join("plugin");
        let (from, to) = (source.clone(), copy.clone());
        tokio::task::spawn_blocking(move || copy_folder(&from, &to))
            .await
            .map_err(ApiError::internal)?
            .map_err(|error| {
                ApiError::invalid(format!("the folder cannot be installed: {error}"))
            })?;
        let plugin = tried(self.host().config(), staging.path(), &source).await?;
        self.check_names(&plugin, &found)?;
        let target = folder.join(&plugin.name);
        if target.exists() {
            return Err(ApiError::Conflict(format!(
                "{} is there already: move it away",
                target.display()
            )));
        }
        let audit = AuditRecord::new(now_text(), "user", "plugin_installed", "allowed")
            .about(&plugin.name)
            .with_detail(json!({"version": plugin.version, "tools": plugin.tools,
                                "powers": request.powers.describe(), "from": source.display().to_string()}));
        let granted =
            Batch::new().document(format!("{POWERS}{}", plugin.name), json!(request.powers));
        self.host().grant(target.clone(), request.powers);
        fs::rename(&copy, &target).map_err(ApiError::internal)?;
        sync(&folder).map_err(ApiError::internal)?;
        let loaded = shown(self.host().discover(&folder).await, true);
        let installed = loaded
            .iter()
            .find(|other| other.name == plugin.name)
            .cloned();
        let outcome = match installed {
            Some(installed) if installed.error.is_none() => self
                .store()
                .write(granted.audit(audit))
                .await
                .map(|_| installed)
                .map_err(ApiError::from),
            Some(Plugin {
                error: Some(error), ..
            }) => Err(ApiError::invalid(error)),
            _ => Err(ApiError::internal(
                "the plugin was not found where it was put",
            )),
        };
        match outcome {
            Ok(installed) => {
                found.retain(|other| !other.installed);
                found.extend(loaded);
                Ok(installed)
            }
            Err(error) => {
                self.host().unregister_plugin(&plugin.name);
                fs::remove_dir_all(&target).map_err(ApiError::internal)?;
                Err(error)
            }
        }
    }

    /// Refuses a plugin whose name, or that of one of its tools, is taken.
    fn check_names(&self, plugin: &Plugin, found: &[Plugin]) -> Result<(), ApiError> {
        if let Some(other) = found.iter().find(|other| other.name == plugin.name) {
            return Err(ApiError::Conflict(format!(
                "there is a plugin `{}` already, in {}: remove it first",
                plugin.name, other.path
            )));
        }
        let mut tools = plugin.tools.iter();
        match tools.find(|tool| self.host().get(tool).is_some()) {
            Some(taken) => Err(ApiError::Conflict(format!(
                "there is a tool `{taken}` already; the plugin cannot have another of this name"
            ))),
            None => Ok(()),
        }
    }

    /// Removes an installed plugin: its folder, its tools and their grants, so that another plugin with the same
    /// tool names does not inherit the grants. Audited.
    ///
    /// # Errors
    /// [`ApiError::NotFound`], [`ApiError::Conflict`] for a plugin that was not installed.
    pub async fn remove(&self, name: &str) -> Result<Plugin, ApiError> {
        if let Some(bridge) = self.bridges.remove(name).await? {
            return Ok(bridge);
        }
        let mut found = self.found().write().await;
        let mut named = found.iter().filter(|plugin| plugin.name == name);
        let Some(plugin) = named.clone().find(|plugin| plugin.installed).cloned() else {
            return Err(match named.next() {
                Some(other) => ApiError::Conflict(format!(
                    "the plugin `{name}` was not installed but found in {}: take it away there",
                    other.path
                )),
                None => ApiError::NotFound {
                    what: Thing::Plugin,
                    id: name.chars().take(64).collect(),
                },
            });
        };
        let trash = tempfile::Builder::new()
            .prefix(UNFINISHED)
            .tempdir_in(self.installed())
            .map_err(ApiError::internal)?;
        let audit = AuditRecord::new(now_text(), "user", "plugin_removed", "allowed")
            .about(name)
            .with_detail(json!({"version": plugin.version, "tools": plugin.tools}));
        let batch = plugin
            .tools
            .iter()
            .fold(Batch::new(), |batch, tool| batch.revoke(tool))
            .document_gone(format!("{POWERS}{name}"))
            .audit(audit);
        self.store().write(batch).await?;
        fs::rename(&plugin.path, trash.path().join("plugin")).map_err(ApiError::internal)?;
        sync(self.installed()).map_err(ApiError::internal)?;
        self.host().unregister_plugin(name);
        found.retain(|other| other.path != plugin.path);
        if let Err(error) = trash.close() {
            tracing::warn!(%error, "what was removed is deleted at the next start");
        }
        Ok(plugin)
    }
}

/// Test-loads the one plugin below `staging` in a temporary host.
async fn tried(config: &HostConfig, staging: &Path, source: &Path) -> Result<Plugin, ApiError> {
    let trial = ToolHost::new(config.clone()).map_err(api_error)?;
    let mut found = trial.discover(staging).await;
    if let Some(failed) = found.failed.pop() {
        return Err(match failed.error {
            ToolError::Denied { reason } => ApiError::Forbidden(reason),
            other => ApiError::invalid(format!("the plugin cannot be used: {other}")),
        });
    }
    shown(found, true)
        .pop()
        .ok_or_else(|| ApiError::invalid(format!("{} holds no manifest.toml", source.display())))
}

/// Copies regular files and folders, and syncs them to disk.
fn copy_folder(from: &Path, to: &Path) -> Result<(), CopyError> {
    let mut left = (MAX_ENTRIES, MAX_BYTES);
    copy_into(from, to, MAX_DEPTH, &mut left)
}

fn copy_into(
    from: &Path,
    to: &Path,
    depth: usize,
    left: &mut (usize, u64),
) -> Result<(), CopyError> {
    let at = |path: &Path| {
        let path = path.to_owned();
        move |source| CopyError::Io { path, source }
    };
    if depth == 0 {
        return Err(CopyError::TooLarge);
    }
    fs::create_dir(to).map_err(at(to))?;
    for entry in fs::read_dir(from).map_err(at(from))? {
        let entry = entry.map_err(at(from))?;
        // Hidden folders hold version control and build tools.
        if entry.file_name().to_string_lossy().starts_with('.') {
            continue;
        }
        let (path, target) = (entry.path(), to.join(entry.file_name()));
        left.0 = left.0.checked_sub(1).ok_or(CopyError::TooLarge)?;
        // The type of the entry itself: symlinks are not followed.
        let kind = entry.file_type().map_err(at(&path))?;
        if kind.is_dir() {
            copy_into(&path, &target, depth - 1, left)?;
        } else if kind.is_file() {
            let mut source = File::open(&path).map_err(at(&path))?;
            let mut copy = File::create_new(&target).map_err(at(&target))?;
            let mut bounded = io::Read::take(&mut source, left.1.saturating_add(1));
            let copied = io::copy(&mut bounded, &mut copy).map_err(at(&path))?;
            left.1 = left.1.checked_sub(copied).ok_or(CopyError::TooLarge)?;
            let mode = source.metadata().map_err(at(&path))?.permissions().mode();
            copy.set_permissions(fs::Permissions::from_mode(0o600 | (mode & 0o100)))
                .map_err(at(&target))?;
            copy.sync_all().map_err(at(&target))?;
        } else {
            return Err(CopyError::Kind { path });
        }
    }
    sync(to).map_err(at(to))
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_copied_whole_within_limits_and_without_links() {
        let dir = tempfile::tempdir().unwrap();
        let source = dir.path().join("source");
        fs::create_dir_all(source.join("inner")).unwrap();
        fs::write(source.join("manifest.toml"), "x").unwrap();
        fs::write(source.join("inner/deep"), "y").unwrap();
        let copy = dir.path().join("copy");
        copy_folder(&source, &copy).unwrap();
        assert_eq!(fs::read_to_string(copy.join("inner/deep")).unwrap(), "y");
        let refused = |name: &str| copy_folder(&source, &dir.path().join(name)).unwrap_err();
        assert!(matches!(
            copy_folder(&source.join("none"), &dir.path().join("a")),
            Err(CopyError::Io { .. })
        ));
        #[cfg(unix)]
        {
            std::os::unix::fs::symlink("/etc/passwd", source.join("link")).unwrap();
            assert!(matches!(refused("b"), CopyError::Kind { .. }));
            fs::remove_file(source.join("link")).unwrap();
        }
        for n in 0..MAX_ENTRIES {
            fs::write(source.join(n.to_string()), "").unwrap();
        }
        assert!(matches!(refused("c"), CopyError::TooLarge));
    }

    #[test]
    fn what_a_crash_left_is_cleared() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("plugins");
        open_folder(&folder).unwrap();
        fs::create_dir_all(folder.join(".pagi-x/plugin")).unwrap();
        fs::create_dir_all(folder.join("kept")).unwrap();
        open_folder(&folder).unwrap();
        assert!(folder.join("kept").is_dir() && !folder.join(".pagi-x").exists());
    }
}
