//! Reads from Kubernetes which nodes may vote, for the times when the quorum cannot say it. Pure.

use std::collections::BTreeSet;

use super::objects::{Claim, Observed};
use crate::{
    cluster::model::{names::Names, task::Task, voters},
    kubernetes::manifest::Kind,
};

/// The annotation of PVCs with the ids of the present and the wanted voters. A cluster
/// that never had pools or added zones needs none.
pub const VOTERS: &str = "kafka.odradek.io/voters";

/// The ids in the annotation [`VOTERS`].
pub(crate) fn of_claim(claim: &Claim) -> Option<BTreeSet<usize>> {
    serde_json::from_str(claim.annotations.get(VOTERS)?).ok()
}

/// The PVCs whose annotation is kept up to date.
pub(crate) fn carriers(observed: &Observed) -> impl Iterator<Item = &Claim> {
    observed
        .claims
        .iter()
        .filter(|it| it.quorum.is_some() && it.task != Some(Task::Left))
}

/// The nodes that may vote. During a change these are the old and the new voters.
pub(crate) fn stored(names: &Names, observed: &Observed) -> BTreeSet<usize> {
    let (Some(quorum), Some(layout)) = (observed.quorum(), observed.layout()) else {
        return BTreeSet::new();
    };
    let mut ids: BTreeSet<_> = carriers(observed).filter_map(of_claim).flatten().collect();
    if ids.is_empty() {
        let pods = observed.pods.iter().map(|it| &it.name);
        let pods = pods.chain(observed.claims.iter().map(|it| &it.pod));
        let pods = pods.filter(|pod| starts_as_controller(names, observed, pod) == Some(true));
        ids.extend(pods.filter_map(|pod| layout.broker_of(names, pod)));
    }
    if ids.is_empty() {
        // Without a ConfigMap, the volumes show whether the quorum may have grown.
        ids = voters::initial(&quorum);
        if ids.contains(&0) {
            ids.extend(0..voters::count_among(observed.volumes().count()));
        }
    }
    ids
}

/// Whether the config of a pod has the role `controller`; `None` if there is no config.
pub(crate) fn starts_as_controller(names: &Names, observed: &Observed, pod: &str) -> Option<bool> {
    let files = observed.objects.get(&(Kind::ConfigMap, names.brokers()))?;
    let mut lines = files["data"][format!("{pod}.properties")].as_str()?.lines();
    Some(
        lines
            .find_map(|it| it.strip_prefix("process.roles="))?
            .contains("controller"),
    )
}
