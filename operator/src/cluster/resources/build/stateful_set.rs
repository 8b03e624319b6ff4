//! The StatefulSet of one zone, with the template of its pods.

use k8s_openapi::{
    api::{
        apps::v1::{
            StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec,
            StatefulSetUpdateStrategy,
        },
        core::v1::{
            PersistentVolumeClaim, PersistentVolumeClaimSpec, PodTemplateSpec,
            VolumeResourceRequirements,
        },
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use serde_json::json;

use super::{
    bucket,
    meta::{self, Texts, matching, merged, one},
    pod::{DATA, pod, resources},
};
use crate::{
    cluster::model::{
        additions::BROKER_CONTAINER,
        isolation::NAMESPACE,
        metadata::DEFAULT_CONTAINER,
        names::SET,
        pod_revision::{STARTUP, Startup},
        validate::ValidCluster,
        zones::{BrokerSet, Layout, ZONES},
    },
    kubernetes::manifest::{Kind, Manifest},
};

/// Pods are replaced only when the operator evicts them (`OnDelete`), and all begin at once
/// (`Parallel`): a quorum needs more than one to be ready.
pub(super) fn stateful_set(
    cluster: &ValidCluster,
    startup: &Startup,
    layout: &Layout,
    set: &BrokerSet,
) -> Manifest {
    let spec = StatefulSetSpec {
        replicas: i32::try_from(set.brokers.len()).ok(),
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
        template: template(cluster, startup, set),
        volume_claim_templates: Some(vec![claim(cluster, layout, set)]),
        ..StatefulSetSpec::default()
    };
    let mut object = StatefulSet {
        spec: Some(spec),
        ..StatefulSet::default()
    };
    object.metadata.annotations = Some(zones(layout));
    let mut manifest = Manifest::of(Kind::StatefulSet, &set.name, &cluster.origin, &object);
    let spec = &mut manifest.document["spec"];
    // The types cannot express a quantity that is a number, or a template without a kind.
    spec["template"]["spec"]["containers"][0]["resources"] = json!(resources(startup));
    if let Some(claim) = spec["volumeClaimTemplates"][0].as_object_mut() {
        claim.retain(|field, _| field != "apiVersion" && field != "kind");
    }
    manifest
}

fn of_set(mut labels: Texts, set: &BrokerSet) -> Texts {
    labels.extend(one(SET, &set.name));
    labels
}

fn template(cluster: &ValidCluster, startup: &Startup, set: &BrokerSet) -> PodTemplateSpec {
    let additions = &cluster.additions;
    let mut annotations = one(STARTUP, json!(startup).to_string());
    annotations.extend(one(NAMESPACE, cluster.names.namespace()));
    if !additions.containers.is_empty() || !additions.init_containers.is_empty() {
        annotations.extend(one(DEFAULT_CONTAINER, BROKER_CONTAINER));
    }
    let mut labels = of_set(meta::labels(&cluster.names), set);
    labels.extend(bucket::labels(startup));
    PodTemplateSpec {
        metadata: Some(merged(additions.pods.clone(), labels, annotations)),
        spec: Some(pod(cluster, startup, set)),
    }
}

/// The claim outlives the cluster, and its annotation says which broker's volume it is.
fn claim(cluster: &ValidCluster, layout: &Layout, set: &BrokerSet) -> PersistentVolumeClaim {
    let size = Quantity(cluster.storage.size.clone());
    let specified = cluster.additions.claims.for_claim(&Texts::new());
    let labels = of_set(meta::labels(&cluster.names), set);
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(DATA.to_owned()),
            ..merged(specified, labels, zones(layout))
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            resources: Some(VolumeResourceRequirements {
                requests: Some([("storage".to_owned(), size)].into()),
                limits: None,
            }),
            storage_class_name: cluster.storage.class.clone(),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}

fn zones(layout: &Layout) -> Texts {
    one(ZONES, layout.annotation().as_str().unwrap_or_default())
}
