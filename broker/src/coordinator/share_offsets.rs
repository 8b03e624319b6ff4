//! Creates, reads, resets and deletes the states of a share group's partitions.
//!
//! A change has three steps: the group stores its claim, the share coordinators change the states,
//! and the group stores the result. A task takes the steps, so they go on if the client leaves.

use std::{collections::BTreeSet, sync::Arc};

use odradek_coordinator::{
    assign::Partition,
    consumer_group::{Claimed, ConsumerGroup, Kind},
    group::GroupError,
};
use odradek_protocol::ErrorCode;

use super::{
    Coordinator,
    lag::PartitionLag,
    shard::{Shard, ShardState},
    share_state::{FROM_THE_BEGINNING, SharePartitionId, ShareStates, Summary},
};

/// The result for each partition of a change, in order.
pub(crate) type Outcomes = Vec<(Partition, Result<(), ErrorCode>)>;

/// A change to the claimed partitions.
enum Change {
    /// They get a state if they have none. All records of a partition that was added to a topic are
    /// new to the group, so such a partition starts at its beginning.
    Create,
    /// They get a state if they have lost it, and then start by `share.auto.offset.reset`.
    Repair,
    /// The first ones start anew, each at its offset. The others get a state if they have none.
    Reset(Vec<i64>),
    Delete,
}

/// A group coordinator together with the share coordinators.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShareOffsets<'a> {
    pub(crate) groups: &'a Coordinator,
    pub(crate) states: &'a Arc<ShareStates>,
}

