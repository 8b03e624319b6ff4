//! Rights to topics and their records.
//!
//! A client that may not describe a topic gets the same error whether the topic exists or not.

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::{
        create_partitions::{
            CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
        },
        create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse},
        delete_records::{
            DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
            DeleteRecordsTopicResult,
        },
        delete_topics::{
            DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
        },
        describe_producers::{self, DescribeProducersRequest, DescribeProducersResponse},
        describe_topic_partitions::{
            DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
            DescribeTopicPartitionsResponseTopic, TopicRequest,
        },
        list_offsets::{
            ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
            ListOffsetsTopicResponse,
        },
        metadata::{
            MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
        },
        offset_for_leader_epoch::{
            EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
            OffsetForLeaderTopicResult,
        },
        produce::{
            PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceData,
            TopicProduceResponse,
        },
    },
    records::BatchHeader,
};
use uuid::Uuid;

use super::{AccessDecision, Guarded, Judge, amended, take_out, take_out_failed};

const DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;

/// The error message that Kafka's tools print.
const NOT_ALLOWED: &str = "Authorization failed.";

/// Means "no offset".
const NO_OFFSET: i64 = -1;

impl Judge {
    /// A client that may describe a topic learns that it does not exist, even without the Delete
    /// right.
    fn check_deletion(&self, name: &str, id: Uuid) -> Result<(), ErrorCode> {
        self.check_topic(Operation::Describe, name, id)?;
        let is_missing = id.is_nil() && self.image.topic(name).is_none();
        if is_missing && !self.could(Operation::Delete, ResourceType::Topic, name) {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        self.check_topic(Operation::Delete, name, id)
    }

    fn topic_operations(&self, asked: i32, name: Option<&String>) -> i32 {
        self.operations(asked, ResourceType::Topic, name.map_or("", String::as_str))
    }
}

fn not_produced(topic: TopicProduceData, error_code: ErrorCode) -> TopicProduceResponse {
    let partitions = topic.partition_data.into_iter();
    TopicProduceResponse {
        name: topic.name,
        topic_id: topic.topic_id,
        partition_responses: partitions
            .map(|it| PartitionProduceResponse {
                index: it.index,
                error_code,
                base_offset: NO_OFFSET,
                ..Default::default()
            })
            .collect(),
    }
}

fn has_transactional_batch(request: &ProduceRequest) -> bool {
    let partitions = request.topic_data.iter().flat_map(|it| &it.partition_data);
    let mut headers = partitions.filter_map(|it| BatchHeader::parse(it.records.as_ref()?).ok());
    headers.any(|header| header.attributes.is_transactional())
}

/// The batch header decides whether a write is transactional, even if the request has no
/// transactional id.
impl Guarded for ProduceRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<ProduceResponse> {
        let transaction = self.transactional_id.as_deref();
        let may_write = |id| judge.may(Operation::Write, ResourceType::TransactionalId, id);
        if has_transactional_batch(self) && !transaction.is_some_and(may_write) {
            let error_code = ErrorCode::TransactionalIdAuthorizationFailed;
            let topics = self.topic_data.drain(..);
            return AccessDecision::Refuse(ProduceResponse {
                responses: topics
                    .map(|topic| not_produced(topic, error_code))
                    .collect(),
                ..Default::default()
            });
        }
        let denied = take_out_failed(&mut self.topic_data, |topic| {
            judge.check_topic(Operation::Write, &topic.name, topic.topic_id)
        });
        amended(denied, |response: &mut ProduceResponse, denied| {
            let refused = denied
                .into_iter()
                .map(|(topic, code)| not_produced(topic, code));
            response.responses.extend(refused);
        })
    }
}

