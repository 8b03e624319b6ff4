//! Decides what one partition of a fetch response means for its copy. No I/O.
//!
//! No checksum covers a base offset, so a corrupt one looks like a gap from compaction. Odradek
//! vouches for its batches. With Kafka, a batch after a gap needs another witness: the next batch,
//! the high watermark, or the answer to a [`Question`].
//!
//! A gap may also hide a tombstone or a marker that the copy needs. Odradek sends its purge point,
//! which the log checks. With Kafka, [`Gaps`] decides by the time.
//!
//! **Invariant:** no verdict truncates the copy, or skips an offset that the source still has.

use std::time::Duration;

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode, Records,
    messages::fetch::PartitionData,
    records::{BatchError, BatchHeader},
};
use odradek_replication::confirmed::confirmed_batches;

use super::problem::{Failure, Problem, Setback};

/// The facts about a copy at the time of a request.
#[derive(Debug, Clone, Copy)]
pub struct Asked {
    /// The end of the copy, or the source's log start for a blank log.
    pub offset: i64,
    /// The leader epoch of the batch before `offset`, or -1.
    pub last_epoch: i32,
    /// The source's current leader epoch, or -1. The source refuses a request with another one.
    pub source_epoch: i32,
    /// The last batch that [`Question::Batch`] has confirmed.
    pub confirmed: Option<BatchHeader>,
}

/// The meaning of a response.
#[derive(Debug, PartialEq, Eq)]
pub enum FetchAction {
    /// Append these whole batches; perhaps none. `has_gaps` is true if they lack offsets, and no
    /// purge point says whether that matters.
    Append { records: Bytes, has_gaps: bool },
    /// The response alone does not decide.
    Ask(Question),
}

/// A fact that takes more requests to the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// Why is the offset out of range?
    Range,
    /// Does this batch have the offsets that it claims?
    Batch(BatchHeader),
    /// Has compaction removed everything up to this high watermark?
    FinalGap(i64),
    /// Has the log diverged? Before version 12, a fetch does not tell.
    Divergence,
    /// Where have the logs parted? The fetch says that it was at or below this offset.
    Fork(i64),
    /// Whether the source still has our last batch.
    Overlap,
}

/// The time rule for gaps in a compacted topic.
#[derive(Debug, Clone, Copy)]
pub struct Gaps {
    /// The time since the copy began or last had all records; `None` if the clock is in doubt.
    pub behind_for: Option<Duration>,
    /// `delete.retention.ms`.
    pub delete_retention: Duration,
}

impl Gaps {
    /// A tombstone that the copy lacks is younger than `behind_for`, so the source still has it.
    /// The other half of the retention is a margin for clocks.
    pub fn check(self) -> Result<(), Setback> {
        if self.delete_retention / 2 <= self.behind_for.ok_or(Problem::Clock)? {
            return Err(Failure::MissedPurge.into());
        }
        Ok(())
    }
}

/// See the module's documentation.
pub fn judge(asked: &Asked, data: &PartitionData) -> Result<FetchAction, Setback> {
    if data.error_code == ErrorCode::OffsetOutOfRange {
        return Ok(FetchAction::Ask(Question::Range));
    }
    Problem::check(data.error_code)?;
    if let end @ 0.. = data.diverging_epoch.end_offset {
        return Ok(FetchAction::Ask(Question::Fork(end.min(asked.offset))));
    }
    let records = confirmed_batches(data, asked.offset).ok_or(Problem::Corrupt(asked.offset))?;
    if records.is_empty() || 0 <= data.first_batch_epoch {
        let has_gaps = false;
        return Ok(FetchAction::Append { records, has_gaps });
    }
    witnessed_batches(asked, &records, data.high_watermark)
}

