//! Tells open partitions about their records in the bucket.

use odradek_metadata::{MetadataImage, decide::tier::holds};
use odradek_replication::bucket::InBucket;
use uuid::Uuid;

use crate::replica::Replicas;

/// Call this before the roles change.
pub(super) fn update(replicas: &Replicas, before: &MetadataImage, image: &MetadataImage) {
    let first_producer_id = |image| InBucket::of(image, Uuid::nil(), 0).first_producer_id;
    let has_same_holds = holds::of(before) == holds::of(image);
    let partitions = if has_same_holds && first_producer_id(before) == first_producer_id(image) {
        let changed = image.tier.changed_since(&before.tier);
        let each = changed.map(|(topic_id, index)| replicas.replica_by_id(topic_id, index));
        each.flatten().collect()
    } else {
        replicas.online()
    };
    for partition in partitions {
        let topic_id = partition.identity().topic_id;
        partition
            .tier()
            .set_in_bucket(InBucket::of(image, topic_id, partition.index()));
    }
}
