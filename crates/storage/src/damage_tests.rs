#![allow(clippy::unwrap_used)]

use std::{fs, path::PathBuf};

use odradek_protocol::{LeaderEpoch, Offset};

use super::*;
use crate::{
    append::{AppendContext, AppendOrigin},
    config::LogConfig,
    error::OpenError,
    log_dir::PreviousStop,
    read::{Located, ReadRequest},
    test_support::{LogFixture, NOW_MS, assert_filled, batch, from_client, request},
};

/// Batches of one record, each with an entry in the index or without one.
const BATCHES: i64 = 8;

/// A log with epoch 2 below offset 4, and epoch 3 from there on. A batch has 128 bytes, so that one
/// changed bit in a length can skip exactly one batch.
fn filled() -> (LogFixture, Log) {
    let place = LogFixture::new(LogConfig {
        index_interval_bytes: 300,
        ..LogConfig::default()
    });
    let mut log = place.open();
    for offset in 0..BATCHES {
        let context = AppendContext {
            leader_epoch: LeaderEpoch(2 + offset as i32 / 4),
            ..from_client()
        };
        let outcome = log.append_group(&[request(batch(offset as usize, 1, 59))], context);
        assert!(outcome.results[0].is_ok());
    }
    assert_eq!(log.view().size_bytes(), 128 * BATCHES as u64);
    (place, log)
}

fn segment(place: &LogFixture) -> PathBuf {
    place.file("00000000000000000000.log")
}

fn flip(place: &LogFixture, batch: i64, byte: usize, mask: u8) {
    let mut bytes = fs::read(segment(place)).unwrap();
    bytes[128 * batch as usize + byte] ^= mask;
    fs::write(segment(place), bytes).unwrap();
}

fn reopened(place: &LogFixture, log: Log) -> Log {
    let end = log.close_clean(NOW_MS).unwrap();
    place.try_open(PreviousStop::Clean, end).unwrap().0
}

/// The offsets of the sound batches, and the corrupt ranges.
fn read_all(log: &Log) -> (Vec<i64>, Vec<(i64, i64)>) {
    let mut sound = Vec::new();
    let mut damaged = Vec::new();
    let mut next = 0;
    while next < BATCHES {
        let chunk = log.view().read_verified(&(next..BATCHES), 200).unwrap();
        sound.extend(chunk.batches.iter().map(|it| it.header().base_offset));
        damaged.extend(chunk.damaged.map(|it| (it.start, it.end)));
        next = chunk.next_offset;
    }
    (sound, damaged)
}

#[test]
fn every_changed_bit_of_a_header_is_found_and_hides_no_other_batch() {
    let (place, log) = filled();
    // After a restart no position is in memory, so the files are the only witnesses.
    let log = reopened(&place, log);
    for batch in [0, 3, 4, 5, 7] {
        let others: Vec<_> = (0..BATCHES).filter(|it| *it != batch).collect();
        for (byte, bit) in (0..=HEADER_LEN).flat_map(|byte| (0..8).map(move |it| (byte, it))) {
            flip(&place, batch, byte, 1 << bit);
            let what = format!("batch {batch}, byte {byte}, bit {bit}");
            let found = log.view().find_damage(&(0..BATCHES)).unwrap();
            assert_eq!(found, Some(batch), "{what}");
            let expected = (others.clone(), vec![(batch, batch + 1)]);
            assert_eq!(read_all(&log), expected, "{what}");
            flip(&place, batch, byte, 1 << bit);
        }
    }
    assert_eq!(log.view().find_damage(&(0..BATCHES)).unwrap(), None);
}

