//! `pagi update`.

use std::{path::PathBuf, time::Duration};

use pagi_api::{
    swarm::NodeInfo,
    updates::{NewRelease, UpdatePolicy, UpdateStatus},
};
use pagi_store::Store;
use pagi_update::{State, UpdateFolder};
use serde_json::json;

use crate::{
    CliError, Context, NodeProgram, client::Client, config::Config, key::PassphraseArg, passphrase,
    render,
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout for switching versions. It covers two self-tests and the wait for the node to be healthy.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(420);

/// `pagi update …`.
#[derive(Debug, clap::Subcommand)]
pub enum UpdateCommand {
    /// Ask the swarm for a newer release
    Check,
    /// Fetch the newest release, try it, and switch to it
    Apply,
    /// Go back to the build before; works while the node is stopped too
    Rollback,
    /// Take releases of this publisher, who can then run any program as you
    Trust {
        /// The DID of the publisher's node
        did: String,
        /// Apply them without asking
        #[arg(long)]
        auto: bool,
    },
    /// Take no more releases
    Off,
    /// Sign a build with this node's key and offer it to the swarm
    Publish {
        /// The program
        file: PathBuf,
        /// Its version, such as 0.2.0
        version: String,
        /// What it runs on, such as x86_64-linux or aarch64-macos [default: this machine's]
        #[arg(long)]
        platform: Option<String>,
    },
    /// Check that this build can use a data directory; older builds call this, so its form must stay
    #[command(hide = true)]
    SelfTest(PassphraseArg),
}

/// Runs a `pagi update` command.
pub async fn update(
    command: UpdateCommand,
    ctx: &Context,
    program: &dyn NodeProgram,
) -> anyhow::Result<()> {
    let status = match command {
        UpdateCommand::Check => ctx.client()?.post("/updates/check", &json!({})).await?,
        UpdateCommand::Apply => apply(ctx).await?,
        UpdateCommand::Rollback => roll_back(ctx).await?,
        UpdateCommand::Trust { did, auto } => {
            ctx.client()?
                .post(
                    "/updates/policy",
                    &UpdatePolicy {
                        publisher: Some(did),
                        auto,
                    },
                )
                .await?
        }
        UpdateCommand::Off => {
            ctx.client()?
                .post("/updates/policy", &UpdatePolicy::default())
                .await?
        }
        UpdateCommand::SelfTest(passphrase) => return self_test(&passphrase, ctx, program).await,
        UpdateCommand::Publish {
            file,
            version,
            platform,
        } => {
            let client = ctx.client()?;
            let node: NodeInfo = client.get("/status").await?;
            let keep = pagi_api::content::Keep {
                pin: true,
                name: Some(format!("pagi {version}")),
                ..Default::default()
            };
            let cid = crate::ipfs::add::upload(&client, &file, &keep, drop)
                .await?
                .cid;
            let release: NewRelease = client
                .post(
                    "/updates/releases",
                    &NewRelease {
                        version,
                        cid,
                        platform,
                    },
                )
                .await?;
            return ctx.show(&release, || {
                format!(
                    "published {} as {}\nA node takes it after: pagi update trust {}",
                    release.version, release.cid, node.did
                )
            });
        }
    };
    ctx.show(&status, || render::clean_text(&describe(&status)))
}

async fn apply(ctx: &Context) -> Result<UpdateStatus, CliError> {
    let client = ctx.client()?;
    let before: UpdateStatus = client.post("/updates/check", &json!({})).await?;
    if let Some(version) = &before.available {
        ctx.note(&format!("fetching {version}"));
    }
    let staged: UpdateStatus = client.post("/updates/apply", &json!({})).await?;
    let Some(version) = &staged.pending else {
        return Ok(staged);
    };
    ctx.note("signature and hash are right; the node tries the new build and restarts");
    let after = settled(&client).await?;
    match &after.rejected {
        Some(rejected) if rejected.version == *version => Err(CliError::new(
            format!("{version} was rolled back: {}", rejected.reason),
            format!(
                "tell its publisher; the node runs {} as before",
                after.current
            ),
        )),
        _ => Ok(after),
    }
}

/// Waits until the node is back and has no update pending.
async fn settled(client: &Client) -> Result<UpdateStatus, CliError> {
    let back = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Ok(status @ UpdateStatus { pending: None, .. }) = client.get("/updates").await {
                return status;
            }
        }
    };
    tokio::time::timeout(SWITCH_TIMEOUT, back)
        .await
        .map_err(|_| {
            CliError::new(
                "the node has not come back",
                "read its log; `pagi update rollback` works without it",
            )
        })
}

async fn roll_back(ctx: &Context) -> Result<UpdateStatus, CliError> {
    let client = ctx.client()?;
    if ctx.control.is_some() || client.get::<UpdateStatus>("/updates").await.is_ok() {
        client
            .post::<UpdateStatus>("/updates/rollback", &json!({}))
            .await?;
        return settled(&client).await;
    }
    let folder = UpdateFolder::of(&ctx.data_dir);
    let state = folder
        .change(State::roll_back)
        .flatten()
        .and_then(|()| folder.read())
        .map_err(|error| CliError::new(error.to_string(), "`pagi up` starts the node"))?;
    ctx.note("the node does not answer; this holds from its next start");
    Ok(state.status())
}

/// Reads everything a node reads at start. No node is started on the copied data directory: it would send its
/// messages and run its schedules a second time.
async fn self_test(
    passphrase: &PassphraseArg,
    ctx: &Context,
    program: &dyn NodeProgram,
) -> anyhow::Result<()> {
    Config::load(&ctx.data_dir)?;
    let store = Store::open(&ctx.data_dir)?;
    crate::lost_keys::missing(&ctx.data_dir, &store)?;
    passphrase::open_keys(&ctx.data_dir, &passphrase.source())?.node_seed()?;
    for twin in store.list_twins()? {
        store.memories(&twin.twin_id, None, true)?;
    }
    let playbook = program.check_playbook(&ctx.data_dir, &store).await?;
    store.close().await;
    if let Some(problem) = playbook.problem {
        return Err(CliError::new(problem, "`pagi playbook verify` tells more").into());
    }
    ctx.show(&playbook, || "this build can use the data".to_owned())
}

/// The status in a few lines.
pub fn describe(status: &UpdateStatus) -> String {
    let mut lines = vec![format!("version {} is in use", status.current)];
    lines.extend(
        status
            .rejected
            .iter()
            .map(|rejected| format!("{} did not stay: {}", rejected.version, rejected.reason)),
    );
    lines.push(
        match (&status.policy.publisher, &status.pending, &status.available) {
            (_, Some(version), _) => format!("switching to {version}"),
            (None, ..) => pagi_update::UpdateError::Off.to_string(),
            (_, _, Some(version)) => {
                format!("{version} is available; `pagi update apply` switches to it")
            }
            (Some(publisher), ..) => format!("no newer release of {publisher} is known"),
        },
    );
    if status.policy.auto {
        lines.push("new releases are applied without asking".to_owned());
    }
    if status.forgeries > 0 {
        lines.push("a release with a forged signature was offered and refused".to_owned());
    }
    lines.join("\n")
}
