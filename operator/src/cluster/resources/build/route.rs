//! The Ingress or the TLSRoute of one endpoint. The proxy reads only the host name in the TLS
//! handshake, and passes the connection on to the endpoint's Service.

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, Ingress, IngressBackend, IngressRule,
    IngressServiceBackend, IngressSpec, IngressTLS, ServiceBackendPort,
};
use serde_json::json;

use super::meta::{Texts, one};
use crate::{
    cluster::model::{names::Names, network::Endpoint},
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
    let (name, host) = (endpoint.service(names)?, endpoint.specified_host()?);
    let listener = endpoint.listener;
    let keys: Vec<_> = listener.route_annotations.keys().collect();
    let specified = json!([listener.ingress_class, listener.gateways, keys]);
    let mut annotations = one(SPECIFIED, specified.to_string());
    annotations.extend(endpoint.annotations(&listener.route_annotations));
    if kind == Kind::Ingress {
        let ingress = ingress(endpoint, &name, host, annotations);
        return Some(Manifest::of(kind, &name, origin, &ingress));
    }
    let document = json!({
        "metadata": { "annotations": annotations },
        "spec": {
            "parentRefs": listener.gateways,
            "hostnames": [host],
            "rules": [{ "backendRefs": [{ "name": name, "port": listener.port }] }],
        },
    });
    Some(Manifest::new(kind, &name, origin, document))
}

fn ingress(endpoint: Endpoint<'_>, service: &str, host: String, specified: Texts) -> Ingress {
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
    let mut ingress = Ingress {
        spec: Some(IngressSpec {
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
        }),
        ..Ingress::default()
    };
    let defaults = PASSTHROUGH.map(|(key, value)| (key.to_owned(), value.to_owned()));
    ingress.metadata.annotations = Some(defaults.into_iter().chain(specified).collect());
    ingress
}
