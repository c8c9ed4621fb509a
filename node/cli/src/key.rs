//! `pagi key`: the private keys of a node and its twins. All but `rotate` work on the data directory
//! of a node that is not running.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pagi_api::trust::RotatedKey;
use pagi_identity::KeyStore;
use pagi_store::{Store, StoreError};
use serde_json::json;

use super::{CliError, Context, select::TwinArg};
use crate::{
    client::encode,
    passphrase::{self, Source},
    render, store_advice,
};

/// Where a passphrase comes from.
#[derive(Clone, Debug, Default, Args)]
pub struct PassphraseArg {
    /// Read the passphrase of the keys from this file [default: PAGI_PASSPHRASE, or it is asked for]
    #[arg(long, value_name = "FILE", env = "PAGI_PASSPHRASE_FILE")]
    pub passphrase_file: Option<PathBuf>,
}

impl PassphraseArg {
    /// The passphrase source that the argument selects.
    pub fn source(&self) -> Source {
        Source {
            file: self.passphrase_file.clone(),
        }
    }
}

/// `pagi key …`.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Say how the keys are kept
    Show,
    /// Put the keys under a passphrase, or change it
    Encrypt(EncryptArgs),
    /// Keep the keys as they are, in files only their owner may read
    Decrypt {
        #[command(flatten)]
        passphrase: PassphraseArg,
    },
    /// Give a twin another key, signed by the old one and the new one, and tell the swarm
    Rotate {
        #[command(flatten)]
        twin: TwinArg,
    },
}

/// `pagi key encrypt`.
#[derive(Debug, Args)]
pub struct EncryptArgs {
    /// Read the new passphrase from this file [default: PAGI_PASSPHRASE, or it is asked for]
    #[arg(long, value_name = "FILE")]
    new_passphrase_file: Option<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseArg,
}

/// Runs a `pagi key` command.
pub async fn key(command: KeyCommand, ctx: &Context) -> anyhow::Result<()> {
    match command {
        KeyCommand::Show => {
            let encrypted = KeyStore::needs_passphrase(&ctx.data_dir.join("keys"));
            let document = json!({"encrypted": encrypted, "dir": ctx.data_dir.join("keys")});
            ctx.show(&document, || told(encrypted).to_owned())
        }
        KeyCommand::Encrypt(args) => encrypt(args, ctx).await,
        KeyCommand::Decrypt { passphrase } => {
            let store = idle(ctx)?;
            let mut keys = passphrase::open_keys(&ctx.data_dir, &passphrase.source())?;
            keys.decrypt()
                .map_err(|error| passphrase::explain(&error))?;
            store.close().await;
            ctx.show(&json!({"encrypted": false}), || told(false).to_owned())
        }
        KeyCommand::Rotate { twin } => {
            let client = ctx.client()?;
            let twin = twin.resolve(&client).await?;
            let path = format!("/twins/{}/rotate", encode(&twin.twin_id));
            let rotated: RotatedKey = client.post(&path, &json!({})).await?;
            ctx.show(&rotated, || {
                format!(
                    "{} {}\nin place of {}",
                    render::good("in force:"),
                    render::clean_line(&rotated.new),
                    render::clean_line(&rotated.old)
                )
            })
        }
    }
}

fn told(encrypted: bool) -> &'static str {
    if encrypted {
        "the keys are encrypted under a passphrase"
    } else {
        "the keys are plain files that only their owner may read (mode 0600); `pagi key encrypt` puts \
         them under a passphrase"
    }
}

/// Opens the store, which also guarantees that no node is using the data directory.
fn idle(ctx: &Context) -> Result<Store, CliError> {
    if !ctx.data_dir.join("keys").exists() && !ctx.data_dir.exists() {
        std::fs::create_dir_all(&ctx.data_dir).map_err(|error| {
            CliError::new(
                format!("cannot use {}: {error}", ctx.data_dir.display()),
                "choose another directory with --data-dir DIR",
            )
        })?;
    }
    Store::open(&ctx.data_dir).map_err(|error| {
        let next = match error {
            StoreError::InUse { .. } => "stop the node that uses it first".to_owned(),
            _ => store_advice(&error),
        };
        CliError::new(
            format!("the data directory cannot be used now: {error}"),
            next,
        )
    })
}

async fn encrypt(args: EncryptArgs, ctx: &Context) -> anyhow::Result<()> {
    let EncryptArgs {
        new_passphrase_file,
        passphrase,
    } = args;
    let store = idle(ctx)?;
    pagi_update::UpdateFolder::of(&ctx.data_dir).remove_trial();
    let (mut keys, old) = passphrase::unlock_keys(&ctx.data_dir, &passphrase.source())?;
    let source = Source {
        file: new_passphrase_file.or(passphrase.passphrase_file),
    };
    let new = source.get_new("New passphrase for the keys: ")?;
    // The source of the old passphrase may have supplied the new one too.
    if old.is_some_and(|old| old.is(&new)) {
        return Err(CliError::usage(
            "the new passphrase is the one that the keys are under already",
            "write another one into a file and name it with --new-passphrase-file FILE",
        )
        .into());
    }
    keys.node_seed()
        .and_then(|_| keys.encrypt(&new))
        .map_err(|error| passphrase::explain(&error))?;
    store.close().await;
    ctx.show(&json!({"encrypted": true}), || {
        format!(
            "{} from now on the node needs the passphrase to start",
            render::good("encrypted:")
        )
    })
}
