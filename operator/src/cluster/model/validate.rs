//! Finds mistakes in a specification that the API server's rules cannot find. Pure. The result is a
//! [`ValidCluster`] for the other stages, or a message that says what to change.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Affinity;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::{
    additions::Additions,
    field_keys,
    firewall::Firewall,
    listener_checks,
    names::Names,
    network::Network,
    obstacle::Obstacle,
    pod_revision::{Startup, durability},
    pool_checks,
    pools::{MAIN, Pool, Pools},
    quantities, relay, reserved_keys,
    restore::RestoreStage,
    roster::{Node, Roster},
    storage_checks,
    transition::{Transition, Wanted, next, running::Running},
    voters::{self, Voters},
    windows::Windows,
    zones::RetainedVolumes,
};
use crate::{
    crd::{
        cluster::{KafkaCluster, KafkaClusterSpec},
        metrics::Metrics,
        topic_numbers,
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
    /// The specified pools.
    pub pools: Pools,
    /// The nodes that get pods. Until the plan is made, these are the nodes of a new cluster.
    pub roster: Roster,
    /// The treatment of retained volumes that differ from the specification.
    pub retained_volumes: RetainedVolumes,
    /// How much its NetworkPolicy closes. Until the survey, this is the one of a new cluster.
    pub firewall: Firewall,
    /// The namespace of the operator.
    pub operator_namespace: String,
    /// Whether to create a PodMonitor.
    pub pod_monitor: bool,
    /// How Prometheus scrapes the brokers.
    pub metrics: Metrics,
    /// The user's additions to pods, PVCs and Services.
    pub additions: Additions,
    /// The same for each pool, by its name.
    pub pool_additions: BTreeMap<String, Additions>,
    /// The settings for brokers that start now.
    pub startup: Startup,
    /// How clients reach the brokers. Until the survey, this is the way to a new cluster.
    pub transition: Transition,
    /// When a restart may begin that nobody has asked for.
    pub windows: Windows,
    /// In an adopted copy: the hosts of the original, which the metadata on the volumes names. They
    /// are no part of a pod's revision.
    pub blocked_hosts: BTreeSet<String>,
    /// How far the restore from a backup has come.
    pub restore_stage: RestoreStage,
    /// How many brokers Kubernetes may evict at once.
    pub evictions: usize,
    /// The voters of the metadata quorum.
    pub voters: Voters,
    /// The settings that work, but are almost surely mistakes.
    pub warnings: Vec<Warning>,
}

impl ValidCluster {
    /// The nodes of the roster that may have a pod now.
    pub fn started(&self) -> impl DoubleEndedIterator<Item = &Node> {
        let nodes = self.roster.nodes().iter();
        nodes.filter(|it| !self.transition.waiting.contains(&it.id))
    }

    /// The pool of a pod. The main pool stands in for a removed one.
    pub fn pool_of(&self, pod: &str) -> &Pool {
        let range = self.roster.layout().range_of_pod(&self.names, pod);
        self.pools.get_or_main(range.map_or(MAIN, |it| &it.pool))
    }

    /// The additions of a pool. The main pool stands in for a removed one.
    pub fn additions_of(&self, pool: &str) -> &Additions {
        self.pool_additions.get(pool).unwrap_or(&self.additions)
    }
}

/// Checks a specification.
pub fn validate(
    cluster: &KafkaCluster,
    environment: &OperatorEnvironment,
) -> Result<ValidCluster, Obstacle> {
    let spec = &cluster.spec;
    let names = Names::new(
        &cluster.name_any(),
        &cluster.namespace().unwrap_or_default(),
    );
    let pools = Pools::of(spec);
    pool_checks::check(&names, &pools).map_err(invalid)?;
    reserved_keys::check(&spec.config).map_err(invalid)?;
    field_keys::check(spec).map_err(invalid)?;
    if spec.inter_broker_tls != Some(false) {
        super::cipher_suites::check(&spec.config).map_err(invalid)?;
    }
    relay::check(spec).map_err(invalid)?;
    if let Some((key, value)) = durability(spec)
        && let Some(set) = spec.config.get(key)
        && !set
            .to_string()
            .trim()
            .eq_ignore_ascii_case(&value.to_string())
    {
        return Err(invalid(format!(
            "spec.config.{key} contradicts spec.durableAcks: remove one of them"
        )));
    }
    let startup = Startup::wanted(spec, &environment.image);
    let mut pool_additions = BTreeMap::new();
    let mut warnings = Vec::new();
    for pool in pools.all() {
        let checked = check_pool(pool, spec, startup.network());
        let (additions, of_pool) = checked.map_err(|it| invalid(it).in_pool(pool))?;
        pool_additions.insert(pool.name.clone(), additions);
        for warning in of_pool.iter().map(|it| pool.warning(it)) {
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
    }
    warnings.extend(topic_numbers::check(spec, pools.brokers()).map_err(invalid)?);
    storage_checks::check(&pools).map_err(invalid)?;
    let roster = Roster::of_new(&names, &pools, &[]);
    warnings.extend(voters::warning(&roster));
    let brokers = &Vec::from_iter(roster.brokers().map(|it| it.id));
    let wanted = Wanted {
        names: &names,
        network: startup.network(),
        members: brokers,
        brokers,
    };
    Ok(ValidCluster {
        transition: next(&Running::default(), wanted),
        origin: origin(cluster, &names),
        voters: Voters::of_new(&roster),
        pools,
        roster,
        retained_volumes: RetainedVolumes::of(cluster.annotations()),
        firewall: Firewall::of_new(spec, names.namespace()),
        operator_namespace: environment.operator_namespace.clone(),
        pod_monitor: spec.pod_monitor,
        metrics: spec.metrics.clone().unwrap_or_default(),
        additions: pool_additions.get(MAIN).cloned().unwrap_or_default(),
        pool_additions,
        startup,
        restore_stage: RestoreStage::of(cluster),
        windows: Windows::parse(&spec.maintenance_time_windows).map_err(invalid)?,
        blocked_hosts: BTreeSet::new(),
        evictions: 1,
        warnings: [warnings, listener_checks::check(spec).map_err(invalid)?].concat(),
        names,
    })
}

/// Checks the fields that a pool may have of its own. The messages name the top-level fields.
fn check_pool(
    pool: &Pool,
    spec: &KafkaClusterSpec,
    network: &Network,
) -> Result<(Additions, Vec<Warning>), String> {
    strict::read::<Affinity>("spec.pod.affinity", &Value::from(pool.pod.affinity.clone()))?;
    let mut warnings = Vec::from_iter(quantities::bytes("spec.storage.size", &pool.storage.size)?);
    warnings.extend(quantities::resources("spec.resources", &pool.resources)?);
    let (additions, of_additions) = Additions::read(&pool.applied_to(spec), network)?;
    Ok((additions, [warnings, of_additions].concat()))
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
