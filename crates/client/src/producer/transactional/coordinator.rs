//! The requests of a transaction to the transaction coordinator and the group coordinator, with
//! retries.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_protocol::messages::{
    add_offsets_to_txn::AddOffsetsToTxnRequest,
    add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
    end_txn::EndTxnRequest,
    init_producer_id::InitProducerIdRequest,
    txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    },
};

use crate::{
    LeaderEpoch, TopicPartition,
    admin::group_offsets::CommittedOffset,
    by_topic::by_topic,
    cluster::{Cluster, coordinator_link::CoordinatorLink, coordinators::Kind},
    consumer::group::GroupMembership,
    error::Error,
    producer::batch::Identity,
};

/// The feature, and its lowest level, at which all brokers support `Protocol::Newer`.
const FEATURE: (&str, i16) = ("transaction.version", 2);

/// Higher versions of AddPartitionsToTxn are for brokers.
const NAME_VERSION_MAX: i16 = 3;

/// Higher versions of TxnOffsetCommit need topic ids, and applications give us names.
const OFFSETS_VERSION_MAX: i16 = 5;

/// Higher versions of EndTxn raise the epoch.
const END_VERSION_MAX: i16 = 4;

/// How the coordinator learns the partitions of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    /// The client adds each partition before it writes to it (KIP-98).
    Older,
    /// The partition leaders add them. The end of a transaction raises the epoch (KIP-890).
    Newer,
}

/// The link to the coordinator of one transactional id.
#[derive(Debug)]
pub(super) struct TransactionCoordinator {
    link: CoordinatorLink,
    timeout_ms: i32,
}

impl TransactionCoordinator {
    pub(super) fn new(cluster: Arc<Cluster>, transactional_id: String, timeout: Duration) -> Self {
        Self {
            link: CoordinatorLink::new(cluster, Kind::Transaction, transactional_id),
            timeout_ms: timeout.as_millis().try_into().unwrap_or(i32::MAX),
        }
    }

    pub(super) fn transactional_id(&self) -> &str {
        self.link.name()
    }

    async fn retrying<T, F>(&self, what: &str, attempt: impl FnMut() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let cluster = self.link.cluster();
        let what = format!("{what} (transactional id {})", self.transactional_id());
        let timeout = cluster.config().api_timeout;
        cluster.retrying(&what, timeout, attempt).await
    }

    /// Sends `InitProducerId`. This fences the previous owner of the transactional id, unless that
    /// owner is `last`.
    pub(super) async fn begin_producer(
        &self,
        last: Option<Identity>,
    ) -> Result<(Identity, Protocol), Error> {
        let what = "initialize the producer";
        let attempt = async || {
            let mut protocol = Protocol::Older;
            let request = InitProducerIdRequest {
                transactional_id: Some(self.transactional_id().to_owned()),
                transaction_timeout_ms: self.timeout_ms,
                producer_id: last.map_or(-1, |last| last.producer_id),
                producer_epoch: last.map_or(-1, |last| last.epoch),
            };
            let asking = self.link.call(|connection| {
                let (feature, level) = FEATURE;
                if level <= connection.versions().finalized(feature) {
                    protocol = Protocol::Newer;
                }
                Ok(request)
            });
            let answer = asking.await?;
            self.link.check(what, answer.error_code)?;
            Ok((
                identity(answer.producer_id, answer.producer_epoch),
                protocol,
            ))
        };
        self.retrying(what, attempt).await
    }

