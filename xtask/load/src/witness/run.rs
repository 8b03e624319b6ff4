//! The state that all clients of the witness share, and its status.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, RwLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Instant, UNIX_EPOCH},
};

use odradek_client::{ClientConfig, Properties};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::{
    arguments::Arguments,
    ledger::Ledger,
    topics::{Partition, Topic},
};

/// How long a client may have to wait. The caller has the limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// It needs only the leaders of its partitions, and sends little.
    Light,
    /// It also waits for coordinators, for session timeouts, or for other clients.
    Patient,
}

pub(super) struct Run {
    pub(super) servers: String,
    pub(super) arguments: Arguments,
    pub(super) runtime: Runtime,
    /// Each write to [`Topic::Unsynced`] and each read of it holds this lock for reading.
    pub(super) unsynced: RwLock<()>,
    /// Whether the command `replay` has come.
    pub(super) replays: AtomicBool,
    ledger: Mutex<Ledger>,
    observed: Mutex<Observed>,
    is_stopped: AtomicBool,
}

#[derive(Default)]
struct Observed {
    violations: Vec<String>,
    /// By client: the start of its present call.
    calls: BTreeMap<&'static str, (Patience, Instant)>,
    /// In the order of their numbers in the ledger.
    consumers: Vec<(&'static str, Patience)>,
    /// The longest finished call of a light client since the last status.
    latency_seconds: f64,
    counts: BTreeMap<String, usize>,
}

impl Run {
    pub(super) fn new(servers: &str, arguments: Arguments) -> anyhow::Result<Arc<Self>> {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        Ok(Arc::new(Self {
            servers: servers.to_owned(),
            arguments,
            runtime: runtime.worker_threads(1).enable_all().build()?,
            unsynced: RwLock::new(()),
            replays: AtomicBool::new(false),
            ledger: Mutex::default(),
            observed: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        }))
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().expect("no holder panics")
    }

    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().expect("no holder panics")
    }

    /// The partitions of those topics of this run that are wanted.
    pub(super) fn partitions(&self, is_wanted: impl Fn(Topic) -> bool) -> Vec<Partition> {
        let topics = self.arguments.topics.iter().filter(|it| is_wanted(**it));
        topics.flat_map(|it| it.partitions()).collect()
    }

    /// Runs a client in a thread, with random numbers of its own. Its failure is a violation.
    pub(super) fn spawn(
        self: &Arc<Self>,
        name: &'static str,
        client: impl FnOnce(&Arc<Self>, fastrand::Rng) -> anyhow::Result<()> + Send + 'static,
    ) {
        let run = Arc::clone(self);
        let seed = self.arguments.seed ^ u64::from(crc32c::crc32c(name.as_bytes()));
        thread::spawn(move || {
            if let Err(error) = client(&run, fastrand::Rng::with_seed(seed)) {
                run.observed().violations.push(format!("{name}: {error:#}"));
            }
        });
    }

    /// Notes that a client waits, unless it does already.
    pub(super) fn begin_call(&self, client: &'static str, patience: Patience) {
        let call = (patience, Instant::now());
        self.observed().calls.entry(client).or_insert(call);
    }

    /// Ends the wait, and counts the call under the client's name.
    pub(super) fn end_call(&self, client: &'static str) {
        self.count(client, 1);
        let mut observed = self.observed();
        if let Some((Patience::Light, since)) = observed.calls.remove(client) {
            let seconds = since.elapsed().as_secs_f64();
            observed.latency_seconds = observed.latency_seconds.max(seconds);
        }
    }

    /// Returns its number in the ledger.
    pub(super) fn add_consumer(&self, name: &'static str, patience: Patience) -> usize {
        self.observed().consumers.push((name, patience));
        self.ledger().add_consumer()
    }

    /// An event that is counted with 0 must happen, or the run proves too little.
    pub(super) fn count(&self, event: &str, times: usize) {
        *self.observed().counts.entry(event.to_owned()).or_default() += times;
    }

    /// Whether the producers must end.
    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    /// The fields are described in xtask/rigs/src/witness.rs.
    pub(super) fn status(&self) -> Value {
        let ledger = self.ledger();
        let mut observed = self.observed();
        let wait = |client: &str, patience: Patience, since: Instant| {
            let seconds = since.elapsed().as_secs_f64();
            json!({"client": client, "is_light": patience == Patience::Light, "seconds": seconds})
        };
        let mut waits = Vec::new();
        for (client, (patience, since)) in &observed.calls {
            waits.push(wait(client, *patience, *since));
        }
        for (number, (name, patience)) in observed.consumers.iter().enumerate() {
            if let Some((record, since)) = ledger.longest_wait(number) {
                waits.push(wait(&format!("{name}, for {record},"), *patience, since));
            }
        }
        json!({
            "latency_seconds": std::mem::take(&mut observed.latency_seconds),
            "violations": observed.violations,
            "waits": waits,
            "counts": observed.counts,
        })
    }
}

/// The default config of our own client.
pub(super) fn own_config(servers: &str) -> anyhow::Result<ClientConfig> {
    let properties = Properties::default().with("bootstrap.servers", servers);
    Ok(ClientConfig::from_properties(properties)?)
}

pub(super) fn now_ms() -> i64 {
    UNIX_EPOCH.elapsed().map_or(0, |it| it.as_millis() as i64)
}
