//! The transactional ids of one partition of `__transaction_state`, behind one lock.
//!
//! The pure [`Transaction`] decides on each event. The shard writes the decision, which takes
//! effect when every in-sync replica of the log has it.
//!
//! **Invariants:**
//! - One change of a transactional id is written at a time; meanwhile others are refused with
//!   [`Refusal::Concurrent`].
//! - The lock is never held across an `.await`.
//! - Every decision in the log is carried out, see [`Executor`].

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use odradek_coordinator::{
    connection_order::{Connection, ConnectionOrder, OldConnection},
    transaction::{Decision, ProducerIdentity, Refusal, Transaction},
};
use odradek_metadata::{MetadataImage, loss::Loss};
use odradek_protocol::{EncodeError, transaction_records};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::{
    coordinator::{
        internal_topic::TRANSACTIONS_TOPIC,
        shards::StateShard,
        state_log::{Appending, StateLog, StateLogError, StateRecord},
    },
    machine::clock::Clock,
};

/// Why a request about a transactional id was refused.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum TransactionError {
    /// Another broker coordinates the transactional id.
    #[error("this broker does not coordinate the transactional id")]
    NotCoordinator,
    /// The shard is still loading.
    #[error("transactions are still being loaded")]
    Loading,
    /// The transaction's state does not allow the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The request may be a delayed one.
    #[error(transparent)]
    OldConnection(#[from] OldConnection),
    /// The append to the log failed or timed out.
    #[error("store the transaction")]
    NotStored(#[from] StateLogError),
    /// The transactional id is empty.
    #[error("the transactional id is empty")]
    EmptyId,
    /// The timeout is not positive, or above `transaction.max.timeout.ms`.
    #[error("the transaction time-out is out of range")]
    InvalidTimeout,
    /// No producer id can be given out at the moment.
    #[error("cannot allocate a producer id")]
    NoProducerId,
}

/// Carries out commit and abort decisions.
pub(super) trait Executor: fmt::Debug + Send + Sync {
    /// Called when the log of `shard` has stored the decision in `transaction`. Must not block or
    /// read the shard's state.
    fn carry_out(
        self: Arc<Self>,
        shard: &Arc<TransactionShard>,
        id: &Arc<str>,
        transaction: &Transaction,
    );

    /// Takes over a decision of an earlier coordinator. Calls [`TransactionShard::store_inherited`]
    /// until that succeeds; the shard then calls [`carry_out`](Self::carry_out). Must not block or
    /// read the shard's state.
    ///
    /// A successful commit proves that this broker is still the coordinator. A deposed
    /// coordinator's marker could end the producer's next transaction.
    fn take_over(self: Arc<Self>, shard: &Arc<TransactionShard>, id: &Arc<str>);
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct TransactionShard {
    /// The partition index in `__transaction_state`.
    partition: i32,
    log: StateLog,
    clock: Clock,
    images: watch::Receiver<Arc<MetadataImage>>,
    executor: Arc<dyn Executor>,
    state: Mutex<ShardState>,
    /// Notified when a change was written, or refused by the log.
    changed: Notify,
    /// Cancelled when the shard is gone.
    ended: CancellationToken,
}

#[derive(Debug)]
struct ShardState {
    phase: Phase,
    /// Sorted, so that a simulation visits the ids in the same order in each run.
    ids: BTreeMap<Arc<str>, Entry>,
    /// The producer ids whose records are from before a loss of the log's end.
    forgotten: BTreeSet<i64>,
    connections: ConnectionOrder,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Loading,
    Active,
    Gone,
}

/// One transactional id.
#[derive(Debug)]
struct Entry {
    /// `None` while its first record is being written.
    transaction: Option<Transaction>,
    /// Whether a change is being written to the log.
    is_changing: bool,
    /// An earlier coordinator has decided the transaction, and this one has not stored that yet.
    is_inherited: bool,
    /// That decision is from before a loss, and its producer id is not replaced yet.
    needs_fresh_id: bool,
}

/// A response that must wait until its change is in the log.
#[derive(Debug)]
#[must_use]
pub(crate) struct Decided<T> {
    answer: T,
    stored: Option<Appending>,
}

impl<T> Decided<T> {
    /// Resolves when the decision is stored. Dropping the future does not cancel the write.
    pub(crate) async fn done(self) -> Result<T, TransactionError> {
        if let Some(stored) = self.stored {
            stored.done().await?;
        }
        Ok(self.answer)
    }
}

impl TransactionShard {
    /// A shard that waits for its log to be replayed.
    pub(super) fn new(
        partition: i32,
        log: StateLog,
        clock: Clock,
        images: watch::Receiver<Arc<MetadataImage>>,
        executor: Arc<dyn Executor>,
    ) -> Arc<Self> {
        let connections = ConnectionOrder::new(log.epoch().0, Instant::now());
        Arc::new(Self {
            images,
            partition,
            log,
            clock,
            executor,
            state: Mutex::new(ShardState {
                phase: Phase::Loading,
                ids: BTreeMap::new(),
                forgotten: BTreeSet::new(),
                connections,
            }),
            changed: Notify::new(),
            ended: CancellationToken::new(),
        })
    }

    /// The partition index in `__transaction_state`.
    pub(super) fn partition(&self) -> i32 {
        self.partition
    }

    /// Cancelled when the shard is gone.
    pub(super) fn ended(&self) -> &CancellationToken {
        &self.ended
    }

    /// The coordinator epoch that is sent to partitions: the leader epoch of the shard's log.
    pub(super) fn coordinator_epoch(&self) -> i32 {
        self.log.epoch().0
    }

    /// Waits until a change was written or refused. Create the future before you read the state.
    pub(super) fn changed(&self) -> impl Future<Output = ()> + '_ {
        self.changed.notified()
    }

    fn active(&self) -> Result<MutexGuard<'_, ShardState>, TransactionError> {
        if !self.log.is_led() {
            return Err(TransactionError::NotCoordinator);
        }
        let state = self.state.lock();
        match state.phase {
            Phase::Active => Ok(state),
            Phase::Loading => Err(TransactionError::Loading),
            Phase::Gone => Err(TransactionError::NotCoordinator),
        }
    }

    /// Calls `look` with the state of a transactional id, or with `None` if the id is unknown.
    pub(super) fn look<T>(
        &self,
        id: &str,
        look: impl FnOnce(Option<&Transaction>) -> T,
    ) -> Result<T, TransactionError> {
        let state = self.active()?;
        let known = state.ids.get(id);
        Ok(look(known.and_then(|entry| entry.transaction.as_ref())))
    }

    /// Calls `condition` for every transactional id, and collects the results that are `Some`.
    pub(super) fn select<T>(
        &self,
        condition: impl Fn(&Arc<str>, &Transaction) -> Option<T>,
    ) -> Result<Vec<T>, TransactionError> {
        let state = self.active()?;
        let known = state.ids.iter();
        let selected = known.filter_map(|(id, entry)| condition(id, entry.transaction.as_ref()?));
        Ok(selected.collect())
    }

    /// Applies an event to a transactional id. `event` gets the current state and the time. Its
    /// decision is enqueued for the log before this returns.
    pub(super) fn decide<T>(
        self: &Arc<Self>,
        id: &str,
        event: impl FnOnce(Option<&Transaction>, i64) -> Result<Decision<T>, Refusal>,
    ) -> Result<Decided<T>, TransactionError> {
        self.decide_for(id, None, event)
    }

    /// Like [`decide`](Self::decide). `sender` is set for a request of the older protocol, which
    /// must not come on an [old connection](odradek_coordinator::connection_order).
    pub(super) fn decide_for<T>(
        self: &Arc<Self>,
        id: &str,
        sender: Option<(ProducerIdentity, Connection)>,
        event: impl FnOnce(Option<&Transaction>, i64) -> Result<Decision<T>, Refusal>,
    ) -> Result<Decided<T>, TransactionError> {
        let mut state = self.active()?;
        let current = state.ids.get(id).and_then(|it| it.transaction.as_ref());
        let current = current.map(|it| it.producer);
        // Any other producer is refused by the event, and learns why.
        if let Some((producer, connection)) = sender.filter(|it| Some(it.0) == current) {
            let connections = &mut state.connections;
            connections.admit(producer, connection, Instant::now())?;
        }
        let known = state.ids.get(id);
        if known.is_some_and(|entry| entry.is_changing) {
            return Err(Refusal::Concurrent.into());
        }
        let transaction = known.and_then(|entry| entry.transaction.as_ref());
        match event(transaction, self.clock.now_ms())? {
            Decision::Answer(answer) => Ok(Decided {
                answer,
                stored: None,
            }),
            Decision::Write(next, answer) => {
                let stored = self.write(&mut state, id, Some(next))?;
                Ok(Decided {
                    answer,
                    stored: Some(stored),
                })
            }
        }
    }

    /// Writes the decision of an earlier coordinator again. Does nothing if it is stored by now, so
    /// that it is carried out only once.
    pub(super) fn store_inherited(
        self: &Arc<Self>,
        id: &str,
    ) -> Result<Decided<()>, TransactionError> {
        let mut state = self.active()?;
        let stored = match state.ids.get(id).filter(|entry| entry.is_inherited) {
            None => None,
            Some(entry) if entry.is_changing => return Err(Refusal::Concurrent.into()),
            Some(entry) => {
                let decided = entry.transaction.clone();
                Some(self.write(&mut state, id, decided)?)
            }
        };
        Ok(Decided { answer: (), stored })
    }

    /// Forgets a transactional id for which `condition` still holds.
    pub(super) fn forget(
        self: &Arc<Self>,
        id: &str,
        condition: impl FnOnce(&Transaction) -> bool,
    ) -> Result<(), TransactionError> {
        let mut state = self.active()?;
        let known = state.ids.get(id).filter(|entry| !entry.is_changing);
        if known
            .and_then(|it| it.transaction.as_ref())
            .is_some_and(condition)
        {
            // No need to wait: if the write fails, the next expiration check retries it.
            drop(self.write(&mut state, id, None)?);
        }
        Ok(())
    }

    /// Puts a change into the log's queue. Called under the lock.
    fn write(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
        mut next: Option<Transaction>,
    ) -> Result<Appending, TransactionError> {
        if let Some(next) = &mut next {
            next.start_timeout(self.clock.monotonic_ms());
        }
        let record = record(id, next.as_ref()).map_err(StateLogError::from)?;
        let id: Arc<str> = match state.ids.get_key_value(id) {
            Some((id, _)) => Arc::clone(id),
            None => id.into(),
        };
        let entry = state.ids.entry(Arc::clone(&id)).or_insert(Entry {
            transaction: None,
            is_changing: false,
            is_inherited: false,
            needs_fresh_id: false,
        });
        entry.is_changing = true;
        let shard = Arc::clone(self);
        Ok(self.log.append_then(vec![record], move |appended| {
            shard.written(&id, next, appended.is_ok());
        }))
    }

    /// Called when the log has stored or refused a change.
    fn written(self: &Arc<Self>, id: &Arc<str>, next: Option<Transaction>, is_stored: bool) {
        let mut state = self.state.lock();
        if let Some(entry) = state.ids.get_mut(id) {
            entry.is_changing = false;
            if is_stored {
                entry.transaction = next;
                entry.is_inherited = false;
            }
            match &entry.transaction {
                None => {
                    state.ids.remove(id);
                }
                Some(transaction) if is_stored => self.carry_out(id, transaction),
                Some(_) => {}
            }
        }
        drop(state);
        self.changed.notify_waiters();
    }

    fn carry_out(self: &Arc<Self>, id: &Arc<str>, transaction: &Transaction) {
        if transaction.decision().is_some() {
            Arc::clone(&self.executor).carry_out(self, id, transaction);
        }
    }

    /// Proves that this broker is still the coordinator, with a tombstone that deletes nothing.
    pub(super) async fn commit_nothing(&self) -> Result<(), StateLogError> {
        self.log.append(vec![record("", None)?]).await
    }

    /// Removes the records of a failed load from memory.
    pub(super) fn forget_all(&self) {
        self.state.lock().ids.clear();
    }

    /// The last time that the shard's log lost its end, or may have.
    pub(super) fn last_loss(&self) -> Option<Loss> {
        let image = self.images.borrow();
        let partition = image.topic(TRANSACTIONS_TOPIC)?.partition(self.partition)?;
        partition.last_lost_end().cloned()
    }

    /// Whether the log has records of this producer id that count for nothing after a loss.
    pub(super) fn has_forgotten(&self, producer_id: i64) -> bool {
        self.state.lock().forgotten.contains(&producer_id)
    }

    /// Whether [`replace_producer_id`](Self::replace_producer_id) must come before
    /// [`store_inherited`](Self::store_inherited).
    pub(super) fn needs_fresh_id(&self, id: &str) -> bool {
        self.state
            .lock()
            .ids
            .get(id)
            .is_some_and(|it| it.needs_fresh_id)
    }

    /// See [`Transaction::continue_with`].
    pub(super) fn replace_producer_id(&self, id: &str, fresh_id: i64) {
        if let Some(entry) = self.state.lock().ids.get_mut(id)
            && let Some(transaction) = &mut entry.transaction
        {
            transaction.continue_with(fresh_id);
            entry.needs_fresh_id = false;
        }
    }

    /// Restores a transactional id from its record; a tombstone removes it. So does a record that
    /// `precedes_loss`, unless it [outlives](Transaction::outlives_loss) that. Returns `false` if
    /// the shard is gone.
    pub(super) fn restore(
        &self,
        id: &str,
        transaction: Option<Transaction>,
        precedes_loss: bool,
    ) -> bool {
        let mut state = self.state.lock();
        if state.phase != Phase::Loading {
            return false;
        }
        let forgotten = transaction.as_ref().filter(|_| precedes_loss);
        state.forgotten.extend(forgotten.map(|it| it.producer.id));
        match transaction.filter(|it| !precedes_loss || it.outlives_loss()) {
            Some(transaction) => {
                let entry = Entry {
                    needs_fresh_id: precedes_loss,
                    is_inherited: transaction.decision().is_some(),
                    transaction: Some(transaction),
                    is_changing: false,
                };
                state.ids.insert(id.into(), entry);
            }
            None => {
                state.ids.remove(id);
            }
        }
        true
    }

    /// Ends the replay: the shard now serves requests, and takes over the decisions of the previous
    /// coordinator.
    pub(super) fn loaded(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if state.phase != Phase::Loading {
            return;
        }
        state.phase = Phase::Active;
        let now_ms = self.clock.now_for_expiry();
        let monotonic_ms = self.clock.monotonic_ms();
        for (id, entry) in &mut state.ids {
            if let Some(transaction) = &mut entry.transaction {
                // Only the wall clock knows the age. If it is in doubt, or behind the clock of the
                // previous coordinator, the timeout begins again.
                let times = now_ms.zip(transaction.started_ms);
                let age_ms = times.map_or(0, |(now_ms, started_ms)| now_ms - started_ms);
                transaction.start_timeout(monotonic_ms - age_ms.max(0));
            }
            if entry.is_inherited {
                Arc::clone(&self.executor).take_over(self, id);
            }
        }
    }
}

impl StateShard for TransactionShard {
    fn log(&self) -> &StateLog {
        &self.log
    }

    fn gone(&self) {
        let mut state = self.state.lock();
        state.phase = Phase::Gone;
        state.ids.clear();
        drop(state);
        self.ended.cancel();
        self.changed.notify_waiters();
    }

    fn is_gone(&self) -> bool {
        self.state.lock().phase == Phase::Gone
    }
}

/// Builds the record of a transactional id, or a tombstone if `transaction` is `None`.
fn record(id: &str, transaction: Option<&Transaction>) -> Result<StateRecord, EncodeError> {
    let value = transaction.map(|it| it.to_value().encode()).transpose()?;
    Ok(StateRecord {
        key: transaction_records::encode_key(id)?,
        value,
    })
}
