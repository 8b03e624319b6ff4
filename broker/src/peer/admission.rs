//! Lets a new node with the controller role join the metadata quorum as an observer.
//!
//! An observer receives the metadata log, so its broker can serve. It gets a vote only from
//! `add-controller`, or from the removal of a voter. The node asks with an AddRaftVoter request
//! about itself. A voter of a static quorum sends the same request with a time limit for catching
//! up, and so asks for a vote.
//!
//! **Invariant:** the request goes only to a cluster at the level `features::RECOVERY`. An earlier
//! controller would give the node a vote.

use std::{future, time::Duration};

use odradek_config::Config;
use odradek_connection::{Address, CallError};
use odradek_metadata::features::{METADATA_VERSION, RECOVERY};
use odradek_protocol::messages::{
    add_raft_voter::{AddRaftVoterRequest, Listener},
    api_versions::ApiVersionsRequest,
    describe_quorum::{DescribeQuorumRequest, METADATA_TOPIC, PartitionRequest, TopicRequest},
    peer_hello,
};
use tokio::time::sleep;

use super::{
    dial::{DialError, Dialler, PeerConnection},
    known_quorum::KnownQuorum,
};
use crate::diagnostics::error_chain::ErrorChain;

/// The time limit for each answer of a controller.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// The pause before all controllers are asked again.
const PAUSE: Duration = Duration::from_millis(250);

/// How long a voter of a static quorum may take to receive the metadata log.
const CATCH_UP_TIME_MAX_MS: i32 = 30_000;

/// Why this node is not an observer yet.
#[derive(Debug, thiserror::Error)]
enum NotAdmitted {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("ask a controller")]
    Call(#[from] CallError),
    #[error("the controller knows no leader of the metadata quorum")]
    NoLeader,
    #[error("the metadata.version of the cluster is too low for observers")]
    Level,
    #[error("{0}")]
    Refused(String),
}

/// Returns when this node receives the metadata log. The other members reach this node at
/// `own_address`. May be cancelled.
///
/// Never returns with `admin.bootstrap`: the Kubernetes operator then decides about admission.
pub(crate) async fn join_as_observer(
    config: &Config,
    dialler: &Dialler,
    quorum: &KnownQuorum,
    own_address: &str,
) {
    apply(config, dialler, own_address, 0).await;
    let me = quorum.me();
    // If the quorum has stopped, the next step of the start reports that.
    let _ = quorum
        .wait_for(|status| status.members.iter().any(|it| it.key == me))
        .await;
}

/// Returns when this node has a vote, or is an observer because the leader's configuration does not
/// list it as a voter. May be cancelled.
pub(super) async fn claim_vote(config: &Config, dialler: &Dialler, own_address: &str) {
    apply(config, dialler, own_address, CATCH_UP_TIME_MAX_MS).await;
}

/// Sends the request about this node until a leader accepts it.
async fn apply(config: &Config, dialler: &Dialler, own_address: &str, timeout_ms: i32) {
    let listener = config.listeners.controller.as_ref();
    let listener = listener.filter(|_| !config.admin_bootstrap);
    let (Some(listener), Ok(Address { host, port })) = (listener, own_address.parse()) else {
        return future::pending().await;
    };
    let name = listener.name.clone();
    let request = AddRaftVoterRequest {
        cluster_id: Some(dialler.me.cluster_id.to_string()),
        timeout_ms,
        voter_id: dialler.me.node_id.0,
        voter_directory_id: dialler.me.directory_id,
        listeners: vec![Listener { name, host, port }],
    };
    let controllers = odradek_config::quorum::controllers(&config.settings).into_iter();
    let controllers: Vec<_> = controllers
        .map(|it| Address::new(it.host, it.port))
        .collect();
    ask_until_admitted(dialler, &controllers, &request).await;
}

async fn ask_until_admitted(
    dialler: &Dialler,
    controllers: &[Address],
    request: &AddRaftVoterRequest,
) {
    let mut last_refusal = String::new();
    loop {
        for address in controllers {
            match ask(dialler, address, request).await {
                Ok(()) => return,
                Err(NotAdmitted::Refused(reason)) if reason != last_refusal => {
                    tracing::info!("the metadata quorum does not admit this node yet: {reason}");
                    last_refusal = reason;
                }
                Err(error) => {
                    tracing::debug!(%address, error = %ErrorChain(&error), "not an observer yet");
                }
            }
        }
        sleep(PAUSE).await;
    }
}

/// Asks the controller at `address` for the leader, and sends the request to that leader.
async fn ask(
    dialler: &Dialler,
    address: &Address,
    request: &AddRaftVoterRequest,
) -> Result<(), NotAdmitted> {
    let dial = async |address: &Address| {
        let purpose = peer_hello::CONTROLLER;
        dialler.dial(None, address, purpose, ANSWER_TIME_MAX).await
    };
    let leader = leader_known_to(&dial(address).await?).await?;
    let leader = dial(&leader).await?.connection;
    let versions = ApiVersionsRequest {
        client_software_name: "odradek".to_owned(),
        client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
        ..Default::default()
    };
    let mut levels = leader.call(&versions).await?.finalized_features.into_iter();
    if !levels.any(|it| it.name == METADATA_VERSION && RECOVERY <= it.max_version_level) {
        return Err(NotAdmitted::Level);
    }
    let answer = leader.call(request).await?;
    if answer.error_code.is_error() {
        let reason = answer.error_message.unwrap_or_default();
        return Err(NotAdmitted::Refused(reason));
    }
    Ok(())
}

async fn leader_known_to(controller: &PeerConnection) -> Result<Address, NotAdmitted> {
    let request = DescribeQuorumRequest {
        topics: vec![TopicRequest {
            topic_name: METADATA_TOPIC.to_owned(),
            partitions: vec![PartitionRequest { partition_index: 0 }],
        }],
    };
    let answer = controller.connection.call(&request).await?;
    let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
    let leader = partitions.next().map(|partition| partition.leader_id);
    let node = answer.nodes.iter().find(|it| Some(it.node_id) == leader);
    let listener = node.and_then(|node| node.listeners.first());
    let address = listener.map(|it| Address::new(it.host.clone(), it.port));
    address.ok_or(NotAdmitted::NoLeader)
}
