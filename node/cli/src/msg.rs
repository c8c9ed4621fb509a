//! `pagi msg`.

pub(crate) mod names;
mod research;

use clap::{Args, Subcommand};
use pagi_api::{
    LoggedEvent,
    messages::{
        ChangeContacts, Contacts, MarkRead, MarkedRead, Protection, ReceivedMessage, SendMessage,
        SentMessage, SentState,
    },
};
use pagi_didcomm::ProblemReport;
use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

use self::{
    names::did_of,
    research::{declined, exchange, unanswered},
};
use super::{CliError, Context, select::TwinArg};
use crate::{
    client::{Client, encode, event_data},
    render::{self, Table},
};

/// The message type of a research question.
const PROPOSE: &str = "urn:pagi:coordinate-research/1.0/propose";
/// The message type that accepts a research question.
const ACCEPT: &str = "urn:pagi:coordinate-research/1.0/accept";
/// The message type that declines a research question.
const DECLINE: &str = "urn:pagi:coordinate-research/1.0/decline";

/// `pagi msg …`.
#[derive(Debug, Subcommand)]
pub enum MsgCommand {
    /// Send a private message as a twin
    Send(SendArgs),
    /// Ask another twin a research question, and wait for what it finds
    Ask(AskArgs),
    /// Answer a message of the inbox, in its thread
    Reply(ReplyArgs),
    /// Show messages as they come; with --json one document per line
    Watch {
        #[command(flatten)]
        twin: TwinArg,
    },
    /// Take no more messages of a DID
    Block {
        /// The DID, or a name
        did: String,
        /// Take them again
        #[arg(long)]
        undo: bool,
        #[command(flatten)]
        twin: TwinArg,
    },
    /// Answer research questions of a DID, with harmless tools; `pagi caller allow` opens more
    Allow {
        /// The DID, or a name
        did: String,
        /// Answer them no longer
        #[arg(long)]
        undo: bool,
        #[command(flatten)]
        twin: TwinArg,
    },
    /// Show who is blocked, who may ask, and whom the twin has written to
    Contacts {
        #[command(flatten)]
        twin: TwinArg,
    },
    /// List the names that stand for keys, bind one or drop one
    Names(names::NamesArgs),
    /// List the messages a twin received, the newest last
    Inbox(InboxArgs),
    /// List what became of the messages a twin sent, the newest last
    Sent {
        /// At most so many
        #[arg(long, value_name = "N", default_value_t = 50)]
        limit: u32,
        #[command(flatten)]
        twin: TwinArg,
    },
}

/// `pagi msg send`.
#[derive(Debug, Args)]
pub struct SendArgs {
    /// The recipient's name, or its DID: a did:key, did:peer, did:jwk or did:web
    #[arg(value_name = "TO")]
    to: String,
    /// The text of a basic message
    #[arg(required_unless_present = "body")]
    text: Vec<String>,
    /// The message type URI
    #[arg(long = "type", value_name = "URI", requires = "body")]
    kind: Option<String>,
    /// What to say in place of a text, as the message type wants it
    #[arg(long, value_name = "JSON", conflicts_with = "text", value_parser = json_text)]
    body: Option<Value>,
    /// Post it here instead of to the recipient's node, or the endpoint that its DID lists
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// The thread it belongs to
    #[arg(long, value_name = "ID")]
    thread: Option<String>,
    /// Attach what has this CID, such as `pagi ipfs add` prints; may be given several times
    #[arg(long = "attach", value_name = "CID")]
    attachments: Vec<String>,
    /// How to protect it: `hidden-authcrypt` (encrypted, only the recipient learns who sent it),
    /// `authcrypt` (who carries it learns that too), `anoncrypt` (nobody does), `signed` (anybody can
    /// read it) or `signed-anoncrypt` (encrypted, and the recipient can prove who wrote it)
    #[arg(long, value_name = "HOW", value_parser = protection, default_value = "hidden-authcrypt")]
    packing: Protection,
    /// Wait so many seconds for an answer in the thread, and show it; without one the exit code is 1
    #[arg(long, value_name = "SECONDS")]
    wait: Option<u64>,
    #[command(flatten)]
    twin: TwinArg,
}

/// `pagi msg ask`.
#[derive(Debug, Args)]
pub struct AskArgs {
    /// The twin's name or DID; it must allow you (`pagi msg allow` there)
    #[arg(value_name = "TO")]
    to: String,
    /// The question
    #[arg(required = true)]
    question: Vec<String>,
    /// Seconds until the answer is wanted
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    wait: u64,
    #[command(flatten)]
    twin: TwinArg,
}

