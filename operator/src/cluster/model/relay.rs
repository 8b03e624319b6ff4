//! The mistakes in `spec.relayBucket`, and the broker config for `spec.rackAwareReads`. Pure.
//!
//! Invariant: a specification without these fields gives the brokers no key, so an upgrade of the
//! operator restarts none.

use crate::crd::{
    bucket::{Bucket, CloudIdentity},
    cluster::KafkaClusterSpec,
    scalar::Scalar,
};

/// The broker config that lets consumers read from followers.
const SELECTOR: &str = "replica.selector.class";
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The entry for [`SELECTOR`], if it is wanted and `spec.config` has none.
pub(super) fn selector(spec: &KafkaClusterSpec) -> Option<(String, Scalar)> {
    let has_relay = spec.relay_bucket.is_some();
    let is_wanted = spec.rack_aware_reads.unwrap_or(has_relay);
    (is_wanted && !spec.config.contains_key(SELECTOR))
        .then(|| (SELECTOR.to_owned(), Scalar::from(RACK_AWARE)))
}

/// Refuses a relay bucket to which the brokers could not log in.
pub(super) fn check(spec: &KafkaClusterSpec) -> Result<(), String> {
    let Some(relay) = &spec.relay_bucket else {
        return Ok(());
    };
    if let Some(field) = spec.bucket.as_ref().and_then(|it| difference(it, relay)) {
        return Err(format!(
            "spec.relayBucket and spec.bucket differ in {field}: use the same value in both, \
             because the brokers have one object store"
        ));
    }
    let needs_account = matches!(
        relay.credentials.identity,
        Some(CloudIdentity::AwsWebIdentity | CloudIdentity::AzureWorkload)
    );
    let pod = spec.pod.as_ref();
    if needs_account && pod.is_none_or(|it| it.additions.service_account_name.is_none()) {
        let message = "the identity of spec.relayBucket needs spec.pod.serviceAccountName: an \
                       annotation of that ServiceAccount names the identity";
        return Err(message.to_owned());
    }
    Ok(())
}

fn difference(one: &Bucket, other: &Bucket) -> Option<&'static str> {
    let is_same_scheme = one.url.split(':').next() == other.url.split(':').next();
    let fields = [
        ("the scheme of url", is_same_scheme),
        ("endpoint", one.endpoint == other.endpoint),
        ("region", one.region == other.region),
        ("account", one.account == other.account),
        ("authority", one.authority == other.authority),
        ("credentials", one.credentials == other.credentials),
    ];
    let mut fields = fields.into_iter();
    fields.find_map(|(name, is_same)| (!is_same).then_some(name))
}
