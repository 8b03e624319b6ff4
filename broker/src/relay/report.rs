//! The metrics, the warnings and the admin API status of the [relay](super), which replicates
//! records between racks through object storage.
//!
//! Records that *bypass* the relay go *directly* in fetch responses, and cost cross-zone traffic.
//! This file counts their bytes by [reason](Bypass), and reports each reason that needs an operator
//! as a *problem*. Each such byte is counted once, by the broker that decided on the bypass. So the
//! broker that shows a problem is the one to look at.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use odradek_admin_api::{
    RelayStatus,
    zones::{RelayProblem, SaturatedProducer},
};
use odradek_config::Config;
use odradek_replication::relay::Bypass;
use odradek_tier::store::StoreError;
use parking_lot::Mutex;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};
use tokio::time::{Instant, timeout};

use crate::telemetry::traffic::ClientKey;

/// A problem is shown for this long after it last occurred, and is logged once in this time.
const PROBLEM_DURATION: Duration = Duration::from_mins(1);

/// The status lists at most this many saturated producers, whose throughput the relay's latency
/// limits.
const SATURATED_MAX: usize = 20;

/// A kind of request to the store.
#[derive(Debug, Clone, Copy)]
pub(super) enum Operation {
    Put,
    Get,
    Delete,
    List,
}

/// The labels of [`Operation`], in its order.
const OPERATIONS: [&str; 4] = ["put", "get", "delete", "list"];

/// The metric label of each reason, and its description if an operator should act.
const fn describe(reason: Bypass) -> (&'static str, Option<&'static str>) {
    match reason {
        Bypass::LowTraffic => ("low_traffic", None),
        Bypass::CatchingUp => ("catching_up", None),
        Bypass::HandOver => ("hand_over", None),
        Bypass::Upload => ("upload", Some("uploads fail or are late")),
        Bypass::Download => ("download", Some("downloads fail or are late")),
        Bypass::Saturation => ("backlog", Some("a producer waits too long for the bucket")),
        Bypass::Deletion => (
            "deletion",
            Some("relay objects cannot be listed or deleted"),
        ),
        Bypass::NoBucket => (
            "no_bucket",
            Some("this broker has no bucket: set tier.relay.url"),
        ),
        Bypass::NoRack => ("no_rack", Some("this broker has no rack: set broker.rack")),
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DirectionLabels {
    direction: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    operation: &'static str,
    result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: &'static str,
}

const UPLOAD: DirectionLabels = DirectionLabels {
    direction: "upload",
};
const DOWNLOAD: DirectionLabels = DirectionLabels {
    direction: "download",
};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Report {
    config: Arc<Config>,
    relayed: Family<DirectionLabels, Counter>,
    requests: Family<RequestLabels, Counter>,
    direct: Family<ReasonLabels, Counter>,
    objects: Gauge,
    symptoms: Mutex<BTreeMap<Bypass, Symptoms>>,
    /// By client id: the producer config to raise, and when its partitions return to the relay.
    saturated: Mutex<BTreeMap<Arc<str>, (&'static str, Instant)>>,
}

/// For one reason: when records last went directly, the last error, and the last warning.
#[derive(Debug, Default)]
struct Symptoms {
    went_directly: Option<Instant>,
    cause: Option<(Instant, String)>,
    logged: Option<Instant>,
}

fn is_recent(at: Instant) -> bool {
    at.elapsed() < PROBLEM_DURATION
}

impl Symptoms {
    fn problem(&self, reason: Bypass) -> Option<RelayProblem> {
        let (name, Some(what)) = describe(reason) else {
            return None;
        };
        let cause = self.cause.as_ref().filter(|it| is_recent(it.0));
        let why = cause.map_or_else(|| what.to_owned(), |it| format!("{what}: {}", it.1));
        let falls_back = self.went_directly.is_some_and(is_recent);
        (falls_back || cause.is_some()).then(|| RelayProblem {
            reason: name.to_owned(),
            falls_back,
            message: if falls_back {
                format!("records go directly between racks, because {why}")
            } else {
                why
            },
        })
    }
}

/// Counts a request when it is dropped. A cancelled request counts as failed.
struct PendingRequest<'a>(&'a Report, RequestLabels);

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        self.0.requests.get_or_create(&self.1).inc();
    }
}

impl Report {
    pub(super) fn new(config: Arc<Config>, registry: &mut Registry) -> Self {
        let report = Self {
            config,
            relayed: Family::default(),
            requests: Family::default(),
            direct: Family::default(),
            objects: Gauge::default(),
            symptoms: Mutex::default(),
            saturated: Mutex::default(),
        };
        registry.register(
            "odradek_relay_bytes",
            "Bytes of records that were uploaded for followers, or downloaded as a follower",
            report.relayed.clone(),
        );
        registry.register(
            "odradek_relay_requests",
            "Requests of the relay to its store, without the retries within one time limit",
            report.requests.clone(),
        );
        registry.register(
            "odradek_relay_direct_bytes",
            "Bytes of relayed topics that this broker chose to send or fetch directly",
            report.direct.clone(),
        );
        registry.register(
            "odradek_relay_objects",
            "Relay objects that this broker has written and not yet deleted",
            report.objects.clone(),
        );
        report
    }

