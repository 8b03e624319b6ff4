//! In a consumer group (KIP-848), no partition has two owners, and committed offsets stay. After
//! the faults, all members reach one epoch and share all partitions.
//!
//! A member owns a partition until it gives the partition up, or until its session may have ended.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{History, PartitionIncarnation};

/// The group as its members see it.
#[derive(Debug, Default)]
pub(crate) struct ConsumerGroup {
    /// Indexed by member number. Empty in a seed without the group.
    pub(crate) members: Vec<Membership>,
    last_owners: BTreeMap<PartitionIncarnation, usize>,
    commits: BTreeMap<PartitionIncarnation, Commits>,
}

/// The state of one member. The default is that of a member that has to join.
#[derive(Debug, Default, Clone)]
pub(crate) struct Membership {
    pub(crate) epoch: i32,
    pub(crate) assigned: BTreeSet<PartitionIncarnation>,
    /// The assigned partitions, and revoked ones that the member still reads.
    pub(crate) owned: BTreeSet<PartitionIncarnation>,
    /// The session cannot end before this time.
    pub(crate) until_ms: u64,
}

/// The commits of one partition. Their offsets count up from 1.
#[derive(Debug, Default)]
pub(crate) struct Commits {
    sent: i64,
    pub(crate) acknowledged: Option<i64>,
    /// Commits with an unknown outcome, which may take effect late.
    open: BTreeSet<i64>,
    refused: BTreeSet<i64>,
    /// Whether the offset was fetched during the final read.
    pub(crate) is_proven: bool,
}

impl ConsumerGroup {
    pub(crate) fn expect(&mut self, members: usize) {
        self.members = vec![Membership::default(); members];
    }

    pub(crate) fn commits(&mut self, place: PartitionIncarnation) -> &mut Commits {
        self.commits.entry(place).or_default()
    }

    pub(crate) fn owners(
        &self,
        place: PartitionIncarnation,
        now_ms: u64,
    ) -> impl Iterator<Item = usize> {
        let owns = move |it: &Membership| now_ms < it.until_ms && it.owned.contains(&place);
        (0..self.members.len()).filter(move |number| owns(&self.members[*number]))
    }

    /// Checks the partitions of one member. Returns how many came from another member.
    pub(crate) fn check_owner(&mut self, member: usize, now_ms: u64) -> Result<usize, String> {
        let mut moved = 0;
        for &place in &self.members[member].owned {
            if 1 < self.owners(place, now_ms).count() {
                return Err(format!("{place:?} has two owners: {:?}", self.members));
            }
            let last = self.last_owners.insert(place, member);
            moved += usize::from(last.is_some_and(|it| it != member));
        }
        Ok(moved)
    }

    /// This must succeed some time after the final read has begun.
    pub(crate) fn check_end(&self, history: &History, now_ms: u64) -> Result<(), String> {
        let Some(first) = self.members.first() else {
            return Ok(());
        };
        let is_stable = |it: &Membership| {
            it.epoch == first.epoch && it.owned == it.assigned && !it.owned.is_empty()
        };
        let is_served = |place| {
            self.owners(place, now_ms).count() == 1
                && self.commits.get(&place).is_some_and(|it| it.is_proven)
        };
        if self.members.iter().all(is_stable) && history.places().into_iter().all(is_served) {
            return Ok(());
        }
        Err(format!("the consumer group does not converge: {self:?}"))
    }
}

impl Commits {
    /// Returns the offset for a new commit.
    pub(crate) fn send(&mut self) -> i64 {
        self.sent += 1;
        self.open.insert(self.sent);
        self.sent
    }

    pub(crate) fn acknowledge(&mut self, offset: i64) {
        self.open.remove(&offset);
        self.acknowledged = self.acknowledged.max(Some(offset));
    }

    pub(crate) fn refuse(&mut self, offset: i64) {
        self.refused.insert(offset);
    }

    /// Checks a fetched offset. The offset `before` was acknowledged when the request was sent.
    pub(crate) fn check(&self, told: i64, before: Option<i64>) -> Result<(), String> {
        let is_recent = (before.unwrap_or(-1)..=self.sent).contains(&told);
        if (is_recent || self.open.contains(&told)) && !self.refused.contains(&told) {
            return Ok(());
        }
        Err(format!(
            "the consumer group returns offset {told} after the commit of {before:?}: {self:?}"
        ))
    }
}
