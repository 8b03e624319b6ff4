//! Reads and writes the checkpoint files of the log directory. Each [`Checkpoint`] has one offset
//! for each partition.
//!
//! **Invariant:** when the deletion of a partition is complete, the files have no entry for it any
//! more. Otherwise a new topic of the same name would get the offsets of the deleted partition.
//! Therefore one lock covers both collecting the offsets and writing them.
//!
//! **Invariant:** if a partition could not be opened, its entries stay. Without its recovery point,
//! the next start would mistake lost data for a torn tail.
//!
//! **Invariant:** the copy of the log starts is never older than their file. Nothing else shows a
//! log start inside a segment, and without it deleted records would be served again.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use odradek_disk::exists;
use odradek_protocol::TopicPartition;
use odradek_storage::{
    checkpoint::{Checkpoint, CheckpointError, Offsets, read_offsets, write_offsets},
    log_dir::{LogDir, LogDirError},
};
use parking_lot::{Mutex, RwLock};

use super::{
    catalog::{Catalog, Slot},
    partition::stored::StoredOffsets,
};

const LOG_START_COPY: &str = "log-start-offset-copy";

/// Reads all checkpoint files, and collects the offsets of each partition.
pub(super) fn read(
    log_dir: &LogDir,
) -> Result<BTreeMap<TopicPartition, StoredOffsets>, LogDirError> {
    let mut stored = BTreeMap::<_, StoredOffsets>::new();
    for checkpoint in Checkpoint::ALL {
        let is_log_start = checkpoint == Checkpoint::LogStart;
        let mut offsets = match log_dir.read_checkpoint(checkpoint) {
            Err(error) if error.is_malformed() => {
                // Zero is safe in the other files. It only causes more work.
                tracing::warn!(%error, "a checkpoint file is corrupt, and is rebuilt");
                None
            }
            offsets => Some(offsets?),
        };
        if is_log_start && !(offsets.is_some() && has(log_dir, checkpoint.file_name())) {
            let copy = read_offsets(&**log_dir.disk(), &log_dir.path().join(LOG_START_COPY));
            offsets = copy.inspect_err(warn_of_log_starts).ok();
        }

        for (partition, offset) in offsets.into_iter().flatten() {
            *offset_in(checkpoint, stored.entry(partition).or_default()) = offset;
        }
    }
    Ok(stored)
}

fn warn_of_log_starts(error: &CheckpointError) {
    tracing::warn!(%error, "the log starts are lost: repeat recent DeleteRecords requests");
}

fn has(log_dir: &LogDir, name: &str) -> bool {
    exists(&**log_dir.disk(), &log_dir.path().join(name)).unwrap_or(true)
}

/// Replaces one file durably. The copy of the log starts exists once there has been one.
fn replace(log_dir: &LogDir, checkpoint: Checkpoint, offsets: &Offsets) -> Result<(), LogDirError> {
    if checkpoint == Checkpoint::LogStart && (!offsets.is_empty() || has(log_dir, LOG_START_COPY)) {
        let path = log_dir.path().join(LOG_START_COPY);
        write_offsets(&**log_dir.disk(), &path, offsets)?;
    }
    log_dir.write_checkpoint(checkpoint, offsets)
}

/// The field of `stored` that belongs to a checkpoint file.
fn offset_in(checkpoint: Checkpoint, stored: &mut StoredOffsets) -> &mut i64 {
    match checkpoint {
        Checkpoint::RecoveryPoint => &mut stored.recovery_point,
        Checkpoint::HighWatermark => &mut stored.high_watermark,
        Checkpoint::LogStart => &mut stored.log_start,
        Checkpoint::Cleaned => &mut stored.cleaned_to,
    }
}

/// Writes the files, one writer at a time. A file that would not change is not written. Every
/// function blocks.
#[derive(Debug, Default)]
pub(super) struct CheckpointWriter {
    /// The offsets that this process last wrote to each file. Without an entry the content of the
    /// file is unknown.
    written: Mutex<BTreeMap<Checkpoint, Offsets>>,
    /// Whether the files may have entries of a deleted partition, because no write has succeeded
    /// since the deletion.
    may_list_deleted: AtomicBool,
}

impl CheckpointWriter {
    /// Writes all files after partitions were deleted. If that fails, no log may be created
    /// ([`may_list_deleted`](Self::may_list_deleted)) until a later call succeeds.
    pub(super) fn forget_deleted(
        &self,
        log_dir: &LogDir,
        catalog: &RwLock<Catalog>,
    ) -> Result<(), LogDirError> {
        self.may_list_deleted.store(true, Ordering::Release);
        self.write_all(log_dir, catalog)?;
        self.may_list_deleted.store(false, Ordering::Release);
        Ok(())
    }

    /// At the start: writes only the entries in `stored`, which belong to logs that still exist.
    pub(super) fn keep_only(
        &self,
        log_dir: &LogDir,
        stored: &BTreeMap<TopicPartition, StoredOffsets>,
    ) -> Result<(), LogDirError> {
        self.may_list_deleted.store(true, Ordering::Release);
        for checkpoint in Checkpoint::ALL {
            let entries = stored.iter().map(|(partition, stored)| {
                let mut stored = *stored;
                (partition.clone(), *offset_in(checkpoint, &mut stored))
            });
            let offsets = entries.filter(|(_, offset)| 0 < *offset).collect();
            replace(log_dir, checkpoint, &offsets)?;
        }
        self.may_list_deleted.store(false, Ordering::Release);
        Ok(())
    }

    /// Whether the files may have entries of a deleted partition. A new partition of the same name
    /// would get the recovery point and the log start of the deleted partition.
    pub(super) fn may_list_deleted(&self) -> bool {
        self.may_list_deleted.load(Ordering::Acquire)
    }

    /// Writes every file that would change.
    pub(super) fn write_all(
        &self,
        log_dir: &LogDir,
        catalog: &RwLock<Catalog>,
    ) -> Result<(), LogDirError> {
        Checkpoint::ALL
            .into_iter()
            .try_for_each(|checkpoint| self.write(checkpoint, log_dir, catalog))
    }

    /// Writes one of the files, unless it would not change.
    pub(super) fn write(
        &self,
        checkpoint: Checkpoint,
        log_dir: &LogDir,
        catalog: &RwLock<Catalog>,
    ) -> Result<(), LogDirError> {
        let mut written = self.written.lock();
        let offsets = collect(catalog, checkpoint);
        if written.get(&checkpoint) != Some(&offsets) {
            // If this fails, the content of the file is unknown, and the next call writes it in any
            // case.
            written.remove(&checkpoint);
            replace(log_dir, checkpoint, &offsets)?;
            written.insert(checkpoint, offsets);
        }
        Ok(())
    }
}

/// One offset of each partition. Zeros are left out: a missing entry means zero.
fn collect(catalog: &RwLock<Catalog>, checkpoint: Checkpoint) -> Offsets {
    let mut offsets = Offsets::new();
    for (topic, index, slot) in catalog.read().slots() {
        let mut stored = match slot {
            Slot::Online(partition) => partition.offsets_to_store(),
            Slot::Offline(partition) => partition.stored,
            Slot::NotHere => continue,
        };
        let offset = *offset_in(checkpoint, &mut stored);
        if 0 < offset {
            offsets.insert(TopicPartition::new(Arc::clone(topic), index), offset);
        }
    }
    offsets
}
