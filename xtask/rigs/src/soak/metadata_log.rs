//! Reads the states of partitions from the metadata log of running voters.
//!
//! The reader follows docs/internals/metadata-format.md, and shares no code with the broker that it
//! checks.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::fs::FileExt,
    path::PathBuf,
    slice::Chunks,
};

use anyhow::{Context, ensure};

const SEGMENT_HEADER_BYTES: usize = 64;
const FRAME_HEADER_BYTES: usize = 48;
const NORMAL_ENTRY: u8 = 2;
const PARTITION_RECORD: usize = 5;

/// The end of the log at some moment. Its segments stay open, because a snapshot may delete them.
pub(super) struct Mark {
    voters: Vec<Voter>,
    next_index: u64,
}

struct Voter {
    folder: PathBuf,
    segments: BTreeMap<PathBuf, File>,
}

struct Entry {
    epoch: u64,
    /// `None` for blank entries and changes of voters.
    batch: Option<Vec<u8>>,
}

/// Entries by their index.
type Log = BTreeMap<u64, Entry>;

impl Mark {
    /// `folders` are the folders `__quorum` of all voters.
    pub(super) fn set(folders: Vec<PathBuf>) -> anyhow::Result<Self> {
        let voter = |folder| Voter {
            folder,
            segments: BTreeMap::new(),
        };
        let mut voters: Vec<_> = folders.into_iter().map(voter).collect();
        let last = newest(&mut voters)?.into_keys().next_back();
        let next_index = last.context("the metadata log is empty")? + 1;
        Ok(Self { voters, next_index })
    }

    /// Checks that every state of a partition since the mark has `min_in_sync` replicas in sync.
    /// Returns the number of these states.
    pub(super) fn check_in_sync(mut self, min_in_sync: usize) -> anyhow::Result<usize> {
        let log = newest(&mut self.voters)?;
        let mut states = 0;
        for (expected, (index, entry)) in (self.next_index..).zip(log.range(self.next_index..)) {
            ensure!(
                *index == expected,
                "the metadata log lacks entry {expected}"
            );
            if let Some(batch) = &entry.batch {
                states += check_batch(batch, min_in_sync)
                    .with_context(|| format!("entry {index} of the metadata log"))?;
            }
        }
        Ok(states)
    }
}

/// The log with the newest last entry. By Raft's rules it has every committed entry.
fn newest(voters: &mut [Voter]) -> anyhow::Result<Log> {
    let logs: anyhow::Result<Vec<_>> = voters.iter_mut().map(Voter::read).collect();
    let end = |log: &Log| log.last_key_value().map(|(index, it)| (it.epoch, *index));
    logs?.into_iter().max_by_key(end).context("find a voter")
}

impl Voter {
    fn read(&mut self) -> anyhow::Result<Log> {
        for found in fs::read_dir(&self.folder)? {
            let path = found?.path();
            // A segment may just have been deleted. The caller notices missing entries.
            if path.extension().is_some_and(|it| it == "log")
                && let Ok(file) = File::open(&path)
            {
                self.segments.insert(path, file);
            }
        }
        let mut log = Log::new();
        for file in self.segments.values() {
            let mut bytes = vec![0; file.metadata()?.len() as usize];
            file.read_exact_at(&mut bytes, 0)?;
            let mut rest = bytes.as_slice();
            let base = number(&take(&mut rest, SEGMENT_HEADER_BYTES)?[16..24]);
            // A segment overrides the earlier segments from its base index on.
            log.retain(|index, _| *index < base);
            log.extend(std::iter::from_fn(|| frame(&mut rest)));
        }
        Ok(log)
    }
}

