//! Fits the batches of a mirror's source into the leader's log.
//!
//! A segment spans less than 2^31 offsets, and a log ends with a batch. So a wider gap, or one at
//! the end, gets *bridges*: batches without records. A bridge has one offset, because a follower
//! may still have records of that gap, and its log must not end inside a batch.

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch,
    records::{BatchError, Batches},
};
use odradek_storage::{arrivals::Arrivals, purge_point::PurgePoint};
use smallvec::SmallVec;

use crate::batches::empty_batch;

/// The offsets from one bridge to the next.
const BRIDGE_SPAN: i64 = 1 << 30;

/// A wider gap counts as corruption. This one takes about a thousand segments.
const GAP_MAX: i64 = 1 << 40;

/// The log of a mirror's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MirrorPosition {
    /// The leader epoch in this cluster.
    pub epoch: LeaderEpoch,
    /// The log start.
    pub start: i64,
    /// The log end.
    pub end: i64,
    /// The high watermark.
    pub high_watermark: i64,
    /// The epoch of the last batch.
    pub last_epoch: Option<LeaderEpoch>,
    /// Whether the log has no trace of a record, so that it may begin at a higher offset.
    pub is_blank: bool,
    /// Whether the whole log is committed, and each in-sync follower has shown its end.
    pub is_settled: bool,
}

/// One partition of a response of the source.
#[derive(Debug, Clone, Default)]
pub struct Mirrored {
    /// Perhaps none. The last batch may be cut off.
    pub records: Bytes,
    /// The source's log start.
    pub log_start: i64,
    /// The source's high watermark.
    pub high_watermark: i64,
    /// Only Odradek sends one.
    pub purge_point: PurgePoint,
    /// Only Odradek sends them.
    pub arrivals: Arrivals,
}

/// Why nothing of a response was appended, or only a part. `L` is the error of the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MirrorError<L> {
    /// The leader epoch or the log has changed since the fetch.
    #[error("the partition changed during the fetch")]
    Outdated,
    /// The leader epoch must first be raised above this one.
    #[error("the leader epoch is not above the source's epoch {0}")]
    EpochTooLow(LeaderEpoch),
    /// The log takes no records now.
    #[error(transparent)]
    Local(L),
    /// A batch is corrupt, or has an old format.
    #[error("the source sent an invalid batch: {0}")]
    Malformed(BatchError),
    /// Leader epochs never fall within one log.
    #[error("the source's leader epoch falls at offset {offset}")]
    EpochFell {
        /// The base offset of the batch.
        offset: i64,
    },
    /// A batch overlaps the one before it, or is absurdly far from it.
    #[error("the source's batch at offset {offset} does not continue the copy")]
    Misplaced {
        /// The base offset of the batch.
        offset: i64,
    },
    /// See [`PurgePoint`].
    #[error("the source has removed tombstones or transaction markers that the copy lacks")]
    MissedPurge,
    /// The source has deleted records that were not copied.
    #[error("the copy ends at offset {end}, but the source now starts at {log_start}")]
    BehindStart {
        /// The end of the copy.
        end: i64,
        /// The source's log start.
        log_start: i64,
    },
}

/// The changes of the log for one response, in their order.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The log end before the appends. It differs from the position only for a blank log.
    pub from: i64,
    /// The epoch of a gap with which an empty log begins.
    pub gap_epoch: Option<LeaderEpoch>,
    /// Whole batches. Each entry has one leader epoch.
    pub appends: SmallVec<Bytes, 1>,
}

impl Mirrored {
    /// A response that takes the log to `end` without a record. `epoch` is the source's at
    /// `end - 1`.
    pub fn gap(end: i64, epoch: LeaderEpoch) -> Self {
        Self {
            records: bridge(end, epoch.0),
            high_watermark: end,
            ..Self::default()
        }
    }

    /// Reads only the headers. The log compares the checksums.
    pub fn plan<L>(&self, at: MirrorPosition) -> Result<Plan, MirrorError<L>> {
        let mut plan = Plan {
            from: self.first_offset(at)?,
            ..Plan::default()
        };
        let mut end = plan.from;
        let mut last_epoch = at.last_epoch;
        let mut run = 0..0;
        for batch in Batches::new(self.records.clone()) {
            let header = match batch {
                Ok(batch) => *batch.header(),
                Err(BatchError::Incomplete { .. }) => break,
                Err(error) => return Err(MirrorError::Malformed(error)),
            };
            let offset = header.base_offset;
            let wire_epoch = header.partition_leader_epoch;
            let gap = offset.saturating_sub(end);
            let epoch = LeaderEpoch::from_wire(wire_epoch);
            if !(0..=GAP_MAX).contains(&gap) {
                return Err(MirrorError::Misplaced { offset });
            }
            if epoch < last_epoch {
                return Err(MirrorError::EpochFell { offset });
            }
            if let Some(epoch) = epoch.filter(|it| at.epoch <= *it) {
                return Err(MirrorError::EpochTooLow(epoch));
            }
            if run.is_empty() {
                plan.gap_epoch = epoch.filter(|_| 0 < gap && at.start == at.end);
            } else if epoch != last_epoch || BRIDGE_SPAN <= gap {
                plan.appends.push(self.records.slice(run.clone()));
                run.start = run.end;
            }
            let ends = (1..=gap / BRIDGE_SPAN).map(|it| end + it * BRIDGE_SPAN);
            plan.appends.extend(ends.map(|it| bridge(it, wire_epoch)));
            run.end += header.total_len();
            end = header.next_offset();
            last_epoch = epoch;
        }
        if !run.is_empty() {
            plan.appends.push(self.records.slice(run));
        }
        Ok(plan)
    }

