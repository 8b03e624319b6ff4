//! The partition that takes the dead letters of a share partition.
//!
//! **Invariant:** before every write, the topic still takes dead letters, and the ACLs still allow
//! the owner of the group's configs to read the source and to write there.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_config::{
    Config,
    group::dead_letters::{Owner, TargetError, target},
    topic::TAKES_DEAD_LETTERS,
};
use odradek_metadata::{ConfigMap, MetadataImage, TopicImage, decide::create_topics::NewTopic};
use odradek_protocol::{
    ErrorCode,
    acl::Operation,
    messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
};
use odradek_storage::append::AppendRequest;

use super::{LetterError, letters::Format};
use crate::{
    metadata::{MetadataHandle, request::TopicSettings},
    replica::{AppendError, RequiredAcks},
    share::{
        parts::{Lane, Parts},
        queue::Queue,
    },
};

/// How long the controller or another leader may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The room for a dead letter's own headers. A group id has up to 32 KiB.
const HEADER_BYTES_MAX: u32 = 64 << 10;

/// See the module's documentation.
pub(super) struct Target {
    topic: Arc<TopicImage>,
    index: i32,
    pub(super) format: Format,
}

impl Target {
    /// Checks the topic, and creates it if the broker's configuration says so.
    pub(super) async fn find(
        queue: &Queue,
        image: &MetadataImage,
        name: &str,
        has_copies: bool,
    ) -> Result<Self, LetterError> {
        let parts = &queue.parts;
        let config = queue.parts.config();
        let source: &str = queue.partition.topic();
        let is_missing = target(&config.share_groups, image, name)?.is_none();
        if let Some(acls) = &config.authorization {
            let owner = Owner::of(image, &queue.key.group).ok_or(LetterError::NoOwner)?;
            let access = if has_copies {
                Operation::Read
            } else {
                Operation::Describe
            };
            owner.authorize(acls, image, name, Some((access, source)))?;
        }
        if is_missing {
            let source = image.configs.of_topic(source);
            let created = create_dead_letter_topic(&parts.metadata, &config, name, Some(&source));
            created.await.map_err(LetterError::NotCreated)?;
        }
        let image = parts.metadata.image();
        let topic = target(&config.share_groups, &image, name)?.ok_or(TargetError::Missing)?;
        let index = queue
            .key
            .id
            .partition
            .checked_rem(topic.partitions.len() as i32);
        let log = config
            .topic_defaults
            .log_config(&image.configs.of_topic(name));
        Ok(Self {
            topic: Arc::clone(topic),
            index: index.ok_or(TargetError::Missing)?,
            format: Format {
                bytes_max: log.max_message_bytes.min(log.segment_bytes),
                compression: log.compression,
                is_compacted: log.cleanup_compact,
            },
        })
    }

    /// Returns when every in-sync replica has the batch.
    pub(super) async fn append(&self, parts: &Parts, batch: Bytes) -> Result<(), LetterError> {
        let Ok(partition) = parts.replicas.partition_by_id(self.topic.id, self.index) else {
            return match self.produce(parts, batch).await {
                Some(ErrorCode::None) => Ok(()),
                Some(code) => Err(LetterError::Refused(code)),
                None => Err(LetterError::NoLeader),
            };
        };
        let reply = partition.enqueue_append(AppendRequest::new(batch), RequiredAcks::All);
        let in_log = reply.await.map_err(|_| AppendError::Stopping)??;
        if let Some(committed) = partition.committed(&in_log) {
            committed.await.map_err(|_| AppendError::NotLeader)?;
        }
        Ok(())
    }

    /// Sends the batch to another broker. `None` if there is no answer.
    async fn produce(&self, parts: &Parts, batch: Bytes) -> Option<ErrorCode> {
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: TIMEOUT.as_millis() as i32,
            topic_data: vec![TopicProduceData {
                name: self.topic.name.to_string(),
                topic_id: self.topic.id,
                partition_data: vec![PartitionProduceData {
                    index: self.index,
                    records: Some(batch),
                }],
            }],
        };
        let leader = self.topic.partition(self.index)?.leader?;
        let is_relayed = parts
            .replicas
            .is_relayed(&parts.metadata.image(), &self.topic.name);
        let lane = Lane::DeadLetters { is_relayed };
        let connection = parts.peers.to(leader, lane).await.ok()?;
        let response = connection.call_within(&request, TIMEOUT).await.ok()?;
        Some(
            response
                .responses
                .first()?
                .partition_responses
                .first()?
                .error_code,
        )
    }
}

/// Creates a topic that can keep any record of a topic with the configs `source`. Without a
/// source, only checks that the controller would create it.
pub(crate) async fn create_dead_letter_topic(
    metadata: &MetadataHandle,
    config: &Config,
    name: &str,
    source: Option<&ConfigMap>,
) -> Result<(), String> {
    let settings = TopicSettings {
        validate_only: source.is_none(),
        ..metadata.topic_settings(&config.topics)
    };
    let limit = |configs| config.topic_defaults.log_config(configs).max_message_bytes;
    let no_configs = ConfigMap::new();
    let bytes_max = limit(&no_configs).max(source.map_or(0, limit)) + HEADER_BYTES_MAX;
    let configs = [
        (TAKES_DEAD_LETTERS, "true"),
        ("cleanup.policy", "delete"),
        ("compression.type", "producer"),
        (
            "max.message.bytes",
            &bytes_max.min(i32::MAX as u32).to_string(),
        ),
    ];
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: -1,
        replication_factor: -1,
        configs: configs
            .map(|(key, value)| (key.to_owned(), Some(value.to_owned())))
            .into(),
        ..NewTopic::default()
    };
    let created = metadata.create_topics(vec![topic], settings, TIMEOUT).await;
    match created.map_err(|it| it.to_string())?.pop() {
        Some(Err(refusal)) if refusal.code != ErrorCode::TopicAlreadyExists => Err(refusal.message),
        _ => Ok(()),
    }
}
