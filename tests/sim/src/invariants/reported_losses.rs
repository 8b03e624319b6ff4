//! A committed record is lost only if a report in the metadata names its partition and its offset.

use odradek_metadata::{
    MetadataImage,
    loss::{Cause, Loss},
};

/// The place of an acknowledged record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Written {
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
}

/// The reports that excuse a missing record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reports<'a> {
    pub(crate) image: &'a MetadataImage,
    pub(crate) losable: Losable,
}

/// The data that the faults of a run can take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Losable {
    /// Every record is synced.
    Nothing,
    /// All machines may reboot with their records. No broker can know that they have all, so a
    /// commit of the older protocol that is under way then is aborted.
    Commits,
    Records,
}

impl Reports<'_> {
    fn counts(self, loss: &Loss) -> bool {
        match self.losable {
            Losable::Nothing => false,
            Losable::Commits => loss.cause == Cause::Transaction || 0 <= loss.open_from,
            Losable::Records => true,
        }
    }

    /// The reports that can concern a transaction. The newer protocol can prove its commits.
    pub(crate) fn of_protocol(self, is_newer: bool) -> Self {
        let is_safe = is_newer && self.losable == Losable::Commits;
        let losable = if is_safe {
            Losable::Nothing
        } else {
            self.losable
        };
        Self { losable, ..self }
    }

    /// Whether anything is reported as lost.
    pub(crate) fn any(self) -> bool {
        let partitions = self.image.topics.iter().flat_map(|it| &it.partitions);
        partitions
            .flat_map(|it| it.losses.iter())
            .any(|it| self.counts(it))
    }

    /// Whether a committed offset in `topic` may have been lowered to `offset`.
    pub(crate) fn lower_to(self, topic: &str, offset: i64) -> bool {
        let partitions = self
            .image
            .topic(topic)
            .into_iter()
            .flat_map(|it| &it.partitions);
        let mut losses = partitions.flat_map(|it| it.losses.iter());
        self.losable != Losable::Nothing
            && losses.any(|it| it.reuses_offsets() && it.epoch_start == offset)
    }

    /// Whether a report names the record.
    pub(crate) fn cover(self, topic: &str, partition: i32, record: Written) -> bool {
        let state = self
            .image
            .topic(topic)
            .and_then(|it| it.partition(partition));
        let mut losses = state.into_iter().flat_map(|it| it.losses.iter());
        losses.any(|loss| {
            let is_later = !loss.reuses_offsets() || record.leader_epoch < loss.leader_epoch;
            let is_named = |first: i64| (0..=record.offset).contains(&first);
            let is_lost = is_named(loss.first_offset)
                && (self.losable == Losable::Records || !loss.reuses_offsets());
            self.counts(loss) && is_later && (is_lost || is_named(loss.open_from))
        })
    }
}
