#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use bytes::Bytes;
use odradek_metadata::tier_records::RestoredEnd;

use super::*;
use crate::{
    formats::manifest::PAGE_ENTRIES,
    store::Store,
    test_support::{FOLDER, Sample},
};

/// A partition with one record in each object, and the keys of the objects.
fn sample(objects: usize) -> (Sample, Vec<String>) {
    let mut sample = Sample::new();
    let keys = (0..objects).map(|_| sample.upload()).collect();
    (sample, keys)
}

async fn audit(sample: &Sample) -> Audit {
    Audit::of(&sample.bucket(), &sample.pointer, None)
        .await
        .unwrap()
}

fn lost(audit: &Audit) -> Vec<(i64, i64)> {
    audit
        .lost_objects()
        .iter()
        .map(|it| (it.start, it.end))
        .collect()
}

fn corrupt_manifest(sample: &Sample) {
    let key = FOLDER.key(sample.pointer.manifest.as_ref().unwrap(), Kind::Manifest);
    sample.store.put(key, Bytes::from("ODRK"));
}

/// Copies a segment object to a changed name.
async fn copy(sample: &Sample, key: &str, change: impl Fn(&mut ObjectId)) -> ObjectId {
    let mut id = names::parse(key.rsplit('/').next().unwrap()).unwrap();
    id.unique = Uuid::max();
    change(&mut id);
    let bytes = sample.store.read(key, None).await.unwrap();
    sample.store.put(FOLDER.key(&id, Kind::Segment), bytes);
    id
}

#[tokio::test]
async fn missing_short_and_corrupt_objects_are_found_despite_the_cache() {
    let (sample, keys) = sample(4);
    let bucket = Bucket::new(Arc::new(sample.store.clone()), 1 << 20);
    let audit = async || Audit::of(&bucket, &sample.pointer, Some(3)).await.unwrap();
    assert!(audit().await.is_clean());
    sample.store.delete(&keys[0]).await.unwrap();
    sample.store.put(keys[1].clone(), Bytes::new());
    let size = sample.store.read(&keys[3], None).await.unwrap().len();
    sample.store.put(keys[3].clone(), vec![0; size].into());
    corrupt_manifest(&sample);
    let found = audit().await;
    assert_eq!(lost(&found), [(0, 1), (1, 2), (3, 4)]);
    assert_eq!(found.lost_manifests.len(), 1);
}

#[tokio::test]
async fn a_lost_page_and_a_corrupt_manifest_are_rebuilt_as_they_were() {
    let (sample, _) = sample(PAGE_ENTRIES + 2);
    let before = audit(&sample).await.named;
    let page = FOLDER.key(&before.pages[0].id, Kind::Manifest);
    sample.store.delete(&page).await.unwrap();
    let facts = |it: &Entry| {
        (
            it.id.clone(),
            it.offsets(),
            it.max_timestamp,
            it.state_range(),
        )
    };
    for _ in ["the page", "the manifest too"] {
        let after = audit(&sample).await.named;
        assert!(
            after
                .objects
                .iter()
                .map(facts)
                .eq(before.objects.iter().map(facts))
        );
        assert_eq!((after.rebuilt.len(), after.unconfirmed.len()), (1, 0));
        let found = sample.bucket().find(&sample.pointer, 0, 7).await;
        assert_eq!(found.unwrap().unwrap().start, 7);
        assert!(
            sample
                .bucket()
                .named_exactly(&sample.pointer)
                .await
                .is_err()
        );
        corrupt_manifest(&sample);
    }
}

#[tokio::test]
async fn an_object_of_a_dropped_history_fills_no_hole() {
    let dropped: [fn(&mut ObjectId); 3] = [
        |deposed| deposed.leader_epoch -= 1,
        |ancestor| (ancestor.generation, ancestor.sequence) = (1, 0),
        |later| later.sequence = 9,
    ];
    for change in dropped {
        let (mut sample, keys) = sample(3);
        sample.pointer.restored_ends.push(RestoredEnd::default());
        copy(&sample, &keys[1], change).await;
        sample.store.delete(&keys[1]).await.unwrap();
        corrupt_manifest(&sample);
        assert_eq!(lost(&audit(&sample).await), [(1, 2)]);
    }
}

#[tokio::test]
async fn of_two_attempts_of_one_upload_neither_is_confirmed() {
    let (sample, keys) = sample(3);
    copy(&sample, &keys[1], |_| {}).await;
    corrupt_manifest(&sample);
    let named = audit(&sample).await.named;
    let unconfirmed = named
        .objects
        .iter()
        .map(|it| named.unconfirmed.contains(&it.id.unique));
    assert_eq!(unconfirmed.collect::<Vec<_>>(), [false, true, false]);
}

#[tokio::test]
async fn a_spare_covers_its_part_of_a_loss() {
    let (mut sample, keys) = sample(3);
    let spare = copy(&sample, &keys[1], |it| it.sequence = 4).await;
    sample.store.delete(&keys[1]).await.unwrap();
    let next = sample.new_id();
    let found = audit(&sample).await;
    let spares = found.spares(&sample.bucket(), &sample.pointer, &next).await;
    let covered = rebuild::cover(&Entry::hole(0..3, -1), &spares.unwrap());
    let parts: Vec<_> = covered
        .iter()
        .map(|it| (it.offsets(), it.id == spare))
        .collect();
    assert_eq!(parts, [(0..1, false), (1..2, true), (2..3, false)]);
}
