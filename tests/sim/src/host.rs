//! One machine: a disk in memory, and the broker that runs on it, whose process can die.
//!
//! The broker has its own tokio runtime with a paused clock. [`Host::tick`] advances that clock by
//! one millisecond.

use std::sync::{
    Arc,
    atomic::{AtomicI64, AtomicU64, Ordering},
};

use odradek_broker::{
    config::{self, Config, Surroundings},
    simulation::{Delays, Logs, Ports, SimulatedBroker, SimulatedMachine},
    start_error::StartError,
    voters::InitialVoters,
};
use odradek_connection::Network;
use odradek_disk::{
    memory::{MemoryDisk, crash::Kept},
    read_file,
};
use odradek_storage::uuid_text;
use odradek_tier::store::Store;
use parking_lot::Mutex;
use tokio::{
    io::DuplexStream,
    runtime::{Builder, RngSeed, Runtime},
    sync::mpsc,
    task::JoinHandle,
    time::{Duration, advance, sleep},
};
use uuid::Uuid;

use crate::{
    bandwidth::{Device, DiskOnDevice},
    budgets::Budgets,
};

/// The time of day when a run begins, in ms since 1970.
pub(crate) const EPOCH_MS: i64 = 1_700_000_000_000;

/// `log.dirs`.
pub(crate) const DATA_FOLDER: &str = "/data";

const TICK: Duration = Duration::from_millis(1);

/// The number of connections that can wait at a port to be accepted, like a listen backlog.
const BACKLOG: usize = 64;

/// The lines of `server.properties`, with times that fit into a short run.
const CONFIG: &[&str] = &[
    "auto.create.topics.enable=false",
    "num.io.threads=3",
    "offsets.topic.num.partitions=2",
    "log.segment.bytes=1048576",
    "log.flush.offset.checkpoint.interval.ms=1000",
    "log.retention.check.interval.ms=2000",
    "log.segment.delete.delay.ms=1000",
];

/// See the module's documentation.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools)]
pub(crate) struct Host {
    random: fastrand::Rng,
    config: Config,
    /// Empty until the disk is formatted.
    cluster_id: &'static str,
    pub(crate) budgets: Budgets,
    network: Network,
    store: Option<Arc<dyn Store>>,
    disk: MemoryDisk,
    /// A new one counts from the next start on.
    pub(crate) device: Arc<Device>,
    /// Whether the disk is full. It stays full when the process restarts.
    is_full: bool,
    hang: Arc<Hang>,
    /// Whether the disk was full, hung or had a flipped bit since the process started.
    had_bad_disk: bool,
    /// Whether a disk operation failed, or was about to fail, since the process started.
    had_failing_disk: bool,
    /// The number of disk events that were reported already.
    told_events: usize,
    life: Life,
    starts: u64,
    /// How far the clock of the machine is ahead.
    clock_ahead_ms: Arc<AtomicI64>,
    /// The process is paused until this time, as after SIGSTOP.
    paused_until_ms: u64,
    /// How long the process has been paused.
    missed: Duration,
    /// Whether the broker may have changed in the last tick.
    has_worked: bool,
}

/// A disk that hangs. Times are virtual milliseconds.
#[derive(Debug, Default)]
struct Hang {
    now_ms: AtomicU64,
    until_ms: AtomicU64,
}

impl Hang {
    /// How long an operation that starts now has to wait.
    fn for_now(&self) -> Duration {
        let [now_ms, until_ms] =
            [&self.now_ms, &self.until_ms].map(|time| time.load(Ordering::Relaxed));
        Duration::from_millis(until_ms.saturating_sub(now_ms))
    }
}

#[derive(Debug)]
enum Life {
    Down {
        until_ms: u64,
        /// The machine is off, so connection attempts get no reply, not even a refusal.
        is_off: bool,
    },
    Up(Process),
}

/// Fields are dropped in order. The runtime comes last, with the remaining tasks of the broker.
#[derive(Debug)]
struct Process {
    stage: Stage,
    clients: mpsc::Sender<DuplexStream>,
    controllers: mpsc::Sender<DuplexStream>,
    runtime: Runtime,
}

#[derive(Debug)]
enum Stage {
    Starting(JoinHandle<Result<SimulatedBroker, StartError>>),
    Serving(Box<SimulatedBroker>),
    Stopping(Logs, JoinHandle<()>),
}

/// One of the ports of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Port {
    Clients,
    Controllers,
}

/// The outcome of a connection attempt.
#[derive(Debug)]
pub(crate) enum Answer {
    Taken,
    /// No process listens.
    Refused,
    /// The machine is off, or has no room for another connection.
    Silence,
}

