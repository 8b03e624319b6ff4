//! Share sessions: the partitions that a member reads from this broker, and its seats in them.
//!
//! A session ends when the member closes or replaces it, or when the connection that opened it
//! ends. Its seats are dropped then, which releases its records.

use std::{
    collections::{BTreeMap, btree_map},
    sync::{Arc, Weak},
};

use odradek_coordinator::share_partition::Attempt;
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{error::ShareError, seat::Seat};
use crate::coordinator::share_state::SharePartitionId;

/// The most partitions in all sessions together.
const PARTITIONS_MAX: usize = 200_000;

/// The session epochs of the first and the last request.
pub(crate) const OPEN: i32 = 0;
pub(crate) const CLOSE: i32 = -1;

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub(crate) group: Arc<str>,
    /// Member ids are no secret, so each user has its own sessions.
    pub(crate) user: String,
    pub(crate) id: String,
}

/// All sessions of this broker.
#[derive(Debug)]
pub(crate) struct Sessions {
    count_max: usize,
    partition_permits: Arc<Semaphore>,
    by_member: Mutex<BTreeMap<Member, Open>>,
}

#[derive(Debug)]
struct Open {
    connection: u64,
    next_epoch: i32,
    session: Arc<Session>,
}

/// See the module's documentation. A running request keeps its session in memory.
#[derive(Debug)]
pub(crate) struct Session {
    pub(super) group: Arc<str>,
    pub(super) entries: Mutex<BTreeMap<SharePartitionId, Entry>>,
    /// The partition that last delivered records. The next fetch begins after it.
    pub(super) last_served: Mutex<Option<SharePartitionId>>,
    pub(super) opened_at: Instant,
    pub(super) ended: CancellationToken,
    partition_permits: Arc<Semaphore>,
}

/// A partition in a session.
#[derive(Debug)]
pub(super) struct Entry {
    /// False if the member no longer reads the partition, but may still acknowledge records.
    pub(super) is_fetched: bool,
    pub(super) seat: Option<Arc<Seat>>,
    _permit: OwnedSemaphorePermit,
}

/// Belongs to a connection, and ends the sessions of that connection when it is dropped.
#[derive(Debug)]
pub(crate) struct SessionOwner {
    sessions: Weak<Sessions>,
    connection: u64,
}

impl Sessions {
    pub(super) fn new(count_max: usize) -> Arc<Self> {
        let partition_permits = Arc::new(Semaphore::new(PARTITIONS_MAX));
        Arc::new(Self {
            count_max,
            partition_permits,
            by_member: Mutex::default(),
        })
    }

    /// Call this at most once for each connection.
    pub(crate) fn owner(self: &Arc<Self>, connection: u64) -> SessionOwner {
        SessionOwner {
            sessions: Arc::downgrade(self),
            connection,
        }
    }

    /// Opens a session, which replaces the member's earlier one.
    pub(crate) fn open(
        &self,
        member: &Member,
        owner: &SessionOwner,
    ) -> Result<Arc<Session>, ShareError> {
        let mut all = self.by_member.lock();
        if self.count_max <= all.len() && !all.contains_key(member) {
            return Err(ShareError::SessionLimit);
        }
        let session = Arc::new(Session {
            group: Arc::clone(&member.group),
            entries: Mutex::default(),
            last_served: Mutex::default(),
            opened_at: Instant::now(),
            ended: CancellationToken::new(),
            partition_permits: Arc::clone(&self.partition_permits),
        });
        let open = Open {
            connection: owner.connection,
            next_epoch: 1,
            session: Arc::clone(&session),
        };
        all.insert(member.clone(), open);
        Ok(session)
    }

    /// The session for a later request. After [`CLOSE`], the caller has the last reference.
    pub(crate) fn resume(&self, member: &Member, epoch: i32) -> Result<Arc<Session>, ShareError> {
        if epoch == OPEN {
            return Err(ShareError::SessionEpoch);
        }
        let mut all = self.by_member.lock();
        let open = all.get_mut(member).ok_or(ShareError::NoSession)?;
        let session = Arc::clone(&open.session);
        match epoch {
            CLOSE => drop(all.remove(member)),
            _ if epoch == open.next_epoch => open.next_epoch = epoch.checked_add(1).unwrap_or(1),
            _ => return Err(ShareError::SessionEpoch),
        }
        Ok(session)
    }

    pub(super) fn count(&self) -> usize {
        self.by_member.lock().len()
    }
}

impl Session {
    /// Adds partitions, and then removes partitions.
    pub(crate) fn update(
        &self,
        added: impl Iterator<Item = SharePartitionId>,
        forgotten: impl Iterator<Item = SharePartitionId>,
    ) -> Result<(), ShareError> {
        let mut entries = self.entries.lock();
        entries.retain(|_, it| it.is_fetched || it.attempt().is_some());
        for id in added {
            match entries.entry(id) {
                btree_map::Entry::Occupied(known) => known.into_mut().is_fetched = true,
                btree_map::Entry::Vacant(place) => {
                    let permit = Arc::clone(&self.partition_permits).try_acquire_owned();
                    let permit = permit.map_err(|_| ShareError::SessionLimit)?;
                    place.insert(Entry {
                        is_fetched: true,
                        seat: None,
                        _permit: permit,
                    });
                }
            }
        }
        for id in forgotten {
            entries.entry(id).and_modify(|it| it.is_fetched = false);
        }
        Ok(())
    }

    /// `None` until the partition is fetched.
    pub(super) fn seat(&self, id: SharePartitionId) -> Option<Arc<Seat>> {
        self.entries.lock().get(&id)?.seat.clone()
    }

    /// `None` if the session holds no record in any partition.
    pub(super) fn attempt(&self) -> Option<Attempt> {
        self.entries
            .lock()
            .values()
            .filter_map(Entry::attempt)
            .max()
    }

    /// The partitions to read, in an order in which each gets its turn.
    pub(super) fn fetched(&self) -> Vec<SharePartitionId> {
        let (last, entries) = (*self.last_served.lock(), self.entries.lock());
        let fetched = entries.iter().filter(|(_, entry)| entry.is_fetched);
        let mut ids: Vec<_> = fetched.map(|(id, _)| *id).collect();
        let served = ids.partition_point(|id| Some(*id) <= last);
        ids.rotate_left(served);
        ids
    }
}

impl Entry {
    fn attempt(&self) -> Option<Attempt> {
        self.seat.as_ref()?.attempt()
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.session.ended.cancel();
    }
}

impl Drop for SessionOwner {
    fn drop(&mut self) {
        if let Some(sessions) = self.sessions.upgrade() {
            sessions
                .by_member
                .lock()
                .retain(|_, it| it.connection != self.connection);
        }
    }
}
