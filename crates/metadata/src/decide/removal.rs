//! The steps of the removal of a broker: its replicas move to other brokers, and when the broker
//! has stopped, it is removed from the metadata.
//!
//! The next step follows from the metadata: the state of the broker, the places of its replicas,
//! and whether it runs. So each new controller can continue a removal.
//!
//! This module does not remove the broker's vote in the metadata quorum. That happens between the
//! two steps.

use std::sync::Arc;

pub use odradek_placement::space::Survey;
use odradek_placement::{
    LeaderRacks, Placement,
    space::{Replica, Space},
};
use odradek_protocol::BrokerId;

use super::{
    election::ElectionRules,
    placement,
    reassign_partitions::{Reassignment, reassign_partitions},
    unregistration,
};
use crate::{
    duty::Duty,
    image::{MetadataImage, PartitionImage, TopicImage},
    records::Record,
};

/// The most partitions that move away from leaving brokers at the same time. With more, each
/// reassignment would take longer, and the removal would not end sooner.
const MOVES_MAX: usize = 64;

/// The next steps for all leaving brokers. `members` belong to the metadata quorum, with or without
/// a vote; they are not removed from the metadata. With a `survey`, a replica moves only if its
/// size is known, and only to a broker that has reported enough space.
pub fn carry_on(
    image: &MetadataImage,
    members: &[BrokerId],
    survey: Option<&Survey>,
    rules: ElectionRules,
) -> Vec<Record> {
    let leaving: Vec<_> = image.brokers_with(Duty::Leaving).collect();
    if leaving.is_empty() {
        return Vec::new();
    }
    let moves = next_moves(image, &leaving, survey);
    let moves = reassign_partitions(image, &moves, true, rules);
    // A refused move may be possible when another broker is back.
    let mut records: Vec<_> = moves.into_iter().flatten().flatten().collect();
    for broker in leaving.iter().filter(|id| !members.contains(id)) {
        // Refused while the broker runs or has replicas.
        records.extend(unregistration::unregister(image, *broker).unwrap_or_default());
    }
    records
}

/// Whether a leaving broker has a replica that is not moving away yet.
pub fn has_moves_to_begin(image: &MetadataImage) -> bool {
    image.brokers_with(Duty::Leaving).any(|id| {
        let mut partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.any(|it| it.replicas_to_be().contains(&id))
    })
}

/// Whether only the `survey` keeps the next moves from starting.
pub fn lacks_space(image: &MetadataImage, survey: &Survey) -> bool {
    let leaving: Vec<_> = image.brokers_with(Duty::Leaving).collect();
    let can_move = |survey| !next_moves(image, &leaving, survey).is_empty();
    !can_move(Some(survey)) && can_move(None)
}

/// The room of each broker after the running reassignments. A broker that has not reported has
/// none.
fn space(image: &MetadataImage, survey: &Survey) -> Space {
    let assigned = image.topics.iter().flat_map(|topic| {
        (0..)
            .zip(&topic.partitions)
            .flat_map(move |(index, partition)| {
                partition.replicas.iter().map(move |id| Replica {
                    topic: &topic.name,
                    index,
                    broker: id.0,
                    is_in_sync: partition.isr.contains(id),
                })
            })
    });
    let disks = survey.disks(assigned);
    let disk = |id: &BrokerId| (id.0, disks.get(&id.0).copied().unwrap_or_default());
    Space::new(image.brokers.keys().map(disk))
}

/// The reassignments that may start now, for replicas on leaving brokers.
fn next_moves(
    image: &MetadataImage,
    leaving: &[BrokerId],
    survey: Option<&Survey>,
) -> Vec<Reassignment> {
    let has_any = |replicas: &[BrokerId]| leaving.iter().any(|id| replicas.contains(id));
    let is_on_the_way = |partition: &&PartitionImage| {
        let moving = partition.moving.as_deref();
        moving.is_some_and(|moving| has_any(&moving.from) && !has_any(&moving.to))
    };
    let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    let room = MOVES_MAX.saturating_sub(partitions.filter(is_on_the_way).count());
    let stays = |topic: &&Arc<TopicImage>| {
        let mut partitions = topic.partitions.iter();
        !partitions.any(|partition| has_any(partition.replicas_to_be()))
    };
    let mut concerned = image.topics.iter().filter(|topic| !stays(topic)).peekable();
    if room == 0 || concerned.peek().is_none() {
        return Vec::new();
    }
    let mut placement = Placement::new(placement::brokers(image));
    let mut space = survey.map_or_default(|it| space(image, it));
    let moves = concerned.flat_map(|topic| {
        let racks = image.leader_racks(topic);
        moves_of(
            topic,
            racks,
            leaving,
            room,
            &mut placement,
            survey,
            &mut space,
        )
    });
    moves.take(room).collect()
}

/// The reassignments of one topic, at most `moves_max`.
fn moves_of(
    topic: &TopicImage,
    racks: LeaderRacks<'_>,
    leaving: &[BrokerId],
    moves_max: usize,
    placement: &mut Placement,
    survey: Option<&Survey>,
    space: &mut Space,
) -> Vec<Reassignment> {
    let replicas = topic.partitions.iter().map(PartitionImage::replicas_to_be);
    let mut all: Vec<_> = replicas.map(BrokerId::list_to_wire).collect();
    let mut moves = Vec::new();
    for at in 0..all.len() {
        if moves.len() == moves_max {
            break;
        }
        let Some(bytes) = survey.map_or(Some(0), |it| it.bytes(&topic.name, at as i32)) else {
            continue;
        };
        let mut replicas = all[at].clone();
        for leaving in leaving {
            let place = replicas.iter().position(|id| *id == leaving.0);
            if let Some(place) = place
                && let Some(new) = placement.replace(&replicas, leaving.0, &all, racks, |id| {
                    space.fits(id, bytes)
                })
            {
                replicas[place] = new;
                space.reserve(new, bytes);
            }
        }
        if replicas != all[at] {
            moves.push(Reassignment {
                topic: topic.name.to_string(),
                partition: at as i32,
                replicas: Some(BrokerId::list_from_wire(&replicas)),
            });
            all[at] = replicas;
        }
    }
    moves
}

#[cfg(test)]
#[path = "removal_tests.rs"]
mod tests;
