//! Clients that wait for a coordinator: transactions, offset commits, a share consumer, and Kafka
//! Streams with exactly-once. The loads are in `xtask/clients/java/Commits.java`.

use super::{loads::Measured, rows::number, testbed::Testbed};
use crate::peer::Peer;

pub(super) const TITLE: &str = "one Java client";

/// The loads, each with the name of its figure.
pub(super) const LOADS: [(&str, &str); 4] = [
    ("transactions", "transactions/s"),
    ("offsets", "offset commits/s"),
    ("share", "share consumer, records/s"),
    ("streams", "Kafka Streams with exactly-once, records/s"),
];

pub(super) fn run(testbed: &Testbed, seconds: f64) -> anyhow::Result<Measured> {
    let mut java = Peer::fetch()?.client(&["-Xmx512M", "-XX:+UseSerialGC"], "Commits")?;
    java.args([testbed.cluster.bootstrap_servers(), seconds.to_string()]);
    let mut client = testbed.talk_to(&mut java)?;
    let measure = |(load, name)| Ok((TITLE, name, number(&client.say(load)?, "rate")?));
    LOADS.into_iter().map(measure).collect()
}
