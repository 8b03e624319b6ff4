//! Publishes each broker's settings for the *relay* (replication through object storage,
//! `replication.path=bucket`) in the cluster metadata: whether it has an object store, and whether
//! its `default.replication.path` is `bucket`.
//!
//! A controller of an older build uses the first to decide which leaders it notifies of a planned
//! election. The second lets brokers warn of differing defaults. Both are flags among the supported
//! features in the broker's registration. No cluster finalizes them, and they need no new record.

use odradek_protocol::BrokerId;

use crate::{
    BrokerImage, ConfigResource, MetadataImage,
    decide::zone_configs::{BUCKET, DEFAULT_REPLICATION_PATH},
    records::BrokerFeature,
};

const HAS_STORE: &str = "odradek.relay.store";
const IS_DEFAULT: &str = "odradek.relay.default";

/// The flags for a broker's registration. `is_default` says whether its static config has
/// `default.replication.path=bucket`.
pub fn features(has_store: bool, is_default: bool) -> [BrokerFeature; 2] {
    [(HAS_STORE, has_store), (IS_DEFAULT, is_default)].map(|(name, is_set)| BrokerFeature {
        name: name.to_owned(),
        min_level: 0,
        max_level: is_set.into(),
    })
}

/// `None` for a broker of an older version, which does not register the flag.
fn flag(broker: &BrokerImage, name: &str) -> Option<bool> {
    let entry = broker.features.iter().find(|it| it.name == name)?;
    Some(0 < entry.max_level)
}

/// A warning, if the running brokers have different values of `default.replication.path`.
pub fn disagreement(image: &MetadataImage) -> Option<String> {
    let dynamic = |resource| {
        let value = image
            .configs
            .of(&resource)
            .get(DEFAULT_REPLICATION_PATH)
            .cloned();
        value.map(|it| &*it == BUCKET)
    };
    let of_cluster = dynamic(ConfigResource::all_brokers());
    let first_with = |is_bucket| -> Option<BrokerId> {
        let mut running = image.brokers.values().filter(|it| !it.fenced);
        let found = running.find(|it| {
            let own = dynamic(ConfigResource::broker(it.id));
            own.or(of_cluster).or_else(|| flag(it, IS_DEFAULT)) == Some(is_bucket)
        });
        Some(found?.id)
    };
    let bucket = first_with(true)?;
    let direct = first_with(false)?;
    Some(format!(
        "{DEFAULT_REPLICATION_PATH} is bucket on broker {bucket}, and direct on broker {direct}, \
         so records go directly between them: give all brokers the same value"
    ))
}
