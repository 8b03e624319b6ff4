//! One partition in one fetch from a mirror's source cluster. An [`Attempt`] records the position
//! of the local log before the request, decides the next step from the response, and appends the
//! batches.
//!
//! A *gap* is a range of offsets that compaction has removed in the source. It may hide a
//! tombstone, so it needs the checks of [`rules`].
//!
//! **Invariant:** a write names the position from before the request, and the log refuses it if
//! that has changed. So two tasks that fetch the same partition do no harm.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch,
    messages::fetch::{FetchPartition, PartitionData},
};
use odradek_storage::{arrivals::Arrivals, purge_point::PurgePoint};
use tokio::time::Instant;

use super::{
    context::{Context, PartitionCopy, is_first_copy, is_verified},
    problem::{CopyError, CopyFailure, Problem},
    rules::{self, FetchAction, FollowUp, GapRule, Requested},
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{MirrorError, MirrorPosition, Mirrored},
};

/// The most bytes of one partition in a response, except for a larger first batch.
const PARTITION_BYTES_MAX: i32 = 4 << 20;

/// The retry delay while a partition waits for its followers, its leadership or a follow-up.
const BUSY_PAUSE: Duration = Duration::from_millis(10);

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    pub(super) copy: Arc<PartitionCopy>,
    pub(super) requested: Requested,
    pub(super) position: MirrorPosition,
    began: Instant,
}

/// The next step after a response.
#[derive(Debug)]
pub(super) enum AttemptStep {
    Idle,
    FollowUp(FollowUp),
    Write(Write),
}

/// A change of the log.
#[derive(Debug)]
pub(super) enum Write {
    Append {
        fetched: Mirrored,
        has_gaps: bool,
    },
    /// An empty batch that fills a gap at the end of the source's log, up to `end`.
    Bridge {
        end: i64,
        epoch: LeaderEpoch,
    },
}

impl Attempt {
    /// Prepares a fetch from the source's leader in `source_epoch`. The error is the time to wait
    /// if the partition cannot be fetched now.
    pub(super) fn begin(
        context: &Context,
        copy: &Arc<PartitionCopy>,
        source_epoch: i32,
        now: Instant,
    ) -> Result<Self, Duration> {
        if let Some(pause) = copy.state.lock().pause(now) {
            return Err(pause);
        }
        if copy.follow_up_lock.try_lock().is_err() || copy.partition.mirror().is_congested() {
            return Err(BUSY_PAUSE);
        }
        let position = copy
            .partition
            .mirror()
            .mirror_position()
            .ok_or(BUSY_PAUSE)?;
        if position.epoch.0 <= source_epoch {
            context.record_error(copy, Problem::EpochTooLow);
            return Err(BUSY_PAUSE);
        }
        let state = copy.state.lock();
        let source_start = if position.is_blank {
            state.source_start
        } else {
            0
        };
        let requested = Requested {
            offset: position.end.max(source_start),
            last_epoch: LeaderEpoch::to_wire(position.last_epoch),
            source_epoch,
            confirmed: state.confirmed,
        };
        Ok(Self {
            copy: Arc::clone(copy),
            requested,
            position,
            began: now,
        })
    }

    pub(super) fn request(&self) -> FetchPartition {
        FetchPartition {
            partition: self.copy.name.index,
            current_leader_epoch: self.requested.source_epoch,
            fetch_offset: self.requested.offset,
            last_fetched_epoch: self.requested.last_epoch,
            partition_max_bytes: PARTITION_BYTES_MAX,
            ..FetchPartition::default()
        }
    }

    /// Notes the source's offsets, and decides on the next step. `is_full` says that the response
    /// may have had no room for this partition.
    pub(super) fn answered(
        &self,
        context: &Context,
        data: &PartitionData,
        is_full: bool,
    ) -> Result<AttemptStep, CopyError> {
        let (records, has_gaps) = match rules::decide(&self.requested, data)? {
            FetchAction::Append { records, has_gaps } => (records, has_gaps),
            FetchAction::FollowUp(kind) => return Ok(AttemptStep::FollowUp(kind)),
        };
        let position = &self.position;
        let offset = self.requested.offset;
        let (start, end) = (data.log_start_offset, data.high_watermark);
        if !position.is_blank && position.end < start {
            return Ok(AttemptStep::FollowUp(FollowUp::OffsetOutOfRange));
        }
        let mut state = self.copy.state.lock();
        state.was_missing = false;
        if self.copy.name.topic_id.is_nil()
            && start < position.start
            && position.end <= position.start
        {
            // The source has offsets again that it had deleted, and our log has no batch to
            // compare.
            return Err(CopyFailure::Recreated.into());
        }
        if position.end < offset && start < offset {
            // A new leader of the source still has older records.
            state.source_start = start;
            return Ok(AttemptStep::Idle);
        }
        self.copy
            .partition
            .mirror()
            .note_source_end(end, self.began);
        let was_behind = state.caught_up_at().is_none();
        state.observe(end, self.began, position.high_watermark);
        if was_behind && state.caught_up_at().is_some() {
            context.report.notify_one();
        }
        let is_withheld = data.records.is_empty() && offset < end && !is_full;
        if is_withheld && state.stalls(offset, self.began) {
            return Ok(AttemptStep::FollowUp(FollowUp::TrailingGap(end)));
        }
        if !records.is_empty() || position.start < start {
            let fetched = mirrored(records, data);
            return Ok(AttemptStep::Write(Write::Append { fetched, has_gaps }));
        }
        if !is_withheld {
            state.succeeded();
        }
        Ok(AttemptStep::Idle)
    }

