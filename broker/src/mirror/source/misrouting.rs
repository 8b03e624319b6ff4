//! Detects connections that reach the wrong broker of a mirror's source cluster, so that the client
//! reconnects.
//!
//! Brokers can swap their IP addresses, and DNS follows late. Kafka before 4.4 does not tell a
//! client its broker id. So the only sign is a broker that keeps contradicting the metadata, as
//! with `NOT_LEADER_OR_FOLLOWER`.

use std::time::Duration;

use tokio::time::Instant;

/// Errors must persist this long. After a leader election, the metadata catches up sooner.
const CONFIRM_AFTER: Duration = Duration::from_secs(5);

/// An error this long after the first one starts a new suspicion.
const FORGET_AFTER: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(super) struct Misrouting {
    suspected_since: Option<Instant>,
    /// Connections of an earlier generation must be replaced.
    pub(super) generation: u64,
}

impl Misrouting {
    /// Notes a response that the wrong broker would give. Returns whether a new generation begins.
    pub(super) fn suspect(&mut self, now: Instant) -> bool {
        let since = self.suspected_since.filter(|it| now - *it < FORGET_AFTER);
        let since = since.unwrap_or(now);
        let lasts = CONFIRM_AFTER <= now - since;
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
