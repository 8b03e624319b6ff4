//! Opens one log, and tells its replica what recovery has found.

use std::sync::Arc;

use odradek_replication::ReplicaState;
use odradek_storage::{log_dir::PreviousStop, recovery::Recovery};

use super::local_log::{self, LogToOpen, OpenLogError};
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{
        catalog::{Leniency, OfflinePartition, Slot},
        partition::{Partition, PartitionIdentity},
        replicas::Replicas,
    },
};

/// Opens a log, and returns its catalog slot: online, or offline after an error. Blocks.
pub(super) fn open_log(replicas: &Replicas, to_open: &LogToOpen) -> (Slot, Recovery) {
    let may_create = !replicas.checkpoints.may_list_deleted();
    let opened = local_log::open(&replicas.logs, to_open, may_create, replicas.now_ms());
    let partition = opened.and_then(|(log, recovery)| {
        let partition = Partition::new(
            to_open.identity.clone(),
            replicas.services.clone(),
            log,
            &to_open.assignment,
            &to_open.stored,
        )?;
        Ok((partition, recovery))
    });
    match partition {
        Ok((partition, recovery)) => {
            tell_of_end(replicas, to_open, &partition, &recovery);
            // A log that synced each append has acknowledged nothing that the failed sync lost.
            if previous_stop(replicas, to_open) == PreviousStop::SyncFailed
                && !partition.state(ReplicaState::is_synced)
            {
                partition
                    .update(|it| it.doubt_from(to_open.stored.recovery_point, partition.view()));
            }
            tell_of_start(replicas, to_open, &partition, &recovery);
            if let Some(offset) = recovery.suspect_from {
                partition.update(|it| it.suspect_from(offset, partition.view()));
                let partition = &to_open.identity;
                tracing::warn!(%partition, offset, "the disk may have changed the last records");
            }
            if let Some(offset) = recovery.corrupt_from {
                partition.scrub().repair_later(offset);
                tracing::warn!(
                    partition = %to_open.identity,
                    offset,
                    "the log is corrupt, and opens because no other replica is in sync"
                );
            }
            (Slot::Online(partition), recovery)
        }
        Err(error) => {
            let reason = ErrorChain(&error).to_string();
            let PartitionIdentity { topic, index, .. } = &to_open.identity;
            let is_replaceable =
                to_open.leniency == Leniency::Strict && !to_open.assignment.others.is_empty();
            let is_damaged = error.is_damage() || error.is_bad_block() && is_replaceable;
            let before = replicas.catalog.read().slot(topic, *index);
            if matches!(before, Some(Slot::Offline(it)) if it.is_damaged == is_damaged
                && it.needs_space == error.is_no_space())
            {
                tracing::debug!(partition = %to_open.identity, reason, "log is still offline");
            } else if matches!(error, OpenLogError::DirectoryFailed) {
                // The failure of the directory has been logged once, as an error.
                tracing::warn!(partition = %to_open.identity, reason, "partition is offline");
            } else {
                tracing::error!(partition = %to_open.identity, reason, "partition is offline");
            }
            let partition = OfflinePartition {
                reason,
                needs_space: error.is_no_space(),
                is_damaged,
                tried_with: to_open.leniency,
                is_behind_leader: false,
                open_in: None,
                stored: to_open.stored,
            };
            (Slot::Offline(Arc::new(partition)), Recovery::default())
        }
    }
}

fn previous_stop(replicas: &Replicas, log: &LogToOpen) -> PreviousStop {
    replicas.logs.dir.previous_stop_of(&log.identity.name())
}

/// Tells the replica whether the last stop may have cost it the end of its log.
fn tell_of_end(replicas: &Replicas, log: &LogToOpen, partition: &Partition, recovery: &Recovery) {
    let is_alone = log.assignment.others.is_empty();
    let name = log.identity.name();
    let missing = replicas
        .missing_logs
        .lock()
        .as_mut()
        .map(|it| it.remove(&name));
    let known_end = log
        .stored
        .high_watermark
        .max(missing.flatten().unwrap_or(0));
    if recovery.was_synced || recovery.was_unused && known_end == 0 {
        partition.update(ReplicaState::found_synced);
    }
    if recovery.has_cut_records {
        partition.update(ReplicaState::found_cut);
    }
    match missing.filter(|_| is_alone) {
        // A folder that has lost only `partition.metadata` still has its records.
        Some(Some(end)) if end == 0 || partition.view().log_end_offset() < end => {
            partition.update(|it| it.found_replaced(end, partition.view()));
        }
        _ if is_alone && partition.view().log_end_offset() < log.stored.recovery_point => {
            partition.update(|it| it.found_replaced(log.stored.recovery_point, partition.view()));
        }
        Some(_) if !replicas.logs.dir.has_lost_page_cache(&name) => {
            partition.update(ReplicaState::found_spared);
        }
        _ => {}
    }
}

/// Tells the replica if its first segment files are missing.
fn tell_of_start(
    replicas: &Replicas,
    to_open: &LogToOpen,
    partition: &Partition,
    recovery: &Recovery,
) {
    // An eviction leaves no other trace until the next checkpoint of the log starts.
    let tiered_end = partition.tier().pointer().map_or(0, |it| it.tiered_end);
    let is_evicted = partition.local_start().0 <= tiered_end;
    // Without other replicas to ask, only the checkpoint proves that a backup is expired.
    let is_alone = to_open.assignment.others.is_empty();
    let backup = partition
        .tier()
        .pointer()
        .filter(|it| it.start < it.backup_end());
    let in_backup = backup
        .filter(|_| is_alone)
        .map(|it| it.start.max(to_open.stored.log_start));
    let in_backup = in_backup.filter(|it| *it < partition.local_start().0);
    if let Some(offset) = in_backup.or(recovery.missing_from).filter(|_| !is_evicted) {
        if is_alone && in_backup.is_none() {
            tracing::warn!(
                partition = %to_open.identity,
                offset,
                "the first segment files are missing"
            );
            let stop = previous_stop(replicas, to_open);
            partition.has_lost_start(stop, offset..partition.local_start().0);
        } else {
            partition.update(|it| it.lacks_start_from(offset, partition.view()));
        }
    }
}
