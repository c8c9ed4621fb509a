//! `pagi ipfs remote`, `friend`, `keep` and `offer`: long-term storage.

use std::ffi::OsString;

use clap::{Args, Subcommand};
use pagi_api::storage::*;
use serde_json::{Value, json};

use super::progress::bytes;
use crate::{
    CliError, Context,
    client::{Client, encode},
    context::read_input,
    render::{self, Table},
};

/// `pagi ipfs remote …`.
#[derive(Debug, Subcommand)]
pub enum RemoteCommand {
    /// Add a pinning service, or give one a new URL or token
    Add {
        /// What to call it
        name: String,
        /// Its URL
        endpoint: String,
        /// A file with the access token; `-` is standard input
        token_file: OsString,
    },
    /// List the services
    Ls,
    /// Forget a service; its pins stay there
    Rm {
        /// The service
        name: String,
    },
    /// Ask a service to pin content
    Pin {
        /// The service
        service: String,
        /// The content id
        cid: String,
        /// What to call the pin
        #[arg(long)]
        name: Option<String>,
    },
    /// List the pins at a service
    Pins {
        /// The service
        service: String,
    },
    /// Remove the pins of content at a service
    Unpin {
        /// The service
        service: String,
        /// The content id
        cid: String,
    },
}

/// `pagi ipfs friend …`.
#[derive(Debug, Subcommand)]
pub enum FriendCommand {
    /// Make an access token for a friend; a friend who has one keeps it and gets the new quota
    Add {
        /// What to call the friend
        name: String,
        /// Room for the friend's pins, such as 5GB
        #[arg(long, value_name = "SIZE", value_parser = size)]
        quota: u64,
        /// End the friend's token and make another; the pins stay
        #[arg(long)]
        new_token: bool,
        /// Where all friends are served [default: as before, or a free port in the local network]
        #[arg(long, value_name = "IP:PORT")]
        listen: Option<String>,
    },
    /// List the friends and the room they use
    Ls,
    /// End a friend's token and remove the pins
    Rm {
        /// The friend
        name: String,
    },
}

/// `pagi ipfs keep …`.
#[derive(Debug, Subcommand)]
pub enum KeepCommand {
    /// Have the swarm keep content on several nodes, and replace lost copies
    Add {
        /// The content id, or `playbook`
        cid: String,
        /// On how many nodes, this one included
        #[arg(long, default_value_t = 3)]
        copies: u8,
        /// What to call the policy; it replaces one of the same name [default: the content id]
        #[arg(long)]
        name: Option<String>,
        /// How long a node may be silent before its copy is replaced [default: 60]
        #[arg(long, value_name = "SECONDS")]
        patience: Option<u32>,
    },
    /// Show where the copies are, and what this node keeps for others
    Ls,
    /// Withdraw a policy; the other nodes let their copies go
    Rm {
        /// The policy's name
        name: String,
    },
}

/// `pagi ipfs offer`.
#[derive(Debug, Args)]
pub struct OfferArgs {
    /// Room for all others together, such as 10GB; 0 ends the offer
    #[arg(value_name = "SIZE", value_parser = size)]
    quota: u64,
    /// Keep files of this node only; may be repeated [default: every node of the swarm]
    #[arg(long = "for", value_name = "DID")]
    owners: Vec<String>,
}

/// Bytes of a size such as `500MB` or `1.5GiB`.
fn size(text: &str) -> Result<u64, &'static str> {
    const WRONG: &str = "give a size such as 500MB, 10GB or 1.5TiB";
    let text = text.to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.strip_suffix('b').unwrap_or(unit);
    let (unit, base) = unit
        .strip_suffix('i')
        .map_or((unit, 1000_f64), |it| (it, 1024.0));
    let power = ["", "k", "m", "g", "t"].iter().position(|it| *it == unit);
    let number: f64 = number.trim().parse().map_err(|_| WRONG)?;
    let bytes = number * base.powi(power.ok_or(WRONG)? as i32);
    (0.0..1e18)
        .contains(&bytes)
        .then_some(bytes as u64)
        .ok_or(WRONG)
}

