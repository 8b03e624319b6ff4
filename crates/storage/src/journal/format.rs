//! Encodes and decodes the on-disk format of the [journal](super). No I/O.
//!
//! The file has two blocks with a [`Header`] each, and then *frames*. A frame is the unit of a
//! write: a [`FrameHead`] with a sequence number, followed by *entries*. An entry is the copy of
//! one append: an [`EntryHead`], followed by record batches. A [`Mark`] is stored in a partition's
//! directory, and names the first frame that is valid for that partition.
//!
//! Headers, frames and marks begin with a magic number and a CRC-32C of the rest. All numbers are
//! big-endian.

use std::ops::Range;

/// The alignment of frames and headers, so that no write touches a page with fsynced data.
pub(super) const BLOCK_BYTES: u64 = 4096;

/// The position of the first frame, after the two header blocks.
pub(super) const FRAMES_START: u64 = 2 * BLOCK_BYTES;

/// The bytes of a frame before its entries.
pub(super) const FRAME_HEAD_BYTES: usize = 8 + 4 * 8;

const HEADER_MAGIC: [u8; 4] = *b"ODJH";
const FRAME_MAGIC: [u8; 4] = *b"ODJF";
const MARK_MAGIC: [u8; 4] = *b"ODJM";

/// The file's header. Recovery uses it to tell which frames must be present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    /// A random id that each frame repeats, so that record data is never mistaken for a frame.
    pub(super) id: u64,
    /// Increases with each write. Writes alternate between two blocks, so a torn write leaves the
    /// previous header intact.
    pub(super) version: u64,
    /// Frames below this sequence number may have been lost to corruption.
    pub(super) intact_from: u64,
    /// The oldest frame that a replay needs. The records of earlier frames are fsynced in their
    /// logs.
    pub(super) tail: u64,
    /// The file is at least this long.
    pub(super) len: u64,
    /// The frames below this sequence number were fsynced before this header was written.
    pub(super) synced_below: u64,
}

impl Header {
    /// The header of a new file, whose first frame has the sequence number `tail`.
    pub(super) const fn new(id: u64, tail: u64) -> Self {
        Self {
            id,
            version: 0,
            intact_from: tail,
            tail,
            len: FRAMES_START,
            synced_below: tail,
        }
    }

    /// The next header, without any frame. The next frame has the sequence number `tail`.
    pub(super) const fn emptied(self, tail: u64) -> Self {
        Self {
            version: self.version + 1,
            tail,
            len: FRAMES_START,
            ..self
        }
    }

    pub(super) const fn position(&self) -> u64 {
        self.version % 2 * BLOCK_BYTES
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut block = vec![0; BLOCK_BYTES as usize];
        let numbers = [
            self.id,
            self.version,
            self.intact_from,
            self.tail,
            self.len,
            self.synced_below,
        ];
        encode_with_crc(&mut block, HEADER_MAGIC, numbers, 0);
        block
    }

    pub(super) fn decode(block: &[u8]) -> Option<Self> {
        let ([id, version, intact_from, tail, len, synced_below], _) =
            decode_with_crc(block, HEADER_MAGIC, |_| 0)?;
        Some(Self {
            id,
            version,
            intact_from,
            tail,
            len,
            synced_below,
        })
    }
}

/// The header of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameHead {
    /// See [`Header::id`].
    pub(super) id: u64,
    pub(super) sequence: u64,
    /// The frames below this sequence number were fsynced before this one was written.
    pub(super) synced_below: u64,
}

impl FrameHead {
    /// Writes this header into the space at the start of `frame`, and pads it to whole blocks.
    pub(super) fn encode(&self, frame: &mut Vec<u8>) {
        let len = frame.len() - FRAME_HEAD_BYTES;
        let numbers = [self.id, self.sequence, self.synced_below, len as u64];
        encode_with_crc(frame, FRAME_MAGIC, numbers, len);
        frame.resize(frame.len().next_multiple_of(BLOCK_BYTES as usize), 0);
    }

    /// The frame at the start of `bytes`, with its entries.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let ([id, sequence, synced_below, _], entries) =
            decode_with_crc(bytes, FRAME_MAGIC, |it| it[3])?;
        let head = Self {
            id,
            sequence,
            synced_below,
        };
        Some((head, entries))
    }
}

/// The header of an entry. The batches of one append follow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryHead<'a> {
    /// The name of the log's directory, which has at most 255 bytes.
    pub(super) log: &'a [u8],
    pub(super) end_offset: i64,
    pub(super) batch_bytes: u32,
}

