//! The state machine of a member whose coordinator assigns the partitions. Pure.
//!
//! The coordinator sends a target. The poll applies the target, and the next heartbeat reports
//! the result. Only then does the coordinator give the revoked partitions to other members.
//!
//! **Invariants:**
//! - A heartbeat reports every partition that the poll reads or was told to read.
//! - One heartbeat is in flight at a time. After a failure, the next one waits and is complete.
//! - A removed member joins again only after the poll has dropped its partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use odradek_protocol::{ErrorCode, Uuid};
use tokio::time::Instant;

use super::{Heartbeat, JOIN_EPOCH, Partitions, Reply, Topics};
use crate::{
    TopicPartition, cluster::backoff::Backoff, consumer::group::events::Notice, error::Error,
};

#[derive(Debug)]
enum State {
    /// Waits for a subscription and a poll.
    Out,
    /// A member, or about to become one.
    In(Box<Stay>),
    /// The poll drops all partitions.
    Lost,
    /// Another member has taken the instance id. Every poll fails.
    Fenced,
}

/// The state from one join to the end of that membership.
#[derive(Debug, Default)]
struct Stay {
    epoch: i32,
    /// The subscription that the coordinator knows.
    sent_topics: Option<Topics>,
    /// The coordinator's last assignment.
    target: Option<Partitions>,
    /// The names of the target's topics, as far as they are known.
    names: BTreeMap<Uuid, Arc<str>>,
    /// The assignment of the pending notice.
    applying: Option<Partitions>,
    /// The assignment that the poll has applied.
    owned: Option<Partitions>,
    /// Whether the next heartbeat lists the owned partitions.
    must_report: bool,
    /// Whether the heartbeat in flight belongs to this membership.
    awaits_reply: bool,
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Membership {
    max_poll_interval: Duration,
    backoff: Backoff,
    random: fastrand::Rng,
    state: State,
    topics: Option<Topics>,
    polled_at: Option<Instant>,
    heartbeat_at: Instant,
    /// Whether the next heartbeat need not wait for the interval. It still waits after a failure.
    is_urgent: bool,
    is_in_flight: bool,
    must_leave: bool,
    /// Consecutive failed heartbeats.
    failures: u32,
    notice: Option<Notice>,
    /// Counts notices.
    number: u64,
}

impl Membership {
    pub(super) const fn new(
        max_poll_interval: Duration,
        backoff: Backoff,
        random: fastrand::Rng,
        now: Instant,
    ) -> Self {
        Self {
            max_poll_interval,
            backoff,
            random,
            state: State::Out,
            topics: None,
            polled_at: None,
            heartbeat_at: now,
            is_urgent: false,
            is_in_flight: false,
            must_leave: false,
            failures: 0,
            notice: None,
            number: 0,
        }
    }

    /// The member epoch, once the coordinator has accepted the member.
    pub(super) fn epoch(&self) -> Option<i32> {
        match &self.state {
            State::In(stay) if stay.epoch != JOIN_EPOCH => Some(stay.epoch),
            _ => None,
        }
    }

    /// Whether the membership waits for a poll before it joins.
    pub(super) const fn awaits_poll(&self) -> bool {
        matches!(self.state, State::Out)
    }

    /// The pending notice for the poll, with the number that the poll uses to confirm it.
    pub(super) const fn notice(&self) -> (u64, Option<&Notice>) {
        (self.number, self.notice.as_ref())
    }

    pub(super) fn subscribe(&mut self, topics: Topics) {
        self.is_urgent |= self.topics.as_ref() != Some(&topics);
        self.topics = Some(topics);
    }

    /// The consumer has given up its partitions and its subscription.
    pub(super) fn unsubscribe(&mut self) {
        self.must_leave |= matches!(self.state, State::In(_));
        self.topics = None;
        self.polled_at = None;
        self.state = State::Out;
        self.set_notice(None);
    }

    pub(super) const fn polled(&mut self, at: Instant) {
        self.polled_at = Some(at);
    }

    /// A commit was refused. The next heartbeat will show why.
    pub(super) const fn doubt(&mut self) {
        self.is_urgent = true;
    }

    /// The poll has handled the notice with this number.
    pub(super) fn done(&mut self, number: u64) {
        if number != self.number {
            return;
        }
        match &mut self.state {
            State::In(stay) => {
                stay.owned = stay.applying.take();
                stay.must_report = true;
                self.is_urgent = true;
            }
            State::Out | State::Lost => self.state = State::Out,
            State::Fenced => {
                self.number += 1;
                return;
            }
        }
        self.set_notice(None);
    }

