//! The real endpoints: connections to the other brokers.
//!
//! There are two connections to each leader, one for each [`Lane`]. They are opened when they are
//! needed, and again after they break.
//!
//! **Invariant:** if a fetch is cancelled, its connection is closed. Otherwise the next responses
//! would have to wait for the response of this fetch.

use std::{sync::Arc, time::Duration};

use odradek_connection::Connection;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId,
    messages::{
        alter_partition::{AlterPartitionRequest, AlterPartitionResponse},
        fetch::{FetchRequest, FetchResponse},
        peer_hello,
    },
};
use tokio::sync::watch;

use super::endpoints::{Asking, ControllerEndpoint, Endpoints, Lane, LeaderEndpoint, Unreachable};
use crate::{
    error_chain::ErrorChain,
    peer::{
        active_controller::ActiveController, brokers::BrokerConnections, dial::Dialler,
        known_quorum::KnownQuorum,
    },
};

/// The time limit for a response, in addition to the wait time of the request.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);

/// How long the controller may take for an answer.
const CONTROLLER_TIME_MAX: Duration = Duration::from_secs(15);

/// Connections to leaders. See the module's documentation.
#[derive(Debug)]
struct Leaders(BrokerConnections<Lane>);

impl Endpoints {
    /// Connects through `dialler` to the addresses that the metadata has for `listener`, and to the
    /// controller that `quorum` knows.
    pub(crate) fn over_connections(
        dialler: Dialler,
        listener: String,
        images: watch::Receiver<Arc<MetadataImage>>,
        quorum: KnownQuorum,
    ) -> Self {
        let purpose = peer_hello::CONTROLLER;
        let controller =
            ActiveController::new(dialler.clone(), quorum, purpose, CONTROLLER_TIME_MAX);
        let purpose = peer_hello::REPLICATION;
        let leaders = BrokerConnections::new(dialler, listener, images, purpose, ANSWER_TIME_MAX);
        Self {
            leaders: Arc::new(Leaders(leaders)),
            controller: Arc::new(controller),
        }
    }
}

/// A guard. It closes the connection if the fetch is cancelled or fails.
struct Unanswered(Option<Connection>);

impl Drop for Unanswered {
    fn drop(&mut self) {
        if let Some(connection) = &self.0 {
            connection.close();
        }
    }
}

impl LeaderEndpoint for Leaders {
    fn fetch(
        &self,
        leader: BrokerId,
        lane: Lane,
        request: FetchRequest,
    ) -> Asking<'_, FetchResponse> {
        Box::pin(async move {
            let connection = self.0.to(leader, lane).await?;
            let waits = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
            let mut unanswered = Unanswered(Some(connection.clone()));
            let answer = connection
                .call_within(&request, ANSWER_TIME_MAX + waits)
                .await;
            if answer.is_ok() {
                unanswered.0 = None;
            }
            answer.map_err(|error| Unreachable(ErrorChain(&error).to_string()))
        })
    }
}

impl ControllerEndpoint for ActiveController {
    fn alter_partitions(
        &self,
        request: AlterPartitionRequest,
    ) -> Asking<'_, AlterPartitionResponse> {
        Box::pin(async move {
            let answer = self.ask(&request).await;
            answer.map_err(|error| Unreachable(ErrorChain(&error).to_string()))
        })
    }
}
