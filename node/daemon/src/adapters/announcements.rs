//! Sends and receives notices: orders, rotations, releases, credentials and status lists.
//!
//! A notice is gossiped when it is created. To catch up, a node asks each peer that connects, and one peer
//! periodically, for the notices it holds: [`Request::Notices`] as a request, a list of notices as the reply.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use pagi_api::ApiError;
use pagi_credentials::{Claims, Verified};
use pagi_hive::Hive;
use pagi_mail::Mail;
use pagi_messages::{
    Announcement, Did, Notice, OrderRefused, Rank, Request, RotationStatement, SigningIdentity,
    from_dag_cbor,
    notice::{MAX_DOCUMENT_BYTES, MAX_NOTICES},
    to_dag_cbor,
};
use pagi_swarm::{GossipMessage, Swarm};
use pagi_trust::{Credentials, Doubt, Heard};
use pagi_twin::{Mind, TwinError};
use pagi_update::{Offer, Updater};
use serde_json::Value;

/// Timeout of a request for status lists.
const ASK_LISTS_TIME: Duration = Duration::from_secs(5);
/// Maximum number of peers asked for status lists, all concurrently.
const ASKED_FOR_LISTS: usize = 16;
/// Timeout of a request for a peer's notices.
const ASK_TIME: Duration = Duration::from_secs(10);
/// How long to wait for a newly connected peer to be admitted.
const LET_IN_TIME: Duration = Duration::from_secs(15);
const LET_IN_PAUSE: Duration = Duration::from_secs(2);
/// Interval between periodic requests for notices.
const ASK_PERIOD: Duration = Duration::from_secs(30);
/// Maximum number of notices of one kind in a reply.
const MAX_OF_A_KIND: usize = MAX_NOTICES / 5;
/// Maximum size of a reply, in bytes.
const MAX_ANSWER: usize = 512 * 1024;

/// Whose stop orders this node obeys.
pub struct Authority {
    /// The swarm's founders.
    pub founders: Vec<Did>,
    /// Whether the elected MO's orders are obeyed too.
    pub obeys_orchestrator: bool,
}

/// Publishes, receives and serves notices.
pub struct Board {
    swarm: Swarm,
    hive: Hive,
    mind: Mind,
    mail: Mail,
    /// The credentials.
    pub credentials: Credentials,
    /// The releases.
    pub updater: Arc<Updater>,
    /// The notice topic.
    pub topic: String,
    swarm_name: String,
    authority: Authority,
}

impl Board {
    pub fn new(
        swarm: Swarm,
        hive: Hive,
        (mind, mail): (Mind, Mail),
        credentials: Credentials,
        updater: Updater,
        swarm_name: String,
        authority: Authority,
    ) -> Self {
        Self {
            topic: pagi_messages::wire::notice_topic(&swarm_name),
            swarm,
            hive,
            mind,
            mail,
            credentials,
            updater: Arc::new(updater),
            swarm_name,
            authority,
        }
    }

    /// The swarm's name as it appears in orders.
    pub fn swarm_name(&self) -> &str {
        &self.swarm_name
    }

    /// The rank that entitles `did` to give orders here, if any. This node's own user needs no mandate.
    pub fn rank(&self, did: &Did) -> Option<Rank> {
        if self.authority.founders.contains(did) {
            return Some(Rank::Founder);
        }
        let mo = if did == self.hive.did() {
            self.hive.office().map(|office| office.mo)
        } else if self.authority.obeys_orchestrator {
            self.hive.mandate()
        } else {
            None
        };
        (mo.as_ref() == Some(did)).then_some(Rank::Orchestrator)
    }

    /// Processes a notice from any sender: each notice carries its own proof.
    pub async fn hear(&self, notice: &Notice) -> Heard {
        match notice {
            Notice::Rotation { statement } => self.hear_rotation(statement).await,
            Notice::Release { release } => match self.updater.hear(release.clone()) {
                Ok(Offer::New) => Heard::New,
                Ok(Offer::Stale) => Heard::Known,
                Ok(Offer::Untrusted) => Heard::Passing,
                Ok(Offer::Invalid) => Heard::Bad("a forged or malformed release".to_owned()),
                Err(error) => {
                    tracing::warn!(%error, "a release was not kept");
                    Heard::Known
                }
            },
            Notice::Order { order } => {
                let order = match order.clone().verify() {
                    Ok(order) => order,
                    Err(error) => return Heard::Bad(error.to_string()),
                };
                let rank = self.rank(order.author());
                match self
                    .mind
                    .stop_orders()
                    .obey(order, &self.swarm_name, rank)
                    .await
                {
                    Ok(()) => {
                        tracing::warn!(stopped = ?self.mind.stopped(None), "an order was taken");
                        Heard::New
                    }
                    // An order dated in the future is not treated as bad: its author's clock may be slightly
                    // ahead.
                    Err(TwinError::Order(OrderRefused::TooLong)) => {
                        Heard::Bad("an order that cannot be".to_owned())
                    }
                    Err(error) => {
                        tracing::debug!(%error, "an order was not taken");
                        Heard::Known
                    }
                }
            }
            Notice::Credential { document } | Notice::StatusList { document }
                if document.len() > MAX_DOCUMENT_BYTES =>
            {
                Heard::Bad("it is too long".to_owned())
            }
            Notice::Credential { document } => self.credentials.hear_credential(document).await,
            Notice::StatusList { document } => self.credentials.hear_list(document, None).await,
        }
    }