    /// Tells the poll to read the target's partitions, as far as `name_of` knows their topics.
    /// Returns false if a name is missing.
    pub(super) fn reconcile(&mut self, name_of: impl Fn(Uuid) -> Option<Arc<str>>) -> bool {
        let State::In(stay) = &mut self.state else {
            return true;
        };
        let has_work = stay.applying.is_none() && stay.target != stay.owned;
        let Some(target) = stay.target.as_ref().filter(|_| has_work) else {
            return true;
        };
        let ids: BTreeSet<Uuid> = target.iter().map(|(id, _)| *id).collect();
        let name = |id| Some((id, stay.names.get(&id).cloned().or_else(|| name_of(id))?));
        stay.names = ids.into_iter().filter_map(name).collect();
        let named = target.iter().filter_map(|&(id, partition)| {
            let name = Arc::clone(stay.names.get(&id)?);
            Some(((id, partition), TopicPartition::new(name, partition)))
        });
        let (by_id, by_name): (Partitions, BTreeSet<_>) = named.unzip();
        let is_complete = by_id.len() == target.len();
        if stay
            .owned
            .as_ref()
            .map_or(is_complete || !by_id.is_empty(), |it| *it != by_id)
        {
            stay.applying = Some(by_id);
            self.set_notice(Some(Notice::Assigned(by_name)));
        }
        is_complete
    }

    /// When the next call of [`tick`](Self::tick) is due; `None` if no timer runs.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        let heartbeat_at = (!self.is_in_flight).then_some(self.heartbeat_at);
        let first = heartbeat_at.into_iter().chain(self.poll_missed_at()).min();
        first.filter(|_| matches!(self.state, State::In(_)))
    }

    /// Returns the heartbeat to send now, if any. Its result goes to [`heard`](Self::heard).
    pub(super) fn tick(&mut self, now: Instant) -> Option<Heartbeat> {
        let is_polling = self.poll_missed_at().is_some_and(|missed| now < missed);
        match self.state {
            State::Out if is_polling && self.topics.is_some() => {
                self.state = State::In(Box::default());
                self.is_urgent = true;
            }
            State::In(_) if !is_polling => {
                tracing::warn!("no poll within max.poll.interval.ms: leaving the group");
                self.must_leave = true;
                self.lose();
            }
            _ => {}
        }
        if self.is_in_flight {
            return None;
        }
        if std::mem::take(&mut self.must_leave) {
            self.is_in_flight = true;
            return Some(Heartbeat::Leave);
        }
        let State::In(stay) = &mut self.state else {
            return None;
        };
        if now < self.heartbeat_at && !(self.is_urgent && self.failures == 0) {
            return None;
        }
        self.is_in_flight = true;
        self.is_urgent = false;
        Some(stay.heartbeat(self.topics.as_ref()))
    }

    /// Handles the result of the heartbeat in flight. Returns an error for the application, if
    /// only the application or an operator can remove its cause.
    pub(super) fn heard(&mut self, reply: Result<Reply, Error>, now: Instant) -> Option<Error> {
        self.is_in_flight = false;
        let State::In(stay) = &mut self.state else {
            return None;
        };
        if !std::mem::take(&mut stay.awaits_reply) {
            return None;
        }
        let error = match reply {
            Ok(reply) => {
                self.failures = 0;
                self.heartbeat_at = now + reply.interval.max(self.backoff.first);
                stay.epoch = reply.epoch;
                if reply.assignment.is_some() {
                    stay.target = reply.assignment;
                    stay.must_report = true;
                }
                return None;
            }
            Err(error) => error,
        };
        tracing::debug!(%error, "heartbeat failed");
        stay.sent_topics = None;
        self.failures = self.failures.saturating_add(1);
        self.heartbeat_at = now + self.backoff.after(self.failures, self.random.f64());
        match error.code() {
            Some(ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch) => self.lose(),
            // At a join, this code means a group of another kind.
            Some(ErrorCode::GroupIdNotFound) if stay.epoch != JOIN_EPOCH => self.lose(),
            Some(ErrorCode::FencedInstanceId) => {
                self.state = State::Fenced;
                self.set_notice(Some(Notice::Failed {
                    error,
                    is_final: true,
                }));
            }
            _ if error.retriable() => {}
            _ => return Some(error),
        }
        None
    }

    fn lose(&mut self) {
        self.state = State::Lost;
        self.set_notice(Some(Notice::Prepare {
            lost: true,
            topics: BTreeSet::new(),
        }));
    }

    fn set_notice(&mut self, notice: Option<Notice>) {
        self.notice = notice;
        self.number += 1;
    }

    fn poll_missed_at(&self) -> Option<Instant> {
        Some(self.polled_at? + self.max_poll_interval)
    }
}

impl Stay {
    fn heartbeat(&mut self, topics: Option<&Topics>) -> Heartbeat {
        let topics = topics
            .filter(|it| self.sent_topics.as_ref() != Some(it))
            .cloned();
        if topics.is_some() {
            self.sent_topics.clone_from(&topics);
        }
        self.awaits_reply = true;
        let reports = std::mem::take(&mut self.must_report) || topics.is_some();
        let owned = self.owned.iter().chain(&self.applying).flatten();
        Heartbeat::Stay {
            epoch: self.epoch,
            topics,
            owned: reports.then(|| owned.copied().collect()),
        }
    }
}

#[cfg(test)]
#[path = "membership_tests.rs"]
mod tests;
