//! `pagi agent`: other people's A2A agents.

use pagi_api::agents::{AddAgent, AddedAgent};

use crate::{
    Context,
    client::encode,
    mcp::variables,
    plugin::value_or_file,
    render::{self, Table},
};

/// `pagi agent …`.
#[derive(Debug, clap::Subcommand)]
pub enum AgentCommand {
    /// Read an agent's card, and let twins ask it with your word
    Add {
        /// Its address, or that of its card
        url: String,
        /// What to call it here
        #[arg(long)]
        name: Option<String>,
        /// Its bearer token, or @FILE
        #[arg(long)]
        token: Option<String>,
        /// NAME=VALUE to send with every request
        #[arg(long)]
        header: Vec<String>,
    },
    /// List the agents that were added
    List,
    /// Forget an agent and its token
    Remove {
        /// Its name
        name: String,
    },
}

/// Runs a `pagi agent` command.
pub async fn agent(command: AgentCommand, ctx: &Context) -> anyhow::Result<()> {
    match command {
        AgentCommand::Add {
            url,
            name,
            token,
            header,
        } => {
            let mut headers = variables(&header)?;
            if let Some(token) = token {
                headers.insert(
                    "authorization".into(),
                    format!("Bearer {}", value_or_file(token)?),
                );
            }
            let agent: AddedAgent = ctx
                .client()?
                .post("/agents", &AddAgent { url, name, headers })
                .await?;
            ctx.show(&agent, || added(&agent))
        }
        AgentCommand::List => {
            let agents: Vec<AddedAgent> = ctx.client()?.get("/agents").await?;
            ctx.show(&agents, || {
                if agents.is_empty() {
                    return "no agent was added; `pagi agent add URL` adds one".to_owned();
                }
                let mut table = Table::new(&["AGENT", "TOOL", "ADDRESS", "WHAT IT DOES"]);
                for agent in agents.iter().cloned() {
                    table.row([agent.name, agent.tool, agent.url, agent.description]);
                }
                table.render(ctx.width)
            })
        }
        AgentCommand::Remove { name } => {
            let agent: AddedAgent = ctx
                .client()?
                .delete(&format!("/agents/{}", encode(&name)))
                .await?;
            ctx.show(&agent, || format!("removed {}", agent.name))
        }
    }
}

fn added(agent: &AddedAgent) -> String {
    let signer = agent
        .signed_by
        .as_deref()
        .unwrap_or("no key that can be checked here");
    let lines = [
        format!(
            "added {} as the tool {}: {}",
            agent.name, agent.tool, agent.description
        ),
        format!("  at {}", agent.url),
        format!("  skills: {:.200}", agent.skills.join(", ")),
        format!("  card signed by {signer}"),
    ];
    let next = format!(
        "try: pagi ask 'Ask {} \"What can you do?\"'",
        agent.name.replace('_', " ")
    );
    format!(
        "{}\n{}",
        lines.map(|line| render::clean_line(&line)).join("\n"),
        render::dim(&next)
    )
}
