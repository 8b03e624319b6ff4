//! The leader's rules: which replicas are in sync, which appends may be acknowledged, and where the
//! high watermark is.
//!
//! Pure: no I/O, no lock, no clock. So the commit rules can be read and tested alone. `uncommitted`
//! is always the range from the high watermark to the leader's log end.
//!
//! The leader *proposes* an in-sync set (AlterPartition), and the controller decides. Until the
//! controller answers, either set may be in force, so the high watermark waits for all replicas of
//! both: the *maximal* in-sync set (KIP-497).
//!
//! **Invariants:**
//! - The high watermark never passes the log end of a replica that may be in sync. It does not move
//!   while fewer replicas are in sync than `min.insync.replicas` (KIP-966).
//! - A follower may join only if its log reaches the high watermark and the beginning of the leader
//!   epoch. Then it has every committed record. A follower that has left the in-sync set must first
//!   have all of the leader's records.
//! - A follower with a slow disk is in the in-sync set only while `min.insync.replicas` needs it.
//! - A new replica does not confirm a log that may be from an old snapshot.

use std::{ops::Range, time::Duration};

use odradek_protocol::BrokerId;
use tokio::time::Instant;

use crate::follower::{Follower, FollowerIdentity, FollowerLog, OtherReplica};

/// When an append is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RequiredAcks {
    /// `acks=0`: never. The client expects no answer.
    None,
    /// `acks=1`: when the leader has the records.
    Leader,
    /// `acks=all` (-1): when every in-sync replica has the records.
    All,
}

/// The leader's knowledge about the other replicas, in one leader epoch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Leader {
    followers: Vec<Follower>,
    /// `min.insync.replicas`, but at most the number of replicas that should be in sync.
    min_in_sync: usize,
    /// The offset at which the leader epoch begins; `None` until it is noted in the log.
    epoch_start: Option<i64>,
    /// See [`Self::is_unconfirmed`]. A confirmed log stays confirmed.
    is_unconfirmed: bool,
    proposal: Proposal,
}

/// The state of the last proposal for another in-sync set.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Proposal {
    /// There is no proposal.
    None,
    /// The proposed followers. The controller has not answered yet. The leader repeats the same
    /// proposal until the controller answers. The proposal names each broker with its epoch,
    /// because a broker that restarts meanwhile may lose records (KIP-903).
    Open(Vec<FollowerIdentity>),
    /// The controller has accepted this set, or the partition has changed in another way. The next
    /// metadata image shows which.
    Decided(Vec<FollowerIdentity>),
    /// The controller has refused the set. The leader proposes again at the next regular check, or
    /// when the partition changes.
    Refused,
}

/// The controller's answer to a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum IsrAnswer {
    /// The set is accepted and will come with the metadata.
    Accepted,
    /// The set is refused.
    Refused,
    /// The partition has changed since the proposal. Its new state will come with the metadata.
    Outdated,
}

/// The numbers of replicas of a partition, for metrics and the admin port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// All replicas.
    pub replicas: usize,
    /// Replicas that should be in sync: all, except those on brokers to which the partition is
    /// moving.
    pub due: usize,
    /// Replicas that are in sync.
    pub in_sync: usize,
    /// Whether fewer replicas are in sync than `min.insync.replicas`.
    pub is_under_min: bool,
}

/// Fewer replicas are in sync than `min.insync.replicas` demands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{in_sync} replicas in sync, {required} required")]
pub struct NotEnoughReplicas {
    /// Replicas in sync, the leader included.
    pub in_sync: usize,
    /// `min.insync.replicas`.
    pub required: usize,
}

/// Why the leader ignores the offset in a follower's fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FollowerRefused {
    /// The broker has no replica of the partition, as far as this leader knows.
    #[error("the broker has no replica of the partition")]
    NoReplica,
    /// The broker has restarted since it sent the fetch.
    #[error("the fetch is from an earlier start of the broker")]
    OldIncarnation,
    /// This replica no longer leads in the epoch of the fetch.
    #[error("the leader epoch is over")]
    EpochOver,
}

