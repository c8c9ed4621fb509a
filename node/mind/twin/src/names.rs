//! The names that each twin has bound to keys. `name_book` decides; this module reads and stores.

use std::sync::Arc;

use pagi_api::{
    names::{ChangeNames, NameBinding, NameLookup, NamedDid},
    now_text,
};
use pagi_store::{AuditRecord, Batch};
use serde_json::json;

use crate::{
    Mind, TwinError,
    name_book::{NameBook, NameError},
    ports::Directory,
};

/// The name of the document that stores a twin's bindings.
pub(crate) fn document(twin_id: &str) -> String {
    format!("names/{twin_id}")
}

impl Mind {
    /// Sets where the twins of other nodes are looked up. Until then none is known. Only the first call has an effect.
    pub fn set_directory(&self, directory: Arc<dyn Directory>) {
        let _ = self.inner.directory.set(directory);
    }

    pub(crate) fn name_book(&self, twin_id: &str) -> Result<NameBook, TwinError> {
        self.require(twin_id)?;
        let stored = self.store().document(&document(twin_id))?;
        let bindings = serde_json::from_value(stored.unwrap_or_else(|| json!([])))
            .map_err(|error| TwinError::Invalid(format!("the stored names: {error}")))?;
        let active = self.twins()?.into_iter().filter(|twin| twin.is_active());
        let own = active.filter_map(|twin| {
            Some(NamedDid {
                name: twin.state["name"].as_str()?.to_owned(),
                did: twin.did,
            })
        });
        let mut book = NameBook {
            bindings,
            own: own.collect(),
            ..NameBook::default()
        };
        if let Some(directory) = self.inner.directory.get() {
            book.announced = directory.announced();
            book.contacts = directory.contacts(twin_id);
            let bound = book.bindings.iter_mut().map(|binding| &mut binding.did);
            for did in bound.chain(book.announced.iter_mut().map(|twin| &mut twin.did)) {
                if let Some(current) = directory.current_did(did) {
                    *did = current;
                }
            }
        }
        Ok(book)
    }

    /// The names that a twin has bound, in alphabetical order.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`].
    pub fn names(&self, twin_id: &str) -> Result<Vec<NameBinding>, TwinError> {
        Ok(self.name_book(twin_id)?.bindings)
    }

    /// What `name` stands for when this twin uses it. Binds nothing.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`]; [`TwinError::Name`] if no twin has the name, or several have.
    pub fn look_up_name(&self, twin_id: &str, name: &str) -> Result<NameLookup, TwinError> {
        Ok(self.name_book(twin_id)?.look_up(name)?)
    }

    /// Changes a twin's bindings, all or none, and returns them.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`], [`TwinError::Name`].
    pub async fn change_names(
        &self,
        twin_id: &str,
        change: ChangeNames,
    ) -> Result<Vec<NameBinding>, TwinError> {
        let _changing = self.record_lock().lock().await;
        let mut book = self.name_book(twin_id)?;
        let directory = self.inner.directory.get();
        let is_did =
            |one: &NamedDid| directory.is_some_and(|all| all.current_did(&one.did).is_some());
        if !change.bind.iter().chain(&change.decline).all(is_did) {
            return Err(NameError::Malformed.into());
        }
        let before = book.bindings.clone();
        book.apply(&change, &now_text())?;
        if book.bindings != before {
            let audit = AuditRecord::new(now_text(), "user", "names_changed", "allowed")
                .about(twin_id)
                .with_detail(json!(change));
            let batch = Batch::new().document(document(twin_id), json!(book.bindings));
            self.store().write(batch.audit(audit)).await?;
        }
        Ok(book.bindings)
    }
}
