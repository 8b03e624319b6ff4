//! Reconciles the users of a cluster when they or the cluster change, and when a certificate is
//! due.
//!
//! Users depend on two watches and on the keyring. This loop compares all three with their last
//! state at a fixed interval. That happens in memory and costs no requests. Only the [`Inputs`] of
//! users, such as their Secrets, are polled.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{
    ResourceExt,
    runtime::{WatchStreamExt, watcher},
};
use serde_json::json;
use tokio::time::{Instant, interval, timeout};

use super::{
    RETRY, Scope,
    agenda::Agenda,
    attempt::attempt,
    store::{Cache, ConstantBackoff, empty_without_crd, parsed},
    telemetry::Metrics,
    watches::Coverage,
};
use crate::{
    brokers::Brokers,
    cluster::Context,
    crd::{
        admission::{Kind, admit, cluster_key},
        cluster::KafkaCluster,
        conditions::{ConditionStatus, Progress, STALLED},
        user::KafkaUser,
    },
    credentials::access::Access,
    kubernetes::stored::Stored,
    topic::resources::Key,
    user::{self, Departures, Inputs, Reconciled, UserError, Users},
};

/// The longest time until a change is noticed.
const INTERVAL: Duration = Duration::from_secs(1);
/// The longest time until a change of the [`Inputs`] is noticed.
const POLL: Duration = Duration::from_secs(10);
/// The time limit for Secrets and accounts. It leaves an attempt the time to report the failure.
const WORK_MAX: Duration = Duration::from_secs(50);

/// Reconciles users. Runs until it is dropped.
pub(super) async fn reconcile_all<B: Brokers>(
    scope: &Scope,
    context: &Context<B>,
    clusters: &Cache<KafkaCluster>,
    metrics: &Metrics,
) {
    if !clusters.wait_until_synced().await {
        return;
    }
    let client = context.client.clone();
    let (users, mut events) = Cache::new(&scope.served(), move |scope| {
        let api = scope.api::<Stored<KafkaUser>>(&client);
        let events = watcher(api, watcher::Config::default()).backoff(ConstantBackoff);
        let events = events.flat_map(empty_without_crd);
        events.map(|event| event.map(|it| parsed(it, read))).boxed()
    });
    let mut agenda = Agenda::default();
    let mut fingerprints = BTreeMap::new();
    let mut departures = Arc::<Departures>::default();
    let mut results = BTreeMap::<Key, Settled>::new();
    let mut ticks = interval(INTERVAL);
    let mut at_work = FuturesUnordered::new();
    loop {
        tokio::select! {
            event = events.next() => match event {
                Some(event) => note(event, &users, &mut departures),
                None => return,
            },
            Some(ended) = at_work.next() => {
                let (key, settled): (Key, Settled) = ended;
                agenda.end(&key);
                agenda.add(key.clone(), settled.next_check());
                results.insert(key, settled);
            }
            now = ticks.tick() => {
                if !users.coverage().is_synced() {
                    continue;
                }
                let mut groups = groups(context, clusters, &users, &departures);
                fingerprints.retain(|key, _| groups.contains_key(key));
                for (key, group) in &groups {
                    let fingerprint = group.fingerprint();
                    if fingerprints.insert(key.clone(), fingerprint) != Some(fingerprint) {
                        agenda.add(key.clone(), now);
                    }
                }
                for key in agenda.begin(now) {
                    let last = results.remove(&key);
                    match groups.remove(&key) {
                        Some(group) => at_work.push(group.run(key, last, context, metrics)),
                        None => agenda.end(&key),
                    }
                }
            }
        }
    }
}

/// Notes the deletions and the interruptions of the watch.
fn note(
    event: watcher::Result<watcher::Event<KafkaUser>>,
    users: &Cache<KafkaUser>,
    departures: &mut Arc<Departures>,
) {
    if let Err(error) = &event {
        tracing::warn!("watch users: {error}");
    }
    let user = match event {
        Ok(watcher::Event::Delete(user)) => user,
        Ok(watcher::Event::Apply(user)) if user.metadata.deletion_timestamp.is_some() => user,
        Ok(watcher::Event::Init) | Err(_) if users.is_empty() => {
            return Arc::make_mut(departures).interrupt(Instant::now());
        }
        _ => return,
    };
    Arc::make_mut(departures).add(user.uid().unwrap_or_default(), Instant::now());
}

/// Reads a stored user. A status that cannot be parsed counts as missing. A user whose
/// specification cannot be parsed counts as deleted, so it keeps no right that nobody checks.
fn read(stored: Stored<KafkaUser>) -> KafkaUser {
    let mut metadata = stored.metadata;
    let spec = serde_json::from_value(stored.spec).unwrap_or_else(|error| {
        tracing::warn!(
            user = metadata.name.as_deref(),
            namespace = metadata.namespace.as_deref(),
            "the KafkaUser cannot be read, and has no rights until it is corrected: {error}"
        );
        metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        let nobody = json!({ "cluster": "", "authentication": "external" });
        serde_json::from_value(nobody).expect("all other fields are optional")
    });
    KafkaUser {
        metadata,
        spec,
        status: serde_json::from_value(stored.status).unwrap_or_default(),
    }
}

