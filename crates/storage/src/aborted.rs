//! The aborted transactions of a log. Consumers with `read_committed` skip their records, and
//! compaction drops them.
//!
//! Each takes about 40 bytes of memory for as long as the log has its marker. The `.txnindex` files
//! hold the same data in Kafka's format, with one file for each segment that has abort markers.
//! Like the leader epochs, they are saved before a producer snapshot. So any entry that the files
//! lack comes after the snapshot from which recovery starts.
//!
//! **Invariants:**
//! - An entry is removed before its marker. A consumer that got the entry but no marker would treat
//!   all later records of that producer as aborted.
//! - An entry whose marker is at or above the newest producer snapshot may or may not be in a file.

use std::{collections::BTreeMap, io, ops::Range, path::Path};

use odradek_protocol::records::control::Outcome;

use crate::{
    disk::{DirEntry, Disk, read_file, replace_file},
    error::IoError,
    index::transaction::AbortedTransaction,
    producer_state::EndedTransaction,
    segment::{TRANSACTION_INDEX_SUFFIX, base_offset_in, segment_path},
    segments::Segments,
};

/// The transactions of one log that were aborted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AbortedTransactions {
    /// In the order of their markers.
    entries: Vec<AbortedTransaction>,
    /// Whether the files may differ from `entries`.
    is_unsaved: bool,
}

/// The `.txnindex` files on the disk: the checksum of each, by the base offset in its name.
pub(crate) type TransactionIndexFiles = BTreeMap<i64, u32>;

impl AbortedTransactions {
    /// Notes a transaction that ended, if it was aborted.
    pub(crate) fn note(&mut self, ended: &EndedTransaction) {
        if ended.outcome == Outcome::Abort {
            self.is_unsaved = true;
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
        let first = self
            .entries
            .partition_point(|entry| entry.last_offset < offsets.start);
        for entry in self.entries.iter().skip(first) {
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
        self.is_unsaved |= self.entries.len() != before;
    }

    /// Forgets the transactions whose markers are not among these offsets.
    pub(crate) fn keep_only(&mut self, offsets: &Range<i64>) {
        self.entries
            .retain(|entry| offsets.contains(&entry.last_offset));
    }

    /// Reads the files among `names` in a log's directory. `None` if one is damaged.
    pub(crate) fn load(
        disk: &dyn Disk,
        dir: &Path,
        names: &[DirEntry],
    ) -> Result<(Option<Self>, TransactionIndexFiles), IoError> {
        let mut files = TransactionIndexFiles::new();
        let mut found = Self::default();
        let mut is_damaged = false;
        for entry in names {
            let Some(base_offset) = base_offset_in(&entry.name, TRANSACTION_INDEX_SUFFIX) else {
                continue;
            };
            let path = dir.join(&entry.name);
            let content = read_file(disk, &path).map_err(IoError::on("read", &path))?;
            files.insert(base_offset, crc32c::crc32c(&content));
            let (entries, rest) = content.as_chunks();
            is_damaged |= !rest.is_empty();
            let entries = entries.iter().map(AbortedTransaction::decode);
            found.entries.extend(entries);
        }
        found
            .entries
            .sort_unstable_by_key(|entry| entry.last_offset);
        // Compaction merges segments, and a crash may leave both the old and the new files.
        found.entries.dedup_by_key(|entry| entry.last_offset);
        found.is_unsaved = !files.is_empty();
        Ok(((!is_damaged).then_some(found), files))
    }

    /// The new content of the files, by the base offset of their segment; `None` if the files are
    /// up to date. The caller must save it, or call [`unsaved`](Self::unsaved).
    pub(crate) fn take_unsaved(&mut self, segments: &Segments) -> Option<BTreeMap<i64, Vec<u8>>> {
        if !std::mem::take(&mut self.is_unsaved) {
            return None;
        }
        let mut content: BTreeMap<i64, Vec<u8>> = BTreeMap::new();
        for entry in &self.entries {
            let index = segments.index_of(entry.last_offset);
            if let Some(segment) = index.and_then(|index| segments.get(index)) {
                let bytes = content.entry(segment.base_offset()).or_default();
                bytes.extend(entry.encode());
            }
        }
        Some(content)
    }

    /// Notes that the files could not be written.
    pub(crate) fn unsaved(&mut self) {
        self.is_unsaved = true;
    }
}

/// Writes the files in `content`, by base offset, and removes all others. Durable when this
/// returns.
pub(crate) fn save(
    disk: &dyn Disk,
    dir: &Path,
    files: &mut TransactionIndexFiles,
    content: &BTreeMap<i64, Vec<u8>>,
) -> Result<(), IoError> {
    let path = |base_offset| segment_path(dir, base_offset, TRANSACTION_INDEX_SUFFIX);
    let before = files.clone();
    for (base_offset, bytes) in content {
        let checksum = crc32c::crc32c(bytes);
        if files.get(base_offset) != Some(&checksum) {
            let path = path(*base_offset);
            replace_file(disk, &path, bytes).map_err(IoError::on("write", &path))?;
            files.insert(*base_offset, checksum);
        }
    }
    for base_offset in before.keys() {
        if !content.contains_key(base_offset) {
            let path = path(*base_offset);
            match disk.remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(IoError::on("remove", &path)(error));
                }
                _ => files.remove(base_offset),
            };
        }
    }
    if *files == before {
        return Ok(());
    }
    disk.sync_dir(dir).map_err(IoError::on("sync", dir))
}

#[cfg(test)]
#[path = "aborted_tests.rs"]
mod tests;
