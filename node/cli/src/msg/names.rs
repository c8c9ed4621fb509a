//! `pagi msg names`, and names in place of DIDs in other commands.

use std::slice;

use clap::{Args, Subcommand};
use pagi_api::names::{ChangeNames, LookUpName, NameBinding, NameLookup, NameQuestion, NamedDid};
use time::OffsetDateTime;

use crate::{
    CliError, Context,
    approvals::{can_ask, confirm},
    client::{Client, encode},
    render::{self, Table},
    select::TwinArg,
};

/// `pagi msg names`.
#[derive(Debug, Args)]
pub struct NamesArgs {
    #[command(subcommand)]
    command: Option<NamesCommand>,
    #[command(flatten)]
    twin: TwinArg,
}

#[derive(Debug, Subcommand)]
enum NamesCommand {
    /// Let a name stand for a DID, in place of any other
    Bind {
        /// The name; it need not be the one that the twin announces
        name: String,
        /// The DID, as `pagi twin did` prints it on the other machine
        did: String,
        #[command(flatten)]
        twin: TwinArg,
    },
    /// Drop a binding, so that you are asked about the name again
    Forget {
        /// The name
        name: String,
        #[command(flatten)]
        twin: TwinArg,
    },
}

fn path(twin_id: &str) -> String {
    format!("/names/{}", encode(twin_id))
}

/// Runs `pagi msg names`.
pub(super) async fn names(client: &Client, args: NamesArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut change = ChangeNames::default();
    let of_change = args.command.map(|command| match command {
        NamesCommand::Bind { name, did, twin } => {
            change.bind.push(NamedDid { name, did });
            twin
        }
        NamesCommand::Forget { name, twin } => {
            change.forget.push(name);
            twin
        }
    });
    let twin = of_change.filter(TwinArg::is_given).unwrap_or(args.twin);
    let twin_id = twin.resolve(client).await?.twin_id;
    let bindings: Vec<NameBinding> = match change == ChangeNames::default() {
        true => bindings(client, &twin_id).await?,
        false => client.patch(&path(&twin_id), &change).await?,
    };
    ctx.show(&bindings, || listed(&bindings, ctx))
}

/// The names that a twin has bound.
pub(crate) async fn bindings(client: &Client, twin_id: &str) -> Result<Vec<NameBinding>, CliError> {
    client.get(&path(twin_id)).await
}

fn listed(bindings: &[NameBinding], ctx: &Context) -> String {
    if bindings.is_empty() {
        return "no name is bound; you are asked when you first use one".to_owned();
    }
    let now = OffsetDateTime::now_utc();
    let mut table = Table::new(&["NAME", "DID", "BOUND"]);
    for binding in bindings {
        let bound = render::ago(&binding.bound_at, now);
        table.row([binding.name.clone(), binding.did.clone(), bound]);
    }
    table.render(ctx.width)
}

/// The DID that the user means by `given`, a DID or a name. A new or changed name is asked about at a terminal.
///
/// # Errors
/// [`CliError`] if the name is unknown or ambiguous, or new and not confirmed.
pub(crate) async fn did_of(
    client: &Client,
    twin_id: &str,
    given: String,
    ctx: &Context,
) -> anyhow::Result<String> {
    if given.starts_with("did:") {
        return Ok(given);
    }
    let lookup = format!("{}/lookup", path(twin_id));
    let (known, question) = match client.post(&lookup, &LookUpName { name: given }).await? {
        NameLookup::Known { did, change: None } => return Ok(did),
        NameLookup::Known {
            did,
            change: Some(question),
        } => (Some(did), question),
        NameLookup::Unconfirmed { question } => (None, question),
    };
    let (text, next) = (
        render::clean_line(&question.text),
        how_to_bind(twin_id, &question),
    );
    if !can_ask(ctx) {
        let known = known.ok_or_else(|| CliError::new(&text, &next))?;
        ctx.note(&render::warn(&format!(
            "{text}\nThe key that you know is used; {next}"
        )));
        return Ok(known);
    }
    let is_yes = confirm(&format!("{text}\nLet the name stand for {}?", question.did)).await?;
    let change = ChangeNames::answering(slice::from_ref(&question), is_yes);
    let _: Vec<NameBinding> = client.patch(&path(twin_id), &change).await?;
    let did = if is_yes { Some(question.did) } else { known };
    Ok(did.ok_or_else(|| CliError::new("the name was not bound, and nothing was done", next))?)
}

fn how_to_bind(twin_id: &str, question: &NameQuestion) -> String {
    // Another node chose the name, so it goes into a command only if no shell could read more in it.
    let is_plain = question.name.chars().all(char::is_alphanumeric);
    let name = if is_plain { &question.name } else { "NAME" };
    format!(
        "`pagi msg names bind {name} {} --twin {twin_id:.8}` says yes",
        question.did
    )
}
