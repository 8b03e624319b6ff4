//! Producer ids: each is used only once in a cluster. Brokers get them in blocks.
//!
//! Every cluster counts from 0, and a mirror copies the source's ids. A new producer with a copied
//! id would look like a retry: acknowledged, but never written. So a cluster jumps to a random high
//! id before its first mirror. Ids only ever grow, so one number separates the ids from before a
//! restore from the later ones.

use std::ops::Range;

use odradek_protocol::ErrorCode;
use uuid::Uuid;

use super::Refusal;
use crate::{
    image::MetadataImage,
    records::{ProducerIdsRecord, Record},
};

/// The number of ids in a block. When a broker stops, the rest of its block is never used. There
/// are 2^63 ids.
pub const PRODUCER_ID_BLOCK: i64 = 1000;

/// Any cluster may use the ids below this one. The higher ones belong to one cluster each.
pub const FIRST_UNIQUE_ID: i64 = 1 << 48;

/// The first jump and 60 restores stay below 2^53, where JavaScript's numbers stop being exact.
const FIRST_JUMP_MAX: u64 = 1 << 52;
const RESTORE_JUMP_MAX: u64 = 1 << 46;

/// Brokers may have used later blocks than a checkpoint has.
pub(super) const SKIPPED_BY_RESTORE: i64 = 1 << 32;

/// The blocks that a new active controller skips. A hundred such gaps fit into a restore's.
const GAP_BLOCKS: Range<i64> = 1 << 12..1 << 15;

/// Brokers drop a block that begins below this id.
pub fn lowest_usable(image: &MetadataImage) -> i64 {
    if image.next_producer_id < FIRST_UNIQUE_ID {
        0
    } else {
        FIRST_UNIQUE_ID
    }
}

/// The jump to unique ids, unless the cluster has made it.
pub(super) fn jump_to_unique(image: &MetadataImage, random: Uuid) -> Option<Record> {
    let next = FIRST_UNIQUE_ID + below(FIRST_JUMP_MAX, random);
    (image.next_producer_id < FIRST_UNIQUE_ID).then(|| ProducerIdsRecord { next }.into())
}

/// The first id of a restored cluster. Two restores of one backup may mirror each other.
pub(super) fn first_after_restore(backup: &MetadataImage, random: Uuid) -> i64 {
    let next = backup.next_producer_id;
    let jump = if next < FIRST_UNIQUE_ID {
        0
    } else {
        below(RESTORE_JUMP_MAX, random)
    };
    next.saturating_add(SKIPPED_BY_RESTORE + jump)
}

/// The last 62 bits of a UUID are random.
fn below(bound: u64, random: Uuid) -> i64 {
    (random.as_u64_pair().1 % bound).cast_signed()
}

/// Allocates the next block.
///
/// The first block of a new active controller follows a gap, which `gap_seed` chooses. All volumes
/// may have come back from snapshots, and running producers have the ids that were given out since.
pub fn allocate_producer_ids(
    image: &MetadataImage,
    gap_seed: Option<Uuid>,
) -> Result<(Range<i64>, Record), Refusal> {
    let lengths = (GAP_BLOCKS.end - GAP_BLOCKS.start).cast_unsigned();
    let gap_seed = gap_seed.filter(|_| 0 < image.next_producer_id);
    let gap = gap_seed.map_or(0, |it| GAP_BLOCKS.start + below(lengths, it));
    let first = (image.next_producer_id).saturating_add(gap * PRODUCER_ID_BLOCK);
    let next = first.checked_add(PRODUCER_ID_BLOCK).ok_or_else(|| {
        Refusal::new(
            ErrorCode::UnknownServerError,
            "All producer ids have been given out.",
        )
    })?;
    Ok((first..next, ProducerIdsRecord { next }.into()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn blocks_follow_each_other_without_overlap() {
        let mut image = MetadataImage::default();
        for first in [0, 1000, 2000] {
            let (block, record) = allocate_producer_ids(&image, None).unwrap();
            assert_eq!(block, first..first + 1000);
            image.apply(record, 1).unwrap();
        }
    }

    #[test]
    fn the_last_ids_are_not_given_twice() {
        let image = MetadataImage {
            next_producer_id: i64::MAX - 5,
            ..MetadataImage::default()
        };
        assert!(allocate_producer_ids(&image, None).is_err());
    }

    #[test]
    fn controllers_that_start_from_one_snapshot_give_out_different_ids() {
        let snapshot = MetadataImage {
            next_producer_id: 1000,
            ..MetadataImage::default()
        };
        let first = |seed| allocate_producer_ids(&snapshot, seed).unwrap().0.start;
        let restored = [1, 2].map(|it| first(Some(Uuid::from_u128(it))));
        assert_ne!(restored[0], restored[1]);
        assert!(restored.iter().all(|it| first(None) + 1_000_000 < *it));
    }
}