impl Leader {
    /// A leader at the beginning of its epoch. No log end of a follower is known yet. `min_in_sync`
    /// is `min.insync.replicas`.
    pub(crate) fn new(others: &[OtherReplica], min_in_sync: usize, now: Instant) -> Self {
        let mut leader = Self {
            followers: Vec::new(),
            min_in_sync: 0,
            epoch_start: None,
            is_unconfirmed: true,
            proposal: Proposal::None,
        };
        leader.update(others, min_in_sync, now);
        leader
    }

    /// Applies changes within the same epoch: other replicas, another in-sync set or another
    /// `min.insync.replicas`. Keeps the known offsets of the followers' logs.
    pub(crate) fn update(&mut self, others: &[OtherReplica], min_in_sync: usize, now: Instant) {
        let known = std::mem::take(&mut self.followers);
        let each = others.iter().map(|replica| {
            let is_same = |follower: &&Follower| follower.replica.broker == replica.broker;
            let known = known.iter().find(is_same);
            known.map_or_else(
                || Follower::new(*replica, now),
                |known| known.described_as(*replica, now),
            )
        });
        self.followers = each.collect();
        self.min_in_sync = min_in_sync.min(self.replicas_due());
        self.is_unconfirmed &=
            self.in_sync() < self.min_in_sync && others.iter().any(|it| it.is_unverified);
        if self.proposal == Proposal::Refused {
            self.proposal = Proposal::None;
        }
    }

    /// Forgets the last proposal: the metadata has a newer state of the partition, which shows the
    /// result.
    pub(crate) fn forget_proposal(&mut self) {
        self.proposal = Proposal::None;
    }

    /// The leader epoch begins at `offset`, and the log has noted it.
    pub(crate) fn epoch_begins_at(&mut self, offset: i64) {
        self.epoch_start.get_or_insert(offset);
    }

    /// Where the epoch begins; `None` until the log has noted it.
    pub(crate) const fn epoch_start(&self) -> Option<i64> {
        self.epoch_start
    }

    /// Whether the high watermark covers everything that earlier leaders may have committed. Until
    /// then, this high watermark may be lower than one that consumers have seen (KIP-207).
    pub(crate) fn has_caught_up(&self, uncommitted: Range<i64>) -> bool {
        self.epoch_start.unwrap_or(uncommitted.end) <= uncommitted.start
    }

    /// Whether the log may be from an old snapshot: another replica may have more committed
    /// records, and too few replicas have agreed with this log to commit records
    /// (docs/design/replication.md#elections-without-an-in-sync-replica).
    pub(crate) const fn is_unconfirmed(&self) -> bool {
        self.is_unconfirmed
    }

    /// Whether a replica with a longer log may still dispute this leader, and bring back records
    /// that were never committed. The first commit of this epoch ends that.
    pub fn may_be_disputed(&self, high_watermark: i64) -> bool {
        self.epoch_start.is_none_or(|it| high_watermark <= it)
            && self.followers.iter().any(|it| it.replica.is_unverified)
    }

    /// A broker for which the new replicas of a reassignment wait. They would copy any log, and
    /// let this leader commit records in the place of those that only that broker has.
    pub(crate) fn reassignment_waits_for(&self) -> Option<BrokerId> {
        let mut replicas = self.followers.iter().map(|it| &it.replica);
        if !self.is_unconfirmed || !replicas.clone().any(OtherReplica::is_new) {
            return None;
        }
        let witness = replicas.find(|it| it.is_unverified && !it.is_new() && !it.is_given_up);
        witness.map(|it| it.broker)
    }

    /// The numbers of replicas.
    pub fn counts(&self) -> ReplicaCounts {
        ReplicaCounts {
            replicas: self.replicas(),
            due: self.replicas_due(),
            in_sync: self.in_sync(),
            is_under_min: self.in_sync() < self.min_in_sync,
        }
    }

