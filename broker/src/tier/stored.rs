//! Reads one partition's records from the bucket in offset order, for repairs and restores.
//!
//! The unit is a *block*, a run of batches with a checksum. The blocks of the partition's segment
//! objects come first. Its *chunks* follow: its blocks in the tails, which are backup objects with
//! the newest records of many partitions.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::records::BatchHeader;
use odradek_tier::{
    bucket::folder_of,
    formats::{
        segment::{Aborted, Block},
        tail::Chunk,
    },
    names::{self, Kind},
};

use super::{Tier, problems::TierError};

/// The indexes that are read at the same time.
const INDEXES_AHEAD: usize = 16;

/// A sequential reader of one partition's blocks. It skips missing and corrupt ones.
pub(super) struct Blocks<'a> {
    tier: &'a Tier,
    image: &'a MetadataImage,
    pointer: &'a Pointer,
    /// The end offset of the last block that was returned.
    read_to: i64,
    /// The end offset of the blocks that were queued in `listed`.
    listed_to: i64,
    /// The blocks to read next, each with the key of its object and the first offset that it
    /// covers.
    listed: VecDeque<(String, i64, Block)>,
    /// The aborted transactions of the segment objects so far.
    pub(super) aborted: Vec<Aborted>,
    /// The arrivals of the newest chunk that has any, once the chunks are listed.
    pub(super) arrivals: Bytes,
}

/// The batches of one block, whose checksum was verified.
pub(super) struct StoredBlock {
    /// The offsets that they cover. The first batches may be older than the wanted offset.
    pub(super) offsets: std::ops::Range<i64>,
    pub(super) bytes: Bytes,
}

impl<'a> Blocks<'a> {
    /// `pointer` is from `image`.
    pub(super) const fn new(
        tier: &'a Tier,
        image: &'a MetadataImage,
        pointer: &'a Pointer,
        offset: i64,
    ) -> Self {
        Self {
            tier,
            image,
            pointer,
            read_to: offset,
            listed_to: offset,
            listed: VecDeque::new(),
            aborted: Vec::new(),
            arrivals: Bytes::new(),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<StoredBlock>, TierError> {
        let tier = self.tier;
        let bucket = self.tier.bucket()?;
        loop {
            let Some((key, start, block)) = self.listed.pop_front() else {
                if self.pointer.backup_end() <= self.listed_to {
                    return Ok(None);
                }
                self.list().await?;
                continue;
            };
            if self.read_to < block.end
                && let Some(bytes) = tier.unless_lost(|| bucket.block(&key, &block)).await?
            {
                tier.counters.downloaded_bytes.inc_by(bytes.len() as u64);
                // A log start inside a batch makes the chunk begin after its first record.
                let first = BatchHeader::parse(&bytes).map_or(start, |it| it.base_offset);
                let start = start.min(first.max(self.read_to));
                self.read_to = block.end;
                return Ok(Some(StoredBlock {
                    offsets: start..block.end,
                    bytes,
                }));
            }
        }
    }

    /// Lists the blocks of the next object, or of all tails.
    async fn list(&mut self) -> Result<(), TierError> {
        let tier = self.tier;
        let bucket = self.tier.bucket()?;
        let pointer = self.pointer;
        let from = self.listed_to;
        if pointer.end <= from {
            for (key, chunk) in chunks(tier, self.image, pointer).await? {
                self.listed.push_back((key, chunk.start, chunk.block));
                if !chunk.arrivals.is_empty() {
                    self.arrivals = chunk.arrivals;
                }
            }
            self.listed_to = pointer.backup_end();
            return Ok(());
        }
        let found = tier
            .unless_lost(|| bucket.find(pointer, from, i64::MIN))
            .await?;
        let (folder, Some(object)) = (folder_of(pointer), found.flatten()) else {
            self.listed_to = pointer.end;
            return Ok(());
        };
        self.listed_to = object.end;
        if let Some(index) = tier.unless_lost(|| bucket.index(folder, &object)).await? {
            let key = folder.key(&object.id, Kind::Segment);
            let mut start = index.start;
            for block in &index.blocks {
                self.listed.push_back((key.clone(), start, block.clone()));
                start = block.end;
            }
            self.aborted.extend_from_slice(&index.aborted);
        }
        Ok(())
    }
}

/// Takes `block` out of `span`, the bytes of the object `key` from `span_start` on. If it is cut
/// off or corrupt there, it is read again on its own. `None` if it is lost.
pub(super) async fn block_in_span(
    tier: &Tier,
    key: &str,
    span_start: u64,
    span: &Bytes,
    block: &Block,
) -> Result<Option<Bytes>, TierError> {
    let bucket = tier.bucket()?;
    let from = (block.range().start - span_start) as usize;
    match span.get(from..from + block.len as usize) {
        Some(part) if block.matches(part) => Ok(Some(span.slice_ref(part))),
        _ => tier.unless_lost(|| bucket.block(key, block)).await,
    }
}

/// The chunks of a pointer of `image`, oldest first, each with the key of its tail. They may
/// overlap, and a lost tail leaves a gap.
pub(super) async fn chunks(
    tier: &Tier,
    image: &MetadataImage,
    pointer: &Pointer,
) -> Result<Vec<(String, Chunk)>, TierError> {
    let bucket = tier.bucket()?;
    let first = pointer.first_tail().unwrap_or(i64::MAX);
    let reads = image.tier.tails_from(first).map(|(_, tail)| async move {
        (
            names::tail(&tail.id),
            tier.unless_lost(|| bucket.tail_index(tail)).await,
        )
    });
    let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(INDEXES_AHEAD);
    let mut chunks = Vec::new();
    let mut end = pointer.end;
    while end < pointer.backup_end()
        && let Some((key, index)) = reads.next().await
    {
        let index = index?.unwrap_or_default();
        let own = (pointer.topic_id, pointer.partition);
        if let Some(chunk) = index
            .chunks
            .iter()
            .find(|it| (it.topic_id, it.partition) == own)
        {
            end = chunk.block.end;
            chunks.push((key, chunk.clone()));
        }
    }
    Ok(chunks)
}
