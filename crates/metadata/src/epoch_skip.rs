//! Leader epochs after the metadata has gone back in time, in a restore or a recovery of the
//! quorum.
//!
//! Logs and clients may have epochs that the metadata has forgotten. So all later epochs are far
//! above them, and an epoch shows on which side of the skip a log was written.

use odradek_protocol::LeaderEpoch;

use crate::TopicImage;

/// More leader epochs than a partition can have had in the forgotten time, with a wide margin.
pub(crate) const EPOCHS_SKIPPED: i32 = 10_000;

/// Whether the metadata of a partition in the epoch `current` may have forgotten a log that ends
/// in `last`. Nothing in the metadata then proves that other replicas have its records.
pub const fn may_have_forgotten(current: LeaderEpoch, last: LeaderEpoch) -> bool {
    current.0 < last.0 || EPOCHS_SKIPPED / 2 <= current.0 - last.0
}

/// Whether `epoch` began in the forgotten time, if the partition has skipped to `current`.
pub(crate) fn is_forgotten(current: LeaderEpoch, epoch: i32) -> bool {
    (EPOCHS_SKIPPED / 2..EPOCHS_SKIPPED).contains(&current.0.saturating_sub(epoch))
}

/// The first epoch of a partition that is added to `topic`. It skips as many epochs as the other
/// partitions have, because the forgotten metadata may have had this partition already.
pub(crate) fn first_epoch_in(topic: &TopicImage) -> LeaderEpoch {
    let epochs = topic.partitions.iter().map(|it| it.leader_epoch.0);
    let highest = epochs.max().unwrap_or(0);
    LeaderEpoch(highest - highest % EPOCHS_SKIPPED)
}
