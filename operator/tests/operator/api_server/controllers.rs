//! The StatefulSet controller and the garbage collector.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use serde_json::{Value, json};

use super::{ApiServer, CLUSTERS, State};

const CORE: &str = "/api/v1/namespaces/default";

/// A node, as its config file describes it.
pub(crate) struct ConfiguredNode {
    pub(crate) config: BTreeMap<String, String>,
    /// Null if it has no pod.
    pub(crate) pod: Value,
}

impl ApiServer {
    /// The nodes in the ConfigMap, by id.
    pub(crate) fn configured_nodes(&self) -> BTreeMap<usize, ConfiguredNode> {
        let map = self
            .get(&format!("{CORE}/configmaps/demo-brokers"))
            .unwrap_or_default();
        let files = map["data"].as_object().into_iter().flatten();
        let nodes = files.filter_map(|(name, text)| {
            let pod = name.strip_suffix(".properties")?;
            let pod = self.get(&format!("{CORE}/pods/{pod}")).unwrap_or_default();
            let lines = text.as_str()?.lines().filter_map(|it| it.split_once('='));
            let config: BTreeMap<_, _> = lines
                .map(|(key, it)| (key.to_owned(), it.to_owned()))
                .collect();
            Some((
                config.get("node.id")?.parse().ok()?,
                ConfiguredNode { config, pod },
            ))
        });
        nodes.collect()
    }

    /// Simulates the StatefulSet controller: creates pods with their PVCs, and makes
    /// existing pods ready. Returns whether that changed anything.
    pub(crate) fn run_pods(&self) -> bool {
        let mut state = self.state.lock();
        let sets = state
            .objects
            .values()
            .filter(|it| it["kind"] == "StatefulSet");
        let sets: Vec<Value> = sets.cloned().collect();
        let before = state.version;
        for set in &sets {
            state.observe_set(set);
            let replicas = set["spec"]["replicas"].as_u64().expect("replicas");
            for ordinal in 0..replicas {
                state.run_pod(set, ordinal);
            }
            state.end_pods(set, replicas);
        }
        state.version != before
    }

    /// Deletes the KafkaCluster `demo` and everything that it owns.
    pub(crate) fn delete_cluster(&self) {
        self.state.lock().delete(&format!("{CLUSTERS}/demo"));
        self.collect_garbage();
    }

    /// Deletes the objects whose first owner is gone.
    pub(crate) fn collect_garbage(&self) {
        let mut state = self.state.lock();
        loop {
            let objects = state.objects.values();
            let uids: Vec<Value> = objects.map(|it| it["metadata"]["uid"].clone()).collect();
            let has_lost_its_owner = |object: &Value| {
                let owner = &object["metadata"]["ownerReferences"][0]["uid"];
                !owner.is_null() && !uids.contains(owner)
            };
            let mut objects = state.objects.iter();
            let Some((path, _)) = objects.find(|(_, object)| has_lost_its_owner(object)) else {
                return;
            };
            let path = path.clone();
            state.delete(&path);
        }
    }

    /// Deletes the KafkaCluster `demo` with `--cascade=orphan`.
    pub(crate) fn orphan_cluster(&self) {
        let mut state = self.state.lock();
        let cluster = state.delete(&format!("{CLUSTERS}/demo"));
        let uid = cluster.expect("the cluster was created")["metadata"]["uid"].clone();
        for (path, mut object) in state.objects.clone() {
            if object["metadata"]["ownerReferences"][0]["uid"] == uid {
                let metadata = object["metadata"].as_object_mut().expect("a map");
                metadata.remove("ownerReferences");
                state.store(&path, object);
            }
        }
    }
}

/// The name of the revision that a StatefulSet's template has.
fn revision(set: &Value) -> Value {
    let mut hasher = DefaultHasher::new();
    (&set["metadata"]["name"], &set["spec"]["template"]).hash(&mut hasher);
    format!("{:x}", hasher.finish()).into()
}

impl State {
    /// Records that the StatefulSet controller makes pods from the current template.
    fn observe_set(&mut self, set: &Value) {
        let generation = &set["metadata"]["generation"];
        if set["status"]["observedGeneration"] == *generation {
            return;
        }
        let mut observed = set.clone();
        observed["status"]["observedGeneration"] = generation.clone();
        observed["status"]["updateRevision"] = revision(set);
        let name = set["metadata"]["name"].as_str().expect("a name");
        let path = format!("/apis/apps/v1/namespaces/default/statefulsets/{name}");
        self.store(&path, observed);
    }

    /// Ends the pods of a set from this ordinal on.
    fn end_pods(&mut self, set: &Value, first: u64) {
        let name = set["metadata"]["name"].as_str().expect("a name");
        let pod = |ordinal| format!("{CORE}/pods/{name}-{ordinal}");
        let gone = (first..)
            .map(pod)
            .take_while(|pod| self.objects.contains_key(pod));
        for pod in gone.collect::<Vec<_>>() {
            self.delete(&pod);
        }
    }

    fn run_pod(&mut self, set: &Value, ordinal: u64) {
        let name = set["metadata"]["name"].as_str().expect("a name");
        let template = &set["spec"]["template"];
        let pod = format!("{name}-{ordinal}");
        let claim = format!("{CORE}/persistentvolumeclaims/data-{pod}");
        if set["spec"]["volumeClaimTemplates"].is_array() && !self.objects.contains_key(&claim) {
            let mut document = set["spec"]["volumeClaimTemplates"][0].clone();
            document["metadata"]["name"] = format!("data-{pod}").into();
            document["spec"]["volumeName"] = format!("volume-{pod}").into();
            self.store(&claim, document);
        }
        let path = format!("{CORE}/pods/{pod}");
        if let Some(mut pod) = self.objects.get(&path).cloned() {
            if !pod["status"]["conditions"].is_array() && pod["spec"]["nodeName"].is_string() {
                let ready = json!({ "type": "Ready", "status": "True" });
                pod["status"]["conditions"] = json!([ready]);
                self.store(&path, pod);
            }
            return;
        }
        let mut metadata = template["metadata"].clone();
        metadata["name"] = pod.clone().into();
        metadata["labels"]["controller-revision-hash"] = revision(set);
        metadata["ownerReferences"] = json!([{ "uid": set["metadata"]["uid"] }]);
        let mut spec = template["spec"].clone();
        if spec["schedulingGates"].is_array() {
            metadata["creationTimestamp"] = "2026-01-01T00:00:00Z".into();
            let held = json!({ "kind": "Pod", "metadata": metadata, "spec": spec });
            self.store(&path, held);
            return;
        }
        spec["nodeName"] = format!("node-{pod}").into();
        let node = json!({ "metadata": { "name": spec["nodeName"] } });
        self.store(&format!("/api/v1/nodes/node-{pod}"), node);
        let range = set["metadata"]["annotations"]["kafka.odradek.io/id-range"].as_str();
        let range: Value = range.and_then(|it| it.parse().ok()).unwrap_or_default();
        let range = range["firstId"].as_u64().unwrap_or(0) / 100;
        let zone = name.bytes().last().unwrap_or_default();
        let document = json!({
            "kind": "Pod",
            "metadata": metadata,
            "spec": spec,
            "status": {
                "podIP": format!("10.{range}.{zone}.{ordinal}"),
                "containerStatuses": [{
                    "state": { "running": { "startedAt": "2026-01-01T00:00:00Z" } },
                }],
            },
        });
        self.store(&path, document);
    }
}
