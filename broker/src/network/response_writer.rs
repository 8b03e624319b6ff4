//! Writes responses to the socket: memory with vectored writes, log file ranges with `sendfile`.
//!
//! **Invariants:**
//! - Log data goes from the page cache to the socket without passing through user space, unless it
//!   has to be encrypted, or is so short that a copy costs less than a packet of its own.
//! - A range that may not be in the page cache is sent from the disk pool, so that a slow disk
//!   never holds up a runtime thread.
//! - A long range is sent in steps, so that other connections can run in between.
//! - Records are in memory only within a reservation, or one TLS record at a time.
//! - A peer that does not read its responses is disconnected, see [`pace`](super::pace).
//!
//! Responses are sent in the order in which they were queued. The writer does not interpret them.

use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    mem,
    sync::Arc,
};

use bytes::{Buf, Bytes};
use odradek_storage::{disk::DiskFile, origin::Origin, read::LogSlice};
use smallvec::SmallVec;
use tokio::{
    io::Interest,
    net::TcpStream,
    time::{Instant, timeout_at},
};

use crate::{
    api::EncodedResponse,
    disk::pool::JobLost,
    network::{
        Resources,
        budgets::FREE_RESPONSE_BYTES,
        buffer_pool::BufferPool,
        memory_budget::{Priority, Reservation},
        pace::{Pace, Rating},
        page_cache,
        transport::Transport,
    },
};

/// The maximum bytes per `sendfile` call: about a tenth of a millisecond from the page cache.
const STEP_BYTES: usize = 512 * 1024;

/// The read size when `sendfile` cannot be used.
const READ_BYTES: usize = 256 * 1024;

/// The most bytes that are gathered, or encrypted, for one write. Both copies fit the CPU's cache.
const WRITE_BYTES_MAX: usize = 128 * 1024;

/// A range in the page cache of at most this size is copied, and sent with the bytes around it.
const COPIED_RANGE_BYTES_MAX: usize = 16 * 1024;

/// The maximum number of buffers in one vectored write.
const PIECES_MAX: usize = 64;

/// The queued responses of one connection.
#[derive(Debug)]
pub(crate) struct ResponseWriter {
    transport: Arc<Transport>,
    parts: VecDeque<Part>,
    /// The size of the queued responses, with their ranges.
    queued_bytes: usize,
    /// The memory of the queued responses and of their requests.
    held: SmallVec<Reservation, 2>,
    /// Memory to copy and to encrypt in large steps.
    buffers: Option<Reservation>,
    /// Whether the connection's next request has memory that others wait for.
    holds_up_others: bool,
    rating: Rating,
    /// Bytes of ranges that were sent since other tasks could last run.
    unyielded_bytes: usize,
}

#[derive(Debug)]
enum Part {
    Memory(Bytes),
    Range(Range),
}

/// The unsent rest of a file range.
#[derive(Debug)]
struct Range {
    file: Arc<dyn DiskFile>,
    position: u64,
    bytes: usize,
    hot: bool,
    origin: Option<Origin>,
}

