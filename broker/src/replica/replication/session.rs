//! The fetch session of one route: each request names only the changes since the last one
//! (KIP-227).
//!
//! No I/O. The leader remembers the partitions of the session. A request names partitions that are
//! new, that have another offset, or that leave the session.
//!
//! **Invariants:**
//! - A partition with an error leaves the session until its next attempt. Otherwise the leader
//!   would answer every request at once with the same error.
//! - A request names no offset that waits for a sync, because the leader takes it as an
//!   acknowledgement.
//! - A topic that waits for the disk leaves the session, so that the other topics go on. So does a
//!   partition whose sync lasts.
//! - The cost of a request depends on the number of changed partitions, not on the size of the
//!   session.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound::{Excluded, Unbounded},
    sync::Arc,
    time::Duration,
};

use odradek_protocol::{
    LeaderEpoch,
    fetch_session::SessionPosition,
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic},
};
use odradek_replication::state::follow::Following;
use tokio::time::Instant;
use uuid::Uuid;

use crate::replica::{flow::Turn, partition::Partition};

/// The first pause after an error. It is short, because leaders and followers learn of an election
/// at different times, and this causes errors.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// A partition that waits for its sync is looked at after this time, in case it has a new leader.
const SYNC_PAUSE: Duration = Duration::from_secs(1);

/// After an election, some brokers may be late to learn of it. That delay explains at most this
/// number of errors in a row.
const FAILURES_OF_ELECTION: u32 = 6;

/// How often the log starts of all partitions are compared with those that the leader was told.
const START_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Topic id and partition index.
pub(super) type Key = (Uuid, i32);

/// A partition that this task copies, with its leader and leader epoch.
#[derive(Debug, Clone)]
pub(super) struct Followed {
    pub(super) partition: Arc<Partition>,
    pub(super) following: Following,
    /// The log start offset and the fetch offset in the last request that named the partition.
    pub(super) told: (i64, i64),
    /// Whether that request had a `last_fetched_epoch`.
    pub(super) told_epoch: bool,
    /// Errors since the last success.
    failures: u32,
    /// The value of [`FetchSession::changes`] when this log last changed.
    changed_at: u64,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct FetchSession {
    position: SessionPosition,
    followed: BTreeMap<Key, Followed>,
    /// Partitions that the next request must name.
    changed: BTreeSet<Key>,
    /// Partitions that must leave the leader's session.
    forgotten: BTreeSet<Key>,
    /// The time of the next fetch for partitions that had errors or are throttled.
    paused: BTreeMap<Key, Instant>,
    /// The topics that wait for their turn at the disk, each with the time to ask again.
    held: BTreeMap<Uuid, (Turn, Instant)>,
    /// The topics whose turn has come since the last request.
    released: BTreeSet<Uuid>,
    /// How often a response has changed a log.
    changes: u64,
    /// When [`Self::note_new_starts`] last looked at the partitions.
    starts_checked_at: Option<Instant>,
    /// The paused partitions that return as soon as they are synced.
    syncing: BTreeSet<Key>,
}

impl Followed {
    /// Whether the partition still follows the same leader in the same epoch.
    pub(super) fn is_current(&self) -> bool {
        self.partition.following() == Some(self.following)
    }

    /// Whether the log no longer ends where it was asked for. Another fetcher may have changed it,
    /// while the partition was changing its route.
    pub(super) fn has_moved(&self) -> bool {
        self.partition.sound_end() != self.told.1
    }

    fn awaits_sync(&self) -> bool {
        self.partition.view().unsynced_from().is_some()
    }

    /// Whether the next error is the first one that an election does not explain.
    pub(super) const fn is_failing_long(&self) -> bool {
        self.failures == FAILURES_OF_ELECTION
    }
}

/// The pause after this number of errors in a row.
pub(super) fn pause(failures: u32, pause_max: Duration) -> Duration {
    let doubled = PAUSE_MIN.saturating_mul(1 << failures.saturating_sub(1).min(16));
    doubled.min(pause_max)
}

impl FetchSession {
    /// Adds a partition, or updates its leader epoch.
    pub(super) fn follow(&mut self, partition: Arc<Partition>, following: Following) {
        let identity = partition.identity();
        let key = (identity.topic_id, identity.index);
        self.paused.remove(&key);
        self.changed.insert(key);
        let followed = Followed {
            partition,
            following,
            told: (0, 0),
            told_epoch: false,
            failures: 0,
            changed_at: 0,
        };
        self.followed.insert(key, followed);
    }

