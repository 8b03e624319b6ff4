//! Writes random keyed records, compacts them repeatedly, and compares the log with a list of all
//! written records. The compacted log has the last value of every key, unchanged and at its offset.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch,
    records::{BatchBuilder, BatchRecords, Batches, Compression},
};
use odradek_storage::{
    append::{AppendContext, AppendOrigin, AppendRequest},
    cleaner::{CleanLimits, plan::Standing},
    config::LogConfig,
    log_dir::PreviousStop,
    read::{Located, ReadRequest},
    timestamps::TimestampQuery,
};
use proptest::prelude::*;

use crate::fixture::{AtOnce, START_MS, TestLog};

const DELETE_RETENTION_MS: i64 = 10_000;

#[derive(Debug, Clone)]
enum CompactionStep {
    /// A batch of records: key, length of the value (none: a tombstone), and time since the last.
    Append {
        codec: Compression,
        producer: Option<i64>,
        records: Vec<(u8, Option<usize>, i64)>,
    },
    Roll,
    Flush,
    /// Cleans `later_ms` milliseconds later, with room for `keys` keys.
    Clean {
        keys: usize,
        later_ms: i64,
    },
    Reopen {
        stop: PreviousStop,
    },
}

fn append() -> impl Strategy<Value = CompactionStep> {
    let value = prop_oneof![1 => Just(None), 4 => (0..300_usize).prop_map(Some)];
    let record = (0..40_u8, value, -20..40_i64);
    (
        proptest::sample::select(Compression::ALL.to_vec()),
        proptest::option::of(1..4_i64),
        proptest::collection::vec(record, 1..8),
    )
        .prop_map(|(codec, producer, records)| CompactionStep::Append {
            codec,
            producer,
            records,
        })
}