/// A missing topic is not auto-created for a client that may not create it. The client gets an
/// authorization error.
impl Guarded for MetadataRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<MetadataResponse> {
        let mut denied = Vec::new();
        if let Some(topics) = &mut self.topics {
            let was_empty = topics.is_empty();
            denied = take_out_failed(topics, |topic| {
                let name = topic.name.as_deref().unwrap_or_default();
                judge.check_topic(Operation::Describe, name, topic.topic_id)
            });
            let creates = self.allow_auto_topic_creation
                && judge.ctx.services.config.topics.auto_create
                && !judge.could_to_cluster(Operation::Create);
            if creates {
                denied.extend(take_out_failed(topics, |topic| {
                    let name = topic.name.as_deref().filter(|_| topic.topic_id.is_nil());
                    let missing = name.filter(|name| judge.image.topic(name).is_none());
                    missing.map_or(Ok(()), |name| {
                        judge.check_topic(Operation::Create, name, Uuid::nil())
                    })
                }));
            }
            if judge.ctx.api_version == 0 && topics.is_empty() && !was_empty {
                // In version 0 an empty list means all topics. So ask for a name that no topic can
                // have.
                self.allow_auto_topic_creation = false;
                topics.push(MetadataRequestTopic {
                    name: Some(String::new()),
                    ..Default::default()
                });
            }
        }
        let version = judge.ctx.api_version;
        let topics = self.topics.as_ref();
        let names_all = topics.is_none_or(|topics| version == 0 && topics.is_empty());
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response| {
            let operations = &mut response.cluster_authorized_operations;
            *operations = judge.cluster_operations(*operations);
            response.topics.retain(|topic| {
                let name = topic.name.as_deref().unwrap_or_default();
                if names_all {
                    judge.could(Operation::Describe, ResourceType::Topic, name)
                } else {
                    !name.is_empty() || !topic.topic_id.is_nil()
                }
            });
            for topic in &mut response.topics {
                let operations = topic.topic_authorized_operations;
                topic.topic_authorized_operations =
                    judge.topic_operations(operations, topic.name.as_ref());
            }
            response
                .topics
                .extend(denied.into_iter().map(not_described));
        }))
    }
}

fn not_described((topic, error_code): (MetadataRequestTopic, ErrorCode)) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code,
        name: topic.name,
        topic_id: topic.topic_id,
        ..Default::default()
    }
}

/// A request for all topics is rewritten to name only the topics that the client may describe.
/// Filtering the response is not enough: its cursor could name a hidden topic.
impl Guarded for DescribeTopicPartitionsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DescribeTopicPartitionsResponse> {
        let names_all = self.topics.is_empty();
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Describe, &it.name)
        });
        let denied = denied
            .into_iter()
            .map(|topic| DescribeTopicPartitionsResponseTopic {
                error_code: DENIED,
                name: Some(topic.name),
                ..Default::default()
            });
        let denied: Vec<_> = denied.collect();
        if names_all {
            let all = judge.image.topics.names();
            let visible =
                all.filter(|it| judge.could(Operation::Describe, ResourceType::Topic, it));
            self.topics = visible
                .map(|name| TopicRequest {
                    name: name.to_string(),
                })
                .collect();
            // The handler accepts only a cursor whose topic is in the list.
            let topics = &mut self.topics;
            let lost = self
                .cursor
                .take_if(|at| topics.iter().all(|it| it.name != at.topic_name));
            if let Some(cursor) = lost {
                topics.retain(|topic| cursor.topic_name < topic.name);
            }
        }
        if self.topics.is_empty() {
            // An empty list would stand for all topics.
            return AccessDecision::Refuse(DescribeTopicPartitionsResponse {
                topics: denied,
                ..Default::default()
            });
        }
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response| {
            if names_all {
                // Omit topics that were deleted in the meantime.
                let topics = &mut response.topics;
                topics.retain(|topic| topic.error_code != ErrorCode::UnknownTopicOrPartition);
            }
            for topic in &mut response.topics {
                let operations = topic.topic_authorized_operations;
                topic.topic_authorized_operations =
                    judge.topic_operations(operations, topic.name.as_ref());
            }
            response.topics.extend(denied);
        }))
    }
}

/// A client with Create on the cluster needs no right to each topic name. The response has the new
/// topic's configuration only if the client has DescribeConfigs on the topic.
impl Guarded for CreateTopicsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<CreateTopicsResponse> {
        if let Some(change) = &self.mirror
            && let Some(refusal) = judge.refuse_mirror_change(change)
        {
            return AccessDecision::Refuse(CreateTopicsResponse {
                mirror: Some(refusal),
                ..Default::default()
            });
        }
        if let Some(refusal) = self
            .restore
            .as_ref()
            .and_then(|it| judge.refuse_restore(it))
        {
            return AccessDecision::Refuse(CreateTopicsResponse {
                restore: Some(refusal),
                ..Default::default()
            });
        }
        let denied = if judge.could_to_cluster(Operation::Create) {
            Vec::new()
        } else {
            take_out(&mut self.topics, |it| {
                judge.may_to_topic(Operation::Create, &it.name)
            })
        };
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response: &mut CreateTopicsResponse| {
            for topic in &mut response.topics {
                let name = &topic.name;
                if !topic.error_code.is_error()
                    && !judge.could(Operation::DescribeConfigs, ResourceType::Topic, name)
                {
                    topic.topic_config_error_code = DENIED;
                    topic.configs = None;
                    topic.num_partitions = -1;
                    topic.replication_factor = -1;
                }
            }
            response
                .topics
                .extend(denied.into_iter().map(|topic| CreatableTopicResult {
                    name: topic.name,
                    error_code: DENIED,
                    error_message: Some(NOT_ALLOWED.to_owned()),
                    ..Default::default()
                }));
        }))
    }
}

