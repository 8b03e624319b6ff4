//! A network namespace for one run, in which the connections between brokers can be cut.
//!
//! The namespace has only loopback, and ends with its last process, so no rule is ever left behind.
//! The run's mounts are its own too.
//! Each broker runs with its own Unix group id. nftables finds the sender of a packet by this id,
//! and the receiver by the port. Packets are dropped silently, as by a broken switch.

use std::{
    collections::BTreeSet, env, ops::RangeInclusive, os::unix::process::CommandExt,
    process::Command,
};

use anyhow::{Context, ensure};

use crate::process;

/// The environment variable that names the namespace that this program has left.
const OUTER_VARIABLE: &str = "ODRADEK_OUTER_NETWORK";

/// A broker's group id is this number plus its node id.
const GROUP_BASE: u32 = 61_000;

/// Packets are marked when they leave and dropped when they arrive: the sender notices nothing.
const TABLE: &str = "add table ip cuts; \
    add chain ip cuts sent { type filter hook output priority 0; }; \
    add chain ip cuts received { type filter hook input priority 0; }; \
    add rule ip cuts received meta mark 1 drop";

/// Restarts this program in a new namespace, with the same arguments. Returns in the new namespace,
/// or prints why there is none and returns. Nothing can be downloaded afterwards.
#[expect(clippy::print_stdout, reason = "CI lists the skipped checks")]
pub fn enter() -> anyhow::Result<()> {
    if is_own() {
        process::output(Command::new("ip").args(["link", "set", "lo", "up"]))?;
        // With only 127.0.0.1, glibc treats IPv4 as unused and resolves no address for librdkafka.
        process::output(Command::new("ip").args(["address", "add", "127.0.0.2/8", "dev", "lo"]))?;
        return nft(TABLE);
    }
    let trial = process::output(Command::new("unshare").args(["--net", "--mount", "nft", TABLE]));
    if trial.is_err() || !process::is_installed("ip", "-V") {
        println!("skipped: network partitions need root, nftables and iproute2");
        return Ok(());
    }
    let mut again = Command::new("unshare");
    again.args(["--net", "--mount"]).args(env::args_os());
    again.env(OUTER_VARIABLE, std::fs::read_link("/proc/self/ns/net")?);
    Err(again.exec()).context("start again in a network namespace")
}

/// Whether this program runs in a namespace that [`enter`] made.
pub fn is_own() -> bool {
    let present = std::fs::read_link("/proc/self/ns/net");
    env::var_os(OUTER_VARIABLE).is_some_and(|outer| present.is_ok_and(|it| it != outer))
}

/// Drops every packet that the broker sends to these ports, until [`mend`].
pub(super) fn cut(broker: i32, ports: &RangeInclusive<u16>) -> anyhow::Result<()> {
    let group = group(broker);
    let first = ports.start();
    let last = ports.end();
    nft(&format!(
        "add rule ip cuts sent meta skgid {group} tcp dport {first}-{last} meta mark set 1"
    ))
}

/// Drops every packet of the open connections between a process and the others, until [`mend`].
pub(super) fn drop_connections(pid: u32, others: &[u32]) -> anyhow::Result<()> {
    let sockets = process::output(Command::new("ss").args(["-Htnp", "state", "established"]))?;
    let pairs: Vec<_> = connections(&sockets, pid, others)
        .iter()
        .map(|(near, far)| format!("{near} . {far}, {far} . {near}"))
        .collect();
    ensure!(!pairs.is_empty(), "ss shows no connection between brokers");
    nft(&format!(
        "add rule ip cuts sent tcp sport . tcp dport {{ {} }} meta mark set 1",
        pairs.join(", ")
    ))
}

/// The two ports of each connection between a process and the others, from the output of `ss`.
fn connections(sockets: &str, pid: u32, others: &[u32]) -> BTreeSet<(u16, u16)> {
    let ports_of = |pid: u32| {
        let owner = format!("pid={pid},");
        let lines = sockets.lines().filter(move |line| line.contains(&owner));
        lines.filter_map(|line| {
            let words = line.split_whitespace();
            let mut ports = words.filter_map(|it| it.rsplit_once(':')?.1.parse::<u16>().ok());
            ports.next().zip(ports.next())
        })
    };
    let far_ends: BTreeSet<_> = others.iter().copied().flat_map(ports_of).collect();
    ports_of(pid)
        .filter(|&(near, far)| far_ends.contains(&(far, near)))
        .collect()
}

/// Ends all cuts.
pub fn mend() -> anyhow::Result<()> {
    nft("flush chain ip cuts sent")
}

/// The Unix group by which [`cut`] recognises the packets of a broker.
pub(super) fn group(broker: i32) -> u32 {
    GROUP_BASE + broker.unsigned_abs()
}

fn nft(commands: &str) -> anyhow::Result<()> {
    ensure!(is_own(), "the machine's own network must not be changed");
    process::output(Command::new("nft").arg(commands))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_clients_are_not_between_brokers() {
        let sockets = r#"
            0 0 127.0.0.1:9092  127.0.0.1:40001 users:(("broker",pid=1,fd=7))
            0 0 127.0.0.1:40001 127.0.0.1:9092  users:(("broker",pid=2,fd=7))
            0 0 127.0.0.1:9092  127.0.0.1:40002 users:(("broker",pid=1,fd=8))
            0 0 127.0.0.1:40002 127.0.0.1:9092  users:(("client",pid=22,fd=7))"#;
        assert_eq!(connections(sockets, 1, &[2]), [(9092, 40001)].into());
        assert_eq!(connections(sockets, 2, &[1]), [(40001, 9092)].into());
    }
}
