//! Sets the dynamic keys of `spec.config`, and `topicDefaults.minInSyncReplicas`, on the running
//! brokers: the keys of listeners on each broker, and all others as cluster-wide defaults.
//!
//! Invariant: the operator touches only keys that the specification sets or has set. A removed key
//! of `spec.config` is set to its default until all brokers were restarted for some other reason.
//! Without a dynamic value a broker would fall back to the file of its last start, which may have a
//! shorter retention than both the old and the new specification.

use std::collections::{BTreeMap, BTreeSet};

use kube::Resource;
use odradek_client::{Error, ErrorCode};

use super::reassignments::is_task_throttled;
use crate::{
    brokers::{
        Brokers,
        dynamic_configs::{THROTTLED_RATES, is_dynamic, means_the_same, value_when_unset},
    },
    cluster::{
        Context,
        model::{
            listener_keys, network::Network, obstacle::Obstacle, pod_revision::Startup,
            validate::ValidCluster,
        },
        observe::objects::Observed,
        resources::{build::protection, plan::startup, revision::recorded},
    },
    crd::cluster::KafkaCluster,
    kubernetes::events::tell,
};

/// Keys with their values; `None` for a key that must not be set.
type Values = BTreeMap<String, Option<String>>;

/// Changes the keys whose values differ. Asks nothing if the cluster has no dynamic keys.
///
/// Only the StatefulSets record which keys to take back later. So a new specification counts once
/// they have it, or if this reconciliation `has_written_sets`.
pub(crate) async fn reconfigure<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
    has_written_sets: bool,
) -> Result<(), Error> {
    let bootstrap = cluster.names.bootstrap_host();
    let mut startup = startup(cluster, observed);
    if !has_written_sets {
        startup = recorded(startup, observed);
    }
    let mut changed =
        set_defaults(&context.brokers, &bootstrap, resource, &startup, observed).await?;
    let mut outcome = Ok(());
    for pod in observed.pods.iter().filter(|pod| pod.ready) {
        let id = cluster
            .roster
            .brokers()
            .find(|it| it.pod == pod.name)
            .map(|it| it.id);
        let (Some(id), Some(running)) = (id, &pod.startup) else {
            continue;
        };
        let wanted = wanted_of_listeners(&startup, running.network(), observed);
        // A broker that does not answer must not keep the others from their values.
        match set_own(&context.brokers, &bootstrap, id, wanted).await {
            Ok(keys) => changed.extend(keys),
            Err(error) => outcome = Err(error),
        }
    }
    if !changed.is_empty() {
        let keys = Vec::from_iter(changed).join(", ");
        let note = format!("changed on the running brokers: {keys}");
        let object = resource.object_ref(&());
        tell(&context.recorder, &object, "ConfigChanged", &note).await;
    }
    outcome
}

/// Removes a broker's dynamic values that would override the protection in its next config file.
/// The restarted broker would serve with them until [`reconfigure`] removes them.
pub(super) async fn clear_overrides(
    brokers: &impl Brokers,
    bootstrap: &str,
    id: usize,
    running: &Network,
    next: &Network,
) -> Result<(), Error> {
    let reserved = protection(running);
    let mut keys = protection(next);
    keys.retain(|key, _| listener_keys::has_effect(key) && !reserved.contains_key(key));
    keys.retain(|key, _| listener_keys::is_dynamic(key, running));
    if keys.is_empty() {
        return Ok(());
    }
    let stored = brokers.own_config(bootstrap, id).await?;
    keys.retain(|key, value| stored.get(key).is_some_and(|it| it.as_ref() != Some(value)));
    for key in keys.into_keys() {
        let removal = Values::from([(key, None)]);
        match brokers.set_own_config(bootstrap, id, removal).await {
            // The old listener needs this value, so only the restarted broker can give it up.
            Err(error) if error.code() == Some(ErrorCode::InvalidConfig) => {}
            outcome => outcome?,
        }
    }
    Ok(())
}

/// The obstacle for an error of [`reconfigure`]. A refusal is final unless a restart is due, after
/// which the brokers may know the key or have the file that it names.
pub(crate) fn obstacle(error: &Error, cluster: &ValidCluster, observed: &Observed) -> Obstacle {
    let wanted = startup(cluster, observed);
    let mut running = observed.pods.iter().filter_map(|pod| pod.startup.as_ref());
    let is_final = error.code() == Some(ErrorCode::InvalidConfig)
        && !running.any(|running| wanted.needs_restart_of(running));
    if is_final {
        let message = format!("the brokers refuse spec.config: {error}. Correct the value");
        return Obstacle::permanent("ConfigRefused", message);
    }
    let message = format!("the brokers have not accepted spec.config yet: {error}");
    Obstacle::temporary("ChangingConfig", message)
}

