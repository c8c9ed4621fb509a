//! A twin's contact lists: blocked DIDs, DIDs whose research questions it answers, and DIDs it has written to. All
//! other senders are strangers and have lower rate limits.

use pagi_api::{
    messages::{ChangeContacts, Contacts},
    now_text,
};
use pagi_didcomm::{AnyDid, resolve::ResolveError};
use pagi_messages::Did;
use pagi_store::{AuditRecord, Batch};
use serde_json::json;

use crate::{Mail, MailError};

/// Maximum number of DIDs in each list. The list of DIDs written to evicts its oldest entry when full.
const MAX_LISTED: usize = 1_000;

fn document(twin_id: &str) -> String {
    format!("contacts/{twin_id}")
}

impl Mail {
    /// A twin's contact lists.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`].
    pub fn contacts(&self, twin_id: &str) -> Result<Contacts, MailError> {
        self.require(twin_id)?;
        self.contacts_of(twin_id)
    }

    pub(super) fn contacts_of(&self, twin_id: &str) -> Result<Contacts, MailError> {
        Ok(match self.store().document(&document(twin_id))? {
            Some(value) => serde_json::from_value(value)
                .map_err(|error| MailError::Invalid(format!("the contacts: {error}")))?,
            None => Contacts::default(),
        })
    }

    /// Changes a twin's contact lists.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`]; [`MailError::Invalid`] for an invalid DID or a full list.
    pub async fn change_contacts(
        &self,
        twin_id: &str,
        change: ChangeContacts,
    ) -> Result<Contacts, MailError> {
        self.require(twin_id)?;
        let _changing = self.inner.changing.lock().await;
        let mut contacts = self.contacts_of(twin_id)?;
        // A DID whose key was rotated resolves to the current DID.
        let named = |dids: &[String]| -> Result<Vec<(String, String)>, MailError> {
            let pair = |text: &String| -> Result<(String, String), MailError> {
                let did: AnyDid = text
                    .parse()
                    .map_err(|error: ResolveError| MailError::Invalid(error.to_string()))?;
                Ok((text.clone(), self.current_of(&did)?.to_string()))
            };
            dids.iter().map(pair).collect()
        };
        // A research question runs as a guest's goal, and guests are identified by their key.
        for did in &change.allow {
            did.parse::<Did>()
                .map_err(|error| MailError::Invalid(error.to_string()))?;
        }
        let lists = [
            (&mut contacts.blocked, &change.block, &change.unblock, true),
            (
                &mut contacts.research,
                &change.allow,
                &change.disallow,
                false,
            ),
        ];
        for (list, more, less, both) in lists {
            for (did, current) in named(more)? {
                let old = Some(did).filter(|did| both && *did != current);
                for did in old.into_iter().chain([current]) {
                    if !list.contains(&did) {
                        list.push(did);
                    }
                }
            }
            let less = named(less)?;
            list.retain(|one| {
                !less
                    .iter()
                    .any(|(did, current)| one == did || one == current)
            });
            if list.len() > MAX_LISTED {
                return Err(MailError::Invalid(format!(
                    "a list of contacts has at most {MAX_LISTED} DIDs"
                )));
            }
        }
        let detail = serde_json::to_value(&change).unwrap_or_default();
        let audit = AuditRecord::new(now_text(), "user", "contact_changed", "allowed")
            .about(twin_id)
            .with_detail(detail);
        let batch = self.contacts_batch(twin_id, &contacts).audit(audit);
        self.store().write(batch).await?;
        Ok(contacts)
    }

    /// The writes that remove a twin's contacts, its record of late messages and its mailbox leases.
    ///
    /// # Errors
    /// [`MailError::Store`].
    pub fn removal_of(&self, twin_id: &str, did: &str) -> Result<Batch, MailError> {
        let leases = self.store().documents(&format!("lease/{did}/"))?;
        let leases = leases.into_iter().map(|(name, _)| name);
        let names = leases.chain([document(twin_id), format!("late/{twin_id}")]);
        Ok(names.fold(Batch::new(), Batch::document_gone))
    }

    /// Whether `contacts` block `did`, either directly or through the DID that it was rotated to.
    pub(super) fn blocks(&self, contacts: &Contacts, did: &AnyDid) -> Result<bool, MailError> {
        let lists = |did: &AnyDid| contacts.blocked.iter().any(|one| one == did.as_str());
        Ok(lists(did) || lists(&self.current_of(did)?))
    }

    /// Whether `did` is a contact of any twin of this node.
    #[must_use]
    pub fn deals_with(&self, did: &Did) -> bool {
        let lists = self.all_contacts().unwrap_or_default();
        lists.iter().any(|(_, contacts)| {
            let lists = [&contacts.blocked, &contacts.research, &contacts.known];
            lists.into_iter().flatten().any(|one| one == did.as_str())
        })
    }

    fn all_contacts(&self) -> Result<Vec<(String, Contacts)>, MailError> {
        let documents = self.store().documents("contacts/")?.into_iter();
        Ok(documents
            .filter_map(|(name, value)| Some((name, serde_json::from_value(value).ok()?)))
            .collect())
    }

    /// Updates the contacts of all twins after a key rotation. Trust moves to the new key only, as the old one may
    /// be compromised. Blocks move too, because [`Mail::blocks`] follows rotations. The caller must hold the
    /// `changing` lock.
    pub(super) fn contacts_follow(
        &self,
        mut batch: Batch,
        old: &Did,
        new: &Did,
    ) -> Result<Batch, MailError> {
        for (name, mut contacts) in self.all_contacts()? {
            let before = contacts.clone();
            let lists = [
                &mut contacts.blocked,
                &mut contacts.research,
                &mut contacts.known,
            ];
            for list in lists {
                if !list.iter().any(|did| did == old.as_str()) {
                    continue;
                }
                list.retain(|did| did != new.as_str() && did != old.as_str());
                list.push(new.to_string());
            }
            if contacts != before {
                batch = batch.document(name, json!(contacts));
            }
        }
        Ok(batch)
    }

    fn contacts_batch(&self, twin_id: &str, contacts: &Contacts) -> Batch {
        Batch::new().document(document(twin_id), json!(contacts))
    }

    /// Records that a twin writes to `did`, so that replies are not treated as coming from a stranger.
    pub(super) async fn writes_to(&self, twin_id: &str, did: &AnyDid) -> Result<(), MailError> {
        let known = |contacts: &Contacts| contacts.known.iter().any(|one| one == did.as_str());
        if known(&self.contacts_of(twin_id)?) {
            return Ok(());
        }
        let _changing = self.inner.changing.lock().await;
        let mut contacts = self.contacts_of(twin_id)?;
        if !known(&contacts) {
            contacts.known.push(did.to_string());
            let beyond = contacts.known.len().saturating_sub(MAX_LISTED);
            contacts.known.drain(..beyond);
            self.store()
                .write(self.contacts_batch(twin_id, &contacts))
                .await?;
        }
        Ok(())
    }
}
