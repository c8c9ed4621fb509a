//! `pagi run` and `pagi up`: the daemon, from the data directory to Ctrl-C.

use std::{
    convert::Infallible,
    fs::{self, File},
    io::{self, Write},
    net::SocketAddr,
    path::Path,
    time::{Duration, Instant},
};

use pagi_api::{
    ApiError, Node,
    disk::{Disk, MIB},
    membership::Membership,
    swarm::NodeInfo,
    twins::CreateTwin,
};
use pagi_control::{Control, ControlConfig, ControlError, Token};
use pagi_store::StoreError;
use pagi_update::Launch;
use serde_json::{Value, json};

use pagi_cli::{
    CliError, Context, OutputClosed, Ready, RunArgs, config::Config, is_loopback, render,
    store_advice,
};

use crate::{
    adapters::{Running, upkeep},
    process::{self, StopSignals},
};

/// The prototype's ports, bound with `--compat-ports`.
const COMPAT_PORTS: [u16; 10] = [8000, 8002, 8003, 8004, 8005, 8006, 8007, 8008, 8010, 8083];

/// What an open swarm means, for its user.
const OPEN_MEANS: &str = "anybody who can reach this node may join without a yes. They see your twins' names, \
    can write to them, change the shared playbook and fetch files whose id they know. They stay members until \
    `pagi swarm revoke`.";

/// The exit code after a second stop signal: that of a program ended by Ctrl-C.
const AT_ONCE: i32 = 130;

/// Bytes that a node stopped by a full disk must be able to write before it restarts.
const ROOM: u64 = 16 * MIB;
/// Interval between checks for free disk space.
const LOOK_FOR_ROOM: Duration = Duration::from_secs(5);
/// Garbage is collected before the first of these checks, and again after this many.
const FREE_ROOM_EVERY: u64 = 120;

/// Runs a node until shutdown is requested or its store fails. `up` also creates a first twin and prints what to
/// type next. If the disk is full, at startup or later, the node stops, waits for space and restarts.
///
/// # Errors
/// [`CliError`] with the part that failed and a next step.
pub async fn run(args: RunArgs, ctx: &Context, up: bool) -> anyhow::Result<()> {
    let start = Instant::now();
    let traces = crate::telemetry::start(ctx.verbose);
    pagi_cli::check_restore_finished(&ctx.data_dir)?;
    make_data_dir(&ctx.data_dir)?;
    let chosen = process::choose_build(&args, ctx).await;
    let _watchdog = process::feed_watchdog();
    if let Err(error) = chosen {
        return not_started(error, &ctx.data_dir).await;
    }
    if let Some(link) = &args.join
        && Launch::of_this_process() == Launch::First
    {
        let source = args.passphrase.source();
        let link = pagi_cli::read_invitation(link)?;
        let joined = pagi_cli::accept_again(&link, &ctx.data_dir, &source)?;
        ctx.note(&format!("joining {}", joined.block.genesis().name));
    }
    let mut config = Config::load(&ctx.data_dir)?;
    config.take_arguments(&args)?;
    let running = match Running::start(&ctx.data_dir, &config).await {
        Ok(running) => running,
        Err(error) => return not_started(error, &ctx.data_dir).await,
    };
    let begun = async {
        // Create the first twin before serving the API, so that every client finds it.
        let twin_id = match up {
            true => Some(first_twin(&running, args.twin_name.clone()).await?),
            false => None,
        };
        Ok((twin_id, serve(&ctx.data_dir, &config, &running).await?))
    };
    let (twin_id, control) = match begun.await {
        Ok(begun) => begun,
        Err(error) => {
            running.stop(None).await;
            return not_started(error, &ctx.data_dir).await;
        }
    };
    // Catch signals first: a client may stop the node as soon as it reads that it is ready.
    let mut stop = StopSignals::catch();
    let welcomed = welcome(&running, &control, twin_id, start, ctx).await;
    process::report_ready();
    let (mut is_full, mut switches) = (false, false);
    let ended: anyhow::Result<()> = match welcomed {
        Ok(()) => tokio::select! {
            reason = stop.received() => {
                if !ctx.json {
                    ctx.note(&format!("{reason}: stopping"));
                }
                Ok(())
            }
            never = offer_model(ctx), if up => match never {},
            () = running.restart_wanted() => {
                switches = true;
                Ok(())
            }
            cause = running.failed() => {
                is_full = cause.is_out_of_room();
                Err(CliError::after_output(format!("the store: {cause}"), store_advice(&cause)).into())
            }
        },
        Err(error) => {
            is_full = has_no_room(&ctx.data_dir);
            Err(error)
        }
    };
    tokio::select! {
        () = running.stop(Some(control)) => {}
        // Exiting at once is safe: every acknowledged write is on disk.
        _ = stop.signal() => std::process::exit(AT_ONCE),
    }
    drop(traces);
    match ended {
        Ok(()) if switches => Err(process::restart().into()),
        Err(cause) if is_full => start_again(cause.to_string(), &ctx.data_dir, &mut stop).await,
        ended => ended,
    }
}

