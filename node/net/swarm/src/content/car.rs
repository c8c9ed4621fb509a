//! CAR version 1: a header that names roots, then blocks, each with its length and CID. Of version 2 the
//! version 1 inside it is read (ipld.io/specs/transport/car/carv2).

use std::ops::Range;

use cid::Cid;
use serde::{Deserialize, Serialize};

use super::wire::{put_varint, take_varint};

/// Longest header, in bytes.
const MAX_HEADER: u64 = 64 * 1024;
/// Longest block with its CID, in bytes.
const MAX_SECTION: u64 = 2 * 1024 * 1024 + 256;
/// What version 2 begins with.
const V2_PRAGMA: &[u8; 11] = b"\x0a\xa1\x67version\x02";
/// Length in bytes of the version 2 pragma and header. The header has 16 bytes of flags, then the offset
/// and size of the data, and the offset of the index.
const V2_HEADER_END: u64 = 51;

#[derive(Serialize, Deserialize)]
struct Header {
    roots: Vec<Cid>,
    version: u64,
}

/// The bytes a CAR begins with.
pub(crate) fn header(roots: &[Cid]) -> Vec<u8> {
    let header = Header {
        roots: roots.to_vec(),
        version: 1,
    };
    let body = serde_ipld_dagcbor::to_vec(&header).unwrap_or_default();
    let mut out = Vec::with_capacity(body.len() + 2);
    put_varint(&mut out, body.len() as u64);
    out.extend(body);
    out
}

/// Encodes a block as a CAR section.
pub(crate) fn section(cid: &Cid, data: &[u8]) -> Vec<u8> {
    let cid = cid.to_bytes();
    let mut out = Vec::with_capacity(cid.len() + data.len() + 4);
    put_varint(&mut out, (cid.len() + data.len()) as u64);
    out.extend(cid);
    out.extend_from_slice(data);
    out
}

/// A part of a CAR that was read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The roots; always first.
    Roots(Vec<Cid>),
    /// A block, not yet checked against its CID.
    Block(Cid, Vec<u8>),
}

/// Reads a CAR as its bytes come in.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    buffer: Vec<u8>,
    start: usize,
    /// Bytes consumed so far.
    pub(crate) offset: u64,
    begun: bool,
    /// Byte range of the data in a version 2 CAR; padding precedes it and an index follows.
    data: Option<Range<u64>>,
}

impl Reader {
    /// Appends input bytes.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        if self.start > 0 {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// The next part; `None` when more bytes are needed.
    ///
    /// # Errors
    /// What is wrong at [`Reader::offset`].
    pub(crate) fn next(&mut self) -> Result<Option<Part>, &'static str> {
        if self.offset == 0 && self.rest().starts_with(V2_PRAGMA) {
            let number =
                |at: usize| Some(u64::from_le_bytes(*self.rest().get(at..)?.first_chunk()?));
            let (Some(start), Some(size)) = (number(27), number(35)) else {
                return Ok(None);
            };
            let end = start.checked_add(size).filter(|_| start >= V2_HEADER_END);
            self.data = Some(start..end.ok_or("the header of version 2 names no data")?);
        }
        let mut room = usize::MAX;
        if let Some(data) = self.data.clone() {
            self.skip(data.start.saturating_sub(self.offset));
            if self.offset >= data.end {
                self.skip(u64::MAX);
            }
            if !data.contains(&self.offset) {
                return Ok(None);
            }
            room = usize::try_from(data.end - self.offset).unwrap_or(room);
        }
        let rest = self.rest();
        let mut input = rest;
        let Some(length) = take_varint(&mut input) else {
            return match rest.len() < 10 {
                true => Ok(None),
                false => Err("a length that is none"),
            };
        };
        let (limit, what) = match self.begun {
            false => (MAX_HEADER, "no CAR: the header is too long"),
            true => (MAX_SECTION, "a block is larger than 2 MiB"),
        };
        if length > limit {
            return Err(what);
        }
        let length = length as usize;
        let Some(body) = input.get(..length) else {
            return Ok(None);
        };
        let used = rest.len() - input.len() + length;
        if used > room {
            return Err("a block goes beyond the end of the data");
        }
        let part = match self.begun {
            false => read_header(body)?,
            true => read_section(body)?,
        };
        self.begun = true;
        self.skip(used as u64);
        Ok(Some(part))
    }

    fn rest(&self) -> &[u8] {
        self.buffer.get(self.start..).unwrap_or_default()
    }

    /// Skips `bytes` bytes, or all buffered bytes if there are fewer.
    fn skip(&mut self, bytes: u64) {
        let bytes = bytes.min(self.rest().len() as u64);
        self.start += bytes as usize;
        self.offset += bytes;
    }

    /// Whether the CAR may end here.
    pub(crate) fn is_whole(&self) -> bool {
        self.begun
            && self.rest().is_empty()
            && self
                .data
                .as_ref()
                .is_none_or(|data| self.offset >= data.end)
    }
}

