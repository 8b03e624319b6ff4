//! Reads one partition for one fetch: runs the checks, and locates the records.
//!
//! The checks run in Kafka's order: leader epoch, diverging log, offset. The only waits are for a
//! lookup that needs the disk and for a verification, which run on the disk pool. Tiered records
//! that are not in memory are left out, and the partition is read again when they have arrived.

use std::{cmp::Ordering, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_protocol::{BrokerId, ErrorCode, LeaderEpoch};
use odradek_replication::{
    Purpose,
    log::{Comparison, compare},
};
use odradek_storage::{
    index::transaction::AbortedTransaction,
    leader_epoch::EpochEnd,
    purge_point::PurgePoint,
    read::{Located, LogSlice, ReadRequest},
};
use tokio::time::Instant;

use super::{
    moved,
    nearest::Nearest,
    subscription::{Candidate, Told, Wanted},
    verification::{report, sound_part, verify_gaps},
};
use crate::{
    disk::pool::DiskPool,
    replica::{FollowerIdentity, FollowerRefused, Partition, cold_cache::Cold},
};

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
    /// There are records, but no room for a batch of them.
    pub(crate) starved: bool,
    /// The preferred read replica: the reader should fetch from that broker.
    pub(crate) nearer: Option<BrokerId>,
    /// How long a lagging follower is throttled, although there are records (KIP-73).
    pub(crate) held_back: Duration,
    /// The purge point of the log, if the records begin below it.
    pub(crate) purge_point: Option<PurgePoint>,
    /// For a follower with an empty log: the leader epoch of the fetch offset.
    pub(crate) first_epoch: Option<LeaderEpoch>,
    /// For a follower that is sent to the tiered end: the state there.
    pub(crate) history_state: Bytes,
    /// The records are being downloaded from the bucket.
    pub(crate) is_pending: bool,
}

impl Reading {
    /// A result without records. A follower deletes everything below the log start that it is told,
    /// and its metadata may not show the history yet. So neither eviction nor a lost file counts.
    fn of(partition: &Partition, reader: Reader) -> Self {
        let high_watermark = partition.high_watermark();
        Self {
            high_watermark,
            last_stable: partition.last_stable_below(high_watermark),
            log_start: match reader {
                Reader::Follower(_) => partition.decided_start().min(partition.log_start()),
                _ => partition.log_start(),
            },
            ..Self::error(ErrorCode::None)
        }
    }

    /// Adds the requested records, if there are any, from this disk or from the bucket.
    async fn find(
        &mut self,
        partition: &Arc<Partition>,
        mut wanted: ReadRequest,
        reader: Reader,
        pool: &DiskPool,
    ) -> Result<(), ErrorCode> {
        let is_consumer = !matches!(reader, Reader::Follower(_));
        let is_cold = |offset| is_consumer && partition.is_cold(offset);
        loop {
            if !is_cold(wanted.offset) {
                let found = self.find_local(partition, wanted, reader, pool).await;
                // Eviction may have removed the records, or their aborted transactions.
                if is_consumer && !partition.is_leader() && is_evicted(partition, wanted.offset) {
                    return Err(ErrorCode::NotLeaderOrFollower);
                }
                if !is_cold(wanted.offset) {
                    return found;
                }
                (self.slice, self.aborted) = (None, Vec::new());
            }
            if !partition.is_leader() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            match partition.read_history(&wanted) {
                Cold::Batches(slice, aborted) => {
                    (self.slice, self.aborted) = (Some(slice), aborted);
                }
                Cold::Empty => self.starved = wanted.offset < wanted.upper_offset,
                Cold::Pending => self.is_pending = true,
                Cold::Lost => return Err(ErrorCode::KafkaStorageError),
                Cold::Gap => {
                    wanted.offset = partition.local_start().0;
                    continue;
                }
            }
            return Ok(());
        }
    }