/// Sends a request to `/storage{path}`: POST with a `body`, GET if `path` is empty, otherwise DELETE. Returns the
/// resulting storage setup.
async fn call(client: &Client, path: &str, body: Option<Value>) -> anyhow::Result<StorageView> {
    let full = format!("/storage{path}");
    let view: Value = match body {
        Some(body) => client.post(&full, &body).await?,
        None if path.is_empty() => client.get(&full).await?,
        None => client.delete(&full).await?,
    };
    Ok(serde_json::from_value(view)?)
}

pub(super) async fn remote(
    it: RemoteCommand,
    client: &Client,
    ctx: &Context,
) -> anyhow::Result<()> {
    let at = |service: &str, end: &str| format!("/storage/services/{}/{end}", encode(service));
    let (path, body) = match it {
        RemoteCommand::Add {
            name,
            endpoint,
            token_file,
        } => {
            // The file name is not shown, since the user may have passed the token itself.
            let token = read_input(&token_file).map_err(|_| {
                CliError::usage(
                    "the file with the token cannot be read",
                    "name a file that holds the token, or give `-` and pipe the token in",
                )
            })?;
            let service = json!({"name": name, "endpoint": endpoint, "token": token.trim()});
            ("/services".to_owned(), Some(service))
        }
        RemoteCommand::Ls => (String::new(), None),
        RemoteCommand::Rm { name } => (format!("/services/{}", encode(&name)), None),
        RemoteCommand::Pins { service } => {
            return show_pins(client.get(&at(&service, "pins")).await?, ctx);
        }
        RemoteCommand::Pin { service, cid, name } => {
            let what = json!({"cid": cid, "name": name});
            return show_pins(client.post(&at(&service, "pins"), &what).await?, ctx);
        }
        RemoteCommand::Unpin { service, cid } => {
            let what = json!({ "cid": cid });
            let gone: Value = client.post(&at(&service, "unpin"), &what).await?;
            return show(ctx, gone, format!("unpinned {cid} at {service}"));
        }
    };
    let view = call(client, &path, body).await?;
    let mut table = Table::new(&["SERVICE", "ENDPOINT"]);
    for service in &view.services {
        table.row([service.name.clone(), service.endpoint.clone()]);
    }
    let text = match view.services.is_empty() {
        true => "there is no pinning service; `pagi ipfs remote add` adds one".to_owned(),
        false => table.render(ctx.width),
    };
    show(ctx, json!(view.services), text)
}

fn show(ctx: &Context, document: Value, text: String) -> anyhow::Result<()> {
    match ctx.json {
        true => ctx.document(&document),
        false => ctx.print(&text),
    }
}

fn show_pins(pins: Value, ctx: &Context) -> anyhow::Result<()> {
    let rows = pins.as_array().map(Vec::as_slice).unwrap_or_default();
    let mut table = Table::new(&["CID", "STATUS", "NAME", "NOTE"]);
    for pin in rows {
        let cell = |name| render::clean_line(pin[name].as_str().unwrap_or_default());
        table.row(["cid", "status", "name", "details"].map(cell));
    }
    let text = match rows.is_empty() {
        true => "nothing is pinned there".to_owned(),
        false => table.render(ctx.width),
    };
    show(ctx, pins, text)
}

