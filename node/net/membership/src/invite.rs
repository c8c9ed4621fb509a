//! Creates invitations and parses revocation targets.

use pagi_api::{
    ApiError,
    membership::{InvitationView, NewInvitation},
    now_ms, parse_cid,
};
use pagi_bootstrap::{
    Admission, BootstrapAddress, Invitation, JoinTicket, MAX_PRESENTED, MAX_TICKET_ADDRESSES,
    RevocationTarget, SwarmKey, SwarmRef, TICKET_PREFIX, invitation_id, key_of,
};
use pagi_messages::{
    Did, Verified,
    event::{from_unix_ms, rfc3339},
};
use pagi_swarm::Swarm;
use serde_bytes::ByteArray;

use super::{Facts, Gate};

/// Default validity of an invitation, in seconds.
const A_WEEK: u64 = 7 * 24 * 3600;
/// Maximum number of addresses in a ticket for each other node.
const PER_NODE: usize = 2;

impl Gate {
    /// Creates a join ticket with the addresses of this node and of known peers, plus an invitation if the swarm
    /// requires one.
    ///
    /// # Errors
    /// [`ApiError`] if this node may not invite, or the request is invalid.
    pub async fn invite(
        &self,
        request: NewInvitation,
        swarm: &Swarm,
    ) -> Result<InvitationView, ApiError> {
        self.facts.invite(request, swarm).await
    }
}

impl Facts {
    /// See [`Gate::invite`].
    pub(crate) async fn invite(
        &self,
        request: NewInvitation,
        swarm: &Swarm,
    ) -> Result<InvitationView, ApiError> {
        let block = &self.own;
        let psk = self.known.as_ref().and_then(|known| known.key.clone());
        let genesis = block.genesis();
        let me = self.identity.did();
        let invitee = request
            .invitee
            .as_deref()
            .map(str::parse::<Did>)
            .transpose()
            .map_err(|error| ApiError::invalid(format!("the invitee is not a DID: {error}")))?;
        let invited = genesis.admission != Admission::Open;
        if invited && !genesis.is_founder(me) {
            return Err(ApiError::FoundersOnly(format!(
                "only founders invite to `{}`: ask {}",
                genesis.name,
                genesis.founders.first().map_or("them", Did::as_str)
            )));
        }
        let mut addresses = addresses(swarm, psk.is_some()).await?;
        if genesis.admission == Admission::Approved {
            // Only this node can let the newcomer in.
            addresses.retain(|address| address.peer_id().as_str() == swarm.peer_id());
        }
        let mut view = InvitationView {
            link: String::new(),
            id: None,
            expires_at: None,
            uses: None,
            invitee: None,
            addresses: addresses
                .iter()
                .map(|address| address.as_str().to_owned())
                .collect(),
            secret: psk.is_some(),
        };
        // An invitation without an invitee needs a secret that proves possession. Only the join string has it.
        let secret = (invited && invitee.is_none()).then(secret);
        let invitation = if invited {
            let now = now_ms();
            let valid = request
                .expires_s
                .unwrap_or(A_WEEK)
                .checked_mul(1000)
                .filter(|valid| (1..=genesis.limits.max_validity_ms).contains(valid))
                .ok_or_else(|| {
                    ApiError::invalid(format!(
                        "an invitation to this swarm holds for 1 to {} seconds",
                        genesis.limits.max_validity_ms / 1000
                    ))
                })?;
            if request.uses == Some(0) {
                return Err(ApiError::invalid("an invitation is used at least once"));
            }
            let body = Invitation {
                swarm: *block.id(),
                invitee: invitee.clone(),
                issued_ms: now,
                not_after_ms: now.saturating_add(valid),
                max_uses: request.uses,
                key: secret.as_ref().map(key_of),
                delegation: None,
                nonce: ByteArray::new(*uuid::Uuid::new_v4().as_bytes()),
            };
            view.expires_at = Some(rfc3339(from_unix_ms(body.not_after_ms)));
            view.uses = body.max_uses;
            view.invitee = invitee.map(|did| did.to_string());
            view.secret |= view.invitee.is_none();
            let signed = Verified::sign(&self.identity, body).map_err(ApiError::internal)?;
            let signed = signed.into_signed();
            view.id = Some(
                invitation_id(&signed)
                    .map_err(ApiError::internal)?
                    .to_string(),
            );
            Some(signed)
        } else {
            None
        };
        let ticket = JoinTicket {
            bootstrap: addresses,
            swarm: SwarmRef::Block(Box::new(block.clone())),
            psk,
            invitation,
            secret,
        };
        view.link = ticket.to_link().map_err(ApiError::internal)?;
        Ok(view)
    }
}

