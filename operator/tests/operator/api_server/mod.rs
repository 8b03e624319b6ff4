//! An API server in memory: enough of it for server-side apply, lists by label, watches, status
//! and deletion.
//!
//! On request it also simulates Kubernetes' controllers: it creates pods and volumes for
//! StatefulSets, and deletes objects that have lost their owner. An evicted pod is gone at once: no
//! disruption budget keeps an operator from evicting too many.

mod allocations;
mod controllers;
mod requests;
mod store;

use std::{collections::BTreeMap, sync::Arc};

use http::StatusCode;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;

pub(crate) use self::store::merge;

/// Objects by their path.
pub(crate) type Objects = BTreeMap<String, Value>;

/// Gets the method and path of a write, and all objects after it.
type Witness = Box<dyn Fn(&str, &Objects) + Send>;

/// An API server; clones share its state.
#[derive(Clone, Default)]
pub(crate) struct ApiServer {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    objects: Objects,
    /// The number of deletions at each path.
    deletions: BTreeMap<String, u32>,
    version: u64,
    /// The events for watches, in the order of versions.
    changes: Vec<Change>,
    /// The last version, for watches that wait.
    news: watch::Sender<u64>,
    /// All requests, as method and path.
    requests: Vec<String>,
    writes: Vec<String>,
    /// After this total number of writes, no request is answered any more.
    dies_after: Option<usize>,
    /// Paths whose requests get this status.
    refused: Vec<(String, StatusCode)>,
    /// A merge patch that somebody else writes to this path, right before the operator does.
    rival: Option<(String, Value)>,
    /// Whether Services get node ports and load balancers. Otherwise tests give them their own.
    allocates: bool,
    witness: Option<Witness>,
    /// The last lines of the pods' logs, by the path of the pod.
    logs: BTreeMap<String, String>,
}

/// One event for the watches of its object.
struct Change {
    version: u64,
    path: String,
    type_: &'static str,
    object: Value,
}

const CLUSTERS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters";

impl ApiServer {
    /// An independent server with the same objects.
    pub(crate) fn fork(&self) -> Self {
        let old = self.state.lock();
        let state = Arc::new(Mutex::new(State {
            objects: old.objects.clone(),
            deletions: old.deletions.clone(),
            version: old.version,
            requests: old.requests.clone(),
            allocates: old.allocates,
            ..State::default()
        }));
        Self { state }
    }

    /// Gives each Service that is written from now on its node ports and its load balancer.
    pub(crate) fn allocate_addresses(&self) {
        self.state.lock().allocates = true;
    }

    /// Shows the objects to `witness` after each write of the operator.
    pub(crate) fn show_writes(&self, witness: impl Fn(&str, &Objects) + Send + 'static) {
        self.state.lock().witness = Some(Box::new(witness));
    }

    /// Sets the last lines of a pod's log.
    pub(crate) fn set_log(&self, pod: String, lines: String) {
        self.state.lock().logs.insert(pod, lines);
    }

    /// Reads the objects without a copy.
    pub(crate) fn inspect<T>(&self, read: impl FnOnce(&Objects) -> T) -> T {
        read(&self.state.lock().objects)
    }

    /// A number that grows with each change of an object.
    pub(crate) fn version(&self) -> u64 {
        self.state.lock().version
    }

    /// The objects whose paths pass a filter.
    pub(crate) fn select(&self, filter: impl Fn(&str) -> bool) -> BTreeMap<String, Value> {
        let state = self.state.lock();
        let found = state.objects.iter().filter(|(path, _)| filter(path));
        found.map(|(path, it)| (path.clone(), it.clone())).collect()
    }

    /// Creates or replaces an object, as `kubectl apply` would.
    pub(crate) fn put(&self, collection: &str, mut object: Value) {
        let mut state = self.state.lock();
        let name = object["metadata"]["name"]
            .as_str()
            .expect("a name")
            .to_owned();
        let namespace = split_namespace(collection).map_or("default", |(it, _)| it);
        object["metadata"]["namespace"] = namespace.into();
        state.store(&format!("{collection}/{name}"), object);
    }

