//! Collects the results of one fetch, and decides whether they are enough to respond.
//!
//! **Invariants:** the bytes found never exceed the request's limit, except for a first batch that
//! is larger (KIP-74). Every token taken from the session is put back unless the partition had
//! nothing to report, also if the client disconnects during the fetch.

use std::sync::Arc;

use hashbrown::HashMap;
use odradek_protocol::ErrorCode;
use tokio::{
    task::coop,
    time::{Instant, sleep_until},
};

use super::{
    linger::HIGH_WATERMARK_LINGER,
    nearest::Nearest,
    reading::{self, Reader, Reading, Room},
    session::Session,
    subscription::{Candidate, Resolve, TopicKey},
};
use crate::disk::pool::DiskPool;

/// Checks the client's right to a topic. The error goes into the response.
pub(crate) type MayRead<'a> = &'a (dyn Fn(&TopicKey) -> Result<(), ErrorCode> + Sync);

/// The limits of one fetch.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    /// Wait for this many bytes of records, or until the timeout.
    pub(crate) bytes_min: u32,
    /// The maximum record bytes. Only a first batch may exceed it.
    pub(crate) bytes_max: u32,
    pub(crate) reader: Reader,
    /// From which replicas the reader may be served.
    pub(crate) nearest: Nearest,
    /// Whether a follower may learn of a commit a little later.
    pub(crate) high_watermark_lingers: bool,
}

/// A partition and the result of reading it.
#[derive(Debug)]
pub(crate) struct Looked {
    pub(crate) candidate: Candidate,
    pub(crate) reading: Reading,
}

impl Looked {
    /// Whether the result has anything that the session's earlier responses did not have.
    fn is_news(&self) -> bool {
        self.reading.is_unfinished() || self.reading.told() != self.candidate.told
    }

    /// Whether at most the high watermark differs from the session's last response.
    fn has_only_high_watermark(&self) -> bool {
        let told = self.candidate.told;
        !self.reading.is_unfinished()
            && told.is_some_and(|it| it.log_start == self.reading.log_start)
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Pass {
    session: Arc<Session>,
    limits: Limits,
    /// In the order in which the partitions were first read.
    looked: Vec<Looked>,
    /// Maps a token to its index in `looked`.
    places: HashMap<usize, usize>,
    bytes: u32,
    /// When a new high watermark is sent without records.
    lingers_until: Option<Instant>,
    answered: bool,
}

impl Pass {
    /// A fetch that has not read any partition yet.
    pub(crate) fn new(session: Arc<Session>, limits: Limits) -> Self {
        let (looked, places) = (Vec::new(), HashMap::new());
        Self {
            session,
            limits,
            looked,
            places,
            bytes: 0,
            lingers_until: None,
            answered: false,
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
        let tokens = self.session.interest.take();
        let candidates = self
            .session
            .subscription
            .lock()
            .candidates(&tokens, resolve);
        let mut unread = Unread {
            session: &self.session,
            tokens: &tokens,
            done: 0,
        };
        if self.looked.is_empty() {
            self.looked.reserve(candidates.len());
            self.places.reserve(candidates.len());
        }
        for mut candidate in candidates {
            if let Err(code) = may_read(&candidate.key.topic) {
                candidate.partition = Err(code);
            }
            let place = self.places.get(&candidate.token).copied();
            let before = place.and_then(|place| self.looked.get(place));
            self.bytes -= before.map_or(0, |looked| looked.reading.len());
            let room = Room {
                bytes: self.limits.bytes_max.saturating_sub(self.bytes),
                empty_answer: self.bytes == 0,
            };
            let Limits {
                reader, nearest, ..
            } = &self.limits;
            let reading = reading::read(&candidate, *reader, nearest, room, pool).await;
            self.bytes += reading.len();
            unread.done += 1;
            let looked = Looked { candidate, reading };
            if let Some(slot) = place.and_then(|place| self.looked.get_mut(place)) {
                *slot = looked;
            } else {
                self.places
                    .insert(looked.candidate.token, self.looked.len());
                self.looked.push(looked);
            }
            // A fetch of thousands of partitions must not starve other tasks.
            coop::consume_budget().await;
        }
        unread.done = tokens.len();
    }

    /// Whether there is enough to respond before the timeout.
    ///
    /// A follower gets every change at once, except for a high watermark that may linger.
    pub(crate) fn is_enough(&self) -> bool {
        let may_linger = |looked: &Looked| {
            self.limits.high_watermark_lingers && looked.has_only_high_watermark()
        };
        let is_urgent = |looked: &Looked| {
            looked.reading.is_urgent()
                || self.is_follower() && looked.is_news() && !may_linger(looked)
        };
        self.limits.bytes_min <= self.bytes
            || self.limits.bytes_max <= self.bytes
            || self.looked.iter().any(is_urgent)
    }

    /// Waits until a partition may have changed. Returns `false` if it is time to respond instead.
    ///
    /// A follower's high watermark waits only briefly. If the follower becomes the leader, that
    /// offset decides how soon consumers can continue.
    /// A notification of `end` counts as the deadline.
    pub(crate) async fn wait(&mut self, deadline: Instant, end: &tokio::sync::Notify) -> bool {
        if self.lingers_until.is_none()
            && self.is_follower()
            && self.looked.iter().any(Looked::is_news)
        {
            self.lingers_until = Some(Instant::now() + HIGH_WATERMARK_LINGER);
        }
        let (session, lingers_until) = (&self.session, self.lingers_until);
        tokio::select! {
            biased; // Records first.
            () = session.interest.marked() => true,
            () = session.linger.until(lingers_until.unwrap_or(deadline)),
                if lingers_until.is_some() => false,
            () = sleep_until(deadline) => false,
            () = end.notified() => false,
        }
    }

    const fn is_follower(&self) -> bool {
        matches!(self.limits.reader, Reader::Follower(_))
    }

    /// Ends the collection, and stores the response's offsets in the session.
    ///
    /// An incremental response leaves out unchanged partitions.
    pub(crate) fn answer(mut self, incremental: bool) -> Vec<Looked> {
        self.answered = true;
        let mut looked = std::mem::take(&mut self.looked);
        self.put_back(&looked);
        let mut subscription = self.session.subscription.lock();
        looked.retain(|looked| {
            subscription.note_told(looked.candidate.token, looked.reading.told());
            looked.is_news() || !incremental
        });
        drop(subscription);
        looked
    }

    fn put_back(&self, looked: &[Looked]) {
        // Only the first partition with records may exceed the limits, so starved ones go first.
        let starved = looked.iter().filter(|looked| looked.reading.starved);
        let starved = starved.map(|looked| looked.candidate.token);
        self.session.interest.put_first(starved);
        let unfinished = looked
            .iter()
            .filter(|looked| !self.answered || looked.reading.is_unfinished())
            .map(|looked| looked.candidate.token);
        self.session.interest.put_back(unfinished);
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        if !self.answered {
            self.put_back(&self.looked);
        }
    }
}

/// Puts back the tokens that were taken but not read, if the fetch is dropped.
struct Unread<'a> {
    session: &'a Session,
    tokens: &'a [usize],
    done: usize,
}

impl Drop for Unread<'_> {
    fn drop(&mut self) {
        let rest = self.tokens.get(self.done..).unwrap_or_default();
        self.session.interest.put_back(rest.iter().copied());
    }
}
