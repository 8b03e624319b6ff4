#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use odradek_protocol::{
    Offset,
    records::{BatchBuilder, control::EndTransactionMarker},
};

use super::*;
use crate::{
    append::{Admission, AppendRequest},
    config::LogConfig,
    disk::memory::{MemoryDisk, crash::Kept},
    log::{Log, OpenOptions},
    log_dir::PreviousStop,
    producer_state::Confirmation,
    test_support::{
        LogFixture, NOW_MS, append, batch, from_client, request, slice_of, small_segments,
    },
};

/// Appends a transactional batch or a marker. Returns the offset.
fn push(log: &mut Log, builder: BatchBuilder, admission: Admission) -> i64 {
    let request = AppendRequest {
        admission,
        ..AppendRequest::new(builder.build().to_bytes())
    };
    let mut outcome = log.append_group(&[request], from_client());
    outcome.results.pop().unwrap().unwrap().base_offset
}

fn write(log: &mut Log, producer_id: i64, sequence: i32) -> i64 {
    let asked_at = log.view().log_end_offset();
    let batch = batch(0, 1, 10)
        .producer(producer_id, 0, sequence)
        .transactional();
    push(
        log,
        batch,
        Admission::Transaction(Confirmation::at(asked_at)),
    )
}

fn end(log: &mut Log, producer_id: i64, outcome: TransactionOutcome) -> i64 {
    let marker = EndTransactionMarker {
        outcome,
        coordinator_epoch: 0,
    };
    let marker = BatchBuilder::end_transaction(producer_id, 0, marker, NOW_MS);
    push(
        log,
        marker,
        Admission::Marker {
            raises_epoch: false,
        },
    )
}

/// First offsets and markers of the aborted transactions among these offsets.
fn aborted(log: &Log, offsets: Range<i64>) -> Vec<(i64, i64)> {
    let found = log.view().aborted_transactions(&offsets);
    found
        .iter()
        .map(|it| (it.first_offset, it.last_offset))
        .collect()
}

/// Two aborted transactions, 0 to 2 and 5 to 6, and a committed one, 1 to 4.
fn fill(log: &mut Log) {
    assert_eq!(write(log, 1, 0), 0);
    assert_eq!(write(log, 2, 0), 1);
    assert_eq!(end(log, 1, TransactionOutcome::Abort), 2);
    assert_eq!(append(log, batch(0, 1, 10)).base_offset, 3);
    assert_eq!(end(log, 2, TransactionOutcome::Commit), 4);
    assert_eq!(write(log, 1, 1), 5);
    assert_eq!(end(log, 1, TransactionOutcome::Abort), 6);
}

#[test]
fn a_reader_is_told_of_the_transactions_that_it_meets() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill(&mut log);
    assert_eq!(aborted(&log, 0..7), [(0, 2), (5, 6)]);
    assert_eq!(aborted(&log, 0..1), [(0, 2)]);
    // The read starts inside a transaction, whose marker is still to come.
    assert_eq!(aborted(&log, 2..5), [(0, 2)]);
    // After the marker it must not be listed: the consumer would wait for that marker for ever.
    assert_eq!(aborted(&log, 3..5), []);
    assert_eq!(log.view().first_unstable_offset(7), None);
}

/// A replica begins at its leader's log start, which may lie between a batch and its marker.
#[test]
fn a_log_that_begins_with_a_marker_lets_the_producer_continue_its_sequence() {
    for is_reopened in [false, true] {
        let place = LogFixture::new(small_segments());
        let mut log = place.open();
        end(&mut log, 1, TransactionOutcome::Commit);
        if is_reopened {
            log.close_clean(NOW_MS).unwrap();
            log = place.open();
        }
        let next = |sequence| AppendRequest {
            admission: Admission::Transaction(Confirmation::at(1)),
            ..request(batch(0, 1, 10).producer(1, 0, sequence).transactional())
        };
        let mut is_appended = |request| {
            let outcome = log.append_group(&[request], from_client());
            outcome.results.iter().all(Result::is_ok)
        };
        assert!(!is_appended(AppendRequest {
            has_epoch_per_transaction: true,
            ..next(250)
        }));
        assert!(!is_appended(AppendRequest {
            follows_unacknowledged: true,
            ..next(250)
        }));
        assert!(is_appended(next(250)));
        assert!(!is_appended(next(252)));
        assert!(is_appended(next(251)));
    }
}

