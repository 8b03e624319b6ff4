//! KafkaTopics in application namespaces: no namespace gets the topic of another one.
#![allow(clippy::unwrap_used)]

use std::{sync::Arc, time::Duration};

use http::StatusCode;
use odradek_operator::run::Scope;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    api_server::ApiServer,
    brokers::MemoryBrokers,
    operator,
    topic_world::{CLUSTER, World, assert_stalled, condition, message, path, put, reason},
};

pub(crate) const OWNERS: &str = "/api/v1/namespaces/default/configmaps/demo-kafka-topic-owners";

/// `owner` has the topic `pay.in`. Returns its id too.
async fn owned_by(owner: &str) -> (World, Value) {
    let mut world = World::new();
    let status = world.apply(owner, json!({ "topicName": "pay.in" })).await;
    assert_eq!(reason(&status), "TopicReady");
    (world, status["topicId"].clone())
}

/// A resource tries everything to get `pay.in`, and is deleted.
async fn intrude(world: &mut World, intruder: &str, id: &Value) {
    let before = format!("{:?}", world.read("pay.in").await);
    let differs = json!({ "topicName": "pay.in", "config": { "retention.ms": 1 } });
    let specs = [
        json!({ "topicName": "pay.in" }),
        json!({ "topicName": "pay_in" }),
        differs,
    ];
    let forgery = json!({
        "metadata": { "creationTimestamp": "2000-01-01T00:00:00Z" },
        "status": { "topicId": id },
    });
    for spec in specs {
        world.put(intruder, spec);
        world.server.patch(&path(intruder), forgery.clone());
        world.restart();
        world.settle().await;
        let status = world.status(intruder);
        assert_stalled(&status, "Conflict");
        assert!(status["topicId"].is_null());
        let is_guest = intruder.contains('/');
        assert!(!is_guest || !message(&status).contains("shop"), "{status}");
        world.server.patch(&path(intruder), forgery.clone());
        world.delete(intruder);
        world.settle().await;
    }
    assert_eq!(format!("{:?}", world.read("pay.in").await), before);
}

#[tokio::test(start_paused = true)]
async fn a_namespace_creates_changes_and_deletes_its_own_topic() {
    let (mut world, id) = owned_by("shop/pay").await;
    let entry = format!("shop id={}", id.as_str().unwrap());
    assert_eq!(world.server.get(OWNERS).unwrap()["data"]["pay.in"], entry);
    let spec = json!({ "topicName": "pay.in", "partitions": 4 });
    assert_eq!(world.apply("shop/pay", spec).await["partitions"], 4);
    // A resource of the same name in another namespace is another resource.
    assert_eq!(
        reason(&world.apply("bank/pay", json!({})).await),
        "TopicReady"
    );
    // Another namespace cannot prevent the deletion either.
    world.put("bank/lurks", json!({ "topicName": "pay.in" }));
    world.delete("shop/pay");
    world.settle().await;
    assert_eq!(world.topics().await, ["pay"]);
}

#[tokio::test(start_paused = true)]
async fn no_namespace_gets_a_topic_that_is_managed_retained_or_deleted() {
    for (owner, intruder) in [("shop/a", "bank/a"), ("a", "bank/a"), ("shop/a", "a")] {
        let (mut world, id) = owned_by(owner).await;
        intrude(&mut world, intruder, &id).await;
        assert_eq!(reason(&world.status(owner)), "TopicReady");

        let retained = json!({ "topicName": "pay.in", "deletionPolicy": "Retain" });
        world.apply(owner, retained).await;
        world.delete(owner);
        intrude(&mut world, intruder, &id).await;
        let status = world.apply(owner, json!({ "topicName": "pay.in" })).await;
        assert_eq!(status["topicId"], id);

        world.delete(owner);
        world.settle().await;
        assert!(world.topics().await.is_empty());
        intrude(&mut world, intruder, &id).await;
        let status = world.apply(owner, json!({ "topicName": "pay.in" })).await;
        assert_eq!(reason(&status), "TopicReady");
    }
}

