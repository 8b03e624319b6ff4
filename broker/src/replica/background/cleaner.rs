//! Schedules the compaction of this broker's logs, and limits its speed.
//!
//! Each thread for compaction cleans one log at a time. The thread chooses the due log with the
//! highest dirty ratio. If no log is due, the thread looks again after `log.cleaner.backoff.ms`.
//! Appends, reads and flushes go on meanwhile.
//!
//! **Invariants:**
//! - If a log cannot be cleaned, the broker reports it (log, metrics, admin port) and tries again
//!   after growing pauses. Other logs are cleaned meanwhile.
//!
//! The state of each partition is in
//! [`PartitionCleaning`](crate::replica::partition::cleaning::PartitionCleaning). The log engine
//! does the compaction itself.

use std::{cmp::Ordering, sync::Arc, thread, time::Duration};

use odradek_storage::{
    checkpoint::Checkpoint,
    cleaner::{
        CleanError, CleanLimits, Cleaned, Supervisor,
        plan::{Cleanable, Standing},
    },
    config::LogConfig,
    retention::PendingDeletion,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{
        flow::WriterKind,
        partition::{Partition, cleaning::Progress},
        replicas::Replicas,
    },
    telemetry::metrics::Metrics,
};

/// A thread that must slow down sleeps in steps of this length, so that it notices a shutdown.
const NAP: Duration = Duration::from_millis(50);

/// Compacts logs until `shutdown`.
pub(in crate::replica) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    let mut threads = JoinSet::new();
    for _ in 0..config(replicas).threads {
        threads.spawn(keep_cleaning(Arc::clone(replicas), shutdown.clone()));
    }
    while threads.join_next().await.is_some() {}
}

/// Controls one thread for compaction.
async fn keep_cleaning(replicas: Arc<Replicas>, shutdown: CancellationToken) {
    while !shutdown.is_cancelled() {
        let turn = {
            let replicas = Arc::clone(&replicas);
            let shutdown = shutdown.clone();
            let pool = Arc::clone(&replicas.services.pool);
            pool.clean(move || take_turn(&replicas, &shutdown))
        };
        tokio::select! {
            // Shutdown first. A running compaction notices the shutdown, too.
            biased;
            () = shutdown.cancelled() => return,
            cleaned = turn => if cleaned == Ok(true) { continue },
        }
        tokio::select! {
            biased;
            () = shutdown.cancelled() => {}
            () = sleep(config(&replicas).backoff) => {}
        }
    }
}

/// Cleans the due log with the highest dirty ratio. Returns `false` if no log is due, or if the
/// compaction was stopped. Blocks.
fn take_turn(replicas: &Arc<Replicas>, shutdown: &CancellationToken) -> bool {
    let Some(task) = choose(replicas) else {
        return false;
    };
    let partition = Arc::clone(&task.partition);
    let planned = task.planned;
    let began = Instant::now();
    let expiry_ms = replicas.clock().now_for_expiry();
    let mut throttle = Throttle {
        replicas,
        partition: &partition,
        planned,
        shutdown,
        began,
        bytes: 0,
        trusts_time: expiry_ms.is_some(),
    };
    let config = config(replicas);
    let limits = CleanLimits {
        map_bytes: config.map_bytes / config.threads.max(1),
        map_load_factor: config.map_load_factor,
    };
    let now_ms = expiry_ms.unwrap_or_else(|| replicas.now_ms());
    let cleaner = partition.cleaning().cleaner();
    let cleaned = cleaner.clean(&task.cleanable, &task.config, limits, now_ms, &mut throttle);
    drop(task);
    match cleaned {
        Ok(cleaned) => succeeded(replicas, &partition, planned, cleaned, began.elapsed()),
        // The broker is stopping, or the log was deleted or truncated. That is no failure.
        Err(CleanError::Stopped) => return false,
        Err(error) => failed(replicas, &partition, &error),
    }
    true
}

/// A log to be cleaned. No other thread can take the log until the `Task` is dropped.
struct Task {
    partition: Arc<Partition>,
    config: Arc<LogConfig>,
    planned: Progress,
    cleanable: Cleanable,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.partition.cleaning().release();
    }
}

/// Looks at every log, and takes the due log with the highest dirty ratio.
fn choose(replicas: &Arc<Replicas>) -> Option<Task> {
    let now_ms = replicas.clock().monotonic_ms();
    let mut chosen: Option<Task> = None;
    let mut dirty_bytes = 0;
    let mut ratio_max = 0.0_f64;
    for partition in replicas.online() {
        let Some(task) = look(replicas, partition, now_ms) else {
            continue;
        };
        let ratio = task.cleanable.dirty_ratio();
        dirty_bytes += task.cleanable.dirty_bytes;
        ratio_max = ratio_max.max(ratio);
        let is_worse = |than: &Task| {
            let other = than.cleanable.dirty_ratio();
            ratio.partial_cmp(&other) == Some(Ordering::Greater)
        };
        if task.cleanable.is_due(&task.config)
            && task.partition.cleaning().may_be_tried(now_ms)
            && chosen.as_ref().is_none_or(is_worse)
        {
            chosen = Some(task);
        }
    }
    replicas
        .compaction_debt
        .found(dirty_bytes, ratio_max, now_ms);
    chosen
}

