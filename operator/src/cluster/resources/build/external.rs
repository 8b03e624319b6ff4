//! The Services for clients outside Kubernetes. A Kafka client connects to the leader of each
//! partition, so every broker needs a Service of its own.

use k8s_openapi::{
    api::core::v1::{ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{
    listeners::port_name,
    meta::{Texts, labels, one},
    service::{APP_PROTOCOL, service},
};
use crate::{
    cluster::model::{
        names::POD_NAME,
        network::{Endpoint, Network},
        validate::ValidCluster,
        zones::Layout,
    },
    crd::security::ListenerType,
    kubernetes::manifest::Manifest,
};

/// The annotation with the names of the specified annotations. Without it a removed annotation
/// would look like one that somebody else has added, and would stay.
const ANNOTATIONS: &str = "kafka.odradek.io/annotations";

/// The Services of all listeners for clients outside Kubernetes.
pub(super) fn services(
    cluster: &ValidCluster,
    network: &Network,
    layout: &Layout,
) -> Vec<Manifest> {
    let names = &cluster.names;
    let pods = layout.pods(names, cluster.replicas);
    let service = |endpoint: Endpoint<'_>| {
        let (name, listener) = (endpoint.service(names)?, endpoint.listener);
        let mut selector = labels(names);
        let mut spec = ServiceSpec {
            ports: Some(vec![ServicePort {
                port: listener.port,
                target_port: Some(IntOrString::String(port_name(listener))),
                node_port: endpoint.node_port(),
                // A Gateway may refuse a backend whose protocol it does not know.
                app_protocol: (!listener.type_.is_routed()).then(|| APP_PROTOCOL.to_owned()),
                ..ServicePort::default()
            }]),
            ..ServiceSpec::default()
        };
        let type_ = match listener.type_ {
            ListenerType::NodePort => "NodePort",
            ListenerType::LoadBalancer => {
                spec.load_balancer_source_ranges = Some(listener.source_ranges.clone());
                "LoadBalancer"
            }
            ListenerType::Internal | ListenerType::Ingress | ListenerType::TlsRoute => "ClusterIP",
        };
        spec.type_ = Some(type_.to_owned());
        if let Some(broker) = endpoint.broker {
            selector.extend(one(POD_NAME, &pods[broker]));
            // A broker can lead partitions before the kubelet has noticed that it is ready.
            spec.publish_not_ready_addresses = Some(true);
        }
        spec.selector = Some(selector);
        Some(service(cluster, &name, spec, annotations(endpoint)))
    };
    network
        .endpoints(cluster.replicas)
        .filter_map(service)
        .collect()
}

fn annotations(endpoint: Endpoint<'_>) -> Texts {
    let specified = &endpoint.listener.service_annotations;
    let keys: Vec<&str> = specified.keys().map(String::as_str).collect();
    let mut annotations = one(ANNOTATIONS, keys.join(","));
    annotations.extend(endpoint.annotations(specified));
    annotations
}
