//! Commits the consumer's positions.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::{
    Consumer,
    group::{Group, committer::PendingCommit, offsets},
    record::ConsumerRecord,
};
use crate::{TopicPartition, admin::group_offsets::CommittedOffset, error::Error};

/// A waiting poll commits no more often than this.
const WAITING_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The state of automatic commits.
#[derive(Debug)]
pub(crate) struct AutoCommit {
    due_at: Instant,
    under_way: Option<PendingCommit>,
}

impl AutoCommit {
    pub(crate) fn new(due_at: Instant) -> Self {
        Self {
            due_at,
            under_way: None,
        }
    }

    /// Whether the next commit may start. The next commit also retries a failed one.
    fn is_free(&mut self) -> bool {
        let Some(mut pending) = self.under_way.take() else {
            return true;
        };
        match pending.outcome() {
            None => {
                self.under_way = Some(pending);
                return false;
            }
            Some(Ok(())) => {}
            Some(Err(error)) => tracing::warn!(%error, "offsets were not committed"),
        }
        true
    }
}

impl Consumer {
    /// Commits the positions after all records that polls have returned.
    ///
    /// After [`Error::Rebalancing`], poll and then commit the remaining partitions again.
    /// [`Error::NotAMember`] means that it is too late to commit.
    pub async fn commit(&self) -> Result<(), Error> {
        let group = self.group()?;
        let offsets = self.positions_to_commit(|_| true);
        group.commits.commit(offsets).await
    }

    /// Commits these positions. Each is the offset of the next record to read in its partition.
    pub async fn commit_offsets(
        &self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), Error> {
        self.group()?.commits.commit(offsets.clone()).await
    }

    /// Commits this record and all earlier ones in its partition.
    pub async fn commit_record(&self, record: &ConsumerRecord) -> Result<(), Error> {
        let offsets = BTreeMap::from([record.position_after()]);
        self.group()?.commits.commit(offsets).await
    }

    /// Like [`commit`](Self::commit), but does not wait. The result may be awaited or ignored.
    /// Commits are made in the order of the calls.
    pub fn commit_in_background(&self) -> PendingCommit {
        self.commit_offsets_in_background(self.positions_to_commit(|_| true))
    }

    /// Like [`commit_offsets`](Self::commit_offsets), but does not wait.
    pub fn commit_offsets_in_background(
        &self,
        offsets: BTreeMap<TopicPartition, CommittedOffset>,
    ) -> PendingCommit {
        match self.group() {
            Ok(group) => group.commits.begin(offsets),
            Err(error) => PendingCommit::known(Err(error)),
        }
    }

    /// The group's committed offsets for these partitions. A partition without one is left out.
    pub async fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        offsets::fetch(&self.group()?.coordinator, partitions).await
    }

    /// Commits the positions of earlier polls, if the auto-commit interval has passed. Returns when
    /// a waiting poll must call this again.
    pub(super) fn auto_commit(&mut self, now: Instant) -> Option<Instant> {
        let group = self.group.clone().filter(|_| self.config.auto_commit)?;
        if self.auto_commit.due_at <= now {
            self.auto_commit.due_at = now + self.config.auto_commit_interval;
            let offsets = self.positions_to_commit(|_| true);
            // Unchanged offsets are committed too: without a member, the broker lets them expire.
            if self.auto_commit.is_free() && !offsets.is_empty() {
                self.auto_commit.under_way = Some(group.commits.begin(offsets));
            }
        }
        Some(self.auto_commit.due_at.max(now + WAITING_INTERVAL_MIN))
    }

    pub(super) fn group(&self) -> Result<&Group, Error> {
        self.group.as_deref().ok_or(Error::NoGroup)
    }
}
