//! Notices connections that lead to the wrong broker of the source.
//!
//! Brokers can swap their IP addresses, and DNS follows late. Kafka before 4.4 does not say who it
//! is, so the only sign is a broker that goes on contradicting the metadata.

use std::time::Duration;

use tokio::time::Instant;

/// After a change of leaders, the metadata catches up in less time.
const LASTING: Duration = Duration::from_secs(5);

/// Answers that are further apart have different causes.
const UNRELATED: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(super) struct Misrouting {
    suspected_since: Option<Instant>,
    /// Connections of an earlier generation must be replaced.
    pub(super) generation: u64,
}

impl Misrouting {
    /// Notes an answer that a wrong broker would give. Returns whether a new generation begins.
    pub(super) fn suspect(&mut self, now: Instant) -> bool {
        let since = self.suspected_since.filter(|it| now - *it < UNRELATED);
        let since = since.unwrap_or(now);
        let lasts = LASTING <= now - since;
        self.suspected_since = (!lasts).then_some(since);
        self.generation += u64::from(lasts);
        lasts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_suspicion_replaces_the_connections() {
        let mut misrouting = Misrouting::default();
        let start = Instant::now();
        let mut seconds = vec![0, 1, 100, 104, 105, 106, 110, 111];
        seconds.retain(|it| misrouting.suspect(start + Duration::from_secs(*it)));
        assert_eq!((seconds, misrouting.generation), (vec![105, 111], 2));
    }
}
