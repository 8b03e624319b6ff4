//! The pure state machine of one transactional id: its producer and its transaction.
//!
//! There are two protocols. In the older one the client adds each partition before it writes to it,
//! and the epoch rises only when a producer initializes again. In the newer one the partitions'
//! leaders add them, and the epoch rises with every transaction. So a late request cannot affect
//! the next transaction (KIP-890).
//!
//! ```text
//! Empty, CompleteCommit, CompleteAbort --partitions--> Ongoing --decision--> PrepareCommit,
//!   PrepareAbort --every partition has the marker--> CompleteCommit, CompleteAbort
//! ```
//!
//! **Invariants:**
//! - A commit or abort decision is final, also for a new coordinator. Only its completion follows.
//! - The state changes only after the log has the change. So a failed write changes nothing, and
//!   does not use up an epoch.
//! - The checks run in this order: a decision in progress, the producer id, the epoch, the state.
//!   In another order a producer whose epochs are exhausted would fence itself.

use std::{collections::BTreeSet, time::Duration};

use odradek_protocol::{
    TopicPartition,
    records::control::TransactionOutcome,
    topic_partition::by_topic,
    transaction_records::{PartitionsSchema, TransactionStatus, TransactionValue},
};

/// The highest epoch that a producer may write with. The epoch above is reserved for a marker that
/// fences the producer, which then gets a new id.
const EPOCH_MAX: i16 = i16::MAX - 1;

/// A producer id and epoch, as in a batch header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerIdentity {
    pub id: i64,
    pub epoch: i16,
}

/// The client's transaction protocol. The numbers are the values of `transaction.version`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionVersion {
    /// The client adds partitions to the transaction.
    Older = 1,
    /// The leaders add partitions, and each transaction has its own epoch.
    Newer = 2,
}

/// The result of an accepted event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision<T> {
    /// Respond with this value. The state does not change.
    Answer(T),
    /// Write this new state, then apply it and respond with this value.
    Write(Transaction, T),
}

/// Why an event was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Another change of this transactional id is in progress. The client should retry.
    #[error("the previous change of the transaction is still in progress")]
    Concurrent,
    /// The transactional id is not known, or has another producer id.
    #[error("the producer id does not belong to the transactional id")]
    UnknownProducer,
    /// Another producer has taken over.
    #[error("a newer producer uses the transactional id")]
    Fenced,
    /// The transaction's state does not allow the operation.
    #[error("the state of the transaction does not allow this operation")]
    InvalidState,
    /// The decision needs a new producer id. The caller repeats the event with one.
    #[error("a new producer id is needed")]
    ProducerIdNeeded,
}

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The producer id and epoch. While a decision is carried out, the markers use them.
    pub producer: ProducerIdentity,
    pub status: TransactionStatus,
    /// The partitions that the transaction writes to.
    pub partitions: BTreeSet<TopicPartition>,
    /// How long the transaction may stay open, in ms.
    pub timeout_ms: i32,
    /// When the transaction began, in ms since the Unix epoch.
    pub started_ms: Option<i64>,
    /// When this state was written, in ms since the Unix epoch.
    pub updated_ms: i64,
    pub version: TransactionVersion,
    /// The producer id and epoch for the next transaction, if they differ from `producer`.
    next: Option<ProducerIdentity>,
    /// The previous producer id, whose epochs were exhausted.
    previous_id: Option<i64>,
    /// The producer that requested the current epoch, and may have missed the response. Not stored.
    renewed_for: Option<ProducerIdentity>,
    /// When the open transaction began, in ms on this broker's monotonic clock. Not stored.
    opened_ms: Option<i64>,
}

impl Transaction {
    /// The state of a new transactional id.
    pub fn new(producer_id: i64, timeout_ms: i32, now_ms: i64) -> Self {
        Self {
            producer: ProducerIdentity {
                id: producer_id,
                epoch: 0,
            },
            status: TransactionStatus::Empty,
            partitions: BTreeSet::new(),
            timeout_ms,
            started_ms: None,
            updated_ms: now_ms,
            version: TransactionVersion::Older,
            next: None,
            previous_id: None,
            renewed_for: None,
            opened_ms: None,
        }
    }

