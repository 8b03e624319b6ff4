//! Logs on a disk that is full, or whose sync fails.

use std::io;

use super::*;
use crate::{disk::memory::MemoryDisk, error::AppendError, test_support::FullDisk};

/// As [`LogFixture::new`], on a disk in memory that is full for some operations.
fn full_place(full: std::ops::Range<usize>) -> (LogFixture, Arc<FullDisk>) {
    let mut place = LogFixture::new(small_segments());
    let disk = Arc::new(FullDisk::new(Arc::clone(&place.disk), full));
    place.disk = Arc::clone(&disk) as Arc<dyn Disk>;
    (place, disk)
}

#[test]
fn a_full_disk_fails_the_write_and_nothing_else() {
    // Before the disk is full, three files are created and three records are written.
    let (place, _disk) = full_place(6..7);
    let mut log = place.open();
    log.start_leader_epoch(LeaderEpoch(3)).unwrap();
    fill_to(&mut log, 1, 10);
    let sent = |n: i32| request(batch(1 + n as usize, 1, 10).producer(1, 0, n));
    let outcome = log.append_group(&[sent(0), sent(1)], from_client());
    for result in &outcome.results {
        assert!(matches!(result, Err(AppendError::NoSpace)), "{result:?}");
    }
    assert_filled(log.view(), 0, 1);
    // When there is space again, the same requests succeed.
    let outcome = log.append_group(&[sent(0), sent(1)], from_client());
    assert_eq!(outcome.results[1].as_ref().unwrap().base_offset, 2);
    assert_filled(log.view(), 0, 3);
    log.close_clean(NOW_MS).unwrap();
    assert_filled(place.open().view(), 0, 3);
}

#[test]
fn a_failed_sync_takes_the_directory_offline() {
    let disk = MemoryDisk::new();
    let mut place = LogFixture::new(LogConfig::default());
    for dir in place
        .root
        .path()
        .ancestors()
        .collect::<Vec<_>>()
        .into_iter()
        .rev()
        .skip(1)
    {
        disk.create_dir(dir).unwrap();
    }
    place.disk = Arc::new(disk.clone());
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
    disk.fail(0, io::ErrorKind::Other);
    assert!(log.flush(NOW_MS).is_err());
    assert!(context.health.offline().is_some());
    assert!(matches!(
        try_append(&mut log, batch(3, 1, 10)),
        Err(AppendError::Offline)
    ));
    assert_eq!(log.view().recovery_point(), 0);
}

/// A full disk may fail any operation: no acknowledged record is lost, and no refused record
/// appears.
#[test]
fn a_disk_that_is_full_for_a_while_loses_nothing() {
    for first in 0.. {
        let (place, disk) = full_place(first..first + 5);
        let Ok((mut log, _)) = place.try_open(PreviousStop::Never, 0) else {
            assert!(first < 3, "only the first segment needs space to open");
            continue;
        };
        let mut acknowledged = Vec::new();
        for n in 0..30 {
            let sent = request(batch(n, 1, 1000).producer(1, 0, acknowledged.len() as i32));
            match &log.append_group(&[sent], from_client()).results[0] {
                Ok(appended) => acknowledged.push((appended.base_offset, n)),
                Err(AppendError::NoSpace) => {}
                Err(error) => panic!("from operation {first}: {error:?}"),
            }
        }
        let check = |log: &Log| {
            let records: Vec<(i64, usize)> = read_from(log.view(), 0)
                .iter()
                .map(|(offset, value)| {
                    (
                        *offset,
                        std::str::from_utf8(value).unwrap().parse().unwrap(),
                    )
                })
                .collect();
            assert_eq!(records, acknowledged, "full from operation {first}");
        };
        check(&log);
        drop(log);
        for stop in CRASHES {
            check(&place.try_open(stop, 0).unwrap().0);
        }
        if disk.operations() < first {
            assert!(30 < first);
            return;
        }
    }
}

#[test]
fn recovery_works_on_a_full_disk() {
    for stop in CRASHES {
        let mut place = crashed();
        append_bytes(&last_log(&place), &[1; 100]);
        place.disk = Arc::new(FullDisk::new(Arc::clone(&place.disk), 0..usize::MAX));
        let (log, recovery) = place.try_open(stop, 0).unwrap();
        assert_eq!(recovery.bytes_truncated, 100);
        assert_filled(log.view(), 0, 40);
    }
}
