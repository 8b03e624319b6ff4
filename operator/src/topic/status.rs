//! Makes the status of a KafkaTopic. Pure.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use odradek_client::{cluster::image::Topic, uuid_text};

use super::plan::replicas;
use crate::{
    crd::{
        conditions::{Finding, Progress, conditions},
        topic::{KafkaTopic, KafkaTopicStatus},
    },
    step::Step,
};

/// The status after the brokers were asked. `step` is the remaining work, and `refusal` is the
/// brokers' error if the step was tried.
pub fn status(
    resource: &KafkaTopic,
    topic: Option<&Topic>,
    step: &Step,
    refusal: Option<&String>,
    now: Timestamp,
) -> KafkaTopicStatus {
    let progress = progress(topic, step, refusal);
    let status = unchanged(resource, progress, now);
    let is_other = matches!(
        step,
        Step::Stall {
            reason: "Conflict" | "TopicDiffers",
            ..
        }
    );
    match topic.filter(|_| !is_other) {
        None => status,
        Some(topic) => describe(topic, status),
    }
}

/// `TopicsDescribed`: every topic of a cluster has a KafkaTopic.
const TOPICS_DESCRIBED: &str = "TopicsDescribed";

/// The maximum number of topics that the message names.
const NAMED_MAX: usize = 9;

/// The cluster's condition about topics without a resource.
pub fn described(cluster: &str, others: &[&str]) -> Finding {
    if others.is_empty() {
        let message = "every topic has a KafkaTopic";
        return Finding::new(TOPICS_DESCRIBED, true, "EveryTopicHasResource", message);
    }
    let more = match others.len().saturating_sub(NAMED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let named = others.iter().take(NAMED_MAX).copied();
    let message = format!(
        "{}{more}: these topics have no KafkaTopic. If a KafkaTopic was deleted while the operator \
         was down, delete its topic: kubectl exec service/{cluster}-kafka -- kafka-topics.sh \
         --bootstrap-server localhost:9092 --delete --topic NAME",
        named.collect::<Vec<_>>().join(", "),
    );
    Finding::new(TOPICS_DESCRIBED, false, "TopicsWithoutResource", message)
}

/// The earlier status with other conditions.
pub fn unchanged(resource: &KafkaTopic, progress: Progress, now: Timestamp) -> KafkaTopicStatus {
    let earlier = resource.status.clone().unwrap_or_default();
    let generation = resource.metadata.generation;
    KafkaTopicStatus {
        observed_generation: generation,
        conditions: conditions(&earlier.conditions, progress.findings(), generation, now),
        ..earlier
    }
}

fn describe(topic: &Topic, status: KafkaTopicStatus) -> KafkaTopicStatus {
    let number = |count: usize| Some(i32::try_from(count).unwrap_or(i32::MAX));
    let mut leaders: BTreeMap<String, i32> = BTreeMap::new();
    let led = topic
        .partitions
        .values()
        .filter_map(|partition| partition.leader);
    for leader in led {
        *leaders.entry(leader.to_string()).or_default() += 1;
    }
    let behind = topic
        .partitions
        .values()
        .filter(|it| it.isr.len() < it.replicas.len());
    KafkaTopicStatus {
        topic_id: Some(uuid_text(topic.id)),
        partitions: number(topic.partitions.len()),
        replication_factor: number(replicas(topic)),
        offline: number(offline(topic)),
        under_replicated: number(behind.count()),
        leaders,
        ..status
    }
}

fn offline(topic: &Topic) -> usize {
    let partitions = topic.partitions.values();
    partitions
        .filter(|partition| partition.leader.is_none())
        .count()
}

fn progress(topic: Option<&Topic>, step: &Step, refusal: Option<&String>) -> Progress {
    let offline = topic.map_or(0, offline);
    let serving = topic.is_some() && offline == 0;
    if let Some(refusal) = refusal {
        return Progress::Stalled {
            reason: "Refused",
            message: format!("the brokers refuse the change: {refusal}"),
            serving,
        };
    }
    match step {
        Step::Stall { reason, message } => Progress::Stalled {
            reason,
            message: message.clone(),
            serving: serving && *reason != "Conflict",
        },
        Step::Wait { message } => Progress::Underway {
            reason: "WaitingForBrokers",
            message: message.clone(),
        },
        Step::Nothing if serving => Progress::Done {
            reason: "TopicReady",
            message: "the topic is as specified, and every partition has a leader".to_owned(),
        },
        Step::Nothing => Progress::Underway {
            reason: "PartitionsOffline",
            message: format!("{offline} partitions have no leader"),
        },
        Step::Create { .. } | Step::Grow { .. } | Step::Move { .. } | Step::Configure { .. } => {
            Progress::Underway {
                reason: "ChangingTopic",
                message: "the brokers have accepted the change, but do not report it yet"
                    .to_owned(),
            }
        }
    }
}
