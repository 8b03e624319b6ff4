//! Validates one partition of a fetch response from a mirror's source cluster, and decides which
//! batches to append to the local log. No I/O.
//!
//! A *gap* is a range of offsets without records, as compaction leaves it. It has two risks:
//! - The CRC does not cover the base offset, so a corrupt one looks like a gap. An Odradek source
//!   verifies its batches itself. With Kafka, a batch after a gap must be confirmed by the next
//!   batch, by the high watermark, or by a [`FollowUp`] request.
//! - Compaction may have removed a tombstone or a transaction marker that the copy still needs.
//!   Odradek sends its *purge point*, the offset below which that may have happened, and the log
//!   checks it. With Kafka, [`GapRule`] compares the lag with `delete.retention.ms`.
//!
//! **Invariant:** no decision truncates the copy, or skips an offset that the source still has.

use std::time::Duration;

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode, Records,
    messages::fetch::PartitionData,
    records::{BatchError, BatchHeader},
};
use odradek_replication::confirmed::confirmed_batches;

use super::problem::{CopyError, CopyFailure, Problem};

/// The position of a copy when its fetch request was built.
#[derive(Debug, Clone, Copy)]
pub struct Requested {
    /// The fetch offset: our log end, or the source's log start if our log never had a record.
    pub offset: i64,
    /// The leader epoch of the batch before `offset`, or -1.
    pub last_epoch: i32,
    /// The source's current leader epoch, or -1. The source refuses a request with another one.
    pub source_epoch: i32,
    /// The last batch that [`FollowUp::ConfirmBatch`] has confirmed.
    pub confirmed: Option<BatchHeader>,
}

/// The next step for one partition of a response.
#[derive(Debug, PartialEq, Eq)]
pub enum FetchAction {
    /// Append these whole batches; perhaps none. `has_gaps` is true if they lack offsets, and no
    /// purge point says whether that matters.
    Append { records: Bytes, has_gaps: bool },
    /// More requests are needed to decide.
    FollowUp(FollowUp),
}

/// A check that needs more requests to the source. The partition is not fetched meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowUp {
    /// Read the source's log start and high watermark, to find why our offset is out of range.
    OffsetOutOfRange,
    /// Check that this batch after a gap really has the offsets in its header.
    ConfirmBatch(BatchHeader),
    /// Check whether compaction has removed all records up to this high watermark.
    TrailingGap(i64),
    /// Check for divergence with OffsetForLeaderEpoch, because Fetch before version 12 does not.
    ValidateEpoch,
    /// Find the first diverging offset. The response says that it is at or below this one.
    FindDivergence(i64),
    /// Check that the source still has our last batch.
    CompareLastBatch,
}

/// Decides whether a gap in a compacted topic is safe to copy, if the source sends no purge point.
#[derive(Debug, Clone, Copy)]
pub struct GapRule {
    /// The time since the copy began or last caught up; `None` if the brokers' clocks disagree.
    pub behind_for: Option<Duration>,
    /// `delete.retention.ms`.
    pub delete_retention: Duration,
}

impl GapRule {
    /// A tombstone that the copy lacks is younger than `behind_for`. So the source still has it if
    /// that is below `delete.retention.ms`. Half of the retention is a margin for clock skew.
    pub fn check(self) -> Result<(), CopyError> {
        if self.delete_retention / 2 <= self.behind_for.ok_or(Problem::Clock)? {
            return Err(CopyFailure::MissedPurge.into());
        }
        Ok(())
    }
}

/// Decides the next step for one partition of a response.
pub fn decide(requested: &Requested, data: &PartitionData) -> Result<FetchAction, CopyError> {
    if data.error_code == ErrorCode::OffsetOutOfRange {
        return Ok(FetchAction::FollowUp(FollowUp::OffsetOutOfRange));
    }
    Problem::check(data.error_code)?;
    if let end @ 0.. = data.diverging_epoch.end_offset {
        return Ok(FetchAction::FollowUp(FollowUp::FindDivergence(
            end.min(requested.offset),
        )));
    }
    let records =
        confirmed_batches(data, requested.offset).ok_or(Problem::Corrupt(requested.offset))?;
    if records.is_empty() || 0 <= data.first_batch_epoch {
        let has_gaps = false;
        return Ok(FetchAction::Append { records, has_gaps });
    }
    validated_batches(requested, &records, data.high_watermark)
}

