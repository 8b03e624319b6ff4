//! Keeps one connection for each broker and purpose. It is opened when it is first needed.
//!
//! **Invariants:**
//! - If a connection fails, the next attempt comes only after a pause, for all callers.
//! - A caller that expects a certain broker gets only a connection that was opened for that broker.

use std::{collections::HashMap, sync::Arc, time::Duration};

use odradek_connection::{Address, ConnectError, Connection, ConnectionOptions, Expected, Lost};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::backoff::Backoff;

/// How long a broker with an overdue response is asked only after the others.
const SUSPICION: Duration = Duration::from_secs(30);

/// The purpose of a connection. A request that waits at the broker blocks all later requests on its
/// connection, so requests that may wait long have their own connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    /// Requests that are answered at once.
    Requests,
    /// Fetches, which wait for records.
    Fetches,
    /// The requests of a share session, one at a time. The session ends with its connection.
    ShareSession,
    /// Joins of a group, which wait for its other members.
    Membership,
}

/// How soon a connection is available; the soonest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Readiness {
    /// It is open.
    Open,
    /// No attempt to connect was made yet.
    Untried,
    /// It was lost, a response is overdue, or the last attempt to connect failed. The broker may
    /// hang.
    Lost,
    /// An attempt to connect is running, or the pause after a failed one is not over.
    Delayed,
}

/// All connections of one client.
#[derive(Debug)]
pub(crate) struct Pool {
    options: ConnectionOptions,
    backoff: Backoff,
    places: Mutex<HashMap<(Address, Purpose), Arc<ConnectionSlot>>>,
}

/// The slot for one connection to one broker.
#[derive(Debug, Default)]
struct ConnectionSlot {
    /// Locked while connecting, so that other callers wait and share the new connection.
    state: tokio::sync::Mutex<SlotState>,
    /// When a response was last overdue.
    silent_at: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct SlotState {
    connection: Option<Connection>,
    /// The identity that the broker has confirmed for this connection. A connection to an address
    /// of the bootstrap list has none, and may lead to any broker.
    confirmed: Option<Expected>,
    /// Whether an attempt to connect has ever started.
    was_dialled: bool,
    /// Consecutive failed attempts to connect.
    failures: u32,
    not_before: Option<Instant>,
}

impl Pool {
    pub(crate) fn new(options: ConnectionOptions, backoff: Backoff) -> Self {
        Self {
            options,
            backoff,
            places: Mutex::default(),
        }
    }

    /// The connection to a broker. Connects if there is none, after the pause that follows a
    /// failure. `expected` is the identity that the broker should have.
    pub(crate) async fn get(
        &self,
        address: &Address,
        purpose: Purpose,
        expected: Option<Expected>,
    ) -> Result<Connection, ConnectError> {
        let place = self.place(address, purpose);
        let mut state = place.state.lock().await;
        if let Some(connection) = &state.connection
            && (expected.is_none() || expected == state.confirmed)
            && self.is_usable(connection, purpose).await
        {
            return Ok(connection.clone());
        }
        if let Some(not_before) = state.not_before {
            sleep_until(not_before).await;
        }
        let options = ConnectionOptions {
            expected,
            ..self.options.clone()
        };
        state.was_dialled = true;
        match Connection::open(address, &options).await {
            Ok(connection) => {
                *state = SlotState {
                    connection: Some(connection.clone()),
                    confirmed: options.expected,
                    was_dialled: true,
                    ..SlotState::default()
                };
                Ok(connection)
            }
            Err(error) => {
                state.connection = None;
                state.failures += 1;
                let pause = self.backoff.after(state.failures, fastrand::f64());
                state.not_before = Some(Instant::now() + pause);
                Err(error)
            }
        }
    }

    /// An expiring login is renewed only where a new connection would lose state.
    async fn is_usable(&self, connection: &Connection, purpose: Purpose) -> bool {
        match (connection.lost(), &self.options.security.login) {
            (Some(Lost::LoginEnds), Some(login)) if purpose == Purpose::ShareSession => {
                Box::pin(connection.renew_login(login)).await.is_ok()
            }
            (lost, _) => lost.is_none(),
        }
    }

    /// How soon a connection is available.
    pub(crate) fn readiness(&self, address: &Address, purpose: Purpose) -> Readiness {
        let place = self.place(address, purpose);
        let Ok(state) = place.state.try_lock() else {
            return Readiness::Delayed;
        };
        let open = state.connection.as_ref();
        let silent_at = *place.silent_at.lock();
        match state.not_before {
            None if silent_at.is_some_and(|at| at.elapsed() < SUSPICION) => Readiness::Lost,
            _ if open.is_some_and(|connection| connection.lost().is_none()) => Readiness::Open,
            Some(not_before) if Instant::now() < not_before => Readiness::Delayed,
            _ if state.was_dialled => Readiness::Lost,
            _ => Readiness::Untried,
        }
    }

    /// Notes that a response is overdue. A frozen broker closes no connection.
    pub(crate) fn note_silence(&self, address: &Address) {
        *self.place(address, Purpose::Requests).silent_at.lock() = Some(Instant::now());
    }

    fn place(&self, address: &Address, purpose: Purpose) -> Arc<ConnectionSlot> {
        let mut places = self.places.lock();
        Arc::clone(places.entry((address.clone(), purpose)).or_default())
    }
}