/// The result of one tick.
#[derive(Debug)]
pub(crate) enum News {
    Nothing,
    /// The broker serves from now on.
    Started,
    /// The broker could not start, and its process ended.
    StartFailed(String),
    /// The process stopped cleanly.
    Stopped,
}

impl Host {
    /// A machine with an empty disk. `settings` are lines for its configuration.
    pub(crate) fn new(random: fastrand::Rng, settings: &[String], network: Network) -> Self {
        Self {
            device: Device::draw(&mut random.clone()),
            random,
            config: config(settings),
            cluster_id: "",
            budgets: Budgets::default(),
            network,
            store: None,
            disk: MemoryDisk::new(),
            is_full: false,
            hang: Arc::default(),
            had_bad_disk: false,
            had_failing_disk: false,
            told_events: 0,
            life: Life::Down {
                until_ms: 0,
                is_off: false,
            },
            starts: 0,
            clock_ahead_ms: Arc::default(),
            paused_until_ms: 0,
            missed: Duration::ZERO,
            has_worked: false,
        }
    }

    /// Moves the machine's clock, also while a process runs. A negative value moves it back.
    pub(crate) fn move_clock(&self, ahead_ms: i64) {
        self.clock_ahead_ms.fetch_add(ahead_ms, Ordering::Relaxed);
    }

    /// Replaces the lines of the configuration, from the next start on.
    pub(crate) fn configure(&mut self, settings: &[String]) {
        self.config = config(settings);
    }

    /// Gives the brokers of this machine their bucket, from the next start on.
    pub(crate) fn connect_store(&mut self, store: Arc<dyn Store>) {
        self.store = Some(store);
    }

    /// Notes that a file has a flipped bit.
    pub(crate) const fn note_damage(&mut self) {
        self.had_bad_disk = true;
    }

    pub(crate) const fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    /// From now on the disk has no room, until [`make_room`](Self::make_room).
    pub(crate) fn fill_disk(&mut self) {
        self.is_full = true;
        self.disk.fill();
    }

    pub(crate) fn make_room(&mut self) {
        self.is_full = false;
        self.disk.set_total_bytes(u64::MAX);
    }

    /// Whether the disk was full, hung, failed or had a flipped bit since the process started.
    pub(crate) const fn had_bad_disk(&self) -> bool {
        self.had_bad_disk || self.had_failing_disk
    }

    /// Whether a disk operation failed, or was about to fail, since the process started.
    pub(crate) const fn had_failing_disk(&self) -> bool {
        self.had_failing_disk
    }

    /// The broker, if it serves.
    pub(crate) fn broker(&self) -> Option<&SimulatedBroker> {
        match &self.life {
            Life::Up(Process {
                stage: Stage::Serving(broker),
                ..
            }) => Some(broker),
            _ => None,
        }
    }

    /// The logs of a broker that stops. It appends until it has handed its partitions over.
    pub(crate) const fn stopping_logs(&self) -> Option<&Logs> {
        match &self.life {
            Life::Up(Process {
                stage: Stage::Stopping(logs, _),
                ..
            }) => Some(logs),
            _ => None,
        }
    }

    /// Whether a task of the process ran in the last tick.
    pub(crate) const fn has_worked(&self) -> bool {
        self.has_worked
    }

    /// Whether a process runs.
    pub(crate) const fn is_up(&self) -> bool {
        matches!(self.life, Life::Up(_))
    }

    /// Whether the machine has power.
    pub(crate) const fn is_on(&self) -> bool {
        !matches!(self.life, Life::Down { is_off: true, .. })
    }

    /// Formats the disk for a cluster whose metadata quorum begins with `voters`.
    pub(crate) fn format(&mut self, cluster_id: &'static str, voters: InitialVoters) {
        self.cluster_id = cluster_id;
        let machine = self.machine(0);
        let formatted = machine.format(&self.config, cluster_id.to_owned(), voters);
        formatted.expect("the disk is new and well");
    }

    /// Asks the next start to make this node the only voter.
    pub(crate) fn request_quorum_recovery(&mut self, now_ms: u64) {
        let requested = self.machine(now_ms).request_quorum_recovery(&self.config);
        requested.expect("the disk is well");
    }

    /// Connects to a port; `stream` is the broker's end.
    pub(crate) fn connect(&self, port: Port, stream: DuplexStream) -> Answer {
        let process = match &self.life {
            Life::Up(process) => process,
            Life::Down { is_off: true, .. } => return Answer::Silence,
            Life::Down { .. } => return Answer::Refused,
        };
        let port = match port {
            Port::Clients => &process.clients,
            Port::Controllers => &process.controllers,
        };
        match port.try_send(stream) {
            Ok(()) => Answer::Taken,
            Err(mpsc::error::TrySendError::Full(_)) => Answer::Silence,
            Err(mpsc::error::TrySendError::Closed(_)) => Answer::Refused,
        }
    }

