//! Injects faults into a cluster.
//!
//! Records are replicated before they are acknowledged. In most seeds they are not synced. Then at
//! most one broker at a time may lack records because of a power loss. In seeds with synced records
//! the power may fail on any machine, also on all at once. A broker with a flipped bit lacks
//! records, too.

use std::sync::Arc;

use odradek_broker::simulation::{MetadataImage, SimulatedBroker};
use odradek_protocol::BrokerId;

use super::{accidents::Progress, failed_operation::FailedOperation, grey_failure::GreyFailure};
use crate::{
    clients::{
        World,
        operator::LostDisk,
        remover::{Leaving, Stage},
    },
    faults::Event,
    host::Host,
    network::Network,
    trace::Trace,
};

/// A fault for one broker of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// The process dies in the middle of a write.
    ProcessDeath,
    /// The machine loses power in the middle of a write.
    PowerLoss,
    CleanStop,
    /// All machines lose power.
    Blackout,
    /// The disk is full for some seconds.
    FullDisk,
    /// The disk hangs for some seconds.
    HangingDisk,
    /// One disk operation fails.
    FailedOperation,
    /// The disk is replaced by an empty one.
    LostDisk,
    /// The broker is removed from the cluster, and a new one replaces it.
    Departure,
    /// The process is paused.
    Pause,
    /// The network drops all messages from and to the broker.
    Partition,
    /// The network drops all messages from the broker.
    Silence,
    /// The network drops all messages to the broker.
    Deafness,
    /// All connections work again.
    Mending,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Trouble {
    pub(super) next_ms: u64,
    /// By host: `Some` if the process will die at one of its next disk operations, and `Some(true)`
    /// if the power will fail too.
    dying: Vec<Option<bool>>,
    /// By host: its number of starts when it lost power or its disk. `None` once it has all
    /// committed records again.
    lacks_records: Vec<Option<u64>>,
    /// By host: the time until which its disk is full.
    full_until_ms: Vec<Option<u64>>,
    /// Records are synced before they are acknowledged.
    is_synced: bool,
    failed_operation: Option<FailedOperation>,
}

impl Trouble {
    pub(crate) fn new(brokers: usize, is_synced: bool) -> Self {
        Self {
            next_ms: 2000,
            dying: vec![None; brokers],
            lacks_records: vec![None; brokers],
            full_until_ms: vec![None; brokers],
            is_synced,
            failed_operation: None,
        }
    }

    /// Injects a fault, if one is due and the `accident` allows it.
    pub(super) fn cause(
        &mut self,
        accident: Progress,
        hosts: &mut [Host],
        network: &Network,
        world: &mut World,
        trace: &mut Trace,
    ) {
        let now_ms = world.now_ms;
        self.make_room(hosts, world, |until_ms| until_ms <= now_ms);
        self.see_off(hosts, world);
        if accident == Progress::Alone {
            network.mend();
            return self.relieve(hosts, world);
        }
        if now_ms < self.next_ms {
            return;
        }
        self.next_ms = now_ms + world.random.u64(50..1500);
        if world.random.u32(..16) == 0 {
            GreyFailure::inject(hosts, network, world, trace);
        }
        let at = world.random.usize(..hosts.len());
        let fault = self.draw(accident, hosts, world);
        trace.note(now_ms, || format!("fault: {fault:?} at broker {}", at + 1));
        self.inject(fault, at, hosts, network, world);
    }

    fn inject(
        &mut self,
        fault: Fault,
        at: usize,
        hosts: &mut [Host],
        network: &Network,
        world: &mut World,
    ) {
        let now_ms = world.now_ms;
        let others = (0..hosts.len()).filter(|other| *other != at);
        let host = &mut hosts[at];
        match fault {
            Fault::ProcessDeath | Fault::PowerLoss if self.dying[at].is_none() => {
                self.kill(at, host, fault == Fault::PowerLoss, world);
            }
            Fault::ProcessDeath | Fault::PowerLoss => {}
            Fault::Blackout => self.cut_all_power(hosts, world),
            Fault::FullDisk => {
                host.fill_disk();
                self.full_until_ms[at] = Some(now_ms + world.random.u64(200..3000));
                world.full_disks.insert(at);
            }
            Fault::HangingDisk => {
                host.hang_disk(now_ms + world.random.u64(500..7000));
                world.count(Event::HangingDisk);
            }
            Fault::FailedOperation => {
                self.failed_operation = Some(FailedOperation::inject(at, host, world));
            }
            Fault::CleanStop => host.stop(),
            Fault::LostDisk => self.lose_disk(at, host, world),
            Fault::Departure => {
                let stage = Stage::Moving;
                world.leaving = Some(Leaving { host: at, stage });
            }
            Fault::Pause => {
                host.pause(now_ms + world.random.u64(100..5000));
                world.count(Event::Pause);
            }
            Fault::Partition | Fault::Silence | Fault::Deafness => {
                for other in others {
                    if fault != Fault::Deafness {
                        network.cut(at, other);
                    }
                    if fault != Fault::Silence {
                        network.cut(other, at);
                    }
                }
                world.count(if fault == Fault::Partition {
                    Event::Partition
                } else {
                    Event::OneWayPartition
                });
            }
            Fault::Mending => network.mend(),
        }
    }

