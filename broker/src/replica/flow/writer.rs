//! The writers among which the disk is shared.

use uuid::Uuid;

/// All writes of one kind to one topic. A topic gets no more of the disk for having more
/// partitions, and its producers do not queue behind its own reassignment or compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Writer {
    pub(crate) topic_id: Uuid,
    pub(crate) kind: WriterKind,
}

/// Where the bytes of a [`Writer`] come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WriterKind {
    /// The producers of the partitions that this broker leads.
    Producers,
    /// The replica fetchers, for replicas that have all committed records.
    Followers,
    /// The replica fetchers, for replicas that lack committed records.
    CatchUp,
    /// A mirror of another cluster.
    Mirror,
    /// Restores and repairs from the bucket.
    Restore,
    /// Compaction.
    Cleaner,
}

impl Writer {
    /// With three replicas, a broker copies twice as much as its producers write. Followers get
    /// a little more, so they stay in the ISR of leaders that `acks=1` producers overload.
    pub(super) const fn weight(self) -> u64 {
        match self.kind {
            WriterKind::Followers => 5,
            _ => 2,
        }
    }

    /// Whether the requests of producers wait when this writer waits.
    pub(super) const fn delays_producers(self) -> bool {
        matches!(self.kind, WriterKind::Producers | WriterKind::Followers)
    }
}
