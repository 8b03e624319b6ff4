//! AddRaftVoter and RemoveRaftVoter: change the voters of the metadata quorum (KIP-853).
//!
//! Only the active controller handles these requests. One voter changes at a time, and a refused
//! request changes nothing. To remove itself, the active controller first hands over its
//! leadership. The broker that received the request then retries with the next controller.
//!
//! A node that sends AddRaftVoter about itself becomes only an observer (`peer/admission.rs`),
//! unless it asks for a vote and `controller.quorum.voters` of this controller lists it.

use std::time::Duration;

use odradek_connection::Address;
use odradek_metadata::{Duty, decide::Refusal};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::{
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse, Listener},
        remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse},
    },
};
use odradek_quorum::{ChangeVotersError, Quorum, ReplicaKey};
use tokio::time::{Instant, sleep};

use crate::api::{CloseConnection, context::RequestContext, error_code};

/// The longest wait for a new voter to catch up. It is below the one minute that a forwarding
/// broker waits.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(45);

/// How long a request waits for the previous voter change to end. A new controller finishes a
/// change that its predecessor began.
const TURN_TIME_MAX: Duration = Duration::from_secs(5);

/// The pause between two checks whether the previous change has ended.
const TURN_PAUSE: Duration = Duration::from_millis(50);

/// Adds a voter once it has received the metadata log.
pub(in crate::api) async fn add(
    ctx: &RequestContext,
    request: AddRaftVoterRequest,
) -> Result<AddRaftVoterResponse, CloseConnection> {
    let (error_code, error_message) = outcome(try_to_add(ctx, request).await)?;
    Ok(AddRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    })
}

/// Removes a voter. Its broker stays in the cluster.
pub(in crate::api) async fn remove(
    ctx: &RequestContext,
    request: RemoveRaftVoterRequest,
) -> Result<RemoveRaftVoterResponse, CloseConnection> {
    let (error_code, error_message) = outcome(try_to_remove(ctx, &request).await)?;
    Ok(RemoveRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    })
}

/// The error code and message for the client. Fails if another controller has to handle the
/// request.
fn outcome(done: Result<(), Refusal>) -> Result<(ErrorCode, Option<String>), CloseConnection> {
    match done {
        Ok(()) => Ok((ErrorCode::None, None)),
        Err(refusal) if refusal.code == ErrorCode::NotController => Err(CloseConnection::Deposed),
        Err(refusal) => Ok((refusal.code, Some(refusal.message))),
    }
}

async fn try_to_add(ctx: &RequestContext, request: AddRaftVoterRequest) -> Result<(), Refusal> {
    check_cluster(ctx, request.cluster_id.as_deref())?;
    let voter = ReplicaKey {
        node_id: request.voter_id,
        directory_id: request.voter_directory_id,
    };
    if voter.node_id < 0 || voter.directory_id.is_nil() {
        return Err(invalid("a voter needs a node id and a directory id"));
    }
    let address = address(ctx, &request.listeners)?;
    // Use only part of the request's timeout, so that the response arrives before the client gives
    // up.
    let timeout = Duration::from_millis(request.timeout_ms.max(0).unsigned_abs().into()) * 4 / 5;
    let timeout = timeout.min(CATCH_UP_TIME_MAX);
    if ctx.connection.is_privileged(&ctx.services.config) {
        return match listed_address(ctx, voter.node_id).filter(|_| !timeout.is_zero()) {
            Some(listed) => seat(ctx, voter, &listed, timeout).await,
            None => add_observer(ctx, voter, &address).await,
        };
    }
    warn_if_even(ctx, 1);
    let quorum = own_voter(ctx)?;
    let add = || quorum.add_voter(voter, address.to_string().into(), timeout);
    in_turn(add)
        .await
        .map_err(|error| error_code::of_voters(&error))?;
    tracing::info!(%address, "voter {voter} was added to the metadata quorum");
    Ok(())
}

/// The address of a node that the static quorum lists, and that is not leaving the cluster.
fn listed_address(ctx: &RequestContext, node_id: i32) -> Option<String> {
    let stays = ctx.services.metadata.image().duty(BrokerId(node_id)) != Duty::Leaving;
    let mut listed = odradek_config::quorum::voters(&ctx.services.config.settings);
    listed.remove(&node_id).filter(|_| stays)
}

/// Gives a node of the static quorum its vote, once it has received the metadata log. The log goes
/// to the listed address, so a process elsewhere cannot take the vote.
async fn seat(
    ctx: &RequestContext,
    voter: ReplicaKey,
    address: &str,
    timeout: Duration,
) -> Result<(), Refusal> {
    let quorum = own_voter(ctx)?;
    let members = quorum.view().status().members;
    if members.iter().any(|it| it.is_voter && it.key == voter) {
        return Ok(());
    }
    check_no_namesake(ctx, voter)?;
    let seat = || quorum.seat_voter(voter, address.to_owned().into(), timeout);
    in_turn(seat)
        .await
        .map_err(|error| error_code::of_voters(&error))?;
    tracing::info!(%address, "voter {voter} has caught up, and has the vote of its node");
    Ok(())
}

