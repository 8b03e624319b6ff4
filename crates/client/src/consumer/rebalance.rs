//! Gives up and takes partitions during a rebalance, within a poll.
//!
//! **Invariants:**
//! - A poll returns no records of a partition after it was given up, and none of a new partition
//!   before the listener was called.
//! - With auto commit, the returned records are committed before their partition is given up.
//! - If a poll is cancelled, the next one continues its work.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_protocol::ErrorCode;
use tokio::time::{Instant, timeout_at};

use super::{
    Consumer,
    assignment::{Start, Whereabouts},
    assignor::is_cooperative,
    group::{
        Group,
        committer::{Offsets, PendingCommit},
        events::{Done, NO_GENERATION, Notice},
        listener::RebalanceListener,
    },
};
use crate::{TopicPartition, admin::group_offsets::CommittedOffset, error::Error};

/// The rebalance listener, behind a lock that is held during each call.
pub(crate) type SharedListener = Arc<tokio::sync::Mutex<Box<dyn RebalanceListener>>>;

/// A commit that has to be answered before partitions are given up.
#[derive(Debug)]
pub(crate) struct LastCommit {
    /// The number of the notice that caused the commit.
    number: u64,
    pending: PendingCommit,
}

enum Heard {
    Assigned,
    Revoked,
    Lost,
}

impl Consumer {
    /// Handles the notices of the membership task. Returns false if `deadline` passes first.
    pub(super) async fn attend_group(&mut self, deadline: Instant) -> Result<bool, Error> {
        let Some(group) = self.group.clone() else {
            return Ok(true);
        };
        loop {
            if let Some(error) = group.link.take_error() {
                return Err(error);
            }
            let Some((number, notice)) = group.link.notice() else {
                return Ok(true);
            };
            let done = match notice {
                Notice::Prepare { lost: true, .. } => Some(self.lose().await),
                Notice::Prepare {
                    lost: false,
                    topics,
                } => self.prepare(&group, number, &topics, deadline).await,
                Notice::Assigned(assigned) => self.take(&group, number, assigned, deadline).await,
                Notice::Failed { error, is_final } => {
                    if is_final {
                        self.lose().await;
                    }
                    group.link.done(number, Done::Told);
                    return Err(error);
                }
            };
            match done {
                Some(done) => group.link.done(number, done),
                None => return Ok(false),
            }
        }
    }

    /// Drops all partitions as lost, because the consumer is no longer a member of the group.
    async fn lose(&mut self) -> Done {
        self.call_listener(Heard::Lost, self.told.clone()).await;
        self.told.clear();
        self.read_only(&BTreeSet::new());
        Done::Prepared {
            owned: BTreeSet::new(),
        }
    }

    /// Revokes partitions before a rebalance. The eager protocol revokes all. The cooperative
    /// protocol revokes only partitions of topics that are no longer subscribed.
    async fn prepare(
        &mut self,
        group: &Group,
        number: u64,
        topics: &BTreeSet<String>,
        deadline: Instant,
    ) -> Option<Done> {
        let owned = self.owned();
        let is_cooperative = is_cooperative(&self.config.assignors);
        let kept = owned
            .iter()
            .filter(|partition| is_cooperative && topics.contains(&*partition.topic))
            .cloned()
            .collect();
        // Commit the kept partitions too: the member may lose them in the rebalance.
        // A failure is logged, and the next owner reads the records again.
        let _ = self.commit_last(group, number, &owned, deadline).await?;
        self.give_up(&kept).await;
        Some(Done::Prepared { owned: kept })
    }

    /// Applies a new assignment: revokes the removed partitions, and reads the new ones.
    async fn take(
        &mut self,
        group: &Group,
        number: u64,
        assigned: BTreeSet<TopicPartition>,
        deadline: Instant,
    ) -> Option<Done> {
        let owned = self.owned();
        let given_up: BTreeSet<_> = owned.difference(&assigned).cloned().collect();
        if !given_up.is_empty() {
            let _ = self.commit_last(group, number, &given_up, deadline).await?;
            let kept = owned.intersection(&assigned).cloned().collect();
            self.give_up(&kept).await;
        }
        self.read_only(&assigned);
        let new: BTreeSet<_> = assigned.difference(&self.told).cloned().collect();
        self.call_listener(Heard::Assigned, new).await;
        self.told.clone_from(&assigned);
        tracing::info!(group = group.coordinator.name(), partitions = ?assigned, "assigned");
        Some(Done::Taken)
    }

