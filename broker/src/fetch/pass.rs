//! Collects the results of one fetch, and decides whether they are enough to respond.
//!
//! **Invariants:** the bytes found never exceed the request's limit, except for a first batch that
//! is larger (KIP-74). Every token taken from the session is put back unless the partition had
//! nothing to report, also if the client disconnects during the fetch.

use std::{future::poll_fn, mem, task::Poll, time::Duration, vec::Drain};

use odradek_protocol::ErrorCode;
use tokio::{task::coop, time::Instant};

use super::{
    lookup::{self, Read},
    nearest::Nearest,
    reading::{Reader, Reading, Room},
    scratch::{PartitionRead, Scratch},
    session::Session,
    subscription::{Resolve, TopicKey},
};
use crate::disk::pool::DiskPool;

/// How long a new high watermark waits for records, with which it can reach a follower. A response
/// of its own would double the messages of a partition that gets single records. This is shorter
/// than a failover, so that a new leader's high watermark is hardly older for it.
pub(crate) const HIGH_WATERMARK_LINGER: Duration = Duration::from_millis(20);

/// After this time at a busy disk, a fetch answers with the records that it has. With many
/// partitions it would otherwise outlast its client's timeout, and begin again for ever.
const DISK_TIME_MAX: Duration = Duration::from_secs(2);

/// Checks the client's right to a topic. The error goes into the response.
pub(crate) type MayRead<'a> = &'a (dyn Fn(&TopicKey) -> Result<(), ErrorCode> + Sync);

/// The limits of one fetch.
#[derive(Debug, Clone)]
pub(crate) struct Limits<'a> {
    /// Wait for this many bytes of records, or until the timeout.
    pub(crate) bytes_min: u32,
    /// The maximum record bytes. Only a first batch may exceed it.
    pub(crate) bytes_max: u32,
    pub(crate) reader: Reader,
    /// From which replicas the reader may be served.
    pub(crate) nearest: &'a Nearest,
    /// Whether a follower may learn of a commit a little later.
    pub(crate) high_watermark_lingers: bool,
    /// See [`Room::takes_chunks`].
    pub(crate) takes_chunks: bool,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Pass<'a> {
    session: &'a Session,
    /// Among the fetches of the session.
    number: u64,
    limits: Limits<'a>,
    scratch: Scratch,
    bytes: u32,
    /// When a new high watermark is sent without records.
    lingers_until: Option<Instant>,
}

impl<'a> Pass<'a> {
    /// A fetch that has not read any partition yet.
    pub(crate) fn new(session: &'a Session, limits: Limits<'a>) -> Self {
        Self {
            scratch: mem::take(&mut *session.scratch.lock()),
            number: session.interest.begin_fetch(),
            session,
            limits,
            bytes: 0,
            lingers_until: None,
        }
    }

    /// Reads every partition that was marked since the last call.
    ///
    /// Cancellation: if the future is dropped, its tokens are put back with the pass.
    pub(crate) async fn look(
        &mut self,
        resolve: Resolve<'_>,
        may_read: MayRead<'_>,
        pool: &DiskPool,
    ) {
        self.session.interest.take_into(&mut self.scratch.unread);
        let mut first_wait = None;
        while let Some(&token) = self.scratch.unread.front() {
            let candidate = self.session.subscription.lock().candidate(token, resolve);
            if let Some(mut candidate) = candidate {
                if let Err(code) = may_read(&candidate.key.topic) {
                    candidate.partition = Err(code);
                }
                let room = self.room_for(token);
                let limits = &self.limits;
                let reading =
                    match lookup::read(&candidate, limits.reader, limits.nearest, room, pool) {
                        Read::Done(reading) => reading,
                        Read::Waits(rest) => {
                            first_wait.get_or_insert_with(Instant::now);
                            rest.await
                        }
                    };
                self.note(PartitionRead { candidate, reading });
                if 0 < self.bytes && first_wait.is_some_and(|it| DISK_TIME_MAX < it.elapsed()) {
                    // The response counts as full.
                    self.limits.bytes_max = self.bytes;
                    self.limits.bytes_min = 0;
                }
            }
            self.scratch.unread.pop_front();
            // A fetch of thousands of partitions must not starve other tasks.
            coop::consume_budget().await;
        }
    }

