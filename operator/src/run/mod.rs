//! Watches resources, and reconciles those that have changed.
//!
//! - this file: reconciles each cluster separately
//! - [`topics`]: reconciles all topics of a cluster together
//! - [`users`]: reconciles all users of a cluster together
//! - [`mirrors`]: reconciles all mirrors of a cluster together
//! - [`connects`]: reconciles each KafkaConnect together with its connectors
//! - [`volumes`]: retains PVs as soon as a deletion endangers them
//! - [`deletions`]: applies the `deletionPolicy` of deleted clusters
//! - [`agenda`]: schedules the reconciliations of topics, users and mirrors
//! - [`mod@attempt`]: the time limit, log line and metrics of every reconciliation
//! - [`scope`]: the watched namespaces; [`watches`]: merges their watches
//! - [`store`]: a copy of all resources of one kind
//! - [`pulse`]: polls brokers for changes that cause no Kubernetes event
//! - [`telemetry`]: the log, the metrics and the health of the operator

mod agenda;
mod attempt;
mod connects;
mod deletions;
mod mirrors;
mod pulse;
mod scope;
mod store;
pub mod telemetry;
mod topics;
mod users;
mod volumes;
mod watches;

use std::{future::ready, sync::Arc, time::Duration};

use futures_util::{StreamExt, future::join_all};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    ResourceExt,
    core::PartialObjectMeta,
    runtime::{
        Controller,
        controller::{self, Action},
        reflector::{ObjectRef, Store},
        watcher,
    },
};
use tokio::{sync::Semaphore, time::sleep};

pub use self::scope::Scope;
use self::{
    attempt::{Failed, attempt},
    scope::WatchScope,
    store::{Cache, ConstantBackoff},
    telemetry::Metrics,
};
use crate::{
    brokers::Brokers,
    cluster::{self, Context, model::names::CLUSTER},
    connect::rest::Transport,
    crd::cluster::KafkaCluster,
};

/// Events that come together, such as those of starting pods, cause one reconciliation.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// The most clusters that are reconciled at the same time. A few that hang must leave room.
const CONCURRENCY: u16 = 16;
/// The pause before a failed reconciliation is repeated.
const RETRY: Duration = Duration::from_secs(10);
/// How often the conditions of clusters are copied into the metrics.
const METRICS_INTERVAL: Duration = Duration::from_secs(5);

/// A KafkaCluster without its content, which each reconciliation reads for itself.
type ClusterMeta = PartialObjectMeta<KafkaCluster>;

/// Reconciles resources of all kinds. Runs until it is dropped. `workers` reaches Kafka Connect.
pub async fn reconcile_all<B: Brokers>(
    scope: &Scope,
    context: Arc<Context<B>>,
    metrics: Metrics,
    workers: Transport,
) {
    let client = context.client.clone();
    let (store, events) = Cache::new(&scope.managed(), move |it| {
        store::watch_clusters(it, &client)
    });
    let events = events.filter_map(|event| {
        let event = event.inspect_err(|error| tracing::warn!("watch: {error}"));
        ready(event.ok())
    });
    let fill = Box::pin(deletions::follow(events, &context));
    let permits = Arc::new(Semaphore::new(CONCURRENCY.into()));
    let controllers = (store.stores.iter())
        .map(|(scope, store)| clusters(scope, store, &context, &metrics, &permits));
    let topics = topics::look_after(scope, &context, &store, &metrics);
    let conditions = async {
        loop {
            metrics.show_conditions(&store.state());
            for namespace in store.coverage().listed() {
                metrics.show_watched(namespace);
            }
            sleep(METRICS_INTERVAL).await;
        }
    };
    tokio::join!(
        fill,
        conditions,
        Box::pin(volumes::guard_all(scope, &context)),
        join_all(controllers),
        topics,
        Box::pin(mirrors::reconcile_all(scope, &context, &store, &metrics)),
        Box::pin(connects::reconcile_all(
            scope, &context, &store, &metrics, &workers
        )),
        users::reconcile_all(scope, &context, &store, &metrics)
    );
}

/// Runs the controller of one watch scope. All controllers share the `permits`.
async fn clusters<B: Brokers>(
    scope: &WatchScope,
    store: &Store<KafkaCluster>,
    context: &Arc<Context<B>>,
    metrics: &Metrics,
    permits: &Arc<Semaphore>,
) {
    let client = &context.client;
    // Only the metadata of these objects is watched, because it shows that something has changed.
    let objects = || watcher::Config::default().labels(CLUSTER);
    let secrets = objects().labels(&format!("{CLUSTER},app.kubernetes.io/component=broker"));
    let pods = scope.metadata::<Pod>(client);
    let claims = scope.metadata::<PersistentVolumeClaim>(client);
    let config = controller::Config::default()
        .debounce(DEBOUNCE)
        .concurrency(CONCURRENCY);
    Controller::new(scope.api::<ClusterMeta>(client), watcher::Config::default())
        .reconcile_all_on(pulse::changes(Arc::clone(context), store.clone()))
        .reconcile_all_on(volumes::deletions(client.clone()))
        .with_config(config)
        // The error of each watch pauses all of them. After a missing Role, the default pauses
        // would add up to several minutes.
        .trigger_backoff(ConstantBackoff)
        .watches(pods, objects(), cluster_of)
        .watches(scope.metadata::<StatefulSet>(client), objects(), cluster_of)
        .watches(scope.metadata::<Service>(client), objects(), cluster_of)
        .watches(scope.metadata::<ConfigMap>(client), objects(), cluster_of)
        .watches(
            scope.metadata::<ServiceAccount>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.metadata::<PodDisruptionBudget>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.metadata::<NetworkPolicy>(client),
            objects(),
            cluster_of,
        )
        .watches(scope.metadata::<Secret>(client), secrets, cluster_of)
        .watches(claims, objects(), cluster_of)
        .run(
            |cluster, context| reconcile(cluster, context, metrics.clone(), Arc::clone(permits)),
            |_, _, _| Action::requeue(RETRY),
            Arc::clone(context),
        )
        .for_each(|result| {
            // Failed reconciliations were logged where they failed.
            if let Err(controller::Error::QueueError(error)) = result {
                tracing::warn!("watch: {error}");
            }
            ready(())
        })
        .await;
}

/// The cluster that an object belongs to, by its label.
fn cluster_of<K>(object: PartialObjectMeta<K>) -> Option<ObjectRef<ClusterMeta>> {
    let metadata = object.metadata;
    let cluster = metadata.labels?.remove(CLUSTER)?;
    Some(ObjectRef::new(&cluster).within(&metadata.namespace?))
}

async fn reconcile<B: Brokers>(
    cluster: Arc<ClusterMeta>,
    context: Arc<Context<B>>,
    metrics: Metrics,
    permits: Arc<Semaphore>,
) -> Result<Action, Failed> {
    let _permit = permits.acquire().await;
    let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let work = Box::pin(cluster::reconcile(&key.1, &key.0, &context));
    attempt("KafkaCluster", &key, &metrics, work).await
}
