//! Uploads a range of one partition's log, in three steps: it writes segment objects, writes the
//! manifest that lists them, and asks the controller to commit that manifest to the partition's
//! *pointer* (its record in the metadata).
//!
//! The pointer's sequence number counts its uploads, and each new object has the next number in its
//! key. If the commit fails, garbage collection recognises the orphaned objects by that number.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use odradek_protocol::messages::alter_tier::{ObjectId, Upload};
use odradek_storage::{purge_point::PurgePoint, read::LogView};
use odradek_tier::{
    formats::{
        manifest::{Entry, Manifest},
        seal,
        segment::{Aborted, BLOCK_BYTES, Block, BlockBuilder, SegmentIndex, SegmentState},
    },
    names::{Folder, Kind},
    plan::{change::Change, draft::Draft},
    store::StoreError,
};

use super::batches;
use crate::{
    replica::Partition,
    tier::{Tier, led::Led, problems::TierError},
};

/// An object ends at this size, or at `segment.bytes`. An upload that is not a rewrite ends with
/// the object that reaches this size.
const OBJECT_BYTES_MAX: u64 = 256 << 20;

/// One disk job reads this much. The allocator keeps the peak of each disk thread, so whole blocks
/// exist only on the thread `tier`.
const READ_BYTES: usize = 1 << 20;

/// The log from which objects are made.
pub(super) struct Source<'a> {
    partition: &'a Arc<Partition>,
    folder: Folder,
    /// The purge point of the manifest.
    pub(super) purge_point: PurgePoint,
    /// See [`batches::read`].
    copied_from: Option<PurgePoint>,
}

impl<'a> Source<'a> {
    /// The log as it is now, including the part from which compaction has removed tombstones.
    pub(super) fn whole(partition: &'a Arc<Partition>, folder: Folder) -> Self {
        let purge_point = partition.view().purge_point();
        Self {
            partition,
            folder,
            purge_point,
            copied_from: Some(purge_point),
        }
    }
}

/// Adds objects to the manifest `previous`. Without one, the new objects replace all.
pub(super) async fn append(
    tier: &Tier,
    led: &Led,
    previous: Option<Arc<Manifest>>,
    due_end: i64,
) -> Result<(), TierError> {
    let pointer = &*led.pointer;
    let view = led.partition.view();
    let is_new = previous.is_none();
    if is_new && pointer.owns_log_start() {
        // The topic was tiered meanwhile, so its objects may have the only copy.
        return Err(TierError::Outdated);
    }
    let _held = is_new.then(|| led.partition.hold_purges());
    // A tiered log is no longer compacted, and has no other source than this one.
    let copied_from = (is_new || pointer.owns_log_start()).then(|| view.purge_point());
    let from = if is_new { pointer.start } else { pointer.end };
    let mut draft = match previous {
        Some(previous) => Draft::extending(Arc::unwrap_or_clone(previous), pointer),
        None => Draft::rewriting(pointer),
    };
    if let Some(point) = copied_from {
        draft.set_purge_point(point);
    }
    let source = Source {
        partition: &led.partition,
        folder: led.folder(),
        purge_point: draft.purge_point(),
        copied_from,
    };
    let mut next = from.max(view.local_start().0);
    let mut bytes = 0;
    let mut last = None;
    if from < next && is_new {
        // If retention has raised the log start offset, that is committed first.
        return Err(TierError::Outdated);
    } else if from < next && pointer.owns_log_start() {
        let partition = led.partition.identity();
        tracing::warn!(%partition, from, to = next, "records were removed before their upload");
    }
    // Compaction may remove a value meanwhile, so a new copy must reach the value that replaces it.
    let is_compacted = is_new && led.partition.config().cleanup_compact;
    let cleanable_end = || view.closed_end().min(led.partition.last_stable());
    let end = || due_end.max(if is_compacted { cleanable_end() } else { 0 });
    let replaces_copy = is_compacted && 0 < pointer.backup_end();
    let check_source = || check_not_corrupt(led, if replaces_copy { cleanable_end() } else { 0 });
    check_source()?;
    while next < end() && (is_new || bytes < OBJECT_BYTES_MAX) {
        let Some(entry) = write_object(tier, &source, new_id(tier, led)?, next..end()).await?
        else {
            break;
        };
        next = entry.end;
        bytes += entry.bytes as u64;
        last = Some(entry.last_epoch);
        draft.add([entry]);
    }
    check_source()?;
    let Some(last_epoch) = last else {
        return Ok(());
    };
    commit(tier, led, draft, next, last_epoch).await
}

