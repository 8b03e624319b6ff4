//! Tells whether PVCs that no pod holds may have the last copies of metadata or records.
//!
//! Kubernetes delays the deletion of a PVC only for a pod that has a node. Any other PVC goes at
//! once, with no time to retain its PV. `kubectl delete all,pvc` begins so.

use kube::{Client, api::ListParams};

use super::state;
use crate::cluster::{
    model::names::Names,
    observe::{
        objects::{self, Claim, Observed},
        pods::BrokerPod,
        votes,
    },
};

/// [`is_outage`] for the pods that exist now.
pub(super) async fn read(
    client: &Client,
    names: &Names,
    observed: &Observed,
) -> kube::Result<bool> {
    let ours = ListParams::default().labels(&names.selector_text());
    let pods = objects::pods(client, names).list(&ours).await?;
    let pods: Result<Vec<_>, _> = pods.into_iter().map(BrokerPod::new).collect();
    Ok(is_outage(
        names,
        observed,
        &pods.map_err(kube::Error::SerdeError)?,
    ))
}

/// Counts voters and brokers apart, because neither role has the data of the other.
pub(super) fn is_outage(names: &Names, observed: &Observed, pods: &[BrokerPod]) -> bool {
    let layout = observed.layout().unwrap_or_default();
    let voters = votes::stored(names, observed);
    let is_broker = |claim: &Claim| claim.range().is_none_or(|it| !it.controller_only);
    let is_voter = |claim: &Claim| {
        let id = layout.broker_of(names, &claim.pod);
        !is_broker(claim) || id.is_some_and(|it| voters.contains(&it))
    };
    let is_held = |claim: &Claim| {
        pods.iter()
            .any(|it| it.name == claim.pod && it.node.is_some() && !it.terminating)
    };
    let lacks_pods = |has_role: &dyn Fn(&Claim) -> bool| {
        let claims = observed.claims.iter().chain(&observed.deleted_claims);
        let members: Vec<_> = claims.filter(|it| has_data(it) && has_role(it)).collect();
        match members.iter().filter(|it| !is_held(it)).count() {
            0 => false,
            // Every rolling restart has one such PVC.
            1 => members.len() <= 2,
            // Any two brokers may have all in-sync replicas of a partition.
            _ => true,
        }
    };
    lacks_pods(&is_voter) || lacks_pods(&is_broker)
}

/// Whether the PV of this PVC has data that the cluster needs.
pub(super) fn has_data(claim: &Claim) -> bool {
    claim.volume.is_some() && claim.quorum.is_some() && !state::is_retired(claim)
}