#[test]
fn they_are_known_after_every_kind_of_stop() {
    for flush in [false, true] {
        for stop in [
            PreviousStop::Clean,
            PreviousStop::ProcessDied,
            PreviousStop::PageCacheLost,
        ] {
            let place = LogFixture::new(small_segments());
            let mut log = place.open();
            fill(&mut log);
            if flush {
                log.flusher().flush(NOW_MS).unwrap();
            }
            assert_eq!(write(&mut log, 3, 0), 7);
            assert_eq!(end(&mut log, 3, TransactionOutcome::Abort), 8);
            assert_eq!(write(&mut log, 3, 1), 9);
            if stop == PreviousStop::Clean {
                log.close_clean(NOW_MS).unwrap();
                let index = place.file("00000000000000000000.txnindex");
                assert_eq!(std::fs::read(index).unwrap().len(), 3 * 34);
            } else {
                drop(log);
            }
            let mut log = place.try_open(stop, 0).unwrap().0;
            assert_eq!(aborted(&log, 0..10), [(0, 2), (5, 6), (7, 8)], "{stop:?}");
            assert_eq!(log.view().first_unstable_offset(10), Some(9));
            // The transaction that was open can still be ended.
            assert_eq!(end(&mut log, 3, TransactionOutcome::Abort), 10);
            assert_eq!(aborted(&log, 9..11), [(9, 10)]);
        }
    }
}

#[test]
fn a_damaged_index_costs_time_and_nothing_else() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill(&mut log);
    log.close_clean(NOW_MS).unwrap();
    let index = place.file("00000000000000000000.txnindex");
    let content = std::fs::read(&index).unwrap();
    std::fs::remove_file(&index).unwrap();
    assert_eq!(aborted(&place.open(), 0..7), [(0, 2), (5, 6)]);
    std::fs::write(&index, &content[1..]).unwrap();
    let log = place.open();
    assert_eq!(aborted(&log, 0..7), [(0, 2), (5, 6)]);
}

#[test]
fn an_index_that_is_lost_or_outdated_together_with_its_checksum_is_rebuilt() {
    for (is_lost, had_summary) in [(true, true), (false, true), (true, false)] {
        let place = LogFixture::new(small_segments());
        let files = ["txnindex", "txncrc"].map(|it| place.file(&format!("{:020}.{it}", 0)));
        let mut log = place.open();
        fill(&mut log);
        log.flusher().flush(NOW_MS).unwrap();
        let older = files.each_ref().map(|it| std::fs::read(it).unwrap());
        abort_one(&mut log, 2);
        log.close_clean(NOW_MS).unwrap();
        if !had_summary {
            std::fs::remove_file(place.file(SUMMARY_FILE)).unwrap();
            drop(place.open());
        }
        for (file, older) in files.iter().zip(older) {
            if is_lost {
                std::fs::remove_file(file).unwrap();
            } else {
                std::fs::write(file, older).unwrap();
            }
        }
        assert_eq!(aborted(&place.open(), 0..9), [(0, 2), (5, 6), (7, 8)]);
    }
}

#[test]
fn what_is_cut_off_the_log_is_forgotten_here_too() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill(&mut log);
    log.flusher().flush(NOW_MS).unwrap();
    log.truncate_to(Offset(6), NOW_MS).unwrap();
    assert_eq!(aborted(&log, 0..7), [(0, 2)]);
    assert_eq!(log.view().first_unstable_offset(6), Some(5));
    assert_eq!(end(&mut log, 1, TransactionOutcome::Commit), 6);
    append(&mut log, batch(0, 1, 10));
    log.close_clean(NOW_MS).unwrap();
    let mut log = place.open();
    assert_eq!(aborted(&log, 0..7), [(0, 2)]);
    log.truncate_fully_and_start_at(Offset(3), NOW_MS).unwrap();
    assert_eq!(aborted(&log, 0..7), []);
    assert_eq!(place.file_names(".txnindex"), [""; 0]);
}

