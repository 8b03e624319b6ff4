//! `/v1/restart-safety`: whether some brokers may be down at the same time. Pure.

use odradek_admin_api::restart_safety::RestartSafety;
use odradek_metadata::{MetadataImage, PartitionImage, TopicImage, redundancy::MinInSync};
use odradek_protocol::BrokerId;
use odradek_quorum::QuorumStatus;

use crate::liveness::removals::votes;

/// The maximum number of partitions in each list. One partition is enough reason to wait.
const NAMED_MAX: usize = 100;

/// The effect on a partition, or on the metadata quorum, if some brokers are down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OutageEffect {
    Offline,
    UnderMinIsr,
    /// Unsafe, and waiting does not help.
    Always,
}

/// `min_in_sync` gives `min.insync.replicas` of a topic.
pub(super) fn of(
    leaving: Vec<i32>,
    image: &MetadataImage,
    quorum: &QuorumStatus,
    min_in_sync: impl Fn(&TopicImage) -> MinInSync,
) -> RestartSafety {
    let ids = BrokerId::list_from_wire(&leaving);
    let of_quorum = quorum_loss(&ids, image, quorum);
    let mut safety = RestartSafety {
        brokers: leaving,
        quorum_goes_on: of_quorum.is_none(),
        too_few_voters: of_quorum == Some(OutageEffect::Always),
        ..Default::default()
    };
    for topic in image.topics.iter() {
        let min_in_sync = min_in_sync(topic);
        for (index, partition) in (0..).zip(topic.partitions.iter()) {
            let Some(loss) = loss(&ids, partition, min_in_sync) else {
                continue;
            };
            let name = || format!("{}-{index}", topic.name);
            let single = &mut safety.single_replica;
            if partition.replicas.len() == 1 && single.len() < NAMED_MAX {
                single.push(name());
            }
            let list = match loss {
                OutageEffect::Offline => &mut safety.offline,
                OutageEffect::UnderMinIsr => &mut safety.under_min_isr,
                OutageEffect::Always => &mut safety.never_safe,
            };
            if list.len() < NAMED_MAX {
                list.push(name());
                continue;
            }
            *match loss {
                OutageEffect::Offline => &mut safety.omitted.offline,
                OutageEffect::UnderMinIsr => &mut safety.omitted.under_min_isr,
                OutageEffect::Always => &mut safety.omitted.never_safe,
            } += 1;
        }
    }
    let has_to_wait = !safety.offline.is_empty() || !safety.under_min_isr.is_empty();
    safety.is_safe = safety.quorum_goes_on && !has_to_wait;
    safety
}

fn loss(
    leaving: &[BrokerId],
    partition: &PartitionImage,
    min_in_sync: MinInSync,
) -> Option<OutageEffect> {
    let stays = |id: &&BrokerId| !leaving.contains(id);
    let others = partition.replicas.iter().filter(stays).count();
    let going = partition.replicas.len() - others;
    if going == 0 {
        return None;
    }
    let in_sync = partition.isr.iter().filter(stays).count();
    let enough = min_in_sync.needed_of(partition.replication_factor());
    if others < enough && going == 1 && in_sync == others {
        // Only for a single broker: several brokers could still restart one after the other.
        Some(OutageEffect::Always)
    } else if in_sync == 0 {
        Some(OutageEffect::Offline)
    } else {
        (in_sync < enough).then_some(OutageEffect::UnderMinIsr)
    }
}

