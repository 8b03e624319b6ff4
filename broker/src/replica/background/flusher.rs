//! The background flusher: it flushes every partition at least once per interval, so that a start
//! after a crash has little to read. It begins earlier when too many bytes or files are unflushed.
//!
//! Partitions are flushed the largest first, and with as few at a time as the round's schedule
//! allows: each running flush delays the journal's syncs and the reads of appends. A round over all
//! partitions also frees the journal. The flusher sleeps while nothing is appended, and the next
//! append [wakes](crate::replica::partition::wakeups) it.
//!
//! After a failed flush the log engine takes the log directory offline, and the flusher does not
//! try again.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use odradek_storage::error::LogError;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::Work,
    replica::{
        partition::{Partition, wakeups::Wake},
        replicas::Replicas,
    },
};

/// After this many flushed bytes the recovery points are written, even if other partitions are not
/// flushed yet. If the broker dies during a long flush, the next start need not read the finished
/// part again.
const CHECKPOINT_BYTES: u64 = 64 << 20;

/// The pause between two rounds if the first has left too many bytes unflushed. The bytes may
/// belong to a flush that a writer runs.
const ROUND_PAUSE: Duration = Duration::from_millis(2);

/// A round should take at most this long, or a third of the flush interval.
const ROUND: Duration = Duration::from_secs(5);

/// A round compares its progress with its schedule at least this often.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Flushes until `shutdown`. The manager flushes the rest when it stops.
pub(in crate::replica) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    tokio::join!(
        run_rounds(replicas, shutdown),
        keep_deadlines(replicas, shutdown)
    );
}

async fn run_rounds(replicas: &Replicas, shutdown: &CancellationToken) {
    let flow = &replicas.services.flow;
    let wakeups = &replicas.services.wakeups;
    let config = &replicas.config.storage;
    let files = &replicas.logs.context.files;
    let journal = &replicas.logs.context.journal;
    let mut deadline = None;
    loop {
        let mut is_due = false;
        tokio::select! {
            biased; // Constant load must not postpone the interval.
            () = shutdown.cancelled() => return,
            () = at(deadline) => {
                deadline = None;
                is_due = true;
                wakeups.listen_again();
            }
            () = wakeups.wait_for(Wake::FlushLater) => {
                let wait = config.flush_interval.saturating_sub(schedule(replicas));
                deadline.get_or_insert_with(|| Instant::now() + wait);
            }
            () = wakeups.wait_for(Wake::FlushNow) => {}
            () = sleep(ROUND_PAUSE), if flow.needs_flush() => {}
        }
        if is_due || files.needs_flush() || journal.needs_checkpoint() {
            flush_all(replicas, shutdown).await;
        } else if flow.needs_flush() && !flow.should_flush_wait() {
            flush_largest(replicas, flow.flush_bytes() / 4, shutdown).await;
        }
    }
}

/// Flushes all partitions with new records, and frees their entries in the journal.
async fn flush_all(replicas: &Replicas, shutdown: &CancellationToken) {
    let journal = Arc::clone(&replicas.logs.context.journal);
    let checkpoint = journal.begin_checkpoint();
    flush_largest(replicas, 0, shutdown).await;
    let Some(checkpoint) = checkpoint.filter(|_| !shutdown.is_cancelled()) else {
        return;
    };
    let finish = move || journal.finish_checkpoint(checkpoint);
    match replicas.services.pool.submit_as(Work::Flush, finish).await {
        // The failure of the log directory was logged when it happened.
        Ok(Ok(_) | Err(LogError::Offline)) | Err(_) => {}
        // The next sync writes the header.
        Ok(Err(error)) if error.is_no_space() => replicas.services.start_syncs(),
        Ok(Err(error)) => tracing::error!(error = %ErrorChain(&error), "cannot free the journal"),
    }
}

