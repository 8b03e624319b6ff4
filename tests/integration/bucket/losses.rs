//! The bucket loses objects while a disk still has their records.

use std::fs;

use odradek_protocol::messages::list_offsets::LATEST_TIERED_TIMESTAMP;
use odradek_tests::{broker::Broker, wait};

use super::{
    Bucket, TIERED, append, cluster_id, configure, numbers, offset_of, problem, tier_when,
    wait_for_backup, wait_until_tiered,
};
use crate::client::{create_topic, read_to_end};

fn delete(bucket: &Bucket, suffix: &str) {
    for object in wait::until("there is an object", || {
        Some(bucket.objects(suffix)).filter(|it| !it.is_empty())
    }) {
        fs::remove_file(object).unwrap();
    }
}

fn wait_for_repair(broker: &Broker) {
    broker.wait_for_line("ObjectLost");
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
