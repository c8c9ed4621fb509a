//! `pagi caller`.

use std::collections::BTreeSet;

use pagi_api::callers::{CallerId, Callers, ChangeCaller, Opened};

use crate::{Context, client::encode, render};

/// `pagi caller`.
#[derive(Debug, clap::Subcommand)]
pub enum CallerCommand {
    /// Show which tools contacts, tasks, tokens and chats get
    List,
    /// Open more tools to one caller
    Allow {
        #[command(flatten)]
        what: CallerTools,
        /// The token or the person in the chat is you, and gets all tools and memories
        #[arg(long)]
        as_owner: bool,
    },
    /// Close tools again; without a tool, all that was opened to the caller
    Revoke(CallerTools),
}

/// A caller and names of tools.
#[derive(Debug, clap::Args)]
pub struct CallerTools {
    /// token:NAME (also for a phone or an A2A agent), contact:DID or chat:@NAME:SERVER
    caller: CallerId,
    /// Names of tools, in which * stands for any text; `recall` opens your notes
    tools: Vec<String>,
}

/// Lists, opens or closes the tools of callers who are not the owner.
pub async fn caller(command: CallerCommand, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    let mut change = ChangeCaller::default();
    let caller = match command {
        CallerCommand::List => {
            let all: Callers = client.get("/callers").await?;
            return ctx.show(&all, || listed(&all));
        }
        CallerCommand::Allow { what, as_owner } => {
            if what.tools.is_empty() && !as_owner {
                let next = format!(
                    "name one, as in: pagi caller allow {} read_file",
                    what.caller
                );
                return Err(crate::CliError::usage("no tool is named", next).into());
            }
            change.allow.extend(what.tools);
            change.is_owner = as_owner.then_some(true);
            what.caller
        }
        CallerCommand::Revoke(what) if what.tools.is_empty() => {
            let mut all: Callers = client.get("/callers").await?;
            change.revoke = all.named.remove(&what.caller).unwrap_or_default().tools;
            change.is_owner = Some(false);
            what.caller
        }
        CallerCommand::Revoke(what) => {
            change.revoke.extend(what.tools);
            what.caller
        }
    };
    let path = format!("/callers/{}", encode(&caller.to_string()));
    let opened: Opened = client.patch(&path, &change).await?;
    ctx.show(&opened, || line(&caller, &opened))
}

fn names(tools: &BTreeSet<String>) -> String {
    let names: Vec<&str> = tools.iter().map(String::as_str).collect();
    match names.is_empty() {
        true => "nothing".to_owned(),
        false => names.join(", "),
    }
}

fn line(caller: &CallerId, opened: &Opened) -> String {
    render::clean_line(&match opened.is_owner {
        true => format!("{caller} counts as you"),
        false => format!("{caller} gets by name: {}", names(&opened.tools)),
    })
}

fn listed(all: &Callers) -> String {
    let defaults = render::fields(&[
        ("contacts", names(&all.harmless)),
        ("tokens, chats", names(&(&all.harmless | &all.personal))),
        ("tasks", names(&all.tasks)),
    ]);
    let mut lines = vec![defaults.trim_end().to_owned(), String::new()];
    lines.extend(
        all.named
            .iter()
            .map(|(caller, opened)| line(caller, opened)),
    );
    if all.named.is_empty() {
        lines.push("Nobody gets more. `pagi caller allow CALLER TOOL` opens a tool.".to_owned());
    }
    lines.join("\n")
}
