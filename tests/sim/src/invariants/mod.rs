//! The invariants, one in each file.

pub(crate) mod acknowledged_records;
pub(crate) mod backup_age;
pub(crate) mod committed_logs;
pub(crate) mod consistent_cut;
pub(crate) mod consumer_group;
pub(crate) mod enough_in_sync;
pub(crate) mod error_lines;
pub(crate) mod freed_space;
pub(crate) mod high_watermarks;
pub(crate) mod lineage;
pub(crate) mod metadata_images;
pub(crate) mod named_objects;
pub(crate) mod offset_order;
pub(crate) mod one_leader;
pub(crate) mod positions;
pub(crate) mod queue;
pub(crate) mod quorum_majority;
pub(crate) mod read_limits;
pub(crate) mod reported_losses;
pub(crate) mod safe_leaders;
pub(crate) mod same_state;
pub(crate) mod tiered_records;
pub(crate) mod transactions;
pub(crate) mod unclean_elections;

use std::{fmt, ops::Range};

use odradek_broker::simulation::PartitionOffsets;
use odradek_metadata::tier_records::Pointer;
use odradek_protocol::records::{Batches, RecordBatch};
use odradek_tier::cut;

/// One start of one broker of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Start {
    /// The index of the machine.
    pub(crate) host: usize,
    /// How often the machine has started a broker, including this start.
    pub(crate) number: u64,
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} in start {}", self.host + 1, self.number)
    }
}

/// The part of a partition that came from a backup.
#[derive(Debug)]
pub(crate) struct RestoredLog {
    pub(crate) name: String,
    pub(crate) offsets: Range<i64>,
    pub(crate) batches: Vec<RecordBatch>,
    pub(crate) pointer: Pointer,
}

impl RestoredLog {
    /// An original batch after the changes that the restore has declared.
    pub(crate) fn after_cut(&self, batch: &RecordBatch) -> RecordBatch {
        let mut batches = Batches::new(cut::apply::batches(&self.pointer, batch.to_bytes()));
        batches
            .find_map(Result::ok)
            .expect("a cut keeps each batch")
    }
}

/// Identifies a partition by topic id, because the name of a deleted topic can be used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartitionId {
    topic_id: u128,
    partition: i32,
}

impl PartitionId {
    pub(crate) const fn new(topic_id: uuid::Uuid, partition: i32) -> Self {
        Self {
            topic_id: topic_id.as_u128(),
            partition,
        }
    }

    pub(crate) const fn topic_id(self) -> uuid::Uuid {
        uuid::Uuid::from_u128(self.topic_id)
    }

    pub(crate) fn of(partition: &PartitionOffsets) -> Self {
        Self::new(partition.topic_id, partition.partition)
    }
}
