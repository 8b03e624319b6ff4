//! Collects the transactions and the offset commits in the newest records of one partition's
//! backup. From these scans, [`decide`](super::decide) chooses the ones that a restore must undo.
//!
//! The caller passes the partition's blocks of batches in order. Offsets that it leaves out count
//! as lost. An offset commit is *premature* if it may be newer than a record that the backup lacks.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use bytes::Bytes;
use odradek_metadata::{decide::tier::restore::TRANSACTIONS_TOPIC, tier_records::Pointer};
use odradek_protocol::records::{
    BatchHeader, BatchRecords, Batches, RecordBatch,
    control::{EndTransactionMarker, TransactionOutcome},
};

use super::{OFFSETS_TOPIC, OffsetKey, offset_commit, participants::Participants, window::Window};
use crate::names::Folder;

/// The scans of all partitions.
pub type Scans = BTreeMap<Folder, Scan>;

/// A producer's id and epoch, and the time of the decision.
pub(super) type TransactionId = (i64, i16, i64);

/// The part of a transaction in one partition.
#[derive(Debug, Default)]
pub(super) struct Part {
    pub(super) first: i64,
    /// The producer epoch of its first batch, if that was read.
    pub(super) epoch: Option<i16>,
    /// When the object with its last batch was written.
    pub(super) upload_ms: i64,
    pub(super) offsets: Vec<(OffsetKey, i64)>,
}

/// A part with a commit marker.
#[derive(Debug)]
pub(super) struct Commit {
    pub(super) id: TransactionId,
    pub(super) part: Part,
    pub(super) marker: i64,
    pub(super) participants: Option<Participants>,
}

/// The offset commits for one group and partition, outside of transactions.
#[derive(Debug, Default)]
pub(super) struct Plain {
    /// The position of the last one in the log.
    pub(super) position: i64,
    /// The last committed offset that is not premature.
    pub(super) offset: i64,
}

/// See the module's documentation.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Scan {
    pub(super) pointer: Pointer,
    has_offsets: bool,
    has_transactions: bool,
    next: i64,
    has_hole: bool,
    /// Some objects were too old to be read.
    pub(super) has_skipped: bool,
    pub(super) is_compacted: bool,
    /// All transactional producers, each with its highest transaction in `commits`.
    pub(super) producers: BTreeMap<i64, Option<TransactionId>>,
    pub(super) open: BTreeMap<i64, Part>,
    /// In the order of the log. All later commits of a producer follow its first one here.
    pub(super) commits: Vec<Commit>,
    pub(super) committed: BTreeSet<TransactionId>,
    /// The wall time of each group's last offset commit.
    pub(super) groups: BTreeMap<String, i64>,
    pub(super) plain: BTreeMap<OffsetKey, Plain>,
    /// The position from which all offset commits are premature.
    pub(super) premature_from: Option<i64>,
}

impl Scan {
    /// An empty scan.
    pub fn new(window: &Window<'_>, folder: Folder) -> Self {
        let image = window.image;
        let pointer = image.tier.pointer_or_new(folder.topic_id, folder.partition);
        Self {
            has_offsets: image
                .topic(OFFSETS_TOPIC)
                .is_some_and(|it| it.id == folder.topic_id),
            has_transactions: image.topic(TRANSACTIONS_TOPIC).is_some(),
            next: pointer.start,
            pointer,
            ..Self::default()
        }
    }

    /// The partition's objects.
    pub const fn pointer(&self) -> &Pointer {
        &self.pointer
    }

    /// Whether the batches of its tails matter. Otherwise only their existence does.
    pub const fn needs_batches(&self) -> bool {
        self.has_offsets || self.has_transactions
    }

    /// Whether the batches of a segment object from this time matter, and those of all later ones.
    pub fn needs_object(&self, window: &Window<'_>, upload_ms: i64) -> bool {
        self.needs_batches() && window.objects_since_ms() <= upload_ms
            || self.has_offsets && window.has_gap
    }

    /// Skips offsets that exist in the bucket, but need not be read.
    pub fn skip(&mut self, offsets: Range<i64>) {
        self.has_skipped = true;
        self.has_hole |= self.next < offsets.start;
        self.next = self.next.max(offsets.end);
    }

