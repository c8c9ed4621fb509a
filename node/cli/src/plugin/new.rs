//! `pagi plugin new`: a folder from `plugins/examples/templates` that builds and installs.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use clap::Args;
use serde_json::json;

use crate::{CliError, Context};

/// Maximum length of a plugin name, as the manifest requires.
const LONGEST_NAME: usize = 64;

macro_rules! template {
    ($path:literal) => {
        include_str!(concat!("../../../../plugins/examples/templates/", $path))
    };
}

/// Paths in the new folder, and their text.
type Files = &'static [(&'static str, &'static str)];

const COMMON: Files = &[
    ("manifest.toml", template!("manifest.toml.in")),
    ("wit/plugin.wit", template!("../wit/plugin.wit")),
    (".gitignore", "/.build\n/plugin.wasm\n__pycache__/\n"),
];
const RUST: Files = &[
    ("src/lib.rs", template!("rust/lib.rs")),
    ("Cargo.toml", template!("rust/Cargo.toml.in")),
    (".cargo/config.toml", template!("rust/config.toml")),
    ("build.sh", template!("rust/build.sh")),
];
const PYTHON: Files = &[
    ("app.py", template!("python/app.py")),
    ("build.sh", template!("python/build.sh")),
];
const JS: Files = &[
    ("app.js", template!("js/app.js")),
    ("build.sh", template!("js/build.sh")),
];

/// The language of a new plugin: exactly one.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Language {
    /// Write it in Rust
    #[arg(long)]
    rust: bool,
    /// Write it in Python
    #[arg(long)]
    python: bool,
    /// Write it in JavaScript
    #[arg(long)]
    js: bool,
}

/// Creates the plugin in the current folder and prints the next commands.
pub(super) fn run(name: &str, language: &Language, ctx: &Context) -> anyhow::Result<()> {
    let (files, setup) = match language {
        Language { rust: true, .. } => (RUST, Some("rustup target add wasm32-wasip2")),
        Language { python: true, .. } => (PYTHON, None),
        Language { .. } => (JS, None),
    };
    let parent = std::env::current_dir()?;
    create(&parent, name, files)?;
    let pagi = ctx.program();
    let mut next = Vec::from_iter(setup.map(str::to_owned));
    next.extend([
        format!("{name}/build.sh"),
        format!("{pagi} plugin install {name}"),
        format!("{pagi} tool call {name} name=Ada"),
    ]);
    let made = json!({"name": name, "path": parent.join(name).to_string_lossy(), "next": next});
    ctx.show(&made, || {
        format!("created {name}/; to try it:\n  {}", next.join("\n  "))
    })
}

fn create(parent: &Path, name: &str, files: Files) -> Result<(), CliError> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    if name.len() > LONGEST_NAME
        || !name.starts_with(|c: char| c.is_ascii_alphabetic())
        || !name.chars().all(plain)
    {
        return Err(CliError::usage(
            format!("{name:?} is not a valid plugin name"),
            format!("use up to {LONGEST_NAME} letters, digits, `_` or `-`, starting with a letter"),
        ));
    }
    let failed = |error: io::Error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            CliError::new(format!("{name} already exists"), "choose another name")
        }
        _ => CliError::new(
            format!("cannot create {name}: {error}"),
            "run this in a folder that you can write to",
        ),
    };
    let folder = parent.join(name);
    fs::create_dir(&folder).map_err(failed)?;
    fill(&folder, name, files).map_err(|error| {
        // A partial folder would block the next attempt.
        let _ = fs::remove_dir_all(&folder);
        failed(error)
    })
}

fn fill(folder: &Path, name: &str, files: Files) -> io::Result<()> {
    for (path, text) in COMMON.iter().chain(files) {
        let path = folder.join(path);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        fs::File::options()
            .write(true)
            .create_new(true)
            .mode(if text.starts_with("#!") { 0o777 } else { 0o666 })
            .open(path)?
            .write_all(text.replace("{{name}}", name).as_bytes())?;
    }
    Ok(())
}
