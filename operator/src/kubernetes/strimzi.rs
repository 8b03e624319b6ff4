//! Tells whether the deletion of a resource may have been meant for one of Strimzi's.
//!
//! kubectl resolves `kafkatopic` to our kind, whose group sorts first, and `kafka` to our category.
//! The request does not show what was typed, so beside Strimzi a deletion proves no intent.

use kube::{Client, ResourceExt};

use crate::crd::cluster::{DeletionPolicy, KafkaCluster};

/// The annotation of a KafkaCluster whose deletions count although Strimzi is installed.
pub const IGNORE_STRIMZI: &str = "kafka.odradek.io/ignore-strimzi";

const GROUP: &str = "kafka.strimzi.io";

/// Whether Strimzi's CRDs are installed, and this cluster does not ignore them.
pub async fn is_beside(client: &Client, cluster: &KafkaCluster) -> kube::Result<bool> {
    let ignores = cluster.annotations().get(IGNORE_STRIMZI);
    if ignores.is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        return Ok(false);
    }
    // API discovery needs no role.
    let groups = client.list_api_groups().await?.groups;
    Ok(groups.iter().any(|it| it.name == GROUP))
}

/// The policy that is in force: `spec.deletionPolicy`, but `Retain` beside Strimzi.
pub async fn deletion_policy(
    client: &Client,
    cluster: &KafkaCluster,
) -> kube::Result<DeletionPolicy> {
    Ok(match cluster.spec.deletion_policy {
        DeletionPolicy::Delete if is_beside(client, cluster).await? => DeletionPolicy::Retain,
        specified => specified,
    })
}
