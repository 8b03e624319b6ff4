//! The durable progress of a share partition: a start offset, and the states of later records.
//!
//! **Invariant:** progress only grows. A change never lowers the start offset or the [`Stage`] of a
//! record. So changes may be repeated, overlap, or arrive late, and the result is the same.

use std::ops::Range;

use odradek_protocol::share_records::StateBatch;
use rangemap::RangeMap;

const AVAILABLE: i8 = 0;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVING: i8 = 3;
const ARCHIVED: i8 = 4;

/// The durable state of a record. The order of the values is the order in a record's life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The record may be delivered again. Its back-off counts from `failed_ms`. Older brokers
    /// read and write only its end, `due_ms`.
    Available {
        deliveries: i16,
        failed_ms: i64,
        due_ms: i64,
    },
    /// The record must become a dead letter.
    Archiving { deliveries: i16 },
    /// Acknowledged or archived. One state for both lets neighbours merge into one range.
    Finished,
}

impl Stage {
    /// `None` if the batch is malformed.
    pub fn read(batch: &StateBatch) -> Option<(Range<i64>, Self)> {
        let offsets = batch.first_offset..batch.last_offset.checked_add(1)?;
        let deliveries = batch.delivery_count;
        let failed_ms = batch.failed_ms;
        let stage = match batch.delivery_state {
            AVAILABLE => Self::Available {
                deliveries,
                failed_ms,
                due_ms: batch.due_ms,
            },
            ARCHIVING => Self::Archiving { deliveries },
            ACKNOWLEDGED | ARCHIVED => Self::Finished,
            _ => return None,
        };
        (0 <= offsets.start && !offsets.is_empty() && 0 <= deliveries).then_some((offsets, stage))
    }

    /// The stored form of records in this stage.
    pub const fn batch(self, offsets: &Range<i64>) -> StateBatch {
        let (delivery_state, delivery_count, failed_ms, due_ms) = match self {
            Self::Available {
                deliveries,
                failed_ms,
                due_ms,
            } => (AVAILABLE, deliveries, failed_ms, due_ms),
            Self::Archiving { deliveries } => (ARCHIVING, deliveries, -1, -1),
            Self::Finished => (ACKNOWLEDGED, 1, -1, -1),
        };
        StateBatch {
            first_offset: offsets.start,
            last_offset: offsets.end - 1,
            delivery_state,
            delivery_count,
            due_ms,
            failed_ms,
        }
    }
}

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// -1 until the first leader has chosen it.
    start_offset: i64,
    stages: RangeMap<i64, Stage>,
}

impl Progress {
    /// The batches may have any order, and may overlap.
    pub fn new(start_offset: i64, batches: &[StateBatch]) -> Self {
        let mut progress = Self {
            start_offset: -1,
            stages: RangeMap::new(),
        };
        progress.merge(start_offset, batches);
        progress
    }

    /// Adds a change. Malformed batches are left out, so their records are delivered again.
    pub fn merge(&mut self, start_offset: i64, batches: &[StateBatch]) {
        for (offsets, stage) in batches.iter().filter_map(Stage::read) {
            let later = self.stages.overlapping(&offsets).filter(|it| stage < *it.1);
            let later: Vec<_> = later.map(|(it, stage)| (it.clone(), *stage)).collect();
            self.stages.insert(offsets, stage);
            self.stages.extend(later);
        }
        self.start_offset = self.start_offset.max(start_offset);
        self.stages.remove(i64::MIN..self.start_offset);
    }

    /// Forgets the offsets from `end` on, which a truncated log gives to new records. This is the
    /// one step back, and only the beginning of a leader epoch may take it.
    pub fn cut(&mut self, end: i64) {
        self.start_offset = self.start_offset.min(end);
        if end < i64::MAX {
            self.stages.remove(end..i64::MAX);
        }
    }

    pub const fn start_offset(&self) -> i64 {
        self.start_offset
    }

    /// Offsets without a stage count as never delivered.
    pub const fn stages(&self) -> &RangeMap<i64, Stage> {
        &self.stages
    }

    /// The stages in their stored form, in ascending order.
    pub fn batches(&self) -> Vec<StateBatch> {
        let stages = self.stages.iter();
        stages.map(|(offsets, it)| it.batch(offsets)).collect()
    }

    /// The number of finished offsets after the start offset.
    pub fn finished(&self) -> i64 {
        let finished = self.stages.iter().filter(|it| *it.1 == Stage::Finished);
        finished.map(|(it, _)| it.end - it.start).sum()
    }
}