#[tokio::test(start_paused = true)]
async fn the_name_of_a_deleted_topic_is_free_after_a_week() {
    let (mut world, _) = owned_by("shop/pay").await;
    world.delete("shop/pay");
    world.put("bank/pay", json!({ "topicName": "pay.in" }));
    for (days, expected) in [(0, "Conflict"), (6, "Conflict"), (1, "TopicReady")] {
        world.now += Duration::from_hours(24 * days);
        world.settle().await;
        assert_eq!(reason(&world.status("bank/pay")), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_of_a_client_is_adopted_only_after_the_cluster_owner_gives_it() {
    let mut world = World::new();
    // A refused resource does not keep the name for later.
    let refused = json!({ "topicName": "pay.in", "config": { "retention.ms": "5,5" } });
    assert_stalled(&world.apply("bank/pay", refused).await, "Refused");
    let config = [("retention.ms", "5")];
    world.create_by_client("pay.in", &config).await;
    world.settle().await;
    assert_stalled(&world.status("bank/pay"), "Conflict");
    let id = odradek_client::uuid_text(world.read("").await.topics["pay.in"].id);
    intrude(&mut world, "bank/pay", &json!(id)).await;

    let spec = json!({ "topicName": "pay.in", "config": { "retention.ms": 5 } });
    let status = world.apply("shop/pay", spec).await;
    let patch = message(&status).rsplit('\'').nth(1).unwrap();
    let patch = serde_json::from_str(patch).unwrap();
    world.server.patch(OWNERS, patch);
    world.settle().await;
    assert_eq!(world.status("shop/pay")["topicId"], id);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_a_client_has_made_anew_is_not_the_old_owners() {
    let (mut world, _) = owned_by("shop/pay").await;
    world.brokers.existing.lock().topics.clear();
    world.create_by_client("pay.in", &[]).await;
    world.settle().await;
    assert_stalled(&world.status("shop/pay"), "Conflict");
}

#[tokio::test(start_paused = true)]
async fn names_of_the_brokers_are_for_no_other_namespace() {
    let mut world = World::new();
    world.create_by_client("__consumer_offsets", &[]).await;
    for name in ["__consumer_offsets", "._transaction.state", "..future"] {
        let status = world.apply("bank/a", json!({ "topicName": name })).await;
        assert_stalled(&status, "InvalidName");
        world.delete("bank/a");
    }
    world.settle().await;
    assert_eq!(world.topics().await, ["__consumer_offsets"]);
}

#[tokio::test(start_paused = true)]
async fn an_operator_that_is_killed_after_any_write_loses_no_owner() {
    for writes in 0..6 {
        let mut world = World::new();
        // With this field, the first write would be a condition of the cluster.
        let unset = json!({ "spec": { "topicDeletion": null } });
        world.server.patch(CLUSTER, unset);
        world.put("shop/pay", json!({ "partitions": 2 }));
        world.server.die_after(Some(writes));
        let _ = world.sync().await;
        world.server.die_after(None);
        world.restart();
        if 0 < writes {
            world.put("bank/pay", json!({ "partitions": 2 }));
        }
        world.settle().await;
        assert_eq!(reason(&world.status("shop/pay")), "TopicReady", "{writes}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_record_no_other_namespace_owns_anything() {
    let (mut world, id) = owned_by("shop/pay").await;
    world.server.delete(OWNERS);
    intrude(&mut world, "bank/pay", &id).await;
    assert_stalled(&world.status("shop/pay"), "Conflict");
}

#[tokio::test(start_paused = true)]
async fn a_record_that_cannot_be_written_stops_only_new_topics_of_other_namespaces() {
    let (mut world, _) = owned_by("shop/pay").await;
    // A person edits the record just before the operator writes it.
    let grant = json!({ "data": { "new": "bank" } });
    world.server.overtake(OWNERS, grant);
    world.put("shop/new", json!({}));
    world.put("own", json!({}));
    world.sync().await.unwrap_err();
    assert_eq!(world.topics().await, ["own", "pay.in"]);
    assert_eq!(reason(&world.status("shop/new")), "RequestFailed");
    world.settle().await;
    assert_stalled(&world.status("shop/new"), "Conflict");

    world.server.refuse(OWNERS, StatusCode::FORBIDDEN);
    world.delete("shop/pay");
    world.sync().await.unwrap_err();
    assert_eq!(world.topics().await, ["own", "pay.in"]);
}

#[tokio::test(start_paused = true)]
async fn the_record_is_retained_with_the_volumes_and_exists_only_if_needed() {
    let (mut world, _) = owned_by("shop/pay").await;
    for policy in ["Delete", "Retain"] {
        let patch = json!({ "spec": { "deletionPolicy": policy } });
        world.server.patch(CLUSTER, patch);
        world.settle().await;
        let references = &world.server.get(OWNERS).unwrap()["metadata"]["ownerReferences"];
        assert_eq!(references.as_array().map_or(0, Vec::len), 0);
    }
    let mut world = World::new();
    world.server.put_cluster(json!({ "replicas": 3 }));
    world.apply("orders", json!({})).await;
    assert_eq!(world.server.get(OWNERS), None);
}

/// The whole operator, with its watches.
struct Running {
    server: ApiServer,
    brokers: MemoryBrokers,
}

impl Running {
    async fn tell(scope: Scope, story: impl AsyncFnOnce(&Self)) {
        let server = ApiServer::default();
        let brokers = MemoryBrokers::new(3);
        let context = Arc::new(operator(&server, &brokers));
        let running = Self { server, brokers };
        let operator = Box::pin(crate::run(&scope, context));
        tokio::select! {
            () = operator => panic!("the watches ended"),
            () = story(&running) => {}
        }
    }

    fn allow(&self, namespaces: &[&str]) {
        let allowed = json!({ "topics": namespaces, "users": ["bank"] });
        let spec = json!({ "replicas": 3, "allowedNamespaces": allowed });
        self.server.put_cluster(spec);
    }

    /// The status of a resource after so many virtual seconds.
    async fn after(&self, seconds: u64, resource: &str) -> Value {
        for _ in 0..seconds {
            self.server.run_pods();
            sleep(Duration::from_secs(1)).await;
        }
        self.server.get(&path(resource)).unwrap()["status"].clone()
    }

    fn partitions(&self, topic: &str) -> Option<usize> {
        let existing = self.brokers.existing.lock();
        Some(existing.topics.get(topic)?.partitions.len())
    }
}

#[tokio::test(start_paused = true)]
async fn a_namespace_that_is_not_allowed_learns_nothing_and_changes_nothing() {
    let story = async |it: &Running| {
        put(&it.server, "bank/pay", json!({}));
        let without_cluster = it.after(5, "bank/pay").await;
        assert_stalled(&without_cluster, "NamespaceNotAllowed");
        it.allow(&["shop"]);
        put(&it.server, "shop/cart", json!({ "partitions": 2 }));
        put(&it.server, "shop/bad", json!({ "partitions": "many" }));
        assert_eq!(it.after(60, "bank/pay").await, without_cluster);
        assert_stalled(&it.after(0, "shop/bad").await, "InvalidSpecification");
        assert_eq!(it.partitions("pay"), None);
        assert_eq!(it.partitions("cart"), Some(2));

        it.allow(&["bank"]);
        assert_eq!(reason(&it.after(3, "bank/pay").await), "TopicReady");
        put(&it.server, "shop/cart", json!({ "partitions": 3 }));
        put(&it.server, "bank/cart", json!({ "partitions": 2 }));
        assert_stalled(&it.after(3, "shop/cart").await, "NamespaceNotAllowed");
        assert_stalled(&it.after(0, "bank/cart").await, "Conflict");
        assert_eq!(it.partitions("cart"), Some(2));

        it.allow(&["shop"]);
        assert_eq!(it.after(3, "shop/cart").await["partitions"], 3);
        it.server.delete(&path("bank/pay"));
        it.after(3, "shop/cart").await;
        it.allow(&["*"]);
        it.after(60, "shop/cart").await;
        assert_eq!(it.partitions("pay"), Some(1));
    };
    Running::tell(Scope::Cluster, story).await;
}

#[tokio::test(start_paused = true)]
async fn an_operator_for_one_namespace_stays_in_it_and_says_so() {
    let story = async |it: &Running| {
        it.allow(&["shop"]);
        put(&it.server, "shop/cart", json!({}));
        put(&it.server, "orders", json!({}));
        put(&it.server, "far", json!({ "clusterNamespace": "kafka" }));
        assert_eq!(reason(&it.after(60, "orders").await), "TopicReady");
        assert_stalled(&it.after(0, "far").await, "ClusterNotWatched");
        let mut requests = it.server.take_requests().into_iter();
        assert!(!requests.any(|it| it.contains("/shop/") || it.contains("/kafka/")));
    };
    Running::tell(Scope::Namespace("default".to_owned()), story).await;
}

#[tokio::test(start_paused = true)]
async fn a_topic_says_that_its_cluster_is_missing_or_paused() {
    let story = async |it: &Running| {
        put(&it.server, "orders", json!({}));
        let status = it.after(5, "orders").await;
        assert_eq!(condition(&status, "Reconciling")["status"], "True");
        let earlier = json!({ "status": { "waitingSince": "2025-12-31T23:50:00Z" } });
        it.server.patch(&path("orders"), earlier);
        assert_stalled(&it.after(40, "orders").await, "WaitingForCluster");
        let paused = json!({ "replicas": 3, "paused": true });
        it.server.put_cluster(paused);
        assert_stalled(&it.after(3, "orders").await, "ClusterPaused");
        it.allow(&[]);
        assert_eq!(reason(&it.after(60, "orders").await), "TopicReady");
    };
    Running::tell(Scope::Cluster, story).await;
}
