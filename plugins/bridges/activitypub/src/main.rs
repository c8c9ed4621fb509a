//! The bridge to the Fediverse: twins as ActivityPub actors (W3C ActivityPub, server to server).
//!
//! - In: [`server`] answers requests; [`inbox`] checks a [`signature`] and acts on the [`activity`].
//! - Out: [`tools`] store a note and its jobs; [`delivery`] works them off when the [`schedule`] says so, through
//!   [`remote`] for other servers and [`messages`] for the twin.

mod accounts;
mod activity;
mod delivery;
mod documents;
mod inbox;
mod keys;
mod messages;
mod peer;
mod records;
mod remote;
mod schedule;
mod server;
mod settings;
mod signature;
mod site;
mod store;
#[cfg(test)]
mod tests;
mod text;
mod tools;

use std::{process::ExitCode, sync::Arc};

use pagi_bridge::{Bridge, Context, Fault, FaultKind, Tool};
use pagi_macros::dyn_async;
use serde_json::Value;
use tokio::net::TcpListener;

use crate::{
    settings::{Given, Settings},
    site::Site,
    store::Store,
};

struct ActivityPub(Arc<Site>);

#[dyn_async]
impl Bridge for ActivityPub {
    const NAME: &'static str = "activitypub";
    const SETTINGS_HELP: &'static str = settings::HELP;
    type Settings = Given;

    async fn start(given: Given, context: Context) -> Result<Self, Fault> {
        let settings = Settings::check(&given)?;
        let listener = TcpListener::bind(settings.listen).await.map_err(|error| {
            Fault::new(
                FaultKind::Failed,
                format!("cannot listen on {}: {error}", settings.listen),
                "choose another address with --set listen=ADDRESS:PORT",
            )
        })?;
        let store = Store::open(&context.state_dir)?;
        accounts::prepare(&settings, &store, &context).await?;
        let site = Site::open(settings, store, context).await?;
        tokio::spawn(server::serve(site.clone(), listener));
        tokio::spawn(delivery::run(site.clone()));
        tokio::spawn(accounts::keep_current(site.clone()));
        Ok(Self(site))
    }

    fn tools(&self) -> Vec<Tool> {
        tools::all()
    }

    fn touches(&self) -> Vec<String> {
        let Settings { origin, listen, .. } = &self.0.settings;
        let names = self.0.actors.iter().map(|actor| origin.handle(&actor.name));
        vec![
            format!("the Fediverse, as {}", Vec::from_iter(names).join(" and ")),
            format!("{listen}, where it listens for {}", origin.as_str()),
        ]
    }

    async fn call(
        &self,
        tool: &str,
        twin_id: Option<&str>,
        parameters: Value,
    ) -> Result<Value, Fault> {
        tools::call(&self.0, tool, twin_id, parameters).await
    }
}

fn main() -> ExitCode {
    pagi_bridge::run::<ActivityPub>()
}
