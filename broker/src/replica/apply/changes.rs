//! Compares two metadata images, and lists what this broker has to do for the newer one.
//!
//! Pure. Partitions whose own state is the same in both images are not in the list.

use std::sync::Arc;

use odradek_metadata::{ConfigResource, Delta, MetadataImage, ResourceKind, TopicImage};
use odradek_protocol::BrokerId;
use odradek_replication::access::Access;

/// A partition with its topic. [`between`] takes the topic from the newer image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PartitionOfTopic {
    pub(super) topic: Arc<TopicImage>,
    pub(super) index: i32,
}

/// See the module's documentation.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    /// Deleted topics, from the older image.
    pub(super) deleted: Vec<Arc<TopicImage>>,
    /// Topics that are new or have more partitions.
    pub(super) grown: Vec<Arc<TopicImage>>,
    /// Partitions of which this broker gets a replica.
    pub(super) arriving: Vec<PartitionOfTopic>,
    /// Partitions of which this broker loses its replica. The topic still exists.
    pub(super) leaving: Vec<PartitionOfTopic>,
    /// Partitions of this broker with another leader, other replicas or another in-sync set.
    pub(super) changed: Vec<PartitionOfTopic>,
    /// Topics that are in both images, and whose configuration or mirror state changed.
    pub(super) reconfigured: Vec<Arc<TopicImage>>,
}

/// Lists the work of broker `me` when `after` replaces `before`. With `defaults_changed` the
/// configuration of every topic counts as changed.
pub(super) fn between(
    before: &MetadataImage,
    after: &MetadataImage,
    me: BrokerId,
    defaults_changed: bool,
) -> Changes {
    let delta = Delta::between(before, after);
    let mut changes = Changes::default();
    for topic in &delta.created {
        changes.compare(None, topic, me);
    }
    for change in &delta.changed {
        changes.compare(Some(&change.before), &change.after, me);
    }
    let is_older = |topic: &&Arc<TopicImage>| before.topic_by_id(topic.id).is_some();
    changes.reconfigured = if defaults_changed {
        after.topics.iter().filter(is_older).cloned().collect()
    } else {
        let named = delta
            .configs
            .iter()
            .filter_map(|resource| topic_of(resource, after));
        named.filter(is_older).cloned().collect()
    };
    // A promotion starts, or is cancelled, without a change of the partitions.
    let mirrored = after.mirrors.changed_topics(&before.mirrors).into_iter();
    let mirrored = mirrored.filter(|id| Access::of(before, *id) != Access::of(after, *id));
    let mirrored = mirrored.filter_map(|id| after.topic_by_id(id));
    changes
        .reconfigured
        .extend(mirrored.filter(is_older).cloned());
    changes.deleted = delta.deleted;
    changes
}

fn topic_of<'a>(
    resource: &ConfigResource,
    image: &'a MetadataImage,
) -> Option<&'a Arc<TopicImage>> {
    let is_topic = resource.kind == ResourceKind::Topic;
    is_topic.then(|| image.topic(&resource.name)).flatten()
}

impl Changes {
    fn compare(&mut self, before: Option<&Arc<TopicImage>>, after: &Arc<TopicImage>, me: BrokerId) {
        if before.is_none_or(|before| before.partitions.len() < after.partitions.len()) {
            self.grown.push(Arc::clone(after));
        }
        for (index, partition) in (0..).zip(&after.partitions) {
            let old = before.and_then(|before| before.partition(index));
            if old == Some(partition) {
                continue;
            }
            let was_here = old.is_some_and(|old| old.replicas.contains(&me));
            let is_here = partition.replicas.contains(&me);
            let list = match (was_here, is_here) {
                (false, true) => &mut self.arriving,
                (true, false) => &mut self.leaving,
                (true, true) => &mut self.changed,
                (false, false) => continue,
            };
            list.push(PartitionOfTopic {
                topic: Arc::clone(after),
                index,
            });
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_metadata::records::{PartitionRecord, TopicRecord};
    use uuid::Uuid;

    use super::*;

    const ME: BrokerId = BrokerId(1);

    fn with_partitions(image: &MetadataImage, replicas: &[&[i32]]) -> MetadataImage {
        let mut image = image.clone();
        let topic_id = Uuid::from_u128(7);
        if image.topic_by_id(topic_id).is_none() {
            let topic = TopicRecord {
                topic_id,
                name: "t".to_owned(),
            };
            image.apply(topic.into(), 1).unwrap();
        }
        for (partition, replicas) in (0..).zip(replicas) {
            let known = image.topic_by_id(topic_id).unwrap().partition(partition);
            if known.is_some_and(|known| known.replicas == BrokerId::list_from_wire(replicas)) {
                continue;
            }
            let record = PartitionRecord {
                topic_id,
                partition,
                replicas: replicas.to_vec(),
                isr: replicas.to_vec(),
                leader: replicas[0],
                partition_epoch: known.map_or(0, |known| known.partition_epoch.next().0),
                ..Default::default()
            };
            image.apply(record.into(), 1).unwrap();
        }
        image
    }

    fn indexes(places: &[PartitionOfTopic]) -> Vec<i32> {
        places.iter().map(|place| place.index).collect()
    }

    #[test]
    fn only_partitions_whose_own_state_changed_are_named() {
        let empty = MetadataImage::default();
        let first = with_partitions(&empty, &[&[1, 2], &[2, 3], &[3, 1], &[1, 3]]);
        let created = between(&empty, &first, ME, false);
        assert_eq!(indexes(&created.arriving), [0, 2, 3]);
        assert_eq!(created.grown.len(), 1);

        let second = with_partitions(&first, &[&[1, 2], &[2, 1], &[3, 2], &[3, 1]]);
        let moved = between(&first, &second, ME, false);
        assert_eq!(indexes(&moved.arriving), [1]);
        assert_eq!(indexes(&moved.leaving), [2]);
        assert_eq!(indexes(&moved.changed), [3]);
        assert!(moved.grown.is_empty() && moved.deleted.is_empty());
        assert_eq!(between(&second, &second, ME, false), Changes::default());
    }
}
