//! A topic restore copies a partition's backup at a restore point (the *source*) into the backup of
//! a new topic. This file copies the source's newest records, which are in no segment object. They
//! become *tails* of the new partition: the backup objects for recent records.
//!
//! These records may belong to open transactions, and a segment object must end at or below the
//! last stable offset.

use bytes::Bytes;
use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::records::{Batches, RecordBatch};
use odradek_tier::formats::{
    segment::BLOCK_BYTES,
    tail::{Chunk, TailBuilder},
};

use super::report_loss;
use crate::tier::{Tier, led::Led, problems::TierError, stored::Blocks, upload};

/// Copies the records of `source` from `end` on to `led`, the new partition that this broker leads.
/// Joins neighbouring blocks.
pub(super) async fn copy(
    tier: &Tier,
    led: &Led,
    image: &MetadataImage,
    source: &Pointer,
    mut end: i64,
) -> Result<(), TierError> {
    let mut blocks = Blocks::new(tier, image, source, end);
    let mut start = end;
    let mut batches = Vec::new();
    let mut bytes = 0;
    while let Some(block) = blocks.next().await? {
        if end < block.offsets.start || BLOCK_BYTES <= bytes {
            write(
                tier,
                led,
                start,
                &std::mem::take(&mut batches),
                &blocks.arrivals,
            )
            .await?;
            report_loss(tier, led, end..block.offsets.start).await?;
            start = end.max(block.offsets.start);
            bytes = 0;
        }
        bytes += block.bytes.len();
        let read = Batches::new(block.bytes).map_while(Result::ok);
        batches.extend(read.filter(|it| end < it.header().next_offset()));
        end = block.offsets.end;
    }
    write(tier, led, start, &batches, &blocks.arrivals).await?;
    report_loss(tier, led, end..source.backup_end()).await
}

/// Writes and commits a tail with only this partition, which covers the offsets from `start` on.
async fn write(
    tier: &Tier,
    led: &Led,
    start: i64,
    batches: &[RecordBatch],
    arrivals: &Bytes,
) -> Result<(), TierError> {
    let chunk = Chunk {
        topic_id: led.pointer.topic_id,
        partition: led.pointer.partition,
        leader_epoch: led.epoch.0,
        start,
        arrivals: arrivals.clone(),
        ..Chunk::default()
    };
    let mut tail = TailBuilder::default();
    if tail.add(chunk, batches) {
        upload::tails::write(tier, tier.new_id(0, 0)?, tail).await?;
    }
    Ok(())
}
