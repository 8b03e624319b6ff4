#![allow(clippy::unwrap_used)]

use bytes::{Bytes, BytesMut};
use odradek_protocol::{
    Offset,
    records::{BatchBuilder, Batches, Compression, TimestampType, recompress::TargetCompression},
};

use super::*;
use crate::{
    append::{AppendContext, AppendOrigin, AppendRequest, Appended},
    error::AppendError,
    log_dir::PreviousStop,
    producer_state::{SequenceError, TransactionError},
    test_support::{
        LogFixture, NOW_MS, append, assert_filled, batch, fill_to, from_client, read_from, request,
        small_segments, try_append,
    },
};

#[path = "log_flush_tests.rs"]
mod flush_tests;

#[path = "log_roll_tests.rs"]
mod roll_tests;

fn place() -> LogFixture {
    LogFixture::new(LogConfig::default())
}

#[test]
fn offsets_count_records_from_zero() {
    let place = place();
    let mut log = place.open();
    let first = append(&mut log, batch(0, 3, 10));
    assert_eq!((first.base_offset, first.last_offset), (0, 2));
    let second = append(&mut log, batch(3, 1, 10));
    assert_eq!((second.base_offset, second.last_offset), (3, 3));
    assert_eq!(log.view().log_end_offset(), 4);
    assert_filled(log.view(), 0, 4);
}

#[test]
fn a_group_is_appended_in_order_and_each_request_has_its_own_result() {
    let place = place();
    let mut log = place.open();
    let mut broken = BytesMut::from(&request(batch(0, 1, 10)).records[..]);
    broken[70] ^= 1;
    let outcome = log.append_group(
        &[
            request(batch(0, 2, 10)),
            AppendRequest::new(broken.freeze()),
            request(batch(2, 1, 10)),
            AppendRequest::new(Bytes::new()),
        ],
        from_client(),
    );
    let offsets: Vec<_> = outcome
        .results
        .iter()
        .map(|result| result.as_ref().map(|it| it.base_offset))
        .collect();
    assert!(matches!(
        offsets[..],
        [
            Ok(0),
            Err(AppendError::MalformedBatch(_)),
            Ok(2),
            Err(AppendError::NotOneBatch { found: 0 })
        ]
    ));
    assert_filled(log.view(), 0, 3);
}

#[test]
fn a_batch_is_stored_as_sent_but_for_offset_and_epoch() {
    let place = place();
    let mut log = place.open();
    fill_to(&mut log, 5, 10);
    let sent = batch(5, 3, 100).compression(Compression::Lz4).build();
    let end = std::fs::metadata(place.file("00000000000000000000.log"))
        .unwrap()
        .len() as usize;
    log.append_group(&[AppendRequest::new(sent.to_bytes())], from_client());
    let stored = std::fs::read(place.file("00000000000000000000.log")).unwrap();
    let sent = sent.to_bytes();
    let stored = &stored[end..];
    assert_eq!(stored[..8], 5_i64.to_be_bytes());
    assert_eq!(stored[8..12], sent[8..12]);
    assert_eq!(stored[12..16], 3_i32.to_be_bytes());
    assert_eq!(stored[16..], sent[16..]);
}

#[test]
fn a_batch_is_stored_in_the_codec_of_its_topic_and_its_retry_is_recognised() {
    let mut place = place();
    let codec = Compression::Zstd;
    let level = None;
    place.config.compression = Some(TargetCompression { codec, level });
    let mut log = place.open();
    let value = [b'x'; 10_000];
    let sent = || {
        let builder = BatchBuilder::new().producer(7, 0, 0);
        builder.record(NOW_MS, None, Some(&value))
    };
    assert!(!try_append(&mut log, sent()).unwrap().duplicate);
    assert!(try_append(&mut log, sent()).unwrap().duplicate);
    let file = std::fs::read(place.file("00000000000000000000.log")).unwrap();
    assert!(file.len() < 200, "{} bytes", file.len());
    let stored = Batches::new(file.into()).next().unwrap().unwrap();
    stored.verify_crc().unwrap();
    let header = stored.header();
    assert_eq!(header.attributes.compression(), codec);
    assert_eq!((header.producer_id, header.max_timestamp), (7, NOW_MS));
}

