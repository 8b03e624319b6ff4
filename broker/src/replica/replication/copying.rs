//! Applies a leader's fetch response to the local logs: appends, truncates, or starts an empty log
//! at another offset.
//!
//! The fetcher's own thread makes the short appends. Long ones run in parallel on the disk pool,
//! and so does the rest of a long response, in parts of the size that the disk has managed in time.
//! A partition whose append lasts leaves its fetcher, and returns when the append has ended.
//! The recovery points are written once, before all truncations of a response.

use std::{sync::Arc, time::Duration};

use odradek_protocol::{
    LeaderEpoch,
    messages::fetch::{FetchResponse, PartitionData},
};
use odradek_replication::state::{
    follow::{Demand, Fetched, Unusable},
    permits::TruncationPermit,
};
use odradek_storage::{arrivals::Arrivals, error::LogError, history::HistoryState};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    endpoints::FetcherKind,
    session::{FetchSession, Followed, Key},
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::{
        FetcherThread, SERIAL_TIME_MAX,
        pool::{JobLost, catch_panic},
    },
    replica::{
        cuts::{end_after_truncation, prepare_cuts},
        partition::{Partition, following::FollowError},
        replicas::Replicas,
    },
};

/// The commits of other partitions wait at most this long for a long append, or for a sync.
pub(super) const LONG_APPEND_WAIT: Duration = Duration::from_millis(20);

/// The result for one partition of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Copied {
    /// The response was applied. `has_changed` is true if the log's start or end has moved.
    Done { has_changed: bool },
    /// The partition has another leader or epoch now, or is closed.
    Outdated,
    /// The append still runs. The partition asks for a fetcher when it has ended.
    Unfinished,
    /// An error. The partition is tried again later.
    Failed,
}

/// A truncation that waits for the checkpoint files.
struct Truncating {
    permit: TruncationPermit,
    history: Option<HistoryState>,
    /// The producers of the leader's deleted batches, if the log is blank afterwards.
    producers: Option<HistoryState>,
    /// The batches to append afterwards.
    then: Option<Fetched>,
}

/// The work on one log.
enum Job {
    /// A blank log may first get the producers of the leader's deleted batches.
    Append(Fetched, Option<Box<HistoryState>>),
    Truncate(Box<Truncating>),
}

type LogEnd = Result<i64, FollowError>;
type Doing = oneshot::Receiver<LogEnd>;
type DoingPart = oneshot::Receiver<Vec<Result<LogEnd, JobLost>>>;

/// Applies `response` to the partitions that `session` follows.
pub(super) async fn take_over(
    replicas: &Arc<Replicas>,
    session: &FetchSession,
    kind: FetcherKind,
    response: FetchResponse,
    thread: Option<&FetcherThread>,
) -> Vec<(Key, Copied)> {
    let mut short = Vec::new();
    let mut long = Vec::new();
    let mut cuts = Vec::new();
    let count = response.responses.iter().map(|it| it.partitions.len());
    let mut copied = Vec::with_capacity(count.sum());
    let began = Instant::now();
    let mut is_late = false;
    let mut in_time = 0;
    for topic in response.responses {
        for data in topic.partitions {
            let key = (topic.topic_id, data.partition_index);
            // Partitions that were not requested are ignored.
            let Some(followed) = session.get(key) else {
                continue;
            };
            if !data.records.is_empty() && followed.has_moved() {
                // A compacted log would take the missing offsets for a gap.
                copied.push((
                    key,
                    failed(followed, &"the log has changed since the request"),
                ));
                continue;
            }
            match job(followed, &data) {
                Ok(Job::Append(fetched, producers)) => {
                    let has_records = !fetched.records.is_empty();
                    let is_first = producers.is_some()
                        || has_records && followed.partition.awaits_first_records();
                    let job = append_job(replicas, followed, fetched, producers);
                    if is_first || followed.partition.append_may_wait() {
                        long.push((key, followed, replicas.services.pool.submit(job)));
                    } else if let Some(thread) = thread.filter(|_| !is_late) {
                        copied.push((key, outcome(followed, thread.run(job).await.ok())));
                        is_late = SERIAL_TIME_MAX <= began.elapsed();
                        in_time += usize::from(has_records && !is_late);
                    } else {
                        short.push(((key, followed), job));
                    }
                }
                Ok(Job::Truncate(cut)) => cuts.push((key, followed, *cut)),
                Err(_) if is_restoring(&followed.partition) => copied.push((key, Copied::Failed)),
                Err(reason) => copied.push((key, failed(followed, &reason))),
            }
        }
    }
    let parts = submit_in_parts(replicas, short, in_time.max(1));
    let cutting = cut_all(replicas, cuts, &mut copied).await;
    for (partitions, done) in parts {
        let mut results = done.await.unwrap_or_default().into_iter();
        for (key, followed) in partitions {
            copied.push((key, outcome(followed, results.next().and_then(Result::ok))));
        }
    }
    for (key, followed, done) in cutting {
        copied.push((key, outcome(followed, done.await.ok())));
    }
    let deadline = began + LONG_APPEND_WAIT;
    for (key, followed, done) in long {
        copied.push((key, await_long(followed, done, deadline, kind).await));
    }
    copied
}

