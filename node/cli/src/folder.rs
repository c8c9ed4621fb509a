//! `pagi folder`: the folders that twins may work in.

use std::path::PathBuf;

use pagi_api::tools::SetFolder;

use crate::{Context, render};

/// `pagi folder …`.
#[derive(Debug, clap::Subcommand)]
pub enum FolderCommand {
    /// List the open folders
    List,
    /// Let twins read a folder, and change it with your word
    Open {
        /// The folder
        path: PathBuf,
    },
    /// Close a folder again
    Close {
        /// The folder
        path: PathBuf,
    },
}

/// Runs a `pagi folder` command.
pub async fn folder(command: FolderCommand, ctx: &Context) -> anyhow::Result<()> {
    let (client, open) = (ctx.client()?, matches!(command, FolderCommand::Open { .. }));
    let folders: Vec<String> = match command {
        FolderCommand::List => client.get("/folders").await?,
        FolderCommand::Open { path } | FolderCommand::Close { path } => {
            client
                .post(
                    "/folders",
                    &SetFolder {
                        path: std::path::absolute(path)?,
                        open,
                    },
                )
                .await?
        }
    };
    ctx.show(&folders, || match folders.is_empty() {
        true => "no folder is open".to_owned(),
        false => render::clean_text(&format!("open: {}", folders.join("\n      "))),
    })
}
