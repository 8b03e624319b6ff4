//! The whole operator, with its watches and pauses. Time is virtual: minutes pass in milliseconds.

use std::{future::Future, sync::Arc, time::Duration};

use odradek_operator::run::Scope;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator};

const TOPICS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkatopics";
const CLUSTER: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";

/// A Kubernetes that starts pods, and brokers whose topics do not depend on the pods.
#[derive(Clone)]
struct World {
    server: ApiServer,
    brokers: MemoryBrokers,
}

impl World {
    fn new() -> Self {
        Self {
            server: ApiServer::default(),
            brokers: MemoryBrokers::new(3),
        }
    }

    /// Runs an operator until `story` is done.
    async fn tell(&self, story: impl Future<Output = ()>) {
        let context = Arc::new(operator(&self.server, &self.brokers));
        let scope = Scope::Namespace("default".to_owned());
        tokio::select! {
            () = Box::pin(crate::run(&scope, context)) => panic!("it ended"),
            () = story => {}
        }
    }

    fn put_topic(&self, name: &str, spec: &Value) {
        let document = json!({
            "apiVersion": "kafka.odradek.io/v1alpha1",
            "kind": "KafkaTopic",
            "metadata": { "name": name },
            "spec": spec,
        });
        self.server.put(TOPICS, document);
    }

    fn has_topic(&self, name: &str) -> bool {
        self.brokers.existing.lock().topics.contains_key(name)
    }

    fn is_ready(&self) -> bool {
        let cluster = self.server.cluster();
        cluster["status"]["conditions"][0]["status"] == "True"
    }

    /// Lets Kubernetes and the operator work until the condition holds.
    async fn until(&self, what: &str, is_so: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_mins(5);
        while !is_so() {
            assert!(Instant::now() < deadline, "waited in vain until {what}");
            self.server.run_pods();
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// A cluster of three brokers with the topic `orders`.
    async fn begin(&self) {
        self.server.put_cluster(json!({ "replicas": 3 }));
        self.put_topic("orders", &json!({ "cluster": "demo" }));
        let topic = format!("{TOPICS}/orders");
        let has_id = || {
            let topic = self.server.get(&topic).expect("it was applied");
            topic["status"]["topicId"].is_string()
        };
        self.until("the topic is known", has_id).await;
    }

    /// Waits long enough for the periodic reconciliation.
    async fn wait_for_refresh(&self) {
        sleep(Duration::from_mins(2)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn topics_survive_when_they_are_deleted_together_with_their_cluster() {
    let topic = format!("{TOPICS}/orders");
    for order in [[CLUSTER, &topic], [&topic, CLUSTER]] {
        let world = World::new();
        let story = async {
            world.begin().await;
            for path in order {
                world.server.delete(path);
                sleep(Duration::from_secs(3)).await;
            }
            world.server.delete_cluster();
            world.wait_for_refresh().await;
            world.server.put_cluster(json!({ "replicas": 3 }));
            world
                .until("the new cluster is ready", || world.is_ready())
                .await;
            world.wait_for_refresh().await;
            assert!(world.has_topic("orders"), "deleted in the order {order:?}");
        };
        world.tell(story).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_whose_resource_goes_during_a_pause_is_deleted_after_it() {
    let world = World::new();
    let story = async {
        world.begin().await;
        world.server.put_cluster(
            json!({ "replicas": 3, "paused": true, "topicDeletion": { "gracePeriodSeconds": 0 } }),
        );
        world.wait_for_refresh().await;
        world.server.delete(&format!("{TOPICS}/orders"));
        world.wait_for_refresh().await;
        assert!(world.has_topic("orders"), "the cluster is paused");
        world
            .server
            .put_cluster(json!({ "replicas": 3, "topicDeletion": { "gracePeriodSeconds": 0 } }));
        world
            .until("the topic is gone", || !world.has_topic("orders"))
            .await;
    };
    world.tell(story).await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_operator_leaves_the_api_server_alone() {
    let world = World::new();
    let story = async {
        world.begin().await;
        world.wait_for_refresh().await;
        world.server.take_requests();
        sleep(Duration::from_hours(1)).await;
        let requests = world.server.take_requests();
        let writes = requests.iter().filter(|it| !it.starts_with("GET"));
        assert_eq!(writes.count(), 0, "{requests:?}");
        // Two requests a minute read the owners of topics. Each watch is renewed 12 times an hour.
        assert!(
            requests.len() <= 504,
            "{} requests in an hour",
            requests.len()
        );
    };
    world.tell(story).await;
}

#[tokio::test(start_paused = true)]
async fn a_topic_without_its_cluster_does_not_hold_up_the_others() {
    let world = World::new();
    let story = async {
        world.begin().await;
        world.put_topic("stray", &json!({ "cluster": "mistyped" }));
        world.wait_for_refresh().await;
        // A client deletes the topic: only the periodic reconciliation notices.
        world.brokers.existing.lock().topics.clear();
        world
            .until("it is there again", || world.has_topic("orders"))
            .await;
        let stray = world
            .server
            .get(&format!("{TOPICS}/stray"))
            .expect("it was applied");
        assert_eq!(
            stray["status"]["conditions"][0]["reason"],
            "WaitingForCluster"
        );
    };
    world.tell(story).await;
}

#[tokio::test(start_paused = true)]
async fn topics_survive_the_deletion_of_their_namespace() {
    let world = World::new();
    let story = async {
        world.begin().await;
        let metadata = json!({ "name": "default", "deletionTimestamp": "2026-01-01T00:00:00Z" });
        world
            .server
            .put("/api/v1/namespaces", json!({ "metadata": metadata }));
        world.server.delete(&format!("{TOPICS}/orders"));
        world.wait_for_refresh().await;
        assert!(world.has_topic("orders"));
    };
    world.tell(story).await;
}
