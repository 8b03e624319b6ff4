//! Reads a socket's bytes and splits them into request frames.
//!
//! **Invariants:**
//! - Memory depends on the bytes received, never on a declared length. A partial request holds at
//!   most four times its received bytes, or 4 KiB; sixteen times after 64 KiB have arrived.
//! - A connection between two requests holds no buffer.
//! - A byte is copied at most once on average: small requests into a buffer of their size, large
//!   ones when they outgrow a buffer.
//!
//! The reader looks only at a frame's API key, which decides the frame's maximum length.

use std::{io, mem};

use bytes::Bytes;
use odradek_protocol::frame::{self, FrameError, LENGTH_PREFIX_LEN};
use tokio::{io::Interest, net::TcpStream, task::yield_now, time::Instant};

use crate::{
    api,
    network::{
        Resources,
        buffer_pool::Buffer,
        memory_budget::{Charge, Turn},
        pace::Pace,
        transport::Transport,
    },
};

/// This many bytes of a request are read even while the memory budget is used up, so that small
/// requests always get through. Each connection with a partial request costs this much.
pub(crate) const FREE_BYTES: usize = 4 * 1024;

/// The buffer size for the first read of a request. If the buffer is less than a quarter full after
/// the read, the bytes move to a smaller buffer.
const FIRST_READ_BYTES: usize = 64 * 1024;

/// One request as it arrived, without the length prefix.
#[derive(Debug)]
pub(crate) struct Frame {
    /// The bytes; they return to the pool when the last slice of them is dropped.
    pub(crate) bytes: Bytes,
    /// The right to exceed the memory budget, if the request needed it. Kept until the response is
    /// sent.
    pub(crate) turn: Option<Turn>,
}

/// Collects the frames of one connection.
#[derive(Debug, Default)]
pub(crate) struct FrameReader {
    /// A temporary limit on the request size, in addition to the usual one.
    bytes_max: Option<usize>,
    /// Bytes that were read but not yet split into frames.
    arrived: Bytes,
    /// A frame whose end has not arrived; then `arrived` is empty.
    partial: Option<Box<Partial>>,
    /// The right to exceed the memory budget, for the frame that is being read.
    turn: Option<Turn>,
    /// A readiness event may have been consumed without a read. So read before waiting again.
    unread_edge: bool,
}

/// A frame that is arriving, its length prefix included.
#[derive(Debug)]
struct Partial {
    buffer: Buffer,
    charge: Charge,
    pace: Pace,
    /// Reading is paused for lack of memory. This time does not count against the peer.
    paused: bool,
}

/// The buffer that backs a `Bytes`.
struct Arrived {
    buffer: Buffer,
    /// Released with the buffer.
    _charge: Charge,
}

impl AsRef<[u8]> for Arrived {
    fn as_ref(&self) -> &[u8] {
        self.buffer.filled()
    }
}

impl FrameReader {
    /// Nothing has arrived yet. Until [`FrameReader::allow_all`], a frame may not be longer than
    /// `bytes_max`.
    pub(crate) fn new(bytes_max: Option<usize>) -> Self {
        Self {
            bytes_max,
            ..Self::default()
        }
    }

    /// Removes the temporary size limit. The usual limits still apply.
    pub(crate) const fn allow_all(&mut self) {
        self.bytes_max = None;
    }

    fn frame_bytes_max(&self, resources: &Resources) -> usize {
        let configured = resources.request_bytes_max;
        self.bytes_max.map_or(configured, |max| max.min(configured))
    }