    /// A follower has fetched from the end of its log. Returns whether the follower should now be
    /// proposed for the in-sync set.
    pub(crate) fn follower_fetched(
        &mut self,
        follower: FollowerIdentity,
        log: FollowerLog,
        uncommitted: Range<i64>,
        now: Instant,
    ) -> Result<bool, FollowerRefused> {
        let FollowerIdentity {
            broker,
            broker_epoch,
        } = follower;
        let is_asking = |follower: &&mut Follower| follower.replica.broker == broker;
        let Some(follower) = self.followers.iter_mut().find(is_asking) else {
            return Err(FollowerRefused::NoReplica);
        };
        if follower.is_outdated(broker_epoch) {
            return Err(FollowerRefused::OldIncarnation);
        }
        follower.fetched(log, broker_epoch, uncommitted.end, now);
        let follower = *follower;
        Ok(self.proposal == Proposal::None
            && !follower.replica.in_sync
            && self.may_join(&follower, uncommitted.start))
    }

    /// Forgets the log of the follower on `broker`, which will start again at a lower offset.
    /// Returns `false` and changes nothing if the controller may elect this follower, now or after
    /// the open proposal.
    pub(crate) fn send_back(&mut self, broker: BrokerId) -> bool {
        let is_proposed = self.is_proposed(broker);
        let mut followers = self.followers.iter_mut();
        let follower = followers.find(|it| it.replica.broker == broker);
        let follower =
            follower.filter(|it| !is_proposed && !it.replica.in_sync && !it.replica.is_electable);
        follower.map(Follower::forget_log).is_some()
    }

    /// Whether a follower has fetched the same records so often that these records may be corrupt
    /// in the leader's log. Call this after each fetch. The result is true at growing intervals.
    pub(crate) fn is_stuck(&self, broker: BrokerId) -> bool {
        let mut followers = self.followers.iter();
        followers.any(|follower| follower.replica.broker == broker && follower.is_stuck())
    }

    /// Notes that the last fetch of `broker` got no records because of a throttle.
    pub(crate) fn held_back(&mut self, broker: BrokerId) {
        let mut followers = self.followers.iter_mut();
        if let Some(follower) = followers.find(|it| it.replica.broker == broker) {
            follower.held_back();
        }
    }

    /// The follower on `broker` has all records that the leader had at this time.
    pub(crate) fn was_complete_at(&mut self, broker: BrokerId, at: Instant) {
        let mut followers = self.followers.iter_mut();
        if let Some(follower) = followers.find(|it| it.replica.broker == broker) {
            follower.was_complete_at(at);
        }
    }

    /// Whether the follower on `broker` has shown a longer log than `log_end`.
    pub(crate) fn knows_more_of(&self, broker: BrokerId, log_end: i64) -> bool {
        let mut followers = self.followers.iter();
        followers.any(|it| it.replica.broker == broker && Some(log_end) < it.log_end())
    }

    /// The log end that the follower on `broker` has shown in this epoch.
    pub fn log_end_of(&self, broker: BrokerId) -> Option<i64> {
        self.followers
            .iter()
            .find(|it| it.replica.broker == broker)?
            .log_end()
    }

    /// Whether every follower has shown in this epoch that its log ends at or below `offset`.
    pub(crate) fn no_follower_has(&self, offset: i64) -> bool {
        let mut ends = self.followers.iter().map(Follower::log_end);
        ends.all(|end| end.is_some_and(|end| end <= offset))
    }

    /// Whether every in-sync follower has shown in this epoch that its log reaches `end`. A
    /// proposed one counts too, because the change that admits it may also elect it.
    pub fn isr_has_reached(&self, end: i64) -> bool {
        let counts = |it: &&Follower| it.replica.in_sync || self.is_proposed(it.replica.broker);
        let mut in_sync = self.followers.iter().filter(counts);
        in_sync.all(|follower| Some(end) <= follower.log_end())
    }

    /// Lets the in-sync followers whose logs end below `end` count as too slow, the shortest log
    /// first. The ISR keeps `min.insync.replicas`, and a follower that can take over.
    pub(crate) fn drop_followers_below(&mut self, end: i64, high_watermark: i64) {
        let members = self.in_sync() + usize::from(self.admits_follower(high_watermark));
        let spare = members.saturating_sub(self.min_in_sync.max(2));
        let in_sync = self.followers.iter_mut().filter(|it| it.replica.in_sync);
        let mut behind: Vec<_> = in_sync.filter(|it| it.log_end() < Some(end)).collect();
        behind.sort_by_key(|it| it.log_end());
        behind
            .into_iter()
            .take(spare)
            .for_each(Follower::fell_behind);
    }

