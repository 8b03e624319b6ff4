#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use odradek_metadata::tier_records::Hold;

use super::*;
use crate::{
    formats::manifest::PAGE_ENTRIES,
    names::Kind,
    store::Store as _,
    test_support::{EPOCH, FOLDER, Sample},
    verify::{Depth, verify},
};

/// Sweeps with the checkpoint `base`, or an earlier one.
async fn sweep(sample: &Sample, base: i64) -> Swept {
    let bucket = sample.bucket();
    let claim = &sample.claim;
    let listed = bucket.checkpoints().await.unwrap();
    match choose_base(&listed, claim, (claim.checkpoint - base).max(0)) {
        Some(base) => Sweeper::default()
            .sweep(&bucket, claim, &listed, base, &sample.image())
            .await
            .unwrap(),
        None => Swept::default(),
    }
}

async fn problems(sample: &Sample) -> Vec<String> {
    verify(&sample.bucket(), &sample.image(), Depth::Records)
        .await
        .unwrap()
        .problems
}

#[tokio::test]
async fn an_expired_object_stays_until_the_base_no_longer_names_it() {
    let mut sample = Sample::new();
    let [first, second] = [(); 2].map(|()| sample.upload());
    sample.checkpoint();
    sample.pointer.start = 1;
    sample.checkpoint();
    let third = sample.upload();

    assert_eq!(sweep(&sample, 0).await.deleted, 0);
    assert_eq!(sweep(&sample, 1).await.deleted, 1, "the first manifest");
    assert_eq!(
        sweep(&sample, 2).await.deleted,
        2,
        "the first object and checkpoint"
    );
    assert_eq!(
        [first, second, third].map(|it| sample.has(&it)),
        [false, true, true]
    );
    assert_eq!(problems(&sample).await, [""; 0]);
}

#[tokio::test]
async fn an_unnamed_object_goes_only_if_no_controller_can_accept_it() {
    let mut sample = Sample::new();
    sample.upload();
    sample.checkpoint();
    let cases = [
        ((2, EPOCH, 2), true),
        ((2, EPOCH + 1, 2), true),
        ((3, 0, 0), true),
        ((2, EPOCH, 1), false),
        ((2, EPOCH - 1, 2), false),
        ((1, EPOCH + 1, 9), false),
    ];
    let keys = cases.map(|((generation, leader_epoch, sequence), _)| {
        let id = ObjectId {
            generation,
            leader_epoch,
            sequence,
            ..sample.new_id()
        };
        sample
            .store
            .put(FOLDER.key(&id, Kind::Segment), Bytes::new());
        FOLDER.key(&id, Kind::Segment)
    });
    sweep(&sample, 1).await;
    assert_eq!(
        keys.map(|it| sample.has(&it)),
        cases.map(|(_, stays)| stays)
    );
}

#[tokio::test]
async fn a_topic_that_is_newer_than_the_base_keeps_its_objects() {
    let mut sample = Sample::new();
    sample.has_topic = false;
    // The image of a checkpoint is older than its commit, so this writer may know a newer topic.
    let key = sample.upload();
    sample.checkpoint();
    sweep(&sample, 1).await;
    assert!(sample.has(&key));
    sample.checkpoint();
    sweep(&sample, 2).await;
    assert!(!sample.has(&key));
}

#[tokio::test]
async fn a_tail_on_its_way_stays_until_the_controller_would_refuse_it() {
    let mut sample = Sample::new();
    let key = names::tail(&sample.new_id());
    sample.store.put(key.clone(), Bytes::new());
    for _ in 0..=TAIL_CHECKPOINTS_MAX {
        sample.checkpoint();
    }
    sweep(&sample, i64::MAX).await;
    assert!(sample.has(&key));
    sample.checkpoint();
    sweep(&sample, i64::MAX).await;
    assert!(!sample.has(&key));
}

#[tokio::test]
async fn a_superseded_cluster_deletes_nothing() {
    let mut sample = Sample::new();
    sample.upload();
    sample.pointer.start = 1;
    sample.checkpoint();
    sample.add_owner(3, Uuid::max());
    assert_eq!(sweep(&sample, 1).await.deleted, 0);
}

#[tokio::test]
async fn a_lost_manifest_keeps_all_objects_of_its_partition() {
    let mut sample = Sample::new();
    let key = sample.upload();
    sample.checkpoint();
    let manifest = FOLDER.key(sample.pointer.manifest.as_ref().unwrap(), Kind::Manifest);
    sample.store.delete(&manifest).await.unwrap();
    assert_eq!(
        sweep(&sample, 1).await.losses,
        [StoreError::Missing(manifest)]
    );
    assert!(sample.has(&key));
    assert_eq!(problems(&sample).await, [""; 0], "it can be rebuilt");
}

#[tokio::test]
async fn pages_are_searched_kept_and_verified() {
    let mut sample = Sample::new();
    let keys: Vec<_> = (0..2 * PAGE_ENTRIES + 3).map(|_| sample.upload()).collect();
    sample.pointer.start = PAGE_ENTRIES as i64 + 1;
    sample.checkpoint();
    sweep(&sample, 1).await;
    let kept = sample
        .store
        .keys()
        .into_iter()
        .filter(|it| it.starts_with(TOPICS));
    assert_eq!(
        kept.count(),
        PAGE_ENTRIES + 2 + 2,
        "with one page and the manifest"
    );
    for (offset, timestamp, start) in [(0, 0, 257), (300, 0, 300), (0, 513, 513)] {
        let found = sample
            .bucket()
            .find(&sample.pointer, offset, timestamp)
            .await;
        assert_eq!(found.unwrap().unwrap().start, start);
    }
    assert_eq!(problems(&sample).await, [""; 0]);

    let mut bytes = sample.store.read(&keys[300], None).await.unwrap().to_vec();
    bytes[0] ^= 1;
    sample.store.put(keys[300].clone(), bytes.into());
    assert_eq!(
        problems(&sample).await[1],
        "t-0: the backup lacks the offsets 300 to 300"
    );
}

#[tokio::test]
async fn a_hold_keeps_the_objects_of_its_checkpoint() {
    let mut sample = Sample::new();
    let key = sample.upload();
    sample.checkpoint();
    sample.pointer.start = 1;
    sample.checkpoint();
    for (generation, checkpoint, stays) in [(1, 9, true), (2, 1, true), (2, 2, false)] {
        sample.claim.holds = vec![Hold {
            generation,
            checkpoint,
            ..Hold::default()
        }];
        sweep(&sample, 2).await;
        assert_eq!(sample.has(&key), stays);
    }
}