    /// Changes the log, and notes the result. Blocks.
    pub(super) fn write(&self, context: &Context, write: Write) {
        if let Err(error) = self.try_write(context, write) {
            context.record_error(&self.copy, error);
        }
    }

    fn try_write(&self, context: &Context, write: Write) -> Result<(), CopyError> {
        let partition = &self.copy.partition;
        let at = self.position;
        let (topic_id, index) = self.copy.key;
        let image = context.local.metadata.image();
        if !image.mirrors.is_fetching(topic_id, index) {
            return Ok(());
        }
        let has_gaps = !matches!(
            write,
            Write::Append {
                has_gaps: false,
                ..
            }
        );
        let is_compacted = partition.config().cleanup_compact;
        if has_gaps && !at.is_blank && is_compacted {
            self.gap_rule(context).check()?;
        }
        // The source topic may have been compacted in the past, even if it is not now.
        if has_gaps && (is_compacted || !is_first_copy(&image, self.copy.key)) {
            self.copy.state.lock().record_gap();
            if is_verified(&image, partition) {
                // The gap goes into the metadata before the append, so that the next leader knows
                // it.
                context.report.notify_one();
                return Ok(());
            }
        }
        let written = match write {
            Write::Append { fetched, .. } => partition.mirror().append_mirrored(at, &fetched),
            Write::Bridge { end, epoch } => partition.mirror().bridge_gap(at, end, epoch),
        };
        let end = match written {
            Ok(end) => end,
            Err(error) => return self.refused(error),
        };
        let mut state = self.copy.state.lock();
        state.appended(at.end..end, at.is_blank, has_gaps);
        state.succeeded();
        Ok(())
    }

    /// Maps an error of the local log to a [`CopyError`]. An outdated attempt is simply repeated.
    pub(super) fn refused(&self, error: MirrorError) -> Result<(), CopyError> {
        Err(match error {
            MirrorError::Outdated => return Ok(()),
            MirrorError::EpochTooLow(epoch) => {
                self.copy.state.lock().source_epoch = Some(epoch.0);
                Problem::EpochTooLow.into()
            }
            MirrorError::Local(error) => Problem::Local(ErrorChain(&error).to_string()).into(),
            MirrorError::Malformed(_) => Problem::Corrupt(self.position.end).into(),
            MirrorError::EpochFell { offset } | MirrorError::Misplaced { offset } => {
                CopyFailure::Misplaced(offset).into()
            }
            MirrorError::MissedPurge => CopyFailure::MissedPurge.into(),
            MirrorError::BehindStart { end, log_start } => {
                CopyFailure::BehindRetention { end, log_start }.into()
            }
        })
    }

    fn gap_rule(&self, context: &Context) -> GapRule {
        let image = context.local.metadata.image();
        let (topic_id, index) = self.copy.key;
        let stored = || match image.mirrors.partition(topic_id, index) {
            Some(record) if record.caught_up_ms != 0 => {
                let now_ms = context.local.replicas.clock().now_for_expiry()?;
                Some(Duration::from_millis(
                    (now_ms - record.caught_up_ms).max(0) as u64
                ))
            }
            // The copy has just begun, and a second read will follow.
            _ => Some(Duration::ZERO),
        };
        let caught_up_at = self.copy.state.lock().caught_up_at();
        GapRule {
            behind_for: caught_up_at.map(|at| at.elapsed()).or_else(stored),
            delete_retention: Duration::from_millis(
                self.copy.partition.config().delete_retention_ms,
            ),
        }
    }
}

fn mirrored(records: Bytes, data: &PartitionData) -> Mirrored {
    Mirrored {
        records,
        log_start: data.log_start_offset,
        high_watermark: data.high_watermark,
        purge_point: PurgePoint {
            offset: data.compacted.purge_offset,
            id: data.compacted.purge_id,
        },
        arrivals: Arrivals::split_from(&data.history_state).0,
    }
}
