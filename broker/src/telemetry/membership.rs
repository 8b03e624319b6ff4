//! `/v1/bootstrap` on the admin port: shows and sets the cluster of a node.
//!
//! ```text
//! GET   {"node_id": 0, "directory_id": "…", "is_broker_only": false, "is_controller_only": false,
//!        "cluster_id": "…", "voters": "…"}
//! POST  {"cluster_id": "…", "voters": "0@host:9093:directory-id,1@…"}
//! ```
//! A node that waits for its cluster has no cluster id yet. The same POST may be repeated at any
//! time, also after the node has started. A POST with other values is refused.

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::get,
};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use super::permission::Permission;
/// The ids of a node, and its cluster.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Membership {
    /// `node.id`.
    pub(crate) node_id: i32,
    /// The directory id. A new log directory gets a new one.
    pub(crate) directory_id: String,
    /// Whether this process cannot vote on the metadata (`process.roles=broker`).
    pub(crate) is_broker_only: bool,
    /// Whether it has `process.roles=controller`. Versions without that role lack the field.
    pub(crate) is_controller_only: bool,
    /// Its cluster, if known.
    #[serde(flatten)]
    pub(crate) cluster: Option<Cluster>,
}

/// The data that a new node needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cluster {
    /// The cluster's id.
    pub(crate) cluster_id: String,
    /// The first voters of the metadata quorum, in the format of the `kafka-storage.sh format`
    /// options. Empty for a node that started alone, or that is added to a quorum.
    pub(crate) voters: String,
}

/// A cluster for a waiting node.
#[derive(Debug)]
pub(crate) struct Told {
    pub(crate) cluster: Cluster,
    /// Gets the result, or the reason of a refusal.
    pub(crate) reply: oneshot::Sender<Result<(), String>>,
}

struct Node {
    permission: Permission,
    membership: Membership,
    /// The channel to a node that waits for its cluster.
    waiting: Option<mpsc::Sender<Told>>,
}

/// The route for a node that knows its cluster, or that waits to receive it through `waiting`.
pub(crate) fn routes(
    permission: Permission,
    membership: Membership,
    waiting: Option<mpsc::Sender<Told>>,
) -> Router {
    let node = Node {
        permission,
        membership,
        waiting,
    };
    Router::new()
        .route("/v1/bootstrap", get(show).post(tell))
        .with_state(Arc::new(node))
}

async fn show(State(node): State<Arc<Node>>) -> Json<Membership> {
    Json(node.membership.clone())
}

async fn tell(State(node): State<Arc<Node>>, headers: HeaderMap, body: String) -> Response {
    if let Err(answer) = node.permission.check(&headers) {
        return *answer;
    }
    let cluster: Cluster = match serde_json::from_str(&body) {
        Ok(cluster) => cluster,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    let Some(known) = &node.membership.cluster else {
        return hand_on(&node, cluster).await;
    };
    if *known == cluster {
        return "known already\n".into_response();
    }
    let reason = format!(
        "this node belongs to cluster {} already\n",
        known.cluster_id
    );
    (StatusCode::CONFLICT, reason).into_response()
}

/// Sends the cluster to the waiting node, and returns its answer.
async fn hand_on(node: &Node, cluster: Cluster) -> Response {
    let (reply, outcome) = oneshot::channel();
    let told = Told { cluster, reply };
    if let Some(waiting) = &node.waiting
        && waiting.send(told).await.is_ok()
        && let Ok(outcome) = outcome.await
    {
        return match outcome {
            Ok(()) => "done\n".into_response(),
            Err(reason) => (StatusCode::CONFLICT, format!("{reason}\n")).into_response(),
        };
    }
    let reason = "this node has just received its cluster id: try again\n";
    (StatusCode::SERVICE_UNAVAILABLE, reason).into_response()
}
