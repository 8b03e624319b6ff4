//! The lag of share groups, for Prometheus. The coordinator of the state reports it, so a group
//! without members has a lag too.

use std::{fmt, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};

use super::ShareStates;
use crate::{
    coordinator::lag::{PartitionLag, SERIES_MAX},
    telemetry::metrics::encode_gauge,
};

/// The lag of at most [`SERIES_MAX`] share partitions at one moment.
#[derive(Debug, Default)]
pub(crate) struct ShareLags {
    shown: Vec<(Arc<str>, PartitionLag)>,
    omitted: usize,
}

impl ShareStates {
    /// The lag of the share partitions that this broker coordinates.
    pub(crate) fn lags(&self) -> ShareLags {
        let (image, mut lags) = (self.metadata.image(), ShareLags::default());
        for shard in self.shards.all() {
            let Ok(content) = shard.active() else {
                continue;
            };
            for (key, stored) in &content.states {
                let (start, partition) = (stored.progress.start_offset(), key.id.partition);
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
                lags.shown.push((Arc::clone(&key.group), lag));
            }
        }
        lags
    }
}

impl ShareLags {
    /// All partitions that are shown, so that the caller can fill in missing ends.
    pub(crate) fn partitions_mut(&mut self) -> impl Iterator<Item = &mut PartitionLag> {
        self.shown.iter_mut().map(|(_, lag)| lag)
    }
}

impl Collector for ShareLags {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let unknown = self.shown.iter().filter(|(_, lag)| lag.end.is_none());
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
        for (group, lag) in &self.shown {
            let Some(records) = lag.records() else {
                continue;
            };
            let labels = [
                ("group", group.to_string()),
                ("topic", lag.topic.to_string()),
                ("partition", lag.partition.to_string()),
            ];
            ConstGauge::new(records).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
