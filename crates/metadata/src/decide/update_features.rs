//! UpdateFeatures: changes the level of a feature (KIP-584, KIP-778).
//!
//! A level goes up only if every registered broker supports it. This includes inactive brokers,
//! which could otherwise not read the new records. `metadata.version` never goes down, because the
//! log keeps the records of the higher level. Other features may go down.

use odradek_protocol::ErrorCode;

use super::Refusal;
use crate::{
    features::{KNOWN, METADATA_VERSION},
    image::MetadataImage,
    records::{FeatureLevelRecord, Record},
};

/// A requested change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// The feature.
    pub feature: String,
    /// Its new level; 0 switches it off.
    pub level: i16,
    /// Whether the level may go up or down.
    pub direction: Direction,
}

/// The direction of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// The level may go up.
    Upgrade,
    /// The level may go down, if no metadata is lost.
    SafeDowngrade,
    /// The level may go down, even if metadata is lost.
    UnsafeDowngrade,
}

/// Changes all these levels, or returns the reason why one of them cannot be changed.
pub fn update_features(
    image: &MetadataImage,
    updates: &[FeatureUpdate],
) -> Result<Vec<Record>, Refusal> {
    let records = updates.iter().map(|update| update_feature(image, update));
    records.filter_map(Result::transpose).collect()
}

fn update_feature(
    image: &MetadataImage,
    update: &FeatureUpdate,
) -> Result<Option<Record>, Refusal> {
    let FeatureUpdate {
        feature,
        level,
        direction,
    } = update;
    let refuse = |why: String| {
        let message = format!("{feature} cannot be set to level {level}: {why}.");
        Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message))
    };
    let mut known = KNOWN.into_iter();
    let Some((_, levels)) = known.find(|(name, _)| name == feature) else {
        return refuse("the controller does not know this feature".to_owned());
    };
    let lowest = levels.start();
    let highest = levels.end();
    if !levels.contains(level) {
        return refuse(format!(
            "the controller supports only levels {lowest} to {highest}"
        ));
    }
    for broker in image.brokers.values() {
        let known = broker.supported(feature).filter(|it| !it.contains(level));
        if let Some(known) = known {
            let id = broker.id;
            let lowest = known.start();
            let highest = known.end();
            return refuse(format!(
                "broker {id} supports only levels {lowest} to {highest}"
            ));
        }
    }
    let present = image.level_of(feature);
    let changed = FeatureLevelRecord {
        name: feature.clone(),
        level: *level,
    };
    match direction {
        _ if *level == present => Ok(None),
        Direction::Upgrade if present < *level => Ok(Some(changed.into())),
        Direction::Upgrade => refuse(format!("that is a downgrade from level {present}")),
        _ if present < *level => refuse(format!("that is an upgrade from level {present}")),
        _ if feature != METADATA_VERSION => Ok(Some(changed.into())),
        _ => refuse(format!(
            "the metadata may have records of the level {present}, which would be lost"
        )),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        decide::sample_cluster::Cluster,
        features::{self, METADATA_VERSIONS, REQUIRED, TRANSACTION_VERSION},
    };

    fn update(level: i16, direction: Direction) -> [FeatureUpdate; 1] {
        [FeatureUpdate {
            feature: METADATA_VERSION.to_owned(),
            level,
            direction,
        }]
    }

    /// Two brokers of a cluster that an older version has created.
    fn old_cluster() -> Cluster {
        let mut cluster = Cluster::new(2, &[]);
        cluster.image.features.clear();
        cluster.image.features.insert(METADATA_VERSION.into(), 1);
        cluster
    }

    #[test]
    fn a_level_goes_up_once_every_registered_broker_knows_it() {
        let mut cluster = old_cluster();
        assert_eq!(cluster.image.metadata_version(), 24);
        let wanted = update(REQUIRED, Direction::Upgrade);
        let mut old = cluster.registration(2);
        old.broker.features.clear();
        cluster.register(old);
        let refused = update_features(&cluster.image, &wanted).unwrap_err();
        assert_eq!(refused.code, ErrorCode::InvalidUpdateVersion);
        assert!(
            refused
                .message
                .contains("broker 2 supports only levels 24 to 24")
        );

        cluster.restart(2);
        let records = update_features(&cluster.image, &wanted).unwrap();
        cluster.commit(records);
        assert_eq!(cluster.image.metadata_version(), REQUIRED);
        assert_eq!(update_features(&cluster.image, &wanted), Ok(vec![]));
    }

    #[test]
    fn a_level_never_goes_down() {
        let cluster = Cluster::new(1, &[]);
        for (direction, why) in [
            (Direction::Upgrade, "a downgrade"),
            (Direction::SafeDowngrade, "would be lost"),
            (Direction::UnsafeDowngrade, "would be lost"),
        ] {
            let refused = update_features(&cluster.image, &update(24, direction)).unwrap_err();
            assert!(refused.message.contains(why), "{refused}");
        }
    }

    #[test]
    fn the_protocol_of_transactions_goes_up_and_down() {
        let mut cluster = old_cluster();
        let mut go = |level, direction| {
            let [mut update] = update(level, direction);
            update.feature = TRANSACTION_VERSION.to_owned();
            let records = update_features(&cluster.image, &[update]).unwrap();
            cluster.commit(records);
            cluster.image.level_of(TRANSACTION_VERSION)
        };
        assert_eq!(go(2, Direction::Upgrade), 2);
        assert_eq!(go(1, Direction::SafeDowngrade), 1);
        assert_eq!(go(0, Direction::SafeDowngrade), 0);
    }

    #[test]
    fn one_impossible_update_spoils_the_others() {
        let cluster = old_cluster();
        let possible = update(REQUIRED, Direction::Upgrade);
        let [mut unknown] = possible.clone();
        unknown.feature = "sorcery".to_owned();
        let [too_high] = update(99, Direction::Upgrade);
        let [not_higher] = update(REQUIRED, Direction::SafeDowngrade);
        for impossible in [unknown, too_high, not_higher] {
            let updates = [possible[0].clone(), impossible];
            let refused = update_features(&cluster.image, &updates).unwrap_err();
            assert_eq!(refused.code, ErrorCode::InvalidUpdateVersion, "{refused}");
        }
    }

    #[test]
    fn a_program_knows_the_levels_it_registers_with() {
        let known = features::supported(&features::of_this_program(), METADATA_VERSION);
        assert_eq!(known, Some(METADATA_VERSIONS));
        assert_eq!(features::supported(&[], "sorcery"), None);
    }
}
