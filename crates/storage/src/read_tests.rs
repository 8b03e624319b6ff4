#![allow(clippy::unwrap_used)]

use std::os::unix::fs::FileExt;

use odradek_protocol::{
    LeaderEpoch,
    records::{BatchHeader, HEADER_LEN},
};

use super::*;
use crate::{
    config::LogConfig,
    log_dir::PreviousStop,
    test_support::{
        LogFixture, NOW_MS, append, assert_filled, batch, bytes_of, fill_to, read, small_segments,
    },
    timestamps::TimestampQuery,
};

const ALL: ReadRequest = ReadRequest {
    offset: 0,
    upper_offset: i64::MAX,
    max_bytes: u32::MAX,
    at_least_one: true,
};

fn expect_slice(located: Located) -> LogSlice {
    match located {
        Located::Slice(slice) => slice,
        other => panic!("{other:?}"),
    }
}

/// The first offset and the end offset of a slice, read from its batches.
fn content(slice: &LogSlice) -> (i64, i64) {
    let bytes = bytes_of(slice);
    let first = BatchHeader::parse(&bytes).unwrap();
    let mut last = first;
    let mut at = first.total_len();
    while at < bytes.len() {
        last = BatchHeader::parse(&bytes[at..]).unwrap();
        at += last.total_len();
    }
    assert_eq!(at, bytes.len(), "whole batches only");
    assert_eq!(slice.first_offset, first.base_offset);
    assert_eq!(slice.end_offset, Some(last.next_offset()));
    (first.base_offset, last.next_offset())
}

#[test]
fn what_was_just_written_is_found_in_memory_and_hot() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 5, 1000);
    let slice = expect_slice(log.view().locate(&ReadRequest { offset: 2, ..ALL }));
    assert!(slice.hot);
    assert_eq!(content(&slice), (2, 5));
}

#[test]
fn the_end_and_the_upper_offset_have_nothing_yet_and_beyond_is_out_of_range() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 25, 1000);
    log.advance_log_start(3).unwrap();
    let view = log.view();
    for locate in [LogView::locate, |view: &LogView, it: &_| {
        view.locate_on_disk(it).unwrap()
    }] {
        let at = |offset, upper_offset| {
            locate(
                view,
                &ReadRequest {
                    offset,
                    upper_offset,
                    ..ALL
                },
            )
        };
        assert!(matches!(at(25, i64::MAX), Located::Empty));
        assert!(matches!(at(26, i64::MAX), Located::OutOfRange));
        assert!(matches!(at(2, i64::MAX), Located::OutOfRange));
        assert!(matches!(at(10, 10), Located::Empty));
        assert!(matches!(at(12, 10), Located::Empty));
        assert!(matches!(at(3, 4), Located::Slice(_) | Located::NeedsDisk));
    }
}

#[test]
fn the_disk_gives_the_same_answers_as_memory() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    let sizes = [30, 2000, 400, 10, 900, 3000, 50];
    let mut end = 0;
    for n in 0..150 {
        let count = 1 + n % 3;
        append(&mut log, batch(end, count, sizes[n % sizes.len()]));
        end += count;
    }
    let fresh = log.view().clone();
    log.close_clean(0).unwrap();
    let log = place.open();
    for offset in 0..end as i64 {
        for max_bytes in [1, 700, 5_000, 1 << 20] {
            for upper_offset in [offset + 1, offset + 7, i64::MAX] {
                for at_least_one in [true, false] {
                    let request = ReadRequest {
                        offset,
                        upper_offset,
                        max_bytes,
                        at_least_one,
                    };
                    let known = fresh.locate(&request);
                    // The second time, the ends of earlier slices are known as well.
                    for found in [
                        log.view().locate_on_disk(&request).unwrap(),
                        fresh.locate_on_disk(&request).unwrap(),
                    ] {
                        check_same(&request, &known, &found);
                    }
                }
            }
        }
    }
}

fn check_same(request: &ReadRequest, known: &Located, found: &Located) {
    match (known, found) {
        (Located::NeedsDisk, Located::Slice(found)) => {
            let (first, end) = content(found);
            assert!(
                first <= request.offset && request.offset < end,
                "{request:?}"
            );
            assert!(end <= request.upper_offset, "{request:?}");
        }
        (Located::Slice(known), Located::Slice(found)) => {
            // The slice found in memory may end earlier, at a known position.
            let (first, known_end) = content(known);
            let (found_first, found_end) = content(found);
            assert_eq!(first, found_first, "{request:?}");
            assert!(known_end <= found_end, "{request:?}");
            assert!(found_end <= request.upper_offset, "{request:?}");
        }
        (Located::Empty | Located::NeedsDisk, Located::Empty) => {}
        other => panic!("{request:?}: {other:?}"),
    }
}

#[test]
fn the_batch_that_holds_the_offset_is_returned_whole() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    append(&mut log, batch(0, 5, 100));
    append(&mut log, batch(5, 5, 100));
    let request = ReadRequest {
        offset: 7,
        max_bytes: 1,
        ..ALL
    };
    assert!(matches!(log.view().locate(&request), Located::NeedsDisk));
    let slice = expect_slice(log.view().locate_on_disk(&request).unwrap());
    assert_eq!(content(&slice), (5, 10));
    assert!(slice.len as usize > HEADER_LEN);
}

