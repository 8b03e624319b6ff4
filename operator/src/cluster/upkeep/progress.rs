//! Compares the stored plan of a rebalance with the partitions. Pure.
//!
//! Invariant: a reassignment is pending only while its partition has the replicas that the plan has
//! seen. So the operator overwrites no reassignment, and repeats none that a person has cancelled.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::TopicPartition;
use odradek_placement::moves::{Move, take_next};

use crate::{brokers::topics::Existing, crd::auto_rebalance::PlannedMove};

/// The partitions that one broker copies at a time. They share its throttle, and hot partitions
/// that together get more records than that would never catch up.
const COPIES_PER_BROKER: usize = 2;

/// The reassignments of a plan, by their state.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) pending: Vec<PlannedMove>,
    pub(super) running: Vec<PlannedMove>,
    /// Partitions with their new replicas and another leader than the preferred one.
    pub(super) elections: BTreeSet<TopicPartition>,
    /// A partition that somebody else is reassigning.
    pub(super) foreign: Option<TopicPartition>,
    /// A partition of the plan that somebody else has changed or deleted.
    pub(super) changed: Option<TopicPartition>,
}

pub(super) fn partition_of(planned: &PlannedMove) -> TopicPartition {
    TopicPartition::new(planned.topic.as_str(), planned.partition)
}

fn as_move(planned: &PlannedMove) -> Move<'_> {
    Move {
        topic: &planned.topic,
        index: planned.partition,
        from: planned.from.clone(),
        to: planned.to.clone(),
        bytes: 0,
    }
}

impl Progress {
    pub(super) fn new(plan: &[PlannedMove], existing: &Existing) -> Self {
        let mut progress = Self::default();
        let mut foreign = existing.moving.clone();
        for planned in plan {
            let at = partition_of(planned);
            let topic = existing.topics.get(&planned.topic);
            match topic.and_then(|it| it.partitions.get(&planned.partition)) {
                Some(it) if it.replicas == planned.to => {
                    if foreign.remove(&at) {
                        progress.running.push(PlannedMove {
                            started: true,
                            ..planned.clone()
                        });
                    } else if let Some(preferred) = existing.preferred_leader(&planned.topic, it)
                        && it.leader != Some(preferred)
                    {
                        progress.elections.insert(at);
                    }
                }
                Some(it) if it.replicas == planned.from && !planned.started => {
                    progress.pending.push(planned.clone());
                }
                _ => progress.changed = Some(at),
            }
        }
        progress.foreign = foreign.pop_first();
        progress
    }

    /// The targets of the pending moves that may begin now.
    pub(super) fn next(&self) -> BTreeMap<TopicPartition, Vec<i32>> {
        let mut pending = self.pending.iter().map(as_move).collect();
        let receiving = self.running.iter().flat_map(PlannedMove::new_brokers);
        let next = take_next(&mut pending, receiving, COPIES_PER_BROKER).into_iter();
        next.map(|it| (TopicPartition::new(it.topic, it.index), it.to))
            .collect()
    }

    /// The reassignments that are not done.
    pub(super) fn into_plan(self) -> Vec<PlannedMove> {
        [self.running, self.pending].concat()
    }
}
