//! Tests recovery and appends with a journal that is corrupt, missing or full. The crash sweep in
//! `tests/crash_sweep` covers crashes with an intact journal.

#![allow(clippy::unwrap_used)]

use std::{
    io::{self, ErrorKind, IoSlice},
    ops::Range,
    os::fd::BorrowedFd,
    path::Path,
    sync::Arc,
};

use odradek_logged_errors::ErrorCheck;

use super::{
    Copying, Journal,
    format::{BLOCK_BYTES, FRAMES_START},
    scan,
};
use crate::{
    config::LogConfig,
    disk::{
        Disk, DiskFile, OpenMode,
        memory::{MemoryDisk, crash::Kept},
        read_file, write_file_atomically,
    },
    file_cache::FileCache,
    log::{Log, LogContext, OpenOptions},
    log_dir::{DirHealth, PreviousStop},
    positions::PositionBudget,
    producer_state::ProducerLimits,
    recovery::Recovery,
    test_support::{NOW_MS, assert_filled, batch, from_client, request},
};

const JOURNAL: &str = "/data/journal";

/// One process on a disk.
struct Process {
    disk: MemoryDisk,
    context: LogContext,
    previous_stop: PreviousStop,
    _errors: ErrorCheck,
}

impl Process {
    fn on(disk: MemoryDisk, previous_stop: PreviousStop) -> Self {
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let health: Arc<DirHealth> = Arc::default();
        let dir = Path::new("/data");
        let id = disk.fingerprint();
        let journal = Journal::new(Arc::clone(&shared), dir, Arc::clone(&health), 32 << 10, id);
        journal.enable();
        let context = LogContext {
            files: FileCache::new(shared, 64),
            positions: Arc::new(PositionBudget::new(1 << 20)),
            producers: ProducerLimits::default(),
            health,
            journal,
        };
        Self {
            disk,
            context,
            previous_stop,
            _errors: ErrorCheck::begin(),
        }
    }

    /// Has one record in the file of the log `t-0`, and three more in three frames.
    fn with_entries() -> (Self, Log) {
        let disk = MemoryDisk::with_directory(Path::new("/data")).unwrap();
        let process = Self::on(disk, PreviousStop::Never);
        let mut log = process.open("t-0").0;
        assert!(!process.acknowledge(&mut log));
        log.mark_synced(NOW_MS).unwrap();
        assert!((0..3).all(|_| process.acknowledge(&mut log)));
        (process, log)
    }

    fn open(&self, name: &str) -> (Log, Recovery) {
        let options = OpenOptions {
            dir: Path::new("/data").join(name),
            config: LogConfig::default(),
            recovery_point: 0,
            log_start_offset: 0,
            history_start: None,
            previous_stop: self.previous_stop,
            now_ms: NOW_MS,
        };
        Log::open(&self.context, options).unwrap()
    }

    /// Appends one record durably. Returns whether the journal has taken it.
    fn acknowledge(&self, log: &mut Log) -> bool {
        let offset = log.view().log_end_offset();
        log.append_group(&[request(batch(offset as usize, 1, 10))], from_client());
        let is_journaled = self.copy(log);
        assert!(log.view().unsynced_from().is_some_and(|it| it <= offset));
        if !is_journaled {
            log.flusher().sync(NOW_MS).unwrap();
        }
        self.sync();
        assert_eq!(log.view().unsynced_from(), None);
        is_journaled
    }

    /// Returns whether the journal has taken the new records of `log`.
    fn copy(&self, log: &Log) -> bool {
        loop {
            match self.context.journal.copy(&log.flusher()) {
                Copying::Later => self.context.journal.sync().unwrap(),
                answer => return answer == Copying::Queued,
            }
        }
    }

    /// Lets the journal drop the entries from before the restart.
    fn resume(&self) {
        assert!(self.context.journal.resume(&[]).unwrap());
    }

    fn sync(&self) {
        while self.context.journal.has_work() {
            self.context.journal.sync().unwrap();
        }
    }

    fn after_power_loss(&self) -> Self {
        let disk = self.disk.crash_point().after_power_loss(|_| Kept::Nothing);
        Self::on(disk, PreviousStop::PageCacheLost)
    }
}

