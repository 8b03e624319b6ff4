//! The real endpoints: connections to the other brokers.
//!
//! There is one connection for each [`Route`]. It is opened when it is needed, and again after it
//! breaks. All of them share one [`ResponseBudget`], and each fetch asks only for its share.

use std::{sync::Arc, time::Duration};

use odradek_connection::budget::ResponseBudget;
use odradek_metadata::MetadataImage;
use odradek_metadata::{log_start::LogStartChange, loss::PartitionReports};
use odradek_protocol::ErrorCode;
use odradek_protocol::messages::{
    alter_partition::{AlterPartitionRequest, AlterPartitionResponse},
    fetch::{FetchRequest, FetchResponse},
    peer_hello,
    relay_fetch::RelayFetchRequest,
};
use tokio::sync::watch;

use super::endpoints::{
    Asking, ControllerEndpoint, Endpoints, FetcherKind, LeaderEndpoint, RelayEndpoint, Route,
    Unreachable,
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    peer::{
        active_controller::ActiveController, brokers::BrokerConnections, dial::Dialler,
        known_quorum::KnownQuorum,
    },
};

/// The longest silence of a leader, in addition to the wait time of the request.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);

/// How long the controller may take for an answer.
const CONTROLLER_TIME_MAX: Duration = Duration::from_secs(15);

/// Connections to leaders. See the module's documentation.
#[derive(Debug)]
struct Leaders {
    connections: BrokerConnections<Route>,
    budget: Arc<ResponseBudget>,
    relay: Arc<dyn RelayEndpoint>,
}

impl Endpoints {
    /// Connects through `dialler` to the addresses that the metadata has for `listener`, and to the
    /// controller that `quorum` knows. The responses of all leaders share `budget`.
    pub(crate) fn over_connections(
        dialler: &Dialler,
        listener: String,
        images: watch::Receiver<Arc<MetadataImage>>,
        quorum: KnownQuorum,
        budget: Arc<ResponseBudget>,
        relay: Arc<dyn RelayEndpoint>,
    ) -> Self {
        let purpose = peer_hello::CONTROLLER;
        let [controller, controller_for_moves] = [quorum.clone(), quorum].map(|quorum| {
            ActiveController::new(dialler.clone(), quorum, purpose, CONTROLLER_TIME_MAX)
        });
        let purpose = peer_hello::REPLICATION;
        let dialler = Dialler {
            budget: Some(Arc::clone(&budget)),
            ..dialler.patient()
        };
        let connections =
            BrokerConnections::new(dialler, listener, images, purpose, ANSWER_TIME_MAX);
        Self {
            leaders: Arc::new(Leaders {
                connections,
                budget,
                relay,
            }),
            controller: Arc::new(controller),
            controller_for_moves: Arc::new(controller_for_moves),
        }
    }
}

impl LeaderEndpoint for Leaders {
    fn fetch(&self, route: Route, mut request: FetchRequest) -> Asking<'_, FetchResponse> {
        Box::pin(async move {
            let connection = self.connections.to(route.leader, route).await?;
            let is_relayed = route.kind == FetcherKind::Relay;
            // A download may need a copy. Elsewhere an eighth is left for the other fields.
            let bytes_max = if is_relayed {
                self.budget.loan_max() / 2
            } else {
                self.budget.share() / 8 * 7
            };
            let bytes_max = i32::try_from(bytes_max).unwrap_or(i32::MAX);
            request.max_bytes = request.max_bytes.min(bytes_max.max(1));
            let waits = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
            let limit = ANSWER_TIME_MAX + waits;
            let unreachable = |error| Unreachable(ErrorChain(&error).to_string());
            let rack = is_relayed.then(|| self.relay.rack_for_fetch(route.leader));
            if let Some(Ok(rack_id)) = rack {
                let request = RelayFetchRequest(FetchRequest { rack_id, ..request });
                let response = connection
                    .call_within(&request, limit)
                    .await
                    .map_err(unreachable)?;
                return Ok(self.relay.fill(route.leader, response).await);
            }
            let response = connection
                .call_within(&request, limit)
                .await
                .map_err(unreachable)?;
            if let Some(Err(reason)) = rack {
                self.relay.count_direct_response(reason, &response);
            }
            Ok(response)
        })
    }
}

impl ControllerEndpoint for ActiveController {
    fn raise_log_starts(&self, log_starts: Vec<LogStartChange>) -> Asking<'_, ()> {
        let request = PartitionReports {
            log_starts,
            ..Default::default()
        };
        Box::pin(async move {
            let answer = self.ask(&request).await;
            let answer = answer.map_err(|error| Unreachable(ErrorChain(&error).to_string()))?;
            match answer.error_code {
                ErrorCode::None => Ok(()),
                code => Err(Unreachable(code.to_string())),
            }
        })
    }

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
