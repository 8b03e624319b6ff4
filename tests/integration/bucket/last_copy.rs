//! An only replica loses files, and gets their records back from the bucket.

use std::{fs, path::PathBuf};

use odradek_harness::{
    broker::Broker,
    wait::{self, PATIENCE},
};
use rdkafka::producer::{FutureRecord, Producer as _};

use super::{
    Bucket, configure, files_in, problem,
    restore::{check_offset, commit_offset},
    tool, wait_for_backup,
};
use crate::{
    librdkafka::client::{create_topic, producer, read_to_end, send_all, values, watermarks},
    raw::produce::now_ms,
};

/// `t` has four segments, each with a committed and an aborted transaction. Returns the values.
async fn start(bucket: &Bucket, fold_ms: &str) -> (Broker, Vec<String>) {
    let setup = bucket.setup().set("tier.backup.fold.ms", fold_ms);
    let mut broker = setup.set("log.scrub.interval.ms", "200").start();
    broker.allow_error("records are damaged");
    let configs = [("segment.ms", "60000"), ("retention.ms", "-1")];
    create_topic(&broker, "t", 1, &configs).await;
    let client = producer(&broker, &[("transactional.id", "a")]);
    client.init_transactions(PATIENCE).unwrap();
    let mut committed = Vec::new();
    for number in 0..8 {
        let value = format!("value-{number}");
        let timestamp = now_ms() + number / 2 * 120_000;
        let record = FutureRecord::to("t")
            .key(&value)
            .payload(&value)
            .timestamp(timestamp);
        client.begin_transaction().unwrap();
        client
            .send(record, PATIENCE)
            .await
            .map_err(|it| it.0)
            .unwrap();
        if number % 2 == 0 {
            client.commit_transaction(PATIENCE).unwrap();
            committed.push(value);
        } else {
            client.abort_transaction(PATIENCE).unwrap();
        }
    }
    wait::until("all is written", || {
        (read(&broker) == committed).then_some(())
    });
    wait_for_backup(&broker);
    (broker, committed)
}

fn read(broker: &Broker) -> Vec<String> {
    read_to_end(broker, "t", 0, &[("isolation.level", "read_committed")])
}

/// The files of the segment with this base offset.
fn files(broker: &Broker, base_offset: i64) -> Vec<PathBuf> {
    let mut files = files_in(&broker.log_dir().join("t-0"));
    files.retain(|it| {
        it.file_stem()
            .is_some_and(|it| *it == *format!("{base_offset:020}"))
    });
    assert!(!files.is_empty());
    files
}

