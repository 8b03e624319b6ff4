//! Clients notice nothing of where records are, and a store that fails stops only what needs it.

use std::fs;

use odradek_harness::{broker::Broker, wait::PATIENCE};
use odradek_protocol::{
    ErrorCode,
    messages::list_offsets::{
        EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
        LATEST_TIERED_TIMESTAMP, MAX_TIMESTAMP,
    },
    records::BatchBuilder,
};
use rdkafka::producer::Producer as _;

use super::{
    Bucket, TIERED, append, configure, numbers, offset_of, problem, tier_when, wait_until_tiered,
};
use crate::{
    broker::admin_port::metric,
    cli::said,
    librdkafka::client::{create_topic, producer, read_to_end, send_all, topic_id, values},
    raw::{
        fetch::{batches, fetch},
        produce::{batch_at, now_ms, produce},
        wire::Wire,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn records_that_left_the_disk_are_read_from_the_bucket_also_after_a_crash() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    for round in 0..3 {
        append(&broker, "t", 10 * round..10 * (round + 1));
        wait_until_tiered(&broker, "t", 10 * (round + 1));
    }
    configure(&broker, "t", "remote.log.copy.disable=true");
    append(&broker, "t", 30..35);
    broker.kill();
    broker.start_again();

    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..35));
    let special = [
        EARLIEST_TIMESTAMP,
        EARLIEST_LOCAL_TIMESTAMP,
        LATEST_TIERED_TIMESTAMP,
        EARLIEST_PENDING_UPLOAD_TIMESTAMP,
    ];
    assert_eq!(
        special.map(|it| offset_of(&broker, "t", it).offset),
        [0, 30, 29, 30]
    );
    assert!(0.0 < metric(&broker, "odradek_tier_remote_bytes"));
    assert!(0.0 < metric(&broker, "odradek_tier_downloaded_bytes_total"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_by_time_finds_the_first_record_in_either_tier() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    let mut wire = Wire::connect(&broker);
    let old = now_ms() - 100_000;
    let id = topic_id(&mut wire, "t");
    for (end, time) in [(2, 10), (4, 50), (6, 30)] {
        produce(&mut wire, id, 0, batch_at(old + time, 2, 10)).unwrap();
        wait_until_tiered(&broker, "t", end);
    }
    configure(&broker, "t", "local.retention.ms=-1");
    produce(&mut wire, id, 0, batch_at(old + 40, 2, 10)).unwrap();
    let found = |time| offset_of(&broker, "t", time).offset;
    assert_eq!([0, 11, 35, 51].map(|it| found(old + it)), [0, 2, 2, -1]);
    assert_eq!(found(MAX_TIMESTAMP), 2);
    produce(&mut wire, id, 0, batch_at(old + 60, 1, 10)).unwrap();
    assert_eq!([found(old + 51), found(MAX_TIMESTAMP)], [8, 8]);
}

#[tokio::test(flavor = "multi_thread")]
async fn read_committed_skips_an_aborted_transaction_that_spans_objects() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[TIERED, &[("segment.ms", "1")]].concat()).await;
    let writer = producer(&broker, &[("transactional.id", "w")]);
    writer.init_transactions(PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    for number in 0..3 {
        send_all(&writer, "t", Some(0), &values("aborted", 1)).await;
        append(&broker, "t", number..number + 1);
    }
    writer.abort_transaction(PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    send_all(&writer, "t", Some(0), &values("committed", 1)).await;
    writer.commit_transaction(PATIENCE).unwrap();
    wait_until_tiered(&broker, "t", 9);

    let read = |level| read_to_end(&broker, "t", 0, &[("isolation.level", level)]);
    assert_eq!(read("read_committed"), ["0", "1", "2", "committed-0"]);
    assert_eq!(read("read_uncommitted").len(), 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_is_down_stops_no_start_and_no_produce_and_the_status_says_so() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..5);
    wait_until_tiered(&broker, "t", 5);
    broker.kill();
    bucket.fail();
    broker.start_again();
    append(&broker, "t", 5..10);

    let is_behind = |it: &serde_json::Value| Some(0) < it["upload_lag_bytes"].as_u64();
    tier_when(&broker, "a problem", |it| {
        it["problem"].is_object() && is_behind(it)
    });
    assert_eq!(metric(&broker, "odradek_tier_problem") as i64, 1);
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "t");
    assert_eq!(batches(&fetch(&mut wire, id, 0, 5)).len(), 5);
    assert_eq!(offset_of(&broker, "t", EARLIEST_LOCAL_TIMESTAMP).offset, 5);

    bucket.repair();
    wait_until_tiered(&broker, "t", 10);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..10));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_byte_in_an_object_is_an_error_and_never_a_record() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..1);
    wait_until_tiered(&broker, "t", 1);
    let [object] = bucket.objects(".segment").try_into().unwrap();
    let mut bytes = fs::read(&object).unwrap();
    // The checksum of a batch does not cover its offset.
    bytes[7] ^= 1;
    fs::write(&object, bytes).unwrap();

    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "t");
    odradek_harness::wait::until("the fetch fails", || {
        let answer = fetch(&mut wire, id, 0, 0);
        assert!(batches(&answer).is_empty());
        (answer.error_code == ErrorCode::KafkaStorageError).then_some(())
    });
    assert!(problem(&broker, "ObjectLost").contains("is corrupt"));
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_that_would_lose_records_or_cannot_work_are_refused() {
    let refusal = |broker: &Broker, arguments: &str| {
        let (code, out, error) = said(broker, arguments, "");
        assert_eq!(code, 1, "{arguments}");
        out + &error
    };
    let create = "topics --create --topic new --config remote.storage.enable=true";
    assert!(refusal(&Broker::start(), create).contains("Set tier.url"));

    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    for (keys, cause) in [
        (
            "remote.storage.enable=false",
            "remote.log.delete.on.disable=true",
        ),
        ("cleanup.policy=compact", "compacted"),
        (
            "retention.ms=5,local.retention.ms=6",
            "is above retention.ms",
        ),
    ] {
        let said = refusal(
            &broker,
            &format!("configs --alter --topic t --add-config {keys}"),
        );
        assert!(said.contains(cause), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_copy_that_is_gone_does_not_become_the_history() {
    let bucket = Bucket::new();
    let broker = bucket.setup().set("tier.backup.fold.ms", "1").start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..10);
    tier_when(&broker, "a copy", |it| {
        Some(0) < it["bucket_bytes"].as_u64()
    });
    super::wait_for_backup(&broker);
    bucket
        .objects(".segment")
        .iter()
        .for_each(|it| fs::remove_file(it).unwrap());
    configure(
        &broker,
        "t",
        "remote.storage.enable=true,local.retention.ms=1",
    );
    wait_until_tiered(&broker, "t", 10);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..10));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_was_compacted_is_tiered_without_its_deleted_values() {
    let bucket = Bucket::new();
    let broker = bucket.setup().set("log.cleaner.backoff.ms", "20").start();
    create_topic(&broker, "t", 1, &[("segment.ms", "1")]).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "t");
    let mut put = |key: &str, value: Option<&[u8]>| {
        let batch = BatchBuilder::new().record(now_ms(), Some(key.as_bytes()), value);
        produce(&mut wire, id, 0, batch.build().to_bytes()).unwrap()
    };
    // This much data gets a segment object at once.
    put("deleted", Some(b"secret"));
    for _ in 0..20 {
        put("filler", Some(&vec![b'x'; 900_000]));
    }
    tier_when(&broker, "a copy", |it| {
        Some(0) < it["bucket_bytes"].as_u64()
    });
    bucket.fail();
    put("deleted", None);
    configure(
        &broker,
        "t",
        "cleanup.policy=compact,delete.retention.ms=1,min.cleanable.dirty.ratio=0",
    );
    let has_secret = || {
        read_to_end(&broker, "t", 0, &[])
            .iter()
            .any(|it| it == "secret" || it.is_empty())
    };
    let end = odradek_harness::wait::until("the key is gone", || {
        let end = put("filler", Some(b"small")) + 1;
        (!has_secret()).then_some(end)
    });
    configure(
        &broker,
        "t",
        "cleanup.policy=delete,remote.storage.enable=true,local.retention.ms=1",
    );
    bucket.repair();
    wait_until_tiered(&broker, "t", end);
    assert!(!has_secret());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_to_a_share_that_is_not_mounted_does_not_count() {
    let bucket = Bucket::new();
    let broker = bucket
        .setup()
        .set("tier.backup.interval.ms", "2000")
        .start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..5);
    wait_until_tiered(&broker, "t", 5);
    bucket.unmount();
    append(&broker, "t", 5..10);
    problem(&broker, "NotOurs");
    assert_eq!(offset_of(&broker, "t", EARLIEST_LOCAL_TIMESTAMP).offset, 5);
    bucket.repair();
    wait_until_tiered(&broker, "t", 10);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..10));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timestamp_in_the_future_keeps_no_segment_on_the_disk() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "t");
    produce(&mut wire, id, 0, batch_at(now_ms() + 3_000_000, 1, 10)).unwrap();
    wait_until_tiered(&broker, "t", 1);
    assert_eq!(read_to_end(&broker, "t", 0, &[]).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn local_retention_forces_one_upload_in_its_pause_and_the_backup_goes_on() {
    let bucket = Bucket::new();
    let broker = bucket
        .setup()
        .set("tier.upload.pause.intervals", "100000")
        .start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..1);
    wait_until_tiered(&broker, "t", 1);
    for number in 1..4 {
        append(&broker, "t", number..number + 1);
        super::wait_for_backup(&broker);
    }
    assert_eq!(bucket.objects(".segment").len(), 1);

    // A closed segment does not wait.
    configure(&broker, "t", "segment.ms=1");
    append(&broker, "t", 4..5);
    wait_until_tiered(&broker, "t", 4);
}
