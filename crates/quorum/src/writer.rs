//! Writes the files of the log, in the order of the requests. No other task uses them.
//!
//! Waiting requests are handled together, and their entries share one sync. The thread that sends
//! heartbeats does not wait for it: a callback reports when an entry is on the disk.
//!
//! After a failed write or sync every later request fails, because the content of the disk is
//! unknown. A full disk is a different case: entries that need a new segment wait until there is
//! space. Everything behind them waits, too, because the library concludes from a saved vote that
//! all earlier entries are on the disk. To notice a full disk before entries are accepted, use
//! [`Write::MakeRoom`].

use std::{
    collections::VecDeque,
    convert::Infallible,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::{mpsc, oneshot, watch},
    time::timeout,
};
use tracing::{info, warn};

use crate::{
    blocking::Blocking,
    entry::{Entry, LogId},
    error::LogError,
    health::QuorumHealth,
    log::QuorumLog,
    snapshot::PreparedSnapshot,
    state_file::Vote,
};

/// The length of the request queue. A leader has one group of proposals in progress, and a follower
/// one message. If the queue is full, the disk hangs, and callers must wait.
pub(crate) const QUEUE_WRITES_MAX: usize = 1024;

/// The most payload bytes that share one sync.
const GROUP_BYTES_MAX: usize = 4 << 20;

/// The pause before a full disk is tried again.
const FULL_DISK_PAUSE: Duration = Duration::from_millis(250);

/// The state file gets the last committed entry at most this often.
const COMMIT_NOTE_PAUSE: Duration = Duration::from_secs(1);

/// Without commits, the files of the log are looked at this often.
const LOOK_INTERVAL: Duration = Duration::from_mins(1);

/// A callback that gets the result when the data is on the disk.
pub(crate) type Done = Box<dyn FnOnce(Result<(), Arc<LogError>>) + Send>;

/// One request to the log's files.
pub(crate) enum Write {
    /// Append entries. They follow the last one.
    Append { entries: Vec<Entry>, done: Done },
    /// Replace the vote.
    Vote { vote: Vote, done: Done },
    /// Note that entries up to this one were lost.
    Lost { id: LogId, done: Done },
    /// Remove the entries after this index, or all.
    Truncate { last: Option<u64> },
    /// Remove the entries up to this one. A snapshot contains them.
    Purge { id: LogId },
    /// Make a snapshot the newest one. Its file is written already.
    Snapshot {
        prepared: PreparedSnapshot,
        done: Done,
    },
    /// Create a new segment if entries of this size, including frames, need one.
    MakeRoom { bytes: u64, done: Done },
    /// Note that everything up to this entry is committed. Needs no sync.
    Committed { id: LogId },
    /// The same, and write it to the state file. Also restore deleted segments.
    SaveCommitted { id: LogId },
    /// Write the last committed entry to the state file, and end.
    Close { closed: oneshot::Sender<()> },
}

/// The log, and the requests that wait.
struct Writer {
    log: QuorumLog,
    waiting: VecDeque<Write>,
    health: QuorumHealth,
    /// Whether the voter is stopping. Then requests do not wait for disk space any more.
    is_stopping: Arc<AtomicBool>,
}

/// Whether all waiting requests are done.
enum Progress {
    Idle,
    /// The first waiting request needs disk space.
    DiskFull(Arc<LogError>),
    Closed,
}

/// Handles `writes` until [`Write::Close`]. `room` has the bytes of entries that fit without a new
/// segment. When `is_stopping` is true, requests that find no disk space fail instead of waiting.
pub(crate) async fn run(
    log: QuorumLog,
    mut writes: mpsc::Receiver<Write>,
    blocking: Blocking,
    health: QuorumHealth,
    room: Arc<AtomicU64>,
    is_stopping: Arc<AtomicBool>,
) {
    let mut writer = Writer {
        log,
        waiting: VecDeque::new(),
        health: health.clone(),
        is_stopping,
    };
    let mut received = Vec::new();
    let mut is_full = false;
    loop {
        if writer.waiting.is_empty() && writes.recv_many(&mut received, QUEUE_WRITES_MAX).await == 0
        {
            return;
        }
        writer.waiting.extend(received.drain(..));
        health.set_writing(true);
        let worked = blocking.run(move || {
            let progress = writer.work();
            (writer, progress)
        });
        let Ok((returned, progress)) = worked.await else {
            health.fail("the thread that writes the metadata log panicked");
            return;
        };
        writer = returned;
        health.set_writing(false);
        room.store(writer.log.room(), Ordering::Relaxed);
        match progress {
            Progress::Idle if is_full => {
                is_full = false;
                info!("there is disk space again for the metadata log");
            }
            Progress::Idle => {}
            Progress::Closed => return,
            Progress::DiskFull(cause) => {
                if !is_full {
                    let cause: &dyn std::error::Error = &*cause;
                    warn!(cause, "metadata changes are waiting for free disk space");
                }
                is_full = true;
                tokio::time::sleep(FULL_DISK_PAUSE).await;
                while let Ok(write) = writes.try_recv() {
                    writer.waiting.push_back(write);
                }
            }
        }
    }
}

/// Saves the last committed entry soon after each commit. The last entries have no successor that
/// shows that they were on the disk, so a start would take their loss for a torn tail.
pub(crate) async fn save_commits(
    mut committed: watch::Receiver<Option<LogId>>,
    writes: &mpsc::Sender<Write>,
) -> Infallible {
    while !matches!(
        timeout(LOOK_INTERVAL, committed.changed()).await,
        Ok(Err(_))
    ) {
        tokio::time::sleep(COMMIT_NOTE_PAUSE).await;
        let last = *committed.borrow_and_update();
        if let Some(id) = last {
            // Fails only if the writer has ended, which it has reported.
            let _ = writes.send(Write::SaveCommitted { id }).await;
        }
    }
    std::future::pending().await
}

