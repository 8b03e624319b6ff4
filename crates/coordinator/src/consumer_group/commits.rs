//! The rules for the offsets of a consumer group: commits, fetches and expiry.

use super::{ConsumerGroup, Kind};
use crate::{
    assign::Partition,
    group::{Claim, GroupError, OffsetsAge},
};

impl ConsumerGroup {
    /// Checks that this client may commit offsets for these partitions.
    ///
    /// An older epoch is enough if the member has held each partition ever since (KIP-1251). So a
    /// rebalance fails no commit for a partition that stays.
    pub fn validate_commit(
        &self,
        claim: Claim<'_>,
        mut partitions: impl Iterator<Item = Partition>,
    ) -> Result<(), GroupError> {
        let epoch = claim.generation;
        if epoch < 0 && self.is_empty() {
            return Ok(());
        }
        let member = self.find(claim.member_id, None)?;
        let current = &member.current;
        let has_held = |it| current.holds_since(&it).is_some_and(|since| since <= epoch);
        if epoch == current.epoch || epoch < current.epoch && partitions.all(has_held) {
            Ok(())
        } else if member.is_classic() {
            Err(GroupError::IllegalGeneration)
        } else {
            Err(GroupError::StaleEpoch)
        }
    }

    /// Checks a client that fetches offsets, if it says which member it is.
    pub fn validate_fetch(&self, id: Option<&str>, epoch: i32) -> Result<(), GroupError> {
        let id = id.unwrap_or_default();
        if self.kind == Kind::Share || id.is_empty() && epoch < 0 {
            return Ok(());
        }
        match self.find(id, None)? {
            member if member.current.epoch == epoch => Ok(()),
            member if member.is_classic() => Err(GroupError::IllegalGeneration),
            _ => Err(GroupError::StaleEpoch),
        }
    }

    /// The time from which the age of the group's offsets is measured.
    pub fn offsets_age(&self) -> OffsetsAge {
        if self.is_edited || self.writing.is_some() || self.state.is_assigning() {
            OffsetsAge::Never
        } else if self.is_empty() {
            // The last assignment was made when the last member went.
            OffsetsAge::SinceEmpty(self.state.target.timestamp_ms)
        } else {
            OffsetsAge::SinceCommit
        }
    }
}
