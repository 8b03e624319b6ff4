//! The bucket loses objects: one by one, by a rollback, or by a lifecycle rule.

use std::{fs, path::PathBuf};

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::messages::list_offsets::LATEST_TIERED_TIMESTAMP;

use super::{
    Bucket, TIERED, append, cluster_id, configure, numbers, offset_of, problem, tier_when,
    wait_for_backup, wait_until_tiered,
};
use crate::librdkafka::client::{create_topic, read_to_end};

fn delete(bucket: &Bucket, suffix: &str) {
    for object in wait::until("there is an object", || {
        Some(bucket.objects(suffix)).filter(|it| !it.is_empty())
    }) {
        fs::remove_file(object).unwrap();
    }
}

fn wait_for_repair(broker: &Broker) {
    broker.wait_for_line("replaced objects that the bucket had lost");
    tier_when(broker, "the problem ends", |it| it["problem"].is_null());
    wait_for_backup(broker);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_uploads_lost_objects_again() {
    for (suffix, fold_ms) in [
        (".segment", "100"),
        (".manifest", "100"),
        (".tail", "3600000"),
    ] {
        let bucket = Bucket::new();
        let mut broker = bucket.setup().set("tier.backup.fold.ms", fold_ms).start();
        create_topic(&broker, "t", 1, &[]).await;
        append(&broker, "t", 0..1);
        wait::until("the object is there", || bucket.objects(suffix).pop());
        wait_for_backup(&broker);
        broker.kill();
        delete(&bucket, suffix);
        broker.start_again();
        wait::until("the record is uploaded", || {
            bucket
                .objects(".manifest")
                .pop()
                .and_then(|_| bucket.objects(".segment").pop())
        });
        tier_when(&broker, "the problem ends", |it| it["problem"].is_null());
        wait_for_backup(&broker);
        let id = cluster_id(&broker);
        broker.kill();
        assert_eq!(
            read_to_end(&bucket.restoring(&id).start(), "t", 0, &[]),
            numbers(0..1),
            "{suffix}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_segment_whose_object_is_lost_is_evicted_only_after_a_new_upload() {
    let bucket = Bucket::new();
    let broker = bucket.setup().set("tier.backup.fold.ms", "100").start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..5);
    wait_until_tiered(&broker, "t", 5);
    configure(&broker, "t", "local.retention.ms=3600000");
    let old = bucket.objects(".segment");
    append(&broker, "t", 5..10);
    wait::until("the records are uploaded", || {
        (offset_of(&broker, "t", LATEST_TIERED_TIMESTAMP).offset == 9).then_some(())
    });
    for object in bucket
        .objects(".segment")
        .iter()
        .filter(|it| !old.contains(it))
    {
        fs::remove_file(object).unwrap();
    }
    configure(&broker, "t", "local.retention.ms=1");
    wait_until_tiered(&broker, "t", 10);
    wait_for_repair(&broker);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..10));

    // Now the bucket has the only copy.
    delete(&bucket, ".segment");
    assert!(problem(&broker, "ObjectLost").contains("of t-0"));
}

/// A broker with the topic `t`, whose records 0 to 2 are only in the bucket, one in each object.
async fn with_history(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().set("tier.backup.fold.ms", "100").start();
    create_topic(&broker, "t", 1, TIERED).await;
    for number in 0..3 {
        append(&broker, "t", number..number + 1);
        wait_until_tiered(&broker, "t", number + 1);
    }
    wait_for_backup(&broker);
    broker
}

fn remove(objects: impl IntoIterator<Item = PathBuf>) {
    for object in objects {
        fs::remove_file(object).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn intact_segments_need_no_manifest_in_their_cluster_or_in_a_restore() {
    let bucket = Bucket::new();
    let mut broker = with_history(&bucket).await;
    create_topic(&broker, "plain", 1, &[]).await;
    append(&broker, "plain", 0..1);
    wait::until("both topics have objects", || {
        (3 < bucket.objects(".segment").len()).then_some(())
    });
    broker.kill();
    for manifest in bucket.objects(".manifest") {
        fs::write(manifest, "corrupt").unwrap();
    }
    broker.start_again();
    append(&broker, "t", 3..4);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..4));
    wait_until_tiered(&broker, "t", 4);
    wait_for_repair(&broker);
    let id = cluster_id(&broker);
    broker.kill();

    delete(&bucket, ".manifest");
    let restored = bucket.restoring(&id).start();
    assert_eq!(read_to_end(&restored, "t", 0, &[]), numbers(0..4));
    assert_eq!(read_to_end(&restored, "plain", 0, &[]), numbers(0..1));
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_records_are_named_while_uploads_go_on_and_can_be_put_back() {
    let bucket = Bucket::new();
    let mut broker = with_history(&bucket).await;
    broker.kill();
    let segments = bucket.objects(".segment").into_iter();
    let saved: Vec<_> = segments.map(|it| (fs::read(&it).unwrap(), it)).collect();
    // Only an early checkpoint shows whose prefix this is.
    let kept = bucket.objects("-000000000001");
    remove(
        bucket
            .objects("")
            .into_iter()
            .filter(|it| !kept.contains(it)),
    );
    broker.start_again();
    append(&broker, "t", 3..4);
    wait_until_tiered(&broker, "t", 4);
    tier_when(&broker, "the loss is named", |it| {
        it["problem"]["message"]
            .to_string()
            .contains("offsets 0 to 2 of t-0")
    });

    for (bytes, path) in saved {
        fs::write(path, bytes).unwrap();
    }
    wait_for_repair(&broker);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..4));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_that_was_rolled_back_gets_its_newer_records_again() {
    let bucket = Bucket::new();
    let mut broker = with_history(&bucket).await;
    configure(&broker, "t", "local.retention.ms=3600000");
    let before = bucket.objects("");
    append(&broker, "t", 3..6);
    wait::until("the records are uploaded", || {
        (offset_of(&broker, "t", LATEST_TIERED_TIMESTAMP).offset == 5).then_some(())
    });
    wait_for_backup(&broker);
    broker.kill();
    remove(
        bucket
            .objects("")
            .into_iter()
            .filter(|it| !before.contains(it)),
    );
    broker.start_again();
    wait_for_repair(&broker);
    let id = cluster_id(&broker);
    broker.kill();
    let restored = bucket.restoring(&id).start();
    assert_eq!(read_to_end(&restored, "t", 0, &[]), numbers(0..6));
}
