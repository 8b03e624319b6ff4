//! Keeps a change away from all brokers but the canary, until the canary has passed. Pure.
//!
//! Invariants:
//! - The templates have the stable settings until then, and again after a crash. The canary's
//!   StatefulSet has the new ones only while the canary's pod is replaced.
//! - Each revision has config files of its own, so a container that restarts reads no newer static
//!   config than that of its pod.

use serde_json::{Map, Value, json};

use super::{build, revision};
use crate::{
    cluster::{
        model::{
            pod_revision::Startup,
            rollout::{Phase, ROLLOUT, RolloutState},
            validate::ValidCluster,
        },
        observe::{
            objects::{Observed, annotation},
            pods::{BrokerPod, RESTARTED},
        },
    },
    crd::conditions::shortened,
    kubernetes::manifest::{Kind, Manifest},
};

/// The annotation of the ConfigMap with its number of files. A surplus file alone causes no write.
const FILES: &str = "kafka.odradek.io/files";

/// The state of the first StatefulSet that has the annotation. The others may be behind.
pub(crate) fn stored(observed: &Observed) -> Option<(&str, RolloutState)> {
    let mut sets = observed.sets.iter();
    let (name, set) = sets.find(|(_, set)| annotation(set, ROLLOUT).is_some())?;
    Some((name, RolloutState::of(set)?))
}

/// Whether a pod needs no restart for these settings.
pub(crate) fn runs(pod: &BrokerPod, startup: &Startup) -> bool {
    let running = pod.startup.as_ref();
    running.is_some_and(|it| !startup.needs_restart_of(it))
}

/// The rollout of `target`. A revert needs none, nor does a cluster in which no broker serves.
pub(crate) fn current(target: &Startup, observed: &Observed) -> Option<RolloutState> {
    let is_unfinished = |state: &RolloutState| {
        let updated = observed.pods.iter().filter(|pod| runs(pod, &state.target));
        updated.count() < observed.replicas()
    };
    let (stable, phase) = match stored(observed).map(|it| it.1).filter(is_unfinished) {
        Some(state) if !target.needs_restart_of(&state.stable) => return None,
        Some(state) if !target.needs_restart_of(&state.target) => (state.stable, state.phase),
        _ if observed.serving() == 0 => return None,
        Some(state) if state.is_held() => (state.stable, Phase::Pending),
        _ => (replaced_by(target, observed)?, Phase::Pending),
    };
    let crash = observed.pods.iter().find_map(|pod| crash(pod, target));
    let crash = crash.filter(|_| !matches!(phase, Phase::Failed(_)));
    let mut stable = stable.with_pools_of(target);
    let mut network = stable.network().clone();
    network.add_brokers_of(target.network());
    stable.set_network(network);
    Some(RolloutState {
        stable,
        target: target.clone(),
        phase: crash.map_or(phase, Phase::Failed),
    })
}

fn replaced_by(target: &Startup, observed: &Observed) -> Option<Startup> {
    if observed.sets.is_empty() {
        let pods = observed.pods.iter();
        return revision::of_pods(pods.filter(|it| it.ready && !runs(it, target)));
    }
    revision::earlier(observed).filter(|it| target.needs_restart_of(it))
}

/// The cause and the remedy, if the broker of this pod has crashed with the new settings.
fn crash(pod: &BrokerPod, target: &Startup) -> Option<String> {
    let is_new = pod.startup.as_ref()?.chosen.revision == target.chosen.revision;
    let end = pod.failover.as_ref().filter(|_| is_new)?;
    // A container ends for an unknown reason when its node reboots.
    if pod.is_on_silent_node() || end.reason.ends_with("Unknown") {
        return None;
    }
    let name = &pod.name;
    let reason = &end.reason;
    let last_words = pod
        .stuck
        .as_ref()
        .map(|it| shortened(it.message.trim(), 600));
    let last_words = last_words.map_or_default(|it| format!(": {it}"));
    let remedy = match reason.as_str() {
        "OOMKilled" => match &pod.startup.as_ref()?.pool {
            Some(pool) => format!("Raise resources.limits.memory for the pool {pool}"),
            None => "Raise spec.resources.limits.memory".to_owned(),
        },
        RESTARTED => "Kubernetes has lost the cause: see the node's kernel log, and raise \
                      resources.limits.memory if it was OOMKilled"
            .to_owned(),
        _ => format!("Correct the cause that kubectl logs --previous {name} shows"),
    };
    Some(format!(
        "{name} crashed with the new settings ({reason}{last_words}), so no other broker gets \
         them. {remedy}, or revert the change. To try it again, set spec.restartAt"
    ))
}

