//! One voter alone: the same code as any other, with a majority of one.
#![allow(clippy::unwrap_used)]

use std::{path::Path, time::Instant};

use odradek_disk::{RealDisk, memory::MemoryDisk};
use odradek_logged_errors::{ErrorCheck, allow};

use super::*;
use crate::{
    EntryKind, LogId, Membership, NoPeers, ProposeError, QuorumLog, Timing,
    power_loss::for_each_power_loss,
    test_support::{Lines, SOON, commit, config, disk, key, lines, payloads},
};

fn alone() -> QuorumConfig {
    QuorumConfig {
        standalone: true,
        ..config(key(1))
    }
}

fn open_as(disk: &MemoryDisk, config: &QuorumConfig) -> Result<(Quorum, Lines), StartError> {
    let machine = Lines::default();
    let quorum = Quorum::start(Arc::new(disk.clone()), config, machine.clone(), NoPeers)?;
    Ok((quorum, machine))
}

fn open(disk: &MemoryDisk) -> (Quorum, Lines) {
    open_as(disk, &alone()).unwrap()
}

fn log(disk: &MemoryDisk) -> QuorumLog {
    QuorumLog::open(Arc::new(disk.clone()), Path::new("/d/quorum"), 4096).unwrap()
}

#[test]
fn the_first_start_writes_the_membership_as_entry_0_and_a_blank_entry() {
    let _errors = ErrorCheck::begin();
    let disk = disk();
    let (quorum, _) = open(&disk);
    let status = quorum.view().status();
    assert_eq!((status.active_epoch, status.applied_end), (Some(1), 2));
    assert_eq!(status.leader, Some(key(1)));
    quorum.stop();
    let found = log(&disk).read(0..2).unwrap();
    let kinds: Vec<_> = found.iter().map(|entry| entry.kind).collect();
    assert_eq!(kinds, [EntryKind::Membership, EntryKind::Blank]);
    assert_eq!(
        Membership::decode(&found[0].payload),
        Ok(Membership::single(key(1)))
    );
}

#[tokio::test]
async fn every_start_is_a_new_epoch_and_applies_what_was_committed() {
    let _errors = ErrorCheck::begin();
    let disk = disk();
    for start in 0..4 {
        let (quorum, machine) = open(&disk);
        assert_eq!(quorum.view().active_epoch(), Some(start + 1));
        assert_eq!(machine.all(), lines(0..start * 3));
        let last = commit(&quorum, payloads(start * 3..start * 3 + 3)).await;
        assert_eq!(last.epoch, start + 1);
        assert_eq!(machine.all(), lines(0..start * 3 + 3));
        quorum.stop();
    }
}

#[tokio::test]
async fn snapshots_replace_the_log_without_anyone_noticing() {
    let _errors = ErrorCheck::begin();
    let disk = disk();
    let (quorum, machine) = open(&disk);
    for line in 0..1000 {
        commit(&quorum, payloads(line..line + 1)).await;
    }
    assert_eq!(machine.all(), lines(0..1000));
    quorum.stop();
    assert!(0 < log(&disk).first_index());
    let (quorum, machine) = open(&disk);
    assert_eq!(machine.all(), lines(0..1000));
    let [member] = &*quorum.view().status().members else {
        panic!("{:?}", quorum.view())
    };
    assert_eq!((member.key, member.is_voter), (key(1), true));
    quorum.stop();
}

#[test]
fn a_directory_of_another_voter_is_refused() {
    let _errors = ErrorCheck::begin();
    let disk = disk();
    open(&disk).0.stop();
    let wiped = ReplicaKey {
        directory_id: uuid::Uuid::from_u128(2),
        ..key(1)
    };
    for other in [key(2), wiped] {
        let config = QuorumConfig {
            key: other,
            ..alone()
        };
        let result = open_as(&disk, &config);
        assert!(matches!(result, Err(StartError::OtherMembers { .. })));
    }
    open(&disk).0.stop();
}

