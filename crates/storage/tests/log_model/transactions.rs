//! Several producers write random transactions. The test reads like a `read_committed` consumer,
//! with the log's list of aborted transactions. It compares the result with a list of the written
//! records and the outcomes of their transactions.
//!
//! The log is compacted, truncated, flushed, closed and killed meanwhile. The seeds are fixed, so a
//! failure repeats.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch, Offset,
    records::{
        BatchBuilder, BatchRecords, Batches,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};
use odradek_storage::{
    append::{Admission, AppendContext, AppendOrigin, AppendRequest},
    cleaner::{CleanLimits, plan::Standing},
    config::LogConfig,
    log_dir::PreviousStop,
    producer_state::Confirmation,
    read::{Located, ReadRequest},
};

use crate::fixture::{AtOnce, Random, START_MS, TestLog};

const SEEDS: std::ops::Range<u64> = 0..40;
const OPERATIONS: usize = 250;
const KEYS: u64 = 12;

#[test]
fn whoever_reads_committed_records_sees_those_and_no_others() {
    for seed in SEEDS {
        let root = tempfile::tempdir().unwrap();
        let mut world = World::new(seed, root.path());
        for _ in 0..OPERATIONS {
            world.step();
            world.check();
        }
    }
}

#[derive(Debug, Clone)]
struct Written {
    key: u64,
    value: u64,
    /// Index of its transaction.
    transaction: Option<usize>,
}

#[derive(Debug, Clone, Copy)]
struct Transaction {
    first: i64,
    end: Option<(i64, TransactionOutcome)>,
}

/// The client's state of a transactional producer.
#[derive(Debug, Clone, Copy)]
struct Producer {
    id: i64,
    epoch: i16,
    next_sequence: i32,
    open: Option<usize>,
    /// Speaks the newer protocol: each transaction has an epoch of its own.
    raises_epoch: bool,
    /// Its records may have been truncated: it ends its transaction, and a new producer replaces
    /// it.
    is_lost: bool,
}

struct World {
    random: Random,
    log: TestLog,
    written: BTreeMap<i64, Written>,
    transactions: Vec<Transaction>,
    producers: Vec<Producer>,
    next_producer: i64,
    high_watermark: i64,
    /// Compaction has run: only the last record of a key has to be there.
    is_compacted: bool,
    cleaned_to: i64,
    now_ms: i64,
    seed: u64,
}

impl World {
    fn new(seed: u64, root: &std::path::Path) -> Self {
        let config = LogConfig {
            segment_bytes: 3_000,
            index_interval_bytes: 300,
            cleanup_compact: true,
            cleanup_delete: false,
            min_cleanable_dirty_ratio: 0.0,
            delete_retention_ms: 200,
            ..LogConfig::default()
        };
        let mut world = Self {
            random: Random(seed + 1),
            log: TestLog::new(root, config),
            written: BTreeMap::new(),
            transactions: Vec::new(),
            producers: Vec::new(),
            next_producer: 1,
            high_watermark: 0,
            is_compacted: false,
            cleaned_to: 0,
            now_ms: START_MS,
            seed,
        };
        for _ in 0..4 {
            let producer = world.new_producer();
            world.producers.push(producer);
        }
        world
    }

    fn new_producer(&mut self) -> Producer {
        let id = self.next_producer;
        self.next_producer += 1;
        Producer {
            id,
            epoch: 0,
            next_sequence: 0,
            open: None,
            raises_epoch: id % 2 == 0,
            is_lost: false,
        }
    }

    fn step(&mut self) {
        self.now_ms += self.random.below(50) as i64;
        let now_ms = self.now_ms;
        match self.random.below(100) {
            0..45 => self.write_in_transaction(),
            45..65 => self.end_transaction(),
            65..75 => {
                self.append(BatchBuilder::new(), None, Admission::AsItSays);
            }
            75..80 => {
                let end = self.log.view().log_end_offset();
                let behind = (end - self.high_watermark) as u64 + 1;
                self.high_watermark += self.random.below(behind) as i64;
            }
            80..83 => self.log.roll(now_ms).unwrap(),
            83..87 => {
                self.log.flusher().flush(now_ms).unwrap();
                self.log.options.recovery_point = self.log.view().recovery_point();
            }
            87..92 => self.clean(),
            92..94 => self.truncate(),
            94..96 => self.reopen(PreviousStop::Clean),
            96..98 => self.reopen(PreviousStop::ProcessDied),
            _ => self.reopen(PreviousStop::PageCacheLost),
        }
    }