/// How much of one log is dirty; `None` if the topic has no compaction, another thread has the log,
/// or the log has failed.
fn look(replicas: &Arc<Replicas>, partition: Arc<Partition>, now_ms: i64) -> Option<Task> {
    let cleaning = partition.cleaning();
    let config = cleaning.config();
    // The bucket may have the values of the tombstones that would go.
    let compacts = config.cleanup_compact
        && !partition.tier().is_tiered()
        && !partition.tier().in_bucket().is_retention_held;
    if !compacts || partition.failure().is_some() || !cleaning.take() {
        return None;
    }
    let planned = cleaning.progress();
    if partition.high_watermark() < planned.restored_to {
        cleaning.release();
        return None;
    }
    let standing = Standing {
        cleaned_to: planned.cleaned_to,
        last_stable_offset: partition.last_stable(),
        // While the clock is in doubt, no record is older than `min.compaction.lag.ms`.
        now_ms: replicas.clock().now_for_expiry().unwrap_or(i64::MIN),
    };
    let cleanable = cleaning.cleaner().cleanable(&config, standing);
    let mut task = Task {
        partition,
        config,
        planned,
        cleanable: Cleanable::default(),
    };
    match cleanable {
        Ok(cleanable) => {
            task.cleanable = cleanable;
            Some(task)
        }
        Err(error) => {
            if task.partition.cleaning().may_be_tried(now_ms) {
                failed(replicas, &task.partition, &error);
            }
            None
        }
    }
}

fn succeeded(
    replicas: &Arc<Replicas>,
    partition: &Arc<Partition>,
    planned: Progress,
    cleaned: Cleaned,
    took: Duration,
) {
    partition.cleaning().succeeded(planned, cleaned.cleaned_to);
    if let Err(error) =
        replicas
            .checkpoints
            .write(Checkpoint::Cleaned, &replicas.logs.dir, &replicas.catalog)
    {
        // Without the checkpoint, the next start cleans this part again. That does no harm.
        tracing::warn!(error = %ErrorChain(&error), "cannot write the checkpoint of compaction");
    }
    metrics(replicas).log_cleaned(&cleaned, took);
    tracing::info!(
        partition = %partition.identity(),
        cleaned_to = cleaned.cleaned_to,
        bytes_before = cleaned.bytes_before,
        bytes_after = cleaned.bytes_after,
        key_memory_percent = (cleaned.map_utilization * 100.0).round() as u64,
        took_ms = took.as_millis() as u64,
        "log compacted"
    );
}

/// Reports a failure, and schedules the next attempt.
fn failed(replicas: &Arc<Replicas>, partition: &Arc<Partition>, error: &CleanError) {
    if partition.is_deleted() {
        return;
    }
    let backoff = config(replicas).backoff;
    let now_ms = replicas.clock().monotonic_ms();
    let reason = ErrorChain(error).to_string();
    // Count first, so that the counter includes every attempt that the admin port shows.
    metrics(replicas).cleaner_failures.inc();
    let is_damage = matches!(error, CleanError::Read(it) if it.needs_repair());
    let is_repaired = is_damage && partition.scrub().examine_all();
    let failure = partition.cleaning().failed(reason, backoff, now_ms);
    if is_repaired {
        // The examination has reported the corruption.
        return;
    }
    tracing::error!(
        partition = %partition.identity(),
        error = failure.reason,
        attempts = failure.attempts,
        retry_after_ms = failure.retry_at_ms - now_ms,
        "log cannot be compacted"
    );
}

/// The current configuration of compaction.
fn config(replicas: &Replicas) -> odradek_config::Cleaner {
    replicas.live_config.now().storage.cleaner.clone()
}

fn metrics(replicas: &Replicas) -> &Metrics {
    &replicas.services.metrics
}

/// Keeps a compaction below `log.cleaner.io.max.bytes.per.second`, and within its share of a slow
/// disk. Stops the compaction at a shutdown, or when the log is deleted or truncated.
struct Throttle<'a> {
    replicas: &'a Replicas,
    partition: &'a Partition,
    planned: Progress,
    shutdown: &'a CancellationToken,
    began: Instant,
    bytes: u64,
    trusts_time: bool,
}

impl Throttle<'_> {
    fn must_stop(&self) -> bool {
        self.shutdown.is_cancelled()
            || self.partition.is_deleted()
            || self.partition.cleaning().is_outdated(self.planned)
    }

    /// The time that `self.bytes` take at the highest allowed rate.
    fn due(&self) -> Duration {
        let config = config(self.replicas);
        let rate = config.bytes_per_second_max / config.threads.max(1) as f64;
        Duration::try_from_secs_f64(self.bytes as f64 / rate).unwrap_or(Duration::MAX)
    }
}

impl Supervisor for Throttle<'_> {
    fn may_go_on(&mut self, bytes: u64) -> bool {
        self.bytes += bytes;
        let due = self.due();
        let services = &self.replicas.services;
        // The tasks that stand for threads in the simulation cannot sleep.
        let asks = services.flow.is_pacing() && services.pool.has_real_threads();
        let writer = self.partition.writer(WriterKind::Cleaner);
        let turn = asks.then(|| services.flow.reserve(writer, bytes));
        while !self.must_stop() {
            let is_early = NAP <= due.saturating_sub(self.began.elapsed());
            let for_disk = || services.flow.pause(turn?);
            match is_early.then_some(NAP).or_else(for_disk) {
                Some(pause) => thread::sleep(pause),
                None => return true,
            }
        }
        false
    }

    fn trusts_time(&self) -> bool {
        self.trusts_time
    }

    fn purgeable_below(&self) -> i64 {
        self.partition.purgeable_below()
    }

    fn new_purge_id(&mut self) -> Uuid {
        self.replicas.logs.random.uuid()
    }

    fn remove_later(&mut self, files: PendingDeletion) {
        self.replicas.deletions.add(files);
    }
}

#[cfg(test)]
#[path = "cleaner_tests.rs"]
mod tests;
