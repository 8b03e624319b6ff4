//! Promotion, the fence, and the switch between two clusters.

use odradek_client::admin::{
    mirrors::{MirrorSpec, MirrorState, MirrorStatus, Promotion},
    topics::NewPartitions,
};
use odradek_harness::{
    broker::Broker,
    http,
    wait::{self, PATIENCE},
};
use odradek_protocol::ErrorCode;
use rdkafka::producer::Producer;

use super::{NAME, Pair, admin, produce_to, setup, status_when};
use crate::{
    bucket::{append, numbers},
    librdkafka::client::{create_topic, delete_topic, producer, read_to_end, send_all, values},
    raw::produce::batch_of,
};

async fn mirrored() -> Pair {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    pair.mirror(&[".*"]).await;
    pair.wait_in_sync("t").await;
    pair
}

pub(super) fn turned(Pair { source, target }: Pair) -> Pair {
    Pair {
        source: target,
        target: source,
    }
}

fn write(broker: &Broker, topic: &str) -> Result<i64, ErrorCode> {
    produce_to(broker, topic, &batch_of(1, 1)).map_err(|it| it.error_code)
}

/// Waits for a problem or a blocker of a topic, and returns its message.
pub(super) async fn wait_for_reason(pair: &Pair, topic: &str, reason: &str) -> String {
    let message = |status: &MirrorStatus| {
        let topic = status.topic(topic)?;
        let found = topic
            .problems
            .iter()
            .chain(&topic.blockers)
            .find(|it| it.reason == reason);
        found.map(|it| it.message.clone())
    };
    message(&pair.status_when(reason, |it| message(it).is_some()).await).unwrap()
}

fn wait_for_metric(broker: &Broker, name: &str, value: i64) {
    let line = format!("odradek_mirror_{name}{{mirror=\"{NAME}\"}} {value}\n");
    wait::until(&line, || {
        let (_, metrics) = http::get(broker.admin_port(), "/metrics").ok()?;
        metrics.contains(&line).then_some(())
    });
}

#[tokio::test]
async fn without_a_fence_the_source_is_unchanged_and_later_writes_are_reported() {
    let pair = mirrored().await;
    assert_eq!(pair.promote(&["t"]).await.topics[0].problems, []);
    append(&pair.source, "t", 100..102);
    let message = wait_for_reason(&pair, "t", "LateWrites").await;
    assert!(message.contains("offsets 3 to 4"), "{message}");
    wait_for_metric(&pair.target, "late_records", 2);
    let more = NewPartitions {
        topic: "t".into(),
        total: 2,
        assignments: Vec::new(),
    };
    Box::pin(admin(&pair.source).create_partitions(vec![more]))
        .await
        .unwrap();
    send_all(
        &producer(&pair.source, &[]),
        "t",
        Some(1),
        &values("late", 1),
    )
    .await;
    wait_for_metric(&pair.target, "late_records", 3);
    append(&pair.target, "t", 3..4);
    assert_eq!(read_to_end(&pair.target, "t", 0, &[]), numbers(0..4));

    delete_topic(&pair.source, "t").await;
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..1);
    wait_for_reason(&pair, "t", "SourceTopicRecreated").await;
}

#[tokio::test]
async fn a_blocked_promotion_holds_all_its_topics_can_be_cancelled_and_survives_a_kill() {
    let mut pair = mirrored().await;
    create_topic(&pair.source, "u", 1, &[]).await;
    let producer = producer(&pair.source, &[("transactional.id", "open")]);
    producer.init_transactions(PATIENCE).unwrap();
    producer.begin_transaction().unwrap();
    send_all(&producer, "u", Some(0), &values("u", 1)).await;
    pair.wait_in_sync("u").await;
    let admin = admin(&pair.target);
    let topics = ["t", "u"].map(String::from);
    let promote = || Box::pin(admin.promote_mirror_topics(NAME, &topics, Promotion::Fenced));

    promote().await.unwrap();
    wait_for_reason(&pair, "u", "OpenTransaction").await;
    wait_for_reason(&pair, "t", "OtherTopic").await;
    assert_eq!(write(&pair.source, "t"), Err(ErrorCode::PolicyViolation));
    assert!(write(&pair.target, "t").unwrap_err().retriable());
    let deleted = Box::pin(admin.delete_topics(&topics)).await.unwrap();
    assert!(
        deleted.iter().all(|it| it.1.is_err()),
        "the fence would stay"
    );

    Box::pin(admin.cancel_promotion(NAME, &topics))
        .await
        .unwrap();
    pair.status_when("no fence", |it| !it.topics[0].is_fenced)
        .await;
    assert_eq!(write(&pair.source, "t"), Ok(3));

    promote().await.unwrap();
    pair.target.kill();
    producer.commit_transaction(PATIENCE).unwrap();
    pair.target.start_again();
    super::wait_until_writable(&pair.target, &["t", "u"]).await;
    pair.assert_same_log("u", 0);
    assert_eq!(write(&pair.target, "t"), Ok(4));
}

