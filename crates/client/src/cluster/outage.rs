//! Tells a person at once why a call is slow, and when the answers may be out of date.
//!
//! The messages are DEBUG events with the target [`TARGET`]. Without a subscriber for them, this
//! module starts no timer and sends no request.

use std::{
    pin::Pin,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use odradek_connection::{Address, Connection};
use odradek_protocol::messages::outages::OutagesRequest;
use tokio::time::timeout;
use tracing::Level;

use crate::error::Error;

const TARGET: &str = "odradek_client::outage";

/// A connection that takes longer gets a message.
const PATIENCE: Duration = Duration::from_secs(2);

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Outages {
    has_asked: AtomicBool,
}

/// Boxed, because a deeper type would exceed the compiler's recursion limit in users' crates.
type Opening<'a> = Pin<Box<dyn Future<Output = Result<Connection, Error>> + Send + 'a>>;

impl Outages {
    /// Waits for a connection, and reports its delay or its failure.
    pub(super) fn report<'a>(&'a self, address: &'a Address, opening: Opening<'a>) -> Opening<'a> {
        if tracing::enabled!(target: TARGET, Level::DEBUG) {
            Box::pin(self.watch(address, opening))
        } else {
            opening
        }
    }

    async fn watch(
        &self,
        address: &Address,
        mut opening: Opening<'_>,
    ) -> Result<Connection, Error> {
        let opened = if let Ok(opened) = timeout(PATIENCE, &mut opening).await {
            opened
        } else {
            tracing::debug!(target: TARGET, "{address} does not answer. Still waiting.");
            opening.await
        };
        match &opened {
            Ok(connection) => self.ask_once(connection).await,
            Err(Error::Connect(error)) if error.retriable() => {
                tracing::debug!(target: TARGET, "{error}. Trying again.");
            }
            Err(_) => {}
        }
        opened
    }

    async fn ask_once(&self, connection: &Connection) {
        if self.has_asked.swap(true, Ordering::Relaxed) {
            return;
        }
        let request = OutagesRequest {
            with_outages: true,
            ..Default::default()
        };
        let Ok(Ok(response)) = timeout(PATIENCE, connection.call(&request)).await else {
            return;
        };
        if response.lacks_quorum {
            tracing::debug!(
                target: TARGET,
                "the broker reaches no metadata quorum. Leaders, ISRs and brokers may be out of \
                 date. Topics, configs, ACLs and users cannot be changed."
            );
        }
        if response.lacks_coordinators {
            tracing::debug!(
                target: TARGET,
                "a partition of __consumer_offsets is offline, so lists of groups are incomplete."
            );
        }
    }
}

/// Says that a change whose outcome is unknown is no failure.
pub(crate) fn warn_of_doubt(what: &str) {
    tracing::debug!(
        target: TARGET,
        "the outcome of the request to {what} is unknown. It may have taken effect, or may do so \
         when the brokers are back. Check before you repeat it."
    );
}

/// Whether the broker reaches no metadata quorum. Kafka does not say so.
pub(super) async fn lacks_quorum(connection: &Connection) -> Result<bool, Error> {
    if connection.version_of::<OutagesRequest>().is_err() {
        return Ok(false);
    }
    let request = OutagesRequest {
        with_outages: true,
        ..Default::default()
    };
    Ok(connection.call(&request).await?.lacks_quorum)
}
