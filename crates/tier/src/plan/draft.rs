//! Builds the next manifest (the list of segment objects) of a partition. It can be committed only
//! if it still covers every offset of the previous one, from the log start offset on. So a rewrite
//! or a repair cannot drop records by mistake.

use std::ops::Range;

use odradek_metadata::tier_records::Pointer;
use odradek_storage::{arrivals::Arrivals, purge_point::PurgePoint};

use crate::formats::manifest::{Entry, Manifest};

/// A manifest to which objects are added.
#[derive(Debug)]
pub struct Draft {
    manifest: Manifest,
    /// The offsets of the objects that it replaces, in order.
    replaced: Vec<Range<i64>>,
}

/// Proof that a manifest loses no offset.
#[derive(Debug, PartialEq, Eq)]
pub struct Verified {
    end: i64,
    bytes: i64,
}

/// The new manifest lacks this offset, which the previous one covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the new objects lack offset {0}, so the bucket keeps its old ones")]
pub struct Gap(pub i64);

impl Draft {
    /// Keeps all objects of `previous` that have records from the log start on.
    pub fn extending(mut previous: Manifest, pointer: &Pointer) -> Self {
        previous.trim(pointer.start);
        Self {
            manifest: previous,
            replaced: Vec::new(),
        }
    }

    /// Replaces all objects of the pointer.
    pub fn rewriting(pointer: &Pointer) -> Self {
        Self::replacing(std::iter::once(pointer.start..pointer.end))
    }

    /// Replaces the `named` objects, which are all objects of the pointer.
    pub fn repairing(named: &[Entry], pointer: &Pointer) -> Self {
        Self::replacing(named.iter().map(|it| it.start.max(pointer.start)..it.end))
    }

    fn replacing(offsets: impl Iterator<Item = Range<i64>>) -> Self {
        Self {
            manifest: Manifest::default(),
            replaced: offsets.collect(),
        }
    }

    /// The purge point of the log from which the objects are made.
    pub const fn purge_point(&self) -> PurgePoint {
        PurgePoint {
            offset: self.manifest.purge_offset,
            id: self.manifest.purge_id,
        }
    }

    /// Changes the [purge point](Self::purge_point).
    pub const fn set_purge_point(&mut self, point: PurgePoint) {
        self.manifest.purge_offset = point.offset;
        self.manifest.purge_id = point.id;
    }

    /// Stores when the records with old timestamps were produced. A log that knows nothing about
    /// that leaves the stored times alone.
    pub fn set_arrivals(&mut self, arrivals: &Arrivals) {
        if !arrivals.is_empty() {
            self.manifest.arrivals = arrivals.encode();
        }
    }

    /// Adds objects, in the order of their offsets.
    pub fn add(&mut self, objects: impl IntoIterator<Item = Entry>) {
        self.manifest.objects.extend(objects);
    }

    /// The manifest, whose objects end at `end`.
    pub fn verify(self, end: i64) -> Result<(Manifest, Verified), Gap> {
        let mut entries = self.manifest.entries().peekable();
        for Range {
            start: mut next,
            end,
        } in self.replaced
        {
            while next < end {
                while entries.next_if(|it| it.end <= next).is_some() {}
                next = entries
                    .peek()
                    .filter(|it| it.start <= next)
                    .ok_or(Gap(next))?
                    .end;
            }
        }
        drop(entries);
        let bytes = self.manifest.entries().map(Entry::retained_bytes).sum();
        Ok((self.manifest, Verified { end, bytes }))
    }
}

impl Verified {
    pub(super) const fn end(&self) -> i64 {
        self.end
    }

    pub(super) const fn bytes(&self) -> i64 {
        self.bytes
    }
}
