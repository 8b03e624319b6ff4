//! Reads from the metadata whether a replica uses the relay. Pure.

use odradek_config::Config;
use odradek_metadata::{MetadataImage, topic_name::is_internal};
use odradek_replication::relay::Path;

use super::changes::PartitionOfTopic;

/// The path for the broker with this config, which includes the dynamic values.
pub(super) fn of(image: &MetadataImage, place: &PartitionOfTopic, config: &Config) -> Path {
    if_relayed(image, place, config).unwrap_or(Path::Direct)
}

fn if_relayed(image: &MetadataImage, place: &PartitionOfTopic, config: &Config) -> Option<Path> {
    let topic = image.topic_by_id(place.topic.id)?;
    let overrides = image.configs.of_topic(&topic.name);
    if !config.topic_defaults.is_relayed(&overrides) || is_internal(&topic.name) {
        return None;
    }
    let partition = topic.partition(place.index)?;
    let me = config.node_id;
    let is_far = |broker| {
        let rack = image.brokers.get(broker).and_then(|it| it.rack.as_deref());
        *broker != me && (rack.is_none() || rack != config.rack.as_deref())
    };
    if partition.leader != Some(me) {
        return is_far(partition.leader.as_ref()?).then_some(Path::Bucket);
    }
    partition
        .replicas
        .iter()
        .any(is_far)
        .then_some(Path::Bucket)
}
