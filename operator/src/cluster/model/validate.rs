//! Finds mistakes in a specification that the API server's rules cannot find. Pure. The result is a
//! [`ValidCluster`] for the other stages, or a message that says what to change.

use k8s_openapi::api::core::v1::Affinity;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::{
    additions::Additions,
    isolation::Isolation,
    listener_checks,
    names::Names,
    obstacle::Obstacle,
    pod_revision::Startup,
    quantities, reserved_keys,
    restore::RestoreStage,
    zones::{Layout, RetainedVolumes},
};
use crate::{
    crd::{
        cluster::{DeletionPolicy, KafkaCluster, Storage},
        metrics::Metrics,
        warnings::Warning,
    },
    kubernetes::{manifest::Origin, strict},
};

/// Properties of the operator that each cluster needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperatorEnvironment {
    /// The image of this operator. It contains the broker, too.
    pub image: String,
    /// The namespace of this operator, for network policies.
    pub operator_namespace: String,
}

/// A specification without mistakes.
#[derive(Debug, Clone, PartialEq)]
pub struct ValidCluster {
    /// The names of its objects.
    pub names: Names,
    /// The common metadata of its objects.
    pub origin: Origin,
    /// Number of brokers.
    pub replicas: usize,
    /// The volume of each broker.
    pub storage: Storage,
    /// The zones in the specification.
    pub zones: Option<Vec<String>>,
    /// The new zones of the StatefulSets, once a change of `zones` has passed its checks.
    pub next_layout: Option<Layout>,
    /// The treatment of retained volumes that differ from the specification.
    pub retained_volumes: RetainedVolumes,
    /// Whether the volumes are kept after the cluster is deleted.
    pub deletion_policy: DeletionPolicy,
    /// Whether a NetworkPolicy protects the ports that clients do not need.
    pub network_policy: bool,
    /// The namespace of the operator.
    pub operator_namespace: String,
    /// Whether to create a PodMonitor.
    pub pod_monitor: bool,
    /// How Prometheus scrapes the brokers.
    pub metrics: Metrics,
    /// The user's additions to pods, claims and Services.
    pub additions: Additions,
    /// The settings for brokers that start now.
    pub startup: Startup,
    /// Keeps copies of the cluster apart.
    pub isolation: Isolation,
    /// How far the restore from a backup has come.
    pub restore_stage: RestoreStage,
    /// How many brokers Kubernetes may evict at once.
    pub evictions: usize,
    /// Whether the second of two brokers may still have a vote on the metadata.
    pub second_may_vote: bool,
    /// The settings that work, but are almost surely mistakes.
    pub warnings: Vec<Warning>,
}

/// Checks a specification.
pub fn validate(
    cluster: &KafkaCluster,
    environment: &OperatorEnvironment,
) -> Result<ValidCluster, Obstacle> {
    let spec = &cluster.spec;
    if let Some(pod) = &spec.pod {
        let affinity = Value::from(pod.affinity.clone());
        strict::read::<Affinity>("spec.pod.affinity", &affinity).map_err(invalid)?;
    }
    reserved_keys::check(&spec.config).map_err(invalid)?;
    let of_size = quantities::bytes("spec.storage.size", &spec.storage.size).map_err(invalid)?;
    let mut warnings = Vec::from_iter(of_size);
    if let Some(resources) = &spec.resources {
        warnings.extend(quantities::resources("spec.resources", resources).map_err(invalid)?);
    }
    let startup = Startup::wanted(spec, &environment.image);
    let (additions, of_additions) = Additions::read(spec, startup.network()).map_err(invalid)?;
    warnings.extend(of_additions);
    let names = Names::new(
        &cluster.name_any(),
        &cluster.namespace().unwrap_or_default(),
    );
    Ok(ValidCluster {
        origin: origin(cluster, &names),
        replicas: usize::try_from(spec.replicas).unwrap_or(1).max(1),
        storage: spec.storage.clone(),
        zones: spec.zones.clone(),
        next_layout: None,
        retained_volumes: RetainedVolumes::of(cluster.annotations()),
        deletion_policy: spec.deletion_policy,
        network_policy: spec.network_policy,
        operator_namespace: environment.operator_namespace.clone(),
        pod_monitor: spec.pod_monitor,
        metrics: spec.metrics.clone().unwrap_or_default(),
        additions,
        startup,
        restore_stage: RestoreStage::of(cluster),
        isolation: Isolation::default(),
        evictions: 1,
        second_may_vote: false,
        warnings: [warnings, listener_checks::check(spec).map_err(invalid)?].concat(),
        names,
    })
}

/// A mistake in a specification. The message says what to change.
pub fn invalid(message: impl Into<String>) -> Obstacle {
    Obstacle::permanent("InvalidSpecification", message)
}

/// The common metadata of a cluster's objects.
pub fn origin(cluster: &KafkaCluster, names: &Names) -> Origin {
    Origin {
        namespace: names.namespace().to_owned(),
        labels: names.labels(),
        owner: json!(cluster.controller_owner_ref(&())),
    }
}

#[cfg(test)]
#[path = "validate_tests.rs"]
mod tests;
