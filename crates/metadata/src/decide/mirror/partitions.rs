//! The leader epochs of mirror partitions, and the facts that their leaders report.
//!
//! **Invariant:** our leader epoch is above every epoch in the log. Batches keep the source's
//! epochs, and clients refuse metadata with a lower epoch than they have seen.

use odradek_protocol::{ErrorCode, LeaderEpoch};
use uuid::Uuid;

use super::{
    Decision,
    lookup::{self, edited, invalid},
};
use crate::{
    decide::Refusal,
    image::{MetadataImage, PartitionImage, TopicImage, partition_record},
    mirror::{MirrorPartitionRecord, OffsetRange},
    records::Record,
};

/// The source can elect this many leaders before our epoch must rise again.
const EPOCHS_AHEAD: i32 = 100;

/// A higher epoch is corrupt, and would leave no room for our own elections.
const SOURCE_EPOCH_MAX: i32 = i32::MAX / 2;

const CAUSE_CHARS_MAX: usize = 1000;

/// A topic id and a partition's number.
type PartitionId = (Uuid, i32);

/// Our epoch for a partition that has this one in the source.
pub(super) fn epoch_above(source_epoch: i32) -> Result<i32, Refusal> {
    if SOURCE_EPOCH_MAX < source_epoch {
        return Err(invalid(format!(
            "The source's leader epoch {source_epoch} is too high."
        )));
    }
    Ok(source_epoch.max(0) + EPOCHS_AHEAD)
}

/// Begins the later `epoch`, with the same leader.
pub(super) fn begin_epoch(
    (id, index): PartitionId,
    present: &PartitionImage,
    epoch: i32,
) -> Record {
    let mut next = present.clone();
    next.leader_epoch = LeaderEpoch(epoch);
    next.partition_epoch = present.partition_epoch.next();
    partition_record(id, index, &next).into()
}

/// Begins the next epoch in all partitions, because the topic's writer changes.
pub(super) fn next_epochs(topic: &TopicImage) -> impl Iterator<Item = Record> {
    let all = (0..).zip(&topic.partitions);
    all.map(|(index, it)| begin_epoch((topic.id, index), it, it.leader_epoch.next().0))
}

/// The record of a partition, or the defaults.
pub(super) fn facts(
    image: &MetadataImage,
    (topic_id, partition): PartitionId,
) -> MirrorPartitionRecord {
    let new = || MirrorPartitionRecord {
        topic_id,
        partition,
        ..Default::default()
    };
    image
        .mirrors
        .partition(topic_id, partition)
        .map_or_else(new, |it| (**it).clone())
}

pub(super) fn raise_epoch(
    image: &MetadataImage,
    place: PartitionId,
    source_epoch: i32,
) -> Decision {
    let present = state(image, place)?;
    if source_epoch < present.leader_epoch.0 {
        return Ok(Vec::new());
    }
    Ok(vec![begin_epoch(
        place,
        present,
        epoch_above(source_epoch)?,
    )])
}

pub(super) fn fail(image: &MetadataImage, place: PartitionId, epoch: i32, cause: &str) -> Decision {
    report(image, place, epoch, |it| {
        // The source may compact until a person resumes the mirror.
        it.is_verified = false;
        it.failure
            .get_or_insert_with(|| cause.chars().take(CAUSE_CHARS_MAX).collect());
    })
}

pub(super) fn caught_up(
    image: &MetadataImage,
    place: PartitionId,
    epoch: i32,
    time_ms: i64,
) -> Decision {
    report(image, place, epoch, |it| {
        it.caught_up_ms = it.caught_up_ms.max(time_ms);
    })
}

pub(super) fn empty(
    image: &MetadataImage,
    place: PartitionId,
    epoch: i32,
    offset: i64,
) -> Decision {
    report(image, place, epoch, |it| {
        it.empty_at = it.empty_at.max(offset);
    })
}

pub(super) fn diverge(
    image: &MetadataImage,
    place: PartitionId,
    epoch: i32,
    offsets: OffsetRange,
) -> Decision {
    report(image, place, epoch, |it| it.diverged = Some(offsets))
}

pub(super) fn skip(
    image: &MetadataImage,
    place: PartitionId,
    epoch: i32,
    offsets: OffsetRange,
) -> Decision {
    report(image, place, epoch, |it| it.skipped = Some(offsets))
}

pub(super) fn verify(image: &MetadataImage, place: PartitionId, epoch: i32) -> Decision {
    report(image, place, epoch, |it| {
        it.is_verified = true;
        it.has_new_gap = false;
    })
}

pub(super) fn complete(image: &MetadataImage, place: PartitionId, epoch: i32) -> Decision {
    report(image, place, epoch, |it| it.is_complete = true)
}

pub(super) fn pass_gap(image: &MetadataImage, place: PartitionId, epoch: i32) -> Decision {
    report(image, place, epoch, |it| it.has_new_gap = true)
}

fn report(
    image: &MetadataImage,
    place: PartitionId,
    epoch: i32,
    edit: impl FnOnce(&mut MirrorPartitionRecord),
) -> Decision {
    let present = state(image, place)?.leader_epoch;
    if LeaderEpoch::from_wire(epoch).is_some_and(|it| it != present) {
        let message = "The partition has another leader epoch now.";
        return Err(Refusal::new(ErrorCode::FencedLeaderEpoch, message));
    }
    Ok(edited(&facts(image, place), edit))
}

fn state(image: &MetadataImage, (id, index): PartitionId) -> Result<&PartitionImage, Refusal> {
    lookup::copy(image, id)?.partition(index).ok_or_else(|| {
        Refusal::new(
            ErrorCode::UnknownTopicOrPartition,
            "The topic has no such partition.",
        )
    })
}
