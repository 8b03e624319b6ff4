//! Decides which settings brokers start with, and which pods a person has asked to restart. Pure.
//!
//! Invariant: a default comes from what brokers have really run. The template of a StatefulSet is
//! only a wish until a pod that was made from it has served.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::restore;
use crate::cluster::{
    model::{
        pod_revision::{RESTARTED_AT, STARTUP, Startup},
        pools::MAIN,
        rollout::RolloutState,
        validate::ValidCluster,
    },
    observe::{
        objects::{Observed, annotation},
        pods::BrokerPod,
    },
};

/// The annotation of a StatefulSet with the specified image, once the brokers have served with it.
/// The pods alone could not tell a bad image from an outage.
const PROVEN_IMAGE: &str = "kafka.odradek.io/proven-image";

/// The annotation of a StatefulSet with the [`RESTARTED_AT`] that it had when an operator first
/// looked for one. That request may be months old, and an upgrade of the operator restarts no
/// broker.
const IGNORED_RESTART: &str = "kafka.odradek.io/ignored-restart";

/// The annotation of a StatefulSet with the settings of all pools. With it, each one has the
/// whole [`Startup`], so a killed operator leaves no mixture of two.
const POOLS: &str = "kafka.odradek.io/pools";

/// The settings with which brokers start from now on.
pub fn startup(cluster: &ValidCluster, observed: &Observed) -> Startup {
    let Some(earlier) = earlier(observed) else {
        let mut startup = cluster.startup.clone();
        startup.chosen.ids = observed.assigned_ids;
        return startup;
    };
    let proven_image = proven_image(&earlier, observed).to_owned();
    // The pods of a removed pool keep their settings until they have left.
    let mut wanted = cluster.startup.clone().with_pools_of(&earlier);
    wanted.pools.retain(|name, _| {
        cluster.pools.get(name).is_some()
            || cluster.roster.nodes().iter().any(|it| it.pool == *name)
    });
    let mut startup = wanted.after(earlier, &proven_image);
    let has_served = has_served(observed);
    // A cluster that has run with the image's ids has a permission for them, and keeps them.
    if !has_served || startup.chosen.ids.is_some() {
        startup.chosen.ids = observed.assigned_ids.or(startup.chosen.ids);
    }
    if !has_served {
        startup.chosen.replication_factor = cluster.startup.chosen.replication_factor;
    }
    startup.chosen.bucket_authorities_expiry = cluster.startup.chosen.bucket_authorities_expiry;
    startup.chosen.restore_brokers = restore::brokers(cluster, observed, &startup);
    startup
}

/// The `wanted` settings if a StatefulSet has them, or else the last ones.
pub(crate) fn recorded(wanted: Startup, observed: &Observed) -> Startup {
    let mut templates = observed.sets.values().filter_map(template_startup);
    if templates.any(|it| it.specified == wanted.specified) {
        return wanted;
    }
    earlier(observed).unwrap_or(wanted)
}

/// The last settings. Pods keep them if their StatefulSets are deleted with `--cascade=orphan`.
pub(super) fn earlier(observed: &Observed) -> Option<Startup> {
    observed
        .sets
        .values()
        .find_map(template_startup)
        .or_else(|| {
            let staying = observed.pods.iter().filter(|pod| !pod.terminating);
            let mut staying: Vec<_> = staying.rev().collect();
            staying.sort_by_key(|pod| !pod.ready);
            of_pods(staying)
        })
}

/// The settings of a whole cluster from those of its pods. The first pod of each pool counts.
pub(super) fn of_pods<'a>(pods: impl IntoIterator<Item = &'a BrokerPod>) -> Option<Startup> {
    let all: Vec<_> = pods
        .into_iter()
        .filter_map(|it| it.startup.as_ref())
        .collect();
    let first = all
        .iter()
        .copied()
        .min_by_key(|it| it.pool.is_some())?
        .clone();
    Some(all.into_iter().fold(first, Startup::with_pools_of))
}

