//! Transactions: records in several partitions and offsets of a group are committed together or not
//! at all (KIP-98, KIP-890).
//!
//! - [`TransactionalProducer`] and [`Transaction`], in this file
//! - [`config`]: the configuration of a transactional producer
//! - [`error`]: the errors, and whether to retry, abort or close
//! - `membership`: the state that a transaction's records share
//! - `coordinator`: the requests to the coordinators
//!
//! **Invariants:**
//! - Each transaction has its own producer epoch, so a late request of one transaction cannot
//!   affect the next. Newer brokers return the next epoch when a transaction ends. With older
//!   brokers the client requests it.
//! - A transaction is committed only if every record was acknowledged.
//! - An abort succeeds only if the transaction is not committed.

pub mod config;
mod coordinator;
pub mod error;
pub(super) mod membership;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_protocol::ErrorCode;
use tokio::time::Instant;

use self::{
    config::TransactionalConfig,
    coordinator::{Protocol, TransactionCoordinator},
    error::{Remedy, TransactionError},
    membership::Membership,
};
use super::{
    Producer, batch::Identity, config::ProducerConfig, delivery::Delivery, partitioner_of,
    record::ProducerRecord,
};
use crate::{
    TopicPartition,
    admin::group_offsets::CommittedOffset,
    cluster::{Cluster, image::Wanted},
    consumer::group::GroupMembership,
    error::Error,
};

/// A producer whose records belong to transactions, one after the other.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use odradek_client::{
///     ClientConfig,
///     producer::{
///         config::ProducerConfig,
///         record::ProducerRecord,
///         transactional::{TransactionalProducer, config::TransactionalConfig},
///     },
/// };
///
/// let cluster = ClientConfig::new(vec!["127.0.0.1:9092".parse()?]);
/// let config = TransactionalConfig::new("till-3", ProducerConfig::new(cluster));
/// let mut producer = TransactionalProducer::new(config).await?;
/// let mut transfer = producer.begin().await?;
/// let _ = transfer.send(ProducerRecord::new("accounts", "-5").key("Karl")).await?;
/// let _ = transfer.send(ProducerRecord::new("accounts", "+5").key("Julie")).await?;
/// transfer.commit().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TransactionalProducer {
    config: Arc<ProducerConfig>,
    cluster: Arc<Cluster>,
    coordinator: Arc<TransactionCoordinator>,
    identity: Identity,
    protocol: Protocol,
    standing: Standing,
    /// When the metadata was last refreshed. The sender of one transaction does not live that long.
    refreshed_at: Instant,
}

/// The state of the last transaction.
#[derive(Debug)]
enum Standing {
    /// The next one may begin.
    Ready,
    /// It has not ended, as far as is known.
    Open(Arc<Membership>),
    /// Its commit was sent, and the result is not known.
    InDoubt,
    /// It has ended, and its epoch was used.
    Used,
}

/// An open transaction. If it is dropped without a commit or an abort, it is aborted when the next
/// one begins, or by the coordinator after `transaction.timeout.ms`.
#[derive(Debug)]
#[must_use = "a transaction counts once it is committed"]
pub struct Transaction<'a> {
    producer: &'a mut TransactionalProducer,
    records: Producer,
    membership: Arc<Membership>,
    is_committed: bool,
}

impl TransactionalProducer {
    /// Takes over the transactional id. The previous producer with this id is fenced, and its open
    /// transaction is aborted.
    pub async fn new(config: TransactionalConfig) -> Result<Self, TransactionError> {
        let cluster = Cluster::new(config.producer.client.clone());
        let coordinator = TransactionCoordinator::new(
            Arc::clone(&cluster),
            config.transactional_id.clone(),
            config.timeout,
        );
        let (identity, protocol) = coordinator.begin_producer(None).await?;
        Ok(Self {
            config: Arc::new(config.into_producer()),
            cluster,
            coordinator: Arc::new(coordinator),
            identity,
            protocol,
            standing: Standing::Ready,
            refreshed_at: Instant::now(),
        })
    }

    /// Learns of added partitions, in the background.
    fn refresh_if_due(&mut self) {
        if self.refreshed_at.elapsed() < self.config.client.metadata_max_age {
            return;
        }
        self.refreshed_at = Instant::now();
        let cluster = Arc::clone(&self.cluster);
        let topics = Wanted::Named(cluster.image().topics.keys().cloned().collect());
        tokio::spawn(async move {
            if let Err(error) = cluster.refresh(&topics).await {
                tracing::debug!(%error, "could not refresh the metadata");
            }
        });
    }

