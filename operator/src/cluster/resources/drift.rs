//! Finds the edits that server-side apply does not revert. Pure.
//!
//! An apply keeps the fields and ports that others have added, and the result may be invalid: two
//! ports of one name, or a PodDisruptionBudget with both limits.

use serde_json::{Value, json};

use super::write::Write;
use crate::{
    cluster::model::transition::running::Reach,
    kubernetes::manifest::{Kind, Manifest},
};

/// The patch that must precede the apply of `manifest`, if any.
pub(super) fn revert(manifest: &Manifest, existing: &Value) -> Option<Write> {
    let spec = spec_patch(manifest.kind, &manifest.document["spec"], &existing["spec"])?;
    Some(Write::Revert {
        kind: manifest.kind,
        name: manifest.name.clone(),
        patch: json!({ "metadata": { "uid": existing["metadata"]["uid"] }, "spec": spec }),
    })
}

fn spec_patch(kind: Kind, wanted: &Value, present: &Value) -> Option<Value> {
    const UNREADY: &str = "publishNotReadyAddresses";
    const RANGES: &str = "loadBalancerSourceRanges";
    let is_added = |field: &str| wanted[field].is_null() && !present[field].is_null();
    let is_wanted = |port: &Value| {
        let lacks = |it: &Value, field: &str| it[field].is_null() && !port[field].is_null();
        port.get("protocol").is_none_or(|it| it == "TCP")
            && ports(wanted).any(|it| it["port"] == port["port"] && !lacks(it, "appProtocol"))
    };
    let reach = |spec: &Value| Reach::parse(spec["type"].as_str());
    let has_other_ports = !ports(present).all(is_wanted);
    let fields: &[&str] = match kind {
        Kind::PodDisruptionBudget if is_added("minAvailable") || is_added("maxUnavailable") => {
            &["minAvailable", "maxUnavailable"]
        }
        // Only the apply may open a Service to more clients, because it also has the annotations.
        Kind::Service if reach(present) < reach(wanted) => {
            let mut ports = wanted["ports"].clone();
            for port in ports
                .as_array_mut()?
                .iter_mut()
                .filter(|_| reach(present) == Reach::ClusterIp)
            {
                port.as_object_mut()?.remove("nodePort");
            }
            return has_other_ports.then(|| json!({ "ports": ports }));
        }
        Kind::Service
            if reach(wanted) < reach(present) && (has_other_ports || is_added(RANGES)) =>
        {
            &["type", "ports", UNREADY, RANGES]
        }
        Kind::Service if is_added(UNREADY) || has_other_ports => &["type", "ports", UNREADY],
        _ => return None,
    };
    Some(fields.iter().map(|it| (*it, wanted[*it].clone())).collect())
}

fn ports(spec: &Value) -> impl Iterator<Item = &Value> {
    spec["ports"].as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_with_another_number_or_protocol_is_replaced() {
        let wanted = json!({ "type": "ClusterIP", "ports": [{ "name": "a", "port": 1 }] });
        for (port, protocol, is_edited) in [(1, "TCP", false), (2, "TCP", true), (1, "UDP", true)] {
            let present = json!({ "ports": [{ "name": "a", "port": port, "protocol": protocol }] });
            let patch = spec_patch(Kind::Service, &wanted, &present);
            let ports = patch.as_ref().map(|it| &it["ports"]);
            assert_eq!(ports, is_edited.then_some(&wanted["ports"]));
        }
    }

    #[test]
    fn a_budget_gets_its_own_limit_in_place_of_the_other() {
        let kind = Kind::PodDisruptionBudget;
        let wanted = json!({ "maxUnavailable": 1 });
        assert_eq!(spec_patch(kind, &wanted, &wanted), None);
        assert_eq!(
            spec_patch(kind, &wanted, &json!({ "minAvailable": 0 })),
            Some(json!({ "minAvailable": null, "maxUnavailable": 1 }))
        );
    }
}
