#![allow(clippy::unwrap_used)]

use std::{fs, path::PathBuf};

use odradek_protocol::Offset;

use crate::{
    append::{AppendContext, AppendOrigin},
    config::LogConfig,
    log::Log,
    log_dir::PreviousStop,
    read::{Located, ReadRequest},
    test_support::{LogFixture, NOW_MS, batch, from_client, read_from, request},
    timestamps::TimestampQuery,
};

/// Batches of one record, with gaps before them, behind them, on both sides and on none.
const OFFSETS: [i64; 9] = [0, 3, 4, 5, 9, 20, 22, 31, 40];
const END: i64 = 41;
const BATCH_BYTES: usize = 128;

fn compacted() -> LogFixture {
    LogFixture::new(LogConfig {
        cleanup_compact: true,
        ..LogConfig::default()
    })
}

/// All records have the same timestamp, so the time index vouches for none but the first.
fn copy(log: &mut Log, offsets: &[i64]) {
    let context = AppendContext {
        origin: AppendOrigin::Leader,
        ..from_client()
    };
    for offset in offsets {
        let copied = request(batch(0, 1, 59).base_offset(*offset));
        assert!(log.append_group(&[copied], context).results[0].is_ok());
    }
}

fn file(place: &LogFixture, suffix: &str) -> PathBuf {
    place.file(&format!("00000000000000000000.{suffix}"))
}

fn flip(path: &PathBuf, position: usize, mask: u8) {
    let mut bytes = fs::read(path).unwrap();
    bytes[position] ^= mask;
    fs::write(path, bytes).unwrap();
}

fn reopened(place: &LogFixture, log: Log) -> Log {
    let end = log.close_clean(NOW_MS).unwrap();
    place.try_open(PreviousStop::Clean, end).unwrap().0
}

/// Changes each bit of each base offset, in a log that has no position in memory.
fn assert_every_move_is_undone(place: &LogFixture, log: Log) {
    let mut log = reopened(place, log);
    let path = file(place, "log");
    let sound = fs::read(&path).unwrap();
    for (number, offset) in OFFSETS.into_iter().enumerate() {
        let previous_end = number.checked_sub(1).map_or(0, |it| OFFSETS[it] + 1);
        for bit in 0..64 {
            flip(&path, BATCH_BYTES * number + 7 - bit / 8, 1 << (bit % 8));
            let view = log.view();
            let what = format!("offset {offset}, bit {bit}");
            let found = view.find_damage(&(0..END)).unwrap();
            assert_eq!(found, Some(previous_end), "{what}");
            assert!(view.verify(&(previous_end..offset + 1)).is_err(), "{what}");
            assert_eq!(log.restore_headers(&(0..END)).unwrap(), 1, "{what}");
            assert!(fs::read(&path).unwrap() == sound, "{what}");
        }
    }
    assert_eq!(log.view().find_damage(&(0..END)).unwrap(), None);
}

#[test]
fn a_batch_that_has_moved_into_a_gap_is_found_and_moved_back() {
    let place = compacted();
    let mut log = place.open();
    copy(&mut log, &OFFSETS);
    assert_every_move_is_undone(&place, log);
}

#[test]
fn a_gap_has_its_witnesses_also_after_a_restart_or_a_truncation() {
    let interruptions: [fn(&LogFixture, Log) -> Log; 3] = [
        reopened,
        |place, log| {
            drop(log);
            place.try_open(PreviousStop::ProcessDied, 0).unwrap().0
        },
        |_, mut log| {
            let end = log.view().log_end_offset();
            copy(&mut log, &[end + 1, end + 7]);
            log.truncate_to(Offset(end), NOW_MS).unwrap();
            log
        },
    ];
    for interrupt in interruptions {
        let place = compacted();
        let mut log = place.open();
        for offset in OFFSETS {
            copy(&mut log, &[offset]);
            log = interrupt(&place, log);
        }
        assert_every_move_is_undone(&place, log);
    }
}

