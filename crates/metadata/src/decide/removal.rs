//! The steps of the removal of a broker: its replicas move to other brokers, and when the broker
//! has stopped, it is removed from the metadata.
//!
//! The next step follows from the metadata: the duty of the broker, the places of its replicas, and
//! whether it runs. So each new controller can continue a removal.
//!
//! This module does not remove the broker's vote in the metadata quorum. That happens between the
//! two steps.

use std::sync::Arc;

use odradek_placement::Placement;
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

/// The most partitions that move away from leaving brokers at the same time. With more, each move
/// would take longer, and the removal would not end sooner.
const MOVES_MAX: usize = 64;

/// The next steps for all leaving brokers. `members` belong to the metadata quorum, with or without
/// a vote; they are not removed from the metadata.
pub fn carry_on(image: &MetadataImage, members: &[BrokerId], rules: ElectionRules) -> Vec<Record> {
    let leaving: Vec<_> = image.brokers_with(Duty::Leaving).collect();
    if leaving.is_empty() {
        return Vec::new();
    }
    let moves = next_moves(image, &leaving);
    let moves = reassign_partitions(image, &moves, true, rules);
    // A refused move may be possible when another broker is back.
    let mut records: Vec<_> = moves.into_iter().flatten().flatten().collect();
    for broker in leaving.iter().filter(|id| !members.contains(id)) {
        // Refused while the broker runs or has replicas.
        records.extend(unregistration::unregister(image, *broker).unwrap_or_default());
    }
    records
}

/// The moves that may start now, for replicas on leaving brokers.
fn next_moves(image: &MetadataImage, leaving: &[BrokerId]) -> Vec<Reassignment> {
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
    if concerned.peek().is_none() {
        return Vec::new();
    }
    let mut placement = Placement::new(placement::brokers(image));
    let moves = concerned.flat_map(|topic| moves_of(topic, leaving, room, &mut placement));
    moves.take(room).collect()
}

/// The moves of one topic, at most `moves_max`.
fn moves_of(
    topic: &TopicImage,
    leaving: &[BrokerId],
    moves_max: usize,
    placement: &mut Placement,
) -> Vec<Reassignment> {
    let replicas = topic.partitions.iter().map(PartitionImage::replicas_to_be);
    let mut all: Vec<_> = replicas.map(BrokerId::list_to_wire).collect();
    let mut moves = Vec::new();
    for at in 0..all.len() {
        if moves.len() == moves_max {
            break;
        }
        let mut replicas = all[at].clone();
        for leaving in leaving {
            let place = replicas.iter().position(|id| *id == leaving.0);
            if let Some(place) = place
                && let Some(new) = placement.replace(&replicas, leaving.0, &all)
            {
                replicas[place] = new;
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
