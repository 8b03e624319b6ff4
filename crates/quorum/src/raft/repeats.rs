//! Recognises a heartbeat that only repeats the last message, so that the library need not wake up.
//!
//! The answer to such a heartbeat is a copy of the library's last answer, so it promises no new
//! entry. But a leader also takes it as proof that it still leads. So the caller must check that
//! the stored vote is still the heartbeat's.
//!
//! **Invariant:** every other message ends the repetition, as soon as it arrives.

use std::time::Duration;

use tokio::time::Instant;

use crate::{entry::LogId, message::PeerMessage, state_file::Vote};

/// The library gets a heartbeat at least this often. So a voter whose library hangs falls silent.
const REPEATED_FOR: Duration = Duration::from_secs(1);

/// An append without entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Heartbeat {
    pub(super) vote: Vote,
    previous: Option<LogId>,
    committed: Option<LogId>,
}

impl Heartbeat {
    pub(super) fn of(message: &PeerMessage) -> Option<Self> {
        match *message {
            PeerMessage::AppendEntries {
                vote,
                previous,
                ref entries,
                committed,
                ..
            } if entries.is_empty() => Some(Self {
                vote,
                previous,
                committed,
            }),
            _ => None,
        }
    }
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    /// The number of the last message that went to the library.
    last: u64,
    /// That message and the time of its answer, if it was a heartbeat that the library accepted.
    accepted: Option<(Heartbeat, Instant)>,
}

impl Repeats {
    /// Whether the library has just accepted the same heartbeat.
    pub(super) fn contains(&self, heartbeat: Heartbeat, now: Instant) -> bool {
        self.accepted
            .is_some_and(|(last, at)| last == heartbeat && now < at + REPEATED_FOR)
    }

    /// Notes that a message goes to the library, and returns its number.
    pub(super) const fn begin(&mut self) -> u64 {
        self.accepted = None;
        self.last += 1;
        self.last
    }

    /// Notes that the library has accepted the heartbeat with this number.
    pub(super) const fn accept(&mut self, number: u64, heartbeat: Heartbeat, now: Instant) {
        if number == self.last {
            self.accepted = Some((heartbeat, now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn heartbeat(committed: u64) -> Heartbeat {
        let id = |index| Some(LogId { epoch: 1, index });
        Heartbeat {
            vote: Vote::default(),
            previous: id(9),
            committed: id(committed),
        }
    }

    #[test]
    fn only_the_same_heartbeat_is_a_repeat_and_only_for_a_while() {
        let mut repeats = Repeats::default();
        let now = Instant::now();
        let number = repeats.begin();
        assert!(!repeats.contains(heartbeat(8), now));
        repeats.accept(number, heartbeat(8), now);
        assert!(repeats.contains(heartbeat(8), now));
        assert!(!repeats.contains(heartbeat(9), now));
        assert!(!repeats.contains(heartbeat(8), now + REPEATED_FOR));
    }

    #[test]
    fn another_message_ends_the_repetition_even_before_the_first_answer() {
        let mut repeats = Repeats::default();
        let now = Instant::now();
        let number = repeats.begin();
        repeats.accept(number, heartbeat(8), now);
        let overtaken = repeats.begin();
        assert!(!repeats.contains(heartbeat(8), now));
        repeats.begin();
        repeats.accept(overtaken, heartbeat(8), now);
        assert!(!repeats.contains(heartbeat(8), now));
    }
}
