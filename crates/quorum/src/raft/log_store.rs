//! Implements the library's log traits. Reads come from memory, and writes go to the disk in the
//! background.

use std::{fmt::Debug, io, ops::RangeBounds, sync::Arc};

use openraft::{
    LogState, OptionalSend,
    alias::{LogIdOf, VoteOf},
    storage::{IOFlushed, RaftLogReader, RaftLogStorage},
};
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use super::{
    TypeConfig,
    convert::{
        RaftEntry, entry_from_raft, entry_to_raft, id_from_raft, id_to_raft, vote_from_raft,
        vote_to_raft,
    },
};
use crate::{error::LogError, memory_log::MemoryLog, patience::Patience, writer::Write};

/// The most payload bytes in one read, for one message to a follower or one step of applying.
const READ_BYTES_MAX: usize = 1 << 20;

/// The log for the library. Clones are the same log.
#[derive(Debug, Clone)]
pub(crate) struct LogStore {
    memory: Arc<MemoryLog>,
    writes: mpsc::Sender<Write>,
    patience: Patience,
}

impl LogStore {
    pub(crate) const fn new(
        memory: Arc<MemoryLog>,
        writes: mpsc::Sender<Write>,
        patience: Patience,
    ) -> Self {
        Self {
            memory,
            writes,
            patience,
        }
    }

    async fn write(&self, write: Write) -> io::Result<()> {
        let sent = self.writes.send(write).await;
        sent.map_err(|_| io::Error::other("the metadata log is closed"))
    }

    /// Notes the last committed entry for the next write of the state file.
    async fn write_committed(&self) -> io::Result<()> {
        match self.memory.committed() {
            Some(id) => self.write(Write::Committed { id }).await,
            None => Ok(()),
        }
    }

    fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<RaftEntry>> {
        let entries = self.memory.read(from..to, bytes_max).into_iter();
        let converted = entries.map(|entry| entry_to_raft(entry).map_err(io::Error::other));
        converted.collect()
    }
}

/// Converts a result for the library.
fn to_io(result: Result<(), Arc<LogError>>) -> io::Result<()> {
    result.map_err(io::Error::other)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<RaftEntry>> {
        let from = match range.start_bound() {
            std::ops::Bound::Included(from) => *from,
            std::ops::Bound::Excluded(before) => before + 1,
            std::ops::Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            std::ops::Bound::Included(last) => last + 1,
            std::ops::Bound::Excluded(to) => *to,
            std::ops::Bound::Unbounded => u64::MAX,
        };
        self.read(from, to, usize::MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<TypeConfig>>> {
        Ok(vote_to_raft(self.memory.vote()))
    }

    async fn limited_get_log_entries(&mut self, from: u64, to: u64) -> io::Result<Vec<RaftEntry>> {
        self.read(from, to, READ_BYTES_MAX)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        Ok(LogState {
            last_purged_log_id: self.memory.purged().map(id_to_raft),
            last_log_id: self.memory.last().map(id_to_raft),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    /// The only call that waits for the disk, because a vote is a promise.
    async fn save_vote(&mut self, vote: &VoteOf<TypeConfig>) -> io::Result<()> {
        let _writing = self.patience.writing();
        let began = Instant::now();
        let (saved, outcome) = oneshot::channel();
        let vote = vote_from_raft(vote);
        let done = Box::new(move |result| {
            // The library has stopped, so nobody uses the vote.
            let _ = saved.send(result);
        });
        self.write_committed().await?;
        self.write(Write::Vote { vote, done }).await?;
        to_io(outcome.await.map_err(io::Error::other)?)?;
        self.memory.set_vote(vote);
        self.patience.note_delay(began.elapsed());
        self.patience.note_vote();
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<TypeConfig>>) -> io::Result<()> {
        self.memory
            .set_committed(committed.as_ref().map(id_from_raft));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<TypeConfig>>> {
        Ok(self.memory.committed().map(id_to_raft))
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<_> = entries.into_iter().map(entry_from_raft).collect();
        self.memory.append(&entries);
        let done = Box::new(move |result| flushed.io_completed(to_io(result)));
        self.write(Write::Append { entries, done }).await
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<TypeConfig>>) -> io::Result<()> {
        let last = last.map(|id| id.index());
        self.memory.truncate_after(last);
        self.write(Write::Truncate { last }).await
    }

    async fn purge(&mut self, id: LogIdOf<TypeConfig>) -> io::Result<()> {
        let id = id_from_raft(&id);
        self.memory.purge(id);
        self.write_committed().await?;
        self.write(Write::Purge { id }).await
    }
}
