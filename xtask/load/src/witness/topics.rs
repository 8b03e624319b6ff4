//! The topics of the witness. Each has the configs of one feature.

use std::fmt;

/// A topic with three replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(super) enum Topic {
    Plain,
    /// Retention and DeleteRecords move its start all the time.
    Short,
    Compacted,
    Tiered,
    Relayed,
    /// It gets `write.caching=true` before a power cut, so it alone may lose records then.
    Unsynced,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Partition {
    pub(super) topic: Topic,
    pub(super) index: i32,
}

impl Topic {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Short => "short",
            Self::Compacted => "compacted",
            Self::Tiered => "tiered",
            Self::Relayed => "relayed",
            Self::Unsynced => "unsynced",
        }
    }

    pub(super) const fn partition_count(self) -> i32 {
        match self {
            Self::Short | Self::Compacted => 1,
            _ => 3,
        }
    }

    pub(super) fn partitions(self) -> impl Iterator<Item = Partition> {
        (0..self.partition_count()).map(move |index| Partition { topic: self, index })
    }

    /// Longer than any consumer may wait, if consumers read the topic.
    pub(super) const fn retention_ms(self) -> i64 {
        match self {
            Self::Short => 4000,
            _ => 300_000,
        }
    }

    pub(super) const fn has_consumers(self) -> bool {
        matches!(self, Self::Plain | Self::Tiered | Self::Relayed)
    }

    pub(super) const fn configs(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Plain => &[("segment.ms", "20000")],
            Self::Short => &[("segment.ms", "500"), ("file.delete.delay.ms", "0")],
            Self::Compacted => &[
                ("segment.ms", "2000"),
                ("cleanup.policy", "compact"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("delete.retention.ms", "300000"),
            ],
            Self::Tiered => &[
                ("segment.ms", "3000"),
                ("remote.storage.enable", "true"),
                ("local.retention.ms", "1000"),
            ],
            Self::Relayed => &[("segment.ms", "20000"), ("replication.path", "bucket")],
            Self::Unsynced => &[("segment.ms", "60000")],
        }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.topic.name(), self.index)
    }
}