    /// Initializes a producer: it gets a new epoch, which fences the previous one. `expected` is
    /// the producer's current id and epoch, if it recovers from an error (KIP-360). An open
    /// transaction is aborted first: then the answer is `None`, and the producer retries.
    pub fn renew(
        &self,
        expected: Option<ProducerIdentity>,
        timeout_ms: i32,
        fresh_id: Option<i64>,
        now_ms: i64,
    ) -> Result<Decision<Option<ProducerIdentity>>, Refusal> {
        if self.is_decided() {
            return Err(Refusal::Concurrent);
        }
        let is_current = expected.is_none_or(|expected| expected == self.producer);
        if self.status == TransactionStatus::Ongoing {
            return if is_current {
                // The producer retries with its old epoch, and must not fence itself.
                let aborting = Self {
                    renewed_for: expected,
                    ..self.abandon(fresh_id, now_ms)?
                };
                Ok(Decision::Write(aborting, None))
            } else {
                Err(Refusal::Fenced)
            };
        }
        if expected.is_some_and(|expected| self.was_raised_for(expected)) {
            return Ok(Decision::Answer(Some(self.producer)));
        }
        if !is_current {
            return Err(Refusal::Fenced);
        }
        let producer = if self.producer.epoch < EPOCH_MAX {
            self.raised()
        } else {
            ProducerIdentity {
                id: fresh_id.ok_or(Refusal::ProducerIdNeeded)?,
                epoch: 0,
            }
        };
        let renewed = Self {
            status: TransactionStatus::Empty,
            timeout_ms,
            started_ms: None,
            updated_ms: now_ms,
            renewed_for: expected,
            ..self.with_producer(producer)
        };
        Ok(Decision::Write(renewed, Some(producer)))
    }

    /// Adds partitions to the transaction. The first ones begin it.
    pub fn add(
        &self,
        producer: ProducerIdentity,
        partitions: &[TopicPartition],
        version: TransactionVersion,
        now_ms: i64,
    ) -> Result<Decision<()>, Refusal> {
        self.check(producer)?;
        let is_ongoing = self.status == TransactionStatus::Ongoing;
        if is_ongoing && partitions.iter().all(|it| self.partitions.contains(it)) {
            return Ok(Decision::Answer(()));
        }
        let mut next = self.clone();
        next.partitions.extend(partitions.iter().cloned());
        next.status = TransactionStatus::Ongoing;
        next.started_ms = self.started_ms.filter(|_| is_ongoing).or(Some(now_ms));
        next.updated_ms = now_ms;
        next.version = version;
        Ok(Decision::Write(next, ()))
    }

    /// Whether a partition belongs to the transaction of that producer.
    pub fn has(
        &self,
        producer: ProducerIdentity,
        partition: &TopicPartition,
    ) -> Result<bool, Refusal> {
        self.check(producer)?;
        Ok(self.partitions.contains(partition))
    }

    /// Commits or aborts at the client's request. The answer is its next producer id and epoch.
    pub fn end(
        &self,
        producer: ProducerIdentity,
        outcome: TransactionOutcome,
        version: TransactionVersion,
        fresh_id: Option<i64>,
        now_ms: i64,
    ) -> Result<Decision<ProducerIdentity>, Refusal> {
        if self.is_decided() {
            return Err(Refusal::Concurrent);
        }
        let is_retry = version == TransactionVersion::Newer && self.follows(producer);
        if !is_retry {
            self.check(producer)?;
        }
        match (self.status, version) {
            (TransactionStatus::Ongoing, _) if is_retry => Err(Refusal::Fenced),
            (TransactionStatus::Ongoing, _) => {
                let (marked, next) = match version {
                    TransactionVersion::Older => (self.producer, self.producer),
                    TransactionVersion::Newer => (self.raised(), self.successor(fresh_id)?),
                };
                let mut decided = self.decide(outcome, marked, next, now_ms);
                // The markers use the protocol of the EndTxn request, whichever added the
                // partitions.
                decided.version = version;
                Ok(Decision::Write(decided, next))
            }
            (_, TransactionVersion::Older) if self.ended_with(outcome) => {
                Ok(Decision::Answer(self.producer))
            }
            (_, TransactionVersion::Older) => Err(Refusal::InvalidState),
            (_, TransactionVersion::Newer) => self.end_nothing(outcome, is_retry, fresh_id, now_ms),
        }
    }

    /// Handles EndTxn in the newer protocol without an open transaction (KIP-890). A retry gets the
    /// same response again. A client that does not know whether it has written anything may abort,
    /// which fences its requests in flight.
    fn end_nothing(
        &self,
        outcome: TransactionOutcome,
        is_retry: bool,
        fresh_id: Option<i64>,
        now_ms: i64,
    ) -> Result<Decision<ProducerIdentity>, Refusal> {
        match outcome {
            _ if is_retry && self.ended_with(outcome) => Ok(Decision::Answer(self.producer)),
            _ if is_retry && self.status == TransactionStatus::Empty => Err(Refusal::Fenced),
            // The coordinator has aborted it. Kafka Streams recovers only from this error.
            TransactionOutcome::Commit if is_retry => Err(Refusal::Fenced),
            TransactionOutcome::Abort if !is_retry => {
                let next = self.successor(fresh_id)?;
                let aborted = Self {
                    status: TransactionStatus::CompleteAbort,
                    updated_ms: now_ms,
                    version: TransactionVersion::Newer,
                    renewed_for: None,
                    ..self.with_producer(next)
                };
                Ok(Decision::Write(aborted, next))
            }
            TransactionOutcome::Abort | TransactionOutcome::Commit => Err(Refusal::InvalidState),
        }
    }

