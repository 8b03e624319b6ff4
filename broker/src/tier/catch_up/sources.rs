//! Downloads the batches that catching-up leaders lack, and passes them to each log's [`Refill`].
//!
//! Each partition's segment objects come first. The *tails*, backup objects with the newest records
//! of many partitions, are then read once for all partitions.
//!
//! A missing or corrupt object is skipped. The log then gets an offset gap, which is reported.

use std::{collections::BTreeMap, pin::pin};

use futures_util::{StreamExt, stream};
use odradek_protocol::messages::alter_tier::TailObject;
use odradek_tier::{
    formats::tail::Chunk,
    names::{self, Folder, Kind},
};

use super::refill::Refill;
use crate::tier::{Tier, led::Led, problems::TierError, stored};

/// The blocks of one partition, or the indexes of tails, that are read at the same time.
const BLOCKS_AHEAD: usize = 3;
const INDEXES_AHEAD: usize = 16;

/// One request reads two chunks of a tail, if fewer bytes than this are between them.
const SKIPPED_BYTES_MAX: u64 = 1 << 20;

/// Prepares the log of `led`, and appends the records of its segment objects.
pub(super) async fn read_objects(tier: &Tier, led: Led) -> Result<Refill, TierError> {
    let pointer = std::sync::Arc::clone(&led.pointer);
    let folder = led.folder();
    let mut refill = Refill::begin(tier, led).await?;
    if pointer.end <= refill.position() {
        return Ok(refill);
    }
    let bucket = tier.bucket()?;
    let Some(manifest) = tier.unless_lost(|| bucket.manifest(&pointer)).await? else {
        return Ok(refill);
    };
    let mut objects = Vec::new();
    for page in manifest
        .pages
        .iter()
        .filter(|it| refill.position() < it.end)
    {
        let page = tier
            .unless_lost(|| bucket.objects_in(&pointer, page))
            .await?;
        objects.extend(page.iter().flat_map(|it| it.objects.iter().cloned()));
    }
    for object in objects.iter().chain(&manifest.objects) {
        if object.end <= refill.position() {
            continue;
        }
        let Some(index) = tier.unless_lost(|| bucket.index(folder, object)).await? else {
            continue;
        };
        let key = &folder.key(&object.id, Kind::Segment);
        let blocks = index.blocks_from(refill.position());
        let before = index.blocks.iter().rev().nth(blocks.len());
        let mut start = before.map_or(object.start, |it| it.end);
        let reads: Vec<_> = blocks
            .iter()
            .map(|block| tier.unless_lost(move || bucket.block(key, block)))
            .collect();
        let mut reads = pin!(stream::iter(reads).buffered(BLOCKS_AHEAD));
        for block in blocks {
            let read = reads.next().await.expect("there is a read for each block");
            if let Some(bytes) = read? {
                refill.append_block(tier, start, bytes).await?;
            }
            start = block.end;
        }
    }
    Ok(refill)
}

/// Appends the records of the tails to all these logs. Returns the logs that have them, and the
/// partitions that have failed.
pub(super) async fn read_tails(
    tier: &Tier,
    refills: Vec<Refill>,
) -> (Vec<Refill>, Vec<(Folder, TierError)>) {
    let mut pass = TailPass {
        refills: refills
            .into_iter()
            .map(|it| (it.led.folder(), it))
            .collect(),
        failed: Vec::new(),
    };
    if let Err(error) = pass.read_all(tier).await {
        let unfinished = pass
            .refills
            .extract_if(.., |_, it| it.first_tail().is_some());
        pass.failed
            .extend(unfinished.map(|(folder, _)| (folder, error.clone())));
    }
    (pass.refills.into_values().collect(), pass.failed)
}

struct TailPass {
    refills: BTreeMap<Folder, Refill>,
    failed: Vec<(Folder, TierError)>,
}

impl TailPass {
    async fn read_all(&mut self, tier: &Tier) -> Result<(), TierError> {
        let Some(first) = self.refills.values().filter_map(Refill::first_tail).min() else {
            return Ok(());
        };
        let bucket = tier.bucket()?;
        let image = tier.metadata.image();
        let tails: Vec<_> = image.tier.tails_from(first).collect();
        let indexes: Vec<_> = tails
            .iter()
            .map(|&(_, tail)| tier.unless_lost(move || bucket.tail_index(tail)))
            .collect();
        let mut indexes = pin!(stream::iter(indexes).buffered(INDEXES_AHEAD));
        for (number, tail) in tails {
            if self.refills.values().all(|it| it.first_tail().is_none()) {
                break;
            }
            let index = indexes.next().await.expect("there is a read for each tail");
            let Some(index) = index? else {
                continue;
            };
            let is_wanted = |chunk: &&Chunk| {
                let refill = self.refills.get(&chunk.folder());
                // An earlier tail may have records that the partition's backup has dropped.
                refill.is_some_and(|it| {
                    it.first_tail().is_some_and(|it| it <= number)
                        && it.position() < chunk.block.end
                })
            };
            let wanted: Vec<_> = index.chunks.iter().filter(is_wanted).collect();
            let is_near = |a: &&Chunk, b: &&Chunk| {
                b.block.range().start - a.block.range().end < SKIPPED_BYTES_MAX
            };
            for run in wanted.chunk_by(is_near) {
                self.read_adjacent_chunks(tier, tail, run).await?;
            }
        }
        Ok(())
    }

    /// Reads neighbouring chunks with one request.
    async fn read_adjacent_chunks(
        &mut self,
        tier: &Tier,
        tail: &TailObject,
        run: &[&Chunk],
    ) -> Result<(), TierError> {
        let key = names::tail(&tail.id);
        let start = run[0].block.range().start;
        let range = start..run[run.len() - 1].block.range().end;
        let bucket = tier.bucket()?;
        let read = || bucket.store().read(&key, Some(range.clone()));
        let Some(bytes) = tier.unless_lost(read).await? else {
            return Ok(());
        };
        for chunk in run {
            let folder = chunk.folder();
            let part = stored::block_in_span(tier, &key, start, &bytes, &chunk.block).await?;
            if let Some((refill, part)) = self.refills.get_mut(&folder).zip(part)
                && let Err(error) = refill.append_chunk(tier, chunk, part).await
            {
                self.refills.remove(&folder);
                self.failed.push((folder, error));
            }
        }
        Ok(())
    }
}
