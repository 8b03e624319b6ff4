//! The audit log: who logged in, who changed what, and who was refused.
//!
//! - [`event`]: one event; [`ocsf`]: its line.
//! - [`change`]: the attempt and the outcome of a change; [`merge`]: the repeats of other events.
//! - [`failures`]: the repeats of a failing change; [`starts`]: the number of each start.
//! - [`queue`], [`writer`], [`sink`]: the way to the file or the standard output.
//!
//! **Invariant:** only a change ever waits for the sink.

pub(crate) mod change;
pub(crate) mod event;
mod failures;
pub(crate) mod merge;
mod ocsf;
mod queue;
mod sink;
mod starts;
mod writer;

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

use odradek_config::{Config, audit::AuditConfig};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;

use crate::machine::{Machine, clock::Clock};
use event::{Event, Kind};
use failures::Failures;
use merge::{Merger, Repeats};
use queue::Queue;
use starts::Start;

/// A stop waits this long for the sink.
const STOP_TIME_MAX: Duration = Duration::from_secs(3);

/// Takes events. Cheap to clone. The default is a log that is turned off.
#[derive(Debug, Clone, Default)]
pub(crate) struct AuditLog(Option<Arc<Shared>>);

#[derive(Debug)]
struct Shared {
    config: AuditConfig,
    clock: Clock,
    /// One bit for each kind that is written.
    kinds: AtomicU8,
    /// The number of the next change.
    changes: AtomicU64,
    merger: Mutex<Merger>,
    failures: Mutex<Failures>,
    queue: Queue,
}

/// Owns the writer's thread. Dropping it writes the last events.
#[derive(Debug)]
pub(crate) struct AuditService {
    pub(crate) log: AuditLog,
    start: Start,
    ended: mpsc::Receiver<io::Result<()>>,
}

impl AuditService {
    /// Does not touch the sink, so a broken one cannot stop the start.
    pub(crate) fn start(
        config: &Config,
        machine: &Machine,
        registry: &mut Registry,
    ) -> io::Result<Self> {
        let queue = Queue::new(registry);
        let (end, ended) = mpsc::sync_channel(1);
        let start = Start::after_last_in(&config.storage.directory);
        let Some(audit) = &config.audit else {
            return Ok(Self {
                log: AuditLog::default(),
                start,
                ended,
            });
        };
        let shared = Arc::new(Shared {
            config: audit.clone(),
            clock: machine.clock.clone(),
            kinds: AtomicU8::new(u8::MAX),
            changes: AtomicU64::new(1),
            merger: Mutex::default(),
            failures: Mutex::default(),
            queue,
        });
        shared.set_kinds("Start", &audit.events);
        let origin = ocsf::Origin {
            node_id: config.node_id,
            incarnation: machine.random.uuid(),
            start_number: start.number,
        };
        let writer = writer::Writer::new(Arc::clone(&shared), origin);
        thread::Builder::new()
            .name("audit".to_owned())
            .spawn(move || end.send(writer.run()))?;
        Ok(Self {
            log: AuditLog(Some(shared)),
            start,
            ended,
        })
    }

    /// Counts this start in the log directory, which must be locked. Blocks.
    pub(crate) fn count_start(&self) {
        if (self.log.is_on() || 1 < self.start.number)
            && let Err(error) = self.start.store()
        {
            tracing::warn!(%error, "cannot count this start for the audit log");
        }
    }
}

impl Drop for AuditService {
    fn drop(&mut self) {
        if let Some(shared) = &self.log.0 {
            shared.queue.close();
            if !matches!(self.ended.recv_timeout(STOP_TIME_MAX), Ok(Ok(()))) {
                tracing::warn!(
                    queued = shared.queue.len(),
                    "the last audit events are lost, because audit.output took none"
                );
            }
        }
    }
}

impl AuditLog {
    pub(crate) const fn is_on(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn wants(&self, kind: Kind) -> bool {
        self.0
            .as_ref()
            .is_some_and(|it| it.kinds.load(Ordering::Relaxed) & bit(kind) != 0)
    }

    /// Writes a login, a denial or an access, or counts it as a repeat. Returns that counter.
    pub(crate) fn record(&self, event: Event) -> Option<Repeats> {
        let shared = self.0.as_ref().filter(|_| self.wants(event.kind))?;
        let event = shared.dated(event);
        shared
            .merger
            .lock()
            .add(event, |it| shared.queue.push((it, None)))
    }

    /// Applies a value of `audit.events`.
    pub(crate) fn set_kinds(&self, list: &str) {
        if let Some(shared) = &self.0 {
            shared.set_kinds("Reconfigure", list);
        }
    }
}

impl Shared {
    fn dated(&self, event: Event) -> Event {
        Event {
            time_ms: self.clock.wall_ms(),
            ..event
        }
    }

    fn set_kinds(&self, operation: &'static str, list: &str) {
        let mut kinds = Kind::ALL.to_vec();
        kinds.retain(|kind| {
            // Otherwise a dynamic value could switch `audit.failure` off.
            *kind == Kind::Change && self.config.refuses_changes
                || list.split(',').any(|it| it.trim() == kind.name())
        });
        let bits: u8 = kinds.iter().map(|it| bit(*it)).sum();
        if self.kinds.swap(bits, Ordering::Relaxed) != bits {
            let names: Vec<_> = kinds.into_iter().map(Kind::name).collect();
            let event =
                Event::lifecycle(operation).because(&format!("audit.events={}", names.join(",")));
            self.queue.push((self.dated(event), None));
        }
    }
}

const fn bit(kind: Kind) -> u8 {
    1 << kind as u8
}

#[cfg(test)]
#[path = "audit_tests.rs"]
mod tests;
