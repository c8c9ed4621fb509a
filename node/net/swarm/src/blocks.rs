//! Single blocks by CID: storing, fetching over bitswap, pinning.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cid::Cid;
use futures::future::join_all;
use ipld_core::ipld::Ipld;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use serde::Serialize;
use sha2::{Digest, Sha256};
use tokio::sync::oneshot;

use crate::bitswap::Fetched;
use crate::commands::Command;
use crate::config::{parse_addr, parse_peer, split_peer};
use crate::content::writer::Writer;
use crate::error::SwarmError;
use crate::handle::{Swarm, check_size};
use crate::store::{BLOCKS, State, verify};

/// Multicodec of DAG-CBOR.
const DAG_CBOR: u64 = 0x71;
/// Multihash code of SHA-256.
const SHA2_256: u64 = 0x12;
/// Largest block, in bytes; what other IPFS nodes accept as well.
const MAX_BLOCK_BYTES: usize = 1024 * 1024;
/// Largest block taken from others, in bytes; Kubo's own bound.
const MAX_RECEIVED_BYTES: usize = 2 * 1024 * 1024;
/// Head start of connected peers before the DHT is asked for a block.
const DHT_AFTER: Duration = Duration::from_millis(300);
/// Pause between two DHT searches for the same block.
const DHT_AGAIN: Duration = Duration::from_secs(5);
/// Providers dialled for one block.
const MAX_PROVIDERS: usize = 16;

/// Outcome of [`Swarm::verify_store`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct StoreCheck {
    /// Blocks read.
    pub blocks: u64,
    /// Those whose bytes do not match their CID.
    pub damaged: Vec<Cid>,
}

/// Whether a fetched block is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// It is stored, unpinned.
    OnDisk,
    /// It is only returned: for blocks that another node chose and that may be worthless.
    No,
}

/// Checks a block that another node delivered against its CID.
///
/// # Errors
/// [`SwarmError::TooLarge`] beyond 2 MiB, [`SwarmError::Store`] when the bytes do not match the CID.
pub fn check_block(cid: &Cid, data: &[u8]) -> Result<(), SwarmError> {
    check_size(data.len(), MAX_RECEIVED_BYTES)?;
    verify(cid, data).map_err(SwarmError::store)
}

