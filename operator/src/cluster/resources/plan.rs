//! Plans the next writes from the existing objects and the specification. Pure.
//!
//! All state between two reconciliations is in Kubernetes, so the operator may be killed after any
//! write: the next plan continues from there. The plan never makes an unsafe change: it leaves the
//! running cluster as it is and adds an [`Obstacle`] with the reason.

use serde_json::Value;

pub use super::revision::{startup, template_startup};
use super::{
    allocations, build, drift, entrances, ephemeral, members,
    ownership::{has_only_labels, is_ours, owners},
    relocation, revision, rollout, selection, sizes, vintage, volumes,
    write::Write,
};
use crate::{
    cluster::{
        model::{
            obstacle::Obstacle, roster::Roster, transition::gate::Gate, validate::ValidCluster,
        },
        observe::objects::Observed,
    },
    crd::warnings::Warning,
    kubernetes::{
        difference::differs,
        manifest::{Kind, Manifest, Origin},
        secret::{encode, entry},
    },
};

/// The next writes, in order, and the obstacles to others.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Plan {
    /// The writes; empty if all objects are up to date.
    pub writes: Vec<Write>,
    /// The reasons why parts of the specification are not carried out.
    pub obstacles: Vec<Obstacle>,
    /// The properties of objects that work, but are almost surely mistakes.
    pub warnings: Vec<Warning>,
    /// The nodes that get pods.
    pub roster: Roster,
}

impl Plan {
    /// Whether an object of another owner has a name that the cluster needs.
    pub fn has_taken_name(&self) -> bool {
        self.obstacles.iter().any(|it| it.reason == NAME_TAKEN)
    }

    /// The writes that a cluster needs while its specification has a mistake. A closed budget would
    /// block the drain of every node until the mistake is corrected.
    pub fn into_budget(mut self, cluster: &ValidCluster, observed: &Observed) -> Vec<Write> {
        self.hold_brokers(cluster, observed);
        self.writes.retain(|write| {
            !observed.sets.is_empty()
                && matches!(write.updated(), Some((Kind::PodDisruptionBudget, _)))
                || matches!(write, Write::LabelPod { .. })
        });
        self.writes
    }

    /// Removes the writes that give brokers other settings, or change their number.
    pub fn hold_brokers(&mut self, cluster: &ValidCluster, observed: &Observed) {
        if self.writes.is_empty() {
            return;
        }
        self.writes.retain(|write| match write {
            Write::Delete { kind, .. } => *kind != Kind::StatefulSet,
            write => write.updated().is_none_or(|(kind, _)| {
                ![
                    Kind::ConfigMap,
                    Kind::StatefulSet,
                    Kind::PodDisruptionBudget,
                ]
                .contains(&kind)
            }),
        });
        let mut budget = Self::default();
        let manifest = build::disruption_budget(cluster, present_nodes(observed));
        apply(cluster, observed, manifest, &mut budget);
        self.writes.splice(..0, budget.writes);
    }
}

/// The nodes that count for the budget until their pods have ended.
fn present_nodes(observed: &Observed) -> usize {
    let pods = observed.pods.iter().filter(|it| !it.terminating);
    observed.replicas().max(pods.count())
}

/// Plans the next writes. `token` is the operator's token for the admin ports of a new cluster.
pub fn plan(cluster: &ValidCluster, observed: &Observed, token: &str) -> Plan {
    let mut plan = objects(cluster, observed, token);
    for pool in cluster.pools.all() {
        let mut claims = volumes::in_use(&cluster.roster, pool, observed);
        claims.retain(|claim| !observed.endangered.contains(&claim.pod));
        let sizes = sizes::compare(&pool.storage, &claims);
        plan.writes.extend(sizes.writes);
        let obstacles = [volumes::missing_class(pool, &claims), sizes.obstacle];
        plan.obstacles
            .extend(obstacles.into_iter().flatten().map(|it| it.in_pool(pool)));
        plan.warnings
            .extend(sizes.warning.map(|it| pool.warning(&it)));
    }
    plan.warnings
        .extend(selection::warning(&cluster.names, observed));
    plan
}

