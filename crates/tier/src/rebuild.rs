//! Rebuilds a missing or corrupt manifest (the list of a partition's segment objects) from a
//! listing of the partition's key prefix.
//!
//! Each segment object describes itself in its *footer*: the index and the producer state. The
//! listing also has objects of failed uploads, replaced objects, and objects with records that an
//! unclean election or a restore has dropped. The keys rule out the last kind, and of the others
//! the newest wins.

use std::{cmp::Reverse, collections::BTreeSet, ops::Range, sync::Arc};

use futures_util::{StreamExt, TryStreamExt, stream};
use odradek_metadata::tier_records::Pointer;
use odradek_protocol::{
    messages::alter_tier::ObjectId,
    records::{BatchHeader, HEADER_LEN},
};
use uuid::Uuid;

use crate::{
    formats::{
        manifest::{Entry, Manifest},
        segment::{SegmentIndex, SegmentState},
        unseal_last,
    },
    names::{self, Folder, Kind},
    store::{Listed, Store, StoreError},
};

/// A footer does not store its length, so ever longer suffixes of the object are searched. For a
/// small object, the later reads rule out a corrupt response.
const SUFFIX_BYTES: [u64; 4] = [16 << 10, 256 << 10, 4 << 20, 32 << 20];

/// The most footers that are read at the same time.
const READS_MAX: usize = 4;

/// A segment object, as it describes itself.
#[derive(Debug, Clone)]
pub(crate) struct Footer {
    pub(crate) entry: Entry,
    /// The purge point of its manifest; `None` if the object is too old to have it.
    purge_point: Option<(i64, Uuid)>,
}

/// The footer of the object `id`; `None` if it is corrupt.
pub(crate) async fn read_footer(
    store: &dyn Store,
    key: &str,
    id: &ObjectId,
    listed: &Listed,
) -> Result<Option<Footer>, StoreError> {
    for len in SUFFIX_BYTES.into_iter().filter(|_| 0 < listed.size) {
        let position = listed.size.saturating_sub(len);
        let mut rest = store.read(key, Some(position..listed.size)).await?;
        let state = unseal_last::<SegmentState>(&mut rest);
        let index = unseal_last::<SegmentIndex>(&mut rest);
        let Some(((_, state_len), (index, index_len))) = state.zip(index) else {
            continue;
        };
        let bytes = position + rest.len() as u64;
        let Some(last) = index.blocks.last().filter(|it| it.range().end == bytes) else {
            continue;
        };
        let mut start = index.start;
        if start < 0 {
            let first = store.read(key, Some(0..HEADER_LEN as u64)).await?;
            let Ok(first) = BatchHeader::parse(&first) else {
                continue;
            };
            start = first.base_offset;
        }
        let timestamps = index.blocks.iter().map(|it| it.max_timestamp);
        let entry = Entry {
            id: id.clone(),
            start,
            end: last.end,
            last_epoch: last.last_epoch,
            max_timestamp: timestamps.max().unwrap_or(-1),
            created_ms: listed.modified_ms,
            bytes: bytes as i64,
            index_len: index_len as i32,
            state_len: state_len as i32,
            is_part: false,
        };
        let purge_point = (0 <= index.start).then_some((index.purge_offset, index.purge_id));
        return Ok(Some(Footer { entry, purge_point }));
    }
    Ok(None)
}

/// The segment objects in `listed` that the writer of the object `newest` can have known. `known`
/// has the names of more objects, which may be lost.
pub(crate) fn candidates<'a>(
    folder: Folder,
    listed: &'a [Listed],
    newest: &ObjectId,
    known: &[Entry],
) -> Vec<(ObjectId, &'a Listed)> {
    let writer = |id: &ObjectId| (id.generation, id.leader_epoch);
    let parsed = listed
        .iter()
        .filter_map(|it| Some((names::parse(&it.name)?, it)));
    let mut found: Vec<_> = parsed
        .filter(|(id, _)| writer(id) <= writer(newest) && id.sequence <= newest.sequence)
        .collect();
    // A later writer begins after the last upload of its predecessors that counts.
    let ids = found
        .iter()
        .map(|it| &it.0)
        .chain(known.iter().map(|it| &it.id));
    let mut firsts: Vec<_> = ids
        .chain([newest])
        .map(|it| (writer(it), it.sequence))
        .collect();
    firsts.sort_unstable();
    firsts.dedup_by_key(|it| it.0);
    found.retain(|(id, listed)| {
        let is_dropped = firsts
            .iter()
            .any(|it| writer(id) < it.0 && it.1 <= id.sequence);
        !is_dropped && folder.key(id, Kind::Segment).ends_with(&listed.name)
    });
    found
}

