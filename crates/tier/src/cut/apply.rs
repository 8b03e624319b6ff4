//! Applies the [consistent cut](super) of earlier restores to batches that are read from the
//! bucket. It turns the commit markers of the transactions that a restore has aborted into abort
//! markers, and removes the offset commits that it has dropped.
//!
//! Objects are immutable, and a read-only restore may not write any. So the cuts are stored in the
//! partition's [`Pointer`] in the metadata, and every reader applies them. That is idempotent.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use odradek_metadata::tier_records::{AbortedRange, Pointer};
use odradek_protocol::records::{
    BatchHeader, BatchRecords, BatchRewriter, Batches, RecordBatch,
    control::{EndTransactionMarker, TransactionOutcome},
    rewrite::without_records,
};

use super::offset_commit;
use crate::formats::segment::{Aborted, SegmentIndex};

/// The block with abort markers for the aborted transactions, and without the dropped offset
/// commits.
pub fn batches(pointer: &Pointer, block: Bytes) -> Bytes {
    let all = || Batches::new(block.clone()).map_while(Result::ok);
    if pointer.restored_ends.is_empty() || !all().any(|it| is_cut(pointer, it.header())) {
        return block;
    }
    let mut bytes = BytesMut::with_capacity(block.len());
    for batch in all() {
        let changed = is_cut(pointer, batch.header()).then(|| rewritten(&batch));
        bytes.extend_from_slice(&changed.flatten().unwrap_or(batch).to_bytes());
    }
    bytes.freeze()
}

/// The index of a segment object, with the aborted transactions that readers of `block` need.
pub fn index(pointer: &Pointer, index: &Arc<SegmentIndex>, block: &Bytes) -> Arc<SegmentIndex> {
    let mut index = Arc::clone(index);
    for range in ranges(pointer) {
        let headers = Batches::new(block.clone()).map_while(|it| Some(*it.ok()?.header()));
        let own: Vec<_> = headers.filter(|it| is_in(range, it)).collect();
        if own.is_empty() {
            continue;
        }
        let aborted = &mut Arc::make_mut(&mut index).aborted;
        let producer_id = range.producer_id;
        // A consumer uses up one entry for each abort marker, so none may occur twice.
        aborted.retain(|it| {
            let is_apart = it.last_offset < range.first || range.last < it.first_offset;
            it.producer_id != producer_id || is_apart
        });
        for part in own.split_inclusive(|it| it.attributes.is_control()) {
            let marker = part.last().filter(|it| it.attributes.is_control());
            aborted.push(Aborted {
                producer_id,
                first_offset: part[0].base_offset,
                last_offset: marker.map_or(range.last, |it| it.base_offset),
            });
        }
        aborted.sort_by_key(|it| it.last_offset);
    }
    index
}

/// The transactions that restores have aborted.
pub fn ranges(pointer: &Pointer) -> impl Iterator<Item = &AbortedRange> {
    pointer.restored_ends.iter().flat_map(|it| &it.aborted)
}

fn is_in(range: &AbortedRange, header: &BatchHeader) -> bool {
    range.producer_id == header.producer_id
        && (range.first..=range.last).contains(&header.base_offset)
}

fn is_cut(pointer: &Pointer, header: &BatchHeader) -> bool {
    if header.attributes.is_transactional() {
        return header.attributes.is_control() && ranges(pointer).any(|it| is_in(it, header));
    }
    let mut ends = pointer
        .restored_ends
        .iter()
        .filter(|it| 0 <= it.commits_from);
    ends.any(|it| (it.commits_from..it.end).contains(&header.base_offset))
}

/// `None` if the batch is unreadable, and so has no effect.
fn rewritten(batch: &RecordBatch) -> Option<RecordBatch> {
    let header = batch.header();
    let records = BatchRecords::read(batch).ok()?;
    let abort = EndTransactionMarker {
        outcome: TransactionOutcome::Abort,
        coordinator_epoch: 0,
    }
    .key();
    let mut rewriter = BatchRewriter::new(header);
    let mut is_empty = true;
    for record in &records {
        let mut record = record.ok()?;
        if header.attributes.is_control() {
            record.key = Some(&abort);
        } else if offset_commit(&record).is_some() {
            continue;
        }
        rewriter.push(&record).ok()?;
        is_empty = false;
    }
    Some(if is_empty {
        without_records(header)
    } else {
        rewriter.build()
    })
}