/// No commit waits for a replica that is behind, so its fetcher has time.
async fn await_long(
    followed: &Followed,
    mut done: Doing,
    deadline: Instant,
    kind: FetcherKind,
) -> Copied {
    if kind == FetcherKind::CatchUp {
        return outcome(followed, done.await.ok());
    }
    if let Ok(done) = timeout_at(deadline, &mut done).await {
        return outcome(followed, done.ok());
    }
    let partition = Arc::clone(&followed.partition);
    tokio::spawn(async move {
        // After a failure, the next attempt fails too, and reports it.
        let _ = done.await;
        partition.start_syncs();
        partition.follow();
    });
    Copied::Unfinished
}

/// Runs labelled jobs on the disk pool, `size` of them in a row on one thread.
fn submit_in_parts<L>(
    replicas: &Replicas,
    jobs: Vec<(L, impl FnOnce() -> LogEnd + Send + 'static)>,
    size: usize,
) -> Vec<(Vec<L>, DoingPart)> {
    let mut jobs = jobs.into_iter();
    let mut parts = Vec::new();
    while 0 < jobs.len() {
        let (labels, part): (Vec<_>, Vec<_>) = jobs.by_ref().take(size).unzip();
        let run = move || part.into_iter().map(catch_panic).collect();
        parts.push((labels, replicas.services.pool.submit(run)));
    }
    parts
}

/// Asks the replica's state what one partition of a response means.
fn job(followed: &Followed, data: &PartitionData) -> Result<Job, Unusable> {
    let partition = &followed.partition;
    let view = followed.partition.view();
    let demand = partition.update(|it| it.leader_answered(followed.following.epoch, data, view))?;
    let (_, state) = Arrivals::split_from(&data.history_state);
    let mut state = HistoryState::decode(state, view.producer_limits());
    let (permit, history, then) = match demand {
        Demand::Append(fetched) => {
            let producers = state.filter(|_| view.is_blank());
            return Ok(Job::Append(fetched, producers.map(Box::new)));
        }
        Demand::Truncate(permit) => (permit, None, None),
        Demand::RestartWith(permit, fetched) => (permit, None, Some(fetched)),
        Demand::RestartAfterHistory(permit) => {
            let history = state.take().ok_or(Unusable::Error(data.error_code))?;
            (permit, Some(history), None)
        }
        Demand::CopyAgain(permit) => {
            tracing::info!(
                partition = %partition.identity(),
                log_end = view.log_end_offset(),
                purged_to = data.compacted.purge_offset,
                "the leader has removed tombstones or markers that this replica lacks: copying the \
                 whole log again"
            );
            (permit, None, None)
        }
    };
    Ok(Job::Truncate(Box::new(Truncating {
        permit,
        history,
        producers: state,
        then,
    })))
}

/// Returns the log end. Blocks.
fn append(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    fetched: Fetched,
) -> Result<i64, FollowError> {
    if !fetched.records.is_empty() {
        partition.prepare_copy(epoch, &fetched.source)?;
    }
    partition.append_fetched(epoch, fetched.records, fetched.told)
}

/// Counts the received bytes, and returns the blocking work.
fn append_job(
    replicas: &Replicas,
    followed: &Followed,
    fetched: Fetched,
    producers: Option<Box<HistoryState>>,
) -> impl FnOnce() -> Result<i64, FollowError> + use<> {
    let records = &fetched.records;
    let partition = Arc::clone(&followed.partition);
    let epoch = followed.following.epoch;
    replicas
        .services
        .metrics
        .replication_bytes_in
        .inc_by(records.len() as u64);
    partition.receives(records.len());
    move || {
        if let Some(producers) = producers {
            partition.adopt_producers(epoch, *producers)?;
        }
        partition.watch_copy(|| append(&partition, epoch, fetched))
    }
}

/// Writes the lower recovery points and log starts, and then starts the truncations.
async fn cut_all<'a>(
    replicas: &Arc<Replicas>,
    cuts: Vec<(Key, &'a Followed, Truncating)>,
    copied: &mut Vec<(Key, Copied)>,
) -> Vec<(Key, &'a Followed, Doing)> {
    if cuts.is_empty() {
        return Vec::new();
    }
    let mut planned = Vec::new();
    for (_, followed, cut) in &cuts {
        let partition = &*followed.partition;
        let end = end_after_truncation(replicas, partition, cut.permit.cut()).await;
        planned.push((partition, &cut.permit, end));
    }
    if !prepare_cuts(replicas, &planned).await {
        copied.extend(cuts.iter().map(|(key, ..)| (*key, Copied::Failed)));
        return Vec::new();
    }
    let begin = |(key, followed, cut): (Key, &'a Followed, Truncating)| {
        let partition = Arc::clone(&followed.partition);
        let epoch = followed.following.epoch;
        let doing = replicas.services.pool.upkeep(move || {
            let log_end = partition.truncate(cut.permit, cut.history)?;
            if let Some(producers) = cut.producers {
                partition.adopt_producers(epoch, producers)?;
            }
            cut.then
                .map_or(Ok(log_end), |it| append(&partition, epoch, it))
        });
        (key, followed, doing)
    };
    cuts.into_iter().map(begin).collect()
}

fn outcome(followed: &Followed, done: Option<Result<i64, FollowError>>) -> Copied {
    match done {
        Some(Ok(log_end)) => {
            let view = followed.partition.view();
            // The state of remote segments gives an empty log an epoch, and may move no offset.
            let has_new_epoch = !followed.told_epoch && view.epoch_of_last_record().is_some();
            let has_changed = has_new_epoch || (view.local_start().0, log_end) != followed.told;
            Copied::Done { has_changed }
        }
        // The broker is stopping, the epoch is over, or the partition is closed.
        None | Some(Err(FollowError::EpochOver | FollowError::Closed)) => Copied::Outdated,
        Some(Err(error)) => {
            if matches!(&error, FollowError::Log(error) if matches!(**error, LogError::Read(_))) {
                // Corruption may have stopped a truncation.
                followed.partition.scrub().examine_all_later();
            }
            failed(followed, &ErrorChain(&error))
        }
    }
}

/// The leader of a restored topic refuses fetches until it has the records, which needs no warning.
fn is_restoring(partition: &Partition) -> bool {
    partition
        .tier()
        .pointer()
        .is_some_and(|it| it.is_restoring())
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