    fn write_in_transaction(&mut self) {
        let slot = self.random.below(self.producers.len() as u64) as usize;
        let mut producer = self.producers[slot];
        if producer.is_lost {
            return self.end_transaction_of(slot);
        }
        let transaction = *producer.open.get_or_insert_with(|| {
            let first = self.log.view().log_end_offset();
            self.transactions.push(Transaction { first, end: None });
            self.transactions.len() - 1
        });
        let Producer {
            id,
            epoch,
            next_sequence,
            ..
        } = producer;
        let batch = BatchBuilder::new()
            .producer(id, epoch, next_sequence)
            .transactional();
        let asked_at = self.log.view().log_end_offset();
        let admission = Admission::Transaction(Confirmation::at(asked_at));
        producer.next_sequence += self.append(batch, Some(transaction), admission);
        self.producers[slot] = producer;
    }

    /// Appends one to three records, and returns how many.
    fn append(
        &mut self,
        mut batch: BatchBuilder,
        transaction: Option<usize>,
        admission: Admission,
    ) -> i32 {
        let count = 1 + self.random.below(3);
        let mut written = Vec::new();
        for _ in 0..count {
            let (key, value) = (self.random.below(KEYS), self.random.next());
            let bytes = format!("{value:0>60}");
            batch = batch.record(self.now_ms, Some(&[key as u8]), Some(bytes.as_bytes()));
            written.push(Written {
                key,
                value,
                transaction,
            });
        }
        let offset = self.push(&batch, admission);
        self.written.extend((offset..).zip(written));
        count as i32
    }

    fn push(&mut self, batch: &BatchBuilder, admission: Admission) -> i64 {
        let request = AppendRequest {
            admission,
            ..AppendRequest::new(batch.clone().build().to_bytes())
        };
        let context = AppendContext {
            origin: AppendOrigin::Client,
            leader_epoch: LeaderEpoch(0),
            now_ms: self.now_ms,
        };
        let mut outcome = self.log.append_group(&[request], context);
        let appended = outcome.results.pop().unwrap();
        let appended = appended.unwrap_or_else(|error| panic!("seed {}: {error:?}", self.seed));
        assert!(!appended.duplicate);
        appended.base_offset
    }

    fn end_transaction(&mut self) {
        let slot = self.random.below(self.producers.len() as u64) as usize;
        self.end_transaction_of(slot);
    }

    fn end_transaction_of(&mut self, slot: usize) {
        let mut producer = self.producers[slot];
        let outcome = if self.random.below(2) == 0 {
            TransactionOutcome::Commit
        } else {
            TransactionOutcome::Abort
        };
        if producer.raises_epoch {
            producer.epoch += 1;
            producer.next_sequence = 0;
        }
        let marker = EndTransactionMarker {
            outcome,
            coordinator_epoch: 0,
        };
        let batch = BatchBuilder::end_transaction(producer.id, producer.epoch, marker, self.now_ms);
        let raises_epoch = producer.raises_epoch;
        let offset = self.push(&batch, Admission::Marker { raises_epoch });
        if let Some(transaction) = producer.open.take() {
            self.transactions[transaction].end = Some((offset, outcome));
        }
        self.producers[slot] = if producer.is_lost {
            self.new_producer()
        } else {
            producer
        };
    }

    fn clean(&mut self) {
        let now_ms = self.now_ms;
        let cleaned_to = self.cleaned_to;
        let last_stable_offset = self.last_stable_offset();
        let log = &self.log;
        let cleaner = log.cleaner();
        let standing = Standing {
            cleaned_to,
            last_stable_offset,
            now_ms,
        };
        let cleanable = cleaner.cleanable(log.config(), standing).unwrap();
        let limits = CleanLimits {
            map_bytes: 1 << 16,
            map_load_factor: 0.9,
        };
        let cleaned = cleaner.clean(&cleanable, log.config(), limits, now_ms, &mut AtOnce);
        self.cleaned_to = cleaned.unwrap().cleaned_to;
        self.is_compacted = true;
    }

    fn truncate(&mut self) {
        // Committed records and compacted records are never truncated.
        let low = self.high_watermark.max(self.cleaned_to);
        let behind = (self.log.view().log_end_offset() - low) as u64 + 1;
        let offset = low + self.random.below(behind) as i64;
        let now_ms = self.now_ms;
        self.log.options.recovery_point = self.log.options.recovery_point.min(offset - 5).max(0);
        self.log.truncate_to(Offset(offset), now_ms).unwrap();
        let end = self.log.view().log_end_offset();
        self.high_watermark = end;
        self.written.split_off(&end);
        for transaction in &mut self.transactions {
            // If its marker was truncated, the transaction is open again. If its first record was
            // truncated, nothing remains of it.
            transaction.end.take_if(|(marker, _)| end <= *marker);
            if end <= transaction.first {
                transaction.first = i64::MAX;
            }
        }
        self.replace_producers();
    }

    /// Clients continue with new producers. Producers with open transactions only end them.
    fn replace_producers(&mut self) {
        self.producers.clear();
        for known in self.log.view().producers() {
            let Some(start) = known.transaction_start else {
                continue;
            };
            let mut transactions = self.transactions.iter();
            let open = transactions.position(|it| it.first == start && it.end.is_none());
            self.producers.push(Producer {
                id: known.producer_id,
                epoch: known.epoch,
                next_sequence: 0,
                open: Some(open.unwrap()),
                raises_epoch: known.producer_id % 2 == 0,
                is_lost: true,
            });
        }
        while self.producers.len() < 4 {
            let producer = self.new_producer();
            self.producers.push(producer);
        }
    }

