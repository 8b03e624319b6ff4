//! Looks for corrupt records after a reader has failed, and chooses the remedy.
//!
//! | Who has the records | Remedy |
//! |---|---|
//! | another in-sync replica | this replica resigns, and the scrub repairs it |
//! | only this replica is in sync, and the checksum is right | the header is restored in place |
//! | perhaps a replica that is not in sync | this replica resigns when that one is in sync |
//! | no replica | holes, and the records of a coordinator, are given up |
//!
//! An examination reads whole segments, so it runs on a thread that may block.

use std::{collections::BTreeSet, ops::Range};

use odradek_metadata::loss::Cause;
use odradek_protocol::records::RecordBatch;
use odradek_replication::state::permits::WriteOffPermit;
use odradek_storage::restored::{Aborted, RestoredSegment};
use odradek_storage::{error::LogError, scrub::CorruptRange};
use tokio::time::Instant;

use super::{Partition, guarded_log::GuardedLog};
use crate::diagnostics::error_chain::ErrorChain;

/// The result of a repair of corrupt records that a coordinator needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RepairOutcome {
    /// The log has them again.
    Restored,
    /// Another replica may have them.
    Elsewhere,
    /// No replica has them.
    Lost,
}

/// The most places in one log that wait for a repair. The next scrub finds the others again.
const UNREPAIRED_MAX: usize = 16;

/// The work of the task that repairs a log.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Unrepaired {
    /// Where corruption was seen.
    pub(crate) offsets: BTreeSet<i64>,
    pub(crate) has_task: bool,
}

/// The part of a partition that finds and repairs corrupt records.
#[derive(Clone, Copy)]
pub(crate) struct PartitionScrub<'a> {
    partition: &'a Partition,
}

impl Partition {
    pub(crate) const fn scrub(&self) -> PartitionScrub<'_> {
        PartitionScrub { partition: self }
    }

    /// Whether compaction may have left gaps at `offset`, here or in a log that was copied.
    pub(crate) fn is_compacted_at(&self, offset: i64) -> bool {
        offset < self.cleaning.cleaned_to() || self.view().has_copied_gaps_from(offset)
    }

    /// Whether this replica leads, and no other replica is in sync.
    pub(crate) fn is_alone_in_sync(&self) -> bool {
        self.replica_counts().is_some_and(|it| it.in_sync == 1)
    }
}

