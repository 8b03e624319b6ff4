//! Forwards client requests that only the active controller can execute.
//!
//! Clients may send them to any broker (KIP-590). The broker forwards the request unchanged in an
//! Envelope, and the response comes back the same way. The client gets the response after this
//! broker has applied the controller's change. So a client that creates a topic here also finds it
//! here.
//!
//! If the controller changes during a request, the broker retries with the next controller in two
//! cases: the request certainly did not arrive, or it is safe to repeat. CreateTopics is safe to
//! repeat: this broker chooses the topic ids, so the next controller recognises the topics that the
//! same request has already created. Requests that set values are safe too. Repeating other
//! requests could undo newer changes, or report a success as an error. The broker then closes the
//! connection, and the client decides whether to retry.

use std::{iter, net::IpAddr, time::Duration};

use bytes::Bytes;
use odradek_metadata::{decide::create_topics, forwarded::ForwardedRequest};
use odradek_protocol::{
    ApiKey, ErrorCode,
    frame::{EncodedFrame, LENGTH_PREFIX_LEN},
    messages::describe_acls::DescribeAclsRequest,
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    Answered, CloseConnection, EncodedResponse, Request, context::RequestContext, start_here,
};
use crate::{diagnostics::error_chain::ErrorChain, machine::random::Random};

/// How long a request waits for an active controller before it fails. An election takes a fraction
/// of a second.
const CONTROLLER_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long to wait for another controller before the same one is asked again.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// How long the response waits for this broker to apply the controller's change. That normally
/// takes a few milliseconds, but never ends if the other nodes cannot reach this broker.
const LEARNING_TIME_MAX: Duration = Duration::from_secs(5);

/// Whether only the active controller carries out requests of this API.
pub(super) const fn is_for_controller(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::CreateTopics
            | ApiKey::CreatePartitions
            | ApiKey::DeleteTopics
            | ApiKey::AlterConfigs
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::DescribeQuorum
            | ApiKey::ElectLeaders
            | ApiKey::AlterPartitionReassignments
            | ApiKey::AddRaftVoter
            | ApiKey::RemoveRaftVoter
            | ApiKey::UpdateFeatures
            | ApiKey::AlterUserScramCredentials
            | ApiKey::AlterClientQuotas
            | ApiKey::CreateAcls
            | ApiKey::DeleteAcls
            | ApiKey::UnregisterBroker
            | ApiKey::UnregisterController
    )
}

/// Whether the next controller continues the request if the active controller loses its leadership
/// meanwhile.
pub(super) const fn may_outlast_controller(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::CreateTopics | ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter
    )
}

/// Whether a retry of the request has the same effect and the same response.
const fn is_repeatable(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::CreateTopics
            | ApiKey::DescribeQuorum
            | ApiKey::AlterConfigs
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::AlterClientQuotas
            | ApiKey::CreateAcls
    )
}

/// Forwards the request in `frame` to the active controller, and returns its response.
pub(super) async fn forward(ctx: &RequestContext, key: ApiKey, frame: Bytes) -> Answered {
    let client_host_address = match ctx.connection.peer.ip() {
        IpAddr::V4(ip) => Bytes::copy_from_slice(&ip.octets()),
        IpAddr::V6(ip) => Bytes::copy_from_slice(&ip.octets()),
    };
    let mut envelope = ForwardedRequest {
        request_data: frame,
        request_principal: Some(ctx.connection.principal().name().to_owned().into()),
        client_host_address,
        topic_ids: Vec::new(),
        groups: ctx.connection.groups().to_vec(),
    };
    let controller = &ctx.services.forwarding;
    let deadline = Instant::now() + CONTROLLER_WAIT_MAX;
    let reason = loop {
        // Each attempt gets a new id: an earlier attempt may have created the topic, and another
        // client may have deleted it.
        envelope.topic_ids.push(topic_id(&ctx.services.random));
        let asked = if ctx.services.metadata.is_active_controller() {
            carry_out(ctx, &envelope).await
        } else {
            ask(ctx, key, &envelope).await
        };
        let reason = match asked {
            Asked::Done(outcome) => return outcome,
            Asked::MayAskAgain(reason) => reason,
            Asked::Unknown(reason) => break reason,
        };
        if deadline <= Instant::now() {
            break reason;
        }
        controller.wait_for_another(RETRY_AFTER).await;
    };
    Err(CloseConnection::NotForwarded { key, reason })
}

