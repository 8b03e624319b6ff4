#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch, Offset,
    records::{
        BatchBuilder, BatchRecords, Batches, Compression,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};

use super::*;
use crate::{
    append::{Admission, AppendContext, AppendOrigin, AppendRequest},
    log::Log,
    producer_state::Confirmation,
    read::{Located, LogView, ReadRequest},
    test_support::{LogFixture, NOW_MS, append, bytes_of, from_client, read, small_segments},
};

#[path = "memory_tests.rs"]
mod memory_tests;

const LIMITS: CleanLimits = CleanLimits {
    map_bytes: 1 << 20,
    map_load_factor: 0.9,
};
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// Stops the pass when `bytes_left` is used up, and removes files at once.
struct Unhurried<'a> {
    place: &'a LogFixture,
    bytes_left: u64,
}

impl Supervisor for Unhurried<'_> {
    fn may_go_on(&mut self, bytes: u64) -> bool {
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.bytes_left != 0
    }

    fn new_purge_id(&mut self) -> Uuid {
        Uuid::new_v4()
    }

    fn remove_later(&mut self, files: PendingDeletion) {
        files.remove(&self.place.disk).unwrap();
    }
}

fn compacted() -> LogConfig {
    LogConfig {
        cleanup_delete: false,
        cleanup_compact: true,
        min_cleanable_dirty_ratio: 0.0,
        ..small_segments()
    }
}

fn standing(log: &Log, cleaned_to: i64, now_ms: i64) -> Standing {
    Standing {
        cleaned_to,
        last_stable_offset: log.view().log_end_offset(),
        now_ms,
    }
}

fn try_clean(
    place: &LogFixture,
    log: &Log,
    standing: Standing,
    limits: CleanLimits,
) -> Result<Cleaned, CleanError> {
    let cleaner = log.cleaner();
    let cleanable = cleaner.cleanable(log.config(), standing).unwrap();
    let mut supervisor = Unhurried {
        place,
        bytes_left: u64::MAX,
    };
    let now_ms = standing.now_ms;
    cleaner.clean(&cleanable, log.config(), limits, now_ms, &mut supervisor)
}

/// Cleans everything below the active segment, as if nothing had been cleaned before.
fn clean(place: &LogFixture, log: &Log, now_ms: i64) -> Cleaned {
    try_clean(place, log, standing(log, 0, now_ms), LIMITS).unwrap()
}

fn put(log: &mut Log, key: &str, value: Option<&str>) -> i64 {
    let value = value.map(str::as_bytes);
    let batch = BatchBuilder::new().record(NOW_MS, Some(key.as_bytes()), value);
    append(log, batch).base_offset
}

#[test]
fn a_truncation_reopens_no_transaction_whose_marker_is_purged() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    let mut push = |batch: BatchBuilder, admission| {
        let request = AppendRequest {
            admission,
            ..AppendRequest::new(batch.build().to_bytes())
        };
        assert!(log.append_group(&[request], from_client()).results[0].is_ok());
        log.roll(NOW_MS).unwrap();
        log.flush(NOW_MS).unwrap();
    };
    let record = |key: &[u8]| BatchBuilder::new().record(NOW_MS, Some(key), Some(&[0; 600]));
    let confirmed = Admission::Transaction(Confirmation::at(1));
    let abort = EndTransactionMarker {
        outcome: TransactionOutcome::Abort,
        coordinator_epoch: 0,
    };
    let raises_epoch = false;
    push(record(b"first"), Admission::AsItSays);
    push(record(b"k").producer(1, 0, 0).transactional(), confirmed);
    // Compaction cannot merge this segment with the next one, so the next snapshot stays.
    push(record(b"large"), Admission::AsItSays);
    let marker = BatchBuilder::end_transaction(1, 0, abort, NOW_MS);
    let marker = AppendRequest {
        admission: Admission::Marker { raises_epoch },
        ..AppendRequest::new(marker.build().to_bytes())
    };
    append(&mut log, record(b"before"));
    assert!(log.append_group(&[marker], from_client()).results[0].is_ok());
    put(&mut log, "kept", Some(""));
    let cut = put(&mut log, "cut", Some(""));
    log.roll(NOW_MS).unwrap();
    log.flush(NOW_MS).unwrap();
    for day in 0..4 {
        clean(&place, &log, NOW_MS + 30 * day * DAY_MS);
    }
    assert_eq!(log.view().purge_point().offset, 5);
    log.truncate_to(Offset(cut), NOW_MS).unwrap();
    assert_eq!(log.view().first_unstable_offset(cut), None);
}

