//! Looks up partition leaders in a Metadata response of a mirror's source cluster. It also compares
//! the topic ids, to detect a topic that was deleted and re-created.

use std::collections::{BTreeMap, BTreeSet};

use odradek_connection::Connection;
use odradek_protocol::{
    ErrorCode,
    messages::metadata::{MetadataResponse, MetadataResponseTopic},
};

use super::{
    problem::{CopyError, CopyFailure, Problem},
    session::SourcePartition,
};
use crate::mirror::source::{Source, metadata_request};

const UNKNOWN: Problem = Problem::Refused(ErrorCode::UnknownTopicOrPartition);

/// Some topics of the source by name, with their partitions in order.
#[derive(Debug)]
pub(super) struct Leaders(BTreeMap<String, MetadataResponseTopic>);

impl Leaders {
    /// Asks one broker about the topics of these partitions.
    pub(super) async fn ask(
        connection: &Connection,
        names: &[&SourcePartition],
    ) -> Result<Self, Problem> {
        let topics = topics_of(names);
        let response = connection.call(&metadata_request(Some(&topics))).await;
        response.map(Self::new).map_err(Problem::of_source)
    }

    /// Like [`Self::ask`], for the source as a whole.
    pub(super) async fn find(source: &Source, names: &[&SourcePartition]) -> Result<Self, Problem> {
        let response = source.metadata(Some(&topics_of(names))).await;
        response.map(Self::new).map_err(Problem::of_source)
    }

    fn new(response: MetadataResponse) -> Self {
        let topics = response.topics.into_iter().filter_map(|mut topic| {
            topic.partitions.sort_by_key(|it| it.partition_index);
            Some((topic.name.take()?, topic))
        });
        Self(topics.collect())
    }

    /// The leader of a partition, and its epoch.
    pub(super) fn of(&self, name: &SourcePartition) -> Result<(i32, i32), CopyError> {
        let topic = self.0.get(&*name.topic).ok_or(UNKNOWN)?;
        Problem::check(topic.error_code)?;
        if !name.topic_id.is_nil() && topic.topic_id != name.topic_id {
            // A broker with ZooKeeper may learn of a topic before it learns the id.
            let is_known = !topic.topic_id.is_nil();
            return Err(if is_known {
                CopyFailure::Recreated.into()
            } else {
                UNKNOWN.into()
            });
        }
        let index = topic
            .partitions
            .binary_search_by_key(&name.index, |it| it.partition_index);
        let partition = index
            .ok()
            .and_then(|it| topic.partitions.get(it))
            .ok_or(UNKNOWN)?;
        if partition.leader_id < 0 {
            return Err(Problem::Refused(ErrorCode::LeaderNotAvailable).into());
        }
        Ok((partition.leader_id, partition.leader_epoch))
    }
}

fn topics_of(names: &[&SourcePartition]) -> Vec<String> {
    let topics: BTreeSet<&str> = names.iter().map(|it| &*it.topic).collect();
    topics.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use odradek_protocol::messages::metadata::MetadataResponsePartition;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_partition_has_a_leader_only_while_its_topic_has_the_same_id() {
        let partition = |(partition_index, leader_id)| MetadataResponsePartition {
            partition_index,
            leader_id,
            leader_epoch: 4,
            ..Default::default()
        };
        let topics = vec![MetadataResponseTopic {
            name: Some("t".to_owned()),
            topic_id: Uuid::from_u128(1),
            partitions: [(1, -1), (0, 7)].map(partition).into(),
            ..Default::default()
        }];
        let leaders = Leaders::new(MetadataResponse {
            topics,
            ..Default::default()
        });
        let of = |id, index| {
            leaders.of(&SourcePartition {
                topic_id: Uuid::from_u128(id),
                index,
                topic: "t".into(),
            })
        };
        assert_eq!((of(1, 0), of(0, 0)), (Ok((7, 4)), Ok((7, 4))));
        assert_eq!(of(2, 0), Err(CopyFailure::Recreated.into()));
        assert_eq!(
            of(1, 1),
            Err(Problem::Refused(ErrorCode::LeaderNotAvailable).into())
        );
        assert_eq!(of(1, 2), Err(UNKNOWN.into()));
    }
}