impl Guarded for CreatePartitionsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<CreatePartitionsResponse> {
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Alter, &it.name)
        });
        amended(denied, |response: &mut CreatePartitionsResponse, denied| {
            response
                .results
                .extend(denied.into_iter().map(|topic| CreatePartitionsTopicResult {
                    name: topic.name,
                    error_code: DENIED,
                    error_message: Some(NOT_ALLOWED.to_owned()),
                }));
        })
    }
}

impl Guarded for DeleteTopicsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DeleteTopicsResponse> {
        if judge.could_to_cluster(Operation::Delete) {
            return AccessDecision::Serve;
        }
        // Older versions have a list of names.
        self.topics
            .extend(self.topic_names.drain(..).map(|name| DeleteTopicState {
                name: Some(name),
                topic_id: Uuid::nil(),
            }));
        let denied = take_out_failed(&mut self.topics, |topic| {
            judge.check_deletion(topic.name.as_deref().unwrap_or_default(), topic.topic_id)
        });
        amended(denied, |response: &mut DeleteTopicsResponse, denied| {
            let results = denied
                .into_iter()
                .map(|(topic, error_code)| DeletableTopicResult {
                    name: topic.name,
                    topic_id: topic.topic_id,
                    error_code,
                    error_message: (error_code == DENIED).then(|| NOT_ALLOWED.to_owned()),
                });
            response.responses.extend(results);
        })
    }
}

impl Guarded for DeleteRecordsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DeleteRecordsResponse> {
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Delete, &it.name)
        });
        amended(denied, |response: &mut DeleteRecordsResponse, denied| {
            response.topics.extend(denied.into_iter().map(|topic| {
                DeleteRecordsTopicResult {
                    partitions: topic
                        .partitions
                        .iter()
                        .map(|it| DeleteRecordsPartitionResult {
                            partition_index: it.partition_index,
                            low_watermark: NO_OFFSET,
                            error_code: DENIED,
                        })
                        .collect(),
                    name: topic.name,
                }
            }));
        })
    }
}

impl Guarded for ListOffsetsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<ListOffsetsResponse> {
        // Brokers need these offsets for the lag of groups. PeerHello has checked ClusterAction.
        if judge.ctx.connection.broker.get().is_some() {
            return AccessDecision::Serve;
        }
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Describe, &it.name)
        });
        amended(denied, |response: &mut ListOffsetsResponse, denied| {
            response.topics.extend(denied.into_iter().map(|topic| {
                ListOffsetsTopicResponse {
                    partitions: topic
                        .partitions
                        .iter()
                        .map(|it| ListOffsetsPartitionResponse {
                            partition_index: it.partition_index,
                            error_code: DENIED,
                            ..Default::default()
                        })
                        .collect(),
                    name: topic.name,
                }
            }));
        })
    }
}

impl Guarded for OffsetForLeaderEpochRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<OffsetForLeaderEpochResponse> {
        if judge.could_to_cluster(Operation::ClusterAction) {
            return AccessDecision::Serve;
        }
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Describe, &it.topic)
        });
        amended(
            denied,
            |response: &mut OffsetForLeaderEpochResponse, denied| {
                response.topics.extend(denied.into_iter().map(|topic| {
                    OffsetForLeaderTopicResult {
                        partitions: topic
                            .partitions
                            .iter()
                            .map(|it| EpochEndOffset {
                                error_code: DENIED,
                                partition: it.partition,
                                ..Default::default()
                            })
                            .collect(),
                        topic: topic.topic,
                    }
                }));
            },
        )
    }
}

impl Guarded for DescribeProducersRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DescribeProducersResponse> {
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Read, &it.name)
        });
        amended(
            denied,
            |response: &mut DescribeProducersResponse, denied| {
                response.topics.extend(denied.into_iter().map(|topic| {
                    let partitions = topic.partition_indexes.into_iter();
                    describe_producers::TopicResponse {
                        name: topic.name,
                        partitions: partitions
                            .map(|partition_index| describe_producers::PartitionResponse {
                                partition_index,
                                error_code: DENIED,
                                ..Default::default()
                            })
                            .collect(),
                    }
                }));
            },
        )
    }
}
