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

/// One of these `nodes` at a time may be evicted, once the others have caught up. A broker that is
/// not ready may always be evicted: it must not block the drain of its node.
///
/// `maxUnavailable: 1` would allow a second eviction while a StatefulSet has no pod at all, because
/// Kubernetes finds the expected number through the pods that exist.
pub(crate) fn disruption_budget(cluster: &ValidCluster, nodes: usize) -> Manifest {
    let needed = i32::try_from(nodes.saturating_sub(cluster.evictions)).unwrap_or(i32::MAX);
    let is_open = 0 < cluster.evictions;
    let budget = PodDisruptionBudget {
        spec: Some(PodDisruptionBudgetSpec {
            min_available: is_open.then_some(IntOrString::Int(needed)),
            max_unavailable: (!is_open).then_some(IntOrString::Int(0)),
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            selector: Some(brokers(&cluster.names)),
        }),
        ..PodDisruptionBudget::default()
    };
    let name = cluster.names.brokers();
    Manifest::of(Kind::PodDisruptionBudget, &name, &cluster.origin, &budget)
}
