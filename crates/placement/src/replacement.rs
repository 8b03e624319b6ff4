//! Chooses the broker that takes over a replica from a leaving broker.
//!
//! The other replicas of the partition do not move.

use super::{LeaderRacks, Placement};

impl Placement {
    /// The broker that replaces `leaving` in the `replicas` of a partition; `None` if every running
    /// broker has a replica already. `of_topic` are the replicas of all partitions of the topic.
    ///
    /// The rack with the fewest other replicas comes first, then a listed rack without a replica,
    /// then the broker with the fewest partitions of the topic, and then the one with the fewest
    /// partitions of all topics. Also `None` if no broker of those racks `has_space`.
    pub fn replace(
        &mut self,
        replicas: &[i32],
        leaving: i32,
        of_topic: &[Vec<i32>],
        leader_racks: LeaderRacks<'_>,
        has_space: impl Fn(i32) -> bool,
    ) -> Option<i32> {
        self.begin_topic(of_topic, leader_racks);
        let leads = replicas.first() == Some(&leaving);
        let others = || {
            self.candidates
                .iter()
                .filter(|it| replicas.contains(&it.broker.id))
        };
        let free = (0..self.candidates.len()).filter(|at| {
            let broker = &self.candidates[*at].broker;
            broker.id != leaving && !broker.is_away && !replicas.contains(&broker.id)
        });
        let chosen = free.min_by_key(|at| {
            let candidate = &self.candidates[*at];
            let on_rack =
                others().filter(|it| it.rack == candidate.rack && it.broker.id != leaving);
            let on_rack = on_rack.count();
            let topic = &candidate.topic;
            let broker = &candidate.broker;
            let leaders = if leads {
                (topic.leaders, broker.leaders)
            } else {
                (0, 0)
            };
            (
                on_rack,
                leader_racks.rank_beside(broker.rack.as_deref(), on_rack),
                !has_space(broker.id),
                leaders.0,
                topic.replicas,
                leaders.1,
                broker.replicas,
                *at,
            )
        })?;
        let broker = &mut self.candidates[chosen].broker;
        if !has_space(broker.id) {
            return None;
        }
        broker.replicas += 1;
        broker.leaders += usize::from(leads);
        Some(broker.id)
    }
}

#[cfg(test)]
mod tests {
    use crate::{Broker, LeaderRacks, Placement};

    fn broker(id: i32, rack: &str, replicas: usize) -> Broker {
        Broker {
            id,
            rack: Some(rack.to_owned()),
            replicas,
            ..Broker::default()
        }
    }

    #[test]
    fn the_racks_of_the_others_are_avoided_before_the_load_counts() {
        let brokers = [
            broker(1, "a", 0),
            broker(2, "b", 0),
            broker(3, "a", 0),
            broker(4, "c", 9),
        ];
        let mut placement = Placement::new(brokers);
        let topic = [vec![1, 2]];
        assert_eq!(
            placement.replace(&[1, 2], 2, &topic, LeaderRacks::default(), |_| true),
            Some(4)
        );
        assert_eq!(
            placement.replace(&[1, 2], 1, &topic, LeaderRacks::default(), |_| true),
            Some(3)
        );
        assert_eq!(
            placement.replace(&[1, 2], 1, &topic, LeaderRacks::default(), |id| id != 3),
            Some(4)
        );
        assert_eq!(
            placement.replace(&[1, 2], 2, &topic, LeaderRacks::default(), |id| id != 4),
            None
        );
    }

    #[test]
    fn many_replicas_are_shared_evenly() {
        let brokers = (1..=4).map(|id| broker(id, "a", 0));
        // Broker 4 leaves and is no candidate.
        let mut placement = Placement::new(brokers.take(3));
        let mut topic = vec![vec![4, 1]; 6];
        for at in 0..topic.len() {
            let new = placement.replace(&topic[at], 4, &topic, LeaderRacks::default(), |_| true);
            topic[at][0] = new.unwrap_or_default();
        }
        let of = |id| topic.iter().filter(|replicas| replicas[0] == id).count();
        assert_eq!((of(1), of(2), of(3)), (0, 3, 3));
    }

    #[test]
    fn nobody_replaces_a_broker_where_all_have_a_replica_or_are_away() {
        let away = Broker {
            is_away: true,
            ..broker(3, "a", 0)
        };
        let mut placement = Placement::new([broker(1, "a", 0), broker(2, "a", 0), away]);
        assert_eq!(
            placement.replace(&[1, 2], 1, &[], LeaderRacks::default(), |_| true),
            None
        );
    }
}
