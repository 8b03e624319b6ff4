//! The one task of a share partition: stores changes, ends locks and waits, and writes dead
//! letters.
//!
//! A share partition without sessions and without work ends, so an unused share group has no timer.

use std::{convert::Infallible, sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{dead_letters, error::ShareError, queue::Queue, store};
use crate::replica::PartitionError;

/// A tick looks at all ranges, so ticks keep this distance.
const TICK_MS_MIN: i64 = 5;

/// The longest time until a share partition notices new settings, or that it is unused.
const TICK_MS_MAX: i64 = 1000;

/// Runs until the share partition has ended, or `stop` is cancelled.
pub(super) async fn run(queue: &Queue, stop: &CancellationToken) {
    let watching = queue.partition.watch(Arc::clone(&queue.waiters) as _, 0);
    let reason = tokio::select! {
        biased; // The simulation must be repeatable.
        () = stop.cancelled() => PartitionError::NotLeader.into(),
        Err(reason) = queue.written(u64::MAX) => reason,
        Err(reason) = store::run(queue) => reason,
        Err(reason) = tick(queue) => reason,
        Err(reason) = dead_letters::run(queue) => reason,
    };
    queue.end(reason);
    queue.log_given_up(i64::MAX);
    queue.partition.unwatch(watching);
    *queue.scans.lock().await = Default::default();
}

async fn tick(queue: &Queue) -> Result<Infallible, ShareError> {
    let mut scans_dropped_ms = 0;
    loop {
        let written = queue.check()?.written;
        let idle_ms = queue.change(|inner, now| {
            let has_work = written < inner.writes_needed || inner.records.has_dead_letters();
            if inner.seats == 0 && (written == 0 || !has_work) {
                // Under the lock, so that no session takes a seat meanwhile.
                queue.end(ShareError::Fenced);
            }
            // The broker's defaults change a moment after the metadata.
            inner.configure(&queue.parts, &queue.key.group);
            inner.records.tick(&inner.rules, now);
            let idle_ms = inner.records.idle_ms(now).min(TICK_MS_MAX);
            inner.alarm_ms = now.monotonic_ms + idle_ms;
            idle_ms
        });
        queue.offer();
        let now_ms = queue.parts.now().monotonic_ms;
        queue.log_given_up(now_ms);
        // An old scan keeps a deleted file open, and its pages may have left the cache.
        if scans_dropped_ms + TICK_MS_MAX <= now_ms
            && let Ok(mut scans) = queue.scans.try_lock()
        {
            scans_dropped_ms = now_ms;
            *scans = Default::default();
        }
        let duration = |ms: i64| Duration::from_millis(ms.max(0) as u64);
        let alarm = timeout(duration(idle_ms), queue.has_earlier_alarm.notified());
        if alarm.await.is_ok() || idle_ms < TICK_MS_MIN {
            sleep(duration(TICK_MS_MIN)).await;
        }
    }
}
