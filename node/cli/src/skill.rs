//! `pagi skill`: Agent Skills in the data directory. A node reads them again for each goal.

mod sharing;

use std::path::PathBuf;

use pagi_skills::Skill;

use crate::{CliError, Context, render};

/// `pagi skill …`.
#[derive(Debug, clap::Subcommand)]
pub enum SkillCommand {
    /// List the skills, also those in .agents/skills
    List,
    /// Copy a skill into the node
    Install {
        /// Its folder, with a SKILL.md, or the CID that `pagi skill export` printed
        #[arg(value_name = "DIR|CID")]
        folder: PathBuf,
        /// Take it by CID only if this DID signed it
        #[arg(long, value_name = "DID")]
        author: Option<String>,
    },
    /// Turn what the swarm learned into a skill, or share one of yours: signed, under a CID
    Export(sharing::ExportArgs),
    /// Remove an installed skill
    Remove {
        /// Its name
        name: String,
    },
}

/// Runs a `pagi skill` command.
pub async fn skill(command: SkillCommand, ctx: &Context) -> anyhow::Result<()> {
    let installed = pagi_skills::installed_in(&ctx.data_dir);
    let found = pagi_skills::find(&ctx.data_dir);
    match command {
        SkillCommand::List => {
            let (mut table, mut skills) = (render::Table::new(&["SKILL", "FOR"]), Vec::new());
            for (folder, skill) in found {
                match skill {
                    Ok(skill) => {
                        table.row([skill.name.clone(), skill.description.clone()]);
                        skills.push(skill);
                    }
                    Err(error) => ctx.note(&render::clean_line(&format!(
                        "{}: {error}",
                        folder.display()
                    ))),
                }
            }
            ctx.show(&skills, || table.render(ctx.width))
        }
        SkillCommand::Export(args) => sharing::export(args, ctx).await,
        SkillCommand::Install { folder, author } => {
            if let Some(cid) = folder.to_str().and_then(|text| text.parse().ok()) {
                return sharing::install(cid, author, ctx).await;
            }
            if author.is_some() {
                return Err(CliError::usage(
                    "a folder has no signature",
                    "give a CID, or leave --author out",
                )
                .into());
            }
            let skill =
                Skill::open(&folder).and_then(|skill| Skill::unpack(&skill.bundle()?, &installed));
            let skill = skill.map_err(|error| {
                CliError::new(
                    format!("{}: {error}", folder.display()),
                    "correct the skill, or remove the one of its name",
                )
            })?;
            ctx.show(&skill, || format!("installed {}", skill.name))
        }
        SkillCommand::Remove { name } => {
            let folder = installed.join(&name);
            if !folder.starts_with(&installed) || !found.iter().any(|(one, _)| *one == folder) {
                return Err(CliError::new(
                    format!("no skill `{name}` is installed"),
                    "`pagi skill list` shows the skills",
                )
                .into());
            }
            std::fs::remove_dir_all(folder)?;
            ctx.show(&serde_json::json!({"removed": name}), || {
                format!("removed {name}")
            })
        }
    }
}
