//! `pagi swarm show`: the swarm a node belongs to, and its membership status.

use pagi_api::membership::{Membership, RefusedNode};
use serde_json::json;

use super::{
    Context,
    swarm::{about, described, next_step},
};
use crate::{render, swarms};

/// Shows the swarm and this node's membership status.
pub async fn show(ctx: &Context) -> anyhow::Result<()> {
    let chosen = swarms::current(&ctx.data_dir)?;
    let client = ctx.client()?;
    let running = match client.get::<Membership>("/swarm/members").await {
        Ok(membership) => Some(membership),
        Err(error) if error.status.is_some() => return Err(error.into()),
        Err(_) => None,
    };
    let both = running.as_ref().zip(chosen.as_ref());
    let restart = both.is_some_and(|(running, chosen)| running.network != chosen.network());
    let document = json!({
        "chosen": chosen.as_ref().map(described),
        "running": running,
        "restart_needed": restart,
    });
    ctx.show(&document, || {
        let mut text = match (&running, &chosen) {
            (Some(running), _) => members(running),
            (None, Some(chosen)) => format!(
                "{}: {}\n{}\nthe node is not running: `pagi up` starts it",
                render::bold(&chosen.block.genesis().name),
                about(chosen),
                chosen.block.id()
            ),
            (None, None) => {
                "no swarm was made or joined, so the configuration's name counts; the node is not \
                 running"
                    .to_owned()
            }
        };
        if restart {
            text.push_str(&format!("\nnext: {}", next_step(true)));
        }
        text
    })
}

fn members(membership: &Membership) -> String {
    let lines = |items: &[String]| {
        if items.is_empty() {
            return "none".to_owned();
        }
        let items: Vec<String> = items.iter().map(|item| render::clean_line(item)).collect();
        items.join("\n")
    };
    let refused = |nodes: &[RefusedNode]| {
        let nodes: Vec<String> = nodes
            .iter()
            .map(|node| format!("{}: {}", node.did, render::clean_line(&node.reason)))
            .collect();
        nodes.join("\n")
    };
    let mut pairs = vec![
        ("swarm", render::bold(&render::clean_line(&membership.name))),
        ("network", render::clean_line(&membership.network)),
    ];
    if let Some(id) = &membership.id {
        pairs.push(("id", render::clean_line(id)));
    }
    let mut admission = match membership.admission.as_str() {
        "name" => "open: anybody who uses the name is in".to_owned(),
        "approved" => "private: by a member's yes or invitation".to_owned(),
        "open" => "open to everybody".to_owned(),
        "invited" => "by invitation".to_owned(),
        other => render::clean_line(other),
    };
    if membership.pre_shared_key {
        admission.push_str(", with a pre-shared key");
    }
    pairs.push(("admission", admission));
    pairs.push(("this node", standing(membership)));
    if membership.id.is_some() {
        pairs.push(("founders", lines(&membership.founders)));
    }
    pairs.push(("members", lines(&membership.members)));
    if !membership.revoked.is_empty() {
        pairs.push(("revoked", lines(&membership.revoked)));
    }
    if !membership.refused.is_empty() {
        pairs.push(("refused", refused(&membership.refused)));
    }
    if !membership.refused_by.is_empty() {
        pairs.push(("refused by", render::warn(&refused(&membership.refused_by))));
    }
    render::fields(&pairs).trim_end().to_owned() + &strangers(membership)
}

/// Who wants to join and who is nearby, each as a paragraph that begins with an empty line.
pub fn strangers(membership: &Membership) -> String {
    let line = render::clean_line;
    let mut text = String::new();
    if !membership.requests.is_empty() {
        text.push('\n');
        for request in &membership.requests {
            let wish = format!(
                "{} wants to join, with the code {}",
                line(&request.name),
                line(&request.code)
            );
            text += &format!("\n{} ({})", render::warn(&wish), line(&request.did));
        }
        text += "\nAnybody can claim a name. `pagi swarm admit CODE`, with the code on the other machine's \
                 screen, lets it in; `pagi swarm revoke DID` says no.";
    }
    if !membership.nearby.is_empty() {
        text += "\n\nNodes nearby that are not in your swarm; `pagi up --bootstrap ADDRESS` asks to join one:";
        for node in &membership.nearby {
            text += &format!("\n  {}", line(&node.address));
        }
    }
    text
}

/// A node's membership status. If it is waiting for admission, also the reason and the next step.
pub fn standing(membership: &Membership) -> String {
    let line = render::clean_line;
    match &membership.waiting {
        None if membership.standing == "open" => "in, as everybody is".to_owned(),
        None if membership.admission == "approved" && membership.members.len() == 1 => {
            "a private swarm of its own".to_owned()
        }
        None => line(&membership.standing),
        Some(waiting) => {
            let paint = match waiting.state.as_str() {
                "unreached" | "judged" | "asked" => render::warn,
                _ => render::bad,
            };
            format!(
                "{}: {}\nnext: {}",
                paint(&line(&membership.standing)),
                line(&waiting.reason),
                line(&waiting.next)
            )
        }
    }
}
