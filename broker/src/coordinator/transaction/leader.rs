//! The partition leader's part in ending a transaction: it appends a marker after the transaction's
//! records, so that readers see the outcome.
//!
//! In a partition of `__consumer_offsets`, the marker also applies or drops the transaction's
//! pending offsets.
//!
//! **Invariants:**
//! - A transaction that was open when the log lost its end gets its own outcome. Its marker may be
//!   among the lost records, and the next marker may belong to a later transaction. So that marker
//!   must name it, or wait until [`orphans`](super::orphans) has found the outcome.
//! - In the older protocol, a marker counts only if its coordinator cannot have repeated it
//!   elsewhere: on a newer connection, or at an earlier leader. It could end the next transaction.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_coordinator::{
    connection_order::{Connection, OldConnection},
    group::GroupError,
    latest::Latest,
    transaction::{ProducerIdentity, TransactionVersion},
};
use odradek_protocol::{
    LeaderEpoch, TopicPartition,
    records::{
        BatchBuilder,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};
use odradek_storage::{
    append::{Admission, AppendRequest},
    error::AppendError as LogAppendError,
    producer_state::{ProducerSummary, TransactionError as LogTransactionError},
};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use crate::{
    coordinator::{
        Coordinator,
        internal_topic::OFFSETS_TOPIC,
        state_log::{Appending, Marker, StateLogError},
    },
    machine::clock::Clock,
    metadata::MetadataHandle,
    replica::{AppendError, AppendReply, InLog, Partition, PartitionError, Replicas, RequiredAcks},
};

/// How long a marker may take to reach every in-sync replica. Then the coordinator is told to
/// retry, and the retry waits for the same marker: a new one would take as long again.
const COMMIT_TIME_MAX: Duration = Duration::from_secs(5);

/// The end of a transaction, as sent by its coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EndOfTransaction {
    pub(crate) producer: ProducerIdentity,
    pub(crate) outcome: TransactionOutcome,
    /// The leader epoch of the coordinator's log.
    pub(crate) coordinator_epoch: i32,
    pub(crate) version: TransactionVersion,
    /// The header that names the transaction, or nothing.
    pub(crate) participants: Bytes,
}

/// Why a marker was not written, or not on every in-sync replica.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum MarkerError {
    /// This broker does not lead the partition.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The log refused the marker.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The group coordinator does not have this partition's offsets, or is still loading them.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The groups' state log refused the marker.
    #[error(transparent)]
    StateLog(#[from] StateLogError),
    /// The marker did not reach enough replicas in time.
    #[error("the marker was not committed in time")]
    TimedOut,
}

impl MarkerError {
    /// The log's transaction error, if that is why it refused the marker.
    pub(crate) fn refusal(&self) -> Option<&LogTransactionError> {
        match self {
            Self::Append(AppendError::Log(LogAppendError::Transaction(refusal)))
            | Self::StateLog(StateLogError::Append(AppendError::Log(
                LogAppendError::Transaction(refusal),
            ))) => Some(refusal),
            _ => None,
        }
    }
}

/// A transaction that is open in a partition, in one leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OpenTransaction {
    topic_id: Uuid,
    index: i32,
    leader_epoch: LeaderEpoch,
    first_offset: Option<i64>,
}

impl OpenTransaction {
    pub(super) fn of(partition: &Partition, producer: &ProducerSummary) -> Self {
        Self {
            topic_id: partition.identity().topic_id,
            index: partition.index(),
            leader_epoch: partition.leader_epoch(),
            first_offset: producer.transaction_start,
        }
    }
}

/// Writes markers into the partitions that this broker leads.
#[derive(Debug, Clone)]
pub(crate) struct MarkerWriter {
    pub(crate) metadata: MetadataHandle,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) groups: Arc<Coordinator>,
    pub(crate) clock: Clock,
    /// The outcomes that [`orphans`](super::orphans) has found.
    pub(super) outcomes: Arc<Mutex<BTreeMap<OpenTransaction, TransactionOutcome>>>,
    pub(super) overdue: Arc<Mutex<OverdueMarkers>>,
    /// The time of the last abort marker of the older protocol, by partition, producer and epoch.
    pub(super) aborts: Arc<Mutex<Latest<Instant>>>,
    /// The newest connection that has brought a marker, by partition and producer id.
    pub(super) senders: Arc<Mutex<Latest<Connection>>>,
    /// The newest connection that has brought a batch of the older protocol, by producer id.
    pub(super) producers: Arc<Mutex<Latest<Connection>>>,
}

