//! When a log must be flushed, and what a flush changes.

use super::*;

#[test]
fn with_write_caching_a_sync_is_due_only_after_so_many_records_or_so_much_time() {
    let mut place = place();
    place.config.write_caching = true;
    place.config.flush_messages = 3;
    place.config.flush_ms = 1000;
    let mut log = place.open();
    let flusher = log.flusher();
    let mut unsynced_after = |count, now_ms| {
        let context = AppendContext {
            now_ms,
            ..from_client()
        };
        log.append_group(&[request(batch(0, count, 10))], context);
        log.view().unsynced_from()
    };
    assert_eq!(unsynced_after(2, NOW_MS), None);
    assert_eq!(unsynced_after(1, NOW_MS), Some(0));
    flusher.sync(NOW_MS).unwrap();
    assert_eq!(unsynced_after(1, NOW_MS + 999), None);
    assert_eq!(unsynced_after(1, NOW_MS + 1000), Some(3));
}

#[test]
fn by_default_each_record_needs_a_sync_whatever_the_flush_limits_are() {
    let mut place = place();
    place.config.flush_messages = 1000;
    let mut log = place.open();
    log.append_group(&[AppendRequest::new(Bytes::new())], from_client());
    assert_eq!(log.view().unsynced_from(), None, "it was refused");
    log.append_group(&[request(batch(0, 1, 10))], from_client());
    assert_eq!(log.view().unsynced_from(), Some(0));
    log.flusher().sync(NOW_MS).unwrap();
    assert_eq!(log.view().unsynced_from(), None);
}

#[test]
fn a_sync_that_a_crash_has_prevented_is_due_after_the_restart() {
    let place = place();
    place
        .open()
        .append_group(&[request(batch(0, 1, 10))], from_client());
    let (log, _) = place.try_open(PreviousStop::ProcessDied, 0).unwrap();
    assert_eq!(log.view().unsynced_from(), Some(0));
}

#[test]
fn a_flush_moves_the_recovery_point_to_the_end() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 30, 1000);
    assert_eq!(log.view().recovery_point(), 0);
    assert!(0 < log.view().unflushed_bytes());
    assert_eq!(log.flush(NOW_MS).unwrap(), 30);
    assert_eq!(log.view().unflushed_bytes(), 0);
    fill_to(&mut log, 40, 1000);
    assert_eq!(log.flusher().flush(NOW_MS).unwrap(), 40);
}

#[test]
fn a_background_flush_keeps_one_producer_snapshot_besides_those_of_segments() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    for end in [5, 6, 7] {
        fill_to(&mut log, end, 100);
        log.flusher().flush(NOW_MS).unwrap();
    }
    assert_eq!(
        place.file_names(".snapshot"),
        ["00000000000000000007.snapshot"]
    );
    fill_to(&mut log, 40, 1000);
    log.flusher().flush(NOW_MS).unwrap();
    let snapshots = place.file_names(".snapshot");
    let segments = place.file_names(".log");
    assert_eq!(snapshots.last().unwrap(), "00000000000000000040.snapshot");
    for segment in &segments[1..] {
        let base_offset = segment.trim_end_matches(".log");
        assert!(
            snapshots.contains(&format!("{base_offset}.snapshot")),
            "{snapshots:?}"
        );
    }
    assert_eq!(snapshots.len(), segments.len());
}