pub(super) async fn friend(
    it: FriendCommand,
    client: &Client,
    ctx: &Context,
) -> anyhow::Result<()> {
    let path = match it {
        FriendCommand::Add {
            name,
            quota,
            new_token,
            listen,
        } => {
            let friend =
                json!({"name": name, "quota": quota, "new_token": new_token, "listen": listen});
            let access: Value = client.post("/storage/friends", &friend).await?;
            let field = |name| (name, access[name].as_str().unwrap_or_default().to_owned());
            if access["token"].is_null() {
                let text = render::fields(&[field("endpoint"), ("quota", bytes(quota))]);
                show(ctx, access, text)?;
                ctx.note(&format!(
                    "{name} keeps the same token; --new-token makes another."
                ));
                return Ok(());
            }
            let text = render::fields(&["endpoint", "token"].map(field));
            show(ctx, access, text)?;
            ctx.note(
                "Give both to your friend; the token is not shown again. This is plain HTTP: beyond a \
                 network that you trust, put a proxy with TLS in front.",
            );
            return Ok(());
        }
        FriendCommand::Ls => String::new(),
        FriendCommand::Rm { name } => format!("/friends/{}", encode(&name)),
    };
    let view = call(client, &path, None).await?;
    let mut table = Table::new(&["FRIEND", "PINS", "USED", "QUOTA"]);
    for it in &view.friends {
        let pins = it.pins.to_string();
        table.row([it.name.clone(), pins, bytes(it.used), bytes(it.quota)]);
    }
    let text = match &view.listen {
        Some(listen) => format!("{}\nserved on {listen}", table.render(ctx.width)),
        None => "nobody may pin here; `pagi ipfs friend add` makes a token".to_owned(),
    };
    let document = json!({"friends": view.friends, "listen": view.listen});
    show(ctx, document, text)
}

pub(super) async fn keep(it: KeepCommand, client: &Client, ctx: &Context) -> anyhow::Result<()> {
    let (path, body) = match it {
        KeepCommand::Add {
            cid,
            copies,
            name,
            patience,
        } => {
            let policy =
                json!({"cid": cid, "copies": copies, "name": name, "patience_s": patience});
            ("/policies".to_owned(), Some(policy))
        }
        KeepCommand::Ls => (String::new(), None),
        KeepCommand::Rm { name } => (format!("/policies/{}", encode(&name)), None),
    };
    show_copies(&call(client, &path, body).await?, ctx)
}

pub(super) async fn offer(args: OfferArgs, client: &Client, ctx: &Context) -> anyhow::Result<()> {
    let offer = json!({"quota": args.quota, "owners": args.owners});
    show_copies(&call(client, "/offer", Some(offer)).await?, ctx)
}

fn show_copies(view: &StorageView, ctx: &Context) -> anyhow::Result<()> {
    let (mut lines, mut lacking) = (Vec::new(), false);
    for policy in &view.policies {
        let holds = |copy: &&CopyView| copy.state == CopyState::Holds;
        let (held, wanted) = (policy.holders.iter().filter(holds).count(), policy.copies);
        lacking |= policy.mine && policy.holders.len() < usize::from(wanted);
        let (name, size) = (render::bold(&policy.name), bytes(policy.bytes));
        lines.push(format!("{name}  {held} of {wanted} copies, {size} each"));
        if policy.name != policy.cid {
            lines.push(format!("  content   {}", policy.cid));
        }
        if !policy.mine {
            lines.push(format!("  kept for  {}", policy.owner));
        }
        for (place, copy) in policy.holders.iter().enumerate() {
            let state = json!(copy.state);
            let node = if place == 0 { "this node" } else { &copy.node };
            lines.push(format!(
                "  {:<9} {node}",
                state.as_str().unwrap_or_default()
            ));
        }
    }
    if lines.is_empty() {
        lines.push("no copies are kept; `pagi ipfs keep add CID` asks for some".into());
    }
    if lacking {
        lines.push("looking for room: other nodes give it with `pagi ipfs offer SIZE`".into());
    }
    if view.offer.quota > 0 {
        let whom = match view.offer.owners.len() {
            0 => "every node of the swarm".to_owned(),
            listed => render::count(listed, "node"),
        };
        let (quota, used) = (bytes(view.offer.quota), bytes(view.offer_used));
        lines.push(format!("this node offers {quota} to {whom}; {used} in use"));
    }
    let document =
        json!({"policies": view.policies, "offer": view.offer, "offer_used": view.offer_used});
    show(ctx, document, lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_decimal_and_binary_units() {
        for (text, bytes) in [
            ("0", 0),
            ("12", 12),
            ("5GB", 5_000_000_000),
            ("1.5 KiB", 1536),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "GB", "-1", "1XB", "1e3", "inf", "9999999TB"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