#[tokio::test]
async fn two_clusters_switch_back_and_forth_with_equal_logs() {
    let mut pair = mirrored().await;
    let back = MirrorSpec::new(pair.target.bootstrap(), [".*"]);
    Box::pin(admin(&pair.source).create_mirror(NAME, &back))
        .await
        .unwrap();
    status_when(&pair.source, NAME, "Outgoing", |it| {
        it.state == MirrorState::Outgoing
    })
    .await;
    for numbers in [3..5, 5..5, 5..7] {
        pair.promote_as(&["t"], Promotion::Fenced).await;
        pair = turned(pair);
        wait::until("the fenced topic is a copy, and has taken no write", || {
            let refusal = produce_to(&pair.target, "t", &batch_of(1, 1)).unwrap_err();
            assert_eq!(refusal.error_code, ErrorCode::PolicyViolation);
            refusal.error_message?.find("odradek mirror promote")
        });
        append(&pair.source, "t", numbers);
        pair.wait_in_sync("t").await;
        pair.assert_same_log("t", 0);
        let active = status_when(&pair.source, NAME, "a status", |_| true).await;
        assert_eq!(active.topics[0].problems, []);
    }
    assert_eq!(read_to_end(&pair.target, "t", 0, &[]), numbers(0..7));
}

#[tokio::test]
async fn a_forced_promotion_names_its_losses_and_the_old_cluster_keeps_them() {
    let mut pair = mirrored().await;
    pair.source.kill();
    let status = pair.status().await;
    assert_eq!((status.state, status.lag), (MirrorState::Unknown, None));
    assert_eq!(status.problems[0].reason, "SourceUnreachable");
    wait_for_metric(&pair.target, "source_up", 0);

    Box::pin(admin(&pair.target).pause_mirror(NAME))
        .await
        .unwrap();
    pair.source.start_again();
    append(&pair.source, "t", 3..5);
    pair.status_when("the lag", |it| it.lag == Some(2)).await;
    pair.source.kill();
    let losses = pair.force(&["t"]).await.topics[0].losses();
    assert!(losses[0].contains("offsets 3 to 4"), "{losses:?}");
    assert_eq!(write(&pair.target, "t"), Ok(3));

    pair.source.start_again();
    let pair = turned(pair);
    pair.mirror(&["t"]).await;
    wait_for_reason(&pair, "t", "Diverged").await;
    assert_eq!(read_to_end(&pair.target, "t", 0, &[]), numbers(0..5));
    let id = pair.status().await.topics[0].id;
    Box::pin(admin(&pair.target).recopy_mirror_topic(NAME, "t", id))
        .await
        .unwrap();
    pair.wait_in_sync("t").await;
    pair.assert_same_log("t", 0);
}

#[tokio::test]
async fn the_end_of_a_chain_is_promoted_only_after_its_middle() {
    let Pair {
        source: origin,
        target: source,
    } = mirrored().await;
    let pair = Pair {
        source,
        target: setup().start(),
    };
    let middle = admin(&pair.source);
    let end = admin(&pair.target);
    let topics = ["t".to_owned()];
    Box::pin(middle.pause_mirror(NAME)).await.unwrap();
    append(&origin, "t", 3..5);
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    for admin in [&middle, &end] {
        Box::pin(admin.promote_mirror_topics(NAME, &topics, Promotion::Confirmed))
            .await
            .unwrap();
    }
    wait_for_reason(&pair, "t", "SourceIsCopy").await;
    Box::pin(middle.resume_mirror(NAME)).await.unwrap();
    pair.wait_for_state(&["t"], MirrorState::Promoted).await;
    assert_eq!(read_to_end(&pair.target, "t", 0, &[]), numbers(0..5));
}