#[test]
fn each_changed_byte_costs_no_record_or_is_reported() {
    let (process, _log) = Process::with_entries();
    process.context.journal.seal();
    process.sync();
    let mut reports = 0;
    for path in [JOURNAL, "/data/t-0/synced-acks"].map(Path::new) {
        let len = process.disk.stat(path).unwrap().len;
        for position in (0..len).filter(|it| it % BLOCK_BYTES < 160) {
            let next = process.after_power_loss();
            next.disk.corrupt(path, position, 4).unwrap();
            let (log, recovery) = next.open("t-0");
            let end = log.view().log_end_offset();
            assert_filled(log.view(), 0, end);
            assert!(end == 4 || !recovery.was_synced, "{path:?} at {position}");
            assert!(
                end == 4 || path == Path::new(JOURNAL),
                "the mark at {position}"
            );
            reports += usize::from(!recovery.was_synced);
        }
    }
    assert!((300..500).contains(&reports), "{reports}");
}

#[test]
fn a_hole_in_unflushed_batches_is_no_loss_if_the_journal_has_it() {
    let (process, mut log) = Process::with_entries();
    let path = Path::new("/data/t-0/00000000000000000000.log");
    let batch_bytes = process.disk.stat(path).unwrap().len / 4;
    for offset in 4..6 {
        log.append_group(&[request(batch(offset, 1, 10))], from_client());
    }
    let written = read_file(&process.disk, path).unwrap();
    // The last two batches were never acknowledged.
    for (damaged, is_repaired) in [(1, true), (3, true), (4, false)] {
        let next = process.after_power_loss();
        write_file_atomically(&next.disk, path, &written).unwrap();
        next.disk
            .corrupt(path, damaged * batch_bytes + 30, 4)
            .unwrap();
        let (log, recovery) = next.open("t-0");
        assert_filled(log.view(), 0, 4);
        assert_eq!(recovery.has_cut_records, !is_repaired, "batch {damaged}");
    }
}

#[test]
fn a_journal_that_is_missing_or_cut_short_is_reported_at_each_start() {
    let path = Path::new(JOURNAL);
    for len in [None, Some(0), Some(FRAMES_START), Some(4 * FRAMES_START)] {
        let (process, _log) = Process::with_entries();
        let next = process.after_power_loss();
        if let Some(len) = len {
            let file = next.disk.open(path, OpenMode::Write).unwrap();
            file.set_len(len).and_then(|()| file.sync_data()).unwrap();
        } else {
            next.disk.remove_file(path).unwrap();
        }
        // Another log gets a sound journal, while the first one is offline.
        let mut other = next.open("u-0").0;
        other.mark_synced(NOW_MS).unwrap();
        next.resume();
        let last = next.after_power_loss();
        assert!(last.open("u-0").1.was_synced, "{len:?}");
        assert!(!last.open("t-0").1.was_synced, "{len:?}");
        assert!(!last.after_power_loss().open("t-0").1.was_synced);
    }
}

#[test]
fn a_journal_from_before_the_logs_mark_is_reported() {
    let (process, mut log) = Process::with_entries();
    let old = read_file(&process.disk, Path::new(JOURNAL)).unwrap();
    log.unmark_synced().unwrap();
    let mut next = process;
    for _ in 0..2 {
        next = next.after_power_loss();
        next.resume();
    }
    next.open("t-0").0.mark_synced(NOW_MS).unwrap();
    write_file_atomically(&next.disk, Path::new(JOURNAL), &old).unwrap();
    assert!(!next.after_power_loss().open("t-0").1.was_synced);
}

#[test]
fn an_older_copy_of_the_journal_is_reported_once() {
    for restarts in 0..3 {
        let (mut process, mut log) = Process::with_entries();
        process.context.journal.check_file().unwrap();
        let old = read_file(&process.disk, Path::new(JOURNAL)).unwrap();
        for _ in 0..restarts {
            process = process.after_power_loss();
            log = process.open("t-0").0;
            process.resume();
        }
        assert!((0..3).any(|_| process.acknowledge(&mut log)));
        process.context.journal.check_file().unwrap();
        assert!(process.after_power_loss().open("t-0").1.was_synced);

        let next = process.after_power_loss();
        write_file_atomically(&next.disk, Path::new(JOURNAL), &old).unwrap();
        let (mut log, recovery) = next.open("t-0");
        assert!(!recovery.was_synced, "after {restarts} restarts");
        next.resume();
        log.mark_synced(NOW_MS).unwrap();
        assert!(next.after_power_loss().open("t-0").1.was_synced);
    }
}

