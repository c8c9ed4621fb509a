//! Blocks of files and folders, and whole DAGs, for tests that feed the readers arbitrary bytes.
//!
//! A DAG is passed as a CAR. Its blocks are not checked against their CIDs, so a test can corrupt a block
//! without fixing every CID above it, and can even build a cycle.

use std::collections::BTreeMap;
use std::sync::Arc;

use cid::Cid;
use pagi_macros::dyn_async;

use super::build::{FileBuilder, Made, folder, symlink};
use super::car::{self, Part};
use super::dagpb::{DAG_PB, Link, Node};
use super::read::{self, Entry, FileReader};
use super::unixfs::UnixFs;
use super::walk::{BlockSource, Blocks, DagLimits};
use super::{ContentError, hamt};
use crate::error::SwarmError;

/// Decodes and re-encodes a DAG-PB node and its UnixFS data; `None` if the node is invalid.
#[must_use]
pub fn node(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut node = Node::decode(bytes).ok()?;
    let meta = node.data.as_deref().map(UnixFs::decode);
    if let Some(Ok(meta)) = meta {
        node.data = Some(meta.encode());
    }
    Some(node.encode())
}

/// A CAR of a folder with files of these chunks and a symbolic link to each; `spread` over a hash tree,
/// as large folders are.
#[must_use]
pub fn car_of_folder(files: &[(&str, &[&[u8]])], spread: bool) -> Option<Vec<u8>> {
    let (mut made, mut entries): (Vec<Made>, Vec<Link>) = Default::default();
    let profile = pagi_api::content::CidProfile::default();
    for (name, chunks) in files {
        let mut file = FileBuilder::default();
        for chunk in *chunks {
            file.push(chunk.to_vec(), &mut made);
        }
        let tops = [
            ((*name).to_owned(), file.finish(&mut made)),
            (format!("{name}.link"), symlink(name, profile, &mut made)),
        ];
        entries.extend(tops.map(|(name, top)| Link {
            cid: top.cid,
            name,
            size: top.size,
        }));
    }
    let top = match spread {
        true => hamt::build(&entries, profile, &mut made),
        false => folder(entries, profile, &mut made).ok()?,
    };
    let mut out = car::header(&[top.cid]);
    for (cid, data) in &made {
        out.extend(car::section(cid, data));
    }
    Some(out)
}

#[derive(Clone)]
struct Held(Arc<BTreeMap<Cid, Vec<u8>>>);

#[dyn_async]
impl BlockSource for Held {
    async fn block(&self, cid: &Cid) -> Result<Vec<u8>, SwarmError> {
        self.0.get(cid).cloned().ok_or(SwarmError::NotFound(*cid))
    }
}

/// A DAG out of a CAR.
pub struct Dag {
    /// What the CAR names first.
    pub root: Cid,
    held: Held,
    limits: DagLimits,
}

impl Dag {
    /// Reads a CAR; `None` if it is invalid or names no root.
    #[must_use]
    pub fn read(car: &[u8], limits: DagLimits) -> Option<Self> {
        let (mut reader, mut roots, mut held) =
            (car::Reader::default(), Vec::new(), BTreeMap::new());
        reader.push(car);
        while let Some(part) = reader.next().ok()? {
            match part {
                Part::Roots(named) => roots = named,
                Part::Block(cid, data) => {
                    held.insert(cid, data);
                }
            }
        }
        if !reader.is_whole() {
            return None;
        }
        Some(Dag {
            root: *roots.first()?,
            held: Held(Arc::new(held)),
            limits,
        })
    }

    fn source(&self) -> Arc<dyn BlockSource> {
        Arc::new(self.held.clone())
    }

    /// Its DAG-PB blocks.
    #[must_use]
    pub fn nodes(&self) -> Vec<Vec<u8>> {
        let nodes = self.held.0.iter().filter(|(cid, _)| cid.codec() == DAG_PB);
        nodes.map(|(_, data)| data.clone()).collect()
    }

    /// The entries of a folder.
    ///
    /// # Errors
    /// As [`crate::Swarm::list_folder`].
    pub async fn list(&self, folder: &Cid) -> Result<Vec<Entry>, ContentError> {
        read::list(&self.held, folder).await
    }

    /// What is at a path below the root.
    ///
    /// # Errors
    /// As [`crate::Swarm::look_up`].
    pub async fn look_up(&self, path: &[String]) -> Result<Entry, ContentError> {
        let cid = read::resolve(&self.held, &self.root, path).await?;
        read::describe(&self.held, &cid, path.last().cloned().unwrap_or_default()).await
    }

    /// How many bytes a file has, read to its end.
    ///
    /// # Errors
    /// As [`crate::Swarm::read_file`].
    pub async fn measure(&self, file: &Cid) -> Result<u64, ContentError> {
        let mut reader = FileReader::new(self.source(), self.limits, *file);
        let mut bytes = 0;
        while let Some(piece) = reader.next().await? {
            bytes += piece.len() as u64;
        }
        Ok(bytes)
    }

    /// How many blocks there are at and below the root, each once.
    ///
    /// # Errors
    /// As [`crate::Swarm::pin_dag`].
    pub async fn count(&self) -> Result<usize, ContentError> {
        let mut blocks = Blocks::new(self.source(), self.limits, self.root);
        let mut count = 0;
        while blocks.next().await?.is_some() {
            count += 1;
        }
        Ok(count)
    }
}
