//! Kafka's keys in `config` for the defaults that `topicDefaults` sets too.
#![allow(clippy::unwrap_used)]

use serde_json::json;

use super::{topic_world, world::World};

#[tokio::test(start_paused = true)]
async fn the_keys_have_the_effect_of_the_fields() {
    let fields = json!({ "partitions": 6, "replicationFactor": 2, "minInSyncReplicas": 1 });
    let world = World::new(json!({ "topicDefaults": fields })).await;
    let keys = json!({
        "num.partitions": "6", "default.replication.factor": 2, "min.insync.replicas": 1,
    });
    // The API server fills in `partitions: 1`.
    for fields in [fields, json!({ "partitions": 1 }), json!(null)] {
        world.change(json!({ "topicDefaults": fields, "config": keys }));
        assert!(world.settle().await.is_empty());
        assert_eq!(world.reason("Ready"), "AllBrokersReady");
    }
    topic_world::put(&world.server, "orders", json!({}));
    world.run_operator().await;
    let status = &world.server.get(&topic_world::path("orders")).unwrap()["status"];
    assert_eq!(
        [&status["partitions"], &status["replicationFactor"]],
        [6, 2]
    );

    world.change(json!({ "config": { "min.insync.replicas": 2 } }));
    assert!(world.settle().await.is_empty());
    assert_eq!(world.brokers.defaults.lock()["min.insync.replicas"], "2");
    world.assert_says("Warning", "NoSpareReplica", "2 replicas");
}

#[tokio::test]
async fn contradictions_and_impossible_values_are_refused() {
    for (key, value, expected) in [
        ("min.insync.replicas", json!(1), "minInSyncReplicas is 2"),
        ("num.partitions", json!(1), "partitions is 4"),
        ("num.partitions", json!("many"), "a whole number"),
        ("default.replication.factor", json!(0), "from 1 to 9"),
        ("default.replication.factor", json!(4), "lower it to 3"),
    ] {
        let world = World::new(json!({})).await;
        let fields = json!({ "partitions": 4, "minInSyncReplicas": 2 });
        world.change(json!({ "topicDefaults": fields, "config": { key: value } }));
        assert!(world.settle().await.is_empty());
        world.assert_says("Stalled", "InvalidSpecification", expected);
    }
}

#[tokio::test]
async fn durable_acks_come_and_go_without_a_restart() {
    const KEY: &str = "log.flush.interval.messages";
    let world = World::new(json!({})).await;
    for (is_on, value) in [(true, 1), (false, i64::MAX)] {
        world.change(json!({ "durableAcks": is_on }));
        assert!(world.settle().await.is_empty());
        assert_eq!(world.brokers.defaults.lock()[KEY], value.to_string());
    }
    assert_eq!(world.brokers.defaults.lock()["log.write.caching"], "true");
    world.change(json!({ "durableAcks": null }));
    assert!(world.settle().await.is_empty());
    assert_eq!(world.brokers.defaults.lock()["log.write.caching"], "false");
    world.change(json!({ "durableAcks": true, "config": { KEY: 100 } }));
    world.settle().await;
    assert_eq!(world.reason("Stalled"), "InvalidSpecification");
}

#[tokio::test]
async fn the_min_isr_of_a_higher_factor_applies_after_the_roll() {
    const KEY: &str = "min.insync.replicas";
    let world = World::new(json!({ "topicDefaults": { "replicationFactor": 2 } })).await;
    let higher = json!({ "replicationFactor": 3 });
    world.change(json!({ "topicDefaults": higher, "rollout": { "paused": true } }));
    for _ in 0..3 {
        assert!(world.reconcile().await.is_empty());
    }
    assert_eq!(world.brokers.defaults.lock()[KEY], "1");
    world.change(json!({ "rollout": { "paused": false } }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(world.brokers.defaults.lock()[KEY], "2");
}

#[tokio::test]
async fn no_default_of_one_replica_outlasts_a_small_cluster() {
    let keys = ["default.replication.factor", "min.insync.replicas"];
    let one = json!({ "replicationFactor": 1, "minInSyncReplicas": 1 });
    for (spec, expected) in [
        (json!({ "replicas": 3 }), [Some("3"), Some("2")]),
        (json!({ "replicas": 1 }), [None, None]),
        (json!({ "replicas": 2 }), [Some("3"), None]),
        (
            json!({ "replicas": 1, "topicDefaults": one }),
            [Some("1"); 2],
        ),
    ] {
        let world = World::new(spec.clone()).await;
        world.change(json!({ "replicas": 3 }));
        world.reconcile().await;
        let found = keys.map(|it| world.broker_property(it));
        assert_eq!(found.each_ref().map(Option::as_deref), expected, "{spec}");
    }
}
