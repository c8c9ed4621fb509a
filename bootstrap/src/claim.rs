//! Proof that a newcomer holds an invitation, rather than having only seen it.
//!
//! Members tell each other which invitation a newcomer used, so every member can read it. An invitation without
//! an invitee therefore names a public key, and the private key is only in the join string. A newcomer signs its
//! own DID with that key, so reading the [`Claim`] later does not help anybody else to get in.

use cid::Cid;
use pagi_messages::{Did, Domain, Signed, SigningIdentity, Verified, content::ContentError};
use serde::{Deserialize, Serialize};

use crate::{
    invitation::{Invitation, Refusal, invitation_id},
    ticket::SwarmKey,
};

/// States that a newcomer uses an invitation. Signed with the invitation's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    /// The invitation's id.
    pub invitation: Cid,
    /// The newcomer.
    pub peer: Did,
}

impl Domain for Claim {
    const DOMAIN: &'static str = pagi_messages::wire::domain::CLAIM;
}

/// The public key of a join string's secret: see [`Invitation::key`].
#[must_use]
pub fn key_of(secret: &SwarmKey) -> Did {
    SigningIdentity::from_seed(secret.as_bytes()).did().clone()
}

/// Signs the claim that `peer`, who holds the join string's `secret`, uses `invitation`.
///
/// # Errors
/// [`ContentError::Encode`] where the invitation has no canonical bytes.
pub fn claim(
    secret: &SwarmKey,
    invitation: &Signed<Invitation>,
    peer: &Did,
) -> Result<Signed<Claim>, ContentError> {
    let body = Claim {
        invitation: invitation_id(invitation)?,
        peer: peer.clone(),
    };
    let holder = SigningIdentity::from_seed(secret.as_bytes());
    Ok(Verified::sign(&holder, body)?.into_signed())
}

/// Checks that `claim` proves that `peer` holds `invitation`, whose id is `id`. An invitation without a key needs
/// no claim.
pub(crate) fn check(
    invitation: &Signed<Invitation>,
    id: &Cid,
    peer: &Did,
    claim: Option<&Signed<Claim>>,
) -> Result<(), Refusal> {
    let Some(key) = &invitation.body.key else {
        return Ok(());
    };
    let claim = claim
        .filter(|claim| {
            claim.author == *key && claim.body.invitation == *id && claim.body.peer == *peer
        })
        .ok_or(Refusal::NotHeld)?;
    claim.clone().verify().map_err(|_| Refusal::NotHeld)?;
    Ok(())
}
