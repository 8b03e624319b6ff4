//! One session's use of one share partition: acquires and acknowledges records.
//!
//! **Invariants:**
//! - A new seat gets records only after the coordinator has confirmed the state again. Offsets are
//!   reset only in an empty group, so no later member sees the old state.
//! - Records are locked after their batches were found, so a failed read locks nothing.
//! - Dropping a seat releases its records, unless the broker stops.

use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering},
};

use odradek_coordinator::share_partition::{
    Attempt, Holder,
    acquire::{Claim, Room},
    settle::AcknowledgeType,
};
use odradek_protocol::messages::share_fetch::AcquiredRecords;
use odradek_storage::read::LogSlice;

use super::{
    error::ShareError,
    queue::{LEASE_MS, Queue},
    scan::{first_damage, readable_bytes},
};

/// The most scans in one attempt, so that many delayed batches do not hold a response back.
const SCANS_MAX: usize = 64;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Seat {
    pub(super) queue: Arc<Queue>,
    holder: Holder,
    /// The number of the write that confirms the state for this seat.
    first_write: u64,
}

/// The records of one partition in a response.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    pub(crate) acquired: Vec<AcquiredRecords>,
    /// The batches of the acquired offsets.
    pub(crate) slices: Vec<LogSlice>,
}

impl Seat {
    /// Fails if the share partition has ended.
    pub(super) fn new(queue: &Arc<Queue>, holder: Holder) -> Result<Self, ShareError> {
        let mut inner = queue.inner.lock();
        queue.check()?;
        inner.seats += 1;
        let first_write = queue.need_write(&mut inner);
        Ok(Self {
            queue: Arc::clone(queue),
            holder,
            first_write,
        })
    }

    /// `None` without locks. The locks of a share partition end with it.
    pub(super) fn attempt(&self) -> Option<Attempt> {
        let attempt = self.queue.inner.lock().records.attempt_of(self.holder);
        attempt.filter(|_| self.queue.check().is_ok())
    }

    /// Applies verdicts, and waits until they are stored. If the future is dropped, they may still
    /// take effect.
    pub(super) async fn acknowledge(
        &self,
        verdicts: &[(Range<i64>, AcknowledgeType)],
    ) -> Result<(), ShareError> {
        let queue = &self.queue;
        if queue.check()?.written < self.first_write {
            queue.written(self.first_write).await?;
        }
        self.rule_out_damage(verdicts).await?;
        let write = queue.change(|inner, now| {
            let applied = inner
                .records
                .acknowledge(self.holder, verdicts, &inner.rules, now);
            applied.map(|()| queue.need_write(inner))
        })?;
        queue.offer();
        queue.written(write).await
    }

    /// A client releases or rejects a batch whose checksum is wrong. If another replica can replace
    /// the batch, the queue ends, so that this delivery does not count.
    async fn rule_out_damage(
        &self,
        verdicts: &[(Range<i64>, AcknowledgeType)],
    ) -> Result<(), ShareError> {
        let queue = &self.queue;
        let failed = verdicts.iter().filter(|(offsets, verdict)| {
            matches!(verdict, AcknowledgeType::Release | AcknowledgeType::Reject)
                && queue.inner.lock().records.is_held(self.holder, offsets)
        });
        let failed: Vec<_> = failed.map(|(offsets, _)| offsets.clone()).collect();
        if failed.is_empty() || queue.partition.is_alone_in_sync() {
            return Ok(());
        }
        let view = queue.partition.view().clone();
        let found = queue.parts.disk.run(move || first_damage(&view, &failed));
        if let Ok(Some(offset)) = found.await {
            queue.partition.scrub().examine(offset);
            queue.end(ShareError::Unreadable);
        }
        queue.check().map(drop)
    }

    /// An estimate of the bytes that [`acquire`](Self::acquire) would find.
    pub(super) fn available_bytes(&self) -> u32 {
        let hides_aborted = self.queue.inner.lock().hides_aborted;
        let bytes = |from| readable_bytes(&self.queue.partition, from, hides_aborted);
        self.first_available(0).map_or(0, bytes)
    }

    /// Acquires the records that are available now. If the future is dropped, records may stay
    /// locked until the seat is dropped.
    pub(super) async fn acquire(&self, room: &mut Room) -> Result<Delivery, ShareError> {
        let queue = &self.queue;
        let mut claim = Claim::new(self.holder, *room);
        let mut slices = Vec::new();
        let mut scans = 0..SCANS_MAX;
        while !claim.room.is_full()
            && let Some(from) = self.first_available(claim.next_offset)
        {
            if scans.next().is_none() {
                queue.offer();
                break;
            }
            let scan = match queue.scan(from).await {
                Ok(Some(scan)) if queue.check().is_ok() => scan,
                Err(error) if slices.is_empty() => return Err(error),
                _ => break,
            };
            claim.next_offset = from;
            let batches = scan.batches_from(from);
            let sent = queue.change(|inner, now| {
                // The log may have forgotten the aborted transactions of records deleted meanwhile.
                inner.records.skip(&(0..queue.partition.log_start()));
                inner
                    .records
                    .acquire(&mut claim, batches, &inner.rules, now)
            });
            for batch in sent {
                scan.send(batch, &mut slices);
            }
        }
        let repeated = claim.acquired.iter().filter(|it| 1 < it.delivery_count);
        let repeated = repeated.map(|it| it.last_offset.abs_diff(it.first_offset) + 1);
        queue
            .parts
            .metrics
            .share_redeliveries
            .inc_by(repeated.sum());
        let bytes = slices.iter().map(|it| u64::from(it.len)).sum();
        queue.partition.count_fetched(bytes);
        *room = claim.room;
        Ok(Delivery {
            acquired: claim.acquired,
            slices,
        })
    }

    /// Also renews the lease, when half of it is over and there are records.
    fn first_available(&self, from: i64) -> Option<i64> {
        let queue = &self.queue;
        queue.change(|inner, now| {
            let status = queue.check().ok()?;
            if status.written < self.first_write {
                inner.has_blocked_fetch = true;
                return None;
            }
            inner.records.skip(&(0..queue.partition.log_start()));
            let first = queue.first_available(inner, from, now)?;
            let age_ms = now.monotonic_ms - status.written_ms;
            if LEASE_MS / 2 < age_ms && status.written == inner.writes_needed {
                queue.need_write(inner);
            }
            inner.has_blocked_fetch |= LEASE_MS < age_ms;
            (age_ms <= LEASE_MS).then_some(first)
        })
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.queue.change(|inner, now| {
            inner.seats -= 1;
            if !self.queue.parts.is_stopping.load(Ordering::Relaxed) {
                inner.records.release_all(self.holder, &inner.rules, now);
            }
        });
        self.queue.offer();
    }
}
