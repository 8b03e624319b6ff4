//! The first stage: reads the existing objects of a cluster, and changes nothing.
//!
//! Each reconciliation reads everything from the API server. A cache would save a dozen small
//! requests, but could be out of date when it matters.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::OwnerReference, jiff::Timestamp};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, TypeMeta},
};
use serde_json::Value;

use super::{
    claim_size::Capacity,
    members::{self, ForeignPod},
    namespace,
    pods::BrokerPod,
};
use crate::{
    brokers::Quorum,
    cluster::model::{
        id_range::{ID_RANGE, ZONES},
        metadata::Texts,
        names::{CLUSTER, Names, SET},
        pod_revision::Ids,
        pools::Pools,
        roster::Roster,
        task::{INCIDENT, Incident, TASK, Task},
        zones::Layout,
    },
    crd::{cluster::KafkaClusterSpec, pool::IdRange},
    kubernetes::manifest::Kind,
};

/// The annotation of PVCs that keeps the [`Quorum`] of their cluster.
pub const QUORUM: &str = "kafka.odradek.io/quorum";

const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// The existing objects of one cluster.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// The objects that exist at most once, by kind and name, with any owner.
    pub objects: BTreeMap<(Kind, String), Value>,
    /// The StatefulSets, by name.
    pub sets: BTreeMap<String, Value>,
    /// The brokers' PVCs by name, also those that an earlier cluster has left.
    pub claims: Vec<Claim>,
    /// The terminating PVCs. The PVCs of `endangered` brokers are also in `claims`.
    pub deleted_claims: Vec<Claim>,
    /// The pods whose PVCs are deleted and whose PVs are still needed.
    pub endangered: Vec<String>,
    /// The ranges in the status and on the PVs, for pools that have lost StatefulSets and PVCs.
    pub last_ranges: Vec<IdRange>,
    /// Whether only PVs are left of the cluster, as after the deletion of its namespace.
    pub has_only_volumes: bool,
    /// The backups of the Secrets with the CA, and with the CA that it has replaced.
    pub authority_backups: Vec<Value>,
    /// The brokers' pods.
    pub pods: Vec<BrokerPod>,
    /// The other pods with the cluster's label.
    pub foreign_pods: Vec<ForeignPod>,
    /// The ids that the namespace assigns. They are read only while the cluster has no pod.
    pub assigned_ids: Option<Ids>,
}

impl Observed {
    /// The total number of replicas in the specifications of the StatefulSets.
    pub fn replicas(&self) -> usize {
        let replicas = self.sets.values().filter_map(|set| {
            let replicas = set.pointer("/spec/replicas")?.as_u64()?;
            usize::try_from(replicas).ok()
        });
        replicas.sum()
    }

    /// How many brokers serve clients.
    pub fn serving(&self) -> usize {
        self.pods.iter().filter(|pod| pod.serves_clients()).count()
    }

    /// How many brokers and controllers are ready.
    pub fn ready(&self) -> usize {
        self.pods.iter().filter(|pod| pod.ready).count()
    }

    /// The quorum of the cluster, once it is decided.
    pub fn quorum(&self) -> Option<Quorum> {
        self.claims.iter().find_map(|claim| claim.quorum.clone())
    }

    /// The stored layout: from the StatefulSets, and from the volumes that removed pools or an
    /// earlier cluster of this name have left. Empty PVCs do not count.
    pub fn layout(&self) -> Option<Layout> {
        let of_sets = self.sets.values().filter_map(range_of_set);
        let of_claims = self.volumes().filter_map(Claim::range);
        Layout::of_ranges(of_sets.chain(of_claims).chain(self.last_ranges.clone()))
    }

    /// The nodes for which the StatefulSets create pods now.
    pub fn nodes_in_sets(&self, names: &Names, layout: &Layout) -> BTreeSet<usize> {
        let pods = self.sets.iter().flat_map(|(name, set)| {
            let replicas = set["spec"]["replicas"].as_u64().unwrap_or(0);
            (0..replicas.min(u8::MAX.into())).map(move |ordinal| format!("{name}-{ordinal}"))
        });
        pods.filter_map(|pod| layout.broker_of(names, &pod))
            .collect()
    }

    /// The nodes of the StatefulSets and of `pools`, before the zones of a change are decided.
    pub fn roster(&self, names: &Names, pools: &Pools) -> Roster {
        let layout = self.layout_for(pools);
        let present = self.nodes_in_sets(names, &layout);
        Roster::new(names, layout, pools, &present)
    }

