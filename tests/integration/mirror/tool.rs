//! `odradek mirror`, and the rights to its requests.

use std::fs;

use odradek_client::{
    ErrorCode,
    admin::mirrors::{MirrorSpec, MirrorState, MirrorStatus, Promotion},
};
use odradek_harness::{
    broker::{Broker, Setup},
    port,
    wait::PATIENCE,
};
use rdkafka::producer::Producer;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    NAME, Pair, admin, groups::commit, promotion::wait_for_reason, setup, wait_until_writable,
};
use crate::{
    bucket::{append, numbers},
    cli::said,
    librdkafka::client::{create_topic, delete_topic, producer, read_to_end, send_all, values},
    raw::{
        offsets::{Committed, Offsets, fetch_all},
        wire::Wire,
    },
};

const WAIT: &str = "describe --wait --timeout 30";

#[track_caller]
pub(super) fn tool(broker: &Broker, arguments: &str) -> String {
    let (code, out, error) = said(broker, arguments, "");
    assert_eq!(code, 0, "{arguments}: {out}{error}");
    out
}

/// Runs a command about the mirror [`NAME`], which must print `expected`.
#[track_caller]
pub(super) fn says(broker: &Broker, arguments: &str, expected: &str) {
    let out = tool(broker, &format!("mirror {arguments} --mirror {NAME}"));
    assert!(out.contains(expected), "{arguments}: {out}");
}

#[track_caller]
pub(super) fn fails(broker: &Broker, arguments: &str, expected: &str) {
    let (code, out, error) = said(broker, &format!("mirror {arguments} --mirror {NAME}"), "");
    assert!(
        code == 1 && error.contains(expected),
        "{arguments}: {code} {out}{error}"
    );
}

#[track_caller]
pub(super) fn create(target: &Broker, source: &Broker, topics: &str) {
    let create = format!("create --source {} --topics {topics}", source.bootstrap());
    says(target, &create, "Created mirror");
}

fn with_acls() -> Setup {
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let setup = setup().set("authorizer.class.name", class);
    setup.set("allow.everyone.if.no.acl.found", "true")
}

/// Allows everything but the operations of these rules.
fn deny(broker: &Broker, rules: &[&str]) {
    let all = "--allow-principal User:* --operation All --cluster --topic * --group *";
    tool(broker, &format!("acls --add {all}"));
    for rule in rules {
        tool(
            broker,
            &format!("acls --add --deny-principal User:* --operation {rule}"),
        );
    }
}

