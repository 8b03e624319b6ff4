//! Reconciles the mirrors of a cluster when they or the cluster change, and refreshes their lag.
//!
//! A cluster without KafkaMirrors is asked only once, for mirrors whose resources were deleted. The
//! operator works without the CRD and without the permission to read it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use kube::ResourceExt;
use tokio::time::{Instant, interval};

use super::{Scope, agenda::Agenda, attempt::attempt, store::Cache, telemetry::Metrics};
use crate::{
    brokers::Brokers,
    cluster::{Context, model::names::Names},
    crd::{cluster::KafkaCluster, mirror::KafkaMirror},
    kubernetes::stored::Stored,
    mirror::{self, MirrorError},
    topic::resources::Key,
};

/// The longest time until a change of a resource, or the end of a promotion, is noticed.
const INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two readings of the lag and of the Secrets.
const REFRESH: Duration = Duration::from_secs(10);

/// Reconciles mirrors. Runs until it is dropped.
pub(super) async fn reconcile_all<B: Brokers>(
    scope: &Scope,
    context: &Context<B>,
    clusters: &Cache<KafkaCluster>,
    metrics: &Metrics,
) {
    if !clusters.wait_until_synced().await {
        return;
    }
    let (mirrors, mut events) = Cache::of_optional_kind(&scope.managed(), &context.client);
    let mut agenda = Agenda::default();
    let mut versions = BTreeMap::<Key, Version>::new();
    let mut ticks = interval(INTERVAL);
    let mut at_work = FuturesUnordered::new();
    loop {
        tokio::select! {
            event = events.next() => if event.is_none() {
                return;
            },
            Some(ended) = at_work.next() => {
                let (key, pause): (Key, Option<Duration>) = ended;
                agenda.end(&key);
                if let Some(pause) = pause {
                    agenda.add(key, Instant::now() + pause);
                }
            }
            now = ticks.tick() => {
                let mut groups = groups(context, clusters, &mirrors);
                let present = groups.iter().map(|(key, it)| (key.clone(), it.version()));
                let earlier = std::mem::replace(&mut versions, present.collect());
                // A group that is gone runs a last time, which clears its metrics.
                for key in earlier.keys().chain(versions.keys()) {
                    if earlier.get(key) != versions.get(key) {
                        agenda.add(key.clone(), now);
                    }
                }
                for key in agenda.begin(now) {
                    let group = groups.remove(&key).unwrap_or_default();
                    at_work.push(group.run(key, context, metrics));
                }
            }
        }
    }
}

/// A cluster with its KafkaMirrors. Either may be missing.
#[derive(Default)]
struct Group {
    cluster: Option<Arc<KafkaCluster>>,
    is_serving: bool,
    mirrors: Vec<Arc<Stored<KafkaMirror>>>,
}

/// Whether the brokers serve, and the generation of each resource by its UID.
type Version = (bool, BTreeMap<Option<String>, Option<i64>>);

/// Groups the KafkaMirrors by cluster. Resources that are being deleted count as deleted.
fn groups<B>(
    context: &Context<B>,
    clusters: &Cache<KafkaCluster>,
    mirrors: &Cache<Stored<KafkaMirror>>,
) -> BTreeMap<Key, Group> {
    let coverages = [clusters.coverage(), mirrors.coverage()];
    let mut clusters = clusters.state();
    let mut mirrors = mirrors.state();
    clusters.retain(|it| it.metadata.deletion_timestamp.is_none());
    mirrors.retain(|it| it.metadata.deletion_timestamp.is_none());
    let mut groups = BTreeMap::<Key, Group>::new();
    for cluster in clusters {
        let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        let group = groups.entry(key).or_default();
        group.is_serving = cluster
            .status
            .as_ref()
            .is_some_and(|it| 0 < it.ready_replicas)
            && context.keyring.get(&cluster).is_some();
        group.cluster = Some(cluster);
    }
    for mirror in mirrors {
        let cluster = mirror.spec["cluster"].as_str().unwrap_or_default();
        let key = (mirror.namespace().unwrap_or_default(), cluster.to_owned());
        groups.entry(key).or_default().mirrors.push(mirror);
    }
    // With an incomplete list, resources would seem to be deleted.
    groups.retain(|(namespace, _), _| coverages.iter().all(|it| it.includes(namespace)));
    groups
}

impl Group {
    fn version(&self) -> Version {
        let mirrors = self.mirrors.iter().map(|it| &it.metadata);
        let all = mirrors.chain(self.cluster.iter().map(|it| &it.metadata));
        (
            self.is_serving,
            all.map(|it| (it.uid.clone(), it.generation)).collect(),
        )
    }

    /// Returns the pause before the next reconciliation; `None` if only a change needs one.
    async fn run<B: Brokers>(
        self,
        key: Key,
        context: &Context<B>,
        metrics: &Metrics,
    ) -> (Key, Option<Duration>) {
        let (namespace, name) = &key;
        let cluster = match self.cluster.as_deref() {
            None => Err(MirrorError::NoCluster(name.clone())),
            Some(it) if it.spec.paused => Err(MirrorError::ClusterPaused(name.clone())),
            Some(_) if !self.is_serving => Err(MirrorError::NoBrokers(name.clone())),
            Some(cluster) => Ok(cluster),
        };
        let work = Box::pin(async {
            let names = Names::new(name, namespace);
            let done = Box::pin(mirror::reconcile(context, &names, cluster, &self.mirrors)).await;
            metrics.show_stalled_mirrors(namespace, name, done.stalled);
            done.unreported.map_or(Ok(done.is_promoting), Err)
        });
        let pause = match attempt("KafkaMirror", &key, metrics, work).await {
            Ok(true) => Some(INTERVAL),
            Ok(false) if self.mirrors.is_empty() => None,
            _ => Some(REFRESH),
        };
        (key, pause)
    }
}