/// Takes batches up to the first doubtful one, which then begins the next response.
fn witnessed_batches(
    asked: &Asked,
    records: &Bytes,
    source_end: i64,
) -> Result<FetchAction, Setback> {
    let mut offset = asked.offset;
    let mut epoch = asked.last_epoch;
    let mut rest = &records[..];
    let mut has_gaps = false;
    let doubt = loop {
        let header = match BatchHeader::parse(rest) {
            Ok(header) => header,
            Err(BatchError::Incomplete { .. }) => break None,
            Err(BatchError::UnsupportedMagic {
                magic: magic @ (0 | 1),
            }) => {
                break Some(Err(Failure::OldFormat { offset, magic }.into()));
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
        if first < offset || its_epoch < epoch || (0..its_epoch).contains(&asked.source_epoch) {
            break Some(Err(Failure::Misplaced(offset).into()));
        }
        if offset < header.base_offset {
            match BatchHeader::parse(after) {
                Ok(next) if next.base_offset < header.next_offset() => {
                    break Some(Err(Failure::Misplaced(offset).into()));
                }
                Err(_) if header.next_offset() != source_end && asked.confirmed != Some(header) => {
                    break Some(Ok(FetchAction::Ask(Question::Batch(header))));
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
    match doubt {
        Some(doubt) if records.is_empty() => doubt,
        _ => Ok(FetchAction::Append { records, has_gaps }),
    }
}

/// The offset at which to continue after `OFFSET_OUT_OF_RANGE`, given the source's start and end.
pub fn judge_range(asked: &Asked, start: i64, end: i64) -> Result<i64, Setback> {
    if end < asked.offset || (0..asked.last_epoch).contains(&asked.source_epoch) {
        Err(Failure::Diverged(end.min(asked.offset)).into())
    } else if asked.offset < start {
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

    const ASKED: Asked = Asked {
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
    fn taken(asked: &Asked, data: &PartitionData) -> (Vec<i64>, bool) {
        let Ok(FetchAction::Append { records, has_gaps }) = judge(asked, data) else {
            panic!("{:?}", judge(asked, data));
        };
        let offsets = Batches::new(records).map(|it| it.unwrap().header().base_offset);
        (offsets.collect(), has_gaps)
    }

    #[test]
    fn whole_batches_are_taken_across_epochs_and_up_to_the_high_watermark() {
        let batches = [batch(10, 3), batch(12, 5), batch(14, 5).slice(..65)];
        assert_eq!(
            taken(&ASKED, &response(&batches, 99)),
            (vec![10, 12], false)
        );
        assert_eq!(taken(&ASKED, &response(&batches, 12)), (vec![10], false));
    }

    #[test]
    fn a_batch_after_a_gap_needs_the_next_batch_the_end_or_an_answer() {
        let batches = [batch(20, 3), batch(30, 3)];
        assert_eq!(taken(&ASKED, &response(&batches, 99)), (vec![20], true));
        assert_eq!(taken(&ASKED, &response(&batches, 32)), (vec![20, 30], true));
        let alone = response(&batches[..1], 99);
        let header = BatchHeader::parse(&batches[0]).unwrap();
        assert_eq!(
            judge(&ASKED, &alone),
            Ok(FetchAction::Ask(Question::Batch(header)))
        );
        let confirmed = Some(header);
        assert_eq!(
            taken(&Asked { confirmed, ..ASKED }, &alone),
            (vec![20], true)
        );
    }

    #[test]
    fn a_corrupt_offset_or_epoch_fails_the_partition_after_the_sound_batches() {
        for corrupt in [batch(76, 3), batch(11, 3), batch(12, 2), batch(12, 6)] {
            let batches = [batch(10, 3), corrupt, batch(14, 3)];
            assert_eq!(taken(&ASKED, &response(&batches, 99)), (vec![10], false));
            let verdict = judge(
                &Asked {
                    offset: 12,
                    ..ASKED
                },
                &response(&batches[1..], 99),
            );
            assert_eq!(verdict, Err(Failure::Misplaced(12).into()));
        }
    }

    #[test]
    fn a_log_may_start_inside_a_batch_beyond_31_bits() {
        let base = 1 << 40;
        let asked = Asked {
            offset: base + 1,
            last_epoch: -1,
            ..ASKED
        };
        let data = response(&[batch(base, 3)], base + 9);
        assert_eq!(taken(&asked, &data), (vec![base], false));
    }

    #[test]
    fn records_that_are_missing_inside_a_batch_are_a_gap() {
        let emptied = without_records(&BatchHeader::parse(&batch(10, 3)).unwrap());
        assert_eq!(
            taken(&ASKED, &response(&[emptied.to_bytes()], 99)),
            (vec![10], true)
        );
    }

    #[test]
    fn odradek_must_vouch_for_a_gap() {
        let mut data = response(&[batch(20, 3)], 22);
        data.first_batch_epoch = 3;
        assert_eq!(judge(&ASKED, &data), Err(Problem::Corrupt(10).into()));
        data.is_verified = true;
        assert_eq!(taken(&ASKED, &data), (vec![20], false));
    }

    #[test]
    fn an_old_message_format_and_a_divergence_fail_the_partition() {
        let mut old = batch(10, 3).to_vec();
        old[16] = 1;
        let failure = Failure::OldFormat {
            offset: 10,
            magic: 1,
        };
        assert_eq!(
            judge(&ASKED, &response(&[old.into()], 99)),
            Err(failure.into())
        );
        let mut data = response(&[], 99);
        data.diverging_epoch.end_offset = 7;
        assert_eq!(
            judge(&ASKED, &data),
            Ok(FetchAction::Ask(Question::Fork(7)))
        );
    }

    #[test]
    fn an_offset_out_of_range_never_moves_back() {
        assert_eq!(judge_range(&ASKED, 15, 99), Ok(15));
        assert_eq!(judge_range(&ASKED, 0, 9), Err(Failure::Diverged(9).into()));
        assert!(matches!(judge_range(&ASKED, 0, 99), Err(Setback::Retry(_))));
        let restored = Asked {
            source_epoch: 2,
            ..ASKED
        };
        assert_eq!(
            judge_range(&restored, 15, 99),
            Err(Failure::Diverged(10).into())
        );
    }

    #[test]
    fn gaps_are_safe_for_half_of_the_delete_retention() {
        let after = |seconds: Option<u64>| Gaps {
            behind_for: seconds.map(Duration::from_secs),
            delete_retention: Duration::from_secs(100),
        };
        assert_eq!(after(Some(49)).check(), Ok(()));
        assert_eq!(after(Some(50)).check(), Err(Failure::MissedPurge.into()));
        assert_eq!(after(None).check(), Err(Problem::Clock.into()));
    }
}
