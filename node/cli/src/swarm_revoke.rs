//! `pagi swarm revoke`.

use std::path::Path;

use pagi_api::membership::{Membership, NewRevocation};

use super::{Context, swarm::read_invitation};
use crate::render;

/// Revokes members and invitations, and says all that ended by it.
pub async fn revoke(mut targets: Vec<String>, ctx: &Context) -> anyhow::Result<()> {
    for target in &mut targets {
        if target == "-" || Path::new(target).is_file() {
            *target = read_invitation(target)?;
        }
    }
    let client = ctx.client()?;
    let before: Membership = client.get("/swarm/members").await?;
    let request = NewRevocation { targets };
    let after: Membership = client.post("/swarm/revocations", &request).await?;
    ctx.show(&after, || changes(&before, &after))
}

fn changes(before: &Membership, after: &Membership) -> String {
    let revoked = after.revoked.iter();
    let mut lines: Vec<String> = revoked
        .filter(|target| !before.revoked.contains(target))
        .map(|target| match target.starts_with("did:") {
            true => format!("revoked {target}: it is out"),
            false => format!("revoked the invitation {target}: it lets nobody in any more"),
        })
        .collect();
    let gone = before.members.iter();
    let gone = gone.filter(|did| !after.members.contains(did) && !after.revoked.contains(did));
    lines.extend(gone.map(|did| format!("{did} is out too: it was a member through that node")));
    if lines.is_empty() {
        lines.push("it was revoked already".to_owned());
    } else if after.admission == "approved" && after.standing == "member" {
        let note = "a node that another member let in stays in for the others; revoked on the swarm's \
                    first node, it is out everywhere";
        lines.push(note.to_owned());
    }
    render::clean_text(&lines.join("\n"))
}
