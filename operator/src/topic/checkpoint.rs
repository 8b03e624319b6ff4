//! Saves the pending deletions of a cluster in a ConfigMap, for the next operator.
//!
//! Invariant: an operator loads the ConfigMap once, and only for the KafkaCluster with the same
//! uid. So a copy deletes nothing, and a running operator reverts every change of the ConfigMap.

use kube::{
    Api, ResourceExt,
    api::{DeleteParams, DynamicObject, Patch, PatchParams},
};
use serde_json::{Value, json};

use super::{Sync, SyncError};
use crate::{
    cluster::{
        model::{names::Names, validate::origin},
        observe::objects::api,
    },
    kubernetes::manifest::{Kind, Manifest},
    kubernetes::status::FIELD_MANAGER,
};

const CLUSTER_UID: &str = "clusterUid";
/// One line of JSON for each deletion.
const DELETIONS: &str = "deletions";
/// A ConfigMap holds 1 MiB. The topics that do not fit stay if the operator restarts.
const BYTES_MAX: usize = 1_000_000;

/// Adds the saved deletions to the queue, unless that is done already. Corrupt lines are skipped.
pub(super) async fn load<B>(sync: &Sync<'_, B>) -> Result<(), SyncError> {
    if sync.state.lock().has_checkpoint.is_some() {
        return Ok(());
    }
    let (api, names) = locate(sync);
    let stored = api.get_opt(&names.topic_deletions()).await;
    let stored = stored.map_err(|error| SyncError::ReadDeletions(Box::new(error)))?;
    let mut state = sync.state.lock();
    state.has_checkpoint = Some(stored.is_some());
    let data = stored.as_ref().map_or(&Value::Null, |it| &it.data["data"]);
    if data[CLUSTER_UID] == json!(sync.cluster.uid()) {
        let lines = data[DELETIONS].as_str().unwrap_or_default().lines();
        for saved in lines.filter_map(|line| serde_json::from_str(line).ok()) {
            state.queue.resume(saved, sync.publisher.now);
        }
    }
    for declared in sync.resources {
        state.queue.cancel_pending(declared);
    }
    Ok(())
}

/// Makes the ConfigMap match the queue. It exists only while deletions are pending.
pub(super) async fn save<B>(sync: &Sync<'_, B>) -> kube::Result<()> {
    let mut lines = String::new();
    for pending in sync.state.lock().queue.pending() {
        if lines.len() < BYTES_MAX {
            lines.extend([&json!(pending).to_string(), "\n"]);
        }
    }
    let is_unused = lines.is_empty() && sync.cluster.spec.topic_deletion.is_none();
    if is_unused && sync.state.lock().has_checkpoint == Some(false) {
        return Ok(());
    }
    sync.state.lock().has_checkpoint = Some(true);
    let (api, names) = locate(sync);
    let name = names.topic_deletions();
    let stored = api.get_opt(&name).await?;
    let data = json!({ CLUSTER_UID: sync.cluster.uid(), DELETIONS: lines });
    if lines.is_empty() {
        if stored.is_some_and(|it| it.data["data"][CLUSTER_UID].is_string()) {
            api.delete(&name, &DeleteParams::default()).await?;
        }
        sync.state.lock().has_checkpoint = Some(false);
    } else if stored.is_none_or(|it| it.data["data"] != data) {
        let origin = origin(sync.cluster, &names);
        let manifest = Manifest::new(Kind::ConfigMap, &name, &origin, json!({ "data": data }));
        let parameters = PatchParams::apply(FIELD_MANAGER).force();
        api.patch(&name, &parameters, &Patch::Apply(&manifest.document))
            .await?;
    }
    Ok(())
}

fn locate<B>(sync: &Sync<'_, B>) -> (Api<DynamicObject>, Names) {
    let namespace = sync.cluster.namespace().unwrap_or_default();
    let names = Names::new(&sync.cluster.name_any(), &namespace);
    (api(sync.publisher.client, &names, Kind::ConfigMap), names)
}
