//! The PodMonitor of a cluster.

use serde_json::json;

use super::meta::{Texts, brokers, merged, one};
use crate::{
    cluster::model::{names::CLUSTER, validate::ValidCluster},
    kubernetes::{
        difference::SPECIFIED,
        manifest::{Kind, Manifest},
    },
};

/// For the Prometheus operator. `k8s-openapi` has no type for this kind.
pub(super) fn pod_monitor(cluster: &ValidCluster) -> Manifest {
    let mut endpoint = json!(cluster.metrics.endpoint);
    endpoint["port"] = json!("metrics");
    let metadata = merged(
        cluster.additions.pod_monitor.listed(),
        Texts::new(),
        one(SPECIFIED, endpoint.to_string()),
    );
    let document = json!({ "metadata": metadata, "spec": {
        "selector": brokers(&cluster.names),
        "podTargetLabels": [CLUSTER],
        "podMetricsEndpoints": [endpoint],
    }});
    let name = cluster.names.brokers();
    Manifest::new(Kind::PodMonitor, &name, &cluster.origin, document)
}
