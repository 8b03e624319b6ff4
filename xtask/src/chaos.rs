//! Kills brokers of a cluster while clients write and read, and proves that nothing was lost.
//!
//! With `--nemesis operate` a simulated operator changes the cluster meanwhile ([`operate`]). With
//! `--transactions` the clients move money in transactions ([`transactions`]). With `--queues`
//! they are the members of a share group ([`queues`]). With `--bucket` their topic is tiered to a
//! store that fails too ([`bucket`], [`overlap`]). With `--power-cuts` all brokers lose power
//! ([`power`]). With `--relay` their records are replicated through such a store ([`relay`]).
//!
//! The [`Witness`] does the checks. Data and logs of the brokers stay in `target/chaos` for
//! debugging.

mod bucket;
mod metadata_log;
mod operate;
mod overlap;
mod power;
mod queues;
mod relay;
mod transactions;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::{
    cluster::{Cluster, network},
    server::Program,
};

use self::{bucket::Bucket, relay::Relay};
use crate::{
    layout::Layout,
    s3,
    tiering::Site,
    tools::Tools,
    witness::{self, Witness},
    workspace,
};

/// At least one in this many kills happens while the previous victim is still catching up.
const KILLS_PER_RUSH: u32 = 3;

/// The faults of one round, in an order that the seed decides. So a short run has every fault.
const ROUND: [(Fault, usize); 8] = [
    (Fault::KillLeader, 4),
    (Fault::KillController, 3),
    (Fault::KillAll, 1),
    (Fault::WipeDisk, 1),
    (Fault::Pause, 1),
    (Fault::RollingRestart, 1),
    (Fault::CutOneWay, 1),
    (Fault::CutBothWays, 1),
];

/// The lengths of pauses, used in turn. Some are below the session timeout, some above it, and one
/// is above the maximum lag time of a follower.
const PAUSES_SECONDS: [u64; 10] = [5, 1, 5, 60, 1, 5, 3, 1, 5, 3];

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags of the command line")]
pub(crate) struct Arguments {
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
    /// The first of nine ports, below 32768.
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
    /// The topic is tiered to a real S3 server with faults. At the end, a new cluster is restored
    /// from the bucket.
    #[arg(long, conflicts_with_all = ["queues", "nemesis"])]
    bucket: bool,
    /// The topics change their `replication.path` every second, and its S3 server has faults and
    /// outages.
    #[arg(long, conflicts_with_all = ["queues", "nemesis", "bucket", "power_cuts"])]
    relay: bool,
    /// All brokers lose power this many times, while clients write in transactions.
    #[arg(long, conflicts_with_all = ["queues", "nemesis", "bucket", "transactions", "kills"])]
    power_cuts: Option<u32>,
    /// The topics have `flush.messages=1`, so a power cut must lose nothing.
    #[arg(long, requires = "power_cuts")]
    synced: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    Kill,
    Operate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    KillLeader,
    KillController,
    /// All brokers at once, and again while they recover. Counts as one kill.
    KillAll,
    /// A broker is killed, and comes back with an empty disk.
    WipeDisk,
    /// SIGSTOP.
    Pause,
    RollingRestart,
    /// A broker cannot reach the others, or they cannot reach it. Clients reach all brokers.
    CutOneWay,
    CutBothWays,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    if let Some(cuts) = arguments.power_cuts {
        return power::run(arguments, cuts);
    }
    if arguments.queues {
        return queues::run(arguments);
    }
    if arguments.transactions {
        return transactions::run(arguments);
    }
    println!("building the broker and the clients");
    let broker = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let load = workspace::build_debug("odradek-load")?;
    let tools = Tools::preferably_kafka()?;
    let has_store = arguments.bucket || arguments.relay;
    let weed = has_store.then(s3::weed).transpose()?;
    if arguments.nemesis == Kind::Kill {
        network::enter()?;
    }
    let folder = workspace::target_folder(&format!("chaos/{}", arguments.port))?;
    let site = Site {
        program: &broker,
        folder: &folder,
        port: arguments.port,
        brokers: 3,
        settings: &[],
    };
    let seed = arguments.seed;
    let begin = Instant::now();
    let told = match weed {
        Some(weed) if arguments.relay => run_with_relay(arguments, &load, &tools, site, &weed),
        Some(weed) => run_with_bucket(arguments, &load, &tools, site, &weed),
        None => run_on_disks(arguments, &load, &tools, site),
    };
    let place = || {
        format!(
            "with --seed {seed}; data and logs are in {}",
            folder.display()
        )
    };
    let told = told.with_context(place)?;
    let seconds = begin.elapsed().as_secs_f64();
    println!("{told}, with --seed {seed} in {seconds:.0} s: nothing lost");
    Ok(())
}

