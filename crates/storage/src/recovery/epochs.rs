//! Adds the leader epochs that began after the last flush to the leader epoch cache.
//!
//! No checksum covers the epoch of a batch. Below the recovery point the checkpoint file is
//! complete, so a batch that contradicts the file is corrupt. Above the recovery point only the
//! order is known: epochs never fall. An epoch that breaks these rules is not learned.
//!
//! Only several batches that agree can show that the file itself is wrong.

use odradek_protocol::LeaderEpoch;

use super::Opening;
use crate::{
    error::ReadError,
    leader_epoch::LeaderEpochCache,
    log_dir::PreviousStop,
    replay::{FoundEpoch, list_snapshots, note_epoch},
    segments::Segments,
    verify::CheckedWalk,
};

/// The result of [`learn_epochs`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Learned {
    pub(super) has_changed: bool,
    /// The first batch whose epoch may be corrupt.
    pub(super) suspect_from: Option<i64>,
}

/// Adds the epochs of the replayed batches to `epochs`, which has the content of the file.
///
/// The file may give a newer epoch for records above the recovery point: an epoch in which this
/// replica was the leader and wrote no record, before it copied them.
pub(super) fn learn_epochs(
    epochs: &mut LeaderEpochCache,
    found: &[FoundEpoch],
    log_start: i64,
    recovery_point: i64,
) -> Learned {
    let file = epochs.clone();
    let saved = |offset| {
        file.epoch_for_offset(offset)
            .filter(|_| offset < recovery_point)
    };
    let mut learned = Learned::default();
    let mut before: Option<LeaderEpoch> = found.first().and_then(|run| saved(run.first - 1));
    for (index, run) in found.iter().enumerate() {
        // No leader has confirmed the epochs of deleted records, so they may be higher.
        let has_fallen = log_start < run.first && run.epoch < before;
        let is_peak = run.first == run.last
            && saved(run.first).is_none()
            && (found.get(index + 1))
                .is_some_and(|next| log_start < next.first && next.epoch < run.epoch);
        let contradicts_file = [run.first, run.last]
            .into_iter()
            .any(|offset| saved(offset).is_some_and(|saved| Some(saved) != run.epoch));
        if has_fallen || is_peak || contradicts_file {
            learned.suspect_from.get_or_insert(run.first);
            continue;
        }
        before = run.epoch;
        for offset in [run.first, run.last] {
            if let Some(epoch) = run.epoch
                && epochs.epoch_for_offset(offset) != Some(epoch)
            {
                learned.has_changed |= epochs.assign(epoch, offset);
            }
        }
    }
    learned
}

impl Opening<'_> {
    /// Reads the epochs from all batches, if the file lacks that of the last synced batch: it was
    /// missing, malformed or an older version.
    pub(super) fn rebuild_lost_epochs(&mut self, segments: &Segments, end_offset: i64) {
        let synced_end = if self.options.previous_stop == PreviousStop::Clean {
            end_offset
        } else {
            // The replay, which adds the later epochs, begins at the newest snapshot. That one can
            // be above the recovery point, whose file is written later and may be lost too.
            let snapshots = list_snapshots(self.disk(), &self.options.dir).unwrap_or_default();
            let usable = snapshots.into_iter().filter(|it| *it <= end_offset);
            usable.fold(end_offset.min(self.options.recovery_point), i64::max)
        };
        let (first, last) = (segments.first().base_offset(), synced_end - 1);
        let saved = self.epochs.epoch_for_offset(last);
        let is_newer = |run: &FoundEpoch| saved < run.epoch;
        let Some(found) = runs(segments, last, synced_end)
            .filter(|it| first <= last && it.last().is_some_and(is_newer))
            .and_then(|_| runs(segments, first, synced_end))
        else {
            return;
        };
        let newer: Vec<_> = found.iter().rev().take_while(|it| is_newer(it)).collect();
        if saved.is_some() && matches!(newer[..], [only] if only.first == only.last) {
            return;
        }
        let mut epochs = self.epochs.clone();
        let known_to = saved
            .and_then(|_| newer.last())
            .map_or(first, |it| it.first);
        epochs.truncate_from_end(known_to);
        let unknown = &found[found.partition_point(|it| it.first < known_to)..];
        if let Some(offset) = learn_epochs(&mut epochs, unknown, first, 0).suspect_from {
            self.suspect(offset);
        }
        let dir = &self.options.dir;
        let error = epochs.save(self.context, dir).err();
        tracing::warn!(
            dir = %dir.display(),
            error = error.as_ref().map(|it| it as &dyn std::error::Error),
            "leader-epoch-checkpoint was corrupt or missing, and is rebuilt from the batches"
        );
        self.epochs = epochs;
    }
}

/// The epochs of the batches between about `from` and `end`; `None` if they cannot be read.
fn runs(segments: &Segments, from: i64, end: i64) -> Option<Vec<FoundEpoch>> {
    let read = || {
        let mut found = Vec::new();
        for segment in segments
            .iter()
            .skip(segments.index_of(from).unwrap_or(usize::MAX))
        {
            if end <= segment.base_offset() {
                break;
            }
            let mut walk = CheckedWalk::headers(segment, from)?;
            while walk.next_offset() < end
                && let Some(batch) = walk.next_batch()?
            {
                let epoch = LeaderEpoch::from_wire(batch.header.partition_leader_epoch);
                note_epoch(&mut found, epoch, batch.header.base_offset);
            }
        }
        Ok::<_, ReadError>(found)
    };
    read().ok()
}
