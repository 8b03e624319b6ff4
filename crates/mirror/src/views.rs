//! Merges the Metadata responses of two brokers of a mirror's source cluster. One broker alone may
//! be stale: if it is partitioned from its cluster, it still names itself as leader. No I/O.

use std::{cmp::Reverse, collections::BTreeMap};

use odradek_protocol::{
    ErrorCode,
    messages::metadata::{MetadataResponse, MetadataResponseTopic},
};

/// Keeps everything that either broker knows, and the highest leader epoch of each partition.
pub fn merge(first: &mut MetadataResponse, second: MetadataResponse) {
    first.brokers.extend(second.brokers);
    first.brokers.sort_by_key(|it| it.node_id);
    first.brokers.dedup_by_key(|it| it.node_id);
    let mut others: BTreeMap<_, _> = second
        .topics
        .into_iter()
        .map(|it| (it.name.clone(), it))
        .collect();
    for topic in &mut first.topics {
        if let Some(other) = others.remove(&topic.name) {
            merge_topic(topic, other);
        }
    }
    first.topics.extend(others.into_values());
}

fn merge_topic(topic: &mut MetadataResponseTopic, other: MetadataResponseTopic) {
    if topic.error_code.is_error() {
        *topic = other;
    } else if topic.topic_id == other.topic_id {
        let partitions = &mut topic.partitions;
        partitions.extend(other.partitions);
        partitions.sort_by_key(|it| {
            (
                it.partition_index,
                Reverse(it.leader_epoch),
                it.isr_nodes.len(),
            )
        });
        partitions.dedup_by_key(|it| it.partition_index);
    } else if !other.error_code.is_error() {
        // Nothing tells which of two ids is the newer one.
        topic.error_code = ErrorCode::LeaderNotAvailable;
        topic.partitions.clear();
    }
}

#[cfg(test)]
mod tests {
    use odradek_protocol::messages::metadata::MetadataResponsePartition;

    use super::*;

    /// One topic with the leader and the epoch of each partition.
    fn view(leaders: &[(i32, i32)]) -> MetadataResponse {
        let partition = |(partition_index, &(leader_id, leader_epoch))| MetadataResponsePartition {
            partition_index,
            leader_id,
            leader_epoch,
            ..Default::default()
        };
        let partitions = (0..).zip(leaders).map(partition).collect();
        let topics = vec![MetadataResponseTopic {
            partitions,
            ..Default::default()
        }];
        MetadataResponse {
            topics,
            ..Default::default()
        }
    }

    #[test]
    fn a_stale_broker_hides_neither_an_election_nor_a_new_partition() {
        let stale = view(&[(1, 4)]);
        let current = view(&[(2, 5), (3, 0)]);
        for (mut first, second) in [(stale.clone(), current.clone()), (current.clone(), stale)] {
            merge(&mut first, second);
            assert_eq!(first, current);
        }
    }
}
