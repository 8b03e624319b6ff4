//! A running cluster that tests damage and change. Each reconciliation uses a new operator.

use std::{collections::BTreeMap, time::Duration};

use odradek_operator::cluster::reconcile;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator};

const CLUSTER: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";

pub(crate) struct World {
    pub(crate) server: ApiServer,
    pub(crate) brokers: MemoryBrokers,
}

impl World {
    /// A cluster whose brokers are all ready. Clusters with equal specifications may share a CA.
    pub(crate) async fn new(spec: Value) -> Self {
        static STARTED: Mutex<BTreeMap<String, World>> = Mutex::new(BTreeMap::new());
        let key = spec.to_string();
        if let Some(world) = STARTED.lock().get(&key) {
            return world.fork();
        }
        let world = Self::start(spec).await;
        STARTED.lock().entry(key).or_insert(world).fork()
    }

    /// An independent cluster in the same state.
    pub(crate) fn fork(&self) -> Self {
        Self {
            server: self.server.fork(),
            brokers: self.brokers.fork(),
        }
    }

    async fn start(spec: Value) -> Self {
        let replicas = spec["replicas"].as_i64().unwrap_or(3);
        let world = Self {
            server: ApiServer::default(),
            brokers: MemoryBrokers::new(replicas as i32),
        };
        world.server.put_cluster(spec);
        world.settle().await;
        assert_eq!(world.reason("Ready"), "AllBrokersReady");
        world
    }

    /// The path of a broker's pod, in a cluster without zones.
    pub(crate) fn pod(id: usize) -> String {
        format!("/api/v1/namespaces/default/pods/demo-broker-{id}")
    }

    /// The path of a broker's PVC, in a cluster without zones.
    pub(crate) fn claim(id: usize) -> String {
        format!("/api/v1/namespaces/default/persistentvolumeclaims/data-demo-broker-{id}")
    }

    /// The address of a broker's admin port, in a cluster without zones.
    pub(crate) fn admin_address(id: usize) -> String {
        format!("10.0.{}.{id}:9644", b'r')
    }

    /// Merges these fields into the specification.
    pub(crate) fn change(&self, spec: Value) {
        self.server
            .patch(CLUSTER, Value::from_iter([("spec", spec)]));
    }

    /// The pod of this broker is not ready until it is replaced.
    pub(crate) fn make_unready(&self, id: usize) {
        self.server
            .patch(&Self::pod(id), json!({ "status": { "conditions": [] } }));
    }

    /// The pod of this broker finds no node.
    pub(crate) fn make_unschedulable(&self, id: usize) {
        self.make_pod_unschedulable(&Self::pod(id));
    }

    /// The same for the pod at this path.
    pub(crate) fn make_pod_unschedulable(&self, path: &str) {
        let condition = json!({
            "type": "PodScheduled",
            "reason": "Unschedulable",
            "message": "3 Insufficient cpu",
        });
        let status = json!({ "conditions": [condition], "containerStatuses": [] });
        let patch = json!({ "spec": { "nodeName": null }, "status": status });
        self.server.patch(path, patch);
    }

    /// The PersistentVolume of this broker is deleted.
    pub(crate) fn lose_volume(&self, id: usize) {
        self.make_unschedulable(id);
        self.server
            .patch(&Self::claim(id), json!({ "status": { "phase": "Lost" } }));
    }

    /// Reconciles once. Returns the names of the objects that were evicted or deleted.
    pub(crate) async fn reconcile(&self) -> Vec<String> {
        let context = operator(&self.server, &self.brokers);
        reconcile("demo", "default", &context)
            .await
            .expect("nothing fails now");
        let writes = self.server.take_writes();
        let removed = writes.iter().filter_map(|write| {
            let path = write
                .strip_suffix("/eviction")
                .or_else(|| write.strip_prefix("DELETE"))?;
            path.split_once('/')?.1.rsplit_once('/')
        });
        let mut removed: Vec<_> = removed.collect();
        // A stuck pod may be removed by the plan and by the roll. Both name its UID.
        removed.dedup();
        removed.iter().map(|it| it.1.to_owned()).collect()
    }

    /// Lets the operator and Kubernetes work until nothing changes. Returns all that was removed.
    pub(crate) async fn settle(&self) -> Vec<String> {
        let state = || (self.server.contents(), self.brokers.elections.lock().len());
        let mut removed = Vec::new();
        for _ in 0..50 {
            let before = state();
            removed.extend(self.reconcile().await);
            self.server.run_pods();
            self.run_gateway();
            if state() == before {
                return removed;
            }
        }
        panic!("the operator goes on after {removed:?}");
    }

    /// Which of `Ready`, `Reconciling` and `Stalled` are true, with their reason and message.
    pub(crate) fn progress(&self) -> String {
        let cluster = self.server.cluster();
        let all = &cluster["status"]["conditions"]
            .as_array()
            .expect("a status")[..3];
        let holding = all.iter().filter(|it| it["status"] == "True");
        let words = holding.map(|it| &it["type"]);
        let words = words.chain([&all[0]["reason"], &all[0]["message"]]);
        let words: Vec<_> = words.filter_map(Value::as_str).collect();
        words.join(" ")
    }

    /// Asserts the begin of [`Self::progress`], and a later part of it.
    #[track_caller]
    pub(crate) fn assert_progress(&self, begin: &str, part: &str) {
        let progress = self.progress();
        assert!(
            progress.starts_with(begin) && progress.contains(part),
            "{progress}"
        );
    }

    /// Moves the begin of every wait so many seconds before the operator's fixed time.
    pub(crate) fn age_waits(&self, seconds: u64) {
        let since = (operator(&self.server, &self.brokers).now)() - Duration::from_secs(seconds);
        let mut waits = self.server.cluster()["status"]["waits"].take();
        for wait in waits.as_array_mut().into_iter().flatten() {
            wait["since"] = since.to_string().into();
        }
        self.server
            .patch(CLUSTER, json!({ "status": { "waits": waits } }));
    }

    /// How many of its ready pods the PodDisruptionBudget lets Kubernetes evict.
    pub(crate) fn evictions(&self) -> u64 {
        let budget = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/demo-brokers";
        let spec = &self.server.get(budget).expect("the cluster has one")["spec"];
        let sets = self.server.select(|it| it.contains("/statefulsets/"));
        let pods: u64 = sets
            .values()
            .filter_map(|it| it["spec"]["replicas"].as_u64())
            .sum();
        match (
            spec["minAvailable"].as_u64(),
            spec["maxUnavailable"].as_u64(),
        ) {
            (Some(needed), None) => pods - needed,
            (None, Some(0)) => 0,
            _ => panic!("{spec} depends on the pods that exist"),
        }
    }

    /// The reason of a condition of the cluster.
    pub(crate) fn reason(&self, condition: &str) -> Value {
        let cluster = self.server.cluster();
        let mut all = cluster["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        all.find(|it| it["type"] == condition)
            .expect("the condition exists")["reason"]
            .clone()
    }
}