    async fn find_local(
        &mut self,
        partition: &Arc<Partition>,
        wanted: ReadRequest,
        reader: Reader,
        pool: &DiskPool,
    ) -> Result<(), ErrorCode> {
        let (located, purge_point) = loop {
            let before = partition.view().purge_point();
            let located = match locate(partition, wanted, reader, pool).await? {
                Located::Slice(slice)
                    if matches!(reader, Reader::ReadUncommitted | Reader::ReadCommitted) =>
                {
                    Located::Slice(sound_part(partition, slice, pool).await?)
                }
                located => located,
            };
            if before == partition.view().purge_point() {
                break (located, before);
            }
        };
        match located {
            Located::Slice(slice) => {
                self.purge_point = Some(purge_point).filter(|it| wanted.offset < it.offset);
                if reader == Reader::ReadCommitted {
                    let end = slice.end_offset.unwrap_or(self.last_stable);
                    let offsets = wanted.offset..end;
                    self.aborted = partition.view().aborted_transactions(&offsets);
                }
                if matches!(reader, Reader::Follower(_) | Reader::Mirror) {
                    // The purge point would make the follower drop the only sound copy.
                    if self.purge_point.is_some() && partition.is_damaged_below(wanted.offset) {
                        return Err(ErrorCode::KafkaStorageError);
                    }
                    self.first_batch_epoch = partition.view().epoch_at(slice.first_offset);
                    self.is_verified = verify_gaps(partition, wanted.offset, &slice, pool).await?;
                } else if reader == Reader::Scrub {
                    partition.scrub_reads(wanted.offset..slice.end_offset.unwrap_or(i64::MAX));
                } else {
                    partition.consumer_reads(wanted.offset);
                }
                if reader == Reader::Mirror {
                    partition.consumer_reads(wanted.offset);
                    partition.mirror_reads(wanted.offset);
                }
                self.slice = Some(slice);
            }
            Located::Empty => {
                let end = partition.view().log_end_offset().min(wanted.upper_offset);
                self.starved = wanted.offset < end;
            }
            Located::OutOfRange => return Err(ErrorCode::OffsetOutOfRange),
            Located::NeedsDisk => return Err(ErrorCode::KafkaStorageError),
        }
        Ok(())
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
        }
    }

    /// Bytes of records, or of the state for a follower.
    pub(crate) fn len(&self) -> u32 {
        self.slice.as_ref().map_or(0, |slice| slice.len) + self.history_state.len() as u32
    }

    /// Whether the fetch must be answered at once, however few bytes there are.
    pub(crate) fn is_urgent(&self) -> bool {
        let is_sent_away = self.nearer.is_some();
        self.error != ErrorCode::None || self.diverging.is_some() || self.starved || is_sent_away
    }

    /// Whether the next fetch must read the partition even if nothing changes.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.is_urgent() || self.slice.is_some() || self.is_pending || !self.held_back.is_zero()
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

/// Reads `candidate`. Cancellation safe.
///
/// A follower whose offset is out of range also gets the log start offset.
pub(crate) async fn read(
    candidate: &Candidate,
    reader: Reader,
    nearest: &Nearest,
    room: Room,
    pool: &DiskPool,
) -> Reading {
    if let (Reader::Scrub, Ok(partition)) = (reader, &candidate.partition)
        && let Some((error, log_start)) =
            absence(partition, candidate.wanted.fetch_offset, pool).await
    {
        return Reading {
            log_start,
            ..Reading::error(error)
        };
    }
    let mut reading = look(candidate, reader, nearest, room, pool).await;
    if let (ErrorCode::OffsetOutOfRange, Ok(partition)) = (reading.error, &candidate.partition)
        && partition.missing_start().is_some()
    {
        // The reader would skip or drop records that another replica may still have.
        return Reading::error(ErrorCode::KafkaStorageError);
    }
    if let (Reader::Follower(_), Ok(partition)) = (reader, &candidate.partition) {
        let is_served =
            reading.diverging.is_none() && partition.serves(Purpose::Replication).is_ok();
        if is_served
            && let Some(offset) = moved::new_start(partition, &candidate.wanted, reading.error)
        {
            return move_to(partition, offset, room, pool).await;
        }
        if reading.error == ErrorCode::OffsetOutOfRange {
            reading.log_start = partition.local_start().0;
        }
        let log = candidate.wanted.follower_log();
        if log.start == log.end && reading.slice.is_some() {
            reading.first_epoch = partition.view().epoch_at(log.end);
        }
    }
    reading
}

/// Tells a scrub why this log lacks `offset`, and where its next records begin. `CorruptMessage`
/// stands for a hole or for corrupt batches.
async fn absence(
    partition: &Arc<Partition>,
    offset: i64,
    pool: &DiskPool,
) -> Option<(ErrorCode, i64)> {
    let view = partition.view().clone();
    if let Some(missing) = partition.missing_start().filter(|it| offset < it.end) {
        return Some(if offset < missing.start {
            (ErrorCode::OffsetOutOfRange, missing.start)
        } else {
            (ErrorCode::CorruptMessage, missing.end)
        });
    }
    if !(view.log_start_offset()..view.log_end_offset()).contains(&offset) {
        return Some((ErrorCode::OffsetOutOfRange, view.log_start_offset()));
    }
    let step = pool.submit(move || view.scrub(&(offset..offset + 1), u64::MAX));
    let damaged = step.await.ok()?.ok()?.corrupt?.offsets();
    partition.repair_later(damaged.start);
    Some((ErrorCode::CorruptMessage, damaged.end))
}

