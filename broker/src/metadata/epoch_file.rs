//! The file `broker-epoch`, which tells a starting broker about its earlier registrations.
//!
//! - The epoch of the last registration in which this broker wrote to its logs. The controller
//!   compares it with the registration in the metadata. If they differ, or if records may have been
//!   lost since, the broker's replicas must first catch up with their leaders.
//! - The incarnation id of a process that has not opened its logs yet. If that process ends, the
//!   next one reuses the id. The controller may have registered it already. With a new id this
//!   broker would seem to have lost the records of that registration, although there are none.

use std::{
    collections::BTreeSet,
    io::{self, IoSlice},
    path::Path,
};

use odradek_disk::{Disk, OpenMode, exists, read_file, write_file_atomically};
use odradek_protocol::TopicPartition;
use odradek_storage::{
    checkpoint::{Checkpoint, PartitionMetadata},
    error::is_no_space,
    log_dir::{LogDir, LogDirError, PartitionDir, PreviousStop},
};
use uuid::Uuid;

use crate::machine::random::Random;

const FILE_NAME: &str = "broker-epoch";

/// The content of the file. Its length is fixed, so it can be overwritten on a full disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Noted {
    /// 0 for none.
    epoch: u64,
    /// The nil UUID once the logs are opened.
    incarnation_id: Uuid,
}

impl Noted {
    /// Reads the file. Returns the default if records written since then may be lost.
    fn read(dir: &LogDir) -> io::Result<Self> {
        match dir.previous_stop() {
            PreviousStop::Clean | PreviousStop::ProcessDied => {}
            PreviousStop::Never | PreviousStop::PageCacheLost | PreviousStop::SyncFailed => {
                return Ok(Self::default());
            }
        }
        let text = match read_file(&**dir.disk(), &dir.path().join(FILE_NAME)) {
            Ok(text) => String::from_utf8(text).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => return Err(error),
        };
        // A line that cannot be read counts as missing.
        let mut lines = text.lines();
        let epoch = lines.next().and_then(|line| line.parse().ok());
        let incarnation_id = lines.next().and_then(|line| line.parse().ok());
        Ok(Self {
            epoch: epoch.unwrap_or_default(),
            incarnation_id: incarnation_id.unwrap_or_default(),
        })
    }

    /// Writes the file durably. If the disk is full and the file is too short, the next start
    /// reports no previous epoch.
    fn write(self, dir: &LogDir) -> io::Result<()> {
        let disk = &**dir.disk();
        let path = dir.path().join(FILE_NAME);
        let text = format!("{:020}\n{}\n", self.epoch, self.incarnation_id.simple());
        let written = match write_file_atomically(disk, &path, text.as_bytes()) {
            Err(error) if is_no_space(&error) => replace(disk, &path, text.as_bytes()),
            written => written,
        };
        match written {
            Err(error) if is_no_space(&error) || error.kind() == io::ErrorKind::NotFound => {
                tracing::warn!(
                    "the disk is full: after the next start, this broker may have to copy its \
                     records from other replicas"
                );
                Ok(())
            }
            written => written,
        }
    }
}

/// The partitions that have records according to the checkpoint files, but no log.
pub(crate) fn missing_logs(dir: &LogDir) -> Result<BTreeSet<TopicPartition>, LogDirError> {
    let mut missing = BTreeSet::new();
    for checkpoint in [Checkpoint::RecoveryPoint, Checkpoint::HighWatermark] {
        match dir.read_checkpoint(checkpoint) {
            Err(error) if error.is_malformed() => {}
            offsets => missing.extend(offsets?.into_keys()),
        }
    }
    let folders = dir.partitions()?;
    missing.retain(|partition| {
        let file = dir
            .partition_path(partition)
            .join(PartitionMetadata::FILE_NAME);
        let is_listed = |_| folders.contains(&PartitionDir::Live(partition.clone()));
        !exists(&**dir.disk(), &file).unwrap_or_else(is_listed)
    });
    if dir.previous_stop() != PreviousStop::Clean {
        // A deletion first renames the folder, and then writes the checkpoint files.
        let stem = |name: &str| name.rsplit_once('.').map(|(stem, _)| stem.to_owned());
        let deleted = folders.iter().filter_map(|folder| match folder {
            PartitionDir::Deleted(name) => Some(stem(name)),
            PartitionDir::Live(_) | PartitionDir::Stray(_) => None,
        });
        let deleted: BTreeSet<_> = deleted.collect();
        missing.retain(|it| !deleted.contains(&stem(&PartitionDir::deleted_name(it, Uuid::nil()))));
    }
    Ok(missing)
}

/// Overwrites the file in place. The text is shorter than one atomic disk write.
fn replace(disk: &dyn Disk, path: &Path, text: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Write)?;
    file.write_all_at(&mut [IoSlice::new(text)], 0)?;
    file.sync_data()
}

/// The incarnation id of this process. Reuses the previous id if that process did not open its
/// logs. Otherwise creates a new id, and stores it before it is used.
pub(crate) fn incarnation(dir: &LogDir, random: &Random) -> io::Result<Uuid> {
    let mut noted = Noted::read(dir)?;
    if !missing_logs(dir).map_err(io::Error::other)?.is_empty() {
        // With the previous id the controller would not learn of the loss.
        noted = Noted::default();
    }
    if !noted.incarnation_id.is_nil() {
        return Ok(noted.incarnation_id);
    }
    let incarnation_id = random.uuid();
    let noted = Noted {
        incarnation_id,
        ..noted
    };
    noted.write(dir)?;
    Ok(incarnation_id)
}

