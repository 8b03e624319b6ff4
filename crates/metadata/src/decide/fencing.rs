//! Fencing: a broker that seems to be dead leads no partition and is in no in-sync set. This ends
//! when it is alive and has applied the metadata.

use std::collections::BTreeSet;

use odradek_protocol::BrokerId;
use uuid::Uuid;

use super::{
    Refusal,
    broker_change::{change_broker, change_brokers, registered, with_brokers},
    election::{Brokers, ElectionRules, Event, next_state},
};
use crate::{
    image::{MetadataImage, partition_record, registration_record},
    records::{Record, RegisterBrokerRecord},
};

/// Fences brokers, each given with its broker epoch. Returns no records for a broker that is
/// already fenced, or that has registered again with a new process.
///
/// Brokers that died together must be fenced together. If they were fenced one after the other, the
/// first one would seem to lack the records of the others, and could no longer be elected, although
/// it may be the only one with all records.
pub fn fence(
    image: &MetadataImage,
    brokers: &[(BrokerId, u64)],
    rules: ElectionRules,
) -> Vec<Record> {
    change_brokers(image, as_fenced(image, brokers), Event::Review, rules)
}

/// Gives some partitions the state that [`fence`] would give them, without fencing the brokers. The
/// cost does not depend on the number of other partitions.
///
/// Only partitions that keep an in-sync replica change. So the result is also valid if the brokers
/// are never fenced. Unknown partitions are ignored.
pub fn fail_over(
    image: &MetadataImage,
    brokers: &[(BrokerId, u64)],
    partitions: &BTreeSet<(Uuid, i32)>,
    rules: ElectionRules,
) -> Vec<Record> {
    let after = with_brokers(image, &as_fenced(image, brokers));
    let active = Brokers::of(&after);
    let changes = partitions.iter().filter_map(|&(topic_id, index)| {
        let topic = after.topic_by_id(topic_id)?;
        let partition = topic.partition(index)?;
        partition.isr.iter().find(|id| after.is_active(**id))?;
        let rules = rules.of_topic(&after, &topic.name);
        let next = next_state(partition, Event::Review, &active, rules)?;
        Some(partition_record(topic_id, index, &next).into())
    });
    changes.collect()
}

pub(super) fn as_fenced(
    image: &MetadataImage,
    brokers: &[(BrokerId, u64)],
) -> Vec<RegisterBrokerRecord> {
    let known = brokers
        .iter()
        .filter_map(|(broker, broker_epoch)| registered(image, *broker, *broker_epoch).ok());
    known
        .filter(|known| !known.fenced)
        .map(|known| RegisterBrokerRecord {
            fenced: true,
            ..registration_record(known)
        })
        .collect()
}

/// The last entry of the metadata log that a broker has acted on.
#[derive(Debug, Clone, Copy)]
pub struct AppliedIndex(pub u64);

