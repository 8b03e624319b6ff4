//! `/v1/brokers/{id}` on the admin port: shows and changes the state of a broker.
//!
//! ```text
//! GET   /v1/brokers/3            its duty, and the progress of a drain or a removal
//! GET   /v1/brokers/3/recovery   how much it still has to copy
//! POST  /v1/brokers/3/cordon     it gets no new replicas
//! POST  /v1/brokers/3/drain      and other brokers lead its partitions
//! POST  /v1/brokers/3/remove     and it leaves the cluster
//! POST  /v1/brokers/3/undrain    ends each of these
//! ```
//! A POST has no body. Its response is the same document as for GET, or the reason for a refusal.
//! Each request can be repeated, and sent to any broker.

use std::{fmt, pin::Pin, sync::Arc};

use axum::{
    Json, Router,
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::duty::BrokerRecovery;
use odradek_metadata::duty::DutyChange;

use super::permission::Permission;

/// Why a broker's state was not changed, in a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NotChanged {
    /// The change is not possible in the current state of the cluster.
    Refused(String),
    /// There was no controller, or the result is unknown. The client should retry.
    Unavailable(String),
}

/// A boxed future.
pub(crate) type Soon<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Changes a broker's state. The change continues if the client disconnects.
pub(crate) type ChangeDuty =
    Box<dyn Fn(i32, DutyChange) -> Soon<Result<(), NotChanged>> + Send + Sync>;

/// The functions that produce the responses.
pub(crate) struct Brokers {
    pub(crate) permission: Permission,
    /// `None` if there is no such broker; must not block.
    pub(crate) duty: Box<dyn Fn(i32) -> Option<BrokerDuty> + Send + Sync>,
    pub(crate) recovery: Box<dyn Fn(i32) -> Soon<Option<BrokerRecovery>> + Send + Sync>,
    pub(crate) change: ChangeDuty,
}

impl fmt::Debug for Brokers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Brokers").finish_non_exhaustive()
    }
}

/// The paths. See the module's documentation.
pub(crate) fn routes(brokers: Brokers) -> Router {
    Router::new()
        .route("/v1/brokers/{id}", get(duty))
        .route("/v1/brokers/{id}/recovery", get(recovery))
        .route("/v1/brokers/{id}/{change}", post(change))
        .with_state(Arc::new(brokers))
}

fn unknown(id: i32) -> Response {
    let reason = format!("there is no broker {id} in this cluster\n");
    (StatusCode::NOT_FOUND, reason).into_response()
}

async fn duty(State(brokers): State<Arc<Brokers>>, Path(id): Path<i32>) -> Response {
    match (brokers.duty)(id) {
        Some(duty) => Json(duty).into_response(),
        None => unknown(id),
    }
}

async fn recovery(State(brokers): State<Arc<Brokers>>, Path(id): Path<i32>) -> Response {
    match (brokers.recovery)(id).await {
        Some(recovery) => Json(recovery).into_response(),
        None => unknown(id),
    }
}

async fn change(
    State(brokers): State<Arc<Brokers>>,
    Path((id, change)): Path<(i32, String)>,
    headers: HeaderMap,
) -> Response {
    let Some(change) = DutyChange::named(&change) else {
        let reason = "the action must be cordon, drain, remove or undrain\n";
        return (StatusCode::NOT_FOUND, reason).into_response();
    };
    if let Err(answer) = brokers.permission.check(&headers) {
        return *answer;
    }
    if (brokers.duty)(id).is_none() {
        return unknown(id);
    }
    match (brokers.change)(id, change).await {
        Ok(()) => duty(State(brokers), Path(id)).await,
        Err(NotChanged::Refused(reason)) => {
            (StatusCode::CONFLICT, format!("{reason}\n")).into_response()
        }
        Err(NotChanged::Unavailable(reason)) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response()
        }
    }
}
