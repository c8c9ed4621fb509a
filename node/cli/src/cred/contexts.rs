//! `pagi cred context`, and `--context` of `pagi cred verify`.

use std::ffi::OsString;

use clap::Subcommand;
use pagi_api::trust::{AddContext, ContextView};
use serde_json::Value;

use crate::{
    CliError, Context,
    client::{Client, encode},
    context::read_input,
    render::{self, Table},
};

/// `pagi cred context …`.
#[derive(Debug, Subcommand)]
pub enum ContextCommand {
    /// Keep a JSON-LD context, in place of an earlier one with this URL
    Add {
        /// The URL that credentials name it by; it is not fetched
        url: String,
        /// The file with the context; `-` is standard input
        file: OsString,
    },
    /// List the contexts kept here
    List,
    /// Remove a context
    Remove {
        /// Its URL
        url: String,
    },
}

/// Reads `URL=FILE`. A URL is more likely to have a `=` than a file name.
pub(super) fn url_and_file(text: &str) -> Result<(String, OsString), &'static str> {
    match text.rsplit_once('=') {
        Some((url, file)) if !url.is_empty() && !file.is_empty() => {
            Ok((url.to_owned(), file.into()))
        }
        _ => Err("write it as URL=FILE"),
    }
}

/// The context document in a file.
pub(super) fn read(url: &str, file: &OsString) -> Result<Value, CliError> {
    let bad = |why: String| {
        let cause = format!("{}: {why}", file.display());
        CliError::new(cause, "give the JSON-LD document that the URL stands for")
    };
    let document = serde_json::from_str(&read_input(file)?)
        .map_err(|error| bad(format!("the context is not JSON: {error}")))?;
    pagi_credentials::foreign::check_context(url, &document)
        .map_err(|error| bad(error.to_string()))?;
    Ok(document)
}

pub(super) async fn run(
    command: ContextCommand,
    client: &Client,
    ctx: &Context,
) -> anyhow::Result<()> {
    const PATH: &str = "/credentials/contexts";
    let done = |what: &str, context: &ContextView| {
        ctx.show(context, || {
            format!(
                "{} {}",
                render::good(what),
                render::clean_line(&context.url)
            )
        })
    };
    match command {
        ContextCommand::Add { url, file } => {
            let document = read(&url, &file)?;
            done(
                "kept:",
                &client.post(PATH, &AddContext { url, document }).await?,
            )
        }
        ContextCommand::List => {
            let kept: Vec<ContextView> = client.get(PATH).await?;
            ctx.show(&kept, || {
                if kept.is_empty() {
                    return "no contexts are kept here".to_owned();
                }
                let mut table = Table::new(&["URL", "BYTES"]);
                for context in &kept {
                    table.row([context.url.clone(), context.bytes.to_string()]);
                }
                table.render(ctx.width)
            })
        }
        ContextCommand::Remove { url } => {
            let kept: Vec<ContextView> = client.get(PATH).await?;
            let context = kept
                .iter()
                .find(|context| context.url == url)
                .ok_or_else(|| {
                    CliError::new(
                        format!("no context is kept for {}", render::clean_line(&url)),
                        "`pagi cred context list` shows the contexts there are",
                    )
                })?;
            done(
                "removed:",
                &client
                    .delete(&format!("{PATH}/{}", encode(&context.id)))
                    .await?,
            )
        }
    }
}
