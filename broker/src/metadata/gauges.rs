//! The gauges of the controller and of the metadata log.

use super::MetadataHandle;
use crate::diagnostics::gauge::Gauge;

/// Reads all gauges now.
pub(crate) fn gauges(metadata: &MetadataHandle) -> [Gauge; 3] {
    let (is_active, image) = (metadata.is_active_controller(), metadata.image());
    let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    let offline = partitions.filter(|partition| partition.leader.is_none());
    [
        Gauge {
            name: "kafka_controller_kafkacontroller_activecontrollercount",
            help: "1 on the active controller, 0 on all other brokers",
            value: u64::from(is_active),
        },
        Gauge {
            name: "kafka_controller_kafkacontroller_offlinepartitionscount",
            help: "Partitions of the cluster without a leader; 0 on all but the active controller",
            value: if is_active { offline.count() as u64 } else { 0 },
        },
        Gauge {
            name: "odradek_metadata_log_failed",
            help: "1 if the metadata log has failed",
            value: u64::from(metadata.health().failure().is_some()),
        },
    ]
}
