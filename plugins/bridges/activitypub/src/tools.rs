//! The tools. A change is answered once it is stored with its deliveries, which then go on by themselves.

use std::{collections::BTreeSet, sync::Arc};

use pagi_api::tools::Examples;
use pagi_bridge::{Fault, FaultKind, Tool};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    documents::time,
    records::{ACCOUNTS, Deliveries, FOLLOWERS, Job, NOTES, Note, Visibility, Work, enqueue, key},
    site::{Actor, Site, now_s},
    store::{Order, Read, StoreError, Transaction, under},
    text::MAX_NOTE_CHARS,
};

const DEFAULT_LIMIT: usize = 20;
const MAX_LIMIT: usize = 1000;
/// Example requests, in the format of [`Examples::in_table`].
const REQUESTS: &str = include_str!("requests.tsv");

fn tool(name: &str, description: &str, properties: Value, required: &[&str]) -> Tool {
    let examples = Vec::from(Examples::in_table(REQUESTS, name)).into_iter();
    let examples = examples.map(|one| (one.request, one.parameters.unwrap_or_default()));
    let read_only = name.starts_with("list_");
    Tool {
        name: name.to_owned(),
        description: description.to_owned(),
        parameters: json!({"type": "object", "properties": properties, "required": required,
            "additionalProperties": false}),
        read_only,
        publishes: !read_only,
        examples: examples.collect(),
    }
}

/// All tools of the bridge.
pub fn all() -> Vec<Tool> {
    let text = json!({"type": "string", "minLength": 1, "maxLength": MAX_NOTE_CHARS,
        "description": "What the note says, as plain text"});
    let url = json!({"type": "string", "format": "uri", "description": "The note's address"});
    // If a goal holds both words, a planner takes the first.
    let visibility = json!({"type": "string", "enum": ["followers", "public"], "default": "public",
        "description": "Who may read it"});
    let limit = json!({"limit": {"type": "integer", "minimum": 1, "maximum": MAX_LIMIT,
        "default": DEFAULT_LIMIT, "description": "How many to list at most"}});
    vec![
        tool(
            "publish_note",
            "Publishes a post on the Fediverse (Mastodon and other ActivityPub servers), for everybody or for followers only.",
            json!({"text": text, "visibility": visibility}),
            &["text"],
        ),
        tool(
            "update_note",
            "Edits a post that was published on the Fediverse: replaces its text.",
            json!({"url": url, "text": text}),
            &["url", "text"],
        ),
        tool(
            "delete_note",
            "Deletes a post that was published on the Fediverse, and asks other servers to delete their copies.",
            json!({"url": url}),
            &["url"],
        ),
        tool(
            "list_followers",
            "Lists who follows this twin on the Fediverse, and tells its handle.",
            limit.clone(),
            &[],
        ),
        tool(
            "list_published_notes",
            "Lists what this twin has published, newest first, and how its delivery stands.",
            limit,
            &[],
        ),
    ]
}

#[derive(Deserialize)]
struct Parameters {
    #[serde(default)]
    text: String,
    #[serde(default)]
    url: String,
    #[serde(default)]
    visibility: Visibility,
    limit: Option<usize>,
}

/// Runs a tool with the account of a twin; the node's user has the first account.
///
/// # Errors
/// [`FaultKind::Denied`] for a twin without an account; [`FaultKind::Invalid`] for an empty text or an unknown note.
pub async fn call(
    site: &Arc<Site>,
    tool: &str,
    twin_id: Option<&str>,
    parameters: Value,
) -> Result<Value, Fault> {
    let invalid = |cause: String| {
        let next = format!("see `pagi tool call {tool} --help`");
        Fault::new(FaultKind::Invalid, cause, next)
    };
    let parameters: Parameters =
        serde_json::from_value(parameters).map_err(|error| invalid(error.to_string()))?;
    let mut actors = site.actors.iter();
    let us = actors.find(|actor| twin_id.is_none_or(|twin_id| twin_id == actor.twin_id));
    let us = us.ok_or_else(|| {
        Fault::new(
            FaultKind::Denied,
            "this twin has no account on the Fediverse",
            "install the plugin again and add it to --set actors=NAME:TWIN,NAME:TWIN",
        )
    })?;
    let text = || match parameters.text.trim() {
        "" => Err(invalid("the note has no text".to_owned())),
        text => Ok(text.to_owned()),
    };
    let limit = parameters.limit.unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT);
    match tool {
        "publish_note" => publish(site, us, text()?, parameters.visibility).await,
        "update_note" => change(site, us, parameters.url.clone(), Some(text()?)).await,
        "delete_note" => change(site, us, parameters.url.clone(), None).await,
        "list_followers" => Ok(followers(site, us, limit)?),
        "list_published_notes" => Ok(notes(site, us, limit)?),
        _ => Err(invalid(format!("there is no tool `{tool}`"))),
    }
}

