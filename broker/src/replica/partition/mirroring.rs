//! The log of a mirror topic's leader: appends the batches of the source, and aborts the source's
//! open transactions after the promotion.
//!
//! **Invariant:** a response changes the log only in the leader epoch, and at the log end, from
//! which it was fetched.

use odradek_protocol::LeaderEpoch;
use odradek_replication::{
    batches::aborts,
    mirrored::{self, MirrorPosition, Mirrored, Plan},
    state::follow::Source,
};
use odradek_storage::error::{AppendError as LogAppendError, LogError};
use tokio::time::Instant;

use super::{Partition, following::FollowError, guarded_log::GuardedLog};
use crate::{diagnostics::error_chain::ErrorChain, replica::flow::WriterKind};

/// A leader that runs further ahead would push its followers out of the in-sync set.
const UNCOMMITTED_BYTES_MAX: u64 = 16 << 20;

/// Why records of the source were not appended.
pub(crate) type MirrorError = mirrored::MirrorError<FollowError>;

impl From<FollowError> for MirrorError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::EpochOver | FollowError::Closed => Self::Outdated,
            FollowError::MissedPurge => Self::MissedPurge,
            FollowError::Append(LogAppendError::MalformedBatch(error)) => Self::Malformed(error),
            error => Self::Local(error),
        }
    }
}

/// The part of a partition that serves a mirror.
#[derive(Clone, Copy)]
pub(crate) struct PartitionMirror<'a> {
    partition: &'a Partition,
}

impl Partition {
    pub(crate) const fn mirror(&self) -> PartitionMirror<'_> {
        PartitionMirror { partition: self }
    }
}

