//! Tells the offsets that a mirror has copied from those that a group has committed here.

use odradek_metadata::{MetadataImage, PartitionImage, loss::Loss};
use odradek_protocol::{LeaderEpoch, Uuid};

use super::CommittedOffset;

/// Twice the default `max.poll.interval.ms`, within which a member of a group fetches again.
const NOTICE_TIME_MS: i64 = 600_000;

/// Where a committed offset comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client committed it, and the topic was no copy.
    Client,
    /// A mirror copied it.
    Copied,
    /// A client committed it in this generation of a mirror topic: the group has moved here.
    Moved(i32),
}

impl Origin {
    /// The origin of an offset that a client commits now.
    pub(crate) fn of_commit(image: &MetadataImage, topic_id: Uuid) -> Self {
        let copy = image
            .mirrors
            .topic(topic_id)
            .filter(|it| it.state.is_mirrored());
        copy.map_or(Self::Client, |it| Self::Moved(it.generation))
    }

    pub(super) const fn from_wire(number: i32) -> Self {
        match number {
            ..0 => Self::Copied,
            0 => Self::Client,
            generation => Self::Moved(generation),
        }
    }

    pub(super) const fn to_wire(self) -> i32 {
        match self {
            Self::Copied => -1,
            Self::Client => 0,
            Self::Moved(generation) => generation,
        }
    }
}

impl CommittedOffset {
    /// Whether the group committed it here since the topic last became a copy.
    pub(crate) fn has_moved(&self, image: &MetadataImage) -> bool {
        self.origin != Origin::Client && self.origin == Origin::of_commit(image, self.topic_id)
    }

    /// Where the group goes on. A forced promotion may end below a copied offset, and so may a log
    /// that has lost its end. The group must not skip the new records between the two.
    pub(crate) fn position(&self, image: &MetadataImage, index: i32) -> (i64, Option<LeaderEpoch>) {
        if self.origin == Origin::Copied
            && image
                .mirrors
                .topic(self.topic_id)
                .is_some_and(|it| it.is_promoted() && it.is_forced())
            && let Some(promoted) = image.mirrors.promoted(self.topic_id, index)
            && promoted.end < self.offset
        {
            return (promoted.end, None);
        }
        let partition = image
            .topic_by_id(self.topic_id)
            .and_then(|it| it.partition(index));
        match partition.and_then(|it| it.first_reused_after(self.epoch())) {
            Some(first) if first < self.offset => (first, None),
            _ => {
                let before_loss = partition.and_then(epoch_before_possible_loss);
                (self.offset, self.leader_epoch.or(before_loss))
            }
        }
    }

    /// The group committed it before the losses after this epoch. The leader epoch alone does not
    /// show that, because some clients always send the same.
    fn epoch(&self) -> i32 {
        self.loss_epoch.max(self.leader_epoch.map_or(0, |it| it.0))
    }

    /// A copied offset ages only from the promotion on, because its group was in use elsewhere.
    pub(crate) fn was_mirrored_after(&self, image: &MetadataImage, time_ms: i64) -> bool {
        let topic = image
            .mirrors
            .topic(self.topic_id)
            .filter(|_| self.origin == Origin::Copied);
        topic.is_some_and(|topic| {
            let promotion = topic.promotion.as_ref();
            topic.state.is_mirrored() || promotion.is_some_and(|it| time_ms < it.finished_ms)
        })
    }
}

/// The leader epoch that a commit means. In a transaction, sarama sends 0 with every offset.
pub(crate) fn meant_epoch(sent: Option<LeaderEpoch>, in_transaction: bool) -> Option<LeaderEpoch> {
    sent.filter(|it| !in_transaction || 0 < it.0)
}

/// The leader epoch of the last loss that a new commit comes after, or 0. A running consumer may
/// commit its position in the lost records before it notices the loss, and its leader epoch shows
/// that. Some clients repeat an old epoch forever, so that counts only for [`NOTICE_TIME_MS`].
pub(crate) fn loss_epoch_of_commit(
    losses: &[Loss],
    leader_epoch: Option<LeaderEpoch>,
    now_ms: i64,
) -> i32 {
    let is_unnoticed = |loss: &Loss| {
        leader_epoch.is_some_and(|it| it.0 < loss.leader_epoch)
            && (!loss.is_settled() || now_ms < loss.time_ms.saturating_add(NOTICE_TIME_MS))
    };
    let mut losses = losses.iter().filter(|it| it.reuses_offsets());
    let last = losses.rfind(|it| !is_unnoticed(it));
    last.map_or(0, |it| it.leader_epoch)
}

/// The last leader epoch of a partition that may yet turn out to have lost its end. A consumer that
/// gets it with its offset asks the next leader whether the log was truncated (KIP-320).
fn epoch_before_possible_loss(partition: &PartitionImage) -> Option<LeaderEpoch> {
    let pending = partition.losses.iter().find(|it| !it.is_settled());
    let offline = partition.leader.is_none().then_some(partition.leader_epoch);
    pending
        .map(|it| LeaderEpoch(it.leader_epoch - 1))
        .or(offline)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_metadata::mirror::{MirrorTopicRecord, Promotion, TopicState};
    use odradek_protocol::group_records::OffsetValue;

    use super::*;

    #[test]
    fn only_a_copied_offset_is_kept_from_expiring_and_it_ages_from_the_promotion() {
        let is_kept = |origin: Origin, state, time_ms| {
            let promotion = Some(Promotion {
                finished_ms: 100,
                ..Promotion::default()
            });
            let topic = MirrorTopicRecord {
                state,
                promotion,
                ..MirrorTopicRecord::default()
            };
            let mut image = MetadataImage::default();
            image.apply(topic.into(), 1).unwrap();
            let value = OffsetValue {
                mirror_origin: origin.to_wire(),
                ..OffsetValue::default()
            };
            CommittedOffset::from(value).was_mirrored_after(&image, time_ms)
        };
        assert!(is_kept(Origin::Copied, TopicState::Draining, 5000));
        assert!(is_kept(Origin::Copied, TopicState::Writable, 99));
        assert!(!is_kept(Origin::Copied, TopicState::Writable, 100));
        assert!(!is_kept(Origin::Moved(1), TopicState::Draining, 0));
    }

    #[test]
    fn a_position_from_before_a_loss_stays_one_when_it_is_committed_after_the_loss() {
        let loss = |leader_epoch, time_ms| Loss {
            leader_epoch,
            first_offset: 50,
            time_ms,
            ..Loss::default()
        };
        let losses = [loss(3, 0), loss(8, NOTICE_TIME_MS)];
        let of_commit = |epoch: Option<i32>, now_ms| {
            loss_epoch_of_commit(&losses, epoch.map(LeaderEpoch), now_ms)
        };
        let soon = NOTICE_TIME_MS + 1;
        assert_eq!(of_commit(Some(7), soon), 3);
        assert_eq!(of_commit(Some(8), soon), 8);
        assert_eq!(of_commit(None, soon), 8, "a reset by a tool");
        assert_eq!(of_commit(Some(7), 2 * NOTICE_TIME_MS), 8);
        let of_sarama = meant_epoch(Some(LeaderEpoch(0)), true);
        assert_eq!(loss_epoch_of_commit(&losses, of_sarama, soon), 8);
    }
}
