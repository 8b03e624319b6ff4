//! Counts the TCP payload between brokers with the kernel's counters, which `ss` prints.
//!
//! Both ends of a connection are on this machine, so their received bytes cover both directions. A
//! connection that closes takes its counters with it.

use std::{collections::BTreeMap, process::Command};

use anyhow::ensure;
use odradek_harness::cluster::Cluster;

use crate::workspace;

/// The received bytes of each socket between two brokers, by its own port and its peer's port.
#[derive(Debug)]
pub(super) struct Sockets(BTreeMap<(u16, u16), u64>);

impl Sockets {
    pub(super) fn of(cluster: &Cluster) -> anyhow::Result<Self> {
        let listing =
            workspace::output(Command::new("ss").args(["-HOtinp", "state", "established"]))?;
        let sockets = Self::parse(&listing, &cluster.pids().collect::<Vec<_>>());
        let has_bytes = sockets.0.values().any(|&bytes| 0 < bytes);
        ensure!(has_bytes, "ss shows no traffic between brokers");
        Ok(sockets)
    }

    fn parse(listing: &str, brokers: &[u32]) -> Self {
        let socket = |line: &str| {
            let pid: u32 = line
                .split_once(",pid=")?
                .1
                .split_once(',')?
                .0
                .parse()
                .ok()?;
            let mut words = line.split_whitespace().skip(2);
            let mut port = || words.next()?.rsplit_once(':')?.1.parse::<u16>().ok();
            let ports = (port()?, port()?);
            // A counter of zero is left out.
            let bytes =
                words.find_map(|it| it.strip_prefix("bytes_received:")?.parse::<u64>().ok());
            brokers
                .contains(&pid)
                .then_some((ports, (pid, bytes.unwrap_or(0))))
        };
        let all: BTreeMap<_, _> = listing.lines().filter_map(socket).collect();
        let mut between = BTreeMap::new();
        for (&(near, far), &(pid, bytes)) in &all {
            if all.get(&(far, near)).is_some_and(|peer| peer.0 != pid) {
                between.insert((near, far), bytes);
            }
        }
        Self(between)
    }

    pub(super) fn bytes_since(&self, earlier: &Self) -> u64 {
        let growth = self
            .0
            .iter()
            .map(|(ports, bytes)| bytes.saturating_sub(earlier.0.get(ports).copied().unwrap_or(0)));
        growth.sum()
    }

    /// The number of connections whose last bytes are unknown.
    pub(super) fn closed_since(&self, earlier: &Self) -> usize {
        let closed = earlier.0.keys().filter(|&it| !self.0.contains_key(it));
        closed.count() / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_directions_between_two_brokers_count_and_nothing_else() {
        let listing = r#"
            0 0 127.0.0.1:9092 127.0.0.1:4001 users:(("b",pid=1,fd=7)) rto:204 bytes_received:1
            0 0 127.0.0.1:4001 127.0.0.1:9092 users:(("b",pid=2,fd=7)) rto:204 bytes_received:20
            0 0 127.0.0.1:9092 127.0.0.1:4002 users:(("b",pid=1,fd=8)) bytes_received:300
            0 0 127.0.0.1:4002 127.0.0.1:9092 users:(("client",pid=22,fd=7)) bytes_received:300
            0 0 127.0.0.1:9093 127.0.0.1:4003 users:(("b",pid=1,fd=9)) bytes_received:4000
            0 0 127.0.0.1:4003 127.0.0.1:9093 users:(("b",pid=1,fd=10)) rto:204"#;
        let none = Sockets::parse("", &[]);
        let some = Sockets::parse(listing, &[1, 2]);
        assert_eq!((some.bytes_since(&none), some.bytes_since(&some)), (21, 0));
        assert_eq!((some.closed_since(&none), none.closed_since(&some)), (0, 1));
    }
}
