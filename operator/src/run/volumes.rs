//! Watches for deletions that endanger volumes, apart from the queue of reconciliations.

use std::{
    collections::{HashMap, HashSet},
    fmt::Debug,
    future::ready,
    time::Duration,
};

use futures_util::{
    Stream, StreamExt, TryFutureExt,
    stream::{BoxStream, select_all},
};
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume, PersistentVolumeClaim, Pod};
use kube::{
    Api, Client, Resource, ResourceExt,
    core::PartialObjectMeta,
    runtime::{
        WatchStreamExt,
        watcher::{Config, Error, Event, watcher},
    },
};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::{ClusterMeta, Scope};
use crate::cluster::{
    Context, ReconcileError,
    model::names::{CLUSTER, Names},
    protection::{VOLUME_OF, guard, guard_after_lockout},
};

/// Deletions that arrive together share one pass over their cluster.
const BATCH_MAX: usize = 256;
/// The most clusters in progress. A few that hang must leave room.
const CONCURRENCY: usize = 16;
/// The pauses before the attempts. They cover the termination of a pod.
const PAUSES_MS: [u64; 6] = [0, 50, 250, 1000, 5000, 20_000];
const ATTEMPT_MAX: Duration = Duration::from_secs(10);

/// A cluster to guard, and the PVC whose deletion is the cause.
type Alarm = (Names, Option<ObjectReference>);

/// Guards the volumes of all clusters. Runs until it is dropped.
pub(super) async fn guard_all<B>(scope: &Scope, context: &Context<B>) {
    let client = &context.client;
    let ours = Config::default().labels(CLUSTER);
    let alarms = select_all(scope.managed().iter().flat_map(|scope| {
        [
            alarms::<ClusterMeta>(scope.api(client), Config::default()),
            // A namespace deletes its pods first, and after that nothing holds the PVCs.
            alarms::<PartialObjectMeta<Pod>>(scope.api(client), ours.clone()),
            alarms::<PartialObjectMeta<PersistentVolumeClaim>>(scope.api(client), ours.clone()),
        ]
    }));
    let clusters = alarms.ready_chunks(BATCH_MAX).flat_map(|batch| {
        let mut clusters = HashMap::<Names, Vec<ObjectReference>>::new();
        for (names, claim) in batch {
            clusters.entry(names).or_default().extend(claim);
        }
        futures_util::stream::iter(clusters)
    });
    clusters
        .for_each_concurrent(CONCURRENCY, |(names, claims)| retry(context, names, claims))
        .await;
}

async fn retry<B>(context: &Context<B>, names: Names, claims: Vec<ObjectReference>) {
    let mut failure = ReconcileError::TimedOut(ATTEMPT_MAX);
    for pause_ms in PAUSES_MS {
        sleep(Duration::from_millis(pause_ms)).await;
        let work = guard(context, &names, &claims)
            .or_else(|failure| guard_after_lockout(context, &names, failure));
        match timeout(ATTEMPT_MAX, Box::pin(work)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => failure = error,
            Err(_) => {}
        }
    }
    let cluster = names.cluster();
    let namespace = names.namespace();
    tracing::warn!(cluster, namespace, "protect the volumes: {failure}");
}

/// One alarm for each deleted object, and one for each listed PVC, whose cluster may have been
/// deleted while nobody watched.
fn alarms<K>(api: Api<K>, config: Config) -> BoxStream<'static, Alarm>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let is_claim = K::kind(&()) == "PersistentVolumeClaim";
    let is_cluster = K::kind(&()) == "KafkaCluster";
    let mut terminating = HashSet::new();
    let mut alarm = move |event: Event<K>| {
        let is_listed = matches!(event, Event::InitApply(_));
        let (is_deleted, object) = match event {
            Event::Apply(it) | Event::InitApply(it) => (
                it.meta().deletion_timestamp.is_some() && terminating.insert(it.uid()),
                it,
            ),
            Event::Delete(it) => (!terminating.remove(&it.uid()), it),
            Event::Init | Event::InitDone => return None,
        };
        let name = object.name_any();
        let cluster = if is_cluster {
            &name
        } else {
            object.labels().get(CLUSTER)?
        };
        let names = Names::new(cluster, &object.namespace()?);
        let is_ours = is_cluster
            || names.is_pod(if is_claim {
                name.strip_prefix("data-")?
            } else {
                &name
            });
        let claim = (is_claim && is_deleted).then(|| object.object_ref(&()));
        (is_ours && (is_deleted || is_claim && is_listed)).then_some((names, claim))
    };
    // The controller watches the same kinds, and logs their errors.
    let events = watcher(api, config).default_backoff();
    events
        .filter_map(move |it| ready(it.ok().and_then(&mut alarm)))
        .boxed()
}

/// Yields an item when a broker's PV is deleted. Ends if the operator may not list PVs.
pub(super) fn deletions(client: Client) -> impl Stream<Item = ()> + Send + 'static {
    let api = Api::<PartialObjectMeta<PersistentVolume>>::all(client);
    watcher(api, Config::default().labels(VOLUME_OF))
        .default_backoff()
        .applied_objects()
        .take_while(|it| {
            ready(match it {
                Err(Error::InitialListFailed(kube::Error::Api(status))) => status.code != 403,
                _ => true,
            })
        })
        .filter_map(|it| {
            ready(
                it.ok()
                    .and_then(|it| it.metadata.deletion_timestamp)
                    .map(drop),
            )
        })
}
