//! The first node that registers creates the cluster, at the highest levels that it supports.

use std::iter;

use odradek_protocol::ErrorCode;

use super::Refusal;
use crate::{
    features,
    image::MetadataImage,
    records::{BrokerFeature, ClusterIdRecord, FeatureLevelRecord, Record},
};

/// Creates the cluster, or checks that `node` belongs to it and supports its feature levels.
pub(super) fn found_cluster(
    image: &MetadataImage,
    cluster_id: &str,
    node: &str,
    supported: &[BrokerFeature],
) -> Result<Vec<Record>, Refusal> {
    let known = |feature| features::supported(supported, feature).unwrap_or(0..=0);
    match image.cluster_id.as_deref() {
        None => {
            let cluster_id = cluster_id.to_owned();
            let levels = features::KNOWN.into_iter().map(|(name, levels)| {
                let level = *known(name).end().min(levels.end());
                let name = name.to_owned();
                FeatureLevelRecord { name, level }.into()
            });
            // The controller draws the id of the history.
            let cluster = ClusterIdRecord {
                cluster_id,
                ..Default::default()
            };
            Ok(iter::once(cluster.into()).chain(levels).collect())
        }
        Some(found) if found != cluster_id => {
            let message = format!(
                "The log directory belongs to cluster {cluster_id}, but the metadata belongs to \
                 cluster {found}."
            );
            Err(Refusal::new(ErrorCode::InconsistentClusterId, message))
        }
        Some(_) => {
            for (name, _) in features::KNOWN {
                let level = image.level_of(name);
                let known = known(name);
                if !known.contains(&level) {
                    let lowest = known.start();
                    let highest = known.end();
                    let message = format!(
                        "The cluster is at level {level} of {name}, but {node} supports only \
                         levels {lowest} to {highest}."
                    );
                    return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
                }
            }
            Ok(Vec::new())
        }
    }
}