/// The result of the last reconciliation of a cluster's users.
struct Settled {
    fingerprint: u64,
    /// The time of the next reconciliation if nothing changes.
    until: Instant,
    inputs: Inputs,
}

impl Settled {
    fn next_check(&self) -> Instant {
        if self.inputs.is_empty() {
            return self.until;
        }
        self.until.min(Instant::now() + POLL)
    }
}

/// A cluster with its users. Either may be missing.
#[derive(Default)]
struct Group {
    cluster: Option<Arc<KafkaCluster>>,
    access: Option<Arc<Access>>,
    users: Vec<Arc<KafkaUser>>,
    departures: Arc<Departures>,
    cluster_coverage: Arc<Coverage>,
    /// As old as `users`. With a later one, users would seem deleted, and lose their accounts.
    user_coverage: Arc<Coverage>,
}

/// Groups the users by cluster. Resources that are being deleted count as deleted.
fn groups<B>(
    context: &Context<B>,
    clusters: &Cache<KafkaCluster>,
    users: &Cache<KafkaUser>,
    departures: &Arc<Departures>,
) -> BTreeMap<Key, Group> {
    let coverages = (Arc::new(clusters.coverage()), Arc::new(users.coverage()));
    let mut clusters = clusters.state();
    let mut users = users.state();
    clusters.retain(|it| it.metadata.deletion_timestamp.is_none());
    users.retain(|it| it.metadata.deletion_timestamp.is_none());
    users.sort_by_cached_key(|user| (user.namespace(), user.name_any()));
    context.keyring.retain(&clusters);
    let mut groups = BTreeMap::<Key, Group>::new();
    for cluster in clusters {
        let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        let group = groups.entry(key).or_default();
        group.access = context.keyring.get(&cluster);
        group.cluster = Some(cluster);
        group.departures = Arc::clone(departures);
    }
    for user in users {
        let own = user.namespace().unwrap_or_default();
        let spec = &user.spec;
        let key = cluster_key(&own, spec.cluster_namespace.as_deref(), &spec.cluster);
        groups.entry(key).or_default().users.push(user);
    }
    for group in groups.values_mut() {
        (group.cluster_coverage, group.user_coverage) = coverages.clone();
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
        (&self.cluster_coverage, &self.user_coverage).hash(&mut hasher);
        let access = self.access.as_ref();
        let access = access.map(|it| {
            (
                &it.authority.0.bundle,
                it.requires_tls,
                serde_json::to_string(&it.served).ok(),
            )
        });
        (access, self.is_serving()).hash(&mut hasher);
        if let Some(status) = self.cluster.as_ref().and_then(|it| it.status.as_ref()) {
            let stalled = status.conditions.iter().find(|it| it.type_ == STALLED);
            let is_stalled = stalled.is_some_and(|it| it.status == ConditionStatus::True);
            // The reconciliation of the cluster may put an earlier value of this condition back.
            let described = status
                .conditions
                .iter()
                .find(|it| it.type_ == user::USERS_DESCRIBED);
            (is_stalled, described.map(|it| &it.message)).hash(&mut hasher);
        }
        hasher.finish()
    }

    fn is_serving(&self) -> bool {
        let status = self.cluster.as_ref().and_then(|it| it.status.as_ref());
        status.is_some_and(|status| 0 < status.ready_replicas)
    }

    /// Reconciles the users, unless the `last` result still holds.
    async fn run<B: Brokers>(
        self,
        key: Key,
        last: Option<Settled>,
        context: &Context<B>,
        metrics: &Metrics,
    ) -> (Key, Settled) {
        let fingerprint = self.fingerprint();
        if let Some(mut last) = last
            && last.fingerprint == fingerprint
            && Instant::now() < last.until
            && timeout(POLL, last.inputs.have_changed(&context.client)).await == Ok(false)
        {
            return (key, last);
        }
        let mut pause = RETRY;
        let mut inputs = Inputs::default();
        let work = Box::pin(async {
            let reconciled = self.reconcile(&key, context).await?;
            pause = reconciled.pause;
            inputs = reconciled.inputs;
            reconciled.unreported.map_or(Ok(()), Err)
        });
        if attempt("KafkaUser", &key, metrics, work).await.is_err() {
            pause = pause.min(RETRY);
        }
        let until = Instant::now() + pause;
        (
            key,
            Settled {
                fingerprint,
                until,
                inputs,
            },
        )
    }

    async fn reconcile<B: Brokers>(
        &self,
        key: &Key,
        context: &Context<B>,
    ) -> Result<Reconciled, UserError> {
        let mut admitted = Vec::new();
        let mut told = Vec::new();
        for user in &self.users {
            let namespace = user.namespace().unwrap_or_default();
            match self.admit(key, &namespace) {
                Ok(()) if !self.user_coverage.includes(&namespace) => {}
                Ok(()) => admitted.push(Arc::clone(user)),
                Err(refusal) => told.push((user, refusal)),
            }
        }
        let mut result = match (&self.cluster, &self.access) {
            (Some(cluster), Some(access)) if !cluster.spec.paused && self.is_serving() => {
                let is_hidden = |namespace: &str| {
                    !self.user_coverage.includes(namespace)
                        && admit(Kind::User, namespace, key, Some(cluster)).is_ok()
                };
                let users = Users {
                    admitted: &admitted,
                    is_hidden: &is_hidden,
                    departures: &self.departures,
                    observed: Instant::now(),
                };
                apply(&context.for_cluster(cluster), cluster, access, &users).await
            }
            _ => {
                let waits = admitted
                    .iter()
                    .filter_map(|user| Some((user, self.wait(key, user, (context.now)())?)));
                told.extend(waits);
                // A new user is stalled when its time for waiting is over.
                let is_early = self.cluster.is_none()
                    && told
                        .iter()
                        .any(|(_, it)| matches!(it, Progress::Underway { .. }));
                Ok(Reconciled::after(if is_early {
                    RETRY
                } else {
                    user::REFRESH
                }))
            }
        };
        for (user, progress) in told {
            if let (Err(error), Ok(result)) =
                (user::tell(context, user, progress).await, &mut result)
            {
                result.unreported.get_or_insert(error);
            }
        }
        result
    }

    /// Decides whether the users of a namespace may use the cluster.
    fn admit(&self, key: &Key, namespace: &str) -> Result<(), Progress> {
        self.cluster_coverage.require(&key.0)?;
        admit(Kind::User, namespace, key, self.cluster.as_deref())
    }

    /// The status of a user while the cluster cannot be asked; `None` if its status stays.
    fn wait(&self, (_, name): &Key, user: &KafkaUser, now: Timestamp) -> Option<Progress> {
        let stalled = |reason, message| Progress::Stalled {
            reason,
            message,
            serving: false,
        };
        let Some(cluster) = &self.cluster else {
            let message = format!(
                "there is no KafkaCluster {name} in this namespace: create it, or create the \
                 KafkaUser again with the right spec.cluster and spec.clusterNamespace"
            );
            return Some(user::after_patience(
                stalled("WaitingForCluster", message),
                user,
                now,
            ));
        };
        // The credentials of a user stay valid while brokers are away.
        if user::is_ready(user) {
            return None;
        }
        if cluster.spec.paused {
            let message = format!("the KafkaCluster {name} is paused: set spec.paused to false");
            return Some(stalled("ClusterPaused", message));
        }
        if !self.is_serving() {
            let message = format!("the brokers of the KafkaCluster {name} are not ready");
            return Some(user::waiting_for(cluster, &message));
        }
        // An operator that has just started keeps the status that its predecessor has written.
        let observed = user.status.as_ref().and_then(|it| it.observed_generation);
        let message = format!("the operator has no credentials for the KafkaCluster {name} yet");
        (observed != user.metadata.generation).then(|| user::waiting_for(cluster, &message))
    }
}

