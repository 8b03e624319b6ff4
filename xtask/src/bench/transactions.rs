//! Transactions per second, their latency and their cost for the broker. One Java producer commits
//! one transaction after the other, in the newer protocol (KIP-890).
//!
//! Every step has a fixed duration: 36 s of load for each broker in each run. Many producers warm
//! the broker up, because Java compiles code only after many calls, and one producer mostly waits.

use serde::Deserialize;

use super::{
    Bench,
    report::{Figures, OTHERS, Table},
    rows::{STOP_LIMIT, create_topic, warm},
};
use crate::{
    dialogue::Dialogue,
    peer::{Peer, TOOL_HEAP},
    process::machine_busy_seconds,
};

/// Records in each transaction, and the name of the row.
const SIZES: [(&str, &str); 3] = [
    ("1", "transactions of 1 record"),
    ("100", "transactions of 100 records"),
    ("1000", "transactions of 1 000 records"),
];

/// The duration of the warm-up, which has transactions of all sizes.
const WARM_UP_SECONDS: &str = "18";

/// The duration of the measurement of one size.
const SECONDS: &str = "6";

#[derive(Debug, Deserialize)]
struct Report {
    transactions: f64,
    seconds: f64,
    p50_ms: f64,
    p99_ms: f64,
    client_cpu_seconds: f64,
}

pub(super) fn run(bench: &Bench, runs: u32, figures: &mut Figures) -> anyhow::Result<()> {
    if let Some(missing) = Peer::missing() {
        println!("without transactions, which need Java's client: {missing}");
        return Ok(());
    }
    let peer = Peer::fetch()?;
    for run in 1..=runs {
        for broker in bench.brokers()? {
            let (running, _) = broker.start(&bench.log(&broker))?;
            create_topic(bench, &broker, "transactions", 6)?;
            let mut java = peer.client(TOOL_HEAP, "Transactions")?;
            java.args([&broker.address(), "transactions", WARM_UP_SECONDS, SECONDS]);
            let mut client = Dialogue::start(java.args(SIZES.map(|(records, _)| records)))?;
            let warm_up: u64 = client.ask()?;
            println!("{} is warmed up by {warm_up} transactions", broker.name());
            for (_, row) in SIZES {
                println!("{row} run {run} {}", broker.name());
                // The previous step has filled the warmed memory with its records.
                warm()?;
                let (cpu, busy) = (running.cpu()?, machine_busy_seconds()?);
                let report: Report = client.ask()?;
                let spent = running.cpu()?.since(cpu).total();
                let others = machine_busy_seconds()? - busy - spent - report.client_cpu_seconds;
                for (figure, value) in [
                    ("transactions/s", report.transactions / report.seconds),
                    ("p50 ms", report.p50_ms),
                    ("p99 ms", report.p99_ms),
                    (
                        "broker CPU ms/transaction",
                        spent * 1000.0 / report.transactions,
                    ),
                    (OTHERS, (others / report.seconds).max(0.0)),
                ] {
                    figures.add(Table::Products, row, figure, broker.name(), value);
                }
            }
            drop(client);
            running.terminate(STOP_LIMIT)?;
        }
    }
    Ok(())
}
