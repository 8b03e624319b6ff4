//! The restore of a topic returns every record that the cluster can have, or says what it lacks.

use odradek_harness::{broker::Broker, wait};
use rdkafka::producer::{FutureRecord, Producer as _};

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
    let list = tool(&broker, "backup deleted-topics");
    assert!(list.split_whitespace().any(|it| it == "20"), "{list}");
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
    let restore = format!("{RESTORE} --time {good} --config retention.ms=-1 --new-name");
    fails(&broker, &format!("{restore} point"), "were written later");
    // The restore must wait for the backup of these records.
    append(&broker, "t", 20..25);
    tool(&broker, &format!("{restore} range --until now"));
    assert_eq!(read_to_end(&broker, "range", 0, &[]), numbers(0..25));

    append(&broker, "t", 25..30);
    let later = restore_point(&broker);
    let up_to = |name: &str, end: &str| format!("{restore} {name} --until {end}");
    for end in [&good, &later] {
        fails(
            &broker,
            &up_to("range", end),
            "An earlier restore into range ends at",
        );
    }
    tool(&broker, &up_to("longer", &later));
    assert!(tool(&broker, &up_to("longer", &later)).contains("has already run"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_cannot_fit_is_refused() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    let good = restore_point(&broker);
    for end in [3, 6] {
        send_all(
            &producer(&broker, &[]),
            "t",
            Some(0),
            &vec![(None, "x".repeat(400_000)); 3],
        )
        .await;
        wait_for_backup(&broker);
        let cut = format!(
            r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"offset":{end}}}]}}"#
        );
        assert_eq!(
            crate::cli::said(
                &broker,
                "delete-records --offset-json-file /dev/stdin",
                &cut
            )
            .0,
            0
        );
    }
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
    fails(
        &broker,
        &format!("{RESTORE} --new-name copy --time {good} --until now"),
        "needs 3 MiB",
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

/// The ids in the list of deleted topics.
fn deleted_ids(broker: &Broker) -> Vec<String> {
    let list = tool(broker, "backup deleted-topics");
    let ids = list
        .split_whitespace()
        .filter(|it| odradek_protocol::uuid_text::decode(it).is_some());
    ids.map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_no_restore_point_has_comes_back_with_its_configs() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..3);
    wait_for_backup(&broker);
    delete_topic(&broker, "t").await;
    let first = deleted_ids(&broker);
    bucket.fail();
    create_topic(&broker, "t", 2, &[("retention.ms", "-1")]).await;
    append(&broker, "t", 0..7);
    delete_topic(&broker, "t").await;
    bucket.repair();
    let second = wait::until("both are listed", || {
        deleted_ids(&broker)
            .into_iter()
            .find(|it| !first.contains(it))
    });
    fails(&broker, RESTORE, "Several deleted topics had this name");
    tool(&broker, &format!("{RESTORE} --topic-id={second}"));
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..7));
    let described = tool(&broker, "topics --describe --topic t");
    assert!(
        described.contains("PartitionCount: 2") && described.contains("retention.ms=-1"),
        "{described}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_whose_tombstones_were_purged_comes_back_without_their_keys() {
    let bucket = Bucket::new();
    let broker = bucket.setup().set("log.cleaner.backoff.ms", "50").start();
    create_topic(&broker, "t", 1, &[]).await;
    let client = producer(&broker, &[]);
    let send = async |key: &str, payload: Option<&str>| {
        let record = FutureRecord {
            payload,
            ..FutureRecord::to("t").key(key)
        };
        client
            .send(record, wait::PATIENCE)
            .await
            .map_err(|it| it.0)
            .unwrap();
    };
    send("gone", Some("old")).await;
    wait_for_backup(&broker);
    bucket.fail();
    send("gone", None).await;
    send("kept", Some("kept")).await;
    configure(
        &broker,
        "t",
        "cleanup.policy=compact,segment.ms=1,delete.retention.ms=1,min.cleanable.dirty.ratio=0",
    );
    super::last_copy::compact_until(&broker, &["kept"]).await;
    delete_topic(&broker, "t").await;
    bucket.repair();
    tool(&broker, RESTORE);
    let mut values = read_to_end(&broker, "t", 0, &[]);
    values.retain(|it| it != "filler");
    assert_eq!(values, ["kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_range_of_time_with_a_compaction_is_refused() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..5);
    let good = restore_point(&broker);
    for policy in ["compact", "delete"] {
        configure(&broker, "t", &format!("cleanup.policy={policy}"));
        restore_point(&broker);
    }
    let range = format!("{RESTORE} --time {good} --until now --new-name range");
    fails(&broker, &range, "The topic was compacted after");

    create_topic(&broker, "u", 1, &[]).await;
    let good = restore_point(&broker);
    for policy in ["compact", "delete"] {
        let default = "configs --alter --entity-type brokers --entity-default --add-config";
        tool(&broker, &format!("{default} log.cleanup.policy={policy}"));
        restore_point(&broker);
    }
    let range =
        format!("backup restore-topic --topic u --time {good} --until now --new-name range");
    fails(&broker, &range, "The topic was compacted after");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_start_inside_a_batch_of_a_segment_object_is_kept() {
    let bucket = Bucket::new();
    let broker = bucket.setup().set("tier.backup.fold.ms", "100").start();
    create_topic(&broker, "t", 1, &[]).await;
    send_all(
        &producer(&broker, &[("linger.ms", "500")]),
        "t",
        Some(0),
        &values("v", 4),
    )
    .await;
    wait::until("a segment object exists", || {
        bucket.objects(".segment").pop()
    });
    let cut = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":2}]}"#;
    assert_eq!(
        crate::cli::said(&broker, "delete-records --offset-json-file /dev/stdin", cut).0,
        0
    );
    restore_point(&broker);
    tool(&broker, &format!("{RESTORE} --new-name copy"));
    assert_eq!(read_to_end(&broker, "copy", 0, &[]), ["v-2", "v-3"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_that_a_cluster_restore_has_undone_adds_no_records() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..3);
    let good = restore_point(&broker);
    let id = super::cluster_id(&broker);
    bucket.fail();
    append(&broker, "t", 100..120);
    delete_topic(&broker, "t").await;
    bucket.repair();
    wait::until("the ending is written", || {
        bucket
            .objects("")
            .into_iter()
            .find(|it| it.to_string_lossy().contains("/end/"))
    });
    drop(broker);
    let setup = bucket.restoring(&id).set("tier.restore.time", &good);
    let broker = setup.set("tier.restore.force", "true").start();
    wait_for_backup(&broker);
    append(&broker, "t", 3..6);
    delete_topic(&broker, "t").await;
    tool(&broker, RESTORE);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..6));
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_were_deleted_before_their_topic_return_only_with_a_range_of_time() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..5);
    let good = restore_point(&broker);
    bucket.fail();
    append(&broker, "t", 5..8);
    let cut = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":3}]}"#;
    let arguments = "delete-records --offset-json-file /dev/stdin";
    assert_eq!(crate::cli::said(&broker, arguments, cut).0, 0);
    delete_topic(&broker, "t").await;
    bucket.repair();
    tool(&broker, RESTORE);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(3..8));
    let id = deleted_ids(&broker).remove(0);
    tool(
        &broker,
        &format!("{RESTORE} --topic-id={id} --time {good} --until now --new-name range"),
    );
    assert_eq!(read_to_end(&broker, "range", 0, &[]), numbers(0..8));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_whose_other_part_was_deleted_stays_committed() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 2, &[]).await;
    let client = producer(&broker, &[("transactional.id", "a")]);
    client.init_transactions(wait::PATIENCE).unwrap();
    wait_for_backup(&broker);
    bucket.fail();
    client.begin_transaction().unwrap();
    for partition in [0, 1] {
        send_all(&client, "t", Some(partition), &values("v", 1)).await;
    }
    client.commit_transaction(wait::PATIENCE).unwrap();
    wait::until("the markers", || {
        [0, 1]
            .iter()
            .all(|it| watermarks(&broker, "t", *it).1 == 2)
            .then_some(())
    });
    let cut = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":2}]}"#;
    assert_eq!(
        crate::cli::said(&broker, "delete-records --offset-json-file /dev/stdin", cut).0,
        0
    );
    delete_topic(&broker, "t").await;
    bucket.repair();
    tool(&broker, RESTORE);
    assert_eq!(
        read_to_end(&broker, "t", 1, &[("isolation.level", "read_committed")]),
        ["v-0"]
    );
}