#[test]
fn a_journal_that_is_deleted_or_replaced_under_its_process_costs_no_record() {
    let path = Path::new(JOURNAL);
    for accident in ["deleted", "emptied", "replaced"] {
        let (process, mut log) = Process::with_entries();
        let disk = &process.disk;
        let journal = &process.context.journal;
        let old = read_file(disk, path).unwrap();
        // The second time, the copy is from a file that no longer exists.
        for end in [7, 10] {
            journal.seal();
            assert!(process.acknowledge(&mut log));
            match accident {
                "deleted" => disk.remove_file(path).unwrap(),
                "emptied" => drop(disk.open(path, OpenMode::CreateEmpty).unwrap()),
                _ => write_file_atomically(disk, path, &old).unwrap(),
            }
            disk.sync_dir(Path::new("/data")).unwrap();
            journal.check_file().unwrap();
            let journaled = [(); 2].map(|()| process.acknowledge(&mut log));
            assert_eq!(journaled, [true, true], "{accident}");
            let (recovered, recovery) = process.after_power_loss().open("t-0");
            assert!(recovery.was_synced, "{accident}");
            assert_filled(recovered.view(), 0, end);
        }
    }
}

#[test]
fn no_failure_during_the_repair_of_a_deleted_journal_hides_a_loss() {
    for operations in 0..30 {
        let (process, mut log) = Process::with_entries();
        let journal = &process.context.journal;
        process.disk.remove_file(Path::new(JOURNAL)).unwrap();
        process.disk.sync_dir(Path::new("/data")).unwrap();
        process.disk.fail(operations, ErrorKind::StorageFull);
        if journal.check_file().is_err() && process.context.health.offline().is_none() {
            process.acknowledge(&mut log);
        }
        let (recovered, recovery) = process.after_power_loss().open("t-0");
        let is_whole = recovered.view().log_end_offset() == log.view().log_end_offset();
        assert!(is_whole || !recovery.was_synced, "{operations}");
    }
}

#[test]
fn a_lost_journal_costs_nothing_while_the_page_cache_lives() {
    let (process, _log) = Process::with_entries();
    process.disk.remove_file(Path::new(JOURNAL)).unwrap();
    let next = Process::on(process.disk.clone(), PreviousStop::ProcessDied);
    let (log, recovery) = next.open("t-0");
    assert!(recovery.was_synced && !log.view().is_marked_synced());
    assert_filled(log.view(), 0, 4);
}

#[test]
fn a_restart_syncs_no_log_and_the_old_entries_stay_until_the_logs_are_flushed() {
    let (process, _log) = Process::with_entries();
    let killed = Process::on(process.disk.clone(), PreviousStop::ProcessDied);
    for next in [process.after_power_loss(), killed] {
        let (mut log, _) = next.open("t-0");
        assert!(log.view().has_unflushed() && log.view().unsynced_from().is_none());
        let check = |end| {
            let (log, recovery) = next.after_power_loss().open("t-0");
            assert!(recovery.was_synced);
            assert_filled(log.view(), 0, end);
        };
        check(4);
        next.resume();
        check(4);
        assert!(next.acknowledge(&mut log));
        check(5);
    }
}

#[test]
fn the_file_keeps_its_space_across_restarts_and_its_old_frames_do_not_return() {
    let len = |it: &Process| it.disk.stat(Path::new(JOURNAL)).unwrap().len;
    for is_clean in [false, true] {
        let (mut process, mut log) = Process::with_entries();
        let grown = len(&process);
        for end in [5, 6, 7] {
            if is_clean {
                log.flush(NOW_MS).unwrap();
                process.context.journal.clear().unwrap();
            }
            process = process.after_power_loss();
            let opened = process.open("t-0");
            assert!(opened.1.was_synced);
            log = opened.0;
            process.resume();
            log.flush(NOW_MS).unwrap();
            assert_eq!(len(&process), grown);
            assert!(process.acknowledge(&mut log));
            assert_eq!(len(&process), grown);
            assert_filled(process.after_power_loss().open("t-0").0.view(), 0, end);
        }
    }
}