/// Plans the writes of all objects but the PVCs.
fn objects(cluster: &ValidCluster, observed: &Observed, token: &str) -> Plan {
    let mut plan = Plan {
        roster: cluster.roster.clone(),
        ..Plan::default()
    };
    let target = startup(cluster, observed);
    let mut wanted = rollout::manifests(cluster, observed, &target);
    let sets = cluster.roster.sets().iter();
    for set in sets
        .clone()
        .filter(|it| !members::is_wanted(cluster, observed, it))
    {
        wanted.retain(|it| it.kind != Kind::StatefulSet || it.name != set.name);
    }
    plan.writes.extend(selection::pod_writes(cluster, observed));
    delete_unwanted(cluster, observed, &wanted, Kind::Service, &mut plan);
    let mut secret = build::secret(cluster, token);
    if let Some(quorum) = observed.quorum() {
        secret.document["data"][build::CLUSTER_ID] = encode(&quorum.cluster_id);
    }
    match observed.objects.get(&(secret.kind, secret.name.clone())) {
        None => plan.writes.push(Write::Apply(secret)),
        Some(existing) => {
            if let Some(obstacle) = belongs_elsewhere(&cluster.origin, existing) {
                // Pods that start now would read a token that is not the cluster's.
                plan.obstacles.push(obstacle);
                plan.writes.clear();
                return plan;
            }
            plan.writes.extend(copy_cluster_id(observed, existing));
        }
    }
    let mut first_service = None;
    for mut manifest in wanted.iter().cloned() {
        match manifest.kind {
            Kind::PodDisruptionBudget => {
                let nodes = cluster.started().count().max(present_nodes(observed));
                manifest = build::disruption_budget(cluster, nodes);
            }
            Kind::Service => first_service = first_service.or(Some(plan.writes.len())),
            _ => manifest = relocation::adjust(cluster, observed, manifest),
        }
        apply(cluster, observed, manifest, &mut plan);
    }
    close_first(cluster, observed, first_service.unwrap_or(0), &mut plan);
    for kind in [Kind::NetworkPolicy, Kind::PodMonitor] {
        delete_unwanted(cluster, observed, &wanted, kind, &mut plan);
    }
    plan.writes
        .extend(sets.filter_map(|it| members::deletion(cluster, observed, it)));
    if observed.endangered.is_empty() {
        replace_stuck_pods(observed, &mut plan);
    }
    if plan.has_taken_name() {
        // Write nothing: half a cluster beside another owner's objects is useless.
        plan.writes.clear();
    }
    plan
}

/// One edit may narrow the NetworkPolicy and widen a Service, or the reverse. So the policy closes
/// before the Services change, and opens after them.
fn close_first(cluster: &ValidCluster, observed: &Observed, first_service: usize, plan: &mut Plan) {
    let has = |kind| {
        let mut updated = plan.writes.iter().filter_map(Write::updated);
        updated.any(|it| it.0 == kind)
    };
    if observed.pods.is_empty() || !has(Kind::Service) || !has(Kind::NetworkPolicy) {
        return;
    }
    let closing = cluster.transition.gates.iter().map(|it| Gate {
        may_open: false,
        ..it.clone()
    });
    if let Some(policy) = build::network_policy(cluster, &Vec::from_iter(closing)) {
        let mut first = Plan::default();
        apply(cluster, observed, policy, &mut first);
        plan.writes.retain(|it| !first.writes.contains(it));
        plan.writes
            .splice(first_service..first_service, first.writes);
    }
}

const NAME_TAKEN: &str = "NameTaken";

/// Plans the write of one object, unless it is up to date.
fn apply(cluster: &ValidCluster, observed: &Observed, mut manifest: Manifest, plan: &mut Plan) {
    let existing = match manifest.kind {
        Kind::StatefulSet => observed.sets.get(&manifest.name),
        kind => observed.objects.get(&(kind, manifest.name.clone())),
    };
    vintage::mark(&mut manifest, cluster, observed);
    if manifest.kind == Kind::StatefulSet {
        rollout::annotate(&mut manifest.document, cluster, observed);
        revision::note_pools(
            &mut manifest.document,
            existing,
            &startup(cluster, observed),
        );
        revision::annotate(&mut manifest.document, existing, observed);
    }
    if manifest.kind == Kind::Service && manifest.name == cluster.names.bootstrap() {
        selection::reach_all_brokers(&mut manifest.document, observed);
    }
    let mut entrances = cluster.transition.entrances.iter();
    let entrance = entrances.find(|it| manifest.kind == Kind::Service && it.name == manifest.name);
    let Some(existing) = existing else {
        plan.writes.push(match entrance {
            Some(entrance) => entrances::creation(entrance, manifest),
            None => Write::Apply(manifest),
        });
        return;
    };
    if let Some(obstacle) = belongs_elsewhere(&cluster.origin, existing) {
        plan.obstacles.push(obstacle);
        return;
    }
    if let Some(hold) = entrance.and_then(|it| it.hold.as_ref()) {
        plan.writes
            .extend(entrances::held_service(hold, &manifest, existing));
        return;
    }
    if manifest.kind == Kind::StatefulSet {
        keep_immutable_fields(&mut manifest.document, existing);
        ephemeral::keep_volume(&mut manifest.document, existing);
    }
    if manifest.kind == Kind::Service {
        plan.obstacles
            .extend(allocations::keep(&mut manifest, existing));
        plan.writes
            .extend(allocations::node_ports(&manifest, existing));
    }
    plan.writes.extend(drift::revert(&manifest, existing));
    if differs(&manifest.document, existing) {
        plan.writes.push(Write::Apply(manifest));
    }
}