    /// Aborts the open transaction without a client's request, and fences its producer.
    pub fn abandon(&self, fresh_id: Option<i64>, now_ms: i64) -> Result<Self, Refusal> {
        if self.status != TransactionStatus::Ongoing {
            return Err(Refusal::InvalidState);
        }
        let next = self.successor(fresh_id)?;
        Ok(self.decide(TransactionOutcome::Abort, self.raised(), next, now_ms))
    }

    /// Completes the decision in `marked`, after every partition has its marker. Refused if the
    /// state has changed: a write that timed out may have succeeded, and the next transaction may
    /// be decided already.
    pub fn markers_written(&self, marked: &Self, now_ms: i64) -> Result<Self, Refusal> {
        if self != marked {
            return Err(Refusal::InvalidState);
        }
        self.complete(now_ms)
    }

    fn complete(&self, now_ms: i64) -> Result<Self, Refusal> {
        let status = match self.status {
            TransactionStatus::PrepareCommit => TransactionStatus::CompleteCommit,
            TransactionStatus::PrepareAbort => TransactionStatus::CompleteAbort,
            _ => return Err(Refusal::InvalidState),
        };
        Ok(Self {
            status,
            partitions: BTreeSet::new(),
            started_ms: None,
            updated_ms: now_ms,
            next: None,
            ..self.with_producer(self.next.unwrap_or(self.producer))
        })
    }

    /// Whether this state still counts if later records of the coordinator's log are lost. The
    /// producer may have begun other transactions since, and in the older protocol a marker would
    /// end one of those.
    pub fn outlives_loss(&self) -> bool {
        self.decision() == Some(TransactionOutcome::Commit)
            && self.version == TransactionVersion::Newer
    }

    /// Gives the next transaction this producer id. The lost records may have used later epochs of
    /// the present one.
    pub const fn continue_with(&mut self, fresh_id: i64) {
        self.next = Some(ProducerIdentity {
            id: fresh_id,
            epoch: 0,
        });
    }

    /// Commit or abort, if the transaction is decided but not yet complete.
    pub fn decision(&self) -> Option<TransactionOutcome> {
        match self.status {
            TransactionStatus::PrepareCommit => Some(TransactionOutcome::Commit),
            TransactionStatus::PrepareAbort => Some(TransactionOutcome::Abort),
            _ => None,
        }
    }

    /// Counts the timeout from `monotonic_ms`, if a transaction is open and is not counted yet.
    /// Call it for each new state.
    pub fn start_timeout(&mut self, monotonic_ms: i64) {
        let is_open = self.status == TransactionStatus::Ongoing;
        self.opened_ms = is_open.then_some(self.opened_ms.unwrap_or(monotonic_ms));
    }

    /// Whether the transaction has been open for longer than its producer allowed.
    pub fn is_overdue(&self, monotonic_ms: i64) -> bool {
        let is_over = |opened_ms: i64| opened_ms + i64::from(self.timeout_ms) <= monotonic_ms;
        self.status == TransactionStatus::Ongoing && self.opened_ms.is_some_and(is_over)
    }

    /// Whether the transactional id has been idle for `expiration`.
    pub fn has_expired(&self, expiration: Duration, now_ms: i64) -> bool {
        let expiration_ms = i64::try_from(expiration.as_millis()).unwrap_or(i64::MAX);
        let is_idle = self.status != TransactionStatus::Ongoing && !self.is_decided();
        is_idle && self.updated_ms.saturating_add(expiration_ms) <= now_ms
    }

    fn is_decided(&self) -> bool {
        self.decision().is_some()
    }

    fn ended_with(&self, outcome: TransactionOutcome) -> bool {
        self.status
            == match outcome {
                TransactionOutcome::Commit => TransactionStatus::CompleteCommit,
                TransactionOutcome::Abort => TransactionStatus::CompleteAbort,
            }
    }

    fn check(&self, producer: ProducerIdentity) -> Result<(), Refusal> {
        if self.is_decided() {
            Err(Refusal::Concurrent)
        } else if producer.id != self.producer.id {
            Err(Refusal::UnknownProducer)
        } else if producer.epoch != self.producer.epoch {
            Err(Refusal::Fenced)
        } else {
            Ok(())
        }
    }

