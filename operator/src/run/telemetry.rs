//! The operator's log, metrics and health.

use std::{
    collections::HashSet,
    fmt,
    future::Future,
    net::{AddrParseError, SocketAddr},
    str::FromStr,
    sync::Arc,
    time::Duration,
};

use axum::{Router, extract::State, http::header, routing::get};
use kube::ResourceExt;
use parking_lot::Mutex;
use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::{Registry, Unit},
};
use tokio::net::TcpListener;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{
    Layer as _, filter::Targets, layer::SubscriberExt as _, util::SubscriberInitExt as _,
};

use crate::{
    crd::{
        cluster::KafkaCluster,
        conditions::{ConditionStatus, READY},
        connect::KafkaConnect,
        connector::KafkaConnector,
    },
    kubernetes::stored::Stored,
};

/// Starts the log, as JSON on standard error. A stuck reader does not stall the operator.
pub fn log() {
    let lines = tracing_subscriber::fmt::layer()
        .json()
        .with_writer(odradek_log_queue::queue());
    tracing_subscriber::registry()
        .with(lines.with_filter(logged()))
        .init();
    std::panic::set_hook(Box::new(|info| {
        tracing::error!(target: "panic", parent: None, "{info}");
    }));
}

/// The filter of the log. The client library logs every HTTP status of 500 or above as an error,
/// also the `503` of a broker that is starting. The operator logs real errors itself.
fn logged() -> Targets {
    Targets::new()
        .with_default(LevelFilter::INFO)
        .with_target("kube_client::client::builder", LevelFilter::OFF)
}

