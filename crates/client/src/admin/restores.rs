//! Restores single topics from the cluster's backup. Apache Kafka has no such requests.
//!
//! A restore creates a new topic at once, and the brokers fill it without the client.

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::{
    ErrorCode, TopicPartition, Uuid,
    messages::{
        create_topics::{CreateTopicsRequest, CreateTopicsResponse},
        describe_cluster::{DescribeClusterRequest, DescribeClusterResponse},
        topic_restore::{self as wire, BackupAnswer, BackupQuery, NewRestore, TopicSelector},
    },
};

use super::{
    Admin,
    group_offsets::CommittedOffset,
    offsets::{ByPartition, OffsetSpec},
};
use crate::{cluster::Target, error::Error};

const NO_OFFSETS: &str =
    "the restore point has no offsets of this group, or this client may not describe it";

/// Selects a topic in the backup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestoreSource {
    /// The topic's name.
    pub name: String,
    /// The id that the topic must have.
    pub id: Option<Uuid>,
    /// Selects the newest restore point up to this time, in milliseconds since 1970. The default is
    /// the last one that has the topic, and a deleted topic goes before an existing one.
    pub time_ms: Option<i64>,
}

/// A topic in a restore point.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupTopic {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: Uuid,
    /// The time of the restore point, in milliseconds since 1970.
    pub time_ms: i64,
    /// The number of partitions.
    pub partitions: i32,
    /// The number of offsets in all partitions. A compacted topic has fewer records.
    pub offsets: i64,
    /// Its own configs. Only [`Admin::find_backup_topic`] returns them.
    pub configs: BTreeMap<String, String>,
}

/// The state of one restore. The cluster keeps it until the new topic is deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicRestore {
    /// The name of the new topic.
    pub name: String,
    /// The id of the new topic, which differs from the id of the source.
    pub id: Uuid,
    /// The topic in the backup.
    pub source: BackupTopic,
    /// The number of the source's offsets that are copied.
    pub copied_offsets: i64,
    /// The number of partitions that serve clients, and are replicated.
    pub done_partitions: i32,
    /// The failures that delay the restore now. The brokers keep trying.
    pub problems: Vec<String>,
    /// Sentences about the records that the backup lacked.
    pub losses: Vec<String>,
}

impl TopicRestore {
    /// Whether all partitions are restored.
    pub const fn is_done(&self) -> bool {
        self.source.partitions <= self.done_partitions
    }
}

/// The result of restoring the offsets of one group.
#[derive(Debug, Clone)]
pub enum GroupRestore {
    /// The group has the offsets of the restore point.
    Committed,
    /// The group has offsets in the restored topic already, and keeps them.
    Kept,
    /// The group has members, so its offsets are unchanged.
    Active,
    /// The backup has no offsets of the group, or a request has failed.
    Failed(Error),
}

impl Admin {
    /// Starts to restore `source` as the topic `name`. `configs` replace configs of the source.
    /// Needs Alter on the cluster.
    ///
    /// A repeated call returns the state of the first. Any other topic with that name gives
    /// `TopicAlreadyExists`, and a source that no restore point has gives `ResourceNotFound`.
    pub async fn restore_topic(
        &self,
        source: &RestoreSource,
        name: &str,
        configs: &BTreeMap<String, String>,
    ) -> Result<TopicRestore, Error> {
        let configs = configs.iter().map(|(key, value)| wire::TopicConfig {
            name: key.clone(),
            value: value.clone(),
        });
        let request = CreateTopicsRequest {
            timeout_ms: self.timeout_ms(),
            restore: Some(NewRestore {
                source: selector(source),
                name: name.to_owned(),
                configs: configs.collect(),
            }),
            ..Default::default()
        };
        let what = format!("restore the topic {}", source.name);
        let read = |response: CreateTopicsResponse| checked(&what, response.restore);
        let answer = self.change(&what, Target::Controller, |_| Ok(request.clone()), read);
        let started = answer.await?.restores.pop().map(restore);
        started.ok_or_else(|| Error::Incomplete(name.to_owned()))
    }

    /// Like [`restore_topic`](Self::restore_topic), with the records of all restore points from the
    /// time of `source` up to `until_ms`.
    pub async fn restore_topic_until(
        &self,
        source: &RestoreSource,
        until_ms: i64,
        name: &str,
        configs: &BTreeMap<String, String>,
    ) -> Result<TopicRestore, Error> {
        let mut configs = configs.clone();
        configs.insert(wire::UNTIL.to_owned(), until_ms.to_string());
        self.restore_topic(source, name, &configs).await
    }

