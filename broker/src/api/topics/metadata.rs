//! Metadata: the brokers, the topics, and the leader of each partition.
//!
//! This is every client's first request about a topic. It creates the topic if auto-creation is
//! enabled. Kafka answers that first request with `UnknownTopicOrPartition`, and the client
//! retries. Here the response waits for the new topic, which takes milliseconds.
//!
//! The response also waits if the leader of a named topic has just failed
//! (docs/design/replication.md#metadata-responses-during-a-failover).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use odradek_metadata::{MetadataImage, TopicImage, decide::create_topics::NewTopic, topic_name};
use odradek_protocol::{
    BrokerId, ErrorCode,
    acl::{Operation::Create, ResourceType::Topic},
    messages::{
        metadata::{
            MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
            MetadataResponsePartition, MetadataResponseTopic,
        },
        outages::OutagesResponse,
    },
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    election_wait,
    reachability::{Reachability, SeenPartition, controller_for_clients},
};
use crate::api::{
    authorize::{authorized_operations, explain_grant},
    context::RequestContext,
    throttle::{self, Excess},
    topic_log,
};
use crate::audit::{
    change::{Change, NotAudited},
    event::{Event, EventOutcome, Kind},
};
use crate::coordinator::Coordinator;

/// The first version in which topics may be named by id, and names may be null.
const TOPIC_IDS_VERSION: i16 = 12;

/// The first version that knows `ListenerNotFound`.
const LISTENER_NOT_FOUND_VERSION: i16 = 6;

/// How long the response waits for an auto-created topic. After that, the client has to retry.
const AUTO_CREATION_WAIT: Duration = Duration::from_secs(5);

/// Describes the cluster as seen from the listener that received the request.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: MetadataRequest,
) -> MetadataResponse {
    let services = &ctx.services;
    let wanted = wanted(&request, ctx.api_version);
    let may_create = request.allow_auto_topic_creation && services.config.topics.auto_create;
    let errors = match &wanted {
        Wanted::Some { names, .. } if may_create => create_missing(ctx, names).await,
        _ => BTreeMap::new(),
    };
    let lost_leaders = &services.replicas.lost_leaders;
    if let Wanted::Some { names, ids } = &wanted {
        for (leader, lost_at) in lost_leaders.lost() {
            let mut images = services.metadata.watch();
            let elected = images.wait_for(|image| !leads_any(image, leader, names, ids));
            // Without an election the response names the old leader, and the client retries.
            election_wait::wait(elected, lost_at, &ctx.connection.has_waiting_request).await;
        }
    }
    let view = View {
        seen_by: Reachability {
            image: &services.metadata.image(),
            listener: &ctx.connection.listener,
            node_id: services.config.node_id,
            offline_here: &|topic| services.replicas.offline_of(topic),
        },
        version: ctx.api_version,
        with_topic_operations: request.include_topic_authorized_operations,
        // Producers and consumers name their topics. Tools get the exact list of brokers.
        just_failed: match &request.topics {
            Some(topics) if !topics.is_empty() => lost_leaders.listed(Instant::now()),
            _ => Vec::new(),
        },
    };
    let topics = match wanted {
        Wanted::All => view.all_topics(),
        Wanted::Some { names, ids } => view.topics(names, ids, &errors),
        Wanted::Malformed(topics) => {
            let topics = topics.iter().map(refused).collect();
            return MetadataResponse {
                topics,
                ..Default::default()
            };
        }
    };
    view.response(topics, request.include_cluster_authorized_operations)
}

/// Answers a tool that asks whether this broker's other answers may be stale or incomplete.
pub(in crate::api) fn outages(ctx: &RequestContext) -> OutagesResponse {
    OutagesResponse {
        lacks_quorum: ctx.services.staleness.lacks_quorum(),
        lacks_coordinators: Coordinator::is_any_missing(&ctx.services.metadata.image()),
        ..Default::default()
    }
}

/// Whether `broker` leads a partition of the topics with these names or ids.
fn leads_any(
    image: &MetadataImage,
    broker: BrokerId,
    names: &BTreeSet<String>,
    ids: &BTreeSet<Uuid>,
) -> bool {
    let named = names.iter().filter_map(|name| image.topic(name));
    let topics = named.chain(ids.iter().filter_map(|id| image.topic_by_id(*id)));
    let mut partitions = topics.flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.leader == Some(broker))
}

/// Which topics a request asks for.
#[derive(Debug, PartialEq, Eq)]
enum Wanted {
    All,
    /// The named topics, sorted and without duplicates.
    Some {
        names: BTreeSet<String>,
        ids: BTreeSet<Uuid>,
    },
    /// The request names topics in a way that its version does not allow.
    Malformed(Vec<MetadataRequestTopic>),
}

