//! Sends a follower to the tiered end, so that it copies only the records after the remote
//! segments.
//!
//! The leader hands over the producers and the leader epochs at that offset from its own disk. So
//! a new replica never needs the object store.

use std::sync::Arc;

use bytes::Bytes;
use odradek_protocol::ErrorCode;

use super::subscription::Wanted;
use crate::{disk::pool::DiskPool, replica::Partition};

/// The offset at which a follower should begin anew; `None` if it can continue, or if there are no
/// remote segments. `error` is the result of the follower's fetch so far.
pub(super) fn new_start(partition: &Partition, wanted: &Wanted, error: ErrorCode) -> Option<i64> {
    let log = wanted.follower_log();
    // Such a log has no records, and no state of remote segments.
    let is_blank = log.start == log.end && wanted.last_fetched_epoch.is_none();
    if !is_blank && error != ErrorCode::OffsetOutOfRange {
        return None;
    }
    let tiered_end = partition.tier().pointer()?.history()?.end;
    let local_start = partition.local_start().0;
    let must_move = match error {
        ErrorCode::None => log.end <= tiered_end,
        ErrorCode::OffsetOutOfRange => {
            is_blank || log.end < local_start || cannot_compare(partition, wanted)
        }
        _ => false,
    };
    // Without the epoch of the last record, the follower would stay blank.
    let has_epoch = partition.view().epoch_at(tiered_end - 1).is_some();
    let is_local = (local_start..=partition.view().log_end_offset()).contains(&tiered_end);
    (must_move && is_local && has_epoch).then_some(tiered_end)
}

/// Whether a follower's log ends with a tiered record whose epoch this log has lost. The follower
/// may have other records there, so it must not continue.
pub(super) fn cannot_compare(partition: &Partition, wanted: &Wanted) -> bool {
    let end = wanted.fetch_offset;
    end == partition.local_start().0
        && partition.view().epoch_at(end - 1).is_none()
        && partition
            .tier()
            .pointer()
            .and_then(|it| it.history())
            .is_some_and(|it| it.start < end && end < it.end)
}

/// The state that a follower installs at `offset`. Cancellation safe.
pub(super) async fn state_at(
    partition: &Arc<Partition>,
    offset: i64,
    pool: &DiskPool,
) -> Result<Bytes, ErrorCode> {
    let view = partition.view().clone();
    match pool.submit(move || view.state_at(offset)).await {
        // Eviction may have passed the offset meanwhile. Then the follower asks again.
        Ok(Ok(state)) if partition.local_start().0 <= offset => Ok(state.encode()),
        Ok(Err(_)) => {
            partition.scrub().examine(offset - 1);
            Err(ErrorCode::KafkaStorageError)
        }
        _ => Err(ErrorCode::KafkaStorageError),
    }
}
