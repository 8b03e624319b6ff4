//! Decides for a partition's leader whether segment objects must be uploaded ([`due`]), and whether
//! its *pointer*, the metadata record that names its objects, needs another change ([`change`]).
//!
//! The objects of a tiered topic are its remote segments. For any other topic they are only a
//! *backup copy*, which may be dropped or rewritten. The newest records are backed up in *tails*,
//! objects that many partitions share, until they are *folded*: uploaded again as a segment object.

use std::time::Duration;

use super::{
    Leadership, Uploads,
    change::{Change, ForgetPermit, StartPermit},
};

/// A partition gets a segment object when this many bytes wait. Fewer bytes go into tails.
pub const FOLD_BYTES: u64 = 16 << 20;

/// The copy of a compacted log is replaced when it has twice the bytes of the log, and this many.
const REWRITE_SLACK_BYTES: u64 = 64 << 10;

/// The copy of a compacted log that has changed is also replaced after this many times
/// `tier.backup.fold.ms`, so that deleted values leave the bucket.
const REWRITE_AFTER_FOLDS: u32 = 24;

/// After this many intervals, the pointer notes that the backup lacks records.
const BEHIND_INTERVALS: u32 = 3;

/// The facts about the leader's log that need no disk access.
#[derive(Debug, Clone, Copy, Default)]
pub struct Log {
    /// The local log start offset.
    pub local_start: i64,
    /// Whether files before it are missing.
    pub lacks_start: bool,
    /// The end of the closed segments.
    pub closed_end: i64,
    /// The last stable offset.
    pub stable: i64,
    /// The high watermark.
    pub committed: i64,
    /// Tombstones and markers below this offset may be gone.
    pub purged_to: i64,
    /// The size of all segments.
    pub bytes: u64,
    /// Whether `cleanup.policy` has `compact`.
    pub is_compacted: bool,
}

/// The rest of the snapshot for [`due`].
#[derive(Debug, Clone, Copy, Default)]
pub struct UploadState {
    /// The stable bytes after the segment objects.
    pub bytes: u64,
    /// The age of the oldest tail that the partition needs.
    pub tail_age: Duration,
    /// Whether one of these tails is lost.
    pub has_lost_tail: bool,
    /// Whether an audit has found lost objects.
    pub has_lost_objects: bool,
    /// The time since this leader's last rewrite, or less.
    pub since_rewrite: Duration,
    /// `tier.backup.fold.ms`.
    pub fold_after: Duration,
    /// A restore would need the offset commits that compaction has removed from the local log.
    pub needs_old_commits: bool,
    /// For a tiered partition.
    pub tiering: Tiering,
}

/// How far the configs of a tiered topic want its records in the bucket.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tiering {
    /// The end of the segments beyond `remote.copy.lag.*`; `None` if they have no lag.
    pub lagged_end: Option<i64>,
    /// The end of the stable segments beyond `local.retention.*`.
    pub expired_end: i64,
    /// Whether the local retention has forced an upload within `tier.upload.pause.intervals`.
    pub was_forced: bool,
    /// Whether the disk is nearly full.
    pub is_disk_full: bool,
}

/// An upload that is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Due {
    /// The offset after the last record.
    pub end: i64,
    /// Why.
    pub cause: Cause,
}

/// Why an upload is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A closed segment, or the backup.
    NewRecords,
    /// The local retention wants to delete the active segment.
    LocalRetention,
    /// New objects must replace all objects of a backup copy.
    Rewrite,
    /// The bucket has lost objects.
    Loss,
}

/// The input of [`change`].
#[derive(Debug)]
pub struct Upkeep {
    /// The log start, as far as retention or a request has moved it.
    pub decided_start: StartPermit,
    /// The local log start offset. A user who turns tiering off gives up the records below it.
    pub local_start: i64,
    /// Whether all in-sync replicas have the records of the bucket. After a restore they do not.
    pub is_replicated: bool,
    /// Whether the broker has `tier.url`.
    pub has_store: bool,
    /// Whether an upload has failed since the last commit. The sweeper deletes its objects only
    /// after the sequence has grown.
    pub has_orphans: bool,
}

/// The change of the pointer that is due, and needs no request to the store.
pub fn change(led: &Leadership, upkeep: Upkeep) -> Option<Change> {
    let pointer = &*led.pointer;
    let start = upkeep.decided_start;
    let has_tails = !pointer.tails.is_empty();
    let is_backed_up = led.uploads == Uploads::All;
    let has_copy = !pointer.owns_log_start() && 0 < pointer.backup_end();
    let permit = ForgetPermit(());
    if led.is_catching_up {
        // With `remote.log.copy.disable`, the partition drops its backup and need not wait for it.
        let change = match (led.wants_tiering, has_tails) {
            (false, _) if 0 < pointer.backup_end() => Change::Forget(permit),
            (true, true) => Change::ForgetTails(permit),
            _ => return None,
        };
        return (led.uploads == Uploads::Disabled).then_some(change);
    }
    Some(match (led.wants_tiering, pointer.is_tiered) {
        (true, false) => Change::Enable(start),
        (false, true) => Change::Disable(StartPermit(upkeep.local_start)),
        _ if !upkeep.has_store || !(is_backed_up || upkeep.is_replicated) => return None,
        _ if has_copy && !is_backed_up => Change::Forget(permit),
        _ if follows_log_start(led) && pointer.start < start.0 => Change::RaiseStart(start, None),
        _ if has_tails && !is_backed_up || !has_tails && upkeep.has_orphans => {
            Change::ForgetTails(permit)
        }
        _ => return None,
    })
}

