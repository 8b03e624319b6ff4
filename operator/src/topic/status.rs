//! Makes the status of a KafkaTopic, and the conditions of its cluster about topics. Pure.
//!
//! Invariant: only the resource that manages a topic is `Ready`, and describes the topic.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use odradek_client::{cluster::image::Topic, uuid_text};

use super::{
    declared::Declared,
    patience,
    plan::{Planned, replicas},
    queue::Queue,
    recreation,
    refusal::REFUSED,
    zones,
};
use crate::{
    brokers::topics::{Existing, MIN_IN_SYNC, TopicStep},
    cluster::model::names::Names,
    crd::{
        cluster::KafkaCluster,
        conditions::{Finding, Progress, TIME, conditions},
        topic::KafkaTopicStatus,
        topic_deletion::CONFIRMATION,
        topic_restore::TopicRestoreStatus,
        warnings::{self, Warning},
    },
};

/// Why a step was not carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopicFailure {
    /// The brokers will refuse it again.
    Refused(String),
    /// The brokers may accept it later.
    Brokers(String),
    /// The owner of the new topic could not be recorded.
    Kubernetes(String),
}

/// The status after the brokers were asked. `planned` is the remaining work, and `failure` is the
/// result of the step that was tried.
pub fn status(
    declared: &Declared,
    planned: &Planned,
    failure: Option<&TopicFailure>,
    existing: &Existing,
    now: Timestamp,
) -> KafkaTopicStatus {
    let topic = existing.topics.get(declared.topic());
    let recreated_at = recreation::time(declared, topic, now);
    let topic = topic.filter(|_| planned.manages);
    let progress = progress(topic, &planned.step, failure);
    let warning = topic.and_then(|topic| no_spare_replica(declared, topic, existing));
    let losses = declared.restore_status().and_then(|it| it.losses.as_ref());
    let losses = losses.map(|it| Warning::new("RestoreIncomplete", it));
    let recreated = recreated_at.as_deref().map(recreation::warning);
    let rack = topic.and_then(|topic| zones::missing_rack(topic, existing));
    let bucket = topic.and_then(|topic| zones::backup_bucket(topic, existing));
    let all: Vec<_> = [recreated, losses, warning, rack, bucket]
        .into_iter()
        .flatten()
        .collect();
    let status = KafkaTopicStatus {
        recreated_at,
        ..bare(declared, progress, Some(warnings::finding(&all)), now)
    };
    match topic {
        Some(topic) => describe(topic, status),
        // One broker's metadata may lack a new topic. The id lets the resource know it again.
        None if planned.manages => KafkaTopicStatus {
            topic_id: declared.topic_id().map(str::to_owned),
            ..status
        },
        None => status,
    }
}

/// The status of a resource that waits for its restore.
pub(super) fn restoring(
    declared: &Declared,
    planned: &Planned,
    (progress, restore): (Progress, Option<TopicRestoreStatus>),
    now: Timestamp,
) -> KafkaTopicStatus {
    let topic_id = declared.topic_id().filter(|_| planned.manages);
    KafkaTopicStatus {
        topic_id: topic_id.map(str::to_owned),
        restore,
        ..bare(declared, progress, None, now)
    }
}

/// The earlier status with other conditions.
pub fn unchanged(declared: &Declared, progress: Progress, now: Timestamp) -> KafkaTopicStatus {
    let new = bare(declared, progress, None, now);
    KafkaTopicStatus {
        observed_generation: new.observed_generation,
        restore: new.restore,
        waiting_since: new.waiting_since,
        conditions: new.conditions,
        ..declared.resource.status.clone().unwrap_or_default()
    }
}

/// The status of a resource that may not use its cluster. It keeps only the id of its topic, for
/// the day when its namespace is allowed again.
pub fn excluded(declared: &Declared, refusal: Progress, now: Timestamp) -> KafkaTopicStatus {
    KafkaTopicStatus {
        topic_id: declared.topic_id().map(str::to_owned),
        ..bare(declared, refusal, Some(warnings::finding(&[])), now)
    }
}

