//! Verifies the batches that a reader must not take on trust, and reports corruption.

use std::{io::ErrorKind, sync::Arc};

use odradek_protocol::ErrorCode;
use odradek_storage::{consumable::Consumable, error::ReadError, read::LogSlice};

use crate::{disk::pool::DiskPool, replica::Partition};

/// Whether [`consumable_part`] must read the batches.
pub(super) fn must_examine(partition: &Partition, slice: &LogSlice) -> bool {
    partition.must_verify(slice) || partition.is_compacted_at(slice.first_offset)
}

/// The part of `slice` that a consumer at `wanted` may get. Some clients check no CRC.
pub(super) async fn consumable_part(
    partition: &Arc<Partition>,
    wanted: i64,
    slice: LogSlice,
    pool: &DiskPool,
) -> Result<Consumable, ErrorCode> {
    let offset = slice.first_offset;
    let must_verify = partition.must_verify(&slice);
    let may_have_gaps = partition.is_compacted_at(offset);
    if !must_verify && !may_have_gaps {
        return Ok(Consumable::Records(slice));
    }
    let is_cached = slice.hot;
    let examine = move || {
        if must_verify {
            slice.verified_consumable(wanted, may_have_gaps)
        } else {
            slice.consumable(wanted)
        }
    };
    match pool.run_request(is_cached, examine).await {
        Ok(Ok(part)) => Ok(part),
        Ok(Err(error)) => {
            partition.scrub().examine(offset);
            // No other broker could help, so the application must learn of it.
            let is_alone = partition
                .replica_counts()
                .is_some_and(|it| it.replicas == 1);
            Err(if is_alone && error.is_damage() {
                ErrorCode::CorruptMessage
            } else {
                ErrorCode::KafkaStorageError
            })
        }
        Err(_) => Err(ErrorCode::KafkaStorageError),
    }
}

/// Whether [`verify_gaps`] needs the disk.
pub(super) fn may_have_gaps(partition: &Partition, offset: i64, slice: &LogSlice) -> bool {
    slice.first_offset != offset || partition.is_compacted_at(offset)
}

/// Verifies a slice for a follower at `offset`, if the slice may have gaps. Returns whether it is
/// verified. A follower accepts no other gap, because a changed base offset looks the same.
pub(super) async fn verify_gaps(
    partition: &Arc<Partition>,
    offset: i64,
    slice: &LogSlice,
    pool: &DiskPool,
) -> Result<bool, ErrorCode> {
    let follows = slice.first_offset == offset;
    if !may_have_gaps(partition, offset, slice) {
        return Ok(false);
    }
    let view = partition.view().clone();
    let end = slice.end_offset;
    let offsets = offset.min(slice.first_offset)..end.unwrap_or(i64::MAX);
    match pool.submit(move || view.verify(&offsets)).await {
        Ok(Ok(())) => Ok(true),
        // The follower can still take the batches up to the first gap.
        Ok(Err(_)) if follows => Ok(false),
        Ok(Err(error)) => Err(report(partition, offset, &error)),
        Err(_) => Err(ErrorCode::KafkaStorageError),
    }
}

pub(super) fn report(partition: &Arc<Partition>, offset: i64, error: &ReadError) -> ErrorCode {
    let is_damage = error.is_damage();
    match error {
        ReadError::Corrupt { .. } => partition.scrub().examine(offset),
        ReadError::Missing { offsets, .. } => partition.scrub().examine(offsets.start),
        ReadError::Io(it) if it.source.kind() == ErrorKind::NotFound => {
            partition.scrub().repair_later(offset);
        }
        ReadError::Io(it) if it.is_bad_block() => partition.scrub().met_bad_block(offset),
        ReadError::Io(_) => {}
    }
    // In a replicated partition, the examination reports whether a person must act.
    if !is_damage
        || partition
            .replica_counts()
            .is_some_and(|it| it.replicas == 1)
    {
        tracing::error!(
            topic = %partition.topic(),
            partition = partition.index(),
            error = error as &dyn std::error::Error,
            "records cannot be read"
        );
    }
    ErrorCode::KafkaStorageError
}
