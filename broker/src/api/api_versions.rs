//! ApiVersions: which APIs and versions this broker serves, and which features it has.
//!
//! **Invariant:** the broker serves the APIs that it advertises. The dispatch calls [`is_served`],
//! which uses the same table as the ApiVersions response.

use odradek_metadata::{MetadataImage, features};
use odradek_protocol::{
    ApiKey, BrokerId, ErrorCode, VersionRange,
    api_key::PRODUCE_ADVERTISED_VERSION_MIN,
    messages::api_versions::{
        ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey,
        SupportedFeatureKey,
    },
};

use super::context::RequestContext;

/// The APIs that a controller-only node serves to clients (KIP-919).
const SERVED_BY_CONTROLLERS: &[ApiKey] = &[
    ApiKey::SaslHandshake,
    ApiKey::ApiVersions,
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::DescribeAcls,
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::DescribeConfigs,
    ApiKey::AlterConfigs,
    ApiKey::SaslAuthenticate,
    ApiKey::CreatePartitions,
    ApiKey::ElectLeaders,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeClientQuotas,
    ApiKey::AlterClientQuotas,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::AlterUserScramCredentials,
    ApiKey::DescribeQuorum,
    ApiKey::UpdateFeatures,
    ApiKey::DescribeCluster,
    ApiKey::UnregisterBroker,
    ApiKey::ListConfigResources,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::UnregisterController,
];

/// The APIs for clients, in the order of their numbers.
pub(crate) fn served() -> Vec<ApiKey> {
    let all = ApiKey::ALL.iter().copied();
    all.filter(|it| !it.is_between_brokers()).collect()
}

/// Whether a controller-only node serves this API.
pub(super) fn is_of_controllers(api: ApiKey) -> bool {
    api.is_between_brokers() || SERVED_BY_CONTROLLERS.contains(&api)
}

/// Returns the supported APIs, versions and features.
pub(crate) async fn handle(
    ctx: &RequestContext,
    request: ApiVersionsRequest,
) -> ApiVersionsResponse {
    let names = [
        &request.client_software_name,
        &request.client_software_version,
    ];
    if 3 <= ctx.api_version && !names.iter().all(|name| is_software_name(name)) {
        return ApiVersionsResponse {
            error_code: ErrorCode::InvalidRequest,
            ..Default::default()
        };
    }
    let me = &ctx.services.identity;
    if let Err(error_code) = check_receiver(&request, &me.cluster_id, me.node_id) {
        return ApiVersionsResponse {
            error_code,
            ..Default::default()
        };
    }
    let image = ctx.services.metadata.image();
    let mut apis = served();
    if ctx.services.config.is_controller_only() {
        apis.retain(|api| is_of_controllers(*api));
    }
    ApiVersionsResponse {
        api_keys: apis.into_iter().map(advertised).collect(),
        supported_features: supported_features(ctx.api_version),
        finalized_features_epoch: i64::try_from(image.applied_index).unwrap_or(i64::MAX),
        finalized_features: finalized_features(&image),
        ..Default::default()
    }
}

fn supported_features(api_version: i16) -> Vec<SupportedFeatureKey> {
    // Older clients cannot read a `min_version` of 0 (KIP-1022).
    let lowest = i16::from(api_version < 4);
    let known = features::KNOWN.into_iter();
    let known = known.map(|(name, levels)| SupportedFeatureKey {
        name: name.to_owned(),
        min_version: lowest.max(*levels.start()),
        max_version: *levels.end(),
    });
    known.collect()
}

/// The feature levels that the cluster uses.
fn finalized_features(image: &MetadataImage) -> Vec<FinalizedFeatureKey> {
    let known = features::KNOWN.into_iter();
    let in_use = known.map(|(name, _)| (name, image.level_of(name)));
    let in_use = in_use.filter(|(_, level)| 0 < *level);
    in_use
        .map(|(name, level)| FinalizedFeatureKey {
            name: name.to_owned(),
            max_version_level: level,
            min_version_level: level,
        })
        .collect()
}

/// Checks the cluster id and node id that the client expects, if it sends them (KIP-1242). The
/// address may now belong to another broker or cluster. The client then has to bootstrap again.
fn check_receiver(
    request: &ApiVersionsRequest,
    cluster_id: &str,
    node_id: BrokerId,
) -> Result<(), ErrorCode> {
    match (request.cluster_id.as_deref(), request.node_id) {
        (None, -1) => Ok(()),
        (None, _) | (Some(_), -1) => Err(ErrorCode::InvalidRequest),
        (Some(cluster), node) if cluster == cluster_id && node == node_id.0 => Ok(()),
        (Some(_), _) => Err(ErrorCode::RebootstrapRequired),
    }
}

/// The response to a request with an unknown version. It is sent in version 0 (KIP-511).
pub(super) fn unsupported_version() -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion,
        api_keys: vec![advertised(ApiKey::ApiVersions)],
        ..Default::default()
    }
}

fn advertised(key: ApiKey) -> ApiVersion {
    let VersionRange { min, max } = key.supported();
    let min_version = if key == ApiKey::Produce {
        PRODUCE_ADVERTISED_VERSION_MIN
    } else {
        min
    };
    ApiVersion {
        api_key: key.number(),
        min_version,
        max_version: max,
    }
}

/// A valid name has only letters, digits, dots and hyphens. It starts and ends with a letter or
/// digit (KIP-511).
fn is_software_name(name: &str) -> bool {
    let bytes = name.as_bytes();
    let ends = [bytes.first(), bytes.last()];
    bytes
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(byte))
        && ends
            .iter()
            .all(|end| end.is_some_and(u8::is_ascii_alphanumeric))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_means_another_broker_or_cluster_is_told_to_look_again() {
        let check = |cluster: Option<&str>, node_id| {
            let request = ApiVersionsRequest {
                cluster_id: cluster.map(str::to_owned),
                node_id,
                ..Default::default()
            };
            check_receiver(&request, "ours", BrokerId(7))
        };
        assert_eq!(check(None, -1), Ok(()));
        assert_eq!(check(Some("ours"), 7), Ok(()));
        for (cluster, node) in [("ours", 8), ("theirs", 7)] {
            let refused = check(Some(cluster), node);
            assert_eq!(refused, Err(ErrorCode::RebootstrapRequired));
        }
        for (cluster, node) in [(None, 7), (Some("ours"), -1)] {
            assert_eq!(check(cluster, node), Err(ErrorCode::InvalidRequest));
        }
    }
}
