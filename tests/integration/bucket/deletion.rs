//! Retention and DeleteRecords over both tiers, and the objects that they free.

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::messages::list_offsets::EARLIEST_TIMESTAMP;

use super::{
    Bucket, TIERED, append, cluster_id, configure, numbers, offset_of, tool, wait_for_backup,
    wait_until_tiered,
};
use crate::{
    librdkafka::client::{create_topic, delete_topic, read_to_end, topic_id},
    raw::{
        produce::{batch_of, produce},
        wire::Wire,
    },
    storage::retention::{arrivals, replay, wait_for_checks},
};

/// A broker whose topic `t` has the offsets 0 to 29 in at least three objects.
async fn start(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().set("tier.delete.delay.ms", "200").start();
    create_topic(&broker, "t", 1, TIERED).await;
    for round in 0..3 {
        append(&broker, "t", 10 * round..10 * (round + 1));
        wait_until_tiered(&broker, "t", 10 * (round + 1));
    }
    broker
}

fn wait_for_start(broker: &Broker, offset: i64) {
    let start = || offset_of(broker, "t", EARLIEST_TIMESTAMP).offset;
    wait::until("the log start rises", || (offset <= start()).then_some(()));
    assert_eq!(start(), offset);
}

fn wait_for_objects(bucket: &Bucket, at_most: usize) {
    let is_swept = || bucket.objects(".segment").len() <= at_most;
    wait::until("the objects are deleted", || is_swept().then_some(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_records_stay_deleted_also_if_the_store_was_down_and_the_broker_crashes() {
    let bucket = Bucket::new();
    let folder = tempfile::tempdir().unwrap();
    let mut broker = start(&bucket).await;
    let before = bucket.objects(".segment").len();
    let file = folder.path().join("offsets.json");
    let wanted = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":15}]}"#;
    std::fs::write(&file, wanted).unwrap();
    bucket.fail();
    let said = tool(
        &broker,
        &format!("delete-records --offset-json-file {}", file.display()),
    );
    assert!(said.contains("low_watermark: 15"), "{said}");
    broker.kill();
    bucket.repair();
    broker.start_again();

    assert_eq!(offset_of(&broker, "t", 0).offset, 15);
    wait_for_objects(&bucket, before - 1);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(15..30));
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_by_size_counts_a_record_in_both_tiers_once() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "t");
    let bytes = batch_of(1, 1000).len();
    for end in 1..=4 {
        produce(&mut wire, id, 0, batch_of(1, 1000)).unwrap();
        wait_until_tiered(&broker, "t", end);
    }
    // These three records are uploaded, and also stay on the disk.
    configure(&broker, "t", "local.retention.ms=-1,segment.ms=1");
    for _ in 0..4 {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        produce(&mut wire, id, 0, batch_of(1, 1000)).unwrap();
    }
    wait::until("the upload", || {
        (6 <= offset_of(&broker, "t", -5).offset).then_some(())
    });
    configure(&broker, "t", &format!("retention.bytes={}", 6 * bytes));
    wait_for_start(&broker, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_by_time_frees_all_objects() {
    let bucket = Bucket::new();
    let broker = start(&bucket).await;
    configure(&broker, "t", "retention.ms=1");
    wait_for_start(&broker, 30);
    wait_for_objects(&bucket, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_leaves_no_object_and_a_stranger_s_file_stays() {
    let bucket = Bucket::new();
    let broker = start(&bucket).await;
    let foreign = bucket.objects(".segment")[0].with_extension("segment.bak");
    std::fs::write(&foreign, "mine").unwrap();
    delete_topic(&broker, "t").await;
    create_topic(&broker, "t", 1, TIERED).await;
    assert_eq!(offset_of(&broker, "t", EARLIEST_TIMESTAMP).offset, 0);
    wait_for_objects(&bucket, 0);
    wait::until("the manifests go", || {
        bucket.objects(".manifest").is_empty().then_some(())
    });
    assert!(foreign.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn turning_tiering_off_deletes_the_history_only_on_request() {
    let bucket = Bucket::new();
    let broker = start(&bucket).await;
    configure(&broker, "t", "local.retention.ms=-1");
    append(&broker, "t", 30..33);
    configure(
        &broker,
        "t",
        "remote.storage.enable=false,remote.log.delete.on.disable=true",
    );
    wait_for_start(&broker, 30);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(30..33));
}

#[tokio::test(flavor = "multi_thread")]
async fn replayed_records_keep_their_age_in_the_bucket_and_after_a_restore() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    let tiered = [
        ("remote.storage.enable", "true"),
        ("local.retention.ms", "1"),
    ];
    create_topic(&broker, "t", 1, &tiered).await;
    replay(&broker, "t");
    wait_until_tiered(&broker, "t", 1);
    wait_for_checks(&broker, "short").await;
    assert_eq!(offset_of(&broker, "t", EARLIEST_TIMESTAMP).offset, 0);
    let produced = arrivals(&broker, "t");
    wait_for_backup(&broker);
    let id = cluster_id(&broker);
    drop(broker);

    let setup = bucket.restoring(&id).set("tier.restore.hold.ms", "0");
    let restored = setup.start();
    assert_eq!(arrivals(&restored, "t"), produced);
    wait_for_checks(&restored, "new").await;
    assert_eq!(offset_of(&restored, "t", EARLIEST_TIMESTAMP).offset, 0);
    configure(&restored, "t", "retention.timestamps.only=true");
    wait_for_start(&restored, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn replayed_records_that_are_only_in_a_tail_keep_their_age_in_both_kinds_of_restore() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    replay(&broker, "t");
    let produced = arrivals(&broker, "t");
    wait_for_backup(&broker);
    assert!(bucket.objects(".manifest").is_empty());
    let id = cluster_id(&broker);
    drop(broker);

    let setup = bucket.restoring(&id).set("tier.restore.hold.ms", "0");
    let restored = setup.start();
    assert_eq!(arrivals(&restored, "t"), produced);
    wait_for_checks(&restored, "new").await;
    assert_eq!(offset_of(&restored, "t", EARLIEST_TIMESTAMP).offset, 0);

    wait_for_backup(&restored);
    delete_topic(&restored, "t").await;
    tool(&restored, super::topic_restore::RESTORE);
    assert_eq!(arrivals(&restored, "t"), produced);
}
