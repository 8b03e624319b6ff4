//! Compares a compacted partition in the source cluster with its mirrored copy, to find a tombstone
//! or a transaction marker that the copy has missed. No I/O.
//!
//! The two logs may be compacted to different degrees, so only the offset of each key's last
//! committed value is compared. A key with a tombstone equals a missing key.
//!
//! **Bound:** if the keys do not fit in memory, each pass over the logs covers only a range of
//! their hashes.

use std::{
    collections::{BTreeSet, HashMap},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    ops::RangeInclusive,
};

use bytes::Bytes;
use odradek_protocol::records::{BatchError, BatchRecords, Batches};

const NO_VALUE: i64 = -1;

/// One of the two logs.
#[derive(Debug, Clone, Copy)]
pub enum Side {
    Source = 0,
    Copy = 1,
}

/// Batches as a `read_committed` consumer gets them.
#[derive(Debug)]
pub struct Chunk {
    pub records: Bytes,
    /// The first offset and the producer of each aborted transaction.
    pub aborted: BTreeSet<(i64, i64)>,
}

/// One pass: first the source's log, then the copy.
#[derive(Debug)]
pub struct LastValues {
    seed: u8,
    keys_max: usize,
    hashes: RangeInclusive<u64>,
    /// By the hash of the key, for each side.
    offsets: HashMap<u64, [i64; 2]>,
    /// The source was read up to here. Keys with later records are not compared.
    source_end: i64,
}

impl LastValues {
    /// The first pass. Keys whose hashes collide with one `seed` do not collide with another.
    pub fn new(seed: u8, keys_max: usize) -> Self {
        Self {
            seed,
            keys_max,
            hashes: 0..=u64::MAX,
            offsets: HashMap::new(),
            source_end: 0,
        }
    }

    /// The pass for the next keys, if there are any.
    pub fn next_pass(self) -> Option<Self> {
        let (first, last) = self.hashes.into_inner();
        let next = last.checked_add(1)?;
        let hashes = next..=next.saturating_add(last - first);
        Some(Self {
            hashes,
            ..Self::new(self.seed, self.keys_max)
        })
    }

    /// Notes that the source was read up to `end`.
    pub const fn end_source(&mut self, end: i64) {
        self.source_end = end;
    }

    /// Notes a chunk from `offset` on. Returns the offset after it; `None` if a batch is corrupt.
    pub fn read(&mut self, side: Side, mut offset: i64, chunk: Chunk) -> Option<i64> {
        let mut upcoming = chunk.aborted.into_iter().peekable();
        let mut aborting = BTreeSet::new();
        for batch in Batches::new(chunk.records) {
            if matches!(batch, Err(BatchError::Incomplete { .. })) {
                break;
            }
            let batch = batch.ok().filter(|it| it.verify_crc().is_ok())?;
            let header = batch.header();
            offset = offset.max(header.next_offset());
            while let Some((_, producer)) = upcoming.next_if(|(first, _)| *first < offset) {
                aborting.insert(producer);
            }
            if header.attributes.is_control() {
                aborting.remove(&header.producer_id);
            } else if !(header.attributes.is_transactional()
                && aborting.contains(&header.producer_id))
            {
                for record in &BatchRecords::read(&batch).ok()? {
                    let record = record.ok()?;
                    if let Some(key) = record.key {
                        self.note(side, key, record.offset, record.value.is_some());
                    }
                }
            }
        }
        Some(offset)
    }

    fn note(&mut self, side: Side, key: &[u8], offset: i64, has_value: bool) {
        let mut hasher = DefaultHasher::new();
        (self.seed, key).hash(&mut hasher);
        let hash = hasher.finish();
        if !self.hashes.contains(&hash) {
            return;
        }
        let offsets = self.offsets.entry(hash).or_insert([NO_VALUE; 2]);
        offsets[side as usize] = if has_value { offset } else { NO_VALUE };
        if *offsets == [NO_VALUE; 2] || matches!(side, Side::Copy) && self.source_end <= offset {
            self.offsets.remove(&hash);
        }
        while self.keys_max.max(1) < self.offsets.len() {
            let first = *self.hashes.start();
            self.hashes = first..=first.midpoint(*self.hashes.end());
            self.offsets.retain(|hash, _| self.hashes.contains(hash));
        }
    }