/// The result for a follower that begins anew at `offset`.
async fn move_to(partition: &Arc<Partition>, offset: i64, room: Room, pool: &DiskPool) -> Reading {
    let mut reading = Reading::error(ErrorCode::OffsetMovedToTieredStorage);
    // Without a state, the follower asks again.
    if 0 < room.bytes || room.empty_answer {
        match moved::state_at(partition, offset, pool).await {
            Ok(state) => (reading.log_start, reading.history_state) = (offset, state),
            Err(code) => reading.error = code,
        }
    }
    reading
}

/// The first offset that `reader` may read.
fn first_offset(partition: &Partition, reader: Reader) -> i64 {
    match reader {
        Reader::Follower(_) => partition.local_start().0,
        _ => partition.log_start(),
    }
}

/// The error for an offset that this replica does not serve.
fn refusal(partition: &Partition, reader: Reader, offset: i64) -> ErrorCode {
    let is_client = matches!(reader, Reader::ReadUncommitted | Reader::ReadCommitted);
    if is_client && partition.is_beyond_source(offset) {
        return ErrorCode::OffsetOutOfRange;
    }
    ErrorCode::NotLeaderOrFollower
}

async fn look(
    candidate: &Candidate,
    reader: Reader,
    nearest: &Nearest,
    room: Room,
    pool: &DiskPool,
) -> Reading {
    let partition = match &candidate.partition {
        Ok(partition) => partition,
        Err(code) => return Reading::error(*code),
    };
    let epoch = partition.leader_epoch();
    if let Some(code) = stale_epoch(partition, candidate.wanted.current_leader_epoch) {
        return Reading::error(code);
    }
    if !serves(partition, reader, nearest, candidate.wanted.fetch_offset) {
        return Reading::error(refusal(partition, reader, candidate.wanted.fetch_offset));
    }
    let is_consumer = !matches!(reader, Reader::Follower(_));
    match divergence(partition, &candidate.wanted, reader) {
        Ok(None) => {}
        Ok(diverging) => {
            return Reading {
                diverging,
                ..Reading::of(partition, reader)
            };
        }
        Err(code) => return Reading::error(code),
    }
    let mut is_far_behind = false;
    if let Reader::Follower(follower) = reader {
        match count(partition, epoch, follower, &candidate.wanted) {
            Ok(is_awaited) => is_far_behind = !is_awaited,
            Err(code) => return Reading::error(code),
        }
    }
    // Read the offsets after `count`, which may have raised the high watermark.
    let mut reading = Reading::of(partition, reader);
    if is_consumer {
        let offset = candidate.wanted.fetch_offset;
        reading.nearer = partition.nearest(nearest.nearer(), offset);
        if reading.nearer.is_some() {
            return reading;
        }
    }
    is_far_behind &= candidate.wanted.fetch_offset < reading.high_watermark;
    if is_far_behind && let Reader::Follower(follower) = reader {
        reading.held_back = partition.pause_of_sending();
        if !reading.held_back.is_zero() {
            partition.update(|it| it.held_back(follower.broker));
            return reading;
        }
    }
    let wanted = request(&candidate.wanted, reader, room, &reading);
    if let Err(code) = reading.find(partition, wanted, reader, pool).await {
        return Reading::error(code);
    }
    if reading.starved
        && let Reader::Follower(follower) = reader
    {
        partition.update(|it| it.held_back(follower.broker));
    }
    if is_far_behind {
        partition.sends(reading.len());
    }
    reading
}

/// Whether this replica answers a fetch from `offset`. This broker led the partition at the lookup,
/// but may have lost it during a long poll.
fn serves(partition: &Partition, reader: Reader, nearest: &Nearest, offset: i64) -> bool {
    let purpose = match reader {
        Reader::Follower(_) => Purpose::Replication,
        _ if nearest.reads_followers && !is_evicted(partition, offset) => {
            Purpose::NearestFetch(offset)
        }
        _ => Purpose::Fetch(offset),
    };
    partition.serves(purpose).is_ok()
}

