//! Refuses a `replication.path` or `leader.racks` that the cluster cannot obey.
//!
//! Only a value that a client changes is checked. So a topic stays editable when its racks or the
//! bucket are gone, and a restore brings its keys into any cluster. The default values always pass,
//! because some tools write back all the values that they have read.

use std::collections::BTreeSet;

use odradek_protocol::ErrorCode;

use super::Refusal;
use crate::{
    image::{MetadataImage, ResourceKind},
    records::Record,
    topic_name,
};

/// The topic key that chooses how records reach the followers in other racks.
pub const REPLICATION_PATH: &str = "replication.path";
/// The broker key with the default of [`REPLICATION_PATH`].
pub const DEFAULT_REPLICATION_PATH: &str = "default.replication.path";
/// The value of both keys that turns the relay on.
pub const BUCKET: &str = "bucket";
/// The topic key with the preferred racks of the leaders, the best first.
pub const LEADER_RACKS: &str = "leader.racks";

/// Checks the values that `records` set. `has_store` says whether this node has a relay store.
pub fn check(image: &MetadataImage, records: &[Record], has_store: bool) -> Result<(), Refusal> {
    for record in records {
        if let Record::Config(config) = record
            && let Some(value) = config.value.as_deref()
            && config.resource_type == ResourceKind::Topic.code()
        {
            check_topic(image, &config.resource_name, &config.key, value, has_store)?;
        }
    }
    Ok(())
}

/// Checks one new value of a topic, in the form in which it is stored.
pub(super) fn check_topic(
    image: &MetadataImage,
    topic: &str,
    key: &str,
    value: &str,
    has_store: bool,
) -> Result<(), Refusal> {
    let checked = match key {
        REPLICATION_PATH if value == BUCKET => check_relay(image, topic, has_store),
        LEADER_RACKS if !value.is_empty() => check_leader_racks(image, value),
        _ => Ok(()),
    };
    checked.map_err(|message| Refusal::new(ErrorCode::InvalidConfig, message))
}

fn check_relay(image: &MetadataImage, topic: &str, has_store: bool) -> Result<(), String> {
    let known = racks(image);
    let problem = if topic_name::is_internal(topic) {
        "is not possible for an internal topic. Set it on your own topics".to_owned()
    } else if !has_store {
        "needs a bucket, and the active controller has none for it. Set tier.relay.url on all \
         brokers and controllers; tier.url serves too, except in a test restore"
            .to_owned()
    } else if known.len() < 2 {
        format!(
            "needs brokers in at least two racks ({}). Set broker.rack to the zone of each broker",
            describe(&known)
        )
    } else {
        return Ok(());
    };
    Err(format!("{REPLICATION_PATH}={BUCKET} {problem}."))
}

fn check_leader_racks(image: &MetadataImage, list: &str) -> Result<(), String> {
    let known = racks(image);
    // A later rack may be a zone that the cluster has yet to get.
    if list
        .split(',')
        .next()
        .is_some_and(|rack| known.contains(&rack))
    {
        return Ok(());
    }
    Err(format!(
        "{LEADER_RACKS} names no rack of a registered broker in its first place ({}). Begin with \
         a value of broker.rack.",
        describe(&known)
    ))
}

/// Fenced brokers count too, so that the outage of a zone refuses nothing.
fn racks(image: &MetadataImage) -> Vec<&str> {
    let all = image.brokers.values().filter_map(|it| it.rack.as_deref());
    let sorted: BTreeSet<_> = all.collect();
    sorted.into_iter().collect()
}

fn describe(racks: &[&str]) -> String {
    if racks.is_empty() {
        "no broker has a rack".to_owned()
    } else {
        format!("known racks: {}", racks.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::sample_cluster::Cluster;

    /// One fenced broker in each of the racks, and one broker without a rack.
    fn image_with(racks: &str) -> MetadataImage {
        let mut cluster = Cluster::new(1, &[&[1]]);
        for (rack, id) in racks.split_whitespace().zip(2..) {
            let mut registration = cluster.registration(id);
            registration.broker.rack = Some(rack.to_owned());
            cluster.register(registration);
        }
        cluster.image
    }

    #[test]
    fn a_value_needs_the_racks_unless_it_is_the_default() {
        for (racks, key, value, words) in [
            ("a b", REPLICATION_PATH, BUCKET, ""),
            ("a a", REPLICATION_PATH, BUCKET, "(known racks: a)"),
            ("", REPLICATION_PATH, "direct", ""),
            ("a", LEADER_RACKS, "a,c", ""),
            ("a", LEADER_RACKS, "c,a", "first place"),
            ("b a", LEADER_RACKS, "A,c", "(known racks: a, b)"),
            ("", LEADER_RACKS, "a", "no broker has a rack"),
            ("", LEADER_RACKS, "", ""),
        ] {
            let checked = check_topic(&image_with(racks), "t", key, value, true);
            let message = checked.err().map_or_default(|it| it.message);
            assert_eq!(message.is_empty(), words.is_empty(), "{value}: {message}");
            assert!(message.contains(words), "{message}");
        }
    }

    #[test]
    fn an_internal_topic_is_never_relayed_but_can_be_pinned() {
        let image = image_with("a b");
        let topic = "__consumer_offsets";
        let relayed = check_topic(&image, topic, REPLICATION_PATH, BUCKET, true);
        assert!(relayed.is_err_and(|it| it.message.contains("internal")));
        assert_eq!(check_topic(&image, topic, LEADER_RACKS, "a", true), Ok(()));
    }
}
