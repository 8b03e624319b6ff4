//! One bit changes in a committed batch of one replica, in any topic. Often the bit is in a field
//! that no checksum covers. The broker goes on, stops, is killed, or loses its power.

use std::{ops::Range, path::PathBuf};

use bytes::Bytes;
use odradek_disk::read_file;
use odradek_protocol::records::Batches;

use super::{Accident, Progress, Scene};
use crate::{
    damage::{self, Flip},
    faults::AccidentKind,
    invariants::unclean_elections,
};

/// The positions of the fields of a batch that its checksum does not cover.
const BASE_OFFSET: Range<usize> = 0..8;
const LENGTH: Range<usize> = 8..12;
const LEADER_EPOCH: Range<usize> = 12..16;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct FlippedBit {
    /// The accident does not happen if no partition is fit for it until then.
    until_ms: u64,
}

/// A batch in a segment file.
#[derive(Debug)]
struct Stored {
    file: PathBuf,
    position: usize,
    base_offset: i64,
    bytes: Bytes,
}

impl FlippedBit {
    pub(super) fn begin(scene: &mut Scene<'_>) -> Self {
        Self {
            until_ms: scene.later_ms(1000..3000),
        }
    }
}

impl Accident for FlippedBit {
    fn go_on(&mut self, scene: &mut Scene<'_>) -> Result<Progress, String> {
        let now_ms = scene.world.now_ms;
        if now_ms.is_multiple_of(20)
            && scene.trouble.have_all_records(scene.hosts, scene.world)
            && let Some(at) = flip(scene)
        {
            match scene.world.random.u32(..6) {
                0 => scene.hosts[at].stop(),
                kind @ 1..3 => {
                    let host = &scene.hosts[at];
                    scene.trouble.kill(at, host, kind == 1, scene.world);
                }
                _ => {}
            }
            return Ok(Progress::Over);
        }
        Ok(if now_ms < self.until_ms {
            Progress::AmongFaults
        } else {
            Progress::Over
        })
    }
}

/// Flips a bit in a random partition, if all its replicas are in sync and sound. Returns the host.
fn flip(scene: &mut Scene<'_>) -> Option<usize> {
    let world = &mut *scene.world;
    let mut topics: Vec<_> = world.metadata.topics.iter().collect();
    // A corrupt leader that commits alone would leave no replica with all records.
    topics.retain(|it| &*it.name != unclean_elections::TOPIC);
    let topic = world.random.choice(topics)?;
    let partition = world.random.i32(0..topic.partitions.len() as i32);
    let state = topic.partition(partition)?;
    let is_damaged = |at| world.damage.is_on_disk(at, &topic.name, partition);
    if state.isr.len() < state.replicas.len() || (0..scene.hosts.len()).any(is_damaged) {
        return None;
    }
    // Corruption shows when the replica leads, and the preferred replica leads again and again.
    let replica = match world.random.u32(..3) {
        0 => state.leader?,
        1 => *state.replicas.first()?,
        _ => *world.random.choice(&state.replicas)?,
    };
    let at = replica.0 as usize - 1;
    let topic = topic.name.to_string();
    let mut batches = committed_batches(scene, at, &topic, partition)?;
    let random = &mut scene.world.random;
    if random.bool() {
        // The newest records are those that compaction keeps and readers still need.
        batches.drain(..batches.len().saturating_sub(10));
    }
    let batch = random.choice(batches)?;
    let byte = any_byte(batch.bytes.len(), random);
    let mask = 1 << random.u32(..8);
    let disk = scene.hosts[at].disk();
    let position = (batch.position + byte) as u64;
    let flipped = disk.corrupt(&batch.file, position, mask);
    flipped.expect("the batch was just read");
    scene.strike(AccidentKind::FlippedBit, || {
        let id = at + 1;
        let file = batch.file.display();
        let offset = batch.base_offset;
        format!("broker {id}, {file}, batch at offset {offset}, byte {byte}, mask {mask}")
    });
    let mut damaged = batch.bytes.to_vec();
    damaged[byte] ^= mask;
    let flip = Flip::new(at, topic, partition, damaged, byte);
    scene.world.damage.add(flip);
    Some(at)
}

/// The batches of a replica between its log start and its high watermark.
fn committed_batches(
    scene: &Scene<'_>,
    at: usize,
    topic: &str,
    partition: i32,
) -> Option<Vec<Stored>> {
    let host = &scene.hosts[at];
    let mut logs = host.broker()?.partitions().into_iter();
    let log = logs.find(|it| &*it.topic == topic && it.partition == partition)?;
    let mut batches = Vec::new();
    for file in damage::log_files(host, &format!("{topic}-{partition}")) {
        let content = read_file(host.disk(), &file).ok()?;
        let mut position = 0;
        for batch in Batches::new(content.into()).map_while(Result::ok) {
            let header = batch.header();
            if (log.log_start..log.high_watermark).contains(&header.base_offset) {
                batches.push(Stored {
                    file: file.clone(),
                    position,
                    base_offset: header.base_offset,
                    bytes: batch.to_bytes(),
                });
            }
            position += header.total_len();
        }
    }
    Some(batches)
}

/// A position in a batch. A small change of a number is harder to notice than a large one.
fn any_byte(batch_len: usize, random: &mut fastrand::Rng) -> usize {
    match random.u32(..10) {
        0..2 => BASE_OFFSET.end - 1,
        2..4 => LEADER_EPOCH.end - 1,
        4 => random.usize(LENGTH),
        5 => random.usize(BASE_OFFSET.start..LEADER_EPOCH.end),
        _ => random.usize(..batch_len),
    }
}
