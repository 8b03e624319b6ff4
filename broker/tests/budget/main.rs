//! Counts the system calls, allocations and instructions of one produce and of one fetch, and
//! compares them with `budget.txt`: without and with TLS, for one partition and for 100.
//!
//! A client sends its requests one after the other, in short windows. Timers and a busy machine add
//! to the counts of some windows, but a cost of the request itself is in all of them. So the lowest
//! count of any window is compared with the budget.
//!
//! - [`client`], [`tls`]: the requests.
//! - [`trace`]: a broker under strace; [`callgrind`]: under callgrind.
//! - [`verdict`]: the comparison with the budget.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]
#![expect(clippy::print_stdout, reason = "the tests report their counts")]

mod callgrind;
mod client;
#[path = "../../../tests/harness/src/skip.rs"]
pub mod skip;
mod tls;
mod trace;
mod verdict;

use std::{alloc::System, path::Path, time::Instant};

use odradek_broker::{
    broker::Broker,
    config::{self, Surroundings},
};
use parking_lot::Mutex;
use rustls::ClientConnection;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

use crate::{
    callgrind::Callgrind,
    client::{Api, Case, Client},
    trace::TracedBroker,
    verdict::{BudgetCheck, Counts},
};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The allocator counts for the whole process, so the tests take turns.
static TURN: Mutex<()> = Mutex::new(());

/// The first windows open files and fill buffers. The later ones give the usual counts.
const WINDOWS_MIN: usize = 10;
/// A count that is over its budget gets this many windows to show that the machine was the cause.
const WINDOWS_MAX: usize = 100;

/// Returns the broker's settings, and the client's session if the case has TLS.
///
/// The numbers of threads are fixed, so that the counts do not depend on the number of cores.
fn set_up(case: Case, directory: &Path) -> (Vec<String>, Option<ClientConnection>) {
    let partitions = case.window_requests * case.request_partitions;
    let mut settings = vec![
        format!("listeners={}://127.0.0.1:0", case.protocol),
        format!("inter.broker.listener.name={}", case.protocol),
        "admin.listener=".to_owned(),
        "num.network.threads=2".to_owned(),
        "num.io.threads=4".to_owned(),
        // The budget is for new records, which get no check. On a slow machine they would age.
        "log.read.verify.enable=false".to_owned(),
        format!("num.partitions={partitions}"),
        format!("log.dirs={}", directory.join("data").display()),
    ];
    let session = (case.protocol == "SSL").then(|| {
        let keystore = directory.join("broker.pem");
        settings.push(format!("ssl.keystore.location={}", keystore.display()));
        tls::session(&keystore)
    });
    (settings, session)
}

/// Sends windows of requests to a broker. `count` runs one window, and returns its cost.
fn measure(
    case: Case,
    mut client: Client,
    mut count: impl FnMut(&mut dyn FnMut()) -> Counts,
) -> BudgetCheck {
    let mut verdict = BudgetCheck::new(include_str!("budget.txt"), case);
    for round in 1..=WINDOWS_MAX {
        for api in Api::ALL {
            verdict.add(api, client.run_window(api, round as i32, &mut count));
        }
        if WINDOWS_MIN <= round && verdict.is_within_budget() {
            break;
        }
    }
    println!("{verdict}");
    verdict
}

fn assert_within_budget(verdicts: &[BudgetCheck]) {
    for verdict in verdicts {
        assert!(
            verdict.is_within_budget(),
            "a request costs more than its budget:\n\n{verdict}\nIf the new cost is worth it, \
             raise the number in broker/tests/budget/budget.txt, and give the reason in the commit."
        );
    }
}

#[test]
fn a_produce_and_a_fetch_stay_within_their_budget_of_system_calls() {
    let _turn = TURN.lock();
    let mut verdicts = Vec::new();
    for case in Case::all() {
        let directory = tempfile::tempdir().unwrap();
        let (settings, session) = set_up(case, directory.path());
        let Some(mut broker) = TracedBroker::start(directory.path(), &settings) else {
            return;
        };
        let client = Client::connect(broker.address(), case, session);
        verdicts.push(measure(case, client, |window| {
            let counts = broker.calls_during(window);
            counts.assert_each_request_has(trace::SOCKET_READS, case);
            counts.assert_each_request_has(trace::SOCKET_WRITES, case);
            counts
        }));
    }
    assert_within_budget(&verdicts);
}

/// Measures a broker in this process.
fn measure_here(case: Case, count: impl FnMut(&mut dyn FnMut()) -> Counts) -> BudgetCheck {
    let directory = tempfile::tempdir().unwrap();
    let (settings, session) = set_up(case, directory.path());
    let loaded = config::load(None, &settings, &Surroundings::default()).unwrap();
    let broker = Broker::start(loaded.config, Instant::now()).unwrap();
    let client = Client::connect(broker.listening_on().next().unwrap(), case, session);
    let verdict = measure(case, client, count);
    broker.stop();
    verdict
}

#[test]
fn a_produce_and_a_fetch_stay_within_their_budget_of_allocations() {
    let _turn = TURN.lock();
    let verdicts = Case::all().map(|case| {
        measure_here(case, |window| {
            let region = Region::new(ALLOCATOR);
            window();
            let change = region.change();
            let mut counts = Counts::of(&["allocations"]);
            counts.add("allocations", "new", change.allocations);
            counts.add("allocations", "resized", change.reallocations);
            counts
        })
    });
    assert_within_budget(&verdicts.collect::<Vec<_>>());
}

/// Without TLS, because the instructions of a cipher depend on the CPU.
#[test]
fn a_produce_and_a_fetch_stay_within_their_budget_of_instructions() {
    let _turn = TURN.lock();
    let Some(mut callgrind) = Callgrind::enter() else {
        return;
    };
    let cases = Case::all().filter(|it| it.protocol == "PLAINTEXT");
    let verdicts = cases.map(|case| {
        measure_here(case, |window| {
            let counts = callgrind.instructions_during(window);
            counts.assert_each_request_has(callgrind::KIND, case);
            counts
        })
    });
    assert_within_budget(&verdicts.collect::<Vec<_>>());
}
