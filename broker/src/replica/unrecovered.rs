//! Keeps the list of the logs whose recovery the next start must continue.
//!
//! An offline log has not recovered from the last stop. The only replica of a partition has not
//! either, until its election has decided whether records are lost: a second crash before that must
//! not make a synced log look like a volume from a snapshot. Every function blocks.

use odradek_disk::exists;
use odradek_protocol::TopicPartition;
use odradek_replication::ReplicaState;
use odradek_storage::log_dir::{LogDirError, PreviousStop, Unrecovered, UnrecoveredLogs};

use super::{catalog::Slot, replicas::Replicas};

/// Writes the list after the logs were opened.
pub(super) fn note_at_start(replicas: &Replicas) -> Result<(), LogDirError> {
    let dir = &replicas.logs.dir;
    let offline = replicas.offline().into_iter().map(|(name, _)| name);
    let online = replicas.online().into_iter();
    let online = online.map(|it| it.identity().name());
    let concerned = offline
        .chain(online)
        .filter(|it| dir.has_lost_page_cache(it));
    let logs = still_unrecovered(replicas, concerned);
    let written = dir.note_unrecovered(&logs);
    *replicas.unrecovered.lock() = logs;
    written
}

/// Removes the logs that have recovered meanwhile.
pub(super) fn update(replicas: &Replicas) -> Result<(), LogDirError> {
    let mut listed = replicas.unrecovered.lock();
    let logs = still_unrecovered(replicas, listed.keys().cloned());
    if logs != *listed {
        replicas.logs.dir.note_unrecovered(&logs)?;
        *listed = logs;
    }
    Ok(())
}

/// Syncs and lists the logs that a stop could not close, so that it is clean for all others.
pub(super) fn note_at_stop(
    replicas: &Replicas,
    unclosed: Vec<TopicPartition>,
) -> Result<(), LogDirError> {
    let dir = &replicas.logs.dir;
    let listed = replicas.unrecovered.lock();
    let mut logs = still_unrecovered(replicas, listed.keys().cloned());
    for log in unclosed {
        // A log that was offline since a reboot has nothing in the page cache.
        if !matches!(logs.get(&log), Some(Unrecovered::Files(_))) {
            dir.sync_partition(&log)?;
            logs.insert(log, Unrecovered::Files(PreviousStop::ProcessDied));
        }
    }
    dir.note_unrecovered(&logs)
}

fn still_unrecovered(
    replicas: &Replicas,
    logs: impl Iterator<Item = TopicPartition>,
) -> UnrecoveredLogs {
    let dir = &replicas.logs.dir;
    let left = |log: &TopicPartition| {
        let slot = replicas.catalog.read().slot(&log.topic, log.partition);
        if let Some(Slot::Online(partition)) = slot {
            let awaits_election = partition.state(ReplicaState::awaits_own_verdict);
            return awaits_election.then_some(Unrecovered::Election);
        }
        let has_files = exists(&**dir.disk(), &dir.partition_path(log)).unwrap_or(true);
        let stop = dir.previous_stop_of(log).max(PreviousStop::PageCacheLost);
        has_files.then_some(Unrecovered::Files(stop))
    };
    let logs = logs.filter_map(|log| left(&log).map(|it| (log, it)));
    logs.collect()
}
