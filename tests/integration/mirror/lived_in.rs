//! Sources with a past, and steps that are taken a second time.

use std::{fs, time::Duration};

use odradek_client::admin::mirrors::{MirrorSpec, MirrorState};
use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    port,
    preload::Switch,
    wait,
};
use odradek_protocol::ErrorCode;
use rdkafka::producer::{FutureRecord, Producer as _};
use tempfile::TempDir;

use super::{
    NAME, Pair, admin,
    disguise::Disguise,
    fetch::{delete_records, mirror_from, problem, write_keys},
    groups::{commit, copied, started, wait_for_offset},
    imitation::{Imitation, Kind},
    promotion::{turned, wait_for_reason},
    setup,
    sync::config,
    tool::{create, fails, says, tool},
};
use crate::{
    bucket::append,
    cli::said,
    librdkafka::client::{create_topic, delete_topic, producer, topic_id, watermarks},
    raw::{fetch::fetch, produce::now_ms, wire::Wire},
};

pub(super) const WAIT: &str = "describe --wait --timeout 30";
pub(super) const FREEZE: &str = "--deny-principal User:* --operation Write --topic";

pub(super) fn with_acls() -> Setup {
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    setup()
        .set("authorizer.class.name", class)
        .set("super.users", "User:ANONYMOUS")
}

pub(super) fn is_frozen(broker: &Broker, topic: &str) -> bool {
    tool(broker, &format!("acls --list --topic {topic}")).contains("DENY")
}

/// Two clusters that mirror each other. The source has `t`.
pub(super) async fn standby(setup: fn() -> Setup, options: &str) -> Pair {
    let pair = Pair::start_with(setup(), setup());
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    create(&pair.target, &pair.source, &format!(".* {options}"));
    create(&pair.source, &pair.target, &format!(".* {options}"));
    says(&pair.target, WAIT, "InSync");
    pair
}

