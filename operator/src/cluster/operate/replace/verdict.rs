//! Decides whether the partitions and the quorum can do without the volume of a broker. Pure.

use std::collections::{BTreeMap, BTreeSet};

use odradek_admin_api::restart_safety::RestartSafety;
use odradek_client::TopicPartition;
use odradek_placement::moves::{self, Goal, Host};

use crate::brokers::topics::{Existing, MOVES_AT_ONCE};

/// The state of the cluster, with regard to one broker.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts<'a> {
    pub(super) broker: i32,
    /// The brokers whose pods are ready.
    pub(super) serving: &'a BTreeSet<i32>,
    /// The answer of each of them. One objection is enough, because the others may be out of date.
    pub(super) safeties: &'a [RestartSafety],
    /// The partitions, and the brokers that may get replicas.
    pub(super) existing: &'a Existing,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReplacementSafety {
    /// Each partition has enough in-sync replicas elsewhere, and the quorum holds.
    Safe,
    /// Partitions have to move first. These reassignments begin now; others may be under way.
    Move(BTreeMap<TopicPartition, Vec<i32>>),
    /// The condition that will come true by itself.
    Wait(String),
    /// The broker is down, and no other broker has all records of this partition.
    OnlyCopy(TopicPartition),
    /// This partition needs the broker, and no other broker can take the replica.
    NoRoom(String),
}

pub(super) fn judge(facts: Facts<'_>) -> ReplacementSafety {
    let listed = |list: fn(&RestartSafety) -> &Vec<String>| -> BTreeSet<&String> {
        facts.safeties.iter().flat_map(list).collect()
    };
    let never_safe = listed(|it| &it.never_safe);
    let offline = listed(|it| &it.offline);
    let under_min_isr = listed(|it| &it.under_min_isr);
    let is_other_down = |id: &i32| *id != facts.broker && !facts.serving.contains(id);
    let mut to_move = BTreeSet::new();
    let mut is_moving = false;
    let mut stale = None;
    for (at, partition) in facts.existing.partitions() {
        let name = at.to_string();
        let has_other_copy = partition.isr.iter().any(|id| *id != facts.broker);
        if ![&never_safe, &offline, &under_min_isr]
            .iter()
            .any(|list| list.contains(&name))
        {
            // The ISR still names a broker that has just died, and the answers rely on it.
            if partition.replicas.contains(&facts.broker) && partition.isr.iter().any(is_other_down)
            {
                stale = Some(name);
            }
        } else if !facts.serving.contains(&facts.broker) && !has_other_copy {
            return ReplacementSafety::OnlyCopy(at);
        } else if facts.existing.moving.contains(&at) {
            is_moving = true;
        } else if partition.replicas.contains(&facts.broker)
            && (never_safe.contains(&name) || partition.replicas.iter().any(is_other_down))
        {
            to_move.insert(at);
        }
    }
    if is_moving || !to_move.is_empty() {
        return moves_of(&to_move, facts);
    }
    let behind = offline.iter().chain(&under_min_isr).chain(&never_safe);
    if let Some(partition) = behind.copied().chain(&stale).next() {
        return ReplacementSafety::Wait(format!("{partition} to be in sync on other brokers"));
    }
    if facts.safeties.is_empty() || facts.safeties.iter().any(|it| !it.is_safe) {
        return ReplacementSafety::Wait("a majority of the other controllers".to_owned());
    }
    ReplacementSafety::Safe
}