    /// Issues a credential, and announces it to the swarm if it is `public`.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn issue(
        &self,
        issuer: &SigningIdentity,
        subject: &Did,
        claims: &Claims,
        days: u64,
        public: bool,
    ) -> Result<Value, ApiError> {
        let issued = self
            .credentials
            .issue(issuer, subject, claims, days, public)
            .await?;
        if public {
            let document = issued.to_string();
            self.post(Notice::Credential { document }).await;
            self.post_lists(issuer.did()).await?;
        }
        Ok(issued)
    }

    /// Announces an issuer's status lists (its revocations) to the swarm.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn post_lists(&self, issuer: &Did) -> Result<(), ApiError> {
        for document in self.credentials.lists_of(issuer).await? {
            self.post(Notice::StatusList { document }).await;
        }
        Ok(())
    }

    /// Verifies a credential. If the issuer's revocations are unknown here, asks the issuer's node and other
    /// connected peers for them.
    ///
    /// # Errors
    /// [`Doubt`], also if the revocation status cannot be determined.
    pub async fn check(&self, credential: &Value) -> Result<Verified, Doubt> {
        let issuer = match self.credentials.check(credential) {
            Err(Doubt::Unchecked(issuer)) => issuer,
            known => return known,
        };
        // A twin of this node may have no list yet.
        if self
            .credentials
            .lists_of(&issuer)
            .await
            .unwrap_or_default()
            .is_empty()
        {
            self.seek_lists(&issuer).await;
        }
        self.credentials.check(credential)
    }

    /// Asks peers for an issuer's status lists. All replies are kept: one peer may know of a revocation that
    /// another missed.
    async fn seek_lists(&self, issuer: &Did) {
        let twins = self.hive.known_twins().into_iter();
        let home = twins.filter(|twin| twin.presence.did == *issuer);
        let mut asked: Vec<String> = home.flat_map(|twin| twin.node.peer_id()).collect();
        for peer in self.let_in().await {
            if !asked.contains(&peer) {
                asked.push(peer);
            }
        }
        let request = Request::StatusLists.encode(issuer.as_str().as_bytes());
        let answers = stream::iter(asked.into_iter().take(ASKED_FOR_LISTS)).map(|peer| {
            let request = request.clone();
            async move { self.notices_of(&peer, request, ASK_LISTS_TIME).await }
        });
        let answers: Vec<Vec<Notice>> = answers.buffer_unordered(ASKED_FOR_LISTS).collect().await;
        for notice in answers.iter().flatten() {
            if let Notice::StatusList { document } = notice {
                self.credentials.hear_list(document, Some(issuer)).await;
            }
        }
    }

    async fn hear_rotation(&self, statement: &RotationStatement) -> Heard {
        let rotation = match statement.verify() {
            Ok(rotation) => rotation,
            Err(error) => return Heard::Bad(error.to_string()),
        };
        // Anybody can create and rotate keys, so only rotations of DIDs this node deals with, and of twins that
        // are online, are stored. A twin's node announces the new key before the rotation arrives.
        let (old, new) = (&rotation.old, &rotation.new);
        let contact = self.mail.deals_with(old);
        let twins = self.hive.known_twins();
        let mut here = twins.iter().map(|twin| &twin.presence.did);
        let concerns =
            contact || self.credentials.concerns(old) || here.any(|did| did == old || did == new);
        if !concerns || !self.mail.notes_rotations(contact) {
            return Heard::Passing;
        }
        match self.mail.note_rotation(statement).await {
            Ok(true) => {
                self.credentials.key_changed();
                Heard::New
            }
            Ok(false) => Heard::Known,
            Err(error) => Heard::Bad(error.to_string()),
        }
    }

    /// Gossips a notice. A failure is only logged: peers still get the notice when they ask later.
    pub async fn post(&self, notice: Notice) {
        let nonce = uuid::Uuid::new_v4().as_u64_pair().0 >> 1;
        let sent = match to_dag_cbor(&Announcement { notice, nonce }) {
            Ok(bytes) => self
                .swarm
                .publish(&self.topic, bytes)
                .await
                .map(drop)
                .map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        if let Err(error) = sent {
            tracing::debug!(error, "a notice was not gossiped");
        }
    }

    /// Validates and processes a gossiped notice.
    pub async fn gossip(&self, message: GossipMessage) {
        let heard = match from_dag_cbor::<Announcement>(&message.data) {
            Ok(announcement) => self.hear(&announcement.notice).await,
            Err(error) => Heard::Bad(error.to_string()),
        };
        match heard {
            Heard::New | Heard::Passing => message.verdict.accept(),
            Heard::Known => message.verdict.ignore(),
            Heard::Bad(reason) => {
                tracing::warn!(author = message.author_peer, reason, "a notice is refused");
                message.verdict.reject();
            }
        }
    }

    /// The notices served to peers that ask.
    fn held(&self) -> Vec<Notice> {
        let orders = self.mind.stop_orders().orders();
        let mut held: Vec<Notice> = orders
            .all()
            .iter()
            .take(MAX_OF_A_KIND)
            .map(|standing| Notice::Order {
                order: standing.signed.clone(),
            })
            .collect();
        held.extend(
            self.updater
                .releases()
                .into_iter()
                .map(|release| Notice::Release { release }),
        );
        let rotations = self.mail.rotations().unwrap_or_default();
        let rotations = rotations.into_iter().take(MAX_OF_A_KIND);
        held.extend(rotations.map(|statement| Notice::Rotation { statement }));
        let (credentials, lists) = self.credentials.public(MAX_OF_A_KIND);
        let lists = lists.into_iter();
        held.extend(lists.map(|document| Notice::StatusList { document }));
        let credentials = credentials.into_iter();
        held.extend(credentials.map(|document| Notice::Credential { document }));
        held
    }

    /// The answer to [`Request::Notices`].
    pub fn told(&self) -> Vec<u8> {
        fitting(self.held())
    }

    /// The answer to [`Request::StatusLists`].
    pub async fn lists_told(&self, issuer: &[u8]) -> Vec<u8> {
        fitting(self.lists_for(issuer).await)
    }

    /// The status lists of the issuer with this DID.
    async fn lists_for(&self, issuer: &[u8]) -> Vec<Notice> {
        let issuer = std::str::from_utf8(issuer).ok();
        let Some(Ok(issuer)) = issuer.map(str::parse::<Did>) else {
            return Vec::new();
        };
        let lists = self.credentials.lists_of(&issuer).await.unwrap_or_default();
        let lists = lists.into_iter();
        lists
            .map(|document| Notice::StatusList { document })
            .collect()
    }

    /// The notices with which a peer answers a request.
    async fn notices_of(&self, peer_id: &str, request: Vec<u8>, time: Duration) -> Vec<Notice> {
        match self.swarm.request(peer_id, request, time).await {
            Ok(answer) if answer.len() <= MAX_ANSWER => from_dag_cbor(&answer).unwrap_or_default(),
            _ => Vec::new(),
        }
    }

    /// The connected peers that are admitted. Notices held by other peers are not worth processing.
    pub async fn let_in(&self) -> Vec<String> {
        let peers = self.swarm.peers().await.unwrap_or_default().into_iter();
        let inside = peers.filter(|peer| peer.admitted);
        inside.map(|peer| peer.peer_id).collect()
    }

    /// Waits for a newly connected peer to be admitted, then fetches and processes its notices.
    pub async fn ask(&self, peer_id: &str) {
        let inside = async {
            while !self.let_in().await.iter().any(|inside| inside == peer_id) {
                tokio::time::sleep(LET_IN_PAUSE).await;
            }
        };
        if tokio::time::timeout(LET_IN_TIME, inside).await.is_err() {
            return;
        }
        let mut notices = self
            .notices_of(peer_id, Request::Notices.encode(b""), ASK_TIME)
            .await;
        notices.truncate(MAX_NOTICES);
        // Status lists go last: a list is only kept if a credential of its issuer is already stored.
        notices.sort_by_key(|notice| matches!(notice, Notice::StatusList { .. }));
        for notice in &notices {
            // The remaining notices may still be valid.
            if let Heard::Bad(reason) = self.hear(notice).await {
                tracing::debug!(peer_id, reason, "a peer holds a notice that does not hold");
            }
        }
    }

    /// Periodically asks the next peer for notices and removes expired credentials. Never returns.
    pub async fn keep_asking(self: Arc<Self>) {
        let mut turn = 0_usize;
        loop {
            tokio::time::sleep(ASK_PERIOD).await;
            if let Err(error) = self.credentials.sweep().await {
                tracing::warn!(%error, "credentials that are over could not be removed");
            }
            let peers = self.let_in().await;
            if let Some(peer) = peers.get(turn % peers.len().max(1)) {
                self.ask(peer).await;
            }
            turn = turn.wrapping_add(1);
        }
    }
}

/// Encodes as many of the notices as fit in one reply.
fn fitting(mut held: Vec<Notice>) -> Vec<u8> {
    loop {
        match to_dag_cbor(&held) {
            Ok(bytes) if bytes.len() <= MAX_ANSWER => return bytes,
            _ if held.is_empty() => return Vec::new(),
            _ => held.truncate(held.len() / 2),
        }
    }
}
