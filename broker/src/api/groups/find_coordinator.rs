//! FindCoordinator: which broker coordinates a group, a transactional id or a share partition.
//!
//! The first request creates the coordinator's internal topic, and waits until the topic exists.

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse},
    uuid_text,
};

use crate::{
    api::context::RequestContext,
    coordinator::{Coordinator as Groups, share_state::ShareStates, transaction::Transactions},
    diagnostics::error_chain::ErrorChain,
};

/// From this version on a request has several keys (KIP-699).
const SEVERAL_FROM: i16 = 4;

/// From this version on a key may name a share partition (KIP-932).
const SHARE_FROM: i16 = 6;

/// The key types.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

/// Means "no broker id" or "no port".
const NONE: i32 = -1;

/// How a client reaches a broker.
#[derive(Debug, Clone)]
struct Node {
    id: i32,
    host: String,
    port: i32,
}

/// Finds the broker that coordinates a group id or transactional id.
type BrokerOf = fn(&MetadataImage, &str) -> Option<BrokerId>;

/// The error code and message if there is no coordinator.
type Refusal = (ErrorCode, &'static str);

/// Answers each key independently.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let ready = ctx
        .unless_quorum_lacks(prepare(ctx, request.key_type))
        .await;
    let ready = ready.unwrap_or(Err((
        ErrorCode::CoordinatorNotAvailable,
        "The broker reaches no metadata quorum.",
    )));
    let find = |key: &str| {
        if request.key_type == SHARE && !names_share_partition(key) {
            return Err((
                ErrorCode::InvalidRequest,
                "The key is not GROUP:TOPIC_ID:PARTITION.",
            ));
        }
        find(ctx, key, ready?)
    };
    if ctx.api_version < SEVERAL_FROM {
        return one(&find(&request.key));
    }
    let keys = request.coordinator_keys.into_iter();
    FindCoordinatorResponse {
        coordinators: keys
            .map(|key| {
                let found = find(&key);
                coordinator(key, &found)
            })
            .collect(),
        ..Default::default()
    }
}

fn names_share_partition(key: &str) -> bool {
    let mut parts = key.rsplitn(3, ':');
    parts.next().is_some_and(|it| it.parse::<i32>().is_ok())
        && parts.next().and_then(uuid_text::decode).is_some()
        && parts.next().is_some_and(|group| !group.is_empty())
}

/// Makes sure that the internal topic for this key type exists. Returns the function that finds a
/// key's coordinator.
async fn prepare(ctx: &RequestContext, key_type: i8) -> Result<BrokerOf, Refusal> {
    let services = &ctx.services;
    let (ready, broker_of): (_, BrokerOf) = match key_type {
        GROUP => (
            services.coordinator.ensure_offsets_topic().await,
            Groups::broker_of,
        ),
        TRANSACTION => (
            services.transactions.ensure_topic().await,
            Transactions::broker_of,
        ),
        SHARE if SHARE_FROM <= ctx.api_version && services.metadata.image().has_share_groups() => (
            services.share_states.ensure_topic().await,
            ShareStates::broker_of,
        ),
        _ => return Err((ErrorCode::InvalidRequest, "The key type is not supported.")),
    };
    match ready {
        Ok(()) => Ok(broker_of),
        Err(error) => {
            tracing::warn!(error = %ErrorChain(&error), "cannot create the coordinator's topic");
            let message = "The coordinator's internal topic could not be created.";
            Err((ErrorCode::CoordinatorNotAvailable, message))
        }
    }
}

/// Finds the coordinator of the group id or transactional id `name`.
fn find(ctx: &RequestContext, name: &str, broker_of: BrokerOf) -> Result<Node, Refusal> {
    let image = ctx.services.metadata.image();
    let Some(node_id) = broker_of(&image, name) else {
        let message = "The partition of the coordinator has no leader.";
        return Err((ErrorCode::CoordinatorNotAvailable, message));
    };
    let broker = image.brokers.get(&node_id);
    let me = ctx.services.config.node_id;
    let endpoint = broker.and_then(|it| image.client_endpoint(it, me, &ctx.connection.listener));
    match endpoint {
        Some(endpoint) => Ok(Node {
            id: node_id.0,
            host: endpoint.host.to_string(),
            port: endpoint.port.into(),
        }),
        None => Err((
            ErrorCode::CoordinatorNotAvailable,
            "The coordinator does not have the listener of this request.",
        )),
    }
}

fn one(found: &Result<Node, Refusal>) -> FindCoordinatorResponse {
    let found = coordinator(String::new(), found);
    FindCoordinatorResponse {
        error_code: found.error_code,
        error_message: found.error_message,
        node_id: found.node_id,
        host: found.host,
        port: found.port,
        ..Default::default()
    }
}

fn coordinator(key: String, found: &Result<Node, Refusal>) -> Coordinator {
    match found {
        Ok(node) => Coordinator {
            key,
            node_id: node.id,
            host: node.host.clone(),
            port: node.port,
            ..Default::default()
        },
        Err((error_code, message)) => Coordinator {
            key,
            node_id: NONE,
            port: NONE,
            error_code: *error_code,
            error_message: Some((*message).to_owned()),
            ..Default::default()
        },
    }
}
