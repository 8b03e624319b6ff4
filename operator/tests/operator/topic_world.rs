//! A cluster of three brokers in the namespace `default`, with KafkaTopics. A resource is named
//! `NAME` or `NAMESPACE/NAME`.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use k8s_openapi::jiff::Timestamp;
use kube::runtime::watcher::Event;
use odradek_operator::{
    brokers::{
        Brokers,
        topics::{Existing, TopicStep},
    },
    crd::{cluster::KafkaCluster, topic::KafkaTopic},
    kubernetes::{definition::QUIET_PERIOD, stored::Stored},
    topic::{Sync, SyncError, Synced, publish::Publisher, resources::Resources},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator, real_brokers::HOST};

pub(crate) const CLUSTER: &str =
    "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";

/// The path of a KafkaTopic.
pub(crate) fn path(resource: &str) -> String {
    let (namespace, name) = resource.split_once('/').unwrap_or(("default", resource));
    format!("/apis/kafka.odradek.io/v1alpha1/namespaces/{namespace}/kafkatopics/{name}")
}

/// Creates or changes a KafkaTopic for the cluster.
pub(crate) fn put(server: &ApiServer, resource: &str, mut spec: Value) {
    spec["cluster"] = json!("demo");
    if resource.contains('/') {
        spec["clusterNamespace"] = json!("default");
    }
    let path = path(resource);
    let (collection, name) = path.rsplit_once('/').unwrap();
    if spec["deletionPolicy"].is_null() {
        spec["deletionPolicy"] = json!("Delete");
    }
    let document = json!({
        "apiVersion": "kafka.odradek.io/v1alpha1",
        "kind": "KafkaTopic",
        "metadata": { "name": name },
        "spec": spec,
    });
    server.put(collection, document);
}

/// A condition of a status; `null` if there is none.
pub(crate) fn condition(status: &Value, type_: &str) -> Value {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let found = conditions.find(|it| it["type"] == type_);
    found.cloned().unwrap_or_default()
}

pub(crate) fn reason(status: &Value) -> &str {
    status["conditions"][0]["reason"].as_str().unwrap_or("")
}

pub(crate) fn message(status: &Value) -> &str {
    status["conditions"][0]["message"].as_str().unwrap_or("")
}

/// Asserts that a resource waits for a person, is not ready, and describes no topic.
#[track_caller]
pub(crate) fn assert_stalled(status: &Value, expected: &str) {
    assert_eq!(reason(status), expected, "{status}");
    assert_eq!(condition(status, "Stalled")["status"], "True", "{status}");
    assert_eq!(condition(status, "Ready")["status"], "False", "{status}");
    assert!(status["partitions"].is_null(), "{status}");
}

/// The cluster, and an operator that has watched from the beginning.
pub(crate) struct World<B = MemoryBrokers> {
    pub(crate) server: ApiServer,
    pub(crate) brokers: B,
    pub(crate) resources: Resources,
    pub(crate) now: Timestamp,
    /// The cluster as the operator last saw it.
    cluster: Arc<KafkaCluster>,
    /// The resources that the watch reports.
    watched: Vec<String>,
}

impl World {
    pub(crate) fn new() -> Self {
        let server = ApiServer::default();
        let brokers = MemoryBrokers::new(3).beside(&server);
        Self::with(server, brokers)
    }
}

impl<B: Brokers> World<B> {
    /// The cluster allows the namespaces `shop` and `bank`, and has no grace period for topics.
    pub(crate) fn with(server: ApiServer, brokers: B) -> Self {
        let allowed = json!({ "topics": ["shop", "bank"] });
        server.put_cluster(json!({
            "replicas": 3,
            "allowedNamespaces": allowed,
            "topicDeletion": { "gracePeriodSeconds": 0 },
        }));
        let mut world = Self {
            cluster: serde_json::from_value(server.cluster()).unwrap(),
            server,
            brokers,
            resources: Resources::default(),
            now: "2026-01-01T00:00:00Z".parse().unwrap(),
            watched: Vec::new(),
        };
        world.restart();
        world
    }

    /// Replaces the operator by one that knows nothing.
    pub(crate) fn restart(&mut self) {
        self.resources = Resources::default();
        self.list_nothing();
    }

