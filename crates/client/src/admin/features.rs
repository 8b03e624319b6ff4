//! Changes the levels of features (KIP-584, KIP-778).
//!
//! [`Admin::describe_features`] returns the current levels.

use std::collections::BTreeMap;

use odradek_protocol::messages::update_features::{
    FeatureUpdateKey, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE, UPGRADE, UpdateFeaturesRequest,
    UpdateFeaturesResponse,
};

use super::Admin;
use crate::{cluster::Target, error::Error};

/// The allowed direction of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LevelChange {
    /// The level may go up.
    Upgrade,
    /// The level may go down, if no metadata is lost.
    SafeDowngrade,
    /// The level may go down, even if metadata is lost.
    UnsafeDowngrade,
}

impl Admin {
    /// Gives features new levels, all or none; 0 switches one off. With `validate_only` nothing
    /// changes.
    pub async fn update_features(
        &self,
        change: LevelChange,
        levels: &BTreeMap<String, i16>,
        validate_only: bool,
    ) -> Result<(), Error> {
        let updates = levels.iter().map(|(feature, level)| FeatureUpdateKey {
            feature: feature.clone(),
            max_version_level: *level,
            allow_downgrade: change != LevelChange::Upgrade,
            upgrade_type: match change {
                LevelChange::Upgrade => UPGRADE,
                LevelChange::SafeDowngrade => SAFE_DOWNGRADE,
                LevelChange::UnsafeDowngrade => UNSAFE_DOWNGRADE,
            },
        });
        let request = UpdateFeaturesRequest {
            timeout_ms: self.timeout_ms(),
            feature_updates: updates.collect(),
            validate_only,
        };
        let what = "update features";
        self.change(what, Target::Controller, |_| Ok(request.clone()), read)
            .await
    }
}

/// Before version 2 the response has a result for each feature.
fn read(answer: UpdateFeaturesResponse) -> Result<(), Error> {
    Error::check("update features", answer.error_code, answer.error_message)?;
    let mut results = answer.results.into_iter();
    results.try_for_each(|result| {
        Error::check(result.feature, result.error_code, result.error_message)
    })
}

#[cfg(test)]
mod tests {
    use odradek_protocol::{ErrorCode, messages::update_features::UpdatableFeatureResult};

    use super::*;

    #[test]
    fn a_refusal_stands_beside_its_feature_or_above_all() {
        let result = |error_code| UpdatableFeatureResult {
            feature: "f".to_owned(),
            error_code,
            error_message: None,
        };
        let refused = ErrorCode::InvalidUpdateVersion;
        let of_one = UpdateFeaturesResponse {
            results: vec![result(ErrorCode::None), result(refused)],
            ..Default::default()
        };
        let of_all = UpdateFeaturesResponse {
            error_code: refused,
            ..Default::default()
        };
        for answer in [of_one, of_all] {
            assert_eq!(
                read(answer).map_err(|error| error.code()),
                Err(Some(refused))
            );
        }
        assert!(read(UpdateFeaturesResponse::default()).is_ok());
    }
}
