//! Asks the parts of the broker for their gauges at each scrape.

use std::{fmt, sync::Arc};

use prometheus_client::{collector::Collector, encoding::DescriptorEncoder};

use super::{Observed, transactions};
use crate::{
    diagnostics::gauge::Gauge, liveness::times, metadata, replica, telemetry::metrics::encode_gauge,
};

/// Only a controller shrinks an ISR or takes a leader away. Without one, these stay at 0 whatever
/// fails.
const NEED_CONTROLLER: [&str; 3] = [
    "kafka_controller_kafkacontroller_offlinepartitionscount",
    "kafka_server_replicamanager_underreplicatedpartitions",
    "kafka_server_replicamanager_underminisrpartitioncount",
];

/// Shows the gauges of all parts to Prometheus.
#[derive(Debug)]
pub(super) struct Gauges(pub(super) Arc<Observed>);

impl Collector for Gauges {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let services = &self.0.services;
        let is_current = !services.staleness.lacks_quorum() && !services.staleness.is_stale();
        let current = Gauge {
            name: "odradek_metadata_current",
            help: "1 while this node is in touch with an active controller",
            value: u64::from(is_current),
        };
        let unopened = self.0.unopened().len();
        replica::gauges(&services.replicas)
            .chain(metadata::gauges::gauges(&services.metadata, unopened))
            .filter(|it| is_current || 0 < it.value || !NEED_CONTROLLER.contains(&it.name))
            .chain([current])
            .chain(services.fetch_sessions.gauges())
            .chain(self.0.network.gauges())
            .chain(services.disk.gauges())
            .chain(times::gauges(&services.clock))
            .chain(services.coordinator.gauges())
            .chain(services.queues.gauges())
            .chain(services.tier.gauges())
            .chain(transactions::gauges(&self.0))
            .try_for_each(|it| encode_gauge(&mut encoder, it.name, it.help, it.value))
    }
}
