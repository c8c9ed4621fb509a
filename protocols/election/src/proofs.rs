//! A cache of verified certificates, so that none is verified twice.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};

use crate::certificate::{Certificate, CertificateError};

/// Maximum number of certificates to cache.
const PROOFS_MAX: usize = 16;

/// A cache of the most recently verified certificates. Clones share it, so that the machines of one process
/// need not each verify the same certificate.
///
/// Only a certificate that is equal in every field counts as a cache hit.
#[derive(Clone, Debug, Default)]
pub struct Proofs(Arc<Mutex<VecDeque<Arc<Certificate>>>>);

impl Proofs {
    /// Checks a certificate, unless it was checked before.
    ///
    /// # Errors
    /// As [`Certificate::verify`].
    pub fn prove(&self, certificate: &Certificate) -> Result<Arc<Certificate>, CertificateError> {
        if let Some(proven) = self.find(certificate) {
            return Ok(proven);
        }
        certificate.verify()?;
        let proven = Arc::new(certificate.clone());
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() == PROOFS_MAX {
            known.pop_front();
        }
        known.push_back(Arc::clone(&proven));
        Ok(proven)
    }

    fn find(&self, certificate: &Certificate) -> Option<Arc<Certificate>> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let same = known.iter().rev().find(|known| ***known == *certificate);
        same.map(Arc::clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate::tests::certificate_of;

    #[test]
    fn a_proven_certificate_is_shared_and_a_changed_one_is_not_believed() {
        let (proofs, good) = (Proofs::default(), certificate_of(5, 3, 7));
        let proven = proofs.prove(&good).unwrap();
        assert_eq!(*proven, good);
        let again = proofs.clone().prove(&good.clone()).unwrap();
        assert!(Arc::ptr_eq(&proven, &again));

        let mut spoiled = good.clone();
        spoiled.votes[2].signature = good.votes[0].signature.clone();
        for _ in 0..2 {
            assert_eq!(
                proofs.prove(&spoiled),
                Err(CertificateError::WrongSignature(
                    good.votes[2].author.clone()
                ))
            );
        }
        let mut later = good;
        later.term += 1;
        assert!(proofs.prove(&later).is_err());
    }

    #[test]
    fn only_the_last_are_remembered() {
        let proofs = Proofs::default();
        let first = proofs.prove(&certificate_of(1, 1, 1)).unwrap();
        for term in 2..=PROOFS_MAX as u64 + 1 {
            proofs.prove(&certificate_of(1, 1, term)).unwrap();
        }
        assert!(!Arc::ptr_eq(&first, &proofs.prove(&first).unwrap()));
        assert_eq!(proofs.0.lock().unwrap().len(), PROOFS_MAX);
    }
}
