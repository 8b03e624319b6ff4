//! KafkaTopics whose topics come from the backup.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use odradek_client::admin::restores::RestoreSource;
use odradek_operator::brokers::Backups;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    api_server::ApiServer,
    real_brokers::{HOST, RealBrokers},
    topic_namespaces::OWNERS,
    topic_world::{World, assert_stalled, condition, message, reason},
};

/// The time of the restore point that [`deleted`] makes.
const FIRST: &str = "1970-01-01T00:00:01Z";

/// Only the backup has the topic of this resource.
async fn deleted(resource: &str, spec: Value) -> World {
    let mut world = World::new();
    world.apply(resource, spec).await;
    world.brokers.back_up(1);
    world.delete(resource);
    world.settle().await;
    assert!(world.topics().await.is_empty());
    world
}

impl World {
    fn restores(&self) -> usize {
        self.brokers.backup.lock().restores.len()
    }

    /// The reason and the message after one reconciliation.
    async fn next(&mut self, resource: &str) -> String {
        self.sync().await.unwrap();
        let status = self.status(resource);
        format!("{} {}", reason(&status), message(&status))
    }
}

#[tokio::test(start_paused = true)]
async fn status_and_events_show_the_progress_the_problems_and_the_losses() {
    let mut world = deleted("pay", json!({ "partitions": 2 })).await;
    let backup = world.brokers.backup.clone();
    backup.lock().is_slow = true;
    world.put("pay", json!({ "restore": {} }));
    world.next("pay").await;
    backup.lock().restores[0].copied_offsets = 50;
    let expected = format!("Restoring restoring the topic pay as of {FIRST}: 25 % are copied");
    assert!(world.next("pay").await.starts_with(&expected));
    backup.lock().restores[0].problems = vec!["the store fails".to_owned()];
    assert!(world.next("pay").await.ends_with("the store fails"));
    world.now += Duration::from_mins(10);
    world.next("pay").await;
    assert_stalled(&world.status("pay"), "RestoreBlocked");

    backup.lock().restores[0].losses = vec!["offset 7 is lost".to_owned()];
    backup.lock().restores[0].done_partitions = 2;
    world.settle().await;
    let status = world.status("pay");
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(
        condition(&status, "Warning")["message"],
        "RestoreIncomplete: offset 7 is lost"
    );
    let events = world.server.events();
    for reason in [
        "Restoring",
        "RestoreBlocked",
        "Restored",
        "RestoreIncomplete",
    ] {
        assert!(events.iter().any(|it| it["reason"] == reason), "{reason}");
    }
    assert_eq!(backup.lock().commits, 0);
}

#[tokio::test(start_paused = true)]
async fn a_manifest_that_keeps_the_field_restores_records_and_offsets_once() {
    let mut world = deleted("shop/pay", json!({})).await;
    world.brokers.backup.lock().is_group_active = true;
    let mut spec = json!({ "restore": { "groupOffsets": true } });
    world.put("shop/pay", spec.clone());
    assert!(world.next("shop/pay").await.contains("a group has members"));
    world.brokers.backup.lock().is_group_active = false;
    world.settle().await;
    spec["partitions"] = json!(2);
    world.restart();
    assert_eq!(world.apply("shop/pay", spec).await["partitions"], 2);
    world.brokers.existing.lock().topics.clear();
    world.settle().await;
    assert_eq!(reason(&world.status("shop/pay")), "TopicReady");
    assert_eq!(world.restores(), 1);
    assert_eq!(world.brokers.backup.lock().commits, 1);
}