#[test]
fn a_follower_never_gets_another_batch_in_place_of_one_with_a_changed_offset() {
    for (batch, mask) in (0..5).flat_map(|batch| [1, 2, 4, 64].map(|mask| (batch, mask))) {
        let (place, log) = filled();
        let log = reopened(&place, log);
        flip(&place, batch, 7, mask);
        for offset in 0..BATCHES {
            let request = ReadRequest {
                offset,
                upper_offset: i64::MAX,
                max_bytes: 128,
                at_least_one: true,
            };
            let position = match log.view().locate_on_disk(&request) {
                Ok(Located::Slice(slice)) => Some(slice.position),
                _ => None,
            };
            let expected = (offset != batch).then_some(128 * offset as u64);
            assert_eq!(position, expected, "{batch}, {mask}, {offset}");
        }
    }
}

#[test]
fn a_changed_offset_or_epoch_is_restored_in_place_or_cut_off() {
    let changes = [(0, 0x80), (3, 1), (7, 1), (7, 4), (12, 0x80), (15, 1)];
    for (batch, (byte, mask)) in [0, 4, 7]
        .into_iter()
        .flat_map(|at| changes.map(|it| (at, it)))
    {
        let (place, log) = filled();
        let mut log = reopened(&place, log);
        let sound = fs::read(segment(&place)).unwrap();
        flip(&place, batch, byte, mask);
        assert_eq!(log.restore_headers(&(0..BATCHES)).unwrap(), 1);
        assert!(
            fs::read(segment(&place)).unwrap() == sound,
            "{batch}, {byte}"
        );

        flip(&place, batch, byte, mask);
        log.truncate_to(Offset(batch), NOW_MS).unwrap();
        assert_eq!(log.view().log_end_offset(), batch);
        assert_filled(log.view(), 0, batch);
    }
}

#[test]
fn records_that_are_written_off_leave_a_sound_log() {
    for (batch, byte) in [(2, 11), (2, 16), (2, 100), (7, 100)] {
        let (place, mut log) = filled();
        flip(&place, batch, byte, 0x80);
        assert_eq!(log.restore_headers(&(0..BATCHES)).unwrap(), 0);
        assert_eq!(log.write_off(&(batch..batch + 1)).unwrap(), 1);
        let log = reopened(&place, log);
        assert_eq!(read_all(&log), ((0..BATCHES).collect(), Vec::new()));
    }
}

#[test]
fn gaps_of_compaction_are_no_damage() {
    let place = LogFixture::new(LogConfig::default());
    let mut log = place.open();
    let context = AppendContext {
        origin: AppendOrigin::Leader,
        ..from_client()
    };
    for offset in [3, 4, 9, 20] {
        let copied = request(batch(0, 1, 59).base_offset(offset));
        assert!(log.append_group(&[copied], context).results[0].is_ok());
    }
    let log = reopened(&place, log);
    assert_eq!(log.view().find_damage(&(0..21)).unwrap(), None);
    log.view().verify(&(5..21)).unwrap();
    // A follower that has the batch with the wrong checksum can pass the gap behind it.
    flip(&place, 1, 100, 1);
    log.view().verify(&(5..21)).unwrap();
    assert!(log.view().verify(&(4..21)).is_err());
    flip(&place, 1, 100, 1);
    // 9 becomes 25, beyond the next batch.
    flip(&place, 2, 7, 16);
    assert_eq!(log.view().find_damage(&(0..21)).unwrap(), Some(5));
    assert!(log.view().verify(&(5..21)).is_err());
}

#[test]
fn a_start_keeps_and_suspects_a_last_batch_behind_a_gap_of_a_compacted_log() {
    let (mut place, log) = filled();
    drop(log);
    place.config.cleanup_compact = true;
    flip(&place, 7, 7, 16);
    let (log, recovery) = place.try_open(PreviousStop::ProcessDied, 0).unwrap();
    assert_eq!(recovery.suspect_from, Some(7));
    assert_eq!(log.view().log_end_offset(), 24);
}