/// The markers that are in a log, and were not committed in time, by partition and producer id.
pub(super) type OverdueMarkers = BTreeMap<(TopicPartition, i64), (EndOfTransaction, InLog)>;

impl MarkerWriter {
    /// Enqueues a marker before it returns, and resolves when every in-sync replica has it.
    /// Dropping the future does not cancel the write.
    pub(crate) fn write(
        &self,
        partition: &TopicPartition,
        end: &EndOfTransaction,
    ) -> impl Future<Output = Result<(), MarkerError>> + Send + use<> {
        self.finish(partition, end, self.begin(partition, end))
    }

    /// Like [`write`](Self::write). `sender` is set if the marker comes from another broker.
    pub(crate) fn write_from(
        &self,
        sender: Option<Connection>,
        partition: &TopicPartition,
        end: &EndOfTransaction,
    ) -> Result<impl Future<Output = Result<(), MarkerError>> + Send + use<>, OldConnection> {
        let enqueued = match sender.filter(|_| end.version == TransactionVersion::Older) {
            Some(sender) => self.begin_in_order(sender, partition, end)?,
            None => self.begin(partition, end),
        };
        Ok(self.finish(partition, end, enqueued))
    }

    /// When this leader last enqueued an abort marker after which the producer keeps its epoch. The
    /// time is set before the marker is in the log.
    pub(crate) fn aborted_at(
        &self,
        partition: &TopicPartition,
        producer: ProducerIdentity,
    ) -> Option<Instant> {
        self.aborts
            .lock()
            .get((partition, producer.id, producer.epoch))
    }

    /// Notes that a producer writes on `connection`. Returns when it opened a newer one, if it has.
    pub(crate) fn replaced_at(&self, connection: Connection, producer_id: i64) -> Option<Instant> {
        let mut producers = self.producers.lock();
        producers.note(producer_id, connection);
        let newer = producers.get(producer_id).filter(|it| connection < *it);
        newer.map(|it| it.opened_at)
    }

    fn begin_in_order(
        &self,
        sender: Connection,
        at: &TopicPartition,
        end: &EndOfTransaction,
    ) -> Result<Enqueued, OldConnection> {
        let elected_at = match self.replicas.partition(&at.topic, at.partition) {
            Ok(partition) => partition.elected_at(),
            Err(error) => return Ok(Enqueued::OfClients(Err(error))),
        };
        let key = (at, end.producer.id);
        // Held until the marker is enqueued, so that its repetition cannot overtake it.
        let mut senders = self.senders.lock();
        if Some(sender) < senders.get(key) || Some(sender.opened_at) < elected_at {
            return Err(OldConnection);
        }
        senders.note(key, sender);
        Ok(self.begin(at, end))
    }

    fn begin(&self, partition: &TopicPartition, end: &EndOfTransaction) -> Enqueued {
        match self.checked(partition, end) {
            Ok(checked) => self
                .earlier_attempt(&(partition.clone(), end.producer.id), end)
                .unwrap_or_else(|| self.enqueue_marker(partition, &checked)),
            Err(error) => Enqueued::OfClients(Err(error)),
        }
    }

    fn finish(
        &self,
        partition: &TopicPartition,
        end: &EndOfTransaction,
        enqueued: Enqueued,
    ) -> impl Future<Output = Result<(), MarkerError>> + Send + use<> {
        let key = (partition.clone(), end.producer.id);
        let overdue = Arc::clone(&self.overdue);
        let end = end.clone();
        enqueued.done(move |in_log| drop(overdue.lock().insert(key, (end, in_log))))
    }

    /// The same marker, if this leader has it in its log, and no transaction has begun after it.
    fn earlier_attempt(
        &self,
        key: &(TopicPartition, i64),
        end: &EndOfTransaction,
    ) -> Option<Enqueued> {
        let (earlier, in_log) = self.overdue.lock().remove(key)?;
        let partition = self
            .replicas
            .partition(&key.0.topic, key.0.partition)
            .ok()?;
        let mut open = partition.view().open_transactions().into_iter();
        let is_same = earlier == *end
            && in_log.epoch == partition.leader_epoch()
            && in_log.appended.last_offset < partition.view().log_end_offset()
            && !open.any(|it| it.producer_id == end.producer.id);
        is_same.then_some(Enqueued::InLog(partition, in_log))
    }

