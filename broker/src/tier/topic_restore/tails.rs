//! Finds a partition's chunks in the tails of a restore point, and copies them into new tails.
//!
//! These records may belong to open transactions, so no segment object may have them yet.

use futures_util::{StreamExt, stream};
use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::records::{Batches, RecordBatch};
use odradek_tier::{
    formats::{
        segment::BLOCK_BYTES,
        tail::{Chunk, TailBuilder},
    },
    names,
};

use super::report_loss;
use crate::tier::{Tier, led::Led, problems::TierError, upload};

/// The indexes that are read at the same time.
const INDEXES_AHEAD: usize = 16;

/// The chunks of a pointer of `image`, oldest first, each with the key of its tail. They may
/// overlap, and a lost tail leaves a gap.
pub(super) async fn chunks(
    tier: &Tier,
    image: &MetadataImage,
    pointer: &Pointer,
) -> Result<Vec<(String, Chunk)>, TierError> {
    let (bucket, first) = (tier.bucket()?, pointer.first_tail().unwrap_or(i64::MAX));
    let reads = image.tier.tails_from(first).map(|(_, tail)| async move {
        (
            names::tail(&tail.id),
            tier.unless_lost(|| bucket.tail_index(tail)).await,
        )
    });
    let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(INDEXES_AHEAD);
    let (mut chunks, mut end) = (Vec::new(), pointer.end);
    while end < pointer.backup_end()
        && let Some((key, index)) = reads.next().await
    {
        let (index, own) = (
            index?.unwrap_or_default(),
            (pointer.topic_id, pointer.partition),
        );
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

/// Copies the records of `source` that the new partition still lacks. Joins neighbouring chunks.
pub(super) async fn copy(
    tier: &Tier,
    led: &Led,
    image: &MetadataImage,
    source: &Pointer,
) -> Result<(), TierError> {
    let (bucket, mut end) = (tier.bucket()?, led.pointer.backup_end());
    let (mut start, mut batches, mut bytes) = (end, Vec::new(), 0);
    for (key, chunk) in chunks(tier, image, source).await? {
        if chunk.block.end <= end {
            continue;
        }
        let Some(block) = tier
            .unless_lost(|| bucket.block(&key, &chunk.block))
            .await?
        else {
            continue;
        };
        if end < chunk.start || BLOCK_BYTES <= bytes {
            write(tier, led, start, &std::mem::take(&mut batches)).await?;
            report_loss(tier, led, end..chunk.start).await?;
            (start, bytes) = (end.max(chunk.start), 0);
        }
        tier.counters.downloaded_bytes.inc_by(block.len() as u64);
        bytes += block.len();
        let read = Batches::new(block).map_while(Result::ok);
        batches.extend(read.filter(|it| end < it.header().next_offset()));
        end = chunk.block.end;
    }
    write(tier, led, start, &batches).await?;
    report_loss(tier, led, end..source.backup_end()).await
}

/// Writes and commits a tail whose only chunk stands for the offsets from `start` on.
async fn write(
    tier: &Tier,
    led: &Led,
    start: i64,
    batches: &[RecordBatch],
) -> Result<(), TierError> {
    let chunk = Chunk {
        topic_id: led.pointer.topic_id,
        partition: led.pointer.partition,
        leader_epoch: led.epoch.0,
        start,
        ..Chunk::default()
    };
    let mut tail = TailBuilder::default();
    if tail.add(chunk, batches) {
        upload::tails::write(tier, tier.new_id(0, 0)?, tail).await?;
    }
    Ok(())
}