/// `pagi msg reply`.
#[derive(Debug, Args)]
pub struct ReplyArgs {
    /// Its SEQ in `pagi msg inbox`
    seq: u64,
    /// The text
    #[arg(required = true)]
    text: Vec<String>,
    #[command(flatten)]
    twin: TwinArg,
}

/// `pagi msg inbox`.
#[derive(Debug, Args)]
pub struct InboxArgs {
    /// Only those not marked as read
    #[arg(long)]
    unread: bool,
    /// At most so many
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: u32,
    /// Mark what is listed as read
    #[arg(long)]
    mark_read: bool,
    #[command(flatten)]
    twin: TwinArg,
}

fn protection(text: &str) -> Result<Protection, serde_json::Error> {
    serde_json::from_value(json!(text))
}

fn json_text(text: &str) -> Result<Value, serde_json::Error> {
    serde_json::from_str(text)
}

/// Runs a `pagi msg` command.
pub async fn msg(command: MsgCommand, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    match command {
        MsgCommand::Send(args) => send_message(&client, args, ctx).await,
        MsgCommand::Ask(args) => ask_message(&client, args, ctx).await,
        MsgCommand::Reply(args) => reply_message(&client, args, ctx).await,
        MsgCommand::Watch { twin } => {
            let twin = twin.resolve(&client).await?;
            watch(&client, &twin.twin_id, ctx).await
        }
        MsgCommand::Block { did, undo, twin } => {
            let did = did_of(&client, &twin.resolve(&client).await?.twin_id, did, ctx).await?;
            let change = ChangeContacts {
                block: if undo { vec![] } else { vec![did.clone()] },
                unblock: if undo { vec![did] } else { vec![] },
                ..ChangeContacts::default()
            };
            change_contacts(&client, &twin, change, ctx).await
        }
        MsgCommand::Allow { did, undo, twin } => {
            let did = did_of(&client, &twin.resolve(&client).await?.twin_id, did, ctx).await?;
            let change = ChangeContacts {
                allow: if undo { vec![] } else { vec![did.clone()] },
                disallow: if undo { vec![did] } else { vec![] },
                ..ChangeContacts::default()
            };
            change_contacts(&client, &twin, change, ctx).await
        }
        MsgCommand::Contacts { twin } => {
            let twin = twin.resolve(&client).await?;
            let path = format!("/contacts/{}", encode(&twin.twin_id));
            let contacts: Contacts = client.get(&path).await?;
            ctx.show(&contacts, || listed(&contacts))
        }
        MsgCommand::Names(args) => names::names(&client, args, ctx).await,
        MsgCommand::Inbox(args) => inbox(&client, args, ctx).await,
        MsgCommand::Sent { limit, twin } => {
            let twin = twin.resolve(&client).await?;
            let path = format!("/messages/{}/sent?limit={limit}", encode(&twin.twin_id));
            let sent: Vec<SentState> = client.get(&path).await?;
            ctx.show(&sent, || list_sent(ctx, &sent))
        }
    }
}

async fn change_contacts(
    client: &Client,
    twin: &TwinArg,
    change: ChangeContacts,
    ctx: &Context,
) -> anyhow::Result<()> {
    let twin = twin.resolve(client).await?;
    let path = format!("/contacts/{}", encode(&twin.twin_id));
    let contacts: Contacts = client.patch(&path, &change).await?;
    ctx.show(&contacts, || listed(&contacts))
}

fn listed(contacts: &Contacts) -> String {
    let lines = |list: &[String]| {
        if list.is_empty() {
            return "nobody".to_owned();
        }
        let lines: Vec<String> = list.iter().map(|did| render::clean_line(did)).collect();
        lines.join("\n")
    };
    render::fields(&[
        ("blocked", lines(&contacts.blocked)),
        ("may ask", lines(&contacts.research)),
        ("known", lines(&contacts.known)),
    ])
}