/// Every record by offset: key and value.
fn records(view: &LogView) -> BTreeMap<i64, (String, Option<String>)> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let mut records = BTreeMap::new();
    for batch in batches(view) {
        for record in &BatchRecords::read(&batch).unwrap() {
            let record = record.unwrap();
            let entry = (text(record.key.unwrap()), record.value.map(text));
            assert_eq!(records.insert(record.offset, entry), None);
        }
    }
    records
}

/// Every batch, in the order in which a consumer reads them.
fn batches(view: &LogView) -> Vec<odradek_protocol::records::RecordBatch> {
    let mut found: Vec<odradek_protocol::records::RecordBatch> = Vec::new();
    let mut offset = view.log_start_offset();
    while offset < view.log_end_offset() {
        let request = ReadRequest {
            offset,
            upper_offset: i64::MAX,
            max_bytes: 3000,
            at_least_one: true,
        };
        let Located::Slice(slice) = read(view, &request) else {
            panic!("nothing at {offset}");
        };
        for batch in Batches::new(bytes_of(&slice)) {
            let batch = batch.unwrap();
            batch.verify_crc().unwrap();
            assert!(offset <= batch.header().last_offset());
            offset = batch.header().next_offset();
            found.push(batch);
        }
    }
    found
}

/// A value of 300 bytes.
fn large(number: i64) -> String {
    format!("{number:0>300}")
}

#[test]
fn of_every_key_the_last_record_stays_where_it_was() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    let mut last = BTreeMap::new();
    for number in 0..200 {
        let key = format!("key {}", number * 7 % 20);
        let offset = put(&mut log, &key, Some(&large(number)));
        last.insert(key.clone(), (offset, large(number)));
    }
    log.roll(NOW_MS).unwrap();
    assert!(place.file_names(".log").len() > 5);
    let cleaned = clean(&place, &log, NOW_MS);
    assert_eq!(cleaned.cleaned_to, 200);
    assert!(cleaned.bytes_after < cleaned.bytes_before / 5);

    let expected: BTreeMap<i64, (String, Option<String>)> = last
        .into_iter()
        .map(|(key, (offset, value))| (offset, (key, Some(value))))
        .collect();
    assert_eq!(records(log.view()), expected);
    // The next pass merges the segments that are now small. The result and the active segment
    // remain.
    clean(&place, &log, NOW_MS);
    assert_eq!(records(log.view()), expected);
    assert_eq!(place.file_names(".log").len(), 2);
    for suffix in [".cleaned", ".swap", ".deleted"] {
        assert_eq!(place.file_names(suffix), [""; 0]);
    }
    log.close_clean(NOW_MS).unwrap();
    let log = place.open();
    assert_eq!(records(log.view()), expected);
    assert_eq!(log.view().log_end_offset(), 200);
}

#[test]
fn a_log_that_is_clean_is_left_as_it_is() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    for number in 0..100 {
        put(&mut log, &format!("{}", number % 30), Some(&large(number)));
    }
    log.roll(NOW_MS).unwrap();
    // The first pass removes records, and the second merges the small segments.
    clean(&place, &log, NOW_MS);
    clean(&place, &log, NOW_MS);
    let content = |log: &Log| -> Vec<Bytes> {
        batches(log.view())
            .iter()
            .map(odradek_protocol::records::RecordBatch::to_bytes)
            .collect()
    };
    let before = content(&log);
    let again = clean(&place, &log, NOW_MS);
    assert_eq!(again.bytes_before, again.bytes_after);
    assert_eq!(content(&log), before);
}

