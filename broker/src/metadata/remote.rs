//! Sends this broker's own requests to the active controller on another broker.
//!
//! `api/forward.rs` forwards requests of clients unchanged. This module sends the requests that the
//! broker makes itself: to register, to get producer ids, and to create a topic that a client uses.
//!
//! If the controller changes meanwhile, a request is repeated if it surely did not arrive.

use std::{ops::Range, time::Duration};

use odradek_metadata::loss::PartitionReports;
use odradek_metadata::{
    ConfigMap, ResourceKind,
    decide::{
        Refusal,
        create_topics::{CreatedTopic, NewTopic},
        registration::Registration,
    },
    records::{BrokerFeature, ControllerRecord},
};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::{
        allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse},
        alter_partition::AlterPartitionResponse,
        alter_tier::{AlterTierRequest, AlterTierResponse},
        broker_registration::{BrokerRegistrationRequest, Feature, Listener},
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
        },
        describe_quorum::{
            DescribeQuorumRequest, DescribeQuorumResponse, METADATA_TOPIC, PartitionRequest,
            TopicRequest,
        },
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
            IncrementalAlterConfigsResponse,
        },
        peer_hello,
        update_features::{FeatureUpdateKey, UpdateFeaturesRequest},
    },
    request::Request,
};
use tokio::time::Instant;

use super::request::TopicSettings;
use crate::peer::{
    active_controller::{ActiveController, AskError},
    dial::Dialler,
    known_quorum::KnownQuorum,
};

/// The time limit for an answer of the controller.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// If there is no new controller after this time, the same one is asked again.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// Asks the active controller on another broker. See the module's documentation.
#[derive(Debug)]
pub(crate) struct RemoteController {
    me: BrokerId,
    controller: ActiveController,
}

impl RemoteController {
    pub(crate) fn new(dialler: Dialler, quorum: KnownQuorum) -> Self {
        let purpose = peer_hello::CONTROLLER;
        Self {
            me: dialler.me.node_id,
            controller: ActiveController::new(dialler, quorum, purpose, REQUEST_TIMEOUT),
        }
    }

    pub(super) fn is_me(&self, node_id: i32) -> bool {
        self.me == BrokerId(node_id)
    }

    /// Registers this broker. It is safe to repeat: one incarnation is registered once.
    pub(super) async fn register(
        &self,
        registration: &Registration,
    ) -> Result<ErrorCode, AskError> {
        let broker = &registration.broker;
        let listeners = broker.endpoints.iter().map(|endpoint| Listener {
            name: endpoint.listener.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
        });
        let request = BrokerRegistrationRequest {
            broker_id: broker.broker_id,
            cluster_id: registration.cluster_id.clone(),
            incarnation_id: broker.incarnation_id,
            listeners: listeners.collect(),
            features: broker.features.iter().map(feature).collect(),
            rack: broker.rack.clone(),
            log_dirs: broker.directories.clone(),
            previous_broker_epoch: registration
                .previous_broker_epoch
                .map_or(-1, u64::cast_signed),
            ..Default::default()
        };
        tokio::select! {
            biased; // The answer first.
            answer = self.controller.ask(&request) => Ok(answer?.error_code),
            // A controller on a dead machine neither answers nor closes the connection.
            () = self.controller.replaced() => Ok(ErrorCode::NotController),
        }
    }

    /// Sends the registration of this controller-only node once.
    pub(super) async fn register_controller(
        &self,
        cluster_id: &str,
        me: &ControllerRecord,
    ) -> Result<(), Refusal> {
        let request = BrokerRegistrationRequest {
            broker_id: me.node_id,
            cluster_id: cluster_id.to_owned(),
            incarnation_id: me.incarnation_id,
            features: me.features.iter().map(feature).collect(),
            log_dirs: vec![me.directory_id],
            is_controller_only: true,
            is_stopping: me.fenced,
            ..Default::default()
        };
        match self.controller.ask(&request).await {
            Ok(answer) if answer.error_code == ErrorCode::None => Ok(()),
            Ok(answer) => Err(Refusal::new(answer.error_code, answer.error_message)),
            Err(error) => Err(Refusal::new(ErrorCode::NotController, error.to_string())),
        }
    }

    /// Waits until there is another controller, or a short time has passed.
    pub(super) async fn wait_for_another(&self) {
        self.controller.wait_for_another(RETRY_AFTER).await;
    }

    /// Gets a block of producer ids.
    pub(super) async fn allocate_producer_ids(&self) -> Result<Range<i64>, Refusal> {
        let request = AllocateProducerIdsRequest {
            broker_id: self.me.0,
            ..Default::default()
        };
        // Safe to repeat: if an answer is lost, the ids of this block are never used.
        let answer = self
            .ask(
                &request,
                REQUEST_TIMEOUT,
                |answer| answer.error_code,
                |_| true,
            )
            .await?;
        block_of(&answer)
    }

