//! The client side of mailboxes. While the node is online, it leases boxes for its twins on other nodes (keepers)
//! and fetches the mail that arrived while it was offline.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use pagi_api::now_ms;
use pagi_didcomm::{
    Content, Headers, Limits, Packing, Pickup, pack, protocols::pickup::Letter, unpack,
};
use pagi_mailbox::Lease;
use pagi_messages::{Did, Request, Signed, SigningIdentity, Verified};
use pagi_store::{Batch, Store, TwinRecord};
use pagi_swarm::{Swarm, SwarmError};
use serde_json::json;
use tokio::sync::Notify;
use uuid::Uuid;

use crate::{
    Mail,
    courier::{SOON, SwarmCourier},
    messaging::ReceiveError,
};

/// Target number of boxes with working keepers for each key.
pub const BOXES: usize = 2;
/// Number of a twin's newest keys that get boxes. Some senders still write to the previous key.
const LEASED_KEYS: usize = 2;
/// Duration of a lease, in milliseconds. A letter written after the node has been offline for thirty days can
/// wait nearly thirty more. Keepers allow sixty days, but their clocks may differ from this one.
const LEASE_MS: u64 = 59 * 24 * 3_600_000;
/// Interval between lease renewals.
const RENEWAL: Duration = Duration::from_secs(24 * 3600);
/// How long a keeper may keep failing before a replacement is sought.
const GONE: Duration = Duration::from_secs(2 * 3600);
/// Interval between polls of the boxes.
const PERIOD: Duration = Duration::from_secs(20);
/// How long a keeper may take to answer.
const TIME: Duration = Duration::from_secs(15);
/// Timeout for emptying one box, however many letters its keeper reports, because the next poll of all boxes
/// waits for it. That poll fetches the rest.
const BOX_TIME: Duration = Duration::from_secs(30);
/// Number of letters fetched per request.
const AT_A_TIME: usize = 20;
/// Maximum number of peers asked at once whether they keep mail.
const MAX_ASKED: usize = 16;
/// Time before a peer that keeps no mail is asked again, if it stays connected.
const NOT_AGAIN: Duration = Duration::from_secs(300);
/// Time before a peer that timed out is asked again.
const NOT_NOW: Duration = Duration::from_secs(30);

/// Peers that keep no mail or timed out, and when they may be asked again.
type Declined = HashMap<String, Instant>;
/// The keeper's record for each box, by owner and keeper.
type Boxes = BTreeMap<(Did, Did), Conduct>;

/// What a keeper did with a box since this node started.
#[derive(Clone, Copy, Debug, Default)]
struct Conduct {
    /// When it last leased the box.
    leased: Option<Instant>,
    /// Times of the first and the latest of its consecutive failures.
    failing: Option<(Instant, Instant)>,
}

impl Conduct {
    /// Records a success or a failure.
    fn note(&mut self, well: bool, now: Instant) {
        let since = self.failing.map_or(now, |(since, _)| since);
        self.failing = (!well).then_some((since, now));
    }

    /// Whether to renew the lease: once a day, and at each start, because the keeper may have lost it.
    fn is_to_renew(&self, now: Instant) -> bool {
        self.leased
            .is_none_or(|at| now.saturating_duration_since(at) >= RENEWAL)
    }

    /// Whether the keeper is in backoff, which grows the longer it fails. The box is not abandoned, because it
    /// may hold letters.
    fn rests(&self, now: Instant) -> bool {
        self.failing.is_some_and(|(since, last)| {
            let pause = last.saturating_duration_since(since) / 4;
            now.saturating_duration_since(last) < pause
        })
    }

    /// Whether the keeper has failed long enough to need a replacement.
    fn is_gone(&self, now: Instant) -> bool {
        self.failing
            .is_some_and(|(since, _)| now.saturating_duration_since(since) >= GONE)
    }
}

/// Gets the mail.
pub struct MailboxClient {
    /// Receives what is fetched.
    pub mail: Mail,
    /// The network connection to the keepers.
    pub swarm: Swarm,
    /// Where leases are kept.
    pub store: Store,
    /// Sends messages to keepers.
    pub post: Arc<SwarmCourier>,
    /// The keepers to use. If empty, peers that offer to keep mail are used.
    pub keepers: Vec<Did>,
    /// Notified when a peer connects.
    pub wake: Notify,
}