/// A status that says nothing about a topic.
fn bare(
    declared: &Declared,
    progress: Progress,
    more: Option<Finding>,
    now: Timestamp,
) -> KafkaTopicStatus {
    let earlier = declared.resource.status.as_ref();
    let earlier = earlier.map_or(&[][..], |status| &status.conditions);
    let generation = declared.resource.metadata.generation;
    let (progress, waiting_since) = patience::limit(declared, progress, now);
    let mut findings = progress.findings();
    findings.extend(more);
    KafkaTopicStatus {
        observed_generation: generation,
        restore: declared.restore_status().cloned(),
        recreated_at: recreation::time(declared, None, now),
        waiting_since,
        conditions: conditions(earlier, findings, generation, now),
        ..KafkaTopicStatus::default()
    }
}

/// Warns of a replicated topic whose producers need every replica.
fn no_spare_replica(declared: &Declared, topic: &Topic, existing: &Existing) -> Option<Warning> {
    let replicas = replicas(topic);
    let least = *existing.min_in_sync.get(&*topic.name)?;
    let verb = match declared.config().get(MIN_IN_SYNC) {
        Some(_) => "has",
        None => "inherits",
    };
    (1 < replicas && replicas <= least).then(|| {
        let message = format!(
            "the topic has {replicas} replicas and {verb} {MIN_IN_SYNC}={least}, so every restart \
             of one of its brokers stops producers with acks=all, and with acks=1 unless it has \
             write caching: set spec.replicationFactor to {}, or spec.minInSyncReplicas to {}",
            least + 1,
            replicas - 1
        );
        Warning::new("NoSpareReplica", message)
    })
}

/// `TopicsDescribed`: every topic of a cluster has a KafkaTopic.
pub(super) const TOPICS_DESCRIBED: &str = "TopicsDescribed";

/// The maximum number of topics that the message names.
const NAMED_MAX: usize = 9;

/// The cluster's condition about topics without a resource. The operator cannot tell whether the
/// `hidden` topics have one.
pub fn described(namespace: &str, cluster: &str, others: &[&str], hidden: &[&str]) -> Finding {
    if !hidden.is_empty() {
        let mut finding = not_watched(TOPICS_DESCRIBED, hidden);
        let others = others.iter().copied().filter(|it| !hidden.contains(it));
        let others: Vec<_> = others.collect();
        if !others.is_empty() {
            let rest = described(namespace, cluster, &others, &[]).message;
            finding.message = format!("{}. {rest}", finding.message);
        }
        return finding;
    }
    if others.is_empty() {
        let message = "every topic has a KafkaTopic";
        return Finding::new(TOPICS_DESCRIBED, true, "EveryTopicHasResource", message);
    }
    let message = format!(
        "{}: these topics have no KafkaTopic. Apply one to adopt its topic, after installing the \
         CRD if that was deleted. Or delete the topic: kubectl -n {namespace} exec \
         service/{cluster}-kafka -- kafka-topics.sh --bootstrap-server localhost:9092 --delete \
         --topic NAME",
        named(others),
    );
    Finding::new(TOPICS_DESCRIBED, false, "TopicsWithoutResource", message)
}

/// The cluster's condition about topics or users whose resources the operator cannot see.
pub(crate) fn not_watched(type_: &'static str, names: &[&str]) -> Finding {
    let message = format!(
        "{}: the operator cannot see their namespaces, so changes and deletions there have no \
         effect. List them in the chart's namespaces.applications and run helm upgrade, or \
         remove them from spec.allowedNamespaces",
        named(names)
    );
    Finding::new(type_, false, "NamespaceNotWatched", message)
}

/// The first names, and the number of the others.
pub(crate) fn named(names: &[&str]) -> String {
    match names.split_at(names.len().min(NAMED_MAX)) {
        (first, []) => first.join(", "),
        (first, more) => format!("{} and {} more", first.join(", "), more.len()),
    }
}

