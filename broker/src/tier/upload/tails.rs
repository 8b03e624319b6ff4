//! The continuous backup: once per `tier.backup.interval.ms`, uploads the newly committed records
//! of all partitions that this broker leads in a shared object, a *tail*. So the number of requests
//! does not grow with the number of partitions.
//!
//! A tail ends at the high watermark, so an open transaction does not hold the backup back. A busy
//! partition is left to its segment objects, so its records are uploaded only once.

use std::{collections::VecDeque, sync::Arc};

use odradek_protocol::{
    LeaderEpoch,
    messages::alter_tier::{ObjectId, TailChunk, TailObject},
};
use odradek_tier::{
    formats::{
        ending::LastTail,
        seal,
        segment::BLOCK_BYTES,
        tail::{Chunk, TailBuilder},
    },
    names,
    plan::{Uploads, upload::FOLD_BYTES},
};
use tokio::time::{Instant, sleep_until};

use super::{batches, progress};
use crate::{
    replica::Partition,
    tier::{
        Tier,
        led::Led,
        problems::{TierError, Work},
    },
};

/// A tail ends with the chunk (the batches of one partition) that reaches this size.
pub(super) const TAIL_BYTES_MAX: u64 = 16 << 20;

/// A partition whose committed records below `end` are not all in the bucket.
#[derive(Debug, Clone)]
struct UploadTarget {
    partition: Arc<Partition>,
    epoch: LeaderEpoch,
    end: i64,
}

impl UploadTarget {
    /// `None` if the bucket has all committed records.
    fn of(led: &Led) -> Option<Self> {
        let epoch = led.epoch;
        let end = led.partition.high_watermark();
        let partition = Arc::clone(&led.partition);
        (!led.is_catching_up && led.pointer.backup_end() < end).then_some(Self {
            partition,
            epoch,
            end,
        })
    }
}

pub(super) async fn run(tier: &Tier) {
    if tier.bucket.is_none() || !tier.config.tier.is_backup_enabled {
        return;
    }
    let mut reported = None;
    loop {
        let began = Instant::now();
        let mut led = tier.all_led();
        led.retain(|it| it.uploads == Uploads::All);
        progress::begin_round(tier, began, &led);
        let targets: Vec<_> = led.iter().filter_map(UploadTarget::of).collect();
        let uploaded = upload(tier, &targets).await;
        tier.note(Work::Tails, &uploaded);
        let next = match uploaded {
            Ok(()) => began + tier.config.tier.interval,
            Err(_) => Instant::now() + tier.tick(),
        };
        // A busy partition reaches its target later, and a failed report is repeated.
        loop {
            let _ = progress::report(tier, &mut reported).await;
            sleep_until(next.min(Instant::now() + tier.tick())).await;
            if next <= Instant::now() {
                break;
            }
        }
    }
}

/// Writes tails until each partition has reached its target, or is left to its segment objects.
async fn upload(tier: &Tier, targets: &[UploadTarget]) -> Result<(), TierError> {
    let mut waiting = targets.iter().cloned().collect::<VecDeque<_>>();
    let mut result = Ok(());
    while !waiting.is_empty() {
        let id = tier.new_id(0, 0)?;
        let wanted = waiting
            .drain(..)
            .filter_map(|target| Some((wanted(tier, &target)?, target)));
        let wanted: VecDeque<_> = wanted.collect();
        let (tail, rest, failure) = tier.disk.run(move || collect(wanted)).await?;
        waiting = rest;
        result = result.and(failure);
        if !tail.blocks.is_empty() {
            write(tier, id, tail).await?;
        }
    }
    result
}

/// Writes a tail, and commits it.
pub(in crate::tier) async fn write(
    tier: &Tier,
    id: ObjectId,
    tail: TailBuilder,
) -> Result<(), TierError> {
    tier.commit_tail(put(tier, id, tail).await?).await
}

/// Writes a tail without committing it.
pub(super) async fn put(
    tier: &Tier,
    id: ObjectId,
    tail: TailBuilder,
) -> Result<LastTail, TierError> {
    let index = seal(&tail.index);
    let index_position = tail.bytes() as i64;
    let object = TailObject {
        size: index_position + index.len() as i64,
        created_ms: tier.clock.now_ms(),
        index_position,
        id,
    };
    let bucket = tier.bucket()?;
    let mut parts = tail.blocks;
    parts.push(index);
    bucket.write(names::tail(&object.id), parts).await?;
    tier.check_prefix().await?;
    tier.counters.uploaded_bytes.inc_by(object.size as u64);
    let chunks = tail.index.chunks.iter().map(|chunk| TailChunk {
        topic_id: chunk.topic_id,
        partition: chunk.partition,
        leader_epoch: chunk.leader_epoch,
        start: chunk.start,
        end: chunk.block.end,
        last_epoch: chunk.block.last_epoch,
    });
    Ok(LastTail {
        chunks: chunks.collect(),
        object,
    })
}

/// The partition with its newest pointer, if the next tail should have a chunk of it.
fn wanted(tier: &Tier, target: &UploadTarget) -> Option<Led> {
    let led = tier
        .led(&target.partition)
        .filter(|it| it.epoch == target.epoch)?;
    let from = led.pointer.backup_end();
    let view = led.partition.view();
    let is_continued = view.local_start().0.max(view.purge_point().offset) <= from;
    let is_busy = 2 * FOLD_BYTES < view.estimate_bytes(from, led.partition.last_stable());
    (from < target.end && is_continued && !is_busy).then_some(led)
}

/// Reads one chunk of each partition, until the tail is full. Also returns the targets that need
/// another tail, and the failure of a partition that was left out. Blocks.
fn collect(
    mut wanted: VecDeque<(Led, UploadTarget)>,
) -> (TailBuilder, VecDeque<UploadTarget>, Result<(), TierError>) {
    let mut tail = TailBuilder::default();
    let mut unfinished = Vec::new();
    let mut result = Ok(());
    while tail.bytes() < TAIL_BYTES_MAX
        && let Some((led, target)) = wanted.pop_front()
    {
        let chunk = Chunk {
            topic_id: led.pointer.topic_id,
            partition: led.pointer.partition,
            leader_epoch: led.epoch.0,
            start: led.pointer.backup_end(),
            arrivals: led.partition.view().arrivals().encode(),
            ..Chunk::default()
        };
        match batches::read(&led.partition, chunk.start..target.end, BLOCK_BYTES, None) {
            Ok(batches) if tail.add(chunk, &batches) => unfinished.push(target),
            Ok(_) | Err(TierError::Outdated) => {}
            Err(error) => result = Err(error),
        }
    }
    let rest = wanted
        .into_iter()
        .map(|(_, target)| target)
        .chain(unfinished);
    (tail, rest.collect(), result)
}
