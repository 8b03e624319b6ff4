//! Finds the partitions whose in-sync set falls below `min.insync.replicas`. They refuse writes
//! with `acks=all` until enough replicas are in sync again.

use std::sync::Arc;

use super::election::ElectionRules;
use crate::{
    image::{MetadataImage, TopicImage},
    records::Record,
};

/// A partition by its topic and number.
pub type Short = (Arc<TopicImage>, i32);

/// The partitions that `records` take below the minimum. They were not below it in `image`.
///
/// The only broker of a cluster leaves its in-sync sets at each stop or start. That is no shortage.
pub fn falling_short(
    image: &MetadataImage,
    records: &[Record],
    rules: ElectionRules,
) -> Vec<Short> {
    if image.brokers.len() == 1 {
        return Vec::new();
    }
    let partitions = records.iter().filter_map(|record| match record {
        Record::Partition(partition) => Some(partition),
        _ => None,
    });
    let falling = partitions.filter_map(|next| {
        let topic = image.topic_by_id(next.topic_id)?;
        let present = topic.partition(next.partition)?;
        let asked_for = rules.of_topic(image, &topic.name).min_insync_replicas;
        let enough = asked_for.needed_of(present.replication_factor());
        let falls = next.isr.len() < enough && enough <= present.isr.len();
        falls.then(|| (Arc::clone(topic), next.partition))
    });
    falling.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::BrokerId;

    use super::*;
    use crate::decide::{
        fencing::fence,
        sample_cluster::{Cluster, RULES},
    };

    #[test]
    fn the_only_broker_lacks_no_replicas_when_it_stops() {
        let cluster = Cluster::new(1, &[&[1]]);
        let records = fence(&cluster.image, &[(BrokerId(1), cluster.epoch(1))], RULES);
        assert!(records.iter().any(|it| matches!(it, Record::Partition(_))));
        assert!(falling_short(&cluster.image, &records, RULES).is_empty());
    }

    #[test]
    fn only_the_change_that_takes_one_replica_too_many_counts() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[1, 2], &[3]]);
        let mut short_without = |broker: i32| {
            let lost = [(BrokerId(broker), cluster.epoch(broker))];
            let records = fence(&cluster.image, &lost, RULES);
            let short = falling_short(&cluster.image, &records, RULES);
            cluster.commit(records);
            short.iter().map(|(_, index)| *index).collect::<Vec<_>>()
        };
        assert_eq!(short_without(1), [1]);
        assert_eq!(short_without(2), [0]);
        assert_eq!(short_without(3), [2]);
    }
}