    /// Chooses among the in-sync followers on `brokers` that have `offset`. Returns the follower
    /// with the longest log.
    pub fn nearest(&self, brokers: &[BrokerId], offset: i64) -> Option<BrokerId> {
        let followers = self.followers.iter();
        let near = followers
            .filter(|it| it.replica.in_sync && brokers.contains(&it.replica.broker))
            .filter(|it| it.log_start().is_some_and(|start| start <= offset))
            .filter(|it| it.log_end().is_some_and(|end| offset <= end));
        near.max_by_key(|it| it.log_end())
            .map(|it| it.replica.broker)
    }

    /// Notes that the leader's log grows. `log_end` is the end before the append.
    pub(crate) fn outgrows(&mut self, log_end: i64, now: Instant) {
        for follower in &mut self.followers {
            follower.outgrown(log_end, now);
        }
    }

    /// Whether records with `acks` may be appended. Checked before the append. An unconfirmed log
    /// takes none: their epoch would let it win against a log with more committed records.
    pub fn check(&self, acks: RequiredAcks) -> Result<(), NotEnoughReplicas> {
        let needs_enough = acks == RequiredAcks::All || self.is_unconfirmed;
        if needs_enough && self.in_sync() < self.min_in_sync {
            return Err(NotEnoughReplicas {
                in_sync: self.in_sync(),
                required: self.min_in_sync,
            });
        }
        Ok(())
    }

    /// Computes the high watermark from the leader's log end and the log ends of its followers.
    ///
    /// Returns the current high watermark if it may not move.
    pub(crate) fn high_watermark(&self, uncommitted: Range<i64>) -> i64 {
        let current = uncommitted.start;
        let log_end = uncommitted.end;
        if self.in_sync() < self.min_in_sync {
            return current;
        }
        let counting = self.followers.iter().filter(|it| self.is_awaited(it));
        let committed = counting
            .map(|follower| follower.log_end().unwrap_or(0))
            .fold(log_end, i64::min);
        current.max(committed)
    }

    /// Whether the next proposal adds a follower to the ISR.
    pub(crate) fn admits_follower(&self, high_watermark: i64) -> bool {
        let mut outside = self.followers.iter().filter(|it| !it.replica.in_sync);
        matches!(self.proposal, Proposal::None | Proposal::Refused)
            && outside.any(|it| self.may_join(it, high_watermark))
    }

    /// Whether commits wait for the follower on `broker`.
    pub(crate) fn waits_for(&self, broker: BrokerId) -> bool {
        let mut followers = self.followers.iter();
        followers.any(|it| it.replica.broker == broker && self.is_awaited(it))
    }

    /// Whether commits wait for a follower that is not in the ISR. Only the next proposal notices
    /// that it has stalled.
    pub fn waits_for_join(&self) -> bool {
        let mut followers = self.followers.iter();
        followers.any(|it| !it.replica.in_sync && self.is_awaited(it))
    }

    /// Whether the high watermark waits for a follower. The high watermark also waits for a
    /// follower that keeps up and may join. Otherwise that follower could never reach the high
    /// watermark under load.
    fn is_awaited(&self, follower: &Follower) -> bool {
        follower.replica.in_sync
            || self.is_proposed(follower.replica.broker)
            || self.proposal != Proposal::Refused && follower.keeps_up && self.is_welcome(follower)
    }

    /// Whether a follower outside the in-sync set may join once it has the records.
    fn is_welcome(&self, follower: &Follower) -> bool {
        let is_needed = self.in_sync() < self.min_in_sync;
        !follower.has_left
            && follower.is_eligible()
            && (is_needed || !follower.replica.has_slow_disk)
    }

    /// Whether the in-sync set has a follower with a slow disk, and can do without one.
    pub(crate) fn can_spare_slow_disk(&self) -> bool {
        let mut replicas = self.followers.iter().map(|it| it.replica);
        self.min_in_sync < self.in_sync() && replicas.any(|it| it.in_sync && it.has_slow_disk)
    }