/// `TopicDeletionPending`: topics of deleted KafkaTopics still exist.
pub(super) const DELETION_PENDING: &str = "TopicDeletionPending";
pub(super) const CONFIRMATION_REQUIRED: &str = "ConfirmationRequired";

/// The cluster's condition about pending deletions.
pub(super) fn deletions(cluster: &KafkaCluster, queue: &Queue) -> Finding {
    let Some(first) = queue.pending().map(|it| it.due.0).min() else {
        let message = "no topic waits for its deletion";
        return Finding::new(DELETION_PENDING, false, "NoPendingDeletions", message);
    };
    let name = cluster.name_any();
    let namespace = cluster.namespace().unwrap_or_default();
    let token = queue.token();
    let shown = queue
        .pending()
        .filter(|it| it.needs_confirmation() == token.is_some());
    let topics: Vec<_> = shown.map(|it| it.deletion.topic.as_str()).collect();
    let doubt = if queue.pending().any(|it| it.deletion.is_ambiguous) {
        ", perhaps in place of Strimzi's, which kubectl calls kafkatopic.kafka.strimzi.io"
    } else {
        ""
    };
    let facts = format!(
        "{}: the KafkaTopics were deleted{doubt}. Apply them again to keep the records. The \
         ConfigMap {} lists all {} pending deletions",
        named(&topics),
        Names::new(&name, &namespace).topic_deletions(),
        queue.pending().count()
    );
    let Some(token) = token else {
        let message = format!("{facts}. The first is due at {}", first.strftime(TIME));
        return Finding::new(DELETION_PENDING, true, "GracePeriod", message);
    };
    let message = format!(
        "{facts}. To delete the topics after their grace period: kubectl annotate kafkacluster \
         {name} --namespace {namespace} --overwrite {CONFIRMATION}={token}"
    );
    Finding::new(DELETION_PENDING, true, CONFIRMATION_REQUIRED, message)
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

fn progress(topic: Option<&Topic>, step: &TopicStep, failure: Option<&TopicFailure>) -> Progress {
    let offline = topic.map_or(0, offline);
    let serving = topic.is_some() && offline == 0;
    let underway = |reason, message: &str| Progress::Underway {
        reason,
        message: message.to_owned(),
    };
    match (step, failure) {
        (TopicStep::Stall { reason, message }, _) => Progress::Stalled {
            reason,
            message: message.clone(),
            serving,
        },
        (TopicStep::Wait { message }, _) => underway("WaitingForBrokers", message),
        (TopicStep::Mirrored { message }, _) => underway("WaitingForMirror", message),
        (TopicStep::Restore, _) => underway("Restoring", "the topic comes from the backup"),
        (TopicStep::Nothing, _) if serving => Progress::Done {
            reason: "TopicReady",
            message: "the topic is as specified, and every partition has a leader".to_owned(),
        },
        (TopicStep::Nothing, _) => {
            let message = format!("{offline} partitions have no leader");
            underway("PartitionsOffline", &message)
        }
        (_, Some(TopicFailure::Refused(error))) => Progress::Stalled {
            reason: REFUSED,
            message: format!("the brokers refuse the change: {error}"),
            serving,
        },
        (_, Some(TopicFailure::Brokers(error))) => {
            let message = format!("the brokers have not accepted the change yet: {error}");
            underway("BrokersUnreachable", &message)
        }
        (_, Some(TopicFailure::Kubernetes(error))) => underway("RequestFailed", error),
        (TopicStep::Move { .. }, None) => underway(
            "MovingPartitions",
            "partitions are getting their new number of replicas",
        ),
        (TopicStep::Create { .. } | TopicStep::Grow { .. } | TopicStep::Configure { .. }, None) => {
            underway(
                "ChangingTopic",
                "the brokers have accepted a change, but do not report the topic as specified yet",
            )
        }
    }
}
