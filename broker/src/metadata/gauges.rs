//! The gauges of the controller and of the metadata log.

use odradek_metadata::decide::internal_topics;

use super::MetadataHandle;
use crate::diagnostics::gauge::Gauge;

/// Reads all gauges now. `unopened` counts the partitions that this broker should lead, but cannot
/// open. The controller does not know of them.
pub(crate) fn gauges(metadata: &MetadataHandle, unopened: usize) -> [Gauge; 11] {
    let is_active = metadata.is_active_controller();
    let image = metadata.image();
    let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    let offline = partitions.filter(|partition| partition.leader.is_none());
    let fenced = image.brokers.values().filter(|it| it.fenced).count();
    let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    let losses = partitions
        .flat_map(|it| &it.losses)
        .filter(|it| !it.is_dismissed);
    let (reports, records) = losses.fold((0, 0), |sum, it| (sum.0 + 1, sum.1 + it.records()));
    let outside = is_active.then(|| image.leaders_outside_racks());
    [
        Gauge {
            name: "kafka_controller_kafkacontroller_activecontrollercount",
            help: "1 on the active controller, 0 on all other brokers",
            value: u64::from(is_active),
        },
        Gauge {
            name: "kafka_controller_kafkacontroller_offlinepartitionscount",
            help: "Partitions without a leader; sum it over all nodes",
            value: (if is_active { offline.count() } else { 0 } + unopened) as u64,
        },
        Gauge {
            name: "kafka_controller_kafkacontroller_activebrokercount",
            help: "Unfenced brokers, in the metadata of this node",
            value: (image.brokers.len() - fenced) as u64,
        },
        Gauge {
            name: "kafka_controller_kafkacontroller_fencedbrokercount",
            help: "Fenced brokers, in the metadata of this node",
            value: fenced as u64,
        },
        Gauge {
            name: "kafka_controller_kafkacontroller_lastappliedrecordoffset",
            help: "The last change in the metadata log that this node has applied",
            value: image.applied_index,
        },
        Gauge {
            name: "odradek_fenced_controllers",
            help: "Controller-only nodes that have stopped, or do not answer",
            value: image.controllers.values().filter(|it| it.fenced).count() as u64,
        },
        Gauge {
            name: "odradek_leaders_outside_racks",
            help: "Partitions led outside their leader.racks; 0 on all but the active controller",
            value: outside.unwrap_or(0) as u64,
        },
        Gauge {
            name: "odradek_unreplicated_internal_partitions",
            help: "Partitions of internal topics with one replica, in a cluster of several brokers",
            value: internal_topics::unreplicated(&image) as u64,
        },
        Gauge {
            name: "odradek_lost_records",
            help: "Committed records that are certainly lost, until their reports are dismissed",
            value: records,
        },
        Gauge {
            name: "odradek_loss_reports",
            help: "Reports of records that are lost or may be lost, until they are dismissed",
            value: reports,
        },
        Gauge {
            name: "odradek_metadata_log_failed",
            help: "1 if the metadata log has failed",
            value: u64::from(metadata.health().failure().is_some()),
        },
    ]
}