#[test]
fn a_start_never_believes_a_changed_offset_of_synced_records() {
    for stop in [PreviousStop::Clean, PreviousStop::ProcessDied] {
        let (place, log) = filled();
        log.close_clean(NOW_MS).unwrap();
        flip(&place, 7, 7, 16);
        let opened = place.try_open(stop, BATCHES);
        assert!(matches!(opened, Err(OpenError::Corrupt { .. })), "{stop:?}");
    }
}

#[test]
fn a_start_after_a_crash_names_the_unsynced_records_that_may_be_changed() {
    // The batch, the byte, the changed bits, and the log end after the start.
    for (batch, byte, mask, end) in [
        (5, 7, 16, 5),
        (7, 7, 16, 7),
        (5, 100, 1, 5),
        (2, 15, 4, 8),
        (6, 15, 1, 8),
    ] {
        let (place, log) = filled();
        drop(log);
        flip(&place, batch, byte, mask);
        let (log, recovery) = place.try_open(PreviousStop::ProcessDied, 0).unwrap();
        assert_eq!(recovery.suspect_from, Some(batch), "{batch}, {byte}");
        assert_eq!(log.view().log_end_offset(), end);
        assert_eq!(log.view().epoch_at(3), Some(LeaderEpoch(2)));
        assert_eq!(log.view().latest_epoch(), Some(LeaderEpoch(3)));
    }
}

#[test]
fn the_checkpoint_overrules_the_epoch_of_a_synced_batch() {
    let (place, mut log) = filled();
    log.flush(NOW_MS).unwrap();
    drop(log);
    flip(&place, 7, 15, 4);
    let (log, recovery) = place.try_open(PreviousStop::ProcessDied, BATCHES).unwrap();
    assert_eq!(log.view().latest_epoch(), Some(LeaderEpoch(3)));
    assert_eq!(recovery.suspect_from, Some(7));
}

#[test]
fn a_verified_slice_ends_before_a_changed_value_or_offset() {
    use crate::test_support::{LogFixture, fill_to, read};

    // A value, a lowered offset and a raised one, in the fourth of six batches.
    for (at, bit, has_gaps, end) in [
        (70, 1, false, 3),
        (7, 1, true, 2),
        (7, 4, false, 3),
        (7, 4, true, 3),
    ] {
        let place = LogFixture::new(crate::config::LogConfig::default());
        let mut log = place.open();
        fill_to(&mut log, 6, 20);
        let path = place.file("00000000000000000000.log");
        let mut bytes = std::fs::read(&path).unwrap();
        let len = bytes.len() / 6;
        bytes[3 * len + at] ^= bit;
        std::fs::write(path, bytes).unwrap();
        let verified = |offset| {
            let request = crate::read::ReadRequest {
                offset,
                upper_offset: 6,
                max_bytes: 9999,
                at_least_one: true,
            };
            let crate::read::Located::Slice(slice) = read(log.view(), &request) else {
                panic!("there are records");
            };
            slice
                .verified(has_gaps)
                .map(|it| (it.end_offset.unwrap(), it.len as usize / len))
        };
        assert_eq!(verified(0).unwrap(), (end, end as usize));
        assert_eq!(verified(3).is_err(), at == 70);
        assert_eq!(verified(4).unwrap(), (6, 2));
    }
}

