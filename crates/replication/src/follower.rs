//! The leader's view of one follower: the start and end of its log, and whether it keeps up.
//!
//! Pure: the time is an argument. The offset from which a follower fetches is the end of its log.
//!
//! A follower *keeps up* if it had all of the leader's records at some moment within the last
//! `replica.lag.time.max.ms`. A fetch can show this in two ways: the follower has all records that
//! the leader has now, or all records that the leader had at the previous fetch. The second way is
//! for followers under load: new records arrive all the time, so these followers never have all
//! records. A relayed follower is also behind by the uploads in flight, so for it the age of the
//! first record that it lacks counts too.
//!
//! A follower with a slow disk is always several fetches behind. It stays in the ISR as long as it
//! reaches the log end of an earlier fetch in time. To join, it must keep up in the first two ways.

use std::time::Duration;

use odradek_protocol::BrokerId;
use tokio::time::Instant;

/// A replica on another broker, as the metadata describes it to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each flag is one list of the metadata"
)]
pub struct OtherReplica {
    /// The broker of the replica.
    pub broker: BrokerId,
    /// Whether the replica is in the ISR.
    pub in_sync: bool,
    /// Whether the replica is not in sync, but may be elected (ELR).
    pub is_electable: bool,
    /// Whether nobody has compared the replica's log with the leader's log.
    pub is_unverified: bool,
    /// Whether the partition is moving to this replica. Then it need not be in sync yet.
    pub is_arriving: bool,
    /// Whether the broker is down, and a person is removing it from the cluster.
    pub is_given_up: bool,
    /// Whether the broker has found its disk much slower than those of the others. The heartbeats
    /// tell that, not the metadata.
    pub has_slow_disk: bool,
    /// The epoch of the broker's registration; `None` while the broker is fenced or shuts down.
    /// Such a broker may not join the in-sync set.
    pub live_epoch: Option<u64>,
}

impl OtherReplica {
    /// Whether a reassignment adds this replica, and no commit has needed it. Its log then proves
    /// nothing about the leader's log.
    pub(crate) const fn is_new(&self) -> bool {
        self.is_arriving && !self.is_electable
    }
}

/// The broker that sends a follower's fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FollowerIdentity {
    /// The broker of the replica.
    pub broker: BrokerId,
    /// The epoch of the broker's registration (KIP-903); `None` if the fetch does not contain it.
    pub broker_epoch: Option<u64>,
}

/// The range of a follower's log: its first offset, and the offset of its next record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FollowerLog {
    /// The local log start offset.
    pub start: i64,
    /// The fetch offset.
    pub end: i64,
}

/// After this many repeated fetches of the same records, the leader assumes that the follower
/// cannot append them. Lost responses do not explain so many repetitions.
const REPEATS_OF_STUCK: u32 = 4;

/// A follower whose log end has not moved for this long no longer delays the leader's purges. Its
/// disk may be full, or its log may be offline.
const PURGE_DELAY_MAX: Duration = Duration::from_mins(10);

/// Commits wait for a follower that is about to join the ISR, until its log end has not moved for
/// this long. It cannot resign as a member would, if its disk fills or hangs.
const JOIN_STALL_MAX: Duration = Duration::from_secs(2);

/// See the module's documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Follower {
    pub(crate) replica: OtherReplica,
    /// `None` until the follower's first fetch in this leader epoch.
    log: Option<FollowerLog>,
    broker_epoch: Option<u64>,
    last_fetch: Option<LastFetch>,
    /// An earlier fetch of an in-sync follower that still lacks records from before it.
    unreached: Option<LastFetch>,
    /// When the follower's log end last changed; at first, when the leader learned of the follower.
    moved_at: Instant,
    /// When the follower last had all records; `None` if it never had them in this leader epoch.
    complete_at: Option<Instant>,
    /// Whether the follower keeps up.
    pub(crate) keeps_up: bool,
    /// Whether the follower has left the in-sync set and has not had all records since.
    pub(crate) has_left: bool,
    /// How many times in a row the follower has fetched the same records again.
    repeats: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct LastFetch {
    at: Instant,
    /// The end of the leader's log at the follower's last fetch.
    leader_log_end: i64,
}

impl Follower {
    /// A follower at the beginning of a leader epoch, or a new one. If it is in sync, it gets the
    /// full `replica.lag.time.max.ms` to show that it keeps up.
    pub(crate) fn new(replica: OtherReplica, now: Instant) -> Self {
        Self {
            replica,
            log: None,
            broker_epoch: None,
            last_fetch: None,
            unreached: None,
            moved_at: now,
            complete_at: replica.in_sync.then_some(now),
            keeps_up: false,
            has_left: false,
            repeats: 0,
        }
    }