#[test]
fn an_index_goes_with_its_segment() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill(&mut log);
    log.roll(NOW_MS).unwrap();
    assert_eq!(write(&mut log, 1, 2), 7);
    assert_eq!(end(&mut log, 1, TransactionOutcome::Abort), 8);
    log.flusher().flush(NOW_MS).unwrap();
    assert_eq!(place.file_names(".txnindex").len(), 2);
    let slices = [0, 7].map(|offset| slice_of(log.view(), offset..9));
    log.advance_log_start(7).unwrap();
    let deleted = log.delete_old_segments(Offset(9), NOW_MS).unwrap();
    deleted.unwrap().remove(&place.disk).unwrap();
    assert_eq!(
        place.file_names(".txnindex"),
        ["00000000000000000007.txnindex"]
    );
    assert_eq!(aborted(&log, 0..9), [(7, 8)]);
    assert_eq!(slices.map(|it| log.view().holds(&it)), [false, true]);
}

#[test]
fn a_marker_that_raises_the_epoch_does_not_outdate_the_confirmation_of_the_next_transaction() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    write(&mut log, 1, 0);
    let asked_at = log.view().log_end_offset();
    let commit = EndTransactionMarker {
        outcome: TransactionOutcome::Commit,
        coordinator_epoch: 0,
    };
    let marker = BatchBuilder::end_transaction(1, 1, commit, NOW_MS);
    push(&mut log, marker, Admission::Marker { raises_epoch: true });
    let next = batch(0, 1, 10).producer(1, 1, 0).transactional();
    assert_eq!(
        push(
            &mut log,
            next,
            Admission::Transaction(Confirmation::at(asked_at))
        ),
        2
    );
}

/// A log on a disk in memory, which records every write.
fn in_memory() -> (LogFixture, MemoryDisk) {
    let mut place = LogFixture::new(LogConfig::default());
    let disk = MemoryDisk::with_directory(Path::new("/data")).unwrap();
    place.disk = Arc::new(disk.clone());
    (place, disk)
}

fn open_in_memory(place: &LogFixture, previous_stop: PreviousStop) -> Log {
    let options = OpenOptions {
        dir: "/data/topic-0".into(),
        config: place.config.clone(),
        recovery_point: 0,
        log_start_offset: 0,
        history_start: None,
        previous_stop,
        now_ms: NOW_MS,
    };
    Log::open(&place.context(), options).unwrap().0
}

fn abort_one(log: &mut Log, sequence: i32) {
    write(log, 1, sequence);
    end(log, 1, TransactionOutcome::Abort);
}

#[test]
fn a_save_writes_as_many_bytes_after_a_thousand_aborts_as_after_ten() {
    let (place, disk) = in_memory();
    let mut log = open_in_memory(&place, PreviousStop::Clean);
    let mut costs = Vec::new();
    for sequence in 0..=1000 {
        abort_one(&mut log, sequence);
        let before = disk.event_count();
        log.flusher().flush(NOW_MS).unwrap();
        let events = disk.events_since(before);
        let writes = events.iter().filter_map(|event| {
            let (_, len) = event.split_once(" bytes")?.0.rsplit_once(' ')?;
            len.parse::<usize>().ok()
        });
        costs.push(writes.sum::<usize>());
    }
    assert!(AbortedTransaction::LEN <= costs[10]);
    assert_eq!(costs[1000], costs[10]);
}

