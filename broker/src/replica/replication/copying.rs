//! Applies a leader's fetch response to the local logs: appends, truncates, or starts an empty log
//! at another offset.
//!
//! The fetcher's own thread makes the short appends. Long ones run in parallel on the disk pool.
//! The recovery points are written once, before all truncations of a response.

use std::sync::Arc;

use odradek_protocol::{
    ErrorCode, LeaderEpoch,
    messages::fetch::{EpochEndOffset, FetchResponse, PartitionData},
    records::Batches,
};
use odradek_replication::confirmed::confirmed_batches;
use odradek_storage::{error::LogError, history::HistoryState, purge_point::PurgePoint};
use tokio::{sync::oneshot, time::Instant};

use super::session::{FetchSession, Followed, Key};
use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::{FetcherThread, SERIAL_TIME_MAX},
    replica::{
        cuts::{end_after_truncation, prepare_cuts},
        partition::{
            Partition,
            following::{FollowError, LeaderOffsets, Source},
            truncation::Truncation,
        },
        replicas::Replicas,
    },
};

/// The result for one partition of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Copied {
    /// The response was applied. `has_changed` is true if the log's start or end has moved.
    Done { has_changed: bool },
    /// The partition has another leader or epoch now, or is closed.
    Outdated,
    /// An error. The partition is tried again later.
    Failed,
}

/// The action that the leader's response requires for one partition.
enum Demand {
    Append(Fetched),
    /// Remove all records from this offset on.
    CutAt(i64),
    /// Remove all records, and continue at this offset.
    StartOverAt(i64),
    /// The leader's log starts inside its first batch. Start again at the base offset of that
    /// batch, and append the batch at once. The leader would refuse a fetch from the base offset,
    /// which is below the leader's log start.
    StartOverWith(i64, Fetched),
    /// Remove all records, and continue at the tiered end with the state of the history.
    StartAfterHistory(i64, Box<HistoryState>),
    /// No action: the leader returned an error.
    Nothing(ErrorCode),
    /// No action: the leader may lack committed records of this replica.
    Refuse,
}

/// The batches of one partition in a response, with the facts about the leader's log.
struct Fetched {
    records: bytes::Bytes,
    told: LeaderOffsets,
    source: Source,
}

impl Fetched {
    /// Returns the log end. Blocks.
    fn append_to(self, partition: &Arc<Partition>, epoch: LeaderEpoch) -> Result<i64, FollowError> {
        if !self.records.is_empty() {
            partition.prepare_copy(epoch, self.source)?;
        }
        partition.append_fetched(epoch, self.records, self.told)
    }
}

type Doing = oneshot::Receiver<Result<i64, FollowError>>;

/// Applies `response` to the partitions that `session` follows.
pub(super) async fn take_over(
    replicas: &Arc<Replicas>,
    session: &FetchSession,
    response: FetchResponse,
    thread: Option<&FetcherThread>,
) -> Vec<(Key, Copied)> {
    let began = Instant::now();
    let (mut doing, mut cuts, mut copied) = (Vec::new(), Vec::new(), Vec::new());
    for topic in response.responses {
        for data in topic.partitions {
            let key = (topic.topic_id, data.partition_index);
            // Partitions that were not requested are ignored.
            let Some(followed) = session.get(key) else {
                continue;
            };
            let demand = demand(followed, &data);
            // This check must come after `demand`, whose result may depend on damage that was just
            // found.
            if followed.partition.must_report_damage() {
                replicas.services.resign(followed.partition.identity());
                copied.push((
                    key,
                    failed(followed, &"the damaged replica may still be elected"),
                ));
                continue;
            }
            match demand {
                Demand::Append(fetched) => {
                    let job = append_job(replicas, followed, fetched);
                    let is_short =
                        began.elapsed() < SERIAL_TIME_MAX && !followed.partition.append_may_wait();
                    match thread.filter(|_| is_short) {
                        Some(thread) => {
                            copied.push((key, outcome(followed, thread.run(job).await.ok())));
                        }
                        None => doing.push((key, followed, replicas.services.pool.submit(job))),
                    }
                }
                Demand::Nothing(code) => copied.push((key, failed(followed, &code))),
                Demand::Refuse => {
                    let reason = "this replica disputes the leader's log";
                    copied.push((key, failed(followed, &reason)));
                }
                cut => cuts.push((key, followed, cut)),
            }
        }
    }
    doing.extend(cut_all(replicas, cuts, &mut copied).await);
    for (key, followed, done) in doing {
        copied.push((key, outcome(followed, done.await.ok())));
    }
    copied
}