/// Makes the offer of a first model, and then waits for ever: its end must not end the node.
async fn offer_model(ctx: &Context) -> Infallible {
    pagi_cli::offer_model(ctx).await;
    std::future::pending().await
}

/// Returns the startup error, unless `dir` is out of space: then waits for space and restarts.
async fn not_started(error: CliError, dir: &Path) -> anyhow::Result<()> {
    const USAGE: u8 = 2;
    // If another node already runs in `dir`, disk space is not the problem.
    let in_use = store_advice(&StoreError::InUse {
        dir: dir.to_owned(),
    });
    if error.code == USAGE || error.next == in_use || !has_no_room(dir) {
        return Err(error.into());
    }
    start_again(error.to_string(), dir, &mut StopSignals::catch()).await
}

/// Frees what it can in `dir` and waits until there is space, then re-executes the program: the same process, with fresh state.
///
/// # Errors
/// [`CliError`] where the program cannot be started again.
async fn start_again(cause: String, dir: &Path, stop: &mut StopSignals) -> anyhow::Result<()> {
    tracing::error!(
        cause,
        "the disk is full: the node stopped, and starts again when there is room; a passphrase that was \
         typed is asked for again then"
    );
    let storage = Config::load(dir).map(|config| config.storage);
    let retention = storage.unwrap_or_default().retention(dir);
    for round in 0_u64.. {
        if round % FREE_ROOM_EVERY == 0 {
            upkeep::free_room(dir, retention).await;
        }
        tokio::select! {
            _ = stop.received() => return Ok(()),
            () = tokio::time::sleep(LOOK_FOR_ROOM) => {}
        }
        if !lacks_room(dir) {
            break;
        }
    }
    tracing::warn!("there is room on the disk again: the node starts");
    Err(process::restart().into())
}

/// Whether `dir` has too little space for the node to restart. This is polled, so the check must not take the
/// last free space from other programs on the disk.
fn lacks_room(dir: &Path) -> bool {
    Disk::of(dir).is_some_and(|disk| disk.free < 2 * ROOM) || has_no_room(dir)
}

/// Whether a node is out of space in `dir`. Writes a test file, because quotas and the file size limit count
/// too: the store grows by doubling, and would only fail again if that is not allowed.
fn has_no_room(dir: &Path) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    let path = dir.join("room.tmp");
    let store = fs::metadata(dir.join("pagi.redb")).map_or(0, |file| file.len());
    let fill = || -> io::Result<()> {
        let mut file = File::create(&path)?;
        // The unwritten part of the file is sparse and takes no space.
        file.set_len(2 * store + ROOM)?;
        let part = vec![0; 1024 * 1024];
        for _ in 0..ROOM / MIB {
            file.write_all(&part)?;
        }
        file.sync_all()
    };
    let filled = fill();
    let _ = fs::remove_file(&path);
    filled.is_err_and(|error| matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge))
}