#[test]
fn no_power_loss_during_saves_exposes_an_aborted_record() {
    let (mut place, disk) = in_memory();
    let mut log = open_in_memory(&place, PreviousStop::Clean);
    for sequence in 0..20 {
        abort_one(&mut log, sequence);
        log.flusher().flush(NOW_MS).unwrap();
    }
    let fates = [
        Kept::Whole,
        Kept::Nothing,
        Kept::LengthOnly,
        Kept::SectorsBefore(0),
        Kept::SectorsFrom(0),
    ];
    disk.history().for_each_point(None, |point| {
        for kept in fates {
            place.disk = Arc::new(point.after_power_loss(|_| kept));
            let log = open_in_memory(&place, PreviousStop::PageCacheLost);
            let end = log.view().log_end_offset();
            let expected: Vec<_> = (0..end / 2).map(|it| (2 * it, 2 * it + 1)).collect();
            assert_eq!(aborted(&log, 0..end), expected);
        }
    });
}

#[test]
fn a_torn_end_of_an_index_is_replaced_at_the_next_save() {
    for torn in [vec![0; 20], vec![0; AbortedTransaction::LEN]] {
        let place = LogFixture::new(small_segments());
        let mut log = place.open();
        fill(&mut log);
        log.close_clean(NOW_MS).unwrap();
        let index = place.file("00000000000000000000.txnindex");
        let whole = std::fs::read(&index).unwrap();
        std::fs::write(&index, [&whole[..AbortedTransaction::LEN], &torn].concat()).unwrap();
        let mut log = place.open();
        assert_eq!(aborted(&log, 0..7), [(0, 2), (5, 6)]);
        append(&mut log, batch(0, 1, 10));
        log.close_clean(NOW_MS).unwrap();
        assert_eq!(std::fs::read(&index).unwrap(), whole);
    }
}

#[test]
fn no_changed_bit_of_an_index_exposes_an_aborted_record() {
    let (mut place, disk) = in_memory();
    let mut log = open_in_memory(&place, PreviousStop::Clean);
    fill(&mut log);
    let expected = log.view().aborted_transactions(&(0..7));
    log.close_clean(NOW_MS).unwrap();
    let index = Path::new("/data/topic-0/00000000000000000000.txnindex");
    for bit in 0..2 * AbortedTransaction::LEN as u64 * 8 {
        let copy = disk.crash_point().after_process_death(None);
        copy.corrupt(index, bit / 8, 1 << (bit % 8)).unwrap();
        place.disk = Arc::new(copy);
        let log = open_in_memory(&place, PreviousStop::Clean);
        assert_eq!(log.view().aborted_transactions(&(0..7)), expected, "{bit}");
    }
}

/// `count` short transactions, within a long one that begins at offset 0.
fn within_a_long_transaction(count: i64) -> AbortedTransactions {
    let mut aborted = AbortedTransactions::default();
    let short = (0..count).map(|number| (2 * number + 1, 2 * number + 2, 0));
    let long = (0, 2 * count + 1, 2 * count + 2);
    for (first_offset, last_offset, last_stable_offset) in short.chain([long]) {
        aborted.note(&EndedTransaction {
            producer_id: first_offset,
            first_offset,
            last_offset,
            outcome: TransactionOutcome::Abort,
            last_stable_offset,
        });
    }
    aborted
}

#[test]
fn a_search_within_a_long_transaction_skips_most_later_aborts() {
    let aborted = within_a_long_transaction(100_000);
    assert_eq!(aborted.overlapping(&(1..2)).len(), 2);
    assert!(aborted.candidates(&(1..2)).count() < 1000);
}

#[test]
fn a_search_by_blocks_finds_every_overlap_also_after_entries_are_removed() {
    let check = |aborted: &AbortedTransactions| {
        for (start, end) in (0..2003).flat_map(|start| [(start, start + 1), (start, start + 600)]) {
            let mut expected = aborted.entries.clone();
            expected.retain(|it| start <= it.last_offset && it.first_offset < end);
            assert_eq!(aborted.overlapping(&(start..end)), expected);
        }
    };
    let mut aborted = within_a_long_transaction(1000);
    check(&aborted);
    aborted.forget(&[700, 702], 600);
    check(&aborted);
    aborted.keep_only(&(1200..3000));
    check(&aborted);
}