fn view(site: &Site, us: &Actor, note: &Note) -> Value {
    let mut view = json!({"url": site.settings.origin.note_url(&us.name, &note.id)});
    match &note.text {
        Some(text) => view["text"] = json!(text),
        None => view["deleted"] = json!(true),
    }
    view["visibility"] = json!(note.visibility);
    view["published"] = json!(time(note.published_s));
    view["deliveries"] = json!(note.deliveries);
    view
}

/// Stores a note, with one job for each inbox of its followers.
fn store_and_send(
    tx: &mut Transaction<'_>,
    queues: &mut Vec<String>,
    account: &str,
    mut note: Note,
) -> Result<Note, StoreError> {
    let followers = tx.all(&FOLLOWERS, &key(account, ""))?.into_iter();
    let inboxes = BTreeSet::from_iter(followers.map(|(_, follower)| follower.peer.shared_inbox));
    let job = Job {
        account: account.to_owned(),
        queued_s: now_s(),
        work: Work::Note {
            id: note.id.clone(),
            updated_s: note.updated_s,
        },
    };
    note.deliveries = Deliveries {
        waiting: inboxes.len(),
        ..Deliveries::default()
    };
    for inbox in inboxes {
        enqueue(tx, &inbox, &job)?;
        queues.push(inbox);
    }
    let before = tx.get(&NOTES, &key(account, &note.id))?;
    if let Some(mut record) = tx.get(&ACCOUNTS, account)? {
        let was_public = before.is_some_and(|note| note.is_public());
        let count = record.public_notes + u64::from(note.is_public());
        record.public_notes = count.saturating_sub(u64::from(was_public));
        tx.put(&ACCOUNTS, account, &record)?;
    }
    tx.put(&NOTES, &key(account, &note.id), &note)?;
    Ok(note)
}

async fn publish(
    site: &Arc<Site>,
    us: &Actor,
    text: String,
    visibility: Visibility,
) -> Result<Value, Fault> {
    let account = us.name.clone();
    let note = Note {
        id: uuid::Uuid::now_v7().to_string(),
        text: Some(text),
        visibility,
        published_s: now_s(),
        ..Note::default()
    };
    let stored = site.write(move |tx, queues| store_and_send(tx, queues, &account, note));
    Ok(view(site, us, &stored.await?))
}

/// Gives the note at `url` another text, or deletes it.
async fn change(
    site: &Arc<Site>,
    us: &Actor,
    url: String,
    text: Option<String>,
) -> Result<Value, Fault> {
    let (account, prefix) = (us.name.clone(), site.settings.origin.note_url(&us.name, ""));
    let stored = site.write(move |tx, queues| {
        let id = url.strip_prefix(&prefix).unwrap_or(&url);
        let note = tx.get(&NOTES, &key(&account, id))?;
        let Some(mut note) = note.filter(|note| note.text.is_some() || text.is_none()) else {
            return Err(Fault::new(
                FaultKind::Invalid,
                format!("this twin has no note at {url}"),
                "`pagi tool call list_published_notes` shows its notes",
            ));
        };
        // Servers ignore an edit that is not later than what they have.
        let last_s = note.updated_s.unwrap_or(note.published_s);
        (note.text, note.updated_s) = (text, Some(now_s().max(last_s + 1)));
        Ok(store_and_send(tx, queues, &account, note)?)
    });
    Ok(view(site, us, &stored.await?))
}

fn followers(site: &Site, us: &Actor, limit: usize) -> Result<Value, StoreError> {
    let mut all = site.store.all(&FOLLOWERS, &key(&us.name, ""))?;
    all.sort_by_key(|(_, follower)| std::cmp::Reverse(follower.since_s));
    let newest = all.iter().take(limit).map(|(_, follower)| {
        json!({"handle": follower.peer.handle, "url": follower.peer.id,
            "since": time(follower.since_s)})
    });
    let handle = site.settings.origin.handle(&us.name);
    Ok(json!({"handle": handle, "count": all.len(), "followers": Vec::from_iter(newest)}))
}

fn notes(site: &Site, us: &Actor, limit: usize) -> Result<Value, StoreError> {
    let keys = under(&key(&us.name, ""));
    let shown = |note: &Note| note.text.is_some() || note.deliveries.waiting > 0;
    let notes = site
        .store
        .find(&NOTES, &keys, (Order::Down, limit), shown)?;
    let notes = notes.iter().map(|(_, note)| view(site, us, note));
    let handle = site.settings.origin.handle(&us.name);
    Ok(json!({"handle": handle, "notes": Vec::from_iter(notes)}))
}
