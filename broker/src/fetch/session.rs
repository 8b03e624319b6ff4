//! Incremental fetch sessions (KIP-227): the broker remembers a client's partitions, so that
//! requests and responses contain only the changes.
//!
//! **Invariants:** a session's epoch counts its requests, 1, 2, …, `i32::MAX`, 1, …; a request with
//! any other epoch changes nothing. A session's lock is never taken while the cache's lock is held.
//! All sessions together stay within their share of the memory budget, whatever clients request.
//!
//! A follower always gets a session. The limits on slots and partitions apply only to clients,
//! because the cluster decides the number of followers and their partitions. A follower can end the
//! wait of its own fetches ([`SessionCache::hurry`]) to add partitions.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering},
    },
};

use odradek_protocol::{BrokerId, ErrorCode};
use parking_lot::Mutex;

use super::{interest::Interest, scratch::Scratch, subscription::Subscription};
use crate::{diagnostics::gauge::Gauge, machine::random::Random};

/// When the cache is full, a session that was idle for this long may be evicted for a new one.
/// Kafka's `min.incremental.fetch.session.eviction.ms`.
const EVICTION_IDLE_MS_MIN: i64 = 120_000;

/// The memory for one partition of a session.
const PARTITION_BYTES: usize = 600;

/// In a request: "no session", or with an id "end this session and answer in full".
pub(crate) const FINAL_EPOCH: i32 = -1;
/// In a request: "start a session". With an id, the new session replaces that one.
pub(crate) const INITIAL_EPOCH: i32 = 0;

/// One session, or the temporary state of a sessionless fetch, which has id 0.
#[derive(Debug)]
pub(crate) struct Session {
    /// Positive for a session.
    pub(crate) id: i32,
    pub(crate) interest: Arc<Interest>,
    pub(crate) subscription: Mutex<Subscription>,
    /// Empty while a fetch uses it.
    pub(super) scratch: Mutex<Scratch>,
    /// Whether its requests name topics by id; a session never mixes the two (KIP-516).
    by_topic_id: bool,
    /// The follower that owns the session. `None` for a client.
    follower: Option<BrokerId>,
    /// The waiting fetch, or else the next one, must be answered at once.
    hurried: AtomicBool,
    next_epoch: Mutex<i32>,
    used_ms: AtomicI64,
    /// The session's partition count, as the cache knows it. Changed only under the cache's lock.
    partitions: AtomicUsize,
}

impl Session {
    fn new(id: i32, by_topic_id: bool, follower: Option<BrokerId>, now_ms: i64) -> Self {
        let interest = Arc::new(Interest::new(follower.is_some()));
        Self {
            id,
            subscription: Mutex::new(Subscription::new(Arc::clone(&interest))),
            interest,
            scratch: Mutex::default(),
            by_topic_id,
            follower,
            hurried: AtomicBool::new(false),
            next_epoch: Mutex::new(1),
            used_ms: AtomicI64::new(now_ms),
            partitions: AtomicUsize::new(0),
        }
    }

    fn is_unused(&self, now_ms: i64) -> bool {
        EVICTION_IDLE_MS_MIN <= now_ms - self.used_ms.load(Ordering::Relaxed)
    }

    /// Whether the follower wants the response now, even if it is empty. Resets the flag.
    pub(crate) fn take_hurry(&self) -> bool {
        self.hurried.swap(false, Ordering::AcqRel)
    }

    /// Accepts the request with this epoch, once.
    fn advance(&self, epoch: i32) -> Result<(), ErrorCode> {
        let mut next = self.next_epoch.lock();
        if *next != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        *next = if epoch == i32::MAX { 1 } else { epoch + 1 };
        Ok(())
    }
}

/// The sessions of this broker, at most `max.incremental.fetch.session.cache.slots`.
#[derive(Debug)]
pub(crate) struct SessionCache {
    sessions: Mutex<Sessions>,
    slots: usize,
    partitions_max: usize,
    random: Random,
    /// The number of fetches that wait for records, with or without a session.
    waiting: AtomicUsize,
}