/// Writes the manifest, whose objects end at `end`, and commits it.
pub(in crate::tier) async fn commit(
    tier: &Tier,
    led: &Led,
    mut draft: Draft,
    end: i64,
    last_epoch: i32,
) -> Result<(), TierError> {
    draft.set_arrivals(&led.partition.view().arrivals());
    let (mut manifest, verified) = draft.verify(end)?;
    let upload = Upload {
        manifest: write_manifest(tier, led, &mut manifest).await?,
        last_epoch,
        max_timestamp: manifest
            .entries()
            .map(|it| it.max_timestamp)
            .max()
            .unwrap_or(-1),
        high_watermark: led
            .partition
            .high_watermark()
            .max(led.pointer.inherited_end()),
    };
    tier.commit_changes(&[led.propose(Change::Upload(verified, upload))])
        .await
}

/// Fails if the log is corrupt below `end`. A new copy would end at the corruption, and lack each
/// key whose newest value comes later. The old copy has a value for that key.
fn check_not_corrupt(led: &Led, end: i64) -> Result<(), TierError> {
    let partition = led.partition.identity();
    let offset = led.partition.sound_end();
    if offset < end {
        return Err(TierError::Damaged(partition.to_string(), offset));
    }
    Ok(())
}

/// The id is made while this broker knows the topic, which tells the sweeper that the topic is
/// older than the object.
pub(in crate::tier) fn new_id(tier: &Tier, led: &Led) -> Result<ObjectId, TierError> {
    let id = tier.new_id(led.epoch.0, led.pointer.sequence + 1)?;
    led.is_current().then_some(id).ok_or(TierError::Outdated)
}

/// Writes one object from the start of `offsets`. `None` if there is no batch.
pub(super) async fn write_object(
    tier: &Tier,
    source: &Source<'_>,
    id: ObjectId,
    offsets: Range<i64>,
) -> Result<Option<Entry>, TierError> {
    let store = tier.bucket()?.store();
    let key = source.folder.key(&id, Kind::Segment);
    let bytes_max = OBJECT_BYTES_MAX.min(source.partition.config().segment_bytes.into());
    let mut object = store.upload(key.clone());
    let mut blocks = Vec::<Block>::new();
    let mut end = offsets.start;
    let mut bytes = 0;
    while end < offsets.end && bytes < bytes_max {
        let byte_range = bytes..bytes_max.min(bytes + BLOCK_BYTES as u64);
        let read = read_block(tier, source, end..offsets.end, byte_range);
        let Some((block, content)) = read.await? else {
            break;
        };
        end = block.end;
        bytes = block.range().end;
        blocks.push(block);
        object.write(content).await?;
    }
    let Some(last_epoch) = blocks.last().map(|it| it.last_epoch) else {
        return Ok(None);
    };
    let max_timestamp = blocks.iter().map(|it| it.max_timestamp).max().unwrap_or(-1);
    let view = source.partition.view().clone();
    let copied_from = source.copied_from;
    let read = move || state_of(&view, offsets.start..end, copied_from);
    let (aborted, state) = tier.disk.run(read).await??;
    let index = SegmentIndex {
        blocks,
        aborted,
        start: offsets.start,
        purge_offset: source.purge_point.offset,
        purge_id: source.purge_point.id,
    };
    let index = seal(&index);
    let state = seal(&state);
    let entry = Entry {
        id,
        start: offsets.start,
        end,
        last_epoch,
        max_timestamp,
        created_ms: tier.clock.now_ms(),
        bytes: bytes as i64,
        index_len: index.len() as i32,
        state_len: state.len() as i32,
        is_part: false,
    };
    object.write(index).await?;
    object.write(state.clone()).await?;
    object.finish().await?;
    tier.counters.uploaded_bytes.inc_by(entry.state_range().end);
    // The local copy may go after this upload, so the store must show that it has the whole object.
    tier.check_prefix().await?;
    if store.read(&key, Some(entry.state_range())).await? != state {
        return Err(StoreError::Damaged(key).into());
    }
    Ok(Some(entry))
}

