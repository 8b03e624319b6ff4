//! A KafkaTopic with a mistake harms only itself, and its status names the remedy. The cases run on
//! the brokers in memory and on real ones, so the two cannot differ unnoticed.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use http::StatusCode;
use odradek_operator::brokers::Brokers;
use serde_json::{Value, json};

use super::{
    api_server::ApiServer,
    real_brokers::RealBrokers,
    topic_world::{CLUSTER, World, assert_stalled, condition, message, path, reason},
};

#[tokio::test(start_paused = true)]
async fn mistakes_harm_no_other_topic_on_brokers_in_memory() {
    Box::pin(all_cases(&mut World::new())).await;
}

#[tokio::test]
async fn mistakes_harm_no_other_topic_on_real_brokers() {
    let (processes, brokers) = RealBrokers::start().await;
    Box::pin(all_cases(&mut World::with(ApiServer::default(), brokers))).await;
    let printed = processes.printed();
    assert!(!printed.contains(" ERROR "), "{printed}");
}

async fn all_cases(world: &mut World<impl Brokers>) {
    let status = world.apply("orders", json!({ "partitions": 2 })).await;
    assert_eq!(reason(&status), "TopicReady");
    bad_resources_are_stalled_beside_good_ones(world).await;
    a_bad_change_leaves_the_topic_as_it_is(world).await;
    an_existing_topic_shows_the_values_that_adopt_it(world).await;
    values_need_no_quotes(world).await;
    two_replicas_warn_and_can_become_one(world).await;
    a_refused_scale_down_takes_no_replicas_from_new_topics(world).await;
}

async fn bad_resources_are_stalled_beside_good_ones(world: &mut World<impl Brokers>) {
    let config = |key: &str, value: Value| json!({ "config": { key: value } });
    let name = |name: &str| json!({ "topicName": name });
    let long_name = "n".repeat(253);
    let invalid = "InvalidSpecification";
    let cases = [
        ("copy", name("orders"), "Conflict"),
        ("collides", name("a_b"), "Conflict"),
        ("internal", name("_.consumer.offsets"), "InvalidName"),
        (&long_name, json!({}), invalid),
        ("key", config("retention.hours", json!(1)), "Refused"),
        ("value", config("retention.ms", json!("1d")), "Refused"),
        ("empty", config("", json!(1)), "Refused"),
        ("long-key", config(&"k".repeat(70_000), json!(1)), invalid),
        (
            "own-field",
            json!({ "minInSyncReplicas": 2, "config": { "min.insync.replicas": 1 } }),
            invalid,
        ),
        (
            "above",
            json!({ "replicationFactor": 2, "config": { "min.insync.replicas": 3 } }),
            invalid,
        ),
        ("word", config("min.insync.replicas", json!("two")), invalid),
        ("unreadable", json!({ "partitions": "many" }), invalid),
        ("wide", json!({ "replicationFactor": 4 }), "TooFewBrokers"),
    ];
    for (resource, spec, _) in &cases {
        world.put(resource, spec.clone());
    }
    world.put("orders", json!({ "partitions": 3 }));
    let status = world.apply("a.b", config("retention.ms", json!(5))).await;
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(world.status("orders")["partitions"], 3);
    for (resource, _, expected) in &cases {
        assert_stalled(&world.status(resource), expected);
    }
    assert!(message(&world.status("unreadable")).contains("many"));
    for (resource, ..) in &cases {
        world.delete(resource);
    }
    world.settle().await;
    assert_eq!(world.topics().await, ["a.b", "orders"]);
}

async fn a_bad_change_leaves_the_topic_as_it_is(world: &mut World<impl Brokers>) {
    let retention = |value: Value| json!({ "config": { "retention.ms": value } });
    let mistakes = [
        (retention(json!("1d")), "Refused"),
        (json!({ "partitions": "many" }), "InvalidSpecification"),
    ];
    for (spec, expected) in mistakes {
        world.put("a.b", spec);
        world.apply("orders", retention(json!(7))).await;
        let status = world.status("a.b");
        assert_eq!(reason(&status), expected);
        assert_eq!(condition(&status, "Stalled")["status"], "True");
        for (topic, value) in [("a.b", "5"), ("orders", "7")] {
            let configs = world.read(topic).await.configs;
            assert_eq!(configs[topic]["retention.ms"], value);
        }
    }
    let notes = json!(world.server.events()).to_string();
    assert!(
        notes.contains("retention.ms went from 604800000 to 7,"),
        "{notes}"
    );
    let status = world.apply("a.b", retention(json!(6))).await;
    assert_eq!(reason(&status), "TopicReady");
}