/// Counts the received bytes, and returns the blocking work.
fn append_job(
    replicas: &Replicas,
    followed: &Followed,
    fetched: Fetched,
) -> impl FnOnce() -> Result<i64, FollowError> + use<> {
    let records = &fetched.records;
    let (partition, epoch) = (Arc::clone(&followed.partition), followed.following.epoch);
    replicas
        .services
        .metrics
        .replication_bytes_in
        .inc_by(records.len() as u64);
    partition.receives(records.len());
    move || fetched.append_to(&partition, epoch)
}

/// Writes the lower recovery points and log starts, and then starts the truncations.
async fn cut_all<'a>(
    replicas: &Arc<Replicas>,
    cuts: Vec<(Key, &'a Followed, Demand)>,
    copied: &mut Vec<(Key, Copied)>,
) -> Vec<(Key, &'a Followed, Doing)> {
    if cuts.is_empty() {
        return Vec::new();
    }
    let mut planned = Vec::new();
    for (_, followed, cut) in &cuts {
        let partition = &*followed.partition;
        let end = match cut {
            Demand::CutAt(offset) => end_after_truncation(replicas, partition, *offset).await,
            Demand::StartOverAt(offset)
            | Demand::StartOverWith(offset, _)
            | Demand::StartAfterHistory(offset, _) => *offset,
            Demand::Append(_) | Demand::Nothing(_) | Demand::Refuse => continue,
        };
        planned.push((partition, followed.following.epoch, end));
    }
    if !prepare_cuts(replicas, &planned).await {
        copied.extend(cuts.iter().map(|(key, ..)| (*key, Copied::Failed)));
        return Vec::new();
    }
    let begin = |(key, followed, cut): (Key, &'a Followed, Demand)| {
        let (partition, epoch) = (Arc::clone(&followed.partition), followed.following.epoch);
        let doing = replicas.services.pool.upkeep(move || match cut {
            Demand::StartOverAt(offset) => {
                partition.counting_loss(|| partition.start_over(epoch, offset))
            }
            Demand::StartOverWith(offset, fetched) => {
                partition.start_over(epoch, offset)?;
                fetched.append_to(&partition, epoch)
            }
            Demand::StartAfterHistory(offset, state) => {
                partition.start_after_history(epoch, offset, *state)
            }
            Demand::CutAt(offset) => partition.counting_loss(|| partition.truncate(epoch, offset)),
            Demand::Append(..) | Demand::Nothing(_) | Demand::Refuse => {
                Ok(partition.view().log_end_offset())
            }
        });
        (key, followed, doing)
    };
    cuts.into_iter().map(begin).collect()
}

fn outcome(followed: &Followed, done: Option<Result<i64, FollowError>>) -> Copied {
    match done {
        Some(Ok(log_end)) => {
            let view = followed.partition.view();
            // The state of a history gives an empty log an epoch, and may move no offset.
            let has_new_epoch = !followed.told_epoch && view.epoch_of_last_record().is_some();
            let has_changed = has_new_epoch || (view.local_start().0, log_end) != followed.told;
            Copied::Done { has_changed }
        }
        // The broker is stopping, the epoch is over, or the partition is closed.
        None | Some(Err(FollowError::EpochOver | FollowError::Closed)) => Copied::Outdated,
        Some(Err(error)) => {
            if matches!(&error, FollowError::Log(error) if matches!(**error, LogError::Read(_))) {
                // Damage may have stopped a truncation.
                followed.partition.examine_all_later();
            }
            failed(followed, &ErrorChain(&error))
        }
    }
}

/// Logs the error, unless the partition's leader or epoch has changed.
fn failed(followed: &Followed, reason: &dyn std::fmt::Display) -> Copied {
    if !followed.is_current() {
        return Copied::Outdated;
    }
    let partition = followed.partition.identity();
    let leader = followed.following.leader;
    if followed.is_failing_long() {
        tracing::warn!(%partition, %leader, %reason, "copying a partition fails repeatedly");
    } else {
        tracing::debug!(%partition, %leader, %reason, "cannot copy a partition");
    }
    Copied::Failed
}

/// Decides what to do with one partition of a response.
fn demand(followed: &Followed, data: &PartitionData) -> Demand {
    let (partition, epoch) = (&followed.partition, followed.following.epoch);
    if partition.disputes(epoch) {
        return Demand::Refuse;
    }
    let diverges = 0 <= data.diverging_epoch.end_offset;
    let leader_high_watermark = data.high_watermark;
    let demand = demand_of_leader(followed, data);
    if let Demand::CutAt(offset)
    | Demand::StartOverAt(offset)
    | Demand::StartAfterHistory(offset, _) = demand
    {
        let truncation = Truncation {
            offset,
            diverges,
            leader_high_watermark,
        };
        if !partition.may_truncate(epoch, truncation) {
            return Demand::Refuse;
        }
        if diverges {
            partition.diverges_from(epoch, offset);
        }
    }
    demand
}

