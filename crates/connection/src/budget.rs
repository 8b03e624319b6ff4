//! One memory limit for the responses of several connections.
//!
//! A response takes its memory when its length arrives, and returns it when its last byte is
//! dropped. Until it has the memory, its bytes stay in the socket. So a broker that is idle or dead
//! holds nothing.
//!
//! Half of the budget is divided equally among the open connections, so responses within their
//! shares do not wait for each other. Larger responses queue for the other half, and one of them
//! takes at most half of that. So one slow broker blocks nobody.
//!
//! **Invariant:** every response gets memory, with any limit. For that, two responses at a time
//! may be larger than their quarter of the limit.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tokio::{
    io::AsyncRead,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout_at},
};

use crate::{
    error::Lost,
    frames::{FrameReader, READ_BYTES_MIN},
    in_flight::InFlight,
};

/// A connection is closed if a response that holds memory stops arriving for this long.
const STALL_MAX: Duration = Duration::from_secs(4);

/// A connection keeps the buffer of a large response for this long. Allocating costs more than
/// filling.
const BUFFER_KEPT: Duration = Duration::from_secs(1);

/// See the module's documentation.
#[derive(Debug)]
pub struct ResponseBudget {
    half: usize,
    within_share: Arc<Semaphore>,
    above_share: Arc<Semaphore>,
    connections: AtomicUsize,
}

impl ResponseBudget {
    /// A budget of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        let half = (bytes_max / 2).clamp(2, Semaphore::MAX_PERMITS);
        Self {
            half,
            within_share: Arc::new(Semaphore::new(half)),
            above_share: Arc::new(Semaphore::new(half)),
            connections: AtomicUsize::new(0),
        }
    }

    /// The size of the largest response that need not wait for other connections.
    pub fn share(&self) -> usize {
        self.half / self.connections.load(Ordering::Relaxed).max(2)
    }

    /// The most that one loan is charged.
    pub const fn loan_max(&self) -> usize {
        self.half / 2
    }

    /// Waits for memory from the half that is no connection's share. Return it soon.
    pub async fn lend(&self, len: usize) -> Loan {
        Loan(self.acquire_from(&self.above_share, len).await)
    }

    /// Waits for the memory of records that a connection's response only refers to.
    pub async fn lend_for_response(&self, len: usize) -> Loan {
        Loan(self.acquire(len).await)
    }

    async fn acquire(&self, len: usize) -> OwnedSemaphorePermit {
        let pool = if len <= self.share() {
            &self.within_share
        } else {
            &self.above_share
        };
        self.acquire_from(pool, len).await
    }

    async fn acquire_from(&self, pool: &Arc<Semaphore>, len: usize) -> OwnedSemaphorePermit {
        let bytes = u32::try_from(len.min(self.loan_max())).unwrap_or(u32::MAX);
        let permit = Arc::clone(pool).acquire_many_owned(bytes).await;
        permit.expect("the semaphores are never closed")
    }
}

/// Memory of a budget, until this is dropped.
#[derive(Debug)]
pub struct Loan(OwnedSemaphorePermit);

impl Loan {
    /// Returns all but `len` bytes.
    pub fn shrink_to(&mut self, len: usize) {
        drop(self.0.split(self.0.num_permits().saturating_sub(len)));
    }

    /// Keeps this loan as long as `bytes` are in use.
    pub fn attach(self: &Arc<Self>, bytes: Bytes) -> Bytes {
        Bytes::from_owner(ChargedFrame {
            frame: bytes,
            _permit: Arc::clone(self),
        })
    }
}

/// The part of one connection in a budget.
#[derive(Debug)]
pub(crate) struct Account {
    budget: Arc<ResponseBudget>,
    /// The size of the reader's buffer if it has grown, and the time when it is freed.
    buffer: Option<(usize, Instant)>,
}

struct ChargedFrame<P> {
    frame: Bytes,
    _permit: P,
}

impl<P> AsRef<[u8]> for ChargedFrame<P> {
    fn as_ref(&self) -> &[u8] {
        &self.frame
    }
}

impl Account {
    pub(crate) fn open(budget: &Arc<ResponseBudget>) -> Self {
        budget.connections.fetch_add(1, Ordering::Relaxed);
        Self {
            budget: Arc::clone(budget),
            buffer: None,
        }
    }

    /// Reads the next frame, when there is memory for it.
    pub(crate) async fn read(
        &mut self,
        reader: &mut FrameReader<impl AsyncRead + Unpin>,
        in_flight: &InFlight,
    ) -> Result<Bytes, Lost> {
        if let Some((bytes, until)) = self.buffer
            && (self.budget.share() < bytes || timeout_at(until, reader.next_len()).await.is_err())
        {
            reader.reallocate(0);
            self.buffer = None;
        }
        let len = reader.next_len().await?;
        in_flight.pause();
        let permit = self.budget.acquire(len).await;
        in_flight.note_read();
        reader.reserve(len);
        let frame = tokio::select! {
            biased; // The bytes first.
            frame = reader.next_with(|| in_flight.note_read()) => frame?,
            _ = in_flight.silent_for(STALL_MAX) => {
                let reason = "a response stopped arriving";
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason).into());
            }
        };
        if READ_BYTES_MIN < len {
            let bytes = self.buffer.map_or(len, |(bytes, _)| bytes.max(len));
            self.buffer = Some((bytes, Instant::now() + BUFFER_KEPT));
        }
        Ok(Bytes::from_owner(ChargedFrame {
            frame,
            _permit: permit,
        }))
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.budget.connections.fetch_sub(1, Ordering::Relaxed);
    }
}
