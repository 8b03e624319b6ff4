//! Reconciles the topics of each cluster when their resources or the cluster change, and at regular
//! times.
//!
//! Several clusters are handled at the same time, each with a time limit.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use kube::{
    ResourceExt,
    runtime::{WatchStreamExt, reflector::ObjectRef, watcher},
};
use parking_lot::Mutex;
use tokio::time::{Instant, interval, sleep_until};

use super::{
    DEBOUNCE, Scope,
    agenda::Agenda,
    attempt::{attempt, waiting_for_brokers, waiting_for_cluster},
    store::{Cache, ConstantBackoff, empty_without_crd},
    telemetry::Metrics,
    watches::{self, Coverage},
};
use crate::{
    brokers::Brokers,
    cluster::{Context, model::names::Names},
    crd::{
        admission::{Kind, admit},
        cluster::KafkaCluster,
        conditions::{ConditionStatus, Progress, RECONCILING, STALLED},
        topic::KafkaTopic,
    },
    kubernetes::stored::Stored,
    topic::{
        self, SyncError,
        declared::{Declared, Key},
        publish::Publisher,
        resources::Resources,
        state::State,
    },
};

/// The pause before topics that wait for something are checked again.
const RETRY: Duration = Duration::from_secs(2);

/// The longest time until a change of a cluster's specification is noticed.
const INTERVAL: Duration = Duration::from_secs(1);

/// Reconciles topics. Runs until it is dropped.
pub(super) async fn look_after<B: Brokers>(
    scope: &Scope,
    context: &Context<B>,
    clusters: &Cache<KafkaCluster>,
    metrics: &Metrics,
) {
    // Before the list of clusters is complete, every topic would seem to have no cluster.
    if !clusters.wait_until_synced().await {
        return;
    }
    let mut coverage = Coverage::new(&scope.served());
    let client = context.client.clone();
    let mut events = watches::merge(&scope.served(), move |scope| {
        let api = scope.api::<Stored<KafkaTopic>>(&client);
        let events = watcher(api, watcher::Config::default()).backoff(ConstantBackoff);
        events.flat_map(empty_without_crd).boxed()
    });
    let mut resources = Resources::default();
    let mut agenda = Agenda::default();
    let mut ticks = interval(INTERVAL);
    let mut at_work = FuturesUnordered::new();
    loop {
        let next = agenda.next().filter(|_| coverage.is_synced());
        tokio::select! {
            event = events.next() => {
                let Some((scope, event)) = event else { return };
                coverage.observe(&scope, &event);
                match event {
                    Ok(event) => {
                        let now = Instant::now();
                        for cluster in resources.observe_in(&|it| scope.covers(it), event, now) {
                            agenda.add(cluster, now + DEBOUNCE);
                        }
                    }
                    Err(error) => {
                        tracing::warn!("watch topics: {error}");
                        resources.interrupt();
                    }
                }
            }
            now = ticks.tick() => {
                for key in changed(clusters, &resources) {
                    agenda.add(key, now);
                }
            }
            Some(ended) = at_work.next() => {
                let (look, pause): (Look, Duration) = ended;
                agenda.end(&look.key);
                if look.cluster.is_some() || !look.topics.is_empty() {
                    agenda.add(look.key, Instant::now() + pause);
                }
            }
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                for key in agenda.begin(Instant::now()) {
                    let look = Look::new(key, clusters, &mut resources, coverage.clone());
                    at_work.push(look.run(clusters.coverage(), context, metrics));
                }
            }
        }
    }
}

/// The clusters with a change that concerns their topics.
fn changed(clusters: &Cache<KafkaCluster>, resources: &Resources) -> Vec<Key> {
    let changed = clusters.state().into_iter().filter_map(|cluster| {
        let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        let is_news =
            cluster.metadata.deletion_timestamp.is_none() && resources.is_outdated(&key, &cluster);
        is_news.then_some(key)
    });
    changed.collect()
}

/// One reconciliation of the topics of a cluster.
struct Look {
    key: Key,
    cluster: Option<Arc<KafkaCluster>>,
    topics: Vec<Arc<Declared>>,
    state: Arc<Mutex<State>>,
    /// The namespaces whose KafkaTopics are known.
    coverage: Coverage,
}