    /// The first offset from `log_start` on that is the last value of its key in only one log.
    pub fn difference(&self, log_start: i64) -> Option<i64> {
        let differing = self
            .offsets
            .values()
            .filter(|[source, copy]| source != copy);
        let offsets = differing.map(|[source, copy]| *source.max(copy));
        offsets.filter(|offset| log_start <= *offset).min()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::records::{
        BatchBuilder,
        control::{EndTransactionMarker, TransactionOutcome},
    };

    use super::*;

    const PRODUCER: i64 = 7;

    /// A log with one word for each offset: `k` is a value of the key k, `-k` its tombstone, `+k` a
    /// value in a transaction, `!` an abort marker, `.` a commit marker, and `_` a gap.
    fn log(words: &str) -> Chunk {
        let mut records = Vec::new();
        let mut aborted = BTreeSet::new();
        let mut first = None;
        let marker = |outcome| {
            let marker = EndTransactionMarker {
                outcome,
                coordinator_epoch: 0,
            };
            BatchBuilder::end_transaction(PRODUCER, 0, marker, 1)
        };
        let value = |key: &str| BatchBuilder::new().record(1, Some(key.as_bytes()), Some(b"v"));
        for (offset, word) in (0..).zip(words.split(' ')) {
            let batch = match word.split_at(1) {
                ("_", _) => continue,
                ("-", key) => BatchBuilder::new().record(1, Some(key.as_bytes()), None),
                ("+", key) => {
                    first.get_or_insert(offset);
                    value(key).producer(PRODUCER, 0, 0).transactional()
                }
                ("!", _) => {
                    aborted.extend(first.take().map(|first| (first, PRODUCER)));
                    marker(TransactionOutcome::Abort)
                }
                (".", _) => {
                    first = None;
                    marker(TransactionOutcome::Commit)
                }
                _ => value(word),
            };
            records.extend(batch.base_offset(offset).build().to_bytes());
        }
        Chunk {
            records: records.into(),
            aborted,
        }
    }

    fn difference(source: &str, copy: &str, log_start: i64) -> Option<i64> {
        let mut values = LastValues::new(0, 4);
        loop {
            let end = values.read(Side::Source, 0, log(source)).unwrap();
            values.end_source(end);
            values.read(Side::Copy, 0, log(copy)).unwrap();
            assert!(values.offsets.len() <= 4);
            if let Some(offset) = values.difference(log_start) {
                return Some(offset);
            }
            values = values.next_pass()?;
        }
    }

    #[test]
    fn logs_agree_however_far_each_is_compacted() {
        let whole = "a b -a b +b ! +c .";
        let compacted = "_ _ _ b _ _ +c .";
        assert_eq!(difference(whole, compacted, 0), None);
        assert_eq!(difference(compacted, whole, 0), None);
        assert_eq!(difference("a b", "_ b a c -b", 0), None);
        assert_eq!(difference("_ b", "a b", 1), None);
    }

    #[test]
    fn a_missed_abort_marker_is_a_difference() {
        assert_eq!(difference("a _ _ +b .", "a +a _ +b .", 0), Some(1));
    }

    #[test]
    fn a_missed_tombstone_is_found_among_more_keys_than_fit() {
        let keys: Vec<_> = (0..20).map(|number| format!("k{number}")).collect();
        let copy = format!("{} _ z", keys.join(" "));
        assert_eq!(difference(&copy, &copy, 0), None);
        for (offset, key) in (0..).zip(&keys) {
            let source = copy.replace(&format!("{key} "), "_ ");
            assert_eq!(difference(&source, &copy, 0), Some(offset));
        }
    }
}
