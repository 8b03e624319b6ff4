//! Plans *eviction*: the deletion of uploaded segments from a replica's disk under
//! `local.retention.*`.
//!
//! It returns the offsets whose objects the broker must first verify in the bucket. The replica
//! then deletes only segments whose objects were verified.

use std::ops::Range;

use odradek_metadata::tier_records::Pointer;

/// One replica, whether it leads or follows.
#[derive(Debug, Clone, Copy)]
pub struct Replica {
    /// The local log start offset.
    pub local_start: i64,
    /// The high watermark.
    pub committed: i64,
    /// The end of the segments beyond the local retention.
    pub evictable_end: i64,
}

/// Whether [`due`] may find something.
pub fn may_be_due(pointer: &Pointer, local_start: i64) -> bool {
    pointer.owns_log_start() && local_start < pointer.start.max(pointer.tiered_end)
}

/// The offsets whose objects must be verified; `None` if no segment can go. The range is empty if
/// only expired segments go. `is_owner` is false if another cluster may delete the objects.
pub fn due(pointer: &Pointer, replica: Replica, is_owner: bool) -> Option<Range<i64>> {
    let start = replica.local_start.max(pointer.start);
    let end = replica.evictable_end.min(pointer.tiered_end);
    let expired_end = pointer.start.min(replica.committed);
    let is_due =
        may_be_due(pointer, replica.local_start) && replica.local_start < end.max(expired_end);
    is_due.then_some(start..if is_owner { end.max(start) } else { start })
}
