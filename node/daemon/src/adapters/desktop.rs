//! Notifications on the user's desktop.

use std::{path::Path, process::Command};

/// Shows a notification in the background. A click opens `page` of the web interface of the node in `data_dir`.
pub fn notify(title: String, body: String, page: &str, data_dir: &Path) {
    let mut open = Command::new(crate::process::own_file());
    open.args(["ui", page, "--data-dir"])
        .arg(data_dir)
        .env_remove("PAGI_CONTROL");
    tokio::task::spawn_blocking(move || {
        if let Err(error) = pagi_twin::actuator::notify_and_open(&title, &body, open) {
            tracing::debug!(%error, "a notification was not shown on the desktop");
        }
    });
}