    /// The next frame, if all its bytes have arrived.
    pub(crate) fn take_frame(
        &mut self,
        resources: &Resources,
    ) -> Result<Option<Frame>, FrameError> {
        let frame_bytes_max = self.frame_bytes_max(resources);
        if let Some(partial) = &self.partial {
            let wanted = wanted_bytes(partial.buffer.filled(), frame_bytes_max)?;
            if partial.buffer.filled().len() < wanted {
                return Ok(None);
            }
            self.arrived = self
                .partial
                .take()
                .map(|partial| partial.freeze())
                .unwrap_or_default();
        }
        if self.arrived.is_empty() {
            return Ok(None);
        }
        let wanted = wanted_bytes(&self.arrived, frame_bytes_max)?;
        if wanted <= self.arrived.len() {
            let bytes = self.arrived.split_to(wanted).slice(LENGTH_PREFIX_LEN..);
            if self.arrived.is_empty() {
                // An empty slice would still keep the buffer alive.
                self.arrived = Bytes::new();
            }
            return Ok(Some(Frame {
                bytes,
                turn: self.turn.take(),
            }));
        }
        let tail = mem::take(&mut self.arrived);
        self.partial = Some(Box::new(Partial::begin(&tail, wanted, resources)));
        Ok(None)
    }

    /// Waits for bytes and reads once. Returns 0 if the peer has closed its side.
    ///
    /// Call it when [`FrameReader::take_frame`] found no frame. If `may_read` is false, it only
    /// waits for the peer to close its side. Cancellation safe: the bytes read are kept in `self`.
    pub(crate) async fn fill(
        &mut self,
        transport: &Transport,
        resources: &Resources,
        may_read: bool,
    ) -> io::Result<usize> {
        let socket = transport.socket();
        if !may_read {
            return self.peer_closed(socket).await.map(|()| 0);
        }
        let bytes_max = self.wait_for_room(resources).await;
        loop {
            let told = !mem::take(&mut self.unread_edge) && !transport.holds_bytes();
            if told {
                socket.readable().await?;
            }
            match self.read(transport, resources, bytes_max, told) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    self.unread_edge = true;
                    yield_now().await;
                }
                result => {
                    // After a read without a readiness event, more bytes may be there and no event
                    // will report them.
                    self.unread_edge |= !told;
                    return result;
                }
            }
        }
    }

    async fn peer_closed(&mut self, socket: &TcpStream) -> io::Result<()> {
        loop {
            let ready = socket.ready(Interest::READABLE).await?;
            if ready.is_read_closed() {
                return Ok(());
            }
            // Bytes arrived that cannot be read yet. Clear the readiness, or this loop would spin.
            // The kernel reports them only once, so read before the next wait.
            self.unread_edge = true;
            let forget = || Err::<(), _>(io::ErrorKind::WouldBlock.into());
            let _ = socket.try_io(Interest::READABLE, forget);
        }
    }

    /// Whether a frame has begun to arrive.
    pub(crate) fn is_amid_frame(&self) -> bool {
        self.partial.is_some()
    }

    /// The pace of the arriving frame. `None` while the broker has paused reading.
    pub(crate) fn pace(&self) -> Option<Pace> {
        self.partial
            .as_ref()
            .filter(|partial| !partial.paused)
            .map(|partial| partial.pace)
    }

    /// Waits as the memory budget requires. Returns how many bytes of the frame may be in memory.
    async fn wait_for_room(&mut self, resources: &Resources) -> usize {
        if self.turn.is_some() || !resources.budget.is_used_up() {
            return usize::MAX;
        }
        let Some(partial) = &mut self.partial else {
            return FREE_BYTES;
        };
        if partial.buffer.filled().len() < FREE_BYTES {
            return FREE_BYTES;
        }
        // `take_frame` ran before this, and has reported an illegal length.
        let wanted = wanted_bytes(partial.buffer.filled(), resources.request_bytes_max);
        partial.paused = true;
        self.turn = resources
            .budget
            .room_or_turn(wanted.unwrap_or_default())
            .await;
        usize::MAX
    }

    fn read(
        &mut self,
        transport: &Transport,
        resources: &Resources,
        bytes_max: usize,
        told: bool,
    ) -> io::Result<usize> {
        let Some(partial) = &mut self.partial else {
            let mut buffer = resources.pool.take(FIRST_READ_BYTES);
            let read = transport.receive(buffer.unfilled(bytes_max), told, &resources.pool)?;
            buffer.advance(read);
            self.keep(buffer, resources);
            return Ok(read);
        };
        if mem::take(&mut partial.paused) {
            partial.pace = Pace::begin(Instant::now());
        }
        let wanted = wanted_bytes(partial.buffer.filled(), resources.request_bytes_max)
            .map_err(io::Error::other)?;
        partial.grow_towards(wanted, resources);
        let missing = wanted
            .min(bytes_max)
            .saturating_sub(partial.buffer.filled().len());
        let room = partial.buffer.unfilled(missing);
        let read = transport.receive(room, told, &resources.pool)?;
        partial.buffer.advance(read);
        partial.pace.progress(Instant::now(), read);
        Ok(read)
    }

    /// Keeps the bytes of a frame's first read, in a buffer of about their size.
    fn keep(&mut self, buffer: Buffer, resources: &Resources) {
        let filled = buffer.filled().len();
        if filled < buffer.capacity() / 4 {
            let mut fitting = resources.pool.take(filled);
            fitting.append(buffer.filled());
            let charge = resources.budget.charge(filled);
            self.arrived = Bytes::from_owner(Arrived {
                buffer: fitting,
                _charge: charge,
            });
            return;
        }
        let charge = resources.budget.charge(buffer.capacity());
        // An illegal length is reported by `take_frame`.
        let wanted = wanted_bytes(buffer.filled(), resources.request_bytes_max).unwrap_or_default();
        if filled < wanted {
            let pace = Pace::begin(Instant::now());
            self.partial = Some(Box::new(Partial {
                buffer,
                charge,
                pace,
                paused: false,
            }));
        } else {
            self.arrived = Bytes::from_owner(Arrived {
                buffer,
                _charge: charge,
            });
        }
    }
}

