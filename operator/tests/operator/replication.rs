//! A cluster in which brokers copy records, and volumes stay in their zones. After each
//! reconciliation it checks that no volume was given up that a partition or the quorum needed.

use std::collections::{BTreeMap, BTreeSet};

use odradek_admin_api::restart_safety::RestartSafety;
use odradek_operator::{brokers::topics::Existing, cluster::reconcile};
use serde_json::{Value, json};

use super::{operator, world::World};

pub(crate) const PODS: &str = "/api/v1/namespaces/default/pods";
pub(crate) const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims";
pub(crate) const SETS: &str = "/apis/apps/v1/namespaces/default/statefulsets";
const ZONE: &str = "topology.kubernetes.io/zone";

/// The answer of a real broker about the partitions. Three brokers vote.
pub(crate) fn safety(existing: &Existing, leaving: i32, min_in_sync: usize) -> RestartSafety {
    let mut safety = RestartSafety::default();
    for (at, partition) in existing.partitions() {
        let enough = min_in_sync.min(partition.replicas.len());
        let in_sync = partition.isr.iter().filter(|id| **id != leaving).count();
        if !partition.replicas.contains(&leaving) {
        } else if partition.replicas.len() <= enough {
            safety.never_safe.push(at.to_string());
        } else if in_sync == 0 {
            safety.offline.push(at.to_string());
        } else if in_sync < enough {
            safety.under_min_isr.push(at.to_string());
        }
    }
    let voters = (0..3).filter(|id| *id != leaving && existing.brokers.contains_key(id));
    safety.is_safe = safety.offline.is_empty()
        && safety.under_min_isr.is_empty()
        && (3 <= leaving || 2 <= voters.count());
    safety
}

impl World {
    /// Adds nodes in the zones `w` to `z`, and the classes `standard`, `fast` and `slow`.
    pub(crate) fn offer_zones_and_classes(&self) {
        for zone in ["w", "x", "y", "z"] {
            let node = json!({
                "metadata": { "name": zone, "labels": { ZONE: zone } },
                "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
            });
            self.server.put("/api/v1/nodes", node);
        }
        for name in ["standard", "fast", "slow"] {
            let is_default = (name == "standard").to_string();
            let mark = json!({ "storageclass.kubernetes.io/is-default-class": is_default });
            let class = json!({
                "metadata": { "name": name, "annotations": mark },
                "provisioner": "test",
                "volumeBindingMode": "WaitForFirstConsumer",
            });
            self.server
                .put("/apis/storage.k8s.io/v1/storageclasses", class);
        }
    }
}

/// A cluster with the topic `orders`, and `min.insync.replicas=2`.
pub(crate) struct Replicated {
    pub(crate) world: World,
    /// The pod of each broker.
    pub(crate) pods: Vec<String>,
    /// The zone whose nodes are off.
    pub(crate) lost_zone: Option<&'static str>,
    /// A broker that copies nothing, and is in sync only where it is alone.
    pub(crate) lagging: Option<i32>,
    /// The uids of the PVCs that have all records, by partition.
    copies: BTreeMap<i32, BTreeSet<String>>,
    /// The zone of each volume, by the uid of its PVC.
    zones: BTreeMap<String, Value>,
    /// The brokers whose PVCs the operator has deleted, in order.
    pub(crate) released: Vec<i32>,
}

impl Replicated {
    pub(crate) async fn new(spec: Value, assignments: Vec<Vec<i32>>) -> Self {
        let sets = spec["zones"].as_array().map_or(0, Vec::len);
        let pod = |id: usize| match id.checked_rem(sets) {
            Some(set) => format!("demo-broker-{}-{}", char::from(b'a' + set as u8), id / sets),
            None => format!("demo-broker-{id}"),
        };
        let world = World::new(spec).await;
        world.offer_zones_and_classes();
        world.brokers.put_orders(assignments);
        *world.brokers.min_in_sync.lock() = Some(2);
        let mut new = Self {
            world,
            pods: (0..5).map(pod).collect(),
            lost_zone: None,
            lagging: None,
            copies: BTreeMap::new(),
            zones: BTreeMap::new(),
            released: Vec::new(),
        };
        new.run_pods();
        new
    }