/// A run without a bucket. Returns a summary.
fn run_on_disks(
    arguments: &Arguments,
    load: &Path,
    tools: &Tools,
    site: Site<'_>,
) -> anyhow::Result<String> {
    let cluster = &mut site.start()?;
    let mut witness = Witness::begin(load.to_owned(), cluster, arguments.rate)?;
    let told = match arguments.nemesis {
        Kind::Kill => kill(arguments, load, tools, cluster, &mut witness, |_| Ok(())),
        Kind::Operate => operate::run(arguments, load, tools, cluster, &mut witness),
    }?;
    witness.conclude(cluster, tools)?;
    Ok(told)
}

/// A run with a tiered topic. `weed` is the program of the S3 server. Returns a summary.
fn run_with_bucket(
    arguments: &Arguments,
    load: &Path,
    tools: &Tools,
    site: Site<'_>,
    weed: &Path,
) -> anyhow::Result<String> {
    let topic = (witness::TOPIC, witness::PARTITIONS);
    let mut bucket = Bucket::start(weed, site.folder, load, topic, arguments.seed)?;
    let settings = &bucket.settings();
    let site = Site { settings, ..site };
    let mut cluster = site.start()?;
    let configs = bucket::TOPIC_CONFIGS;
    let mut witness = Witness::begin_with(load.to_owned(), &cluster, arguments.rate, configs)?;
    let before = |cluster: &mut Cluster| bucket.before_strike(cluster);
    let told = kill(arguments, load, tools, &mut cluster, &mut witness, before)?;
    bucket.before_last_read(&mut cluster)?;
    let acknowledged = witness.conclude_for_clients(&mut cluster)?;
    let restored = bucket.conclude(cluster, site, None)?;
    let has_all = restored == acknowledged;
    ensure!(has_all, "{restored} of {acknowledged} records are restored");
    Ok(told)
}

/// A run with a topic that changes its path. Returns a summary.
fn run_with_relay(
    arguments: &Arguments,
    load: &Path,
    tools: &Tools,
    site: Site<'_>,
    weed: &Path,
) -> anyhow::Result<String> {
    let topics = &[witness::TOPIC];
    let (mut relay, mut cluster) = Relay::start(weed, site, load, topics, arguments.seed)?;
    let mut witness = Witness::begin(load.to_owned(), &cluster, arguments.rate)?;
    let before = |cluster: &mut Cluster| relay.before_strike(cluster);
    let told = kill(arguments, load, tools, &mut cluster, &mut witness, before)?;
    relay.wait_for_download(&mut cluster)?;
    witness.conclude(&mut cluster, tools)?;
    relay.conclude(&cluster)?;
    Ok(told)
}

/// Injects faults until the requested number of kills is reached. Returns a summary.
fn kill(
    arguments: &Arguments,
    load: &Path,
    tools: &Tools,
    cluster: &mut Cluster,
    witness: &mut Witness,
    mut before_strike: impl FnMut(&mut Cluster) -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    let mut nemesis = Nemesis::new(arguments.seed, load.to_owned(), Instant::now());
    nemesis.tools = Some(tools.clone());
    while nemesis.kills < arguments.kills {
        witness.check_alive()?;
        before_strike(cluster)?;
        nemesis.strike(cluster)?;
    }
    let Nemesis {
        kills,
        rushed_kills,
        made,
        ..
    } = nemesis;
    Ok(format!(
        "{kills} kills, {rushed_kills} of them while a replica was not in sync: {made:?}"
    ))
}

/// Injects the faults.
struct Nemesis {
    random: fastrand::Rng,
    load: PathBuf,
    begin: Instant,
    kills: u32,
    /// Kills that hit while a replica was not in sync.
    rushed_kills: u32,
    /// The tools that replace a voter. Without them no disk is wiped.
    tools: Option<Tools>,
    /// The rest of this [`ROUND`].
    round: Vec<Fault>,
    made: BTreeMap<Fault, usize>,
}

impl Nemesis {
    fn new(seed: u64, load: PathBuf, begin: Instant) -> Self {
        Self {
            random: fastrand::Rng::with_seed(seed),
            load,
            begin,
            kills: 0,
            rushed_kills: 0,
            tools: None,
            round: Vec::new(),
            made: BTreeMap::new(),
        }
    }

