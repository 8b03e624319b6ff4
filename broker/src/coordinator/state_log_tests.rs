//! The state log over partitions on a file system in memory.
#![allow(clippy::unwrap_used)]

use std::{path::Path, sync::mpsc};

use odradek_config::Config;
use odradek_protocol::records::{BatchRecords, control::TransactionOutcome};

use super::*;
use crate::{
    coordinator::{
        internal_topic::{OFFSETS_TOPIC, offsets_log},
        replay::{Replay, Replayed},
    },
    replica::test_support::{TestBroker, until},
};

const TIMEOUT: Duration = Duration::from_secs(30);

async fn broker(configs: &[(&str, &str)]) -> TestBroker {
    let mut broker = TestBroker::new().await;
    broker.create(OFFSETS_TOPIC, 2, configs).await;
    broker
}

fn log(broker: &TestBroker, append_timeout: Duration) -> StateLog {
    let config = Config::for_test(Path::new("/data"), "");
    let topic = StateTopic {
        append_timeout,
        ..offsets_log(&config.offsets)
    };
    log_with(broker, topic)
}

fn log_with(broker: &TestBroker, topic: StateTopic) -> StateLog {
    let clock = Clock::Manual(Arc::clone(&broker.now_ms));
    StateLog::new(
        Arc::clone(broker.replicas()),
        clock,
        topic,
        1,
        LeaderEpoch(0),
    )
}

fn record(key: &str, value: Option<&str>) -> StateRecord {
    StateRecord {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: value.map(|value| Bytes::copy_from_slice(value.as_bytes())),
    }
}

/// Keys and values as text, in their order.
#[derive(Default)]
struct Seen {
    records: Vec<(String, Option<String>)>,
    batches: usize,
    batches_wanted: Option<usize>,
}

impl Replay for Seen {
    fn take(&mut self, batch: &BatchRecords, _: Option<i64>) -> bool {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        for record in batch {
            let record = record.unwrap();
            let key = text(record.key.unwrap());
            self.records.push((key, record.value.map(text)));
        }
        self.batches += 1;
        self.batches_wanted
            .is_none_or(|wanted| self.batches < wanted)
    }

    fn end_transaction(&mut self, _: i64, _: TransactionOutcome) {}
}

async fn replay(broker: &TestBroker, chunk_bytes: u32) -> (Seen, Replayed) {
    let log = log(broker, TIMEOUT);
    log.replay(Seen::default(), &broker.pool, chunk_bytes)
        .await
        .unwrap()
}

#[tokio::test]
async fn what_was_appended_is_replayed_in_its_order_after_a_crash_too() {
    let broker = broker(&[]).await;
    let log = log(&broker, TIMEOUT);
    for number in 0..50 {
        let key = format!("key-{number}");
        let records = vec![record(&key, Some("value")), record(&key, None)];
        log.append(records).await.unwrap();
    }
    // It would keep the directory locked.
    drop(log);
    let broker = broker.crash().await;
    // Chunk sizes: less than one batch, some batches, the whole log.
    for chunk_bytes in [1, 1000, 1 << 20] {
        let (seen, replayed) = replay(&broker, chunk_bytes).await;
        let expected = (0..50).flat_map(|number| {
            let key = format!("key-{number}");
            [(key.clone(), Some("value".to_owned())), (key, None)]
        });
        assert_eq!(seen.records, expected.collect::<Vec<_>>());
        assert_eq!((replayed.records, replayed.broken_batches), (100, 0));
    }
}

#[tokio::test]
async fn a_replay_can_be_ended_early() {
    let broker = broker(&[]).await;
    let log = log(&broker, TIMEOUT);
    for _ in 0..5 {
        log.append(vec![record("k", None)]).await.unwrap();
    }
    let two = Seen {
        batches_wanted: Some(2),
        ..Seen::default()
    };
    let ended = log.replay(two, &broker.pool, 1).await;
    assert!(matches!(
        ended,
        Err(crate::coordinator::replay::ReplayError::Ended)
    ));
}

#[tokio::test]
async fn what_follows_from_appends_happens_in_their_order_whoever_waits() {
    let broker = broker(&[("max.message.bytes", "1000")]).await;
    let log = log(&broker, TIMEOUT);
    let (sender, finished) = mpsc::channel();
    for number in 0..100 {
        // The log refuses every third record as too large.
        let value = "x".repeat(if number % 3 == 0 { 2000 } else { 10 });
        let sender = sender.clone();
        let appending = log.append_then(vec![record("k", Some(&value))], move |appended| {
            sender.send((number, appended.is_ok())).unwrap();
        });
        drop(appending);
    }
    drop(sender);
    let mut order = Vec::new();
    until(|| {
        order.extend(finished.try_iter());
        order.len() == 100
    })
    .await;
    let expected = (0..100).map(|number| (number, number % 3 != 0));
    assert_eq!(order, expected.collect::<Vec<_>>());
}