async fn an_existing_topic_shows_the_values_that_adopt_it(world: &mut World<impl Brokers>) {
    let config = [
        ("cleanup.policy", "compact,delete"),
        ("min.insync.replicas", "1"),
        ("unclean.leader.election.enable", "false"),
    ];
    world.create_by_client("old", &config).await;
    let status = world.apply("old", json!({ "partitions": 4 })).await;
    assert_stalled(&status, "TopicDiffers");
    let values = &message(&status)[message(&status).find('{').unwrap()..];
    let spec: Value = serde_yaml::from_str(values).unwrap();
    assert_eq!([&spec["partitions"], &spec["replicationFactor"]], [1, 3]);
    assert_eq!(reason(&world.apply("old", spec).await), "TopicReady");
}

async fn values_need_no_quotes(world: &mut World<impl Brokers>) {
    let ratio = "min.cleanable.dirty.ratio";
    let unclean = "unclean.leader.election.enable";
    let spec = json!({ "config": { ratio: 0.5, unclean: false } });
    assert_eq!(reason(&world.apply("pasted", spec).await), "TopicReady");
    let config = &world.read("pasted").await.configs["pasted"];
    assert_eq!([&config[ratio], &config[unclean]], ["0.5", "false"]);
}

async fn two_replicas_warn_and_can_become_one(world: &mut World<impl Brokers>) {
    let status = world.apply("pair", json!({ "replicationFactor": 2 })).await;
    assert_eq!(reason(&status), "TopicReady");
    let warning = condition(&status, "Warning");
    assert_eq!(warning["reason"], "NoSpareReplica");
    let text = warning["message"].as_str().unwrap();
    assert!(text.contains("inherits min.insync.replicas=2"), "{text}");
    let mut events = world.server.events().into_iter();
    assert!(events.any(|it| it["reason"] == "NoSpareReplica" && it["type"] == "Warning"));

    let status = world.apply("pair", json!({ "replicationFactor": 1 })).await;
    assert_eq!(reason(&status), "BelowMinInSyncReplicas");
    let in_config = json!({ "replicationFactor": 2, "config": { "min.insync.replicas": "1" } });
    let status = world.apply("pair", in_config).await;
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(condition(&status, "Warning")["status"], "False");
    let inherited = json!({ "replicationFactor": 2 });
    let status = world.apply("pair", inherited).await;
    assert_eq!(condition(&status, "Warning")["reason"], "NoSpareReplica");
    let both = json!({ "replicationFactor": 1, "minInSyncReplicas": 1 });
    let status = world.apply("pair", both).await;
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(status["replicationFactor"], 1);
    assert_eq!(condition(&status, "Warning")["status"], "False");
}

async fn a_refused_scale_down_takes_no_replicas_from_new_topics(world: &mut World<impl Brokers>) {
    let wish = json!({ "spec": { "replicas": 1 } });
    world.server.patch(CLUSTER, wish);
    let status = world.apply("late", json!({})).await;
    assert_eq!(status["replicationFactor"], 3);
}

#[tokio::test(start_paused = true)]
async fn a_stopped_broker_does_not_lower_the_default_and_a_long_wait_is_stalled() {
    let mut world = World::new();
    world.apply("orders", json!({})).await;
    let wish = json!({ "spec": { "replicas": 1 }, "status": { "replicas": 2 } });
    world.server.patch(CLUSTER, wish);
    world.brokers.existing.lock().brokers.remove(&2);
    world.put("late", json!({}));
    for (minutes, stalled) in [(0, "False"), (9, "False"), (1, "True"), (60, "True")] {
        world.now += Duration::from_mins(minutes);
        world.restart();
        world.sync().await.unwrap();
        let status = world.status("late");
        assert_eq!(reason(&status), "WaitingForBrokers");
        assert_eq!(condition(&status, "Stalled")["status"], stalled);
    }
    assert!(message(&world.status("late")).contains("kubectl describe kafkacluster demo"));
    world.brokers.existing.lock().brokers.insert(2, None);
    world.settle().await;
    let status = world.status("late");
    assert_eq!(status["replicationFactor"], 3);
    assert!(status["waitingSince"].is_null());
}

#[tokio::test(start_paused = true)]
async fn a_status_that_cannot_be_read_or_written_holds_up_no_other() {
    let mut world = World::new();
    world.put("damaged", json!({}));
    let damage = json!({ "status": { "partitions": 1e30, "conditions": [{}] } });
    world.server.patch(&path("damaged"), damage);
    world.put("locked", json!({}));
    world.server.refuse("/locked/status", StatusCode::FORBIDDEN);
    let error = world.sync().await.unwrap_err().to_string();
    assert!(error.contains("default/locked"), "{error}");
    assert_eq!(reason(&world.status("damaged")), "TopicReady");
}