/// Why a response could not be sent. Each of these errors closes the connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    /// The peer did not read for too long.
    #[error("the client does not read its responses")]
    Stalled,
    /// An I/O error of the socket, or of the file being sent.
    #[error("send an answer")]
    Send(#[source] io::Error),
    /// The response announced bytes that a truncation has removed meanwhile.
    #[error("a log file ended before the end of the range to send")]
    FileEnded,
    /// A file without a descriptor could not be read.
    #[error("read a log file")]
    Read(#[source] io::Error),
    /// The broker stops.
    #[error(transparent)]
    Disk(#[from] JobLost),
    /// A bug in the broker: the client would read garbage.
    #[error("the gaps of a response and its file ranges differ in length")]
    GapsAndRangesDiffer,
}

impl WriteError {
    /// Whether the error only means that the peer has disconnected.
    pub(crate) fn is_peer_gone(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
        let Self::Send(error) = self else {
            return false;
        };
        matches!(
            error.kind(),
            BrokenPipe | ConnectionAborted | ConnectionReset
        )
    }
}

impl ResponseWriter {
    /// A writer with an empty queue.
    pub(crate) fn new(transport: Arc<Transport>) -> Self {
        Self {
            transport,
            parts: VecDeque::new(),
            queued_bytes: 0,
            held: SmallVec::new(),
            buffers: None,
            holds_up_others: false,
            rating: Rating::default(),
            unyielded_bytes: 0,
        }
    }

    /// The priority with which this connection reserves memory for a response.
    pub(crate) fn priority(&self, bytes: usize) -> Priority {
        self.rating.priority(bytes)
    }

    /// Keeps a reservation until the queued responses are sent.
    pub(crate) fn hold(&mut self, reservation: Reservation) {
        self.held.push(reservation);
    }

    /// Adds a response to the end of the queue.
    pub(crate) fn queue(&mut self, response: EncodedResponse) -> Result<(), WriteError> {
        self.queued_bytes += response.frame.total_len();
        let mut memory = Bytes::from(response.frame.bytes);
        let mut ranges = response.ranges.into_iter();
        let mut before = 0;
        for gap in response.frame.gaps {
            let upto_gap = gap
                .at
                .checked_sub(before)
                .filter(|&len| len <= memory.len());
            let head = memory.split_to(upto_gap.ok_or(WriteError::GapsAndRangesDiffer)?);
            before = gap.at;
            self.parts.push_back(Part::Memory(head));
            self.queue_ranges(gap.len as usize, &mut ranges)?;
        }
        if ranges.next().is_some() {
            return Err(WriteError::GapsAndRangesDiffer);
        }
        self.parts.push_back(Part::Memory(memory));
        Ok(())
    }

    /// Queues the ranges that fill one gap.
    fn queue_ranges(
        &mut self,
        gap_bytes: usize,
        ranges: &mut impl Iterator<Item = LogSlice>,
    ) -> Result<(), WriteError> {
        let mut missing = gap_bytes;
        while 0 < missing {
            let LogSlice {
                file,
                position,
                len,
                hot,
                origin,
                ..
            } = ranges.next().ok_or(WriteError::GapsAndRangesDiffer)?;
            let bytes = len as usize;
            missing = missing
                .checked_sub(bytes)
                .ok_or(WriteError::GapsAndRangesDiffer)?;
            let is_evicted = |fd| page_cache::is_evicted(fd, position, bytes);
            let hot = hot && !file.fd().is_some_and(is_evicted);
            self.parts.push_back(Part::Range(Range {
                file,
                position,
                bytes,
                hot,
                origin,
            }));
        }
        Ok(())
    }

    /// Reserves buffers for the queued responses, if they gain from them and no wait is needed.
    fn reserve_buffers(&mut self, resources: &Resources) {
        let has = |test: fn(&Range) -> bool| {
            let mut parts = self.parts.iter();
            parts.any(|part| matches!(part, Part::Range(range) if test(range)))
        };
        let bytes = if self.transport.is_encrypted() || has(|it| it.file.fd().is_none()) {
            self.queued_bytes.min(READ_BYTES) + self.queued_bytes.min(WRITE_BYTES_MAX)
        } else if has(Range::is_worth_copying) {
            self.queued_bytes.min(WRITE_BYTES_MAX)
        } else {
            0
        };
        if 0 < bytes && FREE_RESPONSE_BYTES < self.queued_bytes {
            self.buffers = resources
                .budgets
                .send_buffers
                .try_reserve(bytes, self.priority(bytes));
        }
    }

    /// `bytes`, or the size that needs no reservation.
    fn affordable(&self, bytes: usize) -> usize {
        if self.buffers.is_some() {
            bytes
        } else {
            FREE_RESPONSE_BYTES
        }
    }

    /// How many bytes at the front are best sent from one buffer: ranges that have to be copied
    /// anyway or are short, and the headers between them. `None` if they include no range.
    fn gatherable_bytes(&self) -> Option<usize> {
        let room = self.affordable(WRITE_BYTES_MAX);
        let is_encrypted = self.transport.is_encrypted();
        let mut bytes = 0;
        let mut has_range = false;
        for part in &self.parts {
            match part {
                _ if room <= bytes => break,
                Part::Memory(it) if it.len() <= COPIED_RANGE_BYTES_MAX => bytes += it.len(),
                Part::Range(it) if it.is_worth_copying() || it.hot && is_encrypted => {
                    bytes += it.bytes;
                    has_range |= 0 < it.bytes;
                }
                _ => break,
            }
        }
        has_range.then_some(bytes.min(room))
    }

    /// Replaces the first `bytes` of the queue with one buffer.
    fn gather(&mut self, bytes: usize, pool: &BufferPool) -> Result<(), WriteError> {
        let mut buffer = pool.take(bytes);
        while let (missing @ 1.., Some(part)) = (bytes - buffer.filled().len(), self.front()) {
            match part {
                Part::Memory(memory) => {
                    let taken = missing.min(memory.len());
                    buffer.append(&memory[..taken]);
                    memory.advance(taken);
                }
                Part::Range(range) => {
                    let room = buffer.unfilled(missing.min(range.bytes));
                    let read = range.file.read_at(room, range.position);
                    let read @ 1.. = read.map_err(WriteError::Read)? else {
                        return Err(WriteError::FileEnded);
                    };
                    buffer.advance(read);
                    self.advance_range(read)?;
                }
            }
        }
        self.parts
            .push_front(Part::Memory(Bytes::from_owner(buffer)));
        Ok(())
    }

    /// The first part with unsent bytes.
    fn front(&mut self) -> Option<&mut Part> {
        while self.parts.pop_front_if(|it| it.is_empty()).is_some() {}
        self.parts.front_mut()
    }

    /// Sends everything that is queued. `holds_up_others` says that the connection has other
    /// memory, for which somebody waits.
    ///
    /// Not cancellation safe: after a drop, the next response would start inside this one. The
    /// connection must await it to the end, or close the socket.
    pub(crate) async fn flush(
        &mut self,
        resources: &Resources,
        holds_up_others: bool,
    ) -> Result<(), WriteError> {
        let mut pace = Pace::begin(Instant::now());
        self.holds_up_others = holds_up_others;
        self.reserve_buffers(resources);
        while self.front().is_some() {
            if STEP_BYTES <= self.unyielded_bytes {
                // Let other connections of this thread run.
                self.unyielded_bytes = 0;
                tokio::task::yield_now().await;
            }
            // A peer that does not read must not keep the next step in memory too.
            self.finish_sending(&mut pace, resources).await?;
            if let Some(bytes) = self.gatherable_bytes() {
                self.gather(bytes, &resources.pool)?;
            }
            if let Some(Part::Range(range)) = self.parts.front() {
                let range = range.share();
                self.send_range_step(range, &mut pace, resources).await?;
            } else {
                let sent = self.send_memory();
                if let Some(sent) = self.or_wait(sent, &mut pace, resources).await? {
                    self.advance_memory(sent);
                }
            }
        }
        self.unyielded_bytes = 0;
        self.finish_sending(&mut pace, resources).await?;
        // The kernel's buffer takes a response quickly even from a slow reader.
        self.rating
            .note(mem::take(&mut self.queued_bytes), pace.duration(), true);
        self.held = SmallVec::new();
        self.buffers = None;
        self.parts.shrink_to(PIECES_MAX);
        Ok(())
    }

    /// Sends the encrypted bytes that TLS has buffered.
    async fn finish_sending(
        &self,
        pace: &mut Pace,
        resources: &Resources,
    ) -> Result<(), WriteError> {
        while let Err(error) = self.transport.finish_sending() {
            self.or_wait(Err(error), pace, resources).await?;
        }
        Ok(())
    }

    /// One write of the memory at the front, up to the next range.
    fn send_memory(&self) -> io::Result<usize> {
        let mut pieces = SmallVec::<IoSlice<'_>, PIECES_MAX>::new();
        // If a range follows, it should share packets with these bytes.
        let mut range_follows = false;
        for part in &self.parts {
            match part {
                Part::Memory(memory) => pieces.push(IoSlice::new(memory)),
                Part::Range(range) => {
                    range_follows = 0 < range.bytes;
                    break;
                }
            }
            if pieces.len() == PIECES_MAX {
                break;
            }
        }
        self.transport
            .send(&pieces, range_follows, self.affordable(WRITE_BYTES_MAX))
    }

    /// Removes `sent` bytes from the front of the queue.
    fn advance_memory(&mut self, mut sent: usize) {
        while let Some(Part::Memory(memory)) = self.parts.front_mut() {
            let advanced = sent.min(memory.len());
            memory.advance(advanced);
            sent -= advanced;
            if !memory.is_empty() {
                return;
            }
            self.parts.pop_front();
        }
    }

    /// Sends part of the first range in the queue. `range` is a copy of it.
    async fn send_range_step(
        &mut self,
        range: Range,
        pace: &mut Pace,
        resources: &Resources,
    ) -> Result<(), WriteError> {
        if self.transport.is_encrypted() || range.file.fd().is_none() {
            return self.read_range_step(range, resources).await;
        }
        let outcome = if range.hot {
            range.send(self.transport.socket())
        } else {
            let transport = Arc::clone(&self.transport);
            let send = move || range.send(transport.socket());
            resources.disk.read(resources.is_for_brokers, send).await?
        };
        match self.or_wait(outcome, pace, resources).await? {
            None => {}
            Some(0) => return Err(WriteError::FileEnded),
            Some(sent) => self.advance_range(sent)?,
        }
        Ok(())
    }

    /// The step without `sendfile`: reads part of the range into memory, and queues it before the
    /// rest.
    async fn read_range_step(
        &mut self,
        range: Range,
        resources: &Resources,
    ) -> Result<(), WriteError> {
        let pool = Arc::clone(&resources.pool);
        let bytes_max = self.affordable(READ_BYTES);
        let read = if range.hot {
            range.read(&pool, bytes_max)
        } else {
            resources
                .disk
                .read(resources.is_for_brokers, move || {
                    range.read(&pool, bytes_max)
                })
                .await?
        };
        let read = read.map_err(WriteError::Read)?;
        if read.is_empty() {
            return Err(WriteError::FileEnded);
        }
        self.advance_range(read.len())?;
        self.parts.push_front(Part::Memory(read));
        Ok(())
    }

    fn advance_range(&mut self, bytes: usize) -> Result<(), WriteError> {
        // Even a short range costs a system call.
        self.unyielded_bytes += bytes.max(COPIED_RANGE_BYTES_MAX);
        if let Some(Part::Range(range)) = self.parts.front_mut() {
            if range.was_cut() {
                return Err(WriteError::FileEnded);
            }
            range.position += bytes as u64;
            range.bytes = range.bytes.saturating_sub(bytes);
        }
        Ok(())
    }

    /// Counts the bytes of an attempt; if the socket was full, waits for room and returns `None`.
    async fn or_wait(
        &self,
        outcome: io::Result<usize>,
        pace: &mut Pace,
        resources: &Resources,
    ) -> Result<Option<usize>, WriteError> {
        match outcome {
            Ok(bytes) => {
                pace.progress(Instant::now(), bytes);
                Ok(Some(bytes))
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.wait_writable(*pace, resources).await.map(|()| None)
            }
            Err(error) => Err(WriteError::Send(error)),
        }
    }

    async fn wait_writable(&self, pace: Pace, resources: &Resources) -> Result<(), WriteError> {
        loop {
            let others_wait = self.holds_up_others || self.held.iter().any(Reservation::is_wanted);
            let now = Instant::now();
            let deadline = pace.deadline(now, resources.stall_timeout, others_wait);
            if deadline <= now {
                return Err(WriteError::Stalled);
            }
            if let Ok(ready) = timeout_at(deadline, self.transport.socket().writable()).await {
                return ready.map_err(WriteError::Send);
            }
        }
    }
}

impl Part {
    const fn is_empty(&self) -> bool {
        match self {
            Self::Memory(memory) => memory.is_empty(),
            Self::Range(range) => range.bytes == 0,
        }
    }
}

impl Range {
    fn is_worth_copying(&self) -> bool {
        self.hot && self.bytes <= COPIED_RANGE_BYTES_MAX
    }

    /// After a truncation, the file may have other batches here, even uncommitted ones.
    fn was_cut(&self) -> bool {
        let end = self.end();
        self.origin.as_ref().is_some_and(|it| it.was_cut_below(end))
    }

    const fn end(&self) -> u64 {
        self.position + self.bytes as u64
    }

    fn share(&self) -> Self {
        Self {
            file: Arc::clone(&self.file),
            origin: self.origin.clone(),
            ..*self
        }
    }

    /// Calls `sendfile` once. Returns 0 at the end of the file, and after a truncation.
    fn send(&self, socket: &TcpStream) -> io::Result<usize> {
        let send = || self.send_file(socket);
        match &self.origin {
            Some(origin) => origin.send_unless_cut(self.end(), send).unwrap_or(Ok(0)),
            None => send(),
        }
    }

    fn send_file(&self, socket: &TcpStream) -> io::Result<usize> {
        let file = self.file.fd().ok_or(io::ErrorKind::Unsupported)?;
        socket.try_io(Interest::WRITABLE, || {
            let step = self.bytes.min(STEP_BYTES);
            Ok(rustix::io::retry_on_intr(|| {
                rustix::fs::sendfile(socket, file, Some(&mut { self.position }), step)
            })?)
        })
    }

    /// Reads once. The result is empty at the end of the file.
    fn read(&self, pool: &BufferPool, bytes_max: usize) -> io::Result<Bytes> {
        let mut content = pool.take(self.bytes.min(bytes_max));
        let room = content.unfilled(self.bytes.min(bytes_max));
        let read = self.file.read_at(room, self.position)?;
        content.advance(read);
        Ok(Bytes::from_owner(content))
    }
}

#[cfg(test)]
#[path = "response_writer_tests.rs"]
mod tests;
