//! The broker's metrics, for Prometheus.
//!
//! Metrics that also exist in Kafka have the names of the usual JMX exporter rules, such as
//! `kafka_server_brokertopicmetrics_bytesin_total`. All other names begin with `odradek_`. That
//! prefix is also used if the Kafka name breaks Prometheus' rules (a unit of milliseconds, a gauge
//! that ends in `_count`). The labels here have a fixed set of values (APIs, error codes,
//! listeners), so clients cannot fill the memory or the scrape. Series by topic and by client have
//! limits: see `status/traffic.rs`.
//!
//! There are two kinds. *Counters and histograms* are created at the start, and requests only add
//! to them, without a lookup or an allocation. *Values* that a part of the broker knows anyway (the
//! length of a queue, the memory in use) are read for each scrape: see `gauge.rs`.

use std::{
    fmt,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use odradek_protocol::{api_key::ApiKey, error_code::ErrorCode};
use odradek_storage::cleaner::Cleaned;
use prometheus_client::{
    encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric},
    metrics::{
        counter::Counter,
        family::{Family, MetricConstructor},
        gauge::{ConstGauge, Gauge},
        histogram::Histogram,
        info::Info,
    },
    registry::Registry,
};
use tokio::time::Instant;

use super::{
    crl_metrics::CrlMetrics,
    percentiles::Percentiles,
    record_deletions::RecordDeletions,
    traffic::{ClientKey, TopicKey, Traffic, TrafficTable},
};

/// Upper bounds of the duration histograms, in seconds. The buckets are dense for responses from
/// the page cache. The last ones cover the longest wait of a fetch or a flush.
const DURATION_BUCKETS: [f64; 13] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0,
];

/// The counters and histograms of a broker, shared by all threads.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Indexed by API key; see [`Metrics::request`].
    requests: Box<[RequestMetrics]>,
    /// For APIs that are not advertised. Never shown.
    unlisted: RequestMetrics,
    errors: Family<ErrorLabels, Counter>,
    connections: Family<ListenerLabels, Gauge>,
    connections_refused: Family<RefusalLabels, Counter>,
    authentication_failures: Family<ListenerLabels, Counter>,
    certificate_expiry: Family<ListenerLabels, Gauge>,
    pub(crate) crls: CrlMetrics,
    token_keys: Family<ListenerLabels, Gauge>,
    group_refusals: Family<GroupRefusalLabels, Counter>,
    denials: Family<DenialLabels, Counter>,
    /// The durations of the latest produce requests.
    pub(crate) recent_produces: Arc<Percentiles>,
    pub(crate) produces: Progress,
    /// The total of all topics.
    pub(crate) traffic: Traffic,
    pub(crate) topics: TrafficTable<TopicKey>,
    pub(crate) clients: TrafficTable<ClientKey>,
    pub(crate) record_deletions: RecordDeletions,
    /// Bytes of record batches copied from the leaders of other partitions.
    pub(crate) replication_bytes_in: Counter,
    /// Bytes of record batches sent to followers.
    pub(crate) replication_bytes_out: Counter,
    /// Records that this broker has dropped because of an unclean election.
    pub(crate) unclean_election_lost_records: Counter,
    /// Bytes that the scrub has verified.
    pub(crate) scrubbed_bytes: Counter,
    /// Scrubs of all logs.
    pub(crate) scrubs: Counter,
    /// Repairs by the scrub.
    pub(crate) scrub_repairs: Counter,
    /// ISR shrinks that this broker requested.
    pub(crate) isr_shrinks: Counter,
    /// ISR expansions that this broker requested.
    pub(crate) isr_expands: Counter,
    /// Produce requests of which at least one partition failed.
    pub(crate) produce_requests_failed: Counter,
    /// Fetch requests of which at least one partition failed.
    pub(crate) fetch_requests_failed: Counter,
    log_flush_duration: Histogram,
    cleaner_runs: Counter,
    cleaner_bytes_before: Counter,
    cleaner_bytes_after: Counter,
    cleaner_last_run_seconds: Gauge<f64, AtomicU64>,
    cleaner_last_run_ms: Gauge,
    /// Passes of compaction that failed.
    pub(crate) cleaner_failures: Counter,
    /// Rebalances of consumer groups that have ended, with any result.
    pub(crate) group_rebalances: Counter,
    /// Records that share groups got again.
    pub(crate) share_redeliveries: Counter,
    /// Dead letters written.
    pub(crate) share_dead_letters: Counter,
    /// Dead letters that lack the copy which their group asks for.
    pub(crate) share_dead_letters_without_copy: Counter,
    /// Failed attempts to write dead letters.
    pub(crate) share_dead_letter_failures: Counter,
}