/// A join string's secret, of 244 random bits.
fn secret() -> SwarmKey {
    let mut bytes = [0; 32];
    for half in bytes.chunks_exact_mut(16) {
        half.copy_from_slice(uuid::Uuid::new_v4().as_bytes());
    }
    SwarmKey::new(bytes)
}

/// Bootstrap addresses for a newcomer: first this node's own (external ones first), then some of known peers.
async fn addresses(swarm: &Swarm, keyed: bool) -> Result<Vec<BootstrapAddress>, ApiError> {
    let mut own = swarm.reach().await?.external_addrs;
    own.extend(swarm.listen_addrs().await?);
    let near = |address: &String| address.contains("/127.0.0.1/") || address.contains("/::1/");
    if !own.iter().all(near) {
        own.retain(|address| !near(address));
    }
    let others = swarm.remembered_peers().await?;
    let mut all: Vec<BootstrapAddress> = Vec::new();
    let own_room = MAX_TICKET_ADDRESSES / 2;
    for (mine, address) in own
        .iter()
        .map(|address| (true, address))
        .chain(others.iter().map(|address| (false, address)))
    {
        let Ok(parsed) = BootstrapAddress::parse(address) else {
            continue;
        };
        let of_node = all
            .iter()
            .filter(|known| known.peer_id() == parsed.peer_id())
            .count();
        let room = if mine { own_room } else { PER_NODE };
        // A pre-shared key works only with TCP.
        let usable = !(keyed && address.contains("/quic"));
        if usable && of_node < room && all.len() < MAX_TICKET_ADDRESSES && !all.contains(&parsed) {
            all.push(parsed);
        }
    }
    Ok(all)
}

/// Parses a revocation target: a member's DID, an invitation's CID, or the join string that has the invitation.
///
/// # Errors
/// [`ApiError`] if `text` is none of these.
pub fn target(text: &str) -> Result<RevocationTarget, ApiError> {
    if text.starts_with("did:") {
        return text
            .parse()
            .map(RevocationTarget::Member)
            .map_err(|error| ApiError::invalid(format!("`{text}` is not a DID: {error}")));
    }
    if text.starts_with(TICKET_PREFIX) {
        let ticket =
            JoinTicket::parse(text).map_err(|error| ApiError::invalid(error.to_string()))?;
        let invitation = ticket
            .invitation
            .ok_or_else(|| ApiError::invalid("there is no invitation in this string"))?;
        let id = invitation_id(&invitation).map_err(ApiError::internal)?;
        return Ok(RevocationTarget::Invitation(id));
    }
    parse_cid(text).map(RevocationTarget::Invitation)
}

/// Parses the targets of a revocation request.
///
/// # Errors
/// [`ApiError`] as for [`target`], or if there are no targets or too many.
pub fn targets(texts: &[String]) -> Result<Vec<RevocationTarget>, ApiError> {
    if !(1..=MAX_PRESENTED).contains(&texts.len()) {
        return Err(ApiError::invalid(format!(
            "name 1 to {MAX_PRESENTED} members or invitations"
        )));
    }
    texts.iter().map(|text| target(text)).collect()
}
