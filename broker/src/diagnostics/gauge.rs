//! A metric whose value a part of the broker knows anyway, such as the length of a queue.
//!
//! Each part has a function `gauges` that returns name, description and current value together.
//! The admin port calls these functions for each scrape, so they must not block.
//!
//! A gauge that is set at an event, such as a new connection, is in `telemetry/metrics.rs` with the
//! counters.

/// One metric with its current value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gauge {
    /// The name for Prometheus; `telemetry/metrics.rs` has the rules for names.
    pub(crate) name: &'static str,
    /// The description for Prometheus.
    pub(crate) help: &'static str,
    pub(crate) value: u64,
}
