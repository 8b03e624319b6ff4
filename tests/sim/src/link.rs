//! One client's connection to a broker, with delays in both directions.
//!
//! **Invariant:** frames arrive in the order in which they were sent, as over TCP, or not at all.

use std::{
    collections::VecDeque,
    mem::MaybeUninit,
    pin::Pin,
    task::{Context, Poll, Waker},
};

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex};

/// More than the size of all frames in flight.
const BUFFER_BYTES: usize = 1 << 20;

/// The size of the length prefix of a frame.
const PREFIX_BYTES: usize = 4;

/// See the module's documentation. Times are virtual milliseconds.
#[derive(Debug)]
pub(crate) struct Link {
    stream: DuplexStream,
    received: BytesMut,
    requests: Delayed,
    answers: Delayed,
}

#[derive(Debug, Default)]
struct Delayed(VecDeque<(u64, Bytes)>);

impl Delayed {
    fn push(&mut self, at_ms: u64, frame: Bytes) {
        let before = self.0.back().map_or(0, |(at_ms, _)| *at_ms);
        self.0.push_back((at_ms.max(before), frame));
    }

    fn pop(&mut self, now_ms: u64) -> Option<Bytes> {
        let next = self.0.pop_front_if(|(at_ms, _)| *at_ms <= now_ms);
        next.map(|(_, frame)| frame)
    }
}

/// The broker closed the connection.
#[derive(Debug)]
pub(crate) struct Closed;

impl Link {
    /// A connection, and the broker's end of it.
    pub(crate) fn new() -> (Self, DuplexStream) {
        let (stream, far_end) = duplex(BUFFER_BYTES);
        let link = Self {
            stream,
            received: BytesMut::new(),
            requests: Delayed::default(),
            answers: Delayed::default(),
        };
        (link, far_end)
    }

    /// Sends a request, which arrives at `at_ms`.
    pub(crate) fn send(&mut self, at_ms: u64, request: Bytes) {
        self.requests.push(at_ms, request);
    }

    /// Hands the requests that have arrived to the broker.
    pub(crate) fn deliver_requests(&mut self, now_ms: u64) {
        let mut context = Context::from_waker(Waker::noop());
        while let Some(request) = self.requests.pop(now_ms) {
            match Pin::new(&mut self.stream).poll_write(&mut context, &request) {
                Poll::Ready(Ok(written)) => assert_eq!(written, request.len(), "there is room"),
                // A closed connection is noticed when responses are collected.
                Poll::Ready(Err(_)) => {}
                Poll::Pending => panic!("the broker takes no requests"),
            }
        }
    }

    /// Takes the broker's responses. `arrival_ms` gives the arrival time of each.
    pub(crate) fn collect_answers(
        &mut self,
        mut arrival_ms: impl FnMut() -> u64,
    ) -> Result<(), Closed> {
        let mut context = Context::from_waker(Waker::noop());
        let mut buffer = [MaybeUninit::uninit(); 16 << 10];
        loop {
            let mut part = ReadBuf::uninit(&mut buffer);
            match Pin::new(&mut self.stream).poll_read(&mut context, &mut part) {
                Poll::Ready(Ok(())) if !part.filled().is_empty() => {
                    self.received.extend_from_slice(part.filled());
                }
                Poll::Ready(_) => return Err(Closed),
                Poll::Pending => break,
            }
        }
        while let Some(prefix) = self.received.first_chunk::<PREFIX_BYTES>() {
            let len = u32::from_be_bytes(*prefix) as usize;
            if self.received.len() < PREFIX_BYTES + len {
                break;
            }
            self.received.advance(PREFIX_BYTES);
            let answer = self.received.split_to(len).freeze();
            self.answers.push(arrival_ms(), answer);
        }
        Ok(())
    }

    /// The next response that has arrived, without its length prefix.
    pub(crate) fn next_answer(&mut self, now_ms: u64) -> Option<Bytes> {
        self.answers.pop(now_ms)
    }
}
