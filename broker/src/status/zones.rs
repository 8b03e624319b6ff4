//! The traffic between racks: its series in `/metrics`, and the document of `/v1/zones`.
//!
//! **Invariant:** a broker without a rack reports no figure, because a zero would be a guess.
//!
//! **Bound:** `metrics.topics.max` and [`DOCUMENT_TOPICS_MAX`]. The totals include all topics.

use std::{cmp::Reverse, collections::BTreeMap, fmt, mem, sync::Arc, time::Duration};

use axum::{Json, Router, routing::get};
use odradek_admin_api::zones::{
    CauseRates, RackRates, RelayRates, RelayStatus, TopicZones, ZonesStatus,
};
use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};

use super::{Observed, traffic};
use crate::{
    api::context::Services,
    telemetry::traffic::{ByCause, Cause, Counts, TopicKey, Usage},
};

/// The console asks each broker every few seconds.
const DOCUMENT_TOPICS_MAX: usize = 200;

/// The broker's totals before the previous and before the current window of the topics' table.
#[derive(Debug, Default)]
pub(crate) struct EarlierTotals(Mutex<[(Counts, RelayStatus); 2]>);

impl EarlierTotals {
    /// Begins the next window.
    pub(super) fn advance(&self, services: &Services) {
        let totals = (services.metrics.traffic.counts(), services.relay.status());
        let mut windows = self.0.lock();
        let [previous, current] = &mut *windows;
        *previous = mem::replace(current, totals);
    }
}

pub(super) fn routes(observed: Arc<Observed>) -> Router {
    let zones = move || async move { Json(document(&observed)) };
    Router::new().route("/v1/zones", get(zones))
}

pub(crate) fn document(observed: &Observed) -> ZonesStatus {
    let services = &observed.services;
    let (counts_before, relay_before) = observed.earlier_totals.0.lock()[0].clone();
    let period = services.metrics.topics.recent_since().elapsed();
    let period = period.max(Duration::from_secs(1));
    let seconds = period.as_secs_f64();
    let recent = services.metrics.traffic.counts().since(counts_before);
    let has_rack = services.config.rack.is_some();
    let mut topics = costliest(services);
    topics.retain(|it| has_rack && it.recent != Counts::default());
    let shown = topics.iter().take(DOCUMENT_TOPICS_MAX);
    let relay = relay_status(observed);
    ZonesStatus {
        node_id: services.config.node_id.0,
        rack: services.config.rack.clone(),
        period_ms: period.as_millis() as u64,
        rates: has_rack.then(|| rack_rates(recent, seconds)),
        topics: shown.map(|it| describe(services, it, seconds)).collect(),
        topics_omitted: topics.len().saturating_sub(DOCUMENT_TOPICS_MAX),
        relay_rates: relay_rates(&relay, &relay_before, seconds),
        relay,
    }
}

pub(super) fn relay_status(observed: &Observed) -> RelayStatus {
    let mut relay = observed.services.relay.status();
    let messages = relay.problems.iter_mut().map(|it| &mut it.message);
    for text in messages.chain(&mut relay.url).chain(&mut relay.problem) {
        *text = observed.shown(text);
    }
    relay
}

/// The existing topics, by their recent bytes between racks. Among equals, the busiest is first.
fn costliest(services: &Services) -> Vec<Usage<TopicKey>> {
    let mut topics = traffic::topics(services);
    topics.sort_by_key(|it| Reverse(it.recent.cross_rack.iter().sum::<u64>()));
    topics
}

fn describe(services: &Services, usage: &Usage<TopicKey>, seconds: f64) -> TopicZones {
    let name = &*usage.key.0;
    let image = services.metadata.image();
    let configs = image.configs.of_topic(name);
    let is_relayed = services.replicas.is_relayed(&image, name);
    let racks = configs.get("leader.racks").map_or("", |it| &**it);
    let racks = racks.split(',').map(str::trim).filter(|it| !it.is_empty());
    TopicZones {
        topic: name.to_owned(),
        replication_path: if is_relayed { "bucket" } else { "direct" }.to_owned(),
        leader_racks: racks.map(str::to_owned).collect(),
        rates: rack_rates(usage.recent, seconds),
    }
}

