//! The events that wait for the writer, and the count of those that found no room.
//!
//! **Invariant:** a push never waits, and no other kind takes the room of changes.

use std::{
    collections::VecDeque,
    mem,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};
use prometheus_client::{
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};
use tokio::sync::oneshot;

use super::event::{Event, Kind};

const BYTES_MAX: usize = 8 << 20;

/// Only changes and the log's own events may use the last quarter.
const SHARED_BYTES_MAX: usize = BYTES_MAX / 4 * 3;

/// While the writer makes progress, the outcomes of changes have this much room of their own. One
/// DeleteAcls filter has an outcome for each ACL that it matches.
const OUTCOME_BYTES_MAX: usize = 128 << 20;

/// The writer counts as stuck if it is busy with the same events for this long.
pub(super) const WRITE_TIME_MAX: Duration = Duration::from_secs(5);

/// The writer takes this many events at a time.
pub(super) const BATCH_EVENTS_MAX: usize = 256;

type Labels = [(&'static str, &'static str); 1];

/// An event, and whoever waits until it is written.
pub(super) type Entry = (Event, Option<oneshot::Sender<()>>);

#[derive(Debug, Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    filled: Condvar,
    written: Family<Labels, Counter>,
    lost: Family<Labels, Counter>,
    bytes: Gauge,
}

#[derive(Debug, Default)]
struct State {
    entries: VecDeque<Entry>,
    /// Including the events that the writer has taken and not finished.
    bytes: usize,
    /// The part of the waiting events that are outcomes of changes.
    outcome_bytes: usize,
    /// When the writer took them, and their bytes.
    taken: Option<(Instant, usize)>,
    /// The lost events of each kind that are not announced yet.
    gap: [u64; Kind::ALL.len()],
    is_closed: bool,
}

impl Queue {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let queue = Self::default();
        // An alert sees an increase only in a series that existed before.
        for kind in Kind::ALL {
            let labels = [("kind", kind.name())];
            queue.written.get_or_create(&labels).inc_by(0);
            queue.lost.get_or_create(&labels).inc_by(0);
        }
        let help = "Lines written to the audit log";
        registry.register("odradek_audit_events", help, queue.written.clone());
        let help = "Audit events that were dropped";
        registry.register("odradek_audit_events_lost", help, queue.lost.clone());
        let help = "Bytes of audit events that wait to be written";
        registry.register("odradek_audit_queue_bytes", help, queue.bytes.clone());
        queue
    }

    /// Returns whether there was room.
    pub(super) fn push(&self, entry: Entry) -> bool {
        let kind = entry.0.kind;
        let bytes = entry.0.bytes();
        let bytes_max = match kind {
            Kind::Change | Kind::Lifecycle => BYTES_MAX,
            Kind::Login | Kind::Denial | Kind::Access => SHARED_BYTES_MAX,
        };
        let mut state = self.state.lock();
        let is_outcome = entry.0.is_outcome_of_change();
        let has_room = if state
            .taken
            .is_some_and(|it| WRITE_TIME_MAX <= it.0.elapsed())
        {
            state.bytes + bytes <= bytes_max
        } else if is_outcome {
            state.outcome_bytes + bytes <= OUTCOME_BYTES_MAX
        } else {
            state.bytes - state.outcome_bytes + bytes <= bytes_max
        };
        if !has_room {
            drop(state);
            self.count_lost(kind);
            return false;
        }
        state.bytes += bytes;
        state.outcome_bytes += if is_outcome { bytes } else { 0 };
        self.bytes.set(state.bytes as i64);
        state.entries.push_back(entry);
        self.filled.notify_one();
        true
    }

    /// The next events, or none at `deadline`. The previous ones count as finished. `None` if the
    /// queue is closed and empty.
    pub(super) fn take(&self, deadline: Instant) -> Option<Vec<Entry>> {
        let mut state = self.state.lock();
        let finished = state.taken.take().map_or(0, |it| it.1);
        state.bytes -= finished;
        self.bytes.set(state.bytes as i64);
        if state.entries.is_empty() {
            if state.is_closed {
                return None;
            }
            state.entries.shrink_to(BATCH_EVENTS_MAX);
            self.filled.wait_until(&mut state, deadline);
        }
        let count = state.entries.len().min(BATCH_EVENTS_MAX);
        let entries: Vec<_> = state.entries.drain(..count).collect();
        let outcomes = entries.iter().filter(|it| it.0.is_outcome_of_change());
        state.outcome_bytes -= outcomes.map(|it| it.0.bytes()).sum::<usize>();
        state.taken = Some((Instant::now(), entries.iter().map(|it| it.0.bytes()).sum()));
        Some(entries)
    }

    /// How long the writer has been busy with its present events.
    pub(super) fn busy_for(&self) -> Duration {
        self.state
            .lock()
            .taken
            .map_or(Duration::ZERO, |it| it.0.elapsed())
    }

    pub(super) fn len(&self) -> usize {
        self.state.lock().entries.len()
    }

    pub(super) fn close(&self) {
        self.state.lock().is_closed = true;
        self.filled.notify_one();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    pub(super) fn count_written(&self, kind: Kind) {
        self.written.get_or_create(&[("kind", kind.name())]).inc();
    }

    pub(super) fn count_lost(&self, kind: Kind) {
        self.lost.get_or_create(&[("kind", kind.name())]).inc();
        self.state.lock().gap[kind as usize] += 1;
        self.filled.notify_one();
    }

    pub(super) fn has_gap(&self) -> bool {
        self.state.lock().gap.iter().any(|it| 0 < *it)
    }

    /// The lost events of each kind since the last call.
    pub(super) fn take_gap(&self) -> [u64; Kind::ALL.len()] {
        mem::take(&mut self.state.lock().gap)
    }
}
