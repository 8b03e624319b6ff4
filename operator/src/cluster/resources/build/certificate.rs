//! A Certificate of cert-manager, for one listener.

use std::net::IpAddr;

use serde_json::json;

use crate::{
    crd::listener_options::IssuerReference,
    kubernetes::{
        difference::SPECIFIED,
        manifest::{Kind, Manifest, Origin},
    },
};

/// The longest common name (RFC 5280 appendix A.1).
const COMMON_NAME_MAX: usize = 64;

/// The request for a certificate in the Secret of the same name.
pub(crate) fn certificate(
    name: &str,
    origin: &Origin,
    issuer: &IssuerReference,
    hosts: &[String],
) -> Manifest {
    let (addresses, names): (Vec<_>, Vec<_>) =
        hosts.iter().partition(|it| it.parse::<IpAddr>().is_ok());
    let mut spec = json!({
        "secretName": name,
        "issuerRef": { "name": issuer.name, "kind": issuer.kind, "group": issuer.group },
        "dnsNames": names,
        "ipAddresses": addresses,
        "usages": ["digital signature", "key encipherment", "server auth"],
        "privateKey": { "encoding": "PKCS8", "rotationPolicy": "Always" },
    });
    // Clients ignore the common name, but some issuers demand one.
    let fits = |it: &&String| it.len() <= COMMON_NAME_MAX && !it.starts_with('*');
    if let Some(common_name) = names.iter().copied().filter(fits).max_by_key(|it| it.len()) {
        spec["commonName"] = json!(common_name);
    }
    if let Some(hours) = issuer.duration_hours {
        // Go writes a duration in this form.
        spec["duration"] = json!(format!("{hours}h0m0s"));
    }
    let key = issuer.key_algorithm.as_deref();
    if let Some((algorithm, size)) = key.and_then(|it| it.split_once('-')) {
        spec["privateKey"]["algorithm"] = json!(algorithm);
        spec["privateKey"]["size"] = json!(size.parse::<u16>().ok());
        if algorithm != "RSA" {
            // RFC 8813 forbids key encipherment with elliptic curves.
            spec["usages"] = json!(["digital signature", "server auth"]);
        }
    }
    if let Some(subject) = &issuer.subject {
        spec["subject"] = json!(subject);
    }
    let annotations = json!({ SPECIFIED: json!(issuer).to_string() });
    let document = json!({ "metadata": { "annotations": annotations }, "spec": spec });
    Manifest::new(Kind::Certificate, name, origin, document)
}
