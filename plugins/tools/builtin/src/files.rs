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
    secrets: Arc<[PathBuf]>,
}

impl Folders {
    /// Starts with no open folders. `secrets` stay closed even inside an open folder.
    #[must_use]
    pub fn new(secrets: Vec<PathBuf>) -> Self {
        Self {
            open: Arc::default(),
            secrets: secrets.into(),
        }
    }

    /// The files and folders that stay closed, with symlinks resolved as they are now.
    #[must_use]
    pub fn closed(&self) -> Vec<PathBuf> {
        let resolved = |path: &PathBuf| real_path(path).unwrap_or_else(|| path.clone());
        self.secrets.iter().map(resolved).collect()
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
    /// [`io::ErrorKind::PermissionDenied`] if it is outside the open folders, or closed.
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
        let real = real_path(&full).ok_or_else(closed)?;
        if !is_within(&real, &open) || real.iter().any(|part| part == "..") {
            return Err(closed());
        }
        if is_within(&real, &self.closed()) {
            let why = "it is a place for keys or passwords, which no tool may use";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        Ok(real)
    }

    /// The ways to write the resolved `path`: in full, from the first open folder, and from `~/`. None if it is
    /// not open.
    #[must_use]
    pub fn spellings(&self, path: &str) -> Vec<String> {
        let Ok(real) = self.resolve(path) else {
            return Vec::new();
        };
        let first = self.list().into_iter().next();
        let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
        let relative = [("", &first), ("./", &first), ("~/", &home)]
            .into_iter()
            .filter_map(|(start, base)| {
                let rest = real.strip_prefix(base.as_ref()?).ok()?;
                Some(format!("{start}{}", rest.display()))
            });
        relative.chain([real.display().to_string()]).collect()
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

/// `path` with the symlinks of its existing part resolved.
fn real_path(path: &Path) -> Option<PathBuf> {
    let existing = path
        .ancestors()
        .find(|part| part.symlink_metadata().is_ok())?;
    let mut real = existing.canonicalize().ok()?;
    real.extend(path.components().skip(existing.components().count()));
    Some(real)
}

fn is_within(path: &Path, folders: &[PathBuf]) -> bool {
    folders.iter().any(|folder| path.starts_with(folder))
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
    let closed = folders.closed();
    for _ in 0..MAX_SEARCHED_ENTRIES {
        let Some(path) = open.pop_if(|_| found.len() < MAX_MATCHES) else {
            break;
        };
        if path.is_symlink() || is_within(&path, &closed) {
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
