//! Verifies a backup, for `odradek backup verify`: checks that the objects that a checkpoint
//! (metadata snapshot) names exist, match their checksums, and cover every offset.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::messages::alter_tier::TailObject;
use uuid::Uuid;

use crate::{
    bucket::{Bucket, folder_of},
    formats::manifest::Entry,
    names::{self, Folder, Kind},
    store::StoreError,
};

/// The most objects that are read at the same time.
const READS_MAX: usize = 8;

/// How much of each object is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// The indexes, which are at the ends of the objects.
    Indexes,
    /// Every byte.
    Records,
}

/// The result of a check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verified {
    /// The segment objects and tails that were checked.
    pub objects: u64,
    /// The bytes of the batches in them.
    pub bytes: u64,
    /// One sentence for each thing that a restore would lack.
    pub problems: Vec<String>,
}

/// Checks the metadata of a checkpoint against the bucket. Fails only if the store does.
pub async fn verify(
    bucket: &Bucket,
    image: &MetadataImage,
    depth: Depth,
) -> Result<Verified, StoreError> {
    verify_further(bucket, image, depth, &mut BTreeSet::new()).await
}

/// Like [`verify`], but does not read the segment objects in `intact`, and adds those that it finds
/// intact. So a long check can go on with a newer checkpoint after garbage collection.
pub async fn verify_further(
    bucket: &Bucket,
    image: &MetadataImage,
    depth: Depth,
    intact: &mut BTreeSet<Uuid>,
) -> Result<Verified, StoreError> {
    let mut verified = Verified::default();
    // The first tail of each partition, and the offset up to which the partition is covered.
    let mut reached = BTreeMap::new();
    for pointer in image.tier.pointers() {
        let name = name_of(image, pointer);
        verified
            .check_objects(bucket, pointer, &name, depth, intact)
            .await?;
        if let Some(first) = pointer.first_tail() {
            reached.insert(folder_of(pointer), (first, pointer.end));
        }
    }
    let first = image.tier.pointers().filter_map(|it| it.first_tail()).min();
    for (number, tail) in image.tier.tails_from(first.unwrap_or(i64::MAX)) {
        let checked = check_tail(bucket, (number, tail), depth, &mut reached).await;
        verified.count(checked, tail.index_position, "a tail")?;
    }
    for pointer in image.tier.pointers() {
        let end = pointer.backup_end();
        if let Some((_, from)) = reached.get(&folder_of(pointer)) {
            verified.report_gap(&name_of(image, pointer), *from, end);
        }
    }
    Ok(verified)
}

fn name_of(image: &MetadataImage, pointer: &Pointer) -> String {
    let topic = image.topic_by_id(pointer.topic_id);
    format!("{}-{}", topic.map_or("", |it| &it.name), pointer.partition)
}

impl Verified {
    async fn check_objects(
        &mut self,
        bucket: &Bucket,
        pointer: &Pointer,
        name: &str,
        depth: Depth,
        intact: &mut BTreeSet<Uuid>,
    ) -> Result<(), StoreError> {
        let objects = match bucket.named(pointer).await {
            Ok(named) => named.objects,
            Err(error) if error.is_loss() || matches!(error, StoreError::Archived(_)) => {
                self.problems.push(format!("{name}: {error}"));
                Vec::new()
            }
            Err(error) => return Err(error),
        };
        let folder = folder_of(pointer);
        let checks = objects.iter().map(|it| {
            let is_known = intact.contains(&it.id.unique);
            async move {
                if is_known {
                    return Ok(());
                }
                check_object(bucket, folder, it, depth).await
            }
        });
        let checks: Vec<_> = checks.collect();
        let results: Vec<_> = stream::iter(checks).buffered(READS_MAX).collect().await;
        let mut reached = pointer.start;
        for (object, checked) in objects.iter().zip(results) {
            if self.count(checked, object.bytes, name)? {
                self.report_gap(name, reached, object.start);
                reached = object.end;
                intact.insert(object.id.unique);
            }
        }
        self.report_gap(name, reached, pointer.end);
        Ok(())
    }

    /// Counts an object, and returns whether it is intact.
    fn count(
        &mut self,
        checked: Result<(), StoreError>,
        bytes: i64,
        owner: &str,
    ) -> Result<bool, StoreError> {
        self.objects += 1;
        self.bytes += bytes as u64;
        match checked {
            Err(error) if error.is_loss() || matches!(error, StoreError::Archived(_)) => {
                self.problems.push(format!("{owner}: {error}"));
            }
            checked => return checked.map(|()| true),
        }
        Ok(false)
    }

    fn report_gap(&mut self, name: &str, from: i64, end: i64) {
        if from < end {
            let last = end - 1;
            self.problems.push(format!(
                "{name}: the backup lacks the offsets {from} to {last}"
            ));
        }
    }
}

async fn check_object(
    bucket: &Bucket,
    folder: Folder,
    object: &Entry,
    depth: Depth,
) -> Result<(), StoreError> {
    let index = bucket.index(folder, object).await?;
    bucket.state(folder, object).await?;
    if depth == Depth::Records {
        let key = folder.key(&object.id, Kind::Segment);
        for block in &index.blocks {
            bucket.block(&key, block).await?;
        }
    }
    Ok(())
}

/// Moves `reached` over the chunks that continue their partitions.
async fn check_tail(
    bucket: &Bucket,
    (number, tail): (i64, &TailObject),
    depth: Depth,
    reached: &mut BTreeMap<Folder, (i64, i64)>,
) -> Result<(), StoreError> {
    let index = bucket.tail_index(tail).await?;
    let key = names::tail(&tail.id);
    let needed = index.chunks.iter().filter_map(|chunk| {
        let folder = chunk.folder();
        let (first, offset) = reached.get(&folder)?;
        let continues = *first <= number && (chunk.start..chunk.block.end).contains(offset);
        continues.then_some((folder, &chunk.block))
    });
    let needed: Vec<_> = needed.collect();
    if depth == Depth::Records {
        let reads: Vec<_> = needed
            .iter()
            .map(|(_, it)| bucket.block(&key, it))
            .collect();
        let reads = stream::iter(reads).buffered(READS_MAX);
        reads.map_ok(drop).try_collect::<()>().await?;
    }
    reached.extend(
        needed
            .into_iter()
            .map(|(folder, block)| (folder, (number, block.end))),
    );
    Ok(())
}