impl Partial {
    /// Starts from the first bytes of a frame whose full length is `wanted`.
    fn begin(beginning: &[u8], wanted: usize, resources: &Resources) -> Self {
        // The buffer grows at the next read, which checks the memory budget first.
        let mut buffer = resources.pool.take(beginning.len());
        buffer.append(beginning);
        let charge = resources.budget.charge(buffer.capacity().min(wanted));
        Self {
            buffer,
            charge,
            pace: Pace::begin(Instant::now()),
            paused: false,
        }
    }

    /// Moves to a larger buffer if this one is full and the frame is incomplete.
    fn grow_towards(&mut self, wanted: usize, resources: &Resources) {
        let filled = self.buffer.filled().len();
        if self.buffer.capacity() <= filled {
            let mut larger = resources.pool.take(affordable(filled).min(wanted));
            larger.append(self.buffer.filled());
            self.buffer = larger;
        }
        self.charge.resize(self.buffer.capacity().min(wanted));
    }

    fn freeze(self) -> Bytes {
        Bytes::from_owner(Arrived {
            buffer: self.buffer,
            _charge: self.charge,
        })
    }
}

/// The buffer size that is allowed after `filled` bytes of a frame have arrived.
///
/// After [`FIRST_READ_BYTES`] the request is probably large. The next buffer fits most requests, so
/// only these first bytes are copied.
fn affordable(filled: usize) -> usize {
    let factor = if filled < FIRST_READ_BYTES { 4 } else { 16 };
    filled.saturating_mul(factor).max(FREE_BYTES)
}

/// The length of the frame that starts with `beginning`, including its prefix. While the prefix is
/// incomplete, the length of the prefix.
fn wanted_bytes(beginning: &[u8], request_bytes_max: usize) -> Result<usize, FrameError> {
    let Some((prefix, rest)) = beginning.split_first_chunk() else {
        return Ok(LENGTH_PREFIX_LEN);
    };
    let len_max = match rest.first_chunk() {
        Some(api_key) => api::request_bytes_max(i16::from_be_bytes(*api_key), request_bytes_max),
        None => request_bytes_max,
    };
    Ok(LENGTH_PREFIX_LEN + frame::frame_len(*prefix, len_max)?)
}

#[cfg(test)]
#[path = "frame_reader_tests.rs"]
mod tests;
