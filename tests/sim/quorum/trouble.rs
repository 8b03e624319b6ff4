//! The injected faults, and the operator who changes the voters meanwhile.

use std::{sync::Arc, time::Duration};

use odradek_disk::memory::{MemoryDisk, crash::Kept};
use odradek_quorum::simulation::spawn;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::{Plant, life::Machines, machine::Surroundings};

/// The wanted voter set, and the progress towards it.
#[derive(Debug)]
pub(crate) struct Voters {
    /// The first `wanted` machines should be the voters.
    pub(crate) wanted: usize,
    /// Whether a change is in progress.
    is_changing: bool,
    /// Whether a voter lost its disk and is not replaced yet. No second voter may lose its disk
    /// then, because the invariants would no longer hold.
    is_one_wiped: bool,
    /// The number of voters after the last change.
    reached: usize,
}

impl Default for Voters {
    fn default() -> Self {
        Self {
            wanted: 1,
            is_changing: false,
            is_one_wiped: false,
            reached: 1,
        }
    }
}

impl Voters {
    pub(crate) fn is_settled(&self) -> bool {
        !self.is_changing && !self.is_one_wiped && self.wanted == self.reached
    }
}

/// The operator: changes the voter set to the wanted one.
pub(crate) async fn operate(machines: Machines, around: Surroundings, voters: Arc<Mutex<Voters>>) {
    loop {
        sleep(Duration::from_millis(200)).await;
        let Some(leader) = machines.leader().filter(|_| !voters.lock().is_settled()) else {
            continue;
        };
        let wanted = {
            let mut voters = voters.lock();
            voters.is_changing = true;
            voters.wanted
        };
        let members = machines.keys(wanted).into_iter();
        let members = members.map(|key| (key, format!("{}", key.node_id).into()));
        let changed = leader.quorum.change_voters(members.collect()).await;
        around.trace.event("change of voters", (wanted, &changed));
        let mut voters = voters.lock();
        voters.is_changing = false;
        if changed.is_ok() && leader.life.is_going_on() {
            voters.reached = wanted;
            voters.is_one_wiped = false;
            let name = match wanted {
                1 => "voters are 1",
                3 => "voters are 3",
                _ => "voters are 5",
            };
            around.trace.event(name, leader.quorum.view().me());
        }
    }
}

/// Injects faults until `end`, and then starts every machine that is down.
pub(crate) async fn make(
    machines: &Machines,
    around: &Surroundings,
    mut random: fastrand::Rng,
    voters: &Mutex<Voters>,
    end: Instant,
    plant: Option<Plant>,
) {
    around.trace.event("voters are 1", ());
    sleep(Duration::from_millis(random.u64(50..700))).await;
    voters.lock().wanted = 3;
    while Instant::now() < end {
        sleep(Duration::from_millis(random.u64(20..450))).await;
        let count = machines.0.lock().len();
        let at = random.usize(..count);
        let node_id = at as i32 + 1;
        match random.u32(..100) {
            0..22 => {
                around.trace.event("process killed", node_id);
                kill(machines, at, |disk| {
                    disk.crash_point().after_process_death(None)
                });
                start_later(machines, around, at, &mut random);
            }
            22..44 => lose_power(machines, around, at, &mut random, plant).await,
            44..50 => {
                around.trace.event("power lost everywhere", ());
                for at in 0..count {
                    let mut chance = random.fork();
                    kill(machines, at, |disk| power_loss(disk, &mut chance, plant));
                    start_later(machines, around, at, &mut random);
                }
            }
            50..62 => {
                let machine = &machines.0.lock()[at];
                let is_slow = random.bool();
                machine.set_slow(is_slow);
                around.trace.event("disk slow", (node_id, is_slow));
            }
            62..78 => cut_off(around, node_id, count, random.u32(..4) == 0),
            78..86 => around.network.mend(),
            86..91 => {
                if let Some(leader) = machines.leader() {
                    around.trace.event("leadership transfer requested", node_id);
                    leader.quorum.transfer_leadership(None).await;
                }
            }
            91..95 => wipe(machines, around, at, &mut random, voters),
            _ => {
                let mut voters = voters.lock();
                if voters.is_settled() {
                    voters.wanted = 8 - voters.wanted;
                }
            }
        }
    }
    // Machines that are down already have a restart scheduled.
    end_dying(machines, around);
}

