//! Runs voters on the caller's runtime, in virtual time. A seed decides the order.
//!
//! Only the simulations use this (`tests/sim`). The code of the voters is the real one. Only the
//! runtime, the threads for blocking work and the randomness are different.

use std::{future::Future, sync::Arc};

use odradek_disk::Disk;
use openraft::async_runtime::AsyncRuntime as _;
use tokio::task::JoinHandle;

use crate::{
    Quorum, QuorumConfig, StartError, StateMachine, Transport, blocking::Blocking, quorum::open,
    raft::Runtime,
};
pub use crate::{blocking::Delays, raft::settings::plant_leader_restore};

impl Quorum {
    /// Like [`Quorum::start`], on the current runtime.
    pub async fn start_here(
        disk: Arc<dyn Disk>,
        config: &QuorumConfig,
        machine: impl StateMachine,
        transport: impl Transport,
        delays: Delays,
    ) -> Result<Self, StartError> {
        let blocking = Blocking::Here(delays);
        let machine = Box::new(machine);
        let transport = Box::new(transport);
        let (quorum, running) = open(disk, config, machine, transport, blocking).await?;
        spawn(running.run());
        Ok(quorum)
    }
}

/// Runs a task whose randomness follows from that of the caller.
pub fn spawn<F>(task: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    Runtime::spawn(task)
}

/// Runs `task` with the randomness of `seed`.
pub async fn seeded<F: Future>(seed: u64, task: F) -> F::Output {
    Runtime::scope(seed, task).await
}
