//! The state of each broker: the time of its last heartbeat, or that its process is dead.
//!
//! Silence counts only while this process was running as the active controller. If this process was
//! stopped for a minute, no broker was silent in this minute, because nobody received heartbeats.
//! Pure: time is an argument.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use odradek_metadata::decide::fencing::AppliedIndex;
use odradek_protocol::BrokerId;
use tokio::time::Instant;

/// For this long a new controller fences nobody while the state of another broker is unknown.
const FIRST_VERDICTS_AFTER: Duration = Duration::from_millis(200);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Sessions {
    timeout: Duration,
    /// The time between two calls of [`look`](Self::look). If more time has passed, this process
    /// was not running.
    interval: Duration,
    looked_at: Instant,
    /// The epoch of the metadata quorum in which this broker is the active controller.
    reign: u64,
    /// The time in which heartbeats could arrive, until `looked_at`.
    listened: Duration,
    by_broker: BTreeMap<BrokerId, Session>,
}

/// The known state of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// Nothing is known yet.
    Awaited,
    /// The broker was alive at its last heartbeat.
    Heard,
    /// The process is dead.
    Gone,
    /// The broker has sent no heartbeat for too long.
    Silent,
}

/// A broker that must be fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Lost {
    pub(super) broker: BrokerId,
    /// The epoch of its registration.
    pub(super) broker_epoch: u64,
    /// The reason, for the log message.
    pub(super) reason: &'static str,
}

/// The state of one broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Session {
    evidence: Evidence,
    /// The epoch of its registration.
    pub(super) broker_epoch: u64,
    /// The last entry of the metadata log that the broker has applied to its partitions.
    pub(super) acted_index: u64,
    /// If the broker wants to stop: the metadata entry that gave its partitions to other brokers.
    moved_index: Option<u64>,
    /// The value of `listened` at the last heartbeat.
    heard_at: Duration,
}

impl Sessions {
    /// The state at the beginning of epoch `reign` of the quorum, without heartbeats. The caller
    /// calls [`look`](Self::look) every `interval`.
    pub(super) fn new(timeout: Duration, interval: Duration, reign: u64, now: Instant) -> Self {
        Self {
            reign,
            timeout,
            interval,
            looked_at: now,
            listened: Duration::ZERO,
            by_broker: BTreeMap::new(),
        }
    }

    /// The epoch of the metadata quorum that was given to [`new`](Self::new).
    pub(super) const fn reign(&self) -> u64 {
        self.reign
    }

    /// Notes a heartbeat.
    pub(super) fn heard(
        &mut self,
        broker: BrokerId,
        broker_epoch: u64,
        AppliedIndex(acted_index): AppliedIndex,
    ) {
        let before = self.of(broker).filter(|it| it.broker_epoch == broker_epoch);
        let session = Session {
            evidence: Evidence::Heard,
            broker_epoch,
            acted_index,
            moved_index: before.and_then(|it| it.moved_index),
            heard_at: self.listened,
        };
        self.by_broker.insert(broker, session);
    }

    /// Notes that a broker is unfenced. If nothing is known about it yet, it gets a full session
    /// from now on.
    pub(super) fn expect(&mut self, broker: BrokerId, broker_epoch: u64) {
        let known = self.of(broker);
        if known.is_none_or(|it| it.broker_epoch < broker_epoch) {
            let session = Session {
                evidence: Evidence::Awaited,
                broker_epoch,
                acted_index: 0,
                moved_index: None,
                heard_at: self.listened,
            };
            self.by_broker.insert(broker, session);
        }
    }

    /// Notes that a probe found the broker alive. This does not extend its session.
    pub(super) fn lives(&mut self, broker: BrokerId, broker_epoch: u64) {
        self.learn(broker, broker_epoch, Evidence::Heard);
    }

    /// Notes that the broker's process is dead.
    pub(super) fn gone(&mut self, broker: BrokerId, broker_epoch: u64) {
        self.learn(broker, broker_epoch, Evidence::Gone);
    }

