//! Finds out whether brokers are silent because they cannot reach the active controller.
//!
//! Raft's heartbeats use the leader's own connections. So a controller whose port is blocked stays
//! in office, and would fence every other broker. It therefore probes the brokers whose heartbeats
//! are overdue. If most of them answer, the fault is its own.
//!
//! A controller-only node that cannot probe suspects itself only if all brokers are silent.
//!
//! Raft also commits without the leader's disk. So a controller whose disk hangs must resign by
//! itself, before the next one can fence it.

use std::{collections::BTreeSet, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use odradek_config::Liveness;
use odradek_protocol::{
    BrokerId,
    messages::peer_hello::{CONTROLLER, PROBE},
};
use odradek_quorum::Member;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::{
    disks::Disks,
    probe::{ProbeResult, probe},
    sessions::Sessions,
};
use crate::{
    metadata::MetadataHandle,
    peer::{dial::Dialler, directory},
    telemetry::log_limiter::LogLimiter,
};

/// A controller resigns at most once in this time for its disk, or for brokers that do not vote.
/// These may be unable to reach any controller, and must then be fenced.
const RESIGNATION_INTERVAL: Duration = Duration::from_mins(1);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Isolation {
    metadata: MetadataHandle,
    session_timeout: Duration,
    can_probe: bool,
    /// The silence after which a heartbeat is overdue.
    pub(super) overdue_after: Duration,
    /// The brokers that have answered a probe since their heartbeats became overdue.
    alive: Mutex<BTreeSet<BrokerId>>,
    resigned_at: Mutex<Option<Instant>>,
    warnings: LogLimiter,
}

/// The controller's view of the cluster. An unheard node is alive, and its heartbeats are missing.
#[derive(Debug, Clone, Copy)]
struct Census {
    voters: usize,
    /// The voters that answer Raft's messages, including the controller.
    answering_voters: usize,
    unheard_voters: usize,
    /// Including the controller, whatever its roles are.
    unfenced_brokers: usize,
    unheard_brokers: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Fence,
    /// No other voter can be elected, but the unheard brokers still serve their partitions.
    Wait,
    Resign,
}

impl Census {
    const fn action(self, has_just_resigned: bool) -> Action {
        let majority = self.voters / 2 + 1;
        let are_many =
            1 < self.unheard_brokers && self.unfenced_brokers <= 2 * self.unheard_brokers;
        if majority <= self.unheard_voters {
            Action::Resign
        } else if 0 < self.unheard_voters && self.answering_voters < majority + self.unheard_voters
        {
            if majority < self.answering_voters && !has_just_resigned {
                Action::Resign
            } else {
                Action::Wait
            }
        } else if self.voters == 1 && are_many && self.unheard_brokers + 1 == self.unfenced_brokers
        {
            Action::Wait
        } else if are_many && 1 < self.answering_voters && !has_just_resigned {
            Action::Resign
        } else {
            Action::Fence
        }
    }
}

impl Isolation {
    pub(super) fn new(metadata: MetadataHandle, config: &Liveness, can_probe: bool) -> Self {
        Self {
            can_probe,
            metadata,
            session_timeout: config.session_timeout,
            overdue_after: config.heartbeat_interval
                + config
                    .session_timeout
                    .saturating_sub(config.heartbeat_interval)
                    / 4,
            alive: Mutex::default(),
            resigned_at: Mutex::default(),
            warnings: LogLimiter::default(),
        }
    }

    /// Probes the overdue brokers before their sessions end, so that fencing waits for no probe.
    /// Runs on the active controller until it is dropped.
    pub(super) async fn probe_overdue(
        &self,
        sessions: &Mutex<Sessions>,
        dialler: &Dialler,
        listener: &str,
    ) {
        self.alive.lock().clear();
        let mut probes = FuturesUnordered::new();
        let mut asked = BTreeSet::new();
        let mut looks = interval(self.session_timeout / 6);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased; // The simulation must be repeatable.
                Some((id, lives)) = probes.next() => {
                    asked.remove(&id);
                    let mut alive = self.alive.lock();
                    if lives { alive.insert(id) } else { alive.remove(&id) };
                }
                _ = looks.tick() => {
                    let overdue = sessions.lock().overdue(self.overdue_after);
                    self.alive.lock().retain(|id| overdue.contains(id));
                    for id in overdue {
                        if id != dialler.me.node_id && asked.insert(id) {
                            let probe = self.probe(id, dialler, listener);
                            let lives = Some(ProbeResult::Lives);
                            probes.push(async move { (id, probe.await == lives) });
                        }
                    }
                }
            }
        }
    }

    /// Resigns when this node's disk is slower than the others, or when the metadata log has waited
    /// a session timeout for it, if the other voters are a majority. Runs on the active controller
    /// until it is dropped.
    pub(super) async fn resign_if_disk_hangs(&self, disks: &Disks) {
        loop {
            sleep(self.session_timeout / 12).await;
            let me = self.metadata.quorum().me();
            let waited = self.metadata.health().disk_wait();
            // If all controllers have slow disks, each would resign before its first commit.
            let hangs = self.session_timeout <= waited && !self.has_just_resigned();
            if !hangs && !disks.slow().contains(&BrokerId(me.node_id)) {
                continue;
            }
            let voters = self.voters();
            let others = || voters.iter().filter(|it| it.key != me && self.answers(it));
            let successor = others().max_by_key(|it| it.log_end);
            if let Some((voter, successor)) = self.metadata.voter().zip(successor)
                && voters.len() < 2 * others().count()
            {
                tracing::warn!("the controller resigns: its disk is slow, or does not answer");
                *self.resigned_at.lock() = Some(Instant::now());
                return voter.resign(successor.key).await;
            }
        }
    }

    async fn probe(&self, id: BrokerId, dialler: &Dialler, listener: &str) -> Option<ProbeResult> {
        let image = self.metadata.image();
        let broker = image.brokers.get(&id).filter(|it| !it.fenced)?;
        let (address, purpose) = match self.voters().iter().find(|it| it.key.node_id == id.0) {
            Some(voter) if !self.answers(voter) => return None,
            Some(voter) => (directory::address_of_member(voter)?, CONTROLLER),
            None => (directory::address_of(broker, listener)?, PROBE),
        };
        // A probe of the old address would last until the broker is fenced.
        let moved = self.metadata.quorum().wait_for(|status| {
            let mut members = status.members.iter();
            let voter = members.find(|it| it.is_voter && it.key.node_id == id.0);
            voter
                .and_then(directory::address_of_member)
                .is_some_and(|it| it != address)
        });
        let verdict = probe(dialler, &address, purpose, broker);
        tokio::select! {
            biased; // The simulation must be repeatable.
            verdict = timeout(self.session_timeout, verdict) => verdict.ok(),
            _ = moved => None,
        }
    }

    fn has_just_resigned(&self) -> bool {
        let resigned_at = *self.resigned_at.lock();
        resigned_at.is_some_and(|at| at.elapsed() < RESIGNATION_INTERVAL)
    }

    fn voters(&self) -> Vec<Member> {
        let mut members = self.metadata.quorum().status().members;
        members.retain(|member| member.is_voter);
        members
    }

    fn answers(&self, voter: &Member) -> bool {
        voter
            .last_contact
            .is_some_and(|ago| ago < self.session_timeout / 2)
    }

    /// Call this before brokers are fenced for their silence. Returns the brokers that must not be
    /// fenced, and resigns if another controller may hear them.
    pub(super) async fn excuse(&self, overdue: &BTreeSet<BrokerId>) -> BTreeSet<BrokerId> {
        let mut unheard = &*self.alive.lock() & overdue;
        let voters = self.voters();
        let image = self.metadata.image();
        let me = self.metadata.quorum().me();
        let active = || {
            image
                .brokers
                .values()
                .filter(|it| it.is_active())
                .map(|it| it.id)
        };
        if !self.can_probe && 1 < voters.len() && active().all(|id| overdue.contains(&id)) {
            unheard.extend(active());
        }
        let answering: Vec<_> = voters.iter().filter(|it| self.answers(it)).collect();
        let census = Census {
            voters: voters.len(),
            answering_voters: answering.len(),
            unheard_voters: answering
                .iter()
                .filter(|it| unheard.contains(&BrokerId(it.key.node_id)))
                .count(),
            unfenced_brokers: image.brokers.values().filter(|it| !it.fenced).count()
                + usize::from(image.controllers.contains_key(&BrokerId(me.node_id))),
            unheard_brokers: unheard.len(),
        };
        let successor = answering
            .iter()
            .filter(|it| it.key != me)
            .max_by_key(|it| it.log_end);
        let brokers: Vec<_> = unheard.iter().map(|id| id.0).collect();
        match (
            census.action(self.has_just_resigned()),
            self.metadata.voter().zip(successor),
        ) {
            (Action::Fence, _) => return BTreeSet::new(),
            _ if !self.metadata.is_active_controller() => {}
            (Action::Resign, Some((voter, successor))) => {
                tracing::warn!(
                    ?brokers,
                    "the controller resigns: living brokers cannot reach it"
                );
                *self.resigned_at.lock() = Some(Instant::now());
                voter.resign(successor.key).await;
            }
            _ if self.warnings.permit().is_none() => {}
            _ => tracing::warn!(?brokers, "living brokers cannot reach the controller"),
        }
        unheard
    }
}

#[cfg(test)]
mod tests {
    use super::{Action::*, *};

    #[test]
    fn a_controller_fences_a_minority_and_yields_to_a_majority() {
        for (
            (voters, answering_voters, unheard_voters),
            (unfenced_brokers, unheard_brokers),
            expected,
        ) in [
            ((3, 3, 2), (3, 2), [Resign, Resign]),
            ((3, 3, 1), (3, 1), [Fence, Fence]),
            ((3, 2, 0), (3, 0), [Fence, Fence]),
            ((3, 2, 1), (6, 4), [Wait, Wait]),
            ((5, 4, 2), (4, 2), [Resign, Wait]),
            ((3, 3, 0), (6, 3), [Resign, Fence]),
            ((1, 1, 0), (3, 2), [Wait, Wait]),
            ((1, 1, 0), (3, 1), [Fence, Fence]),
        ] {
            let census = Census {
                voters,
                answering_voters,
                unheard_voters,
                unfenced_brokers,
                unheard_brokers,
            };
            assert_eq!(
                [false, true].map(|again| census.action(again)),
                expected,
                "{census:?}"
            );
        }
    }
}
