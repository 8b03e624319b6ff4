//! Combines the brokers' figures about their replicas into figures about partitions. Pure.

use std::{collections::BTreeMap, time::Duration};

use odradek_client::{
    Error, TopicPartition,
    admin::load::{BrokerLoad, ReplicaTraffic},
};
use odradek_placement::{
    load::{Partition, Traffic},
    space::Survey,
};

/// A broker, and the traffic of its replica if that was measured for long enough.
type Measured = (i32, Option<ReplicaTraffic>);

#[derive(Debug, Default)]
pub(crate) struct Reports {
    pub(crate) survey: Survey,
    traffic: BTreeMap<TopicPartition, Vec<Measured>>,
}

impl Reports {
    /// A broker that failed to answer has no disk in the survey.
    pub(crate) fn new(loads: BTreeMap<i32, Result<BrokerLoad, Error>>, age_min: Duration) -> Self {
        let mut reports = Self::default();
        for (id, load) in loads {
            let Ok(load) = load else { continue };
            let sizes = load.replicas.iter();
            let sizes = sizes.map(|(at, it)| (&*at.topic, at.partition, it.bytes));
            reports.survey.add(id, load.free_bytes, sizes);
            for (at, replica) in load.replicas {
                let traffic = replica.traffic.filter(|it| age_min <= it.measured_for);
                reports.traffic.entry(at).or_default().push((id, traffic));
            }
        }
        reports
    }

    pub(crate) fn take_traffic(&mut self, partition: &TopicPartition) -> Option<Traffic> {
        combine(&self.traffic.remove(partition)?)
    }

    /// The partitions whose traffic was not taken, without their names. ACLs hide their topics.
    pub(crate) fn into_unlisted(self) -> impl Iterator<Item = Partition> {
        let survey = self.survey;
        (0..)
            .zip(self.traffic)
            .map(move |(index, (at, mut replicas))| {
                replicas.sort_by_key(|(_, it)| !it.is_some_and(|it| it.is_leader));
                Partition {
                    index,
                    replicas: replicas.iter().map(|(id, _)| *id).collect(),
                    bytes: survey.bytes(&at.topic, at.partition),
                    traffic: combine(&replicas),
                    ..Partition::default()
                }
            })
    }
}

/// `None` unless all replicas have figures, and exactly one of them leads.
fn combine(replicas: &[Measured]) -> Option<Traffic> {
    let all: Vec<_> = replicas.iter().map(|it| it.1).collect::<Option<_>>()?;
    let (leaders, followers): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.is_leader);
    let [leader] = leaders[..] else { return None };
    let share = |it: &ReplicaTraffic| it.consumed / followers.len() as u64;
    Some(Traffic {
        produced: leader.produced,
        consumed: leader.consumed,
        consumed_per_follower: followers.iter().map(share).sum(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(is_leader: bool, consumed: u64) -> Measured {
        let mut traffic = ReplicaTraffic::default();
        traffic.is_leader = is_leader;
        traffic.consumed = consumed;
        (1, Some(traffic))
    }

    #[test]
    fn traffic_is_known_only_with_one_leader_and_all_figures() {
        let leader = replica(true, 7);
        let follower = replica(false, 10);
        let all = combine(&[follower, leader, replica(false, 0)]).unwrap();
        assert_eq!((all.consumed, all.consumed_per_follower), (7, 5));
        for replicas in [[follower, follower], [leader, leader], [leader, (2, None)]] {
            assert_eq!(combine(&replicas), None);
        }
    }
}
