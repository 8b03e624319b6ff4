//! Keeps the Services of a listener that is removed, or gets another type, until the roll has
//! ended. Pure.
//!
//! Invariant: a Service keeps each kind of address that a pod or a template advertises. Templates
//! count because a pod may return with them, and the address of a load balancer would not.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{build, revision::template_startup};
use crate::{
    cluster::{
        model::{
            names::POD_NAME, network::Network, obstacle::Obstacle, pod_revision::Startup,
            validate::ValidCluster,
        },
        observe::{objects::Observed, pods::BrokerPod},
    },
    crd::security::{Authentication, Listener, ListenerType},
    kubernetes::manifest::{Kind, Manifest},
};

/// The type of a Service. Each also has the addresses of the types before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    ClusterIp,
    NodePort,
    LoadBalancer,
}

impl Reach {
    pub(super) fn of(spec: &Value) -> Self {
        match spec["type"].as_str() {
            Some("LoadBalancer") => Self::LoadBalancer,
            Some("NodePort") => Self::NodePort,
            _ => Self::ClusterIp,
        }
    }
}

/// The Services that pods and templates advertise, by name, each with the type that it needs.
pub(super) struct Advertised(BTreeMap<String, Reach>);

impl Advertised {
    pub(super) fn new(cluster: &ValidCluster, observed: &Observed) -> Self {
        let templates: Vec<_> = observed.sets.values().map(template_startup).collect();
        let brokers = observed.pods.iter().filter(|it| !it.is_controller_only());
        let startups = templates.iter().chain(brokers.map(|it| &it.startup));
        let mut networks: Vec<_> = startups.flatten().map(Startup::network).collect();
        networks.dedup();
        let mut needed = BTreeMap::new();
        for network in networks {
            for service in build::listener_services(cluster, network) {
                let reach = needed.entry(service.name).or_insert(Reach::ClusterIp);
                *reach = Reach::of(&service.document["spec"]).max(*reach);
            }
        }
        Self(needed)
    }

    /// Whether a Service that no listener of the specification has must stay. It cannot stay if a
    /// `wanted` Service needs its node port.
    pub(super) fn keeps(&self, name: &str, existing: &Value, wanted: &[Manifest]) -> bool {
        self.0.contains_key(name) && !is_node_port_wanted(name, existing, wanted)
    }

    /// Whether an existing Service stays as it is, because `service` has fewer addresses. Only a
    /// broker that has restarted, and cannot be reached through it, gets its new Service earlier.
    pub(super) fn holds(&self, service: &Manifest, observed: &Observed, target: &Network) -> bool {
        let name = &service.name;
        let existing = observed.objects.get(&(service.kind, name.clone()));
        let (Kind::Service, Some(existing), Some(&needed)) =
            (service.kind, existing, self.0.get(name))
        else {
            return false;
        };
        let [new, old] = [&service.document["spec"], &existing["spec"]];
        let has_restarted = |pod: &BrokerPod| {
            let running = pod.startup.as_ref().map(Startup::network);
            new["selector"][POD_NAME] == *pod.name
                && running.is_some_and(|it| !target.needs_restart_of(it))
        };
        let is_same = |field: &str| new["ports"][0][field] == old["ports"][0][field];
        let serves = ["port", "targetPort", "appProtocol"]
            .into_iter()
            .all(is_same)
            && (node_port(&service.document).is_none() || is_same("nodePort"));
        (Reach::of(new) < needed && needed <= Reach::of(old))
            && (serves || !observed.pods.iter().any(has_restarted))
    }

    /// Gives a node port that becomes a load balancer the port that brokers still advertise.
    pub(super) fn keep_node_port(&self, service: &mut Manifest, observed: &Observed) {
        let existing = observed.objects.get(&(service.kind, service.name.clone()));
        if self.0.get(&service.name) == Some(&Reach::NodePort)
            && Reach::of(&service.document["spec"]) == Reach::LoadBalancer
            && let Some(port) = existing.and_then(node_port)
        {
            service.document["spec"]["ports"][0]["nodePort"] = port.into();
        }
    }
}

/// Refuses a `nodePort` listener that would wait for ports from a load balancer without any.
pub(crate) fn check(cluster: &ValidCluster, observed: &Observed) -> Result<(), Obstacle> {
    let advertised = Advertised::new(cluster, observed);
    let brokers: Vec<_> = cluster.roster.brokers().map(|it| it.id).collect();
    let endpoints = cluster.startup.network().endpoints(&brokers);
    for endpoint in endpoints.filter(|it| it.listener.type_ == ListenerType::NodePort) {
        if endpoint.node_port().is_none()
            && let Some(name) = endpoint.service(&cluster.names)
            && advertised.0.get(&name) == Some(&Reach::LoadBalancer)
            && let Some(existing) = observed.objects.get(&(Kind::Service, name.clone()))
            && existing["spec"]["allocateLoadBalancerNodePorts"] == false
            && node_port(existing).is_none()
        {
            let message = format!(
                "the Service {name} stays a load balancer until the brokers have restarted, and \
                 has no node port for them to advertise: set nodePort in the listener {}",
                endpoint.listener.name
            );
            return Err(Obstacle::permanent("UnsafeListenerChange", message));
        }
    }
    Ok(())
}

