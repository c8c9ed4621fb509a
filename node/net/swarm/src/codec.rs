//! Framing of requests and replies: a four-byte big-endian length, then that many bytes.
//!
//! The length distinguishes "no reply" (the stream closes) from an empty reply, and lets an oversize frame
//! be refused before it is read. Receiving a request and sending a reply have timeouts. Partly received
//! requests are limited in size, per connection and in total. So a peer that opens many streams and sends
//! slowly, or never reads, ties up little memory, and not for long. The first chunk of a request is not
//! counted, so that short requests get through while long ones arrive. Replies are not counted either,
//! because this node asked for them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::{StreamProtocol, request_response};
use tokio::time::Instant;

/// Bytes per read.
const CHUNK: usize = 8 * 1024;
/// One connection may use at most 1/`PARTS` of an [`Intake`].
const PARTS: usize = 8;
/// Time allowed per [`CHUNK`], on top of the allowance for pauses: a minimum of 32 KiB per second.
const CHUNK_TIME: Duration = Duration::from_millis(250);

/// Memory budget in bytes for partly received requests, shared by all peers.
#[derive(Clone, Debug)]
pub(crate) struct Intake {
    limit: usize,
    taken: Arc<AtomicUsize>,
    /// Timeout for the peer to read one reply. A third of it is the allowance for pauses within a request.
    time: Option<Duration>,
}

impl Intake {
    pub(crate) fn new(limit: usize, time: Option<Duration>) -> Self {
        Intake {
            limit,
            taken: Arc::default(),
            time,
        }
    }

    async fn in_time<T>(&self, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        in_time(self.time, work).await
    }

    fn pauses(&self) -> Option<Duration> {
        self.time.map(|time| time / 3)
    }

    /// Reads the next bytes of a request within [`CHUNK_TIME`] plus the pause allowance that is `left`.
    /// Bytes that arrive early restore the allowance.
    async fn next_bytes(
        &self,
        io: &mut (impl AsyncRead + Unpin),
        bytes: &mut [u8],
        left: &mut Option<Duration>,
    ) -> io::Result<()> {
        let began = Instant::now();
        let time = left.map(|left| left + CHUNK_TIME);
        in_time(time, io.read_exact(bytes)).await?;
        *left = time
            .map(|time| time.saturating_sub(began.elapsed()))
            .min(self.pauses());
        Ok(())
    }
}

async fn in_time<T>(
    time: Option<Duration>,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    match time {
        Some(time) => tokio::time::timeout(time, work)
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
        None => work.await,
    }
}

/// Bytes taken of an [`Intake`] and of a connection's share in it, given back when dropped.
struct Taken<'a> {
    codec: &'a BytesCodec,
    bytes: usize,
}

impl Taken<'_> {
    fn more(&mut self, bytes: usize) -> io::Result<()> {
        let BytesCodec { intake, share, max } = self.codec;
        let all = intake.taken.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let own = share.taken.fetch_add(bytes, Ordering::Relaxed) + bytes;
        self.bytes += bytes;
        // A share always has room for one request of maximum size.
        match all <= intake.limit && own <= (intake.limit / PARTS).max(*max) {
            true => Ok(()),
            false => Err(io::Error::new(
                io::ErrorKind::OutOfMemory,
                "too many requests are arriving at once",
            )),
        }
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        let BytesCodec { intake, share, .. } = self.codec;
        intake.taken.fetch_sub(self.bytes, Ordering::Relaxed);
        share.taken.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The outcome of reading a request. Violations are passed on like requests, because libp2p does not report
/// read errors and the sender would stay unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// A request.
    Whole(Vec<u8>),
    /// Longer than allowed.
    TooLong,
    /// Not all of it came in time.
    Late,
}

/// A frame is longer than allowed.
#[derive(Debug, thiserror::Error)]
#[error("frame of {length} bytes, limit {max}")]
pub(crate) struct TooLong {
    pub(crate) length: usize,
    pub(crate) max: usize,
}

/// Counts the bytes of partly received requests on one connection. libp2p clones the behaviour's codec for
/// each connection, and that clone for each stream. The first clone starts a new count; its clones share
/// it.
#[derive(Debug, Default)]
pub(crate) struct Share {
    taken: Arc<AtomicUsize>,
    begun: bool,
}

