//! The parts of a cluster that an accident can see and change.

use odradek_protocol::BrokerId;

use super::Progress;
use crate::{
    clients::{World, operator::LostDisk},
    cluster::{checks::Checks, settings::Settings, trouble::Trouble},
    host::Host,
    network::Network,
    trace::Trace,
};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Scene<'a> {
    pub(crate) hosts: &'a mut [Host],
    /// Machines that run copies of the brokers' folders. In the network they follow `hosts`.
    pub(crate) copies: &'a mut Vec<Host>,
    pub(crate) network: &'a Network,
    pub(crate) world: &'a mut World,
    pub(crate) trace: &'a mut Trace,
    pub(in crate::cluster) settings: Settings,
    pub(in crate::cluster) trouble: &'a mut Trouble,
    pub(in crate::cluster) checks: &'a Checks,
}

impl Scene<'_> {
    pub(super) fn note(&mut self, what: impl FnOnce() -> String) {
        self.trace.note(self.world.now_ms, what);
    }

    /// A time that is a random number of milliseconds from now.
    pub(super) fn later_ms(&mut self, wait_ms: std::ops::Range<u64>) -> u64 {
        self.world.now_ms + self.world.random.u64(wait_ms)
    }

    pub(super) fn any_host(&mut self) -> usize {
        self.world.random.usize(..self.hosts.len())
    }

    /// The host of the active controller.
    pub(super) fn controller(&self) -> Option<usize> {
        let is_active = |host: &Host| host.broker().is_some_and(|it| it.voter_sets().is_some());
        self.hosts.iter().position(is_active)
    }

    /// The host of the leader of a random partition.
    pub(super) fn any_leader(&mut self) -> Option<usize> {
        let topics = self.world.metadata.topics.iter();
        let partitions = topics.flat_map(|topic| &topic.partitions);
        let leaders: Vec<BrokerId> = partitions.filter_map(|it| it.leader).collect();
        let leader = self.world.random.choice(leaders)?;
        Some(leader.0 as usize - 1)
    }

    /// Whether no fault lasts, all brokers serve, and all replicas are in sync.
    pub(super) fn is_whole(&mut self) -> bool {
        self.trouble.is_over(self.hosts, self.world) && self.checks.missing(self.hosts).is_none()
    }

    /// Keeps other faults away until the cluster is whole again.
    pub(super) fn recover(&mut self) -> Progress {
        if self.is_whole() {
            Progress::Over
        } else {
            Progress::Alone
        }
    }

    /// Finds a broker that has lost its vote, which a person must give back.
    pub(in crate::cluster) fn look_for_removed_voter(&mut self) {
        if self.world.lost_disk.is_none()
            && let Some(removed) = LostDisk::of_removed(self.hosts, self.world)
        {
            self.world.lost_disk = Some(removed);
            // Only a new process registers again.
            self.hosts[removed.host].disk().stop_after(0);
        }
    }

    /// Stops or kills the process on a host. Call it each millisecond, until it returns `true`.
    pub(super) fn bring_down(&mut self, at: usize, is_clean: bool) -> bool {
        let host = &mut self.hosts[at];
        if !host.is_up() {
            return true;
        }
        if is_clean {
            host.stop();
        } else {
            host.disk().stop_after(0);
        }
        false
    }
}
