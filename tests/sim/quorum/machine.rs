//! A machine: a disk that can fail, the voter on it, and the ledger that it keeps.

use std::{path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_disk::memory::MemoryDisk;
use odradek_quorum::{
    LogId, Quorum, QuorumConfig, ReplicaKey, StartError, StateMachine, StateMachineError,
    simulation::Delays,
};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::{
    checks::Checks,
    network::{Connection, Life, Network},
    trace::Trace,
};

/// The state that all machines share.
#[derive(Clone)]
pub(crate) struct Surroundings {
    pub(crate) network: Network,
    pub(crate) checks: Checks,
    pub(crate) trace: Trace,
    pub(crate) random: Arc<Mutex<fastrand::Rng>>,
}

/// One machine. Its disk outlives its processes.
pub(crate) struct Machine {
    pub(crate) key: ReplicaKey,
    pub(crate) disk: MemoryDisk,
    /// The latest process, also while it starts. It may be dead.
    pub(crate) life: Life,
    /// The running voter, once it has started.
    pub(crate) process: Option<Process>,
    /// Whether the disk is about to stop in the middle of its work.
    pub(crate) is_dying: bool,
    /// Whether the disk is slow.
    is_slow: Arc<Mutex<bool>>,
}

/// A running voter.
#[derive(Clone)]
pub(crate) struct Process {
    pub(crate) life: Life,
    pub(crate) quorum: Quorum,
    pub(crate) ledger: Ledger,
}

const DIRECTORY: &str = "/d";

fn empty_disk() -> MemoryDisk {
    MemoryDisk::with_directory(Path::new(DIRECTORY)).expect("the disk is new")
}

impl Machine {
    pub(crate) fn new(node_id: i32) -> Self {
        Self {
            key: ReplicaKey {
                node_id,
                directory_id: Uuid::from_u128(1),
            },
            disk: empty_disk(),
            life: Life::ended(),
            process: None,
            is_dying: false,
            is_slow: Arc::default(),
        }
    }

    /// Erases the disk. The machine returns as a new voter, with a new directory id.
    pub(crate) fn wipe(&mut self) {
        self.disk = empty_disk();
        let next = self.key.directory_id.as_u128() + 1;
        self.key.directory_id = Uuid::from_u128(next);
    }

    pub(crate) fn set_slow(&self, is_slow: bool) {
        *self.is_slow.lock() = is_slow;
    }

    /// Collects everything needed to start a voter on this machine.
    pub(crate) fn plan(&self, around: &Surroundings, standalone: bool) -> Plan {
        Plan {
            config: QuorumConfig {
                standalone,
                segment_bytes: 4096,
                snapshot_after_bytes: 3000,
                snapshot_entries_kept: 5,
                catch_up_time_max: Duration::from_secs(2),
                ..QuorumConfig::new(Path::new(DIRECTORY).join("quorum"), self.key)
            },
            disk: self.disk.clone(),
            is_slow: Arc::clone(&self.is_slow),
            around: around.clone(),
        }
    }
}

/// A voter about to start.
pub(crate) struct Plan {
    config: QuorumConfig,
    disk: MemoryDisk,
    is_slow: Arc<Mutex<bool>>,
    around: Surroundings,
}

impl Plan {
    pub(crate) async fn start(self, life: Life) -> Result<Process, StartError> {
        let Self {
            config,
            disk,
            is_slow,
            around,
        } = self;
        let random = Arc::clone(&around.random);
        let trace = around.trace.clone();
        let node_id = config.key.node_id;
        let delays = Delays::new(move || {
            let mut random = random.lock();
            let delay = if *is_slow.lock() && random.u32(..4) == 0 {
                Duration::from_millis(random.u64(100..400))
            } else {
                Duration::from_micros(random.u64(100..2_000))
            };
            trace.event("disk work", (node_id, delay));
            delay
        });
        let ledger = Ledger {
            entries: Arc::default(),
            checks: around.checks.clone(),
            trace: around.trace.clone(),
        };
        let connection = Connection {
            network: around.network.clone(),
            life: life.clone(),
        };
        let started =
            Quorum::start_here(Arc::new(disk), &config, ledger.clone(), connection, delays);
        let quorum = started.await?;
        if life.is_going_on() {
            let life = life.clone();
            let quorum = quorum.clone();
            around.network.connect(config.key, life, quorum);
        }
        Ok(Process {
            life,
            quorum,
            ledger,
        })
    }
}

/// The state machine: every committed number, in order. Clones share the entries.
#[derive(Clone)]
pub(crate) struct Ledger {
    entries: Arc<Mutex<Vec<(LogId, u64)>>>,
    checks: Checks,
    trace: Trace,
}

impl Ledger {
    pub(crate) fn entries(&self) -> Vec<(LogId, u64)> {
        self.entries.lock().clone()
    }

    pub(crate) fn last_index(&self) -> Option<u64> {
        self.entries.lock().last().map(|(id, _)| id.index)
    }
}

fn number(bytes: &[u8]) -> Result<u64, StateMachineError> {
    Ok(u64::from_be_bytes(bytes.try_into()?))
}

impl StateMachine for Ledger {
    fn apply(&mut self, id: LogId, payload: &Bytes) -> Result<(), StateMachineError> {
        let value = number(payload.get(..8).unwrap_or_default())?;
        self.checks.applied(id, value);
        self.trace.event("applied", (id, value));
        self.entries.lock().push((id, value));
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        let entries = self.entries.lock();
        let bytes = entries.iter().flat_map(|(id, value)| {
            [id.epoch, id.index, *value]
                .into_iter()
                .flat_map(u64::to_be_bytes)
        });
        bytes.collect()
    }

    fn restore(&mut self, last: LogId, data: &Bytes) -> Result<(), StateMachineError> {
        self.trace.event("snapshot restored", last);
        let mut entries = Vec::new();
        for entry in data.chunks(24) {
            let field = |at: usize| number(entry.get(at..at + 8).unwrap_or_default());
            let id = LogId {
                epoch: field(0)?,
                index: field(8)?,
            };
            let value = field(16)?;
            self.checks.applied(id, value);
            entries.push((id, value));
        }
        *self.entries.lock() = entries;
        Ok(())
    }
}
