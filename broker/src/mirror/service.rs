//! Builds and starts this broker's mirroring of other clusters: the fetchers of records, the sync
//! of committed offsets, and the mirror coordinators. They share one client for each source
//! cluster.

use std::sync::Arc;

use odradek_connection::budget::ResponseBudget;

use super::{
    coordinator::{Coordinators, Parts},
    fetch::Fetchers,
    groups::Groups,
    source::Sources,
};
use crate::{
    coordinator::{Coordinator, share_state::ShareStates},
    disk::DiskPool,
    machine::{Machine, tasks::Tasks},
    metadata::MetadataHandle,
    peer::dial::Dialler,
    replica::Replicas,
};

/// The mirroring services of this broker, for all mirrors.
#[derive(Debug)]
pub(crate) struct Mirrors {
    fetchers: Arc<Fetchers>,
    pub(crate) groups: Arc<Groups>,
    pub(crate) coordinators: Arc<Coordinators>,
}

impl Mirrors {
    pub(crate) fn new(
        machine: &Machine,
        metadata: &MetadataHandle,
        replicas: &Arc<Replicas>,
        disk: &Arc<DiskPool>,
        coordinator: &Arc<Coordinator>,
        states: &Arc<ShareStates>,
        dialler: &Dialler,
    ) -> Self {
        let config = replicas.live_config().now();
        let sources = Sources::new(&config, machine, disk);
        let fetchers = Fetchers::new(&config, metadata, replicas, disk, &sources);
        let groups = Groups::new(&config, metadata, dialler, coordinator, states, &sources);
        let parts = Parts {
            metadata: metadata.clone(),
            replicas: Arc::clone(replicas),
            sources,
            fetchers: Arc::clone(&fetchers),
            groups: Arc::clone(&groups),
            clock: machine.clock.clone(),
        };
        Self {
            fetchers,
            groups,
            coordinators: Coordinators::new(parts, dialler),
        }
    }

    /// `budget` limits the memory of fetched records.
    pub(crate) fn start(&self, budget: Arc<ResponseBudget>, tasks: &Tasks) {
        let Tasks { tracker, stop } = tasks;
        self.groups.start(tasks);
        tracker.spawn(Arc::clone(&self.fetchers).run(budget, stop.clone()));
        tracker.spawn(Arc::clone(&self.coordinators).run(stop.clone()));
    }
}
