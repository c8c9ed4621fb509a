//! `pagi ui`.

use std::{
    io::{self, Write},
    process::{Command, Stdio},
};

use pagi_api::daily::Login;

use crate::Context;

const PAGES: [&str; 10] = [
    "talk",
    "approvals",
    "schedules",
    "messages",
    "memory",
    "tools",
    "swarm",
    "playbook",
    "usage",
    "settings",
];

/// `pagi ui`.
#[derive(Debug, clap::Args)]
pub struct UiArgs {
    /// The page to open
    #[arg(value_parser = PAGES)]
    page: Option<String>,
    /// Only print the address
    #[arg(long)]
    no_open: bool,
}

/// Makes a login, and opens it in the browser.
pub async fn ui(args: UiArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut login: Login = ctx
        .client()?
        .post("/ui/logins", &serde_json::json!({}))
        .await?;
    if let Some(page) = &args.page {
        login.url += &format!("/{page}");
    }
    if !args.no_open
        && !ctx.json
        && let Err(error) = open(&login.url, ctx)
    {
        tracing::debug!(%error, "no browser was started");
    }
    ctx.show(&login, || format!("Open this in your browser if it does not appear. It works once, within five minutes:\n{}", login.url))
}

/// Opens `url` through a private redirect file, since other users of the machine can read a command line.
fn open(url: &str, ctx: &Context) -> io::Result<()> {
    std::fs::create_dir_all(&ctx.data_dir)?;
    let (mut file, path) = (
        tempfile::NamedTempFile::new_in(&ctx.data_dir)?,
        ctx.data_dir.join("login.html"),
    );
    write!(
        file,
        r#"<!doctype html><meta http-equiv="refresh" content="0;url={url}">"#
    )?;
    file.persist(&path)?;
    let opener = if cfg!(target_os = "macos") {
        "open"
    } else {
        "xdg-open"
    };
    Command::new(opener)
        .arg(path)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
}
