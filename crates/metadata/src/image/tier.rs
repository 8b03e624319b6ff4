//! The part of the image that says which objects of the bucket count.
//!
//! A pointer is apart from the state of its partition, so an upload changes no partition epoch.
//!
//! **Invariant:** the records in the bucket are committed for ever. A leader whose log lacks them
//! gets them back before it serves.

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use imbl::{OrdMap, ordmap::DiffItem};
use odradek_protocol::messages::alter_tier::{TailChunk, TailObject};
use uuid::Uuid;

use crate::{
    records::Record,
    tier_records::{BucketRecord, Pointer, TailMark, TailRecord},
};

/// A pointer has at most this many marks. With fewer marks, old tails would be needed for longer.
const TAIL_MARKS_MAX: usize = 4;

/// The stage of the cluster's claim on its bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// The cluster has not written its owner object yet.
    Claiming = 0,
    /// The controller copies the metadata of a checkpoint.
    Restoring = 1,
    /// The cluster writes and deletes objects.
    Owner = 2,
    /// The cluster reads the objects of another cluster.
    Rehearsal = 3,
    /// A restored cluster has taken the bucket over.
    Superseded = 4,
    /// A cluster with copies of the same log directories has written to the bucket.
    Twin = 5,
}

impl BucketRecord {
    /// The phase. An unknown number counts as a phase that writes nothing.
    pub const fn phase(&self) -> Phase {
        match self.phase {
            0 => Phase::Claiming,
            1 => Phase::Restoring,
            2 => Phase::Owner,
            3 => Phase::Rehearsal,
            4 => Phase::Superseded,
            _ => Phase::Twin,
        }
    }

    /// The value of `tier.abandon.claim` that gives this claim up. It changes with each checkpoint,
    /// so a line that was left in a config file expires as soon as the prefix works again.
    pub const fn abandon_id(&self) -> Uuid {
        Uuid::from_u128(self.claim.as_u128() ^ self.checkpoint.cast_unsigned() as u128)
    }
}

/// See the module's documentation.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TierImage {
    bucket: Option<Arc<BucketRecord>>,
    revision: i64,
    pointers: OrdMap<(Uuid, i32), Arc<Pointer>>,
    tails: OrdMap<i64, TailObject>,
}

impl TierImage {
    /// The claim; `None` if the cluster never had a bucket. Its revision may be old.
    pub fn bucket(&self) -> Option<&BucketRecord> {
        self.bucket.as_deref()
    }

    /// The phase of the claim, if there is one.
    pub fn phase(&self) -> Option<Phase> {
        self.bucket().map(BucketRecord::phase)
    }

    /// Grows with each change of the metadata, except with the steps that write a checkpoint.
    pub const fn revision(&self) -> i64 {
        self.revision
    }

    /// The pointer of a partition.
    pub fn pointer(&self, topic_id: Uuid, partition: i32) -> Option<&Arc<Pointer>> {
        self.pointers.get(&(topic_id, partition))
    }

    /// All pointers.
    pub fn pointers(&self) -> impl Iterator<Item = &Arc<Pointer>> {
        self.pointers.values()
    }

    /// Whether any partition is tiered, or has records in the bucket.
    pub fn is_in_use(&self) -> bool {
        let mut pointers = self.pointers();
        pointers.any(|it| it.is_tiered || it.start < it.backup_end())
    }

    /// The tails from the number `first` on, oldest first.
    pub fn tails_from(&self, first: i64) -> impl Iterator<Item = (i64, &TailObject)> {
        self.tails.range(first..).map(|(number, it)| (*number, it))
    }

    /// The number of the next tail.
    pub fn next_tail(&self) -> i64 {
        let first = self
            .bucket()
            .map_or(0, |it| it.first_tail.max(it.next_tail));
        self.tails
            .get_max()
            .map_or(first, |(last, _)| first.max(last + 1))
    }

    /// The partitions whose pointers are new or changed.
    pub fn changed_since<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = (Uuid, i32)> {
        let items = older.pointers.diff(&self.pointers);
        items.filter_map(|item| match item {
            DiffItem::Add(key, _) | DiffItem::Update { new: (key, _), .. } => Some(*key),
            DiffItem::Remove(..) => None,
        })
    }

    /// Counts a record that a checkpoint needs.
    pub(super) fn count_change(&mut self) {
        self.revision += i64::from(self.bucket.is_some());
    }

    pub(super) fn set_bucket(&mut self, record: BucketRecord) {
        while let Some(&(first, _)) = self.tails.get_min()
            && first < record.first_tail
        {
            self.tails.remove(&first);
        }
        // The claim in a snapshot has no predecessor, and so drops nothing.
        if 0 < record.next_tail
            && self
                .bucket()
                .is_some_and(|it| it.checkpoint < record.checkpoint)
        {
            self.drop_unneeded_tails();
        }
        self.revision = record.revision;
        // The revision has one place, so that an image equals the image from its snapshot.
        let revision = 0;
        self.bucket = Some(Arc::new(BucketRecord { revision, ..record }));
    }

    /// An offline partition needs its tails for ever, and must not keep all later ones.
    fn drop_unneeded_tails(&mut self) {
        let mut unneeded: BTreeSet<_> = self.tails.keys().copied().collect();
        for needed in self.pointers.values().flat_map(|it| it.needed_tails()) {
            unneeded.extract_if(needed, |_| true).for_each(drop);
        }
        for number in unneeded {
            self.tails.remove(&number);
        }
    }

