//! The advice for a voter whose volume is lost while the quorum has no majority.

use super::objects::Observed;
use crate::cluster::model::validate::ValidCluster;

/// A sentence that continues a message, or nothing if most voters are ready. Only a person can know
/// that the volumes are lost for good.
pub(crate) fn advice(cluster: &ValidCluster, observed: &Observed) -> String {
    let voters = cluster.voters.present();
    let nodes = voters.iter().filter_map(|id| cluster.roster.get(*id));
    let is_ready = |pod: &str| observed.pods.iter().any(|it| it.ready && it.name == pod);
    let ready = nodes.filter(|it| is_ready(&it.pod)).count();
    if voters.len() < 2 || voters.len() < 2 * ready {
        return String::new();
    }
    format!(
        ". The quorum has no majority. If most controllers have lost their volumes for good, run: \
         kubectl odradek recover-quorum {} -n {}",
        cluster.names.cluster(),
        cluster.names.namespace()
    )
}
