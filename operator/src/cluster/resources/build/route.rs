//! The Ingress, the TLSRoute or the OpenShift Route of one endpoint. The proxy reads only the host
//! name in the TLS handshake, and passes the connection on to the endpoint's Service.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, IngressBackend, IngressRule, IngressServiceBackend,
    IngressSpec, IngressTLS, ServiceBackendPort,
};
use serde_json::{Value, json};

use super::meta::{Texts, merged, one};
use crate::{
    cluster::model::{
        metadata::UserMetadata,
        transition::{entrance::Entrance, route::Route},
    },
    kubernetes::{
        difference::SPECIFIED,
        manifest::{Kind, Manifest, Origin},
    },
};

/// The Ingress API has no field for TLS passthrough, so controllers read annotations.
const PASSTHROUGH: [(&str, &str); 3] = [
    ("ingress.kubernetes.io/ssl-passthrough", "true"),
    ("nginx.ingress.kubernetes.io/backend-protocol", "HTTPS"),
    ("nginx.ingress.kubernetes.io/ssl-passthrough", "true"),
];

/// The object of this kind for one route of an entrance.
pub(crate) fn route(origin: &Origin, kind: Kind, entrance: &Entrance, route: &Route) -> Manifest {
    let listener = &route.listener;
    let endpoint = entrance.endpoint(listener);
    let keys: Vec<_> = listener.route_annotations.keys().collect();
    let specified = json!([listener.ingress_class, listener.gateways, keys]);
    let mut annotations = one(SPECIFIED, specified.to_string());
    if kind == Kind::Ingress {
        annotations.extend(PASSTHROUGH.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    annotations.extend(endpoint.fill(&listener.route_annotations));
    let own = UserMetadata::of_endpoint(endpoint).listed();
    annotations.retain(|key, _| !own.annotations.contains_key(key));
    let service = &entrance.name;
    let (host, port) = route.hosts.first_key_value().unzip();
    let spec = match kind {
        Kind::Ingress => json!(ingress(
            listener.ingress_class.clone(),
            service,
            &route.hosts
        )),
        Kind::Route => openshift_route(service, host.cloned()),
        _ => json!({
            "parentRefs": listener.gateways,
            "hostnames": [host],
            "rules": [{ "backendRefs": [{ "name": service, "port": port }] }],
        }),
    };
    let document = json!({ "metadata": merged(own, Texts::new(), annotations), "spec": spec });
    Manifest::new(kind, &route.name, origin, document)
}

/// Without a port, the router uses every port of the Service. Without a host, OpenShift
/// generates one.
fn openshift_route(service: &str, host: Option<String>) -> Value {
    let mut spec = json!({
        "to": { "kind": "Service", "name": service },
        "tls": { "termination": "passthrough" },
    });
    if let Some(host) = host {
        spec["host"] = host.into();
    }
    spec
}

fn ingress(class: Option<String>, service: &str, hosts: &BTreeMap<String, i32>) -> IngressSpec {
    IngressSpec {
        ingress_class_name: class,
        tls: Some(vec![IngressTLS {
            hosts: Some(hosts.keys().cloned().collect()),
            secret_name: None,
        }]),
        rules: Some(
            hosts
                .iter()
                .map(|(host, port)| rule(host, service, *port))
                .collect(),
        ),
        default_backend: None,
    }
}

fn rule(host: &str, service: &str, port: i32) -> IngressRule {
    let service = IngressServiceBackend {
        name: service.to_owned(),
        port: Some(ServiceBackendPort {
            number: Some(port),
            name: None,
        }),
    };
    let path = HTTPIngressPath {
        path: Some("/".to_owned()),
        path_type: "Prefix".to_owned(),
        backend: IngressBackend {
            service: Some(service),
            resource: None,
        },
    };
    IngressRule {
        host: Some(host.to_owned()),
        http: Some(HTTPIngressRuleValue { paths: vec![path] }),
    }
}
