//! The backup of the brokers in memory. `topic_restores` also has a case on real brokers.

use std::collections::BTreeMap;

use odradek_client::{
    Error, ErrorCode,
    admin::restores::{BackupTopic, GroupRestore, RestoreSource, TopicRestore},
};
use odradek_operator::brokers::{Backups, topics::TopicStep};

use super::{brokers::MemoryBrokers, memory_topics};

#[derive(Default)]
pub(crate) struct Backup {
    /// The topics of all restore points, the oldest first.
    topics: Vec<BackupTopic>,
    /// Every restore that was started.
    pub(crate) restores: Vec<TopicRestore>,
    /// Whether new restores wait until the test ends them.
    pub(crate) is_slow: bool,
    /// Whether requests that need the store get no answer.
    pub(crate) hangs: bool,
    /// Whether the only group has members.
    pub(crate) is_group_active: bool,
    /// How often that group got its offsets.
    pub(crate) commits: usize,
}

impl MemoryBrokers {
    /// Adds a restore point with the present topics, at this second of 1970.
    pub(crate) fn back_up(&self, second: i64) {
        let existing = self.existing.lock();
        let topics = existing.topics.iter().map(|(name, topic)| BackupTopic {
            name: name.clone(),
            id: topic.id,
            time_ms: second * 1000,
            partitions: topic.partitions.len() as i32,
            offsets: 200,
            configs: existing.configs[name].clone(),
        });
        self.backup.lock().topics.extend(topics);
    }
}

impl Backups for MemoryBrokers {
    async fn restores(&self, _: &str) -> Result<Vec<TopicRestore>, Error> {
        Ok(self.backup.lock().restores.clone())
    }

    async fn find_backup(&self, _: &str, source: &RestoreSource) -> Result<BackupTopic, Error> {
        if self.backup.lock().hangs {
            std::future::pending::<()>().await;
        }
        let backup = self.backup.lock();
        let found = backup.topics.iter().rfind(|it| {
            it.name == source.name
                && source.id.is_none_or(|id| id == it.id)
                && source.time_ms.is_none_or(|ms| it.time_ms <= ms)
        });
        found.cloned().ok_or_else(|| Error::Refused {
            what: source.name.clone(),
            code: ErrorCode::ResourceNotFound,
            message: None,
        })
    }

    async fn restore(
        &self,
        _: &str,
        source: &RestoreSource,
        name: &str,
    ) -> Result<TopicRestore, Error> {
        self.count_write()?;
        let source = self.find_backup("", source).await?;
        let step = TopicStep::Create {
            assignments: vec![vec![0, 1, 2]; source.partitions as usize],
            config: source.configs.clone(),
        };
        let mut existing = self.existing.lock();
        let mut backup = self.backup.lock();
        memory_topics::carry_out(&mut existing, name, step, 2)?;
        let restore = TopicRestore {
            name: name.to_owned(),
            id: existing.topics[name].id,
            done_partitions: if backup.is_slow { 0 } else { source.partitions },
            source,
            ..TopicRestore::default()
        };
        backup.restores.push(restore.clone());
        Ok(restore)
    }

    async fn restore_offsets(
        &self,
        _: &str,
        _: &str,
    ) -> Result<BTreeMap<String, GroupRestore>, Error> {
        self.count_write()?;
        let mut backup = self.backup.lock();
        let outcome = if backup.is_group_active {
            GroupRestore::Active
        } else {
            backup.commits += 1;
            GroupRestore::Committed
        };
        Ok([("readers".to_owned(), outcome)].into())
    }
}
