//! CreateTopics: asks the controller, and returns a result for each topic.

use std::{collections::HashSet, time::Duration};

use odradek_config::Config;
use odradek_metadata::decide::{
    Refusal,
    create_topics::{CreatedTopic, NewTopic},
};
use odradek_protocol::{
    BrokerId,
    messages::create_topics::{
        CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
        CreateTopicsResponse,
    },
};
use uuid::Uuid;

use super::{alter_mirror, restore_topic};
use crate::{
    api::{
        CloseConnection,
        configs::effective_config::{self, EffectiveConfig},
        context::RequestContext,
        error_code,
        throttle::{self, Excess},
        topic_log,
    },
    metadata::request::TopicSettings,
};

/// The first version that knows `ThrottlingQuotaExceeded` (KIP-599).
const QUOTA_ERROR_FROM: i16 = 6;

/// Creates topics, or only validates the request. Fails if another broker has become the controller
/// and the caller can retry there.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    mut request: CreateTopicsRequest,
) -> Result<CreateTopicsResponse, CloseConnection> {
    if let Some(change) = request.mirror.take() {
        return alter_mirror::handle(ctx, change, &request).await;
    }
    if let Some(restore) = request.restore.take() {
        return Ok(restore_topic::handle(ctx, restore, &request).await);
    }
    let services = &ctx.services;
    let config = &ctx.services.config;
    let settings = TopicSettings {
        validate_only: request.validate_only,
        ..services.metadata.topic_settings(&config.topics)
    };
    let timeout = wait(request.timeout_ms);
    let names: Vec<_> = request
        .topics
        .iter()
        .map(|topic| topic.name.clone())
        .collect();
    let topics = (0..)
        .zip(request.topics)
        .map(|(place, topic)| NewTopic {
            ids: ids_at(place, &ctx.topic_ids),
            ..new_topic(topic)
        })
        .collect();
    let excess = Excess::RefuseFrom(QUOTA_ERROR_FROM).unless(request.validate_only);
    let create = |topics| services.metadata.create_topics(topics, settings, timeout);
    let mut topics: Vec<_> = match throttle::mutate(ctx, excess, topics, create).await {
        Ok(outcomes) => names
            .into_iter()
            .zip(outcomes)
            .map(|(name, outcome)| match outcome {
                Ok(created) => {
                    if !request.validate_only {
                        let partitions = created.partitions;
                        let what = format_args!("created with {partitions} partitions");
                        topic_log::log(ctx, &name, created.id, what);
                        let set = created.configs.iter();
                        topic_log::warn_of_ignored(&name, set.map(|(k, v)| (&**k, &**v)));
                    }
                    succeeded(config, created, request.validate_only)
                }
                Err(refusal) => failed(name, refusal),
            })
            .collect(),
        Err(error) if error.is_about_leadership() && !ctx.topic_ids.is_empty() => {
            return Err(CloseConnection::Deposed);
        }
        Err(error) => {
            let refusal = error_code::of_change(&error);
            names
                .into_iter()
                .map(|name| failed(name, refusal.clone()))
                .collect()
        }
    };
    // A topic that is named more than once gets one entry, with an error about the duplicate.
    let mut seen = HashSet::new();
    topics.retain(|topic| seen.insert(topic.name.clone()));
    Ok(CreateTopicsResponse {
        topics,
        ..Default::default()
    })
}

/// Converts a request's timeout. A negative value counts as zero.
pub(in crate::api) fn wait(timeout_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}

/// Derives the ids of the topic at index `place` in a request from the ids of the first topic.
fn ids_at(place: u128, first: &[Uuid]) -> Vec<Uuid> {
    let ids = first.iter().map(|id| id.as_u128().wrapping_add(place));
    ids.map(Uuid::from_u128).collect()
}

fn new_topic(topic: CreatableTopic) -> NewTopic {
    let assignments = topic.assignments.into_iter();
    let configs = topic.configs.into_iter();
    NewTopic {
        name: topic.name,
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments
            .map(|one| {
                let brokers = BrokerId::list_from_wire(&one.broker_ids);
                (one.partition_index, brokers)
            })
            .collect(),
        configs: configs.map(|config| (config.name, config.value)).collect(),
        ids: Vec::new(),
    }
}

fn succeeded(config: &Config, created: CreatedTopic, validate_only: bool) -> CreatableTopicResult {
    let replicas = created.replication_factor.unsigned_abs().into();
    let configs = effective_config::of_topic(config, &created.name, &created.configs, replicas)
        .into_iter()
        .map(described);
    CreatableTopicResult {
        name: created.name,
        // A topic that was only checked has no id.
        topic_id: if validate_only {
            Uuid::nil()
        } else {
            created.id
        },
        num_partitions: created.partitions,
        replication_factor: created.replication_factor,
        configs: Some(configs.collect()),
        ..Default::default()
    }
}

fn failed(name: String, refusal: Refusal) -> CreatableTopicResult {
    CreatableTopicResult {
        name,
        error_code: refusal.code,
        error_message: Some(refusal.message),
        ..Default::default()
    }
}

fn described(config: EffectiveConfig) -> CreatableTopicConfigs {
    CreatableTopicConfigs {
        name: config.name.into_owned(),
        value: config.value,
        read_only: config.is_read_only,
        config_source: config.source,
        is_sensitive: config.is_sensitive,
    }
}
