//! Asking to join a swarm with founders by a node's address alone, and answering such a request.
//!
//! Such a swarm has its own protocols, so the newcomer asks through a second, temporary network. A founder's yes
//! is an invitation for the newcomer alone, with which it then starts again.

use std::time::Duration;

use pagi_api::{membership::NewInvitation, now_ms};
use pagi_bootstrap::{
    Admission, Refusal, RevocationTarget,
    wire::{self, Answer, Ask},
};
use pagi_messages::{Did, content::from_dag_cbor};
use pagi_swarm::{SwarmConfig, SwarmError, SwarmOptions};
use tokio::sync::mpsc;

use super::{ANSWER_TIME, Command, GRANTED, GateError, Keeper, entry};
use crate::{GateEvent, waiting::Progress};

/// Pause between two requests for an invitation.
const ASK_AGAIN: Duration = Duration::from_secs(2);

impl Keeper {
    /// Answers a node of another swarm that calls itself `name` and asks for an invitation.
    pub(super) async fn asked_for_invitation(&mut self, did: &Did, name: &str) -> Answer {
        let Some(gatekeeper) = &self.gatekeeper else {
            return Answer::NoGate;
        };
        let genesis = gatekeeper.swarm().genesis();
        let target = RevocationTarget::Member(did.clone());
        if gatekeeper.revoked().any(|revoked| *revoked == target) {
            return Answer::refused(&Refusal::Revoked);
        }
        if genesis.admission != Admission::Open {
            if !genesis.is_founder(self.facts.identity.did()) {
                return Answer::refused(&Refusal::NotInvited);
            }
            if !self.granted.contains(did) && !gatekeeper.is_member(did) {
                return self.list_request(did, name);
            }
        }
        let request = NewInvitation {
            invitee: Some(did.to_string()),
            ..NewInvitation::default()
        };
        match self.facts.invite(request, &self.swarm).await {
            Ok(invitation) => Answer::Invitation {
                link: invitation.link,
            },
            Err(error) => {
                tracing::warn!(%did, %error, "no invitation could be made");
                Answer::Pending
            }
        }
    }

    /// Stores a founder's yes, which `did` collects with its next request.
    pub(super) async fn grant(&mut self, did: &Did) -> Result<(), GateError> {
        let entries = vec![entry(GRANTED, did)?];
        self.store
            .append_journal(&self.facts.network, entries)
            .await?;
        self.granted.insert(did.clone());
        self.strangers.remove(did);
        self.pending.extend(did, now_ms());
        self.pardon(did).await;
        Ok(())
    }

    /// `host` turned out to be in the swarm with the network name `network`. A node that has no swarm to lose asks
    /// it for an invitation.
    pub(super) fn foreign(&mut self, host: Did, network: String) {
        let has_asked = self.invitation_from.as_ref() == Some(&host);
        if has_asked || !self.is_asked(&host) {
            return;
        }
        self.progressed(&host, Progress::OtherSwarm);
        let joining = &self.facts.joining;
        let free = self.invitation_from.is_none() && self.roster.members().len() == 1;
        let (Some(mut config), Ok(peer)) =
            (joining.network.clone().filter(|_| free), host.peer_id())
        else {
            return;
        };
        config.swarm = network;
        config.bootstrap.retain(|address| address.ends_with(&peer));
        self.invitation_from = Some(host);
        let (name, commands) = (joining.name.clone(), self.commands.clone());
        pagi_api::spawn(async move {
            if let Err(error) = ask_for_invitation(config, &peer, name, commands).await {
                tracing::debug!(peer, %error, "a node of another swarm could not be asked");
            }
        });
    }

    /// Takes in an answer to this node's request for an invitation.
    pub(super) fn answered_elsewhere(&mut self, answer: Answer) {
        let Some(host) = self.invitation_from.clone() else {
            return;
        };
        match answer {
            Answer::Pending => self.progressed(&host, Progress::Pending),
            Answer::Invitation { link } if self.roster.members().len() == 1 => {
                self.progressed(&host, Progress::OtherSwarm);
                self.report(GateEvent::Invited(link));
            }
            _ => self.progressed(&host, Progress::OtherSwarm),
        }
    }
}

/// Asks `peer` for an invitation until it gives a final answer, and passes each answer to the keeper.
async fn ask_for_invitation(
    config: SwarmConfig,
    peer: &str,
    name: String,
    commands: mpsc::Sender<Command>,
) -> Result<(), SwarmError> {
    let Ok(request) = wire::request(&Ask::Invitation { name }) else {
        return Ok(());
    };
    let folder = config.data_dir.clone();
    let options = SwarmOptions {
        gated: true,
        ..SwarmOptions::default()
    };
    let (swarm, _inbound) = pagi_swarm::start_with(config, options).await?;
    let mut last = None;
    while last.is_none() && !commands.is_closed() {
        let reply = swarm.request(peer, request.clone(), ANSWER_TIME).await;
        match reply.ok().and_then(|bytes| from_dag_cbor(&bytes).ok()) {
            Some(Answer::Pending) => {
                let _ = commands
                    .send(Command::Elsewhere(Box::new(Answer::Pending)))
                    .await;
            }
            answer => last = answer,
        }
        if last.is_none() {
            tokio::time::sleep(ASK_AGAIN).await;
        }
    }
    swarm.shutdown().await;
    // It holds nothing but an empty block store.
    let _ = std::fs::remove_dir_all(folder);
    if let Some(answer) = last {
        let _ = commands.send(Command::Elsewhere(Box::new(answer))).await;
    }
    Ok(())
}
