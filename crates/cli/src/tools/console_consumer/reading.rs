//! Reads the records for the console consumer.
//!
//! **Invariant:** a record that was not printed is not committed. Whenever the reading ends, the
//! consumer seeks back to the first unprinted record of each partition. A printed record that is
//! not committed in the end is an error.

use std::{collections::BTreeMap, time::Duration};

use odradek_client::{
    Admin, Consumer, Error, ErrorCode, TopicPartition,
    admin::{group_state::GroupState, offsets::OffsetSpec},
    consumer::{config::IsolationLevel, record::ConsumerRecord},
};

use crate::tools::printing::{PrintOutcome, Reader, end_offsets, is_missing};

/// The topics or the partition to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    /// A topic, shared with the group.
    Topic(String),
    /// The topics whose names match, shared with the group.
    Pattern(String),
    /// One partition, from a start position.
    Partition(String, i32, Start),
}

/// The start position in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    At(i64),
    Spec(OffsetSpec),
}

/// A consumer with its source.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) consumer: Consumer,
    pub(crate) source: Source,
    pub(crate) isolation: IsolationLevel,
    /// The group that the consumer commits to by itself.
    pub(crate) group: Option<String>,
    /// The offset of the last handled record of each partition.
    pub(crate) printed: BTreeMap<TopicPartition, i64>,
}

impl Reading {
    /// Whether this member has yet to join, or to take the partitions that its group gives it.
    async fn awaits_partitions(&self, admin: &Admin) -> Result<bool, Error> {
        let member = self.consumer.group_membership();
        let Some(member) = member.filter(|_| !matches!(self.source, Source::Partition(..))) else {
            return Ok(false);
        };
        let ids = std::slice::from_ref(&member.group_id);
        let group = match admin.describe_groups(ids).await.into_values().next() {
            Some(Err(error)) if error.code() != Some(ErrorCode::GroupIdNotFound) => {
                return Err(error);
            }
            Some(Ok(group)) if group.state == GroupState::Stable => group,
            _ => return Ok(true),
        };
        let me = group.members.iter().find(|it| it.id == member.member_id);
        let given = me.map(|it| it.assignment.as_ref().map_or(0, Vec::len));
        Ok(given.is_none_or(|given| self.consumer.assignment().len() < given))
    }
}

impl Reader for Reading {
    type Record = ConsumerRecord;
    const SKIPPING: &'static str = "skipping";

    async fn begin(&mut self, admin: &Admin) -> Result<Option<String>, Error> {
        let consumer = &self.consumer;
        match &self.source {
            Source::Topic(topic) => {
                let is_missing = is_missing(admin, topic).await?;
                consumer.subscribe(std::slice::from_ref(topic))?;
                Ok(is_missing.then(|| topic.clone()))
            }
            Source::Pattern(pattern) => {
                // Without this request, an unreachable cluster would cause no error.
                admin.list_topics().await?;
                consumer.subscribe_pattern(pattern)?;
                Ok(None)
            }
            Source::Partition(topic, partition, start) => {
                let names = std::slice::from_ref(topic);
                for (_, described) in admin.describe_topics(names).await? {
                    if !described?.partitions.contains_key(partition) {
                        return Err(Error::NoPartition {
                            topic: topic.as_str().into(),
                            partition: *partition,
                        });
                    }
                }
                consumer.assign(&[TopicPartition::new(topic.as_str(), *partition)])?;
                match start {
                    Start::At(offset) => consumer.seek(topic, *partition, *offset)?,
                    Start::Spec(spec) => consumer.seek_to(topic, *partition, *spec)?,
                }
                Ok(None)
            }
        }
    }

    async fn poll(&mut self, wait: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        self.consumer.poll(wait).await
    }

    async fn is_at_end(&mut self, admin: &Admin) -> Result<bool, Error> {
        if self.awaits_partitions(admin).await? {
            return Ok(false);
        }
        let assigned = self.consumer.assignment();
        let ends = end_offsets(admin, self.isolation, |at| assigned.contains(at)).await?;
        let position = |at: &TopicPartition| self.consumer.position(&at.topic, at.partition);
        Ok(ends.iter().all(|(at, end)| Some(*end) <= position(at)))
    }

    fn content(record: &ConsumerRecord) -> (&ConsumerRecord, Option<i16>) {
        (record, None)
    }

    /// Seeks each partition back to its first record without a fate.
    fn settle(&mut self, records: &[ConsumerRecord], fates: &[PrintOutcome]) {
        let handled = records.get(..fates.len()).unwrap_or(records);
        let runs = handled.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic);
        for last in runs.filter_map(<[_]>::last) {
            let at = TopicPartition::new(&*last.topic, last.partition);
            self.printed.insert(at, last.offset);
        }
        for record in records.iter().skip(fates.len()).rev() {
            // This fails if the partition has moved to another member, which reads the records.
            let _ = self
                .consumer
                .seek(&record.topic, record.partition, record.offset);
        }
    }

    async fn close(self, admin: &Admin) -> Result<(), String> {
        self.consumer.close().await.map_err(|it| it.to_string())?;
        let Some(group) = self.group.filter(|_| !self.printed.is_empty()) else {
            return Ok(());
        };
        let committed = admin
            .group_offsets(&group)
            .await
            .map_err(|error| format!("It is unknown whether the offsets are committed: {error}"))?;
        // A deleted topic takes its offsets with it.
        for (at, last) in &self.printed {
            if committed.get(at).is_none_or(|it| it.offset <= *last)
                && !is_missing(admin, &at.topic).await.unwrap_or(false)
            {
                return Err(format!(
                    "The offset of {at} is not committed, so group {group} will get printed \
                     records again. The consumer has lost its partitions in a rebalance, or has \
                     waited for its output for longer than max.poll.interval.ms."
                ));
            }
        }
        Ok(())
    }
}
