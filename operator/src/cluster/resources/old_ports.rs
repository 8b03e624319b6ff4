//! Keeps a broker reachable at its old ports until it restarts with a changed listener. Pure.
//!
//! A pod tells which ports it has. Their permitted clients change without a restart, so only the
//! present objects tell those.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{build, old_services::Reach};
use crate::{
    cluster::{
        model::{names::POD_NAME, network::Network, validate::ValidCluster},
        observe::{objects::Observed, pods::BrokerPod},
    },
    crd::security::Authentication,
    kubernetes::{
        difference::differs,
        manifest::{Kind, Manifest},
    },
};

/// Begins the name of an old port of the bootstrap Service. No listener has a hyphen in its name.
const OLD: &str = "was-";

/// Whether a port of the bootstrap Service is only for the brokers that have not restarted.
pub(super) fn is_old(port: &Value) -> bool {
    port["name"].as_str().is_some_and(|it| it.starts_with(OLD))
}

/// Changes the objects that were built for `target`.
pub(super) fn keep(
    wanted: &mut [Manifest],
    cluster: &ValidCluster,
    observed: &Observed,
    target: &Network,
) {
    let is_new = |pod| network_of(pod).is_some_and(|it| !target.needs_restart_of(it));
    let brokers = observed.pods.iter().filter(|it| !it.is_controller_only());
    let has_new_broker = brokers.clone().any(|pod| pod.ready && is_new(pod));
    let mut networks: Vec<_> = brokers.clone().filter_map(network_of).collect();
    networks.retain(|it| target.needs_restart_of(it));
    networks.dedup();
    for network in networks {
        let old_objects = build::entrances(cluster, network);
        if has_moved_node_port(&old_objects, wanted) {
            continue;
        }
        for old in old_objects {
            let is_same = |it: &&mut Manifest| it.kind == old.kind && it.name == old.name;
            let Some(new) = wanted.iter_mut().find(is_same) else {
                continue;
            };
            let present = observed.objects.get(&(old.kind, old.name.clone()));
            let may_keep_port = may_keep_port(&new.document, &old.document, present);
            let old_spec = &old.document["spec"];
            let spec = &mut new.document["spec"];
            if old.kind == Kind::NetworkPolicy {
                remove_ports(spec, &awaiting_login(network, target));
                add_rules(spec, old_spec, present.map_or(old_spec, |it| &it["spec"]));
            } else if old.name == cluster.names.bootstrap() {
                add_ports(spec, old_spec);
            } else {
                let is_old = match spec["selector"][POD_NAME].as_str() {
                    Some(name) => brokers
                        .clone()
                        .any(|it| it.name == name && network_of(it) == Some(network)),
                    None => !has_new_broker,
                };
                if is_old && may_keep_port {
                    keep_port(spec, old_spec, present);
                }
            }
        }
    }
}

