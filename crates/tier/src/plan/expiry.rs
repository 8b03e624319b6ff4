//! Evaluates `retention.ms` and `retention.bytes` for a tiered partition, over its remote and local
//! segments together.
//!
//! It only raises the log start offset in the partition's *pointer*, its record in the metadata.
//! The replicas then delete their segments, and the [sweep](crate::sweep) deletes the objects.
//!
//! **Invariant:** each offset counts once: the objects up to the pointer's end, and the local log
//! from there on.

use std::ops::ControlFlow;

use odradek_metadata::tier_records::Pointer;
use odradek_storage::{arrivals::Arrivals, config::Retention};

use super::change::{Change, StartPermit};
use crate::formats::manifest::{Entry, Manifest};

/// The limits of a partition at one moment.
#[derive(Debug, Clone)]
pub struct Limits {
    /// `retention.ms` and `retention.bytes`.
    pub retention: Retention,
    /// `None` while nothing may be deleted because of its age.
    pub now_ms: Option<i64>,
    /// When the records with old timestamps were produced.
    pub arrivals: Arrivals,
}

/// The local log under [`Limits::of_log`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Local {
    /// The local log start offset.
    pub start: i64,
    /// The end of the committed segments that are beyond the limits.
    pub expired_end: i64,
    /// The bytes after the pointer's end.
    pub bytes: i64,
}

/// A walk over a partition's objects, oldest first, up to the first that has not expired.
#[derive(Debug)]
pub struct Walk {
    limits: Limits,
    local_bytes: i64,
    start: i64,
    /// Of the objects from `start` on.
    bytes: i64,
}

impl Limits {
    fn is_old(&self, newest_ms: i64, end: i64) -> bool {
        let is_old = |now_ms| {
            self.retention
                .is_old(newest_ms, end, &self.arrivals, now_ms)
        };
        self.now_ms.is_some_and(is_old)
    }

    /// Whether the oldest object may go, if the partition has `bytes` with it.
    pub fn is_expired(&self, object: &Entry, bytes: i64) -> bool {
        let rest = u64::try_from(bytes - object.retained_bytes()).unwrap_or(0);
        self.retention.bytes.is_some_and(|keep| keep <= rest)
            || self.is_old(object.newest_ms(), object.end)
    }

    /// The limits for the local segments, which expire by age only once all remote segments have.
    /// That needs no request, so a store that is down does not keep expired records on the disk.
    #[must_use]
    pub fn of_log(self, pointer: &Pointer, local_start: i64) -> Self {
        let is_history_old = local_start <= pointer.start
            || (0 <= pointer.max_timestamp && self.is_old(pointer.max_timestamp, local_start));
        let now_ms = self.now_ms.filter(|_| is_history_old);
        Self { now_ms, ..self }
    }
}

impl Walk {
    /// Begins at the start of the pointer, whose manifest this is.
    pub fn new(limits: Limits, pointer: &Pointer, manifest: &Manifest, local: Local) -> Self {
        let live = manifest.entries().filter(|it| pointer.start < it.end);
        Self {
            limits,
            local_bytes: local.bytes,
            start: pointer.start,
            bytes: live.map(Entry::retained_bytes).sum(),
        }
    }

    /// Advances over the expired ones of the next objects. Breaks with the first that has not
    /// expired.
    pub fn pass<'a>(&mut self, objects: &'a [Entry]) -> ControlFlow<&'a Entry> {
        for object in objects {
            let bytes = self.bytes + self.local_bytes;
            if self.start < object.end && !self.limits.is_expired(object, bytes) {
                return ControlFlow::Break(object);
            }
            self.start = self.start.max(object.end);
            self.bytes -= object.retained_bytes();
        }
        ControlFlow::Continue(())
    }

    /// The end of the objects that it has passed.
    pub const fn start(&self) -> i64 {
        self.start
    }
}

/// The change at this high watermark. `walk` is `None` if the store was not asked.
pub fn change(
    pointer: &Pointer,
    local: Local,
    walk: Option<&Walk>,
    committed: i64,
) -> Option<Change> {
    // The segments below the local log start offset are in the bucket, and need not have expired.
    let of_log = Some(local.expired_end).filter(|it| local.start < *it);
    let start = walk.map(Walk::start).max(of_log).unwrap_or(0);
    let start = start.max(pointer.start).min(committed);
    let bytes = walk.map(|it| it.bytes);
    let is_new = pointer.start < start || bytes.is_some_and(|it| 0 <= it && it != pointer.bytes);
    is_new.then_some(Change::RaiseStart(StartPermit(start), bytes))
}

/// A mirror topic has no retention of its own, and follows the log start of its source.
pub fn of_mirror(pointer: &Pointer, source_start: i64, committed: i64) -> Option<Change> {
    let start = source_start.min(committed);
    (pointer.start < start).then_some(Change::RaiseStart(StartPermit(start), None))
}