    /// Marks the partitions that awaited an upload, if another one has its chunk. Returns whether
    /// to look again. They are probably in the same object, which one download should fetch.
    pub(crate) fn mark_rest_of_object(&self) -> bool {
        let results = &self.scratch.results;
        let has_chunks =
            self.limits.takes_chunks && results.iter().any(|it| !it.reading.chunks().is_empty());
        if has_chunks {
            self.put_back(Reading::awaits_upload);
        }
        has_chunks
    }

    /// Gives back the bytes of the token's last result.
    fn room_for(&mut self, token: usize) -> Room {
        self.bytes -= self
            .scratch
            .result_of(token)
            .map_or(0, |it| it.reading.len());
        Room {
            bytes: self.limits.bytes_max.saturating_sub(self.bytes),
            empty_answer: self.bytes == 0,
            takes_chunks: self.limits.takes_chunks,
        }
    }

    /// A full fetch has a new session, so each of its results is news.
    fn note(&mut self, results: PartitionRead) {
        self.bytes += results.reading.len();
        if let Some(earlier) = self.scratch.result_of(results.candidate.token) {
            *earlier = results;
        } else if results.is_news() || results.reading.awaits_upload() {
            self.scratch.push(results);
        }
    }

    /// Whether there is enough to respond before the timeout.
    ///
    /// A follower gets every change at once, except for a high watermark that may linger.
    pub(crate) fn is_enough(&self) -> bool {
        let may_linger = |results: &PartitionRead| {
            self.limits.high_watermark_lingers && results.has_only_high_watermark()
        };
        let is_urgent = |results: &PartitionRead| {
            results.reading.is_urgent()
                || self.is_follower() && results.is_news() && !may_linger(results)
        };
        self.limits.bytes_min <= self.bytes
            || self.limits.bytes_max <= self.bytes
            || self.scratch.results.iter().any(is_urgent)
    }

    /// Waits until a partition may have changed. Returns `false` if it is time to respond instead.
    ///
    /// A follower's high watermark waits only briefly. If the follower becomes the leader, that
    /// offset decides how soon consumers can continue.
    pub(crate) async fn wait(&mut self, deadline: Instant) -> bool {
        if self.lingers_until.is_none()
            && self.is_follower()
            && self.scratch.results.iter().any(PartitionRead::is_news)
        {
            self.lingers_until = Some(Instant::now() + HIGH_WATERMARK_LINGER);
        }
        let deadline = self.lingers_until.map_or(deadline, |it| it.min(deadline));
        poll_fn(
            |context| match self.session.interest.poll_marked(self.number, context) {
                Poll::Ready(()) => Poll::Ready(true),
                Poll::Pending => self
                    .scratch
                    .timer
                    .poll_until(deadline, context)
                    .map(|()| false),
            },
        )
        .await
    }

    const fn is_follower(&self) -> bool {
        matches!(self.limits.reader, Reader::Follower(_))
    }

    /// Ends the collection, and stores the response's offsets in the session. Unchanged partitions
    /// are left out.
    pub(crate) fn answer(&mut self) -> Drain<'_, PartitionRead> {
        self.put_back(|it| it.is_unfinished() || it.awaits_upload());
        let mut subscription = self.session.subscription.lock();
        self.scratch.results.retain(|results| {
            subscription.note_told(results.candidate.token, results.reading.told());
            results.is_news()
        });
        self.scratch.results.drain(..)
    }

    fn put_back(&self, is_due: impl Fn(&Reading) -> bool) {
        let Scratch {
            results, unread, ..
        } = &self.scratch;
        if results.is_empty() && unread.is_empty() {
            return;
        }
        // Only the first partition with records may exceed the limits, so starved ones go first.
        let starved = results.iter().filter(|it| it.reading.starved);
        self.session
            .interest
            .put_first(starved.map(|it| it.candidate.token));
        let due = results.iter().filter(|it| is_due(&it.reading));
        let due = due.map(|it| it.candidate.token);
        self.session
            .interest
            .put_back(unread.iter().copied().chain(due));
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.put_back(|_| true);
        self.scratch.clear();
        mem::swap(&mut self.scratch, &mut self.session.scratch.lock());
    }
}