impl Writer {
    /// Handles the waiting requests, in order. Blocks.
    fn work(&mut self) -> Progress {
        while let Some(write) = self.waiting.pop_front() {
            match write {
                Write::Append { entries, done } => {
                    if let Err(cause) = self.append(entries, done) {
                        return Progress::DiskFull(cause);
                    }
                }
                Write::Vote { vote, done } => {
                    let saved = self.log.save_vote(vote);
                    self.answer([done], saved);
                }
                Write::Lost { id, done } => {
                    let saved = self.log.save_lost(id);
                    self.answer([done], saved);
                }
                Write::Truncate { last } => match self.log.truncate_after(last) {
                    Err(cause) if self.may_wait_for_room(&cause) => {
                        self.waiting.push_front(Write::Truncate { last });
                        return Progress::DiskFull(Arc::new(cause));
                    }
                    result => self.note(|log| log.require(result)),
                },
                Write::Purge { id } => self.note(|log| log.purge(id)),
                Write::Snapshot { prepared, done } => {
                    let published = self.log.publish_snapshot(prepared);
                    self.answer([done], published);
                }
                Write::MakeRoom { bytes, done } => {
                    let made = self.log.make_room(bytes);
                    self.answer([done], made);
                }
                Write::Committed { id } => self.log.note_committed(id),
                Write::SaveCommitted { id } => {
                    self.log.note_committed(id);
                    if self.log.failure().is_none() {
                        self.note(QuorumLog::write_committed);
                        self.note(QuorumLog::restore_deleted_segments);
                    }
                }
                Write::Close { closed } => {
                    if self.log.failure().is_none() {
                        self.note(QuorumLog::restore_deleted_segments);
                    }
                    self.note(QuorumLog::write_committed);
                    // The caller may be gone.
                    let _ = closed.send(());
                    return Progress::Closed;
                }
            }
        }
        Progress::Idle
    }

    /// Appends the entries, and those of the next waiting appends, with one sync. Fails only if the
    /// disk is full. Then all these requests wait again.
    fn append(&mut self, mut entries: Vec<Entry>, done: Done) -> Result<(), Arc<LogError>> {
        let mut parts = vec![(entries.len(), done)];
        let mut bytes: usize = entries.iter().map(|entry| entry.payload.len()).sum();
        while bytes < GROUP_BYTES_MAX
            && let Some(Write::Append { .. }) = self.waiting.front()
            && let Some(Write::Append {
                entries: more,
                done,
            }) = self.waiting.pop_front()
        {
            bytes += more.iter().map(|entry| entry.payload.len()).sum::<usize>();
            parts.push((more.len(), done));
            entries.extend(more);
        }
        match self.log.append(&entries) {
            Err(cause) if self.may_wait_for_room(&cause) => {
                for (count, done) in parts.into_iter().rev() {
                    let entries = entries.split_off(entries.len() - count);
                    self.waiting.push_front(Write::Append { entries, done });
                }
                Err(Arc::new(cause))
            }
            result => {
                let result = self.log.require(result);
                self.answer(parts.into_iter().map(|(_, done)| done), result);
                Ok(())
            }
        }
    }

    /// Reports the result to the callers. If the log has failed permanently, first records the
    /// failure in `health`.
    fn answer(&self, whom: impl IntoIterator<Item = Done>, result: Result<(), LogError>) {
        if let Some(reason) = self.log.failure() {
            self.health.fail_on_disk(reason);
        }
        let result = result.map_err(Arc::new);
        for done in whom {
            done(result.clone());
        }
    }

    /// Whether a request may wait for disk space: the disk is only full, and the voter is not
    /// stopping.
    fn may_wait_for_room(&self, cause: &LogError) -> bool {
        let is_full = matches!(cause, LogError::Io { source, .. } if matches!(
            source.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        ));
        is_full && self.log.failure().is_none() && !self.is_stopping.load(Ordering::Relaxed)
    }

    /// Runs `work` for a request that no caller waits for. If the log fails, the next request gets
    /// the error.
    fn note(&mut self, work: impl FnOnce(&mut QuorumLog) -> Result<(), LogError>) {
        let worked = work(&mut self.log);
        if let Some(reason) = self.log.failure() {
            self.health.fail_on_disk(reason);
        }
        if let Err(error) = worked {
            let error: &dyn std::error::Error = &error;
            warn!(error, "could not clean up the metadata log");
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::{entry::EntryKind, test_support::disk};

    #[test]
    fn entries_that_could_not_be_truncated_are_never_noted_as_committed() {
        let disk = disk();
        let mut log = QuorumLog::open(Arc::new(disk.clone()), "/d/q".as_ref(), 4096).unwrap();
        let entries = [0, 1].map(|index| Entry {
            id: LogId { epoch: 1, index },
            kind: EntryKind::Blank,
            payload: bytes::Bytes::new(),
        });
        log.append(&entries).unwrap();
        let id = LogId { epoch: 2, index: 1 };
        let mut writer = Writer {
            log,
            waiting: [Write::Truncate { last: Some(0) }, Write::Committed { id }].into(),
            health: QuorumHealth::default(),
            is_stopping: Arc::default(),
        };
        disk.fail(0, io::ErrorKind::Other);
        writer.work();
        assert!(writer.health.failure().is_some());
        assert!(writer.log.write_committed().is_err());
    }
}
