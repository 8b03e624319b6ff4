#![allow(clippy::unwrap_used)]

use odradek_protocol::{Offset, records::BatchBuilder};

use super::*;
use crate::{
    append::{AppendContext, AppendOrigin, AppendRequest},
    history::HistoryState,
    log::Log,
    producer_state::ProducerLimits,
    test_support::{LogFixture, NOW_MS, bytes_of, from_client, request, slice_of, small_segments},
};

const HOUR_MS: i64 = 60 * 60 * 1000;
const WEEK_MS: i64 = 7 * 24 * HOUR_MS;

fn produce(log: &mut Log, timestamp: i64, now_ms: i64) {
    let batch = BatchBuilder::new().record(timestamp, None, Some(&[0; 2000]));
    let context = AppendContext {
        now_ms,
        ..from_client()
    };
    let mut outcome = log.append_group(&[request(batch)], context);
    outcome.results.pop().unwrap().unwrap();
}

/// Copies the records that `copy` lacks, as a follower does.
fn follow(copy: &mut Log, source: &Log, now_ms: i64) {
    let context = AppendContext {
        origin: AppendOrigin::Leader,
        now_ms,
        ..from_client()
    };
    let end = source.view().log_end_offset();
    while copy.view().log_end_offset() < end {
        let records = bytes_of(&slice_of(source.view(), copy.view().log_end_offset()..end));
        let message = source.view().arrivals().encode_before(Bytes::new());
        copy.adopt_arrivals(&Arrivals::split_from(&message).0)
            .unwrap();
        let mut outcome = copy.append_group(&[AppendRequest::new(records)], context);
        outcome.results.pop().unwrap().unwrap();
    }
}

fn expired_end(log: &Log, now_ms: i64) -> i64 {
    let limits = log.config().retention();
    let end = log.view().log_end_offset();
    log.view()
        .expired_end(limits, Offset(end), Some(now_ms))
        .unwrap()
}

fn notes(notes: &[(i64, i64)]) -> Arrivals {
    let notes = notes
        .iter()
        .map(|&(offset, time_ms)| Note { offset, time_ms });
    Arrivals {
        notes: notes.collect(),
    }
}

#[test]
fn each_record_has_its_retention_from_its_produce_and_no_copy_or_crash_renews_it() {
    for seed in 0..10 {
        let mut random = fastrand::Rng::with_seed(seed);
        let original = LogFixture::new(small_segments());
        let mut log = original.open();
        let mut now_ms = NOW_MS;
        let mut produced_ms = Vec::new();
        for _ in 0..80 {
            now_ms += random.i64(0..3 * HOUR_MS);
            let late_ms = [0, 2 * HOUR_MS, WEEK_MS - 1, 50 * WEEK_MS][random.usize(..4)];
            produce(&mut log, now_ms - late_ms, now_ms);
            produced_ms.push(now_ms);
        }
        // The copy is made days later, and its process is killed.
        let place = LogFixture::new(small_segments());
        let mut copy = place.open();
        follow(&mut copy, &log, now_ms + 72 * HOUR_MS);
        copy.abandon();
        let crashed = crate::log_dir::PreviousStop::ProcessDied;
        let copy = place.try_open(crashed, 0).unwrap().0;
        for (offset, time_ms) in (0..).zip(&produced_ms) {
            let last_ms = time_ms + WEEK_MS - HOUR_MS;
            assert!(expired_end(&log, last_ms) <= offset, "seed {seed}");
            assert!(expired_end(&copy, last_ms) <= offset, "seed {seed}");
            // The rest of its segment, and the joining of notes, keep a record for some hours.
            let over_ms = time_ms + WEEK_MS + 36 * HOUR_MS;
            assert!(offset < expired_end(&copy, over_ms), "seed {seed}");
        }
        assert_eq!(expired_end(&copy, now_ms + WEEK_MS + 1), 80);
    }
}

