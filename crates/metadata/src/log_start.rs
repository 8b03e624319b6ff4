//! The log start that a leader has decided, by DeleteRecords or by retention.
//!
//! The leader commits it before it deletes anything. So no later leader serves the deleted
//! records, whichever replicas were away or have lost their checkpoints.

use odradek_protocol::message;
use uuid::Uuid;

message! {
    /// The records below `offset` are deleted, unless a later leader has written them. After a loss
    /// of records, such a leader gives the same offsets to new ones.
    pub struct LogStart {
        /// The first offset that is not deleted.
        pub offset: i64;
        /// The epoch of the leader that has decided it.
        pub leader_epoch: i32;
    }

    /// A leader's request for a higher log start.
    pub struct LogStartChange {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition.
        pub partition: i32;
        /// The new start.
        pub start: LogStart;
    }
}

impl LogStart {
    /// Whether the same leader has decided this start or a higher one.
    pub const fn covers(&self, other: &Self) -> bool {
        self.leader_epoch == other.leader_epoch && other.offset <= self.offset
    }
}