fn read_header(body: &[u8]) -> Result<Part, &'static str> {
    let header: Header =
        serde_ipld_dagcbor::from_slice(body).map_err(|_| "no CAR: the header cannot be read")?;
    match header.version {
        1 => Ok(Part::Roots(header.roots)),
        _ => Err("neither CAR version 1 nor 2"),
    }
}

fn read_section(body: &[u8]) -> Result<Part, &'static str> {
    let mut rest = body;
    let cid = Cid::read_bytes(&mut rest).map_err(|_| "a block without a CID")?;
    Ok(Part::Block(cid, rest.to_vec()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::dagpb::{RAW, cid_of};
    use super::*;

    fn sample() -> (Vec<u8>, Vec<Part>) {
        let blocks = [&b""[..], b"one", &[7; 5000]];
        let cids: Vec<Cid> = blocks.iter().map(|data| cid_of(RAW, data)).collect();
        let mut bytes = header(&cids[1..2]);
        let mut parts = vec![Part::Roots(vec![cids[1]])];
        for (cid, data) in cids.iter().zip(blocks) {
            bytes.extend(section(cid, data));
            parts.push(Part::Block(*cid, data.to_vec()));
        }
        (bytes, parts)
    }

    fn read(bytes: &[u8], step: usize) -> Result<Vec<Part>, &'static str> {
        let (mut reader, mut parts) = (Reader::default(), Vec::new());
        for piece in bytes.chunks(step) {
            reader.push(piece);
            while let Some(part) = reader.next()? {
                parts.push(part);
            }
        }
        match reader.is_whole() {
            true => Ok(parts),
            false => Err("cut short"),
        }
    }

    #[test]
    fn a_car_comes_back_however_it_arrives() {
        let (bytes, parts) = sample();
        for step in [1, 2, 7, 4096, bytes.len()] {
            assert_eq!(read(&bytes, step), Ok(sample().1), "{step}");
        }
        assert_eq!(parts.len(), 4);
    }

    #[test]
    fn a_damaged_car_is_refused() {
        let (bytes, _) = sample();
        for cut in [0, 1, 10, bytes.len() - 1] {
            assert!(read(&bytes[..cut], 100).is_err(), "{cut}");
        }
        assert!(read(&[0xff; 40], 40).is_err());
        let mut version = bytes.clone();
        let at = version.windows(7).position(|w| w == b"version").unwrap();
        version[at + 7] = 3;
        assert_eq!(read(&version, 100), Err("neither CAR version 1 nor 2"));
    }

    #[test]
    fn of_version_2_the_data_is_read_and_all_of_it() {
        let (data, parts) = sample();
        let wrapped = |start: u64, size: usize| {
            let numbers = [0, 0, start, size as u64, 0].map(u64::to_le_bytes).concat();
            [V2_PRAGMA, &numbers[..], &[0; 9], &data, b"an index"].concat()
        };
        let whole = wrapped(60, data.len());
        for step in [1, 7, 4096, whole.len()] {
            assert_eq!(read(&whole, step).as_ref(), Ok(&parts), "{step}");
        }
        let last = section(&cid_of(RAW, &[7; 5000]), &[7; 5000]).len();
        assert!(read(&whole[..60 + data.len() - last], 100).is_err());
        for (start, size) in [
            (0, data.len()),
            (u64::MAX, 1),
            (60, 0),
            (60, data.len() - 1),
        ] {
            assert!(read(&wrapped(start, size), 100).is_err(), "{start} {size}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>, step in 1usize..50) {
            let _ = read(&bytes, step);
        }
    }
}
