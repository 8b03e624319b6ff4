//! Reads the waiting records of many partitions into one object.
//!
//! Like a fetch response, an object has the bytes of the logs unchecked. The followers check them.

use std::{ops::Range, sync::Arc};

use odradek_replication::relay::{Bypass, Chunk};
use odradek_storage::read::{Located, LogSlice, ReadRequest};
use odradek_tier::formats::checksum;
use uuid::Uuid;

use crate::replica::Partition;

/// An object before its upload.
#[derive(Debug, Default)]
pub(super) struct Object {
    pub(super) bytes: Vec<u8>,
    pub(super) chunks: Vec<(Arc<Partition>, Chunk)>,
    /// Whether records had to stay behind for the next object.
    pub(super) is_full: bool,
    /// Whether a batch goes directly, because no object has room for it.
    pub(super) lacks_large_batch: bool,
}

impl Object {
    /// Claims and reads up to `bytes_max` bytes, in the order of `partitions`. Blocks.
    pub(super) fn read(id: Uuid, partitions: Vec<Arc<Partition>>, bytes_max: u32) -> Self {
        let mut object = Self::default();
        let mut located = Vec::new();
        let mut room = bytes_max;
        for partition in partitions {
            let Some(offsets) = partition.update(|it| it.claim_upload(id)) else {
                continue;
            };
            match locate(&partition, offsets.clone(), room) {
                None => bypass(&partition, id, Bypass::CatchingUp),
                Some((slices, _)) if slices.is_empty() && room == bytes_max => {
                    object.lacks_large_batch = true;
                    bypass(&partition, id, Bypass::Upload);
                }
                Some((slices, end)) => {
                    if end < offsets.end {
                        object.is_full = true;
                        partition.update(|it| it.upload_is_full(id, end));
                    }
                    room -= slices.iter().map(|it| it.len).sum::<u32>();
                    located.push((partition, slices));
                }
            }
        }
        object.bytes.reserve_exact((bytes_max - room) as usize);
        for (partition, slices) in located {
            match object.append(id, &slices) {
                Some(chunk) => object.chunks.push((partition, chunk)),
                // The fetch meets the same error, and reports it.
                None => bypass(&partition, id, Bypass::CatchingUp),
            }
        }
        object
    }

    fn append(&mut self, object: Uuid, slices: &[LogSlice]) -> Option<Chunk> {
        let position = self.bytes.len();
        for slice in slices {
            let start = self.bytes.len();
            self.bytes.resize(start + slice.len as usize, 0);
            slice
                .file
                .read_exact_at(&mut self.bytes[start..], slice.position)
                .ok()?;
        }
        Some(Chunk {
            object,
            first_offset: slices.first()?.first_offset,
            position: position as u32,
            len: (self.bytes.len() - position) as u32,
            crc: checksum(&self.bytes[position..]),
        })
    }
}

/// Sends the records that were claimed for `object` directly.
pub(super) fn bypass(partition: &Partition, object: Uuid, reason: Bypass) {
    partition.update(|it| it.upload_ended(object, Err(reason)));
    partition.relay().wake_followers();
}

/// The first batches of `offsets` that fit into `room`, and their end. `None` if the log cannot be
/// read, or has a gap.
fn locate(
    partition: &Partition,
    offsets: Range<i64>,
    mut room: u32,
) -> Option<(Vec<LogSlice>, i64)> {
    let mut slices = Vec::new();
    let mut offset = offsets.start;
    while offset < offsets.end {
        let request = ReadRequest {
            offset,
            upper_offset: offsets.end,
            max_bytes: room,
            at_least_one: true,
        };
        let Ok(Located::Slice(slice)) = partition.view().locate_on_disk(&request) else {
            return None;
        };
        if room < slice.len {
            break;
        }
        offset = slice.end_offset.filter(|_| slice.first_offset == offset)?;
        room -= slice.len;
        slices.push(slice);
    }
    Some((slices, offset))
}
