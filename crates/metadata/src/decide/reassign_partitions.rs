//! AlterPartitionReassignments: moves partitions to other brokers, and changes their number of
//! replicas (KIP-455).
//!
//! The controller does not drive a reassignment. It adds the new replicas, and they catch up like
//! all followers. When the last one joins the in-sync set, the old ones are removed (`election`).
//! So a reassignment continues under a new controller. Cancelling a reassignment starts a
//! reassignment back to the old replicas.

use odradek_protocol::{BrokerId, ErrorCode};

use super::{
    Refusal,
    election::{Brokers, ElectionRules, TopicElections, assign, directories},
    placement,
};
use crate::{
    image::{MetadataImage, Move, PartitionImage, partition_record},
    records::Record,
};

/// A request to change the replicas of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reassignment {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The new replicas, preferred leader first; `None` to cancel a reassignment.
    pub replicas: Option<Vec<BrokerId>>,
}

/// Decides for each partition, in order. The records of all successes belong in one batch. Without
/// `may_change_factor` a partition keeps its number of replicas (KIP-860).
pub fn reassign_partitions(
    image: &MetadataImage,
    wanted: &[Reassignment],
    may_change_factor: bool,
    rules: ElectionRules,
) -> Vec<Result<Vec<Record>, Refusal>> {
    // If a partition is named twice, the second request sees the change of the first one.
    let mut image = image.clone();
    let each = wanted.iter().map(|wanted| {
        let changed = reassign(&image, wanted, may_change_factor, rules)?;
        if let Some(record) = &changed {
            image
                .apply(record.clone(), image.applied_index)
                .expect("the partition is in the image");
        }
        Ok(changed.into_iter().collect())
    });
    each.collect()
}

/// The new state of a partition; `None` if it does not change.
fn reassign(
    image: &MetadataImage,
    wanted: &Reassignment,
    may_change_factor: bool,
    rules: ElectionRules,
) -> Result<Option<Record>, Refusal> {
    let unknown = |message| Refusal::new(ErrorCode::UnknownTopicOrPartition, message);
    let topic = image
        .topic(&wanted.topic)
        .ok_or_else(|| unknown(format!("Unable to find a topic named {}.", wanted.topic)))?;
    let index = wanted.partition;
    let present = topic.partition(index).ok_or_else(|| {
        let name = &topic.name;
        unknown(format!("Unable to find partition {name}:{index}."))
    })?;
    let moving = present.moving.as_deref();
    let from = moving.map_or(&present.replicas, |moving| &moving.from);
    let rules = rules.of_topic(image, &topic.name);
    let to = match &wanted.replicas {
        Some(to) => {
            check_target(image, index, from, to, may_change_factor, rules)?;
            to
        }
        None if moving.is_none() => {
            let message = "No partition reassignment is in progress.";
            return Err(Refusal::new(ErrorCode::NoReassignmentInProgress, message));
        }
        None => from,
    };
    let assigned = on_the_way(present, from, to);
    let next = assign(present, &assigned, &Brokers::of(image), rules);
    Ok(next.map(|next| partition_record(topic.id, index, &next).into()))
}

/// The partition with its old and its new replicas. Replicas that an earlier reassignment has added
/// are removed. If such a replica may have records that no other replica has, it stays until this
/// reassignment ends.
pub(super) fn on_the_way(
    present: &PartitionImage,
    from: &[BrokerId],
    to: &[BrokerId],
) -> PartitionImage {
    let mut replicas = from.to_vec();
    let complete = present.isr.iter().chain(&present.elr);
    let complete = complete.chain(&present.recovery().last_known_elr);
    let others = to.iter().chain(complete).chain(&present.last_known_leader);
    for id in others {
        if !replicas.contains(id) {
            replicas.push(*id);
        }
    }
    PartitionImage {
        directories: directories(present, &replicas),
        replicas,
        moving: Some(Box::new(Move {
            from: from.to_vec(),
            to: to.to_vec(),
        })),
        ..present.clone()
    }
}

/// Checks whether a partition may move to these brokers.
fn check_target(
    image: &MetadataImage,
    index: i32,
    from: &[BrokerId],
    to: &[BrokerId],
    may_change_factor: bool,
    rules: TopicElections<'_>,
) -> Result<(), Refusal> {
    placement::check_brokers(image, index, to)?;
    if !may_change_factor && from.len() != to.len() {
        let message = format!(
            "The replication factor would change from {} to {}, which the request does not allow.",
            from.len(),
            to.len()
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
    }
    let refuse = |message| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    let mut new = to.iter().filter(|id| !from.contains(id));
    if let Some(cordoned) = new.clone().find(|id| placement::is_cordoned(image, **id)) {
        return refuse(format!(
            "Broker {cordoned} is cordoned and gets no new replicas."
        ));
    }
    if let Some(away) = new.find(|id| !image.is_active(**id)) {
        return refuse(format!(
            "Broker {away} is not active and cannot get a new replica."
        ));
    }
    let min_in_sync = rules.min_insync_replicas.with_replicas(to.len());
    if to.len() < min_in_sync.min(from.len()) {
        return refuse(format!(
            "The partition would have {} replica(s), fewer than \
             min.insync.replicas={min_in_sync}: lower min.insync.replicas first.",
            to.len()
        ));
    }
    Ok(())
}

#[cfg(test)]
#[path = "reassign_partitions_tests.rs"]
mod tests;
