//! Sets the dynamic keys of `spec.config`, and `topicDefaults.minInSyncReplicas`, on the running
//! brokers, as cluster-wide defaults.
//!
//! Invariant: the operator touches only keys that the specification sets or has set. A removed key
//! of `spec.config` is set to its default until all brokers were restarted for some other reason.
//! Without a dynamic value a broker would fall back to the file of its last start, which may have a
//! shorter retention than both the old and the new specification.

use std::collections::BTreeMap;

use kube::Resource;
use odradek_client::Error;

use super::{Context, observe::Observed, plan::startup, task::Task, validate::ValidCluster};
use crate::{
    brokers::Brokers,
    crd::cluster::KafkaCluster,
    dynamic_configs::{THROTTLED_RATES, is_dynamic, means_the_same, value_when_unset},
    kubernetes::events::tell,
};

/// Changes the keys whose values differ. Asks nothing if the cluster has no dynamic keys.
pub(super) async fn reconfigure<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Result<(), Error> {
    let mut changes = wanted(cluster, observed);
    // `scale` owns the rates until its last task has ended.
    let mut tasks = observed.volumes().filter_map(|claim| claim.task);
    if tasks.any(|task| matches!(task, Task::Fill | Task::Leave)) {
        changes.retain(|key, _| !THROTTLED_RATES.contains(&key.as_str()));
    }
    if changes.is_empty() || observed.ready() == 0 {
        return Ok(());
    }
    let bootstrap = cluster.names.bootstrap_host();
    let present = context.brokers.defaults(&bootstrap).await?;
    changes.retain(|key, wanted| match (wanted, present.get(key)) {
        (Some(wanted), Some(present)) => !means_the_same(wanted, present),
        (wanted, present) => wanted.is_some() || present.is_some(),
    });
    if changes.is_empty() {
        return Ok(());
    }
    let keys: Vec<&str> = changes.keys().map(String::as_str).collect();
    let note = format!("changed on the running brokers: {}", keys.join(", "));
    context.brokers.set_defaults(&bootstrap, changes).await?;
    tell(
        &context.recorder,
        &resource.object_ref(&()),
        "ConfigChanged",
        &note,
    )
    .await;
    Ok(())
}

/// The value of each key that the operator manages now; `None` for a key that must not be set.
fn wanted(cluster: &ValidCluster, observed: &Observed) -> BTreeMap<String, Option<String>> {
    let startup = startup(cluster, observed);
    let removed = startup.chosen.removed_keys.iter().map(|key| {
        let mut running = observed.pods.iter().map(|pod| pod.startup.as_ref());
        let is_rolled = running.all(|it| {
            it.is_some_and(|it| {
                it.chosen.removed_keys.contains(key) && !startup.needs_restart_of(it)
            })
        });
        let value = value_when_unset(key, startup.config());
        (key.clone(), value.filter(|_| !is_rolled))
    });
    let min_in_sync = startup.min_in_sync_replicas();
    // An earlier operator may have begun a roll for this value.
    let mut running = observed.pods.iter().filter_map(|pod| pod.startup.as_ref());
    let is_managed =
        startup.manages_min_in_sync() || running.any(|it| it.min_in_sync_replicas() != min_in_sync);
    let min_in_sync = (
        "min.insync.replicas".to_owned(),
        Some(min_in_sync.to_string()),
    );
    let set = startup.config().iter().filter(|(key, _)| is_dynamic(key));
    set.map(|(key, value)| (key.clone(), Some(value.to_string())))
        .chain(removed)
        .chain(is_managed.then_some(min_in_sync))
        .collect()
}
