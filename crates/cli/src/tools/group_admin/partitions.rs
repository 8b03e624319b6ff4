//! Finds the partitions that exist.
//!
//! The tool checks this before any other request. For a missing partition the broker returns a
//! retriable error, so the client would keep waiting for it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_client::{Admin, Error, TopicPartition, admin::offsets::OffsetSpec};

use super::{failure::GroupFailure, selection::TopicScope};

/// The partitions of each requested topic, or the topic's error.
pub(crate) struct Existing(BTreeMap<String, Result<BTreeSet<i32>, Error>>);

impl Existing {
    /// Describes `topics`.
    pub(crate) async fn of<'a>(
        admin: &Admin,
        topics: impl Iterator<Item = &'a str>,
    ) -> Result<Self, Error> {
        let topics: BTreeSet<&str> = topics.collect();
        let topics: Vec<String> = topics.into_iter().map(str::to_owned).collect();
        let described = admin.describe_topics(&topics).await?.into_iter();
        let partitions = described.map(|(topic, described)| {
            let partitions = described.map(|it| it.partitions.into_keys().collect());
            (topic, partitions)
        });
        Ok(Self(partitions.collect()))
    }

    /// Whether the partition exists.
    pub(crate) fn has(&self, partition: &TopicPartition) -> bool {
        let partitions = self
            .0
            .get(&*partition.topic)
            .and_then(|it| it.as_ref().ok());
        partitions.is_some_and(|it| it.contains(&partition.partition))
    }

    /// The partitions that `scope` selects: all of its topic, or the named ones, which may not
    /// exist.
    pub(crate) fn meant(&self, scope: &TopicScope) -> Result<Vec<TopicPartition>, Error> {
        let topic = &scope.topic;
        let partitions = match (&scope.partitions, self.0.get(topic)) {
            (Some(named), Some(Ok(_))) => named.clone(),
            (None, Some(Ok(all))) => all.iter().copied().collect(),
            (_, Some(Err(error))) => return Err(error.clone()),
            (_, None) => return Err(Error::Incomplete(topic.clone())),
        };
        let topic = Arc::<str>::from(topic.as_str());
        let each = partitions.into_iter();
        let each = each.map(|it| TopicPartition::new(Arc::clone(&topic), it));
        Ok(each.collect())
    }

    /// Refuses partitions that do not exist.
    pub(crate) fn check<'a>(
        &self,
        partitions: impl Iterator<Item = &'a TopicPartition>,
    ) -> Result<(), GroupFailure> {
        let mut missing = Vec::new();
        for partition in partitions {
            if let Some(Err(error)) = self.0.get(&*partition.topic) {
                let topic = partition.topic.to_string();
                let error = error.clone();
                return Err(GroupFailure::ListedTopic { topic, error });
            }
            if !self.has(partition) {
                missing.push(partition.clone());
            }
        }
        if missing.is_empty() {
            Ok(())
        } else {
            Err(GroupFailure::NoSuchPartitions(missing))
        }
    }
}

/// The offset of each partition; `None` if no record is at or after the requested time.
pub(crate) async fn find_offsets(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<BTreeMap<TopicPartition, Option<i64>>, Error> {
    let wanted = partitions.iter().map(|it| (it.clone(), spec)).collect();
    let found = admin.list_offsets(&wanted).await.into_iter();
    found
        .map(|(partition, found)| Ok((partition, found?.offset)))
        .collect()
}