    /// The running and the finished restores, from the metadata. Needs Describe on the cluster.
    pub async fn topic_restores(&self) -> Result<Vec<TopicRestore>, Error> {
        let query = query(wire::RESTORES, &RestoreSource::default());
        let answer = self.ask_backup("list the restores", query).await?;
        Ok(answer.restores.into_iter().map(restore).collect())
    }

    /// The deleted topics, each in the last restore point that has it, the newest first. Needs
    /// Describe on the cluster.
    pub async fn deleted_topics(&self) -> Result<Vec<BackupTopic>, Error> {
        let query = query(wire::DELETED_TOPICS, &RestoreSource::default());
        let answer = self.ask_backup("list the deleted topics", query).await?;
        Ok(answer.topics.into_iter().map(topic).collect())
    }

    /// The topic that [`restore_topic`](Self::restore_topic) would copy. Needs Alter on the
    /// cluster.
    pub async fn find_backup_topic(&self, source: &RestoreSource) -> Result<BackupTopic, Error> {
        let what = format!("find the topic {} in the backup", source.name);
        let mut answer = self.ask_backup(&what, query(wire::SOURCE, source)).await?;
        let found = answer.topics.pop().map(topic);
        found.ok_or_else(|| Error::Incomplete(source.name.clone()))
    }

    /// The offsets that each consumer group had at `time_ms` in the existing topic `name`, or in
    /// its source. Without a time, they are from the restore point of the topic's restore. Commits
    /// nothing. Needs Alter on the cluster. Omits the groups that the client may not describe.
    pub async fn backup_group_offsets(
        &self,
        name: &str,
        time_ms: Option<i64>,
    ) -> Result<BTreeMap<String, ByPartition<CommittedOffset>>, Error> {
        self.read_backup_offsets(wire::GROUP_OFFSETS, name, time_ms)
            .await
    }

    /// The [`backup_group_offsets`](Self::backup_group_offsets) of the `wanted` groups. If that
    /// list is empty, it returns all groups, and fails if the client may not describe one.
    pub async fn backup_offsets_of(
        &self,
        name: &str,
        time_ms: Option<i64>,
        wanted: &[String],
    ) -> Result<BTreeMap<String, ByPartition<CommittedOffset>>, Error> {
        let kind = if wanted.is_empty() {
            wire::ALL_GROUP_OFFSETS
        } else {
            wire::GROUP_OFFSETS
        };
        let mut groups = self.read_backup_offsets(kind, name, time_ms).await?;
        groups.retain(|group, _| wanted.is_empty() || wanted.contains(group));
        Ok(groups)
    }

    async fn read_backup_offsets(
        &self,
        kind: i8,
        name: &str,
        time_ms: Option<i64>,
    ) -> Result<BTreeMap<String, ByPartition<CommittedOffset>>, Error> {
        let topic = Arc::<str>::from(name);
        let name = name.to_owned();
        let id = None;
        let mut query = query(kind, &RestoreSource { name, id, time_ms });
        let mut groups = BTreeMap::<_, ByPartition<_>>::new();
        while 0 <= query.cursor {
            let what = "read the offsets of groups from the backup";
            let page = self.ask_backup(what, query.clone()).await?;
            for found in page.offsets {
                let topic = Arc::clone(&topic);
                let partition = found.partition;
                let committed = CommittedOffset {
                    offset: found.offset,
                    leader_epoch: None,
                    metadata: found.metadata,
                };
                let offsets = groups.entry(found.group_id).or_default();
                offsets.insert(TopicPartition { topic, partition }, committed);
            }
            query.cursor = page.cursor;
        }
        Ok(groups)
    }

    /// Commits the [`backup_group_offsets`](Self::backup_group_offsets) of `groups`, or of all
    /// groups if that is empty. Also needs Read on the groups and the topic.
    ///
    /// Only a call with a time replaces offsets, so a repeated restore never takes a group back.
    pub async fn restore_group_offsets(
        &self,
        name: &str,
        time_ms: Option<i64>,
        groups: &[String],
    ) -> Result<BTreeMap<String, GroupRestore>, Error> {
        let mut found = self.backup_offsets_of(name, time_ms, groups).await?;
        self.raise_to_log_starts(&mut found).await;
        let missing = GroupRestore::Failed(Error::Refused {
            what: name.to_owned(),
            code: ErrorCode::GroupIdNotFound,
            message: Some(NO_OFFSETS.to_owned()),
        });
        let mut results: BTreeMap<_, _> = groups
            .iter()
            .map(|it| (it.clone(), missing.clone()))
            .collect();
        for (group, offsets) in found {
            // The coordinator may not know the new topic yet.
            let commit = || self.commit_restored(&group, &offsets, time_ms.is_some());
            let what = "set a group's offsets";
            let timeout = self.cluster.config().api_timeout;
            let result = match self.cluster.retrying(what, timeout, commit).await {
                Err(error) if error.code() == Some(ErrorCode::UnknownMemberId) => {
                    GroupRestore::Active
                }
                result => result.unwrap_or_else(GroupRestore::Failed),
            };
            results.insert(group, result);
        }
        Ok(results)
    }

