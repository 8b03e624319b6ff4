//! The timers of all groups: one heap, and one task that sleeps until the earliest timer.
//!
//! An idle group has no entry. A member has one, however often it sends heartbeats: see
//! [`group::alarm`](odradek_coordinator::group). Entries of deleted groups stay until they expire.

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    sync::{Arc, Weak},
};

use odradek_coordinator::group::Timer;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::Shard;

/// How many timers fire before the task yields.
const RINGS_AT_ONCE: usize = 64;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    heap: Mutex<Heap>,
    /// Notified when a new entry is the earliest.
    earlier: Notify,
}

#[derive(Debug, Default)]
struct Heap {
    entries: BinaryHeap<Reverse<Entry>>,
    /// The next sequence number. Entries with the same time fire in insertion order.
    next: u64,
}

#[derive(Debug)]
struct Entry {
    at: Instant,
    number: u64,
    bell: Bell,
}

/// The group to notify, and the timer that has expired.
#[derive(Debug)]
struct Bell {
    shard: Weak<Shard>,
    group: Arc<str>,
    timer: Timer,
}

impl Timers {
    /// Sets a timer for the group. It fires at `at`, or soon after.
    pub(super) fn ring_at(&self, at: Instant, shard: &Arc<Shard>, group: &Arc<str>, timer: Timer) {
        let mut heap = self.heap.lock();
        let number = heap.next;
        heap.next += 1;
        let is_earliest = heap
            .entries
            .peek()
            .is_none_or(|Reverse(first)| at < first.at);
        let bell = Bell {
            shard: Arc::downgrade(shard),
            group: Arc::clone(group),
            timer,
        };
        heap.entries.push(Reverse(Entry { at, number, bell }));
        drop(heap);
        if is_earliest {
            self.earlier.notify_one();
        }
    }

    /// Fires timers until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        loop {
            let earliest = self.ring_due();
            let sleep = async {
                match earliest {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased; // Stop first.
                () = stop.cancelled() => return,
                () = self.earlier.notified() => {}
                () = sleep => {}
            }
            tokio::task::yield_now().await;
        }
    }

    /// Fires up to `RINGS_AT_ONCE` expired timers, and returns the time of the next one.
    fn ring_due(&self) -> Option<Instant> {
        let now = Instant::now();
        for _ in 0..RINGS_AT_ONCE {
            // Release the lock before firing: the group may set its next timer.
            let due = self.heap.lock().pop_due(now);
            let Some(bell) = due else {
                break;
            };
            if let Some(shard) = bell.shard.upgrade() {
                shard.on_ring(&bell.group, &bell.timer);
            }
        }
        self.heap.lock().earliest()
    }
}

impl Heap {
    fn pop_due(&mut self, now: Instant) -> Option<Bell> {
        if now < self.earliest()? {
            return None;
        }
        self.entries.pop().map(|Reverse(entry)| entry.bell)
    }

    fn earliest(&self) -> Option<Instant> {
        self.entries.peek().map(|Reverse(first)| first.at)
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Entry {}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}