impl PartitionMirror<'_> {
    /// `None` unless this replica leads a mirror topic, and the work of earlier epochs is done.
    pub(crate) fn mirror_position(self) -> Option<MirrorPosition> {
        self.partition
            .state(|it| it.mirror_position(&self.partition.view))
    }

    /// The source has answered a request of `asked_at` with this high watermark.
    pub(crate) fn note_source_end(self, end: i64, asked_at: Instant) {
        self.partition
            .overshoot
            .lock()
            .get_or_insert_default()
            .note_source_end(end, asked_at);
    }

    /// Whether a consumer asks the leader of a copy for an offset that its source lacks too.
    pub(crate) fn is_beyond_source(self, offset: i64) -> bool {
        let Some(at) = self.mirror_position().filter(|it| it.end < offset) else {
            return false;
        };
        let mut overshoot = self.partition.overshoot.lock();
        overshoot
            .as_mut()
            .is_some_and(|it| it.is_beyond_source(offset, at.end, Instant::now()))
    }

    /// Whether the next fetch from the source should wait for the followers, or for the disk.
    pub(crate) fn is_congested(self) -> bool {
        let uncommitted = self
            .partition
            .view
            .estimate_bytes(self.partition.high_watermark(), i64::MAX);
        let flow = &self.partition.services.flow;
        let next_turn = || flow.reserve(self.partition.writer(WriterKind::Mirror), 0);
        UNCOMMITTED_BYTES_MAX < uncommitted || flow.is_pacing() && flow.pause(next_turn()).is_some()
    }

    /// Applies the source's response to a fetch from `at`. Returns the log end. Blocks.
    pub(crate) fn append_mirrored(
        self,
        at: MirrorPosition,
        response: &Mirrored,
    ) -> Result<i64, MirrorError> {
        let source_start = response.log_start;
        let plan = response.plan::<FollowError>(at)?;
        if at.end < plan.from {
            let permit = self
                .partition
                .state(|it| it.permit_first_offset(at.epoch, plan.from));
            self.partition
                .truncate(permit.ok_or(MirrorError::Outdated)?, None)?;
            self.log_skip(at.end, plan.from - 1);
        }
        let log = &mut *self.partition.lock_log().ok_or(MirrorError::Outdated)?;
        if !self.partition.state(|it| it.mirrors_in(at.epoch))
            || self.partition.view.log_end_offset() != plan.from
        {
            return Err(MirrorError::Outdated);
        }
        let appended = self.append_planned(at.epoch, log, plan, response);
        // Some of the records may be in the log even if others failed.
        let log_end = self.partition.view.log_end_offset();
        let log_start = self
            .partition
            .update(|it| it.mirrored(source_start, log_end, Instant::now()));
        self.partition.services.start_syncs();
        if let Some(partition) = self.partition.this.upgrade() {
            partition.note_flush_ms(log);
        }
        if self.partition.finish_copy(log, &log_start)? {
            self.partition.watchers.notify();
        }
        appended?;
        Ok(log_end)
    }

    /// Takes the log to `end`, if the source has no batch before it. `source_epoch` is the source's
    /// leader epoch at `end - 1`. Blocks.
    pub(crate) fn bridge_gap(
        self,
        at: MirrorPosition,
        end: i64,
        source_epoch: LeaderEpoch,
    ) -> Result<i64, MirrorError> {
        self.append_mirrored(at, &Mirrored::gap(end, source_epoch))
    }

    /// A first copy usually starts above 0. A later skip means that the mirror was too late.
    fn log_skip(self, first_offset: i64, last_offset: i64) {
        const SKIPPED: &str = "the mirror skips offsets that the source has already deleted";
        let partition = &self.partition.identity;
        if first_offset == 0 {
            tracing::info!(%partition, first_offset, last_offset, "{SKIPPED}");
        } else {
            tracing::warn!(%partition, first_offset, last_offset, "{SKIPPED}");
        }
    }

    fn append_planned(
        self,
        epoch: LeaderEpoch,
        log: &mut GuardedLog,
        plan: Plan,
        response: &Mirrored,
    ) -> Result<(), FollowError> {
        let source = Source {
            purge_point: response.purge_point,
            gap_epoch: plan.gap_epoch,
            arrivals: response.arrivals.clone(),
        };
        if !plan.appends.is_empty() && !log.prepare_copy(&source)? {
            return Err(FollowError::MissedPurge);
        }
        let bytes = plan.appends.iter().map(|it| it.len() as u64).sum();
        let writer = self.partition.writer(WriterKind::Mirror);
        self.partition.services.flow.charge(writer, bytes);
        let mut appends = plan.appends.into_iter();
        appends.try_for_each(|records| self.partition.append_from_leader(epoch, log, records))
    }

    /// Parts with the producers of the records below `mirrored_end`. Each leader of a promoted
    /// partition does this before its first append, because the last one's markers may be lost.
    pub(super) fn leave_source(
        self,
        epoch: LeaderEpoch,
        log: &mut GuardedLog,
        mirrored_end: i64,
    ) -> Result<(), LogError> {
        self.partition.view.set_mirrored_end(mirrored_end);
        let partition = &self.partition.identity;
        let mut open = self.partition.view.open_transactions();
        open.retain(|it| it.transaction_start < Some(mirrored_end));
        if open.is_empty() {
            return Ok(());
        }
        for producer in &mut open {
            // The epoch of the source's coordinator must not fence ours.
            producer.coordinator_epoch = 0;
            tracing::warn!(
                %partition,
                producer_id = producer.producer_id,
                first_offset = producer.transaction_start,
                "aborting a transaction that was open at the promotion"
            );
        }
        let end = self.partition.view.log_end_offset();
        let now_ms = self.partition.services.clock.now_ms();
        let appended = self.partition.append_unchanged(
            epoch,
            log,
            aborts(&open, end, epoch.0, now_ms).freeze(),
        );
        let end = self.partition.view.log_end_offset();
        self.partition.update(|it| it.appended(end, Instant::now()));
        appended.map_err(|error| {
            tracing::error!(%partition, error = %ErrorChain(&error), "cannot abort a transaction");
            LogError::Offline
        })
    }
}
