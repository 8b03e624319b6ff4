//! The Ingress, the TLSRoute or the OpenShift Route of one endpoint. The proxy reads only the host
//! name in the TLS handshake, and passes the connection on to the endpoint's Service.

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, IngressBackend, IngressRule, IngressServiceBackend,
    IngressSpec, IngressTLS, ServiceBackendPort,
};
use serde_json::{Value, json};

use super::meta::{Texts, merged, one};
use crate::{
    cluster::model::{endpoint::Endpoint, metadata::UserMetadata, names::Names},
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

/// The object of this kind for an endpoint. It has the name of the endpoint's Service.
pub(crate) fn route(
    names: &Names,
    origin: &Origin,
    kind: Kind,
    endpoint: Endpoint<'_>,
) -> Option<Manifest> {
    let name = endpoint.service(names)?;
    let host = endpoint.specified_host();
    let listener = endpoint.listener;
    let keys: Vec<_> = listener.route_annotations.keys().collect();
    let specified = json!([listener.ingress_class, listener.gateways, keys]);
    let mut annotations = one(SPECIFIED, specified.to_string());
    if kind == Kind::Ingress {
        annotations.extend(PASSTHROUGH.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    annotations.extend(endpoint.fill(&listener.route_annotations));
    let own = UserMetadata::of_endpoint(endpoint).listed();
    annotations.retain(|key, _| !own.annotations.contains_key(key));
    let spec = match kind {
        Kind::Ingress => json!(ingress(endpoint, &name, host?)),
        Kind::Route => openshift_route(&name, host),
        _ => json!({
            "parentRefs": listener.gateways,
            "hostnames": [host?],
            "rules": [{ "backendRefs": [{ "name": name, "port": listener.port }] }],
        }),
    };
    let document = json!({ "metadata": merged(own, Texts::new(), annotations), "spec": spec });
    Some(Manifest::new(kind, &name, origin, document))
}

/// Without a port, the router uses the only port of the Service. Without a host, OpenShift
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

fn ingress(endpoint: Endpoint<'_>, service: &str, host: String) -> IngressSpec {
    let service = IngressServiceBackend {
        name: service.to_owned(),
        port: Some(ServiceBackendPort {
            number: Some(endpoint.listener.port),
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
    IngressSpec {
        ingress_class_name: endpoint.listener.ingress_class.clone(),
        tls: Some(vec![IngressTLS {
            hosts: Some(vec![host.clone()]),
            secret_name: None,
        }]),
        rules: Some(vec![IngressRule {
            host: Some(host),
            http: Some(HTTPIngressRuleValue { paths: vec![path] }),
        }]),
        default_backend: None,
    }
}
