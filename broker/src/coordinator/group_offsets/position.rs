//! Where a group goes on, if the log has changed under its committed offset.
//!
//! **Invariant:** a group skips no record. An offset counts the records of the log as the committer
//! saw it. So the group goes on at the first offset that has got another record since, if that is
//! lower.

use odradek_metadata::{MetadataImage, PartitionImage, loss::Loss};
use odradek_protocol::LeaderEpoch;

use super::{CommittedOffset, origin::Origin};

/// Twice the default `max.poll.interval.ms`, within which a member of a group fetches again.
const NOTICE_TIME_MS: i64 = 600_000;

impl CommittedOffset {
    /// The offset for the group's next fetch, and the leader epoch with which it is checked.
    pub(crate) fn position(&self, image: &MetadataImage, index: i32) -> (i64, Option<LeaderEpoch>) {
        let topic = image.topic_by_id(self.topic_id);
        let partition = topic.and_then(|it| it.partition(index));
        let after_loss = partition.and_then(|it| it.first_reused_after(self.epoch()));
        let rewritten = after_loss.into_iter().chain(self.end_of_copy(image, index));
        if let Some(first) = rewritten.min().filter(|first| *first < self.offset) {
            return (first, None);
        }
        let before_loss = partition.and_then(epoch_before_possible_loss);
        (self.offset, self.leader_epoch.or(before_loss))
    }

    /// A copied offset counts the source's log, from which a forced promotion parts here.
    fn end_of_copy(&self, image: &MetadataImage, index: i32) -> Option<i64> {
        let topic = image.mirrors.topic(self.topic_id)?;
        let has_parted = self.origin == Origin::Copied && topic.is_promoted() && topic.is_forced();
        let promoted = image.mirrors.promoted(self.topic_id, index)?;
        has_parted.then_some(promoted.end)
    }

    /// The group committed it before the losses after this epoch. The leader epoch alone does not
    /// show that, because some clients always send the same.
    fn epoch(&self) -> i32 {
        self.loss_epoch.max(self.leader_epoch.map_or(0, |it| it.0))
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
    use odradek_metadata::{
        mirror::{
            MirrorPartitionRecord, MirrorTopicRecord, Promoted, Promotion, PromotionMode,
            TopicState,
        },
        records::{PartitionRecord, TopicRecord},
    };
    use odradek_protocol::{Uuid, group_records::OffsetValue};

    use super::*;

    #[test]
    fn after_a_forced_promotion_and_a_loss_the_lower_offset_counts() {
        let topic_id = Uuid::from_u128(7);
        let position = |first_offset| {
            let loss = Loss {
                leader_epoch: 3,
                first_offset,
                ..Loss::default()
            };
            let partition = PartitionRecord {
                topic_id,
                losses: vec![loss],
                ..Default::default()
            };
            let promotion = Some(Promotion {
                mode: PromotionMode::Forced,
                ..Promotion::default()
            });
            let state = TopicState::Writable;
            let promoted = Some(Promoted {
                end: 50,
                ..Promoted::default()
            });
            let mut image = MetadataImage::default();
            for record in [
                TopicRecord {
                    name: "t".to_owned(),
                    topic_id,
                }
                .into(),
                partition.into(),
                MirrorTopicRecord {
                    topic_id,
                    state,
                    promotion,
                    ..Default::default()
                }
                .into(),
                MirrorPartitionRecord {
                    topic_id,
                    promoted,
                    ..Default::default()
                }
                .into(),
            ] {
                image.apply(record, 1).unwrap();
            }
            let mut committed = CommittedOffset::from(OffsetValue::default());
            committed.topic_id = topic_id;
            committed.offset = 90;
            committed.origin = Origin::Copied;
            committed.position(&image, 0).0
        };
        assert_eq!([40, 60].map(position), [40, 50]);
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
