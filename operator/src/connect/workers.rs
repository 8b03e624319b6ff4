//! The pods of a KafkaConnect, and whether their workers serve.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::{join_all, try_join_all};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use odradek_client::Address;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    error::Hindrance,
    names::REST_PORT,
    objects::CONTAINER,
    rest::{Connectors, Credentials, Rest, Transport},
    store::{Store, pods},
};

/// A worker is silent during a rebalance. It still counts as serving for this long.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// A worker that needs longer to start needs a person.
const START_MAX: SignedDuration = SignedDuration::from_mins(5);

/// The reasons of a waiting container that do not end by themselves.
const STUCK: [&str; 6] = [
    "CrashLoopBackOff",
    "CreateContainerConfigError",
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "RunContainerError",
];

/// The observations of earlier reconciliations.
#[derive(Debug, Default)]
pub struct Health {
    /// When each process of a worker last passed its health check.
    passed: BTreeMap<String, Instant>,
    /// The connectors that had failed before the present roll.
    pub(super) failed: BTreeSet<String>,
}

/// One pod.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Worker {
    pub(crate) pod: String,
    pub(super) uid: String,
    /// Whether it was made from the present template.
    pub(super) is_current: bool,
    pub(super) is_terminating: bool,
    /// Whether the kubelet finds its port open.
    pub(super) is_ready: bool,
    /// Whether it has passed the health check of this reconciliation.
    pub(super) is_healthy: bool,
    /// When its container started, if that runs.
    pub(crate) started: Option<Timestamp>,
    /// Whether that container follows one that has ended in the same pod.
    pub(crate) has_restarted: bool,
    /// `None` unless it serves.
    pub(crate) rest: Option<Rest>,
    /// Why it does not serve.
    pub(super) hindrance: Option<Hindrance>,
}

/// All pods that the StatefulSet asks for.
#[derive(Default)]
pub struct Workers {
    pub(crate) present: Vec<Worker>,
    /// The names of those that do not exist.
    pub(super) missing: Vec<String>,
    /// The connectors, and the worker that has listed them. `None` if no worker answers.
    pub(crate) listed: Option<(Connectors, Rest)>,
}

impl Worker {
    /// Tells a restarted container from its predecessor.
    pub(crate) fn process(&self) -> String {
        format!("{} {:?}", self.uid, self.started)
    }
}

impl Workers {
    pub(crate) fn serving(&self) -> impl Iterator<Item = (&Worker, &Rest)> {
        (self.present.iter()).filter_map(|it| Some((it, it.rest.as_ref()?)))
    }

    pub(super) async fn observe(
        store: &Store<'_>,
        set: &Value,
        transport: &Transport,
        health: &mut Health,
        now: Timestamp,
    ) -> Result<Self, Hindrance> {
        let secret = store.secret(&store.names.config()).await?;
        let credentials = secret.as_ref().and_then(Credentials::read);
        let replicas = set["spec"]["replicas"].as_i64().unwrap_or(0);
        let names = Vec::from_iter((0..replicas).map(|it| store.names.pod(it)));
        let kind = pods();
        let found = try_join_all(names.iter().map(|it| store.read(&kind, it))).await?;
        let mut workers = Self::default();
        let mut checks = Vec::new();
        for (name, pod) in names.into_iter().zip(found) {
            let owner = |pod: &Value| pod["metadata"]["ownerReferences"][0]["uid"].clone();
            let Some(pod) = pod.filter(|it| owner(it) == set["metadata"]["uid"]) else {
                workers.missing.push(name);
                continue;
            };
            let worker = read(name, &pod, set);
            let runs = worker.started.is_some() && !worker.is_terminating;
            let address = pod["status"]["podIP"].as_str().filter(|_| runs);
            let rest = address.zip(credentials.clone()).map(|(ip, tls)| {
                let host = store.names.host(&worker.pod);
                Rest::new(transport.clone(), tls, Address::new(ip, REST_PORT), host)
            });
            checks.push(async move {
                let checked = match &rest {
                    Some(rest) => rest.health().await.map_err(|it| it.message),
                    None => Err("it does not run".to_owned()),
                };
                (worker, pod, rest, checked)
            });
        }
        health.passed.retain(|_, at| at.elapsed() < SILENCE_MAX);
        for (mut worker, pod, rest, checked) in join_all(checks).await {
            worker.is_healthy = checked.is_ok();
            if worker.is_healthy {
                health.passed.insert(worker.process(), Instant::now());
            }
            worker.rest = rest.filter(|_| health.passed.contains_key(&worker.process()));
            let failure = checked.err().filter(|_| worker.rest.is_none());
            worker.hindrance = failure.map(|it| diagnose(&worker, &pod, &it, now));
            workers.present.push(worker);
        }
        workers.listed = workers.list().await;
        Ok(workers)
    }

