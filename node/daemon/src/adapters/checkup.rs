//! Verifies the on-disk playbook history of a stopped node.

use std::path::{Path, PathBuf};

use cid::Cid;
use pagi_api::swarm::PlaybookCheck;
use pagi_hive::{
    HiveError, checkup,
    ports::{Content, FetchError, NetworkError},
};
use pagi_macros::dyn_async;
use pagi_playbook::{Genesis, Verification};
use pagi_store::Store;

use pagi_cli::{CliError, config::Config, swarms};

/// The blocks in a data directory.
struct OnDisk(PathBuf);

#[dyn_async]
impl Content for OnDisk {
    async fn put(&self, _: Vec<u8>) -> Result<Cid, NetworkError> {
        Err(NetworkError("the node does not run".to_owned()))
    }

    async fn get(&self, cid: &Cid, _: &[String]) -> Result<Vec<u8>, FetchError> {
        Ok(self.held(cid).await?)
    }

    async fn held(&self, cid: &Cid) -> Result<Vec<u8>, NetworkError> {
        pagi_swarm::stored_block(&self.0, cid)
            .map_err(|error| NetworkError(format!("it cannot be read on this node: {error}")))
    }
}

/// Converts a verification result into a report for the user.
///
/// # Errors
/// Passes on any error that is not about the history.
pub fn told(
    checked: Result<Verification, HiveError>,
    (head, revisions): (String, usize),
) -> Result<PlaybookCheck, HiveError> {
    let (valid, revisions, problem) = match checked {
        Ok(checked) => (true, checked.revisions, None),
        Err(error @ (HiveError::History(_) | HiveError::Foundation(_) | HiveError::NotACid(_))) => {
            (false, revisions, Some(error.to_string()))
        }
        Err(error) => return Err(error),
    };
    Ok(PlaybookCheck {
        valid,
        revisions,
        head,
        problem,
    })
}

/// Verifies the history in `store`, which belongs to the node in `data_dir`.
///
/// # Errors
/// [`CliError`] if the store cannot be read or the playbook's genesis cannot be determined.
pub async fn stopped(data_dir: &Path, store: &Store) -> Result<PlaybookCheck, CliError> {
    let unreadable = |error: &dyn std::fmt::Display| {
        CliError::new(
            format!("the store: {error}"),
            "restore the data directory from a backup",
        )
    };
    let genesis = genesis(data_dir, store)?;
    let heads = store.heads().map_err(|error| unreadable(&error))?;
    let revisions = store.revisions().map_err(|error| unreadable(&error))?;
    let root = genesis.check().map_err(|error| unreadable(&error))?;
    let head = heads.into_iter().next_back();
    let head = head.unwrap_or_else(|| root.to_string());
    let checked = checkup::verify(genesis, store, &OnDisk(data_dir.to_owned())).await;
    told(checked, (head, revisions.len())).map_err(|error| unreadable(&error))
}

/// The genesis of the playbook in the store.
fn genesis(data_dir: &Path, store: &Store) -> Result<Genesis, CliError> {
    let network = match store.swarm() {
        Ok(Some(network)) => network,
        _ => Config::load(data_dir)?.node.swarm,
    };
    match swarms::find(data_dir, &network)? {
        Some(known) => Ok(known.playbook),
        None => swarms::starter(&network),
    }
}
