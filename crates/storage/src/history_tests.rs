#![allow(clippy::unwrap_used)]

use std::path::Path;

use odradek_protocol::records::BatchBuilder;

use super::*;
use crate::{
    config::Retention,
    disk::memory::MemoryDisk,
    log::OpenOptions,
    log_dir::PreviousStop,
    read::{Located, ReadRequest},
    test_support::{LogFixture, NOW_MS, append, assert_filled, batch, fill_to, small_segments},
    timestamps::TimestampQuery,
};

const NOTHING: Retention = Retention {
    ms: None,
    bytes: Some(0),
    ignores_future: false,
    counts_from_arrival: false,
};

fn of_producer(id: i64, offset: usize) -> BatchBuilder {
    batch(offset, 1, 1000).producer(id, 0, 0)
}

/// A log of 100 records in segments of nine. Producer 7 wrote the first, and producer 8 the 51st.
fn filled() -> (LogFixture, Log) {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    append(&mut log, of_producer(7, 0));
    fill_to(&mut log, 50, 1000);
    append(&mut log, of_producer(8, 50));
    fill_to(&mut log, 100, 1000);
    log.view().set_history_start(Some(0));
    (place, log)
}

fn open_with_history(place: &LogFixture, dir: &Path, previous_stop: PreviousStop) -> Log {
    let options = OpenOptions {
        dir: dir.to_owned(),
        config: place.config.clone(),
        recovery_point: 0,
        log_start_offset: 0,
        history_start: Some(0),
        previous_stop,
        now_ms: NOW_MS,
    };
    Log::open(&place.context(), options).unwrap().0
}

fn producer_ids(view: &LogView) -> Vec<i64> {
    view.producers().iter().map(|it| it.producer_id).collect()
}

fn evict(log: &mut Log) {
    let expired = log.expire(NOTHING, Offset(40), None, NOW_MS).unwrap();
    assert!(expired.unwrap().delete().unwrap().is_some());
}

#[test]
fn eviction_moves_only_the_local_start() {
    let (place, mut log) = filled();
    evict(&mut log);
    log.close_clean(NOW_MS).unwrap();
    let log = open_with_history(&place, &place.dir(), PreviousStop::Clean);
    let view = log.view();
    assert_eq!(
        (view.log_start_offset(), view.local_start()),
        (0, LocalStart(36))
    );
    assert_filled(view, 36, 100);
    let request = ReadRequest {
        offset: 35,
        upper_offset: 100,
        max_bytes: 1000,
        at_least_one: true,
    };
    assert!(matches!(view.locate(&request), Located::OutOfRange));
    let found = |query| view.offset_for_timestamp(query).unwrap().unwrap();
    let earliest = found(TimestampQuery::Earliest);
    assert_eq!(
        (earliest.offset, earliest.leader_epoch),
        (0, Some(LeaderEpoch(3)))
    );
    assert_eq!(found(TimestampQuery::EarliestLocal).offset, 36);
    view.set_history_start(None);
    assert_eq!(view.log_start_offset(), 36);
}

#[test]
fn a_truncation_of_all_local_records_keeps_the_state_of_the_history() {
    let (place, mut log) = filled();
    evict(&mut log);
    log.truncate_to(Offset(36), NOW_MS).unwrap();
    log.close_clean(NOW_MS).unwrap();
    let log = open_with_history(&place, &place.dir(), PreviousStop::Clean);
    assert_eq!(log.view().epoch_at(0), Some(LeaderEpoch(3)));
    assert_eq!(producer_ids(log.view()), [7]);
}

#[test]
fn the_state_at_an_offset_knows_evicted_producers_and_no_later_ones() {
    let (_place, mut log) = filled();
    evict(&mut log);
    let known = |offset| {
        let state = log.view().state_at(offset).unwrap();
        let ids = state.producers.summaries().map(|it| it.producer_id);
        ids.collect::<Vec<_>>()
    };
    assert_eq!((known(36), known(50)), (vec![7], vec![7]));
    assert_eq!((known(51), known(100)), (vec![7, 8], vec![7, 8]));
}

#[test]
fn a_log_with_an_installed_state_recognises_a_retry_of_the_history() {
    let (_source, source) = filled();
    let bytes = source.view().state_at(60).unwrap().encode();
    let limits = source.view().producer_limits();
    assert_eq!(
        HistoryState::decode(&bytes[..bytes.len() - 1], limits),
        None
    );
    let place = LogFixture::new(small_segments());
    let mut log = open_with_history(&place, &place.dir(), PreviousStop::Clean);
    let state = HistoryState::decode(&bytes, limits).unwrap();
    log.install(Offset(60), state, NOW_MS).unwrap();
    assert_eq!(log.view().epoch_of_last_record(), Some(LeaderEpoch(3)));
    let retry = append(&mut log, of_producer(8, 50));
    assert_eq!((retry.duplicate, retry.base_offset), (true, 50));
    assert_eq!(log.view().log_end_offset(), 60);
}

#[test]
fn after_a_power_loss_a_log_has_the_whole_installed_state_or_names_no_epoch() {
    let (_source, source) = filled();
    let state = source.view().state_at(60).unwrap();
    let mut place = LogFixture::new(small_segments());
    let dir = Path::new("/logs/topic-0");
    let disk = MemoryDisk::with_directory(Path::new("/logs")).unwrap();
    place.disk = Arc::new(disk.clone());
    let mut log = open_with_history(&place, dir, PreviousStop::Clean);
    fill_to(&mut log, 20, 1000);
    log.flusher().flush(NOW_MS).unwrap();
    let before = disk.event_count();
    log.install(Offset(60), state, NOW_MS).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    let mut outcomes = Vec::new();
    disk.history().for_each_point(None, |point| {
        for _ in (0..8).filter(|_| before <= point.events()) {
            place.disk = Arc::new(point.after_random_power_loss(&mut random));
            let log = open_with_history(&place, dir, PreviousStop::PageCacheLost);
            let view = log.view();
            let is_installed = view.log_end_offset() == 60 && view.epoch_of_last_record().is_some();
            if is_installed {
                assert_eq!(producer_ids(view), [7, 8]);
            } else if view.local_start().0 < view.log_end_offset() {
                assert_filled(view, view.local_start().0, view.log_end_offset());
            }
            outcomes.push(is_installed);
        }
    });
    assert_eq!((outcomes[0], outcomes.last()), (false, Some(&true)));
}

#[test]
fn bytes_are_counted_from_the_batch_with_the_offset() {
    let (_place, log) = filled();
    let view = log.view();
    let batch_bytes = view.size_bytes() / 100;
    assert_eq!(view.bytes_from(0).unwrap(), view.size_bytes());
    assert_eq!(view.bytes_from(40).unwrap(), 60 * batch_bytes);
    assert_eq!(view.bytes_from(100).unwrap(), 0);
    assert_eq!(view.estimate_bytes(40, 50), 10 * batch_bytes);
    assert_eq!(view.estimate_bytes(100, 100), 0);
}
