//! Tests a log copy against a voter, without a network connection.
#![allow(clippy::unwrap_used)]

use std::{io, path::Path, sync::Arc, time::Duration};

use odradek_disk::memory::MemoryDisk;
use odradek_logged_errors::ErrorCheck;
use odradek_metadata::{
    MetadataImage,
    records::{self, ConfigRecord},
};
use odradek_protocol::{BrokerId, messages::metadata_log::MetadataLogResponse};
use odradek_quorum::{Committed, NoPeers, Quorum, QuorumConfig, ReplicaKey};
use uuid::Uuid;

use super::*;
use crate::{
    metadata::{Images, log_answer},
    replica::test_support::until,
};

const VOTER: ReplicaKey = ReplicaKey {
    node_id: 1,
    directory_id: Uuid::from_u128(7),
};

/// A single voter that takes a snapshot after every few entries.
struct Voter {
    quorum: Quorum,
    images: Images,
    disk: MemoryDisk,
}

impl Drop for Voter {
    fn drop(&mut self) {
        self.quorum.stop();
    }
}

impl Voter {
    fn start() -> Self {
        let disk = MemoryDisk::with_directory(Path::new("/data")).unwrap();
        let mut config = QuorumConfig::standalone("/data/q".into(), VOTER);
        config.address = Bytes::from_static(b"host:9093");
        config.snapshot_after_bytes = 2000;
        config.snapshot_entries_kept = 2;
        let (publisher, images) = Publisher::new();
        let quorum = Quorum::start(Arc::new(disk.clone()), &config, publisher, NoPeers).unwrap();
        Self {
            quorum,
            images,
            disk,
        }
    }

    /// Commits changes of one key each.
    async fn change(&self, keys: std::ops::Range<i32>) {
        for key in keys {
            let record = ConfigRecord {
                resource_type: 4,
                resource_name: String::new(),
                key: key.to_string(),
                value: Some("x".repeat(50)),
            };
            let payload = records::encode_batch([&record.into()]);
            let epoch = self.quorum.view().active_epoch().unwrap();
            let proposed = self.quorum.proposer().propose(vec![payload], epoch);
            proposed.await.unwrap();
        }
    }

    /// Waits until the log no longer has the entry `index`, only the snapshot.
    async fn wait_until_purged(&self, index: u64) {
        let purged = async {
            let is_there = |read| matches!(read, Ok(Committed::Entries { .. }));
            while is_there(self.quorum.committed().read(index, 1).await) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(30), purged).await;
        waited.expect("a snapshot is taken and the log purged");
    }

    async fn answer(&self, request: &MetadataLogRequest) -> MetadataLogResponse {
        log_answer::answer(Some(&self.quorum), Some(BrokerId(2)), request).await
    }

    fn image(&self) -> MetadataImage {
        MetadataImage::clone(&self.images.borrow())
    }
}

/// An empty copy, and the images that it publishes.
fn copy() -> (LogCopy, Images) {
    let (publisher, images) = Publisher::new();
    (LogCopy::new(publisher).0, images)
}

/// Reads until the copy is up to date. `bytes_max` limits each response. Returns the number of
/// snapshot parts received.
async fn catch_up(copy: &mut LogCopy, voter: &Voter, bytes_max: i32) -> usize {
    let mut parts = 0;
    loop {
        let request = MetadataLogRequest {
            max_bytes: bytes_max,
            ..copy.request(0)
        };
        let answer = voter.answer(&request).await;
        parts += usize::from(answer.snapshot != MetadataLogResponse::default().snapshot);
        copy.take(answer).unwrap();
        if copy.next == voter.quorum.view().status().high_watermark {
            return parts;
        }
    }
}

#[tokio::test]
async fn a_copy_has_what_the_voter_has_and_knows_who_leads() {
    let _errors = ErrorCheck::begin();
    let voter = Voter::start();
    voter.change(0..5).await;
    let (mut copy, images) = copy();
    catch_up(&mut copy, &voter, 300).await;
    assert_eq!(**images.borrow(), voter.image());
    let status = copy.status();
    assert_eq!(status.leader, Some(VOTER));
    assert_eq!(&status.members[0].address[..], b"host:9093");
    voter.change(5..7).await;
    catch_up(&mut copy, &voter, 300).await;
    assert_eq!(**images.borrow(), voter.image());
}

