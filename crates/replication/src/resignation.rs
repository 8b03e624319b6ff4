//! The request with which a replica that cannot take records leaves the in-sync set.
//!
//! A replica that has lost records ([`RECOVERING`]) also leaves the eligible replicas (ELR). It
//! reports the loss even if it is not in sync, so that the controller begins a new leader epoch
//! (see [`health`](crate::health)).
//!
//! **Invariant:** the last replica that is known to have every record never resigns.

use odradek_metadata::{MetadataImage, PartitionImage};
use odradek_protocol::{
    BrokerId, LeaderEpoch,
    messages::alter_partition::{BrokerState, PartitionRequest, RECOVERED, RECOVERING},
};
use uuid::Uuid;

use crate::health::LogHealth;

/// The log of a replica that resigns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResigningLog {
    /// The log can be read, or needs only room on the disk.
    Readable(LogHealth),
    /// The log cannot be opened. The field is the last leader epoch in which it was open.
    Lost(Option<LeaderEpoch>),
}

/// The resignation of the replica on `me`; `None` if it need not or must not resign.
pub fn request(
    image: &MetadataImage,
    (topic_id, index): (Uuid, i32),
    me: BrokerId,
    log: ResigningLog,
) -> Option<PartitionRequest> {
    let partition = image.topic_by_id(topic_id)?.partition(index)?;
    // A corrupt leader does not hand over to a replica that is only eligible, because that replica
    // may be down.
    let has_substitute = partition.isr.iter().any(|id| *id != me);
    let (has_lost, lost_in) = match log {
        ResigningLog::Lost(open_in) => (true, open_in),
        ResigningLog::Readable(LogHealth::Suspect { found_in, .. }) => (has_substitute, found_in),
        ResigningLog::Readable(_) => (false, None),
    };
    must_resign(partition, me, has_lost, lost_in)
        .then(|| without(image, index, partition, me, has_lost))
}

/// Whether `me` must send a resignation: it is still in sync or eligible, or the leader may count
/// records that it has lost. The last replica with all records never resigns.
fn must_resign(
    partition: &PartitionImage,
    me: BrokerId,
    has_lost: bool,
    lost_in: Option<LeaderEpoch>,
) -> bool {
    let elr = if has_lost { &partition.elr[..] } else { &[] };
    let complete = || partition.isr.iter().chain(elr);
    let is_counted = has_lost && Some(partition.leader_epoch) <= lost_in;
    complete().any(|id| *id != me) && (is_counted || complete().any(|id| *id == me))
}

/// Builds the request for an in-sync set without `me`.
fn without(
    image: &MetadataImage,
    partition_index: i32,
    partition: &PartitionImage,
    me: BrokerId,
    has_lost: bool,
) -> PartitionRequest {
    let others = partition.isr.iter().copied().filter(|id| *id != me);
    let others: Vec<_> = others.collect();
    let epoch = |id: &BrokerId| {
        image
            .brokers
            .get(id)
            .map_or(-1, |it| it.broker_epoch as i64)
    };
    let new_isr_with_epochs = others.iter().map(|id| BrokerState {
        broker_id: id.0,
        broker_epoch: epoch(id),
    });
    PartitionRequest {
        partition_index,
        leader_epoch: partition.leader_epoch.0,
        new_isr_with_epochs: new_isr_with_epochs.collect(),
        new_isr: BrokerId::list_to_wire(&others),
        leader_recovery_state: if has_lost { RECOVERING } else { RECOVERED },
        partition_epoch: partition.partition_epoch.0,
        ..Default::default()
    }
}
