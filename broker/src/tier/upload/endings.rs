//! Uploads the last records of a deleted topic before its log files are removed, so that a restore
//! of the topic loses nothing. The records go into tails (backup objects for many partitions), and
//! an [`Ending`] object lists these.
//!
//! A restore begins with the last checkpoint (metadata snapshot in the bucket) that has the topic.
//! So the upload begins where the newest checkpoint at the deletion ends, whatever was committed
//! after it. It covers the whole log if that checkpoint lacks the topic, or may have values whose
//! tombstones compaction has removed.

use std::{collections::VecDeque, ops::Range, sync::Arc, time::Duration};

use odradek_config::topic::{IS_COPY_DISABLED, is_on};
use odradek_metadata::PartitionImage;
use odradek_protocol::{LeaderEpoch, messages::topic_restore::TopicConfig, records::Batches};
use odradek_tier::{
    cut::apply,
    formats::{
        ending::{self, Ending, LastTail, LastTopic, PartitionEnd},
        seal,
        segment::BLOCK_BYTES,
        tail::{Chunk, TailBuilder},
    },
    names::{self, CheckpointName},
    restore_points,
};
use tokio::time::{Instant, sleep};

use super::{batches, tails};
use crate::{
    replica::{DeletedTopic, Partition},
    tier::{Tier, problems::TierError, stored::Blocks},
};

/// While the store fails, the files of a deleted topic stay on the disk for at most this long.
const RETRY_TIME_MAX: Duration = Duration::from_mins(5);
/// A read can fail while the folder is renamed.
const READS_MAX: u32 = 3;

/// The offsets of one partition that are not uploaded yet.
struct Remaining {
    partition: Arc<Partition>,
    epoch: LeaderEpoch,
    offsets: Range<i64>,
    failures: u32,
}

pub(super) async fn run(tier: &Tier) {
    loop {
        let topic = tier.replicas.next_deleted_topic().await;
        let until = topic.deleted_at + RETRY_TIME_MAX;
        while let Err(error) = Box::pin(finish(tier, &topic)).await {
            if until <= Instant::now() {
                let topic = &*topic.name;
                tracing::warn!(topic, %error, "the backup lacks the end of a deleted topic");
                break;
            }
            sleep(tier.tick()).await;
        }
    }
}

async fn finish(tier: &Tier, topic: &DeletedTopic) -> Result<(), TierError> {
    let is_disabled = is_on(&topic.image.configs.of_topic(&topic.name), IS_COPY_DISABLED);
    let Some(claim) = topic.image.tier.bucket().filter(|_| !is_disabled) else {
        return Ok(());
    };
    let generation = claim.generation;
    let sequence = claim.checkpoint;
    let bucket = tier.bucket()?;
    let newest = CheckpointName {
        generation,
        sequence,
    };
    let saved = restore_points::read(bucket, newest).await?;
    let saved = saved.as_ref().map_or(&*topic.image, |it| &it.image);
    let mut ending = Ending::default();
    let mut waiting = VecDeque::new();
    ending.topic = describe(topic, newest);
    for (partition, epoch) in topic.led.iter().cloned() {
        // A new leader's high watermark can be below records that the old one has acknowledged.
        let index = partition.index();
        let end = partition.high_watermark().max(partition.sound_end());
        let saved_end = saved.tier.pointer_or_new(topic.id, index).backup_end();
        let is_purged = saved_end < partition.view().purge_point().offset;
        let is_whole = is_purged || !ending::can_continue(saved, topic.id);
        let log_start = partition.log_start();
        let start = if is_whole { log_start } else { saved_end };
        let offsets = start.max(partition.local_start().0)..end;
        let evicted = Box::pin(copy_evicted(
            tier,
            topic,
            &partition,
            epoch,
            start..offsets.start,
        ));
        ending.tails.extend(evicted.await?);
        ending.partitions.push(PartitionEnd {
            partition: index,
            end,
            start: log_start,
            leader_epoch: epoch.0,
            is_whole,
        });
        waiting.push_back(Remaining {
            partition,
            epoch,
            offsets,
            failures: 0,
        });
    }
    while !waiting.is_empty() {
        let (id, tail);
        id = tier.new_id(0, 0)?;
        (tail, waiting) = tier.disk.run(move || collect(waiting)).await?;
        if !tail.blocks.is_empty() {
            ending.tails.push(tails::put(tier, id, tail).await?);
        } else if !waiting.is_empty() {
            sleep(tier.tick()).await;
        }
    }
    let key = names::ending(topic.id, &tier.new_id(0, 0)?);
    bucket.write(key, vec![seal(&ending)]).await?;
    tier.check_prefix().await
}

