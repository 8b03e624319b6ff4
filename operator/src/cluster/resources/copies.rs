//! Holds a cluster whose volumes were restored from another namespace, until a person adopts it.
//!
//! Invariant: no broker of a copy starts with the settings of its original. An adoption deletes the
//! copied StatefulSets and pods before it notes the new location on the PVCs. Until then no
//! other stage runs, and pods that cannot start stay, because Velero restores files through them.

use std::collections::BTreeSet;

use kube::{
    Client, ResourceExt,
    api::{DeleteParams, Patch, PropagationPolicy},
};
use serde_json::{Value, json};

use super::{
    apply::{WriteError, annotate, apply, manager, only},
    write::Write,
};
use crate::{
    cluster::{
        model::{isolation::NAMESPACE, names::Names, obstacle::Obstacle},
        observe::{
            location::{LOCATION, Location},
            objects::{Observed, api},
            pods::BrokerPod,
        },
    },
    crd::cluster::KafkaCluster,
    kubernetes::manifest::Kind,
};

/// The annotation of a KafkaCluster with its namespace, and then its bucket, if it has one. So it
/// does not count for the next copy, or after a sync has brought back the original's bucket.
const ADOPT: &str = "kafka.odradek.io/adopt-copy";

#[derive(Debug)]
enum CopyStep {
    /// The cluster is no copy, or is adopted. All its PVCs get this location, if there is one.
    Proceed(Option<Location>),
    /// The copy waits for a person.
    Hold(Obstacle),
    /// The same, but one of its brokers could run.
    Stop(Obstacle),
    Adopt(Location),
}

fn next_step(names: &Names, cluster: &KafkaCluster, observed: &Observed) -> CopyStep {
    let location = Location::of(names, observed);
    let here = names.any_broker();
    if location.service == here {
        let mut noted = observed.claims.iter().filter_map(Location::noted);
        return CopyStep::Proceed(noted.any(|it| it == location).then_some(location));
    }
    if is_confirmed(names, cluster) {
        return CopyStep::Adopt(location.adopted(names, observed));
    }
    let message = format!(
        "the volumes are a copy of those of {}, so no broker starts. To run it as a cluster of its \
         own, wait until the restore has ended, and remove the original's hosts and node ports \
         from spec.listeners. {}",
        location.service,
        remedy(names, cluster)
    );
    let obstacle = Obstacle::permanent("CopiedCluster", message);
    let can_start = |pod: &BrokerPod| {
        let pinned = pod.annotations.get(NAMESPACE);
        pinned.is_none_or(|it| it == names.namespace())
    };
    if observed.pods.iter().any(can_start) {
        CopyStep::Stop(obstacle)
    } else {
        CopyStep::Hold(obstacle)
    }
}

fn is_confirmed(names: &Names, cluster: &KafkaCluster) -> bool {
    let given = cluster.annotations().get(ADOPT).map_or("", String::as_str);
    let (namespace, url) = given.split_once(',').unwrap_or((given, ""));
    namespace == names.namespace() && cluster.spec.bucket.as_ref().is_none_or(|it| it.url == url)
}

fn remedy(names: &Names, cluster: &KafkaCluster) -> String {
    let namespace = names.namespace();
    let name = names.cluster();
    let command = format!(
        "kubectl -n {namespace} annotate --overwrite kafkacluster {name} {ADOPT}={namespace}"
    );
    if cluster.spec.bucket.is_none() {
        return format!("Then run: {command}");
    }
    format!(
        "Remove spec.bucket, which may be the original's, and run: {command}. To keep a bucket \
         that no other cluster uses, add a comma and spec.bucket.url to that value"
    )
}

/// The hosts that a copy must not reach. Refuses an unconfirmed bucket in an adopted copy.
pub(crate) fn blocked_hosts(
    names: &Names,
    cluster: &KafkaCluster,
    observed: &Observed,
) -> Result<BTreeSet<String>, Obstacle> {
    let blocked_hosts = Location::of(names, observed).former_hosts;
    if !blocked_hosts.is_empty() && cluster.spec.bucket.is_some() && !is_confirmed(names, cluster) {
        let message = format!("this cluster is a copy. {}", remedy(names, cluster));
        return Err(Obstacle::permanent("CopiedCluster", message));
    }
    Ok(blocked_hosts)
}

/// Takes the next step for a copy. Returns why the other stages must not run.
pub(crate) async fn hold(
    client: &Client,
    names: &Names,
    cluster: &KafkaCluster,
    observed: &Observed,
) -> Result<Option<Obstacle>, WriteError> {
    match next_step(names, cluster, observed) {
        CopyStep::Proceed(None) => Ok(None),
        CopyStep::Proceed(Some(location)) => {
            note(client, names, observed, &location).await.map(|_| None)
        }
        CopyStep::Hold(obstacle) => Ok(Some(obstacle)),
        CopyStep::Stop(obstacle) => stop(client, names, observed).await.map(|()| Some(obstacle)),
        CopyStep::Adopt(location) => {
            stop(client, names, observed).await?;
            let is_stopped = observed.sets.is_empty() && observed.pods.is_empty();
            let kind = Kind::ConfigMap;
            let name = names.brokers();
            if is_stopped
                && note(client, names, observed, &location).await?
                && let Some(uid) = observed.objects.get(&(kind, name.clone())).map(uid_of)
            {
                apply(client, names, &[Write::Delete { kind, name, uid }]).await?;
            }
            let message = "waiting until the copied StatefulSets and pods are gone";
            Ok(Some(Obstacle::temporary("Deleting", message)))
        }
    }
}

/// Returns whether all PVCs have this location now.
async fn note(
    client: &Client,
    names: &Names,
    observed: &Observed,
    location: &Location,
) -> Result<bool, WriteError> {
    let annotations = json!({ LOCATION: json!(location).to_string() });
    let mut is_noted = true;
    for claim in &observed.claims {
        if Location::noted(claim).as_ref() != Some(location) {
            is_noted &= annotate(client, names, claim, &annotations).await?;
        }
    }
    Ok(is_noted)
}

/// Deletes the StatefulSets and the pods, and keeps the PVCs.
async fn stop(client: &Client, names: &Names, observed: &Observed) -> Result<(), WriteError> {
    let sets = api(client, names, Kind::StatefulSet);
    let policy = json!({ "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Retain" } });
    let retain = Patch::Merge(json!({ "spec": policy }));
    for (name, set) in &observed.sets {
        let failed = |source| WriteError {
            action: format!("delete the copied StatefulSet {name}"),
            source: Box::new(source),
        };
        let orphan = DeleteParams {
            propagation_policy: Some(PropagationPolicy::Orphan),
            ..only(&uid_of(set))
        };
        if set["metadata"]["deletionTimestamp"].is_null() {
            sets.patch(name, &manager(), &retain)
                .await
                .map_err(failed)?;
            sets.delete(name, &orphan).await.map_err(failed)?;
        }
    }
    let pods = observed.pods.iter().filter(|it| !it.terminating);
    let writes = pods.map(|it| Write::ReplacePod {
        name: it.name.clone(),
        uid: it.uid.clone(),
    });
    let writes: Vec<_> = writes.collect();
    apply(client, names, &writes).await
}

fn uid_of(object: &Value) -> String {
    object["metadata"]["uid"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}
