//! Decides which change of its pointer, and which upload, is due for one led partition.

use std::time::Duration;

use odradek_metadata::decide::tier::restore::TRANSACTIONS_TOPIC;
use odradek_protocol::{
    Offset,
    messages::alter_tier::{
        DISABLE, ENABLE, FORGET, FORGET_TAILS, LATE, PointerChange, RAISE_START,
    },
};

use super::FOLD_BYTES;
use crate::tier::{
    Tier,
    led::{Led, Uploads},
    problems::TierError,
};

/// The copy of a compacted log is replaced when it has twice the bytes of the log, and this many.
const REWRITE_SLACK_BYTES: u64 = 64 << 10;

/// A copy with compacted records is also replaced after this many times `tier.backup.fold.ms`, so
/// that deleted values leave the bucket.
const REWRITE_AFTER_FOLDS: u32 = 24;

/// A backup that is older than this many intervals is late.
const LATE_INTERVALS: u32 = 3;

/// An upload that is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Due {
    /// The offset after the last record.
    pub(super) end: i64,
    pub(super) cause: Cause,
}

/// Why an upload is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A closed segment, or the backup.
    NewRecords,
    /// The local retention wants to delete the active segment.
    LocalRetention,
    /// New objects must replace all objects of a backup copy.
    Rewrite,
    /// The bucket has lost objects.
    Loss,
}

/// The times since this leader's uploads of a partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Since {
    /// The last rewrite, or less.
    pub(super) rewrite: Duration,
    /// The last upload for the local retention.
    pub(super) forced: Option<Duration>,
}

impl Since {
    /// Whether the local retention may force another upload.
    fn may_force(self, pause: Duration, is_disk_full: bool) -> bool {
        is_disk_full || self.forced.is_none_or(|it| pause <= it)
    }
}

/// The change that needs no store. `has_orphans` is true if an upload has failed since the last
/// commit: the sweeper deletes its objects only after the sequence has grown.
pub(super) fn change(led: &Led, has_store: bool, has_orphans: bool) -> Option<PointerChange> {
    let (pointer, local_start) = (&*led.pointer, led.partition.decided_start());
    let has_tails = !pointer.tails.is_empty();
    let has_copy = !pointer.rules_log_start() && 0 < pointer.backup_end();
    let kind = if led.is_held {
        // A person has given the backup up, so the partition need not wait for it.
        let is_given_up = led.uploads == Uploads::Disabled;
        match (led.wants_tiering, has_tails) {
            (false, _) if is_given_up && 0 < pointer.backup_end() => FORGET,
            (true, true) if is_given_up => FORGET_TAILS,
            _ => return None,
        }
    } else if led.wants_tiering != pointer.is_tiered {
        if led.wants_tiering { ENABLE } else { DISABLE }
    } else if !has_store || (led.uploads != Uploads::All && !is_replicated(led)) {
        return None;
    } else if led.uploads != Uploads::All && has_copy {
        FORGET
    } else if follows_disk(led) && pointer.start < local_start && !may_be_evicted(led) {
        RAISE_START
    } else if (has_tails && led.uploads != Uploads::All) || (!has_tails && has_orphans) {
        FORGET_TAILS
    } else {
        return None;
    };
    Some(led.change(kind, local_start))
}

/// Whether an upload after the pointer of `led` may have let the log evict. Ask after the local
/// start is read.
fn may_be_evicted(led: &Led) -> bool {
    led.partition.in_bucket().history_start().is_some()
}

/// Whether the pointer's start follows the leader's disk. For a tiered partition that holds while
/// it has no objects, because a leader applies retention on its disk until it hears of the pointer.
fn follows_disk(led: &Led) -> bool {
    let pointer = &*led.pointer;
    if pointer.rules_log_start() {
        pointer.backup_end() <= pointer.start && !pointer.is_restoring()
    } else {
        led.uploads == Uploads::All
    }
}

/// Whether the bucket may forget its records. After a restore, in-sync followers still lack them.
fn is_replicated(led: &Led) -> bool {
    led.partition
        .in_sync_replicas_have(led.pointer.backup_end())
}

/// The change that tells later leaders, and a restore, that the backup lacks records. `age` is the
/// age of the backup.
pub(super) fn lateness(tier: &Tier, led: &Led, age: Duration) -> Option<PointerChange> {
    let (pointer, end) = (&*led.pointer, led.partition.high_watermark());
    let is_late = match led.uploads {
        Uploads::All => LATE_INTERVALS * tier.config.tier.interval < age,
        // The controller may have the backup enabled, and then calls its checkpoints complete.
        Uploads::OnlyTiered => &**led.partition.topic() != TRANSACTIONS_TOPIC,
        Uploads::Disabled => false,
    };
    let is_new = pointer.backup_end() < end && pointer.late_since_ms().is_none();
    (is_late && is_new && !led.is_held).then(|| PointerChange {
        since_ms: tier.clock.now_ms() - age.as_millis() as i64,
        ..led.change(LATE, end)
    })
}