/// Reconciles the users, and shows a failure that concerns all of them in each status.
async fn apply<B: Brokers>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    access: &Access,
    users: &Users<'_>,
) -> Result<Reconciled, UserError> {
    let work = Box::pin(user::reconcile(context, cluster, access, users));
    let result = timeout(WORK_MAX, work).await;
    let result = result.unwrap_or(Err(UserError::TimedOut));
    if let Err(error) = &result {
        for user in users.admitted {
            if let Err(error) = user::tell_failure(context, user, error).await {
                tracing::debug!("report a failure: {error}");
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(authentication: &str) -> KafkaUser {
        let deep = (0..200).fold(json!({}), |inner, _| json!({ "f:a": inner }));
        let document = json!({
            "metadata": { "name": "app", "managedFields": [{ "fieldsV1": deep }] },
            "spec": { "cluster": "demo", "authentication": authentication },
        });
        read(serde_json::from_str(&document.to_string()).unwrap())
    }

    #[test]
    fn a_user_with_deep_managed_fields_is_read() {
        let user = user("scram");
        assert_eq!(user.spec.cluster, "demo");
        assert!(user.metadata.deletion_timestamp.is_none());
    }

    #[test]
    fn a_user_with_an_unreadable_specification_counts_as_deleted() {
        assert!(user("unknown").metadata.deletion_timestamp.is_some());
    }
}
