//! KafkaTopics: from resources to topics, and back into their statuses.
#![allow(clippy::unwrap_used)]

use kube::runtime::watcher::Event;
use odradek_operator::{
    crd::{cluster::KafkaCluster, topic::KafkaTopic},
    topic::{Sync, resources::Resources},
};
use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator};

const CLUSTER: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";
const TOPICS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkatopics";

/// A cluster with three brokers, and an operator that has watched from the beginning.
struct World {
    server: ApiServer,
    brokers: MemoryBrokers,
    /// The cluster as the operator last saw it.
    cluster: KafkaCluster,
    resources: Resources,
}

impl World {
    fn new() -> Self {
        let mut resources = Resources::default();
        resources.observe(Event::Init);
        resources.observe(Event::InitDone);
        let server = ApiServer::default();
        server.put_cluster(json!({ "replicas": 3 }));
        Self {
            cluster: serde_json::from_value(server.cluster()).unwrap(),
            server,
            brokers: MemoryBrokers::new(3),
            resources,
        }
    }

    fn topic(&self, name: &str) -> KafkaTopic {
        let topic = self
            .server
            .get(&format!("{TOPICS}/{name}"))
            .expect("it was applied");
        serde_json::from_value(topic).unwrap()
    }

    /// Applies a resource, and reconciles all topics until their statuses stop changing.
    async fn apply(&mut self, name: &str, mut spec: Value) -> Value {
        spec["cluster"] = json!("demo");
        let document = json!({
            "apiVersion": "kafka.odradek.io/v1alpha1",
            "kind": "KafkaTopic",
            "metadata": { "name": name },
            "spec": spec,
        });
        self.server.put(TOPICS, document);
        self.settle(name).await;
        serde_json::to_value(self.topic(name)).unwrap()["status"].clone()
    }

    async fn settle(&mut self, name: &str) {
        for _ in 0..5 {
            self.resources.observe(Event::Apply(self.topic(name)));
            self.server.take_writes();
            self.sync().await;
            if self.server.take_writes().is_empty() {
                return;
            }
        }
        panic!("the operator goes on writing");
    }

    async fn sync(&mut self) {
        let context = operator(&self.server, &self.brokers);
        if let Some(cluster) = self.server.get(CLUSTER) {
            self.cluster = serde_json::from_value(cluster).unwrap();
        }
        let cluster = &self.cluster;
        let key = ("default".to_owned(), "demo".to_owned());
        self.resources.meet(&key, cluster.metadata.uid.clone());
        let sync = Sync {
            client: &context.client,
            brokers: &self.brokers,
            recorder: &context.recorder,
            now: (context.now)(),
        };
        let gone = self.resources.gone(&key);
        let resources = self.resources.of(&key);
        let resources: Vec<_> = resources.iter().map(AsRef::as_ref).collect();
        sync.run(cluster, &resources, &gone).await.unwrap();
        self.resources.forget(&gone);
    }

    fn topics(&self) -> Vec<String> {
        self.brokers
            .existing
            .lock()
            .topics
            .keys()
            .cloned()
            .collect()
    }
}

fn reason(status: &Value) -> &str {
    status["conditions"][0]["reason"].as_str().unwrap()
}

#[tokio::test]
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

    world
        .resources
        .observe(Event::Delete(world.topic("orders")));
    world.sync().await;
    assert_eq!(world.topics(), Vec::<String>::new());
}

#[tokio::test]
async fn a_topic_stays_whose_resource_says_so_or_went_unseen() {
    let mut world = World::new();
    world
        .apply("kept", json!({ "deletionPolicy": "Retain" }))
        .await;
    world.apply("unseen", json!({})).await;
    world.resources.observe(Event::Delete(world.topic("kept")));
    // Another operator starts after `unseen` was deleted.
    let mut successor = Resources::default();
    successor.observe(Event::Init);
    successor.observe(Event::InitDone);
    world.sync().await;
    world.resources = successor;
    world.sync().await;
    assert_eq!(world.topics(), ["kept", "unseen"]);
}

#[tokio::test]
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
    world.resources = Resources::default();
    world.resources.observe(Event::Init);
    world.resources.observe(Event::InitDone);
    world.sync().await;
    let (status, message) = described(&world);
    assert_eq!(status, "False");
    assert!(
        message.contains("orders: ") && message.contains("--delete"),
        "{message}"
    );
    assert_eq!(world.topics(), ["orders"]);
}

#[tokio::test]
async fn a_resource_that_went_while_the_watch_was_interrupted_takes_its_topic_along() {
    let mut world = World::new();
    world.apply("orders", json!({})).await;
    world.resources.observe(Event::Init);
    world.resources.observe(Event::InitDone);
    world.sync().await;
    assert_eq!(world.topics(), Vec::<String>::new());
}

#[tokio::test]
async fn a_topic_stays_when_its_cluster_has_gone_and_the_watch_does_not_know_yet() {
    let mut world = World::new();
    world.apply("orders", json!({})).await;
    let topic = world.topic("orders");
    world.resources.observe(Event::Delete(topic));
    world.server.delete_cluster();
    world.sync().await;
    assert_eq!(world.topics(), ["orders"]);
}

#[tokio::test]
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
    world
        .resources
        .observe(Event::Delete(world.topic("orders")));
    world.sync().await;
    assert_eq!(world.topics(), ["orders"]);
}

#[tokio::test]
async fn a_topic_that_the_brokers_do_not_delete_is_announced_and_holds_up_no_other() {
    let mut world = World::new();
    world.apply("protected", json!({})).await;
    let topic = world.topic("protected");
    world.resources.observe(Event::Delete(topic));
    let status = world.apply("orders", json!({})).await;
    assert_eq!(reason(&status), "TopicReady");
    assert_eq!(world.topics(), ["orders", "protected"]);
    let contents = world.server.events();
    let note = contents
        .iter()
        .find(|event| event["reason"] == "TopicNotDeleted");
    let note = note.expect("an event of the cluster")["note"].to_string();
    assert!(note.contains("is gone: it is protected"), "{note}");
}

#[tokio::test]
async fn what_the_brokers_refuse_is_in_the_status() {
    let mut world = World::new();
    let status = world
        .apply("orders", json!({ "config": { "no.such.key": 1 } }))
        .await;
    assert_eq!(reason(&status), "Refused");
    let message = status["conditions"][0]["message"].as_str().unwrap();
    assert!(message.contains("no.such.key is unknown"), "{message}");
}
