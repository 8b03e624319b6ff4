//! Decides about logs whose first segment files were missing at the start.
//!
//! If another replica has those records, the log is replicated again. If none has, a person has
//! deleted the files everywhere, or retention was interrupted. Then the log keeps its new start.
//!
//! **Invariant:** silence proves nothing, however long. The other replicas would follow the new
//! start, and delete the last copy.

use std::ops::Range;

use odradek_replication::ReplicaState;

use super::repair::{NoCopy, Repair};

impl Repair<'_> {
    /// Gives the missing start up if that is safe. Returns what is still missing.
    pub(super) async fn settle_start(&mut self) -> Option<Range<i64>> {
        if let Some(offsets) = self.partition.missing_start() {
            if !self.is_gone(offsets.end - 1).await {
                return Some(offsets);
            }
            tracing::warn!(
                partition = %self.partition.identity(),
                ?offsets,
                "scrub: the first segment files are missing: no replica has them"
            );
        }
        self.partition.update(ReplicaState::give_up_start);
        None
    }

    /// Whether `offset` was deleted on purpose, or all other replicas lack it.
    async fn is_gone(&mut self, offset: i64) -> bool {
        let mut is_gone = true;
        for peer in self.peers() {
            match self.fetch(peer, offset).await {
                Err(NoCopy::Deleted(_)) => return true,
                Err(NoCopy::OutOfRange) if self.follows(peer) => return true,
                Err(NoCopy::Lost(_) | NoCopy::OutOfRange) => {}
                _ => is_gone = false,
            }
        }
        is_gone
    }
}
