//! Lists and describes transactions, and aborts one that its coordinator has forgotten (KIP-664).

use std::{collections::BTreeSet, sync::Arc};

use odradek_protocol::messages::{
    describe_transactions::{DescribeTransactionsRequest, TransactionState},
    list_transactions::ListTransactionsRequest,
    write_txn_markers::{
        WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
    },
};

use super::{Admin, leaders::Question, listing::Listing, offsets::ByPartition};
use crate::{
    ErrorCode, TopicPartition,
    cluster::{Target, coordinators::Kind},
    error::Error,
};

/// The first version of ListTransactions that accepts a pattern.
const PATTERN_VERSION: i16 = 2;

/// A transactional id as it is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionListing {
    /// `transactional.id`.
    pub id: String,
    /// The broker that coordinates it.
    pub coordinator_id: i32,
    /// The producer id in use.
    pub producer_id: i64,
    /// The state of its transaction, such as `Ongoing`.
    pub state: String,
}

/// The state of a transactional id at its coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionDescription {
    /// The broker that coordinates it.
    pub coordinator_id: i32,
    /// The producer id in use.
    pub producer_id: i64,
    /// The producer epoch in use.
    pub producer_epoch: i16,
    /// The state of its transaction, such as `Ongoing`.
    pub state: String,
    /// How long a transaction may stay open, in ms.
    pub timeout_ms: i32,
    /// When the open transaction began, in ms since the Unix epoch.
    pub started_ms: Option<i64>,
    /// The partitions that the transaction writes to, or that still wait for its marker.
    pub partitions: BTreeSet<TopicPartition>,
}

/// An open transaction in one partition, as its leader knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenTransaction {
    /// The producer.
    pub producer_id: i64,
    /// The producer's epoch in this partition.
    pub producer_epoch: i16,
    /// The epoch of the coordinator that ended the producer's last transaction here; 0 if none did.
    pub coordinator_epoch: i32,
}

impl Admin {
    /// The transactional ids of all coordinators. With `longer_than_ms` only those whose
    /// transaction has been open for longer. With `id_pattern` only those that match this regular
    /// expression as a whole (KIP-1152). Fails if a coordinator is missing.
    pub async fn list_transactions(
        &self,
        longer_than_ms: Option<i64>,
        id_pattern: Option<&str>,
    ) -> Result<Vec<TransactionListing>, Error> {
        let listed = self.list_known_transactions(longer_than_ms, id_pattern);
        listed.await?.complete()
    }

    /// The same for the coordinators that answer.
    pub async fn list_known_transactions(
        &self,
        longer_than_ms: Option<i64>,
        id_pattern: Option<&str>,
    ) -> Result<Listing<Vec<TransactionListing>>, Error> {
        let ask = |coordinator_id| {
            self.ask(
                "list transactions",
                Target::Broker(coordinator_id),
                move |connection| {
                    let version = connection.version_of::<ListTransactionsRequest>()?;
                    if id_pattern.is_some() && version < PATTERN_VERSION {
                        let message = "this broker is too old to filter by a pattern".to_owned();
                        Error::check(
                            "list transactions",
                            ErrorCode::UnsupportedVersion,
                            Some(message),
                        )?;
                    }
                    Ok(ListTransactionsRequest {
                        duration_filter: longer_than_ms.unwrap_or(-1),
                        transactional_id_pattern: id_pattern.map(str::to_owned),
                        ..Default::default()
                    })
                },
                move |answer| {
                    Error::check("list transactions", answer.error_code, None)?;
                    let listed = answer.transaction_states.into_iter();
                    let listed = listed.map(|it| TransactionListing {
                        id: it.transactional_id,
                        coordinator_id,
                        producer_id: it.producer_id,
                        state: it.transaction_state,
                    });
                    Ok(listed.collect())
                },
            )
        };
        self.list_everywhere("__transaction_state", ask).await
    }

    /// Describes a transactional id, as its coordinator knows it.
    pub async fn describe_transaction(
        &self,
        transactional_id: &str,
    ) -> Result<TransactionDescription, Error> {
        let request = DescribeTransactionsRequest {
            transactional_ids: vec![transactional_id.to_owned()],
        };
        let attempt = async || {
            let kind = Kind::Transaction;
            let coordinator = self
                .cluster
                .find_coordinator(kind, transactional_id)
                .await?;
            let connection = self.cluster.connect_to(&coordinator).await?;
            let answer = connection.call(&request).await?;
            let described = answer.transaction_states.into_iter().next();
            let missing = || Error::Incomplete(transactional_id.to_owned());
            description(coordinator.id, described.ok_or_else(missing)?)
        };
        let timeout = self.cluster.config().api_timeout;
        let what = "describe a transaction";
        self.cluster.retrying(what, timeout, attempt).await
    }

    /// Aborts a transaction in one partition, without its coordinator. Use it only if the
    /// coordinator will never end the transaction: the records of a live transaction would be lost.
    pub async fn abort_hanging_transaction(
        &self,
        partition: TopicPartition,
        transaction: OpenTransaction,
    ) -> Result<(), Error> {
        let wanted = ByPartition::from([(partition.clone(), transaction)]);
        let question = Question {
            what: "abort a transaction",
            wanted: &wanted,
            ask: markers,
            read: outcomes,
        };
        let outcome = question.change(&self.cluster).await.remove(&partition);
        outcome.unwrap_or_else(|| Err(Error::Incomplete(partition.to_string())))
    }
}

fn description(
    coordinator_id: i32,
    state: TransactionState,
) -> Result<TransactionDescription, Error> {
    Error::check(&state.transactional_id, state.error_code, None)?;
    let partitions = state.topics.into_iter().flat_map(|topic| {
        let name = Arc::<str>::from(topic.topic);
        let partitions = topic.partitions.into_iter();
        partitions.map(move |partition| TopicPartition::new(Arc::clone(&name), partition))
    });
    Ok(TransactionDescription {
        coordinator_id,
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch,
        state: state.transaction_state,
        timeout_ms: state.transaction_timeout_ms,
        started_ms: (0 <= state.transaction_start_time_ms)
            .then_some(state.transaction_start_time_ms),
        partitions: partitions.collect(),
    })
}

fn markers(partitions: &[(&TopicPartition, &OpenTransaction)]) -> WriteTxnMarkersRequest {
    let each = partitions.iter();
    let each = each.map(|(it, transaction)| WritableTxnMarker {
        producer_id: transaction.producer_id,
        producer_epoch: transaction.producer_epoch,
        transaction_result: false,
        topics: vec![WritableTxnMarkerTopic {
            name: it.topic.to_string(),
            partition_indexes: vec![it.partition],
        }],
        coordinator_epoch: transaction.coordinator_epoch,
        ..Default::default()
    });
    WriteTxnMarkersRequest {
        markers: each.collect(),
    }
}

fn outcomes(answer: WriteTxnMarkersResponse) -> ByPartition<Result<(), Error>> {
    let topics = answer.markers.into_iter().flat_map(|marker| marker.topics);
    let outcomes = topics.flat_map(|topic| {
        let name = Arc::<str>::from(topic.name);
        topic.partitions.into_iter().map(move |partition| {
            let at = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            let outcome = Error::check(at.to_string(), partition.error_code, None);
            (at, outcome)
        })
    });
    outcomes.collect()
}