fn wait_for_repairs(broker: &Broker, count: usize) {
    wait::until("the log is repaired", || {
        (count <= broker.printed().matches("repaired from the bucket").count()).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_segments_come_back_from_objects_and_from_tails_with_their_aborts() {
    for fold_ms in ["100", "3600000"] {
        let bucket = Bucket::new();
        let (mut broker, committed) = start(&bucket, fold_ms).await;
        broker.stop();
        for file in [files(&broker, 0), files(&broker, 8)].concat() {
            fs::remove_file(file).unwrap();
        }
        broker.start_again();
        wait_for_repairs(&broker, 2);
        assert_eq!(read(&broker), committed);
        broker.kill();
        broker.start_again();
        assert_eq!(read(&broker), committed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_batch_and_a_file_that_is_cut_short_are_repaired_while_the_broker_runs() {
    let bucket = Bucket::new();
    let (broker, committed) = start(&bucket, "100").await;
    let log = |base: i64| broker.log_dir().join(format!("t-0/{base:020}.log"));
    let open = |base| fs::File::options().write(true).open(log(base)).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&open(0), b"!", 70).unwrap();
    open(4).set_len(100).unwrap();
    wait_for_repairs(&broker, 2);
    assert_eq!(read(&broker), committed);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_written_off_while_the_store_is_down() {
    let bucket = Bucket::new();
    let (mut broker, committed) = start(&bucket, "100").await;
    broker.stop();
    fs::remove_file(broker.log_dir().join(format!("t-0/{:020}.log", 4))).unwrap();
    bucket.fail();
    broker.start_again();
    problem(&broker, "Unreachable");
    wait::until("the scrub has found the hole", || {
        (0.0 < crate::broker::admin_port::metric(&broker, "odradek_log_corrupt_replicas"))
            .then_some(())
    });
    bucket.repair();
    wait_for_repairs(&broker, 1);
    assert_eq!(read(&broker), committed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_key_does_not_come_back_with_the_segment_of_its_value() {
    let bucket = Bucket::new();
    let setup = bucket.setup().set("tier.backup.fold.ms", "3600000");
    let mut broker = setup.set("log.cleaner.backoff.ms", "50").start();
    create_topic(&broker, "t", 1, &[("segment.ms", "60000")]).await;
    let client = producer(&broker, &[]);
    let records = [
        ("gone", Some("old")),
        ("kept", Some("kept")),
        ("gone", None),
        ("last", Some("last")),
    ];
    for ((key, value), minutes) in records.into_iter().zip([0, 0, 2, 4]) {
        let record = FutureRecord::to("t")
            .key(key)
            .timestamp(now_ms() - 600_000 + minutes * 60_000);
        let record = FutureRecord {
            payload: value,
            ..record
        };
        client
            .send(record, PATIENCE)
            .await
            .map_err(|it| it.0)
            .unwrap();
    }
    wait_for_backup(&broker);
    // The bucket keeps its copy from before the compaction.
    bucket.fail();
    configure(
        &broker,
        "t",
        "cleanup.policy=compact,segment.ms=1,delete.retention.ms=1,min.cleanable.dirty.ratio=0",
    );
    compact_until(&broker, &["kept", "last"]).await;
    broker.stop();
    bucket.repair();
    fs::remove_file(broker.log_dir().join(format!("t-0/{:020}.log", 0))).unwrap();
    broker.start_again();
    wait_for_repairs(&broker, 1);
    compact_until(&broker, &["kept", "last"]).await;
}

/// Only a later compaction purges a tombstone, so this writes new segments.
pub(super) async fn compact_until(broker: &Broker, expected: &[&str]) {
    let client = producer(broker, &[]);
    let purge = async {
        while !read(broker)
            .iter()
            .filter(|it| *it != "filler")
            .eq(expected)
        {
            let record = FutureRecord::to("t").key("filler").payload("filler");
            client
                .send(record, PATIENCE)
                .await
                .map_err(|it| it.0)
                .unwrap();
        }
    };
    tokio::time::timeout(PATIENCE, purge).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_marker_aborts_the_records_in_earlier_segments() {
    for (fold_ms, loses_snapshots) in [("3600000", false), ("3600000", true), ("100", false)] {
        lose_a_marker(fold_ms, loses_snapshots).await;
    }
}

async fn lose_a_marker(fold_ms: &str, loses_snapshots: bool) {
    let bucket = Bucket::new();
    let setup = bucket.setup().set("tier.backup.fold.ms", fold_ms);
    let mut broker = setup.set("log.scrub.interval.ms", "200").start();
    broker.allow_error("records are damaged");
    create_topic(&broker, "t", 1, &[("segment.ms", "60000")]).await;
    let client = producer(&broker, &[("transactional.id", "a")]);
    client.init_transactions(PATIENCE).unwrap();
    let send = async |value: &str, minutes: i64| {
        let record = FutureRecord::to("t").key(value).payload(value);
        let sent = client.send(record.timestamp(now_ms() + minutes * 60_000), PATIENCE);
        sent.await.map_err(|it| it.0).unwrap();
    };
    client.begin_transaction().unwrap();
    send("aborted", 0).await;
    // An object ends at the first transaction that is still open.
    let other = producer(&broker, &[("transactional.id", "b")]);
    other.init_transactions(PATIENCE).unwrap();
    other.begin_transaction().unwrap();
    send_all(&other, "t", Some(0), &values("other", 1)).await;
    send("aborted", 2).await;
    client.abort_transaction(PATIENCE).unwrap();
    if fold_ms == "100" {
        wait::until("an object has the first record", || {
            bucket.objects(".segment").pop()
        });
    }
    client.begin_transaction().unwrap();
    send("committed", 4).await;
    client.commit_transaction(PATIENCE).unwrap();
    wait::until("all is written", || {
        (read_to_end(&broker, "t", 0, &[("isolation.level", "read_uncommitted")]).len() == 4)
            .then_some(())
    });
    wait_for_backup(&broker);
    broker.stop();
    for file in files(&broker, 2) {
        fs::remove_file(file).unwrap();
    }
    for file in files_in(&broker.log_dir().join("t-0")) {
        if loses_snapshots && file.extension().is_some_and(|it| it == "snapshot") {
            fs::remove_file(file).unwrap();
        }
    }
    broker.start_again();
    wait_for_repairs(&broker, 1);
    other.commit_transaction(PATIENCE).unwrap();
    wait::until("the last marker", || {
        (watermarks(&broker, "t", 0).1 == 7).then_some(())
    });
    assert_eq!(read(&broker), ["other-0", "committed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_active_segment_that_is_lost_cut_or_corrupt_comes_back() {
    let bucket = Bucket::new();
    let (mut broker, committed) = start(&bucket, "3600000").await;
    let active = broker.log_dir().join(format!("t-0/{:020}.log", 12));
    let open = || fs::File::options().write(true).open(&active).unwrap();
    let overwrite = || std::os::unix::fs::FileExt::write_all_at(&open(), &[9; 9], 8).unwrap();
    let faults: [&dyn Fn(); 3] = [&|| open().set_len(100).unwrap(), &overwrite, &|| {
        let mut logs = files_in(active.parent().unwrap());
        logs.retain(|it| it.extension().is_some_and(|it| it == "log"));
        logs.retain(|it| 0 < it.metadata().unwrap().len());
        fs::remove_file(logs.iter().max().unwrap()).unwrap();
    }];
    for fault in faults {
        broker.stop();
        fault();
        broker.start_again();
        wait::until("the log is whole", || {
            (read(&broker) == committed).then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_waits_for_the_offsets_that_the_bucket_has() {
    let bucket = Bucket::new();
    let mut broker = bucket
        .setup()
        .set("offsets.topic.num.partitions", "1")
        .start();
    broker.allow_error("records are damaged");
    create_topic(&broker, "t", 1, &[]).await;
    commit_offset(&broker, "t", 1);
    let log = broker
        .log_dir()
        .join(format!("__consumer_offsets-0/{:020}.log", 0));
    let second = log.metadata().unwrap().len();
    commit_offset(&broker, "t", 9);
    tool(
        &broker,
        "consumer-groups --reset-offsets --execute --to-offset 0 --topic t --group later",
    );
    wait_for_backup(&broker);
    broker.stop();
    let file = fs::File::options().write(true).open(log).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"!", second + 70).unwrap();
    broker.start_again();
    check_offset(&broker, "t", 9);
}