#[test]
fn a_start_after_a_crash_does_not_index_a_moved_batch_at_its_wrong_offset() {
    // 9 becomes 8, and 31 becomes 23, where the batch before it ends.
    for (number, mask, previous_end) in [(4, 1, 6), (7, 8, 23)] {
        let place = compacted();
        let mut log = place.open();
        copy(&mut log, &OFFSETS);
        log.flush(NOW_MS).unwrap();
        drop(log);
        flip(&file(&place, "log"), BATCH_BYTES * number + 7, mask);
        let (log, recovery) = place.try_open(PreviousStop::PageCacheLost, END).unwrap();
        assert_eq!(recovery.suspect_from, Some(previous_end));
        let found = log.view().find_damage(&(0..END)).unwrap();
        assert_eq!(found, Some(previous_end));
    }
}

#[test]
fn a_start_after_a_crash_suspects_a_last_batch_that_has_closed_its_gap() {
    let place = compacted();
    let mut log = place.open();
    copy(&mut log, &[0, 3]);
    drop(log);
    flip(&file(&place, "log"), BATCH_BYTES + 7, 2);
    let (_, recovery) = place.try_open(PreviousStop::ProcessDied, 0).unwrap();
    assert_eq!(recovery.suspect_from, Some(1));
}

#[test]
fn a_rebuilt_index_does_not_vouch_for_a_batch_that_overlaps_the_next() {
    let place = compacted();
    let mut log = place.open();
    copy(&mut log, &OFFSETS);
    log.roll(NOW_MS).unwrap();
    log.close_clean(NOW_MS).unwrap();
    // 9 becomes 25.
    flip(&file(&place, "log"), BATCH_BYTES * 4 + 7, 16);
    fs::remove_file(file(&place, "index")).unwrap();
    let (log, _) = place.try_open(PreviousStop::Clean, END).unwrap();
    assert_eq!(log.view().find_damage(&(0..END)).unwrap(), Some(6));
}

#[test]
fn corrupt_records_that_are_deleted_hide_no_others() {
    let place = LogFixture::new(LogConfig::default());
    let mut log = place.open();
    copy(&mut log, &(0..9).collect::<Vec<_>>());
    log.roll(NOW_MS).unwrap();
    let mut log = reopened(&place, log);
    let mut bytes = fs::read(file(&place, "log")).unwrap();
    bytes[2 * BATCH_BYTES..4 * BATCH_BYTES].fill(0);
    fs::write(file(&place, "log"), bytes).unwrap();
    let first_read = |log: &Log, offset| {
        log.view().locate_on_disk(&ReadRequest {
            offset,
            upper_offset: 9,
            max_bytes: 4_000,
            at_least_one: true,
        })
    };

    log.advance_log_start(3).unwrap();
    assert!(first_read(&log, 3).unwrap_err().is_damage());

    log.advance_log_start(4).unwrap();
    let found = first_read(&log, 4).unwrap();
    assert!(matches!(found, Located::Slice(it) if it.position == 4 * BATCH_BYTES as u64));
    let by_time = log
        .view()
        .offset_for_timestamp(TimestampQuery::AtOrAfter(0));
    assert_eq!(by_time.unwrap().unwrap().offset, 4);
}

#[test]
fn a_corrupt_index_hides_no_record_and_never_accuses_a_log_without_gaps() {
    for offsets in [OFFSETS.to_vec(), (0..9).collect()] {
        let mut place = compacted();
        place.config.index_interval_bytes = 200;
        let mut log = place.open();
        copy(&mut log, &offsets);
        log.roll(NOW_MS).unwrap();
        let log = reopened(&place, log);
        let index = file(&place, "index");
        for bit in 0..8 * fs::read(&index).unwrap().len() {
            flip(&index, bit / 8, 1 << (bit % 8));
            let read: Vec<_> = read_from(log.view(), 0).iter().map(|it| it.0).collect();
            assert_eq!(read, offsets, "bit {bit}");
            let found = log.view().find_damage(&(0..END)).unwrap();
            assert!(found.is_none() || offsets == OFFSETS, "bit {bit}");
            flip(&index, bit / 8, 1 << (bit % 8));
        }
    }
}

#[test]
fn a_log_knows_where_it_may_have_copied_gaps() {
    let place = compacted();
    let mut log = place.open();
    copy(&mut log, &[0, 1]);
    assert!(!log.view().has_copied_gaps_from(0));
    copy(&mut log, &[4, 5]);
    assert!(log.view().has_copied_gaps_from(2) && !log.view().has_copied_gaps_from(5));
    let log = reopened(&place, log);
    assert!(log.view().has_copied_gaps_from(2) && !log.view().has_copied_gaps_from(6));
}