    /// Runs a request to the store, and counts it by operation and result.
    pub(super) async fn counted<T>(
        &self,
        operation: Operation,
        call: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let operation = OPERATIONS[operation as usize];
        let result = "failed";
        let mut pending = PendingRequest(self, RequestLabels { operation, result });
        call.await.inspect(|_| pending.1.result = "ok")
    }

    pub(super) fn count_uploaded(&self, bytes: usize) {
        let before = self.relayed.get_or_create(&UPLOAD).inc_by(bytes as u64);
        if before == 0 && self.config.relay.uses_backup_bucket {
            tracing::warn!("{}", odradek_admin_api::zones::BACKUP_BUCKET_WARNING);
        }
    }

    pub(super) fn count_downloaded(&self, bytes: usize) {
        self.relayed.get_or_create(&DOWNLOAD).inc_by(bytes as u64);
    }

    pub(super) fn count_objects(&self, count: usize) {
        self.objects.set(count as i64);
    }

    pub(crate) fn count_direct(&self, reason: Bypass, bytes: u64) {
        if 0 < bytes {
            let labels = ReasonLabels {
                reason: describe(reason).0,
            };
            self.direct.get_or_create(&labels).inc_by(bytes);
            self.note(reason, |it| it.went_directly = Some(Instant::now()));
        }
    }

    /// Reports a saturated producer, whose partitions go directly until `until`.
    pub(crate) fn note_saturated(&self, client_id: &str, setting: &'static str, until: Instant) {
        let client_id = ClientKey::new("", client_id).client_id;
        let mut saturated = self.saturated.lock();
        saturated.retain(|_, it| Instant::now() < it.1);
        if saturated.len() < SATURATED_MAX && !saturated.contains_key(&client_id) {
            tracing::warn!(%client_id, "a saturated producer bypasses the relay: raise {setting}");
            saturated.insert(client_id, (setting, until));
        } else if let Some(known) = saturated.get_mut(&client_id) {
            known.1 = known.1.max(until);
        }
    }

    /// Records the error that has caused a bypass, for the warning and the status.
    pub(super) fn note_error(&self, reason: Bypass, cause: &dyn fmt::Display) {
        let cause = self.masked(&cause.to_string());
        self.note(reason, |it| it.cause = Some((Instant::now(), cause)));
    }

    fn note(&self, reason: Bypass, change: impl FnOnce(&mut Symptoms)) {
        let mut all = self.symptoms.lock();
        let symptoms = all.entry(reason).or_default();
        change(symptoms);
        if !symptoms.logged.is_some_and(is_recent)
            && let Some(problem) = symptoms.problem(reason)
        {
            symptoms.logged = Some(Instant::now());
            drop(all);
            tracing::warn!("the relay has a problem: {}", problem.message);
        }
    }

    fn masked(&self, text: &str) -> String {
        self.config.settings.mask().apply(text).into_owned()
    }

    fn requests_with(&self, operation: &'static str, results: &[&'static str]) -> u64 {
        let counter = |&result| self.requests.get(&RequestLabels { operation, result });
        results.iter().filter_map(counter).map(|it| it.get()).sum()
    }

    /// The number of PUT and GET requests so far.
    pub(super) fn transfers(&self) -> u64 {
        ["put", "get"]
            .into_iter()
            .map(|it| self.requests_with(it, &["ok", "failed"]))
            .sum()
    }

    pub(super) fn status(&self, disagreement: Option<String>) -> RelayStatus {
        let bytes = |labels| self.relayed.get(labels).map_or(0, |it| it.get());
        let requests = |results| {
            OPERATIONS
                .map(|it| (it.to_owned(), self.requests_with(it, results)))
                .into()
        };
        let symptoms = self.symptoms.lock();
        let direct = symptoms.keys().filter_map(|reason| {
            let reason = describe(*reason).0;
            let bytes = self.direct.get(&ReasonLabels { reason })?.get();
            Some((reason.to_owned(), bytes))
        });
        let problems = symptoms.iter().filter_map(|(why, it)| it.problem(*why));
        let of_defaults = disagreement.map(|message| RelayProblem {
            reason: "default_path".to_owned(),
            falls_back: false,
            message,
        });
        let problems: Vec<_> = problems.chain(of_defaults).collect();
        let messages = problems.iter().map(|it| it.message.clone());
        let saturated = self.saturated.lock();
        let saturated = saturated.iter().filter(|(_, it)| Instant::now() < it.1);
        let saturated = saturated.map(|(client_id, it)| SaturatedProducer {
            client_id: client_id.to_string(),
            setting: it.0.to_owned(),
        });
        let store = self.config.relay.store.as_ref();
        RelayStatus {
            url: store.map(|it| self.masked(&it.url)),
            uploaded_bytes: bytes(&UPLOAD),
            downloaded_bytes: bytes(&DOWNLOAD),
            requests: requests(&["ok", "failed"]),
            failed_requests: requests(&["failed"]),
            direct_bytes: direct.collect(),
            objects: self.objects.get() as u64,
            problem: messages.reduce(|all, it| format!("{all}; {it}")),
            problems,
            saturated_producers: saturated.collect(),
            uses_backup_bucket: self.config.relay.uses_backup_bucket,
        }
    }
}

/// Fails a request to the store that takes longer than `limit`.
pub(super) async fn with_timeout<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    let late = |_| StoreError::Failed(format!("no answer within {} ms", limit.as_millis()));
    timeout(limit, call).await.map_err(late)?
}