/// Moves the broker's replicas of these partitions to serving brokers. Nothing else moves.
fn moves_of(partitions: &BTreeSet<TopicPartition>, facts: Facts<'_>) -> ReplacementSafety {
    let Facts { existing, .. } = facts;
    let holders = existing.partitions().flat_map(|(_, it)| &it.replicas);
    let ids: BTreeSet<i32> = holders.chain(existing.brokers.keys()).copied().collect();
    let others = ids.into_iter().filter(|id| *id != facts.broker);
    let hosts = others.map(|id| Host {
        id,
        rack: existing.brokers.get(&id).cloned().flatten(),
        is_open: facts.serving.contains(&id) && existing.brokers.contains_key(&id),
    });
    let all = existing.topics.iter().flat_map(|(name, topic)| {
        topic.partitions.iter().map(|(index, it)| {
            let is_moved = partitions.contains(&TopicPartition::new(name.as_str(), *index));
            moves::Partition {
                topic: name,
                index: *index,
                replicas: it.replicas.clone(),
                bytes: 0,
                wanted: is_moved.then_some(it.replicas.len()),
                leader_racks: existing.leader_racks(name),
            }
        })
    });
    let hosts: Vec<_> = hosts.collect();
    let all: Vec<_> = all.collect();
    match moves::plan(&hosts, &all, Goal::Complete) {
        Ok(planned) => {
            let room = MOVES_AT_ONCE.saturating_sub(existing.moving.len());
            let next = planned.into_iter().take(room);
            let next = next.map(|it| (TopicPartition::new(it.topic, it.index), it.to));
            ReplacementSafety::Move(next.collect())
        }
        Err(no_room) => ReplacementSafety::NoRoom(format!("{}-{}", no_room.topic, no_room.index)),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use odradek_client::{
        Uuid,
        cluster::image::{Partition, Topic},
    };

    use super::*;

    /// The verdict on broker 0, for one partition. Only the second of two brokers objects.
    fn verdict(
        serving: &[i32],
        replicas: &[i32],
        isr: &[i32],
        said: RestartSafety,
    ) -> ReplacementSafety {
        let partition = Partition {
            index: 0,
            leader: isr.first().copied(),
            leader_epoch: None,
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            offline: Vec::new(),
        };
        let topic = Topic {
            name: Arc::from("t"),
            id: Uuid::from_u128(1),
            internal: false,
            partitions: [(0, partition)].into(),
        };
        let existing = Existing {
            brokers: serving.iter().map(|id| (*id, None)).collect(),
            topics: [("t".to_owned(), topic)].into(),
            ..Existing::default()
        };
        judge(Facts {
            broker: 0,
            serving: &serving.iter().copied().collect(),
            safeties: &[safe(), said],
            existing: &existing,
        })
    }

    fn safe() -> RestartSafety {
        RestartSafety {
            is_safe: true,
            ..RestartSafety::default()
        }
    }

    fn never_safe() -> RestartSafety {
        RestartSafety {
            never_safe: vec!["t-0".to_owned()],
            ..safe()
        }
    }

    fn under_min_isr() -> RestartSafety {
        RestartSafety {
            under_min_isr: vec!["t-0".to_owned()],
            ..RestartSafety::default()
        }
    }

    fn targets(verdict: ReplacementSafety) -> BTreeSet<i32> {
        let ReplacementSafety::Move(moves) = verdict else {
            panic!("{verdict:?}");
        };
        moves.into_values().flatten().collect()
    }

    const ALL: [i32; 3] = [0, 1, 2];

    #[test]
    fn one_objection_of_one_broker_keeps_the_volume() {
        assert_eq!(verdict(&ALL, &ALL, &ALL, safe()), ReplacementSafety::Safe);
        for said in [under_min_isr(), RestartSafety::default()] {
            assert!(matches!(
                verdict(&ALL, &ALL, &ALL, said),
                ReplacementSafety::Wait(_)
            ));
        }
        // The objecting broker knows a replica that the list of partitions does not show yet.
        let unknown = verdict(&ALL, &[1], &[1], never_safe());
        assert!(matches!(unknown, ReplacementSafety::Wait(_)));
    }

    #[test]
    fn a_dead_broker_in_the_isr_is_no_copy() {
        let verdict = verdict(&[1, 2], &[0, 1, 3], &[1, 3], safe());
        assert!(matches!(verdict, ReplacementSafety::Wait(_)));
    }

    #[test]
    fn a_partition_that_no_wait_can_help_moves() {
        let single = verdict(&[0, 1], &[0], &[0], never_safe());
        assert_eq!(targets(single), [1].into());
        let pair = verdict(&ALL, &[0, 2], &[0, 2], never_safe());
        assert_eq!(targets(pair), [1, 2].into());
        let twice_in_lost_zone = verdict(&[1, 2], &[0, 1, 3], &[1], under_min_isr());
        assert_eq!(targets(twice_in_lost_zone), [1, 2, 3].into());
    }

    #[test]
    fn a_partition_that_cannot_move_is_named() {
        let full = verdict(&ALL, &ALL, &ALL, never_safe());
        assert_eq!(full, ReplacementSafety::NoRoom("t-0".to_owned()));
        let lost = verdict(&[1, 2], &[0], &[], never_safe());
        assert_eq!(
            lost,
            ReplacementSafety::OnlyCopy(TopicPartition::new("t", 0))
        );
    }
}