fn describe(topic: &DeletedTopic, newest: CheckpointName) -> LastTopic {
    let configs = topic.image.configs.of_topic(&topic.name);
    let configs = configs.iter().map(|(name, value)| TopicConfig {
        name: name.to_string(),
        value: value.to_string(),
    });
    let known = topic.image.topic_by_id(topic.id);
    let replicas = known
        .and_then(|it| it.partition(0))
        .map(PartitionImage::replicas_to_be);
    LastTopic {
        name: topic.name.to_string(),
        partitions: known.map_or(0, |it| it.partitions.len() as i32),
        replicas: replicas.into_iter().flatten().map(|it| it.0).collect(),
        configs: configs.collect(),
        generation: newest.generation,
        checkpoint: newest.sequence,
    }
}

/// Copies the records that are no longer on the disk, and were uploaded after the last checkpoint.
/// The sweep deletes their objects.
async fn copy_evicted(
    tier: &Tier,
    topic: &DeletedTopic,
    partition: &Partition,
    epoch: LeaderEpoch,
    mut offsets: Range<i64>,
) -> Result<Vec<LastTail>, TierError> {
    let pointer = topic.image.tier.pointer_or_new(topic.id, partition.index());
    let mut copies = Vec::new();
    offsets.start = offsets.start.max(pointer.start);
    let mut blocks = Blocks::new(tier, &topic.image, &pointer, offsets.start);
    while !offsets.is_empty()
        && let Some(block) = blocks.next().await?
    {
        let chunk = Chunk {
            topic_id: topic.id,
            partition: partition.index(),
            leader_epoch: epoch.0,
            start: offsets.start.max(block.offsets.start),
            arrivals: partition.view().arrivals().encode(),
            ..Chunk::default()
        };
        let batches = Batches::new(apply::batches(&pointer, block.bytes)).map_while(Result::ok);
        let batches: Vec<_> = batches
            .filter(|it| offsets.start < it.header().next_offset())
            .collect();
        let mut tail = TailBuilder::default();
        if tail.add(chunk, &batches) {
            copies.push(tails::put(tier, tier.new_id(0, 0)?, tail).await?);
        }
        offsets.start = block.offsets.end;
    }
    Ok(copies)
}

/// Reads one chunk of each partition, until the tail is full. Returns what is left. Blocks.
fn collect(mut waiting: VecDeque<Remaining>) -> (TailBuilder, VecDeque<Remaining>) {
    let mut tail = TailBuilder::default();
    let mut unfinished = Vec::new();
    while tail.bytes() < tails::TAIL_BYTES_MAX
        && let Some(mut rest) = waiting.pop_front()
    {
        let chunk = Chunk {
            topic_id: rest.partition.identity().topic_id,
            partition: rest.partition.index(),
            leader_epoch: rest.epoch.0,
            start: rest.offsets.start,
            arrivals: rest.partition.view().arrivals().encode(),
            ..Chunk::default()
        };
        // The log is closed, so its purge point is still the one that chose the offsets.
        let purged = Some(rest.partition.view().purge_point());
        let read = batches::read(&rest.partition, rest.offsets.clone(), BLOCK_BYTES, purged);
        let read = read.unwrap_or_default();
        match read.last().filter(|_| tail.add(chunk, &read)) {
            Some(last) => rest.offsets.start = last.header().next_offset(),
            None => rest.failures += 1,
        }
        if !rest.offsets.is_empty() && rest.failures < READS_MAX {
            unfinished.push(rest);
        }
    }
    waiting.extend(unfinished);
    (tail, waiting)
}
