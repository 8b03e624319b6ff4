//! Counts the system calls and the allocations of one produce and of one fetch, and compares them
//! with `budget.txt`.
//!
//! A client sends its requests one after the other, in short windows. Timers and a busy machine add
//! to the counts of some windows, but a cost of the request itself is in all of them. So the lowest
//! count of any window is compared with the budget.
//!
//! - [`client`]: the requests.
//! - [`trace`]: a broker under strace.
//! - [`verdict`]: the comparison with the budget.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]
#![expect(clippy::print_stdout, reason = "the tests report their counts")]

mod client;
#[path = "../../../tests/src/skip.rs"]
pub mod skip;
mod trace;
mod verdict;

use std::{alloc::System, net::SocketAddr, path::Path, time::Instant};

use odradek_broker::{
    broker::Broker,
    config::{self, Surroundings},
};
use parking_lot::Mutex;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

use crate::{
    client::{Api, Client},
    trace::TracedBroker,
    verdict::{Counts, Verdict},
};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The allocator counts for the whole process, so the tests take turns.
static TURN: Mutex<()> = Mutex::new(());

/// The first windows open files and fill buffers. The later ones give the usual counts.
const WINDOWS_MIN: usize = 10;
/// A count that is over its budget gets this many windows to show that the machine was the cause.
const WINDOWS_MAX: usize = 100;

/// The numbers of threads are fixed, so that the counts do not depend on the number of cores.
fn settings(directory: &Path) -> Vec<String> {
    vec![
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        "admin.listener=".to_owned(),
        "num.network.threads=2".to_owned(),
        "num.io.threads=4".to_owned(),
        format!("num.partitions={}", client::WINDOW_REQUESTS),
        format!("log.dirs={}", directory.join("data").display()),
    ]
}

/// Sends windows of requests to a broker. `count` runs one window, and returns its cost.
fn check(broker: SocketAddr, mut count: impl FnMut(&mut dyn FnMut()) -> Counts) {
    let mut client = Client::connect(broker);
    let mut verdict = Verdict::new(include_str!("budget.txt"));
    for round in 0..WINDOWS_MAX {
        for api in Api::ALL {
            client.prepare(api, round as i32);
            verdict.add(api, count(&mut || client.exchange()));
            client.check_responses(api, round as i32);
        }
        if WINDOWS_MIN <= round + 1 && verdict.is_within_budget() {
            break;
        }
    }
    assert!(
        verdict.is_within_budget(),
        "a request costs more than its budget:\n\n{verdict}\nIf the new cost is worth it, raise the \
         number in broker/tests/budget/budget.txt, and give the reason in the commit."
    );
    println!("{verdict}");
}

#[test]
fn a_produce_and_a_fetch_stay_within_their_budget_of_system_calls() {
    let _turn = TURN.lock();
    let directory = tempfile::tempdir().unwrap();
    let Some(mut broker) = TracedBroker::start(directory.path(), &settings(directory.path()))
    else {
        return;
    };
    check(broker.address(), |window| broker.calls_during(window));
}

#[test]
fn a_produce_and_a_fetch_stay_within_their_budget_of_allocations() {
    let _turn = TURN.lock();
    let directory = tempfile::tempdir().unwrap();
    let settings = settings(directory.path());
    let loaded = config::load(None, &settings, &Surroundings::default()).unwrap();
    let broker = Broker::start(loaded.config, Instant::now()).unwrap();
    check(broker.listening_on().next().unwrap(), |window| {
        let region = Region::new(ALLOCATOR);
        window();
        let change = region.change();
        let mut counts = Counts::of(&["allocations"]);
        counts.add("allocations", "new", change.allocations);
        counts.add("allocations", "resized", change.reallocations);
        counts
    });
    broker.stop();
}
