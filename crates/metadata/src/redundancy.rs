//! How many replicas a partition has, and how many must have a record, if nobody has chosen.
//!
//! **Invariant:** with three brokers and no setting, one disk is never the only copy of an
//! acknowledged record, and one broker can stop without stopping writes.

/// The most replicas of a topic that is created without a replication factor.
pub const DEFAULT_REPLICAS: usize = 3;

/// The value of `min.insync.replicas`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MinInSync {
    /// Nobody has set it, so it follows the partition's replication factor.
    Unset,
    /// At least 1.
    Set(usize),
}

impl MinInSync {
    /// The value for a partition with this many replicas. A value that is set may exceed them.
    pub const fn with_replicas(self, replicas: usize) -> usize {
        match self {
            Self::Set(value) => value,
            Self::Unset if replicas < DEFAULT_REPLICAS => 1,
            Self::Unset => DEFAULT_REPLICAS - 1,
        }
    }

    /// The size of the ISR that a partition with this many replicas needs for a commit.
    pub fn needed_of(self, replicas: usize) -> usize {
        self.with_replicas(replicas).clamp(1, replicas.max(1))
    }

    /// The lower of this value and `other`, whatever the replication factor is.
    #[must_use]
    pub const fn at_most(self, other: usize) -> Self {
        if other < self.with_replicas(DEFAULT_REPLICAS) {
            Self::Set(other)
        } else {
            self
        }
    }
}

impl From<Option<usize>> for MinInSync {
    fn from(value: Option<usize>) -> Self {
        value.map_or(Self::Unset, Self::Set)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_default_a_commit_needs_two_disks_wherever_a_broker_can_still_be_spared() {
        let needed = [1, 2, 3, 4, 5].map(|replicas| MinInSync::Unset.needed_of(replicas));
        assert_eq!(needed, [1, 1, 2, 2, 2]);
        assert_eq!(MinInSync::Set(1).needed_of(3), 1);
        assert_eq!(MinInSync::Set(3).needed_of(2), 2);
    }

    #[test]
    fn the_lower_of_two_values_is_lower_for_each_replication_factor() {
        for own in [None, Some(1), Some(2), Some(3)].map(MinInSync::from) {
            for (other, replicas) in (1..5).flat_map(|a| (1..5).map(move |b| (a, b))) {
                let lower = own.with_replicas(replicas).min(other);
                assert_eq!(own.at_most(other).with_replicas(replicas), lower);
            }
        }
    }
}
