//! A topic goes only when somebody meant that, and an Event says so.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use http::StatusCode;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    definitions::CREATED,
    topic_namespaces::OWNERS,
    topic_world::{CLUSTER, World, condition, path, reason},
};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const CHECKPOINT: &str = "/api/v1/namespaces/default/configmaps/demo-kafka-topic-deletions";

/// A cluster with these topics and this `spec.topicDeletion`, by default with a minute of grace.
async fn cluster(policy: Value, topics: &[&str]) -> World {
    let mut world = World::new();
    set_policy(&world, json!({ "gracePeriodSeconds": 60 }));
    set_policy(&world, policy);
    for topic in topics {
        world.put(topic, json!({}));
        world.server.patch(
            &path(topic),
            json!({ "metadata": { "creationTimestamp": CREATED } }),
        );
    }
    world.settle().await;
    world
}

fn at_once() -> Value {
    json!({ "gracePeriodSeconds": 0 })
}

fn set_policy(world: &World, policy: Value) {
    let spec = Value::from_iter([("topicDeletion", policy)]);
    world.server.patch(CLUSTER, json!({ "spec": spec }));
}

/// The topics after so many more seconds.
async fn after(world: &mut World, seconds: u64) -> Vec<String> {
    world.now += Duration::from_secs(seconds);
    sleep(Duration::from_secs(seconds)).await;
    world.settle().await;
    world.topics().await
}

/// The topics that the cluster's Events of this reason name.
fn named(world: &World, reason: &str) -> Vec<String> {
    let mut events = world.server.events();
    events.retain(|it| it["reason"] == reason && it["regarding"]["kind"] == "KafkaCluster");
    let lists = events
        .iter()
        .filter_map(|it| it["note"].as_str()?.rsplit(": ").next());
    lists
        .flat_map(|it| it.split(", "))
        .map(str::to_owned)
        .collect()
}

fn pending(world: &World) -> Value {
    condition(&world.server.cluster()["status"], "TopicDeletionPending")
}

/// The patch of the command in the condition.
fn confirmation(world: &World) -> Value {
    let pending = pending(world);
    assert_eq!(pending["reason"], "ConfirmationRequired");
    let last = pending["message"].as_str().unwrap().rsplit(' ').next();
    let (key, token) = last.unwrap().split_once('=').unwrap();
    json!({ "metadata": { "annotations": { key: token } } })
}

#[tokio::test(start_paused = true)]
async fn a_deletion_with_cascade_orphan_keeps_the_topic() {
    let mut world = cluster(at_once(), &["a", "b"]).await;
    let orphan = json!({ "metadata": { "finalizers": ["orphan"] } });
    world.server.patch(&path("a"), orphan);
    world.delete("a");
    world.delete("b");
    world.settle().await;
    assert_eq!(after(&mut world, 10).await, ["a"]);
    let status = world.server.cluster()["status"].to_string();
    assert!(status.contains("kubectl -n default exec"), "{status}");
}

#[tokio::test(start_paused = true)]
async fn a_deleted_crd_deletes_no_topic_and_new_resources_adopt_them() {
    for (has_rights, is_replaced) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut world = cluster(at_once(), &["a", "shop/b"]).await;
        let id = world.status("shop/b")["topicId"].clone();
        world.server.terminate_crd("kafkatopics");
        world.delete("a");
        world.delete("shop/b");
        if !has_rights {
            world.server.hide_crds();
        }
        if is_replaced {
            world.server.reinstall_crd("kafkatopics");
        }
        if is_replaced && !has_rights {
            world.resources.interrupt();
        }
        world.settle().await;
        assert_eq!(named(&world, "TopicsRetained"), ["a", "b"]);
        world.server.reinstall_crd("kafkatopics");
        assert_eq!(after(&mut world, 3600).await, ["a", "b"]);
        assert_eq!(world.apply("shop/b", json!({})).await["topicId"], id);
        world.delete("shop/b");
        assert_eq!(after(&mut world, 0).await, ["a"]);
    }
}

