//! Opens, creates and deletes the log directory of one partition.
//!
//! Every function here blocks and runs on the disk pool.
//!
//! **Invariant:** a directory is opened only for the topic whose id is in its `partition.metadata`.
//! So a new topic never serves the records of a deleted topic of the same name. A directory of
//! another topic is renamed, not removed: a person decides about it.

use std::path::Path;

use odradek_protocol::{LeaderEpoch, TopicPartition};
use odradek_replication::assignment::Assignment;
use odradek_storage::{
    checkpoint::{CheckpointError, PartitionMetadata},
    config::LogConfig,
    error::{LogError, OpenError, is_no_space},
    log::{Log, OpenOptions},
    log_dir::{LogDir, PartitionDir, PreviousStop},
    recovery::Recovery,
    retention::PendingDeletion,
};

use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{
        catalog::Leniency,
        log_dirs::Logs,
        partition::{PartitionIdentity, stored::StoredOffsets},
    },
};

/// The log to open, and the partition that it belongs to.
#[derive(Debug)]
pub(super) struct LogToOpen {
    pub(super) identity: PartitionIdentity,
    pub(super) config: LogConfig,
    /// The partition's offsets in the checkpoint files; zeros for a new partition.
    pub(super) stored: StoredOffsets,
    pub(super) assignment: Assignment,
    pub(super) leniency: Leniency,
}

impl LogToOpen {
    /// The end of the records in the bucket.
    fn backup_end(&self) -> i64 {
        let pointer = self.assignment.in_bucket.pointer.as_ref();
        pointer
            .filter(|it| it.start < it.backup_end())
            .map_or(0, |it| it.backup_end())
    }

    /// Whether the bucket has records of this log, and no other replica can have any.
    fn is_only_backed_up(&self) -> bool {
        self.assignment.others.is_empty() && 0 < self.backup_end()
    }
}