    /// Begins a transaction. First aborts the previous one, if it was dropped while open.
    pub async fn begin(&mut self) -> Result<Transaction<'_>, TransactionError> {
        self.end(false).await?;
        if let Standing::Used = self.standing {
            let renewed = self.coordinator.begin_producer(Some(self.identity)).await?;
            (self.identity, self.protocol) = renewed;
            self.standing = Standing::Ready;
        }
        self.refresh_if_due();
        let coordinator = Arc::clone(&self.coordinator);
        let membership = Membership::new(coordinator, self.identity, self.protocol);
        let membership = Arc::new(membership);
        self.standing = Standing::Open(Arc::clone(&membership));
        let records = Producer::start(
            Arc::clone(&self.config),
            Arc::clone(&self.cluster),
            partitioner_of(&self.config),
            Some(Arc::clone(&membership)),
        );
        Ok(Transaction {
            producer: self,
            records,
            membership,
            is_committed: false,
        })
    }

    /// Ends the last transaction, if it has not ended.
    async fn end(&mut self, is_commit: bool) -> Result<(), TransactionError> {
        match &self.standing {
            Standing::Ready | Standing::Used => return Ok(()),
            Standing::Open(membership) if !membership.has_begun() => {
                // No broker knows of it.
                self.standing = Standing::Ready;
                return Ok(());
            }
            Standing::Open(_) if is_commit => self.standing = Standing::InDoubt,
            Standing::Open(_) | Standing::InDoubt => {}
        }
        let ending = self
            .coordinator
            .end(self.identity, self.protocol, is_commit);
        self.standing = match ending.await {
            Ok(Some(next)) => {
                self.identity = next;
                Standing::Ready
            }
            Err(error) if is_commit || error.code() != Some(ErrorCode::InvalidTxnState) => {
                return Err(error.into());
            }
            // The earlier commit succeeded. An application that retried would do the work twice.
            Err(error) if matches!(self.standing, Standing::InDoubt) => {
                return Err(TransactionError {
                    remedy: Remedy::Close,
                    error,
                });
            }
            // The error means that the coordinator knows no partition, and has nothing to abort.
            Ok(None) | Err(_) => Standing::Used,
        };
        Ok(())
    }
}

impl Transaction<'_> {
    /// Sends a record, as [`Producer::send`] does. Both [`commit`](Self::commit) and the record's
    /// [`Delivery`] report a failure.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, TransactionError> {
        self.records
            .send(record)
            .await
            .map_err(|error| match error {
                // The commit has begun, and the record is no part of it.
                Error::Closed => error.into(),
                error => self.spoil(error),
            })
    }

    /// Commits offsets of a group as a part of the transaction. Each offset is that of the next
    /// record to read. `group` comes from
    /// [`Consumer::group_membership`](crate::Consumer::group_membership). A consumer that has lost
    /// its membership is refused, and the transaction must be aborted (KIP-447).
    pub async fn commit_offsets(
        &self,
        group: &GroupMembership,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), TransactionError> {
        if group.generation < 0 {
            // A broker would take this for a commit without membership, and accept it.
            let refused = Error::check("commit offsets", ErrorCode::IllegalGeneration, None);
            return refused.map_err(|it| self.spoil(it));
        }
        self.add_offsets(group, offsets).await
    }

    /// As [`commit_offsets`](Self::commit_offsets), for a consumer that assigns its partitions
    /// itself. Only the transactional id fences an older instance of such an application.
    pub async fn commit_assigned_offsets(
        &self,
        group_id: &str,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), TransactionError> {
        let no_member = GroupMembership {
            group_id: group_id.to_owned(),
            instance_id: None,
            member_id: String::new(),
            generation: -1,
        };
        self.add_offsets(&no_member, offsets).await
    }

    async fn add_offsets(
        &self,
        group: &GroupMembership,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), TransactionError> {
        let added = self.membership.commit_offsets(group, offsets).await;
        let added = added.map_err(TransactionError::from);
        if let Some(it) = added.as_ref().err().filter(|it| it.remedy != Remedy::Retry) {
            self.records.accumulator.promises.fail(&it.error);
        }
        added
    }

    /// The transaction lacks a part, so [`commit`](Self::commit) must refuse it.
    fn spoil(&self, error: Error) -> TransactionError {
        self.records.accumulator.promises.fail(&error);
        TransactionError::of_lost_record(error)
    }

    /// Waits until every record is acknowledged, and commits. Refused if one of them has failed.
    ///
    /// After an error with [`Retry`](Remedy::Retry), it is unknown whether the transaction is
    /// committed. Call this again to find out. After a success, the transaction is finished.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        self.records.flush().await;
        if let Some(error) = self.records.accumulator.promises.failure() {
            return Err(TransactionError::of_lost_record(error.clone()));
        }
        // A record that is sent after a commit without an answer would miss the transaction.
        self.records.accumulator.close();
        self.producer.end(true).await?;
        self.is_committed = true;
        Ok(())
    }

    /// Aborts: `read_committed` consumers see none of the records.
    ///
    /// After a commit, even without an answer, the transaction may be committed. Then this fails
    /// with `InvalidTxnState` and [`Close`](Remedy::Close).
    pub async fn abort(self) -> Result<(), TransactionError> {
        if self.is_committed {
            let refused = Error::check("abort a transaction", ErrorCode::InvalidTxnState, None);
            let remedy = Remedy::Close;
            return refused.map_err(|error| TransactionError { remedy, error });
        }
        let Self {
            producer, records, ..
        } = self;
        // With the newer protocol, records in flight are harmless: the abort raises the epoch.
        let patience = match producer.protocol {
            Protocol::Newer => Duration::ZERO,
            Protocol::Older => producer.config.client.request_timeout,
        };
        // Whether the records arrive does not matter any more.
        let _ = records.close_within(patience).await;
        producer.end(false).await
    }
}
