//! Verifies the stored history and all blocks it references, without contacting any peer.
//!
//! Links are checked first: every hash, signature and parent. Then, oldest first, each revision's election
//! certificate, evaluation report and artifacts get the same checks as a revision from another node
//! ([`bundle`](crate::bundle)).

use std::collections::BTreeMap;

use cid::Cid;
use pagi_macros::dyn_async;
use pagi_playbook::{Dag, Genesis, GenesisError, State, Verification};
use pagi_store::Store;

use crate::{
    bundle::Quest,
    error::HiveError,
    gates,
    library::terms,
    ports::{Content, FetchError, NetworkError},
};

/// A read-only view of the locally stored blocks.
struct Here<'a>(&'a dyn Content);

#[dyn_async]
impl Content for Here<'_> {
    async fn put(&self, _: Vec<u8>) -> Result<Cid, NetworkError> {
        Err(NetworkError("a check stores nothing".to_owned()))
    }

    async fn get(&self, cid: &Cid, _: &[String]) -> Result<Vec<u8>, FetchError> {
        Ok(self.0.held(cid).await?)
    }

    async fn held(&self, cid: &Cid) -> Result<Vec<u8>, NetworkError> {
        self.0.held(cid).await
    }
}

/// Replays a history as twins of this build see it: every link is checked, and lessons that are not
/// [readable](gates::readable) under this build's gates are ignored.
///
/// # Errors
/// [`HiveError::History`] with the first bad link.
pub fn replay(genesis: Genesis, blocks: Vec<(Cid, Vec<u8>)>) -> Result<Dag, HiveError> {
    let mut dag = Dag::replay(genesis, blocks)?;
    let ethics = gates::ethics(&State::new(dag.genesis()).map_err(GenesisError::from)?)?;
    let merged = dag.iter().flat_map(|(_, one)| &one.body().merged);
    let unreadable = merged.filter(|one| gates::readable(&one.delta, &ethics).is_err());
    let unreadable = unreadable.map(|one| one.artifact).collect();
    dag.ignore(unreadable);
    Ok(dag)
}

pub(crate) fn blocks(store: &Store) -> Result<Vec<(Cid, Vec<u8>)>, HiveError> {
    let stored = store.revisions()?.into_iter();
    stored
        .map(|(cid, bytes)| match cid.parse() {
            Ok(cid) => Ok((cid, bytes)),
            Err(_) => Err(HiveError::NotACid(cid)),
        })
        .collect()
}

/// Checks the whole history in `store`, whether or not the node is running.
///
/// # Errors
/// [`HiveError::History`] with the first bad link, or [`HiveError::Foundation`] with the first missing or
/// invalid block that a revision references.
pub async fn verify(
    genesis: Genesis,
    store: &Store,
    content: &dyn Content,
) -> Result<Verification, HiveError> {
    let reader = store.clone();
    let replayed = tokio::task::spawn_blocking(move || {
        let blocks = blocks(&reader)?;
        let dag = Dag::replay(genesis, blocks.iter().map(|(cid, bytes)| (*cid, bytes)))?;
        let checked = dag.verify()?;
        Ok::<_, HiveError>((dag, blocks, checked))
    });
    let (dag, blocks, checked) = replayed.await.map_err(|_| HiveError::Closed)??;
    let mut blocks: BTreeMap<Cid, Vec<u8>> = blocks.into_iter().collect();
    let newest_first = dag.log(usize::MAX).into_iter().rev();
    let oldest_first = newest_first.filter_map(|(cid, _)| Some((cid, blocks.remove(&cid)?)));
    let oldest_first: Vec<_> = oldest_first.collect();
    let founding = State::new(dag.genesis()).map_err(GenesisError::from)?;
    let ethics = gates::ethics(&founding)?;
    let (here, known) = (Here(content), terms(&dag));
    let quest = Quest {
        content: &here,
        providers: &[],
        known: &known,
        state: dag.view(),
        ethics: &ethics,
        ceiling: u64::MAX,
    };
    quest.recheck(oldest_first).await?;
    Ok(checked)
}
