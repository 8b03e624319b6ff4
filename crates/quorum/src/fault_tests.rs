//! Makes each file system operation fail once, in turn. Committed entries must survive, nothing may
//! panic, and a voter that keeps running must behave correctly.
#![allow(clippy::unwrap_used)]

use std::{io, sync::Arc, time::Duration};

use odradek_disk::memory::MemoryDisk;
use odradek_logged_errors::{ErrorCheck, allow};
use tokio::time::{sleep, timeout};

use crate::{
    NoPeers, Quorum, QuorumConfig, StartError,
    power_loss::for_each_power_loss,
    test_support::{Lines, SOON, config, disk, key},
};

/// The proposed lines in order, each with whether it was acknowledged.
type Proposed = Vec<(String, bool)>;

fn open(disk: &MemoryDisk) -> Result<(Quorum, Lines), StartError> {
    let config = QuorumConfig {
        standalone: true,
        snapshot_after_bytes: 1500,
        ..config(key(1))
    };
    let machine = Lines::default();
    let quorum = Quorum::start(Arc::new(disk.clone()), &config, machine.clone(), NoPeers)?;
    Ok((quorum, machine))
}

async fn propose(quorum: &Quorum, line: &str) -> bool {
    let payload = vec![line.to_owned().into()];
    // A failed voter no longer leads, so it refuses any epoch.
    let epoch = quorum.view().active_epoch().unwrap_or(0);
    quorum.proposer().propose(payload, epoch).await.is_ok()
}

/// Resolves once the voter says that it has failed: proposals may fail a moment earlier.
async fn has_failed(quorum: &Quorum) {
    while quorum.health().failure().is_none() {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Commits, takes snapshots and restarts. Steps that fail are skipped.
async fn work(disk: &MemoryDisk) -> Proposed {
    let mut proposed = Proposed::new();
    for start in 0..3 {
        let Ok((quorum, _)) = open(disk) else {
            continue;
        };
        for change in 0..6 {
            let line = format!("start {start} change {change} ").repeat(25);
            let mut committed = propose(&quorum, &line).await;
            if !committed && quorum.health().failure().is_none() {
                // The disk was full, and the change left no trace.
                committed = propose(&quorum, &line).await;
                let is_told = committed || timeout(SOON, has_failed(&quorum)).await.is_ok();
                assert!(is_told, "the voter says that it is well");
            }
            proposed.push((line, committed));
        }
        quorum.stop();
    }
    proposed
}

/// Checks that `found` has the proposed lines in order. Only unacknowledged lines may be missing.
fn check(found: &[String], proposed: &Proposed) -> Result<(), String> {
    let mut found = found.iter().peekable();
    for (line, acknowledged) in proposed {
        if found.next_if_eq(&line).is_none() && *acknowledged {
            return Err(format!("the acknowledged {line:.20?} is not there"));
        }
    }
    match found.next() {
        None => Ok(()),
        Some(extra) => Err(format!("{extra:.20?} is there and was not proposed")),
    }
}

fn check_disk(disk: &MemoryDisk, proposed: &Proposed) -> Result<(), String> {
    let (quorum, machine) = open(disk).map_err(|error| format!("open: {error}"))?;
    quorum.stop();
    check(&machine.all(), proposed)
}

/// Uses `fail` to make each operation fail in turn, and checks every disk that a later power loss
/// could leave. Returns the number of operations.
async fn sweep(error: io::ErrorKind, fail: impl Fn(&MemoryDisk, usize)) -> usize {
    for operation in 0..1000 {
        let disk = disk();
        let (quorum, _) = open(&disk).unwrap();
        quorum.stop();
        fail(&disk, operation);
        let proposed = work(&disk).await;
        if disk.fault_pending() {
            return operation;
        }
        for_each_power_loss(&disk.crash_point(), |left| check_disk(&left(), &proposed))
            .unwrap_or_else(|what| panic!("{error:?} at operation {operation}: {what}"));
    }
    panic!("the work never ends");
}

#[tokio::test]
async fn whichever_change_fails_what_was_committed_stays() {
    let _errors = ErrorCheck::begin();
    allow("this voter of the metadata quorum has stopped");
    for error in [io::ErrorKind::StorageFull, io::ErrorKind::Other] {
        let changes = sweep(error, |disk, nth| disk.fail(nth, error)).await;
        assert!(60 < changes, "{changes}");
    }
}

#[tokio::test]
async fn whichever_look_fails_what_was_committed_stays() {
    let _errors = ErrorCheck::begin();
    allow("this voter of the metadata quorum has stopped");
    let error = io::ErrorKind::Other;
    let looks = sweep(error, |disk, nth| disk.fail_look(nth, error)).await;
    assert!(20 < looks, "{looks}");
}