    /// A consumer below the log start would reset its position, by default to the end.
    async fn raise_to_log_starts(
        &self,
        groups: &mut BTreeMap<String, ByPartition<CommittedOffset>>,
    ) {
        let partitions = groups.values().flat_map(BTreeMap::keys);
        let wanted = partitions
            .map(|it| (it.clone(), OffsetSpec::Earliest))
            .collect();
        let starts = self.list_offsets(&wanted).await;
        for (partition, committed) in groups.values_mut().flatten() {
            let start = starts
                .get(partition)
                .and_then(|it| it.as_ref().ok()?.offset);
            committed.offset = committed.offset.max(start.unwrap_or(0));
        }
    }

    async fn commit_restored(
        &self,
        group: &str,
        offsets: &ByPartition<CommittedOffset>,
        may_replace: bool,
    ) -> Result<GroupRestore, Error> {
        let present = self.group_offsets(group).await?;
        if !may_replace && present.keys().any(|it| offsets.contains_key(it)) {
            return Ok(GroupRestore::Kept);
        }
        let results = self.alter_group_offsets(group, offsets).await?;
        results.into_values().collect::<Result<(), _>>()?;
        // A wrong reset also gives offsets to the partitions that had none.
        let topic = offsets.keys().next().map(|it| &it.topic);
        let later = present
            .into_keys()
            .filter(|it| Some(&it.topic) == topic && !offsets.contains_key(it));
        let later: Vec<_> = later.collect();
        if may_replace && !later.is_empty() {
            let results = self.delete_group_offsets(group, &later).await?;
            results.into_values().collect::<Result<(), _>>()?;
        }
        Ok(GroupRestore::Committed)
    }

    async fn ask_backup(&self, what: &str, query: BackupQuery) -> Result<BackupAnswer, Error> {
        let request = DescribeClusterRequest {
            backup: Some(query),
            ..Default::default()
        };
        let read = |response: DescribeClusterResponse| checked(what, response.backup);
        self.ask(what, Target::Any, |_| Ok(request.clone()), read)
            .await
    }
}

fn checked(what: &str, answer: Option<BackupAnswer>) -> Result<BackupAnswer, Error> {
    let too_old = "this version of the broker cannot restore topics";
    let mut answer =
        answer.unwrap_or_else(|| BackupAnswer::refused(ErrorCode::UnsupportedVersion, too_old));
    Error::check(what, answer.error_code, answer.error_message.take())?;
    Ok(answer)
}

fn query(kind: i8, source: &RestoreSource) -> BackupQuery {
    BackupQuery {
        kind,
        topic: selector(source),
        cursor: 0,
    }
}

fn selector(source: &RestoreSource) -> TopicSelector {
    TopicSelector {
        name: source.name.clone(),
        topic_id: source.id.unwrap_or_default(),
        time_ms: source.time_ms.map_or(-1, |it| it.max(0)),
    }
}

fn topic(found: wire::BackupTopic) -> BackupTopic {
    let configs = found.configs.into_iter();
    BackupTopic {
        name: found.name,
        id: found.topic_id,
        time_ms: found.time_ms,
        partitions: found.partitions,
        offsets: found.offsets,
        configs: configs.map(|it| (it.name, it.value)).collect(),
    }
}

fn restore(progress: wire::RestoreProgress) -> TopicRestore {
    TopicRestore {
        name: progress.name,
        id: progress.topic_id,
        source: topic(progress.source),
        copied_offsets: progress.copied_offsets,
        done_partitions: progress.done_partitions,
        problems: progress.problems,
        losses: progress.losses,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_skips_the_field_has_restored_nothing() {
        let refused = checked("restore", None).map_err(|error| (error.code(), error.retriable()));
        assert_eq!(refused, Err((Some(ErrorCode::UnsupportedVersion), false)));
    }
}