pub(super) fn switched(pair: Pair) -> Pair {
    says(
        &pair.target,
        "promote --all-topics --fence-source",
        "Promoted",
    );
    says(&pair.source, WAIT, "Mirror:");
    turned(pair)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_was_promoted_and_deleted_is_copied_when_it_is_used_again() {
    let pair = standby(setup, "").await;
    create_topic(&pair.source, "counts", 1, &[]).await;
    pair.wait_in_sync("counts").await;
    let pair = switched(pair);
    delete_topic(&pair.source, "counts").await;
    delete_topic(&pair.target, "counts").await;
    let pair = switched(pair);
    create_topic(&pair.source, "counts", 1, &[]).await;
    append(&pair.source, "counts", 0..5);
    pair.wait_in_sync("counts").await;
    pair.assert_same_log("counts", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_can_be_taken_back_and_made_again() {
    let pair = copied(Pair::start()).await;
    pair.promote(&["t"]).await;
    append(&pair.source, "t", 10..12);
    wait_for_reason(&pair, "t", "LateWrites").await;
    says(
        &pair.target,
        "recopy --topics t --execute --discard-records",
        "Deleted t",
    );
    pair.wait_in_sync("t").await;
    pair.promote(&["t"]).await;

    append(&pair.source, "t", 12..13);
    append(&pair.target, "t", 100..101);
    wait_for_reason(&pair, "t", "LateWrites").await;
    fails(
        &pair.target,
        "recopy --topics t --execute --discard-records",
        "nothing is deleted",
    );
    delete_topic(&pair.target, "t").await;
    wait_for_reason(&pair, "t", "PromotedAndDeleted").await;
    says(
        &pair.target,
        "recopy --topics t --execute",
        "copies t again",
    );
    pair.wait_in_sync("t").await;
    pair.assert_same_log("t", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_replaces_a_topic_that_never_had_a_record() {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    let ours = [
        ("unclean.leader.election.enable", "true"),
        ("segment.ms", "70000"),
    ];
    create_topic(&pair.target, "t", 3, &ours).await;
    let check = format!("mirror check --source {}", pair.source.bootstrap());
    assert!(tool(&pair.target, &check).contains("never had a record"));
    pair.mirror(&[".*"]).await;
    assert_eq!(pair.wait_in_sync("t").await.topics[0].partitions.len(), 1);
    pair.assert_same_log("t", 0);
    assert_eq!(config(&admin(&pair.target), ours[0].0).await, "true");
    assert_eq!(config(&admin(&pair.target), ours[1].0).await, "604800000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tombstone_that_is_purged_during_a_break_fails_the_copy_whatever_the_configs_say() {
    for policy in ["compact", "delete"] {
        let pair = Pair::start();
        let kafka = Disguise::start(&pair.source, 17);
        create_topic(&pair.source, "t", 1, &[("cleanup.policy", policy)]).await;
        write_keys(&pair.source, "t", "a b");
        mirror_from(&pair, kafka.bootstrap()).await;
        pair.wait_in_sync("t").await;
        kafka.removed.lock().unwrap().always.extend([0, 2]);
        write_keys(&pair.source, "t", "-a b b");
        problem(&pair, "second read differs from this copy at offset 0").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_copy_follows_the_retention_of_its_source() {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..40);
    let mut spec = MirrorSpec::new(pair.source.bootstrap(), ["t"]);
    spec.bytes_per_second = 20;
    Box::pin(admin(&pair.target).create_mirror(NAME, &spec))
        .await
        .unwrap();
    pair.status_when("the first batch", |it| it.lag.is_some_and(|it| it < 40))
        .await;
    delete_records(&pair.source, "t", 35).await;
    says(&pair.target, "alter --rate-limit 0", "selects");
    pair.wait_in_sync("t").await;
    assert_eq!(watermarks(&pair.target, "t", 0), (35, 40));
}

#[tokio::test(flavor = "multi_thread")]
async fn recopy_keeps_a_topic_whose_group_has_read_further_here() {
    let pair = copied(Pair::start()).await;
    commit(&pair.target, "g", 9);
    says(&pair.target, "pause", "Paused");
    append(&pair.source, "t", 10..13);
    delete_records(&pair.source, "t", 12).await;
    says(&pair.target, "resume", "Resumed");
    pair.wait_for_state(&["t"], MirrorState::Failed).await;
    let recopy = "recopy --topics t --execute --discard-records";
    fails(&pair.target, recopy, "nothing is deleted: g.");
    commit(&pair.source, "g", 9);
    says(&pair.target, recopy, "Deleted t");
    pair.wait_in_sync("t").await;
    wait_for_offset(&pair.target, "g", Some(9));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_without_membership_resumes_where_it_stopped_after_the_promotion() {
    let hourly = setup().set("mirror.sync.interval.ms", "3600000");
    for target in [setup(), hourly] {
        let pair = copied(Pair::start_with(setup(), target)).await;
        pair.promote(&["t"]).await;
        commit(&pair.source, "g", 8);
        assert_eq!(started(&pair.target, "g"), 8);
    }
    let pair = copied(Pair::start()).await;
    pair.promote(&["t"]).await;
    commit(&pair.target, "g", 5);
    commit(&pair.source, "g", 8);
    pair.status_when("a note", |it| {
        it.notes
            .concat()
            .contains("the group g has read a promoted topic further")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_disk_here_is_not_taken_for_a_silent_source() {
    let folder = tempfile::tempdir().unwrap();
    let hourly = setup().set("mirror.sync.interval.ms", "3600000");
    let mut pair = Pair::start_with(setup(), hourly);
    let disk = pair.target.restart_preloaded(folder.path(), 0);
    let pair = copied(pair).await;
    pair.promote(&["t"]).await;
    commit(&pair.source, "g", 8);
    disk.set(Switch::SickDisk, true).unwrap();
    assert_eq!(started(&pair.target, "g"), 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_beyond_the_end_of_the_source_reaches_its_client_unchanged() {
    let pair = copied(Pair::start()).await;
    commit(&pair.source, "g", 5000);
    assert_eq!(started(&pair.target, "g"), 5000);
    let mut wire = Wire::connect(&pair.target);
    let id = topic_id(&mut wire, "t");
    wait::until("the reset", || {
        (fetch(&mut wire, id, 0, 5000).error_code == ErrorCode::OffsetOutOfRange).then_some(())
    });
    pair.promote(&["t"]).await;
    assert_eq!(started(&pair.target, "g"), 5000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_moves_from_a_source_whose_check_takes_longer_than_a_request() {
    let pair = Pair::start_with(setup(), setup().set("mirror.sync.interval.ms", "5000"));
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..10);
    commit(&pair.source, "g", 4);
    let distant = Imitation::start(
        &pair.source.bootstrap(),
        Kind::Distant(Duration::from_millis(350)),
    );
    mirror_from(&pair, distant.bootstrap()).await;
    pair.wait_in_sync("t").await;
    commit(&pair.source, "g", 6);
    assert_eq!(started(&pair.target, "g"), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_names_a_hanging_transaction_and_the_configs_that_will_differ() {
    let pair = Pair::start();
    create_topic(
        &pair.source,
        "t",
        1,
        &[("unclean.leader.election.enable", "true")],
    )
    .await;
    let client = producer(&pair.source, &[("transactional.id", "a")]);
    client.init_transactions(wait::PATIENCE).unwrap();
    client.begin_transaction().unwrap();
    let record = FutureRecord::to("t")
        .key("k")
        .payload("v")
        .timestamp(now_ms() - 3_000_000);
    client
        .send(record, wait::PATIENCE)
        .await
        .map_err(|it| it.0)
        .unwrap();
    let (code, out, _) = said(
        &pair.target,
        &format!("mirror check --source {}", pair.source.bootstrap()),
        "",
    );
    assert!(
        code == 1
            && out.contains("A hanging transaction")
            && out.contains("will be false instead of true"),
        "{out}"
    );
}

#[test]
fn a_check_names_the_mistake_in_the_security_protocol() {
    let authority = Authority::new();
    let folder = TempDir::new().unwrap();
    let tls = port::unused();
    let sasl = port::unused();
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"a\";";
    let broker = setup()
        .listener("SSL", tls)
        .listener("SASL_PLAINTEXT", sasl)
        .set("ssl.keystore.location", &authority.issue("broker"))
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", login)
        .start();
    let file = folder.path().join("file");
    let trusted = authority.trusted();
    let [tls, sasl] = [tls, sasl].map(|it| format!("127.0.0.1:{it}"));
    for (server, protocol, expected) in [
        (tls, "PLAINTEXT", "this listener speaks TLS"),
        (sasl, "PLAINTEXT", "if it needs a login"),
        (broker.bootstrap(), "SSL", "security.protocol"),
    ] {
        let text = format!(
            "bootstrap.servers={server}\nsecurity.protocol={protocol}\nssl.truststore.location={trusted}"
        );
        fs::write(&file, text).unwrap();
        let (code, _, error) = said(
            &broker,
            &format!("mirror check --source-config {}", file.display()),
            "",
        );
        assert!(code == 1 && error.contains(expected), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_active_cluster_keeps_an_empty_topic() {
    let pair = standby(setup, "").await;
    says(&pair.target, "pause", "");
    create_topic(&pair.source, "new", 6, &[]).await;
    create_topic(&pair.target, "new", 1, &[]).await;
    append(&pair.target, "new", 0..1);
    for topic in ["first", "second"] {
        create_topic(&pair.target, topic, 1, &[]).await;
        append(&pair.target, topic, 0..1);
        super::status_when(&pair.source, NAME, "a round", |it| {
            it.topic(topic)
                .is_some_and(|it| it.state == MirrorState::InSync)
        })
        .await;
    }
    assert!(tool(&pair.source, "topics --describe --topic new").contains("PartitionCount: 6"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_commit_and_a_rewind_after_the_promotion_are_followed_but_no_deletion_is_undone() {
    let pair = copied(Pair::start()).await;
    commit(&pair.source, "deleted", 3);
    pair.promote(&["t"]).await;
    tool(&pair.target, "consumer-groups --delete --group deleted");
    for (group, offset) in [("young", 6), ("g", 2), ("g", 1)] {
        commit(&pair.source, group, offset);
        wait_for_offset(&pair.target, group, Some(offset));
    }
    wait_for_offset(&pair.target, "deleted", None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_is_deleted_after_a_switch_ends_in_its_first_cluster() {
    let pair = standby(setup, "").await;
    commit(&pair.source, "g", 2);
    says(&pair.source, "pause", "");
    says(
        &pair.target,
        "promote --all-topics --fence-source",
        "Promoted",
    );
    tool(&pair.target, "consumer-groups --delete --group g");
    says(&pair.source, "resume", "");
    wait_for_offset(&pair.source, "g", None);
}