    pub(crate) fn pod_path(&self, id: i32) -> String {
        format!("{PODS}/{}", self.pods[id as usize])
    }

    pub(crate) fn claim_path(&self, id: i32) -> String {
        format!("{CLAIMS}/data-{}", self.pods[id as usize])
    }

    /// The pod of a broker, or null.
    pub(crate) fn pod(&self, id: i32) -> Value {
        let pod = self.world.server.get(&self.pod_path(id));
        pod.unwrap_or_default()
    }

    /// The PVC of a broker, or null.
    pub(crate) fn claim(&self, id: i32) -> Value {
        let claim = self.world.server.get(&self.claim_path(id));
        claim.unwrap_or_default()
    }

    fn claim_uid(&self, id: i32) -> String {
        self.claim(id)["metadata"]["uid"].to_string()
    }

    /// The zone of a broker's volume.
    pub(crate) fn zone(&self, id: i32) -> &Value {
        &self.zones[&self.claim_uid(id)]
    }

    pub(crate) fn serving(&self) -> BTreeSet<i32> {
        let is_ready = |id: &i32| self.pod(*id)["status"]["conditions"][0]["status"] == "True";
        (0..5).filter(is_ready).collect()
    }

    /// Lets Kubernetes and the brokers work.
    pub(crate) fn run_pods(&mut self) {
        self.world.server.run_pods();
        for id in 0..5 {
            self.schedule(id);
        }
        self.replicate();
    }

    /// Gives a new volume the zone of its pod. A pod that cannot reach its volume finds no node.
    fn schedule(&mut self, id: i32) {
        let pod = self.pod(id);
        let server = self.world.server.clone();
        if !pod["spec"]["nodeName"].is_string() {
            return;
        }
        let name = &self.claim(id)["spec"]["volumeName"];
        let path = format!(
            "/api/v1/persistentvolumes/{}",
            name.as_str().expect("the mock has it")
        );
        let selected = &pod["spec"]["nodeSelector"][ZONE];
        if !self.zones.contains_key(&self.claim_uid(id)) {
            assert!(pod["spec"]["affinity"].is_null(), "a volume in any zone");
            self.zones.insert(self.claim_uid(id), selected.clone());
            let volume = json!({ "metadata": { "name": name }, "spec": {} });
            server.put(path.rsplit_once('/').expect("the mock has it").0, volume);
        }
        let zone = self.zone(id);
        let is_lost = self.lost_zone.is_some_and(|lost| zone == lost);
        if is_lost || !selected.is_null() && selected != zone {
            let is_new = !pod["status"]["conditions"].is_array();
            if is_new {
                let unschedulable = json!({ "type": "PodScheduled", "reason": "Unschedulable" });
                let status = json!({ "conditions": [unschedulable], "containerStatuses": [] });
                let patch = json!({ "spec": { "nodeName": null }, "status": status });
                server.patch(&self.pod_path(id), patch);
            }
        }
    }

    /// Switches off the nodes of a zone. Their pods hang in Terminating.
    pub(crate) fn lose_zone(&mut self, zone: &'static str) {
        self.lost_zone = Some(zone);
        let silent =
            json!({ "status": { "conditions": [{ "type": "Ready", "status": "Unknown" }] } });
        let server = &self.world.server;
        server.patch(&format!("/api/v1/nodes/{zone}"), silent.clone());
        for id in self
            .serving()
            .into_iter()
            .filter(|id| self.zone(*id) == zone)
        {
            let node = format!("/api/v1/nodes/node-{}", self.pods[id as usize]);
            server.patch(&node, silent.clone());
            let mut pod = silent.clone();
            pod["metadata"] = json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" });
            server.patch(&self.pod_path(id), pod);
        }
        self.replicate();
    }

