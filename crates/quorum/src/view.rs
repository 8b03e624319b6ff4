//! The state of the quorum for the rest of the process: the leader, and how far each member is.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use openraft::{
    Instant as _, ServerState,
    async_runtime::{AsyncRuntime, watch::WatchReceiver as _},
    metrics::{RaftMetrics, RaftServerMetrics},
};

use crate::{
    entry::LogId,
    patience::Patience,
    raft::{Metrics, Raft, Runtime, ServerMetrics, TypeConfig, convert::id_from_raft},
    state_file::ReplicaKey,
};

/// In questions about addresses, a voter has a leader if it has heard one within this time.
pub(crate) const IN_TOUCH_WITHIN: Duration = Duration::from_secs(1);

/// The quorum as this voter knows it. Clones share their state, and do not keep the voter running.
#[derive(Clone)]
pub struct QuorumView {
    me: ReplicaKey,
    metrics: Metrics,
    roles: ServerMetrics,
    /// This voter does not act as a leader in epochs up to this one. It has asked another voter to
    /// take over, and that voter does not wait for the end of the lease.
    given_up: Arc<AtomicU64>,
    pub(crate) patience: Patience,
}

/// A hand-over in progress. While it exists, this voter does not act as a leader in any epoch. If
/// it is dropped without [`GivingUp::end`], this stays so until a later hand-over.
#[must_use]
pub(crate) struct GivingUp<'a>(&'a QuorumView);

impl GivingUp<'_> {
    /// Ends the hand-over. It was requested in `epoch` or an earlier one.
    pub(crate) fn end(self, epoch: u64) {
        self.0.given_up.store(epoch, Ordering::Relaxed);
    }
}

/// The quorum at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumStatus {
    /// The leader, if this voter knows it.
    pub leader: Option<ReplicaKey>,
    /// The latest epoch that this voter knows. An epoch has at most one leader.
    pub epoch: u64,
    /// The epoch in which this voter may make decisions. It is set if this voter is the leader,
    /// most voters have responded recently, and its state machine has applied all entries of
    /// earlier epochs. Another leader may still exist: only a proposal in this epoch, or
    /// [`crate::Proposer::confirm`], proves that a decision was valid.
    pub active_epoch: Option<u64>,
    /// The end of this voter's log: the index of its next entry.
    pub log_end: u64,
    /// Index of the first entry that is not known to be committed here.
    pub high_watermark: u64,
    /// The index of the next entry that the state machine will apply.
    pub applied_end: u64,
    /// Voters and learners.
    pub members: Vec<Member>,
}

/// One member of the quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its identity.
    pub key: ReplicaKey,
    /// Its address, from the membership.
    pub address: Bytes,
    /// Whether it is a voter. Otherwise it is an observer.
    pub is_voter: bool,
    /// The end of its log. Only the leader knows it.
    pub log_end: Option<u64>,
    /// The time since its last answer. Only the leader knows it.
    pub last_contact: Option<Duration>,
}

impl fmt::Debug for QuorumView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.status().fmt(f)
    }
}

impl QuorumView {
    pub(crate) fn new(me: ReplicaKey, raft: &Raft, patience: Patience) -> Self {
        Self {
            me,
            metrics: raft.metrics(),
            roles: raft.server_metrics(),
            given_up: Arc::default(),
            patience,
        }
    }