    async fn list(&self) -> Option<(Connectors, Rest)> {
        let mut serving: Vec<_> = self.serving().collect();
        serving.sort_by_key(|(it, _)| !it.is_healthy);
        for (worker, rest) in serving.into_iter().take(2) {
            match rest.connectors().await {
                Ok(connectors) => return Some((connectors, rest.clone())),
                Err(error) => tracing::warn!(pod = worker.pod, error.status, "list connectors"),
            }
        }
        None
    }
}

fn read(name: String, pod: &Value, set: &Value) -> Worker {
    let metadata = &pod["metadata"];
    let mut containers = items(&pod["status"]["containerStatuses"]);
    let container = containers.find(|it| it["name"] == CONTAINER);
    let ready = condition(pod, "Ready");
    Worker {
        pod: name,
        uid: metadata["uid"].as_str().unwrap_or_default().to_owned(),
        is_current: is_observed(set)
            && metadata["labels"]["controller-revision-hash"] == set["status"]["updateRevision"],
        is_terminating: !metadata["deletionTimestamp"].is_null(),
        is_ready: ready.is_some_and(|it| it["status"] == "True"),
        is_healthy: false,
        started: container.and_then(|it| time(&it["state"]["running"]["startedAt"])),
        has_restarted: container.is_some_and(|it| it["restartCount"].as_i64() > Some(0)),
        rest: None,
        hindrance: None,
    }
}

/// Whether Kubernetes makes new pods from the present template.
pub(super) fn is_observed(set: &Value) -> bool {
    set["status"]["observedGeneration"] == set["metadata"]["generation"]
}

fn diagnose(worker: &Worker, pod: &Value, failure: &str, now: Timestamp) -> Hindrance {
    let name = &worker.pod;
    let text = |it: &Value| it.as_str().unwrap_or_default().to_owned();
    let statuses = ["initContainerStatuses", "containerStatuses"].map(|it| &pod["status"][it]);
    let stuck = statuses.into_iter().flat_map(items).find_map(|it| {
        let reason = text(&it["state"]["waiting"]["reason"]);
        // Between its crashes a container runs, or has just ended.
        let crashes = it["restartCount"].as_i64() >= Some(3)
            && time(&it["lastState"]["terminated"]["finishedAt"])
                .zip(time(&it["lastState"]["terminated"]["startedAt"]))
                .is_some_and(|(end, start)| end.duration_since(start) < START_MAX);
        let reason = STUCK.into_iter().find(|it| *it == reason);
        Some((it, reason.or_else(|| crashes.then_some(STUCK[0]))?))
    });
    if let Some((container, reason)) = stuck.filter(|_| !worker.is_terminating) {
        let container = text(&container["name"]);
        let message = format!(
            "the container {container} of {name} is in {reason}: see kubectl describe pod {name}, \
             and kubectl logs {name} --container {container}"
        );
        return Hindrance::permanent("WorkerFailing", message);
    }
    let unscheduled = condition(pod, "PodScheduled").filter(|it| it["status"] == "False");
    let since = time(&pod["metadata"]["deletionTimestamp"]).or(worker.started);
    let since = since.or_else(|| time(&pod["metadata"]["creationTimestamp"]));
    let is_late = since.is_some_and(|it| START_MAX < now.duration_since(it));
    let state = match unscheduled {
        Some(it) => format!("has no node: {}", text(&it["message"])),
        None if worker.is_terminating => "is stopping".to_owned(),
        None if is_late => format!("does not serve: {failure}. See kubectl logs {name}"),
        None => "is starting".to_owned(),
    };
    let message = format!("the worker {name} {state}");
    if is_late {
        return Hindrance::permanent("WorkerFailing", message);
    }
    Hindrance::temporary("WorkersStarting", message)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn condition<'a>(pod: &'a Value, type_: &str) -> Option<&'a Value> {
    items(&pod["status"]["conditions"]).find(|it| it["type"] == type_)
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}