/// Whether the cluster may have records.
pub(super) fn has_served(observed: &Observed) -> bool {
    observed.quorum().is_some() || 0 < observed.ready()
}

/// The settings of a StatefulSet's template, or those that wait for their canary.
pub fn template_startup(set: &Value) -> Option<Startup> {
    let target = RolloutState::of(set).map(|it| it.target);
    target.or_else(|| {
        let own = next_pod_startup(set)?;
        let all = annotation(set, POOLS).and_then(|it| serde_json::from_str(it).ok());
        Some(Startup {
            pools: all.unwrap_or(own.pools),
            pool: None,
            ..own
        })
    })
}

/// Whether a StatefulSet starts its next pod with its part of these settings.
pub(crate) fn is_next(set: &Value, target: &Startup) -> bool {
    next_pod_startup(set).is_some_and(|it| it == target.of_pool(it.pool.as_deref().unwrap_or(MAIN)))
}

/// Adds [`POOLS`] to a wanted StatefulSet. Its end is a value, because only values are compared.
pub(super) fn note_pools(wanted: &mut Value, existing: Option<&Value>, startup: &Startup) {
    if !startup.pools.is_empty() || existing.is_some_and(|it| annotation(it, POOLS).is_some()) {
        wanted["metadata"]["annotations"][POOLS] = json!(startup.pools).to_string().into();
    }
}

/// The settings with which a StatefulSet starts its next pod.
pub(crate) fn next_pod_startup(set: &Value) -> Option<Startup> {
    serde_json::from_str(annotation(set.pointer("/spec/template")?, STARTUP)?).ok()
}

/// The image that brokers last served with. During an upgrade it is the old one.
fn proven_image<'a>(template: &'a Startup, observed: &'a Observed) -> &'a str {
    if !template.specifies_image() {
        return &template.chosen.image;
    }
    // The first StatefulSet is written first, so the others may be behind.
    let noted = observed.sets.values().next();
    let noted = noted.and_then(|set| annotation(set, PROVEN_IMAGE));
    let noted = noted.unwrap_or(&template.chosen.image);
    let ready = observed.pods.iter().filter(|pod| pod.ready);
    let serving: BTreeSet<&str> = ready
        .filter_map(|pod| Some(pod.startup.as_ref()?.image()))
        .collect();
    if serving.contains(noted) {
        return noted;
    }
    let oldest = serving.into_iter().min_by_key(|it| *it == template.image());
    oldest.unwrap_or(noted)
}

/// Adds the annotations of this module to a wanted StatefulSet.
pub(super) fn annotate(wanted: &mut Value, existing: Option<&Value>, observed: &Observed) {
    let template = template_startup(wanted);
    let annotations = &mut wanted["metadata"]["annotations"];
    let ignored =
        existing.and_then(|set| annotation(set, IGNORED_RESTART).or_else(|| restarted_at(set)));
    annotations[IGNORED_RESTART] = ignored.unwrap_or("none").into();
    if let Some(template) = &template {
        let image = proven_image(template, observed);
        if image != template.chosen.image {
            annotations[PROVEN_IMAGE] = image.into();
        }
    }
}

/// Whether `kubectl rollout restart` has changed a pod's StatefulSet since the pod was made. The
/// next pod inherits the annotation, so each request restarts each broker once.
pub(crate) fn is_restart_requested(pod: &BrokerPod, observed: &Observed) -> bool {
    let set = pod.name.rsplit_once('-');
    let Some(set) = set.and_then(|(name, _)| observed.sets.get(name)) else {
        return false;
    };
    let requested = restarted_at(set).zip(annotation(set, IGNORED_RESTART));
    requested.is_some_and(|(at, ignored)| at != ignored && Some(at) != pod.restarted_at.as_deref())
}

/// The operator never writes this annotation, so its own writes leave it in the template.
fn restarted_at(set: &Value) -> Option<&str> {
    annotation(set.pointer("/spec/template")?, RESTARTED_AT)
}