/// Reads one block from the start of `offsets`, until it fills `byte_range` of its object.
async fn read_block(
    tier: &Tier,
    source: &Source<'_>,
    mut offsets: Range<i64>,
    byte_range: Range<u64>,
) -> Result<Option<(Block, Bytes)>, TierError> {
    let wanted = (byte_range.end - byte_range.start) as usize;
    let copied_from = source.copied_from;
    // The last batch may end beyond `byte_range`.
    let mut block = BlockBuilder::new(byte_range.start as i64, wanted + wanted / 4);
    while !offsets.is_empty() && block.bytes() < wanted {
        let partition = Arc::clone(source.partition);
        let rest = offsets.clone();
        let bytes_max = READ_BYTES.min(wanted - block.bytes());
        let read = move || batches::read(&partition, rest, bytes_max, copied_from);
        let batches = tier.disk.run(read).await??;
        let Some(last) = batches.last() else {
            break;
        };
        offsets.start = last.header().next_offset();
        block.add(&batches);
    }
    Ok(block.finish())
}

/// The aborted transactions in `offsets`, and the state at their end. Blocks.
fn state_of(
    view: &LogView,
    offsets: Range<i64>,
    copied_from: Option<PurgePoint>,
) -> Result<(Vec<Aborted>, SegmentState), TierError> {
    let aborted = view
        .aborted_transactions(&offsets)
        .into_iter()
        .map(|it| Aborted {
            producer_id: it.producer_id,
            first_offset: it.first_offset,
            last_offset: it.last_offset,
        });
    let history_state = view.state_at(offsets.end)?.encode();
    // Retention and compaction forget transactions. `state_at` has waited for a running swap.
    batches::check_nothing_removed(view, offsets.start, copied_from)?;
    Ok((aborted.collect(), SegmentState { history_state }))
}

/// Writes the full pages, and then the manifest. Returns the name of the manifest.
async fn write_manifest(
    tier: &Tier,
    led: &Led,
    manifest: &mut Manifest,
) -> Result<ObjectId, TierError> {
    let write = async |id: &ObjectId, content: &Manifest| {
        let bucket = tier.bucket()?;
        let key = led.folder().key(id, Kind::Manifest);
        bucket.write(key, vec![seal(content)]).await?;
        tier.check_prefix().await?;
        // This read checks the object, and puts it into the cache for the next upload.
        bucket.page(led.folder(), id).await?;
        Ok::<_, TierError>(())
    };
    loop {
        let id = new_id(tier, led)?;
        match manifest.take_page(&id) {
            Some(page) => write(&id, &page).await?,
            None => return write(&id, manifest).await.map(|()| id),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::replica::retention_race::{self, END};

    #[tokio::test]
    async fn an_upload_fails_if_its_segment_is_deleted_before_it_has_the_aborted_transactions() {
        retention_race::sweep("", async |broker| {
            let partition = broker.partition("t", 0);
            let read = batches::read(&partition, 0..END, READ_BYTES, None);
            let is_deleted = partition.local_start().0 == END;
            assert_eq!(matches!(read, Err(TierError::Outdated)), is_deleted);
            read.is_ok_and(|it| it.len() == 2)
        })
        .await;

        let broker = retention_race::start("").await;
        let partition = broker.partition("t", 0);
        let state = || state_of(partition.view(), 0..END, None);
        assert_eq!(state().unwrap().0.len(), 1);
        retention_race::delete_first_segment(&partition);
        assert!(matches!(state(), Err(TierError::Outdated)));
    }
}
