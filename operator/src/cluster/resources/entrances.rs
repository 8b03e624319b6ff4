//! The writes of entrances and routes that are no plain apply. Pure.

use serde_json::{Map, Value, json};

use super::write::Write;
use crate::{
    cluster::model::transition::entrance::{Entrance, Hold},
    kubernetes::{difference::differs, manifest::Manifest},
};

/// The creation of a Service.
pub(super) fn creation(entrance: &Entrance, wished: Manifest) -> Write {
    let mut otherwise = wished.clone();
    let ports = otherwise.document["spec"]["ports"].as_array_mut();
    for (written, port) in ports.into_iter().flatten().zip(&entrance.ports) {
        if let Some(fields) = written.as_object_mut().filter(|_| !port.is_specified) {
            fields.remove("nodePort");
        }
    }
    if wished == otherwise {
        return Write::Apply(wished);
    }
    Write::Reclaim { wished, otherwise }
}

/// The patch of a Service that keeps its type and its settings.
pub(super) fn held_service(hold: &Hold, service: &Manifest, existing: &Value) -> Option<Write> {
    const NODE_PORTS: &str = "allocateLoadBalancerNodePorts";
    let mut spec = json!({ "ports": service.document["spec"]["ports"] });
    if let Some(ranges) = &hold.source_ranges {
        spec["loadBalancerSourceRanges"] = json!(ranges);
    }
    if hold.needs_node_port && existing["spec"][NODE_PORTS] == false {
        spec[NODE_PORTS] = true.into();
    }
    patch(service, &spec, existing)
}

/// The patch of a route that keeps its proxy and its settings.
pub(super) fn held_route(route: &Manifest, existing: &Value) -> Option<Write> {
    let mut spec: Map<_, _> = route.document["spec"].as_object()?.clone();
    spec.retain(|field, _| ["host", "hostnames", "rules", "tls"].contains(&field.as_str()));
    patch(route, &spec.into(), existing)
}

fn patch(manifest: &Manifest, spec: &Value, existing: &Value) -> Option<Write> {
    differs(spec, &existing["spec"]).then(|| Write::Revert {
        kind: manifest.kind,
        name: manifest.name.clone(),
        patch: json!({ "metadata": { "uid": existing["metadata"]["uid"] }, "spec": spec }),
    })
}
