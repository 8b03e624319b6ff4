//! Keeps the records of other brokers away from a member while it has a last attempt.
//!
//! A crash fails all records of a member. So the broker with the last attempt first has every
//! broker [pause](super::pauses) that member, and waits until the member holds no record there. It
//! asks them in the order of their ids, so that two such brokers cannot wait for each other.
//!
//! **Invariant:** a broker that is fenced, silent or too old to know pauses holds up no share
//! partition.

use std::{sync::Arc, time::Duration};

use odradek_coordinator::share_partition::Attempt;
use odradek_protocol::{BrokerId, messages::share_fetch::ShareFetchRequest};
use tokio::time::{Instant, timeout};

use super::{
    Queues,
    parts::{Lane, Parts},
    pauses::{MemberName, Paused},
    session::{Isolation, Member, PAUSE, Session},
};

/// A pause ends after this time, unless it is renewed.
const LEASE: Duration = Duration::from_secs(5);
const RENEW_INTERVAL: Duration = Duration::from_millis(500);
/// The first wait before the brokers are asked again. It doubles up to [`RENEW_INTERVAL`].
const RETRY_INTERVAL: Duration = Duration::from_millis(10);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
/// An isolation ends if the member does not fetch its last attempt for this long.
const UNUSED_MAX: Duration = Duration::from_secs(10);

impl Queues {
    /// Answers another broker that isolates a member.
    pub(crate) fn pause(&self, member: MemberName, owner: BrokerId, lease: Duration) -> Paused {
        let is_busy = self.sessions.is_busy(&member);
        self.parts
            .pauses
            .pause(member, owner, lease.min(LEASE), is_busy)
    }

    /// Whether another broker isolates the member of this session.
    pub(super) fn is_paused(&self, session: &Session) -> bool {
        let owner = self.parts.pauses.owner(&session.member.name());
        owner.is_some_and(|it| it != self.parts.config().node_id)
    }

    /// Whether no other broker gives records to the member of this session.
    pub(super) fn is_isolated(&self, session: &Session) -> bool {
        *session.isolation.borrow() == Isolation::Complete
            || self.parts.metadata.image().brokers.len() <= 1
    }

    /// Begins to isolate the member, unless that is in progress.
    pub(super) fn isolate(&self, session: &Arc<Session>) {
        if session.advance(&[Isolation::Off], Isolation::Pending) {
            let isolating = run(Arc::clone(&self.parts), Arc::clone(session));
            let stop = self.tasks.stop.clone();
            self.tasks
                .tracker
                .spawn(stop.run_until_cancelled_owned(isolating));
        }
    }
}

async fn run(parts: Arc<Parts>, session: Arc<Session>) {
    let member = session.member.clone();
    let mut state = session.isolation.subscribe();
    tokio::select! {
        biased; // The end first.
        () = session.ended.cancelled() => {}
        _ = state.wait_for(|it| *it == Isolation::Ending) => {}
        () = maintain(&parts, &session) => {}
    }
    let isolation = session.isolation.clone();
    isolation.send_replace(Isolation::Ending);
    // An ended session releases its records when it is dropped.
    drop(session);
    pause_everywhere(&parts, &member, Duration::ZERO).await;
    isolation.send_replace(Isolation::Off);
}

/// Completes the isolation, and renews it while it is in use.
async fn maintain(parts: &Parts, session: &Session) {
    let mut was_idle = false;
    let mut interval = RETRY_INTERVAL;
    let mut used_at = Instant::now();
    while used_at.elapsed() < UNUSED_MAX {
        let is_idle = pause_everywhere(parts, &session.member, LEASE).await;
        // One answer is not enough, because a fetch may be acquiring records at that moment.
        let (state, wait) = match (was_idle, is_idle) {
            (true, true) => (Isolation::Complete, RENEW_INTERVAL),
            (false, true) => (Isolation::Pending, RETRY_INTERVAL),
            (_, false) => (Isolation::Pending, interval),
        };
        session.advance(&Isolation::ACTIVE, state);
        was_idle = is_idle;
        interval = RENEW_INTERVAL.min(2 * interval);
        tokio::time::sleep(wait).await;
        if !is_idle || session.attempt() == Some(Attempt::Last) {
            used_at = Instant::now();
        }
    }
}

/// Returns whether the member is paused for this broker, and holds no record of another one.
async fn pause_everywhere(parts: &Parts, member: &Member, lease: Duration) -> bool {
    let image = parts.metadata.image();
    let me = parts.config().node_id;
    let mut is_idle = true;
    for (&id, _) in image.brokers.iter().filter(|(_, it)| !it.fenced) {
        let paused = if id == me {
            parts.pauses.pause(member.name(), me, lease, false)
        } else {
            let answer = timeout(ANSWER_TIME_MAX, ask(parts, id, member, lease)).await;
            answer.ok().flatten().unwrap_or(Paused::Idle)
        };
        match paused {
            Paused::Idle => {}
            Paused::ForAnotherBroker if !lease.is_zero() => return false,
            Paused::Busy | Paused::ForAnotherBroker => is_idle = false,
        }
    }
    is_idle
}

async fn ask(parts: &Parts, broker: BrokerId, member: &Member, lease: Duration) -> Option<Paused> {
    let request = ShareFetchRequest {
        group_id: Some(member.group.to_string()),
        member_id: Some(member.id.clone()),
        share_session_epoch: PAUSE,
        max_wait_ms: lease.as_millis() as i32,
        ..Default::default()
    };
    let connection = parts.peers.to(broker, Lane::Pauses).await.ok()?;
    let response = connection.call(&request).await.ok()?;
    Some(Paused::from_code(response.error_code))
}
