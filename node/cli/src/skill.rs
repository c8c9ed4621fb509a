//! `pagi skill`: Agent Skills in the data directory. A node reads them again for each goal.

use pagi_skills::Skill;

use crate::{CliError, Context, render};

/// `pagi skill …`.
#[derive(Debug, clap::Subcommand)]
pub enum SkillCommand {
    /// List the skills, also those in .agents/skills
    List,
    /// Copy a skill into the node
    Install {
        /// Its folder, with a SKILL.md
        folder: std::path::PathBuf,
    },
    /// Remove an installed skill
    Remove {
        /// Its name
        name: String,
    },
}

/// Runs a `pagi skill` command.
pub fn skill(command: SkillCommand, ctx: &Context) -> anyhow::Result<()> {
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
        SkillCommand::Install { folder } => {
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