    pub(super) fn set_pointer(&mut self, pointer: Pointer) {
        let key = (pointer.topic_id, pointer.partition);
        self.pointers.insert(key, Arc::new(pointer));
    }

    pub(super) fn add_tail(&mut self, record: TailRecord) {
        for chunk in &record.chunks {
            let mut pointer = self.pointer_or_new(chunk.topic_id, chunk.partition);
            pointer.add_chunk(record.number, chunk);
            self.set_pointer(pointer);
        }
        self.tails.insert(record.number, record.object);
    }

    pub(super) fn remove_topic(&mut self, topic_id: Uuid, partitions: usize) {
        for partition in 0..partitions as i32 {
            self.pointers.remove(&(topic_id, partition));
        }
    }

    /// A copy of the pointer, or the pointer of a partition without objects.
    pub fn pointer_or_new(&self, topic_id: Uuid, partition: i32) -> Pointer {
        let new = || Pointer {
            topic_id,
            partition,
            ..Pointer::default()
        };
        let known = self.pointer(topic_id, partition);
        known.map_or_else(new, |pointer| Pointer::clone(pointer))
    }

    /// The claim as a record that changes nothing.
    pub(crate) fn bucket_record(&self) -> Option<BucketRecord> {
        let revision = self.revision;
        let bucket = self.bucket()?.clone();
        Some(BucketRecord { revision, ..bucket })
    }

    /// The tails as records without chunks.
    pub(crate) fn tail_records(&self) -> impl Iterator<Item = Record> {
        self.tails_from(i64::MIN).map(|(number, object)| {
            let object = object.clone();
            let chunks = Vec::new();
            Record::from(TailRecord {
                number,
                object,
                chunks,
            })
        })
    }

    /// The records of a snapshot. They must come last, because the last one sets the revision.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let pointers = self.pointers().map(|it| Pointer::clone(it).into());
        let bucket = self.bucket_record().map(Record::from);
        pointers.chain(self.tail_records()).chain(bucket)
    }

    /// The highest position that a group can have in the partition `target`, according to a record
    /// at `offset` of the partition `log`. `None` unless that record is from before a restore.
    pub fn restored_limit(
        &self,
        log: (Uuid, i32),
        offset: i64,
        target: (Uuid, i32),
    ) -> Option<i64> {
        let mut restores = self.pointers.get(&log)?.restored_ends.iter();
        let first = restores.find(|it| offset < it.end)?.restore;
        let ends = self.pointers.get(&target)?.restored_ends.iter();
        let later = ends.filter(|it| first <= it.restore);
        later.map(|it| it.end).min()
    }
}

impl Pointer {
    /// Whether the partition belongs to a restored topic, and still needs the restore point.
    pub fn is_copying(&self) -> bool {
        self.origin.as_ref().is_some_and(|it| !it.is_copied)
    }

    /// Whether the partition belongs to a restored topic, and its ISR may still lack records.
    pub fn is_restoring(&self) -> bool {
        self.origin.as_ref().is_some_and(|it| !it.is_done)
    }

    /// The records below this offset were produced to the source of a restored topic.
    pub fn inherited_end(&self) -> i64 {
        self.origin.as_ref().map_or(0, |it| it.end)
    }

    /// The offsets of which the bucket may have the only copy; `None` if there are none.
    pub fn history(&self) -> Option<Range<i64>> {
        (self.start < self.tiered_end).then_some(self.start..self.tiered_end)
    }

    /// Whether `start` is the log start. Then a replica deletes only records that the pointer
    /// allows it to delete.
    pub fn owns_log_start(&self) -> bool {
        self.is_tiered || self.history().is_some()
    }

    /// The offset after the last record in the bucket.
    pub fn backup_end(&self) -> i64 {
        self.tails.last().map_or(self.end, |mark| mark.end)
    }

    /// The leader epoch of the record below [`backup_end`](Self::backup_end), or -1.
    pub fn backup_epoch(&self) -> i32 {
        let last = self.tails.last();
        last.map_or(self.last_epoch, |mark| mark.last_epoch)
    }

    /// The time from which the backup may lack records, if a leader has found it late.
    pub fn late_since_ms(&self) -> Option<i64> {
        (self.backup_end() < self.late_end).then_some(self.late_ms)
    }

    /// The number of the first tail that the partition needs.
    pub fn first_tail(&self) -> Option<i64> {
        self.tails.first().map(|mark| mark.first_tail)
    }

    /// The numbers of the tails that may have its records. Only the oldest mark of a full list
    /// stands for several tails.
    pub fn needed_tails(&self) -> impl Iterator<Item = Range<i64>> {
        let is_full = self.tails.len() == TAIL_MARKS_MAX;
        let merged = is_full.then(|| self.tails[0].first_tail..self.tails[1].first_tail);
        let single = self.tails.iter().map(|it| it.first_tail..it.first_tail + 1);
        merged.into_iter().chain(single)
    }

    fn add_chunk(&mut self, first_tail: i64, chunk: &TailChunk) {
        if self.tails.len() == TAIL_MARKS_MAX {
            let oldest = self.tails.remove(0);
            self.tails[0].first_tail = oldest.first_tail;
        }
        self.tails.push(TailMark {
            first_tail,
            end: chunk.end,
            last_epoch: chunk.last_epoch,
        });
        self.leader_epoch = chunk.leader_epoch;
    }
}
