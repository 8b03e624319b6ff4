//! The Services inside Kubernetes.

use k8s_openapi::{
    api::core::v1::{Service, ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{
    listeners::in_services,
    meta::{Texts, labels, merged, unless_empty},
};
use crate::{
    cluster::model::{
        metadata::UserMetadata,
        names::{ADMIN_PORT, COMPONENT, CONSOLE_PORT},
        validate::ValidCluster,
    },
    kubernetes::manifest::{Kind, Manifest},
};

/// Tells a service mesh not to guess the protocol. The admin port serves both HTTP and TLS.
pub(super) const APP_PROTOCOL: &str = "tcp";

/// Begins the name of a port that only running brokers have. No listener has a hyphen in its name.
pub(crate) const RETIRING: &str = "was-";

/// Gives every pod a host name, also before it is ready: brokers find each other in order to become
/// ready.
pub(super) fn broker_addresses(cluster: &ValidCluster) -> Manifest {
    let transition = &cluster.transition;
    let network = &transition.roll_to;
    let ports = in_services(network).map(|it| service_port(&it.name, network.pod_port(&it)));
    let mut ports: Vec<_> = ports.collect();
    ports.push(service_port("metrics", ADMIN_PORT.into()));
    ports.push(service_port("controller", network.controller_port().into()));
    for port in transition.gates.iter().map(|it| it.port) {
        if ports.iter().all(|it| it.port != port) {
            ports.push(service_port(&format!("{RETIRING}{port}"), port));
        }
    }
    let mut selector = labels(&cluster.names);
    // A removed controller needs its host name until its pod has ended.
    if cluster.roster.sets().iter().any(|it| !it.roles.is_broker()) {
        selector.remove(COMPONENT);
    }
    let spec = ServiceSpec {
        cluster_ip: Some("None".to_owned()),
        publish_not_ready_addresses: Some(true),
        selector: Some(selector),
        ports: Some(ports),
        type_: Some("ClusterIP".to_owned()),
        ..ServiceSpec::default()
    };
    service(
        cluster,
        &cluster.names.brokers(),
        spec,
        &UserMetadata::default(),
        Texts::new(),
    )
}

/// The Service for a client's first connection. It leads to any ready broker.
pub(super) fn bootstrap_service(cluster: &ValidCluster) -> Manifest {
    let network = &cluster.transition.roll_to;
    let ports = in_services(network).map(|it| ServicePort {
        target_port: Some(IntOrString::String(network.port_name(&it))),
        ..service_port(&it.name, it.port)
    });
    let mut ports: Vec<_> = ports.collect();
    if network.console.is_some() {
        // `kubectl port-forward` needs this entry. No listener has a hyphen in its name.
        let mut port = service_port("web-console", CONSOLE_PORT.into());
        if network.public_console().is_some() {
            port.app_protocol = Some("http".to_owned());
        }
        ports.push(port);
    }
    for (port, target) in cluster.transition.retiring_ports() {
        if ports.iter().all(|it| it.port != port) {
            ports.push(ServicePort {
                target_port: Some(IntOrString::String(target)),
                ..service_port(&format!("{RETIRING}{port}"), port)
            });
        }
    }
    let spec = ServiceSpec {
        selector: Some(labels(&cluster.names)),
        ports: Some(ports),
        type_: Some("ClusterIP".to_owned()),
        ..ServiceSpec::default()
    };
    service(
        cluster,
        &cluster.names.bootstrap(),
        spec,
        &UserMetadata::default(),
        Texts::new(),
    )
}

/// A port of a Service that leads to the same port of the pods.
fn service_port(name: &str, port: i32) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port,
        target_port: Some(IntOrString::Int(port)),
        app_protocol: Some(APP_PROTOCOL.to_owned()),
        ..ServicePort::default()
    }
}

/// Any Service of a cluster. Its `own` metadata and its IP families win over `spec.services`.
pub(super) fn service(
    cluster: &ValidCluster,
    name: &str,
    mut spec: ServiceSpec,
    own: &UserMetadata,
    annotations: Texts,
) -> Manifest {
    if spec.ip_family_policy.is_none() && spec.ip_families.is_none() {
        let stack = cluster.additions.ip_stack.clone();
        spec.ip_family_policy = stack.ip_family_policy;
        spec.ip_families = unless_empty(stack.ip_families);
    }
    let mut specified = cluster.additions.services.clone();
    specified.labels.extend(own.labels.clone());
    specified.annotations.extend(own.annotations.clone());
    let service = Service {
        metadata: merged(specified.listed(), Texts::new(), annotations),
        spec: Some(spec),
        status: None,
    };
    Manifest::of(Kind::Service, name, &cluster.origin, &service)
}