    /// Makes the disk hang until `until_ms`, except for the metadata log.
    pub(crate) fn hang_disk(&self, until_ms: u64) {
        self.hang.until_ms.store(until_ms, Ordering::Relaxed);
    }

    /// Advances the machine by one millisecond.
    pub(crate) fn tick(&mut self, now_ms: u64) -> News {
        self.has_worked = false;
        self.hang.now_ms.store(now_ms, Ordering::Relaxed);
        self.device.set_time(now_ms);
        self.disk.set_time(EPOCH_MS + now_ms as i64);
        self.had_failing_disk |= self.disk.fault_pending();
        self.had_bad_disk |= self.is_full || !self.hang.for_now().is_zero();
        let process = match &mut self.life {
            Life::Up(process) => process,
            Life::Down { until_ms, .. } => {
                if *until_ms <= now_ms {
                    self.boot(now_ms);
                }
                return News::Nothing;
            }
        };
        if now_ms < self.paused_until_ms {
            self.missed += TICK;
            return News::Nothing;
        }
        let missed = std::mem::take(&mut self.missed);
        let polls = |runtime: &Runtime| runtime.metrics().worker_poll_count(0);
        let polls_before = polls(&process.runtime);
        process.runtime.block_on(async {
            if !missed.is_zero() {
                advance(missed).await;
            }
            sleep(TICK).await;
        });
        self.has_worked = polls_before < polls(&process.runtime);
        match &mut process.stage {
            Stage::Starting(start) if start.is_finished() => {
                match process.runtime.block_on(start) {
                    Ok(Ok(broker)) => {
                        process.stage = Stage::Serving(Box::new(broker));
                        News::Started
                    }
                    failed => {
                        let reason = format!("{failed:?}");
                        self.go_down(now_ms + 100, false);
                        News::StartFailed(reason)
                    }
                }
            }
            Stage::Stopping(_, stop) if stop.is_finished() => {
                self.go_down(now_ms + 10, false);
                self.disk.release_locks();
                News::Stopped
            }
            _ => News::Nothing,
        }
    }

    fn go_down(&mut self, until_ms: u64, is_off: bool) {
        self.life = Life::Down { until_ms, is_off };
        self.paused_until_ms = 0;
        self.missed = Duration::ZERO;
    }

    fn boot(&mut self, now_ms: u64) {
        let machine = self.machine(now_ms);
        let runtime = Builder::new_current_thread()
            .rng_seed(RngSeed::from_bytes(&machine.seed.to_be_bytes()))
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime without sockets needs nothing");
        self.starts += 1;
        self.had_bad_disk = false;
        self.had_failing_disk = false;
        let (clients, from_clients) = mpsc::channel(BACKLOG);
        let (controllers, from_controllers) = mpsc::channel(BACKLOG);
        let ports = Ports {
            clients: from_clients,
            controllers: from_controllers,
        };
        let start = runtime.spawn(SimulatedBroker::start(self.config.clone(), machine, ports));
        self.life = Life::Up(Process {
            stage: Stage::Starting(start),
            clients,
            controllers,
            runtime,
        });
    }

    /// The simulated machine for the next process.
    fn machine(&mut self, now_ms: u64) -> SimulatedMachine {
        let seed = self.random.u64(..);
        let [logs, metadata] = [(); 2].map(|()| Mutex::new(self.random.fork()));
        let hang = Arc::clone(&self.hang);
        let hangs = move || hang.for_now() + work_time(&mut logs.lock());
        let hangs = Arc::new(hangs);
        let flushes = {
            let hangs = Arc::clone(&hangs);
            let device = Arc::clone(&self.device);
            move || hangs().max(device.busy_for())
        };
        SimulatedMachine {
            disk: Arc::new(DiskOnDevice {
                disk: self.disk.clone(),
                device: Arc::clone(&self.device),
            }),
            log_delays: Delays::new(move || hangs()),
            flush_delays: Delays::new(flushes),
            metadata_delays: Delays::new(move || work_time(&mut metadata.lock())),
            seed,
            now_ms: EPOCH_MS + now_ms as i64,
            clock_offset_ms: Arc::clone(&self.clock_ahead_ms),
            network: self.network.clone(),
            store: self.store.clone(),
            files_max: self.budgets.files,
            fetched_bytes_max: self.budgets.fetched_bytes,
        }
    }