#[test]
fn a_batch_that_is_too_large_in_the_codec_of_its_topic_is_refused() {
    let mut place = place();
    let codec = Compression::None;
    let level = None;
    place.config.compression = Some(TargetCompression { codec, level });
    place.config.max_message_bytes = 1000;
    let mut log = place.open();
    let sent = BatchBuilder::new().record(NOW_MS, None, Some(&[b'x'; 10_000]));
    assert!(matches!(
        try_append(&mut log, sent.compression(Compression::Gzip)),
        Err(AppendError::RecordTooLarge { size, limit: 1000 }) if 10_000 < size
    ));
}

#[test]
fn a_batch_must_obey_the_limits_of_the_topic() {
    let mut place = place();
    place.config.max_message_bytes = 1000;
    place.config.segment_bytes = 900;
    place.config.timestamp_before_max_ms = 1000;
    place.config.timestamp_after_max_ms = 1000;
    let mut log = place.open();
    let mut check = |builder: BatchBuilder| try_append(&mut log, builder).unwrap_err();
    assert!(matches!(
        check(batch(0, 1, 2000)),
        AppendError::RecordTooLarge { limit: 1000, .. }
    ));
    assert!(matches!(
        check(batch(0, 1, 850)),
        AppendError::RecordListTooLarge { limit: 900, .. }
    ));
    let at = |timestamp| BatchBuilder::new().record(timestamp, None, Some(b"v"));
    assert!(matches!(
        check(at(NOW_MS - 1001)),
        AppendError::InvalidTimestamp { timestamp, .. } if timestamp == NOW_MS - 1001
    ));
    assert!(matches!(
        check(at(NOW_MS + 1001)),
        AppendError::InvalidTimestamp { .. }
    ));
    assert!(matches!(
        check(at(0).log_append_time(NOW_MS)),
        AppendError::ClaimsLogAppendTime
    ));
    assert!(matches!(
        check(at(NOW_MS).producer(1, 0, 0).transactional()),
        AppendError::Transaction(TransactionError::Unconfirmed { producer_id: 1 })
    ));
    assert!(matches!(
        check(at(NOW_MS).transactional()),
        AppendError::Transaction(TransactionError::Unconfirmed { producer_id: -1 })
    ));
    assert!(matches!(
        check(at(NOW_MS).base_offset(7)),
        AppendError::InvalidRecord(_)
    ));
    for fine in [NOW_MS - 1000, NOW_MS + 1000, -1] {
        append(&mut log, at(fine));
    }
}

#[test]
fn a_request_has_exactly_one_whole_batch() {
    let place = place();
    let mut log = place.open();
    let one = request(batch(0, 1, 10)).records;
    let mut check = |records: Bytes| {
        let mut outcome = log.append_group(&[AppendRequest::new(records)], from_client());
        outcome.results.pop().unwrap().unwrap_err()
    };
    let two = Bytes::from([&one[..], &one[..]].concat());
    assert!(matches!(check(two), AppendError::NotOneBatch { found: 2 }));
    assert!(matches!(
        check(one.slice(..one.len() - 1)),
        AppendError::MalformedBatch(_)
    ));
    let trailing = Bytes::from([&one[..], &[0; 5]].concat());
    assert!(matches!(check(trailing), AppendError::NotOneBatch { .. }));
}

#[test]
fn a_compacted_topic_takes_no_record_without_a_key() {
    let mut place = place();
    place.config.cleanup_compact = true;
    let mut log = place.open();
    let error = try_append(&mut log, batch(0, 1, 10)).unwrap_err();
    assert!(matches!(error, AppendError::InvalidRecord(_)));
    append(
        &mut log,
        BatchBuilder::new().record(NOW_MS, Some(b"k"), None),
    );
}

#[test]
fn with_log_append_time_the_broker_sets_the_timestamp() {
    let mut place = place();
    place.config.timestamp_type = TimestampType::LogAppendTime;
    let mut log = place.open();
    let appended = append(&mut log, batch(0, 2, 10));
    assert_eq!(appended.log_append_time_ms, Some(NOW_MS));
    let stored = std::fs::read(place.file("00000000000000000000.log")).unwrap();
    let stored = odradek_protocol::records::RecordBatch::parse(&stored.into()).unwrap();
    stored.verify_crc().unwrap();
    assert_eq!(stored.header().max_timestamp, NOW_MS);
    assert_eq!(
        stored.header().attributes.timestamp_type(),
        TimestampType::LogAppendTime
    );
}

