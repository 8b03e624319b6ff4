//! For a topic restore: copies the source partition's segment objects to the key prefix of the new
//! partition, so that the new topic does not depend on the source's objects.
//!
//! The copies are committed like uploads, so garbage collection treats them alike. The checksum of
//! each block (a run of batches) is verified. A corrupt block splits its object in two, and only
//! its own records are lost.

use std::sync::Arc;

use bytes::Bytes;
use odradek_metadata::tier_records::Pointer;
use odradek_storage::{arrivals::Arrivals, purge_point::PurgePoint};
use odradek_tier::{
    bucket::folder_of,
    formats::{
        manifest::Entry,
        seal,
        segment::{Block, SegmentIndex},
    },
    names::Kind,
    plan::draft::Draft,
    store::Upload,
};

use super::report_loss;
use crate::tier::{
    Tier,
    led::Led,
    problems::TierError,
    upload::objects::{commit, new_id},
};

/// A step commits after this many bytes or objects. A new leader repeats at most one step.
const STEP_BYTES: i64 = 256 << 20;
const STEP_OBJECTS: usize = 64;

/// Copies and commits the next objects. Returns whether there were any.
pub(super) async fn copy_next(tier: &Tier, led: &Led, source: &Pointer) -> Result<bool, TierError> {
    if source.end <= led.pointer.end {
        return Ok(false);
    }
    let bucket = tier.bucket()?;
    let mut copies = Vec::<Entry>::new();
    let named = tier.unless_lost(|| bucket.named(source)).await?;
    let mut objects = named.unwrap_or_default().objects;
    objects.retain(|it| led.pointer.end < it.end);
    for object in &objects {
        copies.extend(copy_object(tier, led, source, object).await?);
        let bytes: i64 = copies.iter().map(|it| it.bytes).sum();
        if STEP_BYTES <= bytes || STEP_OBJECTS <= copies.len() {
            break;
        }
    }
    let Some(last_epoch) = copies.last().map(|it| it.last_epoch) else {
        return Ok(false);
    };
    let mut end = led.pointer.end;
    for copy in &copies {
        report_loss(tier, led, end..copy.start).await?;
        end = copy.end;
    }
    let previous = Arc::unwrap_or_clone(bucket.manifest(&led.pointer).await?);
    let mut draft = Draft::extending(previous, &led.pointer);
    let original = bucket.manifest(source).await?;
    draft.set_purge_point(PurgePoint {
        offset: original.purge_offset,
        id: original.purge_id,
    });
    draft.set_arrivals(&Arrivals::split_from(&original.arrivals).0);
    draft.add(copies);
    commit(tier, led, draft, end, last_epoch)
        .await
        .map(|()| true)
}

/// Writes one object for each run of intact blocks.
async fn copy_object(
    tier: &Tier,
    led: &Led,
    source: &Pointer,
    object: &Entry,
) -> Result<Vec<Entry>, TierError> {
    let bucket = tier.bucket()?;
    let from = folder_of(source);
    let key = from.key(&object.id, Kind::Segment);
    let manifest = bucket.manifest(source).await?;
    let Some(index) = tier.unless_lost(|| bucket.index(from, object)).await? else {
        return Ok(Vec::new());
    };
    let mut rest = index.blocks_from(led.pointer.end.max(object.start)).iter();
    let before = index.blocks.iter().rev().nth(rest.len());
    let mut next = before.map_or(object.start, |it| it.end.max(object.start));
    let mut copies = Vec::new();
    while next < object.end && 0 < rest.len() {
        let id = new_id(tier, led)?;
        let start = next;
        let mut upload = bucket.store().upload(led.folder().key(&id, Kind::Segment));
        let mut blocks = Vec::new();
        let mut position = 0;
        while next < object.end
            && let Some(block) = rest.next()
        {
            next = block.end;
            let Some(bytes) = tier.unless_lost(|| bucket.block(&key, block)).await? else {
                break;
            };
            tier.counters.downloaded_bytes.inc_by(bytes.len() as u64);
            upload.write(bytes).await?;
            blocks.push(Block {
                position,
                ..block.clone()
            });
            position += i64::from(block.len);
        }
        let (end, last_epoch) = match blocks.last() {
            Some(last) if last.end < object.end => (last.end, last.last_epoch),
            Some(_) => (object.end, object.last_epoch),
            None => continue,
        };
        let state = tier.unless_lost(|| bucket.state(from, object)).await?;
        let state = seal(&state.filter(|_| end == object.end).unwrap_or_default());
        let max_timestamp = blocks.iter().map(|it| it.max_timestamp).max().unwrap_or(-1);
        let index = seal(&SegmentIndex {
            blocks,
            start,
            purge_offset: manifest.purge_offset,
            purge_id: manifest.purge_id,
            ..SegmentIndex::clone(&index)
        });
        let copy = Entry {
            id,
            start,
            end,
            last_epoch,
            max_timestamp,
            bytes: position,
            ..object.clone()
        };
        copies.push(finish(tier, led, upload, copy, [index, state]).await?);
    }
    Ok(copies)
}

/// Ends an object with its index and its state.
async fn finish(
    tier: &Tier,
    led: &Led,
    mut upload: Box<dyn Upload>,
    mut copy: Entry,
    [index, state]: [Bytes; 2],
) -> Result<Entry, TierError> {
    copy.index_len = index.len() as i32;
    copy.state_len = state.len() as i32;
    upload.write(index).await?;
    upload.write(state).await?;
    upload.finish().await?;
    tier.counters.uploaded_bytes.inc_by(copy.state_range().end);
    // This may become the only copy, so the store must show that it has the whole object.
    tier.check_prefix().await?;
    tier.bucket()?.state(led.folder(), &copy).await?;
    Ok(copy)
}