    /// The partition, if this session has it.
    pub(super) fn get(&self, key: Key) -> Option<&Followed> {
        self.followed.get(&key)
    }

    /// Whether there are no partitions, and no topic whose partitions must wait if they return.
    pub(super) fn is_empty(&self) -> bool {
        self.followed.is_empty() && self.held.is_empty()
    }

    /// The time when the first pause ends. Partitions pause after errors and for throttles, and
    /// topics for the disk.
    pub(super) fn next_retry(&self) -> Option<Instant> {
        let of_topics = self.held.values().map(|(_, at)| at);
        self.paused.values().chain(of_topics).min().copied()
    }

    /// If every partition pauses, the time when the first pause ends.
    pub(super) fn pauses_until(&self, now: Instant) -> Option<Instant> {
        let retry_at = self.next_retry().filter(|it| now < *it)?;
        let mut after = Unbounded;
        while let Some((&key, _)) = self.followed.range((after, Unbounded)).next() {
            after = if self.held.contains_key(&key.0) {
                Excluded((key.0, i32::MAX))
            } else if self.paused.contains_key(&key) {
                Excluded(key)
            } else {
                return None;
            };
        }
        Some(retry_at)
    }

    /// Leaves all partitions of a topic out, until [`release_due`](Self::release_due) finds that
    /// their turn has come.
    pub(super) fn hold(&mut self, topic_id: Uuid, turn: Turn, ask_at: Instant) {
        self.held.insert(topic_id, (turn, ask_at));
        self.forgotten.extend(keys_of(&self.followed, topic_id));
    }

    /// Fetches the topics again whose turn has no more `pause`.
    pub(super) fn release_due(&mut self, now: Instant, pause: impl Fn(Turn) -> Option<Duration>) {
        self.held.retain(|topic_id, (turn, ask_at)| {
            if now < *ask_at {
                return true;
            }
            if let Some(pause) = pause(*turn) {
                *ask_at = now + pause;
                return true;
            }
            let keys = keys_of(&self.followed, *topic_id);
            self.changed
                .extend(keys.filter(|key| !self.paused.contains_key(key)));
            self.released.insert(*topic_id);
            false
        });
    }

    /// Notes that the response was applied. `has_changed` is true if the log's start or end has
    /// moved.
    pub(super) fn succeeded(&mut self, key: Key, has_changed: bool) {
        if let Some(followed) = self.followed.get_mut(&key) {
            followed.failures = 0;
            if has_changed {
                self.changes += 1;
                followed.changed_at = self.changes;
                self.changed.insert(key);
            }
        }
    }

    /// Pauses the fetches of a partition after an error.
    pub(super) fn failed(&mut self, key: Key, now: Instant, pause_max: Duration) {
        if let Some(followed) = self.followed.get_mut(&key) {
            followed.failures += 1;
            let retry_at = now + pause(followed.failures, pause_max);
            self.rest(key, retry_at);
        }
    }

    /// Pauses the fetches of a partition until the given time.
    pub(super) fn rest(&mut self, key: Key, until: Instant) {
        if self.followed.contains_key(&key) {
            self.paused.insert(key, until);
            self.syncing.remove(&key);
            self.changed.remove(&key);
            self.forgotten.insert(key);
        }
    }

    /// Removes a partition.
    pub(super) fn give_up(&mut self, key: Key) {
        if self.followed.remove(&key).is_some() {
            self.paused.remove(&key);
            self.changed.remove(&key);
            self.forgotten.insert(key);
        }
    }

