//! `pagi model`: the models that goals may be given to.

mod offer;
mod peers;
mod pull;

use clap::{Args, Subcommand};
use pagi_api::models::{ModelTrial, ModelsView, PeerModels};
use pagi_inference::ChatModel;
use pagi_model::{CATALOGUE, Files, Installed, Known, Models, Server, Use, known};
use pagi_twin::Engine;
use serde::Serialize;
use serde_json::json;

pub use self::offer::offer_model;
use super::{CliError, Context, interrupted};
use crate::{
    config::{self, Config},
    ipfs::progress::bytes,
    render::{Table, clean_line},
};

/// `pagi model …`.
#[derive(Debug, Subcommand)]
pub enum ModelCommand {
    /// List the models that are installed, those to be had, those of other nodes, and servers on this machine
    List,
    /// Get models that run in the node: from the swarm, or else from huggingface.co
    Pull(pull::PullArgs),
    /// Give goals to a model: an installed one, one of a server, or one that other nodes lend
    Use(UseArgs),
    /// Let other nodes use this node's language model
    Lend(peers::LendArgs),
    /// Delete an installed model
    Remove {
        /// Its name, as `pagi model list` shows it
        name: String,
    },
    /// Let the model in use make a tool call, and say what it can do
    Test,
}

/// `pagi model use`.
#[derive(Debug, Args)]
pub struct UseArgs {
    /// The model's name; `planner` for none but those that run in the node
    name: String,
    /// The server that has it; not needed for one on this machine
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// A node that lends it: a DID or peer id, or among invited nodes the name of a twin there; further ones take over
    #[arg(long = "peer", value_name = "NODE", conflicts_with = "url")]
    peers: Vec<String>,
}

#[derive(Serialize)]
struct Listed {
    installed: Vec<InUse>,
    available: Vec<Available>,
    servers: Vec<Server>,
    /// The engine that handles goals, if the node is running.
    engine: Option<String>,
    peers: Vec<PeerModels>,
}

#[derive(Serialize)]
struct InUse {
    #[serde(flatten)]
    model: Installed,
    in_use: bool,
}

#[derive(Serialize)]
struct Available {
    #[serde(flatten)]
    model: &'static Known,
    bytes: u64,
    /// The CIDs under which nodes share the model's files.
    cids: Vec<String>,
}

/// Runs a `pagi model` command.
pub async fn model(command: ModelCommand, ctx: &Context) -> anyhow::Result<()> {
    let files = Files::of(&ctx.data_dir);
    match command {
        ModelCommand::List => list(ctx, &files).await,
        ModelCommand::Pull(args) => tokio::select! {
            done = pull::pull(args, ctx, &files) => done,
            // What was downloaded is kept.
            Ok(()) = tokio::signal::ctrl_c() => Err(interrupted().into()),
        },
        ModelCommand::Use(args) => choose(args, ctx, &files).await,
        ModelCommand::Lend(args) => peers::lend(args, ctx).await,
        ModelCommand::Remove { name } => {
            if !files.remove(&name).map_err(failed)? {
                return Err(no_such(&name).into());
            }
            ctx.show(&json!({"removed": name}), || format!("removed {name}"))
        }
        ModelCommand::Test => test(ctx).await,
    }
}

fn failed(error: pagi_model::ModelFault) -> CliError {
    CliError::new(error.to_string(), "`pagi model list` shows what there is")
}

fn no_such(name: &str) -> CliError {
    CliError::new(
        format!("there is no model `{name}`"),
        "`pagi model list` shows what there is",
    )
}