    /// Pauses the process until `until_ms`. Its connections stay open.
    pub(crate) fn pause(&mut self, until_ms: u64) {
        if let Life::Up(_) = self.life {
            self.paused_until_ms = until_ms;
        }
    }

    /// Turns the machine off, without a scheduled restart.
    pub(crate) fn stay_off(&mut self) {
        self.go_down(u64::MAX, true);
    }

    /// Ends [`stay_off`](Self::stay_off).
    pub(crate) fn turn_on(&mut self) {
        self.disk.release_locks();
        self.go_down(0, false);
    }

    /// How often a broker was started here.
    pub(crate) const fn starts(&self) -> u64 {
        self.starts
    }

    /// Asks the broker to stop cleanly, if it serves.
    pub(crate) fn stop(&mut self) {
        let nobody = Life::Down {
            until_ms: u64::MAX,
            is_off: false,
        };
        self.life = match std::mem::replace(&mut self.life, nobody) {
            Life::Up(Process {
                stage: Stage::Serving(broker),
                clients,
                controllers,
                runtime,
            }) => Life::Up(Process {
                stage: Stage::Stopping(broker.logs(), runtime.spawn(broker.stop())),
                clients,
                controllers,
                runtime,
            }),
            life => life,
        };
    }

    /// Kills the process. If the power fails, the machine goes off and unsynced data may be lost.
    pub(crate) fn crash(&mut self, now_ms: u64, power_fails: bool) {
        let point = self.disk.crash_point();
        let left = if power_fails {
            point.after_random_power_loss(&mut self.random)
        } else {
            point.after_process_death(None)
        };
        self.replace_disk(now_ms, left, power_fails);
    }

    /// A copy of the volume with all that was written to it. If the machine `reboots`, a broker
    /// that starts on the copy knows that the page cache was lost.
    pub(crate) fn snapshot(&self, reboots: bool) -> MemoryDisk {
        let point = self.disk.crash_point();
        if reboots {
            point.after_power_loss(|_| Kept::Whole)
        } else {
            point.after_process_death(None)
        }
    }

    /// Kills the process. The next one starts on `snapshot`.
    pub(crate) fn restore(&mut self, now_ms: u64, snapshot: MemoryDisk) {
        self.replace_disk(now_ms, snapshot, false);
    }

    fn replace_disk(&mut self, now_ms: u64, disk: MemoryDisk, is_off: bool) {
        // Further writes of the dying process go to the old disk.
        let until_ms = now_ms + self.random.u64(1..300);
        self.go_down(until_ms, is_off);
        self.told_events = disk.event_count();
        self.disk = disk;
        if self.is_full {
            self.disk.fill();
        }
    }

    /// Kills the process and replaces its disk. The new disk is empty, and formatted for a broker
    /// that joins an existing cluster.
    pub(crate) fn lose_disk(&mut self, now_ms: u64) {
        self.crash(now_ms, false);
        self.is_full = false;
        self.disk = MemoryDisk::new();
        self.told_events = 0;
        self.format(self.cluster_id, InitialVoters::default());
    }

    /// Whether the process is paused, or its disk hangs.
    pub(crate) fn is_stalled(&self, now_ms: u64) -> bool {
        now_ms < self.paused_until_ms || !self.hang.for_now().is_zero()
    }

    /// The id of the directory on the disk.
    pub(crate) fn directory_id(&self) -> Uuid {
        let path = self.config.storage.directory.join("meta.properties");
        let text = read_file(&self.disk, &path).expect("the disk was formatted");
        let text = String::from_utf8_lossy(&text);
        let id = text
            .lines()
            .find_map(|line| line.strip_prefix("directory.id="));
        id.and_then(uuid_text::decode).expect("the disk has an id")
    }

    /// The disk events since the last call.
    pub(crate) fn disk_events(&mut self) -> Vec<String> {
        let events = self.disk.events_since(self.told_events);
        self.told_events += events.len();
        events
    }
}

/// The duration of blocking work: mostly less than a millisecond, sometimes long enough for much
/// other work to overtake it.
fn work_time(random: &mut fastrand::Rng) -> Duration {
    Duration::from_millis(match random.u32(..100) {
        0..60 => 0,
        60..97 => random.u64(1..4),
        _ => random.u64(4..80),
    })
}

fn config(settings: &[String]) -> Config {
    let lines = CONFIG.iter().map(|&line| line.to_owned());
    let lines = lines.chain([format!("log.dirs={DATA_FOLDER}")]);
    let overrides: Vec<String> = lines.chain(settings.iter().cloned()).collect();
    match config::load(None, &overrides, &Surroundings::default()) {
        Ok(loaded) => loaded.config,
        Err(problems) => panic!("{problems}"),
    }
}