/// Shows messages as they arrive, until interrupted.
async fn watch(client: &Client, twin_id: &str, ctx: &Context) -> anyhow::Result<()> {
    let id = encode(twin_id);
    let events = format!("/events?event_type=didcomm_received&twin_id={id}");
    let mut stream = client.follow(events, None);
    let mut last = 0;
    let inbox = format!("/messages/{id}?limit=200");
    let seen: Vec<ReceivedMessage> = client.get(&inbox).await?;
    last = seen.iter().map(|message| message.seq).fold(last, u64::max);
    loop {
        let event = stream
            .next(|| ctx.note(&render::dim("the connection was lost; connecting again …")))
            .await?;
        let event: LoggedEvent = event_data(&event)?;
        let said = &event.event.payload;
        if said["late"] == true {
            let from = said["from"].as_str().unwrap_or("somebody anonymous");
            let late = format!("a message of {from} came when it was void, and was not read");
            ctx.note(&render::warn(&render::clean_line(&late)));
        }
        let messages: Vec<ReceivedMessage> = client.get(&inbox).await?;
        for message in messages.iter().filter(|message| message.seq > last) {
            if ctx.json {
                ctx.print(&serde_json::to_string(message)?)?;
            } else {
                let from = message.from.as_deref().unwrap_or("anonymous");
                ctx.print(&render::clean_text(&format!(
                    "{} {from} ({}): {}",
                    message.seq,
                    short_type(&message.msg_type),
                    says(&message.body)
                )))?;
            }
        }
        last = messages
            .iter()
            .map(|message| message.seq)
            .fold(last, u64::max);
    }
}

fn outcome(sent: &SentMessage) -> String {
    let line = render::clean_line;
    let head = match &sent.reason {
        None => format!("{} to {}", render::good("delivered"), line(&sent.to)),
        Some(reason) => format!(
            "{} for {}: {}\nit is tried again until {}",
            render::warn("waiting"),
            line(&sent.to),
            line(reason),
            render::until(&sent.expires_at, OffsetDateTime::now_utc())
        ),
    };
    if let Some(reply) = &sent.reply {
        let from = reply.from.as_deref().unwrap_or("anonymous");
        return render::clean_text(&format!(
            "{} ({}): {}",
            from,
            short_type(&reply.msg_type),
            says(&reply.body)
        ));
    }
    format!(
        "{head}\n{}",
        render::dim(&format!("thread {}", line(&sent.thid)))
    )
}

fn list(ctx: &Context, messages: &[ReceivedMessage]) -> String {
    if messages.is_empty() {
        return "there are no messages".to_owned();
    }
    let now = OffsetDateTime::now_utc();
    let mut table = Table::new(&["SEQ", "", "WHEN", "FROM", "TYPE", "SAYS"]);
    for message in messages {
        table.row([
            message.seq.to_string(),
            if message.read { "" } else { "new" }.to_owned(),
            render::ago(&message.received_at, now),
            message.from.clone().unwrap_or_else(|| "anonymous".into()),
            short_type(&message.msg_type).to_owned(),
            format!("{}{}", says(&message.body), with(&message.attachments)),
        ]);
    }
    table.render(ctx.width)
}

fn list_sent(ctx: &Context, sent: &[SentState]) -> String {
    if sent.is_empty() {
        return "there are no messages".to_owned();
    }
    let now = OffsetDateTime::now_utc();
    let mut table = Table::new(&["WHEN", "TO", "TYPE", "ID", "STATE"]);
    for message in sent {
        table.row([
            render::ago(&message.sent_at, now),
            render::short_did(&message.to),
            short_type(&message.msg_type).to_owned(),
            message.id.clone(),
            state(message, now),
        ]);
    }
    table.render(ctx.width)
}

/// A sent message's delivery status, the reason for it, and the time of the next retry.
fn state(message: &SentState, now: OffsetDateTime) -> String {
    let status = match message.status.as_str() {
        "queued" => "waiting",
        other => other,
    };
    let reason = message.reason.iter().map(|why| format!(": {why}"));
    let next = message.next_try.iter();
    let next = next.map(|at| format!("; next try {}", render::until(at, now)));
    reason
        .chain(next)
        .fold(status.to_owned(), |all, part| all + &part)
}

/// Lists each attachment's link, or notes that the attachment is inline.
fn with(attachments: &[Value]) -> String {
    let links = attachments
        .iter()
        .map(|one| match &one["data"]["links"][0] {
            Value::String(link) => link.as_str(),
            _ => "within the message",
        });
    links.map(|link| format!(" [attached: {link}]")).collect()
}

/// The protocol, version and name at the end of a message type.
fn short_type(kind: &str) -> &str {
    let mut slashes = kind.rmatch_indices('/').map(|(at, _)| at);
    slashes.nth(2).map_or(kind, |at| &kind[at + 1..])
}

/// The text of a message, such as a problem report's with its arguments put in; else the body as JSON.
fn says(body: &Value) -> String {
    if let Ok(report) = ProblemReport::deserialize(body)
        && report.comment.is_some()
    {
        return report.text();
    }
    let text = ["content", "summary", "reason", "comment", "question"]
        .into_iter()
        .find_map(|member| body.get(member).and_then(Value::as_str));
    match text {
        Some(text) => text.to_owned(),
        None => body.to_string(),
    }
}