impl Look {
    fn new(
        key: Key,
        clusters: &Cache<KafkaCluster>,
        resources: &mut Resources,
        coverage: Coverage,
    ) -> Self {
        let (namespace, name) = &key;
        let cluster = clusters.get(&ObjectRef::new(name).within(namespace));
        // A cluster that is being deleted counts as deleted.
        let cluster = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none());
        let state = resources.meet(&key, cluster.as_ref());
        Self {
            cluster,
            topics: resources.of(&key),
            state,
            key,
            coverage,
        }
    }

    /// Returns the pause before the next reconciliation.
    async fn run<B: Brokers>(
        self,
        clusters: Coverage,
        context: &Context<B>,
        metrics: &Metrics,
    ) -> (Self, Duration) {
        let mut admitted = Vec::new();
        let mut refusals = Vec::new();
        for topic in self.topics.iter().map(Arc::as_ref) {
            match self.admit(&clusters, topic) {
                Ok(()) => admitted.push(topic),
                Err(refusal) => refusals.push((topic, refusal)),
            }
        }
        let publisher = Publisher {
            client: &context.client,
            recorder: &context.recorder,
            now: (context.now)(),
        };
        let work = Box::pin(async {
            let sync = self.sync(context, publisher, &admitted);
            let (outcome, excluded) = tokio::join!(sync, publisher.exclude(refusals));
            excluded.and(outcome)
        });
        let outcome = attempt("KafkaTopic", &self.key, metrics, work).await;
        let (namespace, name) = &self.key;
        let statuses = admitted.iter().filter_map(|it| it.resource.status.as_ref());
        let stalled = statuses
            .flat_map(|status| &status.conditions)
            .filter(|it| it.type_ == STALLED && it.status == ConditionStatus::True);
        metrics.show_stalled_topics(namespace, name, stalled.count());
        let pause = outcome.unwrap_or_else(|_| self.retry());
        (self, pause)
    }

    /// The pause while the brokers cannot be asked. Without KafkaTopics nobody waits for them.
    fn retry(&self) -> Duration {
        if self.topics.is_empty() {
            super::RETRY
        } else {
            RETRY
        }
    }

    /// Decides whether a resource may use the cluster.
    fn admit(&self, clusters: &Coverage, topic: &Declared) -> Result<(), Progress> {
        clusters.require(&self.key.0)?;
        let cluster = self.cluster.as_deref();
        admit(Kind::Topic, topic.namespace(), &self.key, cluster)
    }

    async fn sync<B: Brokers>(
        &self,
        context: &Context<B>,
        publisher: Publisher<'_>,
        topics: &[&Declared],
    ) -> Result<Duration, SyncError> {
        let (namespace, name) = &self.key;
        // Topics that are up to date keep their status during a pause or a failure.
        let pending: Vec<_> = topics.iter().copied().filter(|it| is_pending(it)).collect();
        let Some(cluster) = self.cluster.as_deref() else {
            let told = publisher.tell_all(topics, &waiting_for_cluster(name)).await;
            return told.map(|()| topic::REFRESH);
        };
        let access = context.keyring.get(cluster);
        let wait = if cluster.spec.paused {
            Some((&pending[..], paused(name), topic::REFRESH))
        } else if !is_serving(cluster, topics) {
            Some((topics, waiting_for_brokers(name), self.retry()))
        } else if access.is_none() {
            // The operator has not read the cluster's Secrets yet, or they are corrupt.
            Some((&pending[..], waiting_for_brokers(name), RETRY))
        } else {
            None
        };
        let is_hidden = |it: &str| {
            !self.coverage.includes(it) && admit(Kind::Topic, it, &self.key, Some(cluster)).is_ok()
        };
        let sync = topic::Sync {
            cluster,
            resources: topics,
            is_hidden: &is_hidden,
            brokers: &context.brokers.with_access(access),
            bootstrap: &Names::new(name, namespace).bootstrap_host(),
            state: &self.state,
            publisher,
        };
        let sooner = |pause: Duration, due_in: Option<Duration>| pause.min(due_in.unwrap_or(pause));
        if let Some((waiting, progress, pause)) = wait {
            let told = publisher.tell_all(waiting, &progress).await;
            return Ok(sooner(pause, told.and(sync.defer().await)?));
        }
        let error = match Box::pin(sync.run()).await {
            Ok(synced) if synced.is_waiting => return Ok(RETRY),
            Ok(synced) => return Ok(sooner(topic::REFRESH, synced.due_in)),
            Err(error) => error,
        };
        let (reason, message) = match &error {
            SyncError::Brokers(error) => (
                "BrokersUnreachable",
                format!("the operator cannot ask the brokers of the KafkaCluster {name}: {error}"),
            ),
            SyncError::ReadOwners(_) | SyncError::ReadDeletions(_) | SyncError::ReadMirrors(_) => {
                ("RequestFailed", error.to_string())
            }
            _ => return Err(error),
        };
        let progress = Progress::Underway { reason, message };
        publisher.tell_all(&pending, &progress).await?;
        Err(error)
    }
}

fn paused(name: &str) -> Progress {
    Progress::Stalled {
        reason: PAUSED,
        message: format!(
            "the KafkaCluster {name} is paused, so this specification is not applied: set the \
             cluster's spec.paused to false"
        ),
        serving: false,
    }
}

const PAUSED: &str = "ClusterPaused";

/// Whether the specification is not completely applied yet, although it has no known mistake.
fn is_pending(topic: &Declared) -> bool {
    let Some(status) = &topic.resource.status else {
        return true;
    };
    let mut conditions = status.conditions.iter();
    status.observed_generation != topic.resource.metadata.generation
        || status.waiting_since.is_some()
        || conditions.any(|it| {
            it.type_ == RECONCILING && it.status == ConditionStatus::True
                || [PAUSED, "NamespaceNotAllowed"].contains(&it.reason.as_str())
        })
}

/// Whether the brokers can be asked for these topics.
fn is_serving(cluster: &KafkaCluster, topics: &[&Declared]) -> bool {
    let status = cluster.status.as_ref();
    let (ready, all) = status.map_or((0, 0), |status| (status.ready_replicas, status.replicas));
    // In a new cluster the first ready broker alone cannot hold all replicas.
    let is_new = !topics.is_empty() && topics.iter().all(|topic| topic.topic_id().is_none());
    0 < ready && (!is_new || ready == all)
}