/// Changes the cluster-wide defaults. Returns the changed keys.
async fn set_defaults(
    brokers: &impl Brokers,
    bootstrap: &str,
    resource: &KafkaCluster,
    startup: &Startup,
    observed: &Observed,
) -> Result<BTreeSet<String>, Error> {
    let mut changes = wanted_defaults(startup, observed);
    let rebalance = resource
        .status
        .as_ref()
        .and_then(|it| it.rebalance.as_ref());
    if is_task_throttled(observed) || rebalance.is_some_and(|it| it.throttled) {
        changes.retain(|key, _| !THROTTLED_RATES.contains(&key.as_str()));
    }
    if changes.is_empty() || observed.serving() == 0 {
        return Ok(BTreeSet::new());
    }
    let present = brokers.defaults(bootstrap).await?;
    changes.retain(|key, wanted| match (wanted.as_ref(), present.get(key)) {
        // A pattern is no list, so each comma counts.
        (Some(wanted), Some(shown)) if key.ends_with(".name.pattern") => {
            wanted.trim() != shown.trim()
        }
        (wanted, shown) => differs(wanted, shown),
    });
    let keys: BTreeSet<_> = changes.keys().cloned().collect();
    if !keys.is_empty() {
        brokers.set_defaults(bootstrap, changes).await?;
    }
    Ok(keys)
}

/// Changes the keys of one broker. Returns the keys that are known to have changed: a secret is
/// sent every time, because the broker does not show its value.
async fn set_own(
    brokers: &impl Brokers,
    bootstrap: &str,
    id: usize,
    mut changes: Values,
) -> Result<BTreeSet<String>, Error> {
    let mut keys = BTreeSet::new();
    if changes.is_empty() {
        return Ok(keys);
    }
    let present = brokers.own_config(bootstrap, id).await?;
    changes.retain(|key, wanted| {
        let is_changed = match present.get(key) {
            Some(None) if wanted.is_some() => return true,
            Some(None) => true,
            // The first matching rule wins, so the order counts.
            Some(Some(shown)) if key.ends_with(".mapping.rules") => {
                wanted.as_deref().map(str::trim) != Some(shown.trim())
            }
            shown => differs(wanted.as_ref(), shown.and_then(Option::as_ref)),
        };
        keys.extend(is_changed.then(|| key.clone()));
        is_changed
    });
    if !changes.is_empty() {
        brokers.set_own_config(bootstrap, id, changes).await?;
    }
    Ok(keys)
}

fn differs(wanted: Option<&String>, present: Option<&String>) -> bool {
    match (wanted, present) {
        (Some(wanted), Some(present)) => !means_the_same(wanted, present),
        (wanted, present) => wanted.is_some() || present.is_some(),
    }
}

/// The cluster-wide defaults that the operator manages now.
fn wanted_defaults(startup: &Startup, observed: &Observed) -> Values {
    let min_in_sync = startup.min_in_sync_replicas();
    // An earlier operator may have begun a roll for this value.
    let running = observed.pods.iter().filter_map(|pod| pod.startup.as_ref());
    let is_other = |it: &Startup| it.min_in_sync_replicas() != min_in_sync;
    let is_managed = startup.manages_min_in_sync() || running.clone().any(is_other);
    // A higher replication factor restarts the brokers. Topics with the old factor need their spare
    // replica for that, so the min ISR that follows from the factor rises afterwards.
    let restarting = running.filter(|it| it.replication_factor() != startup.replication_factor());
    let min_in_sync = restarting
        .filter(|_| !startup.specifies_min_in_sync())
        .map(Startup::min_in_sync_replicas)
        .fold(min_in_sync, i32::min);
    let min_in_sync = (
        "min.insync.replicas".to_owned(),
        Some(min_in_sync.to_string()),
    );
    let when_unset = |key: &str| value_when_unset(key, startup.config());
    specified(startup, observed, when_unset)
        .filter(|(key, _)| is_dynamic(key))
        .chain(is_managed.then_some(min_in_sync))
        .collect()
}

/// The keys of listeners that the operator manages on a broker that was started with `running`.
fn wanted_of_listeners(startup: &Startup, running: &Network, observed: &Observed) -> Values {
    let network = startup.network();
    let when_unset = |key: &str| listener_keys::value_when_unset(key, startup.config(), network);
    // The operator's own keys win over `spec.config`, as they do in the broker's file.
    let reserved = protection(running);
    let managed = specified(startup, observed, when_unset).filter(|(key, _)| {
        // The values for a changed listener could weaken the old one. They wait for the restart.
        let is_unchanged = listener_keys::is_same_listener(key, running, network);
        listener_keys::has_effect(key) && (is_unchanged || !listener_keys::is_dynamic(key, running))
    });
    let values = managed.map(|(key, value)| {
        let is_free = listener_keys::is_dynamic(&key, running) && !reserved.contains_key(&key);
        (key, value.filter(|_| is_free))
    });
    values.collect()
}

/// The keys that `spec.config` has, and the dynamic keys that it had.
fn specified(
    startup: &Startup,
    observed: &Observed,
    when_unset: impl Fn(&str) -> Option<String>,
) -> impl Iterator<Item = (String, Option<String>)> {
    let removed = startup.chosen.removed_keys.iter().map(move |key| {
        let mut running = observed.pods.iter().map(|pod| pod.startup.as_ref());
        let is_rolled = running.all(|it| {
            it.is_some_and(|it| {
                // The container may have restarted with a file from the time when the key was back.
                let has_stayed_away = it.chosen.returned_keys == startup.chosen.returned_keys;
                it.chosen.removed_keys.contains(key)
                    && has_stayed_away
                    && !startup.needs_restart_of(it)
            })
        });
        (key.clone(), when_unset(key).filter(|_| !is_rolled))
    });
    let set = startup.config().iter();
    set.map(|(key, value)| (key.clone(), Some(value.to_string())))
        .chain(removed)
}