/// Takes the batches before the first invalid or unconfirmed one. That batch then begins the next
/// response, and only there causes an error or a follow-up.
fn validated_batches(
    requested: &Requested,
    records: &Bytes,
    source_end: i64,
) -> Result<FetchAction, CopyError> {
    let mut offset = requested.offset;
    let mut epoch = requested.last_epoch;
    let mut rest = &records[..];
    let mut has_gaps = false;
    let stop = loop {
        let header = match BatchHeader::parse(rest) {
            Ok(header) => header,
            Err(BatchError::Incomplete { .. }) => break None,
            Err(BatchError::UnsupportedMagic {
                magic: magic @ (0 | 1),
            }) => {
                break Some(Err(CopyFailure::OldFormat { offset, magic }.into()));
            }
            Err(_) => break Some(Err(Problem::Corrupt(offset).into())),
        };
        let Some(after) = rest.get(header.total_len()..) else {
            break None;
        };
        // Only a log start may lie inside a batch.
        let is_start = rest.len() == records.len() && epoch < 0;
        let first = if is_start {
            header.last_offset()
        } else {
            header.base_offset
        };
        let its_epoch = header.partition_leader_epoch;
        if first < offset || its_epoch < epoch || (0..its_epoch).contains(&requested.source_epoch) {
            break Some(Err(CopyFailure::Misplaced(offset).into()));
        }
        if offset < header.base_offset {
            match BatchHeader::parse(after) {
                Ok(next) if next.base_offset < header.next_offset() => {
                    break Some(Err(CopyFailure::Misplaced(offset).into()));
                }
                Err(_)
                    if header.next_offset() != source_end
                        && requested.confirmed != Some(header) =>
                {
                    break Some(Ok(FetchAction::FollowUp(FollowUp::ConfirmBatch(header))));
                }
                _ => {}
            }
        }
        // Kafka reads its high watermark before the records, so they may be newer.
        if source_end < header.next_offset() {
            break None;
        }
        has_gaps |= offset < header.base_offset || header.record_count <= header.last_offset_delta;
        offset = header.next_offset();
        epoch = its_epoch;
        rest = after;
    };
    let records = records.slice(..records.len() - rest.len());
    match stop {
        Some(stop) if records.is_empty() => stop,
        _ => Ok(FetchAction::Append { records, has_gaps }),
    }
}

/// The offset at which to continue after `OFFSET_OUT_OF_RANGE`, given the source's start and end.
pub fn decide_out_of_range(requested: &Requested, start: i64, end: i64) -> Result<i64, CopyError> {
    if end < requested.offset || (0..requested.last_epoch).contains(&requested.source_epoch) {
        Err(CopyFailure::Diverged(end.min(requested.offset)).into())
    } else if requested.offset < start {
        Ok(start)
    } else {
        Err(Problem::Refused(ErrorCode::OffsetOutOfRange).into())
    }
}

