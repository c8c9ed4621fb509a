//! Reading, writing, listing and searching files, inside the folders that the user opened.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
};

use pagi_macros::dyn_async;
use pagi_plugin_host::{Annotations, Caller, NativeTool, ToolError, ToolSpec};
use serde_json::{Value, json};

use crate::{HARMLESS, REQUESTS, blocking, part_of};

/// The names of the file tools.
pub const FILE_TOOLS: [&str; 4] = ["read_file", "write_file", "list_files", "search_files"];
const MAX_FILE_BYTES: u64 = 8 << 20;
const MAX_SEARCHED_ENTRIES: usize = 20_000;
const MAX_MATCHES: usize = 50;

/// The open folders. Clones share them.
#[derive(Clone, Debug)]
pub struct Folders {
    open: Arc<RwLock<Vec<PathBuf>>>,
    data_dir: PathBuf,
}

impl Folders {
    /// Starts with no open folders. `data_dir` stays closed even inside an open folder.
    #[must_use]
    pub fn new(data_dir: &Path) -> Self {
        Self {
            open: Arc::default(),
            data_dir: data_dir
                .canonicalize()
                .unwrap_or_else(|_| data_dir.to_owned()),
        }
    }

    /// The open folders. Relative paths start in the first.
    #[must_use]
    pub fn list(&self) -> Vec<PathBuf> {
        self.open
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Opens exactly these folders, given as canonical paths.
    pub fn set(&self, folders: Vec<PathBuf>) {
        *self.open.write().unwrap_or_else(PoisonError::into_inner) = folders;
    }

    /// The tools of [`FILE_TOOLS`].
    #[must_use]
    pub fn tools(&self) -> [Arc<dyn NativeTool>; 4] {
        let (text, offset) = (
            json!({"type": "string"}),
            json!({"type": "integer", "minimum": 0}),
        );
        let tool = |name,
                    about,
                    required: &[&str],
                    properties: Value,
                    annotations,
                    run: Run|
         -> Arc<dyn NativeTool> {
            let parameters =
                json!({"type": "object", "required": required, "properties": properties});
            Arc::new(FileTool {
                spec: ToolSpec::native(name, about, parameters)
                    .with_annotations(annotations)
                    .with_examples(REQUESTS),
                folders: self.clone(),
                run,
            })
        };
        let [reads, writes, lists, searches] = FILE_TOOLS;
        [
            tool(
                reads,
                "Reads a text file",
                &["path"],
                json!({"path": text, "offset": offset}),
                HARMLESS,
                read,
            ),
            tool(
                writes,
                "Writes a text file, in place of what it held",
                &["path", "content"],
                json!({"path": text, "content": text}),
                Annotations::default(),
                write,
            ),
            tool(
                lists,
                "Lists the files in a folder, or in all open folders",
                &[],
                json!({"path": text, "offset": offset}),
                HARMLESS,
                list,
            ),
            tool(
                searches,
                "Searches names and contents of files",
                &["query"],
                json!({"query": text, "path": text}),
                HARMLESS,
                search,
            ),
        ]
    }

    /// The canonical form of `path`, with symlinks resolved. The file need not exist.
    ///
    /// # Errors
    /// [`io::ErrorKind::PermissionDenied`] if it is outside the open folders.
    pub fn resolve(&self, path: &str) -> io::Result<PathBuf> {
        let open = self.list();
        let closed = || {
            io::Error::new(
                io::ErrorKind::PermissionDenied,
                "it is in no open folder; `pagi folder open DIR` opens one",
            )
        };
        let full = match path.strip_prefix("~/").zip(std::env::home_dir()) {
            Some((rest, home)) => home.join(rest),
            None => open.first().ok_or_else(closed)?.join(path),
        };
        let existing = full
            .ancestors()
            .find(|part| part.symlink_metadata().is_ok())
            .ok_or_else(closed)?;
        let mut real = existing.canonicalize().map_err(|_| closed())?;
        real.extend(full.components().skip(existing.components().count()));
        let is_open =
            open.iter().any(|folder| real.starts_with(folder)) && !real.starts_with(&self.data_dir);
        if !is_open || real.iter().any(|part| part == "..") {
            return Err(closed());
        }
        Ok(real)
    }

    /// The folder that a call names, or all open ones.
    fn roots(&self, parameters: &Value) -> io::Result<Vec<PathBuf>> {
        let named = self.resolve(text(parameters, "path"))?;
        Ok(if parameters["path"].is_string() {
            vec![named]
        } else {
            self.list()
        })
    }
}

type Run = fn(&Folders, &Value) -> io::Result<Value>;

struct FileTool {
    spec: ToolSpec,
    folders: Folders,
    run: Run,
}

#[dyn_async]
impl NativeTool for FileTool {
    fn spec(&self) -> ToolSpec {
        self.spec.clone()
    }

