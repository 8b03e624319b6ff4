//! One disk operation of one broker fails, and the broker restarts some time later.
//!
//! A real broker restarts itself after a failure of its log directory. After a failure of the
//! metadata log, a person restarts it.

use std::io::ErrorKind;

use crate::{clients::World, faults::Event, host::Host};

/// A disk with so few operations would leave no time for the restart before the healing ends.
const IDLE_AFTER_MS: u64 = 20_000;

/// A failure from its injection to the restart.
#[derive(Debug, Clone, Copy)]
pub(super) struct FailedOperation {
    /// The index of the machine.
    pub(super) host: usize,
    injected_ms: u64,
    /// `None` until the operation has failed.
    restart_ms: Option<u64>,
}

impl FailedOperation {
    /// Lets one of the next disk operations of machine `at` fail.
    pub(super) fn inject(at: usize, host: &Host, world: &mut World) -> Self {
        host.disk().fail(world.random.usize(..60), ErrorKind::Other);
        Self {
            host: at,
            injected_ms: world.now_ms,

            restart_ms: None,
        }
    }

    /// Call this each millisecond. Returns `true` when it has begun the restart.
    pub(super) fn restarts(&mut self, host: &mut Host, world: &mut World) -> bool {
        // A node without replicas or without writes may never use its disk again.
        let is_idle = |host: &Host| {
            world.brokers() <= self.host
                || self.injected_ms + IDLE_AFTER_MS < world.now_ms
                || host.broker().is_some_and(|it| it.partitions().is_empty())
        };
        if world.is_healing && host.disk().fault_pending() && is_idle(host) {
            host.crash(world.now_ms, false);
        }
        if self.restart_ms.is_none() && !host.disk().fault_pending() {
            // A crash drops a failure that has not happened yet.
            if host.is_up() {
                world.count(Event::FailedOperation);
            }
            self.restart_ms = Some(world.now_ms + world.random.u64(100..3000));
        }
        let is_due = self.restart_ms.is_some_and(|at| at <= world.now_ms);
        if !is_due || host.broker().is_none() {
            return false;
        }
        host.stop();
        true
    }
}
