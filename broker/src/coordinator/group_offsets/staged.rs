//! Offsets that were committed inside a transaction. They take effect when the transaction commits,
//! and are dropped if it aborts (KIP-98).
//!
//! **Invariant:** if a partition has two commits, the later record in the log wins, transactional
//! or not. Compaction keeps that record, so a replay gives the same result.

use std::sync::Arc;

use odradek_protocol::records::control::TransactionOutcome;

use super::{CommittedOffset, GroupOffsets};

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StagedOffset {
    producer: i64,
    topic: Arc<str>,
    partition: i32,
    committed: CommittedOffset,
    /// Whether the log has this offset. The log reports its appends in order.
    is_in_log: bool,
}

impl StagedOffset {
    fn is_on_its_way(&self, producer: i64) -> bool {
        self.producer == producer && !self.is_in_log
    }
}

impl GroupOffsets {
    /// Notes an offset in flight to the log, as a part of the transaction of `producer`.
    /// [`end_transaction`](Self::end_transaction) has to follow.
    pub(crate) fn stage(
        &mut self,
        producer: i64,
        topic: &Arc<str>,
        partition: i32,
        committed: CommittedOffset,
    ) {
        self.begin_commit(topic, partition);
        self.staged.push(StagedOffset {
            producer,
            topic: Arc::clone(topic),
            partition,
            committed,
            is_in_log: false,
        });
    }

    /// Notes that the log has stored the first `count` in-flight offsets of `producer`.
    pub(crate) fn staged_in_log(&mut self, producer: i64, count: usize) {
        let on_their_way = self
            .staged
            .iter_mut()
            .filter(|it| it.is_on_its_way(producer));
        on_their_way
            .take(count)
            .for_each(|staged| staged.is_in_log = true);
    }

    /// Drops the first `count` in-flight offsets of `producer`, because the log refused them.
    pub(crate) fn staged_refused(&mut self, producer: i64, count: usize) {
        let on_their_way = self.staged.extract_if(.., |it| it.is_on_its_way(producer));
        let refused: Vec<_> = on_their_way.take(count).collect();
        for staged in refused {
            self.settle(&staged.topic, staged.partition, None);
        }
    }

    /// Applies a marker of `producer` that the log has stored. Offsets that are still in flight
    /// come after the marker, so it does not apply to them.
    pub(crate) fn end_transaction(&mut self, producer: i64, outcome: TransactionOutcome) {
        for staged in std::mem::take(&mut self.staged) {
            if staged.producer != producer || !staged.is_in_log {
                self.staged.push(staged);
                continue;
            }
            let StagedOffset {
                topic,
                partition,
                committed,
                ..
            } = staged;
            if outcome == TransactionOutcome::Commit {
                // This offset replaces all earlier staged offsets of the partition.
                self.drop_staged(|it| it.partition == partition && it.topic == topic);
            }
            let committed = (outcome == TransactionOutcome::Commit).then_some(committed);
            self.settle(&topic, partition, committed);
        }
    }

    /// Whether an open transaction has a pending offset for this partition (KIP-447).
    pub(crate) fn is_staged(&self, topic: &str, partition: i32) -> bool {
        let mut staged = self.staged.iter();
        staged.any(|staged| staged.partition == partition && *staged.topic == *topic)
    }

    /// Drops the partition's staged offsets that are in the log, because a later record replaces
    /// them.
    pub(super) fn replace_staged(&mut self, topic: &str, partition: i32) {
        self.drop_staged(|it| it.is_in_log && it.partition == partition && *it.topic == *topic);
    }

    fn drop_staged(&mut self, condition: impl Fn(&StagedOffset) -> bool) {
        let dropped: Vec<_> = self.staged.extract_if(.., |it| condition(it)).collect();
        for staged in dropped {
            self.settle(&staged.topic, staged.partition, None);
        }
    }
}

#[cfg(test)]
#[path = "staged_tests.rs"]
mod tests;