#[tokio::test]
async fn an_entry_that_the_state_machine_refuses_stops_this_start_and_the_next() {
    let _errors = ErrorCheck::begin();
    allow("this voter of the metadata quorum has stopped");
    let disk = disk();
    let (quorum, _) = open(&disk);
    let epoch = quorum.view().active_epoch().unwrap();
    let refused = quorum
        .proposer()
        .propose(vec!["refuse".into()], epoch)
        .await;
    assert!(
        matches!(refused, Err(ProposeError::Failed { .. })),
        "{refused:?}"
    );
    let failure = quorum.health().failure().unwrap();
    assert!(failure.contains("the committed entry 2 cannot be applied: not a line"));
    quorum.stop();
    let Err(error) = open_as(&disk, &alone()) else {
        panic!("it started")
    };
    assert!(
        error.to_string().contains("entry 2 cannot be applied"),
        "{error}"
    );
}

#[tokio::test]
async fn concurrent_proposals_are_applied_whole_and_each_learns_its_own_index() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let config = QuorumConfig::standalone(directory.path().join("quorum"), key(1));
    let machine = Lines::default();
    let quorum = Quorum::start(Arc::new(RealDisk), &config, machine.clone(), NoPeers).unwrap();
    let tasks: Vec<_> = (0..200)
        .map(|number| {
            let quorum = quorum.clone();
            tokio::spawn(
                async move { (commit(&quorum, payloads(number..number + 2)).await, number) },
            )
        })
        .collect();
    for task in tasks {
        let (last, number) = task.await.unwrap();
        // The membership entry and the blank entry of this start come before the first line.
        let at = usize::try_from(last.index).unwrap() - 2;
        assert_eq!(machine.all()[at - 1..=at], lines(number..number + 2));
    }
    quorum.stop();
    assert_eq!(machine.all().len(), 400);
}

#[tokio::test]
async fn a_proposal_of_an_epoch_that_is_over_leaves_no_trace() {
    let _errors = ErrorCheck::begin();
    let (quorum, machine) = open(&disk());
    let result = quorum.proposer().propose(payloads(0..3), 7).await;
    assert!(
        matches!(result, Err(ProposeError::NotLeader { epoch: 7, .. })),
        "{result:?}"
    );
    commit(&quorum, payloads(3..4)).await;
    assert_eq!(machine.all(), lines(3..4));
    quorum.stop();
}

#[tokio::test]
async fn a_failed_write_is_told_to_the_proposer_and_to_the_next() {
    let _errors = ErrorCheck::begin();
    allow("this voter of the metadata quorum has stopped");
    let disk = disk();
    let (quorum, _) = open(&disk);
    assert_eq!(quorum.health().failure(), None);
    disk.fail(0, std::io::ErrorKind::Other);
    for _ in 0..2 {
        let result = quorum.proposer().propose(payloads(0..1), 1).await;
        let Err(ProposeError::Failed { reason }) = result else {
            panic!("{result:?}")
        };
        assert!(reason.contains("write /d/quorum/"), "{reason}");
        assert_eq!(quorum.health().failure(), Some(&*reason));
    }
    quorum.stop();
}

#[tokio::test]
async fn a_full_disk_refuses_large_changes_until_there_is_room_again() {
    let _errors = ErrorCheck::begin();
    let disk = disk();
    let (quorum, machine) = open(&disk);
    disk.fill();
    let large = Bytes::from("x".repeat(5000));
    let result = quorum.proposer().propose(vec![large.clone()], 1).await;
    assert!(
        matches!(result, Err(ProposeError::DiskFull(_))),
        "{result:?}"
    );
    commit(&quorum, payloads(0..1)).await;
    disk.set_total_bytes(u64::MAX);
    commit(&quorum, vec![large]).await;
    assert_eq!((machine.all().len(), quorum.health().failure()), (2, None));
    quorum.stop();
}

#[tokio::test]
async fn an_oversized_entry_fails_alone() {
    let _errors = ErrorCheck::begin();
    let (quorum, _) = open(&disk());
    let large = Bytes::from(vec![0; crate::ENTRY_BYTES_MAX + 1]);
    let result = quorum.proposer().propose(vec![large], 1).await;
    assert!(matches!(result, Err(ProposeError::TooLarge { .. })));
    commit(&quorum, payloads(0..1)).await;
    quorum.stop();
}

