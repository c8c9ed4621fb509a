//! `pagi status`.

use pagi_api::{
    approvals::{ApprovalState, Approvals},
    membership::Membership,
    swarm::{KnownTwin, MoView, NodeInfo, SwarmView},
    updates::UpdateStatus,
};
use serde_json::json;

use super::{
    Context, mo,
    swarm_show::{standing, strangers},
};
use crate::render;

/// What to do when this machine's clock differs from other nodes' clocks.
pub(super) const SET_THE_CLOCK: &str = "set it, for example with `timedatectl set-ntp true`: nodes that \
                                        are more than two minutes apart do not hear each other";

/// What to do when a node's key runs twice.
pub(super) const STOP_THE_COPY: &str =
    "if you run a copy of this data directory, stop it; a node of its own starts with an empty one";

/// Says that another process runs with the node's key, if one was noticed.
pub(super) fn copy(node: &NodeInfo) -> Option<String> {
    const COPY: &str = "a second node with the same key as this one";
    let met = node
        .copy_at
        .as_ref()
        .map(|at| format!("{COPY} runs at {at}"));
    met.or_else(|| Some(format!("{} reports {COPY}", node.copy_seen_by.as_ref()?)))
}

/// Shows the node, its swarm and the MO at a glance.
pub async fn status(ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    let node: NodeInfo = client.get("/status").await?;
    let swarm: SwarmView = client.get("/swarm").await?;
    let mo: MoView = client.get("/mo").await?;
    let membership: Membership = client.get("/swarm/members").await?;
    let document = json!({
        "node": node,
        "swarm": {
            "name": swarm.name,
            "nodes": swarm.nodes,
            "twins": swarm.twins,
            "playbook": swarm.playbook,
            "stats": swarm.stats,
        },
        "mo": mo,
        "membership": membership,
    });
    let mut text = glance(&node, &swarm, &mo, &membership)
        .trim_end()
        .to_owned();
    text += &strangers(&membership);
    // A token may lack the right to see these.
    if let Ok(Approvals { calls, .. }) = client.get("/approvals").await
        && calls
            .iter()
            .any(|call| call.state == ApprovalState::Waiting)
    {
        text += "\n\nCalls wait for your word: `pagi approvals` shows them.";
    }
    if let Ok(updates) = client.get::<UpdateStatus>("/updates").await
        && updates.policy.publisher.is_some()
    {
        text += &format!(
            "\n\n{}",
            render::clean_text(&crate::update::describe(&updates))
        );
    }
    ctx.show(&document, || text)
}

fn glance(node: &NodeInfo, swarm: &SwarmView, mo: &MoView, membership: &Membership) -> String {
    let line = render::clean_line;
    let listen: Vec<String> = node.listen.iter().map(|addr| line(addr)).collect();
    stops(node.stopped.as_deref(), &swarm.twins)
        + &clock(node.clock.as_deref())
        + &copy(node).map_or_else(String::new, |found| {
            format!(
                "{}\n{}\n",
                render::bad(&line(&found)),
                render::dim(STOP_THE_COPY)
            )
        })
        + &render::fields(&[
            ("node", render::bold(&line(&node.peer_id))),
            ("did", line(&node.did)),
            (
                "version",
                format!(
                    "{}, up {}",
                    line(&node.version),
                    render::seconds(node.uptime_s)
                ),
            ),
            (
                "swarm",
                format!(
                    "{}: {} heard lately, {} connected, {}",
                    line(&swarm.name),
                    render::count(swarm.nodes.len(), "node"),
                    render::count(node.peers, "peer"),
                    render::count(swarm.twins.len(), "known twin"),
                ),
            ),
            ("standing", standing(membership)),
            ("MO", mo::summary(mo)),
            ("playbook", line(&swarm.playbook)),
            (
                "here",
                format!(
                    "{}, {}",
                    render::count(node.twins, "twin"),
                    render::count(node.tools, "tool")
                ),
            ),
            ("inference", line(&thinking(node))),
            ("keys", line(&node.keys)),
            (
                "listening",
                if listen.is_empty() {
                    "nowhere".into()
                } else {
                    listen.join("\n")
                },
            ),
        ])
}

/// Why the node, or some of its twins, are stopped.
fn stops(node: Option<&str>, twins: &[KnownTwin]) -> String {
    let here = twins.iter().filter(|twin| twin.local);
    let whys: Vec<&str> = match node {
        Some(why) => vec![why],
        None => here.filter_map(|twin| twin.stopped.as_deref()).collect(),
    };
    if whys.is_empty() {
        return String::new();
    }
    let stopped = whys.iter().map(|why| {
        let why = render::clean_line(why);
        render::bad(&format!("STOPPED: {why}")) + "\n"
    });
    let next = "`pagi resume --override` lets this node go on in spite of it";
    stopped.collect::<String>() + &render::dim(next) + "\n"
}

/// A warning that this machine's clock is off, and what to do.
fn clock(difference: Option<&str>) -> String {
    let Some(difference) = difference else {
        return String::new();
    };
    let told = render::bad(&render::clean_line(difference));
    format!("{told}\n{}\n", render::dim(SET_THE_CLOCK))
}

/// The engine that handles goals, and the helper models.
fn thinking(node: &NodeInfo) -> String {
    match node.models.as_slice() {
        [] => node.inference.clone(),
        models => format!("{}, with {}", node.inference, models.join(" and ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopped_twin_of_this_node_is_told_as_a_stopped_node_is() {
        let twin = |local: bool, stopped: Option<&str>| -> KnownTwin {
            serde_json::from_value(
                json!({"twin_id": "a", "did": "did:key:a", "node": "did:key:n",
                "last_seen": "2026-01-01T00:00:00Z", "tools": [], "inference": "planner",
                "local": local, "stopped": stopped}),
            )
            .unwrap()
        };
        let mine = twin(true, Some("the twin did:key:a is stopped by did:key:f"));
        let theirs = twin(false, Some("the twin did:key:b is stopped by did:key:f"));
        let told = stops(None, &[mine.clone(), theirs]);
        assert!(told.contains("did:key:a is stopped by did:key:f"), "{told}");
        assert!(!told.contains("did:key:b"), "{told}");
        let told = stops(Some("the swarm is stopped by did:key:f"), &[mine]);
        assert_eq!(told.matches("STOPPED").count(), 1, "{told}");
        assert_eq!(stops(None, &[twin(true, None)]), "");
    }

    #[test]
    fn a_clock_that_is_off_is_told_with_what_to_do() {
        let told = clock(Some(
            "this machine's clock is 5 minutes behind 3 other nodes",
        ));
        assert!(told.contains("5 minutes behind") && told.contains("set-ntp"));
        assert_eq!(clock(None), "");
    }
}
