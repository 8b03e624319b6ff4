//! Moves a running cluster to TLS between brokers, or back. Pure.
//!
//! This module only chooses the [`TlsStage`] for new pods. A rolling update then restarts the
//! brokers, as for any other setting.
//!
//! Invariant: no two brokers are more than one stage apart, even if the specification changes its
//! direction during a roll.

use crate::{
    cluster::{
        model::{
            network::{Network, TlsStage},
            task::Task,
        },
        observe::{objects::Observed, pods::BrokerPod},
        resources::plan::template_startup,
    },
    crd::cluster::KafkaClusterSpec,
};

/// The settings of the StatefulSets' templates, and then those of the pods.
pub(crate) fn networks(observed: &Observed) -> Vec<Network> {
    // An edit of a template can drop its annotation. That must not look like a cluster without TLS.
    let of_pods = observed.pods.iter().filter_map(|it| it.startup.clone());
    let known = of_pods.max_by_key(|it| it.network().stage);
    let of_sets = observed.sets.values().map(template_startup);
    let of_sets = of_sets.map(|it| it.or_else(|| known.clone()));
    // Without StatefulSets, terminating pods belong to a deleted cluster of the same name.
    let is_member = |pod: &&BrokerPod| !pod.terminating || !observed.sets.is_empty();
    let pods = observed.pods.iter().filter(is_member);
    let startups = of_sets.chain(pods.map(|pod| pod.startup.clone()));
    let networks = startups.map(|it| it.map_or_default(|it| it.network().clone()));
    networks.collect()
}

/// The stage of the pods that are created from now on.
pub(crate) fn next_stage(spec: &KafkaClusterSpec, observed: &Observed) -> TlsStage {
    let stages: Vec<TlsStage> = networks(observed).iter().map(|it| it.stage).collect();
    let present = stages.first().copied();
    let needs_tls = !spec.listeners.is_empty() || spec.authorization.enabled;
    let keeps_tls = present != Some(TlsStage::Off);
    let wants_tls = spec.inter_broker_tls.unwrap_or(needs_tls || keeps_tls);
    let next = match (present, wants_tls) {
        (None | Some(TlsStage::Off | TlsStage::Accepted), false) => TlsStage::Off,
        (Some(TlsStage::Off), true) | (Some(TlsStage::Used), false) => TlsStage::Accepted,
        (Some(TlsStage::Accepted), true) | (Some(TlsStage::Required), false) => TlsStage::Used,
        (None | Some(TlsStage::Used | TlsStage::Required), true) => TlsStage::Required,
    };
    let is_compatible = stages.iter().all(|it| Some(*it) == present || *it == next);
    // A roll that cannot end must not block the way back.
    let is_stuck = observed.pods.iter().any(|pod| pod.stuck.is_some());
    if is_compatible && (has_rolled(observed) || is_stuck || stages.contains(&next)) {
        return next;
    }
    present.unwrap_or(next)
}

fn has_rolled(observed: &Observed) -> bool {
    let is_back = |pod: &BrokerPod| pod.ready && observed.task(&pod.name) != Some(Task::Restart);
    observed.replicas() <= observed.pods.len() && observed.pods.iter().all(is_back)
}