/// Flushes each partition when its `flush.ms` has passed.
async fn keep_deadlines(replicas: &Replicas, shutdown: &CancellationToken) {
    let deadlines = &replicas.services.flush_deadlines;
    let running_max = replicas.services.pool.threads_max(Work::Flush);
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased; // Shutdown first.
            () = shutdown.cancelled() => break,
            Some(()) = running.next() => {}
            () = at(deadlines.first()), if running.len() < running_max => {
                let due = deadlines.take_due(Instant::now()).and_then(|it| it.upgrade());
                running.extend(due.map(|partition| flush(replicas, partition)));
            }
            () = deadlines.added() => {}
        }
    }
    running.count().await;
}

/// Flushes the partitions with new records, except for the smallest ones, which together have
/// fewer than `spared_bytes`.
async fn flush_largest(replicas: &Replicas, spared_bytes: u64, shutdown: &CancellationToken) {
    let flow = &replicas.services.flow;
    let dirty = replicas.online().into_iter().filter(|it| it.needs_flush());
    let mut dirty: Vec<_> = dirty.map(|it| (it.bytes_to_flush(), it)).collect();
    dirty.sort_by_key(|(bytes, _)| Reverse(*bytes));
    let mut left: u64 = dirty.iter().map(|(bytes, _)| bytes).sum();
    let began = Instant::now();
    let count = dirty.len();
    let mut running = FuturesUnordered::new();
    let mut checkpointed = flow.flushed_bytes();
    let mut round_bytes = 0;
    let mut round_partitions = 0;
    for (bytes, partition) in dirty {
        if left < spared_bytes || shutdown.is_cancelled() {
            break;
        }
        left -= bytes;
        round_bytes += bytes;
        round_partitions += 1;
        running.push(flush(replicas, partition));
        loop {
            let done = round_partitions - running.len();
            if running.len() < running_max(replicas, began, count, done) {
                break;
            }
            let _ = timeout(LOOK_EVERY, running.next()).await;
            ask_for_checkpoint(replicas, &mut checkpointed);
        }
    }
    while running.next().await.is_some() {
        ask_for_checkpoint(replicas, &mut checkpointed);
    }
    flow.flushed_round(round_bytes, round_partitions as u64, began.elapsed());
    replicas.services.wakeups.wake(Wake::RecoveryPoints);
}

/// The time that a round may take. It begins so much before the end of the flush interval.
fn schedule(replicas: &Replicas) -> Duration {
    ROUND.min(replicas.config.storage.flush_interval / 3)
}

/// How many flushes may run at a time in a round of `count` partitions, of which `done` are done:
/// one, and one more for each that is late. All threads help if appends are about to wait.
fn running_max(replicas: &Replicas, began: Instant, count: usize, done: usize) -> usize {
    let config = &replicas.config.storage;
    let context = &replicas.logs.context;
    let threads = replicas.services.pool.threads_max(Work::Flush);
    let is_journal_full = config.journal_bytes / 4 * 3 < context.journal.used_bytes();
    if is_journal_full || context.files.needs_flush() {
        return threads;
    }
    let due = count as f64 * began.elapsed().div_duration_f64(schedule(replicas));
    let late = (due as usize).saturating_sub(done);
    let pressed = threads as f64 * replicas.services.flow.flush_pressure();
    late.max(pressed as usize).saturating_add(1).min(threads)
}

/// Has the recovery points written, if enough was flushed since the count was `checkpointed`.
fn ask_for_checkpoint(replicas: &Replicas, checkpointed: &mut u64) {
    let flow = &replicas.services.flow;
    if *checkpointed + CHECKPOINT_BYTES <= flow.flushed_bytes() {
        *checkpointed = flow.flushed_bytes();
        replicas.services.wakeups.wake(Wake::RecoveryPoints);
    }
}

/// Flushes one partition while appends continue.
pub(in crate::replica) async fn flush(replicas: &Replicas, partition: Arc<Partition>) {
    let flushed = Arc::clone(&partition);
    let pool = &replicas.services.pool;
    let done = pool.submit_as(Work::Flush, move || flushed.flush_in_background());
    if let Ok(Err(error)) = done.await {
        tracing::error!(
            partition = %partition.identity(),
            error = %ErrorChain(&error),
            "cannot flush a partition in the background"
        );
    }
}

/// Resolves at `deadline`, or never if it is `None`.
async fn at(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
#[path = "flusher_tests.rs"]
mod tests;