fn rack_rates(counts: Counts, seconds: f64) -> RackRates {
    let rates = |bytes: ByCause| CauseRates {
        replication: bytes[Cause::Replication as usize] as f64 / seconds,
        producer: bytes[Cause::Producer as usize] as f64 / seconds,
        consumer: bytes[Cause::Consumer as usize] as f64 / seconds,
    };
    RackRates {
        cross_rack: rates(counts.cross_rack),
        unknown_rack: rates(counts.unknown_rack),
    }
}

fn relay_rates(now: &RelayStatus, before: &RelayStatus, seconds: f64) -> RelayRates {
    let rate = |now: u64, before: u64| now.saturating_sub(before) as f64 / seconds;
    let rates = |now: &BTreeMap<String, u64>, before: &BTreeMap<String, u64>| {
        let each = now.iter().map(|(key, count)| {
            let earlier = before.get(key).copied().unwrap_or(0);
            (key.clone(), rate(*count, earlier))
        });
        each.collect::<BTreeMap<_, _>>()
    };
    RelayRates {
        uploaded_bytes: rate(now.uploaded_bytes, before.uploaded_bytes),
        downloaded_bytes: rate(now.downloaded_bytes, before.downloaded_bytes),
        requests: rates(&now.requests, &before.requests),
        failed_requests: rates(&now.failed_requests, &before.failed_requests),
        direct_bytes: rates(&now.direct_bytes, &before.direct_bytes),
    }
}

/// Shows the series to Prometheus.
#[derive(Debug)]
pub(super) struct ZoneMetrics(pub(super) Arc<Services>);

impl Collector for ZoneMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let services = &self.0;
        if services.config.rack.is_none() {
            return Ok(());
        }
        let mut family = encoder.encode_descriptor(
            "odradek_relay_saturated_producer",
            "1 for up to 20 producers whose partitions go directly, with the setting to raise",
            None,
            MetricType::Gauge,
        )?;
        for it in &services.relay.status().saturated_producers {
            let labels = [("client_id", &*it.client_id), ("setting", &*it.setting)];
            ConstGauge::new(1_i64).encode(family.encode_family(&labels)?)?;
        }
        let mut topics = costliest(services);
        topics.truncate(services.config.monitoring.topics_max);
        let total = services.metrics.traffic.counts();
        let family = encoder.encode_descriptor(
            "odradek_cross_rack_bytes",
            "Bytes of record batches from producers, or to followers and consumers, in another \
             rack. The series without a topic are the totals. Needs broker.rack",
            None,
            MetricType::Counter,
        )?;
        by_cause(family, total, &topics, |it| it.cross_rack)?;
        let family = encoder.encode_descriptor(
            "odradek_unknown_rack_bytes",
            "Bytes of record batches from producers, or to followers and consumers, whose rack is \
             unknown. The series without a topic are the totals. Needs broker.rack",
            None,
            MetricType::Counter,
        )?;
        by_cause(family, total, &topics, |it| it.unknown_rack)
    }
}

/// A topic has a series only for the causes that it has had bytes of.
fn by_cause(
    mut family: MetricEncoder<'_>,
    total: Counts,
    topics: &[Usage<TopicKey>],
    values: fn(Counts) -> ByCause,
) -> fmt::Result {
    for (cause, name) in [
        (Cause::Replication, "replication"),
        (Cause::Producer, "producer"),
        (Cause::Consumer, "consumer"),
    ] {
        let bytes = |counts: Counts| values(counts)[cause as usize];
        ConstCounter::new(bytes(total)).encode(family.encode_family(&[("cause", name)])?)?;
        for topic in topics.iter().filter(|it| 0 < bytes(it.total)) {
            let labels = [("topic", &*topic.key.0), ("cause", name)];
            ConstCounter::new(bytes(topic.total)).encode(family.encode_family(&labels)?)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rates_of_the_relay_leave_out_earlier_requests() {
        let status = |requests: &[(&str, u64)]| RelayStatus {
            requests: requests.iter().map(|it| (it.0.to_owned(), it.1)).collect(),
            ..RelayStatus::default()
        };
        let now = status(&[("get", 60), ("put", 1120)]);
        let rates = relay_rates(&now, &status(&[("put", 1000)]), 30.0);
        let expected = [("get".to_owned(), 2.0), ("put".to_owned(), 4.0)];
        assert_eq!(rates.requests, BTreeMap::from(expected));
    }
}
