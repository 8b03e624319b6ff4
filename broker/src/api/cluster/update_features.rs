//! UpdateFeatures: changes the cluster's feature levels (KIP-584, KIP-778).

use odradek_metadata::decide::update_features::{Direction, FeatureUpdate};
use odradek_protocol::{
    ErrorCode,
    messages::update_features::{
        FeatureUpdateKey, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE, UPGRADE, UpdatableFeatureResult,
        UpdateFeaturesRequest, UpdateFeaturesResponse,
    },
};

use crate::api::{context::RequestContext, error_code};

/// Changes all levels of the request, or none.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let updates = request.feature_updates.iter().map(update);
    let Some(updates) = updates.collect() else {
        let message = "An upgrade type of the request is unknown.".to_owned();
        return refused(ErrorCode::InvalidUpdateVersion, message);
    };
    let metadata = &ctx.services.metadata;
    let updated = metadata.update_features(updates, request.validate_only);
    if let Err(error) = updated.await {
        let refusal = error_code::of_change(&error);
        return refused(refusal.code, refusal.message);
    }
    let results = request.feature_updates.into_iter();
    UpdateFeaturesResponse {
        results: results
            .map(|update| UpdatableFeatureResult {
                feature: update.feature,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    }
}

fn update(wanted: &FeatureUpdateKey) -> Option<FeatureUpdate> {
    let direction = match wanted.upgrade_type {
        // Version 0 asks for a downgrade with `allow_downgrade`.
        UPGRADE if wanted.allow_downgrade => Direction::SafeDowngrade,
        UPGRADE => Direction::Upgrade,
        SAFE_DOWNGRADE => Direction::SafeDowngrade,
        UNSAFE_DOWNGRADE => Direction::UnsafeDowngrade,
        _ => return None,
    };
    Some(FeatureUpdate {
        feature: wanted.feature.clone(),
        level: wanted.max_version_level,
        direction,
    })
}

fn refused(error_code: ErrorCode, message: String) -> UpdateFeaturesResponse {
    UpdateFeaturesResponse {
        error_code,
        error_message: Some(message),
        ..Default::default()
    }
}
