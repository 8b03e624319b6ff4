//! Decides how long a voter waits: for a leader, for an election, and for an answer.
//!
//! The times of [`Timing`] suit machines that answer within milliseconds. On slower machines every
//! answer would come too late. So a voter measures round trips and syncs, and waits longer by an
//! allowance that follows from them.
//!
//! **Invariant:** these times decide only about availability. No commit and no read relies on them.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::config::Timing;

/// The largest allowance. A voter that needs longer for an answer counts as gone.
pub(crate) const ALLOWANCE_MAX: Duration = Duration::from_secs(8);

/// The allowance is the usual delay times this factor. A leader's last answered heartbeat may be
/// two round trips old, and each of them may take twice as long as usual.
const DELAYS_ALLOWED: u32 = 4;

/// The usual delay is forgotten if nothing was measured for this time.
const DELAY_KEPT: Duration = Duration::from_secs(10);

/// The measurements of one voter. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Patience {
    pub(crate) timing: Timing,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// The time of the last measurement, and the usual delay.
    delay: Option<(Instant, Duration)>,
    /// The time of the last message from a leader.
    contact: Option<Instant>,
    /// The time of the last vote, and how long its election may take. A leader's message ends it.
    election: Option<(Instant, Duration)>,
    /// This voter has resigned, and is no candidate before this time.
    abstains_until: Option<Instant>,
    /// The number of [`Writing`] values.
    writing: usize,
    /// The index of the last entry of a leader for which the disk had no space.
    refused: Option<u64>,
}

/// Exists while this voter writes a vote or a leader's message. The sender waits for the answer
/// meanwhile, so its silence means nothing.
#[must_use]
pub(crate) struct Writing<'a>(&'a Patience);

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.0.state.lock().writing -= 1;
    }
}

impl State {
    fn usual_delay(&self) -> Duration {
        let recent = self.delay.filter(|(at, _)| at.elapsed() < DELAY_KEPT);
        recent.map_or(Duration::ZERO, |(_, delay)| delay)
    }
}

impl Patience {
    pub(crate) fn new(timing: Timing) -> Self {
        let state = Arc::default();
        Self { timing, state }
    }

    /// Notes that the disk has no space for a leader's entry with this index.
    pub(crate) fn note_refused(&self, index: u64) {
        self.state.lock().refused = Some(index);
    }

    pub(crate) fn last_refused(&self) -> Option<u64> {
        self.state.lock().refused
    }

    /// Notes how long a round trip, a sync or a stall took. The usual delay rises faster than it
    /// falls.
    pub(crate) fn note_delay(&self, delay: Duration) {
        let mut state = self.state.lock();
        let usual = state.usual_delay();
        let parts = if usual < delay { 4 } else { 16 };
        state.delay = Some((Instant::now(), (usual * (parts - 1) + delay) / parts));
    }

    /// The time to add to each time limit.
    pub(crate) fn allowance(&self) -> Duration {
        (self.state.lock().usual_delay() * DELAYS_ALLOWED).min(ALLOWANCE_MAX)
    }

    /// The time limit for one step of an election.
    pub(crate) fn election_time(&self) -> Duration {
        self.timing.election_min + self.allowance()
    }

    /// See [`Writing`].
    pub(crate) fn writing(&self) -> Writing<'_> {
        self.state.lock().writing += 1;
        Writing(self)
    }

    /// Notes that this voter has saved a vote, for itself or for another voter.
    pub(crate) fn note_vote(&self) {
        let time = self.election_time();
        self.state.lock().election = Some((Instant::now(), time));
    }

    /// Keeps this voter from starting an election for `time`. It still votes.
    pub(crate) fn abstain(&self, time: Duration) {
        self.state.lock().abstains_until = Some(Instant::now() + time);
    }

    /// Notes that this voter has accepted a message from a leader.
    pub(crate) fn note_leader(&self) {
        let mut state = self.state.lock();
        state.contact = Some(Instant::now());
        state.election = None;
    }

    /// The age of the last message from a leader; `None` if there was none.
    pub(crate) fn silence(&self) -> Option<Duration> {
        self.state.lock().contact.map(|at| at.elapsed())
    }

    /// Whether the last message from a leader is less than `time` old.
    pub(crate) fn has_heard_leader(&self, time: Duration) -> bool {
        self.silence().is_some_and(|silence| silence < time)
    }

    /// Whether this voter hears a leader, or takes part in an election that may still succeed.
    pub(crate) fn opposes_election(&self) -> bool {
        let has_leader = self.has_heard_leader(self.timing.election_max);
        let state = self.state.lock();
        let is_electing = state.election.is_some_and(|(at, time)| at.elapsed() < time);
        has_leader || is_electing || 0 < state.writing
    }

    /// A time between `election_min` and `election_max`. `share` is between 0 and 1.
    pub(crate) fn pause(&self, share: f64) -> Duration {
        let (min, max) = (self.timing.election_min, self.timing.election_max);
        min + max.saturating_sub(min).mul_f64(share)
    }

    /// The time until this voter may ask for an election. Voters have different values of `share`,
    /// so that they do not ask together.
    pub(crate) fn time_left(&self, share: f64) -> Duration {
        let state = self.state.lock();
        if 0 < state.writing {
            return self.timing.heartbeat;
        }
        let silence = self.timing.election_max + self.pause(share);
        let for_leader = state.contact.map(|at| at + silence);
        let for_election = state
            .election
            .map(|(at, time)| at + time + time.mul_f64(share));
        let end = for_leader.max(for_election).max(state.abstains_until);
        end.map_or(Duration::ZERO, |end| {
            end.saturating_duration_since(Instant::now())
        })
    }
}