    /// A blank log skips to the source's start, or to the batch that has it.
    fn first_offset<L>(&self, at: MirrorPosition) -> Result<i64, MirrorError<L>> {
        let end = at.end;
        let log_start = self.log_start;
        if log_start <= end {
            return Ok(end);
        }
        if !at.is_blank {
            return Err(MirrorError::BehindStart { end, log_start });
        }
        Ok(match Batches::new(self.records.clone()).next() {
            Some(Ok(first)) => first.header().base_offset.clamp(end, log_start),
            _ if self.high_watermark <= log_start => log_start,
            // The start may be inside a batch that did not fit into the response.
            _ => end,
        })
    }
}

fn bridge(end: i64, epoch: i32) -> Bytes {
    Bytes::copy_from_slice(&empty_batch(end - 1, end, epoch))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const BLANK: MirrorPosition = MirrorPosition {
        epoch: LeaderEpoch(100),
        start: 0,
        end: 0,
        high_watermark: 0,
        last_epoch: None,
        is_blank: true,
        is_settled: true,
    };

    const AT_10: MirrorPosition = MirrorPosition {
        end: 10,
        last_epoch: Some(LeaderEpoch(3)),
        is_blank: false,
        ..BLANK
    };

    /// Batches by their start, end and epoch.
    fn batches(all: &[(i64, i64, i32)]) -> Bytes {
        all.iter()
            .flat_map(|it| empty_batch(it.0, it.1, it.2))
            .collect()
    }

    fn plan(
        at: MirrorPosition,
        source: Range<i64>,
        records: Bytes,
    ) -> Result<Plan, MirrorError<()>> {
        let response = Mirrored {
            records,
            log_start: source.start,
            high_watermark: source.end,
            ..Mirrored::default()
        };
        response.plan(at)
    }

    #[test]
    fn a_blank_log_begins_where_the_source_does() {
        let far = 1 << 45;
        let begin =
            |source, all: &[_]| plan(BLANK, source, batches(all)).map(|it| (it.from, it.gap_epoch));
        assert_eq!(begin(far..far, &[]), Ok((far, None)));
        assert_eq!(begin(7..20, &[]), Ok((0, None)));
        assert_eq!(begin(7..20, &[(5, 9, 2)]), Ok((5, None)));
        assert_eq!(begin(7..20, &[(9, 12, 2)]), Ok((7, Some(LeaderEpoch(2)))));
    }

    #[test]
    fn appends_end_at_a_new_epoch_a_huge_gap_and_a_cut_batch() {
        let far = 25 + BRIDGE_SPAN;
        let all = [
            (10, 12, 3),
            (15, 16, 3),
            (16, 20, 4),
            (far, far + 1, 4),
            (far + 1, far + 2, 4),
        ];
        let records = batches(&all);
        let planned = plan(AT_10, 0..far, records.slice(..records.len() - 1));
        let expected = [
            batches(&all[..2]),
            batches(&all[2..3]),
            bridge(20 + BRIDGE_SPAN, 4),
            batches(&all[3..4]),
        ];
        assert_eq!(planned.map(|it| it.appends.to_vec()), Ok(expected.to_vec()));
    }

    #[test]
    fn a_response_that_does_not_continue_the_log_is_refused() {
        let far = 11 + GAP_MAX;
        for (log_start, batch, error) in [
            (0, (9, 12, 3), MirrorError::Misplaced { offset: 9 }),
            (0, (far, far + 1, 3), MirrorError::Misplaced { offset: far }),
            (0, (10, 12, 2), MirrorError::EpochFell { offset: 10 }),
            (0, (10, 12, 100), MirrorError::EpochTooLow(LeaderEpoch(100))),
            (
                11,
                (11, 12, 3),
                MirrorError::BehindStart {
                    end: 10,
                    log_start: 11,
                },
            ),
        ] {
            assert_eq!(plan(AT_10, log_start..20, batches(&[batch])), Err(error));
        }
    }
}
