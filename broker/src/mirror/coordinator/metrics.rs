//! The Prometheus metrics of the mirrors that this broker coordinates, from their last periodic
//! status.
//!
//! **Bound:** each lag metric has at most `metrics.topics.max` series for a mirror, for the topics
//! with the highest lag.

use std::{fmt, sync::Arc};

use odradek_protocol::messages::mirror::{MirrorTopicStatus, state};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, MetricEncoder},
    metrics::MetricType,
};

use super::{context::Sample, service::Coordinators, status::late_offsets};

const STATES: [(i8, &str); 9] = [
    (state::UNKNOWN, "Unknown"),
    (state::COPYING, "Copying"),
    (state::IN_SYNC, "InSync"),
    (state::PAUSED, "Paused"),
    (state::PROMOTING, "Promoting"),
    (state::PROMOTED, "Promoted"),
    (state::FAILED, "Failed"),
    (state::SKIPPED, "Skipped"),
    (state::OUTGOING, "Outgoing"),
];

/// Encodes the metrics at each scrape.
#[derive(Debug)]
pub(crate) struct MirrorMetrics {
    pub(crate) coordinators: Arc<Coordinators>,
    pub(crate) topics_max: usize,
}

impl Collector for MirrorMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let samples = self.coordinators.samples();
        if samples.is_empty() {
            return Ok(());
        }
        encode_mirrors(&mut encoder, &samples)?;
        encode_states(&mut encoder, &samples)?;
        encode_lags(&mut encoder, &samples, self.topics_max)
    }
}

fn encode_mirrors(encoder: &mut DescriptorEncoder<'_>, samples: &[Arc<Sample>]) -> fmt::Result {
    let family = encoder.encode_descriptor(
        "odradek_mirror_source_up",
        "1 if the source answers. Only the coordinator of a mirror has its metrics",
        None,
        MetricType::Gauge,
    )?;
    by_mirror(family, samples, |it| it.is_source_up.into())?;
    let family = encoder.encode_descriptor(
        "odradek_mirror_paused",
        "1 if the mirror is paused",
        None,
        MetricType::Gauge,
    )?;
    by_mirror(family, samples, |it| it.status.is_paused.into())?;
    let family = encoder.encode_descriptor(
        "odradek_mirror_problems",
        "Problems in the status of the mirror and of its topics",
        None,
        MetricType::Gauge,
    )?;
    by_mirror(family, samples, |it| {
        it.status.problems.len() + sum(it, |it| it.problems.len())
    })?;
    let family = encoder.encode_descriptor(
        "odradek_mirror_failed_partitions",
        "Partitions that are not copied any further",
        None,
        MetricType::Gauge,
    )?;
    by_mirror(family, samples, |it| it.failed_partitions)?;
    let family = encoder.encode_descriptor(
        "odradek_mirror_promotion_blockers",
        "Conditions that promotions wait for",
        None,
        MetricType::Gauge,
    )?;
    by_mirror(family, samples, |it| sum(it, |it| it.blockers.len()))?;
    let family = encoder.encode_descriptor(
        "odradek_mirror_late_records",
        "Offsets that the source has got after a planned promotion",
        None,
        MetricType::Gauge,
    )?;
    by_mirror(family, samples, |it| {
        sum(it, |it| late_offsets(it) as usize)
    })
}

fn sum(sample: &Sample, value: fn(&MirrorTopicStatus) -> usize) -> usize {
    sample.status.topics.iter().map(value).sum()
}

fn by_mirror(
    mut family: MetricEncoder<'_>,
    samples: &[Arc<Sample>],
    value: fn(&Sample) -> usize,
) -> fmt::Result {
    for sample in samples {
        let labels = [("mirror", sample.status.name.as_str())];
        family
            .encode_family(&labels)?
            .encode_gauge(&(value(sample) as i64))?;
    }
    Ok(())
}

fn encode_states(encoder: &mut DescriptorEncoder<'_>, samples: &[Arc<Sample>]) -> fmt::Result {
    let mut family = encoder.encode_descriptor(
        "odradek_mirror_topics",
        "Topics of the mirror in each state",
        None,
        MetricType::Gauge,
    )?;
    for status in samples.iter().map(|it| &it.status) {
        for (number, name) in STATES {
            let count = status.topics.iter().filter(|it| it.state == number).count() as i64;
            let labels = [("mirror", status.name.as_str()), ("state", name)];
            family.encode_family(&labels)?.encode_gauge(&count)?;
        }
    }
    Ok(())
}

fn encode_lags(
    encoder: &mut DescriptorEncoder<'_>,
    samples: &[Arc<Sample>],
    topics_max: usize,
) -> fmt::Result {
    let family = encoder.encode_descriptor(
        "odradek_mirror_lag_records",
        "Offsets that the copy lacks; absent while that is unknown",
        None,
        MetricType::Gauge,
    )?;
    by_topic(family, samples, topics_max, |topic, _| {
        (0 <= topic.lag).then_some(topic.lag as f64)
    })?;
    let family = encoder.encode_descriptor(
        "odradek_mirror_lag_seconds",
        "Time since the copy had all records of the source; it grows during an outage",
        None,
        MetricType::Gauge,
    )?;
    by_topic(family, samples, topics_max, |_, seconds| seconds)
}

fn by_topic(
    mut family: MetricEncoder<'_>,
    samples: &[Arc<Sample>],
    topics_max: usize,
    value: fn(&MirrorTopicStatus, Option<f64>) -> Option<f64>,
) -> fmt::Result {
    for sample in samples {
        let known = sample
            .status
            .topics
            .iter()
            .zip(&sample.lags)
            .filter_map(|(topic, lag)| {
                Some((
                    topic.name.as_str(),
                    value(topic, lag.map(|it| it.as_secs_f64()))?,
                ))
            });
        let mut lags: Vec<_> = known.collect();
        lags.sort_by(|a, b| b.1.total_cmp(&a.1));
        // The alerts need the highest lag, even if series by topic are turned off.
        for (topic, lag) in lags.into_iter().take(topics_max.max(1)) {
            let labels = [("mirror", sample.status.name.as_str()), ("topic", topic)];
            family.encode_family(&labels)?.encode_gauge(&lag)?;
        }
    }
    Ok(())
}
