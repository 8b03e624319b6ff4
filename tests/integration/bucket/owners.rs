//! Two clusters and one prefix. Neither may delete what the other needs.

use std::process::Command;

use odradek_harness::{broker::Broker, http, wait};
use odradek_protocol::messages::list_offsets::LATEST_TIERED_TIMESTAMP;

use super::{
    Bucket, TIERED, append, cluster_id, configure, numbers, offset_of, problem, tier_when,
    wait_for_backup, wait_until_tiered,
};
use crate::librdkafka::client::{create_topic, delete_topic, read_to_end};

/// A broker that sweeps soon, and whose topic `t` has its ten records only in the bucket.
async fn original(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().set("tier.delete.delay.ms", "200").start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..10);
    wait_until_tiered(&broker, "t", 10);
    wait_for_backup(&broker);
    broker
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_whose_volume_is_not_mounted_serves_nobody() {
    let bucket = Bucket::new();
    let id = cluster_id(&original(&bucket).await);
    let mut empty = bucket.setup().launch_on(|_| {});
    for _ in 0..2 {
        wait::until("the broker says why it is not ready", || {
            let (code, why) = http::get(empty.admin_port(), "/readyz").ok()?;
            assert_ne!(code, 200);
            why.contains("mount its volume").then_some(())
        });
        assert!(problem(&empty, "PrefixInUse").contains(&id));
        empty.stop();
        empty.launch_again();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_topics_on_a_used_prefix_serves_but_writes_nothing() {
    let bucket = Bucket::new();
    let id = cluster_id(&original(&bucket).await);
    let before = bucket.objects("");
    let mut stranger = Broker::start_with(&[("tier.delete.delay.ms", "100")]);
    create_topic(&stranger, "first", 1, &[]).await;
    stranger.stop();
    stranger.set("tier.url", &bucket.url());
    stranger.start_again();
    create_topic(&stranger, "t", 1, TIERED).await;
    append(&stranger, "t", 0..3);
    assert!(problem(&stranger, "PrefixInUse").contains(&id));
    assert_eq!(read_to_end(&stranger, "t", 0, &[]), numbers(0..3));
    assert_eq!(bucket.objects(""), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_reads_everything_and_changes_nothing() {
    let bucket = Bucket::new();
    let mut original = original(&bucket).await;
    let id = cluster_id(&original);
    original.kill();
    let before = bucket.objects("");
    let setup = bucket.restoring(&id).set("tier.delete.delay.ms", "100");
    let mut rehearsal = setup.set("tier.restore.rehearsal", "true").start();
    append(&rehearsal, "t", 10..12);
    // The metadata remembers that this is a test restore.
    rehearsal.kill();
    rehearsal.set("tier.restore.rehearsal", "false");
    rehearsal.start_again();
    assert_eq!(read_to_end(&rehearsal, "t", 0, &[]), numbers(0..12));
    delete_topic(&rehearsal, "t").await;
    tier_when(&rehearsal, "a rehearsal", |it| it["state"] == "rehearsal");
    assert_eq!(bucket.objects(""), before);

    original.start_again();
    append(&original, "t", 10..11);
    wait_until_tiered(&original, "t", 11);
    assert_eq!(read_to_end(&original, "t", 0, &[]), numbers(0..11));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_cluster_deletes_nothing_of_its_successor() {
    let bucket = Bucket::new();
    let mut forgotten = original(&bucket).await;
    let successor = bucket
        .restoring(&cluster_id(&forgotten))
        .set("tier.restore.force", "true")
        .start();
    forgotten.expect_error("another cluster writes to the bucket");
    delete_topic(&forgotten, "t").await;
    assert!(problem(&forgotten, "Superseded").contains(&cluster_id(&successor)));
    tier_when(&forgotten, "the fence", |it| it["state"] == "fenced");

    create_topic(&forgotten, "late", 1, TIERED).await;
    append(&forgotten, "late", 0..3);
    append(&successor, "t", 10..12);
    wait_until_tiered(&successor, "t", 12);
    assert_eq!(read_to_end(&successor, "t", 0, &[]), numbers(0..12));
    assert_eq!(offset_of(&forgotten, "late", -4).offset, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_data_folder_is_fenced() {
    let bucket = Bucket::new();
    let mut original = original(&bucket).await;
    assert!(original.stop().success());
    let copy = tempfile::tempdir().unwrap();
    let copy_to = |from: &std::path::Path, to: &std::path::Path| {
        assert!(
            Command::new("cp")
                .arg("-a")
                .args([from, to])
                .status()
                .unwrap()
                .success()
        );
    };
    copy_to(&original.log_dir(), &copy.path().join("data"));
    original.start_again();
    append(&original, "t", 10..12);
    wait_until_tiered(&original, "t", 12);
    wait_for_backup(&original);

    let setup = bucket.setup().set("tier.delete.delay.ms", "100");
    let mut twin = setup.start_on(|folder| copy_to(&copy.path().join("data"), folder));
    twin.expect_error("another cluster writes to the bucket");
    delete_topic(&twin, "t").await;
    problem(&twin, "Twin");
    wait_for_backup(&original);
    assert_eq!(read_to_end(&original, "t", 0, &[]), numbers(0..12));
}

#[tokio::test(flavor = "multi_thread")]
async fn another_url_loses_nothing_until_a_person_abandons_the_claim() {
    let bucket = Bucket::new();
    let other = Bucket::new();
    let mut broker = original(&bucket).await;
    broker.kill();
    broker.set("tier.url", &other.url());
    broker.start_again();
    append(&broker, "t", 10..12);
    let message = problem(&broker, "NotOurs");
    assert!(other.objects("").is_empty());
    assert_eq!(offset_of(&broker, "t", -2).offset, 0);

    let restart = |broker: &mut Broker, bucket: &Bucket, message: &str| {
        broker.kill();
        broker.set("tier.url", &bucket.url());
        let id = message.rsplit("claim=").next().unwrap();
        broker.set("tier.abandon.claim", id);
        broker.start_again();
    };
    // The line is not needed after all, and stays in the file until the next outage.
    restart(&mut broker, &bucket, &message);
    wait_until_tiered(&broker, "t", 12);
    wait_for_backup(&broker);
    restart(&mut broker, &other, &message);
    let message = problem(&broker, "NotOurs");
    assert_eq!(offset_of(&broker, "t", -2).offset, 0);

    append(&broker, "t", 12..14);
    restart(&mut broker, &other, &message);
    wait::until("the history is given up", || {
        (offset_of(&broker, "t", -2).offset == 12).then_some(())
    });
    wait_until_tiered(&broker, "t", 14);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(12..14));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_is_removed_as_the_manual_says() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().set("tier.delete.delay.ms", "200").start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..10);
    wait_for_backup(&broker);
    broker.kill();
    broker.set("tier.backup.enable", "false");
    broker.start_again();
    wait::until("the records leave the bucket", || {
        bucket.objects(".tail").is_empty().then_some(())
    });
    broker.kill();
    broker.set("tier.url", "");
    broker.start_again();
    tier_when(&broker, "no bucket", serde_json::Value::is_null);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..10));
}

/// A broker whose tiered topic `t` has its ten records on the disk and in the bucket.
async fn with_both_copies(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().set("tier.backup.fold.ms", "100").start();
    create_topic(&broker, "t", 1, &[("remote.storage.enable", "true")]).await;
    append(&broker, "t", 0..10);
    wait::until("the upload", || {
        (offset_of(&broker, "t", LATEST_TIERED_TIMESTAMP).offset == 9).then_some(())
    });
    broker
}

#[tokio::test(flavor = "multi_thread")]
async fn uploaded_records_stay_on_the_disk_while_the_store_fails() {
    let bucket = Bucket::new();
    let mut broker = with_both_copies(&bucket).await;
    assert!(broker.stop().success());
    bucket.fail();
    broker.start_again();
    problem(&broker, "Unreachable");
    configure(&broker, "t", "local.retention.ms=1");
    // The expiry in another topic shows that retention has run.
    create_topic(&broker, "clock", 1, &[("retention.ms", "1")]).await;
    for end in 1..=3 {
        append(&broker, "clock", end - 1..end);
        wait::until("the expiry", || {
            (offset_of(&broker, "clock", -2).offset == end).then_some(())
        });
    }
    assert_eq!(offset_of(&broker, "t", -4).offset, 0);
    bucket.repair();
    wait_until_tiered(&broker, "t", 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_shows_until_when_a_topic_that_was_tiered_needs_the_bucket() {
    let bucket = Bucket::new();
    let mut broker = with_both_copies(&bucket).await;
    let off = "remote.storage.enable=false,remote.log.delete.on.disable=true";
    configure(&broker, "t", off);
    assert!(broker.stop().success());
    broker.set("tier.backup.enable", "false");
    broker.start_again();
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..10));
    tier_when(&broker, "a history", |it| it["bucket_bytes"] != 0);
    configure(&broker, "t", "retention.ms=1");
    tier_when(&broker, "no history", |it| it["bucket_bytes"] == 0);
    broker.kill();
    broker.set("tier.url", "");
    broker.start_again();
    tier_when(&broker, "no bucket", serde_json::Value::is_null);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_or_corrupt_owner_object_is_written_again() {
    let bucket = Bucket::new();
    let broker = original(&bucket).await;
    std::fs::remove_dir_all(bucket.path().join("owners")).unwrap();
    append(&broker, "t", 10..12);
    wait_until_tiered(&broker, "t", 12);
    std::fs::write(bucket.path().join("owners/000001"), "corrupt").unwrap();
    append(&broker, "t", 12..14);
    wait_until_tiered(&broker, "t", 14);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..14));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_waits_until_the_original_has_stopped() {
    let bucket = Bucket::new();
    let mut original = original(&bucket).await;
    let setup = bucket
        .restoring(&cluster_id(&original))
        .set("tier.backup.interval.ms", "1000");
    let mut restored = setup.launch_on(|_| {});
    restored.wait_for_line("OwnerActive");
    append(&original, "t", 10..12);
    wait_for_backup(&original);
    original.kill();
    restored.wait_until_ready();
    assert_eq!(read_to_end(&restored, "t", 0, &[]), numbers(0..12));
}
