//! Checks of the files a node reads at start, for a node that is not running.

use std::path::Path;

use pagi_store::{Store, StoreError};

use super::{Check, recovery};
use crate::{
    check_restore_finished,
    config::{Config, FILE},
    lost_keys, render, store_advice,
};

/// Checks the configuration, the store and the keys in `dir`. Creates no missing files.
pub(super) fn checks(dir: &Path) -> Vec<Check> {
    let mut checks = Vec::new();
    if dir.join(FILE).is_file() {
        checks.extend(configuration(dir));
    }
    if let Err(error) = check_restore_finished(dir) {
        checks.push(Check::fail("restore", error.cause, error.next));
    } else if Store::exists(dir) {
        checks.extend(store(dir));
    } else {
        checks.extend(recovery::missing_twin(dir, &[]));
    }
    checks
}

/// Checks the configuration file, and that the folders it names exist.
fn configuration(dir: &Path) -> Vec<Check> {
    const NAME: &str = "configuration";
    let config = match Config::load(dir) {
        Ok(config) => config,
        Err(error) => return vec![Check::fail(NAME, error.cause, error.next)],
    };
    let mut checks = vec![Check::ok(NAME, dir.join(FILE).display().to_string())];
    if let Err(error) = config
        .engine(None)
        .and(config.lenders())
        .and(config.borrowers())
    {
        checks.push(Check::fail("inference", error.cause, error.next));
    }
    let folder = &config.plugins.dir;
    if !folder.is_empty() && !Path::new(folder).is_dir() {
        checks.push(Check::fail(
            "plugin folder",
            format!("{folder} is no directory"),
            "make it, or correct PLUGIN_DIR or plugins.dir in config.toml",
        ));
    }
    checks
}

/// Checks that the store opens, and that the keys of the node and the twins in it exist.
fn store(dir: &Path) -> Vec<Check> {
    const NAME: &str = "store";
    let store = match Store::open(dir) {
        Ok(store) => store,
        Err(StoreError::InUse { .. }) => {
            return vec![Check::fail(
                NAME,
                "a process has it open, and yet the node does not answer",
                "end that process: `pagi` may be starting, or hang",
            )];
        }
        Err(error) => {
            return vec![Check::fail(NAME, error.to_string(), store_advice(&error))];
        }
    };
    let mut checks = Vec::new();
    match store.list_twins() {
        Ok(twins) => {
            let detail = format!("opens, with {}", render::count(twins.len(), "twin"));
            checks.push(Check::ok(NAME, detail));
            let ids: Vec<_> = twins.into_iter().map(|twin| twin.twin_id).collect();
            checks.extend(recovery::missing_twin(dir, &ids));
        }
        Err(error) => checks.push(Check::fail(
            NAME,
            error.to_string(),
            store_advice::offer_backup(dir),
        )),
    }
    checks.push(match lost_keys::missing(dir, &store) {
        Ok(()) => Check::ok("keys", "all that the store names are there"),
        Err(error) => Check::fail("keys", error.cause, error.next),
    });
    checks
}

#[cfg(test)]
mod tests {
    use super::{super::Verdict, *};

    fn failed(dir: &Path) -> Vec<&'static str> {
        let failed = |check: &Check| check.status == Verdict::Fail;
        let checks = checks(dir);
        checks
            .iter()
            .filter(|c| failed(c))
            .map(|c| c.name)
            .collect()
    }

    #[test]
    fn a_broken_configuration_and_a_missing_plugin_folder_are_told() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(failed(dir.path()), [""; 0]);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        let file = dir.path().join(FILE);
        std::fs::write(&file, "[node]\nlisten = 3\n").unwrap();
        assert_eq!(failed(dir.path()), ["configuration"]);
        std::fs::write(&file, "[plugins]\ndir = \"/no/such/folder\"\n").unwrap();
        assert_eq!(failed(dir.path()), ["plugin folder"]);
    }

    #[test]
    fn a_damaged_store_is_told() {
        let dir = tempfile::tempdir().unwrap();
        drop(Store::open(dir.path()).unwrap());
        assert_eq!(failed(dir.path()), [""; 0]);
        for entry in std::fs::read_dir(dir.path()).unwrap() {
            let path = entry.unwrap().path();
            if path
                .extension()
                .is_some_and(|extension| extension == "redb")
            {
                std::fs::write(path, "no database").unwrap();
            }
        }
        assert_eq!(failed(dir.path()), ["store"]);
        let checks = checks(dir.path());
        let fix = checks.iter().find_map(|check| check.fix.as_deref());
        assert!(
            fix.is_some_and(|fix| fix.contains("same identity")),
            "{fix:?}"
        );
    }
}