#[tokio::test]
async fn records_that_are_too_many_for_a_batch_are_refused_for_good() {
    let broker = broker(&[("max.message.bytes", "1000")]).await;
    let log = log(&broker, TIMEOUT);
    let records = (0..100).map(|_| record("a key of some length", None));
    let error = log.append(records.collect()).await.unwrap_err();
    assert!(error.is_too_large(), "{error}");
    log.append(vec![record("k", None)]).await.unwrap();
}

#[tokio::test]
async fn records_are_compressed_if_that_is_wished() {
    let broker = broker(&[("max.message.bytes", "1000")]).await;
    let config = Config::for_test(Path::new("/data"), "offsets.topic.compression.codec=4");
    let log = log_with(&broker, offsets_log(&config.offsets));
    let record = record("k", Some(&"x".repeat(2000)));
    log.append(vec![record.clone()]).await.unwrap();
    let (seen, _) = replay(&broker, 1000).await;
    assert_eq!(seen.records.len(), 1);
    let written = seen.records[0].1.as_ref().unwrap();
    assert_eq!(written.as_bytes(), &*record.value.unwrap());
}

#[tokio::test]
async fn pending_appends_are_freed_when_their_runtime_ends() {
    let broker = broker(&[]).await;
    let log = log(&broker, TIMEOUT);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    let entered = runtime.enter();
    let held = log.clone();
    drop(log.append_then(vec![record("k", None)], move |_| drop(held)));
    drop(entered);
    runtime.shutdown_background();
    assert_eq!(Arc::strong_count(&log.shared), 1);
}

#[tokio::test]
async fn whoever_waits_too_long_is_told_so_and_the_append_goes_on() {
    let broker = broker(&[("flush.messages", "1")]).await;
    let log = log(&broker, Duration::from_millis(20));
    broker.disk.hold_syncs(true);
    let (sender, finished) = mpsc::channel();
    let appending = log.append_then(vec![record("k", None)], move |appended| {
        sender.send(appended.is_ok()).unwrap();
    });
    let outcome = appending.done().await;
    assert!(
        matches!(outcome, Err(StateLogError::TimedOut)),
        "{outcome:?}"
    );
    broker.disk.hold_syncs(false);
    let mut is_ok = None;
    until(|| {
        is_ok = is_ok.or_else(|| finished.try_recv().ok());
        is_ok.is_some()
    })
    .await;
    assert_eq!(is_ok, Some(true));
    let (seen, _) = replay(&broker, 1000).await;
    assert_eq!(seen.records, [("k".to_owned(), None)]);
}

#[tokio::test]
async fn a_log_that_is_not_here_says_so() {
    let mut broker = broker(&[]).await;
    let log = log(&broker, TIMEOUT);
    broker.delete(OFFSETS_TOPIC).await;
    let error = log.append(vec![record("k", None)]).await.unwrap_err();
    assert!(matches!(error, StateLogError::Partition(_)), "{error}");
}

/// Another broker may have led meanwhile, and its coordinator may have written.
#[tokio::test]
async fn a_log_ends_with_its_leader_epoch_even_if_this_broker_leads_again() {
    let mut broker = broker(&[]).await;
    let log = log(&broker, TIMEOUT);
    log.append(vec![record("k", None)]).await.unwrap();
    assert!(log.is_led());
    broker.elect(OFFSETS_TOPIC, 1, 2, &[1, 2]);
    broker.elect(OFFSETS_TOPIC, 1, 1, &[1]);
    assert!(!log.is_led());
    let error = log.append(vec![record("k", None)]).await.unwrap_err();
    let is_refused = matches!(error, StateLogError::Append(AppendError::NotLeader));
    assert!(is_refused, "{error}");
}

#[tokio::test]
async fn the_only_replica_gives_every_record_that_can_be_read() {
    odradek_logged_errors::allow("no replica has them");
    let base_offset = 7;
    let length = 10;
    let leader_epoch = 15;
    let magic = 16;
    let key = 66;
    for (byte, expected) in [
        (base_offset, "abc"),
        (leader_epoch, "abc"),
        (length, "ac"),
        (magic, "ac"),
        (key, "ac"),
    ] {
        let broker = broker(&[]).await;
        let log = log(&broker, TIMEOUT);
        for key in ["a", "b", "c"] {
            log.append(vec![record(key, None)]).await.unwrap();
        }
        let second = broker.partition(OFFSETS_TOPIC, 1).view().size_bytes() / 3;
        let segment = Path::new("/data/__consumer_offsets-1/00000000000000000000.log");
        let disk = &broker.disk.memory;
        disk.corrupt(segment, second + byte, 4).unwrap();
        let (seen, replayed) = replay(&broker, 1000).await;
        let keys: String = seen.records.into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, expected, "byte {byte}");
        assert_eq!(replayed.broken_batches, 3 - keys.len() as u64);
    }
}