impl MailboxClient {
    /// Leases boxes and empties them; never returns.
    pub async fn run(self: Arc<Self>) {
        let mut declined = Declined::new();
        let mut boxes = Boxes::new();
        loop {
            let (owners, now) = (self.owners(), Instant::now());
            declined.retain(|_, until| *until > now);
            boxes = self.look(&owners, &boxes).await;
            for (owner, leases) in &owners {
                if *leases {
                    self.find_keepers(owner, &mut boxes, &mut declined).await;
                }
            }
            tokio::select! {
                () = self.wake.notified() => {
                    // The peer has to be known as one of this swarm first.
                    tokio::time::sleep(Duration::from_millis(300)).await;
                }
                () = tokio::time::sleep(PERIOD) => {}
            }
        }
    }

    /// The twins' current and earlier keys (for mail sent to an old DID), each with whether to lease boxes for
    /// it.
    fn owners(&self) -> Vec<(SigningIdentity, bool)> {
        let keys = self.mail.keys();
        let twins = self.store.list_twins().unwrap_or_default();
        let of = |twin: &TwinRecord| {
            let mut all = Vec::new();
            all.extend(keys.twin(&twin.twin_id, &twin.did));
            all.extend(keys.earlier_keys(&twin.twin_id).unwrap_or_default());
            let all = all.into_iter().enumerate();
            all.map(|(at, key)| (key, at < LEASED_KEYS))
        };
        twins.iter().flat_map(of).collect()
    }

    /// The keepers that have a lease of `owner`.
    fn keepers(&self, owner: &Did) -> Vec<Did> {
        let documents = self.store.documents(&format!("lease/{owner}/"));
        let now = now_ms();
        documents
            .unwrap_or_default()
            .into_iter()
            .filter_map(|(_, value)| serde_json::from_value::<Signed<Lease>>(value).ok())
            .filter(|lease| lease.body.until_ms > now)
            .map(|lease| lease.body.holder)
            .collect()
    }

    /// Polls all boxes concurrently, so that an unresponsive keeper delays only its own mail. Returns the updated
    /// record of each keeper.
    async fn look(&self, owners: &[(SigningIdentity, bool)], boxes: &Boxes) -> Boxes {
        let mut visits = Vec::new();
        for (owner, leases) in owners {
            for keeper in self.keepers(owner.did()) {
                let name = (owner.did().clone(), keeper);
                let conduct = boxes.get(&name).copied().unwrap_or_default();
                visits.push(self.visit(owner, *leases, name, conduct));
            }
        }
        let visited = futures::future::join_all(visits).await;
        visited.into_iter().collect()
    }

    /// Empties one box, and renews its lease if that is due.
    async fn visit(
        &self,
        owner: &SigningIdentity,
        leases: bool,
        name: (Did, Did),
        mut conduct: Conduct,
    ) -> ((Did, Did), Conduct) {
        let keeper = &name.1;
        if conduct.rests(Instant::now()) && !self.is_connected(keeper).await {
            return (name, conduct);
        }
        let mut outcome = Ok(());
        if leases && conduct.is_to_renew(Instant::now()) {
            outcome = self.lease(owner, keeper).await;
            if outcome.is_ok() {
                conduct.leased = Some(Instant::now());
            }
        }
        // A keeper that no longer leases boxes still delivers the letters it has.
        let collected = within(BOX_TIME, self.collect(owner, keeper)).await;
        let outcome = outcome.and(collected);
        if let Err(why) = &outcome {
            tracing::debug!(%keeper, why, "a box was not emptied, or not leased again");
        }
        conduct.note(outcome.is_ok(), Instant::now());
        (name, conduct)
    }

    async fn is_connected(&self, node: &Did) -> bool {
        let peers = self.swarm.peers().await.unwrap_or_default();
        let peer_id = node.peer_id().unwrap_or_default();
        peers
            .iter()
            .any(|peer| peer.admitted && peer.peer_id == peer_id)
    }