    /// Revokes all partitions except `kept`: calls the listener, then stops reading them.
    async fn give_up(&mut self, kept: &BTreeSet<TopicPartition>) {
        let gone = self.told.difference(kept).cloned().collect::<BTreeSet<_>>();
        if !gone.is_empty() {
            self.call_listener(Heard::Revoked, gone).await;
            self.told.retain(|partition| kept.contains(partition));
        }
        self.read_only(kept);
    }

    /// Commits the positions of partitions that may be revoked, if auto commit is on. Returns
    /// `None` if `deadline` passes. The next poll then waits for the same commit.
    async fn commit_last(
        &mut self,
        group: &Group,
        number: u64,
        partitions: &BTreeSet<TopicPartition>,
        deadline: Instant,
    ) -> Option<Result<(), Error>> {
        if !self.config.auto_commit {
            return Some(Ok(()));
        }
        let is_begun = self
            .last_commit
            .as_ref()
            .is_some_and(|it| it.number == number);
        if !is_begun {
            let offsets = self.positions_to_commit(|partition| partitions.contains(partition));
            let pending = group.commits.begin(offsets);
            self.last_commit = Some(LastCommit { number, pending });
        }
        let last = self.last_commit.as_mut()?;
        let outcome = timeout_at(deadline, last.pending.wait()).await.ok()?;
        if let Err(error) = &outcome {
            tracing::warn!(
                %error,
                "offsets were not committed before a rebalance: some records will be read again"
            );
        }
        self.last_commit = None;
        Some(outcome)
    }

    /// Gives up all partitions when the consumer unsubscribes or closes. Returns the result of the
    /// last commit.
    pub(super) async fn give_up_all(&mut self, deadline: Instant) -> Result<(), Error> {
        let mut committed = Some(Ok(()));
        if let Some(group) = self.group.clone() {
            let owned = self.owned();
            let was_member = group.link.is_subscribed();
            if was_member && group.link.identity().generation == NO_GENERATION {
                self.lose().await;
            } else {
                // No notice has this number.
                committed = self.commit_last(&group, u64::MAX, &owned, deadline).await;
                self.give_up(&BTreeSet::new()).await;
            }
        }
        self.last_commit = None;
        self.read_only(&BTreeSet::new());
        match committed.unwrap_or(Err(Error::Unanswered)) {
            Err(Error::Rebalancing { .. } | Error::NotAMember { .. }) => Ok(()),
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => Ok(()),
            committed => committed,
        }
    }

    /// Reads only these partitions. New ones begin at the group's committed offset.
    fn read_only(&self, partitions: &BTreeSet<TopicPartition>) {
        if let Some(group) = self
            .group
            .as_ref()
            .filter(|_| !self.owned().is_subset(partitions))
        {
            group.commits.note_revocation();
        }
        let start = Whereabouts::Unknown(Start::Committed);
        let each = partitions.iter().cloned();
        let each = each.map(|partition| (partition, start));
        self.shared.assignment.lock().assign(each);
        self.shared.wanted.notify_one();
    }

    fn owned(&self) -> BTreeSet<TopicPartition> {
        self.assignment().into_iter().collect()
    }

    async fn call_listener(&self, heard: Heard, partitions: BTreeSet<TopicPartition>) {
        let listener = self.listener.lock().clone();
        let Some(listener) = listener else {
            return;
        };
        let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
        let mut listener = listener.lock().await;
        match heard {
            Heard::Assigned => listener.assigned(self, &partitions).await,
            Heard::Revoked => listener.revoked(self, &partitions).await,
            Heard::Lost if partitions.is_empty() => {}
            Heard::Lost => listener.lost(self, &partitions).await,
        }
    }

    /// The positions after the returned records, for the partitions that `is_wanted` selects.
    pub(super) fn positions_to_commit(
        &self,
        is_wanted: impl Fn(&TopicPartition) -> bool,
    ) -> Offsets {
        let assignment = self.shared.assignment.lock();
        let mut offsets = BTreeMap::new();
        for (partition, _) in assignment.iter() {
            if let Some(position) = assignment.position(partition)
                && is_wanted(partition)
            {
                let committed = CommittedOffset {
                    offset: position.offset,
                    leader_epoch: position.leader_epoch,
                    metadata: String::new(),
                };
                offsets.insert(partition.clone(), committed);
            }
        }
        offsets
    }
}
