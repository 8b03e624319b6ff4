//! The format of a *manifest*: the list of a partition's segment objects, with their offset ranges.
//! The partition's *pointer*, its record in the metadata, names the current one.
//!
//! Each upload writes a new manifest. To keep it short, older entries move into *pages*, which are
//! manifests without pages of their own and never change.
//!
//! An entry that ends at or below the log start offset in the pointer counts as absent, so
//! retention writes no manifest.

use std::ops::Range;

use odradek_protocol::{message, messages::alter_tier::ObjectId};

/// The number of objects in a page.
pub const PAGE_ENTRIES: usize = 256;

message! {
    /// See the module's documentation. All entries are in the order of their offsets.
    pub struct Manifest {
        /// The pages with the older objects.
        pub pages: Vec<Entry>;
        /// The newer objects.
        pub objects: Vec<Entry>;
        /// For a compacted log: its purge point when it was copied. Below this offset, compaction
        /// may have removed tombstones and transaction markers.
        pub purge_offset: i64;
        /// The id of that purge point.
        pub purge_id: uuid::Uuid;
        /// The [arrivals](odradek_storage::arrivals) of the log, if it has any. Empty in a page.
        pub arrivals: bytes::Bytes, tag 0 in 0..;
    }

    /// One segment object, or the sum of the objects in one page.
    pub struct Entry {
        /// Its name.
        pub id: ObjectId;
        /// The first offset that it covers. The first batch may begin earlier or later.
        pub start: i64;
        /// The offset after the last batch that counts. After a repair, more may follow.
        pub end: i64;
        /// The leader epoch of the last batch.
        pub last_epoch: i32;
        /// The largest timestamp, or -1.
        pub max_timestamp: i64;
        /// When it was written, in milliseconds since 1970.
        pub created_ms: i64;
        /// The bytes of the batches. The index of a segment object begins here.
        pub bytes: i64;
        /// The length of the index; 0 for a page.
        pub index_len: i32;
        /// The length of the state; 0 for a page.
        pub state_len: i32;
        /// After a repair: whether other entries have some of the object's offsets.
        pub is_part: bool, tag 0 in 0..;
    }
}

impl Entry {
    /// A placeholder for lost objects whose keys were lost with their manifest. No object has its
    /// id, so every reader finds it missing.
    pub fn hole(offsets: Range<i64>, max_timestamp: i64) -> Self {
        Self {
            start: offsets.start,
            end: offsets.end,
            last_epoch: -1,
            max_timestamp,
            index_len: 1,
            state_len: 1,
            ..Self::default()
        }
    }

    /// Whether this is a [`hole`](Self::hole).
    pub const fn is_hole(&self) -> bool {
        self.id.unique.is_nil()
    }

    /// The offsets that it covers.
    pub const fn offsets(&self) -> Range<i64> {
        self.start..self.end
    }

    /// The same object for only its part of `offsets`, if it has one.
    pub fn within(&self, offsets: &Range<i64>) -> Option<Self> {
        let (start, end) = (self.start.max(offsets.start), self.end.min(offsets.end));
        (start < end).then(|| Self {
            start,
            end,
            is_part: self.is_part || (start..end) != self.offsets(),
            ..self.clone()
        })
    }

    /// The bytes that count for `retention.bytes`. No record may count twice.
    pub const fn retained_bytes(&self) -> i64 {
        if self.is_part { 0 } else { self.bytes }
    }

    /// Where the index is in a segment object.
    pub fn index_range(&self) -> Range<u64> {
        self.bytes as u64..self.bytes as u64 + self.index_len as u64
    }

    /// Where the state is in a segment object, which ends there.
    pub fn state_range(&self) -> Range<u64> {
        let start = self.index_range().end;
        start..start + self.state_len as u64
    }

    /// The time that retention uses: the largest timestamp, or the time of the upload.
    pub const fn newest_ms(&self) -> i64 {
        if 0 <= self.max_timestamp {
            self.max_timestamp
        } else {
            self.created_ms
        }
    }
}

impl Manifest {
    /// Drops the entries that end at or below `start`.
    pub fn trim(&mut self, start: i64) {
        self.pages.retain(|page| start < page.end);
        self.objects.retain(|object| start < object.end);
    }

    /// Moves the oldest objects into a new page, if there are enough. Returns that page, which the
    /// caller must write as `id` before this manifest.
    pub fn take_page(&mut self, id: &ObjectId) -> Option<Self> {
        let (first, last) = (self.objects.first()?, self.objects.get(PAGE_ENTRIES - 1)?);
        let mut entry = Entry {
            id: id.clone(),
            start: first.start,
            end: last.end,
            last_epoch: last.last_epoch,
            max_timestamp: -1,
            created_ms: first.created_ms,
            ..Entry::default()
        };
        let objects: Vec<_> = self.objects.drain(..PAGE_ENTRIES).collect();
        for object in &objects {
            entry.bytes += object.retained_bytes();
            entry.max_timestamp = entry.max_timestamp.max(object.max_timestamp);
        }
        self.pages.push(entry);
        Some(Self {
            objects,
            ..Self::default()
        })
    }

    /// The pages, and then the objects.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.pages.iter().chain(&self.objects)
    }
}
