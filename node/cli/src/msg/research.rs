//! Research questions to other users' twins, and their answers.

use std::time::Duration;

use pagi_api::{
    LoggedEvent,
    messages::{ReceivedMessage, SendMessage, SentMessage},
};

use super::{
    super::{CliError, Context},
    ACCEPT, DECLINE, PROPOSE, says,
};
use crate::{
    client::{Client, encode, event_data},
    render,
};

/// Sends a message and waits up to `wait` seconds for its answer, printing progress meanwhile.
pub(super) async fn exchange(
    client: &Client,
    twin_id: &str,
    request: &SendMessage,
    wait: u64,
    ctx: &Context,
) -> anyhow::Result<SentMessage> {
    let tell = |text: &str| {
        if !ctx.json {
            ctx.note(&render::dim(text));
        }
    };
    let to = render::clean_line(&request.to_did);
    if wait > 0 {
        tell(&format!("sending to {to} …"));
    }
    let path = format!("/messages/{}", encode(twin_id));
    let mut sent: SentMessage = client.post(&path, request).await?;
    if wait == 0 {
        return Ok(sent);
    }
    tell(&progress(&sent, wait));
    let time = Duration::from_secs(wait);
    if let Ok(reply) = tokio::time::timeout(time, answer(client, twin_id, &sent, tell)).await {
        sent.reply = Some(reply?);
    }
    Ok(sent)
}

/// The delivery status of a message, shown while waiting for its answer.
pub(super) fn progress(sent: &SentMessage, wait: u64) -> String {
    let reason = render::clean_line(sent.reason.as_deref().unwrap_or_default());
    let far = match sent.status.as_str() {
        "delivered" => "delivered".to_owned(),
        "held" => format!("kept in a mailbox until it is back ({reason})"),
        _ => format!("not delivered yet, and tried again ({reason})"),
    };
    format!(
        "{far}; waiting for the answer, up to {} …",
        render::seconds(wait)
    )
}

/// Waits for the answer to a message, without a timeout.
pub(super) async fn answer(
    client: &Client,
    twin_id: &str,
    sent: &SentMessage,
    tell: impl Fn(&str),
) -> anyhow::Result<ReceivedMessage> {
    let id = encode(twin_id);
    let events = format!("/events?event_type=didcomm_received&twin_id={id}");
    let mut stream = client.follow(events, Some(sent.after.to_string()));
    loop {
        let event = stream
            .next(|| tell("the connection was lost; connecting again …"))
            .await?;
        let event: LoggedEvent = event_data(&event)?;
        let said = &event.event.payload;
        let of_thread = said["thid"] == sent.thid || said["pthid"] == sent.thid;
        if !of_thread || said["from"] != sent.to || said["id"] == sent.id {
            continue;
        }
        // An acceptance is not the answer yet.
        if said["msg_type"] == ACCEPT {
            tell("accepted; it works on the answer …");
            continue;
        }
        let inbox: Vec<ReceivedMessage> = client.get(&format!("/messages/{id}?limit=200")).await?;
        let found = inbox.into_iter().rev().find(|message| {
            said["id"] == message.id && message.from.as_deref() == Some(sent.to.as_str())
        });
        if let Some(message) = found {
            return Ok(message);
        }
    }
}

/// The error to report if the other twin declined to answer.
pub(super) fn declined(sent: &SentMessage) -> Option<CliError> {
    let reply = sent.reply.as_ref()?;
    (reply.msg_type == DECLINE).then(|| {
        CliError::after_output(
            format!("the question was declined: {}", says(&reply.body)),
            format!(
                "where it answers no questions of yours, its owner can run `pagi msg allow {}`",
                sent.from
            ),
        )
    })
}

/// The error to report when no answer arrived in time.
pub(super) fn unanswered(sent: &SentMessage, wait: u64) -> CliError {
    let is_question = sent.msg_type == PROPOSE;
    let next = match (sent.status.as_str(), is_question) {
        ("delivered", true) => {
            "look into `pagi msg inbox` later, or wait longer with --wait; it answers whom its user \
             allows (`pagi msg allow` there)"
        }
        ("delivered", false) => "look into `pagi msg inbox` later, or wait longer with --wait",
        (_, true) => {
            "ask again when it is back: `pagi swarm twins` shows who can be reached; its time to \
             answer is over by then"
        }
        (_, false) => {
            "`pagi msg sent` shows whether it has arrived; an answer comes into `pagi msg inbox`"
        }
    };
    CliError::after_output(format!("no answer came in {}", render::seconds(wait)), next)
}