    /// Whether the current epoch is meant for `producer`, which does not know it yet. Either the
    /// producer asked for it, or its transaction was aborted in the newer protocol.
    fn was_raised_for(&self, producer: ProducerIdentity) -> bool {
        let was_aborted =
            self.version == TransactionVersion::Newer && self.ended_with(TransactionOutcome::Abort);
        self.renewed_for == Some(producer) || was_aborted && self.follows(producer)
    }

    /// Whether the current producer id and epoch directly follow `producer`.
    fn follows(&self, producer: ProducerIdentity) -> bool {
        let ProducerIdentity { id, epoch } = self.producer;
        let is_next_epoch = producer.id == id && producer.epoch.checked_add(1) == Some(epoch);
        let has_new_id =
            epoch == 0 && self.previous_id == Some(producer.id) && producer.epoch == EPOCH_MAX;
        is_next_epoch || has_new_id
    }

    /// The producer with the next epoch. That may be the epoch reserved for markers.
    fn raised(&self) -> ProducerIdentity {
        ProducerIdentity {
            id: self.producer.id,
            epoch: self.producer.epoch.saturating_add(1),
        }
    }

    /// The producer id and epoch for the next transaction, if each transaction has its own epoch.
    fn successor(&self, fresh_id: Option<i64>) -> Result<ProducerIdentity, Refusal> {
        let raised = self.raised();
        if raised.epoch <= EPOCH_MAX {
            return Ok(raised);
        }
        let id = fresh_id.ok_or(Refusal::ProducerIdNeeded)?;
        Ok(ProducerIdentity { id, epoch: 0 })
    }

    fn decide(
        &self,
        outcome: TransactionOutcome,
        producer: ProducerIdentity,
        next: ProducerIdentity,
        now_ms: i64,
    ) -> Self {
        Self {
            producer,
            next: (next != producer).then_some(next),
            status: match outcome {
                TransactionOutcome::Commit => TransactionStatus::PrepareCommit,
                TransactionOutcome::Abort => TransactionStatus::PrepareAbort,
            },
            updated_ms: now_ms,
            renewed_for: None,
            ..self.clone()
        }
    }

    fn with_producer(&self, producer: ProducerIdentity) -> Self {
        let has_new_id = producer.id != self.producer.id;
        Self {
            producer,
            previous_id: if has_new_id {
                Some(self.producer.id)
            } else {
                self.previous_id
            },
            ..self.clone()
        }
    }

    /// Converts the state to its record value.
    pub fn to_value(&self) -> TransactionValue {
        let topics = by_topic(&self.partitions).into_iter();
        let topics = topics.map(|(topic, partition_ids)| PartitionsSchema {
            topic: topic.to_owned(),
            partition_ids,
        });
        TransactionValue {
            producer_id: self.producer.id,
            previous_producer_id: self.previous_id.unwrap_or(-1),
            next_producer_id: self.next.map_or(-1, |next| next.id),
            producer_epoch: self.producer.epoch,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.status.number(),
            // Kafka writes null before the first transaction.
            transaction_partitions: (self.status != TransactionStatus::Empty)
                .then(|| topics.collect()),
            transaction_last_update_timestamp_ms: self.updated_ms,
            transaction_start_timestamp_ms: self.started_ms.unwrap_or(-1),
            client_transaction_version: self.version as i16,
            next_producer_epoch: -1,
        }
    }

    /// Restores the state from its record value. `None` if the status is unknown.
    pub fn from_value(value: TransactionValue) -> Option<Self> {
        let partitions = value.transaction_partitions.unwrap_or_default();
        let partitions = partitions.iter().flat_map(|topic| {
            let name: std::sync::Arc<str> = topic.topic.as_str().into();
            let partitions = topic.partition_ids.iter();
            partitions.map(move |partition| TopicPartition::new(name.clone(), *partition))
        });
        let known = |id: i64| (0 <= id).then_some(id);
        let next = known(value.next_producer_id).map(|id| ProducerIdentity { id, epoch: 0 });
        Some(Self {
            producer: ProducerIdentity {
                id: value.producer_id,
                epoch: value.producer_epoch,
            },
            status: TransactionStatus::from_number(value.transaction_status)?,
            partitions: partitions.collect(),
            timeout_ms: value.transaction_timeout_ms,
            started_ms: known(value.transaction_start_timestamp_ms),
            updated_ms: value.transaction_last_update_timestamp_ms,
            version: if 2 <= value.client_transaction_version {
                TransactionVersion::Newer
            } else {
                TransactionVersion::Older
            },
            next,
            previous_id: known(value.previous_producer_id),
            renewed_for: None,
            opened_ms: None,
        })
    }
}

#[cfg(test)]
#[path = "transaction_tests.rs"]
mod tests;
