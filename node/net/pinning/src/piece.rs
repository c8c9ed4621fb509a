//! The Filecoin piece commitment (CommP) of a stream of bytes.
//!
//! Every 127 bytes become four leaves of 254 bits ("Fr32 padding"), zeros fill up to a power of two, and the
//! root of the binary Merkle tree over them, with SHA-256 cut to 254 bits, is the commitment. See "Filecoin
//! Piece" in the Filecoin specification, and FRC-0069 for the second form of the CID.

use cid::{Cid, multihash::Multihash};
use serde::Serialize;
use sha2::{Digest, Sha256};

/// Bytes that make four leaves.
const QUAD: usize = 127;
/// Multicodec `fil-commitment-unsealed` and multihash `sha2-256-trunc254-padded`.
const V1: (u64, u64) = (0xf101, 0x1012);
/// Multicodec `raw` and multihash `fr32-sha256-trunc254-padbintree`.
const V2: (u64, u64) = (0x55, 0x1011);

type Node = [u8; 32];

/// How a storage deal identifies its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Piece {
    /// The piece CID as deals name it, `baga…`.
    pub cid: String,
    /// The piece CID of FRC-0069, which includes the size, `bafkz…`.
    pub cid_v2: String,
    /// Bytes after padding: a power of two, 128 at least.
    pub padded_size: u64,
}

/// Computes a [`Piece`] in constant memory.
#[derive(Debug, Default)]
pub struct PieceHasher {
    bytes: u64,
    /// Buffered input, fewer than [`QUAD`] bytes.
    rest: Vec<u8>,
    /// Roots of whole subtrees with their heights, the highest first.
    subtrees: Vec<(u8, Node)>,
}

impl PieceHasher {
    /// Takes the next bytes.
    pub fn update(&mut self, mut data: &[u8]) {
        self.bytes += data.len() as u64;
        while !data.is_empty() {
            let (head, tail) = data.split_at(data.len().min(QUAD - self.rest.len()));
            self.rest.extend_from_slice(head);
            data = tail;
            if self.rest.len() == QUAD {
                self.take_quad();
            }
        }
    }

    /// The piece of all bytes so far.
    #[must_use]
    pub fn finish(mut self) -> Piece {
        if !self.rest.is_empty() || self.subtrees.is_empty() {
            self.take_quad();
        }
        let (mut zero_height, mut zeros) = (0, [0; 32]);
        while let [_, .., (height, _)] = self.subtrees[..] {
            while zero_height < height {
                (zero_height, zeros) = (zero_height + 1, parent(&zeros, &zeros));
            }
            self.push(height, zeros);
        }
        let (height, root) = self.subtrees.pop().unwrap_or_default();
        let padded_size = 32_u64 << height;
        let mut digest = Vec::new();
        let mut padding = padded_size / 128 * QUAD as u64 - self.bytes;
        while padding >= 0x80 {
            digest.push(padding as u8 | 0x80);
            padding >>= 7;
        }
        digest.extend([padding as u8, height]);
        digest.extend(root);
        Piece {
            cid: cid_text(V1, &root),
            cid_v2: cid_text(V2, &digest),
            padded_size,
        }
    }

    fn take_quad(&mut self) {
        self.rest.resize(QUAD + 1, 0);
        let mut leaves = [[0; 32]; 4];
        for (n, leaf) in leaves.iter_mut().enumerate() {
            let (start, shift) = (n * 254 / 8, n * 254 % 8);
            for (at, byte) in leaf.iter_mut().enumerate() {
                let pair = [self.rest[start + at], self.rest[start + at + 1]];
                *byte = (u16::from_le_bytes(pair) >> shift) as u8;
            }
            leaf[31] &= 0x3f;
        }
        self.rest.clear();
        let [a, b, c, d] = &leaves;
        self.push(2, parent(&parent(a, b), &parent(c, d)));
    }

    fn push(&mut self, mut height: u8, mut node: Node) {
        while let Some((_, left)) = self.subtrees.pop_if(|(last, _)| *last == height) {
            (height, node) = (height + 1, parent(&left, &node));
        }
        self.subtrees.push((height, node));
    }
}

fn parent(left: &Node, right: &Node) -> Node {
    let hash = Sha256::new().chain_update(left).chain_update(right);
    let mut node: Node = hash.finalize().into();
    node[31] &= 0x3f;
    node
}

fn cid_text((codec, code): (u64, u64), digest: &[u8]) -> String {
    // A digest has 43 bytes at most, and there is room for 64.
    let hash = Multihash::wrap(code, digest).unwrap_or_default();
    Cid::new_v1(codec, hash).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Length, and what npm's `@web3-storage/data-segment` 5.3.0 gives for the bytes `i % 251`.
    const VECTORS: [(usize, u64, &str, &str); 5] = [
        (
            65,
            128,
            "baga6ea4seaqf6367oipoivsx6vr7ozaogsas7r6zaf22o4egyyy4jkcazlnyona",
            "bafkzcibchybf6367oipoivsx6vr7ozaogsas7r6zaf22o4egyyy4jkcazlnyona",
        ),
        (
            127,
            128,
            "baga6ea4seaqlqfyjsvd3rrmqmd7n4f7i73ybzuxfq4p4za6lft2jeaaaaguxefq",
            "bafkzcibcaablqfyjsvd3rrmqmd7n4f7i73ybzuxfq4p4za6lft2jeaaaaguxefq",
        ),
        (
            128,
            256,
            "baga6ea4seaqaj7qkb57afev2spxmfdh2s3arntdku6yeeipwuhmsv4pnfgbewmy",
            "bafkzcibcpybqj7qkb57afev2spxmfdh2s3arntdku6yeeipwuhmsv4pnfgbewmy",
        ),
        (
            1016,
            1024,
            "baga6ea4seaqchny7nxirb7epwls6lfakfskgamv5o7tzzyjx3cviq7r2fe32ejq",
            "bafkzcibcaacshny7nxirb7epwls6lfakfskgamv5o7tzzyjx3cviq7r2fe32ejq",
        ),
        (
            70000,
            131072,
            "baga6ea4seaqawqaqyhhumt7zykus44hfukernn6gsnvw357vso7tudyv25ygkjq",
            "bafkzcibesdkqgdaliaimdt2gj744fkjoods2fciww7djg23n672zhpz2b4k5o4dfey",
        ),
    ];

    #[test]
    fn pieces_are_those_of_another_implementation_however_the_bytes_are_cut() {
        for (length, padded_size, cid, cid_v2) in VECTORS {
            let data: Vec<u8> = (0..length).map(|i| (i % 251) as u8).collect();
            for cut in [1, 126, 127, 128, 5000] {
                let mut hasher = PieceHasher::default();
                data.chunks(cut).for_each(|part| hasher.update(part));
                let piece = hasher.finish();
                let found = (piece.padded_size, &*piece.cid, &*piece.cid_v2);
                assert_eq!(found, (padded_size, cid, cid_v2), "{length} by {cut}");
            }
        }
    }
}
