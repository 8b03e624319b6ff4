//! Checks whether a broker is still alive after its connection broke.
//!
//! If the process is dead, the kernel refuses the connection at once, so nobody waits for the
//! session timeout. If the machine or the network is down, there is no answer, and the session
//! timeout decides.

use std::{future, io, time::Duration};

use odradek_connection::{Address, ConnectError};
use odradek_metadata::BrokerImage;
use odradek_protocol::ErrorCode;
use tokio::time::sleep;

use crate::peer::dial::{DialError, Dialler};

/// The pause between two attempts.
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// The result of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeResult {
    /// The broker answered. Only its connection was lost.
    Lives,
    /// The process is dead: nobody listens at its address, or another process does.
    Gone,
}

/// Retries the connection until there is a result. The caller sets the timeout. `purpose`
/// selects the security settings, and must fit the listener at `address`.
pub(super) async fn probe(
    dialler: &Dialler,
    address: &Address,
    purpose: i8,
    broker: &BrokerImage,
) -> ProbeResult {
    loop {
        let answer = dialler.dial(None, address, purpose, RETRY_AFTER);
        match answer.await {
            Ok(peer) if peer.incarnation_id == broker.incarnation_id => return ProbeResult::Lives,
            // A broker refuses every other process with its own node id.
            Err(DialError::Refused {
                code: ErrorCode::DuplicateBrokerRegistration,
                ..
            }) if broker.id == dialler.me.node_id => return ProbeResult::Lives,
            // A controller-only node may lack the right to ask.
            Err(DialError::Refused {
                code: ErrorCode::ClusterAuthorizationFailed,
                ..
            }) => return future::pending().await,
            Ok(_) | Err(DialError::Refused { .. }) => return ProbeResult::Gone,
            Err(DialError::Connect(error)) if is_refused(&error) => return ProbeResult::Gone,
            // A process that is ending accepts connections and then breaks them.
            Err(_) => sleep(RETRY_AFTER).await,
        }
    }
}

fn is_refused(error: &ConnectError) -> bool {
    let ConnectError::Dial { source, .. } = error else {
        return false;
    };
    source.kind() == io::ErrorKind::ConnectionRefused
}