impl<'a> EntryHead<'a> {
    /// The bytes of the whole entry.
    pub(super) const fn entry_bytes(&self) -> usize {
        1 + self.log.len() + 8 + 4 + self.batch_bytes as usize
    }

    pub(super) fn encode(&self, frame: &mut Vec<u8>) {
        frame.push(self.log.len() as u8);
        frame.extend(self.log);
        frame.extend(self.end_offset.to_be_bytes());
        frame.extend(self.batch_bytes.to_be_bytes());
    }

    /// Each entry of a frame, with the byte range of its batches in `entries`.
    pub(super) fn all_in(entries: &'a [u8]) -> impl Iterator<Item = (Self, Range<usize>)> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let (name_len, rest) = entries.get(at..)?.split_first()?;
            let (log, rest) = rest.split_at_checked(usize::from(*name_len))?;
            let (end_offset, rest) = rest.split_first_chunk()?;
            let head = Self {
                log,
                end_offset: i64::from_be_bytes(*end_offset),
                batch_bytes: u32::from_be_bytes(*rest.first_chunk()?),
            };
            at += head.entry_bytes();
            (at <= entries.len()).then(|| (head, at - head.batch_bytes as usize..at))
        })
    }
}

/// Says from which frame on the entries with the name of a log are valid for it. Earlier entries
/// have truncated records, or belong to a deleted log with the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    /// See [`Header::id`].
    pub(super) id: u64,
    /// The sequence number of the first valid frame.
    pub(super) sequence: u64,
}

impl Mark {
    const BYTES: usize = 24;

    /// Two copies, because a log without its mark loses its entries.
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut bytes = [0; Self::BYTES];
        encode_with_crc(&mut bytes, MARK_MAGIC, [self.id, self.sequence], 0);
        bytes.repeat(2)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let ([id, sequence], _) = bytes
            .chunks(Self::BYTES)
            .find_map(|it| decode_with_crc(it, MARK_MAGIC, |_| 0))?;
        Some(Self { id, sequence })
    }
}

/// Writes the magic number, the checksum and the numbers in front of a payload.
fn encode_with_crc<const N: usize>(
    bytes: &mut [u8],
    magic: [u8; 4],
    numbers: [u64; N],
    payload_len: usize,
) {
    let (head, covered) = bytes.split_at_mut(8);
    let (covered, _) = covered.split_at_mut(8 * N + payload_len);
    for (place, number) in covered.as_chunks_mut::<8>().0.iter_mut().zip(numbers) {
        place.copy_from_slice(&number.to_be_bytes());
    }
    head.copy_from_slice([magic, crc_fast::crc32_iscsi(covered).to_be_bytes()].as_flattened());
}

/// The numbers and the payload, if the magic number and the checksum match.
fn decode_with_crc<const N: usize>(
    bytes: &[u8],
    magic: [u8; 4],
    payload_len: fn([u64; N]) -> u64,
) -> Option<([u64; N], &[u8])> {
    let (crc, rest) = bytes.strip_prefix(&magic)?.split_first_chunk()?;
    let numbers = rest.as_chunks().0.first_chunk()?.map(u64::from_be_bytes);
    let payload_len = usize::try_from(payload_len(numbers)).ok()?;
    let covered = rest.get(..payload_len.checked_add(8 * N)?)?;
    let crc_matches = crc_fast::crc32_iscsi(covered) == u32::from_be_bytes(*crc);
    crc_matches.then_some((numbers, covered.get(8 * N..)?))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_with_any_changed_byte_is_no_frame() {
        let head = FrameHead {
            id: 7,
            sequence: 9,
            synced_below: 8,
        };
        let entry = EntryHead {
            log: b"t-0",
            end_offset: 5,
            batch_bytes: 2,
        };
        let mut frame = vec![0; FRAME_HEAD_BYTES];
        for batches in [b"ab", b"cd"] {
            entry.encode(&mut frame);
            frame.extend(batches);
        }
        let len = frame.len();
        head.encode(&mut frame);
        let (found, entries) = FrameHead::decode(&frame).unwrap();
        let all = EntryHead::all_in(entries).map(|(head, place)| (head, &entries[place]));
        let expected = vec![(entry, &b"ab"[..]), (entry, &b"cd"[..])];
        assert_eq!((found, all.collect()), (head, expected));
        for at in 0..len {
            let mut changed = frame.clone();
            changed[at] ^= 0x80;
            assert_eq!(FrameHead::decode(&changed), None, "byte {at}");
            assert_eq!(FrameHead::decode(&frame[..at]), None, "{at} bytes");
        }
    }
}
