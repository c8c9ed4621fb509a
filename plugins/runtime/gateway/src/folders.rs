//! The folders that are open to the file tools.

use std::path::{Path, PathBuf};

use pagi_api::{ApiError, now_text, tools::SetFolder};
use pagi_builtin_tools::Folders;
use pagi_plugin_host::{ToolError, ToolHost};
use pagi_store::{AuditRecord, Batch, Store};

use crate::Gateway;

const DOCUMENT: &str = "open_folders";

/// Registers the file tools over the folders that were open before.
pub(super) fn restore(host: &ToolHost, store: &Store) -> Result<Folders, ToolError> {
    let folders = Folders::new(host.config().secret_paths());
    let stored = store
        .document(DOCUMENT)
        .map_err(|error| ToolError::failed(error.to_string()))?;
    folders.set(
        stored
            .and_then(|list| serde_json::from_value(list).ok())
            .unwrap_or_default(),
    );
    for tool in folders.tools() {
        host.register_native(tool)?;
    }
    Ok(folders)
}

/// The canonical path of an existing folder.
pub(super) fn real_folder(path: &Path) -> Result<PathBuf, ApiError> {
    let real = path
        .canonicalize()
        .ok()
        .filter(|real| path.is_absolute() && real.is_dir());
    real.ok_or_else(|| {
        ApiError::invalid(format!(
            "{} is no folder on the node's machine",
            path.display()
        ))
    })
}

impl Gateway {
    /// The open folders.
    pub fn folders(&self) -> Vec<PathBuf> {
        self.folders.list()
    }

    /// Opens or closes a folder, durably and audited. Returns the open ones.
    ///
    /// # Errors
    /// [`ApiError::Invalid`] for opening a path that is not a folder, or closing a folder that is not open.
    pub async fn set_folder(&self, request: SetFolder) -> Result<Vec<PathBuf>, ApiError> {
        let _one = self.registering.lock().await;
        let mut open = self.folders();
        let real = real_folder(&request.path);
        // A folder that was deleted can still be closed.
        let path = if request.open {
            real?
        } else {
            real.unwrap_or(request.path)
        };
        match (request.open, open.contains(&path)) {
            (true, true) => {}
            (true, false) => open.push(path.clone()),
            (false, true) => open.retain(|folder| *folder != path),
            (false, false) => {
                return Err(ApiError::invalid(format!(
                    "{} is not among the open folders",
                    path.display()
                )));
            }
        }
        let action = if request.open {
            "folder_opened"
        } else {
            "folder_closed"
        };
        let audit = AuditRecord::new(now_text(), "user", action, "done")
            .with_detail(path.to_string_lossy().into());
        let document = serde_json::to_value(&open).map_err(ApiError::internal)?;
        self.store()
            .write(Batch::new().document(DOCUMENT, document).audit(audit))
            .await?;
        self.folders.set(open.clone());
        Ok(open)
    }
}