    /// Leases more boxes for `owner` if it has too few working keepers.
    async fn find_keepers(
        &self,
        owner: &SigningIdentity,
        boxes: &mut Boxes,
        declined: &mut Declined,
    ) {
        let now = Instant::now();
        let own = boxes.iter().filter(|((of, _), _)| of == owner.did());
        let mut working = own.filter(|(_, conduct)| !conduct.is_gone(now)).count();
        if working >= BOXES {
            return;
        }
        for keeper in self.candidates(declined).await {
            let name = (owner.did().clone(), keeper);
            if working == BOXES {
                break;
            }
            if boxes.contains_key(&name) {
                continue;
            }
            let asked = Instant::now();
            match self.lease(owner, &name.1).await {
                Ok(()) => {
                    working += 1;
                    let leased = Some(Instant::now());
                    let failing = None;
                    boxes.insert(name, Conduct { leased, failing });
                }
                Err(why) => {
                    tracing::debug!(keeper = %name.1, why, "no box was leased");
                    // A slow keeper would delay every key, and the polling of existing boxes.
                    if asked.elapsed() > SOON {
                        let until = Instant::now() + NOT_NOW;
                        declined.extend(name.1.peer_id().map(|peer| (peer, until)));
                    }
                }
            }
        }
    }

    /// The nodes to ask for a box. In a large swarm most keep no mail, so each is asked only occasionally.
    async fn candidates(&self, declined: &mut Declined) -> Vec<Did> {
        if !self.keepers.is_empty() {
            let mut keepers = self.keepers.clone();
            keepers.retain(|keeper| {
                let peer = keeper.peer_id();
                peer.is_ok_and(|peer| !declined.contains_key(&peer))
            });
            return keepers;
        }
        let peers = self.swarm.peers().await.unwrap_or_default();
        let members = peers.into_iter().filter(|peer| peer.admitted);
        let mut peers: Vec<String> = members.map(|peer| peer.peer_id).collect();
        declined.retain(|peer, _| peers.contains(peer));
        peers.retain(|peer| !declined.contains_key(peer));
        peers.truncate(MAX_ASKED);
        let asked = peers.iter().map(|peer| {
            self.swarm
                .request(peer, Request::MailOffer.encode(b""), TIME)
        });
        let offers = futures::future::join_all(asked).await;
        let mut keepers = Vec::new();
        for (peer, offer) in peers.into_iter().zip(offers) {
            match offer {
                Ok(answer) if answer == b"yes" => keepers.extend(Did::from_peer_id(&peer).ok()),
                Ok(_) => drop(declined.insert(peer, Instant::now() + NOT_AGAIN)),
                // A slow peer would delay every key.
                Err(SwarmError::Timeout) => drop(declined.insert(peer, Instant::now() + NOT_NOW)),
                // No answer: the peer may not know yet that this node is a member.
                Err(_) => {}
            }
        }
        keepers
    }

    async fn lease(&self, owner: &SigningIdentity, keeper: &Did) -> Result<(), String> {
        let lease = Lease {
            holder: keeper.clone(),
            until_ms: now_ms() + LEASE_MS,
        };
        let lease = Verified::sign(owner, lease)
            .map_err(|error| error.to_string())?
            .into_signed();
        let step = Pickup::MediateRequest {
            lease: json!(lease),
        };
        match self.say(owner, keeper, &step).await? {
            Pickup::MediateGrant { .. } => {
                let name = format!("lease/{}/{keeper}", owner.did());
                let batch = Batch::new().document(name, json!(lease));
                self.store
                    .write(batch)
                    .await
                    .map_err(|error| error.to_string())?;
                tracing::info!(%keeper, owner = %owner.did(), "a box is leased");
                Ok(())
            }
            _ => Err("it has no box to let".to_owned()),
        }
    }

