//! The operator's memory of the topics of one KafkaCluster. The watch and the reconciliation share
//! it, so a KafkaTopic that returns during a reconciliation still cancels its deletion.

use super::{inventory::Inventory, owners::Owners, purges::Purges, queue::Queue};

/// A new KafkaCluster of the same name starts with the default.
#[derive(Debug, Default)]
pub struct State {
    pub(super) queue: Queue,
    /// Whether the ConfigMap of the queue may exist; `None` until it is loaded.
    pub(super) has_checkpoint: Option<bool>,
    pub(super) inventory: Inventory,
    pub(super) purges: Purges,
    /// The last saved owners, in case their ConfigMap is deleted.
    pub(super) owners: Owners,
}
