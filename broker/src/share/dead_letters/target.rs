//! The partition that takes the dead letters of a queue.
//!
//! The broker writes with its own rights. So the topic must agree to dead letters, and that is
//! checked before every write: a group's configuration alone cannot send records anywhere.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_config::topic::{TAKES_DEAD_LETTERS, takes_dead_letters};
use odradek_metadata::{TopicImage, decide::create_topics::NewTopic};
use odradek_protocol::{
    ErrorCode,
    messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
};
use odradek_storage::append::AppendRequest;

use super::LetterError;
use crate::{
    coordinator::share_state::SharePartitionId,
    metadata::request::TopicSettings,
    replica::{AppendError, RequiredAcks},
    share::parts::Parts,
};

/// How long the controller or another leader may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// See the module's documentation.
pub(super) struct Target {
    topic: Arc<TopicImage>,
    index: i32,
    pub(super) batch_bytes_max: usize,
    pub(super) is_compacted: bool,
}

impl Target {
    /// Checks the topic, and creates it if the broker's configuration says so.
    pub(super) async fn find(
        parts: &Parts,
        name: &str,
        source: SharePartitionId,
    ) -> Result<Self, LetterError> {
        let config = parts.config();
        if name.starts_with("__") {
            return Err(LetterError::Forbidden);
        }
        if !name.starts_with(&*config.share_groups.dead_letter_prefix) {
            return Err(LetterError::Prefix);
        }
        if config.share_groups.dead_letter_auto_create
            && parts.metadata.image().topic(name).is_none()
        {
            create(parts, name).await?;
        }
        let image = parts.metadata.image();
        let topic = image.topic(name).ok_or(LetterError::Missing)?;
        let configs = image.configs.of_topic(name);
        if topic.id == source.topic_id {
            return Err(LetterError::Forbidden);
        }
        if !takes_dead_letters(&configs) {
            return Err(LetterError::NotEnabled);
        }
        let index = source.partition.checked_rem(topic.partitions.len() as i32);
        let log = config.topic_defaults.log_config(&configs);
        Ok(Self {
            topic: Arc::clone(topic),
            index: index.ok_or(LetterError::Missing)?,
            is_compacted: log.cleanup_compact,
            batch_bytes_max: log.max_message_bytes.min(log.segment_bytes) as usize,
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
        let connection = parts.peers.to(leader, ()).await.ok()?;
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

async fn create(parts: &Parts, name: &str) -> Result<(), LetterError> {
    let defaults = &parts.config().topics;
    let settings = TopicSettings {
        default_partitions: defaults.partitions,
        default_replication_factor: defaults.replication_factor,
        validate_only: false,
    };
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: -1,
        replication_factor: -1,
        configs: vec![(TAKES_DEAD_LETTERS.to_owned(), Some("true".to_owned()))],
        ..NewTopic::default()
    };
    let created = parts
        .metadata
        .create_topics(vec![topic], settings, TIMEOUT)
        .await;
    match created
        .map_err(|it| LetterError::NotCreated(it.to_string()))?
        .pop()
    {
        Some(Err(refusal)) if refusal.code != ErrorCode::TopicAlreadyExists => {
            Err(LetterError::NotCreated(refusal.to_string()))
        }
        _ => Ok(()),
    }
}