    /// Removes every partition whose leader or epoch has changed.
    pub(super) fn give_up_outdated(&mut self) {
        let outdated = self.followed.iter().filter(|(_, it)| !it.is_current());
        let outdated: Vec<_> = outdated.map(|(key, _)| *key).collect();
        for key in outdated {
            self.give_up(key);
        }
    }

    /// Notes that the session is lost. The next request begins a new session, and names all
    /// partitions that are not paused.
    pub(super) fn restart(&mut self) {
        self.position.restart();
        self.forgotten.clear();
        let active = self.followed.keys();
        let active = active.filter(|key| !self.paused.contains_key(*key));
        self.changed = active.copied().collect();
    }

    /// Notes a response with this session id. The id is 0 if the leader keeps no session.
    pub(super) fn answered(&mut self, id: i32) {
        self.position.advance(id);
        if id == 0 {
            self.restart();
        }
    }

    /// The partitions whose sync the next request should wait for.
    pub(super) fn unsynced(&self) -> Vec<Arc<Partition>> {
        let changed = self.changed.iter().filter_map(|key| self.followed.get(key));
        let unsynced = changed.filter(|it| it.awaits_sync());
        unsynced.map(|it| Arc::clone(&it.partition)).collect()
    }

    /// Whether a partition that has left the session for its sync may return.
    pub(super) fn has_synced(&self) -> bool {
        self.syncing.iter().any(|key| !self.awaits_sync(*key))
    }

    /// Whether a partition has left the session for its sync.
    pub(super) fn is_syncing(&self) -> bool {
        !self.syncing.is_empty()
    }

    /// Pauses the partitions that wait for a sync, and ends the pauses of those that are synced.
    pub(super) fn sort_out_unsynced(&mut self, now: Instant) {
        for key in std::mem::take(&mut self.syncing) {
            if self.awaits_sync(key) {
                self.syncing.insert(key);
            } else if self.paused.remove(&key).is_some() {
                self.changed.insert(key);
            }
        }
        let unsynced = self.changed.iter().filter(|key| self.awaits_sync(**key));
        for key in unsynced.copied().collect::<Vec<_>>() {
            self.pause_for_sync(key, now);
        }
    }

    fn awaits_sync(&self, key: Key) -> bool {
        self.followed.get(&key).is_some_and(Followed::awaits_sync)
    }

    fn pause_for_sync(&mut self, key: Key, now: Instant) {
        if self.followed.get(&key).is_some_and(Followed::is_current) {
            self.rest(key, now + SYNC_PAUSE);
            self.syncing.insert(key);
        } else {
            self.give_up(key);
        }
    }

    /// Retention moves the log start of a quiet partition too. The leader must learn that, or it
    /// would send consumers in this rack here for records that are gone.
    fn note_new_starts(&mut self, now: Instant) {
        if self
            .starts_checked_at
            .is_some_and(|it| now < it + START_CHECK_INTERVAL)
        {
            return;
        }
        self.starts_checked_at = Some(now);
        let moved = self.followed.iter().filter(|(key, it)| {
            it.partition.view().local_start().0 != it.told.0 && !self.paused.contains_key(*key)
        });
        self.changed.extend(moved.map(|(key, _)| *key));
    }

    /// Builds the next request, with the current log ends.
    pub(super) fn request(&mut self, now: Instant, partition_bytes_max: i32) -> FetchRequest {
        let due = self.paused.iter().filter(|(_, retry_at)| **retry_at <= now);
        let due: Vec<_> = due.map(|(key, _)| *key).collect();
        for key in due {
            self.paused.remove(&key);
            self.changed.insert(key);
        }
        self.note_new_starts(now);
        let mut topics: Vec<FetchTopic> = Vec::new();
        for key in std::mem::take(&mut self.changed) {
            if self.held.contains_key(&key.0) {
                continue;
            }
            // The request names the partition, so it need not be forgotten.
            self.forgotten.remove(&key);
            let Some(followed) = self.followed.get_mut(&key) else {
                continue;
            };
            let asked = ask(followed, partition_bytes_max);
            // Checked after the offset was read, because another thread may be appending.
            if followed.awaits_sync() {
                self.pause_for_sync(key, now);
                continue;
            }
            followed.told = (asked.log_start_offset, asked.fetch_offset);
            followed.told_epoch = 0 <= asked.last_fetched_epoch;
            match topics.last_mut().filter(|topic| topic.topic_id == key.0) {
                Some(topic) => topic.partitions.push(asked),
                None => topics.push(FetchTopic {
                    topic_id: key.0,
                    partitions: vec![asked],
                    ..Default::default()
                }),
            }
        }
        self.order_released(&mut topics);
        FetchRequest {
            session_id: self.position.id(),
            session_epoch: self.position.epoch(),
            topics,
            forgotten_topics_data: self.forget(),
            ..Default::default()
        }
    }

