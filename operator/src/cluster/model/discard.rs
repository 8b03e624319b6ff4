//! The annotation with which a person gives up volumes. Pure.
//!
//! It lists PV names or the cluster id. New volumes and a new cluster have others, so a forgotten
//! annotation does not apply twice.

use kube::ResourceExt;

use super::names::Names;
use crate::crd::cluster::KafkaCluster;

/// The annotation of a KafkaCluster. It deletes nothing; it only lets a deletion take effect.
pub const DISCARD: &str = "kafka.odradek.io/discard-volumes";

/// Whether the annotation lists this PV name or cluster id.
pub fn lists(resource: &KafkaCluster, item: &str) -> bool {
    let list = resource.annotations().get(DISCARD);
    list.is_some_and(|list| list.split([',', ' ']).any(|it| it == item))
}

/// The command that sets the annotation.
pub fn command(names: &Names, list: &str) -> String {
    let namespace = names.namespace();
    let cluster = names.cluster();
    format!("kubectl -n {namespace} annotate --overwrite kafkacluster {cluster} {DISCARD}={list}")
}
