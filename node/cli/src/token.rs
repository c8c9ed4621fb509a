//! `pagi token`.

use pagi_api::access::{Grant, Holder, NewToken, Right};
use serde_json::json;

use crate::{
    Context,
    client::encode,
    render::{self, Table},
    select::OptionalTwinArg,
};

/// `pagi token`.
#[derive(Debug, clap::Args)]
pub struct TokenArgs {
    #[command(subcommand)]
    command: Option<TokenCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum TokenCommand {
    /// Make a token for another person or program; it is shown only once
    Create {
        /// Whose it is
        name: String,
        /// What it may do, with commas: read, ask, approve, admin
        #[arg(long, value_delimiter = ',', default_value = "read")]
        rights: Vec<Right>,
        #[command(flatten)]
        twin: OptionalTwinArg,
    },
    /// List the tokens that were made
    List,
    /// End a token at once, with its streams and browser logins
    Revoke {
        /// The token's name
        name: String,
    },
}

/// Prints the control token, or manages other users' tokens.
pub async fn token(args: TokenArgs, ctx: &Context) -> anyhow::Result<()> {
    let Some(command) = args.command else {
        let token = ctx.token()?;
        return ctx.show(&json!({ "token": token }), || token.clone());
    };
    let client = ctx.client()?;
    match command {
        TokenCommand::Create { name, rights, twin } => {
            let grant = Grant {
                name,
                rights: rights.into_iter().collect(),
                twin_id: twin.resolve(&client).await?,
            };
            let made: NewToken = client.post("/tokens", &grant).await?;
            ctx.show(&made, || {
                ctx.note("Copy the token now; it cannot be shown again.");
                made.token.clone()
            })
        }
        TokenCommand::List => {
            let tokens: Vec<Holder> = client.get("/tokens").await?;
            ctx.show(&tokens, || {
                table(
                    &tokens,
                    "No tokens but the node's own. `pagi token create NAME` makes one.",
                    ctx,
                )
            })
        }
        TokenCommand::Revoke { name } => {
            let gone: Holder = client.delete(&format!("/tokens/{}", encode(&name))).await?;
            ctx.show(&gone, || format!("The token `{name}` is revoked."))
        }
    }
}

/// A table of tokens or phones, or the text `none` if there are no holders.
pub fn table(holders: &[Holder], none: &str, ctx: &Context) -> String {
    if holders.is_empty() {
        return none.to_owned();
    }
    let mut table = Table::new(&["NAME", "RIGHTS", "ADDED", "TWIN"]);
    for Holder { grant, created_at } in holders {
        let rights: Vec<_> = grant.rights.iter().map(Right::to_string).collect();
        table.row([
            grant.name.clone(),
            rights.join(","),
            render::ago(created_at, time::OffsetDateTime::now_utc()),
            grant.twin_id.as_deref().unwrap_or("all").to_owned(),
        ]);
    }
    table.render(ctx.width)
}
