//! The bridge to Matrix: goals, results and approvals in a chat.
//!
//! [`machine`] decides what is run and what is said where; [`rooms`] reads the homeserver's events for it, and
//! [`words`] holds what people type and read. [`matrix`] and [`disk`] do the input and output, and [`tasks`] joins
//! them. There is no end-to-end encryption.

mod disk;
mod machine;
mod matrix;
mod rooms;
mod settings;
mod tasks;
mod words;

use std::{process::ExitCode, sync::Arc};

use pagi_bridge::{Bridge, Context, Fault, FaultKind, Tool};
use pagi_egress::Outbound;
use pagi_macros::dyn_async;
use serde_json::{Value, json};

use crate::{disk::Ledger, matrix::Homeserver, settings::Settings, tasks::Link};

const STATUS: &str = "chat_status";

struct Chat(Arc<Link>);

#[dyn_async]
impl Bridge for Chat {
    const NAME: &'static str = "chat";
    const SETTINGS_HELP: &'static str = settings::HELP;
    type Settings = Settings;

    async fn start(settings: Settings, context: Context) -> Result<Self, Fault> {
        let (address, people) = (settings.address()?, settings.people()?);
        let login = settings.login()?;
        let web = Outbound::new(context.egress);
        let server = Homeserver::connect(web, address, login, &context.state_dir).await?;
        if people.contains(server.user()) {
            return Err(Fault::new(
                FaultKind::Invalid,
                format!("{} is the bot itself and cannot be allowed", server.user()),
                "give the bot an account of its own",
            ));
        }
        let ledger = Ledger::open(&context.state_dir)?;
        // Taken before the installation is acknowledged, so that every later message counts.
        let first = match ledger.look(|machine| machine.serves(server.user())).await {
            true => None,
            false => Some(server.first_sync().await?),
        };
        let link = Arc::new(Link {
            server,
            ledger,
            people,
            node: context.node,
            twin: settings.twin,
        });
        link.clone().begin(first).await?;
        Ok(Self(link))
    }

    fn tools(&self) -> Vec<Tool> {
        let examples = ["Show the status of the Matrix chat bridge"];
        vec![Tool {
            name: STATUS.into(),
            description: "Shows the Matrix chat bridge's account, people and unsent messages"
                .into(),
            parameters: json!({"type": "object", "properties": {}}),
            read_only: true,
            publishes: false,
            examples: examples.map(|words| (words.into(), json!({}))).into(),
        }]
    }

    fn touches(&self) -> Vec<String> {
        vec![self.0.server.address().to_string()]
    }

    async fn call(&self, tool: &str, _: Option<&str>, _: Value) -> Result<Value, Fault> {
        if tool != STATUS {
            let cause = format!("the chat bridge has no tool `{tool}`");
            return Err(Fault::new(
                FaultKind::Invalid,
                cause,
                "see `pagi tool list`",
            ));
        }
        let status = self.0.ledger.look(machine::Machine::status).await;
        let mut result = json!(status);
        result["text"] = words::status(&status).into();
        Ok(result)
    }
}

fn main() -> ExitCode {
    pagi_bridge::run::<Chat>()
}
