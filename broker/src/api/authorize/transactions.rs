//! Rights to transactional ids, and to the topics and groups that transactions write to.
//!
//! As in Kafka a transaction adds all partitions of a request or none.

use std::collections::BTreeSet;

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::{
        add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
        add_partitions_to_txn::{
            AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest,
            AddPartitionsToTxnResponse, AddPartitionsToTxnTopicResult,
        },
        describe_transactions::{
            DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
        },
        end_txn::{EndTxnRequest, EndTxnResponse},
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
            TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
        },
        write_txn_markers::{
            WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
            WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
        },
    },
};

use super::{AccessDecision, Guarded, Judge, amended, take_out, take_out_failed};

impl Judge {
    fn may_to_transaction(&self, operation: Operation, id: &str) -> bool {
        self.may(operation, ResourceType::TransactionalId, id)
    }
}

impl Guarded for AddPartitionsToTxnRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AddPartitionsToTxnResponse> {
        if Self::BETWEEN_BROKERS_FROM <= judge.ctx.api_version {
            if judge.may_to_cluster(Operation::ClusterAction) {
                return AccessDecision::Serve;
            }
            return AccessDecision::Refuse(AddPartitionsToTxnResponse {
                error_code: ErrorCode::ClusterAuthorizationFailed,
                ..Default::default()
            });
        }
        let id = &self.v3_and_below_transactional_id;
        let topics = &self.v3_and_below_topics;
        let denied: BTreeSet<_> = if judge.may_to_transaction(Operation::Write, id) {
            let names = topics.iter().map(|topic| &topic.name);
            names
                .filter(|name| !judge.may_to_topic(Operation::Write, name))
                .collect()
        } else {
            return AccessDecision::Refuse(refused(self, |_| {
                ErrorCode::TransactionalIdAuthorizationFailed
            }));
        };
        if denied.is_empty() {
            return AccessDecision::Serve;
        }
        AccessDecision::Refuse(refused(self, |name| {
            if denied.contains(name) {
                ErrorCode::TopicAuthorizationFailed
            } else {
                ErrorCode::OperationNotAttempted
            }
        }))
    }
}

fn refused(
    request: &AddPartitionsToTxnRequest,
    code_of: impl Fn(&String) -> ErrorCode,
) -> AddPartitionsToTxnResponse {
    let topics = request.v3_and_below_topics.iter().map(|topic| {
        let partitions = topic.partitions.iter();
        AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: partitions
                .map(|partition| AddPartitionsToTxnPartitionResult {
                    partition_index: *partition,
                    partition_error_code: code_of(&topic.name),
                })
                .collect(),
        }
    });
    AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: topics.collect(),
        ..Default::default()
    }
}

impl Guarded for AddOffsetsToTxnRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AddOffsetsToTxnResponse> {
        let error_code = if !judge.may_to_transaction(Operation::Write, &self.transactional_id) {
            ErrorCode::TransactionalIdAuthorizationFailed
        } else if !judge.may_to_group(Operation::Read, &self.group_id) {
            ErrorCode::GroupAuthorizationFailed
        } else {
            return AccessDecision::Serve;
        };
        AccessDecision::Refuse(AddOffsetsToTxnResponse {
            error_code,
            ..Default::default()
        })
    }
}

impl Guarded for EndTxnRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<EndTxnResponse> {
        if judge.may_to_transaction(Operation::Write, &self.transactional_id) {
            return AccessDecision::Serve;
        }
        AccessDecision::Refuse(EndTxnResponse {
            error_code: ErrorCode::TransactionalIdAuthorizationFailed,
            ..Default::default()
        })
    }
}

impl Guarded for TxnOffsetCommitRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<TxnOffsetCommitResponse> {
        let code = if !judge.may_to_transaction(Operation::Write, &self.transactional_id) {
            ErrorCode::TransactionalIdAuthorizationFailed
        } else if !judge.may_to_group(Operation::Read, &self.group_id) {
            ErrorCode::GroupAuthorizationFailed
        } else {
            let denied = take_out_failed(&mut self.topics, |topic| {
                judge.check_topic(Operation::Read, &topic.name, topic.topic_id)
            });
            return amended(denied, |response: &mut TxnOffsetCommitResponse, denied| {
                let refused = denied.into_iter();
                let refused = refused.map(|(topic, code)| not_committed(topic, code));
                response.topics.extend(refused);
            });
        };
        let topics = self.topics.drain(..);
        AccessDecision::Refuse(TxnOffsetCommitResponse {
            topics: topics.map(|topic| not_committed(topic, code)).collect(),
            ..Default::default()
        })
    }
}

fn not_committed(
    topic: TxnOffsetCommitRequestTopic,
    error_code: ErrorCode,
) -> TxnOffsetCommitResponseTopic {
    let partitions = topic.partitions.into_iter();
    TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: partitions
            .map(|it| TxnOffsetCommitResponsePartition {
                partition_index: it.partition_index,
                error_code,
            })
            .collect(),
    }
}

/// For brokers, and for administrators who end a hanging transaction.
impl Guarded for WriteTxnMarkersRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<WriteTxnMarkersResponse> {
        let is_allowed = judge.could_to_cluster(Operation::ClusterAction)
            || judge.may_to_cluster(Operation::Alter);
        if is_allowed {
            return AccessDecision::Serve;
        }
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        let markers = self.markers.drain(..).map(|marker| {
            let topics = marker.topics.into_iter().map(|topic| {
                let partitions = topic.partition_indexes.into_iter();
                let partitions =
                    partitions.map(|partition_index| WritableTxnMarkerPartitionResult {
                        partition_index,
                        error_code,
                    });
                WritableTxnMarkerTopicResult {
                    name: topic.name,
                    partitions: partitions.collect(),
                }
            });
            WritableTxnMarkerResult {
                producer_id: marker.producer_id,
                topics: topics.collect(),
            }
        });
        AccessDecision::Refuse(WriteTxnMarkersResponse {
            markers: markers.collect(),
        })
    }
}

/// Topics that may not be described are left out.
impl Guarded for DescribeTransactionsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DescribeTransactionsResponse> {
        let denied = take_out(&mut self.transactional_ids, |id| {
            judge.may_to_transaction(Operation::Describe, id)
        });
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response| {
            for state in &mut response.transaction_states {
                state.topics.retain(|topic| {
                    judge.could(Operation::Describe, ResourceType::Topic, &topic.topic)
                });
            }
            let denied = denied.into_iter().map(|transactional_id| TransactionState {
                transactional_id,
                error_code: ErrorCode::TransactionalIdAuthorizationFailed,
                ..Default::default()
            });
            response.transaction_states.extend(denied);
        }))
    }
}
