//! Reconciles the users of a cluster when they or the cluster change, and when a certificate is
//! due.
//!
//! Users depend on two watches and on the keyring. This loop compares all three with their last
//! state at a fixed interval. That happens in memory and costs no requests.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use kube::{
    ResourceExt,
    runtime::{
        WatchStreamExt,
        reflector::{self, Store},
        watcher,
    },
};
use tokio::time::{Instant, interval};

use super::{
    RETRY, Scope,
    agenda::Agenda,
    attempt::{attempt, waiting_for_brokers, waiting_for_cluster},
};
use crate::{
    access::Access,
    brokers::Brokers,
    cluster::Context,
    crd::{
        cluster::KafkaCluster,
        conditions::{ConditionStatus, READY},
        user::KafkaUser,
    },
    telemetry::Metrics,
    topic::resources::Key,
    user::{self, UserError},
};

/// The longest time until a change is noticed.
const INTERVAL: Duration = Duration::from_secs(1);

/// Reconciles users. Runs until it is dropped.
pub(super) async fn reconcile_all<B: Brokers>(
    scope: &Scope,
    context: &Context<B>,
    clusters: &Store<KafkaCluster>,
    metrics: &Metrics,
) {
    if clusters.wait_until_ready().await.is_err() {
        return;
    }
    let (users, writer) = reflector::store();
    let api = scope.api::<KafkaUser>(&context.client);
    let events = watcher(api, watcher::Config::default()).default_backoff();
    let events = events.modify(|user| user.managed_fields_mut().clear());
    let mut events = pin!(events.reflect(writer));
    // With an incomplete list, users would seem to be deleted, and would lose their accounts.
    let is_complete = || matches!(users.wait_until_ready().now_or_never(), Some(Ok(())));
    let (mut agenda, mut fingerprints) = (Agenda::default(), BTreeMap::new());
    let (mut ticks, mut at_work) = (interval(INTERVAL), FuturesUnordered::new());
    loop {
        tokio::select! {
            event = events.next() => match event {
                Some(Ok(_)) => {}
                Some(Err(error)) => tracing::warn!("watch users: {error}"),
                None => return,
            },
            Some((key, pause)) = at_work.next() => {
                agenda.end(&key);
                agenda.add(key, Instant::now() + pause);
            }
            now = ticks.tick() => {
                if !is_complete() {
                    continue;
                }
                let mut groups = groups(context, clusters, &users);
                fingerprints.retain(|key, _| groups.contains_key(key));
                for (key, group) in &groups {
                    let fingerprint = group.fingerprint();
                    if fingerprints.insert(key.clone(), fingerprint) != Some(fingerprint) {
                        agenda.add(key.clone(), now);
                    }
                }
                for key in agenda.begin(now) {
                    match groups.remove(&key) {
                        Some(group) => at_work.push(group.run(key, context, metrics)),
                        None => agenda.end(&key),
                    }
                }
            }
        }
    }
}

/// A cluster with its users. Either may be missing.
#[derive(Default)]
struct Group {
    cluster: Option<Arc<KafkaCluster>>,
    access: Option<Arc<Access>>,
    users: Vec<Arc<KafkaUser>>,
}

/// Groups the users by cluster. Resources that are being deleted count as deleted.
fn groups<B>(
    context: &Context<B>,
    clusters: &Store<KafkaCluster>,
    users: &Store<KafkaUser>,
) -> BTreeMap<Key, Group> {
    let (mut clusters, mut users) = (clusters.state(), users.state());
    clusters.retain(|it| it.metadata.deletion_timestamp.is_none());
    users.retain(|it| it.metadata.deletion_timestamp.is_none());
    users.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
    context.keyring.retain(&clusters);
    let mut groups = BTreeMap::<Key, Group>::new();
    for cluster in clusters {
        let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        let group = groups.entry(key).or_default();
        group.access = context.keyring.get(&cluster);
        group.cluster = Some(cluster);
    }
    for user in users {
        let key = (
            user.namespace().unwrap_or_default(),
            user.spec.cluster.clone(),
        );
        groups.entry(key).or_default().users.push(user);
    }
    groups
}

impl Group {
    /// Changes when the users must be reconciled. People can ask for that with any annotation.
    fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        let users = self.users.iter().map(|user| &user.metadata);
        for metadata in users.chain(self.cluster.iter().map(|it| &it.metadata)) {
            (&metadata.uid, metadata.generation, &metadata.annotations).hash(&mut hasher);
        }
        let access = self.access.as_ref();
        let access = access.map(|it| (&it.authority.0.bundle, it.has_authorizer));
        (access, self.is_serving()).hash(&mut hasher);
        hasher.finish()
    }

    fn is_serving(&self) -> bool {
        let status = self.cluster.as_ref().and_then(|it| it.status.as_ref());
        status.is_some_and(|status| 0 < status.ready_replicas)
    }

    /// Reconciles the users. Returns the time until the next reconciliation.
    async fn run<B: Brokers>(
        self,
        key: Key,
        context: &Context<B>,
        metrics: &Metrics,
    ) -> (Key, Duration) {
        let work = Box::pin(self.reconcile(&key.1, context));
        let result = attempt("KafkaUser", &key, metrics, work).await;
        (key, result.unwrap_or(RETRY))
    }

    async fn reconcile<B: Brokers>(
        &self,
        name: &str,
        context: &Context<B>,
    ) -> Result<Duration, UserError> {
        let (progress, result) = match (&self.cluster, &self.access) {
            (None, _) => (waiting_for_cluster(name), Ok(user::REFRESH)),
            (Some(cluster), _) if cluster.spec.paused => return Ok(user::REFRESH),
            (Some(cluster), Some(access)) if self.is_serving() => {
                let context = context.for_cluster(cluster);
                match user::reconcile(&context, cluster, access, &self.users).await {
                    Ok(pause) => return Ok(pause),
                    Err(error) => (error.progress(), Err(error)),
                }
            }
            (Some(_), _) => (waiting_for_brokers(name), Ok(user::REFRESH)),
        };
        for user in &self.users {
            // The credentials of a user stay valid while brokers are away.
            if self.cluster.is_none() || !is_ready(user) {
                user::tell(context, user, progress.clone()).await?;
            }
        }
        result
    }
}

fn is_ready(user: &KafkaUser) -> bool {
    let mut conditions = user.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|it| {
        it.type_ == READY
            && it.status == ConditionStatus::True
            && it.observed_generation == user.metadata.generation
    })
}