impl Swarm {
    /// Sets how many bytes of the disk blocks leave free. Beyond that, storing fails with [`SwarmError::NoRoom`].
    pub fn set_reserve(&self, bytes: u64) {
        self.shared.content.reserve.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn reserve(&self) -> u64 {
        self.shared.content.reserve.load(Ordering::Relaxed)
    }

    /// Stores a DAG-CBOR block and returns its CID (version 1, SHA-256). The block, and the pin if
    /// asked for, are on disk when this returns.
    ///
    /// # Errors
    /// [`SwarmError::NotDagCbor`], [`SwarmError::TooLarge`] beyond 1 MiB, [`SwarmError::Store`],
    /// or [`SwarmError::Closed`] after shutdown.
    pub async fn put_block(&self, dag_cbor: Vec<u8>, pin: bool) -> Result<Cid, SwarmError> {
        check_size(dag_cbor.len(), MAX_BLOCK_BYTES)?;
        let cid = dag_cbor_cid(&dag_cbor)?;
        let store = self.store().await?;
        let _gate = self.shared.content.gate.read().await;
        // Elections and lessons need small blocks, so these may use half of the reserve.
        self.write_block(cid, dag_cbor, self.reserve() / 2).await?;
        match pin {
            true => store.pin(&cid).await?,
            false => self.note_fresh(cid),
        }
        Ok(cid)
    }

    /// Stores a block that someone delivered, unpinned, after checking its bytes against its CID.
    ///
    /// # Errors
    /// [`SwarmError::TooLarge`] beyond 2 MiB, [`SwarmError::Store`] when the bytes do not match the CID or
    /// the disk fails, or [`SwarmError::Closed`] after shutdown.
    pub async fn keep_block(&self, cid: &Cid, data: Vec<u8>) -> Result<(), SwarmError> {
        check_block(cid, &data)?;
        let _gate = self.shared.content.gate.read().await;
        self.store_block(*cid, data).await?;
        self.note_fresh(*cid);
        Ok(())
    }

    /// Durably stores a block that matches its CID, replacing a damaged copy, and notifies callers waiting
    /// for it.
    pub(crate) async fn store_block(&self, cid: Cid, data: Vec<u8>) -> Result<(), SwarmError> {
        self.write_block(cid, data, self.reserve()).await
    }

    async fn write_block(&self, cid: Cid, data: Vec<u8>, reserve: u64) -> Result<(), SwarmError> {
        self.store().await?;
        let mut writer = Writer::new(self.blocks_dir(), reserve);
        let writing = tokio::task::spawn_blocking(move || {
            writer.write(&[(cid, data)])?;
            writer.finish()
        });
        let written = writing.await.map_err(SwarmError::store)?;
        written.map_err(SwarmError::write)?;
        self.send(Command::Stored { cid }).await
    }

    /// A block of the local store, checked; `None` when it is not there or damaged.
    ///
    /// # Errors
    /// [`SwarmError::Store`], or [`SwarmError::Closed`] after shutdown.
    pub async fn local_block(&self, cid: &Cid) -> Result<Option<Vec<u8>>, SwarmError> {
        match self.store().await?.read(cid).await? {
            State::Good(data) => Ok(Some(data)),
            State::Damaged | State::Missing => Ok(None),
        }
    }

    /// Keeps a block from garbage collection for a while.
    pub(crate) fn note_fresh(&self, cid: Cid) {
        if let Ok(mut fresh) = self.shared.content.fresh.lock() {
            fresh.note(cid, std::time::Instant::now());
        }
    }

    /// Fetches a block: from the local store, else over bitswap from any connected peer, from
    /// `providers` (peer ids or multiaddrs, dialled first), and from providers the DHT knows. The
    /// bytes match the CID; a fetched block is kept, unpinned.
    ///
    /// # Errors
    /// [`SwarmError::Timeout`] when nobody delivered it in time, [`SwarmError::BadAddress`] or
    /// [`SwarmError::BadPeerId`] for a malformed provider, [`SwarmError::Store`], or
    /// [`SwarmError::Closed`] after shutdown.
    pub async fn get_block(
        &self,
        cid: &Cid,
        providers: &[String],
        timeout: Duration,
    ) -> Result<Vec<u8>, SwarmError> {
        self.fetch_block(cid, providers, timeout, Keep::OnDisk)
            .await
    }

    /// As [`Swarm::get_block`], but stores a fetched block only if `keep` says so.
    ///
    /// # Errors
    /// As [`Swarm::get_block`].
    pub async fn fetch_block(
        &self,
        cid: &Cid,
        providers: &[String],
        timeout: Duration,
        keep: Keep,
    ) -> Result<Vec<u8>, SwarmError> {
        let providers = providers
            .iter()
            .map(|p| parse_provider(p))
            .collect::<Result<Vec<_>, _>>()?;
        let store = self.store().await?;
        match store.read(cid).await? {
            State::Good(data) => return Ok(data),
            State::Damaged | State::Missing => {}
        }
        let known: Vec<PeerId> = providers
            .iter()
            .filter_map(|p| split_peer(p.clone()).1)
            .collect();
        // Declared first so that it is dropped last, after the receiver is gone.
        let _given_up = GivenUp { swarm: self, cid };
        let (answer, fetched) = oneshot::channel();
        self.send(Command::Fetch {
            cid: *cid,
            named: known,
            answer,
        })
        .await?;
        // The block may have been stored before the fetch was registered.
        if let State::Good(data) = store.read(cid).await? {
            return Ok(data);
        }
        let fetched = tokio::select! {
            fetched = tokio::time::timeout(timeout, fetched) => fetched,
            never = self.reach_providers(cid, providers) => match never {},
        };
        match fetched {
            Ok(Ok(Fetched::Bytes(data))) if keep == Keep::No => Ok(data),
            Ok(Ok(Fetched::Bytes(data))) => {
                self.store_block(*cid, data.clone()).await?;
                self.note_fresh(*cid);
                Ok(data)
            }
            Ok(Ok(Fetched::Stored)) => match store.read(cid).await? {
                State::Good(data) => Ok(data),
                State::Damaged | State::Missing => Err(SwarmError::NotFound(*cid)),
            },
            Ok(Err(_)) => Err(SwarmError::Closed),
            Err(_) => Err(SwarmError::Timeout),
        }
    }

    /// Connects to the given providers, then to those the DHT names, for as long as it is polled.
    async fn reach_providers(&self, cid: &Cid, given: Vec<Multiaddr>) -> std::convert::Infallible {
        for dialled in join_all(given.into_iter().map(|addr| self.dial_addr(addr))).await {
            if let Err(error) = dialled {
                tracing::debug!(%cid, %error, "provider not reached");
            }
        }
        tokio::time::sleep(DHT_AFTER).await;
        loop {
            if let Ok(mut found) = self.search(cid).await {
                let mut dialled = 0;
                while let Some(peer) = found.recv().await {
                    if dialled < MAX_PROVIDERS {
                        dialled += 1;
                        let _ = self.dial_addr(peer_addr(peer)).await;
                    }
                }
            }
            tokio::time::sleep(DHT_AGAIN).await;
        }
    }

    /// Whether the block is in the local store, undamaged.
    ///
    /// # Errors
    /// [`SwarmError::Store`], or [`SwarmError::Closed`] after shutdown.
    pub async fn has_block(&self, cid: &Cid) -> Result<bool, SwarmError> {
        Ok(matches!(
            self.store().await?.read(cid).await?,
            State::Good(_)
        ))
    }

    /// Marks a local block as to be kept. Pinning twice is no error.
    ///
    /// # Errors
    /// [`SwarmError::NotFound`] when the block is not here, [`SwarmError::Store`], or
    /// [`SwarmError::Closed`] after shutdown.
    pub async fn pin(&self, cid: &Cid) -> Result<(), SwarmError> {
        let store = self.store().await?;
        match store.read(cid).await? {
            State::Good(_) => store.pin(cid).await,
            State::Damaged | State::Missing => Err(SwarmError::NotFound(*cid)),
        }
    }

    /// Removes a pin. A block that is not pinned is no error.
    ///
    /// # Errors
    /// [`SwarmError::Store`], or [`SwarmError::Closed`] after shutdown.
    pub async fn unpin(&self, cid: &Cid) -> Result<(), SwarmError> {
        self.store().await?.unpin(cid).await
    }

    /// Whether the block is pinned.
    ///
    /// # Errors
    /// [`SwarmError::Store`], or [`SwarmError::Closed`] after shutdown.
    pub async fn pinned(&self, cid: &Cid) -> Result<bool, SwarmError> {
        self.store().await?.is_pinned(cid).await
    }

    /// Reads every local block and checks its bytes against its CID. Changes nothing; damaged
    /// blocks are never served, and are replaced by [`Swarm::put_block`] or [`Swarm::get_block`].
    ///
    /// # Errors
    /// [`SwarmError::Store`] when a block cannot be read at all, or [`SwarmError::Closed`] after
    /// shutdown.
    pub async fn verify_store(&self) -> Result<StoreCheck, SwarmError> {
        let store = self.store().await?;
        let mut check = StoreCheck::default();
        for cid in store.blocks().await? {
            match store.read(&cid).await? {
                State::Good(_) => check.blocks += 1,
                State::Damaged => {
                    check.blocks += 1;
                    check.damaged.push(cid);
                }
                State::Missing => {} // removed meanwhile
            }
        }
        check.damaged.sort();
        Ok(check)
    }

    pub(crate) fn blocks_dir(&self) -> PathBuf {
        self.shared.store_dir.join(BLOCKS)
    }
}

/// On drop, cancels the want for a block if no other caller waits for it.
struct GivenUp<'a> {
    swarm: &'a Swarm,
    cid: &'a Cid,
}