/// The action that makes this log the same as the leader's.
fn demand_of_leader(followed: &Followed, data: &PartitionData) -> Demand {
    let partition = &followed.partition;
    let (view, end) = (partition.view(), partition.sound_end());
    match data.error_code {
        ErrorCode::None => {}
        // The follower's log starts again only if it is empty, or if the leader has deleted all
        // records that the follower has. In all other cases the leader was just elected and is not
        // ready.
        ErrorCode::OffsetOutOfRange
            if 0 <= data.log_start_offset
                && (end < data.log_start_offset
                    || view.epoch_of_last_record_below(end).is_none()) =>
        {
            return Demand::StartOverAt(data.log_start_offset);
        }
        // No leader has had the epoch of the last record yet, so the disk has changed that epoch.
        ErrorCode::OffsetOutOfRange
            if Some(followed.following.epoch) < view.epoch_of_last_record_below(end) =>
        {
            if let Some(possible) = view.end_offset_for_epoch(followed.following.epoch) {
                partition.report_damage(possible.end_offset);
            }
            return Demand::Nothing(data.error_code);
        }
        ErrorCode::OffsetMovedToTieredStorage => return after_history(partition, data),
        code => return Demand::Nothing(code),
    }
    if 0 <= data.diverging_epoch.end_offset {
        return Demand::CutAt(parting(partition, &data.diverging_epoch));
    }
    if end < view.log_end_offset() {
        // Both logs agree below `end`. The records of this log from `end` on may be damaged.
        return Demand::CutAt(end);
    }
    let Some(records) = confirmed_batches(data, end) else {
        return Demand::Nothing(ErrorCode::CorruptMessage);
    };
    let told = LeaderOffsets {
        high_watermark: data.high_watermark,
        log_start: data.log_start_offset,
    };
    let purge_point = PurgePoint {
        offset: data.compacted.purge_offset,
        id: data.compacted.purge_id,
    };
    if view.may_have_missed(purge_point) {
        return copy_again(followed, purge_point, told.log_start);
    }
    // Only an empty log must look at the first batch.
    let first = (view.local_start().0 == end).then(|| Batches::new(records.clone()).next());
    let first = first.flatten().and_then(Result::ok);
    let first_offset = first.map_or(end, |first| first.header().base_offset);
    let first_epoch = LeaderEpoch::from_wire(data.compacted.first_epoch);
    let source = Source {
        purge_point,
        gap_epoch: first_epoch.filter(|_| end < first_offset),
    };
    let fetched = Fetched {
        records,
        told,
        source,
    };
    if first_offset < end {
        return Demand::StartOverWith(first_offset, fetched);
    }
    Demand::Append(fetched)
}

/// The action for a log that need not copy the history. Until this broker knows of the history, its
/// log would not keep the state.
fn after_history(partition: &Partition, data: &PartitionData) -> Demand {
    let state = HistoryState::decode(&data.history_state, partition.view().producer_limits());
    let start = partition.in_bucket().history_start();
    match state.filter(|_| start.is_some_and(|start| start < data.log_start_offset)) {
        Some(state) => Demand::StartAfterHistory(data.log_start_offset, Box::new(state)),
        None => Demand::Nothing(data.error_code),
    }
}

/// The action for a log that may need a tombstone or a marker which the leader has purged.
fn copy_again(followed: &Followed, purge_point: PurgePoint, leader_log_start: i64) -> Demand {
    let partition = &followed.partition;
    if !partition.missed_purge(followed.following.epoch) {
        return Demand::Refuse;
    }
    tracing::info!(
        partition = %partition.identity(),
        log_end = partition.view().log_end_offset(),
        purged_to = purge_point.offset,
        "the leader has removed tombstones or markers that this replica lacks: copying the whole \
         log again"
    );
    Demand::StartOverAt(leader_log_start)
}

/// The highest offset at which this log can still agree with the leader's. The leader has returned
/// an epoch and its end offset: the leader's highest epoch that is not above the last epoch of this
/// log (KIP-101). If this log has no records of that epoch, the logs agree at most up to the end of
/// the previous epoch. The next response then gives an earlier end.
fn parting(partition: &Partition, leaders: &EpochEndOffset) -> i64 {
    let view = partition.view();
    let epoch = LeaderEpoch::from_wire(leaders.epoch);
    let ours = epoch.and_then(|epoch| view.end_offset_for_epoch(epoch));
    let parting = match ours {
        Some(ours) if Some(ours.epoch) == epoch => ours.end_offset.min(leaders.end_offset),
        Some(ours) => ours.end_offset,
        None => leaders.end_offset,
    };
    parting.min(partition.sound_end())
}
