//! The Services for clients outside Kubernetes. A Kafka client connects to the leader of each
//! partition, so every broker needs a Service of its own.

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use serde_json::json;

use super::{
    meta::{Texts, labels, one, unless_empty},
    service::{APP_PROTOCOL, service},
};
use crate::{
    cluster::model::{
        endpoint::Endpoint,
        metadata::UserMetadata,
        names::POD_NAME,
        transition::{
            entrance::{Entrance, Port},
            running::Reach,
        },
        validate::ValidCluster,
    },
    crd::security::ListenerType,
    kubernetes::{difference::SPECIFIED, manifest::Manifest},
};

/// The annotation with the names of the specified annotations. Without it a removed annotation
/// would look like one that somebody else has added, and would stay.
const ANNOTATIONS: &str = "kafka.odradek.io/annotations";

/// The Service of an entrance; `None` if its broker is not in the roster.
pub(crate) fn listener_service(cluster: &ValidCluster, entrance: &Entrance) -> Option<Manifest> {
    let endpoint = entrance.endpoint(&entrance.listener);
    let mut selector = labels(&cluster.names);
    let mut spec = spec(endpoint, &entrance.ports);
    if let Some(broker) = entrance.broker {
        selector.extend(one(POD_NAME, &cluster.roster.get(broker)?.pod));
        // A broker can lead partitions before the kubelet has noticed that it is ready.
        spec.publish_not_ready_addresses = Some(true);
    }
    spec.selector = Some(selector);
    let own = if entrance.listener.type_.is_routed() {
        UserMetadata::of_listener(endpoint)
    } else {
        UserMetadata::of_endpoint(endpoint)
    };
    let mut annotations = annotations(endpoint);
    annotations.retain(|key, _| !own.annotations.contains_key(key));
    Some(service(cluster, &entrance.name, spec, &own, annotations))
}

/// The spec of an endpoint's Service, without its selector.
fn spec(endpoint: Endpoint<'_>, ports: &[Port]) -> ServiceSpec {
    let listener = endpoint.listener;
    let options = endpoint.listener.services.clone();
    let port = |it: &Port| ServicePort {
        name: (1 < ports.len()).then(|| format!("port-{}", it.number)),
        port: it.number,
        target_port: Some(it.target.clone()),
        node_port: it.node_port,
        // A Gateway may refuse a backend whose protocol it does not know.
        app_protocol: (!it.is_routed).then(|| APP_PROTOCOL.to_owned()),
        ..ServicePort::default()
    };
    let is_balanced = listener.type_ == ListenerType::LoadBalancer;
    ServiceSpec {
        type_: Some(Reach::of(listener.type_).text().to_owned()),
        ports: Some(ports.iter().map(port).collect()),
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
