//! The background flusher: it flushes every partition at least once per interval, so that a start
//! after a crash has little to read. It begins earlier when too many bytes or files are unflushed.
//!
//! Partitions are flushed in parallel, the largest first. The flusher sleeps while nothing is
//! appended: [`Unflushed`](crate::replica::partition::unflushed) wakes it at the next append. A
//! round over all partitions also frees the journal.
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
        partition::{Partition, unflushed::Wake},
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

/// A round begins with this many flushes at a time. After the writeback they are usually short.
const RUNNING_MIN: usize = 4;

/// A round runs one more flush at a time whenever it has lasted this much longer.
const WIDEN_EVERY: Duration = Duration::from_millis(200);

/// Flushes until `shutdown`. The manager flushes the rest when it stops.
pub(in crate::replica) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    tokio::join!(
        run_rounds(replicas, shutdown),
        keep_deadlines(replicas, shutdown)
    );
}

async fn run_rounds(replicas: &Replicas, shutdown: &CancellationToken) {
    let (unflushed, config) = (&replicas.services.unflushed, &replicas.config.storage);
    let (files, journal) = (&replicas.logs.context.files, &replicas.logs.context.journal);
    let (mut deadline, mut is_due) = (None, false);
    loop {
        tokio::select! {
            biased; // Constant load must not postpone the interval.
            () = shutdown.cancelled() => return,
            () = at(deadline) => {
                (deadline, is_due) = (None, true);
                unflushed.listen_again();
            }
            () = unflushed.wait_for(Wake::FlushLater) => {
                deadline.get_or_insert_with(|| Instant::now() + config.flush_interval);
            }
            () = unflushed.wait_for(Wake::FlushNow) => {}
            () = sleep(ROUND_PAUSE), if is_due || unflushed.are_many() => {}
        }
        let may_flush = !unflushed.is_disk_behind();
        if files.needs_flush() || journal.needs_checkpoint() || is_due && may_flush {
            is_due = false;
            flush_all(replicas, shutdown).await;
        } else if unflushed.are_many() && may_flush {
            flush_largest(replicas, config.flush_bytes / 4, shutdown).await;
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
        Ok(Err(error)) => tracing::error!(error = %ErrorChain(&error), "cannot free the journal"),
    }
}

/// Flushes each partition when its `flush.ms` has passed.
async fn keep_deadlines(replicas: &Replicas, shutdown: &CancellationToken) {
    let unflushed = &replicas.services.unflushed;
    let running_max = replicas.services.pool.threads_max(Work::Flush);
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased; // Shutdown first.
            () = shutdown.cancelled() => break,
            Some(()) = running.next() => {}
            () = at(unflushed.first_due()), if running.len() < running_max => {
                let due = unflushed.take_due(Instant::now()).and_then(|it| it.upgrade());
                running.extend(due.map(|partition| flush(replicas, partition)));
            }
            () = unflushed.wait_for(Wake::Deadline) => {}
        }
    }
    running.count().await;
}

/// Flushes the partitions with new records, except for the smallest ones, which together have
/// fewer than `spared_bytes`.
async fn flush_largest(replicas: &Replicas, spared_bytes: u64, shutdown: &CancellationToken) {
    let unflushed = &replicas.services.unflushed;
    let dirty = replicas.online().into_iter().filter(|it| it.needs_flush());
    let mut dirty: Vec<_> = dirty.map(|it| (it.bytes_to_flush(), it)).collect();
    dirty.sort_by_key(|(bytes, _)| Reverse(*bytes));
    let mut left: u64 = dirty.iter().map(|(bytes, _)| bytes).sum();
    let (began, threads) = (
        Instant::now(),
        replicas.services.pool.threads_max(Work::Flush),
    );
    let running_max = || {
        if unflushed.is_flush_urgent() || replicas.logs.context.files.needs_flush() {
            return threads;
        }
        let more = began.elapsed().as_millis() / WIDEN_EVERY.as_millis();
        threads.min(RUNNING_MIN + more as usize)
    };
    let (mut running, mut checkpointed) = (FuturesUnordered::new(), unflushed.flushed());
    for (bytes, partition) in dirty {
        if left < spared_bytes || shutdown.is_cancelled() {
            break;
        }
        left -= bytes;
        running.push(flush(replicas, partition));
        while running_max() <= running.len() {
            let _ = timeout(WIDEN_EVERY, running.next()).await;
            ask_for_checkpoint(replicas, &mut checkpointed);
        }
    }
    while running.next().await.is_some() {
        ask_for_checkpoint(replicas, &mut checkpointed);
    }
    unflushed.wake(Wake::RecoveryPoints);
}

/// Has the recovery points written, if enough was flushed since the count was `checkpointed`.
fn ask_for_checkpoint(replicas: &Replicas, checkpointed: &mut u64) {
    let unflushed = &replicas.services.unflushed;
    if *checkpointed + CHECKPOINT_BYTES <= unflushed.flushed() {
        *checkpointed = unflushed.flushed();
        unflushed.wake(Wake::RecoveryPoints);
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
