//! `pagi model lend` and `pagi model use --peer`: models between nodes.

use std::collections::BTreeSet;

use clap::Args;
use pagi_api::{membership::Membership, models::ModelsView, swarm::KnownTwin};
use pagi_messages::Did;
use serde_json::json;

use super::{no_such, reload};
use crate::{
    CliError, Context,
    client::Client,
    config::{self, Config},
    render::clean_line,
};

/// `pagi model lend`.
#[derive(Debug, Args)]
pub struct LendArgs {
    /// The nodes: a DID or peer id, or among invited nodes the name of a twin there [default: show who may]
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
pub(super) async fn nodes(ctx: &Context, names: &[String]) -> Result<Vec<Did>, CliError> {
    let mut twins = Vec::new();
    if names.iter().any(|name| node_id(name).is_none()) {
        let client = ctx.client()?;
        // Any node can give a twin any name, so names are only trusted in an invitation-only swarm.
        if is_closed(&client).await? {
            twins = client.get("/swarm/twins").await?;
        }
    }
    names.iter().map(|name| node_called(name, &twins)).collect()
}

/// Whether the swarm is invitation-only.
async fn is_closed(client: &Client) -> Result<bool, CliError> {
    let membership: Membership = client.get("/swarm/members").await?;
    Ok(membership.admission == "invited")
}

fn node_id(name: &str) -> Option<Did> {
    name.parse().ok().or_else(|| Did::from_peer_id(name).ok())
}

fn node_called(name: &str, twins: &[KnownTwin]) -> Result<Did, CliError> {
    // Try node ids first, so that a twin cannot impersonate a node by using its id as a name or DID.
    if let Some(node) = node_id(name) {
        return Ok(node);
    }
    let is_it = |twin: &&KnownTwin| !twin.local && twin.name.as_deref() == Some(name);
    let nodes = twins.iter().filter(is_it);
    let mut found: BTreeSet<Did> = nodes.filter_map(|twin| twin.node.parse().ok()).collect();
    let cause = match (found.pop_first(), found.is_empty()) {
        (Some(node), true) => return Ok(node),
        (Some(_), false) => format!("twins of several nodes are called `{name}`"),
        (None, _) => format!("no invited node has a twin called `{name}`"),
    };
    let next = "name the node by its DID, which `pagi status` shows there";
    Err(CliError::new(cause, next))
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

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    #[test]
    fn a_name_stands_for_a_node_only_where_nobody_else_has_it() {
        let did = |number| SigningIdentity::from_seed(&[number; 32]).did().clone();
        let twin = |node: u8, name: &str| -> KnownTwin {
            let twin = json!({"twin_id": "t", "did": did(node + 100), "node": did(node), "name": name,
                "last_seen": "", "tools": [], "inference": "planner", "local": false});
            serde_json::from_value(twin).unwrap()
        };
        let twins = [
            twin(1, "desk"),
            twin(2, "Ada"),
            twin(3, "Ada"),
            twin(4, did(9).as_str()),
        ];
        let node = |name: &str| node_called(name, &twins).ok();
        assert_eq!(node("desk"), Some(did(1)));
        assert_eq!(node(did(102).as_str()), Some(did(102)));
        assert_eq!(node(&did(7).peer_id().unwrap()), Some(did(7)));
        assert_eq!(node(did(9).as_str()), Some(did(9)));
        assert_eq!((node("Ada"), node("nobody")), (None, None));
    }
}
