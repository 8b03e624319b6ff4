//! When a log must be flushed, and what a flush changes.

use super::*;

#[test]
fn a_flush_is_required_after_so_many_records_or_so_much_time() {
    let mut place = place();
    place.config.flush_messages = 3;
    place.config.flush_ms = 1000;
    let mut log = place.open();
    let mut required = |count, now_ms| {
        let context = AppendContext {
            now_ms,
            ..from_client()
        };
        log.append_group(&[request(batch(0, count, 10))], context)
            .flush_required
    };
    assert!(!required(2, NOW_MS));
    assert!(required(1, NOW_MS));
    log.flush(NOW_MS).unwrap();
    let mut required = |count, now_ms| {
        let context = AppendContext {
            now_ms,
            ..from_client()
        };
        log.append_group(&[request(batch(0, count, 10))], context)
            .flush_required
    };
    assert!(!required(1, NOW_MS + 999));
    assert!(required(1, NOW_MS + 1000));
}

#[test]
fn what_was_refused_requires_no_flush() {
    let mut place = place();
    place.config.flush_messages = 1;
    let mut log = place.open();
    let outcome = log.append_group(&[AppendRequest::new(Bytes::new())], from_client());
    assert!(!outcome.flush_required);
}

#[test]
fn a_retry_after_a_crash_requires_the_flush_that_the_original_missed() {
    let mut place = place();
    place.config.flush_messages = 1;
    let sent = || request(batch(0, 1, 10).producer(1, 0, 0));
    assert!(
        place
            .open()
            .append_group(&[sent()], from_client())
            .flush_required
    );
    let (mut log, _) = place.try_open(PreviousStop::ProcessDied, 0).unwrap();
    let outcome = log.append_group(&[sent()], from_client());
    assert!(outcome.results[0].as_ref().unwrap().duplicate);
    assert!(outcome.flush_required);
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
