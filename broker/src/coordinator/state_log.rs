//! Ordered appends to one partition of an internal topic, which stores a coordinator's state.
//!
//! The log is read once, at the start: see [`replay`](super::replay). Appends go through the
//! partition's own queue, so many callers share one write (group commit).
//!
//! **Invariants:**
//! - Appends made one after the other, for example under the shard's lock, are in the log in that
//!   order. Their callbacks ([`StateLog::append_then`]) run in that order too.
//! - Each callback runs exactly once, even if the caller no longer waits. So the state in memory
//!   never misses a change that is in the log.
//! - One append is one batch, so its records are replayed together or not at all.
//! - Appends succeed only in the leader epoch for which the log was created. In a later epoch the
//!   coordinator would not know the records of other leaders.
//!
//! This module does not interpret the records.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_coordinator::group::{GroupError, WriteFailure};
use odradek_protocol::{
    EncodeError, LeaderEpoch,
    records::{BatchBuilder, Compression},
};
use odradek_replication::{Purpose, Unserved};
use odradek_storage::{
    append::{Admission, AppendRequest},
    error::AppendError as LogAppendError,
    producer_state::Confirmation,
};
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::timeout};

use crate::{
    machine::clock::Clock,
    replica::{AppendError, AppendReply, Partition, PartitionError, Replicas, RequiredAcks},
};

/// A record to append. Without a value it is a tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StateRecord {
    pub(crate) key: Bytes,
    pub(crate) value: Option<Bytes>,
}

/// Which topic a state log belongs to, and how it is written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StateTopic {
    /// The topic's name.
    pub(crate) name: &'static str,
    /// How batches are compressed.
    pub(crate) compression: Compression,
    /// How long a caller waits for an append.
    pub(crate) append_timeout: Duration,
}

/// The transaction of some records. They take effect when it commits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InTransaction {
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    /// From the transaction's coordinator; `None` if the transaction is open in the log already.
    pub(crate) confirmation: Option<Confirmation>,
}

/// The end of a transaction, to be written into the log.
#[derive(Debug, Clone)]
pub(crate) struct Marker {
    /// The control batch.
    pub(crate) batch: BatchBuilder,
    /// See [`Admission::Marker`].
    pub(crate) raises_epoch: bool,
}