#[derive(Debug, Default)]
struct Sessions {
    by_id: BTreeMap<i32, Arc<Session>>,
    /// The total number of partitions in the sessions.
    partitions: usize,
}

impl Sessions {
    /// Drop the result after releasing the cache's lock: dropping a session locks its partitions.
    fn remove(&mut self, id: i32) -> Option<Arc<Session>> {
        let removed = self.by_id.remove(&id)?;
        self.partitions -= removed.partitions.load(Ordering::Relaxed);
        Some(removed)
    }

    fn clients(&self) -> usize {
        let sessions = self.by_id.values();
        sessions
            .filter(|session| session.follower.is_none())
            .count()
    }

    /// Evicts the least recently used client session, if it has been idle long enough.
    fn remove_unused(&mut self, now_ms: i64) -> Option<Arc<Session>> {
        let sessions = self.by_id.values();
        let of_clients = sessions.filter(|session| session.follower.is_none());
        let oldest = of_clients.min_by_key(|it| (it.used_ms.load(Ordering::Relaxed), it.id))?;
        let id = oldest.is_unused(now_ms).then_some(oldest.id)?;
        self.remove(id)
    }

    /// Removes idle follower sessions: their followers have started new ones, or are gone.
    fn remove_lost_followers(&mut self, now_ms: i64) -> Vec<Arc<Session>> {
        let sessions = self.by_id.values();
        let lost = sessions.filter(|it| it.follower.is_some() && it.is_unused(now_ms));
        let lost: Vec<_> = lost.map(|session| session.id).collect();
        lost.into_iter().filter_map(|id| self.remove(id)).collect()
    }
}

/// Counts a fetch as waiting until it is dropped, which includes cancellation.
#[derive(Debug)]
pub(crate) struct Waiting<'a> {
    count: &'a AtomicUsize,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The session that a request names; 0 for none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SessionId(pub(crate) i32);

impl SessionCache {
    /// An empty cache of at most `slots` sessions; with 0 every fetch is sessionless. `random`
    /// draws their ids.
    pub(crate) fn new(slots: usize, random: Random) -> Self {
        Self {
            sessions: Mutex::default(),
            slots,
            partitions_max: usize::MAX,
            random,
            waiting: AtomicUsize::new(0),
        }
    }

    /// Limits the memory of the clients' sessions. A session that would exceed it is closed. Its
    /// client then sends full fetch requests, which are still served.
    pub(crate) fn within(self, bytes_max: usize) -> Self {
        Self {
            partitions_max: bytes_max / PARTITION_BYTES,
            ..self
        }
    }

    /// The number of sessions.
    fn len(&self) -> usize {
        self.sessions.lock().by_id.len()
    }