    /// Restarts the broker whose disk operation has failed, when the time for that has come.
    pub(crate) fn restart_failed(&mut self, hosts: &mut [Host], world: &mut World) {
        let restarts = |it: &mut FailedOperation| it.restarts(&mut hosts[it.host], world);
        if let Some(failed) = self.failed_operation.take_if(restarts) {
            self.lacks_records[failed.host] = Some(hosts[failed.host].starts());
        }
    }

    /// Describes a fault that is not over yet, if there is one.
    pub(crate) fn unfinished(&self) -> Option<String> {
        let id = self.failed_operation?.host + 1;
        Some(format!(
            "broker {id} has not restarted after a failed disk operation"
        ))
    }

    /// Replaces the disk by an empty one, on which the broker starts again.
    pub(super) fn lose_disk(&mut self, at: usize, host: &mut Host, world: &mut World) {
        let lost = host.directory_id();
        self.dying[at] = None;
        self.lacks_records[at] = Some(host.starts());
        host.lose_disk(world.now_ms);
        let new = host.directory_id();
        let host = at;
        world.lost_disk = Some(LostDisk { host, lost, new });
    }

    /// Stops a leaving broker that has no partitions any more. Replaces it by a new broker once it
    /// is unregistered.
    fn see_off(&mut self, hosts: &mut [Host], world: &mut World) {
        let Some(leaving) = &mut world.leaving else {
            return;
        };
        let at = leaving.host;
        match leaving.stage {
            Stage::Moving | Stage::Forgetting => {}
            Stage::Stopping if hosts[at].is_up() => hosts[at].stop(),
            Stage::Stopping => {
                hosts[at].stay_off();
                leaving.stage = Stage::Forgetting;
            }
            Stage::Forgotten => {
                world.leaving = None;
                world.count(Event::Replacement);
                self.lose_disk(at, &mut hosts[at], world);
            }
        }
    }

    /// Each machine loses its power at one of its next disk operations.
    pub(super) fn cut_all_power(&mut self, hosts: &[Host], world: &mut World) {
        for (at, host) in hosts.iter().enumerate() {
            self.kill(at, host, true, world);
        }
        world.count(Event::Blackout);
    }

    /// Makes the process, if one runs, die at one of its next disk operations.
    pub(super) fn kill(&mut self, at: usize, host: &Host, power_fails: bool, world: &mut World) {
        if !host.is_up() {
            return;
        }
        // Then no replica would be known to be complete, and the partition would wait for a person.
        let power_fails = power_fails && !world.damage.leaves_alone(at, &world.metadata);
        self.dying[at] = Some(power_fails || self.dying[at] == Some(true));
        if power_fails {
            self.lacks_records[at] = Some(host.starts());
        }
        host.disk().stop_after(world.random.usize(..60));
    }

    /// Frees the full disks for whose end time `is_over` returns true.
    fn make_room(&mut self, hosts: &mut [Host], world: &mut World, is_over: impl Fn(u64) -> bool) {
        for (at, host) in hosts.iter_mut().enumerate() {
            if self.full_until_ms[at]
                .take_if(|until| is_over(*until))
                .is_some()
            {
                host.make_room();
                world.full_disks.remove(&at);
            }
        }
    }