    /// Notes a fetch. The fetch offset is the end of the follower's log.
    pub(crate) fn fetched(
        &mut self,
        log: FollowerLog,
        broker_epoch: Option<u64>,
        leader_log_end: i64,
        now: Instant,
    ) {
        let complete_at = if leader_log_end <= log.end {
            Some(now)
        } else {
            let last = self
                .last_fetch
                .filter(|last| last.leader_log_end <= log.end);
            last.map(|last| last.at)
        };
        if complete_at.is_some() {
            self.complete_at = self.complete_at.max(complete_at);
            self.keeps_up = true;
            self.has_left = false;
            self.unreached = None;
        } else if self.replica.in_sync {
            if let Some(reached) = self.unreached.take_if(|it| it.leader_log_end <= log.end) {
                self.was_complete_at(reached.at);
            }
            self.unreached = self.unreached.or(self.last_fetch);
        }
        let lacked = |last: LastFetch| log.end < last.leader_log_end;
        let is_repeat = self.log_end() == Some(log.end) && self.last_fetch.is_some_and(lacked);
        self.repeats = if is_repeat { self.repeats + 1 } else { 0 };
        if self.log_end() != Some(log.end) {
            self.moved_at = now;
        }
        self.log = Some(log);
        self.broker_epoch = broker_epoch;
        self.last_fetch = Some(LastFetch {
            at: now,
            leader_log_end,
        });
    }

    /// Keeps a relayed or slow follower in sync. It does not help one that is catching up.
    pub(crate) fn was_complete_at(&mut self, at: Instant) {
        self.complete_at = self.complete_at.map(|known| known.max(at));
    }

    /// Forgets the last fetch, because the follower's log will change.
    pub(crate) const fn forget_log(&mut self) {
        self.log = None;
        self.fell_behind();
    }

    /// The follower does not keep up, until a later fetch shows that it has caught up.
    pub(crate) const fn fell_behind(&mut self) {
        self.last_fetch = None;
        self.unreached = None;
        self.complete_at = None;
        self.keeps_up = false;
    }

    /// Notes that the last fetch got no records because of a throttle. The next fetch then does not
    /// count as a repetition.
    pub(crate) const fn held_back(&mut self) {
        self.repeats = self.repeats.saturating_sub(1);
    }

    /// Whether the follower keeps fetching the same records. The result is true at
    /// [`REPEATS_OF_STUCK`] repetitions, and again each time the number doubles.
    pub(crate) const fn is_stuck(&self) -> bool {
        REPEATS_OF_STUCK <= self.repeats && self.repeats.is_power_of_two()
    }

    /// The end of the follower's log, if known in this leader epoch.
    pub(crate) fn log_end(&self) -> Option<i64> {
        self.log.map(|log| log.end)
    }

    /// The start of the follower's log, if known in this leader epoch.
    pub(crate) fn log_start(&self) -> Option<i64> {
        self.log.map(|log| log.start)
    }

    /// The offset below which the leader can purge tombstones and markers, so that this follower
    /// need not start its copy again. `purged_to` is the leader's purge point: any purge ends a
    /// copy that is below it. The leader does not wait for a follower that is down or stuck.
    pub(crate) fn purgeable_below(&self, purged_to: i64, now: Instant) -> i64 {
        let is_moving = now.saturating_duration_since(self.moved_at) <= PURGE_DELAY_MAX;
        if self.replica.live_epoch.is_none() || !is_moving {
            return i64::MAX;
        }
        self.log_end().filter(|end| purged_to <= *end).unwrap_or(0)
    }

    /// Notes that the leader's log grows. `log_end` is the end before the append. A follower that
    /// had all records was complete until this moment, even if its last fetch was long ago: there
    /// was nothing to fetch.
    pub(crate) fn outgrown(&mut self, log_end: i64, now: Instant) {
        if self.reaches(log_end) {
            self.complete_at = Some(now);
        }
    }

    /// Updates `keeps_up`: a follower that has lacked records for longer than `lag_max` does not
    /// keep up. Neither does one outside the ISR that has stopped copying.
    pub(crate) fn check_lag(&mut self, log_end: i64, now: Instant, lag_max: Duration) {
        let is_recent = |at: Instant| now.saturating_duration_since(at) <= lag_max;
        let has_stalled =
            !self.replica.in_sync && JOIN_STALL_MAX < now.saturating_duration_since(self.moved_at);
        self.keeps_up =
            self.reaches(log_end) || !has_stalled && self.complete_at.is_some_and(is_recent);
    }

    /// A follower may be beyond `log_end`: it can copy records while the leader still flushes them.
    fn reaches(&self, log_end: i64) -> bool {
        Some(log_end) <= self.log_end()
    }

