//! Plans a follower's download for the [relay](super), and verifies the result. No I/O.
//!
//! The leader's fetch response refers to *chunks*: byte ranges of objects, each with the batches of
//! one partition. [`Download::plan`] merges nearby chunks into few ranged GET requests.
//! [`Download::records`] checks the CRC of each chunk, drops the batches that the follower already
//! has, and joins the rest by partition.

use std::{collections::BTreeMap, ops::Range};

use bytes::Bytes;
use odradek_protocol::{
    messages::relay_fetch::{RelayChunk, RelayObject},
    records::Batches,
};

use crate::{formats::checksum, store::StoreError};

/// The store charges for requests, not for bytes. So one read spans a gap of up to this size.
const GAP_MAX: u64 = 1 << 20;

/// One ranged GET request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    /// The object's key.
    pub key: String,
    /// The byte range in the object.
    pub range: Range<u64>,
    chunks: Vec<RelayChunk>,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Download {
    /// In the order of the objects.
    pub reads: Vec<Read>,
    /// The peak memory of the responses and the joined records together.
    pub memory_bytes: usize,
}

fn range_of(chunk: &RelayChunk) -> Range<u64> {
    let [position, len] = [chunk.position, chunk.len].map(|it| u64::from(it.cast_unsigned()));
    position..position + len
}

impl Download {
    /// Merges nearby chunks of an object into one read, as long as the gaps fit into `memory_max`.
    pub fn plan(objects: Vec<RelayObject>, memory_max: usize) -> Self {
        let ranges = objects.iter().flat_map(|it| &it.chunks).map(range_of);
        // A partition with chunks in several objects needs a copy of them.
        let copies = objects.len().min(2) as u64;
        let mut memory = copies * ranges.map(|it| it.end - it.start).sum::<u64>();
        let mut reads = Vec::<Read>::new();
        for RelayObject { id, mut chunks } in objects {
            let key = super::key(id);
            chunks.sort_by_key(|it| range_of(it).start);
            for chunk in chunks {
                let range = range_of(&chunk);
                let gap_max = GAP_MAX.min((memory_max as u64).saturating_sub(memory));
                match reads.last_mut() {
                    Some(last) if last.key == key && range.start <= last.range.end + gap_max => {
                        memory += range.start.saturating_sub(last.range.end);
                        last.range.end = last.range.end.max(range.end);
                        last.chunks.push(chunk);
                    }
                    _ => reads.push(Read {
                        key: key.clone(),
                        range,
                        chunks: vec![chunk],
                    }),
                }
            }
        }
        Self {
            reads,
            memory_bytes: memory as usize,
        }
    }

    /// Verifies `answers`, one for each read. Returns each partition's records by its index
    /// (`place`) in the fetch response.
    pub fn records(&self, answers: &[Bytes]) -> Result<BTreeMap<i32, Bytes>, StoreError> {
        let mut parts = BTreeMap::<i32, Vec<Bytes>>::new();
        for (read, answer) in self.reads.iter().zip(answers) {
            for chunk in &read.chunks {
                let Range { start, end } = range_of(chunk);
                let [start, end] = [start, end].map(|it| (it - read.range.start) as usize);
                if answer.get(start..end).map(checksum) != Some(chunk.crc) {
                    return Err(StoreError::Damaged(read.key.clone()));
                }
                let batches = Batches::new(answer.slice(start..end)).map_while(Result::ok);
                let skipped =
                    batches.take_while(|it| it.header().next_offset() <= chunk.skip_below);
                let start = start + skipped.map(|it| it.header().total_len()).sum::<usize>();
                parts
                    .entry(chunk.place)
                    .or_default()
                    .push(answer.slice(start..end));
            }
        }
        let join = |parts: Vec<Bytes>| match &parts[..] {
            [only] => only.clone(),
            several => several.concat().into(),
        };
        Ok(parts
            .into_iter()
            .map(|(place, parts)| (place, join(parts)))
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const CONTENT: &[u8] = b"aabbccdd";

    /// Each chunk has two bytes, and is given as its place and its position.
    fn object(number: u128, chunks: &[(i32, usize)]) -> RelayObject {
        let chunks = chunks.iter().map(|&(place, at)| RelayChunk {
            place,
            position: at as i32,
            len: 2,
            crc: checksum(&CONTENT[at..at + 2]),
            skip_below: 0,
        });
        RelayObject {
            id: Uuid::from_u128(number),
            chunks: chunks.collect(),
        }
    }

    #[test]
    fn one_read_spans_a_gap_only_if_there_is_memory_for_it() {
        let ranges = |memory_max| {
            let download = Download::plan(vec![object(1, &[(0, 6), (1, 0), (2, 2)])], memory_max);
            let ranges = download
                .reads
                .iter()
                .map(|it| (it.range.start, it.range.end));
            (ranges.collect(), download.memory_bytes)
        };
        assert_eq!(ranges(8), (vec![(0, 8)], 8));
        assert_eq!(ranges(7), (vec![(0, 4), (6, 8)], 6));
    }

    #[test]
    fn chunks_are_joined_in_the_order_of_their_objects_unless_one_is_short_or_changed() {
        let objects = vec![object(1, &[(0, 6), (1, 2)]), object(2, &[(0, 0)])];
        let download = Download::plan(objects, 100);
        let records = |first: &'static str| download.records(&[first.into(), "aa".into()]);
        assert_eq!(
            records("bbccdd"),
            Ok([(0, "ddaa".into()), (1, "bb".into())].into())
        );
        for wrong in ["bbccd", "bbccdx", ""] {
            assert!(matches!(records(wrong), Err(StoreError::Damaged(_))));
        }
    }
}