/// Unfences a broker that is alive and has applied the metadata log up to `applied_index`.
///
/// Returns no records if the broker is not fenced, wants to stop, or has not applied its own
/// registration yet. Before that, it may believe that it still leads the partitions from before its
/// restart.
pub fn unfence(
    image: &MetadataImage,
    broker: BrokerId,
    broker_epoch: u64,
    AppliedIndex(applied_index): AppliedIndex,
    rules: ElectionRules,
) -> Result<Vec<Record>, Refusal> {
    let known = registered(image, broker, broker_epoch)?;
    if !known.fenced || known.in_controlled_shutdown || applied_index < known.broker_epoch {
        return Ok(Vec::new());
    }
    let record = RegisterBrokerRecord {
        fenced: false,
        ..registration_record(known)
    };
    Ok(change_broker(image, record, Event::Review, rules))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::{ErrorCode, LeaderEpoch};

    use super::*;
    use crate::decide::sample_cluster::{Cluster, RULES};

    #[test]
    fn the_partitions_of_a_fenced_broker_are_led_by_the_next_replica_in_sync() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[2, 3, 1]]);
        cluster.fence(1);
        assert_eq!(cluster.state(0), (Some(2), vec![2, 3], vec![]));
        assert_eq!(cluster.state(1), (Some(2), vec![2, 3], vec![]));
        assert_eq!(cluster.partition(0).leader_epoch, LeaderEpoch(1));
        // The fenced broker was only a follower here, so the leader epoch stays the same.
        assert_eq!(cluster.partition(1).leader_epoch, LeaderEpoch(0));
    }

    #[test]
    fn busy_partitions_fail_over_first_and_end_in_the_same_state() {
        let layout: &[&[i32]] = &[&[1, 2, 3], &[2, 1], &[1], &[1, 3, 2]];
        let mut cluster = Cluster::new(3, layout);
        let mut at_once = Cluster::new(3, layout);
        let topic = cluster.image.topics.iter().next().unwrap().id;
        let busy = [0, 1, 2, 99].map(|index| (topic, index)).into();
        let early = |epoch| fail_over(&cluster.image, &[(BrokerId(1), epoch)], &busy, RULES);
        assert_eq!(early(cluster.epoch(1) - 1), []);
        cluster.commit(early(cluster.epoch(1)));
        let leaders = [0, 1, 2, 3].map(|index| cluster.state(index).0.unwrap());
        assert_eq!(leaders, [2, 2, 1, 1]);

        cluster.fence(1);
        at_once.fence(1);
        for index in 0..4 {
            assert_eq!(cluster.partition(index), at_once.partition(index));
        }
    }

    /// Brokers 2 and 3 lost power, and on broker 1 only the process died. If they were fenced one
    /// after the other, broker 1 would not be eligible, and broker 3 would lead with an incomplete
    /// log.
    #[test]
    fn of_brokers_that_went_together_the_one_that_lost_nothing_leads() {
        let mut cluster = Cluster::new(3, &[&[3, 2, 1]]);
        cluster.fence_all(&[1, 2, 3]);
        assert_eq!(cluster.state(0), (None, vec![], vec![3, 2, 1]));
        cluster.restart(1);
        for broker in [2, 3] {
            cluster.restart_without_page_cache(broker);
            cluster.unfence(broker);
        }
        assert_eq!(cluster.state(0), (None, vec![], vec![1]));
        cluster.unfence(1);
        assert_eq!(cluster.state(0).0, Some(1));
        assert!(!cluster.partition(0).is_recovering);
    }

    #[test]
    fn a_verdict_about_an_earlier_registration_fences_nobody() {
        let cluster = Cluster::new(2, &[&[1, 2]]);
        let epoch = cluster.epoch(1);
        assert_eq!(
            fence(&cluster.image, &[(BrokerId(1), epoch - 1)], RULES),
            []
        );
        assert_ne!(fence(&cluster.image, &[(BrokerId(1), epoch)], RULES), []);
    }

    #[test]
    fn a_broker_is_unfenced_only_when_it_has_applied_its_own_registration() {
        let mut cluster = Cluster::new(1, &[&[1]]);
        cluster.fence(1);
        assert_eq!(cluster.state(0), (None, vec![], vec![1]));
        let epoch = cluster.epoch(1);
        let unfence = |index| {
            unfence(
                &cluster.image,
                BrokerId(1),
                epoch,
                AppliedIndex(index),
                RULES,
            )
            .unwrap()
        };
        assert_eq!(unfence(epoch - 1), []);
        assert_eq!(unfence(epoch).len(), 2);
        cluster.unfence(1);
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
        assert_eq!(cluster.partition(0).leader_epoch, LeaderEpoch(2));
    }

    #[test]
    fn a_heartbeat_of_an_earlier_registration_is_refused() {
        let cluster = Cluster::new(1, &[]);
        let refused = |broker, epoch| {
            let result = unfence(
                &cluster.image,
                BrokerId(broker),
                epoch,
                AppliedIndex(99),
                RULES,
            );
            result.unwrap_err().code
        };
        assert_eq!(refused(1, 0), ErrorCode::StaleBrokerEpoch);
        assert_eq!(refused(9, 0), ErrorCode::BrokerIdNotRegistered);
    }
}
