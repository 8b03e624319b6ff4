//! The upload queue of the *relay*, which replicates records to followers in other racks through
//! object storage (`replication.path=bucket`). A broker has one outbox, for all partitions that it
//! leads.
//!
//! Appends add their partitions and byte counts, and the relay's upload thread takes them. The
//! records themselves stay in the logs. Fetches ask the outbox whether new records *bypass* the
//! relay and go *directly* in the response: at low traffic, after failures, or at shutdown.

use std::{collections::VecDeque, time::Duration};

use odradek_config::relay::RelayConfig;
use odradek_replication::relay::{Bypass, Deadlines};
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use super::{Partition, worklist::Worklist};

/// The traffic is averaged over this many upload intervals, and compared with
/// `replication.bucket.min.bytes`.
const WINDOW: u32 = 8;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Outbox {
    /// The partitions with records that wait for an upload.
    pub(crate) due: Worklist<Partition>,
    pub(crate) deadlines: Deadlines,
    interval: Duration,
    window_bytes_min: u64,
    state: Mutex<State>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The start time and the appended bytes of each recent interval that had an append.
    recent: VecDeque<(Instant, u64)>,
    waiting_bytes: u64,
    /// The uploader is woken when this many bytes wait.
    wake_at: Option<u64>,
    paused: Option<(Bypass, Instant)>,
    closed: Option<Bypass>,
}

impl Outbox {
    pub(in crate::replica) fn new(config: &RelayConfig) -> Self {
        Self {
            due: Worklist::default(),
            deadlines: Deadlines {
                upload: config.interval + config.wait,
                offer: config.interval + 2 * config.wait,
            },
            interval: config.interval,
            window_bytes_min: config.bytes_min.saturating_mul(WINDOW.into()),
            state: Mutex::default(),
            filled: Notify::new(),
        }
    }

    pub(super) fn appended(&self, bytes: u64, now: Instant) {
        let state = &mut *self.state.lock();
        match state.recent.back_mut() {
            Some((start, sum)) if now < *start + self.interval => *sum += bytes,
            _ => {
                state.recent.retain(|it| self.is_recent(it.0, now));
                state.recent.push_back((now, bytes));
            }
        }
        state.waiting_bytes += bytes;
        let reached = state.wake_at.take_if(|it| *it <= state.waiting_bytes);
        if reached.is_some() {
            self.filled.notify_one();
        }
    }

    fn is_recent(&self, start: Instant, now: Instant) -> bool {
        now < start + WINDOW * self.interval
    }

    /// Why new records go directly, if they do.
    pub(crate) fn bypass(&self, now: Instant) -> Option<Bypass> {
        let state = self.state.lock();
        let recent = state.recent.iter().filter(|it| self.is_recent(it.0, now));
        let is_low = recent.map(|it| it.1).sum::<u64>() < self.window_bytes_min;
        let low = is_low.then_some(Bypass::LowTraffic);
        let paused = state.paused.filter(|it| now < it.1).map(|it| it.0);
        state.closed.or(paused).or(low)
    }

    /// Sends new records directly, at least until the given time.
    pub(crate) fn pause(&self, reason: Bypass, until: Instant) {
        let paused = &mut self.state.lock().paused;
        *paused = paused.filter(|it| until < it.1).or(Some((reason, until)));
    }

    /// Sends new records directly for the rest of this process.
    pub(crate) fn close(&self, reason: Bypass) {
        self.state.lock().closed = Some(reason);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().closed.is_some()
    }

    /// Resolves when about `bytes` wait for an upload. Cancellation safe.
    pub(crate) async fn wait_for_bytes(&self, bytes: u64) {
        let is_below = || {
            let mut state = self.state.lock();
            state.wake_at = Some(bytes);
            state.waiting_bytes < bytes
        };
        while is_below() {
            self.filled.notified().await;
        }
    }

    /// Returns about how many bytes wait, and resets the count.
    pub(crate) fn take_waiting_bytes(&self) -> u64 {
        std::mem::take(&mut self.state.lock().waiting_bytes)
    }

    /// Counts bytes again that did not fit into an object.
    pub(crate) fn add_waiting_bytes(&self, bytes: u64) {
        self.state.lock().waiting_bytes += bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_starts_the_relay_at_once_and_a_trickle_ends_it() {
        let interval = Duration::from_millis(250);
        let now = Instant::now();
        let outbox = Outbox::new(&RelayConfig {
            store: None,
            interval,
            wait: interval,
            bytes_min: 100,
            watches_saturation: true,
            uses_backup_bucket: false,
        });
        outbox.appended(799, now);
        assert_eq!(outbox.bypass(now), Some(Bypass::LowTraffic));
        for number in 0..3 * WINDOW {
            let now = now + number * interval;
            outbox.appended(99, now);
            assert_eq!(outbox.bypass(now).is_none(), number < WINDOW);
        }
    }
}
