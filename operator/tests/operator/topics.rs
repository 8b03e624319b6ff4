//! KafkaTopics: from resources to topics, and back into their statuses.
#![allow(clippy::unwrap_used)]

use serde_json::json;

use super::topic_world::{World, reason};

#[tokio::test(start_paused = true)]
async fn a_topic_is_created_grows_and_is_deleted_with_its_resource() {
    let mut world = World::new();
    let status = world.apply("orders", json!({ "partitions": 6 })).await;
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(
        (&status["partitions"], &status["replicationFactor"]),
        (&json!(6), &json!(3))
    );
    assert_eq!(status["leaders"], json!({ "0": 2, "1": 2, "2": 2 }));

    let status = world.apply("orders", json!({ "partitions": 9 })).await;
    assert_eq!(status["leaders"], json!({ "0": 3, "1": 3, "2": 3 }));

    world.delete("orders");
    world.sync().await.unwrap();
    assert_eq!(world.topics().await, Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn a_topic_stays_whose_resource_says_so_or_went_unseen() {
    let mut world = World::new();
    world
        .apply("kept", json!({ "deletionPolicy": "Retain" }))
        .await;
    world.apply("unseen", json!({})).await;
    world.delete("kept");
    // Another operator starts after `unseen` was deleted.
    world.sync().await.unwrap();
    world.delete_unseen("unseen");
    world.restart();
    world.sync().await.unwrap();
    assert_eq!(world.topics().await, ["kept", "unseen"]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_whose_resource_went_unseen_is_named_with_the_command_that_deletes_it() {
    let mut world = World::new();
    let described = |world: &World| {
        let cluster = world.server.cluster();
        let conditions = cluster["status"]["conditions"].as_array().cloned();
        let mut conditions = conditions.unwrap().into_iter();
        let found = conditions.find(|it| it["type"] == "TopicsDescribed");
        let found = found.unwrap();
        (found["status"].clone(), found["message"].to_string())
    };
    world.apply("orders", json!({})).await;
    assert_eq!(described(&world).0, "True");
    world.delete_unseen("orders");
    world.restart();
    world.sync().await.unwrap();
    let (status, message) = described(&world);
    assert_eq!(status, "False");
    assert!(
        message.contains("orders: ") && message.contains("--delete"),
        "{message}"
    );
    assert_eq!(world.topics().await, ["orders"]);
}

#[tokio::test(start_paused = true)]
async fn a_resource_that_a_new_list_lacks_as_after_a_restore_of_etcd_leaves_its_topic() {
    let mut world = World::new();
    world.apply("orders", json!({})).await;
    world.delete_unseen("orders");
    world.list_nothing();
    tokio::time::sleep(std::time::Duration::from_mins(1)).await;
    world.sync().await.unwrap();
    assert_eq!(world.topics().await, ["orders"]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_stays_when_its_cluster_has_gone_and_the_watch_does_not_know_yet() {
    let mut world = World::new();
    world.apply("orders", json!({})).await;
    world.delete("orders");
    world.server.delete_cluster();
    world.sync().await.unwrap();
    assert_eq!(world.topics().await, ["orders"]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_was_made_anew_is_not_deleted_for_its_predecessor() {
    let mut world = World::new();
    world.apply("orders", json!({})).await;
    world
        .brokers
        .existing
        .lock()
        .topics
        .get_mut("orders")
        .unwrap()
        .id = odradek_client::Uuid::from_u128(99);
    world.delete("orders");
    world.sync().await.unwrap();
    assert_eq!(world.topics().await, ["orders"]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_the_brokers_do_not_delete_is_announced_and_holds_up_no_other() {
    let mut world = World::new();
    world.apply("protected", json!({})).await;
    world.delete("protected");
    let status = world.apply("orders", json!({})).await;
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(world.topics().await, ["orders", "protected"]);
    let contents = world.server.events();
    let note = contents
        .iter()
        .find(|event| event["reason"] == "TopicNotDeleted");
    let note = note.expect("an event of the cluster")["note"].to_string();
    assert!(note.contains("is gone: it is protected"), "{note}");
}

#[tokio::test(start_paused = true)]
async fn what_the_brokers_refuse_is_in_the_status() {
    let mut world = World::new();
    let status = world
        .apply("orders", json!({ "config": { "no.such.key": 1 } }))
        .await;
    assert_eq!(reason(&status), "Refused");
    let message = status["conditions"][0]["message"].as_str().unwrap();
    assert!(message.contains("no.such.key is unknown"), "{message}");
}
