//! Reads a socket's bytes and splits them into request frames.
//!
//! The head of a frame tells its length and its API. The rest stays in the socket until the request
//! may start and has reserved [all the memory that it needs](super::budgets).
//!
//! **Invariants:**
//! - A declared length reserves nothing before [`FREE_REQUEST_BYTES`] have arrived.
//! - A request that waits, for earlier requests or for memory, holds no reservation.
//! - A connection between two requests holds no buffer.

use std::{io, mem, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use odradek_protocol::frame::{self, FrameError, LENGTH_PREFIX_LEN};
use tokio::{
    io::Interest,
    net::TcpStream,
    task::yield_now,
    time::{Instant, sleep_until},
};

use crate::{
    api::{self, Kind, ProduceWait},
    network::{
        Resources,
        budgets::{FREE_REQUEST_BYTES, Until},
        buffer_pool::{self, Buffer},
        memory_budget::{MemoryBudget, Priority, Reservation},
        pace::{Pace, Rating},
        transport::Transport,
    },
};

/// The size of a request's first read, while there is memory to read ahead.
const FIRST_READ_BYTES: usize = 64 * 1024;

/// While memory is short, an unrated peer counts as slow unless it sends this much of a large frame
/// in this time. That fits into the first receive window of Linux.
const SAMPLE_BYTES: usize = 44 * 1024;
const SAMPLE_TIME: Duration = Duration::from_millis(100);

/// One request as it arrived, without the length prefix.
#[derive(Debug)]
pub(crate) struct Frame {
    /// The bytes; they return to the pool when the last slice of them is dropped.
    pub(crate) bytes: Bytes,
    /// To be kept until the response is sent.
    pub(crate) reservation: Option<Reservation>,
    /// How long it has waited for memory.
    pub(crate) queued: Duration,
}

impl Frame {
    /// A frame of `bytes`, which begin with the length prefix.
    pub(crate) fn new<B>(bytes: B, reserved: Option<(Reservation, Until)>) -> Self
    where
        B: AsRef<[u8]> + Send + 'static,
    {
        struct Owner<B> {
            bytes: B,
            _reservation: Option<Reservation>,
        }
        impl<B: AsRef<[u8]>> AsRef<[u8]> for Owner<B> {
            fn as_ref(&self) -> &[u8] {
                self.bytes
                    .as_ref()
                    .get(LENGTH_PREFIX_LEN..)
                    .unwrap_or_default()
            }
        }
        let (of_bytes, reservation) = match reserved {
            Some((reservation, Until::FrameIsDropped)) => (Some(reservation), None),
            Some((reservation, Until::ResponseIsSent)) => (None, Some(reservation)),
            Some((_, Until::FrameHasArrived)) | None => (None, None),
        };
        Self {
            bytes: Bytes::from_owner(Owner {
                bytes,
                _reservation: of_bytes,
            }),
            reservation,
            queued: Duration::ZERO,
        }
    }
}

/// The result of [`FrameReader::fill`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    /// Bytes have arrived, or memory for them.
    More,
    /// The peer has closed its side.
    Ended,
}

/// Collects the frames of one connection.
#[derive(Default)]
pub(crate) struct FrameReader {
    /// A temporary limit on the request size, in addition to the usual one.
    bytes_max: Option<usize>,
    ahead: Option<ReadAhead>,
    stage: Stage,
    rating: Rating,
    /// A readiness event may have been consumed without a read. So read before waiting again.
    unread_edge: bool,
}

/// How far the next frame has come.
#[derive(Default)]
enum Stage {
    /// It has not been looked at.
    #[default]
    Unseen,
    /// Its head is arriving.
    Head(Pace),
    /// It waits for earlier requests of the connection.
    Behind,
    /// It has to wait for memory, and its peer's speed is measured first.
    Sampled {
        deadline: Instant,
        budget: Arc<MemoryBudget>,
        bytes: usize,
        until: Until,
        len: usize,
    },
    /// It waits for memory.
    Queued {
        reserving: BoxFuture<'static, Reservation>,
        since: Instant,
        until: Until,
        len: usize,
    },
    /// It has its memory.
    Body(Body),
}

struct Body {
    buffer: Buffer,
    /// The length of the frame, with its prefix.
    len: usize,
    reserved: Option<(Reservation, Until)>,
    pace: Pace,
    /// How long it has waited for memory, if it had to.
    queued: Option<Duration>,
}

/// Bytes that were read, and belong to no [`Body`] yet.
struct ReadAhead {
    buffer: Buffer,
    /// The bytes before this position are consumed.
    start: usize,
    _charge: Reservation,
}

impl ReadAhead {
    fn new(buffer: Buffer, resources: &Resources) -> Self {
        let charge = resources.budgets.read_ahead.charge(buffer.capacity());
        Self {
            buffer,
            start: 0,
            _charge: charge,
        }
    }