/// Whether the active controller is known to have an authorizer. It decides about a forwarded
/// request, because its ACLs are the newest. Without an authorizer it would allow everything.
pub(super) async fn controller_checks_acls(ctx: &RequestContext) -> bool {
    let controller = &ctx.services.forwarding;
    let deadline = Instant::now() + CONTROLLER_WAIT_MAX;
    while Instant::now() < deadline {
        if ctx.services.metadata.is_active_controller() {
            return ctx.services.authorizer.is_some();
        }
        // The filter is not valid, so the response has no ACLs.
        if let Ok(response) = controller.ask(&DescribeAclsRequest::default()).await {
            return response.error_code != ErrorCode::SecurityDisabled;
        }
        controller.wait_for_another(RETRY_AFTER).await;
    }
    false
}

/// The result of one attempt.
enum Asked {
    Done(Answered),
    /// A retry is safe: nothing was done, or repeating it does no harm. Holds the reason.
    MayAskAgain(String),
    /// The request may have been executed, and must not be repeated.
    Unknown(String),
}

/// Executes the request locally, because this broker is the active controller.
async fn carry_out(ctx: &RequestContext, envelope: &ForwardedRequest) -> Asked {
    let answer = Request::parse(&envelope.request_data).and_then(|mut request| {
        request.topic_ids.clone_from(&envelope.topic_ids);
        start_here(&ctx.services, &ctx.connection, &request)
    });
    match answer {
        Ok(answer) => match answer.await {
            Err(error @ CloseConnection::Deposed) => Asked::MayAskAgain(error.to_string()),
            outcome => Asked::Done(outcome),
        },
        Err(error) => Asked::Done(Err(error)),
    }
}

/// Asks the active controller, which is another broker.
async fn ask(ctx: &RequestContext, key: ApiKey, envelope: &ForwardedRequest) -> Asked {
    let may_repeat = is_repeatable(key);
    let controller = &ctx.services.forwarding;
    let answer = tokio::select! {
        biased; // The answer first.
        answer = controller.ask(envelope) => answer,
        // A controller on a dead machine neither answers nor closes the connection.
        () = controller.replaced(), if may_repeat => {
            return Asked::MayAskAgain("the controller was replaced".to_owned());
        }
    };
    let answer = match answer {
        Ok(answer) => answer,
        Err(error) => {
            let reason = ErrorChain(&error).to_string();
            return if may_repeat || error.is_harmless() {
                Asked::MayAskAgain(reason)
            } else {
                Asked::Unknown(reason)
            };
        }
    };
    match (answer.response_data, answer.error_code) {
        (Some(response), ErrorCode::None) => {
            if let Ok(wait_ms @ 1..) = u64::try_from(answer.client_throttle_time_ms) {
                ctx.connection.mute.extend(Duration::from_millis(wait_ms));
            }
            if key != ApiKey::DescribeQuorum {
                let index = answer.metadata_index.cast_unsigned();
                let metadata = &ctx.services.metadata;
                metadata.wait_until_acted(index, LEARNING_TIME_MAX).await;
            }
            Asked::Done(Ok(Some(framed(&response))))
        }
        (_, ErrorCode::NotController) => {
            Asked::MayAskAgain("there is another controller now".to_owned())
        }
        (_, code) => Asked::Unknown(format!("the controller refused it: {code}")),
    }
}

/// Returns a random id that is valid for a new topic.
fn topic_id(random: &Random) -> Uuid {
    let mut drawn = iter::repeat_with(|| random.uuid());
    let usable = drawn.find(|id| create_topics::is_usable(*id));
    usable.expect("the source never ends")
}

fn framed(response: &Bytes) -> EncodedResponse {
    let mut bytes = Vec::with_capacity(LENGTH_PREFIX_LEN + response.len());
    let len = u32::try_from(response.len()).expect("it came in a frame");
    bytes.extend(len.to_be_bytes());
    bytes.extend_from_slice(response);
    EncodedResponse {
        frame: EncodedFrame {
            bytes,
            ..EncodedFrame::default()
        },
        ranges: Vec::new(),
    }
}
