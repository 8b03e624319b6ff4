//! Moves partitions to other brokers (KIP-455). A reassignment continues in the cluster after the
//! call returns. [`Admin::list_reassignments`] lists the reassignments in progress.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_connection::Connection;
use odradek_protocol::messages::{
    alter_partition_reassignments::{
        AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
        ReassignablePartition, ReassignableTopic,
    },
    list_partition_reassignments::{
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        ListPartitionReassignmentsTopics,
    },
};

use super::change::all_reported;
use super::{Admin, offsets::ByPartition, outcomes};
use crate::{
    TopicPartition,
    by_topic::by_topic,
    cluster::{
        Target,
        image::{Topic, Wanted},
    },
    error::Error,
};

const LIST: &str = "list reassignments";

/// The requested change to a partition's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reassignment {
    /// Moves the replicas to these brokers, preferred leader first.
    To(Vec<i32>),
    /// Cancels a reassignment in progress. The partition returns to its original replicas.
    Cancel,
}

/// A reassignment in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OngoingReassignment {
    /// All current replicas, including the ones being added or removed.
    pub replicas: Vec<i32>,
    /// The replicas being added.
    pub adding: Vec<i32>,
    /// The replicas being removed.
    pub removing: Vec<i32>,
}

impl OngoingReassignment {
    /// The brokers that have the partition when the reassignment is done, preferred leader first.
    pub fn target(&self) -> Vec<i32> {
        let replicas = self.replicas.iter().copied();
        replicas.filter(|id| !self.removing.contains(id)).collect()
    }

    /// The brokers that had the partition before.
    pub fn origin(&self) -> Vec<i32> {
        let replicas = self.replicas.iter().copied();
        replicas.filter(|id| !self.adding.contains(id)).collect()
    }
}

/// The result of [`Admin::list_assignments`].
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct Assignments {
    /// All topics. A partition lists both its old and its new replicas during a reassignment.
    pub topics: BTreeMap<Arc<str>, Topic>,
    /// The reassignments that were in progress just before or just after the topics were read.
    pub reassignments: ByPartition<OngoingReassignment>,
    /// The partitions whose reassignment was in progress afterwards.
    pub in_progress: BTreeSet<TopicPartition>,
}

impl Admin {
    /// Starts or cancels moves. Cancelling a partition that is not moving fails with
    /// [`NoReassignmentInProgress`](odradek_protocol::ErrorCode::NoReassignmentInProgress).
    pub async fn alter_reassignments(
        &self,
        reassignments: &ByPartition<Reassignment>,
    ) -> ByPartition<Result<(), Error>> {
        const WHAT: &str = "reassign partitions";
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: self.timeout_ms(),
            topics: reassignable(reassignments),
            ..Default::default()
        };
        let answer = self.change(
            WHAT,
            Target::Controller,
            |_| Ok(request.clone()),
            |answer| {
                Error::check(WHAT, answer.error_code, answer.error_message.clone())?;
                Ok(all_reported(WHAT, altered(answer)))
            },
        );
        outcomes(reassignments.keys(), answer.await, ToString::to_string)
    }

    /// The reassignments in progress, of these partitions or of all. Partitions that do not exist
    /// are left out.
    pub async fn list_reassignments(
        &self,
        partitions: Option<&BTreeSet<TopicPartition>>,
    ) -> Result<ByPartition<OngoingReassignment>, Error> {
        let request = |_: &Connection| Ok(self.listing(partitions));
        self.ask(LIST, Target::Controller, request, ongoing).await
    }

    /// All topics and their reassignments, as input for a plan. Only our own tools call it.
    ///
    /// A broker catches up with the controller before it lists reassignments, but not before it
    /// lists topics. So one broker gets all three requests.
    #[doc(hidden)]
    pub async fn list_assignments(&self) -> Result<Assignments, Error> {
        let request = self.listing(None);
        let attempt = async || {
            let broker = self.cluster.connect(Target::Controller).await?;
            let mut reassignments = ongoing(broker.call(&request).await?)?;
            let image = self.cluster.refresh_from(&broker, &Wanted::All).await?;
            let later = ongoing(broker.call(&request).await?)?;
            let in_progress = later.keys().cloned().collect();
            reassignments.extend(later);
            Ok(Assignments {
                topics: image.topics.clone(),
                reassignments,
                in_progress,
            })
        };
        let timeout = self.cluster.config().api_timeout;
        self.cluster.retrying(LIST, timeout, attempt).await
    }

    fn listing(
        &self,
        partitions: Option<&BTreeSet<TopicPartition>>,
    ) -> ListPartitionReassignmentsRequest {
        ListPartitionReassignmentsRequest {
            timeout_ms: self.timeout_ms(),
            topics: partitions.map(listed),
        }
    }
}

fn reassignable(reassignments: &ByPartition<Reassignment>) -> Vec<ReassignableTopic> {
    let each = reassignments.iter().map(|(at, reassignment)| {
        let replicas = match reassignment {
            Reassignment::To(brokers) => Some(brokers.clone()),
            Reassignment::Cancel => None,
        };
        let partition = ReassignablePartition {
            partition_index: at.partition,
            replicas,
        };
        (&at.topic, partition)
    });
    let topics = by_topic(each).map(|(name, partitions)| ReassignableTopic {
        name: name.to_string(),
        partitions,
    });
    topics.collect()
}

fn altered(
    answer: AlterPartitionReassignmentsResponse,
) -> BTreeMap<TopicPartition, Result<(), Error>> {
    let each = answer.responses.into_iter().flat_map(|topic| {
        let name = Arc::<str>::from(topic.name);
        topic.partitions.into_iter().map(move |partition| {
            let at = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            let what = at.to_string();
            let outcome = Error::check(what, partition.error_code, partition.error_message);
            (at, outcome)
        })
    });
    each.collect()
}

fn listed(partitions: &BTreeSet<TopicPartition>) -> Vec<ListPartitionReassignmentsTopics> {
    let each = partitions.iter().map(|it| (&it.topic, it.partition));
    let topics = by_topic(each).map(
        |(name, partition_indexes)| ListPartitionReassignmentsTopics {
            name: name.to_string(),
            partition_indexes,
        },
    );
    topics.collect()
}

fn ongoing(
    answer: ListPartitionReassignmentsResponse,
) -> Result<ByPartition<OngoingReassignment>, Error> {
    Error::check(LIST, answer.error_code, answer.error_message)?;
    let each = answer.topics.into_iter().flat_map(|topic| {
        let name = Arc::<str>::from(topic.name);
        topic.partitions.into_iter().map(move |partition| {
            let ongoing = OngoingReassignment {
                replicas: partition.replicas,
                adding: partition.adding_replicas,
                removing: partition.removing_replicas,
            };
            let at = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            (at, ongoing)
        })
    });
    Ok(each.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_that_is_called_off_has_no_replicas() {
        let partition = |index| TopicPartition::new("t", index);
        let reassignments = [
            (partition(0), Reassignment::To(vec![2, 1])),
            (partition(1), Reassignment::Cancel),
        ];
        let topics = reassignable(&reassignments.into());
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let asked: Vec<_> = partitions.map(|it| it.replicas.clone()).collect();
        assert_eq!(asked, [Some(vec![2, 1]), None]);
    }

    #[test]
    fn a_move_ends_on_those_that_are_not_going() {
        let ongoing = OngoingReassignment {
            replicas: vec![3, 1, 2],
            adding: vec![3],
            removing: vec![2],
        };
        assert_eq!(ongoing.target(), [3, 1]);
        assert_eq!(ongoing.origin(), [1, 2]);
    }
}