fn wanted(request: &MetadataRequest, version: i16) -> Wanted {
    let topics = match &request.topics {
        None => return Wanted::All,
        Some(topics) if version == 0 && topics.is_empty() => return Wanted::All,
        Some(topics) => topics,
    };
    let by_id = |topic: &MetadataRequestTopic| topic.name.is_none() || !topic.topic_id.is_nil();
    if version < TOPIC_IDS_VERSION && topics.iter().any(by_id) {
        return Wanted::Malformed(topics.clone());
    }
    let mut names = BTreeSet::new();
    let mut ids = BTreeSet::new();
    for topic in topics {
        match &topic.name {
            _ if !topic.topic_id.is_nil() => {
                ids.insert(topic.topic_id);
            }
            Some(name) => {
                names.insert(name.clone());
            }
            None => {
                ids.insert(Uuid::nil());
            }
        }
    }
    Wanted::Some { names, ids }
}

/// Tries to create the missing topics. Returns the error code for each topic that was refused.
async fn create_missing(
    ctx: &RequestContext,
    names: &BTreeSet<String>,
) -> BTreeMap<String, ErrorCode> {
    let services = &ctx.services;
    let image = services.metadata.image();
    // Internal topics need special settings, so the code that uses them creates them.
    let is_missing = |name: &&String| !topic_name::is_internal(name) && image.topic(name).is_none();
    let names: Vec<_> = names.iter().filter(is_missing).cloned().collect();
    // A wait for a missing controller would hold up the produces of this connection.
    if names.is_empty() || services.staleness.lacks_quorum() {
        return BTreeMap::new();
    }
    // A wait for the audit log would hold up the produces of this connection.
    if services.audit.refuses_changes() {
        for name in &names {
            record_refusal(ctx, name, &NotAudited.to_string());
        }
        return names.into_iter().map(|it| (it, NotAudited::CODE)).collect();
    }
    let changes: Vec<_> = names.iter().map(|it| begin_creation(ctx, it)).collect();
    let topics = names.iter().map(|name| NewTopic {
        name: name.clone(),
        partitions: -1,
        replication_factor: -1,
        ..NewTopic::default()
    });
    let settings = services.metadata.topic_settings(&services.config.topics);
    let metadata = &services.metadata;
    let create = |topics| metadata.create_topics(topics, settings, AUTO_CREATION_WAIT);
    let created = throttle::mutate(ctx, Excess::Accept, topics.collect(), create).await;
    // If the controller does not respond, the topic is reported as unknown, and the client retries.
    let outcomes = created.unwrap_or_default();
    for (mut change, outcome) in changes.into_iter().zip(&outcomes) {
        let code = outcome
            .as_ref()
            .map_or_else(|it| it.code, |_| ErrorCode::None);
        change.end(EventOutcome::of(code), None);
    }
    let errors = names
        .into_iter()
        .zip(outcomes)
        .filter_map(|(name, outcome)| match outcome {
            Ok(topic) => {
                topic_log::log(ctx, &name, topic.id, "created on demand");
                None
            }
            Err(refusal) => {
                tracing::debug!(topic = name, reason = %refusal, "topic not created on demand");
                if refusal.code == ErrorCode::PolicyViolation {
                    record_refusal(ctx, &name, &refusal.message);
                }
                Some((name, refusal.code))
            }
        });
    errors.collect()
}

/// Clients repeat this request without end, so a refusal is a denial, which is merged.
fn record_refusal(ctx: &RequestContext, name: &str, reason: &str) {
    let event = Event::new(Kind::Denial, ctx.actor(), ctx.api.name()).because(reason);
    ctx.services
        .audit
        .record(event.on(Create, Topic.name(), name));
}

fn begin_creation(ctx: &RequestContext, name: &str) -> Change {
    let mut event = Event::new(Kind::Change, ctx.actor(), ctx.api.name());
    event.acl = explain_grant(ctx, Create, Some((Topic.name(), name))).map(Into::into);
    ctx.services
        .audit
        .change(event.on(Create, Topic.name(), name))
}

/// The image as one request sees it.
struct View<'a> {
    seen_by: Reachability<'a>,
    version: i16,
    with_topic_operations: bool,
    /// Brokers that are listed even if they are fenced.
    just_failed: Vec<BrokerId>,
}

