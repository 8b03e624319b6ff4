//! Adds what the library lacks: it finishes changes of voters, and reports leaders and failures.

use std::{collections::BTreeSet, time::Duration};

use openraft::{
    ChangeMembers, ServerState,
    async_runtime::{AsyncRuntime as _, watch::WatchReceiver as _},
    metrics::RaftMetrics,
};
use tracing::{debug, error, info};

use crate::{
    blocking::Blocking,
    health::QuorumHealth,
    membership_change::Changes,
    raft::{Raft, Runtime, TypeConfig, convert::id_from_raft},
    snapshots::Snapshots,
    state_file::ReplicaKey,
};

/// The supervised parts of a voter.
pub(crate) struct Supervisor {
    pub(crate) raft: Raft,
    pub(crate) me: ReplicaKey,
    pub(crate) snapshots: Snapshots,
    pub(crate) changes: Changes,
    pub(crate) health: QuorumHealth,
    pub(crate) blocking: Blocking,
    /// The length of a leader's lease.
    pub(crate) lease: Duration,
}

impl Supervisor {
    /// Returns only if the library has ended by itself, which is a failure.
    pub(crate) async fn run(self) {
        let mut metrics = self.raft.metrics();
        let mut reported_epoch = None;
        loop {
            let state = metrics.borrow_and_update().clone();
            if let Err(fatal) = &state.running_state {
                self.fail(&fatal.to_string());
                return;
            }
            if let Some(leader) = state.current_leader
                && reported_epoch.replace(state.current_term) != Some(state.current_term)
                && 1 < state.membership_config.voter_ids().count()
            {
                let node_id = leader.node_id;
                let epoch = state.current_term;
                self.blocking.log(move || {
                    info!(node_id, epoch, "a controller was elected");
                });
            }
            self.tick_unless_alone(&state);
            self.finish_change(&state);
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() {
                    // If the library's task panics, this channel closes.
                    self.fail("its task has ended");
                    return;
                },
                () = self.snapshots.taken() => {
                    // Errors are visible in the state.
                    let _ = self.raft.trigger().snapshot().await;
                }
            }
        }
    }

    fn fail(&self, reason: &str) {
        self.health
            .fail(format!("the metadata quorum has failed: {reason}"));
        let cause = self.health.failure().unwrap_or(reason);
        error!(cause, "this voter of the metadata quorum has stopped");
    }

    /// Stops the clock of a leader without other members, so that an idle process does not wake up.
    fn tick_unless_alone(&self, state: &RaftMetrics<TypeConfig>) {
        let mut members = state.membership_config.nodes();
        let is_alone = members.next().is_some_and(|(key, _)| *key == self.me)
            && members.next().is_none()
            && state.state == ServerState::Leader;
        self.raft.runtime_config().tick(!is_alone);
    }

    /// Completes a change of voters whose leader stopped in the middle.
    fn finish_change(&self, state: &RaftMetrics<TypeConfig>) {
        let is_halfway = 1 < state.membership_config.get_joint_config().len()
            && state.membership_config == state.committed_membership_config
            && state.state == ServerState::Leader
            && state.last_applied.as_ref().map(|id| id_from_raft(id).epoch)
                == Some(state.current_term);
        if !is_halfway {
            return;
        }
        let Some(turn) = self.changes.try_begin() else {
            return;
        };
        let raft = self.raft.clone();
        let pause = self.lease;
        Runtime::spawn(async move {
            let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
            if let Err(error) = raft.change_membership(nothing, false).await {
                debug!(%error, "could not finish a change of voters; it is tried again");
                // Waits a moment. The next change of the state tries again.
                tokio::time::sleep(pause).await;
            }
            drop(turn);
        });
    }
}