/// Drops all messages from a machine. Unless the cut is one-way, also drops all messages to it.
fn cut_off(around: &Surroundings, node_id: i32, machines: usize, is_one_way: bool) {
    around.trace.event("network cut", node_id);
    for other in (1..=machines as i32).filter(|other| *other != node_id) {
        around.network.cut(node_id, other);
        if !is_one_way {
            around.network.cut(other, node_id);
        }
    }
}

/// Erases the disk of a machine, if the quorum can survive that.
fn wipe(
    machines: &Machines,
    around: &Surroundings,
    at: usize,
    random: &mut fastrand::Rng,
    voters: &Mutex<Voters>,
) {
    let mut voters = voters.lock();
    if voters.is_settled() && 3 <= voters.reached {
        around.trace.event("disk wiped", at as i32 + 1);
        voters.is_one_wiped = at < voters.wanted;
        kill(machines, at, MemoryDisk::clone);
        machines.0.lock()[at].wipe();
        start_later(machines, around, at, random);
    }
}

/// Ends slow disks, and restarts the machines whose process is about to die.
fn end_dying(machines: &Machines, around: &Surroundings) {
    let count = machines.0.lock().len();
    for at in 0..count {
        let (is_dying, disk) = {
            let machine = &machines.0.lock()[at];
            machine.set_slow(false);
            (machine.is_dying, machine.disk.clone())
        };
        if is_dying {
            kill(machines, at, |_| {
                disk.crash_point().after_process_death(None)
            });
            machines.start(at, around);
        }
    }
}

/// Kills the process on a machine. `left` gives the contents of the disk afterwards.
fn kill(machines: &Machines, at: usize, left: impl FnOnce(&MemoryDisk) -> MemoryDisk) {
    let machine = &mut machines.0.lock()[at];
    machine.life.end();
    machine.disk.stop_after(0);
    if let Some(process) = machine.process.take() {
        process.quorum.stop();
    }
    machine.disk = left(&machine.disk);
    machine.is_dying = false;
}

/// Starts a machine after a very short, a medium or a long pause.
fn start_later(machines: &Machines, around: &Surroundings, at: usize, random: &mut fastrand::Rng) {
    let pause = match random.u32(..3) {
        0 => random.u64(1..30),
        1 => random.u64(30..300),
        _ => random.u64(300..2_500),
    };
    let machines = machines.clone();
    let around = around.clone();
    let down = machines.0.lock()[at].life.clone();
    spawn(async move {
        sleep(Duration::from_millis(pause)).await;
        // Another task may have started the machine meanwhile.
        let is_down = machines.0.lock()[at].life.is(&down);
        if is_down {
            machines.start(at, &around);
        }
    });
}

/// Cuts the power while the disk is working.
async fn lose_power(
    machines: &Machines,
    around: &Surroundings,
    at: usize,
    random: &mut fastrand::Rng,
    plant: Option<Plant>,
) {
    {
        let machine = &mut machines.0.lock()[at];
        machine.disk.stop_after(random.usize(..30));
        machine.is_dying = true;
    }
    sleep(Duration::from_millis(random.u64(..60))).await;
    around.trace.event("power lost", at);
    let mut chance = random.fork();
    kill(machines, at, |disk| power_loss(disk, &mut chance, plant));
    start_later(machines, around, at, random);
}

/// The number of operations that a disk loses with `Plant::LyingSyncs`.
const FORGOTTEN: usize = 12;

fn power_loss(disk: &MemoryDisk, random: &mut fastrand::Rng, plant: Option<Plant>) -> MemoryDisk {
    if plant != Some(Plant::LyingSyncs) {
        return disk.crash_point().after_random_power_loss(random);
    }
    let wanted = disk.event_count().saturating_sub(FORGOTTEN);
    let mut left = disk.clone();
    disk.history().for_each_point(None, |point| {
        if point.events() == wanted {
            left = point.after_power_loss(|_| Kept::Nothing);
        }
    });
    left
}
