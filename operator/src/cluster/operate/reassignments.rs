//! Which partitions move to new brokers next, and how fast.
//!
//! Each reconciliation makes a new plan from the current replicas and the running reassignments.
//! The plan is empty once the partitions are spread evenly. So the operator stores no state, and
//! loses nothing if it is killed.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{Error, TopicPartition};
use odradek_placement::{
    moves::{Goal, Host, NoRoom, Partition, plan_within},
    space::Space,
};

use crate::{
    brokers::{
        Brokers,
        topics::{Existing, MOVES_AT_ONCE},
    },
    cluster::{
        Context,
        model::{
            activity::{Activity, PendingMoves, Report},
            names::Names,
            obstacle::Obstacle,
            task::Task,
        },
        observe::objects::Observed,
    },
    crd::cluster::KafkaCluster,
};

pub(super) const UNANSWERED: &str = "BrokersUnreachable";

/// An activity whose request to the brokers has failed. If that lasts, the cluster stalls.
pub(super) fn unanswered(activity: Activity) -> Report {
    Report {
        obstacles: vec![Obstacle::temporary(UNANSWERED, &activity.message)],
        activity: Some(activity),
    }
}

/// The remaining moves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Outlook {
    /// Moves to begin now, each with the brokers that the partition will have, preferred leader
    /// first.
    pub(crate) next: BTreeMap<TopicPartition, Vec<i32>>,
    /// Partitions that are moving or still have to move.
    pub(crate) pending_moves: PendingMoves,
}

/// Spreads all partitions over all brokers, and raises each topic to its `least_replicas`.
/// `sizes` are the bytes of the replicas.
pub(crate) fn outlook(
    existing: &Existing,
    sizes: &BTreeMap<TopicPartition, u64>,
    space: &Space,
    least_replicas: impl Fn(&str) -> usize,
) -> Result<Outlook, NoRoom> {
    let hosts = existing.brokers.iter().map(|(id, rack)| Host {
        id: *id,
        rack: rack.clone(),
        is_open: true,
    });
    let partitions = existing.topics.iter().flat_map(|(name, topic)| {
        let least = least_replicas(name);
        topic
            .partitions
            .iter()
            .map(move |(index, partition)| Partition {
                topic: name,
                index: *index,
                replicas: partition.replicas.clone(),
                bytes: sizes
                    .get(&TopicPartition::new(name.as_str(), *index))
                    .copied()
                    .unwrap_or(0),
                wanted: Some(partition.replicas.len().max(least)),
                leader_racks: existing.leader_racks(name),
            })
    });
    let hosts: Vec<_> = hosts.collect();
    let partitions: Vec<_> = partitions.collect();
    let planned = plan_within(&hosts, &partitions, Goal::Even, space)?
        .into_iter()
        .map(|it| {
            let at = TopicPartition::new(it.topic, it.index);
            (at, it.to)
        });
    // A partition that is already moving gets its next move later.
    let planned: Vec<_> = planned
        .filter(|(at, _)| !existing.moving.contains(at))
        .collect();
    let room = MOVES_AT_ONCE.saturating_sub(existing.moving.len());
    Ok(Outlook {
        pending_moves: pending_moves(
            planned.iter().map(|(at, _)| at).chain(&existing.moving),
            sizes,
        ),
        next: planned.into_iter().take(room).collect(),
    })
}

/// The partitions that have to move before only the `staying` brokers have replicas.
pub(crate) fn removal_moves(
    existing: &Existing,
    sizes: &BTreeMap<TopicPartition, u64>,
    staying: &BTreeSet<i32>,
) -> PendingMoves {
    let left = existing.partitions().filter(|(at, partition)| {
        existing.moving.contains(at) || partition.replicas.iter().any(|id| !staying.contains(id))
    });
    let left: Vec<_> = left.map(|(at, _)| at).collect();
    pending_moves(left.iter(), sizes)
}