const METRICS_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The upper limits of the buckets for the duration of a reconciliation, in seconds.
const BUCKETS: [f64; 8] = [0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0];

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Reconciled {
    kind: &'static str,
    result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfKind {
    kind: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfNamespace {
    namespace: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfCondition {
    namespace: String,
    name: String,
    condition: String,
    reason: String,
}

/// Counts reconciliations, and shows the conditions of clusters.
#[derive(Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
    reconciliations: Family<Reconciled, Counter>,
    duration: Family<OfKind, Histogram, fn() -> Histogram>,
    failing: Family<OfKind, Gauge>,
    stalled_topics: Family<[(&'static str, String); 2], Gauge>,
    stalled_mirrors: Family<[(&'static str, String); 2], Gauge>,
    connect_ready: Family<[(&'static str, String); 3], Gauge>,
    failed_tasks: Family<[(&'static str, String); 2], Gauge>,
    conditions: Family<OfCondition, Gauge>,
    watched: Family<OfNamespace, Gauge>,
    failing_names: Arc<Mutex<HashSet<(&'static str, String)>>>,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::with_prefix("odradek_operator");
        let reconciliations = Family::default();
        let duration = Family::new_with_constructor((|| Histogram::new(BUCKETS)) as fn() -> _);
        let failing = Family::default();
        registry.register(
            "reconciliations",
            "Reconciliations by kind of resource and result",
            reconciliations.clone(),
        );
        registry.register_with_unit(
            "reconciliation_duration",
            "How long reconciliations take",
            Unit::Seconds,
            duration.clone(),
        );
        registry.register(
            "failing_resources",
            "Resources whose last reconciliation failed. If this stays above 0, the operator is \
             stuck",
            failing.clone(),
        );
        let conditions = Family::default();
        registry.register(
            "cluster_condition",
            "1 if this condition of a KafkaCluster is true, otherwise 0",
            conditions.clone(),
        );
        let stalled_topics = Family::default();
        registry.register(
            "stalled_topics",
            "Stalled KafkaTopics of a KafkaCluster, which need manual action",
            stalled_topics.clone(),
        );
        let stalled_mirrors = Family::default();
        registry.register(
            "stalled_mirrors",
            "Stalled KafkaMirrors of a KafkaCluster, which need manual action",
            stalled_mirrors.clone(),
        );
        let connect_ready = Family::default();
        registry.register(
            "connect_ready",
            "1 if this KafkaConnect or KafkaConnector is Ready, otherwise 0",
            connect_ready.clone(),
        );
        let failed_tasks = Family::default();
        registry.register(
            "connector_failed_tasks",
            "Failed tasks of a KafkaConnector",
            failed_tasks.clone(),
        );
        let watched = Family::default();
        registry.register(
            "watched_namespace",
            "1 for each namespace whose KafkaClusters the leading operator has listed. A star means \
             all",
            watched.clone(),
        );
        Self {
            registry: Arc::new(registry),
            watched,
            connect_ready,
            failed_tasks,
            stalled_mirrors,
            stalled_topics,
            conditions,
            reconciliations,
            duration,
            failing,
            failing_names: Arc::default(),
        }
    }
}

impl Metrics {
    /// Counts one reconciliation of the resource with this name.
    pub fn reconciled(&self, kind: &'static str, name: String, took: Duration, failed: bool) {
        let result = if failed { "failure" } else { "success" };
        self.reconciliations
            .get_or_create(&Reconciled { kind, result })
            .inc();
        self.duration
            .get_or_create(&OfKind { kind })
            .observe(took.as_secs_f64());
        self.note_failing(kind, name, failed);
    }

    /// Notes that a resource is gone, so that its last failure no longer counts.
    pub fn forget(&self, kind: &'static str, (namespace, name): &(String, String)) {
        self.note_failing(kind, format!("{namespace}/{name}"), false);
    }

    fn note_failing(&self, kind: &'static str, name: String, failed: bool) {
        let mut names = self.failing_names.lock();
        if failed {
            names.insert((kind, name));
        } else {
            names.remove(&(kind, name));
        }
        let failing = names.iter().filter(|(failing, _)| *failing == kind).count();
        self.failing
            .get_or_create(&OfKind { kind })
            .set(i64::try_from(failing).unwrap_or(i64::MAX));
    }

    /// Shows the conditions of these clusters, and of no others. [`Self::show_watched`] follows.
    pub fn show_conditions(&self, clusters: &[Arc<KafkaCluster>]) {
        self.watched.clear();
        self.conditions.clear();
        for cluster in clusters {
            for condition in cluster.status.iter().flat_map(|status| &status.conditions) {
                let labels = OfCondition {
                    namespace: cluster.namespace().unwrap_or_default(),
                    name: cluster.name_any(),
                    condition: condition.type_.clone(),
                    reason: condition.reason.clone(),
                };
                let holds = condition.status == ConditionStatus::True;
                self.conditions.get_or_create(&labels).set(holds.into());
            }
        }
    }

    /// Shows that the conditions of all clusters in this namespace, or in all, are shown.
    pub fn show_watched(&self, namespace: Option<&str>) {
        let namespace = namespace.unwrap_or("*").to_owned();
        self.watched
            .get_or_create(&OfNamespace { namespace })
            .set(1);
    }

    /// Shows how many KafkaTopics of a cluster are `Stalled`. Zero removes the series.
    pub fn show_stalled_topics(&self, namespace: &str, cluster: &str, topics: usize) {
        show_count(&self.stalled_topics, namespace, cluster, topics);
    }

    /// The same for its KafkaMirrors.
    pub fn show_stalled_mirrors(&self, namespace: &str, cluster: &str, mirrors: usize) {
        show_count(&self.stalled_mirrors, namespace, cluster, mirrors);
    }

    /// Shows the statuses of these resources, and of no others.
    pub fn show_connects(
        &self,
        connects: &[Arc<Stored<KafkaConnect>>],
        connectors: &[Arc<Stored<KafkaConnector>>],
    ) {
        self.connect_ready.clear();
        self.failed_tasks.clear();
        let connects = (connects.iter()).map(|it| ("KafkaConnect", &it.metadata, &it.status));
        let connectors = (connectors.iter()).map(|it| ("KafkaConnector", &it.metadata, &it.status));
        for (kind, metadata, status) in connects.chain(connectors) {
            let [namespace, name] =
                [&metadata.namespace, &metadata.name].map(|it| it.clone().unwrap_or_default());
            let items = |list: &str| status[list].as_array().into_iter().flatten();
            let failed = items("tasks").filter(|it| it["state"] == "Failed");
            show_count(&self.failed_tasks, &namespace, &name, failed.count());
            let is_ready =
                items("conditions").any(|it| it["type"] == READY && it["status"] == "True");
            let labels = [
                ("kind", kind.to_owned()),
                ("namespace", namespace),
                ("name", name),
            ];
            self.connect_ready
                .get_or_create(&labels)
                .set(is_ready.into());
        }
    }

    fn text(&self) -> String {
        let mut text = String::new();
        encode(&mut text, &self.registry).expect("text can always be appended to");
        text
    }
}

fn show_count(
    family: &Family<[(&'static str, String); 2], Gauge>,
    namespace: &str,
    cluster: &str,
    count: usize,
) {
    let labels = [
        ("namespace", namespace.to_owned()),
        ("name", cluster.to_owned()),
    ];
    if count == 0 {
        family.remove(&labels);
    } else {
        family.get_or_create(&labels).set(count as i64);
    }
}

/// The address to listen on. If there are several, the first one that works on this machine is
/// used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen(Vec<SocketAddr>);

impl FromStr for Listen {
    type Err = AddrParseError;

    /// Reads `address:port`, or `:port` for every address, of IPv6 and IPv4.
    fn from_str(text: &str) -> Result<Self, AddrParseError> {
        let addresses = if text.starts_with(':') {
            vec![format!("[::]{text}"), format!("0.0.0.0{text}")]
        } else {
            vec![text.to_owned()]
        };
        let addresses = addresses.iter().map(|address| address.parse());
        addresses.collect::<Result<_, _>>().map(Self)
    }
}

impl fmt::Display for Listen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&addresses.join(" or "))
    }
}

/// Answers `/livez` and `/metrics` until `stop` is done.
pub async fn serve(
    listen: &Listen,
    metrics: Metrics,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let listener = TcpListener::bind(&listen.0[..]).await?;
    let metrics_text = |State(metrics): State<Metrics>| async move {
        ([(header::CONTENT_TYPE, METRICS_TYPE)], metrics.text())
    };
    let routes = Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/metrics", get(metrics_text))
        .with_state(metrics);
    axum::serve(listener, routes)
        .with_graceful_shutdown(stop)
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_an_address_ipv6_comes_first_and_ipv4_will_do() {
        let parse = |text: &str| text.parse().map(|Listen(addresses)| addresses);
        let every = ["[::]:8080", "0.0.0.0:8080"].map(|it| it.parse().unwrap());
        assert_eq!(parse(":8080"), Ok(every.to_vec()));
        assert_eq!(
            parse("127.0.0.1:1"),
            Ok(vec!["127.0.0.1:1".parse().unwrap()])
        );
        assert!(parse("8080").is_err());
    }

    #[test]
    fn a_broker_that_is_starting_is_no_error_in_the_log() {
        let is_logged = |target| logged().would_enable(target, &tracing::Level::ERROR);
        assert!(is_logged("odradek_operator::run"));
        assert!(is_logged("kube_client::client"));
        assert!(!is_logged("kube_client::client::builder"));
    }

    #[test]
    fn a_resource_counts_as_failing_until_it_succeeds() {
        let metrics = Metrics::default();
        let took = Duration::from_millis(20);
        for (name, failed) in [("a", true), ("b", true), ("a", false)] {
            metrics.reconciled("KafkaCluster", name.to_owned(), took, failed);
        }
        metrics.show_watched(None);
        let text = metrics.text();
        for line in [
            "odradek_operator_watched_namespace{namespace=\"*\"} 1",
            "odradek_operator_failing_resources{kind=\"KafkaCluster\"} 1",
            "odradek_operator_reconciliations_total{kind=\"KafkaCluster\",result=\"failure\"} 2",
            "odradek_operator_reconciliation_duration_seconds_count{kind=\"KafkaCluster\"} 3",
        ] {
            assert!(text.contains(line), "{line} is not in {text}");
        }
    }
}