    /// Counts a fetch that begins to wait.
    pub(crate) fn wait(&self) -> Waiting<'_> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        Waiting {
            count: &self.waiting,
        }
    }

    /// The values for `/metrics`.
    pub(crate) fn gauges(&self) -> [Gauge; 2] {
        [
            Gauge {
                name: "kafka_server_fetchsessioncache_numincrementalfetchsessions",
                help: "Fetch sessions in the cache",
                value: self.len() as u64,
            },
            Gauge {
                name: "odradek_fetches_waiting",
                help: "Fetches that wait for records",
                value: self.waiting.load(Ordering::Relaxed) as u64,
            },
        ]
    }

    /// Finds, starts or ends a session as the request's id and epoch say.
    ///
    /// Errors: `FETCH_SESSION_ID_NOT_FOUND`, `INVALID_FETCH_SESSION_EPOCH`,
    /// `FETCH_SESSION_TOPIC_ID_ERROR`; the client then starts a new session by itself.
    pub(crate) fn open(
        &self,
        SessionId(id): SessionId,
        epoch: i32,
        by_topic_id: bool,
        follower: Option<BrokerId>,
        now_ms: i64,
    ) -> Result<Arc<Session>, ErrorCode> {
        if epoch == FINAL_EPOCH || epoch == INITIAL_EPOCH {
            if id != 0 {
                self.remove(id);
            }
            let session = if epoch == INITIAL_EPOCH {
                self.start(by_topic_id, follower, now_ms)
            } else {
                None
            };
            let session =
                session.unwrap_or_else(|| Session::new(0, by_topic_id, follower, now_ms).into());
            return Ok(session);
        }
        let session = self.sessions.lock().by_id.get(&id).cloned();
        let session = session
            .filter(|session| session.follower == follower)
            .ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if session.by_topic_id != by_topic_id {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.advance(epoch)?;
        session.used_ms.store(now_ms, Ordering::Relaxed);
        Ok(session)
    }

    /// Updates a session's partition count. If the total would exceed the limit, closes the session
    /// and returns false: the response must not contain its id.
    pub(crate) fn keep(&self, session: &Session, partitions: usize) -> bool {
        if session.follower.is_some() || session.partitions.load(Ordering::Relaxed) == partitions {
            return true;
        }
        let mut sessions = self.sessions.lock();
        if !sessions.by_id.contains_key(&session.id) {
            // The session was closed meanwhile, or the fetch is sessionless.
            return true;
        }
        let before = session.partitions.load(Ordering::Relaxed);
        let after = sessions.partitions - before + partitions;
        let removed = if self.partitions_max < after {
            sessions.remove(session.id)
        } else {
            sessions.partitions = after;
            session.partitions.store(partitions, Ordering::Relaxed);
            None
        };
        drop(sessions);
        removed.is_none()
    }

    /// Makes a follower's waiting fetches return at once. If none is waiting, the next ones do.
    pub(crate) fn hurry(&self, follower: BrokerId) {
        let sessions = self.sessions.lock();
        let all = sessions.by_id.values();
        for session in all.filter(|session| session.follower == Some(follower)) {
            session.hurried.store(true, Ordering::Release);
            session.interest.ring();
        }
    }

    fn remove(&self, id: i32) {
        let removed = self.sessions.lock().remove(id);
        drop(removed);
    }

    /// Creates a session. `None` for a client if the cache is full and no session can be evicted.
    fn start(
        &self,
        by_topic_id: bool,
        follower: Option<BrokerId>,
        now_ms: i64,
    ) -> Option<Arc<Session>> {
        let mut sessions = self.sessions.lock();
        let removed = match follower {
            Some(_) => sessions.remove_lost_followers(now_ms),
            None if self.slots <= sessions.clients() => vec![sessions.remove_unused(now_ms)?],
            None => Vec::new(),
        };
        let id = unused_id(&sessions.by_id, &self.random);
        let session = Arc::new(Session::new(id, by_topic_id, follower, now_ms));
        sessions.by_id.insert(id, Arc::clone(&session));
        drop(sessions);
        drop(removed);
        Some(session)
    }
}