    /// Reports the records that are in the bucket. A repetition changes nothing.
    pub(super) async fn alter_tier(
        &self,
        request: &AlterTierRequest,
    ) -> Result<AlterTierResponse, Refusal> {
        self.ask_again(request, |answer| answer.error_code).await
    }

    /// Sends changes of losses. A repetition changes nothing.
    pub(super) async fn report_partitions(
        &self,
        request: &PartitionReports,
    ) -> Result<AlterPartitionResponse, Refusal> {
        self.ask_again(request, |answer| answer.error_code).await
    }

    /// Sends a request that may be repeated.
    async fn ask_again<R: Request>(
        &self,
        request: &R,
        code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, Refusal> {
        tokio::select! {
            biased; // The answer first.
            answer = self.ask(request, REQUEST_TIMEOUT, code, |_| true) => answer,
            // A controller on a dead machine neither answers nor closes the connection.
            () = self.controller.replaced() => {
                Err(Refusal::new(ErrorCode::NotController, "there is another controller now"))
            }
        }
    }

    /// Creates topics. Each topic has its own result.
    pub(super) async fn create_topics(
        &self,
        topics: Vec<NewTopic>,
        settings: TopicSettings,
        timeout: Duration,
    ) -> Result<Vec<Result<CreatedTopic, Refusal>>, Refusal> {
        let request = CreateTopicsRequest {
            topics: topics
                .into_iter()
                .map(|topic| creatable(topic, settings))
                .collect(),
            timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            validate_only: settings.validate_only,
            restore: None,
            mirror: None,
        };
        // Each topic has its own error. Errors about the controller are the same for all topics.
        let code = |answer: &odradek_protocol::messages::create_topics::CreateTopicsResponse| {
            let first = answer.topics.first();
            first.map_or(ErrorCode::None, |topic| topic.error_code)
        };
        let answer = self
            .ask(&request, timeout, code, AskError::is_harmless)
            .await?;
        let outcomes = answer.topics.into_iter().map(|topic| {
            if topic.error_code.is_error() {
                let message = topic.error_message.unwrap_or_default();
                return Err(Refusal::new(topic.error_code, message));
            }
            Ok(CreatedTopic {
                name: topic.name,
                id: topic.topic_id,
                partitions: topic.num_partitions,
                replication_factor: topic.replication_factor,
                configs: ConfigMap::default(),
                records: Vec::new(),
            })
        });
        Ok(outcomes.collect())
    }

    /// Sets keys of a broker's configuration, or removes those without a value: all or nothing.
    pub(super) async fn configure_broker(
        &self,
        broker: BrokerId,
        keys: &[(&str, Option<&str>)],
    ) -> Result<(), Refusal> {
        let set = 0;
        let delete = 1;
        let configs = keys.iter().map(|(key, value)| AlterableConfig {
            name: (*key).to_owned(),
            config_operation: if value.is_some() { set } else { delete },
            value: value.map(str::to_owned),
        });
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: ResourceKind::Broker.code(),
                resource_name: broker.to_string(),
                configs: configs.collect(),
            }],
            validate_only: false,
        };
        let code = |answer: &IncrementalAlterConfigsResponse| {
            let only = answer.responses.first();
            only.map_or(ErrorCode::UnknownServerError, |it| it.error_code)
        };
        let answer = self.ask(&request, REQUEST_TIMEOUT, code, |_| true).await?;
        let code = code(&answer);
        if !code.is_error() {
            return Ok(());
        }
        let mut answers = answer.responses.into_iter();
        let message = answers.find_map(|it| it.error_message);
        Err(Refusal::new(
            code,
            message.unwrap_or_else(|| code.to_string()),
        ))
    }

    /// Raises the level of a feature.
    pub(super) async fn upgrade(&self, feature: &str, level: i16) -> Result<(), Refusal> {
        let request = UpdateFeaturesRequest {
            feature_updates: vec![FeatureUpdateKey {
                feature: feature.to_owned(),
                max_version_level: level,
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = self
            .ask(&request, REQUEST_TIMEOUT, |it| it.error_code, |_| true)
            .await?;
        if !answer.error_code.is_error() {
            return Ok(());
        }
        Err(Refusal::new(
            answer.error_code,
            answer.error_message.unwrap_or_default(),
        ))
    }

    /// The index of the first entry of the metadata log that the controller has not committed.
    pub(super) async fn high_watermark(&self) -> Result<u64, Refusal> {
        let request = DescribeQuorumRequest {
            topics: vec![TopicRequest {
                topic_name: METADATA_TOPIC.to_owned(),
                partitions: vec![PartitionRequest { partition_index: 0 }],
            }],
        };
        let code = |answer: &DescribeQuorumResponse| answer.error_code;
        let answer = self.ask(&request, REQUEST_TIMEOUT, code, |_| true).await?;
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        let found = partitions.find_map(|it| u64::try_from(it.high_watermark).ok());
        found.ok_or_else(|| Refusal::new(answer.error_code, "the answer has no high watermark"))
    }

    /// Retries until the active controller responds, for at most `timeout`. `may_repeat` says which
    /// failures are safe to retry.
    async fn ask<R: Request>(
        &self,
        request: &R,
        timeout: Duration,
        code: impl Fn(&R::Response) -> ErrorCode,
        may_repeat: impl Fn(&AskError) -> bool,
    ) -> Result<R::Response, Refusal> {
        let deadline = Instant::now() + timeout;
        loop {
            let refusal = match self.controller.ask(request).await {
                Ok(answer) if code(&answer) != ErrorCode::NotController => return Ok(answer),
                Ok(_) => Refusal::new(ErrorCode::NotController, "there is another controller now"),
                Err(error) if may_repeat(&error) => {
                    Refusal::new(ErrorCode::NotController, error.to_string())
                }
                Err(error) => {
                    return Err(Refusal::new(ErrorCode::RequestTimedOut, error.to_string()));
                }
            };
            if deadline <= Instant::now() {
                return Err(refusal);
            }
            self.wait_for_another().await;
        }
    }
}

fn block_of(answer: &AllocateProducerIdsResponse) -> Result<Range<i64>, Refusal> {
    if answer.error_code.is_error() {
        return Err(Refusal::new(
            answer.error_code,
            "the controller has given no producer ids",
        ));
    }
    let start = answer.producer_id_start;
    Ok(start..start + i64::from(answer.producer_id_len))
}

fn creatable(topic: NewTopic, settings: TopicSettings) -> CreatableTopic {
    // Uses the defaults of this broker, because the client has asked this broker.
    let is_placed = !topic.assignments.is_empty();
    let or_default = |number: i32, default: i32| {
        if number == -1 && !is_placed {
            default
        } else {
            number
        }
    };
    let factor = or_default(
        i32::from(topic.replication_factor),
        i32::from(settings.default_replication_factor),
    );
    let assignments = topic.assignments.into_iter();
    let configs = topic.configs.into_iter();
    CreatableTopic {
        name: topic.name,
        num_partitions: or_default(topic.partitions, settings.default_partitions),
        replication_factor: factor as i16,
        assignments: assignments
            .map(|(partition_index, brokers)| CreatableReplicaAssignment {
                partition_index,
                broker_ids: BrokerId::list_to_wire(&brokers),
            })
            .collect(),
        configs: configs
            .map(|(name, value)| CreatableTopicConfig { name, value })
            .collect(),
    }
}

fn feature(feature: &BrokerFeature) -> Feature {
    Feature {
        name: feature.name.clone(),
        min_supported_version: feature.min_level,
        max_supported_version: feature.max_level,
    }
}

#[cfg(test)]
mod tests {
    use odradek_quorum::{QuorumStatus, ReplicaKey};

    use super::*;
    use crate::metadata::test_support::dialler;

    #[tokio::test(start_paused = true)]
    async fn a_retry_waits_if_the_controller_was_never_reached_or_the_quorum_has_stopped() {
        let me = ReplicaKey {
            node_id: 1,
            directory_id: uuid::Uuid::nil(),
        };
        let (quorum, status) = tokio::sync::watch::channel(QuorumStatus {
            leader: Some(ReplicaKey { node_id: 2, ..me }),
            epoch: 1,
            active_epoch: None,
            log_end: 0,
            high_watermark: 0,
            applied_end: 0,
            members: Vec::new(),
        });
        let remote = RemoteController::new(dialler(me), KnownQuorum::Told { me, status });
        let begin = Instant::now();
        remote.wait_for_another().await;
        drop(quorum);
        remote.wait_for_another().await;
        assert!(2 * RETRY_AFTER <= begin.elapsed());
    }

    #[test]
    fn a_failed_allocation_is_an_error_and_not_an_empty_block() {
        let error_code = ErrorCode::RequestTimedOut;
        let answer = AllocateProducerIdsResponse {
            error_code,
            ..Default::default()
        };
        assert_eq!(block_of(&answer).map_err(|it| it.code), Err(error_code));
    }
}
