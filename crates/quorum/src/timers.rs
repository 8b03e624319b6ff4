//! Starts heartbeats and elections. The library's own timers are not used, because their times
//! cannot change while it runs.
//!
//! A voter that hears no leader asks all voters for a pre-vote, including the leader. A leader that
//! is only slow objects, and the voter waits for this response as long as `patience` says. A call
//! to a dead process fails at once, so this wait does not delay the replacement of a dead leader.
//!
//! The library counts the real votes. A wrong decision here cannot give an epoch two leaders.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use openraft::{
    ServerState,
    async_runtime::{AsyncRuntime as _, watch::WatchReceiver as _},
    metrics::RaftMetrics,
};
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::{
    addresses::Addresses,
    blocking::Blocking,
    entry::LogId,
    lost_entries::LostEntries,
    memory_log::MemoryLog,
    message::{Candidacy, PeerResponse},
    patience::Patience,
    raft::{Raft, Runtime, TypeConfig, network::Network},
    state_file::{ReplicaKey, Vote},
};

/// Longer stalls of this process are capped at this value, because one SIGSTOP does not mean that
/// the machine is slow.
const STALL_MAX: Duration = Duration::from_millis(500);

/// For this time after its start, a voter that has heard no leader needs the pre-votes of all
/// voters. A majority is enough only if no disk has forgotten entries, and a restart of all voters
/// is the time when volumes come back from snapshots.
const UNANIMOUS_FOR: Duration = Duration::from_secs(3);

/// The timers of one voter.
pub(crate) struct Timers {
    pub(crate) raft: Raft,
    pub(crate) me: ReplicaKey,
    pub(crate) network: Network,
    pub(crate) memory: Arc<MemoryLog>,
    pub(crate) patience: Patience,
    pub(crate) addresses: Addresses,
    pub(crate) lost: LostEntries,
    pub(crate) blocking: Blocking,
}

impl Timers {
    /// Runs until the library has stopped.
    pub(crate) async fn run(self) {
        tokio::select! {
            biased;
            _ = self.send_heartbeats() => {}
            _ = self.start_elections() => {}
            _ = self.wait_for(|_| false) => {}
        }
    }

    /// `None` if the library stops first. Cancellation safe.
    async fn wait_for(&self, condition: impl Fn(&RaftMetrics<TypeConfig>) -> bool) -> Option<()> {
        let mut metrics = self.raft.metrics();
        while !condition(&metrics.borrow_and_update()) {
            metrics.changed().await.ok()?;
        }
        Some(())
    }

    /// Sleeps, and returns how late this thread woke up.
    async fn measured_sleep(&self, time: Duration) -> Duration {
        let due = Instant::now() + time;
        sleep(time).await;
        let late = due.elapsed();
        if self.patience.timing.heartbeat < late {
            self.patience.note_delay(late.min(STALL_MAX));
        }
        late
    }

    /// Wakes up only while this voter leads other members.
    async fn send_heartbeats(&self) -> Option<()> {
        let metrics = self.raft.metrics();
        let interval = self.patience.timing.heartbeat;
        loop {
            self.wait_for(|it| {
                let mut members = it.membership_config.nodes();
                it.state == ServerState::Leader && members.any(|(key, _)| *key != self.me)
            })
            .await?;
            let late = self.measured_sleep(interval).await;
            if self.patience.timing.election_max < late {
                let stalled_ms = late.as_millis();
                self.blocking.log(move || {
                    info!(
                        stalled_ms,
                        "the controller's heartbeat is late: its thread did not run"
                    );
                });
            }
            // A voter can be elected before it knows that its removal is committed. It then falls
            // silent, so that the others elect one of them.
            let leads = {
                let state = metrics.borrow_watched();
                state.state == ServerState::Leader && self.counts_as_voter(&state)
            };
            if leads {
                self.raft.trigger().heartbeat().await.ok()?;
            }
        }
    }