#[tokio::test]
async fn committed_payloads_survive_a_power_loss_at_any_point() {
    let _errors = ErrorCheck::begin();
    let disk = disk();
    // Each item is: the number of disk events, the number of lines acknowledged by then, and the
    // epoch.
    let mut acknowledged = vec![(0, 0, 0)];
    let mut written = 0;
    for _ in 0..3 {
        let (quorum, _) = open(&disk);
        for size in [1, 9, 30] {
            let LogId { epoch, .. } = commit(&quorum, payloads(written..written + size)).await;
            written += size;
            acknowledged.push((disk.event_count(), written, epoch));
        }
        quorum.stop();
    }
    let mut states = 0;
    disk.history().for_each_point(None, |point| {
        let reached = |at: usize| at <= point.events();
        let known = acknowledged.iter().rev().find(|(at, ..)| reached(*at));
        let (_, lines_min, epoch_before) = *known.unwrap();
        let survived = for_each_power_loss(point, |left| {
            let (quorum, machine) =
                open_as(&left(), &alone()).map_err(|error| error.to_string())?;
            let found = machine.all();
            let epoch = quorum.view().active_epoch();
            quorum.stop();
            let count = found.len() as u64;
            let is_fine =
                lines_min <= count && found == lines(0..count) && Some(epoch_before) < epoch;
            let what = || format!("{lines_min} lines, epoch {epoch_before}: {epoch:?}, {found:?}");
            is_fine.then_some(()).ok_or_else(what)
        });
        states += survived.unwrap_or_else(|what| panic!("{what}"));
    });
    assert!(
        300 < states,
        "the sweep is too small to mean anything: {states}"
    );
}

#[tokio::test]
async fn a_reader_follows_the_committed_log_and_is_sent_to_the_snapshot_when_it_is_late() {
    let _errors = ErrorCheck::begin();
    let (quorum, _) = open(&disk());
    let reader = quorum.committed().clone();
    let waiting = tokio::spawn(async move { reader.read(2, 1000).await });
    commit(&quorum, payloads(0..2)).await;
    let found = tokio::time::timeout(SOON, waiting)
        .await
        .unwrap()
        .unwrap()
        .unwrap();
    let crate::Committed::Entries {
        entries,
        high_watermark,
    } = found
    else {
        panic!("{found:?}")
    };
    assert_eq!((entries.len(), high_watermark), (2, 4));
    assert_eq!(entries[1].payload, "line 1");
    for line in 2..1000 {
        commit(&quorum, payloads(line..line + 1)).await;
    }
    let found = quorum.committed().read(0, 1000).await.unwrap();
    let crate::Committed::Snapshot(meta) = found else {
        panic!("{found:?}")
    };
    let mut data = Vec::new();
    loop {
        let position = data.len() as u64;
        let chunk = quorum
            .committed()
            .read_snapshot(Some(meta.last), position, 100)
            .unwrap();
        data.extend_from_slice(&chunk.data);
        if chunk.is_last() {
            break;
        }
    }
    assert!(data.starts_with(b"line 0\nline 1\n"));
    let after = quorum.committed().read(meta.last.index + 1, 1).await;
    assert!(
        matches!(after, Ok(crate::Committed::Entries { .. })),
        "{after:?}"
    );
    quorum.stop();
    assert_eq!(
        quorum.committed().read(5000, 1).await,
        Err(crate::StoppedError)
    );
}

#[test]
fn starting_alone_waits_for_no_election_timeout() {
    let _errors = ErrorCheck::begin();
    let timing = Timing {
        heartbeat: SOON,
        election_min: 10 * SOON,
        election_max: 20 * SOON,
    };
    let disk = disk();
    let config = QuorumConfig { timing, ..alone() };
    for _ in 0..3 {
        let begun = Instant::now();
        open_as(&disk, &config).unwrap().0.stop();
        assert!(begun.elapsed() < SOON);
    }
}
