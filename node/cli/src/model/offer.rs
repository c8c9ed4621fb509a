//! The offer of a first model, which `pagi up` makes once on a terminal while the node runs.

use std::{
    io::{self, IsTerminal, Write},
    time::Duration,
};

use pagi_api::models::{Download, ModelOffer, OfferAnswer, ServerModel};
use pagi_model::{Files, OfferStep, Progress};

use super::pull::Line;
use crate::{CliError, Context, client::Client, render::clean_line};

const OFFER: &str = "/models/offer";
/// Interval between checks for typed input, for an answer in the web interface, and for progress.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Bytes in a megabyte, as downloads are counted.
const MEGABYTE: u64 = 1_000_000;

/// Offers to download a model and to use a model server, if this is the first start on a terminal and the node has
/// no model. The node of `ctx` must be running. Failures are printed; dropping the future is always safe.
pub async fn offer_model(ctx: &Context) {
    let files = Files::of(&ctx.data_dir);
    let can_ask = !ctx.json && !ctx.quiet && io::stdout().is_terminal() && is_in_foreground();
    if !can_ask || files.offer_was(OfferStep::Shown) {
        return;
    }
    if let Err(error) = make_offer(ctx, &files).await {
        say(&format!(
            "{}\nnext: {}\n",
            clean_line(&error.cause),
            error.next
        ));
    }
}

async fn make_offer(ctx: &Context, files: &Files) -> Result<(), CliError> {
    let (client, pagi) = (ctx.local_client(), ctx.program());
    let offer: ModelOffer = client.get(OFFER).await?;
    if !offer.open {
        return Ok(());
    }
    let servers: Vec<ServerModel> = client.get("/models/servers").await?;
    files
        .record_offer(OfferStep::Shown)
        .map_err(super::failed)?;
    let pull = format!("{pagi} model pull {}", offer.model);
    say(&format!(
        "\nWith a small model, your twin understands more of your own words. It runs on this machine.\n\
         You are asked only once; `{pull}` gets it at any time.\n"
    ));
    let Some(answer) = questions(files, &offer, servers).await else {
        say("\nThis was answered in the web interface.\n");
        return Ok(());
    };
    let _: ModelOffer = client.post(OFFER, &answer).await?;
    if let Some(server) = &answer.server {
        let model = clean_line(&server.model);
        say(&format!(
            "Goals go to {model}; `{pagi} model use planner` takes that back.\n"
        ));
    }
    if answer.download {
        follow_download(ctx, &client, &pull).await?;
        say(&format!(
            "{} is ready, and is used from the next goal on.\n",
            offer.model
        ));
    }
    say("The node is running. Ctrl-C stops it.\n");
    Ok(())
}

/// The user's answers; `None` if the offer is answered elsewhere meanwhile.
async fn questions(
    files: &Files,
    offer: &ModelOffer,
    servers: Vec<ServerModel>,
) -> Option<OfferAnswer> {
    let question = format!(
        "Download {} ({} MB, {}) from {}? [y/n] ",
        offer.model,
        offer.bytes / MEGABYTE,
        offer.licence,
        offer.source
    );
    let download = ask(files, &question, 1).await? == 1;
    let named =
        |one: &ServerModel| format!("{} ({}, {})", clean_line(&one.model), one.program, one.url);
    let question = match servers.as_slice() {
        [] => {
            return Some(OfferAnswer {
                download,
                server: None,
            });
        }
        [one] => format!(
            "A model server runs on this machine. Give goals to {}? [y/n] ",
            named(one)
        ),
        several => {
            say("A model server runs on this machine:\n");
            for (one, number) in several.iter().zip(1..) {
                say(&format!("  {number}  {}\n", named(one)));
            }
            format!(
                "Give goals to one of these models? [1-{}/n] ",
                several.len()
            )
        }
    };
    let number = ask(files, &question, servers.len()).await?;
    let server = number
        .checked_sub(1)
        .and_then(|at| servers.into_iter().nth(at));
    Some(OfferAnswer { download, server })
}

/// Asks until the user gives a [`choice`]; `None` if the offer is answered elsewhere meanwhile.
async fn ask(files: &Files, question: &str, count: usize) -> Option<usize> {
    loop {
        say(question);
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            tokio::time::sleep(POLL_INTERVAL).await;
            if files.offer_was(OfferStep::Answered) {
                return None;
            }
            line.extend(typed());
        }
        if let Some(number) = choice(&String::from_utf8_lossy(&line), count) {
            return Some(number);
        }
    }
}

/// Which of `count` things `line` chooses, from 1; 0 for none. There is no default, so that a stray Enter neither
/// starts a download nor uses up the offer.
fn choice(line: &str, count: usize) -> Option<usize> {
    match line.trim().to_lowercase().as_str() {
        "n" | "no" => Some(0),
        "y" | "yes" if count == 1 => Some(1),
        other => other
            .parse()
            .ok()
            .filter(|number| (1..=count).contains(number)),
    }
}

/// What was typed so far. It never waits: a pending read would stop the whole node once it is put in the background.
fn typed() -> Vec<u8> {
    let waiting = rustix::io::ioctl_fionread(io::stdin()).unwrap_or(0);
    if waiting == 0 || !is_in_foreground() {
        return Vec::new();
    }
    let mut bytes = [0; 256];
    let read = rustix::io::read(io::stdin(), &mut bytes).unwrap_or(0);
    bytes.into_iter().take(read).collect()
}

/// Whether standard input is a terminal that this process may read: not so after `pagi up &`.
fn is_in_foreground() -> bool {
    match rustix::termios::tcgetpgrp(io::stdin()) {
        Ok(group) => group == rustix::process::getpgrp(),
        // A terminal that does not control this process cannot stop it either.
        Err(_) => io::stdin().is_terminal(),
    }
}

/// Shows the progress of the node's download until it ends. `pull` is the command that tries again.
async fn follow_download(ctx: &Context, client: &Client, pull: &str) -> Result<(), CliError> {
    let mut line = Line::new(ctx);
    loop {
        let offer: ModelOffer = client.get(OFFER).await?;
        match offer.download {
            Some(Download::Running { bytes }) => line.show(Progress::Fetched(bytes, offer.bytes)),
            Some(Download::Failed { cause }) => {
                return Err(CliError::new(
                    format!("The download failed, and the node runs without the model: {cause}"),
                    format!(
                        "in another terminal, `{pull}` tries again; with `--from DIR` it needs no network"
                    ),
                ));
            }
            Some(Download::Done) | None => return Ok(()),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Writes to standard output, which is known to be the terminal; standard error may go to a log.
fn say(text: &str) {
    let mut out = io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_answer_counts() {
        for (line, count, expected) in [
            ("Y\n", 1, Some(1)),
            (" no\r\n", 3, Some(0)),
            ("3\n", 3, Some(3)),
            ("\n", 1, None),
            ("y\n", 3, None),
            ("4\n", 3, None),
            ("pagi status\n", 1, None),
        ] {
            assert_eq!(choice(line, count), expected, "{line:?}");
        }
    }
}