    fn bytes(&self) -> &[u8] {
        self.buffer.filled().get(self.start..).unwrap_or_default()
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

    /// The next frame, if all its bytes have arrived. `may_start` tells whether a request of that
    /// kind could start now. Once it has agreed, the frame no longer depends on it. `wait` gets
    /// the head of a Produce request.
    pub(crate) fn take_frame(
        &mut self,
        resources: &Resources,
        may_start: impl FnOnce(Kind) -> bool,
        wait: impl FnOnce(&[u8]) -> ProduceWait,
    ) -> Result<Option<Frame>, FrameError> {
        if matches!(self.stage, Stage::Unseen | Stage::Head(_) | Stage::Behind) {
            self.stage = self.admit(resources, may_start, wait)?;
        }
        match mem::take(&mut self.stage) {
            Stage::Body(body) if body.buffer.filled().len() == body.len => {
                self.rating
                    .note(body.len, body.pace.duration(), body.queued.is_some());
                return Ok(Some(Frame {
                    queued: body.queued.unwrap_or_default(),
                    ..Frame::new(body.buffer, body.reserved)
                }));
            }
            stage => self.stage = stage,
        }
        // The wait may be long, so a few bytes must not keep a large buffer.
        if let Some(ahead) = &mut self.ahead
            && buffer_pool::capacity_for(ahead.bytes().len()) <= ahead.buffer.capacity() / 2
        {
            *ahead = ReadAhead::new(resources.pool.copy(ahead.bytes()), resources);
        }
        Ok(None)
    }

    /// Looks at the head of the next frame, and returns the stage that the frame can reach now.
    fn admit(
        &mut self,
        resources: &Resources,
        may_start: impl FnOnce(Kind) -> bool,
        wait: impl FnOnce(&[u8]) -> ProduceWait,
    ) -> Result<Stage, FrameError> {
        let Some(head) = self.ahead.as_ref().map(ReadAhead::bytes) else {
            return Ok(Stage::Unseen);
        };
        let bytes_max = resources
            .request_bytes_max
            .min(self.bytes_max.unwrap_or(usize::MAX));
        let (len, kind) = parse_head(head, bytes_max)?;
        if head.len() < len.min(FREE_REQUEST_BYTES) {
            return Ok(Stage::Head(
                self.pace().unwrap_or_else(|| Pace::begin(Instant::now())),
            ));
        }
        if !may_start(kind) {
            return Ok(Stage::Behind);
        }
        let Some(need) = resources.budgets.need(kind, len) else {
            return Ok(self.begin_body(len, None, resources));
        };
        // Records keep their memory while they wait, so they must leave room for those that do not.
        let wait = (kind == Kind::Produce).then(|| wait(&head[LENGTH_PREFIX_LEN..]));
        let priority_max = match wait {
            Some(ProduceWait::Coordinator) => Priority::Unrated,
            _ => need.priority_max,
        };
        let rated = if wait == Some(ProduceWait::SlowDisk) {
            Priority::Slow
        } else if len <= head.len() {
            Priority::Small
        } else {
            self.rating.priority(len)
        };
        let is_unproven = rated == Priority::Unrated;
        let priority = if is_unproven {
            Priority::Slow
        } else {
            rated.min(priority_max)
        };
        Ok(match need.budget.try_reserve(need.bytes, priority) {
            Some(reservation) => self.begin_body(len, Some((reservation, need.until)), resources),
            None if is_unproven => Stage::Sampled {
                deadline: Instant::now() + SAMPLE_TIME,
                budget: Arc::clone(need.budget),
                bytes: need.bytes,
                until: need.until,
                len,
            },
            None => Stage::Queued {
                reserving: Box::pin(Arc::clone(need.budget).reserve(need.bytes, priority)),
                since: Instant::now(),
                until: need.until,
                len,
            },
        })
    }

    /// Moves what has arrived of the frame into a buffer for all of it.
    fn begin_body(
        &mut self,
        len: usize,
        reserved: Option<(Reservation, Until)>,
        resources: &Resources,
    ) -> Stage {
        let mut buffer = resources.pool.take(len);
        if let Some(ahead) = &mut self.ahead {
            let arrived = ahead.bytes();
            buffer.append(arrived.get(..len).unwrap_or(arrived));
            ahead.start += buffer.filled().len();
        }
        self.ahead.take_if(|ahead| ahead.bytes().is_empty());
        Stage::Body(Body {
            buffer,
            len,
            reserved,
            pace: Pace::begin(Instant::now()),
            queued: match self.stage {
                Stage::Queued { since, .. } => Some(since.elapsed()),
                _ => None,
            },
        })
    }

    /// Waits for what the next frame lacks: bytes or memory. If the frame
    /// [is behind](Self::is_behind), it only waits for the peer to close its side.
    ///
    /// Call it when [`FrameReader::take_frame`] found no frame. Cancellation safe: the bytes read
    /// and the place in the queue are kept in `self`.
    pub(crate) async fn fill(
        &mut self,
        transport: &Transport,
        resources: &Resources,
    ) -> io::Result<Input> {
        let socket = transport.socket();
        match &mut self.stage {
            Stage::Behind => return self.peer_closed(socket).await.map(|()| Input::Ended),
            Stage::Sampled {
                deadline,
                budget,
                bytes,
                until,
                len,
            } => {
                let read = self.ahead.as_ref().map_or(0, |it| it.bytes().len());
                let is_quick = || SAMPLE_BYTES <= read + transport.unread_bytes();
                if !is_quick() {
                    sleep_until(*deadline).await;
                }
                let priority = if is_quick() {
                    Priority::Unrated
                } else {
                    Priority::Slow
                };
                self.stage = Stage::Queued {
                    reserving: Box::pin(Arc::clone(budget).reserve(*bytes, priority)),
                    since: Instant::now(),
                    until: *until,
                    len: *len,
                };
                return Ok(Input::More);
            }
            Stage::Queued {
                reserving,
                until,
                len,
                ..
            } => {
                let reserved = (reserving.await, *until);
                let len = *len;
                self.stage = self.begin_body(len, Some(reserved), resources);
                return Ok(Input::More);
            }
            Stage::Unseen | Stage::Head(_) | Stage::Body(_) => {}
        }
        loop {
            let told = !mem::take(&mut self.unread_edge) && !transport.holds_bytes();
            if told {
                socket.readable().await?;
            }
            match self.read(transport, resources, told) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    self.unread_edge = true;
                    yield_now().await;
                }
                result => {
                    // After a read without a readiness event, more bytes may be there and no event
                    // will report them.
                    self.unread_edge |= !told;
                    return Ok(if result? == 0 {
                        Input::Ended
                    } else {
                        Input::More
                    });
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

    fn read(
        &mut self,
        transport: &Transport,
        resources: &Resources,
        told: bool,
    ) -> io::Result<usize> {
        let receive = |buffer: &mut Buffer, len: usize| {
            let room = buffer.unfilled(len - buffer.filled().len());
            let read = transport.receive(room, told, &resources.pool)?;
            buffer.advance(read);
            io::Result::Ok(read)
        };
        let read = if let Stage::Body(body) = &mut self.stage {
            receive(&mut body.buffer, body.len)?
        } else {
            let is_short = resources.budgets.read_ahead.is_used_up();
            let len = if is_short {
                FREE_REQUEST_BYTES
            } else {
                FIRST_READ_BYTES
            };
            let mut buffer = resources.pool.take(len);
            buffer.append(self.ahead.as_ref().map_or(&[], ReadAhead::bytes));
            let read = receive(&mut buffer, len)?;
            if 0 < read {
                self.ahead = Some(ReadAhead::new(buffer, resources));
            }
            read
        };
        if let Stage::Head(pace) | Stage::Body(Body { pace, .. }) = &mut self.stage {
            pace.progress(Instant::now(), read);
        }
        Ok(read)
    }

    /// Whether the next request waits for earlier requests of the connection.
    pub(crate) fn is_behind(&self) -> bool {
        matches!(self.stage, Stage::Behind)
    }

    /// Whether a frame is arriving, or waits for memory.
    pub(crate) fn is_amid_frame(&self) -> bool {
        !matches!(self.stage, Stage::Unseen | Stage::Behind)
    }

    /// Whether others may wait for memory that the next frame has, or may get at any moment.
    pub(crate) fn holds_up_others(&self) -> bool {
        match &self.stage {
            Stage::Body(body) => body.reserved.as_ref().is_some_and(|(it, _)| it.is_wanted()),
            stage => matches!(stage, Stage::Queued { .. }),
        }
    }

    /// The pace of the arriving frame. `None` while the broker makes it wait.
    pub(crate) fn pace(&self) -> Option<Pace> {
        match self.stage {
            Stage::Head(pace) | Stage::Body(Body { pace, .. }) => Some(pace),
            _ => None,
        }
    }
}

/// The length of the frame that starts with `head`, including its prefix, and its kind. While the
/// prefix is incomplete, the length of the prefix.
pub(crate) fn parse_head(
    head: &[u8],
    request_bytes_max: usize,
) -> Result<(usize, Kind), FrameError> {
    let Some((prefix, rest)) = head.split_first_chunk() else {
        return Ok((LENGTH_PREFIX_LEN, Kind::Other));
    };
    let (len_max, kind) = match rest.first_chunk().copied().map(i16::from_be_bytes) {
        Some(api_key) => (
            api::request_bytes_max(api_key, request_bytes_max),
            Kind::of(api_key),
        ),
        None => (request_bytes_max, Kind::Other),
    };
    Ok((
        LENGTH_PREFIX_LEN + frame::frame_len(*prefix, len_max)?,
        kind,
    ))
}

#[cfg(test)]
#[path = "frame_reader_tests.rs"]
mod tests;