/// Whether the pointer's start follows the leader's. For a tiered partition that holds while it has
/// no objects, because a leader applies retention on its disk until it hears of the pointer.
fn follows_log_start(led: &Leadership) -> bool {
    let pointer = &*led.pointer;
    if pointer.owns_log_start() {
        pointer.backup_end() <= pointer.start && !pointer.is_restoring()
    } else {
        led.uploads == Uploads::All
    }
}

/// Drops a backup copy that cannot serve as remote segments, so that it is uploaded again. `None`
/// unless the log has all its offsets, without corruption.
pub fn drop_unfit_copy(led: &Leadership, log: &Log, sound_end: i64) -> Option<Change> {
    let pointer = &*led.pointer;
    let has_all = !log.lacks_start && pointer.backup_end() <= sound_end;
    (has_all && !pointer.owns_log_start()).then_some(Change::Forget(ForgetPermit(())))
}

/// The change that tells later leaders, and a restore, that the backup lacks records. `age` is the
/// age of the backup at `now_ms`, and `interval` is `tier.backup.interval.ms`.
pub fn lateness(
    led: &Leadership,
    committed: i64,
    [age, interval]: [Duration; 2],
    now_ms: i64,
) -> Option<Change> {
    let is_late = match led.uploads {
        Uploads::All => BEHIND_INTERVALS * interval < age,
        // The controller may have the backup enabled, and then calls its checkpoints complete.
        Uploads::OnlyTiered => true,
        Uploads::Disabled => false,
    };
    let is_new = led.pointer.backup_end() < committed && led.pointer.late_since_ms().is_none();
    (is_late && is_new && !led.is_catching_up).then(|| Change::Late {
        end: committed,
        since_ms: now_ms - age.as_millis() as i64,
    })
}

/// Whether [`due`] may find something.
pub fn may_be_due(led: &Leadership, log: &Log, has_lost_objects: bool) -> bool {
    let is_wanted = match led.uploads {
        Uploads::All => true,
        Uploads::OnlyTiered => led.pointer.is_tiered,
        Uploads::Disabled => false,
    };
    let has_work = led.pointer.end < log.committed || has_lost_objects;
    is_wanted
        && !led.is_catching_up
        && !log.lacks_start
        && (has_work || is_compacted_since(led, log))
}

/// Whether compaction has removed records that the copy has. Newer records can hide that.
fn is_compacted_since(led: &Leadership, log: &Log) -> bool {
    log.is_compacted && !led.pointer.owns_log_start() && log.bytes < led.pointer.bytes as u64
}

/// The upload that is due.
pub fn due(led: &Leadership, log: &Log, state: &UploadState) -> Option<Due> {
    let pointer = &*led.pointer;
    let stable = log.stable;
    let is_copy = !pointer.owns_log_start();
    // A new leader does not know yet that all these records are committed.
    if stable < pointer.end.max(log.purged_to)
        || !may_be_due(led, log, state.has_lost_objects)
        || is_copy && pointer.end < log.local_start
    {
        return None;
    }
    let due = |end, cause| Some(Due { end, cause });
    if state.has_lost_objects {
        return due(stable, Cause::Loss);
    }
    let is_large = 2 * log.bytes + REWRITE_SLACK_BYTES < pointer.bytes as u64;
    let is_old = state.fold_after.saturating_mul(REWRITE_AFTER_FOLDS) <= state.since_rewrite;
    let is_stale = log.is_compacted && (is_large || is_old) && !state.needs_old_commits;
    if is_copy && (pointer.backup_end() < log.purged_to || is_stale && 0 < pointer.bytes) {
        return due(stable, Cause::Rewrite);
    }
    // Neither a tail nor an upload can end inside the part that was compacted.
    if pointer.end < log.purged_to && !is_copy {
        return due(stable, Cause::NewRecords);
    }
    let tiered_end = if pointer.is_tiered {
        state.tiering.end(log)
    } else {
        0
    };
    let is_folded =
        state.fold_after <= state.tail_age || state.has_lost_tail || FOLD_BYTES <= state.bytes;
    let end = match led.uploads {
        Uploads::All if pointer.end < tiered_end || is_folded => stable,
        _ => tiered_end,
    };
    if end <= pointer.end.max(log.local_start) {
        None
    } else if is_copy && pointer.end < log.purged_to {
        due(end, Cause::Rewrite)
    } else if log.closed_end.max(pointer.end) < tiered_end {
        due(end, Cause::LocalRetention)
    } else {
        due(end, Cause::NewRecords)
    }
}

impl Tiering {
    /// The active segment counts only if the local retention wants to delete it, and not too often:
    /// a quiet partition would get two objects for each record.
    fn end(self, log: &Log) -> i64 {
        let closed = log.closed_end.min(log.stable);
        let lagged = self.lagged_end.filter(|_| !self.is_disk_full);
        let may_force = self.is_disk_full || !self.was_forced;
        let expired = self
            .expired_end
            .min(if may_force { log.stable } else { closed });
        lagged.map_or(closed, |it| it.min(closed)).max(expired)
    }
}
