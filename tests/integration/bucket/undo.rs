//! The restore of a topic returns every record that the cluster can have, or says what it lacks.

use odradek_harness::{broker::Broker, wait};

use super::{
    Bucket, append, configure, numbers,
    restore::commit_offset,
    tool,
    topic_restore::{RESTORE, fails, restore_point},
    wait_for_backup,
};
use crate::librdkafka::client::{
    create_topic, delete_topic, producer, read_to_end, send_all, values, watermarks,
};

/// The backup has the first ten of twenty records, and the store is down. The topic is deleted.
async fn deleted_during_an_outage(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 2, &[]).await;
    append(&broker, "t", 0..10);
    wait_for_backup(&broker);
    bucket.fail();
    append(&broker, "t", 10..20);
    delete_topic(&broker, "t").await;
    broker
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_finishes_the_backup_and_then_frees_the_disk() {
    let bucket = Bucket::new();
    let broker = deleted_during_an_outage(&bucket).await;
    bucket.repair();
    wait::until("the deleted logs are removed", || {
        let mut files = super::files_in(&broker.log_dir()).into_iter();
        (!files.any(|it| it.to_string_lossy().contains("-delete/"))).then_some(())
    });
    tool(&broker, RESTORE);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..20));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_a_crash_has_left_unfinished_says_so() {
    let bucket = Bucket::new();
    let mut broker = deleted_during_an_outage(&bucket).await;
    broker.kill();
    bucket.repair();
    broker.start_again();
    wait_for_backup(&broker);
    fails(&broker, RESTORE, "records from offset 10 on may be missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_range_of_time_returns_what_no_single_restore_point_has() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..5);
    let good = restore_point(&broker);
    for end in [10, 15, 20] {
        append(&broker, "t", end - 5..end);
        wait_for_backup(&broker);
        configure(&broker, "t", "retention.ms=1");
        wait::until("the records expire", || {
            (watermarks(&broker, "t", 0).0 == end).then_some(())
        });
        configure(&broker, "t", "retention.ms=-1");
        wait_for_backup(&broker);
    }
    append(&broker, "t", 20..25);
    wait_for_backup(&broker);
    let restore = format!("{RESTORE} --time {good} --config retention.ms=-1 --new-name");
    fails(&broker, &format!("{restore} point"), "were written later");
    tool(&broker, &format!("{restore} range --until now"));
    assert_eq!(read_to_end(&broker, "range", 0, &[]), numbers(0..25));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_cannot_fit_is_refused() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..5);
    wait_for_backup(&broker);
    broker.stop();
    broker.set("storage.min.free.bytes", &(1_u64 << 60).to_string());
    broker.allow_error("the disk is nearly full");
    broker.start_again();
    wait_for_backup(&broker);
    fails(
        &broker,
        &format!("{RESTORE} --new-name copy"),
        "needs 1 MiB on broker",
    );
    assert_eq!(tool(&broker, "topics --list --exclude-internal"), "t\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_groups_fails_if_a_group_is_hidden() {
    let bucket = Bucket::new();
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let setup = bucket.setup().set("authorizer.class.name", class);
    let broker = setup.set("allow.everyone.if.no.acl.found", "true").start();
    create_topic(&broker, "t", 1, &[]).await;
    commit_offset(&broker, "t", 0);
    let undo = format!(
        "backup restore-offsets --topic t --time {}",
        restore_point(&broker)
    );
    tool(
        &broker,
        "acls --add --allow-principal User:other --operation Read --group g",
    );
    for flags in ["--all-groups", "--all-groups --dry-run"] {
        fails(
            &broker,
            &format!("{undo} {flags}"),
            "Describe on each group",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_that_no_restore_point_has_come_back() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    wait_for_backup(&broker);
    bucket.fail();
    tool(&broker, "topics --alter --topic t --partitions 3");
    send_all(&producer(&broker, &[]), "t", Some(2), &values("late", 1)).await;
    delete_topic(&broker, "t").await;
    bucket.repair();
    tool(&broker, RESTORE);
    assert_eq!(read_to_end(&broker, "t", 2, &[]), ["late-0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_start_inside_a_batch_does_not_stop_a_restore() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..1);
    wait_for_backup(&broker);
    bucket.fail();
    let client = producer(&broker, &[("linger.ms", "500")]);
    send_all(&client, "t", Some(0), &values("v", 4)).await;
    let cut = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":3}]}"#;
    let arguments = "delete-records --offset-json-file /dev/stdin";
    assert_eq!(crate::cli::said(&broker, arguments, cut).0, 0);
    delete_topic(&broker, "t").await;
    bucket.repair();
    crate::cli::said(&broker, RESTORE, "");
    assert!(read_to_end(&broker, "t", 0, &[]).ends_with(&["v-2".into(), "v-3".into()]));
}
