//! Mirrors, their topics and their partitions.
//!
//! Invariants: the topic of each entry exists, and so does the mirror that a topic names.

use std::{collections::BTreeSet, sync::Arc};

use imbl::{OrdMap, ordmap::DiffItem};
use uuid::Uuid;

use super::TopicImage;
use crate::{
    mirror::{
        FORCED, FORMER_FENCE, MirrorLedgerRecord, MirrorPartitionRecord, MirrorRecord,
        MirrorTopicRecord, Promoted, TopicState,
    },
    records::Record,
};

/// All mirrors.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct MirrorsImage {
    mirrors: OrdMap<String, Arc<MirrorRecord>>,
    topics: OrdMap<Uuid, Arc<MirrorTopicRecord>>,
    partitions: OrdMap<(Uuid, i32), Arc<MirrorPartitionRecord>>,
    ledger: OrdMap<(String, String), String>,
}

impl MirrorsImage {
    /// Whether there is no mirror. Topics may still be promoted or fenced.
    pub fn is_empty(&self) -> bool {
        self.mirrors.is_empty()
    }

    /// The mirror of that name.
    pub fn get(&self, name: &str) -> Option<&Arc<MirrorRecord>> {
        self.mirrors.get(name)
    }

    /// All mirrors in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<MirrorRecord>> {
        self.mirrors.values()
    }

    /// `None` for a topic that was never mirrored or fenced.
    pub fn topic(&self, topic_id: Uuid) -> Option<&Arc<MirrorTopicRecord>> {
        self.topics.get(&topic_id)
    }

    /// All topics that are or were mirrored or fenced, in the order of their ids.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<MirrorTopicRecord>> {
        self.topics.values()
    }

    /// The topics of one mirror, with the promoted ones.
    pub fn topics_of(&self, mirror: &str) -> impl Iterator<Item = &Arc<MirrorTopicRecord>> {
        self.topics().filter(move |it| it.mirror == mirror)
    }

    /// The state of a topic, which decides who writes to it.
    pub fn state(&self, topic_id: Uuid) -> TopicState {
        self.topic(topic_id)
            .map_or(TopicState::Writable, |it| it.state)
    }

    /// The mirror that writes to a topic; `None` after the promotion.
    pub fn writer_of(&self, topic_id: Uuid) -> Option<&Arc<MirrorRecord>> {
        let topic = self.topic(topic_id).filter(|it| it.state.is_mirrored())?;
        self.get(&topic.mirror)
    }

    /// `None` while nothing is noted about the partition.
    pub fn partition(&self, topic_id: Uuid, index: i32) -> Option<&Arc<MirrorPartitionRecord>> {
        self.partitions.get(&(topic_id, index))
    }

    /// The partitions of a topic about which something is noted.
    pub fn partitions(&self, topic_id: Uuid) -> impl Iterator<Item = &Arc<MirrorPartitionRecord>> {
        let all = self.partitions.range((topic_id, 0)..=(topic_id, i32::MAX));
        all.map(|(_, partition)| partition)
    }

    /// Why the copy of a partition has stopped.
    pub fn failure(&self, topic_id: Uuid, index: i32) -> Option<&str> {
        self.partition(topic_id, index)?.failure.as_deref()
    }

    /// The last promotion of a partition.
    pub fn promoted(&self, topic_id: Uuid, index: i32) -> Option<&Promoted> {
        self.partition(topic_id, index)?.promoted.as_ref()
    }

    /// Whether the leader fetches from the source.
    pub fn is_fetching(&self, topic_id: Uuid, index: i32) -> bool {
        self.writer_of(topic_id).is_some_and(|it| !it.is_paused)
            && self.topic(topic_id).is_some_and(|it| !it.is_stopped())
            && self.failure(topic_id, index).is_none()
    }

    /// The keys and values of the ACLs and quotas that a mirror has copied.
    pub fn ledger(&self, mirror: &str) -> impl Iterator<Item = (&str, &str)> {
        let all = self.ledger.range((mirror.to_owned(), String::new())..);
        let own = all.take_while(move |((owner, _), _)| owner == mirror);
        own.map(|((_, key), value)| (key.as_str(), value.as_str()))
    }

    /// The value of this key in the ledger of a mirror.
    pub fn ledger_entry(&self, mirror: &str, key: &str) -> Option<&str> {
        let value = self.ledger.get(&(mirror.to_owned(), key.to_owned()));
        value.map(String::as_str)
    }

    /// Whether the ledger of a mirror has this key.
    pub fn in_ledger(&self, mirror: &str, key: &str) -> bool {
        self.ledger_entry(mirror, key).is_some()
    }

    /// The topics whose own record, or that of a partition, differs from `older`.
    pub fn changed_topics(&self, older: &Self) -> BTreeSet<Uuid> {
        fn key<K: Copy, V>(item: &DiffItem<'_, '_, K, V>) -> K {
            match item {
                DiffItem::Add(key, _) | DiffItem::Remove(key, _) => **key,
                DiffItem::Update { new, .. } => *new.0,
            }
        }
        if self.topics.is_empty() && older.topics.is_empty() {
            return BTreeSet::new();
        }
        let topics = older.topics.diff(&self.topics).map(|it| key(&it));
        let partitions = older.partitions.diff(&self.partitions);
        topics.chain(partitions.map(|it| key(&it).0)).collect()
    }

    pub(super) fn set_mirror(&mut self, record: MirrorRecord) {
        if record.is_removed {
            self.mirrors.remove(&record.name);
        } else {
            self.mirrors.insert(record.name.clone(), Arc::new(record));
        }
    }

    pub(super) fn set_in_ledger(&mut self, record: MirrorLedgerRecord) {
        let key = (record.mirror, record.key);
        match record.value {
            Some(value) => self.ledger.insert(key, value),
            None => self.ledger.remove(&key),
        };
    }

    pub(super) fn set_topic(&mut self, record: MirrorTopicRecord) {
        self.topics.insert(record.topic_id, Arc::new(record));
    }

    pub(super) fn set_partition(&mut self, record: MirrorPartitionRecord) {
        self.partitions
            .insert((record.topic_id, record.partition), Arc::new(record));
    }

    pub(super) fn remove_topic(&mut self, topic: &TopicImage, has_durability_level: bool) {
        let Some(removed) = self.topics.remove(&topic.id) else {
            return;
        };
        for index in 0..topic.partitions.len() as i32 {
            self.partitions.remove(&(topic.id, index));
        }
        if has_durability_level
            && removed.owns_fence()
            && self.mirrors.contains_key(&removed.mirror)
        {
            let key = format!("{FORMER_FENCE}{}", topic.name);
            self.ledger
                .insert((removed.mirror.clone(), key), String::new());
        }
        if removed.is_promoted()
            && let Some(mirror) = self.mirrors.get_mut(&removed.mirror)
        {
            let name = &topic.name;
            let source = has_durability_level.then_some(removed.source_topic_id);
            Arc::make_mut(mirror).retire(name, source.unwrap_or_default());
            let key = (removed.mirror.clone(), format!("{FORCED}{name}"));
            if has_durability_level && removed.is_forced() {
                self.ledger.insert(key, String::new());
            } else {
                self.ledger.remove(&key);
            }
        }
    }

    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let mirrors = self.iter().map(|it| (**it).clone().into());
        let ledger = self.ledger.iter().map(|((mirror, key), value)| {
            Record::from(MirrorLedgerRecord {
                mirror: mirror.clone(),
                key: key.clone(),
                value: Some(value.clone()),
            })
        });
        mirrors
            .chain(ledger)
            .chain(self.topics.keys().flat_map(|id| self.records_of(*id)))
    }

    /// The records of one topic and its partitions.
    pub(crate) fn records_of(&self, topic_id: Uuid) -> impl Iterator<Item = Record> {
        let topic = self.topic(topic_id).map(|it| (**it).clone().into());
        let partitions = self.partitions(topic_id).map(|it| (**it).clone().into());
        topic.into_iter().chain(partitions)
    }
}