/// The epoch of the last registration; `None` if records that were written since may be lost.
pub(crate) fn previous(dir: &LogDir) -> io::Result<Option<u64>> {
    let epoch = Noted::read(dir)?.epoch;
    let missing = missing_logs(dir).map_err(io::Error::other)?;
    for partition in &missing {
        tracing::warn!(
            %partition,
            "the log is missing: its records are lost, unless another replica has them"
        );
    }
    Ok((epoch != 0 && missing.is_empty()).then_some(epoch))
}

/// Stores the epoch after the broker has registered, before it opens its logs. Once a record is
/// written in this epoch, the broker must not report an earlier epoch.
pub(crate) fn note(dir: &LogDir, epoch: u64) -> io::Result<()> {
    let noted = Noted {
        epoch,
        ..Noted::default()
    };
    noted.write(dir)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use odradek_disk::memory::{MemoryDisk, crash::Kept};
    use odradek_protocol::BrokerId;
    use odradek_storage::log_dir::DirExpectation;

    use super::*;

    fn open(disk: &MemoryDisk) -> LogDir {
        let expected = DirExpectation {
            node_id: BrokerId(1),
            cluster_id: None,
            new_cluster_id: "cluster".to_owned(),
            new_directory_id: Uuid::from_u128(1),
        };
        LogDir::open(Arc::new(disk.clone()), Path::new("/data"), &expected).unwrap()
    }

    #[test]
    fn a_missing_log_is_a_loss_unless_the_broker_was_deleting_it() {
        let partition = TopicPartition::new("a.b", 0);
        let deleted = PartitionDir::deleted_name(&partition, Uuid::from_u128(5));
        for (folder, is_clean, claimed) in [
            ("a.b-0", true, Some(9)),
            ("other-0", true, None),
            ("other-0", false, None),
            (deleted.as_str(), false, Some(9)),
            (deleted.as_str(), true, None),
        ] {
            let disk = MemoryDisk::new();
            let dir = open(&disk);
            dir.mark_recovered().unwrap();
            note(&dir, 9).unwrap();
            drop(dir);
            let dir = open(&disk);
            let first = incarnation(&dir, &Random::System).unwrap();
            let path = dir.path().join(folder);
            let topic_id = Uuid::from_u128(7);
            disk.create_dir(&path).unwrap();
            PartitionMetadata { topic_id }.write(&disk, &path).unwrap();
            let offsets = [(partition.clone(), 3)].into();
            dir.write_checkpoint(Checkpoint::HighWatermark, &offsets)
                .unwrap();
            if is_clean {
                dir.mark_clean().unwrap();
            }
            drop(dir);

            let dir = open(&disk);
            let next = incarnation(&dir, &Random::System).unwrap();
            assert_eq!(next == first, claimed.is_some(), "{folder} {is_clean}");
            assert_eq!(previous(&dir).unwrap(), claimed, "{folder} {is_clean}");
        }
    }

    #[test]
    fn a_full_disk_keeps_no_broker_from_noting_its_epoch() {
        let disk = MemoryDisk::new();
        let dir = open(&disk);
        dir.mark_recovered().unwrap();
        note(&dir, 9).unwrap();
        drop(dir);

        disk.fill();
        let dir = open(&disk);
        assert_eq!(previous(&dir).unwrap(), Some(9));
        note(&dir, 1000).unwrap();
        drop(dir);
        assert_eq!(previous(&open(&disk)).unwrap(), Some(1000));
    }

    #[test]
    fn a_new_broker_on_a_full_disk_claims_nothing() {
        let disk = MemoryDisk::new();
        let dir = open(&disk);
        dir.mark_recovered().unwrap();
        disk.fill();
        note(&dir, 9).unwrap();
        drop(dir);
        assert_eq!(previous(&open(&disk)).unwrap(), None);
    }

    #[test]
    fn an_old_stray_of_the_same_name_does_not_hide_a_missing_log() {
        let disk = MemoryDisk::new();
        let dir = open(&disk);
        dir.mark_recovered().unwrap();
        note(&dir, 9).unwrap();
        let partition = TopicPartition::new("t", 0);
        let stray = dir
            .path()
            .join(PartitionDir::stray_name(&partition, Uuid::nil()));
        dir.write_checkpoint(Checkpoint::HighWatermark, &[(partition, 5)].into())
            .unwrap();
        drop(dir);
        disk.create_dir(&stray).unwrap();
        assert_eq!(previous(&open(&disk)).unwrap(), None);
    }

    /// The earlier process may have been registered, but it wrote nothing.
    #[test]
    fn a_start_goes_on_where_one_ended_that_had_not_opened_its_logs() {
        let disk = MemoryDisk::new();
        let dir = open(&disk);
        dir.mark_recovered().unwrap();
        note(&dir, 9).unwrap();
        drop(dir);

        let dir = open(&disk);
        let first = incarnation(&dir, &Random::System).unwrap();
        drop(dir);
        let dir = open(&disk);
        assert_eq!(incarnation(&dir, &Random::System).unwrap(), first);
        assert_eq!(previous(&dir).unwrap(), Some(9));
        note(&dir, 20).unwrap();
        drop(dir);
        let dir = open(&disk);
        assert_ne!(incarnation(&dir, &Random::System).unwrap(), first);
        assert_eq!(previous(&dir).unwrap(), Some(20));
    }

    /// The logs may lack records, so the process must not reuse the registered incarnation id.
    #[test]
    fn after_a_power_loss_no_start_goes_on() {
        let disk = MemoryDisk::new();
        let dir = open(&disk);
        dir.mark_recovered().unwrap();
        drop(dir);
        let first = incarnation(&open(&disk), &Random::System).unwrap();
        let disk = disk.crash_point().after_power_loss(|_| Kept::Whole);
        let next = incarnation(&open(&disk), &Random::System).unwrap();
        assert_ne!(next, first);
    }
}
