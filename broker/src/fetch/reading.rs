//! The reader of one partition in one fetch, and what it gets.

use std::time::Duration;

use bytes::Bytes;
use odradek_protocol::{BrokerId, ErrorCode, LeaderEpoch};
use odradek_replication::relay::{Chunk, Offer};
use odradek_storage::{
    index::transaction::AbortedTransaction, leader_epoch::EpochEnd, purge_point::PurgePoint,
    read::LogSlice,
};

use super::subscription::Told;
use crate::replica::{FollowerIdentity, Partition};

/// The kind of reader, which decides how far it may read. A consumer chooses its isolation level
/// (KIP-98); a follower reads everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Up to the high watermark.
    ReadUncommitted,
    /// Up to the last stable offset.
    ReadCommitted,
    /// Up to the high watermark, for another replica that repairs its log.
    Scrub,
    /// Up to the high watermark, for another cluster. It gets the witnesses of a follower.
    Mirror,
    /// Up to the log end offset. The follower's fetch offset shows how much it has copied.
    Follower(FollowerIdentity),
}

/// How much one partition may add to the response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Room {
    /// Bytes left in the whole response.
    pub(crate) bytes: u32,
    /// The response is still empty, so the first batch may have any size (KIP-74).
    pub(crate) empty_answer: bool,
    /// The reader is a follower that can download its records from the bucket.
    pub(crate) takes_chunks: bool,
}

impl Room {
    pub(super) const fn has_some(self) -> bool {
        0 < self.bytes || self.empty_answer
    }
}

/// One partition's part of the fetch response.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) error: ErrorCode,
    /// -1 after an error, like the next two fields.
    pub(crate) high_watermark: i64,
    pub(crate) last_stable: i64,
    pub(crate) log_start: i64,
    /// The records, if there are any to send.
    pub(crate) slice: Option<LogSlice>,
    /// For a follower: the epoch of the first batch, according to the leader epoch cache.
    pub(crate) first_batch_epoch: Option<LeaderEpoch>,
    /// For a follower: whether the batches were verified, so that their gaps are real.
    pub(crate) is_verified: bool,
    /// The aborted transactions in those records, which a `read_committed` consumer must skip.
    pub(crate) aborted: Vec<AbortedTransaction>,
    /// The reader's log diverges from ours after this point (KIP-595).
    pub(crate) diverging: Option<EpochEnd>,
    /// There are records, but no room for a batch of them, or they have moved during the lookup.
    pub(crate) starved: bool,
    /// The preferred read replica: the reader should fetch from that broker.
    pub(crate) nearer: Option<BrokerId>,
    /// How long a lagging follower is throttled, although there are records (KIP-73).
    pub(crate) held_back: Duration,
    /// The purge point of the log, if the records begin below it.
    pub(crate) purge_point: Option<PurgePoint>,
    /// For a follower with an empty log: the leader epoch of the fetch offset.
    pub(crate) first_epoch: Option<LeaderEpoch>,
    /// For a follower that begins at the tiered end or at the log start: the state there.
    /// With records, the [arrivals](odradek_storage::arrivals) come first, also for a mirror.
    pub(crate) history_state: Bytes,
    /// The records are being downloaded from the bucket.
    pub(crate) is_pending: bool,
    /// For a follower that takes chunks.
    pub(crate) offer: Offer,
}

impl Reading {
    /// Sets the partition's offsets. A follower deletes everything below the log start that it is
    /// told, and its metadata may not show the remote segments yet. So neither eviction nor a lost
    /// file counts.
    pub(super) fn note_offsets(&mut self, partition: &Partition, reader: Reader) {
        let bounds = partition.read_bounds();
        self.high_watermark = bounds.high_watermark;
        self.last_stable = bounds.last_stable;
        self.log_start = match reader {
            Reader::Follower(_) => partition.decided_start().min(bounds.log_start),
            _ => bounds.log_start,
        };
    }

    /// A result with only an error code.
    pub(crate) fn error(error: ErrorCode) -> Self {
        Self {
            error,
            high_watermark: -1,
            last_stable: -1,
            log_start: -1,
            slice: None,
            first_batch_epoch: None,
            is_verified: false,
            aborted: Vec::new(),
            diverging: None,
            starved: false,
            nearer: None,
            held_back: Duration::ZERO,
            purge_point: None,
            first_epoch: None,
            history_state: Bytes::new(),
            is_pending: false,
            offer: Offer::Nothing,
        }
    }

    /// The references that stand for the records.
    pub(crate) fn chunks(&self) -> &[Chunk] {
        match &self.offer {
            Offer::Chunks(chunks) => chunks,
            _ => &[],
        }
    }

    /// Whether the next records are on their way to the bucket. That is no news for the follower,
    /// but each fetch looks again, so that a late upload is noticed.
    pub(crate) const fn awaits_upload(&self) -> bool {
        matches!(self.offer, Offer::Awaited)
    }

    /// Bytes of records, of chunks, or of the state for a follower.
    pub(crate) fn len(&self) -> u32 {
        self.slice.as_ref().map_or(0, |slice| slice.len)
            + self.chunks().iter().map(|it| it.len).sum::<u32>()
            + self.history_state.len() as u32
    }

    /// Whether the fetch must be answered at once, however few bytes there are.
    pub(crate) fn is_urgent(&self) -> bool {
        let is_sent_away = self.nearer.is_some();
        // A denial lasts, and some clients repeat such a fetch without a pause.
        let lasts = [ErrorCode::None, ErrorCode::TopicAuthorizationFailed].contains(&self.error);
        !lasts || self.diverging.is_some() || self.starved || is_sent_away
    }

    /// Whether the next fetch must read the partition even if nothing changes.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.is_urgent()
            || self.error != ErrorCode::None
            || self.slice.is_some()
            || !self.chunks().is_empty()
            || self.is_pending
            || !self.held_back.is_zero()
    }

    /// The offsets that the response reports. `None` after an error, and if the logs diverge: the
    /// reader then takes no offsets from the response.
    pub(crate) fn told(&self) -> Option<Told> {
        (self.error == ErrorCode::None && self.diverging.is_none()).then_some(Told {
            high_watermark: self.high_watermark,
            log_start: self.log_start,
        })
    }
}
