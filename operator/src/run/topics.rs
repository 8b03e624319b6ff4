//! Reconciles the topics of each cluster when their resources change, and at regular times.
//!
//! Several clusters are handled at the same time, each with a time limit.

use std::{pin::pin, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use kube::{
    ResourceExt,
    runtime::{
        WatchStreamExt,
        reflector::{ObjectRef, Store},
        watcher,
    },
};
use tokio::time::{Instant, sleep_until};

use super::{
    DEBOUNCE, Scope,
    agenda::Agenda,
    attempt::{attempt, waiting_for_brokers, waiting_for_cluster},
};
use crate::{
    brokers::Brokers,
    cluster::Context,
    crd::{
        cluster::KafkaCluster,
        conditions::{ConditionStatus, Progress, RECONCILING, STALLED},
        topic::KafkaTopic,
    },
    telemetry::Metrics,
    topic::{
        self, SyncError, Synced,
        resources::{Gone, Key, Resources},
    },
};

/// The pause before topics that wait for something are checked again.
const RETRY: Duration = Duration::from_secs(2);

/// The result for the topics of a cluster.
enum Outcome {
    /// The topics were reconciled. The value holds the remaining work.
    Done(Synced),
    /// The brokers are not ready yet.
    Waiting,
    /// The cluster is paused. Topics are deleted after the pause.
    Paused,
}

/// Reconciles topics. Runs until it is dropped.
pub(super) async fn look_after<B: Brokers>(
    scope: &Scope,
    context: &Context<B>,
    clusters: &Store<KafkaCluster>,
    metrics: &Metrics,
) {
    // Before the list of clusters is complete, every topic would seem to have no cluster.
    if clusters.wait_until_ready().await.is_err() {
        return;
    }
    let api = scope.api::<KafkaTopic>(&context.client);
    let events = watcher(api, watcher::Config::default()).default_backoff();
    let mut events = pin!(events);
    let mut resources = Resources::default();
    let mut agenda = Agenda::default();
    let mut at_work = FuturesUnordered::new();
    loop {
        let next = agenda.next();
        tokio::select! {
            event = events.next() => match event {
                Some(Ok(event)) => {
                    for cluster in resources.observe(event) {
                        agenda.add(cluster, Instant::now() + DEBOUNCE);
                    }
                }
                Some(Err(error)) => tracing::warn!("watch topics: {error}"),
                None => return,
            },
            Some(ended) = at_work.next() => {
                let (look, outcome): (Look, Outcome) = ended;
                agenda.end(&look.key);
                if let Outcome::Done(synced) = &outcome {
                    let mut done = look.gone;
                    done.retain(|gone| !synced.undeleted.contains(gone));
                    resources.forget(&done);
                }
                if resources.concern(&look.key) {
                    let pause = match outcome {
                        Outcome::Waiting | Outcome::Done(Synced { is_waiting: true, .. }) => RETRY,
                        Outcome::Done(_) | Outcome::Paused => topic::REFRESH,
                    };
                    agenda.add(look.key, Instant::now() + pause);
                }
            }
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                for key in agenda.begin(Instant::now()) {
                    let look = Look::new(key, clusters, &mut resources);
                    at_work.push(look.run(context, metrics));
                }
            }
        }
    }
}

/// One reconciliation of the topics of a cluster.
struct Look {
    key: Key,
    cluster: Option<Arc<KafkaCluster>>,
    topics: Vec<Arc<KafkaTopic>>,
    gone: Vec<Gone>,
}

impl Look {
    fn new(key: Key, clusters: &Store<KafkaCluster>, resources: &mut Resources) -> Self {
        let (namespace, name) = &key;
        let cluster = clusters.get(&ObjectRef::new(name).within(namespace));
        // A cluster that is being deleted counts as deleted.
        let cluster = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none());
        resources.meet(&key, cluster.as_ref().and_then(|cluster| cluster.uid()));
        Self {
            cluster,
            topics: resources.of(&key),
            gone: resources.gone(&key),
            key,
        }
    }

    async fn run<B: Brokers>(self, context: &Context<B>, metrics: &Metrics) -> (Self, Outcome) {
        let work = Box::pin(self.sync(context));
        let outcome = attempt("KafkaTopic", &self.key, metrics, work).await;
        let (namespace, name) = &self.key;
        let statuses = self.topics.iter().filter_map(|topic| topic.status.as_ref());
        let stalled = statuses
            .flat_map(|status| &status.conditions)
            .filter(|it| it.type_ == STALLED && it.status == ConditionStatus::True);
        metrics.show_stalled_topics(namespace, name, stalled.count());
        (self, outcome.unwrap_or(Outcome::Waiting))
    }

    async fn sync<B: Brokers>(&self, context: &Context<B>) -> Result<Outcome, SyncError> {
        let access = self.cluster.as_ref().and_then(|it| context.keyring.get(it));
        let sync = topic::Sync {
            client: &context.client,
            brokers: &context.brokers.with_access(access.clone()),
            recorder: &context.recorder,
            now: (context.now)(),
        };
        let topics: Vec<&KafkaTopic> = self.topics.iter().map(Arc::as_ref).collect();
        let name = &self.key.1;
        let progress = match self.cluster.as_deref() {
            None => waiting_for_cluster(name),
            Some(cluster) if cluster.spec.paused => return Ok(Outcome::Paused),
            Some(cluster) if !is_serving(cluster, &topics) => waiting_for_brokers(name),
            // The operator has just started, and has not read the cluster's Secrets yet.
            Some(_) if access.is_none() => return Ok(Outcome::Waiting),
            Some(cluster) => match sync.run(cluster, &topics, &self.gone).await {
                Ok(synced) => return Ok(Outcome::Done(synced)),
                Err(SyncError::Brokers(error)) => {
                    // Topics that are up to date keep their status.
                    let pending = topics.into_iter().filter(|topic| is_pending(topic));
                    let message = format!(
                        "the operator cannot ask the brokers of the KafkaCluster {name}: {error}"
                    );
                    let reason = "BrokersUnreachable";
                    let progress = Progress::Underway { reason, message };
                    sync.tell_all(&pending.collect::<Vec<_>>(), &progress)
                        .await?;
                    return Err(SyncError::Brokers(error));
                }
                Err(error) => return Err(error),
            },
        };
        sync.tell_all(&topics, &progress).await?;
        Ok(Outcome::Waiting)
    }
}

/// Whether the specification is not completely applied yet.
fn is_pending(topic: &KafkaTopic) -> bool {
    let Some(status) = &topic.status else {
        return true;
    };
    let mut conditions = status.conditions.iter();
    status.observed_generation != topic.metadata.generation
        || conditions.any(|it| it.type_ == RECONCILING && it.status == ConditionStatus::True)
}

/// Whether the brokers can be asked for these topics.
fn is_serving(cluster: &KafkaCluster, topics: &[&KafkaTopic]) -> bool {
    let status = cluster.status.as_ref();
    let (ready, all) = status.map_or((0, 0), |status| (status.ready_replicas, status.replicas));
    // In a new cluster the first ready broker alone cannot hold all replicas.
    let is_new = topics.iter().all(|topic| {
        let status = topic.status.as_ref();
        status.is_none_or(|status| status.topic_id.is_none())
    });
    0 < ready && (!is_new || ready == all)
}
