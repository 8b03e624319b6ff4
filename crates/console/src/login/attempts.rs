//! Limits the failed logins of each address, or behind a proxy of each user. Pure.
//!
//! **Invariant:** an attempt counts from its beginning, so parallel attempts get no more tries.

use std::{
    collections::VecDeque,
    net::{IpAddr, Ipv6Addr},
    time::{Duration, Instant},
};

const FAILURES_MAX: usize = 10;
const WINDOW: Duration = Duration::from_mins(1);

/// The limit for all addresses together. It bounds the memory, and the time for password hashes.
const TOTAL_MAX: usize = 2000;

/// Longer user names count by their beginning.
const USER_CHARS_MAX: usize = 128;

/// The attempts that share one limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    Network(IpAddr),
    User(String),
}

impl Source {
    pub(crate) fn address(address: IpAddr) -> Self {
        Self::Network(network(address))
    }

    /// Behind a proxy all people have one address, so one of them could lock out the others.
    pub(crate) fn user(name: &str) -> Self {
        Self::User(name.trim().chars().take(USER_CHARS_MAX).collect())
    }
}

/// The failed and the running attempts of the last minute, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Attempts(VecDeque<(Source, Instant)>);

impl Attempts {
    /// Counts an attempt, or returns false if the source must wait.
    pub(crate) fn begin(&mut self, source: &Source, now: Instant) -> bool {
        self.0.retain(|(_, at)| now < *at + WINDOW);
        let failures = self.0.iter().filter(|(it, _)| it == source).count();
        let is_allowed = failures < FAILURES_MAX && self.0.len() < TOTAL_MAX;
        self.0.extend(is_allowed.then(|| (source.clone(), now)));
        is_allowed
    }

    /// Forgets only the successful attempt: a person's own account must not buy more guesses.
    pub(crate) fn succeed(&mut self, source: &Source) {
        if let Some(index) = self.0.iter().rposition(|(it, _)| it == source) {
            self.0.remove(index);
        }
    }
}

/// One machine usually has 64 bits of an IPv6 address for itself.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        IpAddr::V4(address) => address.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_failures_stop_one_network_for_a_minute_despite_successes() {
        let [a, same, other] =
            &["fd00::1", "fd00::2", "fd01::1"].map(|it| Source::address(it.parse().unwrap()));
        let mut attempts = Attempts::default();
        let now = Instant::now();
        for _ in 0..FAILURES_MAX {
            assert!(attempts.begin(a, now));
            attempts.succeed(a);
            assert!(attempts.begin(a, now));
        }
        assert!(!attempts.begin(same, now));
        assert!(attempts.begin(other, now));
        assert!(attempts.begin(a, now + WINDOW));
    }
}