    /// Whether no broker lacks records because of a power loss, a lost disk or a failed operation.
    pub(super) fn have_all_records(&mut self, hosts: &[Host], world: &World) -> bool {
        let newest = &world.metadata;
        for (at, host) in hosts.iter().enumerate() {
            self.lacks_records[at].take_if(|starts| has_records(at, host, *starts, newest));
        }
        self.failed_operation.is_none() && self.lacks_records.iter().all(Option::is_none)
    }

    /// Whether the cluster survives the loss of any disk now.
    pub(super) fn may_lose_disk(&mut self, hosts: &[Host], world: &World) -> bool {
        // One voter at a time is replaced, and the others must be a majority.
        let may_lack_voter = world.is_removing || world.metadata.brokers_staying().next().is_some();
        self.have_all_records(hosts, world)
            && !world.damage.is_on_any_disk()
            && 3 + usize::from(may_lack_voter) <= world.voters
            && world.lost_disk.is_none()
            && world.leaving.is_none()
    }

    /// Whether no fault of a machine lasts or is pending.
    pub(super) fn is_over(&mut self, hosts: &[Host], world: &World) -> bool {
        self.dying.iter().all(Option::is_none)
            && world.full_disks.is_empty()
            && !hosts.iter().any(|host| host.is_stalled(world.now_ms))
            && self.have_all_records(hosts, world)
    }

    fn draw(&mut self, accident: Progress, hosts: &[Host], world: &mut World) -> Fault {
        let have_all_records =
            self.have_all_records(hosts, world) && !world.damage.is_on_any_disk();
        let may_lose_power = have_all_records || self.is_synced;
        let may_lose_disk = accident == Progress::Over && self.may_lose_disk(hosts, world);
        match world.random.u32(..100) {
            0..17 => Fault::ProcessDeath,
            17..31 if may_lose_power => Fault::PowerLoss,
            31..33 if may_lose_disk => Fault::LostDisk,
            33..36 if may_lose_disk => Fault::Departure,
            36..39 if self.is_synced => Fault::Blackout,
            17..42 => Fault::CleanStop,
            42..50 => Fault::Pause,
            50..54 => Fault::FullDisk,
            54..57 => Fault::HangingDisk,
            57..66 => Fault::Partition,
            66..72 => Fault::Silence,
            72..78 => Fault::Deafness,
            78..82 if have_all_records && world.leaving.is_none() => Fault::FailedOperation,
            _ => Fault::Mending,
        }
    }

    /// Notes that the process of start number `starts` has died. Returns whether the power failed
    /// too.
    pub(crate) fn has_died(&mut self, at: usize, starts: u64) -> bool {
        let power_fails = self.dying[at].take().unwrap_or(false);
        if power_fails {
            self.lacks_records[at] = Some(starts);
        }
        power_fails
    }

    /// Ends all faults.
    pub(crate) fn end(&mut self, hosts: &mut [Host], world: &mut World) {
        if let Some(leaving) = world.leaving.take()
            && leaving.stage != Stage::Moving
        {
            let host = &mut hosts[leaving.host];
            if world
                .metadata
                .has_replicas(BrokerId(leaving.host as i32 + 1))
            {
                // A late move has given it a replica again, so a person would keep its disk.
                host.crash(world.now_ms, false);
            } else {
                self.lose_disk(leaving.host, host, world);
            }
        }
        self.relieve(hosts, world);
    }

    /// Ends pauses and the faults of disks. Pending kills happen now.
    fn relieve(&mut self, hosts: &mut [Host], world: &mut World) {
        self.make_room(hosts, world, |_| true);
        for (host, dying) in hosts.iter_mut().zip(&self.dying) {
            host.pause(0);
            host.hang_disk(0);
            if dying.is_some() {
                host.disk().stop_after(0);
            }
        }
    }
}

/// Whether a broker has replicated its lost records again. It lost power or its disk after `starts`
/// starts.
fn has_records(at: usize, host: &Host, starts: u64, newest: &Arc<MetadataImage>) -> bool {
    let id = BrokerId(at as i32 + 1);
    // The broker's own image includes this start. An older image may still list it as in sync.
    let own = host.broker().filter(|_| starts < host.starts());
    let own = own.map(SimulatedBroker::metadata);
    let is_in_sync = |image: &Arc<MetadataImage>| {
        let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
        let mut here = partitions.filter(|partition| partition.replicas.contains(&id));
        here.all(|partition| partition.isr.contains(&id))
    };
    own.as_ref().is_some_and(is_in_sync) && is_in_sync(newest)
}
