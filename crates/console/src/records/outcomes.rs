//! Says how the transaction of a batch has ended.
//!
//! Below the last stable offset, a fetch lists the aborted transactions. Above it, only the next
//! marker of the same producer tells, so this module reads ahead.

use std::{collections::HashMap, ops::Range};

use odradek_protocol::{
    messages::fetch::AbortedTransaction,
    records::{
        BatchHeader, BatchRecords, Batches, RecordBatch,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};

use super::{pace::Pace, source::Source};
use crate::web::problem::Problem;

/// `None` for a batch that is committed or has no transaction.
type Mark = Option<&'static str>;

const ABORTED: Mark = Some("aborted");
const PENDING: Mark = Some("pending");

/// The marker is corrupt, or further ahead than one step may read.
const UNKNOWN: Mark = Some("outcome unknown");

/// The last result for each partition and producer, with the offsets that it covers.
#[derive(Debug, Default)]
pub(crate) struct Outcomes(HashMap<(i32, i64), (Range<i64>, Mark)>);

/// The mark of the next batch of a `read_committed` fetch. A marker ends a transaction.
pub(super) fn of_stable(header: &BatchHeader, aborted: &mut Vec<AbortedTransaction>) -> Mark {
    let covers = |it: &AbortedTransaction| {
        it.producer_id == header.producer_id && it.first_offset <= header.last_offset()
    };
    if header.attributes.is_control() {
        aborted.retain(|it| !covers(it));
    }
    ABORTED.filter(|_| header.attributes.is_transactional() && aborted.iter().any(covers))
}

impl Outcomes {
    /// The mark of a batch above the last stable offset. `later` is the rest of its fetch.
    pub(super) async fn of_unstable(
        &mut self,
        source: &impl Source,
        pace: &mut Pace,
        partition: i32,
        header: &BatchHeader,
        mut later: Batches,
    ) -> Result<Mark, Problem> {
        if !header.attributes.is_transactional() || header.attributes.is_control() {
            return Ok(None);
        }
        let producer = header.producer_id;
        let start = header.base_offset;
        let (known, known_mark) = self
            .0
            .get(&(partition, producer))
            .cloned()
            .unwrap_or_default();
        // `position` is the last offset that is known not to be the marker.
        let mut position = header.last_offset();
        let mut fetched = None;
        let (end, mark) = loop {
            if known.contains(&position) {
                break (known.end, known_mark);
            }
            if let Some(Ok(batch)) = later.next() {
                let next = batch.header();
                position = next.last_offset();
                if next.attributes.is_control() && next.producer_id == producer {
                    break (position, of_marker(&batch));
                }
                continue;
            }
            let is_open = match fetched {
                None => source
                    .open_transaction(partition, producer)
                    .await?
                    .is_some_and(|first| first <= start),
                // The leader has a marker that is not replicated yet.
                Some((_, high_watermark)) => high_watermark <= position + 1,
            };
            if is_open {
                break (i64::MAX, PENDING);
            }
            if fetched.is_some_and(|(after, _)| after == position || pace.is_step_over()) {
                break (position + 1, UNKNOWN);
            }
            let next = source.fetch_uncommitted(partition, position + 1).await?;
            pace.resume();
            pace.spend(next.0.len()).await;
            later = Batches::new(next.0);
            fetched = Some((position, next.1));
        };
        self.0.insert((partition, producer), (start..end, mark));
        Ok(mark)
    }
}

fn of_marker(batch: &RecordBatch) -> Mark {
    let read = || {
        batch.verify_crc().ok()?;
        let records = BatchRecords::read(batch).ok()?;
        EndTransactionMarker::parse(&records.iter().next()?.ok()?)
    };
    read().map_or(UNKNOWN, |marker| {
        ABORTED.filter(|_| marker.outcome == TransactionOutcome::Abort)
    })
}
