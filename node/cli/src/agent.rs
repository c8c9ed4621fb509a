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
        // Takes the place of the global `--token`, which clap would otherwise merge with the agent's.
        #[arg(id = "control_token", long = "control-token", hide = true)]
        _control_token: Option<String>,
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
            _control_token: _,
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

/// The example to try first. Prefers a question, since a command may change something.
fn first_request(examples: &[String]) -> &str {
    // Untrusted text must not break out of the quotes in the user's shell.
    let is_plain = |text: &&str| !text.trim().is_empty() && !text.contains(['\'', '\\']);
    let mut plain = examples.iter().map(String::as_str).filter(is_plain);
    let question = plain.clone().find(|text| text.ends_with('?'));
    question.or(plain.next()).unwrap_or("What can you do?")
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
    // As a goal, the example might be answered by one of this node's own tools.
    let next = format!(
        "try: pagi tool call {} text='{}'",
        agent.tool,
        render::clean_line(first_request(&agent.examples))
    );
    format!(
        "{}\n{}",
        lines.map(|line| render::clean_line(&line)).join("\n"),
        render::dim(&next)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_is_suggested_first_and_nothing_that_leaves_its_quotes() {
        let examples = ["'; rm -r ~; '?", "Sell it", "Is it late?"].map(String::from);
        assert_eq!(first_request(&examples), examples[2]);
        assert_eq!(first_request(&examples[..2]), examples[1]);
        assert_eq!(first_request(&examples[..1]), first_request(&[]));
    }
}
