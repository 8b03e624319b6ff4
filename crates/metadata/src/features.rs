//! Features: levels that the whole cluster has agreed on (KIP-584).
//!
//! `metadata.version` says which records the controllers may write. A new record type needs a new
//! level, and is written only when every broker supports that level. The levels have Apache Kafka's
//! numbers and names, so that Kafka's tools can show them. Their contents are our own:
//!
//! | Level | Name | Records |
//! |---|---|---|
//! | 24 | 4.0-IV2 | those that were there from the beginning |
//! | 25 | 4.0-IV3 | UnregisterBroker; partitions on their way to other brokers |
//! | 26 | 4.1-IV0 | users with SCRAM, ACLs, quotas |
//! | 27 | 4.1-IV1 | the state of a partition that has no complete replica |
//! | 28 | 4.2-IV0 | the configuration of a group |
//! | 29 | 4.2-IV1 | the claim on a bucket, and the objects in it |
//! | 30 | 4.3-IV0 | restored topics, holds and restore points; controller-only nodes; mirrors |
//! | 31 | 4.4-IV0 | reports of lost records; synced replicas; checksums in checkpoint files |
//! | 32 | 4.4-IV1 | the log start of a partition; the time of the decision in transaction markers |
//!
//! `transaction.version` selects the protocol of transactional clients. From level 2 on, each
//! transaction has its own epoch, and partitions are added by their leaders (KIP-890).
//!
//! `group.version` and `share.version` switch on kinds of groups. Both can be switched off again,
//! but their records stay in `__consumer_offsets`.

use std::ops::RangeInclusive;

use crate::{
    image::{BrokerImage, MetadataImage},
    records::BrokerFeature,
};

/// The feature's name.
pub const METADATA_VERSION: &str = "metadata.version";

/// The levels of [`METADATA_VERSION`] that this program can read. New clusters begin with the
/// highest one.
pub const METADATA_VERSIONS: RangeInclusive<i16> = FIRST..=REQUIRED;

/// The protocol of transactions.
pub const TRANSACTION_VERSION: &str = "transaction.version";

/// The levels of [`TRANSACTION_VERSION`] that this program can work with. New clusters begin with
/// the highest one; 0 is the level of clusters that have none.
pub const TRANSACTION_VERSIONS: RangeInclusive<i16> = 0..=2;

/// Level 1 has consumer groups whose partitions the coordinator assigns (KIP-848).
pub const GROUP_VERSION: &str = "group.version";

/// Level 1 has share groups (KIP-932), and level 2 their dead letters (KIP-1191).
pub const SHARE_VERSION: &str = "share.version";

/// Every feature that this program knows, with its levels.
pub const KNOWN: [(&str, RangeInclusive<i16>); 4] = [
    (METADATA_VERSION, METADATA_VERSIONS),
    (TRANSACTION_VERSION, TRANSACTION_VERSIONS),
    (GROUP_VERSION, 0..=1),
    (SHARE_VERSION, 0..=2),
];

/// The first level.
const FIRST: i16 = 24;

/// The first level at which a topic can be restored, and deletion can be put on hold.
pub const RESTORE_POINTS: i16 = 30;

/// The first level at which losses are reported, synced replicas need not wait for absent ones,
/// and checkpoint files have checksums.
pub const DURABILITY: i16 = 31;

/// The lowest level at which a broker serves. It raises a cluster of a lower level when it starts.
/// So only code that judges stored data asks for a lower one.
pub const REQUIRED: i16 = 32;

/// The number that the first versions of this program gave to the first level. It is still in their
/// logs.
const FIRST_AS_WRITTEN_ONCE: i16 = 1;

impl MetadataImage {
    /// A log of a lower level must replay to the image that its build had.
    pub(crate) fn remembers_deleted_copies(&self) -> bool {
        DURABILITY <= self.metadata_version()
    }

    /// The level of [`METADATA_VERSION`] in use: no record above it is written.
    pub fn metadata_version(&self) -> i16 {
        match self.features.get(METADATA_VERSION) {
            None | Some(&FIRST_AS_WRITTEN_ONCE) => FIRST,
            Some(level) => *level,
        }
    }

    /// Whether groups may use the consumer protocol.
    pub fn has_consumer_groups(&self) -> bool {
        1 <= self.level_of(GROUP_VERSION)
    }

    /// Whether there may be share groups.
    pub fn has_share_groups(&self) -> bool {
        1 <= self.level_of(SHARE_VERSION)
    }

    /// Whether share groups may write dead letters.
    pub fn has_dead_letters(&self) -> bool {
        2 <= self.level_of(SHARE_VERSION)
    }

    /// The level of a feature in use; 0 if there is none.
    pub fn level_of(&self, feature: &str) -> i16 {
        if feature == METADATA_VERSION {
            self.metadata_version()
        } else {
            self.features.get(feature).copied().unwrap_or(0)
        }
    }
}

impl BrokerImage {
    /// The levels of a feature that the broker can work with; `None` if it does not know the
    /// feature.
    pub fn supported(&self, feature: &str) -> Option<RangeInclusive<i16>> {
        supported(&self.features, feature)
    }
}

/// The levels of `feature` that a broker supports, given the `features` of its registration.
pub(crate) fn supported(features: &[BrokerFeature], feature: &str) -> Option<RangeInclusive<i16>> {
    let known = features.iter().find(|known| known.name == feature);
    match known {
        Some(known) => Some(known.min_level..=known.max_level),
        // The first versions of this program did not register any features.
        None if feature == METADATA_VERSION => Some(FIRST..=FIRST),
        None if KNOWN.iter().any(|(name, _)| *name == feature) => Some(0..=0),
        None => None,
    }
}

/// The features of this program, for its registration.
pub fn of_this_program() -> Vec<BrokerFeature> {
    let known = KNOWN.into_iter();
    let known = known.map(|(name, levels)| BrokerFeature {
        name: name.to_owned(),
        min_level: *levels.start(),
        max_level: *levels.end(),
    });
    known.collect()
}
