//! Builds one object for the [relay](super), on the leader: concatenates the record batches of many
//! partitions that followers in other racks still need. Each partition's byte range is a [`Chunk`].
//!
//! Records are first *claimed*: the partition notes which object will carry them. Records that
//! cannot be read, or that fit into no object, *bypass* the relay and go directly in fetch
//! responses.
//!
//! As with a fetch response, the leader does not validate the batches. The followers do.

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
    /// Whether some records did not fit, and wait for the next object.
    pub(super) is_full: bool,
    /// Whether a batch goes directly because it is larger than a whole object.
    pub(super) has_oversized_batch: bool,
}

impl Object {
    /// Claims and reads up to `bytes_max` bytes, in the order of `partitions`. Blocks.
    pub(super) fn read(id: Uuid, partitions: Vec<Arc<Partition>>, bytes_max: u32) -> Self {
        let mut object = Self::default();
        let mut located = Vec::new();
        let mut bytes_left = bytes_max;
        for partition in partitions {
            let Some(offsets) = partition.update(|it| it.claim_upload(id)) else {
                continue;
            };
            match locate(&partition, offsets.clone(), bytes_left) {
                None => bypass(&partition, id, Bypass::CatchingUp),
                Some((slices, _)) if slices.is_empty() && bytes_left == bytes_max => {
                    object.has_oversized_batch = true;
                    bypass(&partition, id, Bypass::Upload);
                }
                Some((slices, end)) => {
                    if end < offsets.end {
                        object.is_full = true;
                        partition.update(|it| it.upload_is_full(id, end));
                    }
                    bytes_left -= slices.iter().map(|it| it.len).sum::<u32>();
                    located.push((partition, slices));
                }
            }
        }
        let len = bytes_max - bytes_left;
        object.bytes.reserve_exact(len as usize);
        for (partition, slices) in located {
            match object.append(id, &slices) {
                Some(chunk) => object.chunks.push((partition, chunk)),
                // The follower's fetch hits the same error, and reports it.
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

/// Finds the first batches of `offsets` that fit into `bytes_left`, and their end offset. `None` if
/// the log cannot be read, or has a gap in its offsets.
fn locate(
    partition: &Partition,
    offsets: Range<i64>,
    mut bytes_left: u32,
) -> Option<(Vec<LogSlice>, i64)> {
    let mut slices = Vec::new();
    let mut offset = offsets.start;
    while offset < offsets.end {
        let request = ReadRequest {
            offset,
            upper_offset: offsets.end,
            max_bytes: bytes_left,
            at_least_one: true,
        };
        let Ok(Located::Slice(slice)) = partition.view().locate_on_disk(&request) else {
            return None;
        };
        if bytes_left < slice.len {
            break;
        }
        offset = slice.end_offset.filter(|_| slice.first_offset == offset)?;
        bytes_left -= slice.len;
        slices.push(slice);
    }
    Some((slices, offset))
}
