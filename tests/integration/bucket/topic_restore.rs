//! One topic comes back into the running cluster. `cluster::topic_restore` kills brokers meanwhile.

use std::{collections::BTreeMap, fs};

use odradek_client::{Admin, ClientConfig, admin::restores::RestoreSource};
use odradek_harness::{
    broker::{Broker, Setup},
    wait::{self, PATIENCE},
};
use odradek_protocol::{
    ErrorCode,
    messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse},
    records::BatchBuilder,
};
use rdkafka::producer::Producer as _;

use super::{
    Bucket, TIERED, append, cluster_id, configure, numbers,
    restore::{check_offset, commit_offset},
    tool, wait_for_backup, wait_until_tiered,
};
use crate::{
    cli::said,
    librdkafka::client::{
        create_topic, delete_topic, producer, read_to_end, send_all, topic_id, values, watermarks,
    },
    raw::{
        produce::{now_ms, produce},
        wire::Wire,
    },
};

pub(super) const RESTORE: &str = "backup restore-topic --topic t";

fn admin(broker: &Broker) -> Admin {
    Admin::new(ClientConfig::new(vec![broker.bootstrap().parse().unwrap()]))
}

#[track_caller]
pub(super) fn fails(broker: &Broker, arguments: &str, text: &str) {
    let (code, out, error) = said(broker, arguments, "");
    assert!(
        code != 0 && error.contains(text),
        "{arguments}: {out}{error}"
    );
}

/// The time of a restore point that has everything from before this call.
pub(super) fn restore_point(broker: &Broker) -> String {
    wait_for_backup(broker);
    let said = tool(broker, &format!("{RESTORE} --dry-run"));
    let mut words = said.split(' ').filter_map(|it| it.strip_suffix(':'));
    words.next().unwrap().to_owned()
}