#[test]
fn a_retry_gets_the_offsets_of_the_original() {
    let place = place();
    let mut log = place.open();
    let sent = |sequence: i32| batch(sequence as usize, 2, 10).producer(9, 0, sequence);
    let originals: Vec<Appended> = (0..5).map(|n| append(&mut log, sent(2 * n))).collect();
    for (n, original) in originals.iter().enumerate() {
        let retry = append(&mut log, sent(2 * n as i32));
        assert_eq!(
            retry,
            Appended {
                duplicate: true,
                ..*original
            }
        );
    }
    assert_eq!(log.view().log_end_offset(), 10);
    let error = try_append(&mut log, sent(20)).unwrap_err();
    assert!(matches!(
        error,
        AppendError::Sequence(SequenceError::OutOfOrderSequence { expected: 10, .. })
    ));
}

#[test]
fn a_retry_in_the_same_group_as_the_original_is_noticed() {
    let place = place();
    let mut log = place.open();
    let sent = |sequence| request(batch(0, 1, 10).producer(9, 0, sequence));
    let outcome = log.append_group(&[sent(0), sent(1), sent(0), sent(2)], from_client());
    let offsets: Vec<_> = outcome
        .results
        .iter()
        .map(|it| it.as_ref().unwrap().base_offset)
        .collect();
    assert_eq!(offsets, [0, 1, 0, 2]);
    assert!(outcome.results[2].as_ref().unwrap().duplicate);
}

#[test]
fn a_follower_keeps_the_leaders_offsets_and_epochs() {
    let place = place();
    let mut log = place.open();
    let from_leader = |epoch| AppendContext {
        origin: AppendOrigin::Leader,
        leader_epoch: LeaderEpoch(epoch),
        now_ms: NOW_MS,
    };
    let at = |offset: i64, epoch| {
        batch(offset as usize, 2, 10)
            .base_offset(offset)
            .leader_epoch(epoch)
            .build()
            .to_bytes()
    };
    // A gap, as compaction leaves it, a new epoch, and a batch that the fetch cut off.
    let cut_off = at(14, 6).slice(..50);
    let batches = [at(4, 2), at(10, 5), cut_off];
    // An append ends before a new epoch, so the second fetch returns that batch again.
    for (first, offsets) in [(0, (4, 5)), (1, (10, 11))] {
        let records = Bytes::from(batches[first..].concat());
        let outcome = log.append_group(&[AppendRequest::new(records)], from_leader(6));
        let appended = outcome.results[0].as_ref().unwrap();
        assert_eq!((appended.base_offset, appended.last_offset), offsets);
    }
    assert_eq!(
        log.view()
            .end_offset_for_epoch(LeaderEpoch(2))
            .unwrap()
            .end_offset,
        10
    );
    assert_eq!(log.view().latest_epoch(), Some(LeaderEpoch(5)));

    let again = log.append_group(&[AppendRequest::new(at(10, 5))], from_leader(6));
    assert!(matches!(
        again.results[0],
        Err(AppendError::OutOfOrderOffsets { .. })
    ));
    let ahead = log.append_group(&[AppendRequest::new(at(12, 9))], from_leader(6));
    assert!(matches!(
        ahead.results[0],
        Err(AppendError::NotOneBatch { found: 0 })
    ));
    let offsets: Vec<i64> = read_from(log.view(), 0)
        .iter()
        .map(|(offset, _)| *offset)
        .collect();
    assert_eq!(offsets, [4, 5, 10, 11]);
}

#[test]
fn the_log_start_moves_forward_only_and_not_beyond_the_end() {
    let place = place();
    let mut log = place.open();
    fill_to(&mut log, 10, 10);
    assert!(log.advance_log_start(4).unwrap());
    assert!(!log.advance_log_start(3).unwrap());
    assert!(matches!(
        log.advance_log_start(11),
        Err(LogError::OffsetOutOfRange { .. })
    ));
    assert_eq!(log.view().log_start_offset(), 4);
    let appended = append(&mut log, batch(10, 1, 10));
    assert_eq!(appended.log_start_offset, 4);
}