/// The metrics of one API.
#[derive(Debug, Clone)]
pub(crate) struct RequestMetrics {
    count: Counter,
    duration: Histogram,
    /// Only Produce has this.
    recent: Option<Arc<Percentiles>>,
}

/// Counts the requests of one API for the watchdog.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(crate) started: Counter,
    /// Includes failed and cancelled requests.
    pub(crate) ended: Counter,
    /// Requests that succeeded at least in part.
    pub(crate) succeeded: Counter,
}

/// A request ends when this value is dropped.
#[derive(Debug)]
pub(crate) struct InFlight<'a>(&'a Progress);

impl Progress {
    pub(crate) fn start(&self) -> InFlight<'_> {
        self.started.inc();
        InFlight(self)
    }
}

impl InFlight<'_> {
    pub(crate) fn succeed(self) {
        self.0.succeeded.inc();
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.ended.inc();
    }
}

/// Why a connection was closed before its first request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// `max.connections` was reached.
    TooMany,
    /// `max.connections.per.ip` was reached.
    TooManyFromOneAddress,
    /// The quota `connection_creation_rate` of the address was exceeded.
    TooOften,
    /// The process has no file descriptor left.
    NoDescriptor,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    request: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ErrorLabels {
    request: &'static str,
    /// Kafka's error code.
    error: i16,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ListenerLabels {
    listener: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct GroupRefusalLabels {
    listener: String,
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DenialLabels {
    operation: &'static str,
    resource_type: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RefusalLabels {
    reason: &'static str,
}

#[derive(Clone)]
struct Durations;

impl MetricConstructor<Histogram> for Durations {
    fn new_metric(&self) -> Histogram {
        Histogram::new(DURATION_BUCKETS)
    }
}

impl Metrics {
    /// Creates the metrics and enters them into `registry`. `advertised` are the APIs that clients
    /// can call.
    pub(crate) fn new(
        registry: &mut Registry,
        advertised: impl IntoIterator<Item = ApiKey>,
    ) -> Self {
        register_build(registry);
        let crls = CrlMetrics::new(registry);
        let mut add = Adder(registry);
        let metrics = Self {
            unlisted: RequestMetrics::unlisted(),
            recent_produces: Arc::default(),
            requests: Box::default(),
            errors: add.metric(
                "kafka_network_requestmetrics_errors",
                "Responses by API and Kafka error code, counted per partition if a response has \
                 several partitions",
            ),
            connections: add.metric("odradek_connections", "Open connections"),
            connections_refused: add.metric(
                "odradek_connections_refused",
                "New connections that the broker refused",
            ),
            authentication_failures: add.metric(
                "odradek_authentication_failures",
                "Failed client authentications, by TLS or SASL",
            ),
            certificate_expiry: add.metric(
                "odradek_certificate_expiry_seconds",
                "Expiry time of the listener's certificate or of its intermediate CA, in seconds since 1970",
            ),
            crls,
            token_keys: add.metric(
                "odradek_oauth_keys",
                "Keys of the identity provider. Without any, the listener refuses all tokens",
            ),
            group_refusals: add.metric(
                "odradek_oauth_group_refusals",
                "Tokens that were refused because of their groups",
            ),
            denials: add.metric(
                "odradek_authorization_denials",
                "Client operations that were denied",
            ),
            produces: Progress::default(),
            traffic: Traffic::default(),
            topics: TrafficTable::new(Instant::now()),
            clients: TrafficTable::new(Instant::now()),
            record_deletions: RecordDeletions::default(),
            replication_bytes_in: add.metric(
                "kafka_server_brokertopicmetrics_replicationbytesin",
                "Bytes of record batches copied from other leaders",
            ),
            replication_bytes_out: add.metric(
                "kafka_server_brokertopicmetrics_replicationbytesout",
                "Bytes of record batches sent to followers",
            ),
            unclean_election_lost_records: add.metric(
                "odradek_unclean_election_lost_records",
                "Records that this broker has dropped because of an unclean election",
            ),
            scrubbed_bytes: add.metric(
                "odradek_log_scrub_bytes",
                "Bytes of records that the scrub has verified",
            ),
            scrubs: add.metric("odradek_log_scrub_passes", "Completed scrubs of all logs"),
            scrub_repairs: add.metric(
                "odradek_log_scrub_repairs",
                "Corrupt ranges and lost segment files that the scrub replaces from other replicas",
            ),
            isr_shrinks: add.metric(
                "kafka_server_replicamanager_isrshrinks",
                "Removals of a slow replica from an in-sync set",
            ),
            isr_expands: add.metric(
                "kafka_server_replicamanager_isrexpands",
                "Additions of a replica to an in-sync set",
            ),
            produce_requests_failed: add.metric(
                "kafka_server_brokertopicmetrics_failedproducerequests",
                "Produce requests that failed for at least one partition",
            ),
            fetch_requests_failed: add.metric(
                "kafka_server_brokertopicmetrics_failedfetchrequests",
                "Fetch requests that failed for at least one partition",
            ),
            log_flush_duration: add.histogram(
                "odradek_log_flush_duration_seconds",
                "Time of one flush of a partition's log to the disk",
            ),
            cleaner_runs: add.metric(
                "odradek_log_cleaner_runs",
                "Successful compaction passes over a log",
            ),
            cleaner_bytes_before: add.metric(
                "odradek_log_cleaner_before_bytes",
                "Bytes of the compacted segments before compaction",
            ),
            cleaner_bytes_after: add.metric(
                "odradek_log_cleaner_after_bytes",
                "Bytes of the compacted segments after compaction",
            ),
            cleaner_last_run_seconds: add.metric(
                "odradek_log_cleaner_last_run_seconds",
                "Duration of the last compaction pass",
            ),
            cleaner_last_run_ms: add.metric(
                "odradek_log_cleaner_last_run_ms",
                "Duration of the last compaction pass, in milliseconds",
            ),
            cleaner_failures: add.metric(
                "odradek_log_cleaner_failures",
                "Failed compaction passes over a log",
            ),
            share_redeliveries: add.metric(
                "odradek_share_redeliveries",
                "Records that share groups got again",
            ),
            share_dead_letters: add.metric("odradek_share_dead_letters", "Dead letters written"),
            share_dead_letters_without_copy: add.metric(
                "odradek_share_dead_letters_without_copy",
                "Dead letters whose record was deleted, corrupt or too large to copy",
            ),
            share_dead_letter_failures: add.metric(
                "odradek_share_dead_letter_failures",
                "Failed attempts to write dead letters",
            ),
            group_rebalances: add
                .metric("odradek_group_rebalances", "Rebalances of consumer groups"),
        };
        metrics.with_requests(registry, advertised)
    }

    fn with_requests(
        self,
        registry: &mut Registry,
        advertised: impl IntoIterator<Item = ApiKey>,
    ) -> Self {
        let counts: Family<RequestLabels, Counter> =
            Adder(registry).metric("kafka_network_requestmetrics_requests", "Requests received");
        let durations = Family::<RequestLabels, Histogram, _>::new_with_constructor(Durations);
        registry.register(
            "odradek_request_duration_seconds",
            "Time from the last byte of a request to the first byte of its answer",
            durations.clone(),
        );
        let mut requests = Vec::<RequestMetrics>::new();
        for key in advertised {
            let labels = RequestLabels {
                request: key.name(),
            };
            let index = usize::from(key.number().cast_unsigned());
            requests.resize(requests.len().max(index + 1), self.unlisted.clone());
            if let Some(slot) = requests.get_mut(index) {
                slot.count = counts.get_or_create_owned(&labels);
                slot.duration = durations.get_or_create_owned(&labels);
                slot.recent = (key == ApiKey::Produce).then(|| Arc::clone(&self.recent_produces));
            }
        }
        Self {
            requests: requests.into(),
            ..self
        }
    }

    /// The counters of one API.
    pub(crate) fn request(&self, api: ApiKey) -> &RequestMetrics {
        let index = usize::from(api.number().cast_unsigned());
        self.requests.get(index).unwrap_or(&self.unlisted)
    }

    /// Counts one error code in a response. Not for the hot path: it looks up the labels.
    pub(crate) fn error(&self, api: ApiKey, error: ErrorCode) {
        let labels = ErrorLabels {
            request: api.name(),
            error: error.number(),
        };
        self.errors.get_or_create(&labels).inc();
    }

    /// The gauge of a listener's open connections. The listener updates it.
    pub(crate) fn connections(&self, listener: &str) -> Gauge {
        self.connections.get_or_create_owned(&ListenerLabels {
            listener: listener.to_owned(),
        })
    }

    /// The gauge of the expiry time of a listener's certificate. The listener updates it.
    pub(crate) fn certificate_expiry(&self, listener: &str) -> Gauge {
        self.certificate_expiry
            .get_or_create_owned(&ListenerLabels {
                listener: listener.to_owned(),
            })
    }

    /// The gauge of the keys with which a listener verifies tokens. The listener updates it.
    pub(crate) fn token_keys(&self, listener: &str) -> Gauge {
        let listener = listener.to_owned();
        self.token_keys
            .get_or_create_owned(&ListenerLabels { listener })
    }

    /// Removes that gauge of a listener without OAUTHBEARER.
    pub(crate) fn forget_token_keys(&self, listener: &str) {
        let listener = listener.to_owned();
        self.token_keys.remove(&ListenerLabels { listener });
    }

    /// Removes the gauges of a closed listener, so that no alert fires for it.
    pub(crate) fn forget_listener(&self, listener: &str) {
        self.forget_token_keys(listener);
        self.crls.forget(listener);
        let listener = listener.to_owned();
        self.certificate_expiry.remove(&ListenerLabels { listener });
    }

    /// Counts an operation that the authorizer denied.
    pub(crate) fn denied(&self, operation: &'static str, resource_type: &'static str) {
        let labels = DenialLabels {
            operation,
            resource_type,
        };
        self.denials.get_or_create(&labels).inc();
    }

    /// Counts a token that was refused because of its groups.
    pub(crate) fn groups_refused(&self, listener: &str, reason: &'static str) {
        let listener = listener.to_owned();
        let labels = GroupRefusalLabels { listener, reason };
        self.group_refusals.get_or_create(&labels).inc();
    }

    /// Counts a failed authentication.
    pub(crate) fn authentication_failed(&self, listener: &str) {
        let labels = ListenerLabels {
            listener: listener.to_owned(),
        };
        self.authentication_failures.get_or_create(&labels).inc();
    }

    /// Counts a connection that was closed on arrival.
    pub(crate) fn connection_refused(&self, refusal: Refusal) {
        let reason = match refusal {
            Refusal::TooMany => "max_connections",
            Refusal::TooManyFromOneAddress => "max_connections_per_ip",
            Refusal::TooOften => "connection_creation_rate",
            Refusal::NoDescriptor => "no_descriptor",
        };
        self.connections_refused
            .get_or_create(&RefusalLabels { reason })
            .inc();
    }

    /// Records one compaction pass over a log.
    pub(crate) fn log_cleaned(&self, cleaned: &Cleaned, took: Duration) {
        self.cleaner_runs.inc();
        self.cleaner_bytes_before.inc_by(cleaned.bytes_before);
        self.cleaner_bytes_after.inc_by(cleaned.bytes_after);
        self.cleaner_last_run_seconds.set(took.as_secs_f64());
        self.cleaner_last_run_ms.set(took.as_millis() as i64);
    }

    /// Records the duration of one log flush.
    pub(crate) fn log_flushed(&self, took: Duration) {
        self.log_flush_duration.observe(took.as_secs_f64());
    }
}

impl RequestMetrics {
    fn unlisted() -> Self {
        Self {
            count: Counter::default(),
            duration: Durations.new_metric(),
            recent: None,
        }
    }

    /// Counts a request when it has arrived.
    pub(crate) fn received(&self) {
        self.count.inc();
    }

    /// Records the time until the response.
    pub(crate) fn answered(&self, took: Duration) {
        self.duration.observe(took.as_secs_f64());
        if let Some(recent) = &self.recent {
            recent.add(took);
        }
    }
}

/// Registers a metric and returns it.
struct Adder<'a>(&'a mut Registry);

impl Adder<'_> {
    fn metric<M>(&mut self, name: &str, help: &str) -> M
    where
        M: prometheus_client::registry::Metric + Default + Clone,
    {
        let metric = M::default();
        self.0.register(name, help, metric.clone());
        metric
    }

    fn histogram(&mut self, name: &str, help: &str) -> Histogram {
        let metric = Durations.new_metric();
        self.0.register(name, help, metric.clone());
        metric
    }
}

fn register_build(registry: &mut Registry) {
    let version = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
    registry.register("odradek_build", "The running version", version);
}

/// Encodes a gauge whose value is read at the time of the scrape.
pub(crate) fn encode_gauge(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: u64,
) -> fmt::Result {
    let gauge = ConstGauge::new(value);
    let metric = encoder.encode_descriptor(name, help, None, gauge.metric_type())?;
    gauge.encode(metric)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use prometheus_client::encoding::text::encode;

    use super::*;

    fn scrape(registry: &Registry) -> String {
        let mut text = String::new();
        encode(&mut text, registry).unwrap();
        text
    }

    #[test]
    fn requests_are_counted_by_api_under_kafkas_names() {
        let mut registry = Registry::default();
        let metrics = Metrics::new(&mut registry, [ApiKey::Produce, ApiKey::Fetch]);
        metrics.request(ApiKey::Produce).received();
        metrics
            .request(ApiKey::Produce)
            .answered(Duration::from_micros(700));
        metrics.request(ApiKey::JoinGroup).received();
        metrics.replication_bytes_in.inc_by(1000);
        metrics.error(ApiKey::Fetch, ErrorCode::UnknownTopicOrPartition);
        metrics.connections("PLAINTEXT").inc();
        metrics.connection_refused(Refusal::TooMany);
        metrics.log_flushed(Duration::from_millis(2));

        let text = scrape(&registry);
        for line in [
            "kafka_network_requestmetrics_requests_total{request=\"Produce\"} 1",
            "kafka_network_requestmetrics_requests_total{request=\"Fetch\"} 0",
            "kafka_network_requestmetrics_errors_total{request=\"Fetch\",error=\"3\"} 1",
            "odradek_request_duration_seconds_bucket{le=\"0.0005\",request=\"Produce\"} 0",
            "odradek_request_duration_seconds_bucket{le=\"0.001\",request=\"Produce\"} 1",
            "kafka_server_brokertopicmetrics_replicationbytesin_total 1000",
            "odradek_connections{listener=\"PLAINTEXT\"} 1",
            "odradek_connections_refused_total{reason=\"max_connections\"} 1",
            "odradek_log_flush_duration_seconds_count 1",
        ] {
            assert!(
                text.lines().any(|found| found == line),
                "{line} is not in\n{text}"
            );
        }
        assert!(!text.contains("JoinGroup"), "{text}");
    }
}