    async fn start_elections(&self) -> Option<()> {
        let started = Instant::now();
        let mut round = 0_u64;
        let mut epoch = 0;
        sleep(self.patience.timing.election_min).await;
        loop {
            round += 1;
            let share = self.share(round);
            self.measured_sleep(self.patience.pause(share)).await;
            loop {
                self.wait_for(|state| self.may_stand(state)).await?;
                let left = self.patience.time_left(share);
                if left.is_zero() {
                    break;
                }
                // A long wait for an election becomes shorter when a leader is heard.
                let silence = self.patience.timing.election_max + self.patience.pause(share);
                self.measured_sleep(left.min(silence)).await;
            }
            let began = Instant::now();
            let needs_all = started.elapsed() < UNANIMOUS_FOR
                && !self.patience.has_heard_leader(started.elapsed());
            if self.is_fit()
                && self.wins_pre_vote(&mut epoch, needs_all).await
                && self.is_fit()
                && !self.patience.has_heard_leader(began.elapsed())
                && self.patience.time_left(share).is_zero()
            {
                if let Some(silent_ms) = self.patience.silence().map(|it| it.as_millis()) {
                    self.blocking.log(move || {
                        info!(
                            silent_ms,
                            "the controller is silent: this voter starts an election"
                        );
                    });
                }
                self.raft.trigger().elect(false).await.ok()?;
            }
        }
    }

    /// Whether this process can trust its log and its identity.
    fn is_fit(&self) -> bool {
        !self.lost.are_missing() && !self.addresses.is_in_doubt()
    }

    /// Notes a loss if another voter, whose log ends with `last`, has followed this one in an epoch
    /// that this one has forgotten. A second election in that epoch would reuse the ids of entries.
    async fn check_memory(&self, vote: Vote, last: Option<LogId>) {
        let has_led = vote.committed && vote.voted_for == Some(self.me);
        if let Some(last) = last
            && has_led
            && self.memory.vote().epoch < vote.epoch
        {
            // After an error the voter has stopped.
            let _ = self.lost.note(last).await;
        }
    }

    fn may_stand(&self, state: &RaftMetrics<TypeConfig>) -> bool {
        state.state != ServerState::Leader && self.counts_as_voter(state)
    }

    /// A voter may be a candidate until its removal is committed, because it may have the longest
    /// log.
    fn counts_as_voter(&self, state: &RaftMetrics<TypeConfig>) -> bool {
        let committed = state.committed_membership_config.voter_ids();
        let mut voters = state.membership_config.voter_ids().chain(committed);
        voters.any(|voter| voter == self.me)
    }

    /// A number between 0 and 1 that differs between voters and rounds.
    fn share(&self, round: u64) -> f64 {
        let mut hasher = DefaultHasher::new();
        let epoch = self.memory.vote().epoch;
        (self.me.node_id, self.me.directory_id, epoch, round).hash(&mut hasher);
        f64::from(hasher.finish() as u32) / f64::from(u32::MAX)
    }

    /// Whether most or all voters would vote for this one, and no leader or candidate objects.
    /// `epoch` is the latest epoch in any answer so far.
    async fn wins_pre_vote(&self, epoch: &mut u64, needs_all: bool) -> bool {
        let members = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let configs = members.get_joint_config();
        let is_asked =
            |key: &ReplicaKey| *key != self.me && configs.iter().any(|it| it.contains(key));
        let own = self.memory.vote();
        let candidacy = Candidacy {
            vote: Vote {
                epoch: own.epoch.max(*epoch) + 1,
                voted_for: Some(self.me),
                committed: false,
            },
            last: self.memory.last(),
            is_transfer: false,
        };
        let mut answers = FuturesUnordered::new();
        for (&to, address) in members.nodes().filter(|(key, _)| is_asked(key)) {
            let peer = self.network.heartbeat_peer(to, address);
            // Each call is a task, so that its round trip is measured after an early return, too.
            answers.push(Runtime::spawn(async move {
                (to, peer.ask_for_pre_vote(candidacy).await)
            }));
        }
        let mut awaited = own.voted_for.filter(is_asked);
        let mut granted = BTreeSet::from([self.me]);
        let is_enough = |granted: &BTreeSet<_>| {
            is_majority(granted, configs)
                && (!needs_all || configs.iter().all(|voters| voters.is_subset(granted)))
        };
        while awaited.is_some() || !is_enough(&granted) {
            let Some(Ok((from, answer))) = answers.next().await else {
                return false;
            };
            awaited = awaited.filter(|leader| *leader != from);
            if let Some(PeerResponse::Voted {
                vote,
                is_granted,
                last,
            }) = answer
            {
                *epoch = vote.epoch.max(*epoch);
                self.check_memory(vote, last).await;
                if is_granted {
                    granted.insert(from);
                } else if last.is_none() && vote.voted_for == Some(from) {
                    return false;
                }
            }
        }
        true
    }
}

/// During a change of voters, a majority of the old ones and of the new ones is needed.
fn is_majority(granted: &BTreeSet<ReplicaKey>, configs: &[BTreeSet<ReplicaKey>]) -> bool {
    configs
        .iter()
        .all(|voters| voters.len() / 2 < voters.intersection(granted).count())
}