#[test]
fn a_hole_that_is_written_off_gets_its_abort_markers_back() {
    let place = LogFixture::new(LogConfig::default());
    let mut log = place.open();
    write(&mut log, 1, 0);
    log.roll(NOW_MS).unwrap();
    write(&mut log, 1, 1);
    end(&mut log, 1, TransactionOutcome::Abort);
    write(&mut log, 2, 0);
    log.roll(NOW_MS).unwrap();
    write(&mut log, 1, 2);
    end(&mut log, 1, TransactionOutcome::Commit);
    log.close_clean(NOW_MS).unwrap();
    std::fs::remove_file(place.file("00000000000000000001.log")).unwrap();

    let mut log = place.open();
    assert!(log.write_off_hole(&(1..4), NOW_MS).unwrap());
    assert_eq!(aborted(&log, 0..6), [(0, 2)]);
    assert_eq!(log.view().find_damage(&(0..6)).unwrap(), None);
    let bytes = crate::test_support::bytes_of(&slice_of(log.view(), 2..3));
    let batch = odradek_protocol::records::RecordBatch::parse(&bytes).unwrap();
    let marker = crate::replay::transaction_marker(&batch).unwrap();
    assert_eq!(
        (marker.producer_id, marker.outcome),
        (1, TransactionOutcome::Abort)
    );
}

#[test]
fn a_hole_that_is_written_off_gets_the_commit_markers_of_earlier_records_back() {
    let place = LogFixture::new(LogConfig::default());
    let mut log = place.open();
    for producer_id in 1..=3 {
        write(&mut log, producer_id, 0);
    }
    log.roll(NOW_MS).unwrap();
    write(&mut log, 1, 1);
    end(&mut log, 1, TransactionOutcome::Commit);
    log.roll(NOW_MS).unwrap();
    write(&mut log, 1, 2);
    end(&mut log, 1, TransactionOutcome::Abort);
    end(&mut log, 2, TransactionOutcome::Abort);
    log.close_clean(NOW_MS).unwrap();
    std::fs::remove_file(place.file("00000000000000000003.log")).unwrap();

    let mut log = place.open();
    assert!(log.write_off_hole(&(3..5), NOW_MS).unwrap());
    let markers = [3, 4].map(|offset| {
        let bytes = crate::test_support::bytes_of(&slice_of(log.view(), offset..offset + 1));
        let batch = odradek_protocol::records::RecordBatch::parse(&bytes).unwrap();
        crate::replay::transaction_marker(&batch).map(|it| (it.producer_id, it.outcome))
    });
    assert_eq!(markers, [Some((1, TransactionOutcome::Commit)), None]);
}

#[test]
fn a_flipped_bit_is_restored_anywhere_in_a_marker_of_any_length() {
    for participants in [0, 19, 300] {
        let place = LogFixture::new(LogConfig::default());
        let mut log = place.open();
        write(&mut log, 1, 0);
        let marker_at = log.view().size_bytes() as usize;
        let abort = EndTransactionMarker {
            outcome: TransactionOutcome::Abort,
            coordinator_epoch: 0,
        };
        let marker = BatchBuilder::end_transaction_of(1, 0, abort, NOW_MS, &vec![7; participants]);
        let raises_epoch = false;
        push(&mut log, marker, Admission::Marker { raises_epoch });
        log.close_clean(NOW_MS).unwrap();
        let segment = place.file("00000000000000000000.log");
        let sound = std::fs::read(&segment).unwrap();
        // The checksum covers the batch from its byte 21 on.
        for byte in marker_at + 21..sound.len() {
            // Without a snapshot, recovery needs the marker.
            for name in place.file_names(".snapshot") {
                std::fs::remove_file(place.file(&name)).unwrap();
            }
            let mut flipped = sound.clone();
            flipped[byte] ^= 1 << (byte % 8);
            std::fs::write(&segment, flipped).unwrap();
            let what = format!("byte {byte} of {}", sound.len());
            let options = place.options(PreviousStop::ProcessDied, 2);
            let (log, _) = Log::salvage(&place.context(), &options).expect(&what);
            assert_eq!(aborted(&log, 0..2), [(0, 1)], "{what}");
            assert!(std::fs::read(&segment).unwrap() == sound, "{what}");
        }
    }
}
