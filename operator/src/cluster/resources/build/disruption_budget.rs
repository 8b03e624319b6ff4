//! The PodDisruptionBudget of a cluster.

use k8s_openapi::{
    api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::meta::brokers;
use crate::{
    cluster::model::validate::ValidCluster,
    kubernetes::manifest::{Kind, Manifest},
};

/// One broker at a time may be evicted, once the others have caught up. A broker that is not ready
/// may always be evicted: it must not block the drain of its node.
pub(super) fn disruption_budget(cluster: &ValidCluster) -> Manifest {
    let evictions = i32::try_from(cluster.evictions).unwrap_or(1);
    let budget = PodDisruptionBudget {
        spec: Some(PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(evictions)),
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            selector: Some(brokers(&cluster.names)),
            ..PodDisruptionBudgetSpec::default()
        }),
        ..PodDisruptionBudget::default()
    };
    let name = cluster.names.brokers();
    Manifest::of(Kind::PodDisruptionBudget, &name, &cluster.origin, &budget)
}