#[test]
fn a_tombstone_stays_until_its_horizon() {
    let mut config = compacted();
    config.delete_retention_ms = DAY_MS as u64;
    let place = LogFixture::new(config);
    let mut log = place.open();
    put(&mut log, "a", Some("1"));
    put(&mut log, "b", Some("2"));
    let tombstone = put(&mut log, "a", None);
    log.roll(NOW_MS).unwrap();
    clean(&place, &log, NOW_MS);
    let all = records(log.view());
    assert_eq!(all.len(), 2);
    assert_eq!(all[&tombstone], ("a".to_owned(), None));
    let stamped = batches(log.view()).pop().unwrap();
    assert!(stamped.header().attributes.has_delete_horizon());
    assert_eq!(stamped.header().base_timestamp, NOW_MS + DAY_MS);

    // The first pass has set the delete horizon, and later passes keep it.
    clean(&place, &log, NOW_MS + DAY_MS - 1);
    assert_eq!(records(log.view()), all);
    clean(&place, &log, NOW_MS + DAY_MS);
    assert_eq!(records(log.view()).len(), 1);
    assert_eq!(log.view().log_end_offset(), 3);
}

#[test]
fn what_is_young_unstable_or_active_is_not_touched() {
    let mut config = compacted();
    config.min_compaction_lag_ms = 1000;
    let place = LogFixture::new(config);
    let mut log = place.open();
    for _ in 0..3 {
        put(&mut log, "a", Some("1"));
        put(&mut log, "a", Some("2"));
        log.roll(NOW_MS).unwrap();
    }
    put(&mut log, "a", Some("3"));
    let cleaner = log.cleaner();
    let dirty = |last_stable_offset, now_ms| {
        let standing = Standing {
            cleaned_to: 2,
            last_stable_offset,
            now_ms,
        };
        let cleanable = cleaner.cleanable(log.config(), standing).unwrap();
        (cleanable.dirty_from, cleanable.dirty_to)
    };
    assert_eq!(dirty(7, NOW_MS + 999), (2, 2));
    assert_eq!(dirty(7, NOW_MS + 1000), (2, 6));
    assert_eq!(dirty(5, NOW_MS + 1000), (2, 4));
    assert_eq!(dirty(3, NOW_MS + 1000), (2, 2));
}

#[test]
fn a_record_that_waits_too_long_makes_cleaning_due() {
    let mut config = compacted();
    config.min_cleanable_dirty_ratio = 1.0;
    config.max_compaction_lag_ms = 5000;
    let place = LogFixture::new(config);
    let mut log = place.open();
    put(&mut log, "a", Some("1"));
    log.roll(NOW_MS).unwrap();
    let is_due = |now_ms| {
        let standing = standing(&log, 0, now_ms);
        let cleanable = log.cleaner().cleanable(log.config(), standing).unwrap();
        cleanable.is_due(log.config())
    };
    assert!(!is_due(NOW_MS + 4999));
    assert!(is_due(NOW_MS + 5000));
}

#[test]
fn a_producer_goes_on_where_it_was_although_its_records_are_gone() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    let sent = |producer, sequence, value: &str| {
        BatchBuilder::new().producer(producer, 0, sequence).record(
            NOW_MS,
            Some(b"key"),
            Some(value.as_bytes()),
        )
    };
    for sequence in 0..4 {
        append(&mut log, sent(1, sequence, "one"));
        append(&mut log, sent(2, sequence, "two"));
    }
    log.roll(NOW_MS).unwrap();
    clean(&place, &log, NOW_MS);
    let left = batches(log.view());
    let left: Vec<_> = left
        .iter()
        .map(|batch| (batch.header().producer_id, batch.header().record_count))
        .collect();
    // The first batch stays because it begins the leader epoch.
    assert_eq!(left, [(1, 0), (1, 0), (2, 1)]);
    // The producers are still known if the snapshots are lost.
    drop(log);
    for name in place.file_names(".snapshot") {
        std::fs::remove_file(place.file(&name)).unwrap();
    }
    let mut log = place.open();
    assert!(append(&mut log, sent(1, 3, "one")).duplicate);
    assert!(append(&mut log, sent(2, 3, "two")).duplicate);
    assert_eq!(append(&mut log, sent(1, 4, "one")).base_offset, 8);
}

