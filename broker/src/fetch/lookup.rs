//! Locates the records of one partition for one fetch.
//!
//! New records have their positions in memory, so their lookup is a plain call. Only a lookup that
//! needs the disk pool becomes a future, and it ends with the same steps. Tiered records that are
//! not in memory are left out, and the partition is read again when they have arrived.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use odradek_protocol::ErrorCode;
use odradek_replication::Purpose;
use odradek_storage::{
    consumable::Consumable,
    purge_point::PurgePoint,
    read::{Located, LogSlice, ReadRequest},
};

use super::{
    checks::{self, Admitted, is_evicted},
    moved,
    nearest::Nearest,
    reading::{Reader, Reading, Room},
    relayed,
    subscription::{Candidate, Wanted},
    verification::{consumable_part, may_have_gaps, must_examine, report, verify_gaps},
};
use crate::{
    disk::pool::DiskPool,
    replica::{Partition, cold_cache::Cold},
};

/// The result of [`read`]. Its future is cancellation safe.
#[allow(
    clippy::large_enum_variant,
    reason = "the common case must not allocate"
)]
pub(super) enum Read<'a> {
    Done(Reading),
    Waits(BoxFuture<'a, Reading>),
}

impl Read<'_> {
    async fn finish(self) -> Reading {
        match self {
            Self::Done(reading) => reading,
            Self::Waits(rest) => rest.await,
        }
    }
}

/// Reads `candidate`. A follower whose offset is out of range also gets the log start offset.
pub(super) fn read<'a>(
    candidate: &'a Candidate,
    reader: Reader,
    nearest: &'a Nearest,
    room: Room,
    pool: &'a DiskPool,
) -> Read<'a> {
    let (partition, wanted) = match &candidate.partition {
        Ok(partition) => (partition, &candidate.wanted),
        Err(code) => return Read::Done(Reading::error(*code)),
    };
    let lookup = Lookup {
        partition,
        wanted,
        reader,
        room,
        pool,
    };
    if reader != Reader::Scrub {
        return lookup.run(nearest);
    }
    Read::Waits(Box::pin(async move {
        match absence(partition, wanted.fetch_offset, pool).await {
            Some((error, log_start)) => Reading {
                log_start,
                ..Reading::error(error)
            },
            None => lookup.run(nearest).finish().await,
        }
    }))
}

#[derive(Clone, Copy)]
struct Lookup<'a> {
    partition: &'a Arc<Partition>,
    wanted: &'a Wanted,
    reader: Reader,
    room: Room,
    pool: &'a DiskPool,
}