async fn send_message(client: &Client, args: SendArgs, ctx: &Context) -> anyhow::Result<()> {
    let SendArgs {
        to,
        text,
        kind,
        body,
        url,
        thread,
        attachments,
        packing,
        wait,
        twin,
    } = args;
    let text = text.join(" ");
    if body.is_none() && text.trim().is_empty() {
        let next = "give it in quotes: pagi msg send DID \"text\"";
        return Err(CliError::usage("there is nothing to send", next).into());
    }
    if packing == Protection::Anoncrypt && wait.is_some() {
        let next = "leave out --wait, or choose another --packing";
        return Err(CliError::usage("nobody can answer an anonymous message", next).into());
    }
    let twin = twin.resolve(client).await?;
    let request = SendMessage {
        to_did: did_of(client, &twin.twin_id, to, ctx).await?,
        to_url: url,
        msg_type: kind,
        body: body.unwrap_or(Value::String(text)),
        thid: thread,
        attachments,
        wait_s: None,
        packing: Some(packing),
    };
    let wait = wait.unwrap_or(0);
    let sent = exchange(client, &twin.twin_id, &request, wait, ctx).await?;
    ctx.show(&sent, || outcome(&sent))?;
    if wait > 0 && sent.reply.is_none() {
        return Err(unanswered(&sent, wait).into());
    }
    Ok(())
}

async fn ask_message(client: &Client, args: AskArgs, ctx: &Context) -> anyhow::Result<()> {
    let AskArgs {
        to,
        question,
        wait,
        twin,
    } = args;
    let twin = twin.resolve(client).await?;
    let to_did = did_of(client, &twin.twin_id, to, ctx).await?;
    let deadline = OffsetDateTime::now_utc().unix_timestamp() + wait as i64;
    let request = SendMessage {
        to_did,
        msg_type: Some(PROPOSE.to_owned()),
        body: json!({"question": question.join(" "), "deadline": deadline}),
        ..SendMessage::default()
    };
    let sent = exchange(client, &twin.twin_id, &request, wait, ctx).await?;
    ctx.show(&sent, || outcome(&sent))?;
    if let Some(declined) = declined(&sent) {
        return Err(declined.into());
    }
    if sent.reply.is_none() {
        return Err(unanswered(&sent, wait).into());
    }
    Ok(())
}

async fn reply_message(client: &Client, args: ReplyArgs, ctx: &Context) -> anyhow::Result<()> {
    let ReplyArgs { seq, text, twin } = args;
    let twin = twin.resolve(client).await?;
    let path = format!("/messages/{}", encode(&twin.twin_id));
    let inbox: Vec<ReceivedMessage> = client.get(&format!("{path}?limit=1000")).await?;
    let message = inbox.into_iter().find(|message| message.seq == seq);
    let message = message.ok_or_else(|| {
        CliError::new(
            format!("there is no message {seq} in the inbox"),
            "`pagi msg inbox` shows the messages there are",
        )
    })?;
    let to_did = message.from.ok_or_else(|| {
        CliError::new(
            "the message is anonymous: nobody can be answered",
            "`pagi msg inbox` shows who wrote",
        )
    })?;
    let request = SendMessage {
        to_did,
        body: Value::String(text.join(" ")),
        thid: Some(message.thid),
        ..SendMessage::default()
    };
    let sent: SentMessage = client.post(&path, &request).await?;
    let body = MarkRead { seqs: vec![seq] };
    let _: MarkedRead = client.post(&format!("{path}/read"), &body).await?;
    ctx.show(&sent, || outcome(&sent))
}

async fn inbox(client: &Client, args: InboxArgs, ctx: &Context) -> anyhow::Result<()> {
    let InboxArgs {
        unread,
        limit,
        mark_read,
        twin,
    } = args;
    let twin = twin.resolve(client).await?;
    let path = format!("/messages/{}", encode(&twin.twin_id));
    let query = format!("{path}?unread={unread}&limit={limit}");
    let messages: Vec<ReceivedMessage> = client.get(&query).await?;
    ctx.show(&messages, || list(ctx, &messages))?;
    if mark_read && !messages.is_empty() {
        let seqs = messages.iter().map(|message| message.seq).collect();
        let body = MarkRead { seqs };
        let marked: Result<MarkedRead, CliError> =
            client.post(&format!("{path}/read"), &body).await;
        // The messages are on stdout already.
        marked.map_err(|error| CliError {
            reported: true,
            ..error
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
