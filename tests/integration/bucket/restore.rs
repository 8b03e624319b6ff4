//! A new cluster from the bucket alone.

use std::fs;

use odradek_harness::{
    broker::Broker,
    wait::{self, PATIENCE},
};
use odradek_protocol::ErrorCode;
use rdkafka::producer::Producer as _;

use super::{
    Bucket, TIERED, append, cluster_id, configure, files_in, numbers, problem, status, tier_when,
    tool, wait_for_backup, wait_until_tiered,
};
use crate::{
    librdkafka::client::{
        create_topic, producer, read_to_end, send_all, topic_id, values, watermarks,
    },
    raw::{
        offsets::{Committed, Offsets, Position, commit, fetch, find_coordinator, is_loaded},
        wire::Wire,
    },
};

/// Kills the broker when its backup is current. Returns its cluster id.
fn destroy(broker: Broker) -> String {
    wait_for_backup(&broker);
    let id = cluster_id(&broker);
    drop(broker);
    id
}

fn notes_with(broker: &Broker, text: &str) {
    tier_when(broker, text, |it| {
        it["restore"]["notes"].to_string().contains(text)
    });
}

pub(super) fn commit_offset(broker: &Broker, topic: &str, offset: i64) {
    let mut wire = Wire::connect(broker);
    find_coordinator(&mut wire, "g");
    wait::until("the offset is committed", || {
        let codes = commit(&mut wire, "g", &[Position::at(topic, 0, offset)]);
        (codes == [ErrorCode::None]).then_some(())
    });
}

