//! Plans the labels and annotations of the PVCs that exist. Pure. The template of a
//! StatefulSet reaches only new PVCs, and cannot change.

use super::write::Write;
use crate::cluster::{model::validate::ValidCluster, observe::objects::Observed};

/// The writes for all PVCs of the specified pools, also for those of brokers that have left.
pub(crate) fn writes(cluster: &ValidCluster, observed: &Observed) -> Vec<Write> {
    let persistent = observed.claims.iter().filter(|it| !it.is_ephemeral());
    let writes = persistent.filter_map(|claim| {
        let range = cluster
            .roster
            .layout()
            .range_of_pod(&cluster.names, &claim.pod)?;
        let mut wanted = cluster
            .pool_additions
            .get(&range.pool)?
            .claims
            .for_claim(&claim.annotations);
        wanted.labels.extend(cluster.names.pod_labels(&claim.pod));
        Some(Write::LabelClaim {
            patch: wanted.patch(&claim.labels, &claim.annotations)?,
            claim: claim.name.clone(),
        })
    });
    writes.collect()
}
