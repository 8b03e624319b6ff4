//! A secured cluster with the KafkaConnect `pipes`. The whole operator runs, in virtual time.
#![allow(clippy::unwrap_used)]

use std::{pin::Pin, sync::Arc, time::Duration};

use odradek_operator::{
    cluster::Context,
    kubernetes::secret::encode,
    run::{Scope, reconcile_all, telemetry::Metrics},
};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::{
    api_server::{ApiServer, merge},
    memory_workers::{MemoryWorkers, now},
    operator,
    topic_world::{message, reason},
    users::{SECRETS, protected},
    world::World,
};

const GROUP: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default";

/// The path of `pipes`, or of a KafkaConnector.
pub(crate) fn path(name: &str) -> String {
    let plural = if name == "pipes" {
        "kafkaconnects"
    } else {
        "kafkaconnectors"
    };
    format!("{GROUP}/{plural}/{name}")
}

pub(crate) fn put(server: &ApiServer, name: &str, spec: &Value) {
    let path = path(name);
    let kind = if name == "pipes" {
        "KafkaConnect"
    } else {
        "KafkaConnector"
    };
    let resource = json!({
        "apiVersion": "kafka.odradek.io/v1alpha1",
        "kind": kind,
        "metadata": { "name": name },
        "spec": spec,
    });
    server.put(path.rsplit_once('/').unwrap().0, resource);
}

pub(crate) struct Pipes {
    pub(crate) world: World,
    pub(crate) workers: MemoryWorkers,
    operator: Option<Pin<Box<dyn Future<Output = ()>>>>,
}

impl Pipes {
    /// Two workers that serve, and may read the Secret `database`.
    pub(crate) async fn new() -> Self {
        let mut pipes = Self::on(protected(), json!({})).await;
        pipes.until("pipes", "WorkersReady").await;
        pipes
    }

    /// The resources, before any reconciliation.
    pub(crate) async fn on(cluster: Value, changes: Value) -> Self {
        let pipes = Self {
            world: World::new(cluster).await,
            workers: MemoryWorkers::default(),
            operator: None,
        };
        let mut spec = json!({ "cluster": "demo", "image": "kafka:1", "secrets": ["database"] });
        merge(&mut spec, changes);
        put(&pipes.world.server, "pipes", &spec);
        pipes.set_password("hunter-1");
        pipes
    }

    pub(crate) fn put_connector(&self, name: &str, config: Value) {
        let mut spec = json!({ "connect": "pipes", "class": "Source" });
        spec["config"] = config;
        put(&self.world.server, name, &spec);
    }

    pub(crate) fn change(&self, name: &str, spec: Value) {
        (self.world.server).patch(&path(name), Value::from_iter([("spec", spec)]));
    }

    pub(crate) fn set_secret(&self, name: &str, key: &str, value: &str) {
        let secret = json!({ "metadata": { "name": name }, "data": { key: encode(value) } });
        self.world.server.put(SECRETS, secret);
    }

    pub(crate) fn set_password(&self, password: &str) {
        self.set_secret("database", "password", &format!("{password}\n"));
    }

    pub(crate) fn kill_operator(&mut self) {
        self.operator = None;
    }

    /// Lets the operator and Kubernetes work.
    pub(crate) async fn run(&mut self, seconds: u64) {
        let World { server, brokers } = &self.world;
        let running = self.operator.get_or_insert_with(|| {
            let context = Arc::new(Context {
                now,
                ..operator(server, brokers)
            });
            let workers = self.workers.transport();
            Box::pin(async move {
                let scope = Scope::Namespace("default".to_owned());
                reconcile_all(&scope, context, Metrics::default(), workers).await;
            })
        });
        for _ in 0..seconds {
            self.workers.run_kubelet(server);
            timeout(Duration::from_secs(1), &mut *running)
                .await
                .unwrap_err();
        }
    }

    pub(crate) fn status(&self, name: &str) -> Value {
        self.world.server.get(&path(name)).unwrap()["status"].take()
    }

    /// Runs until the present spec of a resource has this reason. Returns the message.
    pub(crate) async fn until(&mut self, name: &str, wanted: &str) -> String {
        let deadline = Instant::now() + Duration::from_mins(7);
        loop {
            self.run(1).await;
            let resource = self.world.server.get(&path(name)).unwrap();
            let status = &resource["status"];
            if reason(status) == wanted
                && status["observedGeneration"] == resource["metadata"]["generation"]
            {
                return message(status).to_owned();
            }
            assert!(
                Instant::now() < deadline,
                "{name} is not {wanted}: {status:#}"
            );
        }
    }

    pub(crate) fn pod_uids(&self) -> Vec<Value> {
        let pods = self.world.server.select(|it| it.contains("/pods/pipes-"));
        pods.into_values()
            .map(|it| it["metadata"]["uid"].clone())
            .collect()
    }

    /// Asserts that a new operator changes nothing.
    pub(crate) async fn assert_idle(&mut self) {
        self.run(12).await;
        self.world.server.take_writes();
        self.workers.take_changes();
        self.kill_operator();
        self.run(25).await;
        assert_eq!(self.world.server.take_writes(), [""; 0]);
        assert_eq!(self.workers.take_changes(), [""; 0]);
    }
}
