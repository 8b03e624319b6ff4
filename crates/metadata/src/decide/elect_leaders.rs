//! ElectLeaders: elects a leader as an operator asks (KIP-183, KIP-460), and makes preferred
//! replicas leaders again when they are in sync.

use odradek_protocol::{BrokerId, ErrorCode};

use super::{
    Refusal,
    election::{Brokers, ElectionRules, Event, next_state},
};
use crate::{
    image::{MetadataImage, PartitionImage, TopicImage, partition_record},
    records::Record,
};

/// The kind of election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Election {
    /// Elects the preferred replica: the first one in the list, unless `leader.racks` chooses
    /// another one.
    Preferred,
    /// If there is no leader, elects the most complete active replica, even if it lacks records.
    Unclean,
}

/// The topics whose preferred leaders are restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restored {
    /// All topics, with `auto.leader.rebalance.enable`.
    All,
    /// Only the topics with `leader.racks`.
    Pinned,
}

/// Elects a leader for a partition, or returns the reason why not.
pub fn change_leader(
    image: &MetadataImage,
    topic: &str,
    partition: i32,
    election: Election,
    rules: ElectionRules,
) -> Result<Record, Refusal> {
    let (topic, present) = find(image, topic, partition)?;
    let rules = rules.of_topic(image, &topic.name);
    let preferred = image.preferred_leader(rules.leader_racks, present);
    let (is_needless, event, unavailable) = match election {
        Election::Preferred => {
            let wanted = image
                .better_leader_in(rules.leader_racks, present, None)
                .or(preferred);
            (
                present.leader == preferred,
                wanted.map_or(Event::Review, Event::Prefer),
                ErrorCode::PreferredLeaderNotAvailable,
            )
        }
        Election::Unclean => (
            present.leader.is_some(),
            Event::UncleanElection,
            ErrorCode::EligibleLeadersNotAvailable,
        ),
    };
    if is_needless {
        return Err(refusal(ErrorCode::ElectionNotNeeded));
    }
    next_state(present, event, &Brokers::of(image), rules)
        .filter(|next| match event {
            Event::Prefer(wanted) => next.leader == Some(wanted),
            _ => next.leader.is_some(),
        })
        .map(|next| partition_record(topic.id, partition, &next).into())
        .ok_or_else(|| refusal(unavailable))
}

/// Elects the preferred replicas on the brokers `candidates`, if they are in sync and do not lead.
/// Changes at most `partitions_max` partitions, so that not all clients look for new leaders at the
/// same time.
pub fn restore_preferred_leaders(
    image: &MetadataImage,
    candidates: &[BrokerId],
    restored: Restored,
    partitions_max: usize,
    rules: ElectionRules,
) -> Vec<Record> {
    let brokers = Brokers::of(image);
    to_restore(image, candidates, restored)
        .filter_map(|(topic, index, partition, better)| {
            let rules = rules.of_topic(image, &topic.name);
            let next = next_state(partition, Event::Prefer(better), &brokers, rules)?;
            Some(partition_record(topic.id, index, &next).into())
        })
        .take(partitions_max)
        .collect()
}

/// The partitions of [`restore_preferred_leaders`], each with its next leader.
fn to_restore<'a>(
    image: &'a MetadataImage,
    candidates: &'a [BrokerId],
    restored: Restored,
) -> impl Iterator<Item = (&'a TopicImage, i32, &'a PartitionImage, BrokerId)> {
    let topics = image
        .topics
        .iter()
        .map(|topic| (topic, image.leader_racks(topic)));
    let topics = topics.filter(move |(_, racks)| restored == Restored::All || !racks.is_empty());
    let partitions = topics.flat_map(|(topic, racks)| {
        let partitions = (0..).zip(&topic.partitions);
        partitions.map(move |(index, partition)| (topic, racks, index, partition))
    });
    partitions.filter_map(move |(topic, racks, index, partition)| {
        let better = image.better_leader_in(racks, partition, Some(candidates))?;
        Some((&**topic, index, partition, better))
    })
}

fn find<'a>(
    image: &'a MetadataImage,
    topic: &str,
    partition: i32,
) -> Result<(&'a TopicImage, &'a PartitionImage), Refusal> {
    let unknown = |message| Refusal::new(ErrorCode::UnknownTopicOrPartition, message);
    let topic = image
        .topic(topic)
        .ok_or_else(|| unknown(format!("No such topic as {topic}")))?;
    let found = topic
        .partition(partition)
        .ok_or_else(|| unknown(format!("No such partition as {}-{partition}", topic.name)))?;
    Ok((topic, found))
}