#[test]
fn a_start_after_a_clean_stop_reads_no_chunk() {
    let (process, mut log) = Process::with_entries();
    log.flush(NOW_MS).unwrap();
    process.context.journal.clear().unwrap();
    let file = process.disk.open(Path::new(JOURNAL), OpenMode::Write);
    let bad = BadSector(file.unwrap(), FRAMES_START);
    assert!(FRAMES_START < bad.len().unwrap());
    let found = scan::frames(&bad, &scan::header(&bad).unwrap().unwrap(), 0).unwrap();
    assert_eq!((found.corruption, found.entries.len()), (None, 0));
}

#[test]
fn all_appends_since_the_last_sync_share_an_entry_unless_they_are_too_many() {
    let (process, mut log) = Process::with_entries();
    for (appends, size, is_journaled) in [(5, 10, true), (5, 1000, false), (1, 10, true)] {
        for _ in 0..appends {
            let offset = log.view().log_end_offset() as usize;
            log.append_group(&[request(batch(offset, 1, size))], from_client());
        }
        assert_eq!(process.copy(&log), is_journaled);
        if !is_journaled {
            log.flusher().sync(NOW_MS).unwrap();
        }
        process.sync();
        let recovered = process.after_power_loss().open("t-0").0;
        assert_filled(recovered.view(), 0, log.view().log_end_offset());
    }
}

#[test]
fn a_log_start_inside_a_batch_that_the_journal_lacks_does_not_stop_the_replay() {
    let (process, mut log) = Process::with_entries();
    log.flush(NOW_MS).unwrap();
    log.append_group(&[request(batch(4, 3, 10))], from_client());
    log.advance_log_start(5).unwrap();
    assert!(!log.view().has_unflushed());
    assert!(process.acknowledge(&mut log));
}

#[test]
fn the_entries_of_an_offline_log_wait_for_it() {
    let (process, _log) = Process::with_entries();
    let next = process.after_power_loss();
    let offline = ["t-0".to_owned()];
    assert!(!next.context.journal.resume(&offline).unwrap());
    let mut other = next.open("u-0").0;
    other.mark_synced(NOW_MS).unwrap();
    assert!((0..3).all(|_| !next.acknowledge(&mut other)));
    let last = next.after_power_loss();
    for (name, end) in [("t-0", 4), ("u-0", 3)] {
        let (log, recovery) = last.open(name);
        assert!(recovery.was_synced);
        assert_filled(log.view(), 0, end);
    }
}

#[test]
fn logs_sync_their_own_files_until_a_checkpoint_frees_a_full_journal() {
    let (process, mut log) = Process::with_entries();
    let journal = &process.context.journal;
    let taken = (0..10).filter(|_| process.acknowledge(&mut log)).count();
    assert_eq!((taken, journal.needs_checkpoint()), (5, true));
    let checkpoint = journal.begin_checkpoint().unwrap();
    assert!(journal.finish_checkpoint(checkpoint).unwrap());
    assert_eq!(journal.used_bytes(), 0);
    assert!(process.acknowledge(&mut log));
    assert_filled(process.after_power_loss().open("t-0").0.view(), 0, 15);
}

#[test]
fn a_log_that_stops_using_the_journal_keeps_its_acknowledged_records() {
    let leave: [fn(Log); 2] = [Log::abandon, |mut log| {
        log.update_config(LogConfig {
            write_caching: true,
            ..LogConfig::default()
        });
    }];
    for leave in leave {
        let (process, log) = Process::with_entries();
        leave(log);
        let checkpoint = process.context.journal.begin_checkpoint().unwrap();
        assert!(
            process
                .context
                .journal
                .finish_checkpoint(checkpoint)
                .unwrap()
        );
        assert_filled(process.after_power_loss().open("t-0").0.view(), 0, 4);
    }
}

#[test]
fn nothing_counts_as_synced_after_a_failure() {
    for operations in 0..2 {
        let (process, mut log) = Process::with_entries();
        log.append_group(&[request(batch(4, 1, 10))], from_client());
        assert!(process.copy(&log));
        process.disk.fail(operations, ErrorKind::Other);
        assert!(process.context.journal.sync().is_err());
        assert!(process.context.journal.sync().is_err());
        assert!(process.context.health.offline().is_some());
        assert_eq!(log.view().unsynced_from(), Some(4));
    }
}