/// Refuses a node while another one with its node id runs on another log directory.
fn check_no_namesake(ctx: &RequestContext, node: ReplicaKey) -> Result<(), Refusal> {
    let image = ctx.services.metadata.image();
    let known = image.brokers.get(&BrokerId(node.node_id));
    if known.is_some_and(|it| !it.fenced && !it.directories.contains(&node.directory_id)) {
        return Err(invalid("another broker with this node id is running"));
    }
    let known = image.controllers.get(&BrokerId(node.node_id));
    if known.is_some_and(|it| !it.fenced && it.directory_id != node.directory_id) {
        return Err(invalid("another controller with this node id is running"));
    }
    Ok(())
}

/// Sends the metadata log to a node from now on, and gives it no vote.
async fn add_observer(
    ctx: &RequestContext,
    observer: ReplicaKey,
    address: &Address,
) -> Result<(), Refusal> {
    check_no_namesake(ctx, observer)?;
    let quorum = own_voter(ctx)?;
    let status = quorum.view().status();
    let known = status.members.iter().find(|it| it.key == observer);
    // Only the quorum itself changes the address of a member, because the sender may be a copy.
    if known.is_some_and(|it| it.is_voter || it.log_end.is_some_and(|end| 0 < end))
        && status.active_epoch.is_some()
    {
        return Ok(());
    }
    let add = || quorum.add_observer(observer, address.to_string().into());
    in_turn(add)
        .await
        .map_err(|error| error_code::of_voters(&error))?;
    tracing::info!(%address, "{observer} is an observer of the metadata quorum");
    Ok(())
}

async fn try_to_remove(
    ctx: &RequestContext,
    request: &RemoveRaftVoterRequest,
) -> Result<(), Refusal> {
    check_cluster(ctx, request.cluster_id.as_deref())?;
    let voter = ReplicaKey {
        node_id: request.voter_id,
        directory_id: request.voter_directory_id,
    };
    warn_if_even(ctx, -1);
    let quorum = own_voter(ctx)?;
    let remove = || quorum.remove_voter(voter);
    in_turn(remove)
        .await
        .map_err(|error| error_code::of_voters(&error))?;
    tracing::info!("voter {voter} was removed from the metadata quorum");
    Ok(())
}

/// The voter of this broker, which leads the quorum.
fn own_voter(ctx: &RequestContext) -> Result<&Quorum, Refusal> {
    let voter = ctx.services.metadata.voter();
    voter.ok_or_else(|| Refusal::new(ErrorCode::NotController, "this broker is not a voter"))
}

/// Makes a voter change. Retries while another change is in progress.
async fn in_turn<F>(change: impl Fn() -> F) -> Result<(), ChangeVotersError>
where
    F: Future<Output = Result<(), ChangeVotersError>>,
{
    let deadline = Instant::now() + TURN_TIME_MAX;
    loop {
        match change().await {
            Err(ChangeVotersError::InProgress) if Instant::now() < deadline => {
                sleep(TURN_PAUSE).await;
            }
            outcome => return outcome,
        }
    }
}

fn check_cluster(ctx: &RequestContext, wanted: Option<&str>) -> Result<(), Refusal> {
    let cluster_id = &*ctx.services.identity.cluster_id;
    if wanted.is_none_or(|wanted| wanted == cluster_id) {
        return Ok(());
    }
    let message = format!("the id of this cluster is {cluster_id}");
    Err(Refusal::new(ErrorCode::InconsistentClusterId, message))
}

/// The address of the new voter. The controller listener has the same name on all controllers.
fn address(ctx: &RequestContext, listeners: &[Listener]) -> Result<Address, Refusal> {
    let services = &ctx.services;
    let Some(own) = &services.config.listeners.controller else {
        return Err(invalid(
            "the active controller has no listener that a new voter could reach: add a listener to \
             controller.listener.names and listeners, and restart the controller",
        ));
    };
    let mut named = listeners.iter();
    let named = named.find(|listener| listener.name.eq_ignore_ascii_case(&own.name));
    let listener = named.ok_or_else(|| {
        invalid(format!(
            "the new voter needs a listener with the name {}",
            own.name
        ))
    })?;
    Ok(Address::new(listener.host.clone(), listener.port))
}

/// Warns about an even number of voters, which survives no more failures than one voter fewer.
fn warn_if_even(ctx: &RequestContext, more: isize) {
    let members = ctx.services.metadata.quorum().status().members;
    let voters = members.iter().filter(|member| member.is_voter).count();
    let voters = voters.saturating_add_signed(more);
    if voters != 0 && voters.is_multiple_of(2) {
        tracing::warn!(
            "the metadata quorum is about to have {voters} voters: this even number tolerates no \
             more failures than a quorum of {}",
            voters - 1
        );
    }
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
