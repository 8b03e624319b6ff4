//! Keeps a voter out of elections while it lacks entries that it has acknowledged.
//!
//! Raft assumes that a disk forgets nothing. A volume that comes back from a snapshot does forget.
//! Its voter could then elect a candidate that lacks committed entries. The voter cannot see the
//! loss itself, but other voters show it.
//!
//! **Invariant:** a loss is on the disk before the leader learns of it, because the leader then
//! forgets what this voter had acknowledged.

use std::{mem, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};
use tracing::{info, warn};

use crate::{
    committed::StoppedError, entry::LogId, generation::generation, memory_log::MemoryLog,
    patience::Patience, writer::Write,
};

/// After this time without a leader, nobody is left who could send the lost entries.
const LEADERLESS_MAX: Duration = Duration::from_secs(5);

/// The entries that this voter has lost. Clones share their state.
#[derive(Clone)]
pub(crate) struct LostEntries {
    state: Arc<Mutex<State>>,
    memory: Arc<MemoryLog>,
    writes: mpsc::Sender<Write>,
    patience: Patience,
    started: Instant,
}

struct State {
    /// See [`crate::HardState::lost`].
    up_to: Option<LogId>,
    /// Whether a log line has said that this voter does not vote.
    is_reported: bool,
}

impl LostEntries {
    /// `up_to` comes from the state file.
    pub(crate) fn new(
        up_to: Option<LogId>,
        memory: Arc<MemoryLog>,
        writes: mpsc::Sender<Write>,
        patience: Patience,
    ) -> Self {
        let is_reported = false;
        let lost = Self {
            state: Arc::new(Mutex::new(State { up_to, is_reported })),
            memory,
            writes,
            patience,
            started: Instant::now(),
        };
        lost.report();
        lost
    }

    /// Notes that this voter may have acknowledged entries up to `id`. Durable on return.
    pub(crate) async fn note(&self, id: LogId) -> Result<(), StoppedError> {
        {
            let mut state = self.state.lock();
            state.up_to = state.up_to.max(Some(id));
        }
        self.report();
        let (saved, outcome) = oneshot::channel();
        let done = Box::new(move |result| {
            // The caller may be gone.
            let _ = saved.send(result);
        });
        let sent = self.writes.send(Write::Lost { id, done }).await;
        sent.map_err(|_| StoppedError)?;
        outcome.await.ok().and_then(Result::ok).ok_or(StoppedError)
    }

    /// Whether the log still lacks lost entries. An entry of a later epoch ends this too: its
    /// leader had all committed entries.
    pub(crate) fn are_missing(&self) -> bool {
        self.memory.last() < self.state.lock().up_to
    }

    /// Whether this voter may vote for a candidate whose log ends with `last`.
    ///
    /// A voter that lacks lost entries does not vote. But only a leader can send them, and the
    /// other voters may be too few to elect one. So after a long time without a leader, it votes
    /// for a candidate that has all lost entries, as it would have done without the loss.
    pub(crate) fn allow_vote_for(&self, last: Option<LogId>) -> bool {
        let is_leaderless = LEADERLESS_MAX <= self.started.elapsed()
            && !self.patience.has_heard_leader(LEADERLESS_MAX);
        !self.are_missing() || is_leaderless && self.state.lock().up_to <= last
    }

    /// Logs when this voter stops voting, and when it votes again.
    pub(crate) fn report(&self) {
        let are_missing = self.are_missing();
        let was_reported = mem::replace(&mut self.state.lock().is_reported, are_missing);
        let own = self.memory.last().map(|it| generation(it.epoch));
        let lost = self.state.lock().up_to.map(|it| generation(it.epoch));
        let is_superseded = own.is_some() && own < lost;
        if are_missing && !was_reported && !is_superseded {
            warn!(
                log_end = self.memory.last().map_or(0, |last| last.index + 1),
                "this voter has lost entries of the metadata log, probably because its log \
                 directory was restored; it does not vote until it has caught up"
            );
        } else if was_reported && !are_missing {
            info!("this voter has caught up with the metadata log, and votes again");
        }
    }
}
