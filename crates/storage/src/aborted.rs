//! The aborted transactions of a log. Consumers with `read_committed` skip their records, and
//! compaction drops them.
//!
//! Each takes about 40 bytes of memory for as long as the log has its marker. The `.txnindex` files
//! hold the same data in Kafka's format, with one file for each segment that has abort markers.
//! Like the leader epochs, they are saved before a producer snapshot. So any entry that the files
//! lack comes after the snapshot from which recovery starts.
//!
//! A save appends the new entries, so its cost does not depend on the number of old entries. A file
//! is replaced only if it loses entries, or if its end is in doubt after a crash or a failed write.
//!
//! Kafka's format has no checksum. So each file has a `.txncrc` file with the length and the
//! checksum of its last save. That file is not synced: if it is old, it covers fewer entries or
//! causes a replay, and if it is empty, it covers none. The file `abort-summary` repeats all these
//! checksums in the same way, so that a segment cannot lose both its files unnoticed.
//!
//! **Invariants:**
//! - An entry is removed before its marker. A consumer that got the entry but no marker would treat
//!   all later records of that producer as aborted.
//! - An entry whose marker is at or above the newest producer snapshot may or may not be in a file.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, IoSlice},
    ops::Range,
    path::Path,
};

use odradek_protocol::records::control::TransactionOutcome;

use crate::{
    disk::{DirEntry, Disk, OpenMode, read_file, replace_file},
    error::IoError,
    index::transaction::AbortedTransaction,
    producer_state::EndedTransaction,
    segment::{LOG_SUFFIX, TRANSACTION_INDEX_SUFFIX, base_offset_in, segment_path},
    segments::Segments,
};

/// The file with the checksum of a `.txnindex` file.
const CHECKSUM_SUFFIX: &str = ".txncrc";

/// The file with the base offset and the checksum of each `.txnindex` file.
const SUMMARY_FILE: &str = "abort-summary";
const SUMMARY_ROW_BYTES: usize = 20;

/// A transaction that the backup knows as aborted: its producer, and its offsets up to its marker.
pub type Aborted = (i64, std::ops::RangeInclusive<i64>);

/// A search skips this many entries at once. A long transaction holds the last stable offset back,
/// so a search within that transaction passes all transactions that were aborted meanwhile.
const BLOCK_ENTRIES: usize = 256;

/// The transactions of one log that were aborted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AbortedTransactions {
    /// In the order of their markers.
    entries: Vec<AbortedTransaction>,
    /// The lowest first offset in each block of [`BLOCK_ENTRIES`] entries.
    block_starts: Vec<i64>,
    /// The files hold this many of the first entries, unless they are outdated.
    saved: usize,
    /// Whether the files may hold anything else.
    is_outdated: bool,
}

/// Entries that must be saved, by the base offset of their segment.
#[derive(Debug)]
pub(crate) struct Unsaved {
    entries: BTreeMap<i64, Vec<AbortedTransaction>>,
    /// Whether these are all entries of the log. Otherwise they continue the files.
    is_whole: bool,
}

/// The result of reading the `.txnindex` files of a log.
#[derive(Debug, Default)]
pub(crate) struct Loaded {
    pub(crate) aborted: AbortedTransactions,
    pub(crate) files: TransactionIndexFiles,
    /// A file is corrupt, so markers from this offset on may lack their entries.
    pub(crate) torn_from: Option<i64>,
}

/// The `.txnindex` files on the disk.
#[derive(Debug, Default)]
pub(crate) struct TransactionIndexFiles {
    /// By the base offset in their names. The content is `None` if it is not known to be durable,
    /// or lacks its checksum.
    contents: BTreeMap<i64, Option<Content>>,
    /// The bytes of the summary, as last read or written.
    summary: Vec<u8>,
}

/// A summary of the entries in one file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Content {
    bytes: u64,
    checksum: u32,
    last_marker: i64,
}

impl Content {
    /// The content of the `.txncrc` file.
    fn checksum_file(self) -> Vec<u8> {
        [&self.bytes.to_be_bytes()[..], &self.checksum.to_be_bytes()].concat()
    }

    fn extended(self, entries: &[AbortedTransaction]) -> Self {
        entries.iter().fold(self, |content, entry| Self {
            bytes: content.bytes + AbortedTransaction::LEN as u64,
            checksum: crc32c::crc32c_append(content.checksum, &entry.encode()),
            last_marker: entry.last_offset,
        })
    }
}

