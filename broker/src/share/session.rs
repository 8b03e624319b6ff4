//! Share sessions: the partitions that a member reads from this broker, and its seats in them.
//!
//! A session ends when the member closes or replaces it, or when the connection that opened it
//! ends. Its seats are dropped then, which releases its records.

use std::{
    collections::{BTreeMap, VecDeque, btree_map},
    sync::{Arc, Weak},
    time::Duration,
};

use odradek_coordinator::share_partition::Attempt;
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{error::ShareError, pauses::MemberName, seat::Seat};
use crate::coordinator::share_state::SharePartitionId;

/// The most partitions in all sessions together.
const PARTITIONS_MAX: usize = 200_000;

/// A member that has left this broker is probably leaving the others too. For this long, a fetch
/// that still waits there must get no last attempt.
const CLOSING_TIME: Duration = Duration::from_secs(2);

/// The session epochs of the first and the last request.
pub(crate) const OPEN: i32 = 0;
pub(crate) const CLOSE: i32 = -1;
/// In place of a session epoch: another broker asks to pause the member.
pub(crate) const PAUSE: i32 = i32::MIN;

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub(crate) group: Arc<str>,
    pub(crate) id: String,
    /// Member ids are no secret, so each user has its own sessions.
    pub(crate) user: String,
}

impl Member {
    pub(super) fn name(&self) -> MemberName {
        (Arc::clone(&self.group), self.id.clone())
    }
}

/// How far the other brokers have paused a member, for a last attempt of this broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Isolation {
    Off,
    Pending,
    Complete,
    Ending,
}

impl Isolation {
    pub(super) const ACTIVE: [Self; 2] = [Self::Pending, Self::Complete];
}

/// All sessions of this broker.
#[derive(Debug)]
pub(crate) struct Sessions {
    count_max: usize,
    partition_permits: Arc<Semaphore>,
    by_member: Mutex<BTreeMap<Member, Open>>,
    /// The members that have left recently, the oldest first.
    left: Mutex<VecDeque<(MemberName, Instant)>>,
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
    pub(super) member: Member,
    pub(super) entries: Mutex<BTreeMap<SharePartitionId, Entry>>,
    /// The partition that last delivered records. The next fetch begins after it.
    pub(super) last_served: Mutex<Option<SharePartitionId>>,
    pub(super) isolation: watch::Sender<Isolation>,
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
            left: Mutex::default(),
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
            member: member.clone(),
            entries: Mutex::default(),
            last_served: Mutex::default(),
            isolation: watch::Sender::new(Isolation::Off),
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
            CLOSE => {
                self.note_left(member);
                all.remove(member);
            }
            _ if epoch == open.next_epoch => open.next_epoch = epoch.checked_add(1).unwrap_or(1),
            _ => return Err(ShareError::SessionEpoch),
        }
        Ok(session)
    }

    fn note_left(&self, member: &Member) {
        let mut left = self.left.lock();
        if self.count_max <= left.len() {
            left.pop_front();
        }
        left.push_back((member.name(), Instant::now()));
    }

    /// Whether a member of this name, as any user, holds records or has just left.
    pub(super) fn is_busy(&self, name: &MemberName) -> bool {
        let (group, id) = name.clone();
        let user = String::new();
        let all = self.by_member.lock();
        let left = self.left.lock();
        let mut own = all
            .range(Member { group, id, user }..)
            .take_while(|(member, _)| member.name() == *name);
        let mut recent = left
            .iter()
            .rev()
            .take_while(|(_, at)| at.elapsed() < CLOSING_TIME);
        own.any(|(_, open)| open.session.attempt().is_some()) || recent.any(|(it, _)| it == name)
    }

    pub(super) fn count(&self) -> usize {
        self.by_member.lock().len()
    }
}

impl Session {
    /// Changes the isolation if it is one of `from`, and returns whether it was.
    pub(super) fn advance(&self, from: &[Isolation], to: Isolation) -> bool {
        self.isolation.send_if_modified(|state| {
            let applies = from.contains(state);
            if applies {
                *state = to;
            }
            applies
        })
    }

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
        let last = *self.last_served.lock();
        let entries = self.entries.lock();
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
            let mut all = sessions.by_member.lock();
            for (member, _) in all.extract_if(.., |_, it| it.connection == self.connection) {
                sessions.note_left(&member);
            }
        }
    }
}