    async fn call(&self, _: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let (folders, run) = (self.folders.clone(), self.run);
        blocking(move || {
            run(&folders, &parameters).map_err(|error| {
                let reason = format!("{}: {error}", parameters["path"].as_str().unwrap_or("."));
                match error.kind() {
                    io::ErrorKind::PermissionDenied => ToolError::Denied { reason },
                    _ => ToolError::failed(reason),
                }
            })
        })
        .await
    }
}

fn text<'a>(parameters: &'a Value, name: &str) -> &'a str {
    parameters[name].as_str().unwrap_or_default()
}

fn contents(path: &Path) -> io::Result<String> {
    let about = path.symlink_metadata()?;
    if !about.is_file() || about.len() > MAX_FILE_BYTES {
        return Err(io::Error::other(format!(
            "it is no plain file of at most {MAX_FILE_BYTES} bytes"
        )));
    }
    fs::read_to_string(path)
}

fn read(folders: &Folders, parameters: &Value) -> io::Result<Value> {
    Ok(part_of(
        &contents(&folders.resolve(text(parameters, "path"))?)?,
        &parameters["offset"],
    ))
}

fn write(folders: &Folders, parameters: &Value) -> io::Result<Value> {
    let (path, content) = (
        folders.resolve(text(parameters, "path"))?,
        text(parameters, "content"),
    );
    let folder = path
        .parent()
        .filter(|_| !path.is_dir())
        .ok_or(io::ErrorKind::IsADirectory)?;
    fs::create_dir_all(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(content.as_bytes())?;
    if let Ok(before) = path.metadata() {
        file.as_file().set_permissions(before.permissions())?;
    }
    file.as_file().sync_all()?;
    file.persist(&path)?;
    fs::File::open(folder)?.sync_all()?;
    Ok(json!({"text": format!("Wrote {} bytes to {}.", content.len(), path.display())}))
}

fn list(folders: &Folders, parameters: &Value) -> io::Result<Value> {
    let mut lines = Vec::new();
    for root in folders.roots(parameters)? {
        let name = |entry: fs::DirEntry| {
            format!(
                "  {}{}",
                entry.file_name().display(),
                if entry.path().is_dir() { "/" } else { "" }
            )
        };
        let mut names: Vec<String> = fs::read_dir(&root)?.flatten().map(name).collect();
        names.sort();
        lines.push(format!("{}:", root.display()));
        lines.extend(names);
    }
    Ok(part_of(&lines.join("\n"), &parameters["offset"]))
}

fn search(folders: &Folders, parameters: &Value) -> io::Result<Value> {
    let query = text(parameters, "query").to_lowercase();
    let fits = |text: &str| text.to_lowercase().contains(&query);
    let (mut open, mut found) = (folders.roots(parameters)?, Vec::new());
    for _ in 0..MAX_SEARCHED_ENTRIES {
        let Some(path) = open.pop_if(|_| found.len() < MAX_MATCHES) else {
            break;
        };
        if path.is_symlink() || path.starts_with(&folders.data_dir) {
            continue;
        }
        let entries = fs::read_dir(&path).into_iter().flatten().flatten();
        open.extend(
            entries
                .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
                .map(|entry| entry.path()),
        );
        if path
            .file_name()
            .is_some_and(|name| fits(&name.to_string_lossy()))
        {
            found.push(path.display().to_string());
        }
        let content = contents(&path).unwrap_or_default();
        let lines = content
            .lines()
            .zip(1..)
            .filter(|(line, _)| fits(line))
            .take(MAX_MATCHES);
        found.extend(
            lines.map(|(line, number)| format!("{}:{number}: {line:.200}", path.display())),
        );
    }
    if !open.is_empty() || found.len() >= MAX_MATCHES {
        found
            .push("… (the search stopped here; name a smaller folder or a longer text)".to_owned());
    }
    Ok(
        json!({"text": if found.is_empty() { "No file matches.".to_owned() } else { found.join("\n") }}),
    )
}
