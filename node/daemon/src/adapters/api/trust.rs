//! Contacts, keys, credentials, reputation, and the kill switch, as the control API sees them.

use pagi_api::{
    ApiError,
    messages::{ChangeContacts, Contacts},
    names::{ChangeNames, NameBinding, NameLookup},
    now_ms,
    trust::{
        AddContext, AddCredential, Claim, ContextView, CredentialView, GiveOrder, Halt,
        IssueCredential, OrderView, RotatedKey, Trust,
    },
};
use pagi_credentials::Claims;
use pagi_macros::dyn_async;
use pagi_messages::{
    Action, Did, Notice, Order, Rank, Verified,
    event::{from_unix_ms, rfc3339},
};
use serde_json::{Value, json};

use super::PagiNode;

#[dyn_async]
impl Trust for PagiNode {
    async fn contacts(&self, twin_id: &str) -> Result<Contacts, ApiError> {
        self.mail.contacts(twin_id).map_err(ApiError::from)
    }

    async fn change_contacts(
        &self,
        twin_id: &str,
        change: ChangeContacts,
    ) -> Result<Contacts, ApiError> {
        for did in &change.disallow {
            let contact = pagi_api::callers::CallerId::Contact(did.clone());
            self.mind.permissions().forget_caller(&contact).await?;
        }
        self.mail
            .change_contacts(twin_id, change)
            .await
            .map_err(ApiError::from)
    }

    async fn names(&self, twin_id: &str) -> Result<Vec<NameBinding>, ApiError> {
        Ok(self.mind.names(twin_id)?)
    }

    async fn change_names(
        &self,
        twin_id: &str,
        change: ChangeNames,
    ) -> Result<Vec<NameBinding>, ApiError> {
        Ok(self.mind.change_names(twin_id, change).await?)
    }

    async fn look_up_name(&self, twin_id: &str, name: &str) -> Result<NameLookup, ApiError> {
        Ok(self.mind.look_up_name(twin_id, name)?)
    }

    async fn rotate_key(&self, twin_id: &str) -> Result<RotatedKey, ApiError> {
        let statement = self.mail.rotate_key(twin_id).await?;
        self.announce_twins().await?;
        let notice = Notice::Rotation {
            statement: statement.clone(),
        };
        self.board.post(notice).await;
        self.board.credentials.key_changed();
        Ok(RotatedKey {
            old: statement.by_old.body.old.to_string(),
            new: statement.by_old.body.new.to_string(),
            statement: serde_json::to_value(&statement).map_err(ApiError::internal)?,
            twin: self.mind.twin(twin_id)?,
        })
    }

    async fn halt(&self) -> Result<Halt, ApiError> {
        let orders = self.mind.stop_orders().orders();
        let views = orders.all().iter().map(|standing| {
            let order = &standing.signed.body;
            OrderView {
                action: match order.action {
                    Action::Stop => "stop",
                    Action::Resume => "resume",
                }
                .to_owned(),
                twin: order.twin.as_ref().map(ToString::to_string),
                by: standing.signed.author.to_string(),
                rank: match standing.rank {
                    Rank::Founder => "founder",
                    Rank::Orchestrator => "orchestrator",
                }
                .to_owned(),
                at: rfc3339(from_unix_ms(order.at_ms)),
                reason: order.reason.clone(),
                overridden: standing.overridden,
            }
        });
        Ok(Halt {
            stopped: self.mind.stopped(None).map(|stop| stop.to_string()),
            orders: views.collect(),
        })
    }

    async fn give_order(&self, order: GiveOrder) -> Result<Halt, ApiError> {
        let action = match order.action.as_str() {
            "stop" => Action::Stop,
            "resume" => Action::Resume,
            _ => return Err(ApiError::invalid("action is `stop` or `resume`")),
        };
        let twin = order
            .twin
            .map(|did| did.parse::<Did>())
            .transpose()
            .map_err(|error| ApiError::invalid(error.to_string()))?;
        let order = Order {
            swarm: self.board.swarm_name().to_owned(),
            twin,
            action,
            reason: order.reason,
            at_ms: now_ms(),
        };
        let signed = Verified::sign(&self.identity, order).map_err(ApiError::internal)?;
        let rank = self.board.rank(self.identity.did());
        let swarm = self.board.swarm_name();
        self.mind
            .stop_orders()
            .obey(signed.clone(), swarm, rank)
            .await?;
        let order = signed.into_signed();
        self.board.post(Notice::Order { order }).await;
        self.halt().await
    }

    async fn override_halt(&self) -> Result<Halt, ApiError> {
        self.mind.stop_orders().override_stops().await?;
        self.halt().await
    }

    async fn credentials(&self) -> Result<Vec<CredentialView>, ApiError> {
        self.board.credentials.views()
    }

    async fn issue_credential(&self, request: IssueCredential) -> Result<Value, ApiError> {
        let twin = self.mind.twin(&request.twin_id)?;
        if let Some(stop) = self.mind.stopped(Some(&twin.did)) {
            return Err(stop.into());
        }
        let keys = self.mind.keys();
        let issuer = keys
            .twin(&twin.twin_id, &twin.did)
            .map_err(ApiError::internal)?;
        let subject: Did = request
            .subject
            .parse()
            .map_err(|error| ApiError::invalid(format!("subject: {error}")))?;
        let claims = match request.claim {
            Claim::Reputation {
                score,
                contributions,
            } => Claims::Reputation {
                reputation_score: score,
                contributions: match contributions {
                    Value::Null => json!([]),
                    other => other,
                },
            },
            Claim::Membership { role, swarm } => Claims::Membership {
                swarm: swarm.unwrap_or_else(|| self.board.swarm_name().to_owned()),
                role,
            },
            Claim::Capability {
                capability,
                resource,
            } => Claims::Capability {
                capability,
                resource,
            },
        };
        let days = u64::from(request.days);
        self.board
            .issue(&issuer, &subject, &claims, days, request.publish)
            .await
    }

    async fn add_credential(&self, request: AddCredential) -> Result<CredentialView, ApiError> {
        let publish = request.publish;
        let document = request.document.to_string();
        // Fetch the issuer's status lists now, while peers may be reachable.
        let _ = self.board.check(&request.document).await;
        let view = self.board.credentials.add(request).await?;
        if publish {
            self.board.post(Notice::Credential { document }).await;
        }
        Ok(view)
    }

    async fn revoke_credential(&self, id: &str) -> Result<CredentialView, ApiError> {
        let (view, issuer) = self.board.credentials.revoke(id).await?;
        self.board.post_lists(&issuer).await?;
        Ok(view)
    }

    async fn contexts(&self) -> Result<Vec<ContextView>, ApiError> {
        self.board.credentials.foreign.contexts()
    }

    async fn add_context(&self, request: AddContext) -> Result<ContextView, ApiError> {
        self.board.credentials.foreign.add_context(request).await
    }

    async fn remove_context(&self, id: &str) -> Result<ContextView, ApiError> {
        self.board.credentials.foreign.remove_context(id).await
    }

    async fn explain(&self, did: &str) -> Result<Value, ApiError> {
        let did: Did = did
            .parse()
            .map_err(|error: pagi_messages::DidError| ApiError::invalid(error.to_string()))?;
        let current = self.mail.current_did(&did)?;
        let standing = self.board.credentials.standing(&did)?;
        let mut explained = serde_json::to_value(&standing).map_err(ApiError::internal)?;
        explained["did"] = json!(did);
        if current != did {
            explained["rotated_to"] = json!(current);
        }
        Ok(explained)
    }
}