fn refusal(code: ErrorCode) -> Refusal {
    let message = match code {
        ErrorCode::ElectionNotNeeded => "Leader election not needed for topic partition.",
        ErrorCode::PreferredLeaderNotAvailable => "The preferred leader was not available.",
        _ => "Eligible topic partition leaders are not available.",
    };
    Refusal::new(code, message)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        decide::sample_cluster::{Cluster, RULES},
        duty::DRAINED,
        image::{ConfigResource, config_record, registration_record},
    };

    fn ask(cluster: &Cluster, election: Election) -> Result<Record, ErrorCode> {
        change_leader(&cluster.image, "t", 0, election, RULES).map_err(|refusal| refusal.code)
    }

    #[test]
    fn the_first_replica_leads_again_when_it_is_in_sync_and_wanted() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        let not_needed = Err(ErrorCode::ElectionNotNeeded);
        assert_eq!(ask(&cluster, Election::Preferred), not_needed);
        cluster.fence(1);
        cluster.unfence(1);
        let unavailable = Err(ErrorCode::PreferredLeaderNotAvailable);
        assert_eq!(ask(&cluster, Election::Preferred), unavailable);
        let restore = |cluster: &Cluster, candidate, most| {
            restore_preferred_leaders(
                &cluster.image,
                &[BrokerId(candidate)],
                Restored::All,
                most,
                RULES,
            )
        };
        assert_eq!(restore(&cluster, 1, 9), []);

        cluster.join(0, 1);
        let record = ask(&cluster, Election::Preferred).unwrap();
        assert_eq!(restore(&cluster, 1, 0), []);
        assert_eq!(restore(&cluster, 2, 9), []);
        let restored = restore(&cluster, 1, 9);
        assert_eq!(restored, [record]);
        cluster.commit(restored);
        assert_eq!(cluster.state(0), (Some(1), vec![1, 2, 3], vec![]));
        assert_eq!(cluster.partition(0).leader_epoch.0, 2);
    }

    #[test]
    fn any_active_replica_leads_where_there_is_no_leader_and_an_operator_accepts_the_loss() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        let not_needed = Err(ErrorCode::ElectionNotNeeded);
        assert_eq!(ask(&cluster, Election::Unclean), not_needed);
        for broker in [3, 2, 1] {
            cluster.fence(broker);
        }
        let unavailable = Err(ErrorCode::EligibleLeadersNotAvailable);
        assert_eq!(ask(&cluster, Election::Unclean), unavailable);
        cluster.unfence(3);
        assert_eq!(cluster.state(0), (None, vec![], vec![1, 2]));
        let record = ask(&cluster, Election::Unclean).unwrap();
        cluster.commit(vec![record]);
        assert_eq!(cluster.state(0), (Some(3), vec![3], vec![]));
        assert!(cluster.partition(0).is_recovering);
    }

    /// One partition on the brokers 1 to 4, whose racks are `r1` to `r4`. Broker 1 leads.
    fn pinned(racks: &str) -> Cluster {
        let mut cluster = Cluster::new(4, &[&[1, 2, 3, 4]]);
        for id in 1..=4 {
            let mut record = registration_record(&cluster.image.brokers[&BrokerId(id)]);
            record.rack = Some(format!("r{id}"));
            cluster.commit(vec![record.into()]);
        }
        let pin = config_record(&ConfigResource::topic("t"), "leader.racks", Some(racks));
        cluster.commit(vec![pin.into()]);
        cluster
    }

    /// The leader after an automatic election without `auto.leader.rebalance.enable`.
    fn restored(cluster: &mut Cluster, candidates: &[i32]) -> Option<i32> {
        let candidates = BrokerId::list_from_wire(candidates);
        let records =
            restore_preferred_leaders(&cluster.image, &candidates, Restored::Pinned, 9, RULES);
        cluster.commit(records);
        cluster.state(0).0
    }

    #[test]
    fn a_pinned_leader_fails_over_along_its_racks_and_returns_after_the_probation() {
        let mut cluster = pinned("r4,r3");
        assert_eq!(cluster.image.leaders_outside_racks(), 1);
        assert_eq!(restored(&mut cluster, &[1, 2]), Some(1));
        assert_eq!(restored(&mut cluster, &[3]), Some(3));
        assert_eq!(restored(&mut cluster, &[4]), Some(4));
        assert_eq!(
            ask(&cluster, Election::Preferred),
            Err(ErrorCode::ElectionNotNeeded)
        );
        cluster.begin_shutdown(4);
        assert_eq!(cluster.state(0).0, Some(3));
        assert_eq!(cluster.image.leaders_outside_racks(), 0);
        cluster.fence(3);
        cluster.unfence(3);
        assert_eq!(restored(&mut cluster, &[3]), Some(1));
        cluster.join(0, 3);
        assert_eq!(restored(&mut cluster, &[3]), Some(3));
    }

    #[test]
    fn a_drain_outranks_the_pin() {
        let mut cluster = pinned("r4,r3");
        let drain = config_record(&ConfigResource::broker(BrokerId(4)), DRAINED, Some("true"));
        cluster.commit(vec![drain.into()]);
        let topic = cluster.image.topic("t").unwrap();
        assert_eq!(cluster.image.better_leader(topic, 0), Some(BrokerId(3)));
        let record = ask(&cluster, Election::Preferred).unwrap();
        cluster.commit(vec![record]);
        assert_eq!(restored(&mut cluster, &[1, 2, 3, 4]), Some(3));
        let unavailable = Err(ErrorCode::PreferredLeaderNotAvailable);
        assert_eq!(ask(&cluster, Election::Preferred), unavailable);
    }

    #[test]
    fn a_reassignment_that_removes_the_leader_follows_the_pin() {
        for (racks, leader) in [("r4", 4), ("nowhere", 2), ("", 2)] {
            let mut cluster = pinned(racks);
            cluster.reassign(0, Some(&[2, 3, 4])).unwrap();
            assert_eq!(cluster.state(0).0, Some(leader));
        }
    }

    #[test]
    fn an_unknown_topic_or_partition_is_named() {
        let cluster = Cluster::new(1, &[&[1]]);
        for (topic, partition, message) in [
            ("nope", 0, "No such topic as nope"),
            ("t", 1, "No such partition as t-1"),
        ] {
            let election = Election::Preferred;
            let refusal = change_leader(&cluster.image, topic, partition, election, RULES);
            let refusal = refusal.unwrap_err();
            assert_eq!(refusal.code, ErrorCode::UnknownTopicOrPartition);
            assert_eq!(refusal.message, message);
        }
    }
}
