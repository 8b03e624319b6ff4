//! The cleaner stays within its memory.

use super::*;

#[test]
fn with_little_memory_several_passes_clean_the_log() {
    for compression in Compression::ALL {
        let place = LogFixture::new(compacted());
        let mut log = place.open();
        let mut expected = BTreeMap::new();
        for round in 0..300_i64 {
            let keys = [round % 60, round % 7 + 100].map(|key| key.to_string());
            let mut batch = BatchBuilder::new().compression(compression);
            for key in &keys {
                let value = large(round);
                batch = batch.record(NOW_MS + round, Some(key.as_bytes()), Some(value.as_bytes()));
            }
            let first = append(&mut log, batch).base_offset;
            for (offset, key) in (first..).zip(keys) {
                expected.insert(key.clone(), (offset, (key, Some(large(round)))));
            }
        }
        log.roll(NOW_MS).unwrap();
        let limits = CleanLimits {
            map_bytes: 40 * offset_map::SLOT_BYTES,
            map_load_factor: 0.9,
        };
        let mut cleaned_to = 0;
        let mut passes = 0;
        while cleaned_to < log.view().log_end_offset() {
            let standing = standing(&log, cleaned_to, NOW_MS);
            let cleaned = try_clean(&place, &log, standing, limits).unwrap();
            assert!(cleaned_to < cleaned.cleaned_to);
            cleaned_to = cleaned.cleaned_to;
            passes += 1;
        }
        assert!(passes > 5, "{passes}");
        let expected: BTreeMap<_, _> = expected.into_values().collect();
        assert_eq!(records(log.view()), expected, "{compression}");
    }
}

#[test]
fn memory_for_less_than_a_batch_is_an_error_that_says_so() {
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    let batch = (0..50).fold(BatchBuilder::new(), |batch, number: i32| {
        batch.record(NOW_MS, Some(&number.to_be_bytes()), Some(b"value"))
    });
    append(&mut log, batch);
    log.roll(NOW_MS).unwrap();
    let limits = CleanLimits {
        map_bytes: 40 * offset_map::SLOT_BYTES,
        map_load_factor: 0.9,
    };
    let error = try_clean(&place, &log, standing(&log, 0, NOW_MS), limits).unwrap_err();
    let CleanError::BatchTooLarge { offset, records } = error else {
        panic!("{error:?}");
    };
    assert_eq!((offset, records), (0, 50));
}

#[test]
fn a_batch_that_expands_beyond_the_memory_is_refused_and_an_old_one_is_not_read() {
    let huge = || {
        let batch = BatchBuilder::new().compression(Compression::Zstd);
        batch.record(NOW_MS, Some(b"key"), Some(&[0; 15_000]))
    };
    let place = LogFixture::new(compacted());
    let mut log = place.open();
    append(&mut log, huge());
    log.roll(NOW_MS).unwrap();
    log.update_config(LogConfig {
        decompressed_bytes_max: 10_000,
        ..compacted()
    });
    let refused = crate::test_support::try_append(&mut log, huge()).unwrap_err();
    assert!(format!("{refused:?}").contains("TooLarge"), "{refused:?}");
    let limits = CleanLimits {
        map_bytes: 1 << 20,
        map_load_factor: 0.9,
    };
    let error = try_clean(&place, &log, standing(&log, 0, NOW_MS), limits).unwrap_err();
    assert!(format!("{error:?}").contains("TooLarge"), "{error:?}");
}
