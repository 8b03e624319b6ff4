//! A plan that spreads partitions evenly over the given brokers.
//!
//! Only the error messages match Kafka's. Kafka's tool assigns all partitions again. Here a
//! partition stays where it is unless it has to move.

use std::collections::BTreeMap;

use odradek_client::{TopicPartition, admin::offsets::ByPartition};
use odradek_placement::{
    LeaderRacks,
    moves::{Goal, Host, NoRoom, Partition, plan},
};

/// A broker and its rack.
pub(super) type Broker = (i32, Option<String>);

/// Why there is no plan.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum PlacementError {
    #[error(
        "The target replication factor of {wanted} cannot be reached because only {brokers} \
         broker(s) are listed."
    )]
    TooFewBrokers { wanted: usize, brokers: usize },
    #[error(
        "Not all brokers have rack information. Add --disable-rack-aware in command line to make \
         replica assignment without rack information."
    )]
    SomeRacks,
}

impl From<NoRoom> for PlacementError {
    fn from(no_room: NoRoom) -> Self {
        let NoRoom {
            wanted, brokers, ..
        } = no_room;
        Self::TooFewBrokers { wanted, brokers }
    }
}

/// The new replicas of each partition, preferred leader first. The replication factor is kept.
pub(super) fn spread(
    current: &ByPartition<Vec<i32>>,
    leader_racks: &BTreeMap<String, String>,
    brokers: &[Broker],
) -> Result<ByPartition<Vec<i32>>, PlacementError> {
    let with_rack = brokers.iter().filter(|(_, rack)| rack.is_some()).count();
    if 0 < with_rack && with_rack < brokers.len() {
        return Err(PlacementError::SomeRacks);
    }
    let hosts = brokers.iter().map(|(id, rack)| Host {
        id: *id,
        rack: rack.clone(),
        is_open: true,
    });
    let partitions = current.iter().map(|(at, replicas)| Partition {
        topic: &at.topic,
        index: at.partition,
        replicas: replicas.clone(),
        bytes: 0,
        wanted: Some(replicas.len()),
        leader_racks: LeaderRacks::of(leader_racks.get(&*at.topic)),
    });
    let hosts: Vec<_> = hosts.collect();
    let partitions: Vec<_> = partitions.collect();
    let mut proposed = current.clone();
    for it in plan(&hosts, &partitions, Goal::Even)? {
        proposed.insert(TopicPartition::new(it.topic, it.index), it.to);
    }
    Ok(proposed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn partitions(count: i32, replicas: &[i32]) -> ByPartition<Vec<i32>> {
        let each = 0..count;
        each.map(|index| (TopicPartition::new("t", index), replicas.to_vec()))
            .collect()
    }

    fn brokers(racks: &[Option<&str>]) -> Vec<Broker> {
        let racks = racks.iter().map(|rack| rack.map(str::to_owned));
        (1..).zip(racks).collect()
    }

    #[test]
    fn everybody_leads_and_follows_equally_often() {
        let placed = spread(
            &partitions(12, &[8, 9]),
            &BTreeMap::new(),
            &brokers(&[None; 4]),
        )
        .unwrap();
        for broker in 1..=4 {
            let leads = placed.values().filter(|it| it[0] == broker).count();
            let has = placed.values().filter(|it| it.contains(&broker)).count();
            assert_eq!((leads, has), (3, 6), "broker {broker}");
        }
    }

    #[test]
    fn what_is_even_stays_as_it_is() {
        let even = partitions(1, &[1, 2, 3]);
        assert_eq!(
            spread(&even, &BTreeMap::new(), &brokers(&[None; 3])),
            Ok(even)
        );
    }

    #[test]
    fn too_few_brokers_and_half_known_racks_are_refused() {
        let too_few = PlacementError::TooFewBrokers {
            wanted: 2,
            brokers: 1,
        };
        assert_eq!(
            spread(&partitions(1, &[8, 9]), &BTreeMap::new(), &brokers(&[None])),
            Err(too_few)
        );
        assert_eq!(
            spread(
                &partitions(1, &[9]),
                &BTreeMap::new(),
                &brokers(&[None, Some("a")])
            ),
            Err(PlacementError::SomeRacks)
        );
        assert_eq!(
            spread(&BTreeMap::new(), &BTreeMap::new(), &[]),
            Ok(BTreeMap::new())
        );
    }
}