    /// Empties a box, acknowledging each letter once it is stored here. Letters that find no room or arrive too
    /// early are also acknowledged if they block other letters. That is safe: the sender keeps a letter until the
    /// recipient itself confirms it.
    async fn collect(&self, owner: &SigningIdentity, keeper: &Did) -> Result<(), String> {
        loop {
            let step = Pickup::DeliveryRequest { limit: AT_A_TIME };
            let Pickup::Delivery(letters) = self.say(owner, keeper, &step).await? else {
                return Ok(());
            };
            let delivered = letters.len();
            let (mut ids, mut later) = (Vec::new(), Vec::new());
            for Letter { id, packed } in letters {
                let mail = self.mail.clone();
                let taken = whole(async move { mail.take_letter(&packed).await });
                let Ok(taken) = taken.await else {
                    continue;
                };
                match taken {
                    Err(ReceiveError::Full | ReceiveError::Early) => later.push(id),
                    Err(error) if error.is_passing() => {
                        tracing::debug!(%error, "a letter stays in its box");
                    }
                    // Also acknowledge letters that can never be accepted.
                    _ => ids.push(id),
                }
            }
            if ids.is_empty() && !later.is_empty() {
                let held = self.say(owner, keeper, &Pickup::StatusRequest).await?;
                if matches!(held, Pickup::Status(held) if held.message_count > delivered) {
                    ids = later;
                }
            }
            if ids.is_empty() {
                return Ok(());
            }
            self.say(owner, keeper, &Pickup::MessagesReceived { ids })
                .await?;
        }
    }

    /// Sends one request to a keeper and returns its answer.
    async fn say(
        &self,
        owner: &SigningIdentity,
        keeper: &Did,
        step: &Pickup,
    ) -> Result<Pickup, String> {
        let text = |error: pagi_didcomm::DidcommError| error.to_string();
        let now = now_ms() / 1000;
        let id = Uuid::new_v4().to_string();
        let headers = Headers::new(id.clone(), owner.did(), keeper, now).expires_at(now + 300);
        let message = step.message(headers).map_err(text)?;
        let packed = pack(&message, Packing::Authcrypt, Some(owner), keeper).map_err(text)?;
        let answer = self.post.ask_keeper(keeper, &packed, TIME).await?;
        let opened = unpack(&answer, owner, now_ms() / 1000, &Limits::default()).map_err(text)?;
        if opened.authenticated_sender != Some(keeper.into())
            || opened.message.thid.as_deref() != Some(id.as_str())
        {
            return Err("the answer is not the keeper's".to_owned());
        }
        match Content::of(&opened.message).map_err(text)? {
            Content::Pickup(answer) => Ok(answer),
            _ => Err("the answer is of another protocol".to_owned()),
        }
    }
}

/// Runs `work` to completion, even if the caller is cancelled.
async fn whole<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::spawn(work).await;
    done.map_err(|error| error.to_string())
}

/// Runs `work` with a timeout.
async fn within(
    time: Duration,
    work: impl Future<Output = Result<(), String>>,
) -> Result<(), String> {
    let done = tokio::time::timeout(time, work).await;
    done.unwrap_or_else(|_| Err("it took too long".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_box_that_is_never_empty_is_left_after_a_while() {
        let endless = std::future::pending();
        assert!(within(Duration::from_millis(1), endless).await.is_err());
        assert_eq!(within(BOX_TIME, async { Ok(()) }).await, Ok(()));
    }

    #[tokio::test]
    async fn a_letter_is_taken_in_to_its_end_though_the_time_for_its_box_is_over() {
        let (go_on, waits) = tokio::sync::oneshot::channel::<()>();
        let (done, taken) = tokio::sync::oneshot::channel();
        let letter = whole(async move {
            let _ = waits.await;
            let _ = done.send("taken");
        });
        assert!(within(Duration::from_millis(1), letter).await.is_err());
        go_on.send(()).unwrap();
        assert_eq!(taken.await, Ok("taken"));
    }

    #[test]
    fn a_keeper_that_fails_is_asked_more_rarely_and_replaced_after_hours() {
        let start = Instant::now();
        let at = |minutes: u64| start + Duration::from_secs(minutes * 60);
        let mut keeper = Conduct::default();
        assert!(keeper.is_to_renew(start), "at each start");
        keeper.leased = Some(start);
        assert!(!keeper.is_to_renew(at(23 * 60)) && keeper.is_to_renew(at(24 * 60)));

        keeper.note(false, start);
        assert!(!keeper.rests(start), "it may only have started");
        keeper.note(false, at(60));
        assert!(keeper.rests(at(74)) && !keeper.rests(at(75)));
        assert!(!keeper.is_gone(at(119)) && keeper.is_gone(at(120)));
        keeper.note(true, at(120));
        assert!(!keeper.is_gone(at(500)) && !keeper.rests(at(120)));
    }
}