/// The effect on the metadata quorum. A voter counts only while its node serves.
fn quorum_loss(
    leaving: &[BrokerId],
    image: &MetadataImage,
    quorum: &QuorumStatus,
) -> Option<OutageEffect> {
    let voters = quorum.members.iter().filter(|member| member.is_voter);
    let (going, others): (Vec<_>, Vec<_>) =
        voters.partition(|voter| leaving.contains(&BrokerId(voter.key.node_id)));
    let majority = usize::midpoint(going.len(), others.len()) + 1;
    let serving = others.iter().filter(|it| votes::serves(it, image)).count();
    let is_whole_cluster = others.is_empty() && image.brokers.len() + image.controllers.len() <= 1;
    if going.is_empty() || majority <= serving || is_whole_cluster {
        None
    } else if others.len() < majority && going.len() == 1 {
        Some(OutageEffect::Always)
    } else {
        Some(OutageEffect::Offline)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bytes::Bytes;
    use odradek_metadata::records::{PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use odradek_quorum::{Member, ReplicaKey};
    use uuid::Uuid;

    use super::*;

    /// Three brokers, all voters, and the topic `t` with these replicas and in-sync replicas.
    fn image(partitions: &[(&[i32], &[i32])]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for broker_id in 1..=3 {
            let broker = RegisterBrokerRecord {
                broker_id,
                ..Default::default()
            };
            image.apply(broker.into(), 1).unwrap();
        }
        let topic_id = Uuid::from_u128(1);
        let name = "t".to_owned();
        let topic = TopicRecord { name, topic_id };
        image.apply(topic.into(), 1).unwrap();
        for (partition, (replicas, isr)) in (0..).zip(partitions) {
            let record = PartitionRecord {
                topic_id,
                partition,
                replicas: replicas.to_vec(),
                isr: isr.to_vec(),
                leader: isr[0],
                ..Default::default()
            };
            image.apply(record.into(), 1).unwrap();
        }
        image
    }

    fn quorum() -> QuorumStatus {
        let member = |node_id| Member {
            key: ReplicaKey {
                node_id,
                directory_id: Uuid::nil(),
            },
            address: Bytes::new(),
            is_voter: true,
            log_end: None,
            last_contact: None,
        };
        QuorumStatus {
            leader: None,
            epoch: 1,
            active_epoch: None,
            log_end: 1,
            high_watermark: 1,
            applied_end: 1,
            members: (1..=3).map(member).collect(),
        }
    }

    #[test]
    fn only_what_waiting_can_cure_speaks_against_a_restart() {
        let image = image(&[
            (&[1, 2, 3], &[1, 2, 3]),
            (&[1, 2, 3], &[1, 2]),
            (&[1, 2, 3], &[1]),
            (&[1], &[1]),
            (&[2, 3], &[2, 3]),
        ]);
        let safety = of(vec![1], &image, &quorum(), |_| MinInSync::Set(2));
        assert_eq!(safety.under_min_isr, ["t-1"]);
        assert_eq!(safety.offline, ["t-2"]);
        assert_eq!(safety.never_safe, ["t-3"]);
        assert_eq!(safety.single_replica, ["t-3"]);
        assert!(safety.quorum_goes_on && !safety.is_safe);
        // Broker 3 is not in sync, but another partition needs it to accept writes again.
        let safety = of(vec![3], &image, &quorum(), |_| MinInSync::Set(2));
        assert_eq!(safety.under_min_isr, ["t-2"]);
        assert_eq!(safety.never_safe, ["t-4"]);
    }

    #[test]
    fn partitions_beyond_the_limit_of_a_list_are_counted() {
        let image = image(&[(&[1, 2, 3][..], &[1, 2][..]); NAMED_MAX + 30]);
        let safety = of(vec![1], &image, &quorum(), |_| MinInSync::Set(2));
        assert_eq!(safety.under_min_isr.len(), NAMED_MAX);
        assert_eq!(safety.omitted.under_min_isr, 30);
    }

    #[test]
    fn what_would_be_safe_one_after_the_other_may_not_be_so_together() {
        let image = image(&[(&[1, 2, 3], &[1, 2, 3]), (&[1, 2], &[1, 2]), (&[1], &[1])]);
        let safety = of(vec![1, 2], &image, &quorum(), |_| MinInSync::Set(2));
        assert_eq!(safety.under_min_isr, ["t-0"]);
        assert_eq!(safety.offline, ["t-1"]);
        assert_eq!(safety.never_safe, ["t-2"]);
        assert!(!safety.quorum_goes_on && !safety.is_safe);
    }

    #[test]
    fn no_voter_of_one_or_two_may_stop_unless_it_is_the_whole_cluster() {
        let mut image = image(&[]);
        let mut quorum = quorum();
        for voters in [2, 1] {
            quorum.members.truncate(voters);
            let safety = of(vec![1], &image, &quorum, |_| MinInSync::Set(1));
            assert!(!safety.is_safe && !safety.quorum_goes_on && safety.too_few_voters);
            assert!(of(vec![3], &image, &quorum, |_| MinInSync::Set(1)).is_safe);
        }
        image.brokers = MetadataImage::default().brokers;
        let alone = RegisterBrokerRecord {
            broker_id: 1,
            ..Default::default()
        };
        image.apply(alone.into(), 2).unwrap();
        assert!(of(vec![1], &image, &quorum, |_| MinInSync::Set(1)).is_safe);
    }

    #[test]
    fn a_voter_whose_broker_has_another_disk_does_not_count() {
        let mut image = image(&[]);
        let replaced = RegisterBrokerRecord {
            broker_id: 2,
            directories: vec![Uuid::from_u128(7)],
            ..Default::default()
        };
        image.apply(replaced.into(), 2).unwrap();
        let safety = of(vec![1], &image, &quorum(), |_| MinInSync::Set(1));
        assert!(!safety.is_safe && !safety.too_few_voters);
    }

    #[test]
    fn the_quorum_needs_a_majority_that_is_there() {
        let mut image = image(&[]);
        assert!(of(vec![1], &image, &quorum(), |_| MinInSync::Set(1)).is_safe);
        let away = RegisterBrokerRecord {
            broker_id: 2,
            fenced: true,
            ..Default::default()
        };
        image.apply(away.into(), 2).unwrap();
        let safety = of(vec![1], &image, &quorum(), |_| MinInSync::Set(1));
        assert!(!safety.quorum_goes_on && !safety.is_safe);
    }

    #[test]
    fn the_only_replica_in_sync_waits_for_its_follower_whatever_the_minimum() {
        let image = image(&[(&[1, 2], &[1])]);
        for min_in_sync in [1, 2] {
            let safety = of(vec![1], &image, &quorum(), |_| MinInSync::Set(min_in_sync));
            assert_eq!(safety.offline, ["t-0"]);
        }
    }
}
