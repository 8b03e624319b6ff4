//! UpdateFeatures: change the feature levels of the cluster (KIP-584, KIP-778).
//!
//! All updates of a request take effect together, or none does.

use crate::ErrorCode;
use crate::message::message;

/// The level goes up.
pub const UPGRADE: i8 = 1;
/// The level goes down, but only if nothing is lost.
pub const SAFE_DOWNGRADE: i8 = 2;
/// The level goes down, even if something is lost.
pub const UNSAFE_DOWNGRADE: i8 = 3;

message! {
    /// The levels wanted.
    pub struct UpdateFeaturesRequest for UpdateFeatures, versions 0..=2, flexible 0.. {
        /// How long the request may take, in milliseconds.
        pub timeout_ms: i32 = 60_000;
        /// One entry for each feature.
        pub feature_updates: Vec<FeatureUpdateKey>;
        /// Whether to check only, and change nothing.
        pub validate_only: bool, in 1..;
    }

    /// The requested level of one feature.
    pub struct FeatureUpdateKey {
        /// The feature's name.
        pub feature: String;
        /// The new level; 0 switches the feature off.
        pub max_version_level: i16;
        /// Whether the level may go down.
        pub allow_downgrade: bool, in ..=0;
        /// [`UPGRADE`], [`SAFE_DOWNGRADE`] or [`UNSAFE_DOWNGRADE`].
        pub upgrade_type: i8 = UPGRADE, in 1..;
    }

    /// The result of the update.
    pub struct UpdateFeaturesResponse for UpdateFeatures, versions 0..=2, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Why nothing was changed.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// One entry for each feature of the request, if there is no error.
        pub results: Vec<UpdatableFeatureResult>, in ..=1;
    }

    /// The result for one feature.
    pub struct UpdatableFeatureResult {
        /// The feature's name.
        pub feature: String;
        /// Whether the feature has the new level.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
