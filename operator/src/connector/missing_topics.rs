//! Finds the source tasks that wait for a topic that does not exist.
//!
//! Connect's producer waits for ever, and the REST API calls its task running. Only the worker's
//! log tells: the producer asks the brokers about once a second, and warns about each answer.
//!
//! Invariant: the log changes only a status, never a connector.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::join_all;
use k8s_openapi::{
    api::core::v1::Pod,
    jiff::{SignedDuration, Timestamp},
};
use kube::{Api, api::LogParams};
use tokio::time::{Instant, timeout};

use super::{config::is_sink, copies::Copies};
use crate::{
    connect::{
        CONTAINER,
        error::Hindrance,
        rest::{Connector, Connectors, Instance},
        store::Store,
        workers::Workers,
    },
    crd::connector::RunState,
};

/// The age of the oldest line that is read. A status outlasts its cause by up to this time.
const WINDOW_S: i64 = 15;
/// A topic that the brokers are creating is missing for less than this.
const WAIT_MIN: SignedDuration = SignedDuration::from_secs(5);
/// Reconciliations are more frequent than this while a connector changes.
const INTERVAL: Duration = Duration::from_secs(5);
/// The limits for one worker, whose kubelet may hang, and whose plugins may log every record.
const READ_MAX: Duration = Duration::from_secs(2);
const BYTES_MAX: i64 = 1 << 20;
const TOPIC_BYTES_MAX: usize = 249;

/// The findings of the last look at the logs.
#[derive(Debug, Default)]
pub(super) struct MissingTopics {
    read: Option<Instant>,
    /// A topic for each client id.
    by_producer: BTreeMap<String, String>,
}

impl MissingTopics {
    /// Reads the logs of the workers with source tasks. One that cannot be read shows nothing.
    pub(super) async fn refresh(
        &mut self,
        store: &Store<'_>,
        workers: &Workers,
        listed: &Connectors,
    ) {
        if self.read.is_some_and(|it| it.elapsed() < INTERVAL) {
            return;
        }
        let tasks = listed.values().flat_map(running_source_tasks);
        let busy: BTreeSet<_> = tasks.filter_map(Instance::pod).collect();
        let api = Api::<Pod>::namespaced(store.client.clone(), &store.names.namespace);
        let parameters = LogParams {
            container: Some(CONTAINER.to_owned()),
            since_seconds: Some(WINDOW_S),
            limit_bytes: Some(BYTES_MAX),
            timestamps: true,
            ..LogParams::default()
        };
        let mut reads = Vec::new();
        for (worker, _) in workers.serving() {
            if busy.contains(worker.pod.as_str()) {
                reads.push(timeout(READ_MAX, api.logs(&worker.pod, &parameters)));
            }
        }
        let logs = join_all(reads).await;
        self.read = Some(Instant::now());
        self.by_producer.clear();
        for log in logs.into_iter().flatten() {
            match log {
                Ok(log) => self.by_producer.extend(awaited(&log)),
                Err(error) => tracing::debug!("read the log of a worker: {error}"),
            }
        }
    }

    /// The name of the topic may come from a Secret.
    pub(super) fn hindrance(
        &self,
        name: &str,
        connector: &Connector,
        copies: &Copies,
    ) -> Option<Hindrance> {
        let (id, topic) = running_source_tasks(connector).find_map(|Instance { id, .. }| {
            let producer = format!("connector-producer-{name}-{id}");
            Some((id, self.by_producer.get(&producer)?))
        })?;
        let message = format!(
            "task {id} copies nothing, because the topic {} does not exist: create it, or set \
             topic.creation.* in spec.config. The task then continues",
            copies.redact(topic)
        );
        (copies.can_redact(connector)).then(|| Hindrance::missing("WaitingForTopic", message))
    }
}

fn running_source_tasks(connector: &Connector) -> impl Iterator<Item = &Instance> {
    let is_source = !is_sink(&connector.info.config);
    let tasks = connector.status.tasks.iter();
    tasks.filter(move |it| is_source && it.state() == RunState::Running)
}

/// The client ids that have missed a topic for [`WAIT_MIN`], each with one such topic.
fn awaited(log: &str) -> BTreeMap<String, String> {
    let mut since = BTreeMap::new();
    let mut awaited = BTreeMap::new();
    for (at, producer, errors) in log.lines().filter_map(warning) {
        let errors = errors.split(", ");
        let topics = errors.filter_map(|it| it.strip_suffix("=UNKNOWN_TOPIC_OR_PARTITION"));
        for topic in topics.filter(|it| it.len() <= TOPIC_BYTES_MAX) {
            if WAIT_MIN <= at.duration_since(*since.entry((producer, topic)).or_insert(at)) {
                awaited.insert(producer.to_owned(), topic.to_owned());
            }
        }
    }
    awaited
}

/// The kubelet's time, the client id, and the errors by topic. The words between them differ
/// between versions of Kafka.
fn warning(line: &str) -> Option<(Timestamp, &str, &str)> {
    let (time, rest) = line.split_once(' ')?;
    let (_, rest) = rest.split_once("[Producer clientId=")?;
    let (producer, rest) = rest.split_once([',', ']'])?;
    let (_, rest) = rest.split_once(" : {")?;
    Some((time.parse().ok()?, producer, rest.split_once('}')?.0))
}