#[test]
fn a_copy_of_a_compacted_log_knows_where_each_leader_epoch_begins() {
    let here = LogFixture::new(compacted());
    let there = LogFixture::new(compacted());
    let mut leader = here.open();
    let mut follower = there.open();
    let write = |log: &mut Log, records, origin, epoch| {
        let context = AppendContext {
            origin,
            leader_epoch: LeaderEpoch(epoch),
            now_ms: NOW_MS,
        };
        let mut outcome = log.append_group(&[AppendRequest::new(records)], context);
        outcome.results.remove(0).unwrap();
    };
    for number in 0..300 {
        let value = large(number);
        let batch = BatchBuilder::new().record(NOW_MS, Some(b"key"), Some(value.as_bytes()));
        let epoch = 1 + number as i32 / 70;
        write(
            &mut leader,
            batch.build().to_bytes(),
            AppendOrigin::Client,
            epoch,
        );
    }
    leader.roll(NOW_MS).unwrap();
    clean(&here, &leader, NOW_MS);
    for batch in batches(leader.view()) {
        write(&mut follower, batch.to_bytes(), AppendOrigin::Leader, 5);
    }
    assert_eq!(records(follower.view()).len(), 1);
    for epoch in 0..5 {
        let end = follower.view().end_offset_for_epoch(LeaderEpoch(epoch));
        assert_eq!(end.unwrap().end_offset, i64::from(epoch) * 70);
    }
}

/// librdkafka gives up after a dozen responses without a record.
#[test]
fn readers_are_led_past_batches_without_records_while_there_is_more() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    for number in 0..300 {
        put(&mut log, "key", Some(&large(number)));
    }
    log.roll(NOW_MS).unwrap();
    let segments = place.file_names(".log").len();
    clean(&place, &log, NOW_MS);
    let request = |upper_offset| ReadRequest {
        offset: 0,
        upper_offset,
        max_bytes: 3000,
        at_least_one: true,
    };
    let kept = |upper_offset| {
        let Located::Slice(slice) = read(log.view(), &request(upper_offset)) else {
            panic!("nothing below {upper_offset}");
        };
        let batches = Batches::new(bytes_of(&slice)).map(|batch| *batch.unwrap().header());
        batches
            .map(|header| (header.record_count, header.last_offset()))
            .collect::<Vec<_>>()
    };
    assert!(12 < segments, "{segments}");
    assert_eq!(kept(300), [(1, 299)]);
    // If only empty batches are left, they are returned, so that the consumer can advance.
    let [(0, 0), (0, last)] = kept(299)[..] else {
        panic!("{:?}", kept(299));
    };
    assert!(last < 298, "{last}");
    assert!(matches!(read(log.view(), &request(0)), Located::Empty));
}