impl Clone for Share {
    fn clone(&self) -> Self {
        Share {
            taken: match self.begun {
                true => Arc::clone(&self.taken),
                false => Arc::default(),
            },
            begun: true,
        }
    }
}

/// Bytes in both directions, each way at most `max` long.
#[derive(Clone, Debug)]
pub(crate) struct BytesCodec {
    pub(crate) max: usize,
    pub(crate) intake: Intake,
    pub(crate) share: Share,
}

impl BytesCodec {
    /// Reads a request, or a reply to one.
    async fn read<T>(&self, io: &mut T, request: bool) -> io::Result<Vec<u8>>
    where
        T: AsyncRead + Unpin + Send,
    {
        let intake = &self.intake;
        let mut left = intake.pauses().filter(|_| request);
        let mut length = [0; 4];
        intake.next_bytes(io, &mut length, &mut left).await?;
        let length = u32::from_be_bytes(length) as usize;
        if length > self.max {
            let max = self.max;
            let what = TooLong { length, max };
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        // Grows with what arrives: a peer that only announces a megabyte does not get one.
        let mut taken = Taken {
            codec: self,
            bytes: 0,
        };
        let mut data = Vec::new();
        while data.len() < length {
            let start = data.len();
            let chunk = CHUNK.min(length - start);
            if request && start > 0 {
                taken.more(chunk)?;
            }
            data.resize(start + chunk, 0);
            let next = &mut data[start..];
            intake.next_bytes(io, next, &mut left).await?;
        }
        Ok(data)
    }

    async fn write<T: AsyncWrite + Unpin + Send>(&self, io: &mut T, data: &[u8]) -> io::Result<()> {
        if data.len() > self.max {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "frame too large",
            ));
        }
        let length = u32::try_from(data.len()).map_err(io::Error::other)?;
        io.write_all(&length.to_be_bytes()).await?;
        io.write_all(data).await
    }
}

impl request_response::Codec for BytesCodec {
    type Protocol = StreamProtocol;
    type Request = Asked;
    type Response = Vec<u8>;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Asked>
    where
        T: AsyncRead + Unpin + Send,
    {
        match self.read(io, true).await {
            Ok(data) => Ok(Asked::Whole(data)),
            Err(error) => match error.kind() {
                io::ErrorKind::InvalidData => Ok(Asked::TooLong),
                io::ErrorKind::TimedOut => Ok(Asked::Late),
                // Aborted streams are normal.
                _ => Err(error),
            },
        }
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Vec<u8>>
    where
        T: AsyncRead + Unpin + Send,
    {
        self.read(io, false).await
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: Asked,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        match request {
            Asked::Whole(data) => self.write(io, &data).await,
            Asked::TooLong | Asked::Late => Err(io::ErrorKind::InvalidInput.into()),
        }
    }

    async fn write_response<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        data: Vec<u8>,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let write = async {
            if data.len() <= self.max {
                return self.write(io, &data).await;
            }
            // Send only the length, so that the requester learns that the reply is too large.
            let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
            io.write_all(&length.to_be_bytes()).await
        };
        self.intake.in_time(write).await
    }
}

fn unlimited(max: usize) -> BytesCodec {
    BytesCodec {
        max,
        intake: Intake::new(usize::MAX, None),
        share: Share::default(),
    }
}

/// The frame at the start of `bytes`, read as from a stream that ends with them.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] for a frame longer than `max`, [`io::ErrorKind::UnexpectedEof`] for
/// one that is not whole.
#[doc(hidden)]
pub fn read_frame(bytes: &[u8], max: usize) -> io::Result<Vec<u8>> {
    let mut stream = futures::io::Cursor::new(bytes);
    futures::executor::block_on(unlimited(max).read(&mut stream, true))
}