/// A random positive id that no session has.
fn unused_id(sessions: &BTreeMap<i32, Arc<Session>>, random: &Random) -> i32 {
    loop {
        let id = (random.uuid().as_u128() & 0x7fff_ffff) as i32;
        if id != 0 && !sessions.contains_key(&id) {
            return id;
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn started(cache: &SessionCache, now_ms: i64) -> i32 {
        cache
            .open(SessionId(0), INITIAL_EPOCH, true, None, now_ms)
            .unwrap()
            .id
    }

    #[test]
    fn a_session_takes_its_epochs_one_after_the_other() {
        let cache = SessionCache::new(10, Random::System);
        let id = started(&cache, 0);
        assert!(0 < id);
        assert_eq!(cache.open(SessionId(id), 1, true, None, 0).unwrap().id, id);
        assert_eq!(
            cache.open(SessionId(id), 1, true, None, 0).err(),
            Some(ErrorCode::InvalidFetchSessionEpoch)
        );
        assert!(cache.open(SessionId(id), 2, true, None, 0).is_ok());
    }

    #[test]
    fn the_epoch_wraps_to_one() {
        let session = Session::new(1, true, None, 0);
        *session.next_epoch.lock() = i32::MAX;
        session.advance(i32::MAX).unwrap();
        assert_eq!(session.advance(1), Ok(()));
    }

    #[test]
    fn an_unknown_session_and_a_change_between_names_and_ids_are_errors() {
        let cache = SessionCache::new(10, Random::System);
        let id = started(&cache, 0);
        assert_eq!(
            cache.open(SessionId(id ^ 1), 1, true, None, 0).err(),
            Some(ErrorCode::FetchSessionIdNotFound)
        );
        assert_eq!(
            cache.open(SessionId(id), 1, false, None, 0).err(),
            Some(ErrorCode::FetchSessionTopicIdError)
        );
    }

    #[test]
    fn the_final_epoch_ends_a_session_and_the_initial_one_replaces_it() {
        let cache = SessionCache::new(10, Random::System);
        let first = started(&cache, 0);
        let second = cache
            .open(SessionId(first), INITIAL_EPOCH, true, None, 0)
            .unwrap()
            .id;
        assert_eq!(
            cache.open(SessionId(first), 1, true, None, 0).err(),
            Some(ErrorCode::FetchSessionIdNotFound)
        );
        let last = cache
            .open(SessionId(second), FINAL_EPOCH, true, None, 0)
            .unwrap();
        assert_eq!((last.id, cache.len()), (0, 0));
    }

    #[test]
    fn a_full_cache_gives_up_only_sessions_that_nobody_uses() {
        let cache = SessionCache::new(1, Random::System);
        let first = started(&cache, 0);
        assert_eq!(started(&cache, EVICTION_IDLE_MS_MIN - 1), 0);
        cache.open(SessionId(first), 1, true, None, 10).unwrap();
        assert_eq!(started(&cache, EVICTION_IDLE_MS_MIN), 0);
        assert!(0 < started(&cache, EVICTION_IDLE_MS_MIN + 10));
        assert_eq!(cache.len(), 1);
    }

    #[test]
    fn clients_never_evict_the_session_of_a_follower() {
        let cache = SessionCache::new(1, Random::System);
        started(&cache, 0);
        let follower = Some(BrokerId(2));
        let opened = cache
            .open(SessionId(0), INITIAL_EPOCH, true, follower, 0)
            .unwrap();
        let late = 3 * EVICTION_IDLE_MS_MIN;
        assert!(0 < started(&cache, EVICTION_IDLE_MS_MIN) && 0 < started(&cache, late));
        assert!(
            cache
                .open(SessionId(opened.id), 1, true, follower, late)
                .is_ok()
        );
    }

    #[test]
    fn sessions_that_follow_too_much_together_are_ended_one_by_one() {
        const PARTITIONS_MAX: usize = 1000;
        let cache = SessionCache::new(10, Random::System).within(PARTITIONS_MAX * PARTITION_BYTES);
        let open = || {
            cache
                .open(SessionId(0), INITIAL_EPOCH, true, None, 0)
                .unwrap()
        };
        let first = open();
        let second = open();
        assert!(cache.keep(&first, PARTITIONS_MAX - 10));
        assert!(cache.keep(&second, 10));
        assert!(!cache.keep(&second, 11));
        assert!(cache.open(SessionId(second.id), 1, true, None, 0).is_err());
        assert!(cache.keep(&first, PARTITIONS_MAX));
        cache
            .open(SessionId(first.id), FINAL_EPOCH, true, None, 0)
            .unwrap();
        assert!(cache.keep(&open(), PARTITIONS_MAX));
    }
}
