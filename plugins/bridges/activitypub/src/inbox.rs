//! The way in. An activity is checked and stored before it is answered.

use std::{collections::HashMap, sync::Arc};

use axum::http::HeaderMap;
use serde_json::Value;

use crate::{
    activity::{Intent, Post, intent},
    peer::{self, Peer},
    records::{
        FOLLOWERS, Follower, JOBS, Job, MENTIONS, SIGNATURES, Work, enqueue, key, message_queue,
    },
    signature::{self, Claim, Refusal, Request},
    site::{Actor, Site, lock, now_s},
    store::{Read, StoreError, Transaction, blocking},
};

/// Most records of one kind for an account: from all servers, and from one.
struct Limit(usize, usize);

const MAX_FOLLOWERS: Limit = Limit(10_000, 2_000);
const MAX_WAITING_MESSAGES: Limit = Limit(1_000, 100);
/// Beyond so many notes of others, the older half is forgotten, and their edits and deletes are not told.
const MAX_MENTIONS: usize = 10_000;
/// Most activities in a minute. This also bounds how many signatures are kept.
const MAX_A_MINUTE: Limit = Limit(1_200, 300);

/// Why an activity was not taken.
#[derive(Debug, thiserror::Error)]
pub enum InboxError {
    /// Its signature is not believed.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// It is no activity.
    #[error("the body is not an activity with an actor")]
    Malformed,
    /// The settings forbid its actor.
    #[error("this server takes nothing from that actor")]
    Blocked,
    /// A limit is reached.
    #[error("there is too much; send it again later")]
    TooMuch,
    /// The actor's keys cannot be fetched now.
    #[error("the actor's key cannot be fetched; send it again later")]
    NoKey,
    /// The actor's keys cannot be fetched at all.
    #[error("the actor's document cannot be fetched; it must be at a public https address")]
    UnknownActor,
    /// Our database failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Counts the activities of the current minute.
#[derive(Debug, Default)]
pub struct Allowance {
    minute: u64,
    all: usize,
    servers: HashMap<String, usize>,
}

impl Allowance {
    /// Whether one more from `server` is taken at `now_s` (seconds since 1970).
    pub fn admit(&mut self, server: String, now_s: u64) -> bool {
        if self.minute != now_s / 60 {
            *self = Self::default();
            self.minute = now_s / 60;
        }
        if self.all >= MAX_A_MINUTE.0 {
            return false;
        }
        let count = self.servers.entry(server).or_default();
        *count += 1;
        let admitted = *count <= MAX_A_MINUTE.1;
        self.all += usize::from(admitted);
        admitted
    }
}

/// Takes an activity that was posted to the inbox of `us`.
///
/// # Errors
/// [`InboxError`]; nothing has changed then.
pub async fn receive(
    site: &Arc<Site>,
    us: &Actor,
    request: Request<'_>,
    headers: &HeaderMap,
) -> Result<(), InboxError> {
    let claim = signature::read(request, headers, now_s())?;
    let activity: Value =
        serde_json::from_slice(request.body).map_err(|_| InboxError::Malformed)?;
    let actor = peer::id(&activity["actor"]).ok_or(InboxError::Malformed)?;
    if !peer::same_origin(actor, &claim.key_id) {
        return Err(Refusal::Forged.into());
    }
    if !site.settings.allows(actor) {
        return Err(InboxError::Blocked);
    }
    // Before the count, so that replays cannot use up the allowance of the real sender.
    let replay_key = claim.replay_key();
    if site.store.get(&SIGNATURES, &replay_key)?.is_some() {
        return Err(Refusal::Replayed.into());
    }
    let mut peer = author(site, us, &activity, actor, &claim).await?;
    if !lock(&site.allowance).admit(peer.server_prefix(), now_s()) {
        return Err(InboxError::TooMuch);
    }
    let (actor, our_id) = (peer.id.clone(), site.settings.origin.actor_url(&us.name));
    let intent = blocking(move || Ok::<_, StoreError>(intent(&activity, &actor, &our_id))).await?;
    if matches!(intent, Intent::ActorChanged | Intent::ActorDeleted) {
        site.remote.forget(&peer.id);
    }
    if intent == Intent::ActorChanged {
        // What its server shows counts, not what the activity says.
        let fresh = site.remote.fetch_actor(&peer.id, &us.signer).await;
        peer = fresh.unwrap_or(peer);
    }
    let account = us.name.clone();
    let written = site.write(move |tx, queues| {
        if tx.get(&SIGNATURES, &replay_key)?.is_some() {
            return Err(Refusal::Replayed.into());
        }
        tx.remove_below(&SIGNATURES, &signature::oldest_replay_key(now_s()))?;
        tx.put(&SIGNATURES, &replay_key, &())?;
        queues.extend(apply(tx, &account, peer, intent)?);
        Ok(())
    });
    written.await
}

/// The activity's actor, if it made the signature.
async fn author(
    site: &Site,
    us: &Actor,
    activity: &Value,
    actor: &str,
    claim: &Claim,
) -> Result<Peer, InboxError> {
    if peer::id(&activity["object"]) == Some(actor)
        && activity["type"] == "Delete"
        && let Some(follower) = site.store.get(&FOLLOWERS, &key(&us.name, actor))?
        && follower.peer.signed(claim)
    {
        return Ok(follower.peer);
    }
    let found = site.remote.author(actor, claim, &us.signer).await;
    let peer = found.map_err(|error| {
        tracing::debug!(actor, %error, "an actor's key was not fetched");
        match error.is_passing() {
            true => InboxError::NoKey,
            false => InboxError::UnknownActor,
        }
    })?;
    Ok(peer.ok_or(Refusal::Forged)?)
}

/// Stores what `peer` asks for; gives the queue that has a new job.
fn apply(
    tx: &mut Transaction<'_>,
    account: &str,
    peer: Peer,
    intent: Intent,
) -> Result<Option<String>, InboxError> {
    let known = tx.get(&FOLLOWERS, &key(account, &peer.id))?;
    match (intent, known) {
        (Intent::Post(post), _) => return tell(tx, account, &peer, post),
        (Intent::Follow(follow_id), known) => return follow(tx, account, peer, follow_id, known),
        (Intent::Unfollow(None) | Intent::ActorDeleted, Some(known)) => {
            known.remove(tx, account)?
        }
        (Intent::Unfollow(Some(id)), Some(known)) if id == known.follow_id => {
            known.remove(tx, account)?;
        }
        (Intent::ActorChanged, Some(known)) => {
            // An `Accept` for a former inbox must not stay behind, or changes would pile them up.
            if known.peer.inbox != peer.inbox {
                known.remove(tx, account)?;
            }
            let key = key(account, &peer.id);
            tx.put(&FOLLOWERS, &key, &Follower { peer, ..known })?;
        }
        _ => {}
    }
    Ok(None)
}

fn follow(
    tx: &mut Transaction<'_>,
    account: &str,
    peer: Peer,
    follow_id: String,
    known: Option<Follower>,
) -> Result<Option<String>, InboxError> {
    let count = |prefix: &str| tx.count(&FOLLOWERS, &key(account, prefix));
    if let Some(known) = &known {
        known.remove(tx, account)?;
    } else if count("")? >= MAX_FOLLOWERS.0 || count(&peer.server_prefix())? >= MAX_FOLLOWERS.1 {
        return Err(InboxError::TooMuch);
    }
    let job = Job {
        account: account.to_owned(),
        queued_s: now_s(),
        work: Work::Accept {
            follower: peer.id.clone(),
            follow_id: follow_id.clone(),
        },
    };
    let follower = Follower {
        peer,
        follow_id,
        since_s: known.map_or(job.queued_s, |known| known.since_s),
    };
    tx.put(&FOLLOWERS, &key(account, &follower.peer.id), &follower)?;
    tx.put(&JOBS, &follower.accept_key(account), &job)?;
    Ok(Some(follower.peer.inbox))
}

fn tell(
    tx: &mut Transaction<'_>,
    account: &str,
    author: &Peer,
    post: Post,
) -> Result<Option<String>, InboxError> {
    // The author is part of the key, so nobody edits or deletes what another wrote.
    let record = key(account, &key(&author.id, &post.id));
    let known = tx.get(&MENTIONS, &record)?;
    let Some((tidings, mention)) = post.news(author, known.as_ref(), now_s()) else {
        return Ok(None);
    };
    let waiting = |prefix: &str| tx.count(&JOBS, &message_queue(account, prefix));
    if waiting("")? >= MAX_WAITING_MESSAGES.0
        || waiting(&author.server_prefix())? >= MAX_WAITING_MESSAGES.1
    {
        return Err(InboxError::TooMuch);
    }
    if tx.count(&MENTIONS, &key(account, ""))? >= MAX_MENTIONS {
        let mut all = tx.all(&MENTIONS, &key(account, ""))?;
        all.sort_by_key(|(_, mention)| mention.received_s);
        for (old, _) in all.iter().take(MAX_MENTIONS / 2) {
            tx.remove(&MENTIONS, old)?;
        }
    }
    tx.put(&MENTIONS, &record, &mention)?;
    let (queue, id) = (message_queue(account, &author.id), uuid::Uuid::new_v4());
    let job = Job {
        account: account.to_owned(),
        queued_s: mention.received_s,
        work: Work::Message {
            id: id.to_string(),
            tidings,
        },
    };
    enqueue(tx, &queue, &job)?;
    Ok(Some(queue))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_server_cannot_use_up_the_allowance_of_others() {
        let mut allowance = Allowance::default();
        let flood = (0..5_000).filter(|_| allowance.admit("a".into(), 60));
        assert_eq!(flood.count(), MAX_A_MINUTE.1);
        let others = (0..5_000).filter(|n| allowance.admit(n.to_string(), 119));
        assert_eq!(others.count(), MAX_A_MINUTE.0 - MAX_A_MINUTE.1);
        assert!(allowance.admit("a".into(), 120));
    }
}
