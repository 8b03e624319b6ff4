//! Handles the fields of a Service that an apply cannot change, because Kubernetes has allocated
//! something for them. Pure.
//!
//! Invariant: no Service is deleted for a change, because its address might never return.

use serde_json::{Value, json};

use super::write::Write;
use crate::{
    cluster::{model::obstacle::Obstacle, observe::objects::annotation},
    kubernetes::{difference::SPECIFIED, manifest::Manifest},
};

const CLASS: &str = "loadBalancerClass";
const FAMILIES: &str = "ipFamilies";
const NODE_PORTS: &str = "allocateLoadBalancerNodePorts";

/// Gives a wanted Service the immutable values of the existing one, so that other changes still
/// apply. Returns an obstacle if the specification asks for other values.
pub(super) fn keep(service: &mut Manifest, existing: &Value) -> Option<Obstacle> {
    let wanted = &mut service.document["spec"];
    let present = &existing["spec"];
    let mut refused = None;
    let keeps_balancer = wanted["type"] == "LoadBalancer" && present["type"] == "LoadBalancer";
    if keeps_balancer && wanted[CLASS] != present[CLASS] {
        refused = wanted.as_object_mut()?.remove(CLASS).map(|_| CLASS);
        if let Some(class) = present.get(CLASS) {
            wanted[CLASS] = class.clone();
        }
    }
    if let (Some(first), Some(allocated)) = (wanted[FAMILIES].get(0), present[FAMILIES].get(0)) {
        let is_other = first != allocated;
        // Kubernetes adds the second family of a dual stack.
        let is_completed =
            wanted[FAMILIES][1].is_null() && wanted["ipFamilyPolicy"] != "SingleStack";
        if is_other || is_completed {
            wanted[FAMILIES] = present[FAMILIES].clone();
        }
        refused = refused.or_else(|| is_other.then_some("first IP family"));
    }
    let message = format!(
        "Kubernetes cannot change the {} of the Service {}: revert the change, or delete the \
         Service, which then gets a new address",
        refused?, service.name
    );
    Some(Obstacle::permanent("ServiceImmutable", message))
}

/// The patch that releases the node ports of a load balancer, or that undoes this.
pub(super) fn node_ports(service: &Manifest, existing: &Value) -> Option<Write> {
    let wanted = &service.document["spec"];
    let present = &existing["spec"];
    let was_specified = annotation(existing, SPECIFIED).is_some_and(|it| it.contains(NODE_PORTS));
    let releases = wanted[NODE_PORTS] == false && present[NODE_PORTS] == true;
    let returns = wanted[NODE_PORTS].is_null() && was_specified;
    let spec = json!({ NODE_PORTS: wanted[NODE_PORTS], "ports": wanted["ports"] });
    (releases || returns).then(|| Write::Revert {
        kind: service.kind,
        name: service.name.clone(),
        patch: json!({ "metadata": { "uid": existing["metadata"]["uid"] }, "spec": spec }),
    })
}