/// The template of PVCs is immutable, and it only affects PVCs that do not exist yet.
fn keep_immutable_fields(wanted: &mut Value, existing: &Value) {
    if let Some(claims) = existing.pointer("/spec/volumeClaimTemplates") {
        wanted["spec"]["volumeClaimTemplates"] = claims.clone();
    }
}

/// The Secret exists before the cluster has an id.
fn copy_cluster_id(observed: &Observed, secret: &Value) -> Option<Write> {
    let cluster_id = observed.quorum()?.cluster_id;
    let uid = secret["metadata"]["uid"].as_str()?.to_owned();
    let is_current = entry(secret, build::CLUSTER_ID).as_ref() == Some(&cluster_id);
    (!is_current).then_some(Write::CopyClusterId { uid, cluster_id })
}

/// Why an existing object must not be written: it is being deleted, or has another owner.
pub fn belongs_elsewhere(origin: &Origin, existing: &Value) -> Option<Obstacle> {
    let texts = [
        &existing["kind"],
        &existing["metadata"]["name"],
        &origin.owner["kind"],
    ];
    let [kind, name, owner_kind] = texts.map(|text| text.as_str().unwrap_or_default());
    if existing.pointer("/metadata/deletionTimestamp").is_some() {
        return Some(Obstacle {
            reason: "Deleting",
            message: format!("the {kind} {name} is being deleted: waiting until it is gone"),
            passes: true,
        });
    }
    if is_ours(origin, existing) {
        return None;
    }
    let is_predecessor =
        |owner: &Value| owner["kind"] == owner_kind && owner["name"] == origin.owner["name"];
    if owners(existing).iter().any(is_predecessor) {
        return Some(Obstacle {
            reason: "Deleting",
            message: format!("waiting until the {kind} {name} of the deleted {owner_kind} is gone"),
            passes: true,
        });
    }
    Some(Obstacle {
        reason: NAME_TAKEN,
        message: format!(
            "there is a {kind} {name} that does not belong to this {owner_kind}: give the \
             {owner_kind} another name, or delete the {kind} if nobody needs it"
        ),
        passes: false,
    })
}

/// Plans the deletion of the objects of one kind that nothing needs any more.
fn delete_unwanted(
    cluster: &ValidCluster,
    observed: &Observed,
    wanted: &[Manifest],
    unwanted: Kind,
    plan: &mut Plan,
) {
    for ((kind, name), existing) in &observed.objects {
        let is_wanted = wanted.iter().any(|it| it.kind == *kind && it.name == *name);
        let mut entrances = cluster.transition.entrances.iter();
        let is_in_use =
            *kind == Kind::Service && entrances.any(|it| it.is_in_use && it.name == *name);
        if *kind != unwanted || is_wanted || is_in_use {
            continue;
        }
        let uid = existing["metadata"]["uid"].as_str();
        let is_made_here = *name == cluster.names.brokers() || !has_only_labels(existing);
        if let (true, Some(uid)) = (is_made_here && is_ours(&cluster.origin, existing), uid) {
            plan.writes.push(Write::Delete {
                kind: *kind,
                name: name.clone(),
                uid: uid.to_owned(),
            });
        }
    }
}

/// Whether Kubernetes has seen the StatefulSet as it is now, so that the next pod is made from it.
pub fn is_settled(set: &Value) -> bool {
    set.pointer("/metadata/generation") == set.pointer("/status/observedGeneration")
}

/// Replaces stuck pods of an older template. A StatefulSet leaves such a pod alone, even if that
/// template is the reason why it cannot start.
fn replace_stuck_pods(observed: &Observed, plan: &mut Plan) {
    let is_current = |revision: &str| {
        observed.sets.values().any(|set| {
            let current = set
                .pointer("/status/updateRevision")
                .and_then(Value::as_str);
            !is_settled(set) || current == Some(revision)
        })
    };
    for pod in &observed.pods {
        let outdated = pod
            .revision
            .as_deref()
            .is_some_and(|revision| !is_current(revision));
        // A broker may serve beside a stuck sidecar. Only a rolling update may stop it.
        let is_down = pod.stuck.is_some() && pod.running_since.is_none();
        if outdated && is_down && !pod.terminating && !rollout::is_canary(pod, observed) {
            plan.writes.push(Write::ReplacePod {
                name: pod.name.clone(),
                uid: pod.uid.clone(),
            });
        }
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