impl View<'_> {
    fn response(
        &self,
        topics: Vec<MetadataResponseTopic>,
        with_cluster_operations: bool,
    ) -> MetadataResponse {
        let cluster_authorized_operations = if with_cluster_operations {
            authorized_operations::OF_CLUSTER
        } else {
            authorized_operations::NOT_ASKED
        };
        MetadataResponse {
            brokers: self.brokers(),
            cluster_id: self.seen_by.image.cluster_id.as_deref().map(str::to_owned),
            controller_id: controller_for_clients(self.seen_by.image, self.seen_by.node_id).0,
            topics,
            cluster_authorized_operations,
            ..Default::default()
        }
    }

    /// The brokers that have the client's listener. If all are fenced, this broker lists itself:
    /// librdkafka forgets each address that is not listed, even its bootstrap servers, and never
    /// connects again after an empty list.
    fn brokers(&self) -> Vec<MetadataResponseBroker> {
        let all = self.seen_by.image.brokers.values();
        let known = all.filter_map(|it| Some((it, self.seen_by.endpoint(it)?)));
        let known: Vec<_> = known.collect();
        let are_all_fenced = known.iter().all(|(broker, _)| broker.fenced);
        let listed = known.into_iter().filter(|(broker, _)| {
            !broker.fenced
                || self.just_failed.contains(&broker.id)
                || (are_all_fenced && broker.id == self.seen_by.node_id)
        });
        let brokers = listed.map(|(broker, endpoint)| MetadataResponseBroker {
            node_id: broker.id.0,
            host: endpoint.host.to_string(),
            port: endpoint.port.into(),
            rack: broker.rack.as_deref().map(str::to_owned),
        });
        brokers.collect()
    }

    fn all_topics(&self) -> Vec<MetadataResponseTopic> {
        self.seen_by
            .image
            .topics
            .iter()
            .map(|topic| self.topic(topic))
            .collect()
    }

    /// Describes the requested topics. `errors` has the auto-creation errors of missing topics.
    fn topics(
        &self,
        names: BTreeSet<String>,
        ids: BTreeSet<Uuid>,
        errors: &BTreeMap<String, ErrorCode>,
    ) -> Vec<MetadataResponseTopic> {
        let by_name = names
            .into_iter()
            .map(|name| match self.seen_by.image.topic(&name) {
                Some(topic) => self.topic(topic),
                None => unknown_name(errors.get(&name).copied(), name),
            });
        let by_id = ids
            .into_iter()
            .map(|id| match self.seen_by.image.topic_by_id(id) {
                Some(topic) => self.topic(topic),
                None => MetadataResponseTopic {
                    error_code: ErrorCode::UnknownTopicId,
                    topic_id: id,
                    ..Default::default()
                },
            });
        by_name.chain(by_id).collect()
    }

    fn topic(&self, topic: &TopicImage) -> MetadataResponseTopic {
        let partitions = self.seen_by.partitions(topic, 0..topic.partitions.len());
        MetadataResponseTopic {
            error_code: ErrorCode::None,
            name: Some(topic.name.to_string()),
            topic_id: topic.id,
            is_internal: topic.is_internal(),
            partitions: partitions.map(|seen| self.partition(&seen)).collect(),
            topic_authorized_operations: if self.with_topic_operations {
                authorized_operations::OF_TOPIC
            } else {
                authorized_operations::NOT_ASKED
            },
        }
    }

    fn partition(&self, seen: &SeenPartition<'_>) -> MetadataResponsePartition {
        let error_code = match seen.error_code {
            ErrorCode::ListenerNotFound if self.version < LISTENER_NOT_FOUND_VERSION => {
                ErrorCode::LeaderNotAvailable
            }
            code => code,
        };
        MetadataResponsePartition {
            error_code,
            partition_index: seen.index,
            leader_id: BrokerId::to_wire(seen.leader),
            leader_epoch: seen.image.leader_epoch.0,
            replica_nodes: BrokerId::list_to_wire(&seen.image.replicas),
            isr_nodes: BrokerId::list_to_wire(&seen.image.isr),
            offline_replicas: BrokerId::list_to_wire(&seen.offline_replicas),
        }
    }
}

/// The entry for a missing topic. `error` is the error of its auto-creation, if that was tried.
fn unknown_name(error: Option<ErrorCode>, name: String) -> MetadataResponseTopic {
    let error_code = match error {
        // Another client created the topic in the meantime, and it was deleted again.
        Some(ErrorCode::TopicAlreadyExists) => ErrorCode::UnknownTopicOrPartition,
        Some(error) => error,
        None if topic_name::check(&name).is_err() => ErrorCode::InvalidTopicException,
        None => ErrorCode::UnknownTopicOrPartition,
    };
    MetadataResponseTopic {
        error_code,
        is_internal: topic_name::is_internal(&name),
        name: Some(name),
        ..Default::default()
    }
}

/// The error entry for a topic in a malformed request.
fn refused(topic: &MetadataRequestTopic) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code: ErrorCode::InvalidRequest,
        // These versions do not allow a null name.
        name: Some(topic.name.clone().unwrap_or_default()),
        topic_id: topic.topic_id,
        ..Default::default()
    }
}

#[cfg(test)]
#[path = "metadata_tests.rs"]
mod tests;