    /// Whether the follower may join the in-sync set: its broker is alive, and the fetches come
    /// from the broker's newest start (KIP-903).
    pub(crate) fn is_eligible(&self) -> bool {
        let fetching = self.broker_epoch;
        let is_same = |live| fetching.is_none_or(|fetching| fetching == live);
        self.replica.live_epoch.is_some_and(is_same)
    }

    /// Whether a fetch comes from an earlier start of the broker.
    pub(crate) fn is_outdated(&self, broker_epoch: Option<u64>) -> bool {
        broker_epoch.is_some() && broker_epoch < self.replica.live_epoch.max(self.broker_epoch)
    }

    /// The same follower with new facts from the metadata. If its broker was restarted, the
    /// follower may have lost records, so the leader forgets its log end. A follower that has left
    /// the in-sync set may be unable to take records. So no commit waits for this follower until it
    /// has all records again.
    pub(crate) fn described_as(&self, replica: OtherReplica, now: Instant) -> Self {
        if self.broker_epoch.is_some() && self.broker_epoch < replica.live_epoch {
            return Self::new(replica, now);
        }
        if self.replica.in_sync && !replica.in_sync {
            return Self {
                replica,
                last_fetch: None,
                unreached: None,
                complete_at: None,
                keeps_up: false,
                has_left: true,
                ..*self
            };
        }
        if !self.replica.in_sync && replica.in_sync {
            // It may have joined at a high watermark that stood still, far from the log end.
            let complete_at = Some(now);
            return Self {
                replica,
                complete_at,
                ..*self
            };
        }
        let mut described = Self { replica, ..*self };
        if !replica.in_sync && self.replica.live_epoch != replica.live_epoch {
            // It may have kept up until its stop. That says nothing about it after a restart.
            described.fell_behind();
        }
        described
    }

