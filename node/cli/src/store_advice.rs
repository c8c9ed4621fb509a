//! What to do about the node's store.

use pagi_store::StoreError;

/// What to do about a store that does not open or has stopped working.
pub fn store_advice(error: &StoreError) -> String {
    use std::io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
    let advice = match error {
        StoreError::InUse { .. } => {
            "stop the other node that uses this directory, or choose another --data-dir"
        }
        StoreError::SchemaTooNew { .. } => {
            "start the node with the newer program; its data are left as they are"
        }
        StoreError::Damaged { path, .. } => {
            let path = path.display();
            return format!(
                "restore {path} from a backup. Without one, move that file away: the keys are beside it, \
                 in the folder `keys`, and stay valid, so the node starts with the same identity, but with \
                 no twins, memories, messages or events"
            );
        }
        _ if error.is_out_of_room() => {
            "make room on the disk, then start the node again: what was acknowledged is kept"
        }
        _ if matches!(error.refusal(), Some(PermissionDenied | ReadOnlyFilesystem)) => {
            "make the data directory and the files in it yours to write: another user, such as root, may \
             have started a node there"
        }
        _ => "see whether the disk is failing, then start the node again",
    };
    advice.to_owned()
}
