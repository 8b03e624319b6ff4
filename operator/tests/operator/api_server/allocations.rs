//! The checks and allocations of Kubernetes when a Service or an OpenShift Route is written.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::State;

/// The lowest node port that is allocated. Tests specify lower ones.
const FIRST_NODE_PORT: u64 = 31_000;

fn ports(service: &Value) -> impl Iterator<Item = &Value> {
    service["spec"]["ports"].as_array().into_iter().flatten()
}

fn node_ports(service: &Value) -> impl Iterator<Item = u64> {
    ports(service).filter_map(|it| it["nodePort"].as_u64())
}

impl State {
    /// Completes a document. An address that was given up never returns by chance. The error is
    /// the invalid field.
    pub(super) fn allocate(&self, path: &str, document: &mut Value) -> Result<(), &'static str> {
        let earlier = self.objects.get(path).unwrap_or(&Value::Null);
        if self.allocates && path.contains("/routes/") && document["spec"]["host"].is_null() {
            document["spec"]["host"] = earlier["spec"]["host"].clone();
        }
        if !self.allocates || !path.contains("/services/") {
            return Ok(());
        }
        let others = self.objects.iter().filter(|it| it.0 != path);
        let mut taken: BTreeSet<_> = others.flat_map(|it| node_ports(it.1)).collect();
        if !is_valid(document) {
            return Err("spec");
        }
        if !node_ports(document).all(|it| taken.insert(it)) {
            return Err("spec.ports[0].nodePort");
        }
        let spec = &mut document["spec"];
        let is_balanced = spec["type"] == "LoadBalancer";
        let has_node_ports = spec["type"] == "NodePort"
            || is_balanced && spec["allocateLoadBalancerNodePorts"] != false;
        for port in spec["ports"].as_array_mut().into_iter().flatten() {
            if has_node_ports && port["nodePort"].is_null() {
                let same = ports(earlier).filter(|it| it["name"] == port["name"]);
                let kept = same.filter_map(|it| it["nodePort"].as_u64());
                let mut candidates = kept.chain(FIRST_NODE_PORT + self.version..);
                port["nodePort"] = candidates.find(|it| taken.insert(*it)).into();
            }
        }
        let host = format!("lb{}.example.org", self.version);
        document["status"] = match (is_balanced, earlier["spec"]["type"] == "LoadBalancer") {
            (true, true) => earlier["status"].clone(),
            (true, false) => json!({ "loadBalancer": { "ingress": [{ "hostname": host }] } }),
            (false, _) => json!({}),
        };
        Ok(())
    }
}

fn is_valid(service: &Value) -> bool {
    let spec = &service["spec"];
    let count = ports(service).count();
    let is_unique = |field: &str| {
        let values = ports(service).map(|it| &it[field]);
        let values = values.filter(|it| !it.is_null()).map(Value::to_string);
        count == 1 || values.collect::<BTreeSet<_>>().len() == count
    };
    is_unique("port")
        && is_unique("name")
        && (spec["type"] != "ClusterIP" || node_ports(service).next().is_none())
        && (spec["type"] == "LoadBalancer" || spec["loadBalancerSourceRanges"][0].is_null())
}