    /// The open transaction of this producer, if it may have begun before the log lost its end. It
    /// takes no further records.
    pub(crate) fn doubtful(
        &self,
        partition: &Partition,
        producer_id: i64,
    ) -> Option<ProducerSummary> {
        let image = self.metadata.image();
        let topic = image.topic_by_id(partition.identity().topic_id)?;
        let loss = topic.partition(partition.index())?.last_lost_end()?;
        let mut open = partition.view().open_transactions().into_iter();
        let open = open.find(|it| it.producer_id == producer_id)?;
        loss.follows(open.transaction_start?).then_some(open)
    }

    /// `end`, with the outcome of the transaction that it will end. The coordinator must try again
    /// while that is unknown.
    fn checked(
        &self,
        at: &TopicPartition,
        end: &EndOfTransaction,
    ) -> Result<EndOfTransaction, PartitionError> {
        let image = self.metadata.image();
        let mut end = end.clone();
        let known = image
            .topic(&at.topic)
            .and_then(|it| it.partition(at.partition));
        let Some(loss) = known.and_then(|it| it.last_lost_end()) else {
            return Ok(end);
        };
        let partition = self.replicas.partition(&at.topic, at.partition)?;
        if !loss.is_settled() {
            return Err(PartitionError::NotLeader);
        }
        // Only the newer protocol gives each transaction an epoch of its own.
        let is_named = |open: &ProducerSummary| {
            end.version == TransactionVersion::Newer
                && open.epoch.checked_add(1) == Some(end.producer.epoch)
        };
        let doubtful = self.doubtful(&partition, end.producer.id);
        if let Some(open) = doubtful.filter(|it| !is_named(it)) {
            let open = OpenTransaction::of(&partition, &open);
            let outcome = self.outcomes.lock().get(&open).copied();
            let outcome = outcome.ok_or(PartitionError::NotLeader)?;
            if outcome != end.outcome {
                end.outcome = outcome;
                end.participants = Bytes::new();
            }
        }
        Ok(end)
    }

    fn enqueue_marker(&self, partition: &TopicPartition, end: &EndOfTransaction) -> Enqueued {
        let EndOfTransaction {
            producer,
            outcome,
            coordinator_epoch,
            version,
            ref participants,
        } = *end;
        if outcome == TransactionOutcome::Abort && version == TransactionVersion::Older {
            let key = (partition, producer.id, producer.epoch);
            self.aborts.lock().note(key, Instant::now());
        }
        let marker = EndTransactionMarker {
            outcome,
            coordinator_epoch,
        };
        let now_ms = self.clock.now_ms();
        let marker = Marker {
            batch: BatchBuilder::end_transaction_of(
                producer.id,
                producer.epoch,
                marker,
                now_ms,
                participants,
            ),
            raises_epoch: version == TransactionVersion::Newer,
        };
        if &*partition.topic == OFFSETS_TOPIC {
            let index = partition.partition;
            let ending = self
                .groups
                .end_transaction(index, producer.id, outcome, marker);
            Enqueued::OfGroups(ending)
        } else {
            Enqueued::OfClients(self.enqueue(partition, marker))
        }
    }

    fn enqueue(
        &self,
        partition: &TopicPartition,
        marker: Marker,
    ) -> Result<(Arc<Partition>, AppendReply), PartitionError> {
        let TopicPartition { topic, partition } = partition;
        let partition = self.replicas.partition(topic, *partition)?;
        let request = AppendRequest {
            admission: Admission::Marker {
                raises_epoch: marker.raises_epoch,
            },
            ..AppendRequest::new(marker.batch.build().to_bytes())
        };
        let reply = partition.enqueue_append(request, RequiredAcks::All);
        Ok((partition, reply))
    }
}

/// A marker that is being written.
enum Enqueued {
    OfClients(Result<(Arc<Partition>, AppendReply), PartitionError>),
    OfGroups(Result<Appending, GroupError>),
    InLog(Arc<Partition>, InLog),
}

impl Enqueued {
    async fn done(self, note_overdue: impl FnOnce(InLog)) -> Result<(), MarkerError> {
        let (partition, in_log) = match self {
            Self::OfGroups(ending) => return Ok(ending?.done().await?),
            Self::OfClients(enqueued) => {
                let (partition, reply) = enqueued?;
                (partition, reply.await.map_err(|_| AppendError::Stopping)??)
            }
            Self::InLog(partition, in_log) => (partition, in_log),
        };
        let Some(committed) = partition.committed(&in_log) else {
            return Ok(());
        };
        match timeout(COMMIT_TIME_MAX, committed).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(AppendError::NotLeader.into()),
            Err(_) => {
                note_overdue(in_log);
                Err(MarkerError::TimedOut)
            }
        }
    }
}
