//! `replicationPath` and `leaderRacks` of KafkaTopics.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use odradek_operator::brokers::Brokers;
use serde_json::{Value, json};

use super::{
    api_server::ApiServer,
    real_brokers::RealBrokers,
    topic_world::{World, assert_stalled, condition, message, reason},
};

const RACKS: [&str; 3] = ["a", "b", "c"];

fn add_racks(world: &World) {
    let racks = RACKS.map(|it| Some(it.to_owned()));
    world.brokers.existing.lock().brokers = (0..).zip(racks).collect();
}

async fn config(world: &World<impl Brokers>) -> Value {
    let existing = world.read("orders").await;
    json!(existing.configs.get("orders").cloned().unwrap_or_default())
}

async fn set_change_and_remove(world: &mut World<impl Brokers>) {
    for (spec, expected) in [
        (
            json!({ "replicationPath": "bucket", "leaderRacks": ["a", "b"] }),
            json!({ "replication.path": "bucket", "leader.racks": "a,b" }),
        ),
        (
            json!({ "replicationPath": "direct", "leaderRacks": ["b", "a", "b"] }),
            json!({ "replication.path": "direct", "leader.racks": "b,a" }),
        ),
        (json!({ "leaderRacks": [] }), json!({})),
    ] {
        let status = world.apply("shop/orders", spec).await;
        assert_eq!(reason(&status), "TopicReady", "{status}");
        assert_eq!(config(world).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_fields_are_set_changed_and_removed() {
    let mut world = World::new();
    add_racks(&world);
    Box::pin(set_change_and_remove(&mut world)).await;
}

#[tokio::test]
async fn real_brokers_accept_the_fields() {
    fn relay(folder: &Path) -> String {
        format!("tier.relay.url=file://{}\n", folder.display())
    }
    let (_processes, brokers) = RealBrokers::start_in(&RACKS, relay).await;
    let mut world = World::with(ApiServer::default(), brokers);
    Box::pin(set_change_and_remove(&mut world)).await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_path_is_applied_once_the_cause_is_gone() {
    let mut world = World::new();
    world.apply("orders", json!({})).await;
    for name in ["orders", "shop/new"] {
        let status = world
            .apply(name, json!({ "replicationPath": "bucket" }))
            .await;
        assert_eq!(condition(&status, "Stalled")["reason"], "Refused");
        assert!(message(&status).contains("replication.path"), "{status}");
    }
    add_racks(&world);
    world.settle().await;
    for name in ["orders", "shop/new"] {
        assert_eq!(reason(&world.status(name)), "TopicReady");
    }
    assert_eq!(config(&world).await["replication.path"], "bucket");
}

#[tokio::test(start_paused = true)]
async fn config_may_repeat_a_field_but_not_contradict_it() {
    let mut world = World::new();
    for (path, racks, expected, text) in [
        (
            "bucket",
            "a,b",
            "InvalidSpecification",
            "spec.replicationPath",
        ),
        ("direct", "b,a", "InvalidSpecification", "spec.leaderRacks"),
        ("direct", "a, b", "TopicReady", ""),
    ] {
        let spec = json!({
            "replicationPath": "direct", "leaderRacks": ["a", "b"],
            "config": { "replication.path": path, "leader.racks": racks },
        });
        let status = world.apply("orders", spec).await;
        assert_eq!(reason(&status), expected, "{status}");
        assert!(message(&status).contains(text), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_same_racks_adopt_a_topic_and_only_in_its_namespace() {
    let mut world = World::new();
    world
        .create_by_client("orders", &[("leader.racks", "a,b")])
        .await;
    let status = world
        .apply("orders", json!({ "leaderRacks": ["b", "a"] }))
        .await;
    assert_stalled(&status, "TopicDiffers");
    assert!(
        message(&status).contains("leader.racks: \"a,b\""),
        "{status}"
    );
    let status = world
        .apply("orders", json!({ "leaderRacks": ["a", "b"] }))
        .await;
    assert_eq!(reason(&status), "TopicReady");
    let status = world
        .apply("shop/orders", json!({ "leaderRacks": ["c"] }))
        .await;
    assert_eq!(condition(&status, "Stalled")["status"], "True");
    assert_eq!(config(&world).await["leader.racks"], "a,b");
}

#[tokio::test(start_paused = true)]
async fn a_rack_without_a_broker_is_a_warning() {
    let mut world = World::new();
    add_racks(&world);
    for (rack, warns) in [("x", true), ("b", false)] {
        let status = world
            .apply("orders", json!({ "leaderRacks": [rack, "a"] }))
            .await;
        assert_eq!(reason(&status), "TopicReady");
        let warning = condition(&status, "Warning");
        assert_eq!(warning["reason"] == "LeaderRackMissing", warns, "{status}");
    }
}