#[tokio::test(start_paused = true)]
async fn a_restore_that_fails_or_is_cancelled_leaves_no_empty_topic() {
    let mut world = deleted("pay", json!({})).await;
    for (restore, expected) in [
        (json!({ "topicName": "other" }), "RestoreRefused"),
        (json!({ "time": "1970-01-01T00:00:00Z" }), "RestoreRefused"),
        (json!({ "time": "2999-01-01T00:00:00Z" }), "RestoreRefused"),
        (json!({ "time": "yesterday" }), "InvalidSpecification"),
        (json!({ "topicId": "x" }), "InvalidSpecification"),
        (json!({ "groupOffsets": 7 }), "InvalidSpecification"),
    ] {
        assert_stalled(
            &world.apply("pay", json!({ "restore": restore })).await,
            expected,
        );
        assert!(world.topics().await.is_empty());
    }
    world.put("pay", json!({ "restore": {} }));
    world.next("pay").await;
    world.brokers.existing.lock().topics.clear();
    world.settle().await;
    assert_stalled(&world.status("pay"), "RestoreCancelled");
    assert!(world.topics().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_store_that_hangs_stops_no_other_topic() {
    let mut world = deleted("pay", json!({})).await;
    world.brokers.backup.lock().hangs = true;
    world.put("pay", json!({ "restore": {} }));
    world.put("other", json!({}));
    assert!(world.next("pay").await.starts_with("RestoreBlocked"));
    assert_eq!(reason(&world.status("other")), "TopicReady");
    assert_eq!(world.topics().await, ["other"]);
}

#[tokio::test(start_paused = true)]
async fn a_recreated_topic_is_not_overwritten_and_the_old_one_keeps_its_owner() {
    let mut world = deleted("shop/pay", json!({})).await;
    let id = world.apply("shop/pay", json!({})).await["topicId"].clone();
    world.brokers.back_up(2);
    let spec = json!({ "restore": { "topicName": "pay", "time": FIRST } });
    let status = world.apply("shop/pay", spec.clone()).await;
    assert_stalled(&status, "TopicExists");
    assert_eq!(status["topicId"], id);

    world.restart();
    for other in ["bank/a", "b"] {
        let status = world.apply(other, spec.clone()).await;
        assert_stalled(&status, "RestoreNotAllowed");
        assert!(!message(&status).contains("shop"));
    }
    let status = world.apply("shop/copy", spec).await;
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(status["restore"]["time"], FIRST);
    assert_eq!(world.topics().await, ["copy", "pay"]);

    world.delete("shop/copy");
    let later = json!({ "restore": { "topicName": "pay", "time": "1970-01-01T00:00:02Z" } });
    assert_stalled(&world.apply("shop/copy", later).await, "TopicExists");
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_of_a_name_gets_the_old_records_only_with_a_grant() {
    let mut world = deleted("shop/pay", json!({})).await;
    world
        .server
        .patch(OWNERS, json!({ "data": { "pay": "bank" } }));
    let status = world.apply("bank/pay", json!({ "restore": {} })).await;
    assert_stalled(&status, "RestoreNotAllowed");
    let patch = message(&status).rsplit('\'').nth(1).unwrap();
    world
        .server
        .patch(OWNERS, serde_json::from_str(patch).unwrap());
    world.settle().await;
    assert_eq!(reason(&world.status("bank/pay")), "TopicReady");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_without_other_namespaces_needs_no_record() {
    let mut world = deleted("pay", json!({})).await;
    world.server.delete(OWNERS);
    world
        .server
        .put_cluster(json!({ "replicas": 3, "topicDeletion": { "gracePeriodSeconds": 0 } }));
    assert_eq!(
        reason(&world.apply("pay", json!({ "restore": {} })).await),
        "TopicReady"
    );
}

#[tokio::test(start_paused = true)]
async fn neither_the_config_nor_a_deletion_destroys_a_topic_that_is_not_adopted() {
    let mut world = deleted("shop/pay", json!({ "config": { "retention.ms": 50 } })).await;
    let spec = |ms: i64| json!({ "restore": {}, "config": { "retention.ms": ms } });
    let status = world.apply("shop/pay", spec(1)).await;
    assert_stalled(&status, "TopicDiffers");
    assert!(message(&status).contains("set retention.ms to 50"));
    assert_stalled(&world.apply("shop/pay", json!({})).await, "TopicDiffers");
    world.delete("shop/pay");
    world.settle().await;
    assert_eq!(world.read("pay").await.configs["pay"]["retention.ms"], "50");

    for ms in [60, 1] {
        assert_eq!(
            reason(&world.apply("shop/pay", spec(ms)).await),
            "TopicReady"
        );
        assert_eq!(
            world.read("pay").await.configs["pay"]["retention.ms"],
            ms.to_string()
        );
    }
    assert_eq!(world.restores(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_late_deletion_of_the_old_resource_spares_a_restored_topic() {
    let mut world = World::new();
    world.apply("pay", json!({})).await;
    world.brokers.back_up(1);
    world.brokers.existing.lock().topics.clear();
    world.brokers.restore(HOST, &pay(), "pay").await.unwrap();
    world.delete("pay");
    world.settle().await;
    assert_eq!(world.topics().await, ["pay"]);
}

fn pay() -> RestoreSource {
    RestoreSource {
        name: "pay".to_owned(),
        ..RestoreSource::default()
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_that_is_killed_after_any_write_restores_once() {
    for (writes, resource) in (0..6).flat_map(|it| [(it, "shop/pay"), (it, "shop/copy")]) {
        let mut world = deleted("shop/pay", json!({})).await;
        let restore = json!({ "topicName": "pay", "time": FIRST, "groupOffsets": true });
        world.put(resource, json!({ "restore": restore, "partitions": 2 }));
        world.server.die_after(Some(writes));
        let _ = world.sync().await;
        world.server.die_after(None);
        world.restart();
        world.settle().await;
        let status = world.status(resource);
        assert_eq!(reason(&status), "TopicReady", "{writes} {resource}");
        assert_eq!(status["restore"]["groups"], 1);
        assert_eq!(world.restores(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn real_brokers_restore_the_topic_of_a_deleted_resource() {
    let (processes, brokers) = RealBrokers::start_with(|folder| {
        format!(
            "tier.url=file://{}/bucket\ntier.backup.interval.ms=200\n",
            folder.display()
        )
    })
    .await;
    let mut world = World::with(ApiServer::default(), brokers);
    let config = json!({ "cleanup.policy": "compact" });
    let old = world
        .apply("shop/pay", json!({ "partitions": 2, "config": config }))
        .await;
    let deadline = Instant::now() + Duration::from_mins(1);
    while let Err(error) = world.brokers.find_backup(HOST, &pay()).await {
        assert!(
            Instant::now() < deadline,
            "{error}\n{}",
            processes.printed()
        );
        sleep(Duration::from_millis(50)).await;
    }
    world.delete("shop/pay");
    world.settle().await;
    world.put("shop/never", json!({ "restore": {} }));
    world.put(
        "shop/pay",
        json!({ "config": config, "restore": { "groupOffsets": true } }),
    );
    while reason(&world.status("shop/pay")) != "TopicReady" {
        assert!(Instant::now() < deadline, "{}", world.status("shop/pay"));
        world.settle().await;
    }
    let status = world.status("shop/pay");
    assert_eq!(status["partitions"], 2);
    assert_eq!(status["restore"]["topicId"], old["topicId"]);
    assert_stalled(&world.status("shop/never"), "RestoreRefused");
}
