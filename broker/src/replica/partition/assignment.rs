//! The state of a partition in the metadata, for the replica on this broker.

use std::sync::Arc;

use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};
use odradek_replication::{follower::OtherReplica, trust::Trust};
use smallvec::SmallVec;
use uuid::Uuid;

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// The leader; `None` while no eligible replica is alive.
    pub(crate) leader: Option<BrokerId>,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) partition_epoch: PartitionEpoch,
    /// Whether this replica is in sync or eligible (ELR).
    pub(crate) is_electable: bool,
    /// Whether this replica may drop records that the leader lacks.
    pub(crate) trust: Trust,
    /// The replicas on other brokers.
    pub(crate) others: SmallVec<[OtherReplica; 2]>,
    /// How many replicas must be in sync before anything is committed.
    pub(crate) min_in_sync: usize,
    /// The records in the bucket.
    pub(crate) in_bucket: InBucket,
}

/// A partition's state in the bucket, from the metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct InBucket {
    pub(crate) pointer: Option<Arc<Pointer>>,
    /// Lower producer ids belong to the cluster before a restore. No coordinator ends their
    /// transactions.
    pub(crate) first_producer_id: i64,
}

/// The state of a partition in `image`.
pub(crate) fn in_bucket(image: &MetadataImage, topic_id: Uuid, index: i32) -> InBucket {
    let restore = image.tier.bucket().and_then(|it| it.restore.as_ref());
    InBucket {
        pointer: image.tier.pointer(topic_id, index).cloned(),
        first_producer_id: restore.map_or(0, |it| it.first_producer_id),
    }
}
