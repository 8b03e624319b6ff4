//! Replaces a leader that is alive, but that none of its followers can reach.
//!
//! The partition gets the state that fencing its leader would give it. The broker stays unfenced:
//! it may still follow other leaders, and leads where no other replica can.
//!
//! **Invariant:** the next leader was in sync or eligible, and is not cut off itself.

use std::collections::{BTreeMap, BTreeSet};

use odradek_protocol::BrokerId;

use super::{
    broker_change::with_brokers,
    election::{Brokers, ElectionRules, Event, TopicElections, next_state},
    fencing::as_fenced,
};
use crate::{
    image::{MetadataImage, PartitionImage, partition_record},
    records::Record,
};

/// For each broker, the brokers that cannot connect to it.
pub type Unreachable = BTreeMap<BrokerId, BTreeSet<BrokerId>>;

/// Elects other leaders for the partitions in which `leader` is cut off.
pub fn replace(
    image: &MetadataImage,
    leader: BrokerId,
    unreachable: &Unreachable,
    rules: ElectionRules,
) -> Vec<Record> {
    let Some(broker) = image.brokers.get(&leader) else {
        return Vec::new();
    };
    let without = with_brokers(image, &as_fenced(image, &[(leader, broker.broker_epoch)]));
    let is_cut_off = |partition: &PartitionImage, id: BrokerId| {
        let mut others = partition
            .replicas
            .iter()
            .filter(|it| **it != id && image.is_active(**it));
        unreachable
            .get(&id)
            .is_some_and(|from| others.all(|it| from.contains(it)))
    };
    let mut records = Vec::new();
    for topic in image.topics.iter() {
        for (index, partition) in (0..).zip(&topic.partitions) {
            if partition.leader != Some(leader) || !is_cut_off(partition, leader) {
                continue;
            }
            let rules = TopicElections {
                allow_unclean: false,
                ..rules.of_topic(image, &topic.name)
            };
            let cut_off = partition
                .isr
                .iter()
                .copied()
                .filter(|id| is_cut_off(partition, *id));
            let brokers = Brokers::of(&without).avoiding(cut_off);
            let is_fit = |id| {
                (partition.isr.contains(&id) || partition.elr.contains(&id))
                    && !is_cut_off(partition, id)
            };
            let next = next_state(partition, Event::Review, &brokers, rules);
            let next = next.filter(|next| next.leader.is_some_and(is_fit));
            records.extend(next.map(|next| partition_record(topic.id, index, &next).into()));
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::sample_cluster::{Cluster, RULES};

    /// The leader after broker 1, if each first broker of `cuts` cannot reach the second one.
    fn next_leader(prepare: impl Fn(&mut Cluster), cuts: &[(i32, i32)]) -> Option<i32> {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        prepare(&mut cluster);
        let mut unreachable = Unreachable::new();
        for (from, to) in cuts {
            unreachable
                .entry(BrokerId(*to))
                .or_default()
                .insert(BrokerId(*from));
        }
        let rules = ElectionRules {
            allow_unclean: true,
            ..RULES
        };
        cluster.commit(replace(&cluster.image, BrokerId(1), &unreachable, rules));
        cluster.state(0).0
    }

    #[test]
    fn a_leader_that_no_follower_reaches_is_replaced_by_one_that_is_reached() {
        let cuts = [(2, 1), (3, 1), (1, 2), (3, 2), (1, 3), (2, 3)];
        let leaders = [1, 2, 3, 4, 6].map(|count| next_leader(|_| {}, &cuts[..count]));
        assert_eq!(leaders, [1, 2, 2, 3, 1].map(Some));
    }

    #[test]
    fn only_a_replica_with_all_committed_records_takes_over() {
        let shrink = |cluster: &mut Cluster| {
            cluster.report(0, &[1, 3]);
            cluster.report(0, &[1]);
        };
        assert_eq!(next_leader(shrink, &[(2, 1), (3, 1)]), Some(3));
        let lose_eligible = |cluster: &mut Cluster| {
            shrink(cluster);
            cluster.fence(3);
        };
        assert_eq!(next_leader(lose_eligible, &[(2, 1)]), Some(1));
    }
}
