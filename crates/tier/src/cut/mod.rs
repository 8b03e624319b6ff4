//! Computes the *consistent cut* of a restore: the transactions to abort and the offset commits to
//! drop, so that exactly-once and at-least-once processing still hold afterwards. No I/O.
//!
//! The backups of two partitions end at different moments. So a transaction may be committed in one
//! and absent from the other, and a group's offset may be newer than the output of its consumers.
//!
//! - [`participants`]: each commit marker lists the partitions of its transaction
//! - [`window`]: how far back a restore must look
//! - [`scan`]: collects the transactions and the offset commits of one partition
//! - [`decide`]: chooses the transactions to abort and the offset commits to drop
//! - `notes`: describes them, and any gaps, for the restore report
//! - [`apply`]: changes the batches of an object accordingly, each time that they are read
//!
//! **Invariant:** no offset of a batch changes, and no record of a producer is removed.

pub mod apply;
pub mod decide;
mod notes;
pub mod participants;
pub mod scan;
pub mod window;

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;

use bytes::Bytes;
use odradek_protocol::{
    group_records::{OffsetValue, StateKey},
    records::Record,
};

/// The topic with the offset commits.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// A group, and a partition that it reads.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct OffsetKey {
    group: String,
    topic: String,
    partition: i32,
}

/// `None` for a tombstone, and for the other records of groups.
fn offset_commit(record: &Record<'_>) -> Option<(OffsetKey, i64)> {
    let key = StateKey::decode(&Bytes::copy_from_slice(record.key?)).ok()?;
    let StateKey::Offset {
        group,
        topic,
        partition,
    } = key
    else {
        return None;
    };
    let value = OffsetValue::decode(&Bytes::copy_from_slice(record.value?)).ok()?;
    Some((
        OffsetKey {
            group,
            topic,
            partition,
        },
        value.offset,
    ))
}
