//! The keys and volumes that the console needs for a schema registry.
//!
//! **Invariant:** a missing Secret stops no broker. The console then shows the reason.

use k8s_openapi::api::core::v1::{Volume, VolumeMount};

use super::secret;
use crate::{cluster::model::pod_revision::Startup, crd::console::SchemaRegistry};

const CREDENTIALS: &str = "/etc/odradek-registry-credentials";
const CERTIFICATE: &str = "/etc/odradek-registry-certificate";
const AUTHORITY: &str = "/etc/odradek-registry-authority";

fn registry(startup: &Startup) -> Option<&SchemaRegistry> {
    startup.network().console.as_ref()?.schema_registry.as_ref()
}

pub(super) fn settings(startup: &Startup) -> Vec<(&'static str, String)> {
    let Some(registry) = registry(startup) else {
        return Vec::new();
    };
    let settings = [
        ("console.schema.registry.url", Some(registry.url.clone())),
        (
            "console.schema.registry.credentials.path",
            registry
                .credentials_secret
                .as_ref()
                .map(|_| CREDENTIALS.to_owned()),
        ),
        (
            "console.schema.registry.ssl.keystore.location",
            registry
                .certificate_secret
                .as_ref()
                .map(|_| CERTIFICATE.to_owned()),
        ),
        (
            "console.schema.registry.ssl.truststore.location",
            registry
                .authority
                .as_ref()
                .map(|_| format!("{AUTHORITY}/ca.crt")),
        ),
    ];
    settings
        .into_iter()
        .filter_map(|(key, it)| Some((key, it?)))
        .collect()
}

/// The names begin with `tls-`, which `spec.pod.volumes` cannot use.
pub(super) fn volumes(startup: &Startup) -> Vec<(Volume, VolumeMount)> {
    let Some(registry) = registry(startup) else {
        return Vec::new();
    };
    let whole =
        |name, secret: &Option<String>, path| Some(secret::mounted(name, secret.clone()?, path));
    let authority = |it| secret::mounted_entry("tls-registry-authority", it, AUTHORITY, "ca.crt");
    let volumes = [
        whole(
            "tls-registry-credentials",
            &registry.credentials_secret,
            CREDENTIALS,
        ),
        whole(
            "tls-registry-certificate",
            &registry.certificate_secret,
            CERTIFICATE,
        ),
        registry.authority.as_ref().map(authority),
    ];
    let mut volumes: Vec<_> = volumes.into_iter().flatten().collect();
    for (volume, _) in &mut volumes {
        volume.secret.get_or_insert_default().optional = Some(true);
    }
    volumes
}
