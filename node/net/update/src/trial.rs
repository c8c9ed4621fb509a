//! A new build's trial on a copy of the data directory.

use std::{fs, io, path::Path, process::Stdio, time::Duration};

use pagi_api::updates::UpdateStage;
use tokio::{process::Command, time::timeout};

const SELF_TEST_TIMEOUT: Duration = Duration::from_secs(120);
/// Folders left out of the copy: they are large, and the self-test does not read them.
const NOT_COPIED: [&str; 7] = [
    "updates",
    "models",
    "compiled",
    "twins",
    "plugins",
    "snapshots",
    "replaced",
];

/// Where an update failed, and why.
pub(crate) struct Failure(pub(crate) UpdateStage, pub(crate) String);

/// A copy that is removed when dropped, since it holds the keys.
struct Scratch<'a>(&'a Path);

impl Drop for Scratch<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(self.0);
    }
}

/// Runs the self-test of the new build and then that of the old one, on the same copy. If the old one passes, a
/// rollback needs no backup and loses nothing.
pub(crate) async fn run(
    data_dir: &Path,
    copy: &Path,
    [new, old]: [&Path; 2],
    passphrase_file: Option<&Path>,
) -> Result<(), Failure> {
    let _scratch = Scratch(copy);
    copy_folder(data_dir, copy, &NOT_COPIED).map_err(|error| {
        Failure(
            UpdateStage::Trial,
            format!("the data could not be copied for a trial: {error}"),
        )
    })?;
    self_test(new, copy, passphrase_file)
        .await
        .map_err(|error| {
            Failure(
                UpdateStage::Trial,
                format!("it failed on a copy of the data: {error}"),
            )
        })?;
    self_test(old, copy, passphrase_file)
        .await
        .map_err(|error| {
            Failure(
                UpdateStage::Compatibility,
                format!(
                    "there would be no way back, so install it by hand after a backup: {error}"
                ),
            )
        })
}

async fn self_test(program: &Path, copy: &Path, passphrase_file: Option<&Path>) -> io::Result<()> {
    let mut command = Command::new(program);
    command
        .args(["update", "self-test", "--data-dir"])
        .arg(copy)
        .envs(passphrase_file.map(|file| ("PAGI_PASSPHRASE_FILE", file)))
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = timeout(SELF_TEST_TIMEOUT, command.output()).await??;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!(
        "{:.300} ({})",
        said.lines().next().unwrap_or("no message"),
        output.status
    )))
}

/// Follows links, so that nothing in the copy leads back to the original.
fn copy_folder(from: &Path, to: &Path, except: &[&str]) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        let (from, to) = (from.join(&name), to.join(&name));
        if except.iter().any(|skipped| name == *skipped) {
            continue;
        }
        // Blocks never change and may be gigabytes, so they are hard-linked.
        let is_block = from
            .extension()
            .is_some_and(|extension| extension == "data");
        if from.is_dir() {
            copy_folder(&from, &to, &[])?;
        } else if from.is_file() && !(is_block && fs::hard_link(&from, &to).is_ok()) {
            fs::copy(&from, &to)?;
        }
    }
    fs::set_permissions(to, fs::metadata(from)?.permissions())
}