impl PartitionScrub<'_> {
    /// Asks for a repair of the corruption at `offset`, if there is any.
    pub(crate) fn repair_later(self, offset: i64) {
        let mut unrepaired = self.partition.unrepaired.lock();
        if unrepaired.offsets.len() < UNREPAIRED_MAX {
            unrepaired.offsets.insert(offset);
        }
        if !std::mem::replace(&mut unrepaired.has_task, true)
            && let Some(partition) = self.partition.this.upgrade()
        {
            partition.add_to(&partition.services.to_repair);
        }
    }

    /// A read at `offset` has met a block that the disk cannot return. It may be in an index, which
    /// no examination reads, so another replica takes over at once.
    pub(crate) fn met_bad_block(self, offset: i64) {
        let partition = self.partition;
        let offset = offset.max(partition.local_start().0);
        partition.update(|it| it.reader_found_damage(offset, &partition.view));
    }

    /// Checks records that another replica needs for its repair, on a disk thread.
    pub(crate) fn scrub_reads(self, offsets: Range<i64>) {
        self.on_disk_thread(move |scrub| {
            if scrub.partition.view.verify(&offsets).is_err() {
                scrub.repair_later(offsets.start);
            }
        });
    }

    /// Whether corruption is known below `offset`.
    pub(crate) fn is_damaged_below(self, offset: i64) -> bool {
        let awaits_repair = || {
            let unrepaired = self.partition.unrepaired.lock();
            unrepaired.offsets.first().is_some_and(|it| *it < offset)
        };
        self.partition.sound_end() < offset || awaits_repair()
    }

    /// Lets readers pass a hole. Returns whether it was still there. Blocks.
    pub(crate) fn write_off_hole(self, permit: &WriteOffPermit) -> Result<bool, LogError> {
        let now_ms = self.partition.services.clock.now_ms();
        let log = self.partition.lock_log();
        let was_there = log.map_or(Ok(false), |mut log| log.write_off_hole(permit, now_ms))?;
        if was_there {
            self.partition
                .has_lost(Cause::Corruption, permit.offsets().clone());
        }
        Ok(was_there)
    }

    /// Makes records from the bucket a part of the log. Returns whether they fit. Blocks.
    pub(crate) fn put_restored(
        self,
        new: RestoredSegment,
        aborted: &[Aborted],
    ) -> Result<bool, LogError> {
        let now_ms = self.partition.services.clock.now_ms();
        let fits = self
            .partition
            .lock_log()
            .map_or(Ok(false), |mut log| log.put_restored(new, aborted, now_ms))?;
        self.partition
            .services
            .metrics
            .scrub_repairs
            .inc_by(fits.into());
        Ok(fits)
    }

    /// Keeps new records out of a deleted file. Blocks.
    pub(crate) fn leave_lost_file(self) -> Result<(), LogError> {
        let now_ms = self.partition.services.clock.now_ms();
        self.partition
            .lock_log()
            .map_or(Ok(()), |mut log| log.leave_lost_file(now_ms))
    }

    /// Checks the batch with `offset` on a disk thread, because a reader had a problem with it.
    pub(crate) fn examine(self, offset: i64) {
        self.on_disk_thread(move |scrub| scrub.look_for_damage(&(offset..offset + 1)));
    }

    /// Notes that a consumer gets the records at `offset`. If it seems stuck there, checks the
    /// batch on a disk thread.
    pub(crate) fn consumer_reads(self, offset: i64) {
        if !self.partition.rereads.lock().note(offset, Instant::now()) {
            return;
        }
        let offsets = offset..offset + 1;
        self.on_disk_thread(move |scrub| {
            if scrub.partition.view.verify(&offsets).is_err() {
                scrub.look_for_damage(&offsets);
            }
        });
    }

    /// Checks the whole log on a disk thread, because a change of the log could not read it.
    pub(crate) fn examine_all_later(self) {
        self.on_disk_thread(|scrub| _ = scrub.examine_all());
    }

    /// Checks the whole log, because compaction has met corruption. Returns whether the corruption
    /// is repaired, or will be repaired from another replica.
    pub(crate) fn examine_all(self) -> bool {
        let offsets = self.partition.local_start().0..self.partition.view.log_end_offset();
        match self.partition.replica_counts() {
            Some(counts) if counts.replicas == 1 => return self.restore_headers(&offsets),
            // There is no leader yet, and this replica may be the only one.
            None if self.partition.following().is_none() => return false,
            _ => {}
        }
        self.look_for_damage(&offsets);
        self.partition.sound_end() < offsets.end && !self.partition.is_alone_in_sync()
    }

    /// Whether the first segments are missing, and the bucket may bring them back.
    pub(crate) fn awaits_start(self) -> bool {
        self.partition
            .state(|it| it.is_start_in_bucket(&self.partition.view))
    }

    /// Decides about corrupt records that the coordinator of this partition has met.
    pub(crate) fn settle_damage(self, offsets: &Range<i64>) -> RepairOutcome {
        if self.restore_headers(offsets) {
            return RepairOutcome::Restored;
        }
        let permit = || {
            self.partition
                .state(|it| it.permit_write_off(offsets.clone()))
        };
        if permit().is_none() {
            self.look_for_damage(offsets);
            if self.partition.is_alone_in_sync() {
                self.partition.update(|it| it.ask_bucket(offsets.start));
            }
            return RepairOutcome::Elsewhere;
        }
        self.report_write_off(offsets);
        // Followers cannot copy beyond a corrupt batch, so nothing would be committed any more. A
        // log without followers stays as it is, and a person can still repair it.
        if self
            .partition
            .replica_counts()
            .is_some_and(|it| 1 < it.replicas)
        {
            self.repair(|log| permit().map_or(Ok(0), |it| log.write_off(&it)));
        }
        RepairOutcome::Lost
    }

    /// Restores the headers of corrupt batches that no replica has, or gives them up. Blocks.
    pub(crate) fn write_off_batches(self, permit: &WriteOffPermit) -> Result<(), LogError> {
        if let Some(mut log) = self.partition.lock_log()
            && log.restore_headers(permit.offsets())? == 0
            && 0 < log.write_off(permit)?
        {
            self.report_write_off(permit.offsets());
        }
        Ok(())
    }

    fn report_write_off(self, offsets: &Range<i64>) {
        self.partition.has_lost(Cause::Corruption, offsets.clone());
        tracing::error!(
            partition = %self.partition.identity,
            ?offsets,
            "records are damaged, and no replica has them: the coordinator goes on without them"
        );
    }

    /// Whether the log has known corruption.
    pub(crate) fn is_corrupt(self) -> bool {
        self.partition
            .state(|it| it.health().damaged_from().is_some())
            || self.partition.missing_start().is_some()
            || !self.partition.unrepaired.lock().offsets.is_empty()
    }

    /// Overwrites corrupt batches with those of another replica. Returns whether they fit. Blocks.
    pub(crate) fn patch(
        self,
        range: &mut CorruptRange,
        copies: &[RecordBatch],
    ) -> Result<bool, LogError> {
        self.partition
            .lock_log()
            .map_or(Ok(false), |mut log| log.patch(range, copies))
    }

    fn on_disk_thread(self, job: impl FnOnce(PartitionScrub<'_>) + Send + 'static) {
        if let Some(partition) = self.partition.this.upgrade() {
            let pool = &self.partition.services.pool;
            pool.spawn(move || job(partition.scrub()));
        }
    }

    fn look_for_damage(self, offsets: &Range<i64>) {
        let mut found = self.find_damage(offsets);
        if found.is_some() && self.restore_headers(offsets) {
            found = self.find_damage(offsets);
        }
        if let Some(offset) = found {
            self.partition
                .update(|it| it.reader_found_damage(offset, &self.partition.view));
        }
    }

    fn find_damage(self, offsets: &Range<i64>) -> Option<i64> {
        let partition = &self.partition.identity;
        let offset = offsets.start;
        self.partition.view.find_damage(offsets).unwrap_or_else(|error| {
            let is_damage = error.is_bad_block();
            let error = ErrorChain(&error);
            if is_damage {
                tracing::error!(%partition, offset, %error, "unreadable records count as corrupt");
            } else {
                tracing::warn!(%partition, offset, %error, "cannot examine the log");
            }
            is_damage.then_some(offset)
        })
    }

    /// Returns whether a header was restored. A copy from another replica needs no conclusions from
    /// witnesses, so this is only for a leader that has no substitute.
    fn restore_headers(self, offsets: &Range<i64>) -> bool {
        if !self.partition.is_alone_in_sync() {
            return false;
        }
        let batches = self.repair(|log| log.restore_headers(offsets));
        if 0 < batches {
            tracing::warn!(
                partition = %self.partition.identity,
                batches,
                "the disk has changed base offsets or leader epochs, and the broker has restored them"
            );
        }
        0 < batches
    }

    /// Changes the log of a leader. Returns the number of changed batches.
    fn repair(self, change: impl FnOnce(&mut GuardedLog) -> Result<usize, LogError>) -> usize {
        let Some(mut log) = self
            .partition
            .lock_log()
            .filter(|_| self.partition.is_leader())
        else {
            return 0;
        };
        change(&mut log).unwrap_or_else(|error| {
            let partition = &self.partition.identity;
            let error = ErrorChain(&error);
            tracing::warn!(%partition, %error, "cannot repair the log");
            0
        })
    }
}