    /// The leader fills its response in the order of the request, and a topic that had to wait gets
    /// one response a turn. So the partitions that have waited longest come first.
    fn order_released(&mut self, topics: &mut [FetchTopic]) {
        for topic in topics
            .iter_mut()
            .filter(|it| self.released.contains(&it.topic_id))
        {
            let followed = |index| self.followed.get(&(topic.topic_id, index));
            topic
                .partitions
                .sort_by_cached_key(|asked| followed(asked.partition).map(|it| it.changed_at));
        }
        self.released.clear();
    }

    /// Takes the partitions that leave the session, by topic.
    fn forget(&mut self) -> Vec<ForgottenTopic> {
        let mut topics = BTreeMap::<Uuid, Vec<i32>>::new();
        for (topic_id, index) in std::mem::take(&mut self.forgotten) {
            topics.entry(topic_id).or_default().push(index);
        }
        let each = topics
            .into_iter()
            .map(|(topic_id, partitions)| ForgottenTopic {
                topic_id,
                partitions,
                ..Default::default()
            });
        each.collect()
    }
}

fn keys_of(followed: &BTreeMap<Key, Followed>, topic_id: Uuid) -> impl Iterator<Item = Key> {
    let of_topic = followed.range((topic_id, i32::MIN)..=(topic_id, i32::MAX));
    of_topic.map(|(key, _)| *key)
}

fn ask(followed: &Followed, partition_bytes_max: i32) -> FetchPartition {
    let partition = &followed.partition;
    let view = partition.view();
    let end = partition.sound_end();
    FetchPartition {
        partition: partition.index(),
        current_leader_epoch: followed.following.epoch.0,
        fetch_offset: end,
        last_fetched_epoch: LeaderEpoch::to_wire(view.epoch_of_last_record_below(end)),
        log_start_offset: view.local_start().0,
        partition_max_bytes: partition_bytes_max,
        ..Default::default()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::replica::{
        flow::{Flow, WriterKind},
        test_support::TestBroker,
    };

    const PAUSE_MAX: Duration = Duration::from_secs(1);

    /// The content of a request: session epoch, partitions that it names, and partitions that it
    /// forgets.
    fn said(session: &mut FetchSession, now: Instant) -> (i32, i32, Vec<i32>, Vec<i32>) {
        let request = session.request(now, 1);
        let named = request.topics.iter().flat_map(|topic| &topic.partitions);
        let forgotten = request.forgotten_topics_data.iter();
        (
            request.session_id,
            request.session_epoch,
            named.map(|partition| partition.partition).collect(),
            forgotten
                .flat_map(|topic| topic.partitions.clone())
                .collect(),
        )
    }

    #[tokio::test]
    async fn a_request_names_what_is_new_and_forgets_what_has_failed_until_it_is_tried_again() {
        let mut broker = TestBroker::new().await;
        broker.create("t", 2, &[]).await;
        let partitions = [broker.partition("t", 0), broker.partition("t", 1)];
        let mut session = FetchSession::default();
        for (index, partition) in (0..).zip(&partitions) {
            broker.elect("t", index, 2, &[2]);
            let following = partition.following().unwrap();
            session.follow(Arc::clone(partition), following);
        }
        let now = Instant::now();
        assert_eq!(said(&mut session, now), (0, 0, vec![0, 1], vec![]));
        session.answered(7);
        assert_eq!(said(&mut session, now), (7, 1, vec![], vec![]));
        session.answered(7);
        let key = |index| (partitions[0].identity().topic_id, index);
        session.succeeded(key(0), true);
        session.failed(key(1), now, PAUSE_MAX);
        assert_eq!(said(&mut session, now), (7, 2, vec![0], vec![1]));
        session.answered(7);
        assert_eq!(session.pauses_until(now), None);
        let later = session.next_retry().unwrap();
        assert_eq!(said(&mut session, later), (7, 3, vec![1], vec![]));

        // The leader was started again.
        session.failed(key(0), now, PAUSE_MAX);
        session.restart();
        assert_eq!(said(&mut session, now), (7, 0, vec![1], vec![]));
        session.failed(key(1), now, PAUSE_MAX);
        let until = session.pauses_until(now).unwrap();
        assert_eq!((now < until, session.pauses_until(until)), (true, None));
        broker.elect("t", 1, 1, &[1]);
        session.give_up_outdated();
        assert!(session.get(key(1)).is_none() && session.get(key(0)).is_some());
    }

    #[tokio::test]
    async fn a_quiet_partition_is_named_again_when_its_log_start_has_moved() {
        let mut broker = TestBroker::new().await;
        broker.create("t", 1, &[]).await;
        let partition = broker.partition("t", 0);
        broker.elect("t", 0, 2, &[2]);
        let key = (partition.identity().topic_id, 0);
        let mut session = FetchSession::default();
        session.follow(Arc::clone(&partition), partition.following().unwrap());
        let now = Instant::now();
        let named = |session: &mut FetchSession, checks| {
            said(session, now + checks * START_CHECK_INTERVAL).2
        };
        assert_eq!(named(&mut session, 0), [0]);
        assert_eq!(named(&mut session, 1), [0; 0]);
        session.followed.get_mut(&key).unwrap().told.0 = -1;
        assert_eq!(named(&mut session, 2), [0]);
        assert_eq!(named(&mut session, 3), [0; 0]);
    }

    #[tokio::test]
    async fn a_held_topic_is_left_out_and_returns_with_its_neglected_partitions_first() {
        let mut broker = TestBroker::new().await;
        broker.create("heavy", 3, &[]).await;
        broker.create("light", 1, &[]).await;
        let mut session = FetchSession::default();
        let now = Instant::now();
        let mut follow = |session: &mut FetchSession, topic, index| {
            let partition = broker.partition(topic, index);
            broker.elect(topic, index, 2, &[2]);
            session.follow(Arc::clone(&partition), partition.following().unwrap());
            partition.writer(WriterKind::Followers)
        };
        let [heavy, ..] = [0, 1, 2].map(|index| follow(&mut session, "heavy", index));
        assert_eq!(said(&mut session, now).2, [0, 1, 2]);
        session.succeeded((heavy.topic_id, 1), true);
        session.succeeded((heavy.topic_id, 0), true);
        let later = now + PAUSE_MAX;
        session.hold(heavy.topic_id, Flow::new(1).reserve(heavy, 0), later);
        assert_eq!(session.pauses_until(now), Some(later));

        follow(&mut session, "light", 0);
        assert_eq!(session.pauses_until(now), None);
        assert_eq!(said(&mut session, now), (0, 0, vec![0], vec![0, 1, 2]));
        session.release_due(later, |_| Some(PAUSE_MAX));
        assert_eq!(said(&mut session, later), (0, 0, vec![], vec![]));
        session.release_due(later + PAUSE_MAX, |_| None);
        assert_eq!(said(&mut session, later), (0, 0, vec![2, 1, 0], vec![]));
    }

    #[test]
    fn pauses_grow_from_what_an_election_takes_to_what_is_configured() {
        assert_eq!(pause(1, PAUSE_MAX), Duration::from_millis(10));
        assert_eq!(pause(3, PAUSE_MAX), Duration::from_millis(40));
        assert_eq!(pause(100, PAUSE_MAX), PAUSE_MAX);
    }
}
