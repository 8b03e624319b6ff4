//! Committed records that are gone, or may be gone.
//!
//! ```text
//!  election ─▶ unsettled ─ Settle ─▶ reported ─ Dismiss ─▶ dismissed
//!                  └─ Withdraw           ▲
//!                                Found ──┘
//! ```
//! An election only knows that its leader may lack records. The leader settles the loss when its
//! epoch has begun, because a bucket may refill its log before that. A dismissed loss stays in the
//! metadata, because committed offsets and transactions from before it may still exist.

use std::fmt;

use odradek_protocol::{
    message,
    messages::alter_partition::{AlterPartitionResponse, TopicRequest},
    request::Request,
};
use uuid::Uuid;

use crate::{log_start::LogStartChange, wire_enum::wire_enum};

/// Each change of a partition repeats its losses. Beyond this number, some are merged.
const LOSSES_MAX: usize = 16;

wire_enum! {
    /// Why records are gone.
    #[derive(Copy, Default)]
    pub enum Cause {
        /// Every replica has lost the end of its log.
        #[default]
        PowerLoss = 0,
        /// A replica was elected although another one may have had more records.
        UncleanElection = 1,
        /// The records are corrupt or missing on every replica.
        Corruption = 2,
        /// The coordinator has lost the outcome of a transaction, so it was aborted.
        Transaction = 3,
    }
}

wire_enum! {
    /// A step in the life of a loss.
    #[derive(Copy, Default)]
    pub enum LossStep {
        /// The leader adds the offsets.
        #[default]
        Settle = 0,
        /// The leader can prove that nothing is lost.
        Withdraw = 1,
        /// A replica has given records up.
        Found = 2,
        /// A person has seen exactly this report.
        Dismiss = 3,
    }
}

message! {
    /// One loss in one partition.
    pub struct Loss {
        /// Why the records are gone.
        pub cause: Cause;
        /// The first leader epoch without the records.
        pub leader_epoch: i32;
        /// Where that epoch begins, if it [reuses offsets](Self::reuses_offsets); otherwise -1.
        pub epoch_start: i64 = -1;
        /// The first offset that is lost, or may be; -1 until the loss is settled.
        pub first_offset: i64 = -1;
        /// The records from `first_offset` up to this offset are known to be committed.
        pub committed_end: i64 = -1;
        /// The first offset of the transactions that were open at `epoch_start`, or -1.
        pub open_from: i64 = -1;
        /// When a broker reported the offsets, in ms since the Unix epoch.
        pub time_ms: i64;
        /// Whether a person has dismissed the report.
        pub is_dismissed: bool;
    }

    /// A broker's request about one loss.
    pub struct LossChange {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition.
        pub partition: i32;
        /// The change.
        pub step: LossStep;
        /// The loss, as the broker knows it.
        pub loss: Loss;
    }

    /// AlterPartition, with more tagged fields. The request of the protocol crate is public, so
    /// it cannot get a field.
    pub struct PartitionReports for AlterPartition, versions 2..=3, flexible 0.. {
        /// The broker that asks.
        pub broker_id: i32;
        /// The broker epoch.
        pub broker_epoch: i64 = -1;
        /// The topics.
        pub topics: Vec<TopicRequest>;
        /// From level 31 on, instead of `topics`.
        pub losses: Vec<LossChange>, tag 10000 in 2..;
        /// From level 32 on, instead of `topics`.
        pub log_starts: Vec<LogStartChange>, tag 10001 in 2..;
    }
}

impl Request for PartitionReports {
    type Response = AlterPartitionResponse;
}

impl Cause {
    /// The name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::PowerLoss => "power-loss",
            Self::UncleanElection => "unclean-election",
            Self::Corruption => "corruption",
            Self::Transaction => "transaction",
        }
    }
}

impl Loss {
    /// Whether the log has lost its end, so that new records get the offsets of the lost ones.
    pub const fn reuses_offsets(&self) -> bool {
        matches!(self.cause, Cause::PowerLoss | Cause::UncleanElection)
    }

    /// Whether the offsets are known.
    pub const fn is_settled(&self) -> bool {
        0 <= self.first_offset
    }

    /// The number of offsets that certainly had committed records.
    pub fn records(&self) -> u64 {
        let count = self.committed_end - self.first_offset;
        u64::try_from(count)
            .ok()
            .filter(|_| self.is_settled())
            .unwrap_or(0)
    }

    /// Whether a record at `offset` is older than this loss, or may be.
    pub const fn follows(&self, offset: i64) -> bool {
        !self.is_settled() || offset < self.epoch_start
    }

    /// Widens this report, so that it also covers `other`.
    pub(crate) fn absorb(&mut self, other: &Self) {
        let lowest = |a: i64, b: i64| [a, b].into_iter().filter(|it| 0 <= *it).min().unwrap_or(-1);
        self.first_offset = lowest(self.first_offset, other.first_offset);
        self.open_from = lowest(self.open_from, other.open_from);
        self.committed_end = self.committed_end.max(other.committed_end);
    }
}

/// Keeps the list short, by merging the two losses whose offsets are closest. So no report is
/// dropped, no group skips a record, and few groups read some again. The newest loss stays exact.
pub(crate) fn keep_few(losses: &mut Vec<Loss>) {
    while LOSSES_MAX < losses.len() {
        let earlier = &losses[..losses.len() - 1];
        let pairs = earlier.iter().enumerate().filter_map(|(at, older)| {
            let is_alike = |it: &Loss| {
                (it.cause, it.is_dismissed) == (older.cause, older.is_dismissed) && it.is_settled()
            };
            let newer = at + 1 + earlier[at + 1..].iter().position(is_alike)?;
            Some((earlier[newer].first_offset - older.first_offset, at, newer))
        });
        let Some((_, older, newer)) = pairs.min() else {
            return;
        };
        let older = losses.remove(older);
        losses[newer - 1].absorb(&older);
    }
}

/// A sentence for people, without the name of the partition.
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last) = (self.first_offset, self.committed_end - 1);
        match (self.is_settled(), 0 < self.records(), self.reuses_offsets()) {
            (false, ..) => write!(f, "the last records may be lost"),
            (_, true, true) => write!(
                f,
                "offsets {first} to {last} are lost, and later ones may be"
            ),
            (_, true, false) => write!(f, "offsets {first} to {last} are lost"),
            (_, false, _) => write!(f, "records from offset {first} on may be lost"),
        }?;
        f.write_str(match self.cause {
            Cause::PowerLoss => ": no replica had them on its disk, as after a power loss",
            Cause::UncleanElection => ": an unclean election chose a leader without them",
            Cause::Corruption => ": they are corrupt or missing on every replica",
            Cause::Transaction => ": their transaction is aborted, because its outcome is lost",
        })?;
        if 0 <= self.open_from {
            let from = self.open_from;
            write!(
                f,
                ". Transactions from offset {from} on are aborted if their outcome is lost"
            )?;
        }
        Ok(())
    }
}