async fn list(ctx: &Context, files: &Files) -> anyhow::Result<()> {
    let installed = files.installed();
    let available = CATALOGUE.iter();
    let is_new = |known: &&Known| !installed.iter().any(|model| model.name == known.name);
    let running: Option<ModelsView> = ctx.client()?.get("/models").await.ok();
    let listed = Listed {
        engine: running.as_ref().map(|view| view.engine.clone()),
        peers: running.map(|view| view.peers).unwrap_or_default(),
        available: available
            .filter(is_new)
            .map(|model| Available {
                model,
                bytes: model.size(),
                cids: model.ready.iter().map(pagi_model::Source::cid).collect(),
            })
            .collect(),
        installed: installed
            .iter()
            .map(|model| InUse {
                in_use: files.in_use(model.r#use).as_ref() == Some(model),
                model: model.clone(),
            })
            .collect(),
        servers: pagi_model::servers_here().await,
    };
    ctx.show(&listed, || shown(ctx, &listed))
}

fn shown(ctx: &Context, listed: &Listed) -> String {
    let mut text = String::new();
    if let Some(engine) = &listed.engine {
        text.push_str(&format!("Goals go to: {}\n\n", clean_line(engine)));
    }
    if !listed.installed.is_empty() {
        let mut table = Table::new(&["INSTALLED", "FOR", "IN USE", "LICENCE"]);
        for one in &listed.installed {
            table.row([
                one.model.name.clone(),
                one.model.r#use.to_string(),
                if one.in_use { "yes" } else { "" }.to_owned(),
                one.model.licence.clone().unwrap_or_default(),
            ]);
        }
        text.push_str(&table.render(ctx.width));
        text.push_str("\n\n");
    }
    if !listed.available.is_empty() {
        let mut table = Table::new(&["`pagi model pull`", "FOR", "DOWNLOAD", "ABOUT"]);
        for one in &listed.available {
            table.row([
                one.model.name.to_owned(),
                one.model.r#use.to_string(),
                bytes(one.bytes),
                one.model.about.to_owned(),
            ]);
        }
        text.push_str(&table.render(ctx.width));
        text.push_str("\n\n");
    }
    if !listed.peers.is_empty() {
        let mut table = Table::new(&[
            "NODE",
            "LENDS: `pagi model use`",
            "GIVES: `pagi model pull`",
        ]);
        for peer in &listed.peers {
            let has: Vec<&str> = peer
                .has
                .iter()
                .filter_map(|name| Some(known(name)?.name))
                .collect();
            let lends = clean_line(peer.lends.as_deref().unwrap_or_default());
            table.row([peer.node.clone(), lends, has.join(", ")]);
        }
        text.push_str(&table.render(ctx.width));
        text.push_str("\n\n");
    }
    if listed.servers.is_empty() {
        text.push_str("No model server was found on this machine.");
    } else {
        let mut table = Table::new(&["SERVER", "URL", "`pagi model use`"]);
        for server in &listed.servers {
            let models = server.models.join(", ");
            table.row([server.program.to_owned(), server.url.clone(), models]);
        }
        text.push_str(&table.render(ctx.width));
    }
    text
}

/// Asks the running node to reload the model settings; `None` if no node is running.
async fn reload(ctx: &Context) -> Result<Option<ModelsView>, CliError> {
    // The changed file is in the data directory, so ask that directory's node even with `--control`.
    match ctx.local_client().post("/models/reload", &json!({})).await {
        Err(error) if error.is_node_down => Ok(None),
        view => view.map(Some),
    }
}

async fn choose(args: UseArgs, ctx: &Context, files: &Files) -> anyhow::Result<()> {
    let (mut name, mut url) = (args.name.as_str(), args.url.unwrap_or_default());
    let mut lenders = peers::nodes(ctx, &args.peers).await?;
    if url.is_empty() && lenders.is_empty() {
        let installed = files.installed();
        let in_catalogue = known(name).map_or(name, |known| known.name);
        if let Some(model) = installed.iter().find(|model| model.name == in_catalogue) {
            files.choose(model).map_err(failed)?;
            if model.r#use == Use::Text {
                config::set_model(&ctx.data_dir, "", "", &[])?;
            }
            reload(ctx).await?;
            return ctx.show(model, || {
                format!("{} is used for {}", model.name, model.r#use)
            });
        }
        let mut servers = pagi_model::servers_here().await.into_iter();
        if name == Engine::Planner.name() {
            name = "";
        } else if let Some(server) = servers.find(|server| server.models.contains(&args.name)) {
            url = server.url;
        } else {
            lenders = peers::lenders_of(&ctx.client()?, name).await?;
        }
    } else if !url.is_empty() {
        let base = pagi_inference::chat_base(&url);
        base.map_err(|_| {
            CliError::usage(
                format!("`{url}` is no http(s) URL"),
                "give one like http://127.0.0.1:11434",
            )
        })?;
    }
    config::set_model(&ctx.data_dir, &url, name, &lenders)?;
    let engine = reload(ctx).await?.map(|view| view.engine);
    if !lenders.is_empty() && engine.is_some() {
        peers::say_who_does_not_lend(ctx, name, &lenders).await?;
    }
    if !lenders.is_empty() && known(name).is_some() && files.in_use(Use::Meaning).is_none() {
        ctx.note("a model this small does not choose tools: `pagi model pull all-minilm-l6-v2` gets one that does");
    }
    ctx.show(&json!({"url": url, "model": args.name, "peers": lenders, "engine": engine}), || {
        let mut text = match &engine {
            Some(engine) => format!("goals go to: {}", clean_line(engine)),
            None => format!("goals go to {} once the node runs", args.name),
        };
        if !lenders.is_empty() {
            text.push_str("\nthese nodes read your goals, and the notes and tool results that go with them:");
            text.extend(lenders.iter().map(|node| format!("\n  {node}")));
        }
        text
    })
}

async fn test(ctx: &Context) -> anyhow::Result<()> {
    let config = Config::load(&ctx.data_dir)?;
    let tried: ModelTrial = if config.lenders()?.is_empty() {
        let model = match config.engine(std::env::var("PAGI_LLM_API_KEY").ok())? {
            Engine::Model(model) | Engine::Assisted(model) => Some(*model),
            Engine::Planner => ChatModel::built_in(&Models::open(&ctx.data_dir)),
        };
        let next = "`pagi model list` shows what there is";
        let model = model.ok_or_else(|| CliError::new("no language model is in use", next))?;
        model
            .trial()
            .await
            .map_err(|error| CliError::new(error.to_string(), next))?
    } else {
        ctx.client()?.post("/models/test", &json!({})).await?
    };
    ctx.show(&tried, || {
        let yes = |done: bool| if done { "yes" } else { "no" };
        format!(
            "{}, asked \u{201c}{}\u{201d}:\n  calls tools        {}\n  right parameters   {}\n  \
             time               {:.1} s\n  {}",
            clean_line(&tried.model),
            tried.request,
            yes(tried.calls_tools),
            yes(tried.right_parameters),
            tried.seconds,
            clean_line(&tried.told)
        )
    })
}
