//! Skills between nodes: one JSON file with the skill's files, and its author's signature over their hash.

use std::path::PathBuf;

use cid::Cid;
use pagi_api::{content::AddedContent, swarm::PlaybookView, tools::ExecuteTool};
use pagi_skills::{Bundle, Skill, SkillError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::{CliError, Context, client::Client, lesson::Spoken, render, select::TwinArg};

/// Maximum size of a base64-encoded skill in bytes, with room to spare.
const MAX_BYTES: usize = 24 << 20;

/// `pagi skill export`.
#[derive(Debug, clap::Args)]
pub struct ExportArgs {
    /// The name of the new skill
    #[arg(default_value = "swarm-lessons")]
    name: String,
    /// The folder to make the skill's folder in
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
    /// Share the skill in this folder instead
    #[arg(long, value_name = "DIR", conflicts_with_all = ["name", "out"])]
    from: Option<PathBuf>,
    #[command(flatten)]
    twin: TwinArg,
}

#[derive(Serialize, Deserialize)]
struct Signed {
    author: String,
    signature: String,
    files: Bundle,
}

/// What the author signs.
fn statement(files: &Bundle) -> Value {
    json!({"skill_sha256": format!("{:x}", Sha256::digest(json!(files).to_string()))})
}

fn unusable(error: SkillError) -> CliError {
    CliError::new(
        error.to_string(),
        "correct the skill, or remove the one of its name",
    )
}

async fn learned(client: &Client, name: &str) -> Result<Bundle, CliError> {
    let playbook: PlaybookView = client.get("/playbook").await?;
    let spoken = Spoken::ask(client).await;
    let mut lessons = Vec::new();
    for (kind, table) in [("bullet", "bullets"), ("case", "cases")] {
        let entries = playbook.document["learned"][table]
            .as_array()
            .into_iter()
            .flatten();
        lessons.extend(
            entries
                .filter(|entry| entry["helpful"].as_u64() >= entry["harmful"].as_u64())
                .map(|entry| spoken.entry(kind, entry)),
        );
    }
    if lessons.is_empty() {
        return Err(CliError::new(
            "the swarm has learned nothing yet",
            "give it goals with `pagi ask`, or share a skill with --from",
        ));
    }
    // An agent chooses a skill by its description alone.
    let description = format!(
        "Lessons of a pagi swarm. Use for goals like these: {:.800}",
        lessons.join("; ")
    );
    let body = format!(
        "# What the swarm has learned\n\nFrom playbook {}. `pagi tool call NAME` runs a tool.\n\n- {}",
        playbook.head,
        lessons.join("\n- ")
    );
    pagi_skills::compose(name, &description, &body).map_err(unusable)
}

pub(super) async fn export(args: ExportArgs, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    let twin = args.twin.resolve(&client).await?;
    let skill = match &args.from {
        Some(folder) => Skill::open(folder),
        None => Skill::unpack(&learned(&client, &args.name).await?, &args.out),
    };
    let skill = skill.map_err(unusable)?;
    let files = skill.bundle().map_err(unusable)?;
    let parameters = json!({"twin_id": twin.twin_id, "artifact": statement(&files)});
    let done = client
        .execute(
            "did_sign_artifact",
            &ExecuteTool {
                twin_id: None,
                parameters,
            },
        )
        .await?;
    let signed = Signed {
        author: twin.did,
        signature: String::deserialize(&done.result["signature"])?,
        files,
    };
    let body = futures::stream::iter([Ok(serde_json::to_vec(&signed)?.into())]);
    let path = format!("/ipfs/files?pin=true&name={}", skill.name);
    let AddedContent { cid, .. } = client
        .upload(&path, "application/octet-stream", body)
        .await?;
    let shown =
        json!({"name": skill.name, "folder": skill.folder, "cid": cid, "author": signed.author});
    ctx.show(&shown, || {
        format!(
            "{} is signed by {}\non another node: pagi skill install {cid}",
            skill.folder.display(),
            signed.author
        )
    })
}

pub(super) async fn install(cid: Cid, wanted: Option<String>, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    let refused = |why: &str| {
        CliError::new(
            format!("{cid} {why}"),
            "ask its author for the CID that `pagi skill export` prints",
        )
    };
    let mut download = client.download(&format!("/ipfs/files/{cid}")).await?;
    let mut bytes = Vec::new();
    while bytes.len() <= MAX_BYTES
        && let Some(chunk) = download.next().await?
    {
        bytes.extend(chunk);
    }
    let Signed {
        author,
        signature,
        files,
    } = serde_json::from_slice(&bytes).map_err(|_| refused("is no signed skill"))?;
    let parameters = json!({"did": author, "signature": signature, "artifact": statement(&files)});
    let checked = client
        .execute(
            "did_verify_artifact",
            &ExecuteTool {
                twin_id: None,
                parameters,
            },
        )
        .await?;
    if checked.result["valid"] != true {
        return Err(refused("does not match its signature").into());
    }
    if wanted.is_some_and(|wanted| wanted != author) {
        return Err(refused(&format!("is signed by somebody else: {author}")).into());
    }
    let skill =
        Skill::unpack(&files, &pagi_skills::installed_in(&ctx.data_dir)).map_err(unusable)?;
    let shown = json!({"name": skill.name, "description": skill.description, "folder": skill.folder, "author": author});
    ctx.show(&shown, || {
        format!(
            "installed {}, signed by {}",
            skill.name,
            render::clean_line(&author)
        )
    })
}