    fn learn(&mut self, broker: BrokerId, broker_epoch: u64, evidence: Evidence) {
        self.expect(broker, broker_epoch);
        let session = self.by_broker.get_mut(&broker);
        // The result may belong to an earlier registration.
        if let Some(session) = session.filter(|it| it.broker_epoch == broker_epoch) {
            session.evidence = evidence;
        }
    }

    /// Whether there is an unfenced broker whose state is unknown.
    pub(super) fn is_anyone_awaited(&self) -> bool {
        let mut sessions = self.by_broker.values();
        sessions.any(|session| session.evidence == Evidence::Awaited)
    }

    /// The brokers that must be fenced, all together. Brokers that died together must not be fenced
    /// one after the other (see `fencing::fence`). So a new controller first waits for the state of
    /// the others.
    pub(super) fn lost(&self) -> Vec<Lost> {
        if self.is_anyone_awaited() && self.listened < FIRST_VERDICTS_AFTER {
            return Vec::new();
        }
        let lost = self.by_broker.iter().filter_map(|(broker, session)| {
            let reason = match session.evidence {
                Evidence::Awaited | Evidence::Heard => return None,
                Evidence::Gone => "its process is gone",
                Evidence::Silent => "it sent no heartbeat for too long",
            };
            Some(Lost {
                broker: *broker,
                broker_epoch: session.broker_epoch,
                reason,
            })
        });
        lost.collect()
    }

    /// The brokers that have been silent for longer than `time`, and are not known as dead.
    pub(super) fn overdue(&self, time: Duration) -> BTreeSet<BrokerId> {
        let overdue = self.by_broker.iter().filter(|(_, it)| {
            it.evidence != Evidence::Gone && time < self.listened.saturating_sub(it.heard_at)
        });
        overdue.map(|(id, _)| *id).collect()
    }

    /// Removes a broker. Returns whether it had a session with this epoch.
    pub(super) fn forget(&mut self, broker: BrokerId, broker_epoch: u64) -> bool {
        let is_known = self
            .of(broker)
            .is_some_and(|it| it.broker_epoch == broker_epoch);
        is_known && self.by_broker.remove(&broker).is_some()
    }

    /// Notes that entry `index` gave the partitions of a broker to others. Returns the index of the
    /// first call for this broker.
    pub(super) fn hands_over(&mut self, broker: BrokerId, index: u64) -> u64 {
        let session = self.by_broker.get_mut(&broker);
        session.map_or(index, |it| *it.moved_index.get_or_insert(index))
    }

    /// The state of a broker.
    pub(super) fn of(&self, broker: BrokerId) -> Option<Session> {
        self.by_broker.get(&broker).copied()
    }

    /// Whether a heartbeat of the broker has arrived within the last `time`.
    pub(super) fn was_heard_within(&self, broker: BrokerId, time: Duration) -> bool {
        let mut heard = self.heard_so_far();
        heard.any(|(id, _, ago)| id == broker && ago < time)
    }

    /// The brokers that have sent heartbeats, and the time since the last one.
    pub(super) fn heard_so_far(&self) -> impl Iterator<Item = (BrokerId, Session, Duration)> {
        // A broker without a heartbeat has index 0.
        let heard = self.by_broker.iter().filter(|(_, it)| it.acted_index != 0);
        heard.map(|(id, it)| (*id, *it, self.listened.saturating_sub(it.heard_at)))
    }

    /// Notes that no heartbeats could arrive since the last check.
    pub(super) fn was_deaf(&mut self, now: Instant) {
        self.looked_at = now;
    }