/// `data` as a frame.
///
/// # Errors
/// [`io::ErrorKind::InvalidInput`] where it is longer than `max`.
#[doc(hidden)]
pub fn write_frame(data: &[u8], max: usize) -> io::Result<Vec<u8>> {
    let mut stream = Vec::new();
    futures::executor::block_on(unlimited(max).write(&mut stream, data))?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use futures::io::Cursor;

    use super::*;

    fn roundtrip(data: &[u8], max: usize) -> io::Result<Vec<u8>> {
        let mut wire = Vec::new();
        block_on(unlimited(usize::MAX).write(&mut wire, data))?;
        block_on(unlimited(max).read(&mut Cursor::new(wire), true))
    }

    fn wire(length: usize) -> Vec<u8> {
        let mut wire = Vec::new();
        block_on(unlimited(1 << 20).write(&mut wire, &vec![7; length])).unwrap();
        wire
    }

    #[test]
    fn what_arrives_at_once_is_bounded_and_given_back() {
        let long = wire(30_000);
        let mut small = unlimited(1 << 20);
        let read = |codec: &BytesCodec, wire: &[u8], request| {
            let read = block_on(codec.read(&mut Cursor::new(wire), request));
            assert_eq!(codec.intake.taken.load(Ordering::Relaxed), 0);
            read.map(drop).map_err(|error| error.kind())
        };
        small.intake = Intake::new(20_000, None);
        assert_eq!(read(&small, &long, true), Err(io::ErrorKind::OutOfMemory));
        assert_eq!(read(&small, &long, false), Ok(()), "a reply");
        assert_eq!(read(&small, &wire(CHUNK), true), Ok(()), "a short one");
        small.intake = Intake::new(30_000, None);
        assert_eq!(read(&small, &long, true), Ok(()));
    }

    #[test]
    fn one_connection_cannot_take_the_room_of_others() {
        let behaviour = BytesCodec {
            max: 20_000,
            intake: Intake::new(PARTS * 20_000, None),
            share: Share::default(),
        };
        let (connection, other) = (behaviour.clone(), behaviour.clone());
        let streams = [connection.clone(), connection.clone()];
        let mut held = streams.each_ref().map(|codec| Taken { codec, bytes: 0 });
        assert!(held[0].more(15_000).is_ok() && held[1].more(5_000).is_ok());
        assert!(held[1].more(1).is_err());
        let mut others = Taken {
            codec: &other,
            bytes: 0,
        };
        assert!(others.more(20_000).is_ok());
        drop(held);
        assert_eq!(connection.share.taken.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn a_request_that_does_not_go_on_is_late_however_little_is_missing() {
        use futures::{StreamExt, TryStreamExt, stream};
        let mut codec = unlimited(1 << 20);
        codec.intake = Intake::new(1 << 20, Some(Duration::from_millis(30)));
        let all = wire(500_000);
        for sent in [0, 3, 100_000, all.len() - 1] {
            let part = stream::iter([io::Result::Ok(all[..sent].to_vec())]);
            let mut wire = part.chain(stream::pending()).boxed().into_async_read();
            let late = codec.read(&mut wire, true).await.unwrap_err();
            assert_eq!(late.kind(), io::ErrorKind::TimedOut);
        }
        assert_eq!(codec.intake.taken.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn what_breaks_the_rules_is_told_and_breaking_off_is_not() {
        use request_response::Codec;
        let protocol = StreamProtocol::new("/x");
        let mut codec = unlimited(2);
        let mut read = async |wire: &[u8]| {
            let mut wire = Cursor::new(wire.to_vec());
            codec.read_request(&protocol, &mut wire).await.ok()
        };
        assert_eq!(read(&[0, 0, 0, 1, 9]).await, Some(Asked::Whole(vec![9])));
        assert_eq!(read(&[0, 0, 0, 3, 9]).await, Some(Asked::TooLong));
        assert_eq!(read(&[0, 0, 0, 2, 9]).await, None);
    }

    #[tokio::test]
    async fn a_peer_that_sends_nothing_is_not_waited_for() {
        let intake = Intake::new(100, Some(Duration::from_millis(5)));
        let never = std::future::pending::<io::Result<()>>();
        let late = intake.in_time(never).await.unwrap_err();
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    fn frames_come_back_as_they_were_up_to_the_limit() {
        for size in [0, 1, 8 * 1024, 8 * 1024 + 1, 100_000] {
            let data = vec![5; size];
            assert_eq!(roundtrip(&data, size).unwrap(), data);
        }
        let refused = roundtrip(&[5; 11], 10).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn a_closed_stream_is_not_an_empty_reply() {
        let codec = unlimited(10);
        for wire in [&[][..], &[0, 0], &[0, 0, 0, 3, 1, 2]] {
            let error = block_on(codec.read(&mut Cursor::new(wire.to_vec()), true)).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        }
    }

    #[test]
    fn too_much_is_not_written() {
        let mut wire = Vec::new();
        assert!(block_on(unlimited(2).write(&mut wire, b"abc")).is_err());
        assert!(wire.is_empty());
    }
}