#[test]
fn timely_records_and_retention_by_timestamps_alone_make_no_note() {
    for (retention_timestamps_only, late_ms, end) in [(false, HOUR_MS, 0), (true, WEEK_MS + 1, 1)] {
        let place = LogFixture::new(LogConfig {
            retention_timestamps_only,
            ..small_segments()
        });
        let mut log = place.open();
        produce(&mut log, NOW_MS - late_ms, NOW_MS);
        assert!(!place.file(FILE_NAME).exists());
        assert_eq!(expired_end(&log, NOW_MS), end);
    }
}

#[test]
fn retention_by_timestamps_alone_ignores_the_notes_that_exist() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    produce(&mut log, 5, NOW_MS);
    assert_eq!(expired_end(&log, NOW_MS), 0);
    log.update_config(LogConfig {
        retention_timestamps_only: true,
        ..small_segments()
    });
    assert_eq!(expired_end(&log, NOW_MS), 1);
}

#[test]
fn a_segment_whose_timestamps_stand_still_is_rolled_by_the_arrivals() {
    let place = LogFixture::new(LogConfig::default());
    let mut log = place.open();
    for day in 0..10 {
        produce(&mut log, 5, NOW_MS + day * 24 * HOUR_MS);
    }
    assert_eq!(expired_end(&log, NOW_MS + 2 * WEEK_MS + 1), 8);
}

#[test]
fn a_note_from_a_fast_clock_counts_only_until_the_next_produce() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    produce(&mut log, NOW_MS, NOW_MS + 50 * WEEK_MS);
    assert_eq!(expired_end(&log, NOW_MS + 2 * WEEK_MS), 0);
    produce(&mut log, NOW_MS, NOW_MS);
    assert_eq!(expired_end(&log, NOW_MS + WEEK_MS), 0);
    assert_eq!(expired_end(&log, NOW_MS + WEEK_MS + 1), 2);
}

#[test]
fn an_older_source_takes_no_later_note_away() {
    let own = notes(&[(0, 10), (50, 20)]);
    assert_eq!(own.for_copy(&notes(&[(0, 10)])), None);
    assert_eq!(own.for_copy(&Arrivals::default()), None);
    let of_new_leader = notes(&[(0, 10), (60, 30)]);
    assert_eq!(own.for_copy(&of_new_leader), Some(of_new_leader));
}

#[test]
fn a_corrupt_file_makes_no_record_older() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    produce(&mut log, 5, NOW_MS);
    log.close_clean(NOW_MS).unwrap();
    std::fs::write(place.file(FILE_NAME), "0\n0 6\n").unwrap();
    assert_eq!(expired_end(&place.open(), NOW_MS + WEEK_MS), 0);
}

#[test]
fn the_file_has_its_golden_content_and_every_flipped_bit_is_noticed() {
    let golden = b"0\n0 1700000000000\n4650 1700003600001\nd1335a24\n";
    let arrivals = notes(&[(0, NOW_MS), (4650, NOW_MS + HOUR_MS + 1)]);
    assert_eq!(Arrivals::from_text(golden), Some(arrivals));
    for bit in 0..golden.len() * 8 {
        let mut damaged = *golden;
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(Arrivals::from_text(&damaged), None, "{bit}");
    }
}

#[test]
fn a_message_keeps_its_bytes_and_is_no_state_for_an_older_broker() {
    let arrivals = notes(&[(1, 2)]);
    let message = arrivals.encode_before(Bytes::from_static(b"rest"));
    let golden = b"\xff\xff\xff\xff\xff\xff\xff\xff\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02rest";
    assert_eq!(*message, *golden);
    assert_eq!(Arrivals::split_from(&message), (arrivals, &b"rest"[..]));
    assert!(HistoryState::decode(&message, ProducerLimits::default()).is_none());
    assert!(Arrivals::split_from(&message[..20]).0.is_empty());
}
