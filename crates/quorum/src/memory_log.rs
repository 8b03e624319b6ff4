//! The log in memory: the vote, and every entry that is not purged.
//!
//! An entry is here as soon as this voter accepts it. Later `writer` reports that it is on the
//! disk. So readers never wait for a sync. Snapshots limit the size.
//!
//! Invariant: entries are consecutive and follow the purged one.

use std::{collections::VecDeque, ops::Range};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::{
    entry::{Entry, LogId},
    state_file::Vote,
};

/// The log in memory.
#[derive(Debug)]
pub(crate) struct MemoryLog {
    state: Mutex<State>,
    /// The last entry known to be committed.
    committed: watch::Sender<Option<LogId>>,
}

#[derive(Debug)]
struct State {
    vote: Vote,
    purged: Option<LogId>,
    entries: VecDeque<Entry>,
}

impl State {
    fn first_index(&self) -> u64 {
        self.purged.map_or(0, |purged| purged.index + 1)
    }

    fn last(&self) -> Option<LogId> {
        self.entries.back().map(|entry| entry.id).or(self.purged)
    }

    /// How many entries there are before `index`.
    fn count_before(&self, index: u64) -> usize {
        let count = index.saturating_sub(self.first_index());
        usize::try_from(count).map_or(self.entries.len(), |count| count.min(self.entries.len()))
    }
}

impl MemoryLog {
    /// The log with the content of the disk.
    pub(crate) fn new(
        vote: Vote,
        purged: Option<LogId>,
        committed: Option<LogId>,
        entries: Vec<Entry>,
    ) -> Self {
        let state = State {
            vote,
            purged,
            entries: entries.into(),
        };
        Self {
            state: Mutex::new(state),
            committed: watch::Sender::new(committed),
        }
    }

    /// The latest vote that is durable.
    pub(crate) fn vote(&self) -> Vote {
        self.state.lock().vote
    }

    /// Replaces the vote. It must be on the disk already.
    pub(crate) fn set_vote(&self, vote: Vote) {
        self.state.lock().vote = vote;
    }

    /// The last entry purged.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.state.lock().purged
    }

    /// The last entry, or the last one purged.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.state.lock().last()
    }

    /// Whether this voter has neither an entry nor a vote.
    pub(crate) fn is_blank(&self) -> bool {
        self.last().is_none() && self.vote().epoch == 0
    }

    /// Whether the log has this entry.
    pub(crate) fn contains(&self, id: LogId) -> bool {
        let state = self.state.lock();
        let at = state.count_before(id.index);
        state.entries.get(at).is_some_and(|entry| entry.id == id)
    }

    /// Adds entries. They must follow the last one.
    pub(crate) fn append(&self, entries: &[Entry]) {
        let mut state = self.state.lock();
        let next = state.last().map_or(0, |last| last.index + 1);
        assert!(
            entries.first().is_none_or(|first| first.id.index == next),
            "entries have no holes"
        );
        state.entries.extend(entries.iter().cloned());
    }

    /// Removes every entry after the index `last`, or all entries.
    pub(crate) fn truncate_after(&self, last: Option<u64>) {
        let mut state = self.state.lock();
        let kept = state.count_before(last.map_or(0, |last| last + 1));
        state.entries.truncate(kept);
    }

    /// Removes the entries up to and including `id`, which may be beyond the last one.
    pub(crate) fn purge(&self, id: LogId) {
        let mut state = self.state.lock();
        let purged = state.count_before(id.index + 1);
        state.entries.drain(..purged);
        state.purged = state.purged.max(Some(id));
    }

    /// Returns entries of `range`, at most `bytes_max` of payload, but at least one if there is
    /// any.
    pub(crate) fn read(&self, range: Range<u64>, bytes_max: usize) -> Vec<Entry> {
        let state = self.state.lock();
        let (from, to) = (
            state.count_before(range.start),
            state.count_before(range.end),
        );
        let mut bytes = 0;
        let found = state.entries.range(from..to.max(from));
        found
            .take_while(|entry| {
                let is_first = bytes == 0;
                // An entry without payload needs memory, too.
                bytes += entry.payload.len() + 1;
                is_first || bytes <= bytes_max
            })
            .cloned()
            .collect()
    }

    /// The last entry known to be committed.
    pub(crate) fn committed(&self) -> Option<LogId> {
        *self.committed.borrow()
    }

    /// Notes that everything up to `id` is committed.
    pub(crate) fn set_committed(&self, id: Option<LogId>) {
        self.committed.send_if_modified(|committed| {
            let moves = *committed < id;
            *committed = id.max(*committed);
            moves
        });
    }

    /// The last committed entry as a watch channel.
    pub(crate) fn watch_committed(&self) -> watch::Receiver<Option<LogId>> {
        self.committed.subscribe()
    }
}