#[tokio::test]
async fn whoever_is_too_far_behind_gets_a_snapshot_in_parts() {
    let _errors = ErrorCheck::begin();
    let voter = Voter::start();
    let (mut late, images) = copy();
    voter.change(0..3).await;
    catch_up(&mut late, &voter, 1000).await;
    voter.change(3..200).await;
    voter.wait_until_purged(late.next).await;
    let parts = catch_up(&mut late, &voter, 1000).await;
    assert!(2 < parts, "{parts}");
    assert_eq!(**images.borrow(), voter.image());
}

/// The parts of one snapshot come from one controller.
#[tokio::test]
async fn a_snapshot_that_was_begun_elsewhere_is_begun_anew() {
    let _errors = ErrorCheck::begin();
    let voter = Voter::start();
    voter.change(0..200).await;
    voter.wait_until_purged(0).await;
    let (mut copy, images) = copy();
    let request = MetadataLogRequest {
        max_bytes: 1000,
        ..copy.request(0)
    };
    copy.take(voter.answer(&request).await).unwrap();
    assert_eq!(copy.request(0).snapshot_position, 1000);
    copy.begin_with_another();
    assert_eq!(copy.request(0).snapshot_position, 0);
    copy.take(voter.answer(&request).await).unwrap();
    // The voter takes a new snapshot during the transfer.
    voter.change(200..400).await;
    catch_up(&mut copy, &voter, 1000).await;
    assert_eq!(**images.borrow(), voter.image());
}

#[tokio::test]
async fn answers_that_do_not_fit_change_nothing() {
    let _errors = ErrorCheck::begin();
    let voter = Voter::start();
    voter.change(0..5).await;
    let (mut copy, images) = copy();
    let answer = voter.answer(&copy.request(0)).await;
    copy.take(answer.clone()).unwrap();
    let before = images.borrow().clone();
    assert!(matches!(copy.take(answer), Err(CopyError::OutOfOrder)));
    let refusal = log_answer::answer(None, None, &copy.request(0)).await;
    let refused = copy.take(refusal);
    assert!(matches!(
        refused,
        Err(CopyError::Refused(ErrorCode::NotLeaderOrFollower))
    ));
    assert_eq!(*images.borrow(), before);
}

#[tokio::test]
async fn a_controller_stops_when_a_broker_has_read_entries_that_it_lacks() {
    let errors = ErrorCheck::begin();
    let voter = Voter::start();
    voter.change(0..5).await;
    let image = Arc::clone(&voter.images.borrow());
    let seen = LogId {
        epoch: image.applied_epoch,
        index: image.applied_index,
    };
    let accepts = async |voter: &Voter, seen| {
        let call = |request| async move { Ok::<_, CopyError>(voter.answer(&request).await) };
        check_history(seen, call).await.is_ok()
    };
    assert!(accepts(&voter, seen).await);
    assert_eq!(voter.quorum.health().failure(), None);

    // The second controller has written entries of its own since its restore.
    for (changes, epoch) in [(4, seen.epoch), (6, seen.epoch + 1)] {
        let restored = Voter::start();
        restored.change(0..changes).await;
        assert!(!accepts(&restored, LogId { epoch, ..seen }).await);
        let lines = errors.take_unexpected().concat();
        assert!(
            lines.contains("broker 2 has seen newer metadata"),
            "{lines}"
        );
        until(|| restored.quorum.view().active_epoch().is_none()).await;
    }
}

/// `odradek-quorum` starts the voter's thread. Without that crate's feature `error-check`, no test
/// of the broker would notice a voter that has stopped.
#[tokio::test]
async fn an_error_on_the_thread_of_the_voter_belongs_to_the_test() {
    let errors = ErrorCheck::begin();
    let voter = Voter::start();
    voter.disk.fail(0, io::ErrorKind::Other);
    let epoch = voter.quorum.view().active_epoch().unwrap();
    let proposed = voter.quorum.proposer().propose(vec![Bytes::new()], epoch);
    assert!(proposed.await.is_err());
    let lines = || errors.take_unexpected().concat();
    until(|| lines().contains("quorum has stopped")).await;
}
