//! Limits log lines that clients can cause: at most one line per kind and interval, with the number
//! of lines that were left out.

use std::{
    collections::BTreeSet,
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// The shortest time between two lines of one kind.
const INTERVAL: Duration = Duration::from_secs(5);

/// The most keys that a [`KeyedLogLimiter`] remembers. A client can invent any number of them.
const KEYS_MAX: usize = 1000;

/// How often all keys are forgotten, so that a problem that returns gets a new line.
const KEYS_INTERVAL: Duration = Duration::from_hours(1);

/// The number of lines that were left out since the last one. Displayed as the end of the next
/// line; empty if it is 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeftOut(u64);

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => Ok(()),
            1 => f.write_str(" (1 line like this was left out before)"),
            count => write!(f, " ({count} lines like this were left out before)"),
        }
    }
}

/// Decides whether a line of one kind may be written now.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_line: Option<Instant>,
    suppressed: u64,
}

impl LogLimiter {
    /// `Some`: write the line, with this value at its end. `None`: leave the line out.
    pub(crate) fn permit(&self) -> Option<LeftOut> {
        let mut state = self.state.lock();
        let now = Instant::now();
        if state
            .last_line
            .is_some_and(|last| now.duration_since(last) < INTERVAL)
        {
            state.suppressed += 1;
            return None;
        }
        state.last_line = Some(now);
        Some(LeftOut(std::mem::take(&mut state.suppressed)))
    }
}

/// Allows one line for each key. Keys beyond [`KEYS_MAX`] share one [`LogLimiter`].
#[derive(Debug, Default)]
pub(crate) struct KeyedLogLimiter {
    logged: Mutex<LoggedKeys>,
    overflow: LogLimiter,
}

#[derive(Debug, Default)]
struct LoggedKeys {
    forget_at: Option<Instant>,
    /// Only hashes are stored: a key may be long, and a collision loses only one line.
    hashes: BTreeSet<u64>,
}

impl KeyedLogLimiter {
    /// See [`LogLimiter::permit`].
    pub(crate) fn permit(&self, key: impl Hash) -> Option<LeftOut> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let hash = hasher.finish();
        let now = Instant::now();
        let mut logged = self.logged.lock();
        if logged.forget_at.is_none_or(|at| at <= now) {
            logged.forget_at = Some(now + KEYS_INTERVAL);
            logged.hashes.clear();
        }
        if KEYS_MAX <= logged.hashes.len() && !logged.hashes.contains(&hash) {
            return self.overflow.permit();
        }
        logged.hashes.insert(hash).then_some(LeftOut(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_key_has_one_line_and_a_flood_of_keys_is_limited() {
        let limiter = KeyedLogLimiter::default();
        let lines = |keys| {
            (0..keys)
                .filter_map(|key: usize| limiter.permit(key))
                .count()
        };
        assert_eq!(lines(2), 2);
        tokio::time::advance(INTERVAL).await;
        assert_eq!(lines(2), 0);
        tokio::time::advance(KEYS_INTERVAL).await;
        assert_eq!(lines(3 * KEYS_MAX), KEYS_MAX + 1);
        assert_eq!(limiter.logged.lock().hashes.len(), KEYS_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn one_line_per_interval_and_it_counts_those_left_out() {
        let limiter = LogLimiter::default();
        assert_eq!(limiter.permit(), Some(LeftOut(0)));
        assert_eq!(limiter.permit(), None);
        assert_eq!(limiter.permit(), None);
        tokio::time::advance(INTERVAL).await;
        assert_eq!(limiter.permit(), Some(LeftOut(2)));
        tokio::time::advance(INTERVAL).await;
        assert_eq!(limiter.permit(), Some(LeftOut(0)));
    }

    #[test]
    fn a_line_speaks_of_others_only_if_there_were_some() {
        assert_eq!(LeftOut(0).to_string(), "");
        assert!(LeftOut(1).to_string().contains("1 line like this was"));
        assert!(LeftOut(7).to_string().contains("7 lines like this were"));
    }
}
