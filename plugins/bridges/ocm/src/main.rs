//! The bridge to clusters under Open Cluster Management (OCM).
//!
//! On the node that manages, it is a plugin ([`bridge`]) that writes ManifestWorks to OCM's hub. In a managed
//! cluster, `pagi-ocm follow` runs next to a node and gives it the playbook of its ConfigMap ([`follow`]).

mod bridge;
mod cluster;
mod driver;
mod follow;
mod hub;
mod rollout;
mod tools;
mod work;

use std::{path::Path, process::ExitCode};

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let command = arguments.first().and_then(|word| word.to_str());
    match (command, arguments.get(1..).unwrap_or_default()) {
        (Some("follow"), [data_dir, file]) => follow::run(Path::new(data_dir), Path::new(file)),
        (Some("ready"), [data_dir]) => follow::ready(Path::new(data_dir)),
        (Some("follow" | "ready"), _) => {
            eprintln!("usage: pagi-ocm follow DATA_DIR FILE, or pagi-ocm ready DATA_DIR");
            ExitCode::from(2)
        }
        _ => pagi_bridge::run::<bridge::Ocm>(),
    }
}