    fn next_fault(&mut self) -> Fault {
        if self.round.is_empty() {
            let possible = ROUND.into_iter().filter(|(fault, _)| match fault {
                Fault::WipeDisk => self.tools.is_some(),
                Fault::CutOneWay | Fault::CutBothWays => network::is_own(),
                _ => true,
            });
            let faults = possible.flat_map(|(fault, times)| std::iter::repeat_n(fault, times));
            self.round = faults.collect();
            self.random.shuffle(&mut self.round);
        }
        self.round.pop().expect("kills are always possible")
    }

    /// Injects one fault into a healthy cluster, and brings the victim back.
    fn strike(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        let fault = self.next_fault();
        let layout = Layout::heal(&self.load, cluster)?;
        self.pause(0..500);
        let controller = layout.controller.context("there is no controller")?;
        let victim = match fault {
            Fault::KillController => controller,
            Fault::KillLeader => layout.busiest_leader()?,
            _ => self.random.choice(cluster.ids()).context("no broker")?,
        };
        let seconds = self.begin.elapsed().as_secs_f64();
        println!("{seconds:6.1} s: {fault:?}, broker {victim}; the controller is {controller}");
        match fault {
            Fault::KillLeader | Fault::KillController => {
                self.kill_for_a_moment(cluster, victim)?;
                self.rush(cluster, victim)?;
            }
            Fault::KillAll => self.kill_all(cluster)?,
            Fault::WipeDisk => {
                cluster.kill(victim)?;
                self.kills += 1;
                let tools = self.tools.as_ref().context("there are no tools")?;
                cluster.replace_disk(victim, || tools.command("metadata-quorum"))?;
                self.rush(cluster, victim)?;
            }
            Fault::Pause => {
                let turn = self.made.get(&fault).unwrap_or(&0) % PAUSES_SECONDS.len();
                cluster.pause(victim)?;
                sleep(Duration::from_secs(PAUSES_SECONDS[turn]));
                cluster.resume(victim)?;
            }
            Fault::RollingRestart => {
                for id in cluster.ids() {
                    Layout::heal(&self.load, cluster)?;
                    cluster.terminate(id)?;
                    cluster.spawn(id)?;
                }
            }
            Fault::CutOneWay | Fault::CutBothWays => self.cut(cluster, victim, fault)?,
        }
        *self.made.entry(fault).or_default() += 1;
        Ok(())
    }

    fn kill_for_a_moment(&mut self, cluster: &mut Cluster, victim: i32) -> anyhow::Result<()> {
        cluster.kill(victim)?;
        self.kills += 1;
        self.pause(0..2000);
        cluster.spawn(victim)
    }

    /// Kills another broker while `started` is catching up, if there were too few such kills.
    fn rush(&mut self, cluster: &mut Cluster, started: i32) -> anyhow::Result<()> {
        if self.kills + 2 < self.rushed_kills * KILLS_PER_RUSH {
            return Ok(());
        }
        self.pause(0..100);
        let lagging = Layout::ask(&self.load, cluster)?.lagging();
        if lagging == 0 {
            return Ok(());
        }
        let mut others = cluster.ids();
        others.retain(|id| *id != started);
        let victim = self.random.choice(others).context("no other broker")?;
        println!("          broker {victim} is killed while {lagging} partitions lack a replica");
        self.rushed_kills += 1;
        self.kill_for_a_moment(cluster, victim)
    }

    fn kill_all(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        self.kills += 1;
        let ids = cluster.ids();
        for _ in 0..2 {
            ids.iter().try_for_each(|id| cluster.kill(*id))?;
            ids.iter().try_for_each(|id| cluster.spawn(*id))?;
            self.pause(0..800);
        }
        Ok(())
    }

    fn cut(&mut self, cluster: &Cluster, victim: i32, fault: Fault) -> anyhow::Result<()> {
        let is_outward = self.random.bool();
        let is_both = fault == Fault::CutBothWays;
        for other in cluster.ids().into_iter().filter(|id| *id != victim) {
            if is_both || is_outward {
                cluster.cut(victim, other)?;
            }
            if is_both || !is_outward {
                cluster.cut(other, victim)?;
            }
        }
        self.pause(1000..8000);
        network::mend()
    }

    fn pause(&mut self, range_ms: std::ops::Range<u64>) {
        sleep(Duration::from_millis(self.random.u64(range_ms)));
    }
}
