//! The keys for the size of a scrape, and for the detection of stalled requests.

use std::time::Duration;

use crate::settings::Settings;

/// See the module's documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Monitoring {
    /// `metrics.topics.max`.
    pub topics_max: usize,
    /// `metrics.partitions.max`.
    pub partitions_max: usize,
    /// `metrics.clients.max`.
    pub clients_max: usize,
    /// `request.stall.timeout.ms`.
    pub stall_timeout: Duration,
}

impl Monitoring {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            topics_max: settings.number("metrics.topics.max"),
            partitions_max: settings.number("metrics.partitions.max"),
            clients_max: settings.number("metrics.clients.max"),
            stall_timeout: settings.milliseconds("request.stall.timeout.ms"),
        }
    }
}
