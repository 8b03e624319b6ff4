//! The Services for clients outside Kubernetes. A Kafka client connects to the leader of each
//! partition, so every broker needs a Service of its own.

use k8s_openapi::{
    api::core::v1::{ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};
use serde_json::json;

use super::{
    listeners::port_name,
    meta::{Texts, labels, one, unless_empty},
    service::{APP_PROTOCOL, service},
};
use crate::{
    cluster::model::{
        endpoint::Endpoint, metadata::UserMetadata, names::POD_NAME, network::Network,
        validate::ValidCluster,
    },
    crd::security::ListenerType,
    kubernetes::{difference::SPECIFIED, manifest::Manifest},
};

/// The annotation with the names of the specified annotations. Without it a removed annotation
/// would look like one that somebody else has added, and would stay.
const ANNOTATIONS: &str = "kafka.odradek.io/annotations";

/// The Services of all listeners for clients outside Kubernetes.
pub(crate) fn services(cluster: &ValidCluster, network: &Network) -> Vec<Manifest> {
    let names = &cluster.names;
    let brokers: Vec<_> = cluster.roster.brokers().map(|it| it.id).collect();
    let service = |endpoint: Endpoint<'_>| {
        let name = endpoint.service(names)?;
        let listener = endpoint.listener;
        let mut selector = labels(names);
        let mut spec = spec(network, endpoint);
        if let Some(broker) = endpoint.broker {
            selector.extend(one(POD_NAME, &cluster.roster.get(broker)?.pod));
            // A broker can lead partitions before the kubelet has noticed that it is ready.
            spec.publish_not_ready_addresses = Some(true);
        }
        spec.selector = Some(selector);
        let own = if listener.type_.is_routed() {
            UserMetadata::of_listener(endpoint)
        } else {
            UserMetadata::of_endpoint(endpoint)
        };
        let mut annotations = annotations(endpoint);
        annotations.retain(|key, _| !own.annotations.contains_key(key));
        Some(service(cluster, &name, spec, &own, annotations))
    };
    network.endpoints(&brokers).filter_map(service).collect()
}

/// The spec of an endpoint's Service, without its selector.
fn spec(network: &Network, endpoint: Endpoint<'_>) -> ServiceSpec {
    let listener = endpoint.listener;
    let options = endpoint.listener.services.clone();
    let type_ = match listener.type_ {
        ListenerType::NodePort => "NodePort",
        ListenerType::LoadBalancer => "LoadBalancer",
        _ => "ClusterIP",
    };
    let is_balanced = listener.type_ == ListenerType::LoadBalancer;
    ServiceSpec {
        type_: Some(type_.to_owned()),
        ports: Some(vec![ServicePort {
            port: listener.port,
            target_port: Some(IntOrString::String(port_name(network, listener))),
            node_port: endpoint.node_port(),
            // A Gateway may refuse a backend whose protocol it does not know.
            app_protocol: (!listener.type_.is_routed()).then(|| APP_PROTOCOL.to_owned()),
            ..ServicePort::default()
        }]),
        load_balancer_source_ranges: is_balanced.then(|| listener.source_ranges.clone()),
        load_balancer_ip: requested_address(endpoint),
        load_balancer_class: options.load_balancer_class,
        allocate_load_balancer_node_ports: options.allocate_load_balancer_node_ports,
        external_traffic_policy: options.external_traffic_policy,
        ip_family_policy: options.stack.ip_family_policy,
        ip_families: unless_empty(options.stack.ip_families),
        ..ServiceSpec::default()
    }
}

fn requested_address(endpoint: Endpoint<'_>) -> Option<String> {
    endpoint.service_override()?.load_balancer_ip.clone()
}

fn annotations(endpoint: Endpoint<'_>) -> Texts {
    let specified = &endpoint.listener.service_annotations;
    let keys: Vec<&str> = specified.keys().map(String::as_str).collect();
    let mut annotations = one(ANNOTATIONS, keys.join(","));
    annotations.extend(endpoint.fill(specified));
    let options = (
        endpoint.listener.services.clone(),
        requested_address(endpoint),
    );
    if let Some(options) = unless_empty(options) {
        annotations.extend(one(SPECIFIED, json!(options).to_string()));
    }
    annotations
}
