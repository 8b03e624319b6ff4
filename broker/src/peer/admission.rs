//! Lets a node with the controller role join the metadata quorum as an observer, and join again if
//! it was removed while it was away.
//!
//! An observer receives the metadata log, so its broker can serve. It gets a vote only from
//! `add-controller`, or from the removal of a voter. The node asks with an AddRaftVoter request
//! about itself. A voter of a static quorum sends the same request with a time limit for catching
//! up, and so asks for a vote.

use std::{future, sync::Arc, time::Duration};

use odradek_config::Config;
use odradek_connection::{Address, CallError};
use odradek_protocol::messages::{
    add_raft_voter::{AddRaftVoterRequest, Listener},
    describe_quorum::{DescribeQuorumRequest, METADATA_TOPIC, PartitionRequest, TopicRequest},
    peer_hello,
};
use odradek_quorum::QuorumView;
use tokio::time::sleep;

use super::{
    dial::{DialError, Dialler, PeerConnection},
    directory,
};
use crate::diagnostics::error_chain::ErrorChain;

/// The time limit for each answer of a controller.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// The pause before all controllers are asked again.
const PAUSE: Duration = Duration::from_millis(250);

/// A member that has heard no leader for this time may have been removed from the quorum.
const SILENCE_MAX: Duration = Duration::from_secs(1);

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
    #[error("{0}")]
    Refused(String),
}

/// Asks for the metadata log whenever this node hears no leader. That changes nothing for a member.
/// The other members reach this node at `own_address`. May be cancelled.
pub(crate) async fn follow(
    config: Arc<Config>,
    dialler: Dialler,
    view: QuorumView,
    own_address: String,
) {
    let Some(request) = request(&config, &dialler, &own_address, 0) else {
        return;
    };
    let mut last_refusal = String::new();
    loop {
        let is_new = view.status().members.is_empty();
        if !is_new {
            sleep(SILENCE_MAX).await;
        }
        if !view.is_in_touch(SILENCE_MAX) {
            let mut controllers = former_peers(&view, &own_address);
            controllers.extend(configured(&config));
            ask_each(&dialler, &controllers, &request, &mut last_refusal).await;
        }
        if is_new {
            sleep(PAUSE).await;
        }
    }
}

/// The other members in this node's log. A node at a new address may be a copy, which only its
/// configuration may lead to a cluster.
fn former_peers(view: &QuorumView, own_address: &str) -> Vec<Address> {
    let members = view.status().members.into_iter();
    let (own, others): (Vec<_>, Vec<_>) = members.partition(|it| it.key == view.me());
    if !own.iter().any(|it| it.address == own_address) {
        return Vec::new();
    }
    others
        .iter()
        .filter_map(directory::address_of_member)
        .collect()
}

/// Returns when this node has a vote, or is an observer because the leader's configuration does not
/// list it as a voter. May be cancelled.
///
/// Never returns with `admin.bootstrap`: the Kubernetes operator then decides about votes.
pub(super) async fn claim_vote(config: &Config, dialler: &Dialler, own_address: &str) {
    let request = request(config, dialler, own_address, CATCH_UP_TIME_MAX_MS);
    let Some(request) = request.filter(|_| !config.admin_bootstrap) else {
        return future::pending().await;
    };
    let controllers = configured(config);
    let mut last_refusal = String::new();
    while !ask_each(dialler, &controllers, &request, &mut last_refusal).await {
        sleep(PAUSE).await;
    }
}

/// The request about this node; `None` without a controller listener.
fn request(
    config: &Config,
    dialler: &Dialler,
    own_address: &str,
    timeout_ms: i32,
) -> Option<AddRaftVoterRequest> {
    let name = config.listeners.controller.as_ref()?.name.clone();
    let Address { host, port } = own_address.parse().ok()?;
    Some(AddRaftVoterRequest {
        cluster_id: Some(dialler.me.cluster_id.to_string()),
        timeout_ms,
        voter_id: dialler.me.node_id.0,
        voter_directory_id: dialler.me.directory_id,
        listeners: vec![Listener { name, host, port }],
        ..Default::default()
    })
}

fn configured(config: &Config) -> Vec<Address> {
    let controllers = odradek_config::quorum::controllers(&config.settings).into_iter();
    controllers
        .map(|it| Address::new(it.host, it.port))
        .collect()
}

/// Returns whether a leader has accepted the request.
async fn ask_each(
    dialler: &Dialler,
    controllers: &[Address],
    request: &AddRaftVoterRequest,
    last_refusal: &mut String,
) -> bool {
    for address in controllers {
        match ask(dialler, address, request).await {
            Ok(()) => return true,
            Err(NotAdmitted::Refused(reason)) if reason != *last_refusal => {
                tracing::info!("the metadata quorum does not admit this node yet: {reason}");
                *last_refusal = reason;
            }
            Err(error) => {
                tracing::debug!(%address, error = %ErrorChain(&error), "not an observer yet");
            }
        }
    }
    false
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
