//! The rows of the benchmark, and what all measurements share.

use anyhow::Context;
use serde_json::Value;

use super::machine::{memory_available, warm_memory};

pub(super) const GB: u64 = 1_000_000_000;

/// One thing to measure on three brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Row {
    /// Batches of 1 MB at full speed, and the machine's limit.
    LargeBatches,
    /// Batches of 16 KiB at full speed.
    SmallBatches,
    /// Text in batches of 1 MB, compressed with lz4.
    Lz4,
    /// 1 000 single records a second, with a consumer.
    SingleRecords,
    /// Transactions, offset commits, a share consumer and Kafka Streams, with Java's client.
    Commits,
    /// No client.
    Idle,
    /// The start, and the pause of writes after SIGKILL of a leader.
    LeaderKill,
    /// The same for a leader that is also the controller.
    ControllerKill,
    /// The same after SIGSTOP, which is as silent as a dead machine.
    Freeze,
    /// The cost of 10 000 idle partitions, and SIGKILL of a leader beside them. Not for Kafka.
    ManyPartitions,
    /// With TLS: batches of 1 MB at full speed, and their consumer.
    TlsBatches,
    /// With TLS: batches of 16 KiB for 600 partitions.
    WideBatches,
    /// With TLS: 3 000 records a second for 600 partitions, with a consumer.
    WideRecords,
    /// Single records beside a consumer that reads from disk.
    ColdReader,
    /// The same with a quota for that consumer.
    PacedReader,
    /// A long write under a memory limit and retention, beside `dd`.
    Sustained,
    /// Half of that, on a disk of 125 MB/s.
    Throttled,
    /// 200 single records a second, beside a producer that takes 60 % of the disk's bandwidth.
    Bystander,
    /// The same, and that producer has 600 partitions.
    WideBystander,
    /// 200 single records a second, beside a producer at full speed. One disk has 20 MB/s.
    OneSlowDisk,
    /// The same with 300 partitions. Each disk has 125 MB/s, 3 000 IOPS and syncs of 2 ms.
    CloudVolumes,
    /// 3 000 records a second for 600 partitions, and syncs of 5 ms. Kafka syncs too.
    Synced,
}

pub(super) fn warm_bytes(bytes: u64) -> anyhow::Result<()> {
    if memory_available()? < 2 * bytes {
        println!("too little free memory for the warm-up: system time will be too high");
        return Ok(());
    }
    warm_memory(bytes)
}

pub(super) fn number(report: &Value, field: &str) -> anyhow::Result<f64> {
    report[field]
        .as_f64()
        .with_context(|| format!("find {field} in {report}"))
}