/// The next entry with its index; `None` at the end, or if the entry is just being written.
fn frame(rest: &mut &[u8]) -> Option<(u64, Entry)> {
    let length = number(rest.get(..4)?) as usize;
    let frame = &take(rest, length.next_multiple_of(8)).ok()?[..length];
    let payload = frame.get(FRAME_HEADER_BYTES..)?;
    let entry = Entry {
        epoch: number(&frame[24..32]),
        batch: (frame[12] == NORMAL_ENTRY).then(|| payload.to_vec()),
    };
    let crc = crc32c(frame[..4].iter().chain(&frame[8..]));
    (u64::from(crc) == number(&frame[4..8])).then(|| (number(&frame[16..24]), entry))
}

fn check_batch(mut batch: &[u8], min_in_sync: usize) -> anyhow::Result<usize> {
    ensure!(take(&mut batch, 1)? == [1], "the format is unknown");
    let mut states = 0;
    while !batch.is_empty() {
        let length = varint(&mut batch)?;
        let record = &mut take(&mut batch, length)?;
        if varint(record)? != PARTITION_RECORD {
            continue;
        }
        ensure!(varint(record)? == 0, "the record's version is unknown");
        let topic = u128::from_be_bytes(take(record, 16)?.try_into()?);
        let partition = number(take(record, 4)?);
        let replicas: Vec<_> = array(record, 4)?.map(number).collect();
        let _directories = array(record, 16)?;
        let isr: Vec<_> = array(record, 4)?.map(number).collect();
        ensure!(
            min_in_sync <= isr.len(),
            "partition {partition} of topic {topic:032x} has only {isr:?} of {replicas:?} in sync"
        );
        states += 1;
    }
    Ok(states)
}

fn array<'a>(rest: &mut &'a [u8], item_bytes: usize) -> anyhow::Result<Chunks<'a, u8>> {
    let items = varint(rest)?.saturating_sub(1);
    Ok(take(rest, items * item_bytes)?.chunks(item_bytes))
}

fn varint(rest: &mut &[u8]) -> anyhow::Result<usize> {
    let continued = rest.iter().take_while(|byte| 0x80 <= **byte).count();
    let bytes = take(rest, continued + 1)?.iter();
    Ok(bytes.rfold(0, |value, byte| (value << 7) | usize::from(byte & 0x7f)))
}

fn take<'a>(rest: &mut &'a [u8], bytes: usize) -> anyhow::Result<&'a [u8]> {
    rest.split_off(..bytes).context("the data ends too early")
}

fn number(big_endian: &[u8]) -> u64 {
    let bytes = big_endian.iter();
    bytes.fold(0, |value, byte| (value << 8) | u64::from(*byte))
}

fn crc32c<'a>(bytes: impl Iterator<Item = &'a u8>) -> u32 {
    let shift = |crc: u32| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78);
    let table: Vec<_> = (0..256)
        .map(|byte| (0..8).fold(byte, |crc, _| shift(crc)))
        .collect();
    !bytes.fold(u32::MAX, |crc, byte| {
        (crc >> 8) ^ table[usize::from(crc as u8 ^ byte)]
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::workspace;

    #[test]
    fn a_later_segment_of_the_golden_log_overrides_the_earlier_one() {
        let mut mark = Mark::set(vec![workspace::root().join("tests/golden/quorum-v2")]).unwrap();
        let log = newest(&mut mark.voters).unwrap();
        let ids: Vec<_> = log.iter().map(|(index, it)| (*index, it.epoch)).collect();
        assert_eq!(ids, [(5, 1), (6, 1), (7, 3)]);
        assert_eq!(mark.next_index, 8);
    }

    #[test]
    fn a_partition_with_too_few_replicas_in_sync_is_named() {
        let replicas = [3, 0, 0, 0, 1, 0, 0, 0, 2];
        let isr = [2, 0, 0, 0, 2];
        let record = [&[5, 0][..], &[7; 16], &[0; 4], &replicas, &[1], &isr].concat();
        let batch = [&[1, record.len() as u8][..], &record].concat();
        assert_eq!(check_batch(&batch, 1).unwrap(), 1);
        let error = check_batch(&batch, 2).unwrap_err().to_string();
        assert!(error.contains("only [2] of [1, 2]"), "{error}");
    }
}
