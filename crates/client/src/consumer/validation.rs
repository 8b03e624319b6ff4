//! Checks whether a position is still in the log after a change of leader (KIP-320). Pure.
//!
//! A new leader may lack records of the last one, and may have other records at the same offsets.
//! To find out, the consumer asks the new leader where the epoch of its last record ends.

use std::sync::Arc;

use odradek_protocol::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
    OffsetForLeaderTopic,
};

use super::chunk::Position;
use crate::{
    LeaderEpoch, TopicPartition, admin::offsets::ByPartition, by_topic::by_topic, error::Error,
};

/// The `replica_id` that a consumer sends.
const NO_REPLICA: i32 = -1;

/// The end of a leader epoch in the leader's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EpochEnd {
    /// The largest epoch in the log that is not above the one asked for.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    /// The offset after its last record; -1 if there is none.
    pub(crate) end_offset: i64,
}

/// The result of validating a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PositionCheck {
    /// The log is unchanged up to the position.
    Holds,
    /// Records were lost. Contains the position where the log diverges, if it is known.
    Diverged(Option<Position>),
}

/// Validates a position against `end`, the end of the epoch of the last record that was read.
pub(crate) fn judge(position: Position, end: EpochEnd) -> PositionCheck {
    if end.leader_epoch.is_none() || end.end_offset < 0 {
        return PositionCheck::Diverged(None);
    }
    if position.offset <= end.end_offset {
        return PositionCheck::Holds;
    }
    PositionCheck::Diverged(Some(Position {
        offset: end.end_offset,
        leader_epoch: end.leader_epoch,
    }))
}

/// Builds the request for the end offsets of these positions' epochs. It does not set the current
/// leader epoch, because the next fetch checks that.
pub(crate) fn question(wanted: &[(&TopicPartition, &Position)]) -> OffsetForLeaderEpochRequest {
    let each = wanted.iter().map(|(at, position)| {
        let asked = OffsetForLeaderPartition {
            partition: at.partition,
            leader_epoch: LeaderEpoch::to_wire(position.leader_epoch),
            ..Default::default()
        };
        (&at.topic, asked)
    });
    let topics = by_topic(each).map(|(topic, partitions)| OffsetForLeaderTopic {
        topic: topic.to_string(),
        partitions,
    });
    OffsetForLeaderEpochRequest {
        replica_id: NO_REPLICA,
        topics: topics.collect(),
    }
}

/// The result for each partition in the response.
pub(crate) fn answers(
    answer: OffsetForLeaderEpochResponse,
) -> ByPartition<Result<EpochEnd, Error>> {
    let each = answer.topics.into_iter().flat_map(|topic| {
        let partitions = topic.partitions.into_iter();
        let name = Arc::<str>::from(topic.topic);
        partitions.map(move |end| {
            let at = TopicPartition::new(Arc::clone(&name), end.partition);
            let what = format!("the end offset of a leader epoch of {at}");
            let checked = Error::check(what, end.error_code, None);
            let end_of_epoch = EpochEnd {
                leader_epoch: LeaderEpoch::from_wire(end.leader_epoch),
                end_offset: end.end_offset,
            };
            (at, checked.map(|()| end_of_epoch))
        })
    });
    each.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(offset: i64, epoch: i32) -> Position {
        Position {
            offset,
            leader_epoch: LeaderEpoch::from_wire(epoch),
        }
    }

    fn judged(position: Position, epoch: i32, end_offset: i64) -> PositionCheck {
        let end = EpochEnd {
            leader_epoch: LeaderEpoch::from_wire(epoch),
            end_offset,
        };
        judge(position, end)
    }

    #[test]
    fn a_position_up_to_the_end_of_its_epoch_holds() {
        assert_eq!(judged(at(10, 3), 3, 10), PositionCheck::Holds);
        assert_eq!(judged(at(10, 3), 3, 25), PositionCheck::Holds);
    }

    #[test]
    fn a_position_behind_the_end_of_its_epoch_goes_back_to_it() {
        let diverged = PositionCheck::Diverged(Some(at(8, 2)));
        assert_eq!(judged(at(10, 3), 2, 8), diverged);
    }

    #[test]
    fn of_a_log_that_knows_nothing_so_old_nothing_is_known() {
        assert_eq!(judged(at(10, 3), -1, -1), PositionCheck::Diverged(None));
    }
}