#[test]
fn told_to_stop_it_leaves_the_log_as_it_was() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    for number in 0..100 {
        put(&mut log, "key", Some(&large(number)));
    }
    log.roll(NOW_MS).unwrap();
    let before = records(log.view());
    let cleaner = log.cleaner();
    let cleanable = cleaner
        .cleanable(log.config(), standing(&log, 0, NOW_MS))
        .unwrap();
    let size = log.view().size_bytes();
    for bytes_left in [1, size / 2, size, size + size / 2] {
        let place = &place;
        let mut supervisor = Unhurried { place, bytes_left };
        let stopped = cleaner.clean(&cleanable, log.config(), LIMITS, NOW_MS, &mut supervisor);
        assert!(matches!(stopped, Err(CleanError::Stopped)));
        let now = records(log.view());
        assert_eq!(now.last_key_value(), before.last_key_value());
        assert_eq!(place.file_names(".cleaned"), [""; 0]);
    }
    log.close_clean(NOW_MS).unwrap();
    let mut supervisor = Unhurried {
        place: &place,
        bytes_left: u64::MAX,
    };
    let config = compacted();
    let closed = cleaner.clean(&cleanable, &config, LIMITS, NOW_MS, &mut supervisor);
    assert!(matches!(closed, Err(CleanError::Stopped)));
}

#[test]
fn a_damaged_segment_is_named_and_nothing_changes() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    for number in 0..100 {
        put(&mut log, "key", Some(&large(number)));
    }
    log.roll(NOW_MS).unwrap();
    let names = place.file_names(".log");
    let damaged = place.file(&names[1]);
    let mut bytes = std::fs::read(&damaged).unwrap();
    bytes[400] ^= 1;
    std::fs::write(&damaged, bytes).unwrap();
    let error = try_clean(&place, &log, standing(&log, 0, NOW_MS), LIMITS).unwrap_err();
    let CleanError::Read(ReadError::Corrupt { path, .. }) = error else {
        panic!("{error:?}");
    };
    assert_eq!(path, damaged);
    assert_eq!(place.file_names(".log"), names);
}

#[test]
fn a_record_without_a_key_goes_when_a_topic_becomes_compacted() {
    let mut config = compacted();
    config.cleanup_compact = false;
    let place = LogFixture::new(config);
    let mut log = place.open();
    append(
        &mut log,
        BatchBuilder::new().record(NOW_MS, None, Some(b"keyless")),
    );
    put(&mut log, "a", Some("1"));
    log.roll(NOW_MS).unwrap();
    log.update_config(compacted());
    clean(&place, &log, NOW_MS);
    assert_eq!(records(log.view()).into_keys().collect::<Vec<_>>(), [1]);
}

#[test]
fn the_purge_point_follows_the_last_purged_tombstone_and_survives_a_restart() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    put(&mut log, "a", Some("1"));
    let tombstone = put(&mut log, "a", None);
    put(&mut log, "b", Some("1"));
    log.roll(NOW_MS).unwrap();
    clean(&place, &log, NOW_MS);
    assert_eq!(log.view().purge_point().offset, 0);
    clean(&place, &log, NOW_MS + 2 * DAY_MS);
    let point = log.view().purge_point();
    assert_eq!(point.offset, tombstone + 1);
    clean(&place, &log, NOW_MS + 3 * DAY_MS);
    log.close_clean(NOW_MS).unwrap();
    let log = place.open();
    assert_eq!(log.view().purge_point(), point);

    log.close_clean(NOW_MS).unwrap();
    std::fs::write(place.file("purge-point-checkpoint"), "damaged").unwrap();
    assert_eq!(place.open().view().purge_point().offset, 3);
}

#[test]
fn a_pass_that_was_planned_before_a_truncation_stops() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    for _ in 0..3 {
        put(&mut log, "a", Some("1"));
    }
    log.roll(NOW_MS).unwrap();
    let cleaner = log.cleaner();
    let cleanable = cleaner.cleanable(log.config(), standing(&log, 0, NOW_MS));
    log.truncate_to(Offset(2), NOW_MS).unwrap();
    let mut supervisor = Unhurried {
        place: &place,
        bytes_left: u64::MAX,
    };
    let cleanable = cleanable.unwrap();
    let cleaned = cleaner.clean(&cleanable, log.config(), LIMITS, NOW_MS, &mut supervisor);
    assert!(matches!(cleaned, Err(CleanError::Stopped)), "{cleaned:?}");
}