#[test]
fn a_cold_reader_goes_on_where_the_last_slice_ended() {
    let place = LogFixture::new(LogConfig {
        segment_bytes: 1 << 20,
        ..small_segments()
    });
    let mut log = place.open();
    fill_to(&mut log, 500, 300);
    log.close_clean(0).unwrap();
    let log = place.open();
    assert_filled(log.view(), 0, 500);
    // Nothing was appended since the start: nothing is hot.
    let slice = expect_slice(read(log.view(), &ReadRequest { offset: 100, ..ALL }));
    assert!(!slice.hot);
}

#[test]
fn an_offset_in_a_gap_is_answered_with_the_next_batch() {
    use crate::append::{AppendContext, AppendOrigin, AppendRequest};
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    let context = AppendContext {
        origin: AppendOrigin::Leader,
        leader_epoch: LeaderEpoch(1),
        now_ms: 0,
    };
    for offset in [0, 10, 20, 5000] {
        let records = batch(0, 2, 3000)
            .base_offset(offset)
            .leader_epoch(1)
            .build()
            .to_bytes();
        log.append_group(&[AppendRequest::new(records)], context)
            .results
            .remove(0)
            .unwrap();
    }
    log.roll(0).unwrap();
    for (wanted, found) in [
        (2, 10),
        (9, 10),
        (11, 10),
        (12, 20),
        (22, 5000),
        (4999, 5000),
    ] {
        let request = ReadRequest {
            offset: wanted,
            max_bytes: 1,
            ..ALL
        };
        let slice = expect_slice(read(log.view(), &request));
        assert_eq!(slice.first_offset, found, "{wanted}");
    }
}

#[test]
fn a_corrupt_header_is_an_error_only_for_who_asks_for_it() {
    let place = LogFixture::new(LogConfig {
        segment_bytes: 1 << 20,
        ..small_segments()
    });
    let mut log = place.open();
    fill_to(&mut log, 100, 300);
    log.close_clean(0).unwrap();
    let path = place.file("00000000000000000000.log");
    let mut bytes = std::fs::read(&path).unwrap();
    let len = bytes.len() / 100;
    // The magic of batch 50.
    bytes[50 * len + 16] = 9;
    std::fs::write(&path, bytes).unwrap();
    let (log, _) = place.try_open(PreviousStop::Clean, 0).unwrap();
    let at = ReadRequest { offset: 50, ..ALL };
    match log.view().locate_on_disk(&at) {
        Err(ReadError::Corrupt {
            path: found,
            position,
            ..
        }) => {
            assert_eq!((found, position), (path, 50 * len as u64));
        }
        other => panic!("{other:?}"),
    }
    let max_bytes = len as u32;
    let before = ReadRequest {
        offset: 49,
        max_bytes,
        ..ALL
    };
    assert_eq!(
        content(&expect_slice(log.view().locate_on_disk(&before).unwrap())),
        (49, 50)
    );
}

#[test]
fn no_flipped_bit_in_a_header_makes_a_consumer_skip_records_or_wait() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    for number in 0..12 {
        append(&mut log, batch(4 * number, 4, 10));
        if number == 5 {
            log.roll(NOW_MS).unwrap();
        }
    }
    log.close_clean(0).unwrap();
    let log = place.open();
    let mut wrong = Vec::new();
    // The first batch, one in the middle and the last one, of a closed and of the active segment.
    for number in [0, 2, 5, 6, 8, 11] {
        let path = place.file(&format!("{:020}.log", number / 6 * 24));
        let sound = std::fs::read(&path).unwrap();
        let file = std::fs::File::options().write(true).open(path).unwrap();
        let base = 4 * number as i64;
        for bit in 0..8 * HEADER_LEN {
            let at = sound.len() / 6 * (number % 6) + bit / 8;
            file.write_all_at(&[sound[at] ^ (1 << (bit % 8))], at as u64)
                .unwrap();
            for (offset, upper_offset) in [(base, base + 4), (base, 48), (base + 3, 48)] {
                let is_right = match log.view().locate_on_disk(&ReadRequest {
                    offset,
                    upper_offset,
                    ..ALL
                }) {
                    Ok(Located::Slice(slice)) => slice
                        .verified(false)
                        .map_or_else(|error| error.is_damage(), |it| it.first_offset == base),
                    Ok(_) => false,
                    Err(error) => error.is_damage(),
                };
                wrong.extend((!is_right).then_some((bit, offset..upper_offset)));
            }
            file.write_all_at(&[sound[at]], at as u64).unwrap();
        }
    }
    assert_eq!(wrong, []);
}

#[test]
fn a_length_that_covers_the_next_batch_does_not_look_like_a_gap() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 10, 59);
    log.close_clean(0).unwrap();
    let log = place.open();
    let path = place.file("00000000000000000000.log");
    let mut bytes = std::fs::read(&path).unwrap();
    assert_eq!(bytes.len(), 10 * 128);
    bytes[11] ^= 128;
    std::fs::write(&path, bytes).unwrap();
    let request = ReadRequest {
        offset: 1,
        upper_offset: 10,
        ..ALL
    };
    assert!(log.view().locate_on_disk(&request).unwrap_err().is_damage());
}

