//! Compares a cluster at rest with one that was created with the same manifests.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::view::{all, config, items, text};
use crate::{api_server::Objects, storage::CLUSTER};

/// The kinds whose objects must be equal.
const KINDS: [&str; 8] = [
    "services",
    "ingresses",
    "tlsroutes",
    "routes",
    "certificates",
    "networkpolicies",
    "poddisruptionbudgets",
    "podmonitors",
];

/// Names the first difference.
pub(super) fn compare(objects: &Objects, fresh: &Objects) -> Result<(), String> {
    let [is, should] = [objects, fresh].map(essence);
    let mut names = is.keys().chain(should.keys());
    let Some(name) = names.find(|it| is.get(*it) != should.get(*it)) else {
        return Ok(());
    };
    let [is, should] = [&is, &should].map(|it| it.get(name).map_or("nothing", String::as_str));
    Err(format!(
        "convergence: {name} is {is}, but a fresh cluster has {should}"
    ))
}

/// All that must not depend on the history. Allocated addresses are replaced by their Services.
fn essence(objects: &Objects) -> BTreeMap<String, String> {
    let mut parts = BTreeMap::new();
    let mut allocated = Vec::new();
    let names_node_ports = objects[CLUSTER]["spec"]
        .to_string()
        .contains("\"nodePort\":");
    for kind in KINDS {
        for object in all(objects, kind) {
            let metadata = &object["metadata"];
            let name = format!("{kind}/{}", text(&metadata["name"]));
            let mut spec = object["spec"].clone();
            let ports = spec.get_mut("ports").and_then(Value::as_array_mut);
            for port in ports.into_iter().flatten().filter(|_| !names_node_ports) {
                let number = port.as_object_mut().unwrap().remove("nodePort");
                allocated.extend(number.map(|it| (format!(":{it}"), name.clone())));
            }
            if let Some(hosts) = spec.get_mut("dnsNames").and_then(Value::as_array_mut) {
                hosts.retain(|it| !text(it).ends_with(".example.org"));
                spec["commonName"].take();
            }
            let host = object["status"]["loadBalancer"]["ingress"][0]["hostname"].as_str();
            allocated.extend(host.map(|it| (it.to_owned(), name.clone())));
            let part = json!([metadata["labels"], metadata["annotations"], spec]);
            parts.insert(name, part.to_string());
        }
    }
    for pod in all(objects, "pods") {
        let name = text(&pod["metadata"]["name"]);
        for (key, value) in config(objects, pod)
            .lines()
            .filter_map(|it| it.split_once('='))
        {
            // A cluster keeps the numbers of replicas, and the voters, that it was created with.
            if !["replica", "quorum", "process.roles"]
                .iter()
                .any(|it| key.contains(it))
            {
                parts.insert(format!("{key} of {name}"), value.to_owned());
            }
        }
    }
    let status = &objects[CLUSTER]["status"];
    for field in [
        "listeners",
        "bootstrapServers",
        "interBrokerTls",
        "readyReplicas",
    ] {
        parts.insert(format!("status.{field}"), status[field].to_string());
    }
    for user in all(objects, "kafkausers") {
        let reasons =
            items(&user["status"]["conditions"]).map(|it| (text(&it["type"]), &it["reason"]));
        let reasons = json!(reasons.collect::<BTreeMap<_, _>>()).to_string();
        parts.insert(format!("the user {}", user["metadata"]["name"]), reasons);
    }
    for part in parts.values_mut() {
        for (address, service) in &allocated {
            *part = part.replace(address, service);
        }
    }
    parts
}
