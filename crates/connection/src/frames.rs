//! Reads whole frames from a stream of bytes.
//!
//! **Invariant:** the memory is at most twice the bytes that have arrived. It does not depend on
//! the declared length, unless the caller reserves that length.

use std::{future::poll_fn, io, pin::pin};

use bytes::{Buf, Bytes, BytesMut};
use odradek_protocol::frame::{self, LENGTH_PREFIX_LEN};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::error::Lost;

/// The buffer grows by at least this many bytes.
pub(crate) const READ_BYTES_MIN: usize = 16 * 1024;

/// Reads frames, one after the other.
#[derive(Debug)]
pub(crate) struct FrameReader<S> {
    stream: S,
    arrived: BytesMut,
    frame_bytes_max: usize,
}

impl<S: AsyncRead + Unpin> FrameReader<S> {
    pub(crate) fn new(stream: S, frame_bytes_max: usize) -> Self {
        Self {
            stream,
            arrived: BytesMut::new(),
            frame_bytes_max,
        }
    }

    /// Returns the next frame without its length prefix. The end of the stream is
    /// [`Lost::ClosedByPeer`], also in the middle of a frame.
    ///
    /// Cancellation safe: bytes that were read are kept for the next call.
    pub(crate) async fn next(&mut self) -> Result<Bytes, Lost> {
        self.next_with(|| {}).await
    }

    /// Like [`Self::next`], and calls `progress` whenever bytes have arrived.
    pub(crate) async fn next_with(&mut self, progress: impl Fn()) -> Result<Bytes, Lost> {
        loop {
            let wanted = match self.arrived.first_chunk::<LENGTH_PREFIX_LEN>() {
                Some(prefix) => {
                    LENGTH_PREFIX_LEN + frame::frame_len(*prefix, self.frame_bytes_max)?
                }
                None => LENGTH_PREFIX_LEN,
            };
            if LENGTH_PREFIX_LEN < wanted && wanted <= self.arrived.len() {
                let mut frame = self.arrived.split_to(wanted);
                frame.advance(LENGTH_PREFIX_LEN);
                return Ok(frame.freeze());
            }
            let missing = wanted.saturating_sub(self.arrived.len());
            let doubled = self.arrived.len().max(READ_BYTES_MIN);
            if self.arrived.capacity() < wanted {
                self.arrived.reserve(missing.clamp(READ_BYTES_MIN, doubled));
            }
            if self.read().await? == 0 {
                return Err(Lost::ClosedByPeer);
            }
            progress();
        }
    }

    /// Waits for the length of the next frame. Cancellation safe.
    pub(crate) async fn next_len(&mut self) -> Result<usize, Lost> {
        loop {
            if let Some(prefix) = self.arrived.first_chunk::<LENGTH_PREFIX_LEN>() {
                return Ok(frame::frame_len(*prefix, self.frame_bytes_max)?);
            }
            self.reserve(0);
            if self.read().await? == 0 {
                return Err(Lost::ClosedByPeer);
            }
        }
    }

    /// Makes room for a frame of `len` bytes with one allocation.
    pub(crate) fn reserve(&mut self, len: usize) {
        if self.arrived.capacity() < LENGTH_PREFIX_LEN + len {
            self.reallocate(len);
        }
    }

    /// Replaces the buffer by one for a frame of `len` bytes. The old buffer is freed with its
    /// last frame.
    pub(crate) fn reallocate(&mut self, len: usize) {
        let mut buffer = BytesMut::with_capacity(len + READ_BYTES_MIN);
        buffer.extend_from_slice(&self.arrived);
        self.arrived = buffer;
    }

    /// Reads once. A new frame gets the memory of the earlier ones, if they are dropped by then.
    async fn read(&mut self) -> io::Result<usize> {
        poll_fn(|context| {
            if self.arrived.is_empty() {
                let _ = self.arrived.try_reclaim(self.arrived.capacity() + 1);
            }
            pin!(self.stream.read_buf(&mut self.arrived)).poll(context)
        })
        .await
    }

    /// The stream, to write to it.
    pub(crate) const fn stream_mut(&mut self) -> &mut S {
        &mut self.stream
    }

    /// Moves the reader to another stream, such as the read half. Buffered bytes are kept.
    pub(crate) fn map_stream<T, R>(self, change: impl FnOnce(S) -> (T, R)) -> (FrameReader<T>, R) {
        let (stream, rest) = change(self.stream);
        let reader = FrameReader {
            stream,
            arrived: self.arrived,
            frame_bytes_max: self.frame_bytes_max,
        };
        (reader, rest)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn frames_are_cut_however_the_bytes_arrive() {
        let bytes: &[u8] = &[0, 0, 0, 2, 7, 8, 0, 0, 0, 1, 9];
        for at in 0..bytes.len() {
            let (first, second) = bytes.split_at(at);
            let mut reader = FrameReader::new(AsyncReadExt::chain(first, second), 100);
            assert_eq!(reader.next().await.unwrap(), [7, 8].as_slice());
            assert_eq!(reader.next().await.unwrap(), [9].as_slice());
            assert!(matches!(reader.next().await, Err(Lost::ClosedByPeer)));
        }
    }

    #[tokio::test]
    async fn the_memory_of_a_frame_is_reused_only_after_its_drop() {
        let frames = [7, 8, 9].map(|content| [0, 0, 0, 1, content]);
        let stream = AsyncReadExt::chain(&frames[0][..], &frames[1][..]).chain(&frames[2][..]);
        let mut reader = FrameReader::new(stream, 100);
        let first = reader.next().await.unwrap().as_ptr();
        let second = reader.next().await.unwrap();
        assert_eq!(second.as_ptr(), first);
        let third = reader.next().await.unwrap();
        assert_eq!((second[0], third[0]), (8, 9));
    }

    #[tokio::test]
    async fn an_end_in_the_middle_and_an_impossible_length_are_told() {
        let mut cut = FrameReader::new([0, 0, 0, 2, 7].as_slice(), 100);
        assert!(matches!(cut.next().await, Err(Lost::ClosedByPeer)));
        let mut large = FrameReader::new([0, 0, 0, 101].as_slice(), 100);
        assert!(matches!(large.next().await, Err(Lost::Frame(_))));
    }
}
