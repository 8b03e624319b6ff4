//! The partitions that a broker has to catch up with, and to lead. Pure.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use odradek_client::TopicPartition;
use odradek_placement::moves::{Goal, Host, Partition, plan};

use crate::{brokers::topics::Existing, cluster::observe::pods::BrokerPod};

/// The most elections in one reconciliation. Each makes clients refresh their metadata.
pub(super) const ELECTIONS_AT_ONCE: usize = 200;

/// librdkafka waits up to 10 s before it connects again to a broker that has refused it
/// (docs/design/replication.md#metadata-responses-during-a-failover). One more second, because
/// Kubernetes cuts its times to whole seconds.
const CLIENT_BACKOFF: SignedDuration = SignedDuration::from_secs(11);

/// Whether the broker has returned so recently that clients would pause if it became a leader.
pub(crate) fn is_too_fresh(pod: &BrokerPod, now: Timestamp) -> bool {
    // A time far in the future comes from a node with a wrong clock, and must not hold up a roll.
    let is_recent = |since| now.duration_since(since).abs() < CLIENT_BACKOFF;
    pod.ready_since.is_some_and(is_recent)
}

/// A partition whose replica on the broker is not in sync.
pub(crate) fn behind(existing: &Existing, broker: i32) -> Option<TopicPartition> {
    let mut partitions = existing.partitions();
    let found =
        partitions.find(|(_, it)| it.replicas.contains(&broker) && !it.isr.contains(&broker));
    found.map(|(at, _)| at)
}

/// The next partitions that the broker takes back. Empty if other brokers lead at most
/// `skew_percent` of the partitions that prefer it.
pub(crate) fn next_elections(
    existing: &Existing,
    broker: i32,
    skew_percent: usize,
) -> BTreeSet<TopicPartition> {
    let preferring = existing.partitions().filter(|(at, it)| {
        existing.preferred_leader(&at.topic, it) == Some(broker)
            && it.isr.contains(&broker)
            && !existing.moving.contains(at)
    });
    let (led, away): (Vec<_>, Vec<_>) = preferring.partition(|(_, it)| it.leader == Some(broker));
    if away.len() * 100 <= (led.len() + away.len()) * skew_percent {
        return BTreeSet::new();
    }
    away.into_iter()
        .map(|(at, _)| at)
        .take(ELECTIONS_AT_ONCE)
        .collect()
}

/// The next partitions that get another preferred leader, so that all brokers lead equally many.
pub(super) fn next_reorderings(existing: &Existing) -> BTreeMap<TopicPartition, Vec<i32>> {
    let host = |(id, rack): (&i32, &Option<String>)| Host {
        id: *id,
        rack: rack.clone(),
        is_open: true,
    };
    let hosts: Vec<_> = existing.brokers.iter().map(host).collect();
    let all: Vec<_> = existing.partitions().collect();
    let partitions = all.iter().map(|(at, it)| {
        let is_free = !existing.moving.contains(at)
            && it
                .replicas
                .iter()
                .all(|id| existing.brokers.contains_key(id));
        Partition {
            topic: &at.topic,
            index: at.partition,
            replicas: it.replicas.clone(),
            bytes: 0,
            wanted: is_free.then_some(it.replicas.len()),
            leader_racks: existing.leader_racks(&at.topic),
        }
    });
    let moves = plan(&hosts, &partitions.collect::<Vec<_>>(), Goal::EvenLeaders);
    let moves = moves.into_iter().flatten().take(ELECTIONS_AT_ONCE);
    moves
        .map(|it| (TopicPartition::new(it.topic, it.index), it.to))
        .collect()
}

#[cfg(test)]
mod tests {
    use odradek_client::{Uuid, cluster::image};

    use super::*;

    /// Six partitions with this leader, pinned to the rack of their last replica.
    fn led_by(leader: i32) -> Existing {
        let partition = |index| image::Partition {
            index,
            leader: Some(leader),
            leader_epoch: None,
            replicas: vec![0, 1, 2],
            isr: vec![0, 1, 2],
            offline: Vec::new(),
        };
        let topic = image::Topic {
            name: "t".into(),
            id: Uuid::from_u128(1),
            internal: false,
            partitions: (0..6).map(|index| (index, partition(index))).collect(),
        };
        Existing {
            brokers: (0..3).map(|id| (id, Some(format!("r{id}")))).collect(),
            topics: [("t".to_owned(), topic)].into(),
            pinned: [("t".to_owned(), "r2".to_owned())].into(),
            ..Existing::default()
        }
    }

    #[test]
    fn only_the_pinned_rack_gets_its_leaders_back() {
        let counts =
            |existing: &Existing| [0, 1, 2].map(|id| next_elections(existing, id, 0).len());
        assert_eq!(counts(&led_by(1)), [0, 0, 6]);
        assert_eq!(counts(&led_by(2)), [0; 3]);
        assert_eq!(counts(&led_by(2).with_brokers(&[0, 1].into())), [0; 3]);
        assert!(next_reorderings(&led_by(2)).is_empty());
    }
}
