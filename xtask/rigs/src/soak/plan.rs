//! The parts of a run: its clients, its features and its faults.

use std::{fmt, iter, time::Duration};

use clap::ValueEnum;

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent parts of a run")]
pub(crate) struct Plan {
    pub(super) seed: u64,
    /// The first port. A run takes up to 40.
    pub(super) port: u16,
    pub(super) end: End,
    /// One round. A fault may be in it several times.
    pub(super) faults: Vec<Fault>,
    pub(super) features: Vec<Feature>,
    /// The least duration of a fault that does not end by itself.
    pub(super) hold: Duration,
    /// After this time [`SURVIVOR`] is not restarted any more, because a restart hides a leak.
    pub(super) spares_after: Option<Duration>,
    /// The topics of `odradek-load witness`.
    pub(super) topics: Vec<&'static str>,
    pub(super) rate: u32,
    pub(super) has_transactions: bool,
    /// Whether the clients of `odradek-load queues` run too.
    pub(super) has_queue: bool,
    pub(super) crowd: Option<CrowdSize>,
    /// Whether it has ACLs, the audit log and a standby.
    pub(super) has_everything: bool,
    /// Whether the brokers begin with the last release.
    pub(super) has_upgrade: bool,
    pub(super) is_release: bool,
    pub(super) fsync_ms: u16,
}

pub(super) const SURVIVOR: i32 = 1;

#[derive(Debug, Clone, Copy)]
pub(super) enum End {
    /// After this time, but not within the first round.
    Time(Duration),
    Kills(u32),
    Faults(u32),
    /// Instead of faults: twice the load that the cluster can take.
    Overload,
}

/// The size of the load of `stress`, and its limits.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct CrowdSize {
    /// Up to a quarter of the clients consume. The others each produce one record a second.
    #[arg(long, default_value_t = 1000, default_value_if("quick", "true", "150"))]
    #[arg(value_parser = clap::value_parser!(u32).range(4..))]
    pub(super) clients: u32,
    /// A tenth of the topics is deleted and replaced all the time.
    #[arg(long, default_value_t = 500, default_value_if("quick", "true", "80"))]
    #[arg(value_parser = clap::value_parser!(u32).range(2..))]
    pub(super) topics: u32,
    /// The partitions of all topics together. Each has three replicas.
    #[arg(long, default_value_t = 5000, default_value_if("quick", "true", "400"))]
    pub(super) partitions: u32,
    /// The memory limit of each broker.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) memory_mib: u32,
    /// Compares the RSS with the limit, even where a cgroup could enforce the limit.
    #[arg(long)]
    pub(super) no_cgroup: bool,
    /// A record that waits longer for its acknowledgement or its consumer is a stall.
    #[arg(long, default_value_t = 30, default_value_if("quick", "true", "60"))]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) stall_seconds: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Fault {
    /// The busiest leader is killed, and often another broker while the first one catches up.
    KillLeader,
    /// The same for the active controller.
    KillController,
    /// A transaction coordinator is killed between a decision and its last marker.
    KillCoordinator,
    /// All brokers are killed, and again while they recover.
    KillAll,
    /// A broker is killed, and comes back with an empty disk.
    WipeDisk,
    /// Each broker is stopped with SIGTERM, and started again.
    RollingRestart,
    /// A broker gets SIGSTOP for 1 to 60 s.
    Pause,
    /// A broker pauses for 4 s and runs for 2 s, several times.
    Flapping,
    /// A broker cannot reach the others, or they cannot reach it. Clients reach all brokers.
    CutOneWay,
    /// The same in both directions.
    CutBothWays,
    /// No other broker reaches the controller port of the active controller.
    BlockedController,
    /// Clients and the controller reach a leader, but its followers do not.
    UnreachableLeader,
    /// The open connections between one broker and the others lose all packets.
    DroppedConnections,
    /// Lookups take 1.2 s, and the active controller restarts.
    SlowDns,
    /// Lookups fail, and the active controller is killed.
    FailingDns,
    /// One disk writes 4 MB/s, while a producer sends as much as it can.
    SlowDisk,
    /// Each sync of one disk takes 2 s.
    SickDisk,
    /// Another program takes all free space of one disk.
    FullDisk,
    /// The disk of the active controller answers no sync, while a topic is created.
    HungDisk,
    /// The fsyncs of one broker or of all brokers fail for 3 s.
    FailingSyncs,
    /// A broker starts with files that have a flipped bit, or are short, missing or old.
    WrongFiles,
    /// All brokers lose power, at once or a second apart.
    PowerCut,
    /// Nobody reads the output of the brokers, while a partition moves.
    StuckLog,
    /// Each request to the object store takes 2 s longer.
    SlowStore,
    /// The object store is away for some seconds, and a leader is killed meanwhile.
    StoreOutage,
    /// A producer sends single records to a relayed topic, more than the relay can take in time.
    Saturation,
    /// Each partition of a topic loses a replica, and gets it anew.
    Move,
    /// A topic is deleted, and restored from the backup.
    Undo,
    /// Kafka's tools move partitions, or a broker is drained, added or removed.
    Operate,
    /// All producers of the crowd send up to 150 MB to a leader that pauses for 2 s.
    Burst,
    /// A broker is killed, misses such a burst, and must catch up.
    Kill,
    /// 40 more producers send batches of 900 KB, at 200 KB/s each.
    SlowSenders,
    /// A quarter more clients fetch 8 MB, at 50 KB/s each.
    SlowReaders,
}

