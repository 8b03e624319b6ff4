//! Checks one answer to a Fetch request against the ledger. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use odradek_protocol::{
    Records,
    messages::fetch::PartitionData,
    records::{
        BatchRecords, Batches,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};

use super::{
    ledger::{Id, Ledger},
    topics::{Partition, Topic},
};

/// A Fetch request for one partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Question {
    pub(super) partition: Partition,
    pub(super) offset: i64,
    pub(super) is_read_committed: bool,
}

/// The result of an answer for a consumer.
#[derive(Debug)]
pub(super) struct Consumed {
    pub(super) next_offset: i64,
    pub(super) log_start_offset: i64,
    pub(super) last_stable_offset: i64,
    pub(super) records: Vec<(i64, Id)>,
}

pub(super) fn check(
    ledger: &mut Ledger,
    question: Question,
    answer: &PartitionData,
) -> anyhow::Result<Consumed> {
    let partition = question.partition;
    let end = if question.is_read_committed {
        answer.last_stable_offset
    } else {
        answer.high_watermark
    };
    ensure!(
        answer.last_stable_offset <= answer.high_watermark,
        "the last stable offset is above the high watermark"
    );
    let mut consumed = Consumed {
        next_offset: question.offset,
        log_start_offset: answer.log_start_offset,
        last_stable_offset: answer.last_stable_offset,
        records: Vec::new(),
    };
    let Records::Inline(bytes) = &answer.records else {
        return Ok(consumed);
    };
    let aborted = answer.aborted_transactions.iter().flatten();
    let mut aborted: BTreeSet<_> = aborted
        .map(|it| (it.first_offset, it.producer_id))
        .collect();
    let mut aborting = BTreeSet::new();
    let mut last_of_producer = BTreeMap::new();
    // An answer may end in the middle of a batch.
    for (number, batch) in Batches::new(bytes.clone())
        .map_while(Result::ok)
        .enumerate()
    {
        batch.verify_crc()?;
        let header = batch.header();
        let base = header.base_offset;
        let last = header.last_offset();
        let next = consumed.next_offset;
        ensure!(last < end, "batch {base} is beyond the end {end}");
        ensure!(number == 0 || next <= base, "batch {base} comes again");
        let is_whole = base <= next && header.record_count == header.last_offset_delta + 1;
        let may_have_gaps = partition.topic == Topic::Compacted;
        ensure!(is_whole || may_have_gaps, "batch {base} follows a gap");
        consumed.next_offset = next.max(last + 1);
        while aborted.first().is_some_and(|(first, _)| *first <= last) {
            aborting.extend(aborted.pop_first().map(|(_, producer)| producer));
        }
        let is_aborted =
            header.attributes.is_transactional() && aborting.contains(&header.producer_id);
        for record in &BatchRecords::read(&batch)? {
            let record = record?;
            if header.attributes.is_control() {
                ledger.check_marker(partition, record.offset)?;
                let marker = EndTransactionMarker::parse(&record).context("read a marker")?;
                if marker.outcome == TransactionOutcome::Abort {
                    aborting.remove(&header.producer_id);
                }
                continue;
            }
            let id = ledger.read(partition, record.offset, record.value.unwrap_or_default())?;
            if let Some(earlier) = last_of_producer.insert(ledger.producer_of(id), id) {
                ledger.check_order(earlier, id)?;
            }
            if question.is_read_committed {
                ledger.filter(id, !is_aborted)?;
            }
            if !is_aborted {
                consumed.records.push((record.offset, id));
            }
        }
    }
    Ok(consumed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::{messages::fetch::AbortedTransaction, records::BatchBuilder};

    use super::{
        super::ledger::{self, Record, WriteOutcome},
        *,
    };

    const PARTITION: Partition = Partition {
        topic: Topic::Plain,
        index: 0,
    };

    const RECORD: Record = Record {
        partition: PARTITION,
        key: 0,
        timestamp_ms: 0,
        sent_ms: 0,
    };

    /// A transaction has the records 0 to 2, and record 0 is acknowledged at offset 0.
    fn ledger_with(outcome: WriteOutcome) -> Ledger {
        let mut ledger = Ledger::default();
        ledger.begin("test", true, outcome, &[RECORD; 3]);
        ledger.acknowledge(0, 0).unwrap();
        ledger
    }

    /// The problem of an answer with these offsets and ids, whose last stable offset is 3.
    fn problem(ledger: &mut Ledger, records: &[(i64, Id)], is_aborted: bool) -> String {
        let batch = |&(offset, id): &(i64, Id)| {
            let builder = BatchBuilder::new().base_offset(offset).producer(7, 0, 0);
            let value = ledger::value(id);
            let builder = builder.record(0, None, Some(value.as_bytes()));
            builder.transactional().build().to_bytes()
        };
        let aborted = is_aborted.then(|| AbortedTransaction {
            producer_id: 7,
            ..Default::default()
        });
        let answer = PartitionData {
            high_watermark: 9,
            last_stable_offset: 3,
            aborted_transactions: Some(aborted.into_iter().collect()),
            records: Records::Inline(records.iter().flat_map(batch).collect()),
            ..Default::default()
        };
        let question = Question {
            partition: PARTITION,
            offset: 0,
            is_read_committed: true,
        };
        let checked = check(ledger, question, &answer);
        checked.map_or_else(|it| it.to_string(), |_| "none".to_owned())
    }

    #[test]
    fn each_kind_of_wrong_answer_is_named() {
        use WriteOutcome::{Aborted, Committed, InDoubt, Open};
        for (outcome, records, is_aborted, expected) in [
            (Committed, &[(0, 0), (1, 1)][..], false, "none"),
            (Aborted, &[(0, 0)], true, "none"),
            (InDoubt, &[(0, 0)], false, "none"),
            (Open, &[(0, 0)], false, "is shown"),
            (Aborted, &[(0, 0)], false, "is shown"),
            (Committed, &[(0, 0)], true, "is hidden"),
            (Committed, &[(0, 1)], false, "has replaced"),
            (Committed, &[(1, 1)], false, "a gap"),
            (Committed, &[(0, 0), (1, 0)], false, "also at"),
            (Committed, &[(0, 0), (1, 2), (2, 1)], false, "out of order"),
            (Committed, &[(0, 0), (1, 3)], false, "nobody has sent"),
            (Committed, &[(3, 1)], false, "beyond the end"),
        ] {
            let found = problem(&mut ledger_with(outcome), records, is_aborted);
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }

    #[test]
    fn only_a_replica_with_a_later_record_must_know_of_a_deletion() {
        let mut ledger = ledger_with(WriteOutcome::Committed);
        let consumer = ledger.add_consumer();
        assert_eq!(ledger.consumed_before(PARTITION, 9), None);
        ledger.deliver(consumer, 0);
        assert_eq!(ledger.consumed_before(PARTITION, 9), Some(1));
        ledger.confirm_deletion(PARTITION, 1);
        let (_, later) = ledger.begin("test", true, WriteOutcome::NoTransaction, &[RECORD]);
        ledger.acknowledge(later, 3).unwrap();
        assert!(ledger.check_deletion(PARTITION, 0, 3).is_ok());
        assert!(ledger.check_deletion(PARTITION, 1, 4).is_ok());
        assert!(ledger.check_deletion(PARTITION, 0, 4).is_err());
    }

    #[test]
    fn a_transaction_in_doubt_has_one_outcome_and_a_young_record_stays() {
        let mut ledger = ledger_with(WriteOutcome::InDoubt);
        assert_eq!(problem(&mut ledger, &[(0, 0)], true), "none");
        assert!(problem(&mut ledger, &[(0, 0)], false).contains("is shown"));
        assert!(ledger.settle(0, WriteOutcome::Committed).is_err());
        assert!(ledger.start_at(PARTITION, 1, 1000).is_err());
        let mut ledger = ledger_with(WriteOutcome::Committed);
        assert!(ledger.start_at(PARTITION, 1, 400_000).is_ok());
    }
}