/// Refuses to move a node port that is in use, except to a Service that replaces its own. Only one
/// Service at a time can have a port, and a broker advertises its port until it restarts.
pub(crate) fn check_node_ports(
    cluster: &ValidCluster,
    observed: &Observed,
) -> Result<(), Obstacle> {
    let advertised = Advertised::new(cluster, observed);
    let wanted = build::listener_services(cluster, cluster.startup.network());
    let broker = |service: &Value| service["spec"]["selector"][POD_NAME].clone();
    for service in &wanted {
        let Some(port) = node_port(&service.document) else {
            continue;
        };
        let mut existing = observed.objects.iter();
        let holder = existing.find(|(_, it)| node_port(it) == Some(port));
        let Some(((_, name), holder)) = holder.filter(|((_, name), _)| *name != service.name)
        else {
            continue;
        };
        if wanted.iter().any(|it| it.name == *name)
            || advertised.0.contains_key(name) && broker(holder) != broker(&service.document)
        {
            let message = format!(
                "the Service {} cannot get the node port {port} while the Service {name} has it: \
                 first move the listener to node ports that are free",
                service.name
            );
            return Err(Obstacle::permanent("UnsafeListenerChange", message));
        }
    }
    Ok(())
}

/// Refuses to expose a port without a login on brokers that do not enforce the wanted ACLs yet. The
/// port has the same name with and without them, so a new Service would lead to those brokers.
pub(crate) fn check_exposure(cluster: &ValidCluster, observed: &Observed) -> Result<(), Obstacle> {
    let wanted = cluster.startup.network();
    let pods = observed.pods.iter().filter(|it| !it.is_controller_only());
    let running = pods.filter_map(|it| Some(it.startup.as_ref()?.network()));
    let open = running.filter(|it| wanted.authorization.enabled && !it.authorization.enabled);
    let old = open.flat_map(|it| &it.listeners);
    let is_exposed = |new: &&Listener| {
        let port = |it: &Listener| (it.port, it.tls, it.authentication);
        let is_outside = !matches!(new.type_, ListenerType::Internal | ListenerType::ClusterIp);
        let mut old = old.clone();
        is_outside
            && new.authentication == Authentication::None
            && old.any(|it| port(it) == port(new) && it.type_ != new.type_)
    };
    let Some(listener) = wanted.listeners.iter().find(is_exposed) else {
        return Ok(());
    };
    let message = format!(
        "clients of the listener {} would reach brokers that enforce no ACLs yet: change its type \
         after the roll for spec.authorization",
        listener.name
    );
    Err(Obstacle::permanent("UnsafeListenerChange", message))
}

/// A new broker starts with the listeners of the running ones, but gets the Services of the
/// specification. So it would advertise an address that leads nowhere.
pub(crate) fn check_new_brokers(
    cluster: &ValidCluster,
    observed: &Observed,
) -> Result<(), Obstacle> {
    let wanted = &cluster.startup.network().listeners;
    let is_kept = |old: &Listener| {
        let address = |it: &Listener| (it.name.clone(), it.type_, it.port, it.node_port);
        old.type_ == ListenerType::Internal || wanted.iter().any(|it| address(it) == address(old))
    };
    let pods = observed.pods.iter().filter(|it| !it.is_controller_only());
    let running = pods.filter_map(|it| Some(it.startup.as_ref()?.network()));
    let lacks_service = |network: &&Network| {
        let mut services = build::listener_services(cluster, network).into_iter();
        services.any(|it| !observed.objects.contains_key(&(it.kind, it.name)))
    };
    // A broker whose StatefulSet was deleted is not new: it has its PVC, or else its Services.
    let has_new_broker = cluster.roster.brokers().any(|node| {
        node.stays
            && observed.pods.iter().all(|it| it.name != node.pod)
            && observed.claims.iter().all(|it| it.pod != node.pod)
    });
    let mut listeners = running
        .filter(|it| has_new_broker && lacks_service(it))
        .flat_map(|it| &it.listeners);
    let Some(changed) = listeners.find(|it| !is_kept(it)) else {
        return Ok(());
    };
    let message = format!(
        "a new broker would get no address for the listener {}, which is being changed: take the \
         new brokers back until that roll has finished",
        changed.name
    );
    Err(Obstacle::permanent("UnsafeListenerChange", message))
}

fn node_port(service: &Value) -> Option<i64> {
    service["spec"]["ports"][0]["nodePort"].as_i64()
}

/// Whether another Service wants the node port of this one.
fn is_node_port_wanted(name: &str, existing: &Value, wanted: &[Manifest]) -> bool {
    let mut others = wanted.iter().filter(|it| it.name != name);
    node_port(existing).is_some_and(|port| others.any(|it| node_port(&it.document) == Some(port)))
}
