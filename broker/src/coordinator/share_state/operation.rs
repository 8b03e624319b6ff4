//! The five operations on the stored state of a share partition, and their result.

use std::sync::Arc;

use odradek_protocol::{ErrorCode, share_records::StateBatch, uuid_text};
use uuid::Uuid;

/// A partition that a share group reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SharePartitionId {
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
}

/// A share partition: one partition, as one share group sees it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) group: Arc<str>,
    pub(crate) id: SharePartitionId,
}

impl Key {
    /// The key in FindCoordinator. Its hash chooses the partition of the state topic.
    pub(super) fn name(&self) -> String {
        let topic_id = uuid_text::encode(self.id.topic_id);
        format!("{}:{topic_id}:{}", self.group, self.id.partition)
    }
}

/// Each kind has its own API between brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Operation {
    /// Without a start offset: creates the state if it is missing. With one: replaces the state.
    Initialize,
    /// Returns the state to a leader, and fences the leaders of earlier epochs.
    Read,
    /// Adds a leader's changes. Without changes, it only checks that the leader is not fenced.
    Write,
    Delete,
    /// Returns the state without its batches.
    Summarize,
}

/// The arguments or the result of an operation. A number that does not apply is -1.
#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::struct_field_names, reason = "the messages have these names")]
pub(crate) struct State {
    pub(crate) state_epoch: i32,
    pub(crate) leader_epoch: i32,
    /// The first offset whose delivery is not finished.
    pub(crate) start_offset: i64,
    /// The number of finished offsets after the start offset.
    pub(crate) delivery_complete_count: i32,
    /// The records that were rejected or reached the delivery limit since the last reset.
    pub(crate) given_up: i64,
    pub(crate) state_batches: Vec<StateBatch>,
    /// For a read: the leader epoch that the new leader has seen in the summary.
    pub(crate) last_leader_epoch: i32,
    /// For a read: where that epoch ends in the new leader's log.
    pub(crate) end_offset: i64,
}

impl Default for State {
    fn default() -> Self {
        Self {
            state_epoch: -1,
            leader_epoch: -1,
            start_offset: -1,
            delivery_complete_count: -1,
            given_up: -1,
            state_batches: Vec::new(),
            last_leader_epoch: -1,
            end_offset: -1,
        }
    }
}

/// The error is Kafka's code, because it may come from another broker.
pub(crate) type OperationResult = Result<State, ErrorCode>;
