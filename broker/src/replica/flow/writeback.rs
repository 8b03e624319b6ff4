//! Hands appended bytes to the disk as they come, in the order of their appends.
//!
//! Left to a flush, they would reach the disk all at once, and every small write and every sync
//! would wait behind them. Here the disk never has more than two steps in its queue. If it is too
//! slow, the ranges wait in this list instead, and the [scheduler](super::scheduler) slows the
//! writers down.

use std::{collections::VecDeque, sync::Arc};

use odradek_storage::writeback::DirtyRange;
use parking_lot::Mutex;

use super::Flow;
use crate::disk::{DiskPool, Work};

/// The disk empties its own cache whenever it has got this many bytes.
const CACHED_BYTES: u64 = 16 << 20;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Writeback {
    flow: Arc<Flow>,
    pool: Arc<DiskPool>,
    waiting: Mutex<Waiting>,
    /// Only the job uses it.
    in_flight: Mutex<VecDeque<DirtyRange>>,
}

#[derive(Debug, Default)]
struct Waiting {
    ranges: VecDeque<DirtyRange>,
    /// The bytes of `ranges`.
    bytes: u64,
    has_job: bool,
    /// Bytes that the disk has got since the last flush of its cache began.
    cached_bytes: u64,
    is_flushing_cache: bool,
}

impl Writeback {
    pub(in crate::replica) fn new(flow: Arc<Flow>, pool: Arc<DiskPool>) -> Self {
        Self {
            flow,
            pool,
            waiting: Mutex::default(),
            in_flight: Mutex::default(),
        }
    }

    /// Adds ranges to the list, and schedules a job if they fill a step.
    pub(in crate::replica) fn add(self: &Arc<Self>, ranges: Vec<DirtyRange>) {
        if ranges.is_empty() {
            return;
        }
        let bytes = ranges.iter().map(DirtyRange::bytes).sum();
        let step_bytes = self.flow.update(|it, now| {
            it.queued(bytes, now);
            it.step_bytes()
        });
        let mut waiting = self.waiting.lock();
        waiting.ranges.extend(ranges);
        waiting.bytes += bytes;
        if !waiting.has_job && step_bytes <= waiting.bytes {
            waiting.has_job = true;
            drop(waiting);
            self.schedule();
        }
    }

    fn schedule(self: &Arc<Self>) {
        let writeback = Arc::clone(self);
        self.pool.spawn_as(Work::Flush, move || writeback.step());
    }

    /// Gives the disk the next step, and waits for the one before.
    fn step(self: &Arc<Self>) {
        let mut in_flight = self.in_flight.lock();
        let earlier = in_flight.len();
        for range in self.take_step() {
            self.flow.update(|it, now| it.started(range.bytes(), now));
            range.start();
            in_flight.push_back(range);
        }
        for range in in_flight.drain(..earlier) {
            range.wait();
            self.flow.written(range.bytes());
            self.note_cached(range);
        }
        let step_bytes = self.flow.scheduler.lock().step_bytes();
        let mut waiting = self.waiting.lock();
        waiting.has_job = !in_flight.is_empty() || step_bytes <= waiting.bytes;
        if waiting.has_job {
            drop((waiting, in_flight));
            self.schedule();
        }
    }

    /// The oldest ranges, if they fill a step.
    fn take_step(&self) -> Vec<DirtyRange> {
        let step_bytes = self.flow.scheduler.lock().step_bytes();
        let waiting = &mut *self.waiting.lock();
        let mut step = Vec::new();
        let Some(left) = waiting.bytes.checked_sub(step_bytes) else {
            return step;
        };
        while left < waiting.bytes
            && let Some(mut range) = waiting.ranges.pop_front()
        {
            if let Some(rest) = range.split_off(waiting.bytes - left) {
                waiting.ranges.push_front(rest);
            }
            waiting.bytes -= range.bytes();
            step.push(range);
        }
        step
    }

    /// The flush of the cache is a job of its own, so that a slow sync costs no bandwidth.
    fn note_cached(self: &Arc<Self>, range: DirtyRange) {
        let mut waiting = self.waiting.lock();
        waiting.cached_bytes += range.bytes();
        if CACHED_BYTES <= waiting.cached_bytes && !waiting.is_flushing_cache {
            waiting.cached_bytes = 0;
            waiting.is_flushing_cache = true;
            drop(waiting);
            let writeback = Arc::clone(self);
            self.pool.spawn_as(Work::Flush, move || {
                range.flush_disk_cache();
                writeback.waiting.lock().is_flushing_cache = false;
            });
        }
    }
}