impl AbortedTransactions {
    /// Notes a transaction that ended, if it was aborted.
    pub(crate) fn note(&mut self, ended: &EndedTransaction) {
        if ended.outcome == TransactionOutcome::Abort {
            match self
                .block_starts
                .get_mut(self.entries.len() / BLOCK_ENTRIES)
            {
                Some(start) => *start = ended.first_offset.min(*start),
                None => self.block_starts.push(ended.first_offset),
            }
            self.entries.push(AbortedTransaction {
                version: 0,
                producer_id: ended.producer_id,
                first_offset: ended.first_offset,
                last_offset: ended.last_offset,
                last_stable_offset: ended.last_stable_offset,
            });
        }
    }

    /// The transactions whose range, from first record to marker, overlaps `offsets`. A transaction
    /// whose marker is below `offsets` is never included.
    pub(crate) fn overlapping(&self, offsets: &Range<i64>) -> Vec<AbortedTransaction> {
        let mut found = Vec::new();
        for entry in self.candidates(offsets) {
            if entry.first_offset < offsets.end {
                found.push(*entry);
            }
            // All later transactions began at or after this last stable offset.
            if offsets.end <= entry.last_stable_offset {
                break;
            }
        }
        found
    }

    /// The entries whose markers are not below `offsets`. If all transactions of a block began
    /// after `offsets`, only its last entry is returned, which may end the search.
    fn candidates(&self, offsets: &Range<i64>) -> impl Iterator<Item = &AbortedTransaction> {
        let is_below = |entry: &AbortedTransaction| entry.last_offset < offsets.start;
        let first_block = self.entries.partition_point(is_below) / BLOCK_ENTRIES;
        let blocks = self.entries.chunks(BLOCK_ENTRIES).skip(first_block);
        let starts = self.block_starts.iter().skip(first_block);
        blocks.zip(starts).flat_map(move |(block, start)| {
            let skipped = if *start < offsets.end {
                block.partition_point(is_below)
            } else {
                block.len() - 1
            };
            block.iter().skip(skipped)
        })
    }

    /// Adds the transactions of restored `offsets` whose markers are in the log now.
    /// `markers` has the producer id and the offset of each marker among them.
    pub(crate) fn learn(
        &mut self,
        aborted: &[Aborted],
        offsets: &Range<i64>,
        markers: &BTreeSet<(i64, i64)>,
    ) {
        // A replay that has missed a marker has joined its transaction to the next one.
        for it in &mut self.entries {
            let within = (it.producer_id, it.first_offset)
                ..(it.producer_id, it.last_offset.max(it.first_offset));
            if let Some((_, marker)) = markers.range(within).next_back() {
                it.first_offset = marker + 1;
            }
        }
        for (producer_id, range) in aborted.iter().filter(|it| it.1.start() < it.1.end()) {
            let first_offset = *range.start();
            let last_offset = *range.end();
            match self
                .entries
                .binary_search_by_key(&last_offset, |it| it.last_offset)
            {
                Ok(at) => {
                    self.entries[at].first_offset = first_offset.min(self.entries[at].first_offset);
                }
                Err(at) if offsets.start <= last_offset && first_offset < offsets.end => {
                    let entry = AbortedTransaction {
                        version: 0,
                        producer_id: *producer_id,
                        first_offset,
                        last_offset,
                        last_stable_offset: last_offset + 1,
                    };
                    self.entries.insert(at, entry);
                }
                Err(_) => {}
            }
        }
        // No later transaction may begin below the last stable offset of an entry.
        let mut lowest = i64::MAX;
        for entry in self.entries.iter_mut().rev() {
            entry.last_stable_offset = entry.last_stable_offset.min(lowest);
            lowest = entry.last_stable_offset.min(entry.first_offset);
        }
        self.find_block_starts();
        self.is_outdated = true;
    }

    /// Must be called after every change of the entries other than [`note`](Self::note).
    fn find_block_starts(&mut self) {
        let blocks = self.entries.chunks(BLOCK_ENTRIES);
        let starts = blocks.filter_map(|block| block.iter().map(|it| it.first_offset).min());
        self.block_starts = starts.collect();
    }

    /// The offset ranges of all aborted transactions, by producer id.
    pub(crate) fn by_producer(&self) -> BTreeMap<i64, Vec<Range<i64>>> {
        let mut by_producer: BTreeMap<i64, Vec<Range<i64>>> = BTreeMap::new();
        for entry in &self.entries {
            let offsets = entry.first_offset..entry.last_offset;
            let known = by_producer.entry(entry.producer_id).or_default();
            known.push(offsets);
        }
        by_producer
    }

    /// Forgets the transactions whose marker is in `markers` (ascending) or below `log_start`.
    pub(crate) fn forget(&mut self, markers: &[i64], log_start: i64) {
        let before = self.entries.len();
        self.entries.retain(|entry| {
            let marker = entry.last_offset;
            log_start <= marker && markers.binary_search(&marker).is_err()
        });
        self.is_outdated |= self.entries.len() != before;
        self.find_block_starts();
    }