#[test]
fn a_damaged_index_never_hides_a_record() {
    let config = LogConfig {
        segment_bytes: 1 << 20,
        ..small_segments()
    };
    let place = LogFixture::new(config);
    let mut log = place.open();
    fill_to(&mut log, 60, 300);
    log.close_clean(0).unwrap();
    let path = place.file("00000000000000000000.index");
    let whole = std::fs::read(&path).unwrap();
    assert!(100 < whole.len());
    // Every bit of one entry, and the low bits of all.
    let damages = (40..48).flat_map(|at| (0..8).map(move |bit| (at, 1 << bit)));
    for (at, mask) in damages.chain((3..whole.len()).step_by(4).map(|at| (at, 1))) {
        let mut damaged = whole.clone();
        damaged[at] ^= mask;
        std::fs::write(&path, damaged).unwrap();
        let log = place.open();
        for offset in [0, 7, 18, 19, 20, 21, 22, 33, 58] {
            let request = ReadRequest {
                offset,
                max_bytes: 2_000,
                ..ALL
            };
            let slice = expect_slice(log.view().locate_on_disk(&request).unwrap());
            assert_eq!(content(&slice).0, offset, "byte {at}, mask {mask}");
        }
        assert_eq!(log.view().log_end_offset(), 60);
    }
}

fn copy(log: &mut crate::log::Log, records: bytes::Bytes) {
    use crate::append::{AppendOrigin, AppendRequest};
    let mut context = crate::test_support::from_client();
    context.origin = AppendOrigin::Leader;
    let mut outcome = log.append_group(&[AppendRequest::new(records)], context);
    outcome.results.remove(0).unwrap();
}

#[test]
fn a_follower_copies_a_gap_that_is_wider_than_a_segment() {
    let here = LogFixture::new(small_segments());
    let mut there = LogFixture::new(small_segments());
    there.config.cleanup_compact = true;
    let mut leader = here.open();
    for (billions, count) in [(1, 0), (2, 0), (3, 0), (4, 1)] {
        let records = batch(0, count, 10).base_offset(billions * 1_000_000_000);
        copy(&mut leader, records.build().to_bytes());
        leader.roll(0).unwrap();
    }
    let end = leader.close_clean(0).unwrap();
    let leader = here.open();
    let mut follower = there.open();
    for expected in [1_000_000_001, 2_000_000_001, 3_000_000_001, end] {
        let offset = follower.view().log_end_offset();
        let slice = expect_slice(read(leader.view(), &ReadRequest { offset, ..ALL }));
        copy(&mut follower, bytes_of(&slice));
        assert_eq!(follower.view().log_end_offset(), expected);
    }
    follower.abandon();
    let (follower, _) = there.try_open(PreviousStop::ProcessDied, 0).unwrap();
    assert_eq!(follower.view().log_end_offset(), end);
}

#[test]
fn a_log_that_was_cut_in_a_gap_opens_again() {
    for (cut, end) in [(5, 0), (15, 12), (20, 12), (21, 12)] {
        let place = LogFixture::new(small_segments());
        let mut log = place.open();
        for offset in [10, 20] {
            let records = batch(0, 2, 1000).base_offset(offset);
            copy(&mut log, records.build().to_bytes());
        }
        assert_eq!(log.view().end_after_truncation(cut).unwrap(), end);
        log.truncate_to(odradek_protocol::Offset(cut), 0).unwrap();
        let recovery_point = log.close_clean(0).unwrap();
        let (log, _) = place.try_open(PreviousStop::Clean, recovery_point).unwrap();
        assert_eq!(log.view().log_end_offset(), end, "{cut}");
    }
}

#[test]
fn the_largest_timestamp_is_found_below_each_bound() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    let times: Vec<usize> = (0..200).map(|it| it + it * 7 % 30).collect();
    for &time in &times {
        append(&mut log, batch(time, 1, 100));
    }
    for end in 0..=times.len() {
        let expected = (0..end).rev().max_by_key(|&it| times[it]);
        let found = log.view().max_timestamp_below(end as i64).unwrap();
        assert_eq!(found.map(|it| it.offset as usize), expected, "{end}");
    }
}

#[test]
fn a_search_by_time_does_not_pass_a_batch_with_a_corrupt_timestamp() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 10, 100);
    let path = place.file("00000000000000000000.log");
    let sound = std::fs::read(&path).unwrap();
    // The base timestamp and the largest timestamp of batch 5.
    for bit in 8 * 27..8 * 43 {
        let mut bytes = sound.clone();
        bytes[sound.len() / 2 + bit / 8] ^= 1 << (bit % 8);
        std::fs::write(&path, bytes).unwrap();
        let found = log
            .view()
            .offset_for_timestamp(TimestampQuery::AtOrAfter(NOW_MS + 5));
        assert_eq!(found.unwrap().unwrap().offset, 5, "bit {bit}");
    }
}