    /// Checks which followers keep up, and returns the followers of the proposed in-sync set. An
    /// unanswered proposal is returned again. `None` if there is nothing to send.
    pub(crate) fn propose(
        &mut self,
        uncommitted: Range<i64>,
        now: Instant,
        lag_max: Duration,
    ) -> Option<Vec<FollowerIdentity>> {
        for follower in &mut self.followers {
            follower.check_lag(uncommitted.end, now, lag_max);
        }
        if matches!(self.proposal, Proposal::None | Proposal::Refused) {
            let belongs = |follower: &&Follower| {
                if follower.replica.in_sync {
                    follower.keeps_up
                } else {
                    self.may_join(follower, uncommitted.start)
                }
            };
            let mut wanted: Vec<_> = self.followers.iter().filter(belongs).collect();
            // The leader is a member too.
            while self.min_in_sync <= wanted.len()
                && let Some(slow) = wanted.iter().rposition(|it| it.replica.has_slow_disk)
            {
                wanted.remove(slow);
            }
            let wanted: Vec<_> = wanted.into_iter().map(Follower::identity).collect();
            let is_in_force = self
                .followers
                .iter()
                .all(|f| f.replica.in_sync == has_broker(&wanted, f.replica.broker));
            self.proposal = if is_in_force {
                Proposal::None
            } else {
                Proposal::Open(wanted)
            };
        }
        match &self.proposal {
            Proposal::Open(wanted) => Some(wanted.clone()),
            _ => None,
        }
    }

    /// Notes the controller's answer to the open proposal.
    ///
    /// The leader uses an accepted set only when the set arrives with the metadata. The reason:
    /// `min.insync.replicas` may have been raised just before the set was accepted, and only the
    /// metadata has both changes in their order.
    pub(crate) fn answered(&mut self, answer: IsrAnswer) {
        let Proposal::Open(wanted) = std::mem::replace(&mut self.proposal, Proposal::None) else {
            return;
        };
        self.proposal = match answer {
            IsrAnswer::Refused => Proposal::Refused,
            IsrAnswer::Accepted | IsrAnswer::Outdated => Proposal::Decided(wanted),
        };
    }

    /// The lowest log start of all replicas on live brokers. `log_start` is the leader's.
    pub fn low_watermark(&self, log_start: i64) -> i64 {
        let live = self
            .followers
            .iter()
            .filter(|f| f.replica.live_epoch.is_some());
        live.map(|follower| follower.log_start().unwrap_or(0))
            .fold(log_start, i64::min)
    }

    /// The lowest offset from which a live follower still has to copy tombstones and markers.
    pub fn purgeable_below(&self, purged_to: i64, now: Instant) -> i64 {
        let followers = self.followers.iter();
        let each = followers.map(|follower| follower.purgeable_below(purged_to, now));
        each.fold(i64::MAX, i64::min)
    }

    /// Replicas in sync, the leader included.
    pub(crate) fn in_sync(&self) -> usize {
        let in_sync = self.followers.iter().filter(|f| f.replica.in_sync);
        1 + in_sync.count()
    }

    /// Replicas that should be in sync, the leader included.
    pub(crate) fn replicas_due(&self) -> usize {
        let settled = self.followers.iter().filter(|it| !it.replica.is_arriving);
        1 + settled.count()
    }

    /// Replicas that the partition has, the leader included.
    pub(crate) fn replicas(&self) -> usize {
        1 + self.followers.len()
    }

    fn may_join(&self, follower: &Follower, high_watermark: i64) -> bool {
        let reaches = |start: i64| {
            let log_end = follower.log_end();
            log_end.is_some_and(|end| start.max(high_watermark) <= end)
        };
        let waits = follower.replica.is_new() && self.reassignment_waits_for().is_some();
        !waits && self.is_welcome(follower) && self.epoch_start.is_some_and(reaches)
    }

    fn is_proposed(&self, broker: BrokerId) -> bool {
        match &self.proposal {
            Proposal::Open(wanted) | Proposal::Decided(wanted) => has_broker(wanted, broker),
            Proposal::None | Proposal::Refused => false,
        }
    }
}

fn has_broker(followers: &[FollowerIdentity], broker: BrokerId) -> bool {
    followers.iter().any(|follower| follower.broker == broker)
}

#[cfg(test)]
#[path = "leader_tests.rs"]
mod tests;
