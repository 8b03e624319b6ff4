//! When a log rolls its active segment.

use super::*;

#[test]
fn a_segment_is_rolled_before_it_would_become_too_large() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 100, 1000);
    let names = place.file_names(".log");
    assert!(names.len() >= 10, "{names:?}");
    for name in &names {
        assert!(std::fs::metadata(place.file(name)).unwrap().len() <= 10_000);
    }
    assert_filled(log.view(), 0, 100);
    assert_filled(log.view(), 57, 100);
}

#[test]
fn one_group_may_fill_several_segments() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    let requests: Vec<_> = (0..40).map(|n| request(batch(n, 1, 1000))).collect();
    let outcome = log.append_group(&requests, from_client());
    for (offset, result) in outcome.results.iter().enumerate() {
        assert_eq!(result.as_ref().unwrap().base_offset, offset as i64);
    }
    assert!(place.file_names(".log").len() >= 4);
    assert_filled(log.view(), 0, 40);
}

#[test]
fn a_segment_is_rolled_when_a_batch_is_much_newer_than_its_first() {
    let mut place = place();
    place.config.segment_ms = 60_000;
    place.config.timestamp_after_max_ms = i64::MAX;
    let mut log = place.open();
    let at = |age_ms| BatchBuilder::new().record(NOW_MS + age_ms, None, Some(b"v"));
    append(&mut log, at(0));
    append(&mut log, at(60_000));
    assert_eq!(place.file_names(".log").len(), 1);
    append(&mut log, at(60_001));
    assert_eq!(place.file_names(".log").len(), 2);
    // The rule is the same for a log that was opened again.
    log.close_clean(NOW_MS).unwrap();
    let mut log = place.open();
    append(&mut log, at(120_001));
    assert_eq!(place.file_names(".log").len(), 2);
    append(&mut log, at(120_002));
    assert_eq!(place.file_names(".log").len(), 3);
}

#[test]
fn a_segment_is_rolled_when_its_index_is_full() {
    let mut place = LogFixture::new(small_segments());
    place.config.segment_index_bytes = 80;
    place.config.segment_bytes = 1 << 30;
    let mut log = place.open();
    fill_to(&mut log, 100, 600);
    assert!(place.file_names(".log").len() > 10);
    assert_filled(log.view(), 0, 100);
}

#[test]
fn jitter_shortens_the_age_of_segments_differently() {
    let mut place = LogFixture::new(small_segments());
    place.config.segment_jitter_ms = 1000;
    let mut log = place.open();
    let mut seen = std::collections::BTreeSet::new();
    for end in [20, 40, 60, 80] {
        fill_to(&mut log, end, 1000);
        assert!(log.roll_jitter_ms() < 1000);
        seen.insert(log.roll_jitter_ms());
    }
    assert!(1 < seen.len());
}
