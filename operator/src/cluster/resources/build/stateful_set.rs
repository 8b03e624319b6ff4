//! The StatefulSet of one pool in one zone, with the template of its pods.

use k8s_openapi::{
    api::{
        apps::v1::{
            StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec,
            StatefulSetUpdateStrategy,
        },
        core::v1::{
            EmptyDirVolumeSource, PersistentVolumeClaim, PersistentVolumeClaimSpec,
            PodTemplateSpec, Volume, VolumeResourceRequirements,
        },
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use serde_json::{Value, json};

use super::{
    bucket, controller,
    meta::{self, Texts, matching, merged, one},
    pod::{DATA, pod, resources},
};
use crate::{
    cluster::model::{
        additions::{Additions, BROKER_CONTAINER},
        isolation::NAMESPACE,
        metadata::DEFAULT_CONTAINER,
        names::{POOL, SET},
        pod_revision::{STARTUP, Startup},
        roster::NodeSet,
        validate::ValidCluster,
    },
    kubernetes::manifest::{Kind, Manifest},
};

/// Pods are replaced only when the operator evicts them (`OnDelete`), and all begin at once
/// (`Parallel`): a quorum needs more than one to be ready.
pub(crate) fn stateful_set(cluster: &ValidCluster, startup: &Startup, set: &NodeSet) -> Manifest {
    let startup = &startup.of_pool(&set.range.pool);
    let mut template =
        controller::adapt(template(cluster, startup, set), cluster, startup, set.roles);
    let empty_dir = empty_dir(cluster, set);
    let claims = empty_dir.is_none().then(|| vec![claim(cluster, set)]);
    template
        .spec
        .get_or_insert_default()
        .volumes
        .get_or_insert_default()
        .extend(empty_dir);
    let nodes = cluster.roster.nodes().iter().rev();
    let waiting = nodes.filter(|it| it.set == set.name);
    let waiting = waiting.take_while(|it| cluster.transition.waiting.contains(&it.id));
    let spec = StatefulSetSpec {
        replicas: i32::try_from(set.replicas - waiting.count()).ok(),
        service_name: Some(cluster.names.brokers()),
        pod_management_policy: Some("Parallel".to_owned()),
        update_strategy: Some(StatefulSetUpdateStrategy {
            type_: Some("OnDelete".to_owned()),
            rolling_update: None,
        }),
        persistent_volume_claim_retention_policy: Some(
            StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some("Retain".to_owned()),
                when_scaled: Some("Retain".to_owned()),
            },
        ),
        selector: matching(of_set(meta::selector(&cluster.names), set)),
        template,
        volume_claim_templates: claims,
        ..StatefulSetSpec::default()
    };
    let mut object = StatefulSet {
        spec: Some(spec),
        ..StatefulSet::default()
    };
    object.metadata.annotations = Some(set.range.annotations());
    let mut manifest = Manifest::of(Kind::StatefulSet, &set.name, &cluster.origin, &object);
    let spec = &mut manifest.document["spec"];
    // The types cannot express a quantity that is a number, or a template without a kind.
    spec["template"]["spec"]["containers"][0]["resources"] = json!(resources(startup));
    if let Some(Value::Object(claim)) = spec.pointer_mut("/volumeClaimTemplates/0") {
        claim.retain(|field, _| field != "apiVersion" && field != "kind");
    }
    manifest
}

fn of_set(mut labels: Texts, set: &NodeSet) -> Texts {
    labels.extend(one(SET, &set.name));
    labels
}

fn template(cluster: &ValidCluster, startup: &Startup, set: &NodeSet) -> PodTemplateSpec {
    // These settings have passed the checks, now or with an earlier specification.
    let additions = &Additions::of_pod(&startup.pod().additions).unwrap_or_default();
    let mut annotations = one(STARTUP, json!(startup).to_string());
    annotations.extend(one(NAMESPACE, cluster.names.namespace()));
    if !additions.containers.is_empty() || !additions.init_containers.is_empty() {
        annotations.extend(one(DEFAULT_CONTAINER, BROKER_CONTAINER));
    }
    let mut labels = of_set(meta::labels(&cluster.names), set);
    labels.extend(startup.pool.clone().map(|it| (POOL.to_owned(), it)));
    labels.extend(bucket::labels(startup));
    PodTemplateSpec {
        metadata: Some(merged(additions.pods.clone(), labels, annotations)),
        spec: Some(pod(cluster, startup, additions, set)),
    }
}

/// The volume of an ephemeral pool. In doubt, a removed pool gets PVCs.
fn empty_dir(cluster: &ValidCluster, set: &NodeSet) -> Option<Volume> {
    let pools = &cluster.pools;
    let pool = pools
        .get(&set.range.pool)
        .or_else(|| pools.used().min_by_key(|it| it.storage.ephemeral))?;
    pool.storage.ephemeral.then(|| Volume {
        name: DATA.to_owned(),
        empty_dir: Some(EmptyDirVolumeSource {
            size_limit: Some(Quantity(pool.storage.size.clone())),
            ..EmptyDirVolumeSource::default()
        }),
        ..Volume::default()
    })
}

/// The PVC outlives the cluster, and its annotation says which broker's volume it is.
fn claim(cluster: &ValidCluster, set: &NodeSet) -> PersistentVolumeClaim {
    let storage = &cluster.pools.get_or_main(&set.range.pool).storage;
    let size = Quantity(storage.size.clone());
    let specified = cluster
        .additions_of(&set.range.pool)
        .claims
        .for_claim(&Texts::new());
    let labels = of_set(meta::labels(&cluster.names), set);
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(DATA.to_owned()),
            ..merged(specified, labels, set.range.annotations())
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            resources: Some(VolumeResourceRequirements {
                requests: Some([("storage".to_owned(), size)].into()),
                limits: None,
            }),
            storage_class_name: storage.class.clone(),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}