#[test]
fn truncation_takes_back_records_and_what_was_known_of_them() {
    for keep in [0, 1, 9, 10, 25, 39] {
        let place = LogFixture::new(small_segments());
        let mut log = place.open();
        for n in 0..40 {
            append(&mut log, batch(n, 1, 1000).producer(7, 0, n as i32));
        }
        log.flusher().flush(NOW_MS).unwrap();
        log.truncate_to(Offset(keep), NOW_MS).unwrap();
        assert_filled(log.view(), 0, keep);
        assert_eq!(log.view().recovery_point(), keep);
        // The producer continues from its last remaining batch.
        for n in keep..40 {
            append(
                &mut log,
                batch(n as usize, 1, 1000).producer(7, 0, n as i32),
            );
        }
        assert_filled(log.view(), 0, 40);
        log.close_clean(NOW_MS).unwrap();
        let log = place.open();
        assert_filled(log.view(), 0, 40);
    }
}

#[test]
fn truncation_inside_a_batch_drops_the_batch() {
    let place = place();
    let mut log = place.open();
    append(&mut log, batch(0, 5, 10));
    append(&mut log, batch(5, 5, 10));
    log.truncate_to(Offset(7), NOW_MS).unwrap();
    assert_filled(log.view(), 0, 5);
}

#[test]
fn a_log_can_start_anew_at_any_offset() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 30, 1000);
    log.truncate_fully_and_start_at(Offset(500), NOW_MS)
        .unwrap();
    assert_eq!(
        (log.view().log_start_offset(), log.view().log_end_offset()),
        (500, 500)
    );
    fill_to(&mut log, 520, 1000);
    assert_filled(log.view(), 500, 520);
    assert!(place.file_names(".log")[0].contains("0500"));
}

#[test]
fn a_log_that_fails_to_start_anew_is_not_corrupt() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 30, 1000);
    log.flush(NOW_MS).unwrap();
    let obstacle = place.file(&place.file_names(".timeindex")[1]);
    std::fs::remove_file(&obstacle).unwrap();
    std::fs::create_dir(&obstacle).unwrap();
    log.truncate_fully_and_start_at(Offset(500), NOW_MS)
        .unwrap_err();
    std::fs::remove_dir(&obstacle).unwrap();
    let recovery_point = log.view().recovery_point();
    drop(log);
    assert!(
        place
            .try_open(PreviousStop::ProcessDied, recovery_point)
            .is_ok()
    );
}

#[test]
fn a_deleted_log_frees_its_name_at_once_and_its_space_later() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 30, 1000);
    let view = log.view().clone();
    let flusher = log.flusher();
    let uuid = uuid::Uuid::from_u128(0xabc);
    let pending = log.delete(uuid, NOW_MS).unwrap();
    assert!(!place.dir().exists());
    assert_eq!(pending.due_ms, NOW_MS + 60_000);
    let renamed = place
        .root
        .path()
        .join(format!("topic-0.{}-delete", uuid.simple()));
    assert_eq!(pending.paths, std::slice::from_ref(&renamed));
    // Existing readers continue to work, and flushes do nothing.
    assert_filled(&view, 0, 30);
    flusher.flush(NOW_MS).unwrap();
    let fresh = place.open();
    assert_eq!(fresh.view().log_end_offset(), 0);
    pending.remove(&place.disk).unwrap();
    assert!(!renamed.exists());
}

#[test]
fn nothing_is_written_to_an_offline_directory() {
    let place = place();
    let context = place.context();
    let options = OpenOptions {
        dir: place.dir(),
        config: LogConfig::default(),
        recovery_point: 0,
        log_start_offset: 0,
        history_start: None,
        previous_stop: PreviousStop::Never,
        now_ms: NOW_MS,
    };
    let (mut log, _) = Log::open(&context, options).unwrap();
    fill_to(&mut log, 3, 10);
    context.health.poison("test");
    let error = try_append(&mut log, batch(3, 1, 10)).unwrap_err();
    assert!(matches!(error, AppendError::Offline));
    assert!(matches!(log.flush(NOW_MS), Err(LogError::Offline)));
    assert!(matches!(log.roll(NOW_MS), Err(LogError::Offline)));
    // The records in memory can still be read.
    assert_filled(log.view(), 0, 3);
}
