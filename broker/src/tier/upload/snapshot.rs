//! Gathers the facts about one partition that this broker leads: its log offsets, its tiering
//! configs and its past uploads. The pure [upload planner](odradek_tier::plan::upload) decides from
//! them.

use std::time::Duration;

use odradek_metadata::{completeness::Completeness, decide::tier::restore::TRANSACTIONS_TOPIC};
use odradek_protocol::Offset;
use odradek_tier::{
    cut::{OFFSETS_TOPIC, window::REWIND_MS_MAX},
    plan::{
        change::Change,
        upload::{self, Cause, Due, Log, Tiering, Upkeep, UploadState},
    },
};
use tokio::time::Instant;

use crate::{
    replica::Partition,
    tier::{Tier, led::Led, problems::TierError},
};

/// The times since this leader's uploads of a partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Since {
    /// Since the whole backup was last replaced, or less.
    pub(super) rewrite: Duration,
    /// Since local retention last forced an upload of the active segment.
    pub(super) forced: Option<Duration>,
}

/// The offsets and the size of the local log. Does not block.
pub(super) fn log(partition: &Partition) -> Log {
    let view = partition.view();
    Log {
        local_start: view.local_start().0,
        lacks_start: partition.missing_start().is_some(),
        closed_end: view.closed_end(),
        stable: partition.last_stable(),
        committed: partition.high_watermark(),
        purged_to: view.purge_point().offset,
        bytes: view.size_bytes(),
        is_compacted: partition.config().cleanup_compact,
    }
}

pub(super) fn upkeep(tier: &Tier, led: &Led, has_orphans: bool) -> Upkeep {
    let partition = &led.partition;
    Upkeep {
        decided_start: partition
            .state(|it| it.permit_decided_start(partition.view()))
            .into(),
        local_start: partition.decided_start(),
        is_replicated: partition
            .tier()
            .in_sync_replicas_have(led.pointer.backup_end()),
        has_store: tier.bucket.is_some(),
        has_orphans,
    }
}

/// See [`upload::lateness`]. The state of transactions is never backed up.
pub(super) fn lateness(tier: &Tier, led: &Led, age: Duration) -> Option<Change> {
    let committed = led.partition.high_watermark();
    let times = [age, tier.config.tier.interval];
    let late = upload::lateness(led, committed, times, tier.clock.now_ms());
    late.filter(|_| &**led.partition.topic() != TRANSACTIONS_TOPIC)
}

/// The upload that is due. `would_rewind` is [`would_rewind_groups`]. Blocks.
pub(super) fn due(
    tier: &Tier,
    led: &Led,
    since: Since,
    would_rewind: impl FnOnce() -> bool,
) -> Result<Option<Due>, TierError> {
    let log = log(&led.partition);
    let mut state = upload_state(tier, led, &log, since)?;
    let is_rewrite = upload::due(led, &log, &state).is_some_and(|it| it.cause == Cause::Rewrite);
    state.needs_old_commits =
        is_rewrite && &**led.partition.topic() == OFFSETS_TOPIC && would_rewind();
    Ok(upload::due(led, &log, &state))
}

/// Whether a restore would set the groups back to the time of a partition whose backup is late.
/// This looks at all partitions.
pub(super) fn would_rewind_groups(tier: &Tier) -> bool {
    let now_ms = tier.cluster_clock().earliest_ms(Instant::now());
    let found = Completeness::of(&tier.metadata.image(), now_ms);
    let is_recent = |complete_ms| now_ms - complete_ms <= REWIND_MS_MAX;
    !found.lagging.is_empty() && found.complete_ms.is_some_and(is_recent)
}

/// The facts that may need the disk. Blocks.
fn upload_state(tier: &Tier, led: &Led, log: &Log, since: Since) -> Result<UploadState, TierError> {
    let pointer = &*led.pointer;
    let image = tier.metadata.image();
    let now_ms = tier.clock.now_ms();
    let first = pointer
        .first_tail()
        .and_then(|it| image.tier.tails_from(it).next());
    let tail_age_ms = first.map_or(0, |(_, tail)| tail.created_ms.abs_diff(now_ms));
    let tiering = pointer.is_tiered.then(|| tiering(tier, led, log, since));
    let bytes = led.partition.view().estimate_bytes(pointer.end, log.stable);
    let losses = tier.losses.lock();
    Ok(UploadState {
        bytes,
        tail_age: Duration::from_millis(tail_age_ms),
        has_lost_tail: losses.tail_of(pointer).is_some(),
        has_lost_objects: losses.wants_repair(led.folder()),
        since_rewrite: since.rewrite,
        fold_after: tier.config.tier.fold_after,
        needs_old_commits: false,
        tiering: tiering.transpose()?.unwrap_or_default(),
    })
}

fn tiering(tier: &Tier, led: &Led, log: &Log, since: Since) -> Result<Tiering, TierError> {
    let view = led.partition.view();
    let configs = led.partition.config().tiering;
    let beyond = |limits| view.expired_end(limits, Offset(log.stable), Some(tier.clock.now_ms()));
    let has_lag = configs.copy_lag.ms != Some(0) && configs.copy_lag.bytes != Some(0);
    let pause = tier.config.tier.upload_pause_intervals * tier.config.tier.interval;
    Ok(Tiering {
        lagged_end: has_lag.then(|| beyond(configs.copy_lag)).transpose()?,
        expired_end: beyond(configs.local_retention)?,
        was_forced: since.forced.is_some_and(|it| it < pause),
        is_disk_full: tier.replicas.space().is_low(),
    })
}