/// Prints that the node is ready and, given its first twin, what to do next.
async fn welcome(
    running: &Running,
    control: &Control,
    twin_id: Option<String>,
    start: Instant,
    ctx: &Context,
) -> anyhow::Result<()> {
    let info = running.node.info().await?;
    let membership = running.node.membership().await?;
    let ready = Ready {
        peer_id: info.peer_id.clone(),
        did: info.did.clone(),
        swarm: info.swarm.clone(),
        swarm_id: membership.id.clone(),
        listen: info.listen.clone(),
        control: control
            .tcp_addr()
            .map(|address| format!("http://{address}")),
        socket: ctx
            .data_dir
            .join(pagi_api::SOCKET_FILE)
            .display()
            .to_string(),
        ready_ms: u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX),
        twin_id,
    };
    let pagi = ctx.program();
    match ctx.show(&ready, || greeting(&ready, &info, &membership, &pagi)) {
        // Keep running if the output is closed: the node has other clients.
        Err(error) if error.is::<OutputClosed>() => Ok(()),
        shown => shown,
    }
}

fn make_data_dir(dir: &Path) -> Result<(), CliError> {
    let made = std::fs::create_dir_all(dir);
    #[cfg(unix)]
    let made = made.and_then(|()| {
        use std::os::unix::fs::PermissionsExt;
        std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o700))
    });
    made.map_err(|error| {
        CliError::new(
            format!("cannot use the data directory {}: {error}", dir.display()),
            "choose another with --data-dir DIR",
        )
    })
}

async fn serve(data_dir: &Path, config: &Config, running: &Running) -> Result<Control, CliError> {
    let token = Token::load_or_create(&data_dir.join("token")).map_err(|error| {
        CliError::new(
            format!("the control token: {error}"),
            "move the token file away: a new one is made at the next start",
        )
    })?;
    let mut control = ControlConfig::new(token);
    control.access_file = Some(data_dir.join("access.json"));
    control.unix_socket = Some(data_dir.join(pagi_api::SOCKET_FILE));
    // A proxy may forward the node's public host name.
    let domain = config.node.domain.split(':').next().unwrap_or_default();
    if !domain.is_empty() {
        control.extra_hosts.push(domain.to_owned());
    }
    if !config.node.control.is_empty() {
        let address: SocketAddr = config.node.control.parse().map_err(|_| {
            CliError::usage(
                format!("`{}` is not a control address", config.node.control),
                "give HOST:PORT with a numeric host, such as 127.0.0.1:8006 or 127.0.0.1:0",
            )
        })?;
        control.tcp = Some(address);
    }
    if config.node.compat_ports {
        let taken = control.tcp.map(|address| address.port());
        control.compat_ports = COMPAT_PORTS
            .into_iter()
            .filter(|port| Some(*port) != taken)
            .map(|port| SocketAddr::from(([127, 0, 0, 1], port)))
            .collect();
    }
    pagi_control::serve(control, running.node.clone())
        .await
        .map_err(|error: ControlError| {
            CliError::new(
                format!("the control API cannot be served: {error}"),
                error.next_step(),
            )
        })
}

/// The id of a twin of this node; creates one if there is none.
async fn first_twin(running: &Running, name: Option<String>) -> Result<String, CliError> {
    let failed = |error: ApiError| {
        CliError::new(
            format!("the first twin: {error}"),
            "`pagi doctor` looks for what is wrong",
        )
    };
    let twins = running.node.twins().await.map_err(failed)?;
    if let Some(twin) = twins.into_iter().next() {
        return Ok(twin.twin_id);
    }
    let mut state = json!({"status": "active"});
    if let (Some(name), Value::Object(state)) = (name, &mut state) {
        state.insert("name".to_owned(), json!(name));
    }
    let request = CreateTwin {
        initial_state: state,
    };
    let twin = running.node.create_twin(request).await.map_err(failed)?;
    Ok(twin.twin_id)
}

