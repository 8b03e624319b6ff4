//! The two things that a member asks of a session: acknowledge records, and fetch records.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::join_all;
use odradek_coordinator::share_partition::{
    Attempt,
    acquire::{Room, SessionState},
    settle::AcknowledgedRanges,
};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::{
    Queues,
    error::ShareError,
    seat::{Delivery, Seat},
    session::{Isolation, Session},
    waiters::Waiter,
};
use crate::coordinator::share_state::SharePartitionId;

/// The longest wait of a fetch whose member must first settle its records, here or on another
/// broker. The acknowledgements may be queued behind that fetch, and librdkafka asks one broker at
/// a time.
const BUSY_PAUSE: Duration = Duration::from_millis(50);

/// The longest wait for records of other partitions, after an error that the next fetch will
/// meet again. Clients ask again at once, and queue each error before their records.
const ERROR_PAUSE: Duration = Duration::from_millis(500);

/// A result for each partition.
pub(crate) type Results<T> = BTreeMap<SharePartitionId, Result<T, ShareError>>;

/// The limits of one fetch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wanted {
    pub(crate) room: Room,
    pub(crate) bytes_min: u32,
    pub(crate) deadline: Instant,
}

/// The places of a fetch among the waiters of its share partitions.
struct Waiting {
    waiter: Arc<Waiter>,
    seats: Vec<(SharePartitionId, Arc<Seat>)>,
}

impl Queues {
    /// Applies the verdicts of all partitions, and waits until they are stored.
    pub(crate) async fn acknowledge(
        &self,
        session: &Session,
        verdicts: Results<AcknowledgedRanges>,
    ) -> Results<()> {
        let deadline = Instant::now() + self.parts.config().share_groups.write_timeout;
        let each = verdicts.into_iter().map(|(id, verdicts)| async move {
            let stored = async {
                let verdicts = verdicts?;
                let replicas = &self.parts.replicas;
                replicas.partition_by_id(id.topic_id, id.partition)?;
                let seat = session.seat(id).ok_or(ShareError::NotHeld)?;
                seat.acknowledge(&verdicts).await
            };
            let stored = timeout_at(deadline, stored).await;
            (id, stored.unwrap_or(Err(ShareError::NotStored)))
        });
        join_all(each).await.into_iter().collect()
    }

    /// Waits until a partition has records or an error, and returns those partitions. Drop the
    /// future only together with the session's connection, which releases the records.
    pub(crate) async fn fetch(
        &self,
        session: &Arc<Session>,
        wanted: Wanted,
        may_read: impl Fn(SharePartitionId) -> Result<(), ShareError>,
    ) -> Results<Delivery> {
        let Wanted {
            room,
            bytes_min,
            mut deadline,
        } = wanted;
        let ids = session.fetched();
        let mut results = Results::new();
        let waiter = Arc::new(Waiter {
            may_decline: 1 < bytes_min,
            ..Waiter::default()
        });
        let mut waiting = Waiting {
            waiter,
            seats: Vec::new(),
        };
        let mut checked_index = None;
        while !session.ended.is_cancelled() {
            // The rights may have changed during the wait.
            let index = self.parts.metadata.image().applied_index;
            if checked_index.replace(index) != Some(index) || waiting.has_ended_queue() {
                waiting.leave();
                for &id in &ids {
                    if results.contains_key(&id) {
                        continue;
                    }
                    match may_read(id).and_then(|()| self.seat(session, id)) {
                        Ok(seat) => {
                            seat.queue.waiters.add(&waiting.waiter);
                            waiting.seats.push((id, seat));
                        }
                        Err(error) => drop(results.insert(id, Err(error))),
                    }
                }
            }
            let mut room = self.room_for(session, room);
            let was_open = !room.is_full();
            let is_last = deadline <= Instant::now() || has_news(&results) || ids.is_empty();
            if is_last || waiting.has_bytes(bytes_min) {
                for (id, seat) in &waiting.seats {
                    if results.contains_key(id) {
                        continue;
                    }
                    let found = seat.acquire(&mut room).await;
                    if !found.as_ref().is_ok_and(|it| it.acquired.is_empty()) {
                        *session.last_served.lock() = Some(*id);
                        results.insert(*id, found);
                    }
                }
                if was_open {
                    self.update_isolation(session, room.is_full() && !has_news(&results));
                }
            }
            if is_last || has_news(&results) {
                break;
            }
            if !results.is_empty() {
                deadline = deadline.min(Instant::now() + ERROR_PAUSE);
            }
            if room.is_full() {
                waiting.leave();
                sleep_until(deadline.min(Instant::now() + BUSY_PAUSE)).await;
                if session.attempt().is_some() || self.is_paused(session) {
                    break;
                }
                checked_index = None;
                continue;
            }
            let news = timeout_at(deadline, waiting.waiter.bell.notified());
            session.ended.run_until_cancelled(news).await;
        }
        results
    }

    /// Limits a response by the records that the member holds, here and on other brokers.
    fn room_for(&self, session: &Session, mut room: Room) -> Room {
        match session.attempt() {
            Some(Attempt::Last) => room.records = 0,
            _ if self.is_paused(session) => room.records = 0,
            None if self.is_isolated(session) => room.session = SessionState::Idle,
            _ => room.session = SessionState::Busy,
        }
        room
    }

    /// `is_blocked` says that a last attempt is next, and the session may not have it yet.
    fn update_isolation(&self, session: &Arc<Session>, is_blocked: bool) {
        if is_blocked && !self.is_isolated(session) {
            self.isolate(session);
        } else if !is_blocked && session.attempt() != Some(Attempt::Last) {
            session.advance(&Isolation::ACTIVE, Isolation::Ending);
        }
    }

    /// The session's seat in a partition. A seat in a share partition that has ended is replaced.
    fn seat(&self, session: &Session, id: SharePartitionId) -> Result<Arc<Seat>, ShareError> {
        let mut entries = session.entries.lock();
        // Only a request of the same member on another connection can have removed the entry.
        let place = &mut entries.get_mut(&id).ok_or(ShareError::Fenced)?.seat;
        let seat = match place.take().map(|it| it.queue.check().map(|_| it)) {
            Some(Ok(seat)) => seat,
            Some(Err(error @ (ShareError::NoState | ShareError::Unreadable))) => return Err(error),
            Some(Err(_)) | None => Arc::new(self.new_seat(&session.member.group, id)?),
        };
        Ok(Arc::clone(place.insert(seat)))
    }
}

/// Whether there are records, or an error that makes the client do something else.
fn has_news(results: &Results<Delivery>) -> bool {
    let lasts = |it: &_| matches!(it, Err(ShareError::TopicDenied | ShareError::Unreadable));
    !results.values().all(lasts)
}

impl Waiting {
    fn has_bytes(&self, bytes_min: u32) -> bool {
        let bytes = self.seats.iter().map(|(_, it)| it.available_bytes());
        !self.waiter.may_decline || bytes_min <= bytes.fold(0, u32::saturating_add)
    }

    fn has_ended_queue(&self) -> bool {
        self.seats.iter().any(|(_, it)| it.queue.check().is_err())
    }

    fn leave(&mut self) {
        for (_, seat) in self.seats.drain(..) {
            seat.queue.waiters.remove(&self.waiter);
            seat.queue.offer();
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.leave();
    }
}
