//! The run of one seed: faults, recovery, and the final checks of the invariants.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_logged_errors::{ErrorCheck, allow};
use odradek_quorum::{
    ReplicaKey,
    simulation::{seeded, spawn},
};
use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, RngSeed},
    time::{Instant, sleep, timeout},
};

use crate::{
    Plant,
    checks::Checks,
    clients,
    machine::{Machine, Process, Surroundings},
    network::{Life, Network},
    trace::Trace,
    trouble,
};

/// The number of machines. 1, 3 or 5 of them are voters.
const MACHINES: i32 = 5;

/// How long faults are injected.
const TROUBLE: Duration = Duration::from_secs(12);

/// How long the voters may take to agree after the faults end.
const HEALING_MAX: Duration = Duration::from_secs(30);

/// The result of one seed.
pub(crate) struct SeedOutcome {
    /// The violated invariant, if any.
    pub(crate) problem: Option<String>,
    /// The hash of the trace. It is equal for two runs of the same seed.
    pub(crate) trace: u64,
    pub(crate) counts: BTreeMap<&'static str, u64>,
}

/// The machines of one run. Clones share them.
#[derive(Clone)]
pub(crate) struct Machines(pub(crate) Arc<Mutex<Vec<Machine>>>);

impl Machines {
    /// The running voters.
    pub(crate) fn processes(&self) -> Vec<Process> {
        let machines = self.0.lock();
        let running = machines
            .iter()
            .filter_map(|machine| machine.process.clone());
        running
            .filter(|process| process.life.is_going_on())
            .collect()
    }

    /// The active leader, if there is one.
    pub(crate) fn leader(&self) -> Option<Process> {
        let mut processes = self.processes().into_iter();
        processes.find(|process| process.quorum.view().active_epoch().is_some())
    }

    /// The current replica keys of the first `count` machines.
    pub(crate) fn keys(&self, count: usize) -> Vec<ReplicaKey> {
        let machines = self.0.lock();
        machines
            .iter()
            .take(count)
            .map(|machine| machine.key)
            .collect()
    }

    /// Starts a voter on a machine that has none.
    pub(crate) fn start(&self, at: usize, around: &Surroundings) {
        let mut machines = self.0.lock();
        let machine = &mut machines[at];
        let life = Life::begin();
        machine.life = life.clone();
        let is_founder = at == 0 && machine.key.directory_id.as_u128() == 1;
        let plan = machine.plan(around, is_founder);
        let machines = self.clone();
        let around = around.clone();
        spawn(async move {
            let started = plan.start(life.clone()).await;
            let machine = &mut machines.0.lock()[at];
            match started {
                Ok(process) if life.is_going_on() => machine.process = Some(process),
                Ok(process) => process.quorum.stop(),
                Err(error) if life.is_going_on() && !machine.is_dying => {
                    let who = machine.key;
                    around.checks.fail(format!("{who} does not start: {error}"));
                }
                Err(_) => {}
            }
        });
    }

    /// Fails the run if a voter with a healthy disk has stopped by itself.
    fn check_health(&self, checks: &Checks) {
        for machine in &*self.0.lock() {
            let process = machine.process.as_ref();
            let process = process.filter(|process| process.life.is_going_on());
            let failure = process.and_then(|process| process.quorum.health().failure());
            if let Some(failure) = failure.filter(|_| !machine.is_dying) {
                checks.fail(format!("{} has stopped by itself: {failure}", machine.key));
            }
        }
    }
}

/// Runs one seed. The same seed gives the same outcome.
pub(crate) fn live(seed: u64, plant: Option<Plant>) -> SeedOutcome {
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_be_bytes()))
        .build()
        .expect("a runtime without I/O needs nothing");
    runtime.block_on(seeded(seed, async {
        let errors = ErrorCheck::begin();
        // The simulated disk answers with this error shortly before its machine goes down.
        allow("the process has died");
        let mut random = fastrand::Rng::with_seed(seed);
        let trace = Trace::begin();
        let around = Surroundings {
            network: Network::new(random.fork(), trace.clone()),
            checks: Checks::default(),
            trace: trace.clone(),
            random: Arc::new(Mutex::new(random.fork())),
        };
        run(&around, random, plant).await;
        for line in errors.take_unexpected() {
            around.checks.fail(format!("unexpected ERROR: {line}"));
        }
        let (trace, counts) = trace.end();
        SeedOutcome {
            problem: around.checks.problem(),
            trace,
            counts,
        }
    }))
}

async fn run(around: &Surroundings, random: fastrand::Rng, plant: Option<Plant>) {
    let machines = (1..=MACHINES).map(Machine::new).collect();
    let machines = Machines(Arc::new(Mutex::new(machines)));
    for at in 0..MACHINES as usize {
        machines.start(at, around);
    }
    let is_over = Arc::new(Mutex::new(false));
    let clients = [1, 2, 3].map(|client| {
        let machines = machines.clone();
        let is_over = Arc::clone(&is_over);
        spawn(clients::run(client, machines, around.clone(), is_over))
    });
    let voters = Arc::new(Mutex::new(trouble::Voters::default()));
    spawn(trouble::operate(
        machines.clone(),
        around.clone(),
        Arc::clone(&voters),
    ));
    let end = Instant::now() + TROUBLE;
    trouble::make(&machines, around, random, &voters, end, plant).await;
    *is_over.lock() = true;
    around.network.heal();
    machines.check_health(&around.checks);
    if around.checks.problem().is_some() {
        return;
    }
    let healing = async {
        // A client's last write must not come after the entry that marks the end.
        for client in clients {
            client.await.expect("a client does not panic");
        }
        agree(&machines, around, &voters).await;
    };
    let healed = timeout(HEALING_MAX, healing).await;
    machines.check_health(&around.checks);
    if healed.is_err() {
        let views = machines.processes().into_iter();
        let views: Vec<_> = views
            .map(|process| process.quorum.view().status())
            .collect();
        around
            .checks
            .fail(format!("the voters do not recover: {views:#?}"));
    }
}

/// Waits until the voter set is the wanted one and all voters have the same entries.
async fn agree(machines: &Machines, around: &Surroundings, voters: &Mutex<trouble::Voters>) {
    let mut value = u64::MAX;
    loop {
        sleep(Duration::from_millis(50)).await;
        let wanted = voters.lock().wanted;
        let Some(leader) = machines.leader().filter(|_| voters.lock().is_settled()) else {
            continue;
        };
        let epoch = leader.quorum.view().active_epoch().unwrap_or(0);
        value -= 1;
        let last = vec![value.to_be_bytes().to_vec().into()];
        let Ok(last) = leader.quorum.proposer().propose(last, epoch).await else {
            continue;
        };
        let keys = machines.keys(wanted);
        loop {
            sleep(Duration::from_millis(20)).await;
            let processes = machines.processes();
            let members = processes
                .iter()
                .filter(|process| keys.contains(&process.quorum.view().me()));
            let ends: Vec<_> = members.clone().map(|it| it.ledger.last_index()).collect();
            if ends.len() == keys.len() && ends.iter().all(|end| Some(last.index) <= *end) {
                for process in members {
                    let who = process.quorum.view().me();
                    around.checks.at_the_end(who, &process.ledger.entries());
                }
                return;
            }
        }
    }
}
