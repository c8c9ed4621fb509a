//! `pagi model lend` and `pagi model use --peer`: models between nodes.

use std::collections::BTreeSet;

use clap::Args;
use pagi_api::{membership::Membership, models::ModelsView};
use pagi_messages::Did;
use serde_json::json;

use super::{no_such, reload};
use crate::{
    CliError, Context,
    client::Client,
    config::{self, Config},
    msg::names,
    render::clean_line,
    select,
};

/// `pagi model lend`.
#[derive(Debug, Args)]
pub struct LendArgs {
    /// The nodes: a DID or peer id, or the name of a twin there [default: show who may]
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// No longer let them use it; all of them where none is named
    #[arg(long)]
    stop: bool,
}

/// Changes which nodes may use this node's language model.
pub(super) async fn lend(args: LendArgs, ctx: &Context) -> anyhow::Result<()> {
    let named = nodes(ctx, &args.nodes).await?;
    let mut borrowers: BTreeSet<Did> = Config::load(&ctx.data_dir)?
        .borrowers()?
        .into_iter()
        .collect();
    if args.stop {
        borrowers.retain(|node| !named.is_empty() && !named.contains(node));
    } else {
        borrowers.extend(named);
    }
    config::set_borrowers(&ctx.data_dir, &borrowers)?;
    let running = reload(ctx).await?;
    let model = running.as_ref().and_then(|view| view.lendable.as_deref());
    if running.is_some() && model.is_none() && !borrowers.is_empty() {
        ctx.note(
            "this node has no language model to lend yet: `pagi model list` shows what there is",
        );
    }
    ctx.show(&json!({"model": model, "lends_to": borrowers}), || {
        if borrowers.is_empty() {
            return "no other node may use this node's model; `pagi model lend NODE` lets one"
                .to_owned();
        }
        let listed: String = borrowers.iter().map(|node| format!("\n  {node}")).collect();
        format!(
            "these nodes may use this node's model:{listed}\nthere, `pagi model use {}` takes it",
            model.unwrap_or("NAME")
        )
    })
}

/// The nodes that the user names.
pub(super) async fn nodes(ctx: &Context, names: &[String]) -> anyhow::Result<Vec<Did>> {
    let mut nodes = Vec::new();
    for name in names {
        // Node ids come first, so that a twin cannot impersonate a node by using its id as a name.
        nodes.push(match node_id(name) {
            Some(node) => node,
            None => node_of_twin(ctx, name).await?,
        });
    }
    Ok(nodes)
}

/// Whether the swarm is invitation-only.
async fn is_closed(client: &Client) -> Result<bool, CliError> {
    let membership: Membership = client.get("/swarm/members").await?;
    Ok(membership.admission == "invited")
}

fn node_id(name: &str) -> Option<Did> {
    name.parse().ok().or_else(|| Did::from_peer_id(name).ok())
}

/// The node that a twin lived on when the default twin bound its name.
async fn node_of_twin(ctx: &Context, name: &str) -> anyhow::Result<Did> {
    let client = ctx.client()?;
    let twin_id = select::find(&client, None).await?.twin_id;
    let did = names::did_of(&client, &twin_id, name.to_owned(), ctx).await?;
    let mut bindings = names::bindings(&client, &twin_id).await?.into_iter();
    let node = bindings.find_map(|bound| bound.node.filter(|_| bound.did == did)?.parse().ok());
    let next = "name the node by its DID, which `pagi status` shows there";
    Ok(node.ok_or_else(|| CliError::new(format!("no other node is known for `{name}`"), next))?)
}

/// Warns of those `lenders` that would not answer now.
pub(super) async fn say_who_does_not_lend(
    ctx: &Context,
    model: &str,
    lenders: &[Did],
) -> Result<(), CliError> {
    let view: ModelsView = ctx.client()?.get("/models").await?;
    for lender in lenders {
        let offer = view.peers.iter().find(|peer| peer.node == lender.as_str());
        match offer.and_then(|peer| peer.lends.as_deref()) {
            Some(lent) if lent == model => {}
            Some(lent) => ctx.note(&format!("{lender} lends `{}`, not this model", clean_line(lent))),
            None => ctx.note(&format!("{lender} is away or lends nothing to this node; `pagi model lend` there changes that")),
        }
    }
    Ok(())
}

/// The nodes that currently lend `model` to this one, provided that the swarm is invitation-only.
pub(super) async fn lenders_of(client: &Client, model: &str) -> Result<Vec<Did>, CliError> {
    let view: ModelsView = match client.get("/models").await {
        Err(error) if error.is_node_down => return Err(no_such(model)),
        view => view?,
    };
    let lenders = view
        .peers
        .iter()
        .filter(|peer| peer.lends.as_deref() == Some(model));
    let lenders: Vec<Did> = lenders.filter_map(|peer| peer.node.parse().ok()).collect();
    let Some(first) = lenders.first() else {
        return Err(no_such(model));
    };
    if !is_closed(client).await? {
        return Err(CliError::new(
            "anybody can join this swarm, and a node that lends its model reads your goals and notes",
            format!(
                "name the node if it is one you trust: `pagi model use {} --peer {first}`",
                clean_line(model)
            ),
        ));
    }
    Ok(lenders)
}