#[test]
fn a_salvaged_log_keeps_every_other_batch_whatever_bit_has_changed() {
    let (place, log) = filled();
    log.close_clean(NOW_MS).unwrap();
    // Without a snapshot, recovery needs all headers.
    for name in place.file_names(".snapshot") {
        fs::remove_file(place.file(&name)).unwrap();
    }
    let sound = fs::read(segment(&place)).unwrap();
    let stops = [
        PreviousStop::Clean,
        PreviousStop::ProcessDied,
        PreviousStop::PageCacheLost,
    ];
    for (batch, byte) in [0, 3, 7]
        .into_iter()
        .flat_map(|it| (0..128).map(move |at| (it, at)))
    {
        for (number, stop) in stops.into_iter().enumerate() {
            fs::write(segment(&place), &sound).unwrap();
            fs::write(segment(&place).with_extension("index"), []).unwrap();
            flip(&place, batch, byte, 1 << ((byte + 3 * number) % 8));
            let what = format!("batch {batch}, byte {byte}, {stop:?}");
            let options = place.options(stop, BATCHES);
            if let Ok((log, _)) = Log::open(&place.context(), options.clone()) {
                assert_eq!(log.view().log_end_offset(), BATCHES, "{what}");
                assert_eq!(
                    fs::read(segment(&place)).unwrap().len(),
                    sound.len(),
                    "{what}"
                );
                continue;
            }
            let (log, recovery) = Log::salvage(&place.context(), &options).expect(&what);
            assert_eq!(log.view().log_end_offset(), BATCHES, "{what}");
            if byte < 96 {
                assert!(fs::read(segment(&place)).unwrap() == sound, "{what}");
                assert_eq!(recovery.corrupt_from, None, "{what}");
            } else {
                assert_eq!(recovery.corrupt_from, Some(batch), "{what}");
                assert_eq!(read_all(&log).1, [(batch, batch + 1)], "{what}");
            }
        }
    }
}

#[test]
fn a_salvage_passes_zeros_unless_they_hide_the_end_or_the_producers() {
    for (zeros, has_snapshot, opens) in [
        (200..600, true, true),
        (200..600, false, false),
        (128 + 43..256, false, false),
        (800..1024, true, false),
    ] {
        let (place, log) = filled();
        log.close_clean(NOW_MS).unwrap();
        for name in place
            .file_names(".snapshot")
            .iter()
            .filter(|_| !has_snapshot)
        {
            fs::remove_file(place.file(name)).unwrap();
        }
        let mut bytes = fs::read(segment(&place)).unwrap();
        bytes[zeros].fill(0);
        fs::write(segment(&place), &bytes).unwrap();
        fs::write(segment(&place).with_extension("index"), []).unwrap();
        let options = place.options(PreviousStop::PageCacheLost, BATCHES);
        let read = Log::salvage(&place.context(), &options).map(|it| read_all(&it.0));
        assert_eq!(read.ok(), opens.then(|| (vec![0, 5, 6, 7], vec![(1, 5)])));
        assert_eq!(fs::read(segment(&place)).unwrap(), bytes);
    }
}

#[test]
fn a_log_without_local_records_keeps_the_recalled_epoch_of_its_history() {
    let place = LogFixture::new(LogConfig::default());
    let mut log = place.open();
    log.truncate_fully_and_start_at(Offset(10), NOW_MS).unwrap();
    log.view().set_history_start(Some(0));
    log.recall_history_epoch(LeaderEpoch(4), 12).unwrap();
    assert_eq!(log.view().epoch_of_last_record(), None);
    log.recall_history_epoch(LeaderEpoch(3), 10).unwrap();
    assert_eq!(log.view().epoch_of_last_record(), Some(LeaderEpoch(3)));
}

#[test]
fn a_consumer_of_a_compacted_log_never_takes_a_raised_offset_for_a_gap() {
    let (place, log) = filled();
    let log = reopened(&place, log);
    for (batch, wanted) in
        (1..BATCHES).flat_map(|it| (it..=BATCHES).map(move |wanted| (it, wanted)))
    {
        flip(&place, batch, 7, 64);
        let request = ReadRequest {
            offset: 0,
            upper_offset: BATCHES + 100,
            max_bytes: 128 * wanted as u32,
            at_least_one: true,
        };
        let Ok(Located::Slice(slice)) = log.view().locate_on_disk(&request) else {
            panic!("the first batch is sound");
        };
        assert_eq!(
            i64::from(slice.verified(true).unwrap().len),
            128 * batch,
            "{wanted}"
        );
        flip(&place, batch, 7, 64);
    }
}