    fn reopen(&mut self, stop: PreviousStop) {
        self.log.options.now_ms = self.now_ms;
        self.log.reopen(stop, self.now_ms);
        // The log does not save which transaction ends are not committed yet. Assume that the
        // replicas agree.
        self.high_watermark = self.log.view().log_end_offset();
    }

    fn last_stable_offset(&self) -> i64 {
        let high_watermark = self.high_watermark;
        let unstable = self.log.view().first_unstable_offset(high_watermark);
        unstable.map_or(high_watermark, |unstable| unstable.min(high_watermark))
    }

    fn is_committed(&self, written: &Written) -> bool {
        written.transaction.is_none_or(|index| {
            let end = self.transactions[index].end;
            end.is_some_and(|(_, outcome)| outcome == TransactionOutcome::Commit)
        })
    }

    fn check(&mut self) {
        let seed = self.seed;
        let high_watermark = self.high_watermark;
        let last_stable = self.last_stable_offset();
        let undecided = self.transactions.iter().filter(|it| {
            let is_decided = it.end.is_some_and(|(marker, _)| marker < high_watermark);
            !is_decided
        });
        let expected = undecided.map(|it| it.first).fold(high_watermark, i64::min);
        assert_eq!(last_stable, expected, "seed {seed}");

        let from = self.random.below(last_stable as u64 + 1) as i64;
        let read = self.read_committed(from, last_stable);
        for (offset, (key, value)) in &read {
            let written = &self.written[offset];
            assert_eq!((written.key, written.value), (*key, *value), "seed {seed}");
            assert!(self.is_committed(written), "seed {seed}: aborted {offset}");
        }
        let mut due: BTreeMap<i64, &Written> = self
            .written
            .range(from..last_stable.max(from))
            .filter(|(_, written)| self.is_committed(written))
            .map(|(offset, written)| (*offset, written))
            .collect();
        if self.is_compacted {
            let last: BTreeMap<u64, i64> = due.iter().map(|(at, it)| (it.key, *at)).collect();
            let last: BTreeSet<i64> = last.into_values().collect();
            due.retain(|offset, _| last.contains(offset));
        }
        for offset in due.keys() {
            assert!(read.contains_key(offset), "seed {seed}: lost {offset}");
        }
    }

    /// Reads as a consumer does: it skips the records of an aborted transaction up to its marker.
    fn read_committed(&mut self, from: i64, last_stable: i64) -> BTreeMap<i64, (u64, u64)> {
        let mut found = BTreeMap::new();
        let mut offset = from;
        while offset < last_stable {
            let request = ReadRequest {
                offset,
                upper_offset: last_stable,
                max_bytes: *self.random.choose(&[1, 500, 2_000]),
                at_least_one: true,
            };
            let located = match self.log.view().locate(&request) {
                Located::NeedsDisk => self.log.view().locate_on_disk(&request).unwrap(),
                located => located,
            };
            let Located::Slice(slice) = located else {
                break;
            };
            let end = slice.end_offset.unwrap_or(last_stable);
            let mut aborted = self.log.view().aborted_transactions(&(offset..end));
            aborted.sort_by_key(|it| it.first_offset);
            let mut aborted = aborted.into_iter().peekable();
            let mut skipped = BTreeSet::new();
            let mut bytes = vec![0; slice.len as usize];
            slice
                .file
                .read_exact_at(&mut bytes, slice.position)
                .unwrap();
            for batch in Batches::new(Bytes::from(bytes)) {
                let batch = batch.unwrap();
                let header = *batch.header();
                while let Some(next) =
                    aborted.next_if(|next| next.first_offset <= header.last_offset())
                {
                    skipped.insert(next.producer_id);
                }
                let records = BatchRecords::read(&batch).unwrap();
                if header.attributes.is_control() {
                    let marker = records.iter().next().map(|it| it.unwrap());
                    let marker = marker.and_then(|it| EndTransactionMarker::parse(&it));
                    if marker.is_some_and(|it| it.outcome == TransactionOutcome::Abort) {
                        skipped.remove(&header.producer_id);
                    }
                } else if !header.attributes.is_transactional()
                    || !skipped.contains(&header.producer_id)
                {
                    for record in &records {
                        let record = record.unwrap();
                        if from <= record.offset {
                            let value = std::str::from_utf8(record.value.unwrap()).unwrap();
                            let key = u64::from(record.key.unwrap()[0]);
                            found.insert(record.offset, (key, value.parse().unwrap()));
                        }
                    }
                }
                offset = header.next_offset();
            }
        }
        found
    }
}
