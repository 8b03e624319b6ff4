//! Tells a cluster that was created with the present defaults from an older one. Pure.
//!
//! Invariant: a KafkaCluster keeps its vintage for life. Several objects of a new cluster have a
//! mark from their first write on, so neither a killed operator nor a deleted object changes it.

use serde_json::Value;

use super::ownership::{has_only_labels, is_ours};
use crate::{
    cluster::{
        model::{firewall::Firewall, names::Names, validate::ValidCluster},
        observe::objects::{Observed, annotation},
    },
    kubernetes::manifest::{Kind, Manifest, Origin},
};

/// The annotation with the mark. Its value says whether the cluster has its NetworkPolicy.
const MARK: &str = "kafka.odradek.io/safe-defaults";
const WITH_POLICY: &str = "with-network-policy";
const WITHOUT_POLICY: &str = "without-network-policy";

const MARKED: [Kind; 5] = [
    Kind::ServiceAccount,
    Kind::ConfigMap,
    Kind::PodDisruptionBudget,
    Kind::NetworkPolicy,
    Kind::StatefulSet,
];

/// Whether an operator with other defaults has created the cluster, whose clients may rely on them.
pub(crate) fn is_older(origin: &Origin, observed: &Observed) -> bool {
    let marks = marks(origin, observed);
    !marks.is_empty() && marks.iter().all(Option::is_none)
}

/// Whether a new cluster has its NetworkPolicy, or had it until somebody deleted it.
pub(super) fn has_had_policy(origin: &Origin, observed: &Observed) -> bool {
    marks(origin, observed).contains(&Some(WITH_POLICY))
}

/// Whether a new cluster exists, and has no NetworkPolicy on purpose.
pub(super) fn has_gone_without_policy(origin: &Origin, observed: &Observed) -> bool {
    marks(origin, observed).contains(&Some(WITHOUT_POLICY))
}

/// Adds the mark to a wanted object.
pub(super) fn mark(manifest: &mut Manifest, cluster: &ValidCluster, observed: &Observed) {
    if MARKED.contains(&manifest.kind) && !is_older(&cluster.origin, observed) {
        let mark = match cluster.firewall {
            Firewall::Off => WITHOUT_POLICY,
            _ => WITH_POLICY,
        };
        manifest.document["metadata"]["annotations"][MARK] = mark.into();
    }
}

/// One item for each object of the cluster that could have a mark.
fn marks<'a>(origin: &Origin, observed: &'a Observed) -> Vec<Option<&'a str>> {
    let cluster = origin.owner["name"].as_str().unwrap_or_default();
    let name = Names::new(cluster, &origin.namespace).brokers();
    let single = MARKED.map(|kind| observed.objects.get(&(kind, name.clone())));
    let all = single.into_iter().flatten().chain(observed.sets.values());
    let is_written_here = |it: &&Value| is_ours(origin, it) && !has_only_labels(it);
    let own = all.filter(is_written_here);
    own.map(|it| annotation(it, MARK)).collect()
}
