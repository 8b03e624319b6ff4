//! Kubernetes' PV controller, PVC protection and a provisioner, for a cluster without zones.

use odradek_operator::cluster::{model::discard::DISCARD, reconcile};
use serde_json::{Value, json};

use super::{operator, world::World};

pub(crate) const VOLUMES: &str = "/api/v1/persistentvolumes";
pub(crate) const CLUSTER: &str =
    "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl World {
    /// A ready cluster whose PVCs have PVs with the reclaim policy `Delete`.
    pub(crate) async fn with_storage(spec: Value) -> Self {
        let world = Self::new(spec).await;
        // Only objects with a namespace lead a watch to their cluster.
        let placed = json!({ "metadata": { "namespace": "default" } });
        for id in 0..world.bound_volumes().len() {
            world.server.patch(&Self::claim(id), placed.clone());
            world.server.patch(&Self::pod(id), placed.clone());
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
        let claims = (0..9).filter_map(|id| self.server.get(&Self::claim(id)));
        claims
            .map(|it| text(&it["spec"]["volumeName"]).to_owned())
            .collect()
    }

    /// The reclaim policies of all PVs.
    pub(crate) fn reclaim_policies(&self) -> Vec<Value> {
        self.all_volumes()
            .map(|(_, mut it)| it["spec"]["persistentVolumeReclaimPolicy"].take())
            .collect()
    }

    fn all_volumes(&self) -> impl Iterator<Item = (String, Value)> {
        self.server
            .select(|path| path.starts_with(VOLUMES))
            .into_iter()
    }

    /// Runs the controllers once. A broker is ready only after its PVC has the quorum.
    pub(crate) fn run_storage(&self) {
        let server = &self.server;
        let claims = || (0..9).filter_map(|id| Some((id, server.get(&Self::claim(id))?)));
        for (id, claim) in claims() {
            if claim["metadata"]["deletionTimestamp"].is_string()
                && server.get(&Self::pod(id)).is_none()
            {
                server.delete(&Self::claim(id));
            }
        }
        for (path, volume) in self.all_volumes() {
            let uid = &volume["spec"]["claimRef"]["uid"];
            if uid.is_string() && claims().all(|(_, it)| it["metadata"]["uid"] != *uid) {
                server.patch(&path, json!({ "status": { "phase": "Released" } }));
                if volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete" {
                    server.delete(&path);
                }
            }
        }
        server.run_pods();
        for (id, claim) in claims() {
            if !text(&claim["spec"]["volumeName"]).starts_with("pv-") {
                let patch = json!({ "spec": { "volumeName": self.bind(id, &claim["metadata"]) } });
                server.patch(&Self::claim(id), patch);
            }
            let is_new = claim["metadata"]["annotations"]["kafka.odradek.io/quorum"].is_null();
            if is_new && server.get(&Self::pod(id)).is_some() {
                server.patch(&Self::pod(id), json!({ "status": { "conditions": null } }));
            }
        }
    }

    /// Binds the PV that is reserved for a PVC, or a new one. Returns its name.
    fn bind(&self, id: usize, claim: &Value) -> Value {
        let reference = json!({ "namespace": "default", "name": claim["name"] });
        let mut volumes = self.all_volumes().map(|(_, it)| it);
        let reserved = volumes.find(|it| it["spec"]["claimRef"] == reference);
        let mut volume = reserved.unwrap_or_else(|| {
            json!({
                "metadata": { "name": format!("pv-{id}-{}", text(&claim["resourceVersion"])) },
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