    /// Serving replicas copy the records from a serving broker that has them, and are then in sync.
    pub(crate) fn replicate(&mut self) {
        let serving = self.serving();
        let uids: BTreeMap<_, _> = serving
            .iter()
            .map(|id| (*id, self.claim_uid(*id)))
            .collect();
        let mut existing = self.world.brokers.existing.lock();
        existing.brokers = serving.iter().map(|id| (*id, None)).collect();
        for (index, partition) in &mut existing
            .topics
            .get_mut("orders")
            .expect("the mock has it")
            .partitions
        {
            let copies = self.copies.entry(*index).or_default();
            let has_source = copies.is_empty() || uids.values().any(|uid| copies.contains(uid));
            let mut isr = partition.replicas.clone();
            isr.retain(|id| has_source && serving.contains(id));
            if 1 < isr.len() {
                isr.retain(|id| Some(*id) != self.lagging);
            }
            if !isr.is_empty() {
                *copies = isr.iter().map(|id| uids[id].clone()).collect();
            }
            partition.leader = isr.first().copied();
            partition.isr = isr;
        }
    }

    /// Reconciles once, and checks what the operator has done. Returns `false` if it was killed.
    pub(crate) async fn reconcile(&mut self) -> bool {
        let serving = self.serving();
        let before: Vec<_> = (0..5).map(|id| (self.claim(id), self.pod(id))).collect();
        let existing = self.world.brokers.existing.lock().clone();
        let context = operator(&self.world.server, &self.world.brokers);
        let is_alive = reconcile("demo", "default", &context).await.is_ok();
        for (id, (claim, pod)) in (0..).zip(before) {
            let is_released = !claim.is_null() && self.claim(id).is_null();
            let is_stopped = serving.contains(&id) && self.pod(id).is_null();
            if is_released || is_stopped {
                assert!(safety(&existing, id, 2).is_safe, "broker {id} was needed");
            }
            if !is_released {
                continue;
            }
            self.released.push(id);
            assert!(pod["spec"]["nodeName"].is_null(), "broker {id} may run");
            assert_eq!(safety(&existing, id, 2).never_safe, [""; 0]);
            for (index, copies) in &self.copies {
                let uid = claim["metadata"]["uid"].to_string();
                assert!(copies.iter().any(|it| *it != uid), "lost orders-{index}");
            }
            let name = claim["spec"]["volumeName"]
                .as_str()
                .expect("the mock has it");
            let path = format!("/api/v1/persistentvolumes/{name}");
            let volume = self.world.server.get(&path).expect("the mock has it");
            assert_eq!(volume["spec"]["persistentVolumeReclaimPolicy"], "Retain");
        }
        is_alive
    }

    /// One turn of the operator, and one of Kubernetes. Returns `false` if the operator was killed.
    pub(crate) async fn turn(&mut self) -> bool {
        let is_starting = |it: &Self| {
            let mut pods = (0..5).map(|id| it.pod(id));
            pods.any(|pod| pod["status"].is_object() && pod["status"]["conditions"].is_null())
        };
        // A broker with a new volume is ready only after the operator has let it join.
        let is_alive = self.reconcile().await && (!is_starting(self) || self.reconcile().await);
        self.run_pods();
        is_alive
    }

    /// Takes turns until the condition holds.
    pub(crate) async fn until(&mut self, holds: impl Fn(&Self) -> bool) {
        for _ in 0..200 {
            if holds(self) {
                return;
            }
            assert!(self.turn().await);
        }
        panic!("the operator goes on: {}", self.status());
    }

    /// Takes turns until nothing changes. Returns the reason in the status.
    pub(crate) async fn settle(&mut self) -> Value {
        let state = |it: &Self| {
            let existing = it.world.brokers.existing.lock();
            (it.world.server.contents(), format!("{existing:?}"))
        };
        for _ in 0..200 {
            let before = state(self);
            assert!(self.turn().await);
            if state(self) == before {
                return self.world.reason("Ready");
            }
        }
        panic!("the operator goes on: {}", self.status());
    }

    pub(crate) fn status(&self) -> String {
        self.world.server.cluster()["status"].to_string()
    }
}