    /// Notes the time, and marks brokers that have been silent for too long.
    pub(super) fn look(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.looked_at);
        self.listened += passed.min(self.interval * 2);
        self.looked_at = now;
        for session in self.by_broker.values_mut() {
            if self.timeout < self.listened.saturating_sub(session.heard_at) {
                session.evidence = Evidence::Silent;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(3);
    const INTERVAL: Duration = Duration::from_millis(100);
    const ONE: BrokerId = BrokerId(1);
    const TWO: BrokerId = BrokerId(2);

    fn lost(sessions: &Sessions) -> Vec<(BrokerId, u64)> {
        let lost = sessions.lost().into_iter();
        lost.map(|it| (it.broker, it.broker_epoch)).collect()
    }

    fn listen(sessions: &mut Sessions, now: &mut Instant, time: Duration) -> Vec<(BrokerId, u64)> {
        let end = *now + time;
        let mut silent = Vec::new();
        while *now < end {
            *now += INTERVAL;
            sessions.look(*now);
            silent = lost(sessions);
        }
        silent
    }

    #[test]
    fn a_broker_is_silent_once_the_timeout_has_passed_since_it_was_heard() {
        let mut now = Instant::now();
        let mut sessions = Sessions::new(TIMEOUT, INTERVAL, 1, now);
        sessions.heard(ONE, 7, AppliedIndex(0));
        sessions.heard(TWO, 8, AppliedIndex(0));
        assert_eq!(listen(&mut sessions, &mut now, TIMEOUT / 2), []);
        sessions.heard(TWO, 8, AppliedIndex(5));
        let silent = listen(&mut sessions, &mut now, TIMEOUT / 2 + INTERVAL);
        assert_eq!(silent, [(ONE, 7)]);
        let heard: Vec<_> = sessions.heard_so_far().collect();
        assert!(matches!(&heard[..], [(TWO, two, since)]
            if two.acted_index == 5 && *since == TIMEOUT / 2 + INTERVAL));
        sessions.forget(ONE, 7);
        let silent = listen(&mut sessions, &mut now, TIMEOUT / 2);
        assert_eq!(silent, [(TWO, 8)]);
    }

    #[test]
    fn a_pause_of_this_process_is_nobodys_silence() {
        let mut now = Instant::now();
        let mut sessions = Sessions::new(TIMEOUT, INTERVAL, 1, now);
        sessions.heard(ONE, 7, AppliedIndex(0));
        now += Duration::from_mins(1);
        sessions.look(now);
        assert_eq!(lost(&sessions), []);
    }

    #[test]
    fn while_heartbeats_are_refused_nobody_is_silent() {
        let mut now = Instant::now();
        let mut sessions = Sessions::new(TIMEOUT, INTERVAL, 1, now);
        sessions.heard(ONE, 7, AppliedIndex(0));
        let back = now + TIMEOUT * 2;
        while now < back {
            now += INTERVAL;
            sessions.was_deaf(now);
        }
        assert_eq!(listen(&mut sessions, &mut now, TIMEOUT), []);
        assert_eq!(listen(&mut sessions, &mut now, INTERVAL), [(ONE, 7)]);
    }

    #[test]
    fn an_older_registration_cannot_end_the_session_of_a_newer_one() {
        let mut sessions = Sessions::new(TIMEOUT, INTERVAL, 1, Instant::now());
        sessions.heard(ONE, 7, AppliedIndex(0));
        sessions.heard(ONE, 9, AppliedIndex(0));
        sessions.forget(ONE, 7);
        assert_eq!(sessions.of(ONE).map(|it| it.broker_epoch), Some(9));
    }
    #[test]
    fn a_broker_is_awaited_until_it_was_heard_or_is_gone() {
        let mut sessions = Sessions::new(TIMEOUT, INTERVAL, 1, Instant::now());
        sessions.expect(ONE, 7);
        sessions.expect(TWO, 8);
        sessions.gone(TWO, 8);
        // A new controller briefly waits for all probe results before it fences.
        assert!(sessions.is_anyone_awaited());
        assert_eq!(lost(&sessions), []);
        sessions.lives(ONE, 7);
        assert!(!sessions.is_anyone_awaited());
        assert_eq!(lost(&sessions), [(TWO, 8)]);
    }
}