fn network_of(pod: &BrokerPod) -> Option<&Network> {
    Some(pod.startup.as_ref()?.network())
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Whether a Service wants the node port of another. It cannot get it while the other keeps it.
fn has_moved_node_port(old: &[Manifest], wanted: &[Manifest]) -> bool {
    let owners = |all: &[Manifest]| -> BTreeMap<i64, String> {
        let port = |it: &Manifest| it.document["spec"]["ports"][0]["nodePort"].as_i64();
        let all = all.iter();
        all.filter_map(|it| Some((port(it)?, it.name.clone())))
            .collect()
    };
    let before = owners(old);
    let mut after = owners(wanted).into_iter();
    after.any(|(port, name)| before.get(&port).is_some_and(|it| *it != name))
}

/// A port with other protection must not get more clients than it had: one edit may both expose a
/// listener and give it a login.
fn may_keep_port(new: &Value, old: &Value, present: Option<&Value>) -> bool {
    let present = present.unwrap_or(old);
    // A cloud takes the scheme of a load balancer from an annotation.
    let annotations = json!({ "metadata": { "annotations": new["metadata"]["annotations"] } });
    let has_same_annotations = !differs(&annotations, &json!({ "metadata": present["metadata"] }));
    let [spec, old, present] = [&new["spec"], &old["spec"], &present["spec"]];
    let protection = |spec: &Value| {
        let name = spec["ports"][0]["targetPort"].as_str()?;
        Some(name.rsplit_once('-')?.0.to_owned())
    };
    let is_routed = |spec: &Value| spec["ports"][0]["appProtocol"].is_null();
    // A Service that has left the old port may have got its new clients with that write.
    let has_same_clients = has_same_annotations
        && protection(present) == protection(old)
        && Reach::of(old) == Reach::of(spec)
        && is_routed(old) == is_routed(spec)
        && present["loadBalancerSourceRanges"] == spec["loadBalancerSourceRanges"];
    has_same_clients || protection(old) == protection(spec) && Reach::of(old) <= Reach::of(spec)
}

/// The Service of an external listener has one port. It keeps the node port that it has, because
/// Kubernetes may have refused the one in `old`.
fn keep_port(spec: &mut Value, old: &Value, present: Option<&Value>) {
    let port = &mut spec["ports"][0];
    // Only the Service behind a route has no protocol. The route names its new port.
    if port["appProtocol"].is_null() {
        port["targetPort"] = old["ports"][0]["targetPort"].clone();
    } else {
        *port = old["ports"][0].clone();
        let number = present.and_then(|it| it["spec"]["ports"][0]["nodePort"].as_i64());
        if let Some(number) = number.filter(|_| port["nodePort"].is_number()) {
            port["nodePort"] = number.into();
        }
    }
}

/// Adds the old port of each listener that is removed, or has got another one.
fn add_ports(spec: &mut Value, old: &Value) {
    for port in items(&old["ports"]) {
        if items(&spec["ports"]).all(|it| it["port"] != port["port"])
            && let Some(ports) = spec["ports"].as_array_mut()
        {
            let mut port = port.clone();
            port["name"] = format!("{OLD}{}", port["port"]).into();
            ports.push(port);
        }
    }
}

/// The ports in the pods that have no login yet, but get one with `target`.
fn awaiting_login(running: &Network, target: &Network) -> Vec<i32> {
    let ports = |network: &Network, has_login: bool| -> Vec<_> {
        let listeners = network.listeners.iter();
        let listeners =
            listeners.filter(|it| (it.authentication != Authentication::None) == has_login);
        listeners.map(|it| network.pod_port(it)).collect()
    };
    let protected = ports(target, true);
    let mut open = ports(running, false);
    open.retain(|it| protected.contains(it));
    open
}

/// Takes these ports out of the rules, so that their old rules apply.
fn remove_ports(spec: &mut Value, ports: &[i32]) {
    let Some(rules) = spec["ingress"].as_array_mut() else {
        return;
    };
    // A rule without ports would open all of them.
    rules.retain_mut(|rule| {
        let named = rule.get_mut("ports").and_then(Value::as_array_mut);
        named.is_none_or(|named| {
            named.retain(|it| ports.iter().all(|port| it["port"] != *port));
            !named.is_empty()
        })
    });
}

/// Adds the present rules for the old ports that no new rule names.
fn add_rules(spec: &mut Value, old: &Value, present: &Value) {
    let names = |spec: &Value, port: &Value| {
        items(&spec["ingress"]).any(|rule| items(&rule["ports"]).any(|it| it == port))
    };
    for rule in items(&present["ingress"]) {
        let lacking = items(&rule["ports"]).filter(|port| names(old, port) && !names(spec, port));
        let lacking: Vec<_> = lacking.cloned().collect();
        if let Some(rules) = spec["ingress"].as_array_mut()
            && !lacking.is_empty()
        {
            let mut rule = rule.clone();
            rule["ports"] = lacking.into();
            rules.push(rule);
        }
    }
}