#[tokio::test(start_paused = true)]
async fn retained_topics_are_announced_after_the_crd_is_gone() {
    let mut world = cluster(at_once(), &["a"]).await;
    world.server.terminate_crd("kafkatopics");
    world.delete("a");
    world.server.refuse("/kafkatopics", StatusCode::NOT_FOUND);
    world.settle().await;
    assert_eq!(named(&world, "TopicsRetained"), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_grace_period_outlasts_the_operator_and_a_lower_value_and_ends_with_a_new_resource() {
    let mut world = cluster(json!({ "gracePeriodSeconds": 100 }), &["a", "b", "c", "d"]).await;
    let id = world.status("a")["topicId"].clone();
    for topic in ["a", "b", "c", "d"] {
        world.delete(topic);
    }
    world.settle().await;
    assert_eq!(pending(&world)["reason"], "GracePeriod");
    world.restart();
    set_policy(&world, at_once());
    assert_eq!(world.apply("a", json!({})).await["topicId"], id);
    assert_eq!(after(&mut world, 99).await.len(), 4);
    // The watch has not reported `b` yet, and `c` is another topic now.
    super::topic_world::put(&world.server, "b", json!({}));
    world.brokers.existing.lock().topics.remove("c");
    world.create_by_client("c", &[]).await;
    assert_eq!(after(&mut world, 1).await, ["a", "b", "c"]);
    assert_eq!(named(&world, "TopicDeletionCancelled"), ["a", "b"]);
    assert_eq!(named(&world, "DeletingTopics"), ["d"]);
    assert_eq!(pending(&world)["status"], "False");
    assert_eq!(world.server.get(CHECKPOINT), None);
}

#[tokio::test(start_paused = true)]
async fn a_slow_prune_waits_and_a_confirmation_covers_no_later_deletion() {
    let mut world = cluster(json!({ "confirmAbove": 1 }), &["a", "b", "c", "d", "e"]).await;
    for topic in ["a", "b"] {
        world.delete(topic);
        after(&mut world, 20).await;
    }
    let outdated = confirmation(&world);
    world.delete("c");
    world.settle().await;
    world.server.patch(CLUSTER, outdated);
    world.restart();
    assert_eq!(after(&mut world, 600).await.len(), 5);
    world.server.patch(CLUSTER, confirmation(&world));
    world.delete("d");
    world.delete("e");
    world.settle().await;
    assert_eq!(after(&mut world, 600).await, ["d", "e"]);
    // The rest of a wrong prune does not slip under the limit.
    world.put("d", json!({}));
    assert_eq!(after(&mut world, 600).await, ["d", "e"]);
}

#[tokio::test(start_paused = true)]
async fn a_deletion_beside_strimzi_waits_for_a_confirmation_also_after_strimzi_is_gone() {
    for policy in [at_once(), json!({ "confirmAbove": 10 })] {
        let mut world = cluster(policy, &["a", "shop/b", "c"]).await;
        let id = world.status("a")["topicId"].clone();
        world.server.install_strimzi();
        world.delete("a");
        world.delete("shop/b");
        world.settle().await;
        world.server.remove_strimzi();
        world.restart();
        assert_eq!(after(&mut world, 600).await, ["a", "b", "c"]);
        assert!(
            pending(&world)
                .to_string()
                .contains("in place of Strimzi's")
        );
        assert_eq!(world.apply("a", json!({})).await["topicId"], id);
        world.server.patch(CLUSTER, confirmation(&world));
        assert_eq!(after(&mut world, 0).await, ["a", "c"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_ignores_strimzi_deletes_topics_as_usual() {
    let mut world = cluster(at_once(), &["a"]).await;
    world.server.install_strimzi();
    let annotations = json!({ "kafka.odradek.io/ignore-strimzi": "true" });
    world.server.patch(
        CLUSTER,
        json!({ "metadata": { "annotations": annotations } }),
    );
    world.delete("a");
    assert!(after(&mut world, 0).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_deleted_checkpoint_returns_and_an_old_or_copied_one_deletes_nothing() {
    let mut world = cluster(json!({}), &["a"]).await;
    world.delete("a");
    world.settle().await;
    world.server.delete(CHECKPOINT);
    world.settle().await;
    let backup = world.server.get(CHECKPOINT).unwrap();
    world
        .apply("a", json!({ "deletionPolicy": "Retain" }))
        .await;
    world.delete("a");
    world.server.put(MAPS, backup.clone());
    assert_eq!(after(&mut world, 60).await, ["a"]);
    assert_eq!(world.server.get(CHECKPOINT), None);

    let mut copy = backup.clone();
    copy["data"]["clusterUid"] = "another".into();
    for (map, age, expected) in [
        (copy, 0, "NoPendingDeletions"),
        (backup, 7200, "ConfirmationRequired"),
    ] {
        world.server.put(MAPS, map);
        world.restart();
        assert_eq!(after(&mut world, age).await, ["a"]);
        assert_eq!(pending(&world)["reason"], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_copy_leaves_the_topic_even_if_the_owners_were_deleted() {
    let mut world = cluster(at_once(), &["shop/a"]).await;
    let status = json!({ "status": world.status("shop/a") });
    for copy in ["a", "bank/a", "shop/copy"] {
        world.server.delete(OWNERS);
        world.put(copy, json!({ "topicName": "a" }));
        world.server.patch(&path(copy), status.clone());
        world.delete(copy);
        world.settle().await;
        assert_eq!(
            world.status("shop/a")["topicId"],
            status["status"]["topicId"]
        );
        assert_eq!(reason(&world.status("shop/a")), "TopicReady");
    }
}

#[tokio::test(start_paused = true)]
async fn a_few_events_name_each_of_a_thousand_deleted_topics() {
    let names: Vec<_> = (0..1000).map(|it| format!("topic-{it:04}")).collect();
    let topics: Vec<_> = names.iter().map(String::as_str).collect();
    let mut world = cluster(json!({ "confirmAbove": 10 }), &topics).await;
    let before = world.server.events().len();
    for topic in topics {
        world.delete(topic);
    }
    world.settle().await;
    world.restart();
    world.server.patch(CLUSTER, confirmation(&world));
    assert!(after(&mut world, 60).await.is_empty());
    after(&mut world, 60).await;
    assert_eq!(named(&world, "DeletingTopics"), names);
    assert!(named(&world, "TopicsDeletedExternally").is_empty());
    assert!(world.server.events().len() < before + 40);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_a_client_deletes_is_announced_but_not_one_that_a_broker_lists_late() {
    let mut world = cluster(at_once(), &["a", "b"]).await;
    world.create_by_client("c", &[]).await;
    world.create_by_client("late", &[]).await;
    world.restart();
    for topic in ["a", "b", "c"] {
        world.brokers.existing.lock().topics.remove(topic);
        world.settle().await;
    }
    let late = world.brokers.existing.lock().topics.remove_entry("late");
    world.settle().await;
    world.brokers.existing.lock().topics.extend(late);
    after(&mut world, 5).await;
    assert_eq!(named(&world, "TopicsDeletedExternally"), ["a", "b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn a_kafkatopic_warns_for_a_week_that_its_topic_was_created_again() {
    let mut world = cluster(at_once(), &["a", "shop/b", "c", "d"]).await;
    let warned = |world: &World| {
        ["a", "shop/b", "c", "d"]
            .map(|it| condition(&world.status(it), "Warning")["reason"] == "TopicRecreated")
    };
    world
        .brokers
        .existing
        .lock()
        .topics
        .retain(|it, _| it == "d");
    world.create_by_client("c", &[]).await;
    world
        .create_by_client("a", &[("retention.ms", "1000")])
        .await;
    for seconds in [0, 6 * 86_400] {
        world.restart();
        after(&mut world, seconds).await;
        assert_eq!(warned(&world), [true, true, true, false]);
    }
    let mut events = world.server.events();
    events.retain(|it| it["reason"] == "TopicRecreated" && it["regarding"]["namespace"] == "shop");
    assert_eq!(events.len(), 1);
    after(&mut world, 86_400).await;
    assert_eq!(warned(&world), [false; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_shorter_retention_is_announced_whoever_sets_it() {
    let mut world = cluster(at_once(), &["a", "b"]).await;
    world.create_by_client("c", &[]).await;
    for (topic, days) in [("a", 1), ("b", 20)] {
        world
            .apply(
                topic,
                json!({ "config": { "retention.ms": days * 86_400_000 } }),
            )
            .await;
    }
    let config = [("retention.ms".to_owned(), "1".to_owned())];
    world
        .brokers
        .existing
        .lock()
        .configs
        .insert("c".to_owned(), config.into());
    world.settle().await;
    assert_eq!(named(&world, "RetentionReduced"), ["a", "c"]);
}

/// Lets a broker report that a client has just deleted records of these topics.
fn purge(world: &World, broker: i32, topics: &[&str]) {
    let mut reports = world.brokers.record_deletions.lock();
    let report = reports.entry(format!("broker-{broker}:9644")).or_default();
    let at_ms = world.now.as_millisecond();
    report
        .topics
        .extend(topics.iter().map(|it| ((*it).to_owned(), at_ms)));
}

#[tokio::test(start_paused = true)]
async fn deleted_records_are_announced_once_also_if_the_operator_was_down() {
    let mut world = cluster(at_once(), &["a", "b"]).await;
    purge(&world, 0, &["a"]);
    purge(&world, 2, &["a", "c"]);
    world.restart();
    for is_silent in [false, true, false] {
        *world.brokers.silent.lock() = is_silent;
        after(&mut world, 700).await;
        assert_eq!(named(&world, "RecordsDeleted"), ["a", "c"]);
    }
    purge(&world, 0, &["b"]);
    after(&mut world, 700).await;
    let mut topics = named(&world, "RecordsDeleted");
    topics.sort();
    assert_eq!(topics, ["a", "b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn constant_purges_cause_an_event_in_ten_minutes_and_those_of_streams_none() {
    let mut world = cluster(at_once(), &["a"]).await;
    let topics = [
        "a",
        "app-counts-repartition",
        "app-join-subscription-registration-topic",
        "app-join-subscription-response-topic",
        "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic",
    ];
    for _ in 0..5 {
        purge(&world, 1, &topics);
        after(&mut world, 30).await;
        assert_eq!(named(&world, "RecordsDeleted"), ["a"]);
    }
    after(&mut world, 600).await;
    assert_eq!(named(&world, "RecordsDeleted"), ["a", "a"]);
}

#[tokio::test(start_paused = true)]
async fn by_default_a_topic_outlives_its_resource_by_a_day_and_returns_with_it() {
    let applied = json!({ "kubectl.kubernetes.io/last-applied-configuration": "{}" });
    // The second one is the default that an earlier CRD has stored.
    for policy in [Value::Null, json!({ "gracePeriodSeconds": 60 })] {
        let mut world = cluster(at_once(), &["a", "shop/b"]).await;
        set_policy(&world, policy);
        world
            .server
            .patch(CLUSTER, json!({ "metadata": { "annotations": applied } }));
        let id = world.status("shop/b")["topicId"].clone();
        world.delete("a");
        world.delete("shop/b");
        world.settle().await;
        assert_eq!(pending(&world)["reason"], "GracePeriod");
        assert_eq!(after(&mut world, 86_000).await, ["a", "b"]);
        assert_eq!(world.apply("shop/b", json!({})).await["topicId"], id);
        assert_eq!(after(&mut world, 400).await, ["b"]);
    }
}
