//! Reconciles each KafkaConnect with its KafkaConnectors when they change, and at regular times.
//!
//! The operator works without their CRDs.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{
    StreamExt,
    stream::{self, FuturesUnordered},
};
use kube::{ResourceExt, runtime::reflector::ObjectRef};
use serde::Deserialize;
use tokio::time::{Instant, interval};

use super::{Scope, agenda::Agenda, attempt::attempt, store::Cache, telemetry::Metrics};
use crate::{
    brokers::Brokers,
    cluster::Context,
    connect::{self, rest::Transport, workers::Health},
    connector,
    crd::{
        cluster::KafkaCluster,
        connect::{KafkaConnect, KafkaConnectSpec},
        connector::KafkaConnector,
    },
    kubernetes::stored::Stored,
    topic::resources::Key,
};

/// The longest time until a change of a resource is noticed, and the pause after it.
const INTERVAL: Duration = Duration::from_millis(500);
/// The pause while nothing is under way. A failed task or a changed Secret shows after it.
const REFRESH: Duration = Duration::from_secs(10);

/// Reconciles KafkaConnects. Runs until it is dropped.
pub(super) async fn reconcile_all<B: Brokers>(
    scope: &Scope,
    context: &Context<B>,
    clusters: &Cache<KafkaCluster>,
    metrics: &Metrics,
    transport: &Transport,
) {
    if !clusters.wait_until_synced().await {
        return;
    }
    let (connects, of_connects) = Cache::of_optional_kind(&scope.managed(), &context.client);
    let (connectors, of_connectors) = Cache::of_optional_kind(&scope.managed(), &context.client);
    let mut events = stream::select(of_connects, of_connectors);
    let mut agenda = Agenda::default();
    let mut versions = BTreeMap::<Key, Version>::new();
    let mut memories = BTreeMap::<Key, Memory>::new();
    let mut ticks = interval(INTERVAL);
    let mut at_work = FuturesUnordered::new();
    loop {
        tokio::select! {
            event = events.next() => if event.is_none() {
                return;
            },
            Some(ended) = at_work.next() => {
                let (key, memory, pause): (Key, Memory, Duration) = ended;
                agenda.end(&key);
                agenda.add(key.clone(), Instant::now() + pause);
                memories.insert(key, memory);
            }
            now = ticks.tick() => {
                metrics.show_connects(&connects.state(), &connectors.state());
                let mut groups = groups(clusters, &connects, &connectors);
                let present = groups.iter().map(|(key, it)| (key.clone(), it.version()));
                let earlier = std::mem::replace(&mut versions, present.collect());
                for (key, _) in versions.iter().filter(|it| earlier.get(it.0) != Some(it.1)) {
                    agenda.add(key.clone(), now);
                    memories.entry(key.clone()).and_modify(|it| it.busy_since = None);
                }
                for key in agenda.begin(now) {
                    let memory = memories.remove(&key).unwrap_or_default();
                    if let Some(group) = groups.remove(&key) {
                        at_work.push(Box::pin(group.run(key, memory, context, metrics, transport)));
                    } else {
                        metrics.forget("KafkaConnect", &key);
                        agenda.end(&key);
                    }
                }
            }
        }
    }
}

/// The state that one reconciliation of a KafkaConnect leaves for the next.
#[derive(Default)]
struct Memory {
    health: Health,
    connectors: connector::Memory,
    /// Since when something is under way, if no resource has changed meanwhile.
    busy_since: Option<Instant>,
}

/// A KafkaConnect with its KafkaConnectors. Either may be missing.
#[derive(Default)]
struct Group {
    connect: Option<Arc<Stored<KafkaConnect>>>,
    cluster: Option<Arc<KafkaCluster>>,
    connectors: Vec<Arc<Stored<KafkaConnector>>>,
}

/// The generation of each resource, by its UID.
type Version = BTreeMap<Option<String>, Option<i64>>;

/// Groups the resources by KafkaConnect. A resource that is being deleted counts as deleted.
fn groups(
    clusters: &Cache<KafkaCluster>,
    connects: &Cache<Stored<KafkaConnect>>,
    connectors: &Cache<Stored<KafkaConnector>>,
) -> BTreeMap<Key, Group> {
    let mut groups = BTreeMap::<Key, Group>::new();
    let coverages = [connects.coverage(), connectors.coverage()];
    for connect in connects.state() {
        if connect.metadata.deletion_timestamp.is_none() {
            let namespace = connect.namespace().unwrap_or_default();
            let home = connect.spec["clusterNamespace"].as_str();
            let cluster = connect.spec["cluster"].as_str().unwrap_or_default();
            let cluster = ObjectRef::new(cluster).within(home.unwrap_or(&namespace));
            let group = groups.entry((namespace, connect.name_any())).or_default();
            group.cluster = clusters.get(&cluster);
            group.connect = Some(connect);
        }
    }
    for connector in connectors.state() {
        if connector.metadata.deletion_timestamp.is_none() {
            let connect = connector.spec["connect"].as_str().unwrap_or_default();
            let key = (
                connector.namespace().unwrap_or_default(),
                connect.to_owned(),
            );
            groups.entry(key).or_default().connectors.push(connector);
        }
    }
    // With an incomplete list, connectors would seem to be deleted.
    groups.retain(|(namespace, _), _| coverages.iter().all(|it| it.includes(namespace)));
    groups
}

impl Group {
    fn version(&self) -> Version {
        let connectors = self.connectors.iter().map(|it| &it.metadata);
        let all = connectors
            .chain(self.connect.iter().map(|it| &it.metadata))
            .chain(self.cluster.iter().map(|it| &it.metadata));
        all.map(|it| (it.uid.clone(), it.generation)).collect()
    }

    fn parsed(&self) -> Option<KafkaConnect> {
        let stored = self.connect.as_ref()?;
        let spec = KafkaConnectSpec::deserialize(&stored.spec).inspect_err(|error| {
            let name = stored.metadata.name.as_deref();
            tracing::warn!(name, "the KafkaConnect cannot be read: {error}");
        });
        Some(KafkaConnect {
            metadata: stored.metadata.clone(),
            spec: spec.ok()?,
            status: Deserialize::deserialize(&stored.status).unwrap_or_default(),
        })
    }

    /// Returns the pause before the next reconciliation. It grows while a wait lasts.
    async fn run<B: Brokers>(
        self,
        key: Key,
        mut memory: Memory,
        context: &Context<B>,
        metrics: &Metrics,
        transport: &Transport,
    ) -> (Key, Memory, Duration) {
        let work = Box::pin(async {
            let resources = &self.connectors;
            let Some(connect) = &self.parsed() else {
                let told = connector::without_workers(context, &key.1, resources).await;
                return told.map(|()| false);
            };
            let pass = connect::Pass {
                context,
                connect,
                cluster: self.cluster.as_deref(),
                transport,
            };
            let done = Box::pin(pass.run(&mut memory.health)).await;
            let pass = connector::Pass {
                context,
                connect,
                workers: &done.workers,
                resources,
            };
            let is_busy = Box::pin(pass.run(&mut memory.connectors)).await?;
            done.published.map(|()| is_busy || done.is_busy)
        });
        let is_busy = attempt("KafkaConnect", &key, metrics, work).await;
        memory.busy_since =
            (is_busy.unwrap_or(false)).then(|| memory.busy_since.unwrap_or_else(Instant::now));
        let pause = memory.busy_since.map(|it| it.elapsed() / 60);
        (key, memory, pause.unwrap_or(REFRESH).min(REFRESH))
    }
}