    /// The brokers that have a pod or a PVC, or may get one in this reconciliation.
    pub fn broker_ids(&self, names: &Names, spec: &KafkaClusterSpec) -> BTreeSet<usize> {
        let pools = Pools::of(spec);
        let present = self.roster(names, &pools);
        let layout = present.layout().clone().moved_to(&pools);
        let claimed = self
            .claims
            .iter()
            .filter_map(|it| layout.broker_of(names, &it.pod));
        let kept = present
            .nodes()
            .iter()
            .map(|it| it.id)
            .chain(claimed)
            .collect();
        let all = Roster::new(names, layout, &pools, &kept);
        all.brokers().map(|it| it.id).collect()
    }

    fn layout_for(&self, pools: &Pools) -> Layout {
        self.layout()
            .map_or_else(|| Layout::of_new(pools, &[]), |it| it.with_pools(pools))
    }

    /// The PVC of a pod.
    pub fn claim(&self, pod: &str) -> Option<&Claim> {
        self.claims.iter().find(|claim| claim.pod == pod)
    }

    /// Whether the data of a pod ends with it.
    pub fn is_ephemeral(&self, pod: &str) -> bool {
        self.claim(pod).is_some_and(Claim::is_ephemeral)
    }

    /// The current task of a pod's broker.
    pub fn task(&self, pod: &str) -> Option<Task> {
        self.claim(pod)?.task
    }

    /// Whether a scale-down may have unregistered the broker of a pod.
    pub fn may_have_left(&self, pod: &str) -> bool {
        let claim = self.claim(pod);
        claim.is_none_or(|claim| matches!(claim.task, Some(Task::Leave | Task::Left)))
    }

    /// The PVCs that have a volume, and so perhaps records.
    pub fn volumes(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(|claim| claim.has_volume)
    }
}

/// The PVC of one broker's volume.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Claim {
    /// Its name.
    pub name: String,
    /// Whether a PVC or a pod has this name and these annotations.
    pub kind: ClaimKind,
    /// The pod that it belongs to.
    pub pod: String,
    /// The zones of its cluster, as its annotation keeps them.
    pub zones: Option<String>,
    /// The quorum of its cluster, once it is decided.
    pub quorum: Option<Quorum>,
    /// The current task of its broker.
    pub task: Option<Task>,
    /// Whether it has a volume. Without one it has no records and says nothing of the cluster.
    pub has_volume: bool,
    /// Whether its volume is made from a snapshot or another source, and so begins with records.
    pub has_source: bool,
    /// The name of its PersistentVolume.
    pub volume: Option<String>,
    /// Whether Kubernetes reports that its PersistentVolume does not exist any more.
    pub is_lost: bool,
    /// The last damage of its volume.
    pub incident: Option<Incident>,
    /// Its uid. The next PVC of the same name has another one.
    pub uid: String,
    /// Its owner references.
    pub owners: Vec<OwnerReference>,
    /// Its labels.
    pub labels: Texts,
    /// Its annotations.
    pub annotations: Texts,
    /// When it was created.
    pub created: Option<Timestamp>,
    /// Its StorageClass.
    pub class: Option<String>,
    /// The requested size.
    pub size: Value,
    /// The real size.
    pub capacity: Capacity,
    /// The node for which the scheduler has requested its volume.
    pub first_node: Option<String>,
    /// The `resourceVersion` that was read. A write with it fails if the PVC has changed since.
    pub version: Option<String>,
}

/// The object behind a [`Claim`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClaimKind {
    /// A PVC.
    #[default]
    Persistent,
    /// A pod with its data in an `emptyDir`. It has no PV, no class and no size.
    Ephemeral,
}

// An owner reference has only texts and flags.
impl Eq for Claim {}

impl Claim {
    /// Whether the pod stands in for a PVC.
    pub fn is_ephemeral(&self) -> bool {
        self.kind == ClaimKind::Ephemeral
    }

    /// The range of its node's id.
    pub fn range(&self) -> Option<IdRange> {
        let rest = self.annotations.get(ID_RANGE).map(String::as_str);
        let range = IdRange::parse(self.zones.as_deref()?, rest)?;
        // A PVC of a pool that has lost an annotation must not pass for one of the main pool.
        (rest.is_some() || self.pod.rsplit('-').take(3).any(|it| it == range.pool)).then_some(range)
    }

    /// Whether it is a node's. Any name can follow the prefix of pools, so these need a mark too.
    fn is_of(&self, names: &Names) -> bool {
        let is_marked = (self.annotations.contains_key(ID_RANGE) || self.labels.contains_key(SET))
            && self
                .labels
                .get(CLUSTER)
                .is_none_or(|it| it == names.cluster());
        names.is_pod(&self.pod) && (is_marked || !names.is_of_pool(&self.pod))
    }

