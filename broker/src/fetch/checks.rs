//! Decides whether a reader gets records of one partition, and counts a follower's progress.
//!
//! The checks run in Kafka's order: leader epoch, diverging log, offset. None of them waits.

use std::{cmp::Ordering, sync::Arc};

use odradek_protocol::{BrokerId, ErrorCode, LeaderEpoch};
use odradek_replication::{
    Purpose, ReplicaState,
    log::{Comparison, compare},
};
use odradek_storage::leader_epoch::EpochEnd;
use tokio::time::Instant;

use super::{
    moved,
    nearest::Nearest,
    reading::{Reader, Reading},
    subscription::Wanted,
};
use crate::replica::{FollowerIdentity, FollowerRefused, Partition};

/// A reader that gets records, if there are any.
#[derive(Debug, Clone, Copy)]
pub(super) struct Admitted {
    /// No commit waits for this follower, so the throttle counts its bytes.
    pub(super) is_far_behind: bool,
}

/// Sets the offsets of `reading`. `None` if that is complete without records.
pub(super) fn admit(
    partition: &Arc<Partition>,
    wanted: &Wanted,
    reader: Reader,
    nearest: &Nearest,
    reading: &mut Reading,
) -> Result<Option<Admitted>, ErrorCode> {
    let epoch = partition.leader_epoch();
    let offset = wanted.fetch_offset;
    if let Some(code) = stale_epoch(partition, wanted.current_leader_epoch) {
        return Err(code);
    }
    if !serves(partition, reader, nearest, offset) {
        // Some clients stay with a follower that answers with an error.
        reading.nearer = leader_for_old_offset(partition, reader, nearest, offset);
        if reading.nearer.is_none() {
            return Err(refusal(partition, reader, offset));
        }
        reading.note_offsets(partition, reader);
        return Ok(None);
    }
    reading.diverging = divergence(partition, wanted, reader)?;
    if reading.diverging.is_some() {
        reading.note_offsets(partition, reader);
        return Ok(None);
    }
    let Reader::Follower(follower) = reader else {
        reading.note_offsets(partition, reader);
        reading.nearer = partition.nearest(nearest.nearer(), offset);
        return Ok(reading.nearer.is_none().then_some(Admitted {
            is_far_behind: false,
        }));
    };
    let is_awaited = count(partition, epoch, follower, wanted)?;
    // Read the offsets after `count`, which may have raised the high watermark.
    reading.note_offsets(partition, reader);
    let is_far_behind = !is_awaited && offset < reading.high_watermark;
    if is_far_behind {
        reading.held_back = partition.pause_of_sending();
        if !reading.held_back.is_zero() {
            partition.update(|it| it.held_back(follower.broker));
            return Ok(None);
        }
    }
    Ok(Some(Admitted { is_far_behind }))
}

/// The first offset that `reader` may read.
fn first_offset(partition: &Partition, reader: Reader) -> i64 {
    match reader {
        Reader::Follower(_) => partition.local_start().0,
        _ => partition.log_start(),
    }
}

/// The leader, if a consumer asks this follower for an offset below its log. The leader has that
/// offset in the remote segments, or says that it is out of range.
fn leader_for_old_offset(
    partition: &Partition,
    reader: Reader,
    nearest: &Nearest,
    offset: i64,
) -> Option<BrokerId> {
    let is_client = matches!(reader, Reader::ReadUncommitted | Reader::ReadCommitted);
    let leader = partition.state(ReplicaState::following)?.leader;
    let is_reached = !nearest.lost_leaders.contains(&leader);
    let is_old = is_evicted(partition, offset) || offset < partition.log_start();
    (is_client && nearest.reads_followers && is_reached && is_old).then_some(leader)
}

/// The error for an offset that this replica does not serve.
fn refusal(partition: &Partition, reader: Reader, offset: i64) -> ErrorCode {
    let is_client = matches!(reader, Reader::ReadUncommitted | Reader::ReadCommitted);
    if is_client && partition.mirror().is_beyond_source(offset) {
        return ErrorCode::OffsetOutOfRange;
    }
    ErrorCode::NotLeaderOrFollower
}

/// Whether this replica answers a fetch from `offset`. This broker led the partition at the lookup,
/// but may have lost it during a long poll.
fn serves(partition: &Partition, reader: Reader, nearest: &Nearest, offset: i64) -> bool {
    // A follower that is cut off may never learn that it has left the ISR.
    let waits_in_vain = || {
        let following = partition.state(ReplicaState::following);
        following.is_some_and(|it| nearest.lost_leaders.contains(&it.leader))
            && partition.high_watermark() <= offset
    };
    let purpose = match reader {
        Reader::Follower(_) => Purpose::Replication,
        _ if nearest.reads_followers && !is_evicted(partition, offset) && !waits_in_vain() => {
            Purpose::NearestFetch(offset)
        }
        _ => Purpose::Fetch(offset),
    };
    partition.serves(purpose).is_ok()
}

/// Whether `offset` may be in the remote segments. Only the leader knows where they begin and end.
pub(super) fn is_evicted(partition: &Partition, offset: i64) -> bool {
    offset < partition.local_start().0 && partition.tier().is_tiered()
}

/// Records a follower's progress, after its log was found to match ours. Returns whether commits
/// wait for this follower.
fn count(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    follower: FollowerIdentity,
    wanted: &Wanted,
) -> Result<bool, ErrorCode> {
    let view = partition.view();
    let log = wanted.follower_log();
    let is_outside = log.end < view.local_start().0 || view.log_end_offset() < log.end;
    // An empty log after remote segments has an epoch, which was compared.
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
    if is_follower && moved::cannot_compare(partition, wanted) {
        return Err(ErrorCode::OffsetOutOfRange);
    }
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