/// The record set of a response.
pub fn records_of(data: &PartitionData) -> Bytes {
    match &data.records {
        Records::Inline(records) => records.clone(),
        Records::Empty | Records::Gap(_) => Bytes::new(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::records::{BatchBuilder, Batches, rewrite::without_records};

    use super::*;

    const REQUESTED: Requested = Requested {
        offset: 10,
        last_epoch: 3,
        source_epoch: 5,
        confirmed: None,
    };

    /// A batch of two records.
    fn batch(base_offset: i64, epoch: i32) -> Bytes {
        let builder = BatchBuilder::new()
            .record(1, None, None)
            .record(1, None, None);
        builder
            .base_offset(base_offset)
            .leader_epoch(epoch)
            .build()
            .to_bytes()
    }

    fn response(batches: &[Bytes], high_watermark: i64) -> PartitionData {
        PartitionData {
            high_watermark,
            records: Records::Inline(batches.concat().into()),
            ..PartitionData::default()
        }
    }

    /// The base offsets of the batches that are taken, and whether they have gaps.
    fn taken(requested: &Requested, data: &PartitionData) -> (Vec<i64>, bool) {
        let Ok(FetchAction::Append { records, has_gaps }) = decide(requested, data) else {
            panic!("{:?}", decide(requested, data));
        };
        let offsets = Batches::new(records).map(|it| it.unwrap().header().base_offset);
        (offsets.collect(), has_gaps)
    }

    #[test]
    fn whole_batches_are_taken_across_epochs_and_up_to_the_high_watermark() {
        let batches = [batch(10, 3), batch(12, 5), batch(14, 5).slice(..65)];
        assert_eq!(
            taken(&REQUESTED, &response(&batches, 99)),
            (vec![10, 12], false)
        );
        assert_eq!(
            taken(&REQUESTED, &response(&batches, 12)),
            (vec![10], false)
        );
    }

    #[test]
    fn a_batch_after_a_gap_needs_the_next_batch_the_end_or_an_answer() {
        let batches = [batch(20, 3), batch(30, 3)];
        assert_eq!(taken(&REQUESTED, &response(&batches, 99)), (vec![20], true));
        assert_eq!(
            taken(&REQUESTED, &response(&batches, 32)),
            (vec![20, 30], true)
        );
        let alone = response(&batches[..1], 99);
        let header = BatchHeader::parse(&batches[0]).unwrap();
        assert_eq!(
            decide(&REQUESTED, &alone),
            Ok(FetchAction::FollowUp(FollowUp::ConfirmBatch(header)))
        );
        let confirmed = Some(header);
        assert_eq!(
            taken(
                &Requested {
                    confirmed,
                    ..REQUESTED
                },
                &alone
            ),
            (vec![20], true)
        );
    }

    #[test]
    fn a_corrupt_offset_or_epoch_fails_the_partition_after_the_sound_batches() {
        for corrupt in [batch(76, 3), batch(11, 3), batch(12, 2), batch(12, 6)] {
            let batches = [batch(10, 3), corrupt, batch(14, 3)];
            assert_eq!(
                taken(&REQUESTED, &response(&batches, 99)),
                (vec![10], false)
            );
            let action = decide(
                &Requested {
                    offset: 12,
                    ..REQUESTED
                },
                &response(&batches[1..], 99),
            );
            assert_eq!(action, Err(CopyFailure::Misplaced(12).into()));
        }
    }

    #[test]
    fn a_log_may_start_inside_a_batch_beyond_31_bits() {
        let base = 1 << 40;
        let requested = Requested {
            offset: base + 1,
            last_epoch: -1,
            ..REQUESTED
        };
        let data = response(&[batch(base, 3)], base + 9);
        assert_eq!(taken(&requested, &data), (vec![base], false));
    }

    #[test]
    fn records_that_are_missing_inside_a_batch_are_a_gap() {
        let emptied = without_records(&BatchHeader::parse(&batch(10, 3)).unwrap());
        assert_eq!(
            taken(&REQUESTED, &response(&[emptied.to_bytes()], 99)),
            (vec![10], true)
        );
    }

    #[test]
    fn odradek_must_vouch_for_a_gap() {
        let mut data = response(&[batch(20, 3)], 22);
        data.first_batch_epoch = 3;
        assert_eq!(decide(&REQUESTED, &data), Err(Problem::Corrupt(10).into()));
        data.is_verified = true;
        assert_eq!(taken(&REQUESTED, &data), (vec![20], false));
    }

    #[test]
    fn an_old_message_format_and_a_divergence_fail_the_partition() {
        let mut old = batch(10, 3).to_vec();
        old[16] = 1;
        let failure = CopyFailure::OldFormat {
            offset: 10,
            magic: 1,
        };
        assert_eq!(
            decide(&REQUESTED, &response(&[old.into()], 99)),
            Err(failure.into())
        );
        let mut data = response(&[], 99);
        data.diverging_epoch.end_offset = 7;
        assert_eq!(
            decide(&REQUESTED, &data),
            Ok(FetchAction::FollowUp(FollowUp::FindDivergence(7)))
        );
    }

    #[test]
    fn an_offset_out_of_range_never_moves_back() {
        assert_eq!(decide_out_of_range(&REQUESTED, 15, 99), Ok(15));
        assert_eq!(
            decide_out_of_range(&REQUESTED, 0, 9),
            Err(CopyFailure::Diverged(9).into())
        );
        assert!(matches!(
            decide_out_of_range(&REQUESTED, 0, 99),
            Err(CopyError::Retry(_))
        ));
        let restored = Requested {
            source_epoch: 2,
            ..REQUESTED
        };
        assert_eq!(
            decide_out_of_range(&restored, 15, 99),
            Err(CopyFailure::Diverged(10).into())
        );
    }

    #[test]
    fn gaps_are_safe_for_half_of_the_delete_retention() {
        let after = |seconds: Option<u64>| GapRule {
            behind_for: seconds.map(Duration::from_secs),
            delete_retention: Duration::from_secs(100),
        };
        assert_eq!(after(Some(49)).check(), Ok(()));
        assert_eq!(
            after(Some(50)).check(),
            Err(CopyFailure::MissedPurge.into())
        );
        assert_eq!(after(None).check(), Err(Problem::Clock.into()));
    }
}
