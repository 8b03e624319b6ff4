//! The flags of `soak`, `chaos` and `stress`, and the plan of each.

use std::time::Duration;

use clap::ValueEnum;

use super::plan::{CrowdSize, End, Fault, Feature, Plan};

/// A run is judged for leaks in its second half, if that is long enough.
const LONG_RUN: Duration = Duration::from_mins(20);

#[derive(Debug, clap::Args)]
pub(crate) struct Soak {
    /// Decides the order of the faults and of the features, but not the timing of the processes.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long the faults go on. Each fault happens at least once.
    #[arg(long, default_value_t = 30)]
    minutes: u16,
    /// Only these faults, separated by commas. Without a value: none.
    #[arg(long, value_delimiter = ',', num_args = 0..)]
    faults: Option<Vec<Fault>>,
    /// Uses the debug build of the broker, which the tests have built already.
    #[arg(long)]
    debug: bool,
    /// Begins with this commit, and not with the last release.
    #[arg(long)]
    no_upgrade: bool,
    /// The first of 40 ports, below 32768.
    #[arg(long, default_value_t = 23100)]
    port: u16,
}

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags of the command line")]
pub(crate) struct Chaos {
    /// Whether brokers are only killed, or moved, drained, added and removed as well.
    #[arg(long, value_enum, default_value_t = Kind::Kill)]
    nemesis: Kind,
    /// Number of operator actions.
    #[arg(long, default_value_t = 30)]
    steps: u32,
    /// How many brokers are killed. Pauses, network partitions and rolling restarts do not count.
    #[arg(long, default_value_t = 20)]
    kills: u32,
    /// The random seed. It chooses the faults, their times and their brokers.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Records per second.
    #[arg(long, default_value_t = 2500)]
    rate: u32,
    /// The first of 40 ports, below 32768.
    #[arg(long, default_value_t = 21192)]
    port: u16,
    /// Clients write in transactions, and coordinators are killed between a decision and its last
    /// marker.
    #[arg(long)]
    transactions: bool,
    /// Share consumers work on a queue with retries and dead letters, and its leaders and
    /// coordinators are killed.
    #[arg(long, conflicts_with_all = ["transactions", "nemesis"])]
    queues: bool,
    /// A topic is tiered to a real S3 server with faults. At the end, a new cluster is restored
    /// from the bucket.
    #[arg(long, conflicts_with_all = ["queues", "nemesis"])]
    bucket: bool,
    /// The topics change their `replication.path`, and its S3 server has faults and outages.
    #[arg(long, conflicts_with_all = ["queues", "nemesis", "bucket", "power_cuts"])]
    relay: bool,
    /// All brokers lose power this many times, while clients write in transactions.
    #[arg(long, conflicts_with_all = ["queues", "nemesis", "bucket", "transactions", "kills"])]
    power_cuts: Option<u32>,
    /// No topic has `write.caching=true`, so a power cut must lose nothing.
    #[arg(long, requires = "power_cuts")]
    synced: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    Kill,
    Operate,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Stress {
    /// A few minutes on a debug build: each fault once, with 150 clients and 400 partitions.
    #[arg(long)]
    quick: bool,
    /// Instead of faults: finds the peak throughput, and offers twice as much.
    #[arg(long, conflicts_with_all = ["faults", "minutes", "seed"])]
    overload: bool,
    /// How long the faults go on. Each fault happens at least once.
    #[arg(long, default_value_t = 20, default_value_if("quick", "true", "0"))]
    minutes: u16,
    /// Only these faults, separated by commas. Without a value: none.
    #[arg(long, value_delimiter = ',', num_args = 0..)]
    faults: Option<Vec<Fault>>,
    /// Decides the order of the faults.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    crowd: CrowdSize,
    /// The least duration of an fsync.
    #[arg(long, default_value_t = 5)]
    fsync_ms: u16,
    /// The first port to try. Runs at the same time need different values.
    #[arg(long, default_value_t = 27300)]
    port: u16,
}

/// A run with one topic, and without features and faults.
fn basic(seed: u64, port: u16, end: End) -> Plan {
    Plan {
        seed,
        port,
        end,
        faults: Vec::new(),
        features: Vec::new(),
        hold: Duration::from_secs(5),
        spares_after: None,
        topics: vec!["plain"],
        rate: 0,
        has_transactions: false,
        has_queue: false,
        crowd: None,
        has_everything: false,
        has_upgrade: false,
        is_release: false,
        fsync_ms: 0,
    }
}

impl Soak {
    pub(crate) fn plan(&self) -> Plan {
        let length = Duration::from_mins(self.minutes.into());
        let mut all = Fault::value_variants().to_vec();
        all.retain(|it| !it.needs_crowd() && *it != Fault::Operate);
        let topics = [
            "plain",
            "short",
            "compacted",
            "tiered",
            "relayed",
            "unsynced",
        ];
        Plan {
            faults: self.faults.clone().unwrap_or(all),
            features: Feature::value_variants().to_vec(),
            spares_after: (LONG_RUN <= length).then_some(length / 2),
            topics: topics.into(),
            rate: if self.debug { 100 } else { 300 },
            has_transactions: true,
            has_everything: true,
            has_upgrade: !self.no_upgrade,
            is_release: !self.debug,
            ..basic(self.seed, self.port, End::Time(length))
        }
    }
}

impl Chaos {
    pub(crate) fn plan(&self) -> Plan {
        let mut plan = basic(self.seed, self.port, End::Kills(self.kills));
        plan.rate = self.rate;
        plan.topics.extend(["short", "compacted"]);
        plan.faults = [
            [Fault::KillLeader; 4].to_vec(),
            [Fault::KillController; 3].to_vec(),
        ]
        .concat();
        plan.faults.push(Fault::KillAll);
        // A leader that does not know of its successor may deliver an accepted record again.
        plan.has_queue = self.queues;
        if !self.queues {
            plan.faults
                .extend([Fault::WipeDisk, Fault::RollingRestart, Fault::Pause]);
            plan.faults.extend([Fault::CutOneWay, Fault::CutBothWays]);
        }
        plan.has_transactions = self.transactions || self.power_cuts.is_some();
        if self.transactions {
            plan.faults.extend([Fault::KillCoordinator; 4]);
        }
        if self.bucket || self.relay {
            plan.faults.extend([Fault::StoreOutage; 4]);
            plan.features.push(Feature::StoreFaults);
        }
        plan.topics.extend(self.bucket.then_some("tiered"));
        plan.topics.extend(self.relay.then_some("relayed"));
        plan.features.extend(self.relay.then_some(Feature::Relay));
        if self.nemesis == Kind::Operate {
            plan.faults = vec![Fault::Operate];
            plan.end = End::Faults(self.steps);
        }
        if let Some(cuts) = self.power_cuts {
            plan.faults = vec![Fault::PowerCut];
            plan.end = End::Faults(cuts);
            plan.topics.extend((!self.synced).then_some("unsynced"));
        }
        plan
    }
}

impl Stress {
    pub(crate) fn plan(&self) -> Plan {
        let mut all = Fault::value_variants().to_vec();
        all.retain(|it| it.needs_crowd());
        all.extend([Fault::BlockedController, Fault::UnreachableLeader]);
        all.extend([Fault::DroppedConnections, Fault::Flapping]);
        all.extend([Fault::SlowDns, Fault::FailingDns]);
        let end = if self.overload {
            End::Overload
        } else {
            End::Time(Duration::from_mins(self.minutes.into()))
        };
        Plan {
            faults: self.faults.clone().unwrap_or(all),
            hold: Duration::from_secs(if self.quick { 5 } else { 15 }),
            spares_after: Some(Duration::ZERO),
            crowd: Some(self.crowd),
            is_release: !self.quick,
            fsync_ms: self.fsync_ms,
            ..basic(self.seed, self.port, end)
        }
    }
}
