//! One fetch of one partition: the state of the log before the request, and the write afterwards.
//!
//! **Invariant:** a write names the position from before the request, and the log refuses it if
//! that has changed. So two tasks that fetch the same partition do no harm.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_metadata::features::DURABILITY;
use odradek_protocol::{
    LeaderEpoch,
    messages::fetch::{FetchPartition, PartitionData},
};
use odradek_storage::purge_point::PurgePoint;
use tokio::time::Instant;

use super::{
    context::{Context, PartitionCopy, is_first_copy, is_verified},
    problem::{Failure, Problem, Setback},
    rules::{self, Asked, FetchAction, Gaps, Question},
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{MirrorError, MirrorPosition, Mirrored},
};

/// The most bytes of one partition in a response, except for a larger first batch.
const PARTITION_BYTES_MAX: i32 = 4 << 20;

/// A partition that waits for its followers, its role or an answer is looked at again after this.
const BUSY_PAUSE: Duration = Duration::from_millis(10);

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    pub(super) copy: Arc<PartitionCopy>,
    pub(super) asked: Asked,
    pub(super) position: MirrorPosition,
    began: Instant,
}

/// The work that a response asks for.
#[derive(Debug)]
pub(super) enum Step {
    Idle,
    Ask(Question),
    Write(Write),
}

/// A change of the log.
#[derive(Debug)]
pub(super) enum Write {
    Append {
        fetched: Mirrored,
        has_gaps: bool,
    },
    /// An empty batch for the offsets up to `end`.
    Bridge {
        end: i64,
        epoch: LeaderEpoch,
    },
}

impl Attempt {
    /// An attempt at a leader in `source_epoch`, or the time to wait for one.
    pub(super) fn begin(
        context: &Context,
        copy: &Arc<PartitionCopy>,
        source_epoch: i32,
        now: Instant,
    ) -> Result<Self, Duration> {
        if let Some(pause) = copy.state.lock().pause(now) {
            return Err(pause);
        }
        if copy.inquiry.try_lock().is_err() || copy.partition.mirror().is_congested() {
            return Err(BUSY_PAUSE);
        }
        let position = copy
            .partition
            .mirror()
            .mirror_position()
            .ok_or(BUSY_PAUSE)?;
        if position.epoch.0 <= source_epoch {
            context.set_back(copy, Problem::EpochTooLow);
            return Err(BUSY_PAUSE);
        }
        let state = copy.state.lock();
        let floor = if position.is_blank { state.floor } else { 0 };
        let asked = Asked {
            offset: position.end.max(floor),
            last_epoch: LeaderEpoch::to_wire(position.last_epoch),
            source_epoch,
            confirmed: state.confirmed,
        };
        Ok(Self {
            copy: Arc::clone(copy),
            asked,
            position,
            began: now,
        })
    }

    pub(super) fn request(&self) -> FetchPartition {
        FetchPartition {
            partition: self.copy.name.index,
            current_leader_epoch: self.asked.source_epoch,
            fetch_offset: self.asked.offset,
            last_fetched_epoch: self.asked.last_epoch,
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
    ) -> Result<Step, Setback> {
        let (records, has_gaps) = match rules::judge(&self.asked, data)? {
            FetchAction::Append { records, has_gaps } => (records, has_gaps),
            FetchAction::Ask(question) => return Ok(Step::Ask(question)),
        };
        let position = &self.position;
        let offset = self.asked.offset;
        let (start, end) = (data.log_start_offset, data.high_watermark);
        if !position.is_blank && position.end < start {
            return Ok(Step::Ask(Question::Range));
        }
        let mut state = self.copy.state.lock();
        state.was_missing = false;
        if self.copy.name.topic_id.is_nil()
            && start < position.start
            && position.end <= position.start
        {
            // No batch is left to compare, and the source has offsets again that it had deleted.
            return Err(Failure::Recreated.into());
        }
        if position.end < offset && start < offset {
            // A new leader of the source still has older records.
            state.floor = start;
            return Ok(Step::Idle);
        }
        self.copy.partition.mirror().source_ends(end, self.began);
        let was_behind = state.caught_up_at().is_none();
        state.observe(end, self.began, position.high_watermark);
        if was_behind && state.caught_up_at().is_some() {
            context.report.notify_one();
        }
        let is_withheld = data.records.is_empty() && offset < end && !is_full;
        if is_withheld && state.stalls(offset, self.began) {
            return Ok(Step::Ask(Question::FinalGap(end)));
        }
        if !records.is_empty() || position.start < start {
            let fetched = mirrored(records, data);
            return Ok(Step::Write(Write::Append { fetched, has_gaps }));
        }
        if !is_withheld {
            state.succeeded();
        }
        Ok(Step::Idle)
    }

    /// Changes the log, and notes the result. Blocks.
    pub(super) fn write(&self, context: &Context, write: Write) {
        if let Err(setback) = self.try_write(context, write) {
            context.set_back(&self.copy, setback);
        }
    }

    fn try_write(&self, context: &Context, write: Write) -> Result<(), Setback> {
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
            self.gaps(context).check()?;
        }
        // The source's configs may have been other ones when it made the gap.
        if has_gaps && (is_compacted || !is_first_copy(&image, self.copy.key)) {
            self.copy.state.lock().meet_gap();
            if DURABILITY <= image.metadata_version() && is_verified(&image, partition) {
                // The next leader must know of the gap too.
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

    /// The meaning of an error of the log. An outdated attempt is simply repeated.
    pub(super) fn refused(&self, error: MirrorError) -> Result<(), Setback> {
        Err(match error {
            MirrorError::Outdated => return Ok(()),
            MirrorError::EpochTooLow(epoch) => {
                self.copy.state.lock().source_epoch = Some(epoch.0);
                Problem::EpochTooLow.into()
            }
            MirrorError::Local(error) => Problem::Local(ErrorChain(&error).to_string()).into(),
            MirrorError::Malformed(_) => Problem::Corrupt(self.position.end).into(),
            MirrorError::EpochFell { offset } | MirrorError::Misplaced { offset } => {
                Failure::Misplaced(offset).into()
            }
            MirrorError::MissedPurge => Failure::MissedPurge.into(),
            MirrorError::BehindStart { end, log_start } => {
                Failure::BehindRetention { end, log_start }.into()
            }
        })
    }

    fn gaps(&self, context: &Context) -> Gaps {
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
        Gaps {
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
    }
}
