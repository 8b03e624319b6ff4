//! The lag and the given-up records of share groups, for Prometheus. The coordinator of the state
//! reports them, so a group without members has them too.

use std::{fmt, sync::Arc};

use odradek_admin_api::Figure;
use odradek_metadata::MetadataImage;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};

use super::ShareStates;
use crate::{
    coordinator::lag::{PartitionLag, SERIES_MAX},
    telemetry::metrics::encode_gauge,
};

/// The lag of at most [`SERIES_MAX`] share partitions at one moment.
#[derive(Debug, Default)]
pub(crate) struct ShareLags {
    /// The group, its lag, and the records that it has given up.
    shown: Vec<(Arc<str>, PartitionLag, u64)>,
    omitted: usize,
}

impl ShareStates {
    /// The lag of the share partitions that this broker coordinates.
    pub(crate) fn lags(&self) -> ShareLags {
        let image = self.metadata.image();
        let mut lags = ShareLags::default();
        for shard in self.shards.all() {
            let Ok(content) = shard.active() else {
                lags.omitted += 1;
                continue;
            };
            for (key, stored) in &content.states {
                let start = stored.progress.start_offset();
                let partition = key.id.partition;
                let Some(topic) = image.topic_by_id(key.id.topic_id).filter(|_| 0 <= start) else {
                    continue;
                };
                if SERIES_MAX <= lags.shown.len() {
                    lags.omitted += 1;
                    continue;
                }
                let led = self.replicas.partition_by_id(topic.id, partition);
                let lag = PartitionLag {
                    topic: Arc::clone(&topic.name),
                    partition,
                    committed: start + stored.progress.finished(),
                    end: led.ok().and_then(|it| it.latest_offset()),
                };
                lags.shown
                    .push((Arc::clone(&key.group), lag, stored.given_up as u64));
            }
        }
        lags
    }
}

impl ShareLags {
    /// The lag of all share groups.
    pub(crate) fn total(&self, image: &MetadataImage) -> Figure {
        let shown = self.shown.iter().map(|(_, lag, _)| lag);
        crate::coordinator::lag::total(shown, image).at_least_if(0 < self.omitted)
    }

    /// All partitions that are shown, so that the caller can fill in missing ends.
    pub(crate) fn partitions_mut(&mut self) -> impl Iterator<Item = &mut PartitionLag> {
        self.shown.iter_mut().map(|(_, lag, _)| lag)
    }
}

impl Collector for ShareLags {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let unknown = self.shown.iter().filter(|(_, lag, _)| lag.end.is_none());
        encode_gauge(
            &mut encoder,
            "odradek_share_group_lag_omitted",
            "Share partitions whose lag is not shown: too many, or no answer from the leader",
            (self.omitted + unknown.count()) as u64,
        )?;
        if self.shown.is_empty() {
            return Ok(());
        }
        let mut family = encoder.encode_descriptor(
            "odradek_share_group_lag",
            "Records that a share group has neither acknowledged nor archived",
            None,
            MetricType::Gauge,
        )?;
        for (group, lag, _) in &self.shown {
            let Some(records) = lag.records() else {
                continue;
            };
            ConstGauge::new(records).encode(family.encode_family(&labels(group, lag))?)?;
        }
        let mut family = encoder.encode_descriptor(
            "odradek_share_group_given_up_records",
            "Records that were rejected or reached the delivery limit, since the last offset reset",
            None,
            MetricType::Counter,
        )?;
        for (group, lag, given_up) in &self.shown {
            ConstCounter::new(*given_up).encode(family.encode_family(&labels(group, lag))?)?;
        }
        Ok(())
    }
}

fn labels(group: &str, lag: &PartitionLag) -> [(&'static str, String); 3] {
    let partition = lag.partition.to_string();
    let labels = [
        ("group", group),
        ("topic", &*lag.topic),
        ("partition", &*partition),
    ];
    labels.map(|(name, value)| (name, value.to_owned()))
}