    /// Adds a partition to the transaction.
    pub(super) async fn name(&self, me: Identity, place: &TopicPartition) -> Result<(), Error> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id().to_owned(),
            v3_and_below_producer_id: me.producer_id,
            v3_and_below_producer_epoch: me.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: place.topic.to_string(),
                partitions: vec![place.partition],
            }],
            ..Default::default()
        };
        let attempt = async || {
            let answer = self.link.call_up_to(NAME_VERSION_MAX, &request).await?;
            let topics = answer.results_by_topic_v3_and_below.into_iter();
            let mut results = topics.flat_map(|topic| topic.results_by_partition);
            let result = results.next();
            let missing = || Error::Incomplete(place.to_string());
            let code = result.ok_or_else(missing)?.partition_error_code;
            self.link.check(place.to_string(), code)
        };
        self.retrying("add a partition to the transaction", attempt)
            .await
    }

    /// Adds a group to the transaction, so that the transaction can commit its offsets.
    pub(super) async fn name_group(&self, me: Identity, group_id: &str) -> Result<(), Error> {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.transactional_id().to_owned(),
            producer_id: me.producer_id,
            producer_epoch: me.epoch,
            group_id: group_id.to_owned(),
        };
        let what = "add a group to the transaction";
        let attempt = async || {
            let answer = self.link.call(|_| Ok(request.clone())).await?;
            self.link.check(what, answer.error_code)
        };
        self.retrying(what, attempt).await
    }

    /// Commits offsets in the transaction. They take effect when the transaction commits.
    pub(super) async fn commit_offsets(
        &self,
        me: Identity,
        group: &GroupMembership,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), Error> {
        let positions = offsets.iter().map(|(at, committed)| {
            let position = TxnOffsetCommitRequestPartition {
                partition_index: at.partition,
                committed_offset: committed.offset,
                committed_leader_epoch: LeaderEpoch::to_wire(committed.leader_epoch),
                committed_metadata: Some(committed.metadata.clone()),
            };
            (&at.topic, position)
        });
        let topics = by_topic(positions).map(|(name, partitions)| TxnOffsetCommitRequestTopic {
            name: name.to_string(),
            partitions,
            ..Default::default()
        });
        let request = TxnOffsetCommitRequest {
            transactional_id: self.transactional_id().to_owned(),
            group_id: group.group_id.clone(),
            producer_id: me.producer_id,
            producer_epoch: me.epoch,
            generation_id: group.generation,
            member_id: group.member_id.clone(),
            group_instance_id: group.instance_id.clone(),
            topics: topics.collect(),
        };
        let cluster = Arc::clone(self.link.cluster());
        let coordinator = CoordinatorLink::new(cluster, Kind::Group, group.group_id.clone());
        let attempt = async || {
            let answer = coordinator
                .call_up_to(OFFSETS_VERSION_MAX, &request)
                .await?;
            for topic in answer.topics {
                for partition in topic.partitions {
                    let place = format!("commit {}-{}", topic.name, partition.partition_index);
                    coordinator.check(place, partition.error_code)?;
                }
            }
            Ok(())
        };
        self.retrying("commit offsets", attempt).await
    }

    /// Commits or aborts. Returns the identity for the next transaction, if the coordinator sends
    /// one.
    pub(super) async fn end(
        &self,
        me: Identity,
        protocol: Protocol,
        is_commit: bool,
    ) -> Result<Option<Identity>, Error> {
        let request = EndTxnRequest {
            transactional_id: self.transactional_id().to_owned(),
            producer_id: me.producer_id,
            producer_epoch: me.epoch,
            committed: is_commit,
        };
        let what = if is_commit { "commit" } else { "abort" };
        let attempt = async || match protocol {
            Protocol::Newer => {
                let answer = self.link.call(|_| Ok(request.clone())).await?;
                self.link.check(what, answer.error_code)?;
                Ok(Some(identity(answer.producer_id, answer.producer_epoch)))
            }
            Protocol::Older => {
                let answer = self.link.call_up_to(END_VERSION_MAX, &request).await?;
                self.link.check(what, answer.error_code)?;
                Ok(None)
            }
        };
        self.retrying(what, attempt).await
    }
}

fn identity(producer_id: i64, epoch: i16) -> Identity {
    Identity {
        producer_id,
        epoch,
        is_transactional: true,
    }
}