/// Why a partition's log cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum OpenLogError {
    /// `partition.metadata` cannot be read or written.
    #[error(transparent)]
    Metadata(#[from] CheckpointError),
    /// The directory belongs to another topic and cannot be set aside.
    #[error(transparent)]
    SetAside(#[from] SetAsideError),
    /// The checkpoint files contain offsets of deleted logs, and cannot be written. A new log of
    /// the same name would take over these offsets.
    #[error("the checkpoint files cannot be written, and contain offsets of deleted logs")]
    CheckpointsOutdated,
    /// The log directory has failed. No log is opened there any more.
    #[error("the log directory has failed")]
    DirectoryFailed,
    /// The log's directory was deleted from outside.
    #[error("the folder of the partition is missing")]
    Missing,
    /// The log engine cannot open the log.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The log was opened, but cannot be flushed or configured.
    #[error(transparent)]
    Prepare(#[from] LogError),
}

impl OpenLogError {
    /// Whether the disk has lost or changed data, so that the log will never open.
    pub(super) fn is_damage(&self) -> bool {
        let is_malformed =
            |error: &CheckpointError| matches!(error, CheckpointError::Malformed { .. });
        match self {
            Self::Open(OpenError::Corrupt { .. }) | Self::Missing => true,
            Self::Metadata(error) | Self::Open(OpenError::LeaderEpochs(error)) => {
                is_malformed(error)
            }
            _ => false,
        }
    }

    /// Whether the disk cannot return a block. That may pass, so only a copy from another replica
    /// should replace the log.
    pub(super) fn is_bad_block(&self) -> bool {
        match self {
            Self::Open(OpenError::Io(error)) => error.is_bad_block(),
            Self::Metadata(error) | Self::Open(OpenError::LeaderEpochs(error)) => {
                error.is_bad_block()
            }
            _ => false,
        }
    }

    /// Whether the disk is full. The log can be opened when there is space again.
    pub(super) fn is_no_space(&self) -> bool {
        match self {
            Self::Metadata(error) => error.is_no_space(),
            Self::SetAside(error) => is_no_space(&error.source),
            // A write that failed for any other reason has taken the directory offline.
            Self::CheckpointsOutdated => true,
            Self::DirectoryFailed | Self::Missing => false,
            Self::Open(error) => error.is_no_space(),
            Self::Prepare(error) => error.is_no_space(),
        }
    }
}

/// Why a log could not be deleted.
#[derive(Debug, thiserror::Error)]
pub(super) enum DeleteLogError {
    /// The log engine cannot delete the log.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The log is not open, and its directory cannot be renamed.
    #[error(transparent)]
    Rename(#[from] SetAsideError),
}

/// A directory could not be renamed.
#[derive(Debug, thiserror::Error)]
#[error("{action}")]
pub(crate) struct SetAsideError {
    action: String,
    source: std::io::Error,
}

/// Opens the log of a partition, or creates it if `may_create`. Returns how much recovery read.
pub(super) fn open(
    logs: &Logs,
    log: &LogToOpen,
    may_create: bool,
    now_ms: i64,
) -> Result<(Log, Recovery), OpenLogError> {
    let partition = TopicPartition::new(&*log.identity.topic, log.identity.index);
    let disk = logs.dir.disk();
    let path = logs.dir.partition_path(&partition);
    if logs.dir.health().offline().is_some() {
        return Err(OpenLogError::DirectoryFailed);
    }
    let metadata = PartitionMetadata {
        topic_id: log.identity.topic_id,
    };
    let mut known = PartitionMetadata::read(&**disk, &path)?;
    if known.is_none() && 0 < log.stored.high_watermark.max(log.stored.recovery_point) {
        // The log had records. If an empty log replaced it, this replica could become the leader
        // without these records.
        return Err(OpenLogError::Missing);
    }
    if known.is_some_and(|known| known != metadata) {
        set_aside(logs, &partition)?;
        sync_renames(logs)?;
        known = None;
    }
    if known.is_none() && !may_create {
        return Err(OpenLogError::CheckpointsOutdated);
    }
    // A directory without `partition.metadata` is new, or the broker died during its creation. Then
    // the entries in the checkpoint files belong to an earlier topic of the same name.
    let stored = if known.is_some() {
        log.stored
    } else {
        StoredOffsets::default()
    };
    let options = OpenOptions {
        dir: path.clone(),
        config: log.config.clone(),
        recovery_point: stored.recovery_point,
        log_start_offset: stored.log_start,
        history_start: log.assignment.in_bucket.history_start(),
        previous_stop: logs.dir.previous_stop_of(&partition),
        now_ms,
    };
    let (mut opened, recovery) = recover(logs, log, &options)?;
    let known_end = stored.high_watermark.max(stored.recovery_point);
    if recovery.has_cut_records || opened.view().log_end_offset() < known_end {
        // The next start would find nothing missing, and take the log for complete.
        opened.unmark_synced()?;
    }
    tracing::debug!(%partition, ?recovery, "log opened");
    if known.is_none() {
        metadata.write(&**disk, &path)?;
    }
    Ok((opened, recovery))
}

/// Runs recovery. It accepts more corruption if the log cannot be copied from another replica.
fn recover(
    logs: &Logs,
    log: &LogToOpen,
    options: &OpenOptions,
) -> Result<(Log, Recovery), OpenLogError> {
    let is_irreplaceable = Leniency::Salvage <= log.leniency;
    let open = || match Log::open(&logs.context, options.clone()) {
        Err(OpenError::Corrupt { .. }) if log.is_only_backed_up() => {
            reopen(logs, log, options.clone())
        }
        Err(OpenError::Corrupt { .. }) if is_irreplaceable => {
            match Log::salvage(&logs.context, options) {
                Err(OpenError::Corrupt { .. }) if log.leniency == Leniency::Loss => {
                    Ok(Log::open_up_to_damage(&logs.context, options)?)
                }
                salvaged => Ok(salvaged?),
            }
        }
        Err(OpenError::Corrupt { .. }) if log.assignment.others.is_empty() => {
            Ok(Log::mend(&logs.context, options)?)
        }
        opened => Ok(opened?),
    };
    let (mut opened, recovery) = match open() {
        // Only another replica has all epochs of remote segments. The batches have the later ones.
        Err(OpenLogError::Open(OpenError::LeaderEpochs(CheckpointError::Malformed { .. })))
            if is_irreplaceable || log.assignment.others.is_empty() =>
        {
            let file = options.dir.join(odradek_storage::leader_epoch::FILE_NAME);
            let _ = logs.dir.disk().remove_file(&file);
            open()?
        }
        opened => opened?,
    };
    if (is_irreplaceable || log.assignment.is_electable)
        && options.history_start.is_some()
        && let Some(pointer) = &log.assignment.in_bucket.pointer
        && let Some(epoch) = LeaderEpoch::from_wire(pointer.last_epoch)
    {
        opened.recall_history_epoch(epoch, pointer.end)?;
    }
    Ok((opened, recovery))
}

/// Opens a log whose end is missing or corrupt, so that it can get that end from the bucket. If
/// valid batches follow the corruption, and the bucket has them all, a new log replaces it.
fn reopen(
    logs: &Logs,
    log: &LogToOpen,
    options: OpenOptions,
) -> Result<(Log, Recovery), OpenLogError> {
    let is_all_in_bucket =
        options.previous_stop == PreviousStop::Clean && options.recovery_point <= log.backup_end();
    match Log::open_short(&logs.context, options.clone()) {
        Err(OpenError::Corrupt { .. }) if is_all_in_bucket => {
            let partition = TopicPartition::new(&*log.identity.topic, log.identity.index);
            let folder = rename_to_stray(logs, &partition)?;
            sync_renames(logs)?;
            tracing::warn!(
                %partition,
                folder,
                "the log is corrupt: it is kept, and downloaded again"
            );
            let path = options.dir.clone();
            let topic_id = log.identity.topic_id;
            let opened = Log::open(&logs.context, options)?;
            PartitionMetadata { topic_id }.write(&**logs.dir.disk(), &path)?;
            Ok(opened)
        }
        opened => Ok(opened?),
    }
}

/// Deletes the directory of a partition whose log is not open: renames it, to be removed at
/// `due_ms`. Returns `None` if the directory does not exist.
pub(super) fn delete_unopened(
    logs: &Logs,
    partition: &TopicPartition,
    due_ms: i64,
) -> Result<Option<PendingDeletion>, SetAsideError> {
    let to = PartitionDir::deleted_name(partition, logs.random.uuid());
    match rename(&logs.dir, partition, &to) {
        Ok(()) => {}
        Err(error) if error.source.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    }
    Ok(Some(PendingDeletion {
        due_ms,
        paths: vec![logs.dir.path().join(to)],
        bytes: 0,
    }))
}

/// Renames a directory that belongs to no partition. Returns the new name.
pub(super) fn rename_to_stray(
    logs: &Logs,
    partition: &TopicPartition,
) -> Result<String, SetAsideError> {
    let path = logs.dir.partition_path(partition);
    if let Err(error) = logs.context.journal.hand_over(&path) {
        let error = ErrorChain(&error);
        tracing::warn!(%partition, %error, "a log is set aside without its records in the journal");
    }
    let to = PartitionDir::stray_name(partition, logs.random.uuid());
    rename(&logs.dir, partition, &to)?;
    Ok(to)
}

/// Like [`rename_to_stray`], and tells the operator.
pub(super) fn set_aside(logs: &Logs, partition: &TopicPartition) -> Result<(), SetAsideError> {
    let to = rename_to_stray(logs, partition)?;
    tracing::warn!(
        %partition,
        renamed_to = to,
        "the metadata does not assign this partition to this broker; its directory was renamed and \
         kept"
    );
    Ok(())
}

/// Makes the renames of [`delete_unopened`], [`rename_to_stray`] and [`set_aside`] durable.
pub(super) fn sync_renames(logs: &Logs) -> Result<(), SetAsideError> {
    let path = logs.dir.path();
    logs.dir
        .disk()
        .sync_dir(path)
        .map_err(|source| SetAsideError {
            action: format!("sync {}", path.display()),
            source,
        })
}

fn rename(log_dir: &LogDir, partition: &TopicPartition, to: &str) -> Result<(), SetAsideError> {
    let disk = log_dir.disk();
    let from: &Path = &log_dir.partition_path(partition);
    disk.rename(from, &log_dir.path().join(to))
        .map_err(|source| SetAsideError {
            action: format!("rename {partition} to {to}"),
            source,
        })
}
