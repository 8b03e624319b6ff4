//! The machine that a broker runs on: files, time, ids, threads, the network and the object store.
//!
//! The parts of the broker get these as arguments, so that the simulation can replace them.
//!
//! - [`clock`]: the time of day; [`random`]: random ids.
//! - [`threads`]: starts threads; [`tasks`]: groups of tasks that end together.
//! - [`descriptors`]: limits of open files and connections.

pub(crate) mod clock;
pub(crate) mod descriptors;
pub(crate) mod random;
pub(crate) mod tasks;
pub(crate) mod threads;

use std::{sync::Arc, time::Duration};

use odradek_connection::Network;
use odradek_disk::{Disk, RealDisk};
use odradek_tier::store::Store;

use clock::Clock;
use random::Random;
use threads::Threads;

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(crate) struct Machine {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) clock: Clock,
    pub(crate) random: Random,
    pub(crate) threads: Threads,
    /// For connections to other brokers.
    pub(crate) network: Network,
    /// The store that `tier.url` names.
    pub(crate) store: Option<Arc<dyn Store>>,
    /// The store of the relay. It has its own connections, also if it is the same bucket.
    pub(crate) relay_store: Option<Arc<dyn Store>>,
}

impl Machine {
    /// The machine that this process runs on, without a store.
    pub(crate) fn real() -> Self {
        Self {
            disk: Arc::new(RealDisk),
            clock: Clock::system(Duration::ZERO),
            random: Random::System,
            threads: Threads::System,
            network: Network::System,
            store: None,
            relay_store: None,
        }
    }
}