impl<'a> Lookup<'a> {
    fn run(self, nearest: &Nearest) -> Read<'a> {
        let mut reading = Reading::error(ErrorCode::None);
        match checks::admit(
            self.partition,
            self.wanted,
            self.reader,
            nearest,
            &mut reading,
        ) {
            Ok(Some(admitted)) => {
                if let Reader::Follower(follower) = self.reader
                    && self.partition.is_relayed()
                    && relayed::offer(
                        self.partition,
                        follower.broker,
                        self.wanted,
                        self.room,
                        &mut reading,
                    )
                {
                    return self.conclude(reading);
                }
                let request = request(self.wanted, self.reader, self.room, &reading);
                let Some(found) = self.find_in_memory(&request, &mut reading) else {
                    return Read::Waits(Box::pin(async move {
                        let found = self.find(request, &mut reading).await;
                        self.count(found, admitted, &mut reading);
                        self.conclude(reading).finish().await
                    }));
                };
                self.count(found, admitted, &mut reading);
            }
            Ok(None) => {}
            Err(code) => reading = Reading::error(code),
        }
        self.conclude(reading)
    }

    /// `None` if the records are not local, need the disk, or have moved meanwhile.
    fn find_in_memory(
        &self,
        request: &ReadRequest,
        reading: &mut Reading,
    ) -> Option<Result<(), ErrorCode>> {
        let view = self.partition.view();
        if self.is_cold(request.offset) {
            return None;
        }
        let purge_point = view.purge_point();
        let located = view.locate(request);
        match &located {
            Located::Empty => {}
            Located::Slice(slice)
                if !self.must_verify(request.offset, slice)
                    && purge_point == view.purge_point() => {}
            _ => return None,
        }
        let found = self.take(located, purge_point, request, reading);
        self.unless_evicted(found, request.offset, reading)
    }

    /// Adds the requested records, if there are any, from this disk or from the bucket.
    async fn find(&self, mut request: ReadRequest, reading: &mut Reading) -> Result<(), ErrorCode> {
        let partition = self.partition;
        loop {
            if !self.is_cold(request.offset) {
                let found = self.find_on_disk(request, reading).await;
                if let Some(found) = self.unless_evicted(found, request.offset, reading) {
                    return found;
                }
            }
            if !partition.is_leader() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            match partition.tier().read_history(&request) {
                Cold::Batches(slice, aborted) => {
                    reading.slice = Some(slice);
                    reading.aborted = aborted;
                }
                Cold::Empty => reading.starved = request.offset < request.upper_offset,
                Cold::Pending => reading.is_pending = true,
                Cold::Lost => return Err(ErrorCode::KafkaStorageError),
                Cold::Gap => {
                    request.offset = partition.local_start().0;
                    continue;
                }
            }
            return Ok(());
        }
    }

    async fn find_on_disk(
        &self,
        request: ReadRequest,
        reading: &mut Reading,
    ) -> Result<(), ErrorCode> {
        let Self {
            partition,
            reader,
            pool,
            ..
        } = *self;
        let (located, purge_point) = loop {
            let before = partition.view().purge_point();
            let located = match reader {
                Reader::ReadUncommitted | Reader::ReadCommitted => {
                    self.locate_records(request).await?
                }
                _ => locate(partition, request, reader, pool).await?,
            };
            if before == partition.view().purge_point() {
                break (located, before);
            }
        };
        self.take(located, purge_point, &request, reading)?;
        if let (Reader::Follower(_) | Reader::Mirror, Some(slice)) = (reader, &reading.slice) {
            reading.is_verified = verify_gaps(partition, request.offset, slice, pool).await?;
        }
        Ok(())
    }

    /// Passes over batches without records, unless nothing else is left.
    async fn locate_records(&self, mut request: ReadRequest) -> Result<Located, ErrorCode> {
        loop {
            let slice = match locate(self.partition, request, self.reader, self.pool).await? {
                Located::Slice(slice) => slice,
                located => return Ok(located),
            };
            match consumable_part(self.partition, request.offset, slice, self.pool).await? {
                Consumable::Empty(LogSlice {
                    end_offset: Some(end),
                    ..
                }) if request.offset < end && end < request.upper_offset => request.offset = end,
                Consumable::Records(slice) | Consumable::Empty(slice) => {
                    return Ok(Located::Slice(slice));
                }
            }
        }
    }

    fn must_verify(&self, offset: i64, slice: &LogSlice) -> bool {
        match self.reader {
            Reader::ReadUncommitted | Reader::ReadCommitted => must_examine(self.partition, slice),
            Reader::Follower(_) | Reader::Mirror => may_have_gaps(self.partition, offset, slice),
            Reader::Scrub => false,
        }
    }

    const fn is_consumer(&self) -> bool {
        !matches!(self.reader, Reader::Follower(_))
    }

    fn is_cold(&self, offset: i64) -> bool {
        self.is_consumer() && self.partition.tier().is_cold(offset)
    }

    /// Eviction may have removed the records, or their aborted transactions, during the lookup.
    fn unless_evicted(
        &self,
        found: Result<(), ErrorCode>,
        offset: i64,
        reading: &mut Reading,
    ) -> Option<Result<(), ErrorCode>> {
        if self.is_consumer() && !self.partition.is_leader() && is_evicted(self.partition, offset) {
            return Some(Err(ErrorCode::NotLeaderOrFollower));
        }
        if self.is_cold(offset) {
            reading.slice = None;
            reading.aborted = Vec::new();
            reading.starved = false;
            return None;
        }
        Some(found)
    }

    /// Adds local records, with what the reader must know about them.
    fn take(
        &self,
        located: Located,
        purge_point: PurgePoint,
        request: &ReadRequest,
        reading: &mut Reading,
    ) -> Result<(), ErrorCode> {
        let partition = self.partition;
        let view = self.partition.view();
        let offset = request.offset;
        let slice = match located {
            Located::Slice(slice) => slice,
            Located::Empty => {
                reading.starved = offset < view.log_end_offset().min(request.upper_offset);
                return Ok(());
            }
            Located::OutOfRange => return Err(ErrorCode::OffsetOutOfRange),
            Located::NeedsDisk => return Err(ErrorCode::KafkaStorageError),
        };
        reading.purge_point = Some(purge_point).filter(|it| offset < it.offset);
        if matches!(self.reader, Reader::Follower(_) | Reader::Mirror) {
            // The purge point would make the follower drop the only sound copy.
            if reading.purge_point.is_some() && partition.scrub().is_damaged_below(offset) {
                return Err(ErrorCode::KafkaStorageError);
            }
            reading.first_batch_epoch = view.epoch_at(slice.first_offset);
        }
        match self.reader {
            Reader::Follower(_) => {}
            Reader::Scrub => partition
                .scrub()
                .scrub_reads(offset..slice.end_offset.unwrap_or(i64::MAX)),
            Reader::ReadUncommitted => partition.scrub().consumer_reads(offset),
            Reader::ReadCommitted => {
                let end = slice.end_offset.unwrap_or(reading.last_stable);
                let aborted = view.aborted_transactions(&(offset..end));
                if !view.holds(&slice) {
                    // The consumer asks again at once.
                    reading.starved = true;
                    return Ok(());
                }
                reading.aborted = aborted;
                partition.scrub().consumer_reads(offset);
            }
            Reader::Mirror => {
                partition.scrub().consumer_reads(offset);
                partition.mirror_reads(offset);
            }
        }
        reading.slice = Some(slice);
        Ok(())
    }

    /// Tells the partition what a follower gets.
    fn count(&self, found: Result<(), ErrorCode>, admitted: Admitted, reading: &mut Reading) {
        if let Err(code) = found {
            *reading = Reading::error(code);
        } else if let Reader::Follower(follower) = self.reader {
            if reading.starved {
                self.partition.update(|it| it.held_back(follower.broker));
            }
            if admitted.is_far_behind {
                self.partition.sends(reading.len());
            }
        }
    }

    /// Tells a reader where to go on, if its offset is out of range or its log is empty.
    fn conclude(self, mut reading: Reading) -> Read<'a> {
        let partition = self.partition;
        let is_out_of_range = reading.error == ErrorCode::OffsetOutOfRange;
        if is_out_of_range && partition.missing_start().is_some() {
            // The reader would skip or drop records that another replica may still have.
            return Read::Done(Reading::error(ErrorCode::KafkaStorageError));
        }
        if !self.is_consumer() {
            if let Some(offset) = moved::new_start(partition, self.wanted, reading.error)
                && reading.diverging.is_none()
                && partition.serves(Purpose::Replication).is_ok()
            {
                return Read::Waits(Box::pin(move_to(partition, offset, self.room, self.pool)));
            }
            if is_out_of_range {
                reading.log_start = partition.local_start().0;
            }
            let log = self.wanted.follower_log();
            if log.start == log.end && reading.slice.is_some() {
                reading.first_epoch = partition.view().epoch_at(log.end);
            }
            self.add_deleted_producers(&mut reading);
        }
        let has_records = reading.slice.is_some() || !reading.chunks().is_empty();
        if has_records && matches!(self.reader, Reader::Follower(_) | Reader::Mirror) {
            let state = std::mem::take(&mut reading.history_state);
            reading.history_state = partition.view().arrivals().encode_before(state);
        }
        Read::Done(reading)
    }

    /// A follower whose log begins here must recognise the retries of earlier batches too.
    fn add_deleted_producers(&self, reading: &mut Reading) {
        let log = self.wanted.follower_log();
        // A log that ends at the leader's start cannot be compared, so it may begin anew too.
        let may_begin = log.end <= log.start.max(reading.log_start) && reading.diverging.is_none();
        let start = match reading.error {
            ErrorCode::OffsetOutOfRange => reading.log_start,
            ErrorCode::None if may_begin => log.end,
            _ => return,
        };
        let Some(producers) = self.partition.view().producers_below(start) else {
            return;
        };
        if self.room.has_some() {
            reading.history_state = producers.encode();
        } else {
            reading.starved = true;
        }
    }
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
    partition.scrub().repair_later(damaged.start);
    Some((ErrorCode::CorruptMessage, damaged.end))
}

/// The result for a follower that begins anew at `offset`.
async fn move_to(partition: &Arc<Partition>, offset: i64, room: Room, pool: &DiskPool) -> Reading {
    let mut reading = Reading::error(ErrorCode::OffsetMovedToTieredStorage);
    // Without a state, the follower asks again.
    if room.has_some() {
        match moved::state_at(partition, offset, pool).await {
            Ok(state) => (reading.log_start, reading.history_state) = (offset, state),
            Err(code) => reading.error = code,
        }
    }
    reading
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
    let view = partition.view().clone();
    let is_follower = matches!(reader, Reader::Follower(_));
    let job = pool.read(is_follower, move || view.locate_on_disk(&request));
    match job.await {
        Ok(Ok(located)) => Ok(located),
        Ok(Err(_)) if partition.is_deleted() => Err(ErrorCode::NotLeaderOrFollower),
        Ok(Err(_)) if reader == Reader::Scrub => {
            partition.scrub().repair_later(request.offset);
            Err(ErrorCode::KafkaStorageError)
        }
        Ok(Err(error)) => Err(report(partition, request.offset, &error)),
        Err(_) => Err(ErrorCode::KafkaStorageError),
    }
}