/// Something that is turned on and off between the faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Feature {
    /// `log.write.caching=true` for the cluster.
    WriteCaching,
    /// The journal, from the next start of a broker. Only some brokers turn it off.
    Journal,
    Compaction,
    Retention,
    /// Whether the tiered topic leaves the disks.
    Tiering,
    /// The replication path of the topics that are direct at first.
    Relay,
    Standby,
    /// Whether reads and writes are audited too.
    Audit,
    /// A quota that throttles the bulk producer.
    Quota,
    /// A scrub every few seconds.
    Scrub,
    /// File calls are delayed at random. Only some brokers turn it off.
    Jitter,
    /// One request to the object store in twenty fails or is late.
    StoreFaults,
}

impl Plan {
    pub(super) fn has_store(&self) -> bool {
        self.topics.contains(&"tiered") || self.topics.contains(&"relayed")
    }
}

impl Fault {
    pub(super) const fn drops_packets(self) -> bool {
        matches!(
            self,
            Self::CutOneWay
                | Self::CutBothWays
                | Self::BlockedController
                | Self::UnreachableLeader
                | Self::DroppedConnections
        )
    }

    pub(super) const fn needs_crowd(self) -> bool {
        matches!(
            self,
            Self::Burst | Self::Kill | Self::SlowSenders | Self::SlowReaders
        )
    }

    pub(super) const fn restarts_all(self) -> bool {
        matches!(self, Self::KillAll | Self::RollingRestart | Self::PowerCut)
    }

    /// Whether a broker logs an ERROR for it, because a person must look at the disk.
    pub(super) const fn causes_errors(self) -> bool {
        matches!(
            self,
            Self::FullDisk | Self::HungDisk | Self::FailingSyncs | Self::WrongFiles
        )
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// Endless rounds, each with all these items.
pub(super) fn rounds<T: Clone>(items: Vec<T>, seed: u64) -> impl Iterator<Item = T> {
    let mut random = fastrand::Rng::with_seed(seed);
    let rounds = iter::repeat_with(move || {
        let mut round = items.clone();
        random.shuffle(&mut round);
        round
    });
    rounds.take_while(|round| !round.is_empty()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_has_every_fault_in_an_order_that_the_seed_decides() {
        let all = Fault::value_variants();
        let first = |seed| -> Vec<_> { rounds(all.to_vec(), seed).take(3 * all.len()).collect() };
        assert_eq!(first(1), first(1));
        assert_ne!(first(1), first(2));
        for round in first(1).chunks(all.len()) {
            assert!(all.iter().all(|fault| round.contains(fault)));
        }
        assert_eq!(rounds(Vec::<Fault>::new(), 1).next(), None);
    }
}