    /// From now on this voter does not act as a leader.
    pub(crate) fn give_up(&self) -> GivingUp<'_> {
        self.given_up.store(u64::MAX, Ordering::Relaxed);
        GivingUp(self)
    }

    /// This voter.
    pub const fn me(&self) -> ReplicaKey {
        self.me
    }

    /// The quorum now.
    pub fn status(&self) -> QuorumStatus {
        let metrics = self.metrics.borrow_watched();
        let next = |id: &Option<_>| id.as_ref().map_or(0, |id| id_from_raft(id).index + 1);
        QuorumStatus {
            leader: metrics.current_leader,
            epoch: metrics.current_term,
            active_epoch: self.active_epoch_in(&metrics),
            log_end: metrics.last_log_index.map_or(0, |last| last + 1),
            high_watermark: next(&metrics.local_committed),
            applied_end: next(&metrics.last_applied),
            members: self.members(&metrics),
        }
    }

    /// The voters in the newest entry of this log, committed or not. During a change there are two
    /// sets: the old voters, then the new ones.
    pub fn voter_sets(&self) -> Vec<BTreeSet<ReplicaKey>> {
        let metrics = self.metrics.borrow_watched();
        metrics
            .membership_config
            .membership()
            .get_joint_config()
            .clone()
    }

    /// The address of `member` in the newest membership of this log.
    pub(crate) fn stored_address(&self, member: ReplicaKey) -> Option<Bytes> {
        let metrics = self.metrics.borrow_watched();
        metrics.membership_config.get_node(&member).cloned()
    }

    /// The epoch in which this voter may decide, see [`QuorumStatus::active_epoch`].
    pub fn active_epoch(&self) -> Option<u64> {
        self.active_epoch_in(&self.metrics.borrow_watched())
    }

    /// Whether this voter leads, or has received a message from a leader within `time`. Otherwise
    /// other voters may have committed entries that this voter does not get.
    pub fn is_in_touch(&self, time: Duration) -> bool {
        let metrics = self.metrics.borrow_watched();
        if metrics.state == ServerState::Leader {
            return metrics.running_state.is_ok() && self.holds_lease(&metrics);
        }
        self.patience
            .has_heard_leader(time + self.patience.allowance())
    }

    /// Whether this voter lacks an entry of its leader because its disk is full. It still hears the
    /// leader, but its metadata stands still.
    pub fn is_out_of_space(&self) -> bool {
        self.metrics.borrow_watched().last_log_index < self.patience.last_refused()
    }

    /// Whether most voters have answered this leader lately; `None` if this voter does not lead.
    pub(crate) fn is_followed(&self) -> Option<bool> {
        let metrics = self.metrics.borrow_watched();
        let leads = metrics.running_state.is_ok() && metrics.state == ServerState::Leader;
        leads.then(|| self.holds_lease(&metrics))
    }

    /// Waits until `condition` is true, and returns the status; `None` if the quorum stops first.
    /// Checks at every change, and on the leader at every heartbeat. Cancellation safe.
    pub async fn wait_for(
        &self,
        mut condition: impl FnMut(&QuorumStatus) -> bool,
    ) -> Option<QuorumStatus> {
        let mut changes = self.metrics.clone();
        loop {
            // Marked as seen before the check, so that no change is missed.
            let _ = changes.borrow_and_update();
            let status = self.status();
            if condition(&status) {
                return Some(status);
            }
            changes.changed().await.ok()?;
        }
    }

    /// Waits until this voter does not lead in `epoch`; `None` if the quorum stops first.
    /// Heartbeats do not wake the caller. Cancellation safe.
    pub async fn deposed(&self, epoch: u64) -> Option<QuorumStatus> {
        let mut roles = self.roles.clone();
        let me = Some(self.me);
        let leads = |it: &RaftServerMetrics<TypeConfig>| {
            it.vote.leader_id.term == epoch && it.current_leader == me
        };
        while leads(&roles.borrow_and_update()) {
            roles.changed().await.ok()?;
        }
        // The library publishes the status separately.
        self.wait_for(|it| it.epoch != epoch || it.leader != me)
            .await
    }

    /// The other voter with the most entries; `None` if this voter does not lead other voters.
    pub(crate) fn successor(&self) -> Option<ReplicaKey> {
        let members = self.status().members.into_iter();
        let others = members.filter(|member| member.is_voter && member.key != self.me);
        others
            .filter(|member| member.log_end.is_some())
            .max_by_key(|member| member.log_end)
            .map(|member| member.key)
    }

    fn active_epoch_in(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<u64> {
        let epoch = metrics.current_term;
        let applied = metrics.last_applied.as_ref().map(id_from_raft);
        let is_up_to_date = applied.is_some_and(|LogId { epoch: of, .. }| of == epoch);
        let leads = metrics.running_state.is_ok() && metrics.state == ServerState::Leader;
        let is_kept = self.given_up.load(Ordering::Relaxed) < epoch;
        (leads && is_up_to_date && is_kept && self.holds_lease(metrics)).then_some(epoch)
    }

    fn holds_lease(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        let voters: Vec<_> = metrics.membership_config.voter_ids().collect();
        if voters == [self.me] {
            return true;
        }
        if !voters.contains(&self.me) {
            // The voter was removed, and hands over by itself.
            return false;
        }
        let acknowledged = metrics
            .last_quorum_acked
            .map(openraft::metrics::SerdeInstant::into_inner);
        let now = <Runtime as AsyncRuntime>::Instant::now();
        let lease = self.patience.timing.election_max + self.patience.allowance();
        acknowledged.is_some_and(|acknowledged| now < acknowledged + lease)
    }

    fn members(&self, metrics: &RaftMetrics<TypeConfig>) -> Vec<Member> {
        let membership = metrics.membership_config.membership();
        let voters: Vec<_> = membership.voter_ids().collect();
        let member = |(key, address): (&ReplicaKey, &Bytes)| {
            let matched = metrics.replication.as_ref().and_then(|all| all.get(key));
            let contact = metrics.heartbeat.as_ref().and_then(|all| all.get(key));
            let own_end = metrics.last_log_index.map_or(0, |last| last + 1);
            let is_me = *key == self.me;
            Member {
                key: *key,
                address: address.clone(),
                is_voter: voters.contains(key),
                log_end: if is_me {
                    Some(own_end)
                } else {
                    matched.map(|id| id.as_ref().map_or(0, |id| id_from_raft(id).index + 1))
                },
                last_contact: if is_me {
                    Some(Duration::ZERO)
                } else {
                    contact.and_then(|at| at.as_ref().map(|at| at.elapsed()))
                },
            }
        };
        membership.nodes().map(member).collect()
    }
}