fn step() -> impl Strategy<Value = CompactionStep> {
    let stop = proptest::sample::select(vec![
        PreviousStop::Clean,
        PreviousStop::ProcessDied,
        PreviousStop::PageCacheLost,
    ]);
    let clean = (prop_oneof![8..20_usize, Just(1000)], 0..6000_i64);
    prop_oneof![
        20 => append(),
        2 => Just(CompactionStep::Roll),
        1 => Just(CompactionStep::Flush),
        3 => clean.prop_map(|(keys, later_ms)| CompactionStep::Clean { keys, later_ms }),
        1 => stop.prop_map(|stop| CompactionStep::Reopen { stop }),
    ]
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Record {
    key: Bytes,
    value: Option<Bytes>,
    timestamp: i64,
    headers: Vec<(Bytes, Option<Bytes>)>,
}

struct World {
    _root: tempfile::TempDir,
    log: TestLog,
    /// Everything that was ever written.
    written: BTreeMap<i64, Record>,
    cleaned_to: i64,
    now_ms: i64,
    last_timestamp: i64,
    /// The time at which a pass first cleaned the log up to each offset.
    first_cleaned_ms: BTreeMap<i64, i64>,
    sequences: BTreeMap<i64, i32>,
    /// The last batch of each producer, with its offset.
    last_sent: BTreeMap<i64, (Bytes, i64)>,
}

impl World {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let config = LogConfig {
            segment_bytes: 4000,
            index_interval_bytes: 300,
            timestamp_after_max_ms: i64::MAX,
            cleanup_compact: true,
            cleanup_delete: false,
            delete_retention_ms: DELETE_RETENTION_MS as u64,
            ..LogConfig::default()
        };
        Self {
            log: TestLog::new(root.path(), config),
            _root: root,
            written: BTreeMap::new(),
            cleaned_to: 0,
            now_ms: START_MS,
            last_timestamp: START_MS,
            first_cleaned_ms: BTreeMap::new(),
            sequences: BTreeMap::new(),
            last_sent: BTreeMap::new(),
        }
    }

    fn step(&mut self, step: &CompactionStep) {
        let now_ms = self.now_ms;
        match step {
            CompactionStep::Append {
                codec,
                producer,
                records,
            } => self.append(*codec, *producer, records),
            CompactionStep::Roll => self.log.roll(now_ms).unwrap(),
            CompactionStep::Flush => drop(self.log.flush(now_ms).unwrap()),
            CompactionStep::Clean { keys, later_ms } => {
                self.now_ms += later_ms;
                self.clean(*keys);
                self.check();
            }
            CompactionStep::Reopen { stop } => {
                self.reopen(*stop);
                self.check();
            }
        }
    }

    fn append(
        &mut self,
        codec: Compression,
        producer: Option<i64>,
        records: &[(u8, Option<usize>, i64)],
    ) {
        let mut batch = BatchBuilder::new().compression(codec);
        if let Some(producer) = producer {
            let sequence = self.sequences.entry(producer).or_insert(0);
            batch = batch.producer(producer, 0, *sequence);
            *sequence += records.len() as i32;
        }
        let first_offset = self.log.view().log_end_offset();
        for (offset, (key, value_len, passed_ms)) in (first_offset..).zip(records) {
            self.last_timestamp += passed_ms;
            let key = Bytes::from(format!("key {key}"));
            let value = value_len.map(|len| Bytes::from(format!("{offset}{}", "v".repeat(len))));
            let header = Bytes::from(offset.to_string());
            let headers: [(&[u8], Option<&[u8]>); 2] = [(b"offset", Some(&header)), (b"", None)];
            let headers = headers.get(..(offset % 3) as usize).unwrap();
            batch = batch.record_with_headers(
                self.last_timestamp,
                Some(&key),
                value.as_deref(),
                headers,
            );
            let owned = |bytes: &[u8]| Bytes::copy_from_slice(bytes);
            let record = Record {
                key,
                value,
                timestamp: self.last_timestamp,
                headers: headers
                    .iter()
                    .map(|(key, value)| (owned(key), value.map(owned)))
                    .collect(),
            };
            self.written.insert(offset, record);
        }
        let bytes = batch.build().to_bytes();
        assert_eq!(self.send(&bytes), (first_offset, false));
        if let Some(producer) = producer {
            self.last_sent.insert(producer, (bytes, first_offset));
        }
    }

    /// Returns the offset, and whether the batch was a duplicate.
    fn send(&mut self, records: &Bytes) -> (i64, bool) {
        let context = AppendContext {
            origin: AppendOrigin::Client,
            leader_epoch: LeaderEpoch(1),
            now_ms: self.now_ms,
        };
        let request = AppendRequest::new(records.clone());
        let mut outcome = self.log.append_group(&[request], context);
        let appended = outcome.results.pop().unwrap().unwrap();
        (appended.base_offset, appended.duplicate)
    }

    /// One pass with room for `keys` keys.
    fn clean(&mut self, keys: usize) {
        let limits = CleanLimits {
            map_bytes: keys * 24 * 10 / 9 + 24,
            map_load_factor: 0.9,
        };
        let standing = Standing {
            cleaned_to: self.cleaned_to,
            last_stable_offset: self.log.view().log_end_offset(),
            now_ms: self.now_ms,
        };
        let log = &self.log;
        let cleaner = log.cleaner();
        let cleanable = cleaner.cleanable(log.config(), standing).unwrap();
        assert_eq!(cleanable.dirty_from, self.cleaned_to);
        let cleaned = cleaner
            .clean(&cleanable, log.config(), limits, self.now_ms, &mut AtOnce)
            .unwrap();
        assert!(self.cleaned_to <= cleaned.cleaned_to);
        assert!(cleaned.cleaned_to <= cleanable.dirty_to);
        if cleanable.dirty_bytes != 0 {
            assert!(self.cleaned_to < cleaned.cleaned_to, "no progress");
        }
        self.cleaned_to = cleaned.cleaned_to;
        let now_ms = self.now_ms;
        self.first_cleaned_ms
            .entry(cleaned.cleaned_to)
            .or_insert(now_ms);
    }

    fn reopen(&mut self, stop: PreviousStop) {
        if stop == PreviousStop::PageCacheLost {
            // Ignore the checkpoint, so that recovery scans the whole log.
            self.log.options.recovery_point = 0;
        }
        let end = self
            .written
            .last_key_value()
            .map_or(0, |(last, _)| last + 1);
        self.log.reopen(stop, self.now_ms);
        assert_eq!(self.log.view().log_end_offset(), end);
    }

    /// Every record that can be read, and the last offsets of their batches, from `offset` on.
    fn read_from(&self, offset: i64) -> (BTreeMap<i64, Record>, Vec<i64>) {
        let mut records = BTreeMap::new();
        let mut ends = Vec::new();
        let mut next = offset;
        while next < self.log.view().log_end_offset() {
            let request = ReadRequest {
                offset: next,
                upper_offset: i64::MAX,
                max_bytes: 2000,
                at_least_one: true,
            };
            let located = match self.log.view().locate(&request) {
                Located::NeedsDisk => self.log.view().locate_on_disk(&request).unwrap(),
                located => located,
            };
            let Located::Slice(slice) = located else {
                panic!("nothing at {next}: {located:?}");
            };
            let mut bytes = vec![0; slice.len as usize];
            slice
                .file
                .read_exact_at(&mut bytes, slice.position)
                .unwrap();
            for batch in Batches::new(Bytes::from(bytes)) {
                let batch = batch.unwrap();
                batch.verify_crc().unwrap();
                let header = batch.header();
                assert!(next <= header.last_offset());
                assert!(ends.last().is_none_or(|end| *end < header.base_offset));
                // A read may or may not skip batches without records.
                if header.record_count != 0 {
                    ends.push(header.last_offset());
                }
                next = header.next_offset();
                let mut newest = -1;
                for record in &BatchRecords::read(&batch).unwrap() {
                    let record = record.unwrap();
                    let owned = |bytes: &[u8]| Bytes::copy_from_slice(bytes);
                    let found = Record {
                        key: owned(record.key.unwrap()),
                        value: record.value.map(owned),
                        timestamp: record.timestamp,
                        headers: record
                            .headers
                            .map(|(key, value)| (owned(key), value.map(owned)))
                            .collect(),
                    };
                    newest = newest.max(record.timestamp);
                    assert_eq!(records.insert(record.offset, found), None);
                }
                assert!(newest == header.max_timestamp || header.record_count == 0);
            }
        }
        (records, ends)
    }

    fn check(&self) {
        let (found, ends) = self.read_from(0);
        let mut last_by_key = BTreeMap::new();
        let mut last_clean_by_key = BTreeMap::new();
        for (offset, record) in &self.written {
            last_by_key.insert(&record.key, *offset);
            if *offset < self.cleaned_to {
                last_clean_by_key.insert(&record.key, *offset);
            }
        }
        for (offset, record) in &self.written {
            let is_clean = *offset < self.cleaned_to;
            let is_hidden = is_clean && *offset < last_clean_by_key[&record.key];
            // A tombstone may be removed only by a pass after its delete horizon.
            let first_cleaned_ms = self
                .first_cleaned_ms
                .range(offset + 1..)
                .map(|(_, at_ms)| *at_ms)
                .min();
            let may_be_gone = record.value.is_none()
                && first_cleaned_ms.is_some_and(|at| at + DELETE_RETENTION_MS <= self.now_ms);
            match found.get(offset) {
                Some(found) => {
                    assert_eq!(found, record, "offset {offset}");
                    assert!(!is_hidden, "offset {offset} should have gone");
                }
                None => assert!(is_hidden || may_be_gone, "offset {offset} is lost"),
            }
        }
        assert!(found.keys().all(|offset| self.written.contains_key(offset)));
        self.check_values(&found, &last_by_key);
        self.check_lookups(&found, &ends);
    }

    /// Reading the compacted log to its end gives the same values as reading all records.
    fn check_values(&self, found: &BTreeMap<i64, Record>, last_by_key: &BTreeMap<&Bytes, i64>) {
        let mut state = BTreeMap::new();
        for record in found.values() {
            match &record.value {
                Some(value) => drop(state.insert(&record.key, value)),
                None => drop(state.remove(&record.key)),
            }
        }
        let expected: BTreeMap<&Bytes, &Bytes> = last_by_key
            .values()
            .filter_map(|offset| {
                let record = &self.written[offset];
                Some((&record.key, record.value.as_ref()?))
            })
            .collect();
        assert_eq!(state, expected);
    }

    fn check_lookups(&self, found: &BTreeMap<i64, Record>, ends: &[i64]) {
        for offset in (0..self.log.view().log_end_offset()).step_by(7) {
            let expected = ends.partition_point(|end| *end < offset);
            assert_eq!(self.read_from(offset).1, &ends[expected..]);
        }
        let times: BTreeSet<i64> = found.values().map(|record| record.timestamp).collect();
        for time in times.iter().step_by(5) {
            let query = TimestampQuery::AtOrAfter(*time);
            let answer = self
                .log
                .view()
                .offset_for_timestamp(query)
                .unwrap()
                .unwrap();
            let expected = found.iter().find(|(_, record)| *time <= record.timestamp);
            assert_eq!(Some(&answer.offset), expected.map(|(offset, _)| offset));
        }
        let query = TimestampQuery::MaxTimestamp;
        let answer = self.log.view().offset_for_timestamp(query).unwrap();
        let expected = times.last().map(|newest| {
            let first = found.iter().find(|(_, it)| it.timestamp == *newest);
            *first.unwrap().0
        });
        assert_eq!(answer.map(|it| it.offset), expected);
    }

    /// Cleans everything twice; then the producers continue.
    fn finish(&mut self) {
        let now_ms = self.now_ms;
        self.log.roll(now_ms).unwrap();
        while self.cleaned_to < self.log.view().log_end_offset() {
            self.clean(50);
        }
        self.check();
        let before = self.read_from(0).0;
        self.cleaned_to = 0;
        self.clean(1000);
        assert_eq!(self.read_from(0).0, before, "the second time differs");
        self.reopen(PreviousStop::PageCacheLost);
        assert_eq!(self.read_from(0).0, before);
        for (bytes, offset) in self.last_sent.clone().into_values() {
            assert_eq!(self.send(&bytes), (offset, true));
        }
        let end = self.log.view().log_end_offset();
        for (producer, sequence) in self.sequences.clone() {
            let next = BatchBuilder::new()
                .producer(producer, 0, sequence)
                .record(now_ms, Some(b"next"), None)
                .build();
            let (offset, duplicate) = self.send(&next.to_bytes());
            assert!(end <= offset && !duplicate);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn a_compacted_log_is_the_last_value_of_every_key(
        steps in proptest::collection::vec(step(), 1..120),
    ) {
        let mut world = World::new();
        for step in &steps {
            world.step(step);
        }
        world.finish();
    }
}
