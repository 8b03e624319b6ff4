//! The keys, volumes and labels that brokers need for their buckets and for a restore.

use k8s_openapi::api::core::v1::{Volume, VolumeMount};

use super::{
    meta::{Texts, one},
    secret,
};
use crate::{
    cluster::model::{additions::BUCKET_VOLUME, pod_revision::Startup},
    crd::bucket::CloudIdentity,
};

/// The folder of the Secret with the keys.
const KEYS: &str = "/etc/odradek-bucket";
/// The folder and the file of the CAs of the endpoint.
const AUTHORITIES: (&str, &str) = ("/etc/odradek-bucket-authority", "ca.crt");

/// The `tier.*` keys that the operator sets. A cluster without a bucket has none.
pub(super) fn settings(startup: &Startup) -> Vec<(&'static str, String)> {
    let Some(bucket) = startup.store() else {
        return Vec::new();
    };
    let keys = bucket.credentials.secret.as_ref();
    let identity = bucket.credentials.identity.map(identity);
    let credentials = keys.map(|_| "file").or(identity);
    let (folder, file) = AUTHORITIES;
    let authorities = bucket.authority.as_ref();
    let mut settings = vec![
        ("tier.url", startup.bucket().map(|it| it.url.clone())),
        (
            "tier.relay.url",
            startup.relay_bucket().map(|it| it.url.clone()),
        ),
        ("tier.endpoint", bucket.endpoint.clone()),
        ("tier.region", bucket.region.clone()),
        ("tier.account", bucket.account.clone()),
        (
            "tier.ca.file",
            authorities.map(|_| format!("{folder}/{file}")),
        ),
        ("tier.credentials", credentials.map(str::to_owned)),
        ("tier.credentials.path", keys.map(|_| KEYS.to_owned())),
    ];
    if let Some(restore) = startup.restore() {
        let source = restore.source;
        settings.extend([
            ("tier.restore.cluster.id", Some(source.cluster_id.clone())),
            ("tier.restore.brokers", Some(restore.brokers.to_string())),
            (
                "tier.restore.rehearsal",
                source.rehearsal.then(|| "true".to_owned()),
            ),
            (
                "tier.restore.checkpoint",
                source.checkpoint.map(|it| it.to_string()),
            ),
            ("tier.restore.time", source.time.clone()),
            ("tier.restore.force", source.force.map(|it| it.to_string())),
        ]);
    }
    let settings = settings.into_iter();
    settings.filter_map(|(key, it)| Some((key, it?))).collect()
}

const fn identity(identity: CloudIdentity) -> &'static str {
    match identity {
        CloudIdentity::AwsWebIdentity => "aws-web-identity",
        CloudIdentity::AwsPodIdentity => "aws-pod-identity",
        CloudIdentity::AzureWorkload => "azure-workload",
        CloudIdentity::Instance => "instance",
    }
}

/// The volumes with the keys and the CAs. The keys are a whole Secret, because an entry
/// such as a session token may come and go.
pub(super) fn volumes(startup: &Startup) -> Vec<(Volume, VolumeMount)> {
    let Some(bucket) = startup.store() else {
        return Vec::new();
    };
    let keys = bucket.credentials.secret.clone();
    let keys = keys.map(|name| secret::mounted(BUCKET_VOLUME, name, KEYS));
    let (folder, file) = AUTHORITIES;
    let authorities = bucket.authority.as_ref();
    let authorities =
        authorities.map(|it| secret::mounted_entry("tls-bucket-authority", it, folder, file));
    keys.into_iter().chain(authorities).collect()
}

/// The webhook of Azure gives a token only to pods with this label.
pub(super) fn labels(startup: &Startup) -> Texts {
    match startup.store().and_then(|it| it.credentials.identity) {
        Some(CloudIdentity::AzureWorkload) => one("azure.workload.identity/use", "true"),
        _ => Texts::new(),
    }
}