    /// Forgets the transactions whose markers are not among these offsets.
    pub(crate) fn keep_only(&mut self, offsets: &Range<i64>) {
        self.entries
            .retain(|entry| offsets.contains(&entry.last_offset));
        self.find_block_starts();
    }

    /// Reads the files among `names` in a log's folder. A corrupt file is skipped.
    pub(crate) fn load(disk: &dyn Disk, dir: &Path, names: &[DirEntry]) -> Result<Loaded, IoError> {
        let mut loaded = Loaded::default();
        let entries = &mut loaded.aborted.entries;
        if names.iter().any(|it| it.name == SUMMARY_FILE) {
            let path = dir.join(SUMMARY_FILE);
            loaded.files.summary = read_file(disk, &path).map_err(IoError::on("read", &path))?;
        }
        let summary = decode_summary(&loaded.files.summary, names);
        // A checksum without its index shows a lost file.
        let base_offsets = names.iter().filter_map(|it| {
            base_offset_in(&it.name, TRANSACTION_INDEX_SUFFIX)
                .or_else(|| base_offset_in(&it.name, CHECKSUM_SUFFIX))
        });
        let base_offsets: BTreeSet<_> = base_offsets.chain(summary.keys().copied()).collect();
        for base_offset in base_offsets {
            let path = segment_path(dir, base_offset, TRANSACTION_INDEX_SUFFIX);
            let bytes =
                unless_missing(read_file(disk, &path)).map_err(IoError::on("read", &path))?;
            let path = segment_path(dir, base_offset, CHECKSUM_SUFFIX);
            let checksum = unless_missing(read_file(disk, &path));
            let checksum = checksum.map_err(IoError::on("read", &path))?;
            let is_intact = matches(&bytes, &checksum)
                && (summary.get(&base_offset)).is_none_or(|it| matches(&bytes, it));
            let valid = decode_file(&bytes, base_offset).filter(|_| is_intact);
            let content = valid.as_ref().map(|it| Content::default().extended(it));
            let content = content.filter(|it| it.checksum_file() == checksum);
            if valid.is_none() {
                let earlier = loaded.torn_from.unwrap_or(base_offset);
                loaded.torn_from = Some(earlier.min(base_offset));
            }
            loaded.files.contents.insert(base_offset, content);
            entries.extend(valid.unwrap_or_default());
        }
        entries.sort_unstable_by_key(|entry| entry.last_offset);
        // Compaction merges segments, and a crash may leave both the old and the new files.
        entries.dedup_by_key(|entry| entry.last_offset);
        loaded.aborted.find_block_starts();
        loaded.aborted.is_outdated = !loaded.files.contents.is_empty();
        Ok(loaded)
    }

    /// The entries that the files need. The caller must save them, or call
    /// [`unsaved`](Self::unsaved).
    pub(crate) fn take_unsaved(&mut self, segments: &Segments) -> Unsaved {
        let is_whole = std::mem::take(&mut self.is_outdated);
        let saved = std::mem::replace(&mut self.saved, self.entries.len());
        let mut entries: BTreeMap<i64, Vec<_>> = BTreeMap::new();
        for entry in self.entries.iter().skip(if is_whole { 0 } else { saved }) {
            let index = segments.index_of(entry.last_offset);
            if let Some(segment) = index.and_then(|index| segments.get(index)) {
                entries
                    .entry(segment.base_offset())
                    .or_default()
                    .push(*entry);
            }
        }
        Unsaved { entries, is_whole }
    }

    /// Notes that the files could not be written.
    pub(crate) fn unsaved(&mut self) {
        self.is_outdated = true;
    }
}

/// Whether the bytes that a `.txncrc` file covers are unchanged.
fn matches(bytes: &[u8], checksum_file: &[u8]) -> bool {
    let Some((len, checksum)) = checksum_file.split_first_chunk() else {
        return true;
    };
    let len = usize::try_from(u64::from_be_bytes(*len));
    let covered = len.ok().and_then(|len| bytes.get(..len));
    covered.is_some_and(|covered| crc32c::crc32c(covered).to_be_bytes() == checksum)
}

/// The checksums in a summary, by base offset. A crash may leave those of deleted segments.
fn decode_summary(bytes: &[u8], names: &[DirEntry]) -> BTreeMap<i64, Vec<u8>> {
    let segments = names.iter().map(|it| base_offset_in(&it.name, LOG_SUFFIX));
    let first = segments.flatten().min().unwrap_or(0);
    let rows = bytes
        .as_chunks::<SUMMARY_ROW_BYTES>()
        .0
        .iter()
        .filter_map(|row| {
            let (base_offset, checksum) = row.split_first_chunk()?;
            Some((i64::from_be_bytes(*base_offset), checksum.to_vec()))
        });
    rows.filter(|(base_offset, _)| first <= *base_offset)
        .collect()
}

fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}

/// The entries of a file; `None` if one is impossible. A crash during an append may leave a part of
/// an entry, or zeros.
fn decode_file(bytes: &[u8], base_offset: i64) -> Option<Vec<AbortedTransaction>> {
    let mut next_offset = base_offset;
    let mut last_stable = 0;
    let is_valid = |entry: &AbortedTransaction| {
        let is_valid = entry.version == 0
            && (0..entry.last_offset).contains(&entry.first_offset)
            && (next_offset..i64::MAX).contains(&entry.last_offset)
            && (entry.last_stable_offset != 0 || last_stable == 0);
        next_offset = entry.last_offset.saturating_add(1);
        last_stable = entry.last_stable_offset;
        is_valid
    };
    let (entries, rest) = bytes.as_chunks();
    let entries: Vec<_> = entries.iter().map(AbortedTransaction::decode).collect();
    (rest.is_empty() && entries.iter().all(is_valid)).then_some(entries)
}

impl TransactionIndexFiles {
    /// Whether there are indexes, and no summary would show their loss.
    pub(crate) fn lacks_summary(&self) -> bool {
        self.summary.is_empty() && !self.contents.is_empty()
    }

    /// Notes that entries for markers from `offset` on may be only in the page cache: a process can
    /// die between an append and its sync.
    pub(crate) fn distrust_from(&mut self, offset: i64) {
        for content in self.contents.values_mut() {
            content.take_if(|content| offset <= content.last_marker);
        }
    }

    /// Writes the entries to their files. If they are all entries of the log, removes the other
    /// files. Durable when this returns.
    pub(crate) fn save(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        unsaved: &Unsaved,
    ) -> Result<(), IoError> {
        let path = |base_offset| segment_path(dir, base_offset, TRANSACTION_INDEX_SUFFIX);
        let mut has_new_names = false;
        for (base_offset, entries) in &unsaved.entries {
            let path = path(*base_offset);
            let known = self.contents.entry(*base_offset).or_default();
            let bytes: Vec<u8> = entries
                .iter()
                .flat_map(AbortedTransaction::encode)
                .collect();
            let whole = Content::default().extended(entries);
            // The content stays unknown if a write fails.
            let saved = match known.take() {
                Some(content) if !unsaved.is_whole => {
                    append(disk, &path, content.bytes, &bytes)
                        .map_err(IoError::on("append to", &path))?;
                    content.extended(entries)
                }
                Some(content) if content == whole => {
                    *known = Some(content);
                    continue;
                }
                _ => {
                    replace_file(disk, &path, &bytes).map_err(IoError::on("write", &path))?;
                    has_new_names = true;
                    whole
                }
            };
            let path = segment_path(dir, *base_offset, CHECKSUM_SUFFIX);
            overwrite(disk, &path, &saved.checksum_file()).map_err(IoError::on("write", &path))?;
            *known = Some(saved);
        }
        if unsaved.is_whole {
            let all = self.contents.keys().copied();
            let unused: Vec<_> = all.filter(|it| !unsaved.entries.contains_key(it)).collect();
            for base_offset in unused {
                for suffix in [CHECKSUM_SUFFIX, TRANSACTION_INDEX_SUFFIX] {
                    let path = segment_path(dir, base_offset, suffix);
                    unless_missing(disk.remove_file(&path))
                        .map_err(IoError::on("remove", &path))?;
                }
                self.contents.remove(&base_offset);
                has_new_names = true;
            }
        }
        self.save_summary(disk, dir)?;
        if has_new_names {
            disk.sync_dir(dir).map_err(IoError::on("sync", dir))?;
        }
        Ok(())
    }

    fn save_summary(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), IoError> {
        let mut summary = Vec::new();
        for (base_offset, content) in &self.contents {
            summary.extend(base_offset.to_be_bytes());
            summary.extend(content.unwrap_or_default().checksum_file());
        }
        if summary == self.summary {
            return Ok(());
        }
        let path = dir.join(SUMMARY_FILE);
        if summary.len() < self.summary.len() {
            unless_missing(disk.remove_file(&path)).map_err(IoError::on("remove", &path))?;
            self.summary.clear();
        }
        if !summary.is_empty() {
            overwrite(disk, &path, &summary).map_err(IoError::on("write", &path))?;
        }
        self.summary = summary;
        Ok(())
    }
}

fn append(disk: &dyn Disk, path: &Path, position: u64, bytes: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Write)?;
    file.write_all_at(&mut [IoSlice::new(bytes)], position)?;
    file.sync_data()
}

fn overwrite(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Create)?;
    file.write_all_at(&mut [IoSlice::new(bytes)], 0)
}

#[cfg(test)]
#[path = "aborted_tests.rs"]
mod tests;
