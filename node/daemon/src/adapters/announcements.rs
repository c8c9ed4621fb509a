//! Notices: orders, rotations, releases, credentials and status lists, on their way to and from other nodes.
//!
//! A notice is gossiped when it is made. A node that was not there asks the peers it meets, and one of
//! them now and then, for those they hold: [`ASK`] as a request, a list of notices as the reply.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use pagi_api::ApiError;
use pagi_credentials::{Claims, Verified};
use pagi_hive::Hive;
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

/// How long that answer may take.
const ASK_LISTS_TIME: Duration = Duration::from_secs(5);
/// Most peers asked for status lists, all at the same time.
const ASKED_FOR_LISTS: usize = 16;
/// How long an answer may take.
const ASK_TIME: Duration = Duration::from_secs(10);
/// How long a peer that has just come may take to be let in, and the pause between two looks.
const LET_IN_TIME: Duration = Duration::from_secs(15);
const LET_IN_PAUSE: Duration = Duration::from_secs(2);
/// How often a peer is asked again.
const ASK_PERIOD: Duration = Duration::from_secs(30);
/// Most notices of one kind in an answer.
const MAX_OF_A_KIND: usize = MAX_NOTICES / 5;
/// Bytes of the longest answer.
const MAX_ANSWER: usize = 512 * 1024;

/// Whose orders to stop count.
pub struct Authority {
    /// The swarm's founders.
    pub founders: Vec<Did>,
    /// Whether those of an elected node do as well.
    pub obeys_orchestrator: bool,
}

/// The board that notices are put up on.
pub struct Board {
    swarm: Swarm,
    hive: Hive,
    mind: Mind,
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
        mind: Mind,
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
            credentials,
            updater: Arc::new(updater),
            swarm_name,
            authority,
        }
    }

    /// The swarm's name, as orders have it.
    pub fn swarm_name(&self) -> &str {
        &self.swarm_name
    }

    /// On what ground `did` may give orders here, if on any. This node's own user needs no mandate.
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

    /// Takes a notice in, whoever brings it: each carries its own proof.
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
                match self.mind.obey(order, &self.swarm_name, rank).await {
                    Ok(()) => {
                        tracing::warn!(stopped = ?self.mind.stopped(None), "an order was taken");
                        Heard::New
                    }
                    // One from the future may be from a clock that is a little ahead.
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

    /// Issues a credential; where it is `public`, the swarm is told.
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

    /// Tells the swarm what an issuer has taken back.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn post_lists(&self, issuer: &Did) -> Result<(), ApiError> {
        for document in self.credentials.lists_of(issuer).await? {
            self.post(Notice::StatusList { document }).await;
        }
        Ok(())
    }

    /// Verifies a credential. Where nothing is known here of what its issuer took back, the issuer's
    /// node and others in reach are asked.
    ///
    /// # Errors
    /// [`Doubt`]; also where nobody can tell whether it was revoked.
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

    /// Asks peers for the status lists of an issuer. All that come are kept: one may know of a
    /// revocation that another missed.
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
        // Anybody can make keys and change them: only those one has to do with are remembered, and those
        // of twins that are here. Their nodes announce the new key before this is heard.
        let (old, new) = (&rotation.old, &rotation.new);
        let contact = self.mind.deals_with(old);
        let twins = self.hive.known_twins();
        let mut here = twins.iter().map(|twin| &twin.presence.did);
        let concerns =
            contact || self.credentials.concerns(old) || here.any(|did| did == old || did == new);
        if !concerns || !self.mind.notes_rotations(contact) {
            return Heard::Passing;
        }
        match self.mind.note_rotation(statement).await {
            Ok(true) => {
                self.credentials.key_changed();
                Heard::New
            }
            Ok(false) => Heard::Known,
            Err(error) => Heard::Bad(error.to_string()),
        }
    }

    /// Tells the swarm. A failure is logged: those who ask later are told as well.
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

    /// Judges a gossiped notice.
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

    /// What others are told who ask.
    fn held(&self) -> Vec<Notice> {
        let orders = self.mind.orders();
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
        let rotations = self.mind.rotations().unwrap_or_default();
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

    /// The connected peers that are let in: what strangers hold is not worth the work.
    pub async fn let_in(&self) -> Vec<String> {
        let peers = self.swarm.peers().await.unwrap_or_default().into_iter();
        let inside = peers.filter(|peer| peer.admitted);
        inside.map(|peer| peer.peer_id).collect()
    }

    /// Asks a peer that has just come for the notices it holds, and takes them in once it is let in.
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
        // Only lists of those are kept who issued a credential that is here.
        notices.sort_by_key(|notice| matches!(notice, Notice::StatusList { .. }));
        for notice in &notices {
            // The rest may hold none the less.
            if let Heard::Bad(reason) = self.hear(notice).await {
                tracing::debug!(peer_id, reason, "a peer holds a notice that does not hold");
            }
        }
    }

    /// Asks one peer after another, now and then, and tidies up; never returns.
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

/// As many of these notices as one answer may hold.
fn fitting(mut held: Vec<Notice>) -> Vec<u8> {
    loop {
        match to_dag_cbor(&held) {
            Ok(bytes) if bytes.len() <= MAX_ANSWER => return bytes,
            _ if held.is_empty() => return Vec::new(),
            _ => held.truncate(held.len() / 2),
        }
    }
}
