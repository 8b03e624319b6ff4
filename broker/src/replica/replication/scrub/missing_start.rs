//! Decides about logs whose first segment files were missing at the start.
//!
//! If another replica has those records, the log is replicated again. If none has, they come from
//! the bucket. Otherwise a person has deleted the files everywhere, or retention was interrupted.
//! Then the log keeps its new start.
//!
//! **Invariant:** silence proves nothing, however long. The other replicas would follow the new
//! start, and delete the last copy.

use std::ops::Range;

use odradek_replication::ReplicaState;

use super::repair::{NoCopy, Repair};

/// The other replicas' knowledge of a missing record.
enum MissingCause {
    /// A replica has it, or does not answer.
    Unknown,
    /// It was deleted on purpose.
    Deleted,
    /// No replica has it.
    Lost,
}

impl Repair<'_> {
    /// Returns the offsets whose fate is still open.
    pub(super) async fn settle_start(&mut self) -> Option<Range<i64>> {
        let Some(offsets) = self.partition.missing_start() else {
            self.partition.update(ReplicaState::give_up_start);
            return None;
        };
        let fate = self.fate(offsets.end - 1).await;
        match fate {
            MissingCause::Unknown => return Some(offsets),
            MissingCause::Deleted => self.partition.update(ReplicaState::give_up_start),
            MissingCause::Lost => self.partition.update(ReplicaState::replicas_lack_start),
        }
        let left = self.partition.missing_start();
        let offsets = offsets.start..left.as_ref().map_or(offsets.end, |it| it.start);
        if !offsets.is_empty() {
            tracing::warn!(
                partition = %self.partition.identity(),
                ?offsets,
                "scrub: the first segment files are missing: no replica has them"
            );
        }
        if matches!(fate, MissingCause::Lost) {
            let name = self.partition.identity().name();
            let stop = self.scrub.replicas.log_dir().previous_stop_of(&name);
            self.partition.has_lost_start(stop, offsets);
        }

        left
    }

    async fn fate(&mut self, offset: i64) -> MissingCause {
        let mut fate = MissingCause::Lost;
        for peer in self.peers() {
            match self.fetch(peer, offset).await {
                Err(NoCopy::Deleted(_)) => return MissingCause::Deleted,
                Err(NoCopy::OutOfRange) if self.follows(peer) => return MissingCause::Deleted,
                // The leader decides first. As a later leader, this replica would delete what the
                // present one has before its hole.
                Err(NoCopy::Lost(_) | NoCopy::OutOfRange) if !self.follows(peer) => {}

                _ => fate = MissingCause::Unknown,
            }
        }
        fate
    }
}
