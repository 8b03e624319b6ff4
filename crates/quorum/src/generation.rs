//! Each [recovery](crate::recovery) of the quorum begins a new generation of epochs and indexes.

/// Kafka's protocol has 31 bits for the epoch, which leaves room for 127 recoveries.
pub(crate) const EPOCHS_PER_GENERATION: u64 = 1 << 24;

/// More entries than the survivor of a lost quorum can have missed.
pub(crate) const INDEXES_SKIPPED: u64 = 1 << 32;

/// The number of recoveries before an epoch.
pub const fn generation(epoch: u64) -> u64 {
    epoch / EPOCHS_PER_GENERATION
}

/// The epoch of the snapshot with which a generation begins. The superseded nodes have the one
/// before it.
pub(crate) const fn first_epoch(generation: u64) -> u64 {
    generation * EPOCHS_PER_GENERATION + 1
}

/// The index of that snapshot. It stays below 2^53, up to which metrics and JSON are exact.
///
/// Two copies of a log can be recovered into the same generation, and their histories must not
/// mix. The later recovery begins at a *lower* index. So every node that has followed the earlier
/// one [exposes](crate::Quorum::check_witness) it, as it exposes any restored controller.
pub(crate) fn first_index(generation: u64, now_ms: i64) -> u64 {
    const END_MS: i64 = 1 << 42;
    let left_ms = (END_MS - now_ms.clamp(0, END_MS)).cast_unsigned();
    (generation << 45) + (left_ms << 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_recovery_begins_below_its_sibling_and_the_next_generation_above_both() {
        let now_ms = 1_800_000_000_000;
        assert!(first_index(1, now_ms + 10_000) + 10_000 < first_index(1, now_ms));
        assert!(first_index(1, 0) + INDEXES_SKIPPED < first_index(2, i64::MAX));
        assert!(first_index(127, 0) < 1 << 53);
    }
}
