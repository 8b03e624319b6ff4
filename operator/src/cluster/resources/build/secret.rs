//! The Secret of a cluster.

use k8s_openapi::{
    ByteString,
    api::core::v1::{KeyToPath, Secret, SecretVolumeSource, Volume, VolumeMount},
};

use super::retained::retained;
use crate::{
    cluster::model::validate::ValidCluster,
    crd::listener_options::TrustedCertificates,
    kubernetes::manifest::{Kind, Manifest},
};

/// The entry of the Secret with the operator's token for the brokers' admin port.
pub const ADMIN_TOKEN: &str = "admin-token";

/// The entry of the Secret with a copy of the cluster id. The operator trusts only the PVCs.
pub const CLUSTER_ID: &str = "cluster-id";

/// Where the Secret is mounted.
pub(super) const SECRETS: &str = "/etc/odradek-secrets";

/// The Secret of a cluster. It is applied only once, because the token is drawn at random.
pub fn secret(cluster: &ValidCluster, token: &str) -> Manifest {
    let secret = Secret {
        type_: Some("Opaque".to_owned()),
        data: Some([(ADMIN_TOKEN.to_owned(), ByteString(token.into()))].into()),
        ..Secret::default()
    };
    let name = cluster.names.brokers();
    let manifest = Manifest::of(Kind::Secret, &name, &cluster.origin, &secret);
    retained(manifest, &cluster.origin)
}

/// A volume with the entries of any Secret, and its mount. Only the pod's `fsGroup` can read them.
pub(super) fn mounted(name: &str, secret: String, path: &str) -> (Volume, VolumeMount) {
    let volume = Volume {
        name: name.to_owned(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret),
            default_mode: Some(0o440),
            ..SecretVolumeSource::default()
        }),
        ..Volume::default()
    };
    let mount = VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    };
    (volume, mount)
}

/// A volume with trusted certificates in one file. It has only that entry, because the Secret may
/// hold the CA's key too.
pub(super) fn mounted_entry(
    name: &str,
    trusted: &TrustedCertificates,
    folder: &str,
    file: &str,
) -> (Volume, VolumeMount) {
    let (mut volume, mount) = mounted(name, trusted.secret.clone(), folder);
    volume.secret.get_or_insert_default().items = Some(vec![KeyToPath {
        key: trusted.key.clone(),
        path: file.to_owned(),
        mode: None,
    }]);
    (volume, mount)
}