/// Whether [`upload`] may find something. Does not block.
pub(super) fn may_upload(tier: &Tier, led: &Led) -> bool {
    let is_wanted = match led.uploads {
        Uploads::All => true,
        Uploads::OnlyTiered => led.pointer.is_tiered,
        Uploads::Disabled => false,
    };
    let has_news = led.pointer.end < led.partition.high_watermark();
    let is_whole = !led.is_held && led.partition.missing_start().is_none();
    let has_loss = tier.losses.lock().wants_repair(led.folder());
    is_wanted && is_whole && (has_news || has_loss || is_compacted_since(led))
}

/// Whether compaction has removed records that the copy has.
fn is_compacted_since(led: &Led) -> bool {
    let is_copy = led.partition.config().cleanup_compact && !led.pointer.rules_log_start();
    is_copy && led.partition.view().size_bytes() < led.pointer.bytes as u64
}

/// The upload that is due. Blocks.
pub(super) fn upload(tier: &Tier, led: &Led, since: Since) -> Result<Option<Due>, TierError> {
    let (pointer, view) = (&*led.pointer, led.partition.view());
    let (stable, fold_after) = (led.partition.last_stable(), tier.config.tier.fold_after);
    let purged_to = view.purge_point().offset;
    // A new leader does not know yet that all these records are committed.
    if stable < pointer.end.max(purged_to) || !may_upload(tier, led) {
        return Ok(None);
    }
    let is_copy = !pointer.rules_log_start();
    if is_copy && pointer.end < view.local_start().0 {
        return Ok(None);
    }
    let due = |end, cause| Ok(Some(Due { end, cause }));
    if tier.losses.lock().wants_repair(led.folder()) {
        return due(stable, Cause::Loss);
    }
    let is_large = 2 * view.size_bytes() + REWRITE_SLACK_BYTES < pointer.bytes as u64;
    let is_old = fold_after.saturating_mul(REWRITE_AFTER_FOLDS) <= since.rewrite;
    if is_copy
        && (pointer.backup_end() < purged_to || (is_compacted_since(led) && (is_large || is_old)))
    {
        return due(stable, Cause::Rewrite);
    }
    // Neither a tail nor an upload can end inside the part that was compacted.
    if pointer.end < purged_to && pointer.rules_log_start() {
        return due(stable, Cause::NewRecords);
    }
    let tiered_end = if pointer.is_tiered {
        tiered_end(tier, led, stable, since)?
    } else {
        0
    };
    let is_folded = || {
        let image = tier.metadata.image();
        let first = pointer
            .first_tail()
            .and_then(|it| image.tier.tails_from(it).next());
        let age_ms = first.map_or(0, |(_, tail)| tail.created_ms.abs_diff(tier.clock.now_ms()));
        fold_after <= Duration::from_millis(age_ms)
            || tier.losses.lock().tail_of(pointer).is_some()
            || FOLD_BYTES <= view.estimate_bytes(pointer.end, stable)
    };
    let end = match led.uploads {
        Uploads::All if pointer.end < tiered_end || is_folded() => stable,
        _ => tiered_end,
    };
    if end <= pointer.end.max(view.local_start().0) {
        return Ok(None);
    }
    let cause = if is_copy && pointer.end < purged_to {
        Cause::Rewrite
    } else if view.closed_end().max(pointer.end) < tiered_end {
        Cause::LocalRetention
    } else {
        Cause::NewRecords
    };
    due(end, cause)
}

/// The offset up to which the topic's keys want the records in the bucket. The active segment
/// counts only if the local retention wants to delete it, and not too often: a quiet partition
/// would get two objects for each record. Blocks.
fn tiered_end(tier: &Tier, led: &Led, stable: i64, since: Since) -> Result<i64, TierError> {
    let (view, tiering) = (led.partition.view(), led.partition.config().tiering);
    let (closed, now_ms) = (view.closed_end().min(stable), Some(tier.clock.now_ms()));
    let lag = tiering.copy_lag;
    let is_urgent = lag.ms == Some(0) || lag.bytes == Some(0) || tier.replicas.space().is_low();
    let lagged = if is_urgent {
        closed
    } else {
        view.expired_end(lag, Offset(closed), now_ms)?
    };
    let pause = tier.config.tier.upload_pause_intervals * tier.config.tier.interval;
    let may_force = since.may_force(pause, tier.replicas.space().is_low());
    let upper = if may_force { stable } else { closed };
    let expired = view.expired_end(tiering.local_retention, Offset(upper), now_ms)?;
    Ok(lagged.max(expired).min(stable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_upload_and_a_full_disk_need_no_pause() {
        let may_force = |seconds: Option<u64>, is_disk_full| {
            let (rewrite, forced) = (Duration::ZERO, seconds.map(Duration::from_secs));
            Since { rewrite, forced }.may_force(Duration::from_mins(5), is_disk_full)
        };
        assert!(may_force(None, false) && may_force(Some(300), false) && may_force(Some(0), true));
        assert!(!may_force(Some(299), false));
    }
}