#[test]
fn the_loss_of_all_sealed_frames_is_reported() {
    let (process, _log) = Process::with_entries();
    process.context.journal.seal();
    process.sync();
    let next = process.after_power_loss();
    let mut bytes = read_file(&next.disk, Path::new(JOURNAL)).unwrap();
    bytes[FRAMES_START as usize..].fill(0);
    write_file_atomically(&next.disk, Path::new(JOURNAL), &bytes).unwrap();
    assert!(!next.open("t-0").1.was_synced);
}

#[test]
fn a_folder_that_was_set_aside_comes_back_with_its_records_or_says_that_it_lacks_them() {
    let [home, away] = ["/data/t-0", "/data/t-0-stray"].map(Path::new);
    for has_room in [true, false] {
        let next = Process::with_entries().0.after_power_loss();
        if !has_room {
            next.disk.fill();
        }
        assert_eq!(next.context.journal.hand_over(home).is_ok(), has_room);
        next.disk.set_total_bytes(u64::MAX);
        next.disk.rename(home, away).unwrap();
        next.resume();
        next.disk.rename(away, home).unwrap();
        let (log, recovery) = next.after_power_loss().open("t-0");
        assert_eq!(recovery.was_synced, has_room);
        assert_eq!(log.view().log_end_offset(), if has_room { 4 } else { 1 });
    }
}

#[test]
fn a_log_that_has_its_journaled_records_opens_on_a_full_disk() {
    let (process, mut log) = Process::with_entries();
    // The next flush needs room for this epoch.
    let mut context = from_client();
    context.leader_epoch = context.leader_epoch.next();
    log.append_group(&[request(batch(4, 1, 10))], context);
    assert!(process.copy(&log));
    process.sync();
    process.disk.fill();
    let next = Process::on(process.disk.clone(), PreviousStop::ProcessDied);
    let log = next.open("t-0").0;
    assert!(log.view().has_unflushed());
    next.disk.set_total_bytes(u64::MAX);
    next.resume();
    assert_filled(next.after_power_loss().open("t-0").0.view(), 0, 5);
}

/// A file whose reads fail if they include this position.
#[derive(Debug)]
struct BadSector(Arc<dyn DiskFile>, u64);

impl DiskFile for BadSector {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if (position..position + buffer.len() as u64).contains(&self.1) {
            return Err(rustix::io::Errno::IO.into());
        }
        self.0.read_at(buffer, position)
    }

    fn write_all_at(&self, parts: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        self.0.write_all_at(parts, position)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn preallocate(&self, bytes: Range<u64>) -> io::Result<()> {
        self.0.preallocate(bytes)
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

#[test]
fn a_bad_sector_is_reported_and_hides_at_most_its_own_frame() {
    let (process, _log) = Process::with_entries();
    let file = process
        .disk
        .open(Path::new(JOURNAL), OpenMode::Write)
        .unwrap();
    for position in (0..file.len().unwrap()).step_by(BLOCK_BYTES as usize) {
        let bad = BadSector(Arc::clone(&file), position);
        let found = scan::frames(&bad, &scan::header(&bad).unwrap().unwrap(), 0).unwrap();
        assert_eq!(found.corruption.is_some(), FRAMES_START <= position);
        assert!(2 <= found.entries[&b"t-0"[..]].len(), "{position}");
    }
}

#[test]
fn an_overwrite_that_finds_the_disk_full_delays_no_record_and_loses_none() {
    let (process, mut log) = Process::with_entries();
    let journal = &process.context.journal;
    log.append_group(&[request(batch(4, 1, 10))], from_client());
    assert!(process.copy(&log));
    process.disk.fail(0, ErrorKind::StorageFull);
    assert!(journal.sync().unwrap_err().is_no_space());
    assert_eq!(process.context.health.offline(), None);
    assert_eq!(log.view().unsynced_from(), None);
    let check = |end| {
        let (log, recovery) = process.after_power_loss().open("t-0");
        assert!(recovery.was_synced);
        assert_filled(log.view(), 0, end);
    };
    check(5);
    let journaled = [(); 2].map(|()| process.acknowledge(&mut log));
    assert_eq!(journaled, [false, true]);
    check(7);
}
