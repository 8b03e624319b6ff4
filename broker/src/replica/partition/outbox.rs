//! The relayed records of all partitions that this broker leads: which of them wait for an upload,
//! and whether there will be one. Writers and fetches meet the relay's thread here.

use std::{collections::VecDeque, time::Duration};

use odradek_config::relay::RelayConfig;
use odradek_replication::relay::{Bypass, Deadlines};
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use super::{Partition, worklist::Worklist};

/// `replication.bucket.min.bytes` is an average over this many intervals.
const WINDOW: u32 = 8;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Outbox {
    /// The partitions with waiting records.
    pub(crate) due: Worklist<Partition>,
    pub(crate) deadlines: Deadlines,
    interval: Duration,
    window_bytes_min: u64,
    state: Mutex<State>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The beginning and the bytes of each recent interval with an append.
    recent: VecDeque<(Instant, u64)>,
    waiting_bytes: u64,
    /// The uploader wants to know when this many bytes wait.
    wake_at: Option<u64>,
    paused: Option<(Bypass, Instant)>,
    hands_over_until: Option<Instant>,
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
            Some((began, sum)) if now < *began + self.interval => *sum += bytes,
            _ => {
                state.recent.retain(|it| self.is_recent(it.0, now));
                state.recent.push_back((now, bytes));
            }
        }
        state.waiting_bytes += bytes;
        if state
            .wake_at
            .take_if(|it| *it <= state.waiting_bytes)
            .is_some()
        {
            self.filled.notify_one();
        }
    }

    fn is_recent(&self, began: Instant, now: Instant) -> bool {
        now < began + WINDOW * self.interval
    }

    /// Why new records go directly, if they do.
    pub(crate) fn bypass(&self, now: Instant) -> Option<Bypass> {
        let state = self.state.lock();
        let recent = state.recent.iter().filter(|it| self.is_recent(it.0, now));
        let is_low = recent.map(|it| it.1).sum::<u64>() < self.window_bytes_min;
        let low = is_low.then_some(Bypass::LowTraffic);
        let paused = state.paused.filter(|it| now < it.1).map(|it| it.0);
        let hands_over = (Some(now) < state.hands_over_until).then_some(Bypass::HandOver);
        state.closed.or(hands_over).or(paused).or(low)
    }

    /// Sends new records directly, at least until the given time.
    pub(crate) fn pause(&self, reason: Bypass, until: Instant) {
        let paused = &mut self.state.lock().paused;
        *paused = paused.filter(|it| until < it.1).or(Some((reason, until)));
    }

    /// Sends all records directly until the given time, also those that are being uploaded.
    pub(crate) fn hand_over_until(&self, until: Instant) {
        self.state.lock().hands_over_until = Some(until);
    }

    /// Sends new records directly for the rest of this process.
    pub(crate) fn close(&self, reason: Bypass) {
        self.state.lock().closed = Some(reason);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().closed.is_some()
    }

    /// Resolves when about `bytes` wait. Cancellation safe.
    pub(crate) async fn has(&self, bytes: u64) {
        let lacks = || {
            let mut state = self.state.lock();
            state.wake_at = Some(bytes);
            state.waiting_bytes < bytes
        };
        while lacks() {
            self.filled.notified().await;
        }
    }

    /// Returns about how many bytes wait, and starts again at 0.
    pub(crate) fn take_count(&self) -> u64 {
        std::mem::take(&mut self.state.lock().waiting_bytes)
    }

    /// Adds the bytes that did not fit into an object.
    pub(crate) fn count_again(&self, bytes: u64) {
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
