//! Fences brokers in two entries of the metadata log, so that clients do not wait for idle
//! partitions (docs/design/replication.md#busy-partitions-fail-over-first).

use std::collections::BTreeSet;

use odradek_metadata::decide::unreachable_leaders::Unreachable;
use odradek_protocol::BrokerId;
use uuid::Uuid;

use super::{
    handle::MetadataHandle,
    request::{ChangeError, Request},
};

impl MetadataHandle {
    /// Fences brokers together, if this broker is the active controller. Each broker is named with
    /// the epoch of its registration. The `busy` partitions fail over first.
    pub(crate) async fn fence(
        &self,
        brokers: Vec<(BrokerId, u64)>,
        busy: BTreeSet<(Uuid, i32)>,
    ) -> Result<(), ChangeError> {
        if !busy.is_empty() {
            let brokers = brokers.clone();
            self.ask(|reply| Request::FailOver {
                brokers,
                busy,
                reply,
            })
            .await?;
        }
        self.ask(|reply| Request::Fence { brokers, reply }).await?;
        Ok(())
    }

    /// Takes the partitions from the `slow` brokers that another broker can lead. Returns their
    /// number.
    pub(crate) async fn replace_slow_leaders(
        &self,
        slow: BTreeSet<BrokerId>,
    ) -> Result<usize, ChangeError> {
        let request = |reply| Request::ReplaceSlowLeaders(slow.clone(), reply);
        Ok(self.ask_with_notice(request).await?.0)
    }

    /// Takes the partitions from `leader` in which no follower reaches it. Returns their number.
    pub(crate) async fn replace_unreachable_leader(
        &self,
        leader: BrokerId,
        unreachable: Unreachable,
    ) -> Result<usize, ChangeError> {
        let request = |reply| Request::ReplaceUnreachableLeader {
            leader,
            unreachable,
            reply,
        };
        Ok(self.ask(request).await?.0)
    }
}