/// Whether a pod is newer than its template, and must not be replaced for that.
pub(super) fn is_canary(pod: &BrokerPod, observed: &Observed) -> bool {
    stored(observed).is_some_and(|(_, state)| {
        state.is_held() && runs(pod, &state.target) && !runs(pod, &state.stable)
    })
}

/// The objects of [`build::manifests`], with the older settings that brokers still need.
pub(super) fn manifests(
    cluster: &ValidCluster,
    observed: &Observed,
    target: &Startup,
) -> Vec<Manifest> {
    let state = current(target, observed);
    let held = state.as_ref().filter(|it| it.is_held());
    let stable = held.map(|it| {
        let mut stable = it.stable.clone();
        stable.chosen.ids = target.chosen.ids;
        stable
    });
    let files = |startup: &Startup| build::config_map(cluster, startup).document["data"].take();
    let mut wanted = build::manifests(cluster, target);
    for Manifest {
        kind,
        name,
        document,
    } in &mut wanted
    {
        if *kind == Kind::ConfigMap && *name == cluster.names.brokers() {
            let pods: Vec<_> = cluster
                .roster
                .nodes()
                .iter()
                .map(|it| it.pod.clone())
                .collect();
            let held = held.map(|it| &it.stable);
            let needed = needed_files(&pods, observed, target, held);
            add_files(&mut document["data"], needed, target, files);
            if target.chosen.revision.is_some() {
                let count = document["data"].as_object().map_or(0, Map::len);
                document["metadata"]["annotations"][FILES] = count.to_string().into();
            }
        }
        if *kind == Kind::StatefulSet
            && held.is_some_and(|it| !is_open(name, it, observed))
            && let Some(stable) = &stable
            && let Some(set) = cluster.roster.sets().iter().find(|it| it.name == *name)
        {
            let mut old = build::stateful_set(cluster, stable, set).document;
            document["spec"]["template"] = old["spec"]["template"].take();
        }
    }
    wanted
}

/// Stores the state in a wanted StatefulSet. Its end is a value, because only values are compared.
pub(super) fn annotate(set: &mut Value, cluster: &ValidCluster, observed: &Observed) {
    let target = revision::startup(cluster, observed);
    let state = current(&target, observed);
    let mut sets = observed.sets.values();
    if state.is_some() || sets.any(|it| annotation(it, ROLLOUT).is_some()) {
        set["metadata"]["annotations"][ROLLOUT] = json!(state).to_string().into();
    }
}

/// Whether this StatefulSet is about to create the canary's pod.
fn is_open(set: &str, state: &RolloutState, observed: &Observed) -> bool {
    let Phase::Starting(canary) = &state.phase else {
        return false;
    };
    let exists = |it: &BrokerPod| it.name == *canary && runs(it, &state.target);
    canary.rsplit_once('-').is_some_and(|it| it.0 == set) && !observed.pods.iter().any(exists)
}

/// Each pod name with the settings that it runs with or may get. Later entries take precedence.
fn needed_files<'a>(
    pods: &'a [String],
    observed: &'a Observed,
    target: &'a Startup,
    stable: Option<&'a Startup>,
) -> impl Iterator<Item = (&'a String, &'a Startup)> {
    let running = observed.pods.iter();
    let running = running.filter_map(|it| Some((&it.name, it.startup.as_ref()?)));
    let next = stable.into_iter().chain([target]);
    running.chain(next.flat_map(|it| pods.iter().map(move |pod| (pod, it))))
}

/// `render` returns the files of all pods, with the names of the first revision.
fn add_files<'a>(
    data: &mut Value,
    needed: impl Iterator<Item = (&'a String, &'a Startup)>,
    target: &'a Startup,
    render: impl Fn(&Startup) -> Value,
) {
    let mut last = (target, data.clone());
    for (pod, startup) in needed {
        let is_older = target.needs_restart_of(startup);
        let source = if is_older { startup } else { target };
        if last.0 != source {
            last = (source, render(source));
        }
        if let Some(text) = last.1.get(format!("{pod}.properties")) {
            data[startup.file_name(pod)] = text.clone();
        }
    }
}