    /// The uid of the KafkaCluster with which it is deleted.
    pub fn owner(&self) -> Option<&str> {
        let owner = self.owners.iter().find(|it| it.kind == "KafkaCluster")?;
        Some(&owner.uid)
    }
}

/// Reads only the PVCs of a cluster.
pub async fn observe_claims(client: &Client, names: &Names) -> kube::Result<Observed> {
    let ours = ListParams::default().labels(&names.selector_text());
    Ok(with_claims(
        names,
        claims(client, names).list(&ours).await?.items,
    ))
}

fn with_claims(names: &Names, mut listed: Vec<DynamicObject>) -> Observed {
    listed.sort_by_key(ResourceExt::name_any);
    let mut observed = Observed::default();
    for object in &listed {
        let claim = claim(object).filter(|it| it.is_of(names));
        match object.metadata.deletion_timestamp {
            Some(_) => observed.deleted_claims.extend(claim),
            None => observed.claims.extend(claim),
        }
    }
    observed
}

/// Reads all objects of a cluster.
pub async fn observe(client: &Client, names: &Names) -> kube::Result<Observed> {
    let mut observed = Observed::default();
    for (kind, name) in names.objects() {
        if let Some(object) = api(client, names, kind).get_opt(&name).await? {
            observed
                .objects
                .insert((kind, name), document(kind, object));
        }
    }
    let ours = ListParams::default().labels(&names.selector_text());
    for set in api(client, names, Kind::StatefulSet).list(&ours).await? {
        observed
            .sets
            .insert(set.name_any(), document(Kind::StatefulSet, set));
    }
    let listed = observe_claims(client, names).await?;
    observed.claims = listed.claims;
    observed.deleted_claims = listed.deleted_claims;
    observed.sets.retain(|name, set| {
        let is_marked = set["spec"]["serviceName"] == names.brokers();
        names.is_set(name) && (is_marked || !names.is_of_pool(name))
    });
    let sets = observed.sets.values().collect();
    let (brokers, foreign) = members::read(&pods(client, names), names, sets).await?;
    observed.foreign_pods = foreign;
    let ephemeral: Vec<_> = brokers.iter().filter_map(ephemeral_claim).collect();
    for pod in brokers {
        let pod = BrokerPod::new(pod).map_err(kube::Error::SerdeError)?;
        observed.pods.push(pod);
    }
    observed
        .pods
        .sort_by(|one, other| one.name.cmp(&other.name));
    // Somebody may have removed the label from the PVC of a running broker.
    let mut running = observed
        .pods
        .iter()
        .filter(|pod| pod.running_since.is_some());
    let known = || {
        observed
            .claims
            .iter()
            .chain(&observed.deleted_claims)
            .chain(&ephemeral)
    };
    if running.any(|pod| known().all(|claim| claim.pod != pod.name)) {
        let all = claims(client, names).list(&ListParams::default()).await?;
        let listed = with_claims(names, all.items);
        observed.claims = listed.claims;
        observed.deleted_claims = listed.deleted_claims;
    }
    observed.claims.extend(ephemeral);
    if observed.pods.iter().all(|pod| pod.terminating) {
        observed.assigned_ids = namespace::assigned_ids(client, names.namespace()).await?;
    }
    Ok(observed)
}

/// The range of a StatefulSet's ids. Nobody can edit the copy in the template of its PVCs.
fn range_of_set(set: &Value) -> Option<IdRange> {
    let rest = annotation(&set["spec"]["volumeClaimTemplates"][0], ID_RANGE);
    IdRange::parse(
        annotation(set, ZONES)?,
        rest.or_else(|| annotation(set, ID_RANGE)),
    )
}

/// The value of an annotation.
pub fn annotation<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    object.pointer("/metadata/annotations")?.get(name)?.as_str()
}

/// The pods in the namespace of a cluster.
pub fn pods(client: &Client, names: &Names) -> Api<DynamicObject> {
    let resource = core_resource("Pod", "pods");
    Api::namespaced_with(client.clone(), names.namespace(), &resource)
}

/// The PVCs in the namespace of a cluster.
pub fn claims(client: &Client, names: &Names) -> Api<DynamicObject> {
    let resource = core_resource("PersistentVolumeClaim", "persistentvolumeclaims");
    Api::namespaced_with(client.clone(), names.namespace(), &resource)
}

/// The events in the namespace of a cluster.
pub fn events(client: &Client, names: &Names) -> Api<DynamicObject> {
    let resource = core_resource("Event", "events");
    Api::namespaced_with(client.clone(), names.namespace(), &resource)
}

