//! Rebuilds the producer state, the aborted transactions and the leader epochs of a log from its
//! batches.
//!
//! The producer state comes from the newest readable snapshot and from every batch header after it.
//! For the batches before the snapshot, the epochs are in the epoch checkpoint, and the aborted
//! transactions are in their indexes: both were saved before the snapshot.

use std::{ops::Range, path::Path, sync::Arc};

use odradek_protocol::{
    LeaderEpoch,
    records::{BatchRecords, RecordBatch, control::EndTransactionMarker},
};

use crate::{
    aborted::{AbortedTransactions, TransactionIndexFiles},
    context::LogContext,
    disk::{DirEntry, Disk},
    error::{IoError, ReadError},
    evicted::EvictedProducers,
    producer_state::{
        ProducerState, SequencedBatch, TransactionMarker, snapshot_file_name, snapshot_offset,
    },
    scan::BatchAt,
    segment::Segment,
    segments::Segments,
    state::LogState,
    timestamps::read_batch,
    verify::CheckedWalk,
};

/// The producer state at the end of a log, and the other results of the replay.
#[derive(Debug)]
pub(crate) struct Replayed {
    pub(crate) producers: ProducerState,
    pub(crate) evicted: EvictedProducers,
    pub(crate) aborted: AbortedTransactions,
    /// The indexes of aborted transactions that are on the disk.
    pub(crate) transaction_indexes: TransactionIndexFiles,
    /// Whether one of them is corrupt.
    pub(crate) has_damaged_index: bool,
    /// The offset of the snapshot at which the replay began.
    pub(crate) snapshot_offset: Option<i64>,
    /// The leader epochs of the replayed batches, oldest first.
    pub(crate) epochs: Vec<FoundEpoch>,
    /// Bytes of the batches whose headers were read.
    pub(crate) bytes: u64,
}

/// Consecutive batches with the same leader epoch, and the base offsets of the first and the last.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FoundEpoch {
    pub(crate) epoch: Option<LeaderEpoch>,
    pub(crate) first: i64,
    pub(crate) last: i64,
}

/// Rebuilds the producer state of a log that ends at `log_end_offset`. Snapshots beyond that offset
/// are removed: they describe records that no longer exist.
pub(crate) fn replay_producers(
    context: &LogContext,
    dir: &Path,
    segments: &Segments,
    log_end_offset: i64,
) -> Result<Replayed, ReadError> {
    let disk = context.disk().as_ref();
    let names = disk.list(dir).map_err(IoError::on("list", dir))?;
    let mut snapshots = snapshots_among(&names);
    while let Some(offset) = snapshots.pop_if(|offset| log_end_offset < *offset) {
        remove_snapshot(disk, dir, offset)?;
    }
    let loaded = AbortedTransactions::load(disk, dir, &names)?;
    let replay = |aborted, snapshots: &[i64]| {
        let mut replayed = start_at_snapshot(context, dir, snapshots, aborted);
        let from = replayed.snapshot_offset.unwrap_or(0);
        let known = segments.first().base_offset()..from;
        replayed.aborted.keep_only(&known);
        if from < log_end_offset {
            replay_from(segments, from..i64::MAX, &mut replayed)?;
        }
        Ok::<_, ReadError>(replayed)
    };
    let earlier = loaded.torn_from.map(|from| (from, loaded.aborted.clone()));
    let mut replayed = replay(loaded.aborted, &snapshots)?;
    if let Some((from, aborted)) = earlier
        && Some(from) < replayed.snapshot_offset
    {
        // The producers still come from the newest snapshot, because it also knows the producers of
        // deleted batches.
        let dir = dir.display();
        tracing::warn!(%dir, from, "an index of aborted transactions is corrupt, reading the log");
        snapshots.retain(|offset| *offset <= from);
        let earlier = replay(aborted, &snapshots)?;
        replayed.aborted = earlier.aborted;
        replayed.bytes += earlier.bytes;
    }
    replayed.evicted = EvictedProducers::up_to(disk, dir, &names, log_end_offset)?;
    replayed.transaction_indexes = loaded.files;
    replayed.has_damaged_index = loaded.torn_from.is_some();
    let replayed_from = replayed.snapshot_offset.unwrap_or(0);
    replayed.transaction_indexes.distrust_from(replayed_from);
    Ok(replayed)
}

/// The producer state just below `offset`. `excluded` keeps flushes and retention away, and is
/// dropped when the snapshot is read.
pub(crate) fn producers_at<G>(
    state: &LogState,
    offset: i64,
    excluded: G,
) -> Result<ProducerState, ReadError> {
    let segments = Arc::clone(&*state.segments());
    let mut snapshots = list_snapshots(state.disk(), state.dir())?;
    snapshots.retain(|snapshot| *snapshot <= offset);
    let no_aborts = AbortedTransactions::default();
    let mut replayed = start_at_snapshot(&state.context, state.dir(), &snapshots, no_aborts);
    drop(excluded);
    let from = replayed.snapshot_offset.unwrap_or(0);
    if from < offset {
        replay_from(&segments, from..offset, &mut replayed)?;
    }
    Ok(replayed.producers)
}