    /// Creates or changes the KafkaCluster `demo`.
    pub(crate) fn put_cluster(&self, spec: Value) {
        self.put_cluster_of_size(spec, "1Gi");
    }

    /// The same with volumes of this size.
    pub(crate) fn put_cluster_of_size(&self, mut spec: Value, size: &str) {
        spec["storage"] = json!({ "size": size });
        self.put(
            CLUSTERS,
            json!({
                "apiVersion": "kafka.odradek.io/v1alpha1",
                "kind": "KafkaCluster",
                "metadata": { "name": "demo" },
                "spec": spec,
            }),
        );
    }

    /// The object at a path, if there is one.
    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        self.state.lock().objects.get(path).cloned()
    }

    /// The KafkaCluster `demo`.
    pub(crate) fn cluster(&self) -> Value {
        self.get(&format!("{CLUSTERS}/demo"))
            .expect("the cluster was created")
    }

    /// The replicas of the StatefulSet of a cluster without zones.
    pub(crate) fn wanted_pods(&self) -> u64 {
        let set = self.get("/apis/apps/v1/namespaces/default/statefulsets/demo-broker");
        let set = set.expect("the cluster was created");
        set["spec"]["replicas"].as_u64().expect("a number")
    }

    /// Changes an object by a merge patch.
    pub(crate) fn patch(&self, path: &str, patch: Value) {
        let mut state = self.state.lock();
        let object = state.patched(path, patch).expect("the object exists");
        state.store(path, object);
    }

    /// Deletes an object, as `kubectl delete` would.
    pub(crate) fn delete(&self, path: &str) {
        let deleted = self.state.lock().delete(path);
        assert!(deleted.is_some(), "there is no {path}");
    }

    /// The requests since the last call.
    pub(crate) fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().requests)
    }

    /// All events.
    pub(crate) fn events(&self) -> Vec<Value> {
        let state = self.state.lock();
        let events = state.objects.iter();
        let events = events.filter(|(path, _)| path.contains("/events/"));
        events.map(|(_, event)| event.clone()).collect()
    }

    /// The writes since the last call.
    pub(crate) fn take_writes(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().writes)
    }

    /// Answers nothing after `writes` more writes, as if the operator had been killed.
    pub(crate) fn die_after(&self, writes: Option<usize>) {
        let mut state = self.state.lock();
        state.dies_after = writes.map(|writes| writes + state.writes.len());
    }

    /// Counts a write to the brokers for [`Self::die_after`]. `false` if the operator is dead.
    pub(crate) fn count_other_write(&self) -> bool {
        let mut state = self.state.lock();
        let is_alive = state.dies_after.is_none_or(|it| state.writes.len() < it);
        state.dies_after = state.dies_after.map(|it| it - usize::from(is_alive));
        is_alive
    }

    /// Refuses requests whose `METHOD PATH` contains this text.
    pub(crate) fn refuse(&self, path: &str, status: StatusCode) {
        self.state.lock().refused.push((path.to_owned(), status));
    }

    /// Undoes each [`Self::refuse`].
    pub(crate) fn refuse_nothing(&self) {
        self.state.lock().refused.clear();
    }

    /// Lets somebody else write this merge patch right before the operator next writes to the path.
    pub(crate) fn overtake(&self, path: &str, patch: Value) {
        self.state.lock().rival = Some((path.to_owned(), patch));
    }

    /// All objects, without the fields that differ between two equal runs.
    pub(crate) fn contents(&self) -> BTreeMap<String, Value> {
        let mut contents = self.select(|path| !path.contains("/events/"));
        for object in contents.values_mut() {
            // Keys are random.
            if object["data"].get("ca.crt").is_some() {
                object["data"].take();
            }
            let metadata = object["metadata"]
                .as_object_mut()
                .expect("every object has some");
            metadata.retain(|name, _| !matches!(name.as_str(), "resourceVersion" | "generation"));
        }
        contents
    }
}

/// The namespace in a path, and the path without it.
fn split_namespace(path: &str) -> Option<(&str, String)> {
    let (group, rest) = path.split_once("/namespaces/")?;
    let (namespace, rest) = rest.split_once('/')?;
    Some((namespace, format!("{group}/{rest}")))
}