/// The topic `t` with three records, which the target has copied.
async fn copying(pair: Pair) -> Pair {
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    create(&pair.target, &pair.source, "t");
    says(&pair.target, WAIT, "InSync");
    pair
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_reports_the_data_the_missing_permissions_and_taken_names() {
    let Pair { source, target } = Pair::start_with(with_acls(), setup());
    create_topic(&source, "t", 2, &[]).await;
    create_topic(&source, "u", 1, &[("preallocate", "true")]).await;
    append(&source, "t", 0..3);
    tool(
        &source,
        "consumer-groups --reset-offsets --to-latest --execute --topic t --group g",
    );
    tool(
        &source,
        "configs --alter --user alice --add-config SCRAM-SHA-256=[password=secret]",
    );
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("move.properties");
    fs::write(
        &file,
        format!("\u{feff}bootstrap.servers={}\r\n", source.bootstrap()),
    )
    .unwrap();
    let check = format!(
        "mirror check --fence-source --source-config {}",
        file.display()
    );

    let found: Value = tool(&target, &format!("{check} --json")).parse().unwrap();
    let topic = &found["topics"][0];
    assert_eq!(
        json!([topic["name"], topic["partitions"], topic["offsets"]]),
        json!(["t", 2, 3])
    );
    assert!(Some(3 * 61) < topic["bytes"].as_u64(), "{topic}");
    assert_eq!(
        json!([found["groups"], found["scram_users"]]),
        json!([["g"], ["alice"]])
    );
    assert_eq!(tool(&target, "topics --list").trim(), "");

    create_topic(&target, "u", 1, &[]).await;
    append(&target, "u", 0..1);
    deny(
        &source,
        &[
            "Read --topic u",
            "DescribeConfigs --topic t",
            "Describe --group g",
            "Alter --cluster",
        ],
    );
    let (code, out, error) = said(&target, &format!("{check} --topics t,u,typo"), "");
    assert_eq!(code, 1, "{out}{error}");
    for expected in [
        "2 topic(s), 3 partition(s)",
        "READ on topics (u)",
        "DESCRIBE_CONFIGS on topics (t)",
        "DESCRIBE on groups (g)",
        "ALTER on the cluster (for the fence)",
        "preallocate has no effect here (u)",
        "delete or exclude them (u)",
        "(typo)",
    ] {
        assert!(out.contains(expected), "{expected}: {out}");
    }
    assert!(!tool(&source, "topics --list").contains("typo"));
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_move_one_by_one_and_outlive_their_mirror() {
    let Pair { source, target } = copying(Pair::start()).await;
    create_topic(&source, "u", 1, &[]).await;
    says(&target, "start --topics u", "topics t,u");
    says(
        &target,
        "alter --rate-limit 5000000 --groups=",
        "topics t,u; no groups; at most 5.0 MB/s",
    );
    says(&target, "pause", "Paused");
    says(&target, "describe", "Paused");
    says(&target, "resume", "Resumed");
    says(&target, &format!("{WAIT} --topics t,u"), "InSync");
    fails(&target, "delete", "not promoted");
    fails(
        &target,
        "recopy --topics .* --execute",
        "nothing is deleted",
    );
    fails(&target, "promote --force --topics t,typo", "'typo'");
    says(
        &target,
        "promote --force --all-topics --dry-run",
        "SOURCE-END",
    );
    for _ in 0..2 {
        says(
            &target,
            "promote --producers-stopped --topics t",
            "Promoted 1 topic(s).",
        );
    }
    fails(&target, "cancel --topics t", "already promoted");
    let found: Value = tool(&target, "mirror describe --json").parse().unwrap();
    let topics = &found["mirrors"][0]["topics"];
    assert_eq!(topics[0]["partitions"][0]["promoted_offset"], 3);
    assert_eq!(
        json!([topics[0]["state"], topics[1]["promotion"]]),
        json!(["Promoted", null])
    );
    says(
        &target,
        "promote --fence-source --all-topics",
        "Promoted 2 topic(s).",
    );
    says(&target, "delete", "Deleted");
    fails(&target, "describe", NAME);
    append(&target, "t", 3..4);
    assert_eq!(read_to_end(&target, "t", 0, &[]), numbers(0..4));
    tool(&source, "mirror unfence --topic u");
    let written = send_all(&producer(&source, &[]), "u", Some(0), &values("back", 1)).await;
    assert_eq!(written, [(0, 0)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_takes_over_and_hands_back() {
    let pair = copying(Pair::start()).await;
    create(&pair.source, &pair.target, "t");
    for (number, new, old) in [
        (3, &pair.target, &pair.source),
        (4, &pair.source, &pair.target),
    ] {
        says(
            new,
            "promote --fence-source --all-topics --timeout 30",
            "Promoted 1 topic(s).",
        );
        wait_until_writable(new, &["t"]).await;
        append(new, "t", number..number + 1);
        says(old, WAIT, "InSync");
        pair.assert_same_log("t", 0);
    }
    let folder = TempDir::new().unwrap();
    let export = format!("export --output {}/lost", folder.path().display());
    says(&pair.source, &export, "Exported 0 record(s)");

    // The pause keeps the old cluster fenced, as does a loss of the new one during the switch.
    says(&pair.source, "pause", "Paused");
    says(
        &pair.target,
        "promote --fence-source --all-topics --timeout 30",
        "Promoted",
    );
    fails(
        &pair.source,
        "promote --force --all-topics",
        "mirror unfence",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_losses_of_a_forced_promotion_are_exported_before_the_old_cluster_follows() {
    let pair = copying(Pair::start()).await;
    let old = &pair.source;
    let new = &pair.target;
    let writer = producer(old, &[("transactional.id", "w")]);
    writer.init_transactions(PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    send_all(&writer, "t", Some(0), &values("open", 1)).await;
    append(old, "t", 4..5);
    says(new, WAIT, "InSync");
    // The transaction is the blocker only after the source has committed the fence.
    let promote = "promote --fence-source --all-topics";
    says(new, &format!("{promote} --no-wait"), "Promoting");
    wait_for_reason(&pair, "t", "OpenTransaction").await;
    fails(new, &format!("{promote} --timeout 1"), "transaction");
    says(new, "cancel --all-topics --timeout 30", "no fence");
    says(new, "promote --force --all-topics", "from offset 3");

    send_all(&writer, "t", Some(0), &values("late", 1)).await;
    writer.commit_transaction(PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    send_all(&writer, "t", Some(0), &values("aborted", 1)).await;
    writer.abort_transaction(PATIENCE).unwrap();
    append(new, "t", 6..9);
    says(new, "describe", "t-0 lacks the source's offsets 5 to");
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("lost");
    let export = format!("export --output {}", file.display());
    fails(
        new,
        &format!("{export} --source {}", new.bootstrap()),
        "not the mirror's source",
    );
    says(new, &export, "Exported 2 record(s)");
    fails(new, &export, "File exists");
    let text = fs::read_to_string(file).unwrap();
    let records = text.lines().map(|it| it.parse::<Value>().unwrap());
    let records: Value = records
        .map(|it| json!([it["offset"], it["value"]]))
        .collect();
    assert_eq!(records, json!([[3, "b3Blbi0w"], [5, "bGF0ZS0w"]]));

    create(old, new, "t");
    fails(old, "promote --fence-source --all-topics", "is not copied");
    says(old, "recopy --topics t", "preview");
    fails(old, "recopy --topics t --execute", "--discard-records");
    // Nothing tells the late records from those of production during a drill.
    let recopy = "recopy --topics t --execute --discard-records";
    fails(old, recopy, "delete t here, and repeat the command");
    tool(old, "topics --delete --topic t");
    says(old, recopy, "");
    says(old, WAIT, "InSync");
    pair.assert_same_log("t", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_copy_is_deleted_only_while_the_source_can_replace_it() {
    let pair = copying(Pair::start()).await;
    let source = &pair.source;
    let target = &pair.target;
    let recopy = "recopy --topics t --execute --discard-records";
    // The brokers make the tool's checks too.
    let id = pair.status().await.topics[0].id;
    let is_refused = async |why| {
        let refused = Box::pin(admin(target).recopy_mirror_topic(NAME, "t", id)).await;
        let message = refused.unwrap_err().to_string();
        assert!(message.contains(why), "{message}");
        fails(target, recopy, "nothing is deleted");
    };
    is_refused("neither failed nor diverged").await;
    delete_topic(source, "t").await;
    create_topic(source, "t", 1, &[]).await;
    pair.wait_for_state(&["t"], MirrorState::Failed).await;
    delete_topic(source, "t").await;
    is_refused("nothing is deleted").await;
    create_topic(source, "t", 1, &[]).await;
    append(source, "t", 7..8);
    says(target, "alter --exclude-topics t", "except t");
    is_refused("no longer selects").await;
    assert_eq!(read_to_end(target, "t", 0, &[]), numbers(0..3));
    says(target, "start --topics t", "topics t; groups");
    says(target, "recopy --topics t", "t has 3 offset(s) here");
    says(target, recopy, "Deleted t");
    says(target, WAIT, "InSync");
    assert_eq!(read_to_end(target, "t", 0, &[]), numbers(7..8));
}

#[tokio::test(flavor = "multi_thread")]
async fn recopy_deletes_no_topic_that_only_shares_its_name_with_one_in_the_source() {
    let pair = Pair::start();
    let source = &pair.source;
    let target = &pair.target;
    let recopy = "recopy --topics .* --execute --discard-records";
    create_topic(source, "t", 1, &[]).await;
    create_topic(target, "t", 1, &[]).await;
    append(target, "t", 0..3);
    create(target, source, "t");
    let id = pair
        .wait_for_state(&["t"], MirrorState::Skipped)
        .await
        .topics[0]
        .id;
    fails(target, recopy, "nothing is deleted");
    let refused = Box::pin(admin(target).recopy_mirror_topic(NAME, "t", id)).await;
    assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::InvalidRequest));
    says(target, "delete", "Deleted");

    let of_itself = format!("create --source {} --topics t", target.bootstrap());
    fails(target, &of_itself, "id of this cluster");
    assert_eq!(pair.status().await.topics, []);
    assert!(
        admin(target)
            .recopy_mirror_topic(NAME, "t", id)
            .await
            .is_err()
    );
    assert_eq!(read_to_end(target, "t", 0, &[]), numbers(0..3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_that_may_not_list_all_groups_is_not_promoted() {
    let pair = copying(Pair::start_with(with_acls(), setup())).await;
    deny(&pair.source, &["Describe --cluster"]);
    says(
        &pair.target,
        "promote --producers-stopped --all-topics --no-wait",
        "Promoting",
    );
    let blocker = wait_for_reason(&pair, "t", "NotAuthorized").await;
    assert!(blocker.contains("Describe on the cluster"), "{blocker}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_is_in_sync_only_when_the_offsets_of_every_group_are_copied() {
    let pair = Pair::start_with(with_acls(), setup());
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    commit(&pair.source, "g", 2);
    deny(&pair.source, &["Describe --group g"]);
    pair.mirror(&["t"]).await;
    let lacks_only_the_group = |it: &MirrorStatus| {
        let mut problems = it.problems.iter();
        it.lag == Some(0) && problems.any(|it| it.message.contains("group g are not copied"))
    };
    let status = pair.status_when("the group", lacks_only_the_group).await;
    assert_eq!(status.state, MirrorState::Copying);
    fails(&pair.target, "describe --wait --timeout 1", "not in sync");

    let allow = "acls --remove --force --deny-principal User:* --operation Describe --group g";
    tool(&pair.source, allow);
    pair.wait_in_sync("t").await;
    let offsets = fetch_all(&mut Wire::connect(&pair.target), "g");
    assert_eq!(offsets, Offsets::of(&[("t", 0, Committed::at(2))]));
}

#[test]
fn mistakes_in_a_new_mirror_are_explained() {
    let broker = setup().start();
    let nobody = format!("127.0.0.1:{}", port::unused());
    let create = format!("create --source {nobody}");
    fails(
        &broker,
        &format!("{create} --topics *"),
        "'.*' matches every name",
    );
    fails(
        &broker,
        &format!("{create} --exclude-principal alice"),
        "User:alice",
    );
    fails(&broker, "pause", "does not exist");
    fails(&broker, &create, &nobody);
    fails(&broker, &format!("{create} --acls"), "other settings");
    says(&broker, "delete", "Deleted");
    fails(
        &broker,
        &format!("create --source {}", broker.bootstrap()),
        "id of this cluster",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_changes_a_mirror_and_sees_all_its_topics() {
    let pair = copying(Pair::start_with(setup(), with_acls())).await;
    let admin = admin(&pair.target);
    let topics = ["t".to_owned()];
    deny(&pair.target, &["All --topic t"]);
    let id = pair.status().await.topics[0].id;
    for (name, code) in [
        ("t", ErrorCode::TopicAuthorizationFailed),
        ("other", ErrorCode::InvalidRequest),
    ] {
        let refused = admin.recopy_mirror_topic(NAME, name, id).await;
        assert_eq!(refused.unwrap_err().code(), Some(code));
    }
    deny(&pair.target, &["Alter --cluster"]);
    let spec = MirrorSpec::new(pair.source.bootstrap(), [".*"]);
    let blind = with_acls()
        .set("allow.everyone.if.no.acl.found", "false")
        .start();
    for refused in [
        admin.create_mirror("other", &spec).await,
        admin.update_mirror(NAME, &spec).await,
        admin.pause_mirror(NAME).await,
        admin.resume_mirror(NAME).await,
        admin.delete_mirror(NAME).await,
        admin
            .promote_mirror_topics(NAME, &topics, Promotion::Forced)
            .await,
        admin.cancel_promotion(NAME, &topics).await,
        admin.unfence_topics(&topics).await,
        super::admin(&blind).list_mirrors().await.map(drop),
    ] {
        assert_eq!(
            refused.unwrap_err().code(),
            Some(ErrorCode::ClusterAuthorizationFailed)
        );
    }
    let status = pair.status().await;
    assert_eq!(
        (status.state, status.topics),
        (MirrorState::InSync, Vec::new())
    );
}