    /// The follower's broker, with the broker epoch of its last fetch.
    pub(crate) fn identity(&self) -> FollowerIdentity {
        FollowerIdentity {
            broker: self.replica.broker,
            broker_epoch: self.broker_epoch,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG_MAX: Duration = Duration::from_secs(30);

    fn follower(in_sync: bool, now: Instant) -> Follower {
        let replica = OtherReplica {
            broker: BrokerId(2),
            is_arriving: false,
            is_given_up: false,
            has_slow_disk: false,
            is_electable: false,
            is_unverified: false,
            in_sync,
            live_epoch: Some(5),
        };
        Follower::new(replica, now)
    }

    fn to(end: i64) -> FollowerLog {
        FollowerLog { start: 0, end }
    }

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_follower_that_lacks_only_the_newest_records_keeps_up() {
        let start = Instant::now();
        let mut follower = follower(true, start);
        for round in 0..100_u64 {
            let log_end = 10 * (round as i64 + 1);
            follower.fetched(to(log_end - 10), None, log_end, start + seconds(round));
        }
        follower.check_lag(1000, start + seconds(100), LAG_MAX);
        assert!(follower.keeps_up);
    }

    #[test]
    fn a_follower_that_stays_five_fetches_behind_stays_in_sync_but_cannot_join() {
        for in_sync in [true, false] {
            let start = Instant::now();
            let mut follower = follower(in_sync, start);
            for round in 0..100_u64 {
                let end = 10 * round as i64;
                let now = start + seconds(round);
                follower.fetched(to(end), None, end + 50, now);
                follower.check_lag(end + 50, now, LAG_MAX);
                assert_eq!(follower.keeps_up, in_sync);
            }
        }
    }

    #[test]
    fn a_follower_that_falls_further_behind_does_not_keep_up() {
        let start = Instant::now();
        let mut follower = follower(true, start);
        for round in 0..100_u64 {
            let log_end = 10 * (round as i64 + 1);
            follower.fetched(to(round as i64), None, log_end, start + seconds(round));
        }
        follower.check_lag(1000, start + seconds(100), LAG_MAX);
        assert!(!follower.keeps_up);
    }

    #[test]
    fn a_quiet_partition_makes_nobody_slow_and_the_first_record_starts_the_clock() {
        let start = Instant::now();
        let mut follower = follower(true, start);
        follower.fetched(to(7), None, 7, start);
        let later = start + seconds(3600);
        follower.check_lag(7, later, LAG_MAX);
        assert!(follower.keeps_up);
        follower.outgrown(7, later);
        follower.check_lag(8, later + LAG_MAX, LAG_MAX);
        assert!(follower.keeps_up);
        follower.check_lag(8, later + LAG_MAX + seconds(1), LAG_MAX);
        assert!(!follower.keeps_up);
    }

    #[test]
    fn a_follower_keeps_up_while_the_flush_of_its_leader_hangs() {
        let start = Instant::now();
        let mut follower = follower(true, start);
        follower.fetched(to(8), None, 7, start);
        let later = start + 2 * LAG_MAX;
        follower.check_lag(7, later, LAG_MAX);
        assert!(follower.keeps_up);
        follower.outgrown(7, later);
        follower.check_lag(9, later + LAG_MAX, LAG_MAX);
        assert!(follower.keeps_up);
    }

    #[test]
    fn a_follower_that_never_fetched_gets_the_same_time_as_the_others() {
        let start = Instant::now();
        let mut silent = follower(true, start);
        silent.check_lag(8, start + LAG_MAX, LAG_MAX);
        assert!(silent.keeps_up);
        silent.check_lag(8, start + LAG_MAX + seconds(1), LAG_MAX);
        assert!(!silent.keeps_up);
        let mut outside = follower(false, start);
        outside.check_lag(8, start, LAG_MAX);
        assert!(!outside.keeps_up, "it was out of sync when the epoch began");
    }

    #[test]
    fn a_follower_that_fetches_the_same_records_again_and_again_is_stuck() {
        let now = Instant::now();
        let mut follower = follower(true, now);
        let mut fetch = |end, log_end| {
            follower.fetched(to(end), None, log_end, now);
            follower.is_stuck()
        };
        assert!((0..9).all(|_| !fetch(7, 7)), "there is nothing more");
        let stuck = (0..9).map(|_| fetch(7, 8));
        let stuck: Vec<_> = stuck.collect();
        // The first fetch only learns of the new record. The following fetches get it.
        let expected = [false, false, false, false, true, false, false, false, true];
        assert_eq!(stuck, expected);
        assert!(!fetch(8, 9));
    }

    #[test]
    fn purges_wait_for_a_follower_only_while_it_is_alive_and_copies() {
        let now = Instant::now();
        let mut follower = follower(false, now);
        assert_eq!(follower.purgeable_below(0, now), 0, "its end is unknown");
        follower.fetched(to(7), None, 100, now);
        assert_eq!(follower.purgeable_below(7, now), 7);
        assert_eq!(follower.purgeable_below(8, now), 0, "a first copy");
        let later = now + PURGE_DELAY_MAX + seconds(1);
        follower.fetched(to(7), None, 100, later);
        assert_eq!(follower.purgeable_below(7, later), i64::MAX);
        follower.fetched(to(9), None, 100, later);
        assert_eq!(follower.purgeable_below(7, later), 9);
        follower.replica.live_epoch = None;
        assert_eq!(follower.purgeable_below(7, later), i64::MAX);
    }

    #[test]
    fn a_throttled_follower_is_not_stuck() {
        let now = Instant::now();
        let mut follower = follower(false, now);
        for _ in 0..9 {
            follower.fetched(to(7), None, 8, now);
            assert!(!follower.is_stuck());
            follower.held_back();
        }
    }

    #[test]
    fn only_the_live_incarnation_of_a_broker_is_eligible() {
        let now = Instant::now();
        let mut follower = follower(false, now);
        assert!(follower.is_outdated(Some(4)));
        assert!(!follower.is_outdated(Some(5)) && !follower.is_outdated(None));
        follower.fetched(to(0), Some(6), 0, now);
        assert!(!follower.is_eligible(), "the metadata does not know it yet");
        assert!(follower.is_outdated(Some(5)));
        follower.replica.live_epoch = Some(6);
        assert!(follower.is_eligible());
        follower.replica.live_epoch = None;
        assert!(!follower.is_eligible());
    }

    #[test]
    fn a_follower_that_joins_behind_the_log_end_gets_the_full_time() {
        let start = Instant::now();
        let mut joining = follower(false, start);
        joining.fetched(to(10), None, 50, start);
        let mut joined = joining.described_as(follower(true, start).replica, start);
        for (after, keeps_up) in [(LAG_MAX, true), (LAG_MAX + seconds(1), false)] {
            joined.check_lag(50, start + after, LAG_MAX);
            assert_eq!(joined.keeps_up, keeps_up);
        }
    }

    #[test]
    fn a_follower_that_kept_up_until_its_stop_must_catch_up_after_the_restart() {
        let now = Instant::now();
        let stopping = OtherReplica {
            broker: BrokerId(2),
            in_sync: false,
            is_electable: false,
            is_unverified: false,
            is_arriving: false,
            is_given_up: false,
            has_slow_disk: false,
            live_epoch: None,
        };
        let log = FollowerLog { start: 0, end: 9 };
        let mut follower = Follower::new(stopping, now);
        follower.fetched(log, Some(1), 9, now);
        // The new process fetches before the controller has unfenced it.
        follower.fetched(log, Some(2), 900, now);
        let restarted = OtherReplica {
            live_epoch: Some(2),
            ..stopping
        };
        let mut follower = follower.described_as(restarted, now);
        follower.check_lag(900, now, Duration::from_secs(30));
        assert!(!follower.keeps_up);
    }
}