/// The producer state that the batches from `offset` on make by themselves.
pub(crate) fn producers_from(
    state: &LogState,
    segments: &Segments,
    offset: i64,
) -> Result<ProducerState, ReadError> {
    let mut replayed = start_at_snapshot(
        &state.context,
        state.dir(),
        &[],
        AbortedTransactions::default(),
    );
    replay_from(segments, offset..i64::MAX, &mut replayed)?;
    Ok(replayed.producers)
}

/// The state as of the newest readable snapshot among `snapshots`.
fn start_at_snapshot(
    context: &LogContext,
    dir: &Path,
    snapshots: &[i64],
    aborted: AbortedTransactions,
) -> Replayed {
    let mut replayed = Replayed {
        producers: ProducerState::new(context.producers),
        evicted: EvictedProducers::default(),
        aborted,
        transaction_indexes: TransactionIndexFiles::default(),
        has_damaged_index: false,
        snapshot_offset: None,
        epochs: Vec::new(),
        bytes: 0,
    };
    for &offset in snapshots.iter().rev() {
        match ProducerState::load(context.disk().as_ref(), dir, offset, context.producers) {
            Ok(producers) => {
                replayed.producers = producers;
                replayed.snapshot_offset = Some(offset);
                break;
            }
            Err(error) => tracing::warn!(
                error = &error as &dyn std::error::Error,
                "a producer snapshot cannot be used, looking for an older one"
            ),
        }
    }
    replayed
}

/// The offsets of all snapshots in a directory, ascending.
pub(crate) fn list_snapshots(disk: &dyn Disk, dir: &Path) -> Result<Vec<i64>, IoError> {
    let names = disk.list(dir).map_err(IoError::on("list", dir))?;
    Ok(snapshots_among(&names))
}

fn snapshots_among(names: &[DirEntry]) -> Vec<i64> {
    let mut offsets: Vec<i64> = names
        .iter()
        .filter_map(|entry| snapshot_offset(&entry.name))
        .collect();
    offsets.sort_unstable();
    offsets
}

/// Removes a snapshot; it need not exist.
pub(crate) fn remove_snapshot(disk: &dyn Disk, dir: &Path, offset: i64) -> Result<(), IoError> {
    let path = dir.join(snapshot_file_name(offset));
    match disk.remove_file(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(IoError::on("remove", &path)(error))
        }
        _ => Ok(()),
    }
}

fn replay_from(
    segments: &Segments,
    offsets: Range<i64>,
    replayed: &mut Replayed,
) -> Result<(), ReadError> {
    let offset = offsets.start;
    let first = segments.index_of(offset).unwrap_or(0);
    let later = segments.iter().skip(first);
    for segment in later.take_while(|segment| segment.base_offset() < offsets.end) {
        let mut walk = CheckedWalk::headers(segment, offset)?;
        let mut next = walk.seek(offset)?;
        while let Some(batch) = next.filter(|it| it.header.base_offset < offsets.end) {
            next = walk.next_batch()?;
            if batch.header.base_offset < offset {
                continue;
            }
            replayed.bytes += batch.header.total_len() as u64;
            let epoch = LeaderEpoch::from_wire(batch.header.partition_leader_epoch);
            note_epoch(&mut replayed.epochs, epoch, batch.header.base_offset);
            replay_batch(segment, &batch, replayed)?;
        }
    }
    Ok(())
}

pub(crate) fn note_epoch(found: &mut Vec<FoundEpoch>, epoch: Option<LeaderEpoch>, offset: i64) {
    match found.last_mut() {
        Some(latest) if latest.epoch == epoch => latest.last = offset,
        _ => found.push(FoundEpoch {
            epoch,
            first: offset,
            last: offset,
        }),
    }
}

fn replay_batch(
    segment: &Segment,
    batch: &BatchAt,
    replayed: &mut Replayed,
) -> Result<(), ReadError> {
    let base_offset = batch.header.base_offset;
    let producers = &mut replayed.producers;
    if let Some(sequenced) = SequencedBatch::from_header(&batch.header) {
        producers.replay(&sequenced, base_offset);
    } else if batch.header.attributes.is_control()
        && let Some(marker) = transaction_marker(&read_verified(segment, batch)?)
        && let Some(ended) = producers.replay_marker(&marker, base_offset)
    {
        replayed.aborted.note(&ended);
    }
    Ok(())
}

/// One changed bit could turn an abort into a commit, so the checksum of a marker is verified.
fn read_verified(segment: &Segment, at: &BatchAt) -> Result<RecordBatch, ReadError> {
    let batch = read_batch(segment, at)?;
    batch.verify_crc().map_err(|source| ReadError::Corrupt {
        path: segment.log().path(),
        position: u64::from(at.position),
        source,
    })?;
    Ok(batch)
}

/// The transaction marker in the batch, if it holds one.
pub(crate) fn transaction_marker(batch: &RecordBatch) -> Option<TransactionMarker> {
    let header = batch.header();
    if !header.attributes.is_control() || !header.has_producer_id() {
        return None;
    }
    let records = BatchRecords::read(batch).ok()?;
    let marker = EndTransactionMarker::parse(&records.iter().next()?.ok()?)?;
    Some(TransactionMarker {
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        outcome: marker.outcome,
        coordinator_epoch: marker.coordinator_epoch,
        timestamp: header.max_timestamp,
    })
}