#[track_caller]
pub(super) fn check_offset(broker: &Broker, topic: &str, offset: i64) {
    let mut wire = Wire::connect(broker);
    wait::until("the groups are loaded", || {
        is_loaded(&mut wire).then_some(())
    });
    let expected = Offsets::of(&[(topic, 0, Committed::at(offset))]);
    assert_eq!(fetch(&mut wire, "g", &[(topic, 0)]), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn records_offsets_keys_users_and_acls_come_back_twice() {
    let bucket = Bucket::new();
    let secured = |setup: odradek_harness::broker::Setup| {
        let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        setup
            .set("authorizer.class.name", class)
            .set("super.users", "User:ANONYMOUS")
    };
    let broker = secured(bucket.setup()).start();
    create_topic(&broker, "tiered", 1, TIERED).await;
    create_topic(&broker, "plain", 3, &[("max.message.bytes", "12345")]).await;
    append(&broker, "tiered", 0..10);
    wait_until_tiered(&broker, "tiered", 10);
    configure(&broker, "tiered", "local.retention.ms=-1");
    append(&broker, "tiered", 10..15);
    append(&broker, "plain", 0..20);
    commit_offset(&broker, "plain", 7);
    tool(
        &broker,
        "configs --alter --user ann --add-config SCRAM-SHA-256=[password=secret]",
    );
    tool(
        &broker,
        "acls --add --allow-principal User:ann --operation Read --topic plain",
    );
    let facts = |broker: &Broker| {
        let described = [
            "configs --describe --topic plain",
            "configs --describe --user ann",
            "acls --list",
        ];
        (
            described.map(|it| tool(broker, it)),
            topic_id(&mut Wire::connect(broker), "plain"),
        )
    };
    let before = facts(&broker);

    let mut id = destroy(broker);
    for end in [20, 25] {
        let broker = secured(bucket.restoring(&id)).start();
        assert_ne!(cluster_id(&broker), id);
        assert_eq!(facts(&broker), before);
        assert_eq!(read_to_end(&broker, "tiered", 0, &[]), numbers(0..15));
        assert_eq!(read_to_end(&broker, "plain", 0, &[]), numbers(0..end));
        check_offset(&broker, "plain", 7);
        let report = &status(&broker)["tier"]["restore"];
        assert_eq!(
            (&report["cluster_id"], &report["notes"]),
            (&id.into(), &serde_json::json!([]))
        );
        append(&broker, "plain", end..end + 5);
        id = destroy(broker);
    }
}

pub(super) fn without_fillers(broker: &Broker) -> Vec<String> {
    let mut values = read_to_end(broker, "t", 0, &[]);
    values.retain(|it| it != "filler");
    values
}

/// A broker whose topic `t` has changed and was compacted after the store went down.
pub(super) async fn compacted_during_an_outage(bucket: &Bucket) -> Broker {
    let setup = bucket.setup().set("log.cleaner.backoff.ms", "20");
    let broker = setup.set("tier.backup.fold.ms", "50").start();
    let keys = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "1"),
        ("segment.ms", "1"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    create_topic(&broker, "t", 1, &keys).await;
    let writer = producer(&broker, &[("linger.ms", "0")]);
    let put = async |key: &str, value: Option<&str>| {
        let mut record = rdkafka::producer::FutureRecord::<str, str>::to("t").key(key);
        record.payload = value;
        writer.send(record, PATIENCE).await.unwrap();
    };
    put("kept", Some("good")).await;
    put("changed", Some("first")).await;
    put("deleted", Some("old")).await;
    wait_for_backup(&broker);
    // The backup misses the tombstone, because compaction removes it while the store is down.
    bucket.fail();
    put("added", Some("new")).await;
    put("changed", Some("second")).await;
    put("deleted", None).await;
    let purge = async {
        while without_fillers(&broker) != ["good", "new", "second"] {
            put("filler", Some("filler")).await;
        }
    };
    tokio::time::timeout(PATIENCE, purge).await.unwrap();
    broker
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_topic_comes_back_without_its_deleted_keys() {
    let bucket = Bucket::new();
    let broker = compacted_during_an_outage(&bucket).await;
    bucket.repair();

    let broker = bucket.restoring(&destroy(broker)).start();
    assert_eq!(without_fillers(&broker), ["good", "new", "second"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_compacted_log_does_not_replace_its_backup() {
    let bucket = Bucket::new();
    let mut broker = compacted_during_an_outage(&bucket).await;
    broker.stop();
    for file in files_in(&broker.log_dir().join("t-0")) {
        let mut bytes = fs::read(&file).unwrap();
        if let Some(at) = bytes.windows(6).position(|it| it == b"second") {
            bytes[at] ^= 1;
            fs::write(file, bytes).unwrap();
        }
    }
    bucket.repair();
    broker.set("log.cleaner.enable", "false");
    broker.allow_error("records are damaged");
    broker.allow_error("corrupt");
    broker.start_again();
    tier_when(&broker, "the upload is refused", |it| {
        it["problem"]
            .to_string()
            .contains("the bucket keeps what it has")
    });
    let id = cluster_id(&broker);
    drop(broker);

    let broker = bucket.restoring(&id).start();
    assert_eq!(without_fillers(&broker), ["good", "first", "old"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_is_aborted_and_its_id_can_go_on() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    let write = async |broker: &Broker, value| {
        let writer = producer(broker, &[("transactional.id", "w")]);
        writer.init_transactions(PATIENCE).unwrap();
        writer.begin_transaction().unwrap();
        send_all(&writer, "t", Some(0), &values(value, 1)).await;
        writer
    };
    let _open = write(&broker, "open").await;
    append(&broker, "t", 0..1);

    let broker = bucket.restoring(&destroy(broker)).start();
    write(&broker, "new")
        .await
        .commit_transaction(PATIENCE)
        .unwrap();
    let read = || read_to_end(&broker, "t", 0, &[("isolation.level", "read_committed")]);
    wait::until("the commit is visible", || {
        (read() == ["0", "new-0"]).then_some(())
    });
    notes_with(&broker, "was aborted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_beyond_the_backup_of_its_partition_skips_no_new_record() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[("remote.log.copy.disable", "true")]).await;
    append(&broker, "t", 0..10);
    commit_offset(&broker, "t", 8);

    let mut broker = bucket.restoring(&destroy(broker)).start();
    append(&broker, "t", 0..20);
    broker.kill();
    broker.start_again();
    check_offset(&broker, "t", 0);
    notes_with(&broker, "goes back from offset 8 to 0");
    commit_offset(&broker, "t", 12);
    broker.kill();
    broker.start_again();
    check_offset(&broker, "t", 12);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_object_costs_only_its_records_and_the_report_names_them() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    commit_offset(&broker, "t", 0);
    wait_for_backup(&broker);
    let mut tails = Vec::new();
    for number in 0..3 {
        append(&broker, "t", number..number + 1);
        wait_for_backup(&broker);
        tails.push(bucket.objects(".tail"));
    }
    let id = destroy(broker);
    for second in tails[1].iter().filter(|it| !tails[0].contains(it)) {
        fs::remove_file(second).unwrap();
    }

    let mut broker = bucket.restoring(&id).start();
    broker.expect_error("are lost");
    assert_eq!(read_to_end(&broker, "t", 0, &[]), ["0", "2"]);
    assert_eq!(watermarks(&broker, "t", 0), (0, 3));
    notes_with(&broker, "The offsets 1 to 1 of t-0 are lost");
    notes_with(&broker, r#"The group \"g\" may be inconsistent"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_report_keeps_a_gap_when_the_store_fails_after_it() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    let tails = [0, 1, 2].map(|number| {
        let before = bucket.objects(".tail");
        append(&broker, "t", number..number + 1);
        wait_for_backup(&broker);
        let mut new = bucket.objects(".tail");
        new.retain(|it| !before.contains(it));
        new
    });
    let id = destroy(broker);
    for lost in &tails[0] {
        fs::remove_file(lost).unwrap();
    }
    // A link to itself cannot be read, and is not missing.
    for failing in &tails[2] {
        fs::rename(failing, failing.with_extension("away")).unwrap();
        std::os::unix::fs::symlink(failing, failing).unwrap();
    }

    let mut broker = bucket.restoring(&id).launch_on(|_| {});
    broker.expect_error("are lost");
    wait::until("the admin port is open", || {
        odradek_harness::http::get(broker.admin_port(), "/readyz").ok()
    });
    problem(&broker, "Unreachable");
    for failing in &tails[2] {
        fs::rename(failing.with_extension("away"), failing).unwrap();
    }
    tier_when(&broker, "the end", |it| it["partitions_restoring"] == 0);
    notes_with(&broker, "The offsets 0 to 0 of t-0 are lost");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shorter_default_retention_deletes_no_restored_record() {
    let bucket = Bucket::new();
    let broker = bucket.setup().set("log.retention.ms", "-1").start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..3);
    let broker = bucket
        .restoring(&destroy(broker))
        .set("log.retention.ms", "1")
        .start();
    assert!(tool(&broker, "configs --describe --topic t").contains("retention.ms=-1"));
    notes_with(&broker, "another default for retention.ms");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_without_its_backup_waits_and_says_why() {
    let bucket = Bucket::new();
    let mut broker = bucket.restoring("unknown").launch_on(|_| {});
    wait::until("the restore waits", || {
        let (_, text) = odradek_harness::http::get(broker.admin_port(), "/readyz").ok()?;
        text.starts_with("starting: restoring the backup")
            .then_some(())
    });
    problem(&broker, "NoBackup");
    assert!(bucket.objects("").is_empty());

    let original = bucket.setup().start();
    create_topic(&original, "t", 1, &[]).await;
    append(&original, "t", 0..3);
    let id = destroy(original);
    assert!(problem(&broker, "OtherCluster").contains(&id));
    broker.kill();
    broker.set("tier.restore.cluster.id", &id);
    broker.start_again();
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_whose_folder_is_lost_gets_its_records_from_the_bucket() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..10);
    wait_for_backup(&broker);
    assert!(broker.stop().success());
    fs::remove_dir_all(broker.log_dir().join("t-0")).unwrap();
    broker.allow_error("t-0");
    // One start with a wrong configuration must not give the backup up.
    broker.set("tier.url", "");
    broker.set("tier.backup.interval.ms", "10000");
    broker.start_again();
    problem(&broker, "NotConfigured");
    tier_when(&broker, "the partition waits", |it| {
        it["partitions_restoring"] == 1
    });
    broker.kill();
    broker.set("tier.url", &bucket.url());
    broker.set("tier.backup.interval.ms", "100");
    broker.start_again();
    wait::until("the records are back", || {
        (read_to_end(&broker, "t", 0, &[]) == numbers(0..10)).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_backup_keeps_its_age_over_a_restart_and_the_restore_names_it() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    wait_for_backup(&broker);
    // Only the tails fail.
    fs::write(bucket.path().join("tails"), "").unwrap();
    append(&broker, "t", 0..10);
    let age_ms = |it: &serde_json::Value| it["backup_age_ms"].as_u64().unwrap();
    let checkpoint =
        tier_when(&broker, "a late backup", |it| 3000 < age_ms(it))["checkpoint"].take();
    broker.kill();
    broker.start_again();
    let later = tier_when(&broker, "a checkpoint", |it| {
        checkpoint.as_i64() < it["checkpoint"].as_i64()
    });
    assert!(3000 < age_ms(&later), "{later}");

    let id = cluster_id(&broker);
    drop(broker);
    notes_with(
        &bucket.restoring(&id).start(),
        "The backup of t-0 ends at offset 0",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tiered_partition_whose_backup_is_given_up_serves_without_the_store() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..10);
    wait_until_tiered(&broker, "t", 10);
    assert!(broker.stop().success());
    fs::remove_dir_all(broker.log_dir().join("t-0")).unwrap();
    broker.allow_error("t-0");
    bucket.fail();
    broker.start_again();
    tier_when(&broker, "a wait", |it| it["partitions_restoring"] == 1);
    configure(&broker, "t", "remote.log.copy.disable=true");
    wait_until_tiered(&broker, "t", 10);
    append(&broker, "t", 10..12);
    bucket.repair();
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..12));
}
