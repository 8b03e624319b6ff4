//! Requests that only the active controller can carry out, from clients that asked another broker.
//!
//! Clients may ask any broker (KIP-590). The request travels as it came, in an Envelope, and its
//! answer comes back the same way. The client gets it once this broker has itself done what the
//! controller has committed: whoever creates a topic here finds it here.
//!
//! When the controller changes in the middle, the next one is asked if the request surely did not
//! arrive, or may be repeated. CreateTopics may: the ids that this broker draws tell the next
//! controller which topics are there already because of the same request. Requests that set values
//! may be repeated, too. A repetition of other requests could undo newer changes, or report a
//! success as an error. The client then gets a closed connection, and decides itself.

use std::{iter, net::IpAddr, time::Duration};

use bytes::Bytes;
use odradek_metadata::decide::create_topics;
use odradek_protocol::{
    ApiKey, ErrorCode,
    frame::{EncodedFrame, LENGTH_PREFIX_LEN},
    messages::envelope::EnvelopeRequest,
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    CloseConnection, EncodedResponse, Outcome, Request, context::RequestContext, start_here,
};
use crate::{error_chain::ErrorChain, random::Random};

/// How long a cluster may be without a controller before a client is turned away. An election takes
/// a fraction of a second.
const CONTROLLER_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long to wait for another controller before the same one is asked again.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// How long the answer waits for this broker to learn what the controller has committed. It takes
/// some milliseconds, and forever if the others cannot reach this broker.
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
    )
}

/// Whether another controller goes on if the active one is deposed in the middle.
pub(super) const fn may_outlast_controller(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::CreateTopics | ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter
    )
}

/// Whether a repetition of the request has the same effect and the same answer.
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

/// Has the active controller carry out the request in `frame`, and gives its answer.
pub(super) async fn forward(ctx: &RequestContext, key: ApiKey, frame: Bytes) -> Outcome {
    let client_host_address = match ctx.connection.peer.ip() {
        IpAddr::V4(ip) => Bytes::copy_from_slice(&ip.octets()),
        IpAddr::V6(ip) => Bytes::copy_from_slice(&ip.octets()),
    };
    let mut envelope = EnvelopeRequest {
        request_data: frame,
        request_principal: Some(ctx.connection.principal().name().to_owned().into()),
        client_host_address,
        topic_ids: Vec::new(),
    };
    let controller = &ctx.services.forwarding;
    let deadline = Instant::now() + CONTROLLER_WAIT_MAX;
    let reason = loop {
        // Never twice the same: the topic may have been created, and deleted by somebody else.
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

/// What came of asking once.
enum Asked {
    Done(Outcome),
    /// Nothing was done, or doing it again does no harm. With the reason.
    MayAskAgain(String),
    /// Something may have been done that cannot be done twice.
    Unknown(String),
}

/// This broker has become the active controller, or was it from the beginning.
async fn carry_out(ctx: &RequestContext, envelope: &EnvelopeRequest) -> Asked {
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
async fn ask(ctx: &RequestContext, key: ApiKey, envelope: &EnvelopeRequest) -> Asked {
    let controller = &ctx.services.forwarding;
    let answer = tokio::select! {
        biased; // The answer first.
        answer = controller.ask(envelope) => answer,
        // A controller on a dead machine neither answers nor closes the connection.
        () = controller.replaced(), if is_repeatable(key) => {
            return Asked::MayAskAgain("the controller was replaced".to_owned());
        }
    };
    let answer = match answer {
        Ok(answer) => answer,
        Err(error) => {
            let reason = ErrorChain(&error).to_string();
            return if is_repeatable(key) || error.is_harmless() {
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

/// An id that new topics can have.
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
