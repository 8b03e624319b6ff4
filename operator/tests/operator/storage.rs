//! Kubernetes' PV controller, PVC protection and a provisioner.

use odradek_operator::cluster::{model::discard::DISCARD, reconcile};
use serde_json::{Value, json};

use super::{operator, world::World};

pub(crate) const VOLUMES: &str = "/api/v1/persistentvolumes";
pub(crate) const CLUSTER: &str =
    "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";

pub(crate) const PODS: &str = "/api/v1/namespaces/default/pods/";
/// The path of a PVC, up to the name of its pod.
pub(crate) const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims/data-";

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl World {
    /// A ready cluster whose PVCs have PVs with the reclaim policy `Delete`.
    pub(crate) async fn with_storage(spec: Value) -> Self {
        let world = Self::new(spec).await;
        // Only objects with a namespace lead a watch to their cluster.
        let placed = json!({ "metadata": { "namespace": "default" } });
        for (path, _) in world.all_claims() {
            world.server.patch(&path, placed.clone());
            world
                .server
                .patch(&path.replace(CLAIMS, PODS), placed.clone());
        }
        world.run_storage();
        world.settle().await;
        world
    }

    /// Deletes an object that a finalizer keeps.
    pub(crate) fn mark_deleted(&self, path: &str) {
        let patch = json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" } });
        self.server.patch(path, patch);
    }

    pub(crate) fn discard(&self, list: &str) {
        let patch = json!({ "metadata": { "annotations": { DISCARD: list } } });
        self.server.patch(CLUSTER, patch);
    }

    /// The names of the brokers' PVs.
    pub(crate) fn bound_volumes(&self) -> Vec<String> {
        self.all_claims()
            .map(|(_, it)| text(&it["spec"]["volumeName"]).to_owned())
            .collect()
    }

    /// The reclaim policies of all PVs.
    pub(crate) fn reclaim_policies(&self) -> Vec<Value> {
        self.all_volumes()
            .map(|(_, mut it)| it["spec"]["persistentVolumeReclaimPolicy"].take())
            .collect()
    }

    pub(crate) fn all_claims(&self) -> impl Iterator<Item = (String, Value)> {
        self.server
            .select(|path| path.starts_with(CLAIMS))
            .into_iter()
    }

    fn all_volumes(&self) -> impl Iterator<Item = (String, Value)> {
        self.server
            .select(|path| path.starts_with(VOLUMES))
            .into_iter()
    }

    /// Runs the controllers once. A broker is ready only after its PVC has the quorum.
    pub(crate) fn run_storage(&self) {
        let server = &self.server;
        let is_held = |claim: &str| {
            let pod = server.get(&claim.replace(CLAIMS, PODS));
            pod.is_some_and(|it| it["spec"]["nodeName"].is_string())
        };
        for (path, claim) in self.all_claims() {
            if claim["metadata"]["deletionTimestamp"].is_string() && !is_held(&path) {
                server.delete(&path);
            }
        }
        let claims: Vec<_> = self.all_claims().collect();
        for (path, volume) in self.all_volumes() {
            let uid = &volume["spec"]["claimRef"]["uid"];
            if uid.is_string() && claims.iter().all(|(_, it)| it["metadata"]["uid"] != *uid) {
                server.patch(&path, json!({ "status": { "phase": "Released" } }));
                if volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete" {
                    server.delete(&path);
                }
            }
        }
        server.run_pods();
        for (path, claim) in self.all_claims() {
            if !text(&claim["spec"]["volumeName"]).starts_with("pv-") {
                let patch = json!({ "spec": { "volumeName": self.bind(&claim["metadata"]) } });
                server.patch(&path, patch);
            }
            let is_new = claim["metadata"]["annotations"]["kafka.odradek.io/quorum"].is_null();
            let pod = path.replace(CLAIMS, PODS);
            if is_new && is_held(&path) {
                server.patch(&pod, json!({ "status": { "conditions": null } }));
            }
        }
    }

    /// Binds the PV that is reserved for a PVC, or a new one. Returns its name.
    fn bind(&self, claim: &Value) -> Value {
        let reference = json!({ "namespace": "default", "name": claim["name"] });
        let [name, version] = ["name", "resourceVersion"].map(|it| text(&claim[it]));
        let mut volumes = self.all_volumes().map(|(_, it)| it);
        let reserved = volumes.find(|it| it["spec"]["claimRef"] == reference);
        let mut volume = reserved.unwrap_or_else(|| {
            json!({
                "metadata": { "name": format!("pv-{name}-{version}") },
                "spec": {
                    "capacity": { "storage": "1Gi" },
                    "claimRef": reference,
                    "persistentVolumeReclaimPolicy": "Delete",
                },
            })
        });
        volume["spec"]["claimRef"]["uid"] = claim["uid"].clone();
        volume["status"] = json!({ "phase": "Bound" });
        self.server.put(VOLUMES, volume.clone());
        volume["metadata"]["name"].take()
    }

    /// Lets Kubernetes work until nothing changes, with operators that die after each write.
    pub(crate) async fn settle_storage(&self) {
        for _ in 0..200 {
            let before = self.server.contents();
            self.run_storage();
            self.server.die_after(Some(1));
            let context = operator(&self.server, &self.brokers);
            let _killed = reconcile("demo", "default", &context).await;
            self.server.die_after(None);
            if self.server.contents() == before {
                self.reconcile().await;
                if self.server.contents() == before {
                    return;
                }
            }
        }
        panic!("the operator goes on: {}", self.progress());
    }
}