/// The topic `t` has the numbers 0 to 2 in one segment object each, and 3 and 4 only in tails.
async fn deleted_tiered_topic(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 2, TIERED).await;
    for number in 0..3 {
        append(&broker, "t", number..number + 1);
        wait_until_tiered(&broker, "t", number + 1);
    }
    configure(
        &broker,
        "t",
        "local.retention.ms=-1,max.message.bytes=12345",
    );
    append(&broker, "t", 3..5);
    wait_for_backup(&broker);
    delete_topic(&broker, "t").await;
    broker
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_comes_back_and_outlives_its_restore_point() {
    let bucket = Bucket::new();
    let broker = deleted_tiered_topic(&bucket).await;
    let old = [bucket.objects(".segment"), bucket.objects(".tail")].concat();
    assert!(tool(&broker, "backup deleted-topics").contains("\nt "));
    tool(&broker, &format!("{RESTORE} --no-wait"));
    assert!(tool(&broker, RESTORE).contains("2 of 2 partition(s) ready"));
    append(&broker, "t", 5..7);
    tool(&broker, RESTORE);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..7));
    assert!(tool(&broker, "configs --describe --topic t").contains("max.message.bytes=12345"));

    let keys = "tier.restore.hold.ms=0,tier.delete.delay.ms=1000";
    tool(
        &broker,
        &format!("configs --alter --broker-defaults --add-config {keys}"),
    );
    wait::until("the source is swept", || {
        old.iter().all(|it| !it.exists()).then_some(())
    });
    assert_eq!(admin(&broker).deleted_topics().await.unwrap(), []);
    wait_for_backup(&broker);
    let id = cluster_id(&broker);
    drop(broker);
    assert_eq!(
        read_to_end(&bucket.restoring(&id).start(), "t", 0, &[]),
        numbers(0..7)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_objects_cost_only_their_records_and_are_named() {
    let bucket = Bucket::new();
    let mut broker = deleted_tiered_topic(&bucket).await;
    broker.allow_error("are lost");
    for path in bucket.objects(".segment") {
        let mut bytes = fs::read(&path).unwrap();
        if bytes.starts_with(&1_i64.to_be_bytes()) {
            bytes[30] ^= 1;
            fs::write(path, bytes).unwrap();
        }
    }
    for path in [bucket.objects(".tail"), bucket.objects(".manifest")].concat() {
        fs::remove_file(path).unwrap();
    }
    fails(&broker, RESTORE, "t-0: the offsets 1 to 1 are lost");
    fails(&broker, RESTORE, "t-0: the offsets 3 to 4 are lost");
    append(&broker, "t", 5..6);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), ["0", "2", "5"]);
    assert_eq!(watermarks(&broker, "t", 0), (0, 6));
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_records_come_back_beside_their_topic_and_stay() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    let expire = |end| {
        configure(&broker, "t", "retention.ms=1");
        wait::until("the records expire", || {
            (watermarks(&broker, "t", 0).0 == end).then_some(())
        });
        configure(&broker, "t", "retention.ms=-1");
    };
    append(&broker, "t", 0..3);
    expire(3);
    append(&broker, "t", 3..8);
    let before = format!("{RESTORE} --time {}", restore_point(&broker));
    expire(8);
    fails(&broker, &before, "never overwrites");
    tool(
        &broker,
        &format!("{before} --new-name old --config retention.ms=1"),
    );
    // The retention has run since the restore.
    append(&broker, "t", 8..9);
    expire(9);
    assert_eq!(read_to_end(&broker, "old", 0, &[]), numbers(3..8));
    assert_eq!(watermarks(&broker, "old", 0), (3, 8));
    fails(
        &broker,
        &format!("{RESTORE} --new-name x --time 2001-01-01T00:00:00Z"),
        "as old as",
    );
    fails(
        &broker,
        &format!("{RESTORE} --new-name x --time 2999-01-01T00:00:00Z"),
        "in the future",
    );
    fails(
        &broker,
        "backup restore-topic --topic never",
        "No restore point has",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_topic_comes_back_without_its_deleted_keys() {
    let bucket = Bucket::new();
    let broker = super::restore::compacted_during_an_outage(&bucket).await;
    bucket.repair();
    wait_for_backup(&broker);
    let offsets = watermarks(&broker, "t", 0);
    delete_topic(&broker, "t").await;
    tool(&broker, RESTORE);
    assert_eq!(
        super::restore::without_fillers(&broker),
        ["good", "new", "second"]
    );
    assert_eq!(watermarks(&broker, "t", 0), offsets);
}

#[tokio::test(flavor = "multi_thread")]
async fn producers_of_the_source_neither_block_the_copy_nor_lose_records_in_it() {
    let bucket = Bucket::new();
    let mut broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    let writer = producer(&broker, &[("transactional.id", "w")]);
    writer.init_transactions(PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    send_all(&writer, "t", Some(0), &values("open", 1)).await;
    let send_first = |broker: &Broker, topic: &str| {
        let mut wire = Wire::connect(broker);
        let batch =
            BatchBuilder::new()
                .producer(777, 0, 0)
                .record(now_ms(), None, Some(topic.as_bytes()));
        let id = topic_id(&mut wire, topic);
        produce(&mut wire, id, 0, batch.build().to_bytes()).unwrap();
    };
    send_first(&broker, "t");
    wait_for_backup(&broker);
    tool(&broker, &format!("{RESTORE} --new-name copy"));
    let read =
        |broker: &Broker| read_to_end(broker, "copy", 0, &[("isolation.level", "read_committed")]);
    assert_eq!(read(&broker), ["t"]);

    send_all(&writer, "copy", Some(0), &values("new", 1)).await;
    send_first(&broker, "copy");
    broker.kill();
    broker.start_again();
    send_first(&broker, "copy");
    writer.commit_transaction(PATIENCE).unwrap();
    wait::until("the commit is visible", || {
        (read(&broker) == ["t", "new-0", "copy"]).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_move_only_on_request_and_never_under_an_active_group() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[]).await;
    append(&broker, "t", 0..10);
    commit_offset(&broker, "t", 7);
    let undo = format!(
        "backup restore-offsets --topic t --time {}",
        restore_point(&broker)
    );
    commit_offset(&broker, "t", 0);
    tool(&broker, &format!("{undo} --group g --dry-run"));
    fails(&broker, &undo, "--all-groups");
    fails(
        &broker,
        &format!("{undo} --group typo"),
        "no offsets of this group",
    );
    check_offset(&broker, "t", 0);
    tool(&broker, &format!("{undo} --group g"));
    check_offset(&broker, "t", 7);

    wait_for_backup(&broker);
    delete_topic(&broker, "t").await;
    tool(&broker, RESTORE);
    check_offset(&broker, "t", -1);
    tool(&broker, &format!("{RESTORE} --all-groups"));
    check_offset(&broker, "t", 7);
    commit_offset(&broker, "t", 9);
    assert!(tool(&broker, &format!("{RESTORE} --all-groups")).contains("keeps the offsets"));

    let join = JoinGroupRequest {
        group_id: "g".to_owned(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "other".to_owned(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "p".to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut member = Wire::connect(&broker);
    let joined: JoinGroupResponse = member.call(3, &join);
    assert_eq!(joined.error_code, ErrorCode::None);
    fails(
        &broker,
        &format!("{undo} --all-groups"),
        "Group g is active",
    );
    check_offset(&broker, "t", 9);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_needs_alter_on_the_cluster_and_a_bucket() {
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let setup = Setup::default().set("authorizer.class.name", class);
    let broker = setup.set("allow.everyone.if.no.acl.found", "true").start();
    fails(&broker, RESTORE, "tier.url");
    fails(&broker, "backup deleted-topics", "tier.url");
    let rights = "--operation Create --operation Describe --cluster";
    tool(
        &broker,
        &format!("acls --add --allow-principal User:ANONYMOUS {rights}"),
    );
    let admin = admin(&broker);
    let source = RestoreSource::default();
    for error in [
        admin
            .restore_topic(&source, "t", &BTreeMap::new())
            .await
            .unwrap_err(),
        admin.find_backup_topic(&source).await.unwrap_err(),
        admin.backup_group_offsets("t", None).await.unwrap_err(),
    ] {
        assert_eq!(error.code(), Some(ErrorCode::ClusterAuthorizationFailed));
    }
    assert_eq!(admin.topic_restores().await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_and_the_backup_obey_the_acls_of_topics_and_groups() {
    let bucket = Bucket::new();
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let mut broker = bucket.setup().start();
    for topic in ["open", "secret"] {
        tool(
            &broker,
            &format!("topics --create --topic {topic} --config retention.ms=-1"),
        );
        let reset = "consumer-groups --reset-offsets --to-latest --execute --topic open";
        tool(&broker, &format!("{reset} --group {topic}"));
    }
    wait_for_backup(&broker);
    tool(&broker, "topics --delete --topic secret");
    assert!(tool(&broker, "backup deleted-topics").contains("secret"));
    broker.stop();
    broker.set("authorizer.class.name", class);
    broker.set("allow.everyone.if.no.acl.found", "true");
    broker.start_again();
    for rule in [
        "allow-principal User:* --operation All --cluster --topic * --group *",
        "deny-principal User:* --operation All --topic secret --group secret",
        "deny-principal User:* --operation Write --topic unwritable",
        "deny-principal User:* --operation Create --cluster --topic uncreatable",
        "deny-principal User:* --operation DescribeConfigs --topic open",
    ] {
        tool(&broker, &format!("acls --add --{rule}"));
    }
    let admin = admin(&broker);
    let no_configs = BTreeMap::new();
    let source = |name: &str| RestoreSource {
        name: name.to_owned(),
        ..Default::default()
    };
    for (from, to) in [
        ("secret", "copy"),
        ("open", "unwritable"),
        ("open", "uncreatable"),
    ] {
        let error = admin
            .restore_topic(&source(from), to, &no_configs)
            .await
            .unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::TopicAuthorizationFailed));
    }
    fails(
        &broker,
        "backup restore-topic --topic secret --dry-run",
        "authorization",
    );
    assert!(!tool(&broker, "backup deleted-topics").contains("secret"));
    let found = admin.find_backup_topic(&source("open")).await.unwrap();
    assert!(found.configs.is_empty());
    admin
        .restore_topic(&source("open"), "copy", &no_configs)
        .await
        .unwrap();
    let offsets = admin.backup_group_offsets("copy", None).await.unwrap();
    assert!(offsets.keys().eq(["open"]));
    let all = admin.backup_offsets_of("copy", None, &[]).await;
    assert_eq!(
        all.unwrap_err().code(),
        Some(ErrorCode::GroupAuthorizationFailed)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_is_undone_in_partitions_that_had_no_offset() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 2, &[]).await;
    commit_offset(&broker, "t", 0);
    let time = restore_point(&broker);
    let rows = || {
        tool(&broker, "consumer-groups --describe --group g")
            .lines()
            .filter(|it| it.starts_with("g "))
            .count()
    };
    tool(
        &broker,
        "consumer-groups --reset-offsets --group g --topic t --to-latest --execute",
    );
    assert_eq!(rows(), 2);
    tool(
        &broker,
        &format!("backup restore-offsets --topic t --group g --time {time}"),
    );
    assert_eq!(rows(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_offsets_of_a_topic_come_back_although_its_records_are_not_backed_up() {
    let bucket = Bucket::new();
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, &[("remote.log.copy.disable", "true")]).await;
    append(&broker, "t", 0..10);
    commit_offset(&broker, "t", 7);
    let time = restore_point(&broker);
    commit_offset(&broker, "t", 10);
    tool(
        &broker,
        &format!("backup restore-offsets --topic t --group g --time {time}"),
    );
    let assert_offset = |offset| {
        let described = tool(&broker, "consumer-groups --describe --group g");
        let row = described.lines().find(|it| it.starts_with("g ")).unwrap();
        assert_eq!(row.split_whitespace().nth(3), Some(offset), "{row}");
    };
    assert_offset("7");

    crate::mirror::fetch::delete_records(&broker, "t", 8).await;
    tool(
        &broker,
        &format!("backup restore-offsets --topic t --group g --time {time}"),
    );
    assert_offset("8");
}
