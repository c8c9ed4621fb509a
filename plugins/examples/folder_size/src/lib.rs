//! A component in Rust. Run `./build.sh`, then `pagi plugin install . --read DIR`.

use std::{fs, io, path::PathBuf};

use serde_json::{Value, json};

wit_bindgen::generate!({ path: "../wit", world: "plugin" });

const LISTED_FILES: usize = 10;

struct Plugin;
export!(Plugin);

impl Guest for Plugin {
    fn call(_tool: String, parameters: String) -> Result<String, String> {
        let parameters: Value =
            serde_json::from_str(&parameters).map_err(|error| error.to_string())?;
        let path = parameters["path"].as_str().ok_or("path is missing")?;
        measure(path.into())
            .map(|result| result.to_string())
            .map_err(|error| format!("cannot read {path}: {error}"))
    }
}

/// Walks the folder without following links, which could form a loop.
fn measure(root: PathBuf) -> io::Result<Value> {
    let (mut files, mut bytes, mut largest) = (0_u64, 0_u64, Vec::new());
    let mut folders = vec![root];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            if metadata.is_dir() {
                folders.push(entry.path());
            } else if metadata.is_file() {
                files += 1;
                bytes = bytes.saturating_add(metadata.len());
                let rank = largest.partition_point(|(size, _)| *size >= metadata.len());
                largest.insert(rank, (metadata.len(), entry.path()));
                largest.truncate(LISTED_FILES);
            }
        }
    }
    let largest: Vec<Value> = largest
        .iter()
        .map(|(size, path)| json!({"path": path.to_string_lossy(), "bytes": size}))
        .collect();
    Ok(json!({"files": files, "bytes": bytes, "largest": largest}))
}