/// The namespaces.
pub fn namespaces(client: &Client) -> Api<DynamicObject> {
    Api::all_with(client.clone(), &core_resource("Namespace", "namespaces"))
}

/// The nodes.
pub fn nodes(client: &Client) -> Api<DynamicObject> {
    Api::all_with(client.clone(), &core_resource("Node", "nodes"))
}

/// The PersistentVolumes.
pub fn persistent_volumes(client: &Client) -> Api<DynamicObject> {
    Api::all_with(
        client.clone(),
        &core_resource("PersistentVolume", "persistentvolumes"),
    )
}

/// Objects are read as JSON documents: the Kubernetes types have thousands of fields, and only a
/// few matter here.
fn core_resource(kind: &str, plural: &str) -> ApiResource {
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk("", "v1", kind), plural)
}

/// The objects of one kind in the namespace of a cluster.
pub fn api(client: &Client, names: &Names, kind: Kind) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), names.namespace(), &kind.resource())
}

/// The object as JSON, with `apiVersion` and `kind`, which the items of a list lack.
pub(crate) fn document(kind: Kind, mut object: DynamicObject) -> Value {
    let resource = kind.resource();
    object.types = Some(TypeMeta {
        api_version: resource.api_version,
        kind: resource.kind,
    });
    serde_json::to_value(object).expect("what was read from JSON can be written as JSON")
}

/// The `emptyDir` with the data of a pod, or of a template of pods.
pub(crate) fn ephemeral_volume(pod: &Value) -> Option<&Value> {
    let mut volumes = pod["spec"]["volumes"].as_array()?.iter();
    volumes.find(|it| it["name"] == "data" && it["emptyDir"].is_object())
}

/// The data of a terminating pod is as good as gone, and says nothing of the cluster.
fn ephemeral_claim(pod: &DynamicObject) -> Option<Claim> {
    ephemeral_volume(&pod.data).filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    Some(Claim {
        kind: ClaimKind::Ephemeral,
        has_volume: true,
        ..claim_of(pod, &pod.name_any())
    })
}

fn claim(claim: &DynamicObject) -> Option<Claim> {
    Some(claim_of(claim, claim.name_any().strip_prefix("data-")?))
}

fn claim_of(claim: &DynamicObject, pod: &str) -> Claim {
    Claim {
        kind: ClaimKind::Persistent,
        pod: pod.to_owned(),
        zones: claim.annotations().get(ZONES).cloned(),
        quorum: claim
            .annotations()
            .get(QUORUM)
            .and_then(|text| serde_json::from_str(text).ok()),
        task: claim
            .annotations()
            .get(TASK)
            .and_then(|text| Task::parse(text)),
        has_volume: claim.data.pointer("/spec/volumeName").is_some(),
        has_source: ["dataSource", "dataSourceRef"]
            .into_iter()
            .any(|field| claim.data["spec"][field].is_object()),
        volume: claim.data["spec"]["volumeName"].as_str().map(str::to_owned),
        is_lost: claim.data["status"]["phase"] == "Lost",
        incident: claim
            .annotations()
            .get(INCIDENT)
            .and_then(|text| serde_json::from_str(text).ok()),
        uid: claim.uid().unwrap_or_default(),
        owners: claim.owner_references().to_vec(),
        labels: claim.labels().clone(),
        annotations: claim.annotations().clone(),
        created: claim.creation_timestamp().map(|time| time.0),
        class: claim
            .data
            .pointer("/spec/storageClassName")
            .and_then(Value::as_str)
            .map(str::to_owned),
        size: claim.data["spec"]["resources"]["requests"]["storage"].clone(),
        capacity: Capacity::new(&claim.data["status"]),
        first_node: claim.annotations().get(SELECTED_NODE).cloned(),
        version: claim.resource_version(),
        name: claim.name_any(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_claim_that_is_being_deleted_says_nothing_of_the_next_cluster() {
        let read = |deleted: Option<&str>| {
            let document = json!({ "metadata": {
                "name": "data-demo-broker-0",
                "annotations": { QUORUM: r#"{"cluster_id":"c","voters":"0@a:1:d"}"# },
                "deletionTimestamp": deleted,
            }});
            let listed = vec![serde_json::from_value(document).unwrap()];
            with_claims(&Names::new("demo", "default"), listed)
                .claims
                .pop()
        };
        let quorum = read(None).and_then(|claim| claim.quorum);
        assert_eq!(quorum.unwrap().cluster_id, "c");
        assert_eq!(read(Some("2026-01-01T00:00:00Z")), None);
    }
}