/// The obstacle for a refused move. Only the words of the brokers tell whether a person must act.
pub(crate) fn refusal(partition: &TopicPartition, reason: &str) -> Obstacle {
    let message = format!("the brokers refuse to move {partition}: {reason}");
    let remedy = if reason.contains("cordoned") {
        "End the cordon or the drain: odradek broker undrain"
    } else if reason.contains("metadata.version") {
        "Raise it with kafka-features.sh upgrade"
    } else {
        return Obstacle::temporary("MoveRefused", message);
    };
    let message = format!("{}. {remedy}", message.trim_end_matches('.'));
    Obstacle::permanent("MoveRefused", message)
}

/// Whether `scale` or `replace` owns the throttle, as they do until their last task has ended.
pub(crate) fn is_task_throttled(observed: &Observed) -> bool {
    let mut tasks = observed.volumes().filter_map(|claim| claim.task);
    tasks.any(|task| matches!(task, Task::Fill | Task::Leave | Task::Replace))
}

/// Sets the specified throttle while partitions move, and removes it otherwise.
pub(crate) async fn throttle<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    names: &Names,
    is_moving: bool,
) -> Result<(), Error> {
    let rate = (resource.spec.rebalance.throttle_mibps as u64) << 20;
    // When the brokers have this rate, all topics are throttled. Subtract one byte, so that the
    // same number of MiB in `spec.config` is not mistaken for this rate.
    let rate = is_moving.then_some(rate.saturating_sub(1));
    let bootstrap = names.bootstrap_host();
    context.brokers.throttle(&bootstrap, rate).await
}

fn pending_moves<'a>(
    partitions: impl Iterator<Item = &'a TopicPartition>,
    sizes: &BTreeMap<TopicPartition, u64>,
) -> PendingMoves {
    partitions.fold(PendingMoves::default(), |sum, at| PendingMoves {
        partitions: sum.partitions + 1,
        bytes: sum.bytes + sizes.get(at).unwrap_or(&0),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use odradek_client::{
        Uuid,
        cluster::image::{self, Topic},
    };

    use super::*;

    /// Partitions on three brokers, led in turns.
    fn topic(partitions: i32) -> Topic {
        let partition = |index: i32| {
            let replicas: Vec<i32> = (0..3).map(|nth| (index + nth) % 3).collect();
            let partition = image::Partition {
                index,
                leader: replicas.first().copied(),
                leader_epoch: None,
                isr: replicas.clone(),
                replicas,
                offline: Vec::new(),
            };
            (index, partition)
        };
        Topic {
            name: Arc::from("orders"),
            id: Uuid::from_u128(1),
            internal: false,
            partitions: (0..partitions).map(partition).collect(),
        }
    }

    #[test]
    fn a_refused_move_waits_unless_only_a_person_can_help() {
        let passes = |reason| refusal(&TopicPartition::new("orders", 0), reason).passes;
        assert!(passes("This is not the correct controller."));
        assert!(!passes("Broker 3 is cordoned."));
        assert!(!passes("Reassignment needs metadata.version 8 or later."));
    }

    #[test]
    fn a_new_broker_gets_its_share_in_portions_and_then_nothing_moves() {
        let mut existing = Existing {
            brokers: (0..5).map(|id| (id, None)).collect(),
            topics: [("orders".to_owned(), topic(50))].into(),
            ..Existing::default()
        };
        let mut looks = 0;
        loop {
            let outlook = outlook(&existing, &BTreeMap::new(), &Space::default(), |_| 1).unwrap();
            if outlook.pending_moves.partitions == 0 {
                break;
            }
            let topic = existing.topics.get_mut("orders").unwrap();
            for (at, brokers) in outlook.next {
                topic.partitions.get_mut(&at.partition).unwrap().replicas = brokers;
                existing.moving.insert(at);
            }
            assert!(existing.moving.len() <= MOVES_AT_ONCE);
            // Half of the reassignments finish before the next reconciliation.
            for _ in 0..existing.moving.len().div_ceil(2) {
                existing.moving.pop_first();
            }
            looks += 1;
            assert!(looks < 50, "the moves do not end");
        }
        assert!(1 < looks);
        let partitions = || existing.topics["orders"].partitions.values();
        for broker in 0..5 {
            let replicas = partitions().filter(|it| it.replicas.contains(&broker));
            assert_eq!(replicas.count(), 30);
            let leaders = partitions().filter(|it| it.replicas[0] == broker);
            assert_eq!(leaders.count(), 10);
        }
    }
}