impl Drop for GivenUp<'_> {
    fn drop(&mut self) {
        // If the queue is full, the next bitswap tick cancels the want.
        let given_up = Command::GivenUp { cid: *self.cid };
        let _ = self.swarm.shared.commands.try_send(given_up);
    }
}

/// The CID of a DAG-CBOR block, after checking that it is one.
fn dag_cbor_cid(data: &[u8]) -> Result<Cid, SwarmError> {
    let bad = |reason: String| SwarmError::NotDagCbor(reason);
    let value: Ipld = serde_ipld_dagcbor::from_slice(data).map_err(|e| bad(e.to_string()))?;
    // The decoder accepts some encodings that DAG-CBOR forbids; one value must have exactly one CID.
    let canonical = serde_ipld_dagcbor::to_vec(&value).map_err(|e| bad(e.to_string()))?;
    if canonical != data {
        return Err(bad("not in canonical form".into()));
    }
    let hash = cid::multihash::Multihash::wrap(SHA2_256, &Sha256::digest(data))
        .map_err(SwarmError::store)?;
    Ok(Cid::new_v1(DAG_CBOR, hash))
}

fn parse_provider(text: &str) -> Result<Multiaddr, SwarmError> {
    if text.starts_with('/') {
        return parse_addr(text);
    }
    parse_peer(text).map(peer_addr)
}

/// A multiaddr of nothing but the peer id: dialled at whatever address is known.
fn peer_addr(peer: PeerId) -> Multiaddr {
    Multiaddr::empty().with(Protocol::P2p(peer))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_strict_dag_cbor_gets_a_cid() {
        // {"a": 1}; the CID spelled out: version 1, DAG-CBOR, SHA-256 of the four bytes.
        let cid = dag_cbor_cid(&[0xa1, 0x61, 0x61, 0x01]).unwrap();
        assert_eq!(
            cid.to_string(),
            "bafyreihltcnuuyqp2jm24aqydpnlj7b6w3ogwrplomrjtg5rifv44mmjey"
        );
        for bad in [
            &[][..],
            &[0xff],
            &[0x01, 0x02],
            &[0x18, 0x01],
            &[0x9f, 0xff],
        ] {
            assert!(
                matches!(dag_cbor_cid(bad), Err(SwarmError::NotDagCbor(_))),
                "{bad:?}"
            );
        }
    }

    #[test]
    fn providers_are_peer_ids_or_addresses() {
        let peer = PeerId::random();
        let text = parse_provider(&peer.to_string()).unwrap().to_string();
        assert_eq!(text, format!("/p2p/{peer}"));
        assert!(parse_provider("/ip4/127.0.0.1/tcp/1").is_ok());
        assert!(parse_provider("nonsense").is_err());
    }
}
