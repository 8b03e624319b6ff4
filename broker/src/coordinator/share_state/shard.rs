//! The share partitions of one partition of `__share_group_state`.
//!
//! **Invariants:**
//! - Memory has only committed records. They are applied in the same way as at a load.
//! - A share partition has at most one record in flight, so each decision sees all earlier ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_protocol::{
    ErrorCode,
    records::{BatchRecords, control::TransactionOutcome},
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::{
    operation::Key,
    stored::{Change, Stored},
};
use crate::coordinator::{
    internal_topic::SHARE_STATE_TOPIC,
    load::Load,
    replay::Replay,
    shards::StateShard,
    state_log::{Appending, StateLog},
};
use crate::metadata::MetadataHandle;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct ShareShard {
    partition: i32,
    log: StateLog,
    metadata: MetadataHandle,
    content: Mutex<Content>,
    /// Rings when a record is no longer in flight.
    settled: Notify,
}

/// The part of a shard that its lock protects.
#[derive(Debug, Default)]
pub(super) struct Content {
    phase: Phase,
    in_flight: BTreeSet<Key>,
    pub(super) states: BTreeMap<Key, Stored>,
    /// The offset after the last applied record, which is committed.
    pub(super) applied_end: i64,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    #[default]
    Loading,
    Active,
    Gone,
}

impl Content {
    fn apply(&mut self, key: Key, change: &Change, offset: i64) {
        if let Some(next) = change.apply(self.states.remove(&key), offset) {
            self.states.insert(key, next);
        }
        self.applied_end = offset + 1;
    }
}

impl ShareShard {
    /// A shard that must be loaded.
    pub(super) fn new(partition: i32, log: StateLog, metadata: MetadataHandle) -> Arc<Self> {
        Arc::new(Self {
            partition,
            log,
            metadata,
            content: Mutex::default(),
            settled: Notify::new(),
        })
    }

    /// Locks the shard, if it is loaded and this broker still leads its partition.
    pub(super) fn active(&self) -> Result<MutexGuard<'_, Content>, ErrorCode> {
        let content = self.content.lock();
        match content.phase {
            Phase::Active if self.log.is_led() => Ok(content),
            Phase::Loading => Err(ErrorCode::CoordinatorLoadInProgress),
            Phase::Active | Phase::Gone => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Commits the record that `decide` returns. Dropping the future does not cancel the append.
    pub(super) async fn change(
        self: &Arc<Self>,
        key: &Key,
        decide: impl FnOnce(Option<&Stored>) -> Result<Option<Change>, ErrorCode>,
    ) -> Result<(), ErrorCode> {
        let appending = loop {
            let settled = self.settled.notified();
            {
                let mut content = self.active()?;
                if !content.in_flight.contains(key) {
                    match decide(content.states.get(key))? {
                        Some(change) => break self.append(&mut content, key.clone(), change)?,
                        None => return Ok(()),
                    }
                }
            }
            settled.await;
        };
        let done = appending.done().await;
        done.map_err(|_| ErrorCode::CoordinatorNotAvailable)
    }

    fn append(
        self: &Arc<Self>,
        content: &mut Content,
        key: Key,
        change: Change,
    ) -> Result<Appending, ErrorCode> {
        let record = change.encode(&key).map_err(|_| ErrorCode::InvalidGroupId)?;
        content.in_flight.insert(key.clone());
        let shard = Arc::clone(self);
        Ok(self.log.append_then(vec![record], move |appended| {
            let mut content = shard.content.lock();
            content.in_flight.remove(&key);
            if let Ok(offset) = appended {
                content.apply(key, &change, *offset);
            }
            shard.settled.notify_waiters();
        }))
    }
}

impl StateShard for ShareShard {
    fn log(&self) -> &StateLog {
        &self.log
    }

    fn gone(&self) {
        self.content.lock().phase = Phase::Gone;
        self.settled.notify_waiters();
    }

    fn is_gone(&self) -> bool {
        self.content.lock().phase == Phase::Gone
    }
}

/// Puts records into a shard.
pub(super) struct Loading {
    shard: Arc<ShareShard>,
    broken_records: u64,
}

impl Load for ShareShard {
    const WHAT: &'static str = "states of share groups";
    type Loading = Loading;

    fn partition(&self) -> i32 {
        self.partition
    }

    /// A repeated deletion is confirmed from memory, so memory must not have uncommitted records.
    fn may_begin(&self) -> bool {
        !self.log.has_uncommitted_past()
    }

    fn begin(self: &Arc<Self>) -> Loading {
        self.content.lock().states.clear();
        Loading {
            shard: Arc::clone(self),
            broken_records: 0,
        }
    }

    fn end(self: &Arc<Self>, loading: Loading) -> u64 {
        let mut content = self.content.lock();
        if content.phase == Phase::Loading {
            content.phase = Phase::Active;
        }
        loading.broken_records
    }
}

impl Replay for Loading {
    fn take(&mut self, batch: &BatchRecords, _producer: Option<i64>) -> bool {
        let image = self.shard.metadata.image();
        let own = image
            .topic(SHARE_STATE_TOPIC)
            .map(|it| (it.id, self.shard.partition));
        for record in batch {
            let read = record.ok().and_then(|record| {
                let value = record.value.map(|it| batch.share(it));
                let (key, change) = Change::decode(&batch.share(record.key?), value.as_ref())?;
                Some((key, change, record.offset))
            });
            match read {
                Some((key, change, offset)) => {
                    let content = &mut *self.shard.content.lock();
                    let id = key.id;
                    content.apply(key.clone(), &change, offset);
                    // A restore may have brought back less of the partition than of this state.
                    let limit = own.and_then(|own| {
                        image
                            .tier
                            .restored_limit(own, offset, (id.topic_id, id.partition))
                    });
                    if let Some((limit, stored)) = limit.zip(content.states.get_mut(&key)) {
                        stored.progress.cut(limit);
                    }
                }
                None => self.broken_records += 1,
            }
        }
        !self.shard.is_gone()
    }

    /// No transaction writes to this topic.
    fn end_transaction(&mut self, _producer: i64, _outcome: TransactionOutcome) {}
}
