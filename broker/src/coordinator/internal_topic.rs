//! The internal topics. `__consumer_offsets` stores groups and their committed offsets.
//! `__transaction_state` stores transactions, and `__share_group_state` the progress of
//! share groups.
//!
//! Each topic is created only when a client first looks for such a coordinator. It has its own
//! configuration instead of the topic defaults.

use std::time::Duration;

use odradek_config::{Config, Offsets, Transactions, group::ShareGroups};
use odradek_metadata::decide::{create_topics::NewTopic, internal_topics::InternalTopic};
use odradek_protocol::ErrorCode;

use super::state_log::StateTopic;
use crate::metadata::{ChangeError, MetadataHandle, request::TopicSettings};

/// The topic that stores groups and their committed offsets.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The topic that stores transactions.
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The topic that stores which records share groups have finished.
pub(crate) const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// How long the first request waits until this broker serves the new topic's partitions.
const CREATION_TIMEOUT: Duration = Duration::from_secs(10);

/// All internal topics, with the number of replicas that they should have.
pub(crate) fn all(config: &Config) -> Vec<InternalTopic> {
    vec![
        offsets(&config.offsets),
        transactions(&config.transactions),
        share_state(&config.share_groups),
    ]
}

const fn offsets(config: &Offsets) -> InternalTopic {
    InternalTopic {
        name: OFFSETS_TOPIC,
        replicas: config.topic_replication_factor as usize,
        min_in_sync: None,
    }
}

const fn transactions(config: &Transactions) -> InternalTopic {
    InternalTopic {
        name: TRANSACTIONS_TOPIC,
        replicas: config.topic_replication_factor as usize,
        min_in_sync: Some(config.topic_min_in_sync as usize),
    }
}

const fn share_state(config: &ShareGroups) -> InternalTopic {
    InternalTopic {
        name: SHARE_STATE_TOPIC,
        replicas: config.topic_replication_factor as usize,
        min_in_sync: Some(config.topic_min_in_sync as usize),
    }
}

/// The settings for appends to `__consumer_offsets`.
pub(super) fn offsets_log(config: &Offsets) -> StateTopic {
    StateTopic {
        name: OFFSETS_TOPIC,
        compression: config.compression,
        append_timeout: config.commit_timeout,
    }
}

/// Makes sure that `__consumer_offsets` exists, and waits until this broker serves it.
///
/// # Errors
/// If it does not exist and cannot be created now.
pub(super) async fn ensure_offsets_topic(
    metadata: &MetadataHandle,
    config: &Offsets,
) -> Result<(), ChangeError> {
    let topic = NewTopic {
        partitions: config.topic_partitions,
        configs: configs(&[("segment.bytes", &config.topic_segment_bytes.to_string())]),
        ..NewTopic::default()
    };
    ensure(metadata, offsets(config), topic, "groups and their offsets").await
}

/// Like [`ensure_offsets_topic`], for `__transaction_state`. This topic decides whether clients'
/// records are committed. So it accepts no writes with fewer in-sync replicas than
/// `transaction.state.log.min.isr`, and allows no unclean leader election.
pub(super) async fn ensure_transactions_topic(
    metadata: &MetadataHandle,
    config: &Transactions,
) -> Result<(), ChangeError> {
    let topic = NewTopic {
        partitions: config.topic_partitions,
        configs: configs(&[
            ("segment.bytes", &config.topic_segment_bytes.to_string()),
            ("unclean.leader.election.enable", "false"),
        ]),
        ..NewTopic::default()
    };
    ensure(metadata, transactions(config), topic, "transactions").await
}

/// Like [`ensure_transactions_topic`], for `__share_group_state`. Only its coordinator deletes
/// records. A batch has room for the largest snapshot.
pub(super) async fn ensure_share_state_topic(
    metadata: &MetadataHandle,
    config: &ShareGroups,
) -> Result<(), ChangeError> {
    let configs = [
        ("cleanup.policy", "delete"),
        ("compression.type", "producer"),
        ("retention.ms", "-1"),
        ("retention.bytes", "-1"),
        ("max.message.bytes", "16777216"),
        ("segment.bytes", &config.topic_segment_bytes.to_string()),
        ("unclean.leader.election.enable", "false"),
    ];
    let topic = NewTopic {
        partitions: config.topic_partitions,
        configs: configs
            .map(|(key, value)| (key.to_owned(), Some(value.to_owned())))
            .into(),
        ..NewTopic::default()
    };
    ensure(metadata, share_state(config), topic, "share groups").await
}

/// The topic configs, as in Kafka: compaction keeps the last record of each key, and batches keep
/// the compression that the coordinator chose.
fn configs(more: &[(&str, &str)]) -> Vec<(String, Option<String>)> {
    let all = [
        ("cleanup.policy", "compact"),
        ("compression.type", "producer"),
    ];
    let all = all.iter().chain(more);
    all.map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned())))
        .collect()
}

/// Creates the topic if it does not exist. If the cluster has fewer brokers than the replication
/// factor, each broker gets one replica, so that a small cluster can have groups too.
async fn ensure(
    metadata: &MetadataHandle,
    internal: InternalTopic,
    mut topic: NewTopic,
    what: &str,
) -> Result<(), ChangeError> {
    if metadata.image().topic(internal.name).is_some() {
        return Ok(());
    }
    let replicas = internal.replicas.min(metadata.cluster_size());
    internal.name.clone_into(&mut topic.name);
    topic.replication_factor = replicas as i16;
    if let Some(min_in_sync) = internal.min_in_sync_with(replicas) {
        let value = Some(min_in_sync.to_string());
        topic
            .configs
            .push(("min.insync.replicas".to_owned(), value));
    }
    let settings = TopicSettings {
        default_partitions: topic.partitions,
        default_replication_factor: topic.replication_factor,
        validate_only: false,
    };
    let created = metadata
        .create_topics(vec![topic], settings, CREATION_TIMEOUT)
        .await?;
    for outcome in created {
        match outcome {
            Ok(topic) => tracing::info!(
                topic = topic.name,
                partitions = topic.partitions,
                "created the topic of {what}"
            ),
            // Another request created the topic first.
            Err(refusal) if refusal.code == ErrorCode::TopicAlreadyExists => {}
            Err(refusal) => return Err(refusal.into()),
        }
    }
    Ok(())
}