/// Whether `offset` may be in the history. Only the leader knows where that begins and ends.
fn is_evicted(partition: &Partition, offset: i64) -> bool {
    offset < partition.local_start().0 && partition.is_tiered()
}

/// Records a follower's progress, after its log was found to match ours. Returns whether commits
/// wait for this follower.
fn count(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    follower: FollowerIdentity,
    wanted: &Wanted,
) -> Result<bool, ErrorCode> {
    let (view, log) = (partition.view(), wanted.follower_log());
    let is_outside = log.end < view.local_start().0 || view.log_end_offset() < log.end;
    // An empty log after a history has an epoch, which was compared.
    if is_outside
        || (wanted.last_fetched_epoch.is_none()
            && partition.update(|it| it.send_back(follower.broker, log, view)))
    {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    partition
        .update(|it| it.follower_fetched(epoch, follower, log, Instant::now()))
        .map_err(|refused| match refused {
            // The metadata that assigns its replica has not arrived here yet. It will retry.
            FollowerRefused::NoReplica => ErrorCode::UnknownLeaderEpoch,
            FollowerRefused::OldIncarnation | FollowerRefused::EpochOver => {
                ErrorCode::NotLeaderOrFollower
            }
        })
}

/// The error code for a reader whose leader epoch differs from ours (KIP-320).
pub(crate) fn stale_epoch(
    partition: &Partition,
    believed: Option<LeaderEpoch>,
) -> Option<ErrorCode> {
    match believed?.cmp(&partition.leader_epoch()) {
        Ordering::Less => Some(ErrorCode::FencedLeaderEpoch),
        Ordering::Equal => None,
        Ordering::Greater => Some(ErrorCode::UnknownLeaderEpoch),
    }
}

/// Where the reader's log diverges from ours, if it sent the epoch of its last record.
fn divergence(
    partition: &Partition,
    wanted: &Wanted,
    reader: Reader,
) -> Result<Option<EpochEnd>, ErrorCode> {
    let Some(last_fetched_epoch) = wanted.last_fetched_epoch else {
        return Ok(None);
    };
    if wanted.fetch_offset < first_offset(partition, reader) {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    let is_follower = matches!(reader, Reader::Follower(_));
    match compare(
        partition.view(),
        wanted.fetch_offset,
        last_fetched_epoch,
        is_follower,
    ) {
        Comparison::Agrees => Ok(None),
        Comparison::Diverges(end) => Ok(Some(end)),
        Comparison::UnknownEpoch => {
            let end = partition.state(|it| it.end_of_epoch(last_fetched_epoch, partition.view()));
            let end = end.ok_or(ErrorCode::OffsetOutOfRange)?;
            let diverges = end.epoch < last_fetched_epoch || end.end_offset < wanted.fetch_offset;
            Ok(diverges.then_some(end))
        }
    }
}

fn request(wanted: &Wanted, reader: Reader, room: Room, reading: &Reading) -> ReadRequest {
    ReadRequest {
        offset: wanted.fetch_offset,
        upper_offset: match reader {
            Reader::ReadUncommitted | Reader::Scrub | Reader::Mirror => reading.high_watermark,
            Reader::ReadCommitted => reading.last_stable,
            Reader::Follower(_) => i64::MAX,
        },
        max_bytes: wanted.max_bytes.min(room.bytes),
        at_least_one: room.empty_answer,
    }
}

async fn locate(
    partition: &Arc<Partition>,
    request: ReadRequest,
    reader: Reader,
    pool: &DiskPool,
) -> Result<Located, ErrorCode> {
    let located = partition.view().locate(&request);
    if !matches!(located, Located::NeedsDisk) {
        return Ok(located);
    }
    let (view, is_follower) = (
        partition.view().clone(),
        matches!(reader, Reader::Follower(_)),
    );
    let job = pool.read(is_follower, move || view.locate_on_disk(&request));
    match job.await {
        Ok(Ok(located)) => Ok(located),
        Ok(Err(_)) if partition.is_deleted() => Err(ErrorCode::NotLeaderOrFollower),
        Ok(Err(_)) if reader == Reader::Scrub => {
            partition.repair_later(request.offset);
            Err(ErrorCode::KafkaStorageError)
        }
        Ok(Err(error)) => Err(report(partition, request.offset, &error)),
        Err(_) => Err(ErrorCode::KafkaStorageError),
    }
}
