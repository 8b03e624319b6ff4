//! The facts that the controller keeps about a partition from the moment when no replica is in
//! sync, until all replicas are in sync again. Healthy partitions have none of this.

use odradek_protocol::{BrokerId, messages::alter_partition::LogSummary};

use crate::records::{PartitionRecord, ReplicaLog};

/// See the module's documentation. All lists contain only replicas of the partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Replicas that were in sync or eligible, and may have lost the end of their logs since
    /// (KIP-966). A replica with a new disk is not listed.
    pub last_known_elr: Vec<BrokerId>,
    /// Replicas that were away when a leader was elected from outside the in-sync set, or whose
    /// leader has found its own log too short. Nobody has compared the logs, so they may have
    /// committed records that the leader lacks.
    pub unverified: Vec<BrokerId>,
    /// Replicas that an unclean election allows to drop committed records.
    pub overruled: Vec<BrokerId>,
    /// The logs that replicas have reported. Empty while there is a leader.
    pub logs: Vec<ReplicaLog>,
}

/// The state of a healthy partition.
pub(super) static NONE: Recovery = Recovery {
    last_known_elr: Vec::new(),
    unverified: Vec::new(),
    overruled: Vec::new(),
    logs: Vec::new(),
};

impl Recovery {
    pub(super) fn of(record: &PartitionRecord) -> Self {
        Self {
            last_known_elr: BrokerId::list_from_wire(&record.last_known_elr),
            unverified: BrokerId::list_from_wire(&record.unverified),
            overruled: BrokerId::list_from_wire(&record.overruled),
            logs: record.logs.clone(),
        }
    }

    /// The value for [`PartitionImage::recovery`](super::PartitionImage::recovery).
    pub(crate) fn boxed(self) -> Option<Box<Self>> {
        (self != NONE).then(|| Box::new(self))
    }

    /// The log that `broker` has reported in this registration. A restart can change a log, so
    /// older reports do not count.
    pub fn log_of(&self, broker: BrokerId, broker_epoch: u64) -> Option<&LogSummary> {
        let sender = (broker.0, broker_epoch.cast_signed());
        let mut logs = self.logs.iter();
        let found = logs.find(|it| (it.broker_id, it.broker_epoch) == sender)?;
        Some(&found.log)
    }
}