    /// The watch starts again with an empty list.
    pub(crate) fn list_nothing(&mut self) {
        self.resources.observe(Event::Init, Instant::now());
        self.resources.observe(Event::InitDone, Instant::now());
    }

    fn stored(&self, resource: &str) -> Stored<KafkaTopic> {
        serde_json::from_value(self.server.get(&path(resource)).unwrap()).unwrap()
    }

    pub(crate) fn status(&self, resource: &str) -> Value {
        self.stored(resource).status
    }

    /// Applies a resource, and does not reconcile.
    pub(crate) fn put(&mut self, resource: &str, spec: Value) {
        put(&self.server, resource, spec);
        self.watched.retain(|it| it != resource);
        self.watched.push(resource.to_owned());
    }

    /// Applies a resource, and returns its status when nothing changes any more.
    pub(crate) async fn apply(&mut self, resource: &str, spec: Value) -> Value {
        self.put(resource, spec);
        self.settle().await;
        self.status(resource)
    }

    /// Deletes a resource, and the watch has reported that a quiet period ago.
    pub(crate) fn delete(&mut self, resource: &str) {
        let stored = self.stored(resource);
        self.delete_unseen(resource);
        self.resources
            .observe(Event::Delete(stored), Instant::now() - QUIET_PERIOD);
    }

    /// Deletes a resource, and the watch does not report that.
    pub(crate) fn delete_unseen(&mut self, resource: &str) {
        self.server.delete(&path(resource));
        self.watched.retain(|it| it != resource);
    }

    /// Reconciles until nothing is written and no topic is in progress.
    pub(crate) async fn settle(&mut self) {
        let deadline = Instant::now() + Duration::from_mins(1);
        loop {
            self.server.take_writes();
            let synced = self.sync().await.unwrap();
            let writes = self.server.take_writes();
            let mut statuses = self.watched.iter().map(|it| self.status(it));
            let busy = statuses.find(|it| condition(it, "Reconciling")["status"] == "True");
            let has_only_events = writes.iter().all(|it| it.contains("/events"));
            if has_only_events && busy.is_none() && !synced.is_waiting {
                return;
            }
            assert!(Instant::now() < deadline, "{writes:?} {busy:?}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Reconciles once.
    pub(crate) async fn sync(&mut self) -> Result<Synced, SyncError> {
        for resource in &self.watched {
            let stored = self.stored(resource);
            self.resources.observe(Event::Apply(stored), Instant::now());
        }
        if let Some(cluster) = self.server.get(CLUSTER) {
            self.cluster = serde_json::from_value(cluster).unwrap();
        }
        let context = operator(&self.server, &MemoryBrokers::default());
        let key = ("default".to_owned(), "demo".to_owned());
        let state = self.resources.meet(&key, Some(&self.cluster));
        let resources = self.resources.of(&key);
        let sync = Sync {
            cluster: &self.cluster,
            resources: &resources.iter().map(AsRef::as_ref).collect::<Vec<_>>(),
            is_hidden: &|_| false,
            brokers: &self.brokers,
            bootstrap: HOST,
            state: &state,
            publisher: Publisher {
                client: &context.client,
                recorder: &context.recorder,
                now: self.now,
            },
        };
        Box::pin(sync.run()).await
    }

    /// The brokers' state, with the configs of this topic.
    pub(crate) async fn read(&self, topic: &str) -> Existing {
        self.brokers.read(HOST, &[topic.to_owned()]).await.unwrap()
    }

    pub(crate) async fn topics(&self) -> Vec<String> {
        self.read("").await.topics.into_keys().collect()
    }

    /// A client creates a topic with one partition on all brokers.
    pub(crate) async fn create_by_client(&self, topic: &str, config: &[(&str, &str)]) {
        let config = config
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        let step = TopicStep::Create {
            assignments: vec![vec![0, 1, 2]],
            config: config.collect(),
        };
        let steps = BTreeMap::from([(topic.to_owned(), step)]);
        let errors = self.brokers.carry_out(HOST, steps).await.unwrap();
        assert!(errors.is_empty(), "{errors:?}");
    }
}