    /// Notes a transactional producer of the skipped offsets, and where its open transaction began.
    pub fn inherit(&mut self, producer_id: i64, first: Option<i64>, upload_ms: i64) {
        self.producers.entry(producer_id).or_default();
        if let Some(first) = first.filter(|it| self.restored_end() <= *it) {
            self.open.insert(
                producer_id,
                Part {
                    first,
                    upload_ms,
                    ..Part::default()
                },
            );
        }
    }

    /// Scans a block that covers the offsets from `start` on.
    pub fn read(&mut self, window: &Window<'_>, start: i64, block: Bytes, upload_ms: i64) {
        self.has_hole |= self.next < start;
        self.next = self.next.max(start);
        for batch in Batches::new(block).map_while(Result::ok) {
            let header = batch.header();
            if self.next < header.next_offset() {
                self.is_compacted |= self.next < header.base_offset
                    || header.record_count <= header.last_offset_delta;
                self.next = header.next_offset();
                // An earlier restore has decided about the batches that it brought back.
                if self.restored_end() <= header.base_offset {
                    self.scan_batch(window, &batch, upload_ms);
                }
            }
        }
    }

    /// Whether objects are lost. Call it after the last block.
    pub fn has_loss(&self) -> bool {
        self.has_hole || self.next < self.pointer.backup_end()
    }

    /// The earliest of the times at which the open transactions last had a batch uploaded.
    pub fn oldest_open_ms(&self) -> Option<i64> {
        self.open.values().map(|it| it.upload_ms).min()
    }

    fn restored_end(&self) -> i64 {
        self.pointer.restored_ends.last().map_or(0, |it| it.end)
    }

    fn scan_batch(&mut self, window: &Window<'_>, batch: &RecordBatch, upload_ms: i64) {
        let header = batch.header();
        let mut offsets = Vec::new();
        let is_marker = header.attributes.is_control();
        if self.has_offsets
            && !is_marker
            && let Ok(records) = BatchRecords::read(batch)
        {
            offsets.extend(records.iter().filter_map(|it| offset_commit(&it.ok()?)));
            let groups = offsets
                .iter()
                .map(|it| (it.0.group.clone(), header.max_timestamp));
            self.groups.extend(groups);
        }
        if !header.attributes.is_transactional() {
            return self.scan_non_transactional(window, header, offsets);
        }
        self.producers.entry(header.producer_id).or_default();
        // Compaction keeps some emptied batches for longer than their markers.
        if !is_marker && header.record_count == 0 {
            return;
        }
        let new = || Part {
            first: header.base_offset,
            epoch: Some(header.producer_epoch),
            ..Part::default()
        };
        let mut part = self.open.remove(&header.producer_id).unwrap_or_else(new);
        part.upload_ms = upload_ms;
        part.offsets.append(&mut offsets);
        if !is_marker {
            self.open.insert(header.producer_id, part);
        } else if let Some(commit) = commit_of(batch, part) {
            let highest = self.producers.entry(header.producer_id).or_default();
            if highest.is_some() || window.since_ms <= commit.id.2 {
                *highest = (*highest).max(Some(commit.id));
                self.committed.insert(commit.id);
                self.commits.push(commit);
            }
        }
    }

    fn scan_non_transactional(
        &mut self,
        window: &Window<'_>,
        header: &BatchHeader,
        offsets: Vec<(OffsetKey, i64)>,
    ) {
        let epoch = header.partition_leader_epoch;
        let position = header.base_offset;
        for (key, offset) in offsets {
            let plain = self.plain.entry(key).or_default();
            plain.position = position;
            if window.is_premature(&self.pointer.progress, epoch, header.max_timestamp) {
                self.premature_from.get_or_insert(position);
            } else {
                self.premature_from = None;
                plain.offset = offset;
            }
        }
    }
}

/// `None` unless the marker commits.
fn commit_of(marker: &RecordBatch, part: Part) -> Option<Commit> {
    let header = marker.header();
    let records = BatchRecords::read(marker).ok()?;
    let record = records.iter().next()?.ok()?;
    let participants = Participants::of(&record);
    let decided_ms = participants
        .as_ref()
        .map_or(record.timestamp, |it| it.decided_ms);
    (EndTransactionMarker::parse(&record)?.outcome == TransactionOutcome::Commit).then_some(
        Commit {
            id: (header.producer_id, header.producer_epoch, decided_ms),
            part,
            marker: header.base_offset,
            participants,
        },
    )
}
