//! The state of a partition in the metadata, for one of its replicas.

use odradek_metadata::{
    Duty, MetadataImage, log_start::LogStart, loss::Loss, redundancy::MinInSync,
};
use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};
use smallvec::SmallVec;
use uuid::Uuid;

use crate::{
    access::{Access, Promotion},
    bucket::InBucket,
    follower::{FollowerIdentity, OtherReplica},
    trust::Trust,
};

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Assignment {
    /// The leader; `None` while no eligible replica is alive.
    pub leader: Option<BrokerId>,
    /// Grows with each change of the leader.
    pub leader_epoch: LeaderEpoch,
    /// Grows with each change of the partition.
    pub partition_epoch: PartitionEpoch,
    /// Whether this replica is in sync or eligible (ELR).
    pub is_electable: bool,
    /// Whether a reassignment adds this replica.
    pub is_arriving: bool,
    /// Whether a reassignment removes this replica.
    pub is_leaving: bool,
    /// Whether an election may have lost records, and no leader has looked yet.
    pub has_unsettled_loss: bool,
    /// The records that a leader has deleted.
    pub committed_start: CommittedStart,
    /// The size of the ISR.
    pub in_sync: usize,
    /// Whether this replica may drop records that the leader lacks.
    pub trust: Trust,
    /// The replicas on other brokers.
    pub others: SmallVec<OtherReplica, 2>,
    /// How many replicas must be in sync before anything is committed.
    pub min_in_sync: usize,
    /// The records in the bucket.
    pub in_bucket: InBucket,
    /// The permitted writer.
    pub access: Access,
    /// `None` unless the topic was a mirror topic.
    pub promotion: Option<Promotion>,
}

/// See [`LogStart`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct CommittedStart {
    /// The first offset that is not deleted.
    pub offset: i64,
    /// The last leader epoch whose records this concerns.
    pub leader_epoch: i32,
}

impl From<&LogStart> for CommittedStart {
    fn from(start: &LogStart) -> Self {
        Self {
            offset: start.offset,
            leader_epoch: start.leader_epoch,
        }
    }
}

impl Assignment {
    /// The assignment for the process `me`; `None` if the partition is gone. `min_in_sync` is the
    /// topic's `min.insync.replicas` on that broker.
    pub fn of(
        image: &MetadataImage,
        (topic_id, index): (Uuid, i32),
        me: FollowerIdentity,
        min_in_sync: MinInSync,
    ) -> Option<Self> {
        let partition = image.topic_by_id(topic_id)?.partition(index)?;
        let min_in_sync = min_in_sync.with_replicas(partition.replication_factor());
        // Another process with another disk may have registered under this broker's id. Then that
        // process leads the partitions, not this one.
        let registered = image.brokers.get(&me.broker);
        let is_me = registered.is_some_and(|it| Some(it.broker_epoch) == me.broker_epoch);
        let me = me.broker;
        let moving = partition.moving.as_deref();
        let is_arriving = |id| moving.is_some_and(|moving| !moving.from.contains(id));
        let others = partition.replicas.iter().filter(|id| **id != me).map(|id| {
            let broker = image.brokers.get(id);
            let live = broker.filter(|it| it.is_active());
            OtherReplica {
                broker: *id,
                in_sync: partition.isr.contains(id),
                is_electable: partition.elr.contains(id),
                is_unverified: partition.recovery().unverified.contains(id),
                is_arriving: is_arriving(id),
                is_given_up: broker.is_none() || live.is_none() && image.duty(*id) == Duty::Leaving,
                has_slow_disk: false,
                live_epoch: live.map(|it| it.broker_epoch),
            }
        });
        Some(Self {
            leader: partition.leader.filter(|leader| *leader != me || is_me),
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            is_electable: partition.isr.contains(&me) || partition.elr.contains(&me),
            is_arriving: is_arriving(&me),
            is_leaving: moving.is_some_and(|moving| !moving.to.contains(&me)),
            has_unsettled_loss: !partition.losses.iter().all(Loss::is_settled),
            committed_start: CommittedStart::from(&partition.log_start),
            in_sync: partition.isr.len(),
            trust: Trust::of(partition, me),
            in_bucket: InBucket::of(image, topic_id, index),
            access: Access::of(image, topic_id),
            promotion: Promotion::of(image, topic_id, index),
            others: others.collect(),
            min_in_sync: if partition.elr.is_empty() {
                min_in_sync
            } else {
                // The controller may elect a replica of the ELR only because nothing was committed
                // without that replica. So nothing may be committed now, even if this broker has a
                // lower `min.insync.replicas` than the controller.
                min_in_sync.max(partition.isr.len() + 1)
            },
        })
    }
}