/// Why an append failed, or has an unknown result.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum StateLogError {
    /// This broker does not lead the partition.
    #[error("this broker cannot write the state log")]
    Partition(#[from] PartitionError),
    /// The log refused the append.
    #[error("append to the state log")]
    Append(#[from] AppendError),
    /// A record cannot be written: one of its strings is too long.
    #[error("encode a record for the state log")]
    Encode(#[from] EncodeError),
    /// The append timed out. It may still succeed.
    #[error("the write to the state log timed out")]
    TimedOut,
    /// The broker is stopping, or the append panicked.
    #[error("the broker is stopping")]
    Stopping,
}

impl From<StateLogError> for GroupError {
    fn from(error: StateLogError) -> Self {
        Self::NotStored(error.failure())
    }
}

impl StateLogError {
    /// The meaning of this error for a client.
    pub(crate) fn failure(&self) -> WriteFailure {
        match self {
            _ if self.is_too_large() => WriteFailure::TooLarge,
            Self::Partition(PartitionError::NotLeader | PartitionError::StorageOffline)
            | Self::Append(
                AppendError::Log(LogAppendError::Io(_) | LogAppendError::Offline)
                | AppendError::NotLeader
                | AppendError::Stopping,
            )
            | Self::Stopping => WriteFailure::Deposed,
            _ => WriteFailure::Unavailable,
        }
    }

    /// Whether the records do not fit into one batch of the topic.
    pub(crate) fn is_too_large(&self) -> bool {
        use LogAppendError::{RecordListTooLarge, RecordTooLarge};
        matches!(
            self,
            Self::Encode(_)
                | Self::Append(AppendError::Log(
                    RecordTooLarge { .. } | RecordListTooLarge { .. }
                ))
        )
    }
}

/// The offset of an append's first record.
pub(crate) type Appended = Result<i64, StateLogError>;

/// See the module's documentation. Clones are the same log.
#[derive(Debug, Clone)]
pub(crate) struct StateLog {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    replicas: Arc<Replicas>,
    clock: Clock,
    topic: StateTopic,
    /// The partition index.
    partition: i32,
    /// The leader epoch in which the coordinator's state is complete.
    epoch: LeaderEpoch,
    pending: Mutex<Pending>,
}

/// The appends that are not finished, in their order.
#[derive(Debug, Default)]
struct Pending {
    appends: VecDeque<PendingAppend>,
    /// Whether a task is finishing the appends. That task also sees appends that are pushed later.
    finishing: bool,
}

struct PendingAppend {
    enqueued: Result<(Arc<Partition>, AppendReply), StateLogError>,
    then: Box<dyn FnOnce(Appended) + Send>,
}

impl StateLog {
    /// The state log in that partition. It works while this broker leads the partition in `epoch`.
    pub(crate) fn new(
        replicas: Arc<Replicas>,
        clock: Clock,
        topic: StateTopic,
        partition: i32,
        epoch: LeaderEpoch,
    ) -> Self {
        Self {
            shared: Arc::new(Shared {
                replicas,
                clock,
                topic,
                partition,
                epoch,
                pending: Mutex::default(),
            }),
        }
    }

    /// The leader epoch for which the log was created.
    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.shared.epoch
    }

    /// Whether this broker still leads the partition in the log's epoch.
    pub(super) fn is_led(&self) -> bool {
        match self.shared.partition() {
            Ok(partition) => partition.leads_in() == Some(self.shared.epoch),
            // The next append reports the storage error.
            Err(error) => error == PartitionError::StorageOffline,
        }
    }

    /// Whether another replica or the bucket may have committed records that this log lacks.
    pub(super) fn is_unconfirmed(&self) -> bool {
        let shared = &self.shared;
        let replica = shared.replicas.replica(shared.topic.name, shared.partition);
        let refusal = replica
            .ok()
            .and_then(|it| it.serves(Purpose::Coordinator).err());
        // The replay reports that another broker leads.
        refusal.is_some_and(|it| it != Unserved::NotLeader)
    }

    /// Whether records of earlier leader epochs may still be added to the log, or lost from it.
    pub(super) fn has_uncommitted_past(&self) -> bool {
        match self.shared.partition() {
            Ok(partition) => {
                partition.serves(Purpose::Coordinator).is_err()
                    || partition.latest_offset().is_none()
            }
            // The replay reports the error.
            Err(_) => false,
        }
    }

    /// Whether the next leader may have older records that this log lacks, unless this leader first
    /// commits one of its own.
    pub(super) fn may_be_disputed(&self) -> bool {
        self.shared.partition().is_ok_and(|partition| {
            partition.state(|state| {
                state
                    .leading()
                    .is_some_and(|it| it.may_be_disputed(state.high_watermark()))
            })
        })
    }

    /// Appends the records and resolves when every in-sync replica has them. They are enqueued
    /// before this returns, so dropping the future does not cancel the append.
    pub(crate) fn append(
        &self,
        records: Vec<StateRecord>,
    ) -> impl Future<Output = Result<(), StateLogError>> + Send + use<> {
        self.append_then(records, |_| ()).done()
    }

    /// Appends the records and calls `then` with the result, when every in-sync replica has them or
    /// the append has failed. They are enqueued before this returns. `then` may take the shard's
    /// lock, and must not block otherwise.
    pub(crate) fn append_then(
        &self,
        records: Vec<StateRecord>,
        then: impl FnOnce(&Appended) + Send + 'static,
    ) -> Appending {
        self.append_encoded_then(Ok(records), then)
    }

    /// Like `append_then`. Records that could not be encoded fail like any other append.
    pub(crate) fn append_encoded_then(
        &self,
        records: Result<Vec<StateRecord>, EncodeError>,
        then: impl FnOnce(&Appended) + Send + 'static,
    ) -> Appending {
        let batch = records.map(|records| self.shared.batch(records));
        self.enqueue_then(batch, Admission::AsItSays, then)
    }

    /// Like `append_then`, for records that take effect when a transaction commits.
    pub(crate) fn stage_then(
        &self,
        records: Vec<StateRecord>,
        transaction: InTransaction,
        then: impl FnOnce(&Appended) + Send + 'static,
    ) -> Appending {
        let InTransaction {
            producer_id,
            producer_epoch,
            confirmation,
        } = transaction;
        // Kafka's coordinators use base sequence 0 in every batch.
        let batch = self
            .shared
            .batch(records)
            .producer(producer_id, producer_epoch, 0)
            .transactional();
        self.enqueue_then(Ok(batch), Admission::Staged(confirmation), then)
    }

    /// Like `append_then`, for a transaction marker.
    pub(crate) fn mark_then(
        &self,
        marker: Marker,
        then: impl FnOnce(&Appended) + Send + 'static,
    ) -> Appending {
        let Marker {
            batch,
            raises_epoch,
        } = marker;
        self.enqueue_then(Ok(batch), Admission::Marker { raises_epoch }, then)
    }

    fn enqueue_then(
        &self,
        batch: Result<BatchBuilder, EncodeError>,
        admission: Admission,
        then: impl FnOnce(&Appended) + Send + 'static,
    ) -> Appending {
        let (done, outcome) = oneshot::channel();
        self.enqueue(batch, admission, move |appended| {
            then(&appended);
            // The caller may have stopped waiting.
            let _ = done.send(appended);
        });
        Appending {
            outcome,
            timeout: self.shared.topic.append_timeout,
        }
    }

    /// The underlying partition, for reading.
    pub(super) fn led_partition(&self) -> Result<Arc<Partition>, PartitionError> {
        self.shared.partition()
    }

    fn enqueue(
        &self,
        batch: Result<BatchBuilder, EncodeError>,
        admission: Admission,
        then: impl FnOnce(Appended) + Send + 'static,
    ) {
        let shared = &self.shared;
        // Held while enqueueing: both queues have the same order.
        let mut pending = shared.pending.lock();
        pending.appends.push_back(PendingAppend {
            enqueued: shared.enqueue(batch, admission),
            then: Box::new(then),
        });
        if !std::mem::replace(&mut pending.finishing, true) {
            // A runtime that is ending drops the task at once, and the drop takes the lock.
            drop(pending);
            tokio::spawn(finish_all(Finisher(Some(Arc::clone(shared)))));
        }
    }
}

/// A handle to wait for an append. Dropping it does not cancel the append.
#[derive(Debug)]
pub(crate) struct Appending {
    outcome: oneshot::Receiver<Appended>,
    timeout: Duration,
}

impl Appending {
    /// Resolves after the append's callback has run, or at the timeout.
    pub(crate) async fn done(self) -> Result<(), StateLogError> {
        match timeout(self.timeout, self.outcome).await {
            Ok(Ok(appended)) => appended.map(|_offset| ()),
            Ok(Err(_)) => Err(StateLogError::Stopping),
            Err(_) => Err(StateLogError::TimedOut),
        }
    }
}

impl Shared {
    fn partition(&self) -> Result<Arc<Partition>, PartitionError> {
        self.replicas.partition(self.topic.name, self.partition)
    }

    fn batch(&self, records: Vec<StateRecord>) -> BatchBuilder {
        let now_ms = self.clock.now_ms();
        let empty = BatchBuilder::new().compression(self.topic.compression);
        let records = records.into_iter();
        records.fold(empty, |batch, StateRecord { key, value }| {
            batch.record(now_ms, Some(&key), value.as_deref())
        })
    }

    fn enqueue(
        &self,
        batch: Result<BatchBuilder, EncodeError>,
        admission: Admission,
    ) -> Result<(Arc<Partition>, AppendReply), StateLogError> {
        let partition = self.partition()?;
        let request = AppendRequest {
            admission,
            ..AppendRequest::new(batch?.build().to_bytes())
        };
        let reply = partition.enqueue_append_in(self.epoch, request, RequiredAcks::All);
        Ok((partition, reply))
    }
}

/// Drops the pending appends if their task is dropped before its end. They hold their shard, which
/// holds the log, so nothing else would free them.
struct Finisher(Option<Arc<Shared>>);

impl Drop for Finisher {
    fn drop(&mut self) {
        if let Some(log) = &self.0 {
            let abandoned = std::mem::take(&mut log.pending.lock().appends);
            drop(abandoned);
        }
    }
}

/// Finishes append after append until there are none.
async fn finish_all(mut finisher: Finisher) {
    while let Some(log) = &finisher.0 {
        let next = {
            let mut pending = log.pending.lock();
            let next = pending.appends.pop_front();
            pending.finishing = next.is_some();
            next
        };
        let Some(PendingAppend { enqueued, then }) = next else {
            // Later appends belong to the next task.
            finisher.0 = None;
            return;
        };
        then(wait_until_committed(enqueued).await);
    }
}

async fn wait_until_committed(
    enqueued: Result<(Arc<Partition>, AppendReply), StateLogError>,
) -> Appended {
    let (partition, reply) = enqueued?;
    let in_log = reply.await.map_err(|_| StateLogError::Stopping)??;
    if let Some(committed) = partition.committed(&in_log) {
        // Fails if the leader epoch has ended: the new leader may not have the records.
        committed.await.map_err(|_| AppendError::NotLeader)?;
    }
    Ok(in_log.appended.base_offset)
}

impl std::fmt::Debug for PendingAppend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PendingAppend").finish_non_exhaustive()
    }
}

#[cfg(test)]
#[path = "state_log_tests.rs"]
mod tests;
