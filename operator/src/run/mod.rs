//! Watches resources, and reconciles those that have changed.
//!
//! - this file: reconciles each cluster separately
//! - [`topics`]: reconciles all topics of a cluster together
//! - [`users`]: reconciles all users of a cluster together
//! - [`mirrors`]: reconciles all mirrors of a cluster together
//! - [`volumes`]: retains PVs as soon as a deletion endangers them
//! - [`agenda`]: schedules the reconciliations of topics, users and mirrors
//! - [`mod@attempt`]: the time limit, log line and metrics of every reconciliation
//! - [`store`]: a copy of all clusters
//! - [`pulse`]: polls brokers for changes that cause no Kubernetes event
//! - [`telemetry`]: the log, the metrics and the health of the operator

mod agenda;
mod attempt;
mod mirrors;
mod pulse;
mod store;
pub mod telemetry;
mod topics;
mod users;
mod volumes;

use std::{future::ready, sync::Arc, time::Duration};

use futures_util::StreamExt;
use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
    },
};
use kube::{
    Api, Client, Resource, ResourceExt,
    core::PartialObjectMeta,
    runtime::{
        Controller,
        controller::{self, Action},
        reflector::{self, ObjectRef},
        watcher,
    },
};
use tokio::time::sleep;

use self::{
    attempt::{Failed, attempt},
    telemetry::Metrics,
};
use crate::{
    brokers::Brokers,
    cluster::{self, Context, model::names::CLUSTER},
    crd::{cluster::KafkaCluster, conditions::Progress},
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

/// The namespaces that the operator manages.
#[derive(Debug, Clone)]
pub enum Scope {
    /// All namespaces.
    Cluster,
    /// Only this one.
    Namespace(String),
}

impl Scope {
    /// Whether the operator sees the clusters of a namespace. The error is the status of a topic or
    /// a user that names such a cluster.
    fn sees(&self, namespace: &str) -> Result<(), Progress> {
        match self {
            Self::Namespace(own) if own != namespace => Err(Progress::Stalled {
                reason: "ClusterNotWatched",
                message: format!(
                    "the operator of the namespace {own} watches no other namespace: create this \
                     resource in {namespace}, or use one operator with scope: Cluster"
                ),
                serving: false,
            }),
            _ => Ok(()),
        }
    }

    fn api<K>(&self, client: &Client) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        match self {
            Self::Cluster => Api::all(client.clone()),
            Self::Namespace(namespace) => Api::namespaced(client.clone(), namespace),
        }
    }
}

/// Reconciles clusters, with their topics, users and mirrors. Runs until it is dropped.
pub async fn reconcile_all<B: Brokers>(scope: &Scope, context: Arc<Context<B>>, metrics: Metrics) {
    let api = scope.api::<ClusterMeta>(&context.client);
    let controller = Controller::new(api, watcher::Config::default());
    let (store, writer) = reflector::store();
    let controller =
        controller.reconcile_all_on(pulse::changes(Arc::clone(&context), store.clone()));
    let controller = controller.reconcile_all_on(volumes::deletions(context.client.clone()));
    let topics = topics::look_after(scope, &context, &store, &metrics);
    let conditions = async {
        loop {
            metrics.show_conditions(&store.state());
            sleep(METRICS_INTERVAL).await;
        }
    };
    tokio::join!(
        Box::pin(store::fill(scope.api(&context.client), writer)),
        conditions,
        Box::pin(volumes::guard_all(scope, &context)),
        clusters(scope, controller, &context, metrics.clone()),
        topics,
        Box::pin(mirrors::reconcile_all(scope, &context, &store, &metrics)),
        users::reconcile_all(scope, &context, &store, &metrics)
    );
}

async fn clusters<B: Brokers>(
    scope: &Scope,
    controller: Controller<ClusterMeta>,
    context: &Arc<Context<B>>,
    metrics: Metrics,
) {
    let client = &context.client;
    // Only the metadata of these objects is watched, because it shows that something has changed.
    let objects = || watcher::Config::default().labels(CLUSTER);
    let secrets = objects().labels(&format!("{CLUSTER},app.kubernetes.io/component=broker"));
    let pods = scope.api::<PartialObjectMeta<Pod>>(client);
    let claims = scope.api::<PartialObjectMeta<PersistentVolumeClaim>>(client);
    let config = controller::Config::default()
        .debounce(DEBOUNCE)
        .concurrency(CONCURRENCY);
    controller
        .with_config(config)
        .watches(pods, objects(), cluster_of)
        .watches(
            scope.api::<PartialObjectMeta<StatefulSet>>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.api::<PartialObjectMeta<Service>>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.api::<PartialObjectMeta<ConfigMap>>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.api::<PartialObjectMeta<ServiceAccount>>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.api::<PartialObjectMeta<PodDisruptionBudget>>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.api::<PartialObjectMeta<NetworkPolicy>>(client),
            objects(),
            cluster_of,
        )
        .watches(
            scope.api::<PartialObjectMeta<Secret>>(client),
            secrets,
            cluster_of,
        )
        .watches(claims, objects(), cluster_of)
        .run(
            move |cluster, context| reconcile(cluster, context, metrics.clone()),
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
) -> Result<Action, Failed> {
    let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let work = Box::pin(cluster::reconcile(&key.1, &key.0, &context));
    attempt("KafkaCluster", &key, &metrics, work).await
}