/// Awaits the footers of the [`candidates`]. Returns those that fit the pointer, newest first.
pub(crate) async fn usable(
    reads: Vec<impl Future<Output = Result<Arc<Option<Footer>>, StoreError>>>,
    pointer: &Pointer,
    generation: i32,
) -> Result<Vec<Footer>, StoreError> {
    let read: Vec<_> = stream::iter(reads)
        .buffered(READS_MAX)
        .try_collect()
        .await?;
    let mut footers: Vec<_> = read.into_iter().filter_map(Arc::unwrap_or_clone).collect();
    let inherited_end = pointer.restored_ends.last().map_or(i64::MAX, |it| it.end);
    footers.retain(|Footer { entry, .. }| {
        entry.end <= pointer.end
            && (entry.id.generation == generation || entry.end <= inherited_end)
    });
    footers.sort_by_key(|Footer { entry, .. }| {
        let id = &entry.id;
        Reverse((
            id.generation,
            id.sequence,
            id.checkpoint,
            entry.created_ms,
            id.unique,
        ))
    });
    Ok(footers)
}

/// Entries for exactly the offsets of `lost`, in order. Each offset comes from the first of
/// `objects` that has it, or else from `lost` itself.
pub fn cover(lost: &Entry, objects: &[Entry]) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut gaps = Vec::from([lost.offsets()]);
    for object in objects.iter().chain([lost]) {
        for gap in std::mem::take(&mut gaps) {
            let Some(part) = object.within(&gap) else {
                gaps.push(gap);
                continue;
            };
            let rest = [gap.start..part.start, part.end..gap.end];
            gaps.extend(rest.into_iter().filter(|it| !it.is_empty()));
            entries.push(part);
        }
    }
    entries.sort_by_key(|it| it.start);
    entries
}

/// The manifest for `offsets`, and its [unconfirmed](crate::bucket::Named::unconfirmed) objects.
pub(crate) fn manifest(
    pointer: &Pointer,
    offsets: Range<i64>,
    mut footers: Vec<Footer>,
) -> (Manifest, BTreeSet<Uuid>) {
    let last = footers.iter().find(|it| it.entry.end == offsets.end);
    let purge_point = last.and_then(|it| it.purge_point);
    if let Some(own) = purge_point.filter(|_| !pointer.owns_log_start()) {
        // Another copy of a compacted log may have values whose tombstones this copy lacks.
        footers.retain(|it| it.purge_point.is_none_or(|it| it == own));
    }
    let mut all: Vec<_> = footers.into_iter().map(|it| it.entry).collect();
    let objects = cover(&Entry::hole(offsets, pointer.max_timestamp), &all);
    all.sort_by_key(|it| it.start);
    let mut unconfirmed = BTreeSet::new();
    let mut reached = i64::MIN;
    for (index, object) in all.iter().enumerate() {
        if object.start < reached || all.get(index + 1).is_some_and(|it| it.start < object.end) {
            unconfirmed.insert(object.id.unique);
        }
        reached = reached.max(object.end);
    }
    let before_holes = objects.windows(2).filter(|it| it[1].is_hole());
    unconfirmed.extend(before_holes.map(|it| it[0].id.unique));
    let (purge_offset, purge_id) = purge_point.unwrap_or_default();
    let pages = Vec::new();
    (
        Manifest {
            pages,
            objects,
            purge_offset,
            purge_id,
            ..Manifest::default()
        },
        unconfirmed,
    )
}
