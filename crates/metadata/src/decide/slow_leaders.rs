//! Replaces the leaders on brokers whose disks are much slower than the others.
//!
//! The old leader stays in the in-sync set. The new one removes it, if `min.insync.replicas` allows
//! that.
//!
//! **Invariant:** the next leader is in sync, and its disk is not slow.

use std::collections::BTreeSet;

use odradek_protocol::BrokerId;

use super::election::{Brokers, ElectionRules, Event, next_state};
use crate::{
    image::{MetadataImage, partition_record},
    records::Record,
};

/// Elects other leaders for the partitions that the `slow` brokers lead.
pub fn replace(
    image: &MetadataImage,
    slow: &BTreeSet<BrokerId>,
    rules: ElectionRules,
) -> Vec<Record> {
    let brokers = Brokers::of(image).avoiding(slow.iter().copied());
    let is_slow = |leader: Option<BrokerId>| leader.is_some_and(|it| slow.contains(&it));
    let mut records = Vec::new();
    for topic in image.topics.iter() {
        let partitions = (0..).zip(&topic.partitions);
        for (index, partition) in partitions.filter(|(_, it)| is_slow(it.leader)) {
            let rules = rules.of_topic(image, &topic.name);
            let next = next_state(partition, Event::Review, &brokers, rules);
            let next = next.filter(|it| !is_slow(it.leader));
            records.extend(next.map(|next| partition_record(topic.id, index, &next).into()));
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::sample_cluster::{Cluster, RULES};

    #[test]
    fn only_an_in_sync_replica_with_a_sound_disk_takes_over() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[1, 2], &[1], &[1, 3], &[3, 1]]);
        cluster.report(3, &[1]);
        let slow = [1, 2].map(BrokerId).into();
        cluster.commit(replace(&cluster.image, &slow, RULES));
        let leaders = [0, 1, 2, 3, 4].map(|index| cluster.state(index).0);
        assert_eq!(leaders, [3, 1, 1, 1, 3].map(Some));
        assert_eq!(cluster.state(0).1, [1, 2, 3]);
        assert_eq!(replace(&cluster.image, &slow, RULES), []);
    }
}
