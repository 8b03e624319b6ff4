//! The leader of the newest epoch never contradicts a position that a client has reached.
//!
//! The latest offset is not below a record that was acknowledged or read, nor below an earlier
//! latest offset (KIP-207). The end offset of a leader epoch reports no truncation (KIP-320).

use std::{collections::BTreeMap, ops::RangeInclusive};

use odradek_protocol::records::BatchHeader;

/// The positions of clients, by topic and partition.
#[derive(Debug, Default)]
pub(crate) struct Positions(BTreeMap<(&'static str, i32), Reached>);

/// The positions of clients in one partition.
#[derive(Debug, Default)]
pub(crate) struct Reached {
    committed: i64,
    stable: i64,
    /// The highest position that a consumer got with each leader epoch.
    ends: BTreeMap<i32, i64>,
    /// The first offset that a consumer read from each leader epoch.
    starts: BTreeMap<i32, i64>,
}

impl Positions {
    pub(crate) fn of(&mut self, topic: &'static str, partition: i32) -> &mut Reached {
        self.0.entry((topic, partition)).or_default()
    }
}

impl Reached {
    pub(crate) fn note_read(&mut self, batch: &BatchHeader) {
        let epoch = batch.partition_leader_epoch;
        self.starts.entry(epoch).or_insert(batch.base_offset);
        self.note_position(epoch, batch.next_offset());
    }

    /// A consumer would validate `offset` with this leader epoch.
    pub(crate) fn note_position(&mut self, epoch: i32, offset: i64) {
        let end = self.ends.entry(epoch).or_default();
        *end = offset.max(*end);
        self.committed = offset.max(self.committed);
    }

    /// The records below `offset` are committed, and in no open transaction.
    pub(crate) fn note_stable(&mut self, offset: i64) {
        self.stable = offset.max(self.stable);
        self.committed = offset.max(self.committed);
    }

    /// The correct answers to a request for the latest offset that is sent now.
    pub(crate) const fn latest(&self, read_committed: bool) -> RangeInclusive<i64> {
        let first = if read_committed {
            self.stable
        } else {
            self.committed
        };
        first..=i64::MAX
    }

    /// The leader epoch of a position, mostly the newest, and its correct end offsets.
    pub(crate) fn any_epoch(
        &self,
        random: &mut fastrand::Rng,
    ) -> Option<(i32, RangeInclusive<i64>)> {
        let (&epoch, &end) = if random.bool() {
            self.ends.last_key_value()?
        } else {
            random.choice(&self.ends)?
        };
        let next = self.starts.range(epoch + 1..).next();
        Some((epoch, end..=next.map_or(i64::MAX, |(_, start)| *start)))
    }
}