/// The startup message for the user. `pagi` is the command that invokes this program.
fn greeting(ready: &Ready, info: &NodeInfo, membership: &Membership, pagi: &str) -> String {
    let mut text = String::new();
    let mut line = |name: &str, value: &str| {
        text.push_str(&format!(
            "{} {value}\n",
            render::dim(&format!("{name:<10}"))
        ));
    };
    line("node", &ready.did);
    line("swarm", &ready.swarm);
    if let Some(id) = &ready.swarm_id {
        line("swarm id", id);
    }
    if membership.standing == "waiting" {
        let next = format!("waiting to be let in; `{pagi} status` says how far that is");
        line("standing", &next);
    }
    match membership.admission.as_str() {
        "name" | "open" => line("OPEN", OPEN_MEANS),
        _ => line(
            "private",
            "nobody else gets in without a yes or an invitation",
        ),
    }
    for address in &ready.listen {
        line("listening", address);
    }
    if let Some(control) = &ready.control {
        line("control", control);
    }
    line("socket", &ready.socket);
    line("inference", &info.inference);
    line("keys", &keys_line(&info.keys, pagi));
    if let Some(why) = &info.stopped {
        line("STOPPED", why);
    }
    if let Some(twin_id) = &ready.twin_id {
        line("twin", twin_id);
    }
    text.push_str(&format!("ready in {}\n", render::millis(ready.ready_ms)));
    if ready.twin_id.is_some() {
        text.push_str(&what_next(ready, pagi));
    }
    text.push_str("Ctrl-C stops the node.");
    text
}

/// What to type next, here and on another machine.
fn what_next(ready: &Ready, pagi: &str) -> String {
    let mut text = format!(
        "\nIn another terminal:\n  \
         {pagi} ask \"Check this machine's health and report anything above 80%\"\n  \
         {pagi} status\n  {pagi} events --follow\n"
    );
    let mut others = ready.listen.iter().filter(|address| !is_loopback(address));
    let joining = match (others.next(), &ready.swarm_id) {
        (None, _) => {
            "The node can be reached from this machine only: it listens on no other address.\n"
                .to_owned()
        }
        (Some(address), Some(_)) => format!(
            "Another machine joins with:\n  \
             pagi up --join FILE    where FILE holds what `{pagi} swarm invite` prints here\n\
             or, if this node is a founder and the swarm has no secret key, asks to join with:\n  \
             pagi up --bootstrap {address}\n"
        ),
        (Some(address), None) => {
            let name = match ready.swarm.as_str() {
                pagi_messages::wire::DEFAULT_SWARM => String::new(),
                name => format!(" --swarm {name}"),
            };
            format!("Another machine asks to join with:\n  pagi up{name} --bootstrap {address}\n")
        }
    };
    text.push_str(&joining);
    text
}

/// How the keys are stored, with a hint to encrypt them if they are not.
fn keys_line(kept: &str, pagi: &str) -> String {
    if kept == "encrypted" {
        return kept.to_owned();
    }
    format!("{kept}, mode 0600 (`{pagi} key encrypt` puts them under a passphrase)")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_welcome_says_what_works_for_this_node_as_it_is() {
        let ready = |listen: &[&str], swarm_id: Option<&str>| Ready {
            peer_id: "12D3".into(),
            did: "did:key:z".into(),
            swarm: "pagi".into(),
            swarm_id: swarm_id.map(str::to_owned),
            listen: listen.iter().map(|address| (*address).to_owned()).collect(),
            control: None,
            socket: "/x/control.sock".into(),
            ready_ms: 1,
            twin_id: None,
        };
        let (near, far) = (
            "/ip4/127.0.0.1/tcp/1/p2p/12D3",
            "/ip4/192.0.2.7/tcp/1/p2p/12D3",
        );
        let pagi = "pagi --data-dir /x";
        let alone = what_next(&ready(&[near], None), pagi);
        assert!(alone.contains("\n  pagi --data-dir /x ask \""), "{alone}");
        assert!(alone.contains("this machine only") && !alone.contains("--bootstrap"));
        // What is typed on the other machine is about that one's own directory.
        let open = what_next(&ready(&[near, far], None), pagi);
        assert!(
            open.contains(&format!("\n  pagi up --bootstrap {far}\n")),
            "{open}"
        );
        let made = what_next(&ready(&[far], Some("bafy")), pagi);
        assert!(made.contains("`pagi --data-dir /x swarm invite`"), "{made}");
    }
}