impl ShareOffsets<'_> {
    /// Starts to create the states that the members wait for. The next call repeats a failure.
    pub(crate) fn create_missing(self, group: &str) {
        let claim = |group: &mut ConsumerGroup| {
            let unready = group.claim_unready().map(|it| (it, Change::Create));
            unready.or_else(|| Some((group.claim_unconfirmed()?, Change::Repair)))
        };
        if let Ok(shard) = self.groups.shard_of(group)
            && let Ok(mut state) = shard.active()
            && let Ok(Some((claimed, change))) =
                shard.on_consumer_group(&mut state, group, |it, _| claim(it))
        {
            drop(self.start(&shard, &mut state, group, claimed, change));
        }
    }

    /// The partitions that may have a state. Empty if there is no such share group.
    pub(crate) fn partitions(self, group: &str) -> Result<Vec<Partition>, GroupError> {
        let shard = self.groups.shard_of(group)?;
        let mut state = shard.active()?;
        Ok(state
            .consumer_group(group)
            .map_or_default(|it| it.queues().collect()))
    }

    /// The summary of each partition, and its lag if it has a start offset. The lag counts from the
    /// start offset plus the number of finished records after it.
    pub(crate) async fn read(
        self,
        group: &str,
        partitions: &[Partition],
    ) -> Vec<Result<(Summary, Option<PartitionLag>), ErrorCode>> {
        if partitions.is_empty() {
            return Vec::new();
        }
        let summaries = self.states.summarize(group, &ids(partitions)).await;
        let image = self.groups.metadata.image();
        let lag = |summary: &Summary, (id, partition): Partition| {
            let finished = summary.delivery_complete_count.unwrap_or(0);
            let mut lag = PartitionLag {
                topic: Arc::clone(&image.topic_by_id(id)?.name),
                partition,
                committed: summary.start_offset?.saturating_add(finished.into()),
                end: None,
            };
            self.groups.look_up_end(&mut lag);
            Some(lag)
        };
        let both = summaries
            .into_iter()
            .zip(partitions)
            .map(|(summary, partition)| {
                let summary = summary?;
                let lag = lag(&summary, *partition);
                Ok((summary, lag))
            });
        both.collect()
    }

    /// Sets the start offsets of an empty share group. Creates the group if it does not exist.
    pub(crate) async fn reset(
        self,
        group: &str,
        offsets: Vec<(Partition, i64)>,
    ) -> Result<Outcomes, GroupError> {
        self.groups.serves(Kind::Share)?;
        let (partitions, offsets) = offsets.into_iter().unzip();
        Ok(self
            .administer(group, partitions, Change::Reset(offsets))?
            .await?
            .1)
    }

    /// Deletes the states of these partitions of an empty share group.
    pub(crate) async fn delete(
        self,
        group: &str,
        partitions: Vec<Partition>,
    ) -> Result<Outcomes, GroupError> {
        Ok(self.administer(group, partitions, Change::Delete)?.await?.1)
    }

    /// Deletes an empty group of any kind. The states of a share group go first.
    pub(crate) async fn delete_group(self, group: &str) -> Result<(), GroupError> {
        let partitions = self.partitions(group)?;
        if partitions.is_empty() {
            return self.groups.delete_group(group).await;
        }
        // The claim keeps members out until the group is gone.
        let _claimed = self.administer(group, partitions, Change::Delete)?.await?;
        self.groups.delete_group(group).await
    }

    fn administer(
        self,
        group: &str,
        mut partitions: Vec<Partition>,
        change: Change,
    ) -> Result<impl Future<Output = Result<(Claimed, Outcomes), GroupError>> + use<>, GroupError>
    {
        let shard = self.groups.shard_of_members(group)?;
        let mut state = shard.active()?;
        if matches!(change, Change::Reset(_)) {
            shard.make_consumer_group(&mut state, group, Kind::Share)?;
        }
        state.of_kind(group, Kind::Share)?;
        let claimed = shard.on_consumer_group(&mut state, group, |it, cx| {
            if matches!(change, Change::Reset(_)) {
                partitions.extend(it.unread_siblings(&partitions, cx.image));
            }
            it.claim_to_change(partitions, cx)
        })??;
        Ok(self.start(&shard, &mut state, group, claimed, change))
    }

    /// Dropping the result does not cancel the change.
    fn start(
        self,
        shard: &Arc<Shard>,
        state: &mut ShardState,
        group: &str,
        claimed: Claimed,
        change: Change,
    ) -> impl Future<Output = Result<(Claimed, Outcomes), GroupError>> + use<> {
        let barrier = shard.barrier(state, group);
        let shard = Arc::clone(shard);
        let states = Arc::clone(self.states);
        let group = group.to_owned();
        let steps = async move {
            barrier.passed().await?;
            let outcomes = change.apply(&states, &group, &claimed).await;
            // A topic is done as a whole. Otherwise its failed partitions would seem added.
            let failed: BTreeSet<_> = outcomes
                .iter()
                .filter(|(_, it)| it.is_err())
                .map(|((id, _), _)| id)
                .collect();
            let mut done = claimed.partitions.clone();
            done.retain(|(id, _)| !failed.contains(id));
            let barrier = {
                let mut state = shard.active()?;
                state.of_kind(&group, Kind::Share)?;
                shard.on_consumer_group(&mut state, &group, |group, cx| match change {
                    Change::Create | Change::Reset(_) => group.mark(&done, true, cx),
                    Change::Repair if failed.is_empty() => group.confirm_states(),
                    Change::Repair => {}
                    Change::Delete => group.unlist(&done),
                })?;
                shard.barrier(&mut state, &group)
            };
            barrier.passed().await?;
            Ok((claimed, outcomes))
        };
        let steps = self
            .groups
            .stopping
            .clone()
            .run_until_cancelled_owned(steps);
        let task = self.groups.tasks.spawn(steps);
        async {
            task.await
                .ok()
                .flatten()
                .unwrap_or(Err(GroupError::NotCoordinator))
        }
    }
}

impl Change {
    async fn apply(&self, states: &ShareStates, group: &str, claimed: &Claimed) -> Outcomes {
        let ids = ids(&claimed.partitions);
        let start = |topic_id| {
            claimed
                .grown
                .contains(&topic_id)
                .then_some(FROM_THE_BEGINNING)
        };
        let mut starts: Vec<_> = ids.iter().map(|id| (*id, start(id.topic_id))).collect();
        if let Self::Reset(offsets) = self {
            starts = ids
                .iter()
                .enumerate()
                .map(|(index, id)| (*id, offsets.get(index).copied()))
                .collect();
        }
        let results = match self {
            Self::Create | Self::Reset(_) => {
                states.initialize(group, claimed.state_epoch, &starts).await
            }
            // A higher epoch would fence the leaders of the states that exist.
            Self::Repair => {
                let starts: Vec<_> = ids.iter().map(|id| (*id, None)).collect();
                states.initialize(group, 0, &starts).await
            }
            Self::Delete => states.delete(group, claimed.state_epoch, &ids).await,
        };
        claimed.partitions.iter().copied().zip(results).collect()
    }
}

fn ids(partitions: &[Partition]) -> Vec<SharePartitionId> {
    partitions
        .iter()
        .map(|&(topic_id, partition)| SharePartitionId {
            topic_id,
            partition,
        })
        .collect()
}
