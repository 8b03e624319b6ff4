//! Keeps a broker reachable at its old ports until it restarts with a changed listener. Pure.
//!
//! A pod tells which ports it has. Their permitted clients change without a restart, so only the
//! present objects tell those.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{build, old_services::Reach, revision::next_pod_startup};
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

/// Changes the objects that were built for `target`. `stable` are the settings with which pods
/// return while a canary is tested.
///
/// A Service that must stay as it is leaves `wanted`, like that of a removed listener.
pub(super) fn keep(
    wanted: &mut Vec<Manifest>,
    cluster: &ValidCluster,
    observed: &Observed,
    target: &Network,
    stable: Option<&Network>,
) {
    let brokers = observed.pods.iter().filter(|it| !it.is_controller_only());
    let is_new = |pod| network_of(pod).is_some_and(|it| !target.needs_restart_of(it));
    let has_new_broker = brokers.clone().any(|pod| pod.ready && is_new(pod));
    let mut networks: Vec<_> = brokers.filter_map(network_of).collect();
    networks.extend(stable);
    networks.retain(|it| target.needs_restart_of(it));
    networks.dedup();
    let specified = wanted.clone();
    for network in networks {
        let old_objects = build::entrances(cluster, network);
        let services = Versions::all(&old_objects, &specified, observed);
        let gets_acls = target.authorization.enabled && !network.authorization.enabled;
        for old in &old_objects {
            let is_same = |it: &Manifest| it.kind == old.kind && it.name == old.name;
            let Some(at) = wanted.iter().position(is_same) else {
                continue;
            };
            let old_spec = &old.document["spec"];
            let spec = &mut wanted[at].document["spec"];
            if old.kind == Kind::NetworkPolicy {
                let present = observed.objects.get(&(old.kind, old.name.clone()));
                remove_ports(spec, &awaiting_login(network, target));
                add_rules(spec, old_spec, present.map_or(old_spec, |it| &it["spec"]));
                continue;
            }
            if old.name == cluster.names.bootstrap() {
                add_ports(spec, old_spec);
                continue;
            }
            let is_old = match spec["selector"][POD_NAME].as_str() {
                Some(pod) => network_at(pod, observed).is_some_and(|it| is_like(&it, network)),
                None => !has_new_broker,
            };
            let Some(service) = services.get(old.name.as_str()).filter(|_| is_old) else {
                continue;
            };
            // One edit may both let more clients in and protect the listener. They must not reach
            // a port that still lacks this protection.
            if !gets_acls && service.has_same_protection() || service.has_same_clients(&services) {
                // Brokers have served with the stable settings, so Kubernetes accepts their ports.
                let is_accepted = stable.is_some_and(|it| is_like(it, network));
                keep_port(spec, old_spec, service.present.filter(|_| !is_accepted));
            } else if service.may_wait() {
                wanted.remove(at);
            }
        }
    }
}

fn network_of(pod: &BrokerPod) -> Option<&Network> {
    Some(pod.startup.as_ref()?.network())
}

/// The listeners of a pod, or those that it gets when its StatefulSet creates it.
fn network_at(pod: &str, observed: &Observed) -> Option<Network> {
    if let Some(pod) = observed.pods.iter().find(|it| it.name == pod) {
        return network_of(pod).cloned();
    }
    let set = observed.sets.get(pod.rsplit_once('-')?.0)?;
    Some(next_pod_startup(set)?.network().clone())
}

fn is_like(one: &Network, other: &Network) -> bool {
    !one.needs_restart_of(other)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The versions of one Service of an external listener.
struct Versions<'a> {
    /// As it is built for the brokers that have not restarted.
    old: &'a Value,
    /// As it is in Kubernetes.
    present: Option<&'a Value>,
    /// As it is specified.
    new: &'a Value,
}

impl<'a> Versions<'a> {
    /// The Services that are both in `old` and in `new`, by name.
    fn all(
        old: &'a [Manifest],
        new: &'a [Manifest],
        observed: &'a Observed,
    ) -> BTreeMap<&'a str, Self> {
        let versions = |old: &'a Manifest| {
            let is_same = |it: &&Manifest| it.kind == old.kind && it.name == old.name;
            let versions = Self {
                old: &old.document,
                present: observed.objects.get(&(old.kind, old.name.clone())),
                new: &new.iter().find(is_same)?.document,
            };
            Some((old.name.as_str(), versions))
        };
        let services = old.iter().filter(|it| it.kind == Kind::Service);
        services.filter_map(versions).collect()
    }

    /// Whether the port keeps its protection, and the Service its kinds of addresses.
    fn has_same_protection(&self) -> bool {
        protection(self.old) == protection(self.new) && reach(self.old) <= reach(self.new)
    }

    /// Whether the change leaves it as it was who can reach the Service.
    fn has_same_clients(&self, all: &BTreeMap<&str, Versions<'_>>) -> bool {
        // A Service that has left the old port may have got its new clients with that write. The
        // Services that are still at that port show whether the edit has changed the clients.
        let witness = |it: &Versions<'_>| {
            let present = it.at_old_port()?;
            let is_same_listener = target_port(it.old) == target_port(self.old);
            is_same_listener.then(|| admits_the_same(it.new, present))
        };
        let is_unchanged = witness(self).unwrap_or_else(|| {
            admits_the_same(self.new, self.old)
                && all
                    .values()
                    .find_map(witness)
                    .unwrap_or_else(|| self.present.is_none())
        });
        is_unchanged && self.has_same_kind()
    }

    /// Whether the whole change can wait for the restart. It cannot if the brokers or a route need
    /// something from the new Service before that.
    fn may_wait(&self) -> bool {
        let port = |service: &Value| service["spec"]["ports"][0]["port"].clone();
        self.at_old_port().is_some_and(|present| {
            self.has_same_kind()
                && reach(present) == reach(self.new)
                && (!is_routed(self.new) || port(present) == port(self.new))
        })
    }

    /// The present Service, if it still has the old protection.
    fn at_old_port(&self) -> Option<&'a Value> {
        let present = self.present?;
        (protection(present) == protection(self.old)).then_some(present)
    }

    fn has_same_kind(&self) -> bool {
        reach(self.old) == reach(self.new) && is_routed(self.old) == is_routed(self.new)
    }
}

/// A cloud takes the scheme of a load balancer from an annotation, so annotations count.
fn admits_the_same(new: &Value, other: &Value) -> bool {
    let annotations = json!({ "metadata": { "annotations": new["metadata"]["annotations"] } });
    let ranges = "loadBalancerSourceRanges";
    !differs(&annotations, &json!({ "metadata": other["metadata"] }))
        && new["spec"][ranges] == other["spec"][ranges]
}

fn reach(service: &Value) -> Reach {
    Reach::of(&service["spec"])
}

fn target_port(service: &Value) -> Option<&str> {
    service["spec"]["ports"][0]["targetPort"].as_str()
}

fn protection(service: &Value) -> Option<&str> {
    Some(target_port(service)?.rsplit_once('-')?.0)
}

/// Only the Service behind a route has no protocol.
fn is_routed(service: &Value) -> bool {
    service["spec"]["ports"][0]["appProtocol"].is_null()
}

/// The Service of an external listener has one port. It keeps the node port of `present`, because
/// Kubernetes may have refused the one in `old`.
fn keep_port(spec: &mut Value, old: &Value, present: Option<&Value>) {
    let port = &mut spec["ports"][0];
    // A route names the new port of its Service.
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
