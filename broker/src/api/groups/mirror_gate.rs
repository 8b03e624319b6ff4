//! Finds the topics that a request starts to read, and asks the gate of the mirrors.
//!
//! Members wait when they join, because librdkafka gives up on an OffsetFetch if its assignment
//! changes meanwhile. After `UNSTABLE_OFFSET_COMMIT` it then even resets its position, so the error
//! is always `COORDINATOR_LOAD_IN_PROGRESS`.

use odradek_coordinator::{
    consumer_group::{Heartbeat, JOIN},
    group::GroupError,
    pattern,
};
use odradek_protocol::{
    consumer_protocol::Subscription,
    messages::{join_group::JoinGroupRequest, offset_fetch::OffsetFetchRequestGroup},
};

use crate::{api::context::RequestContext, mirror::source};

pub(super) async fn join(
    ctx: &RequestContext,
    request: &JoinGroupRequest,
) -> Result<(), GroupError> {
    admit(ctx, &request.group_id, || {
        let protocol = request
            .protocols
            .first()
            .filter(|_| request.protocol_type == "consumer");
        let subscription = protocol.and_then(|it| Subscription::decode(&it.metadata).ok());
        subscription.map_or_default(|it| it.topics)
    })
    .await
}

pub(super) async fn heartbeat(
    ctx: &RequestContext,
    group: &str,
    request: &Heartbeat,
) -> Result<(), GroupError> {
    if request.epoch != JOIN {
        return Ok(());
    }
    admit(ctx, group, || {
        let mut topics = request.topics.clone().unwrap_or_default();
        if let Some(pattern) = request.pattern.as_ref().filter(|it| !it.is_empty()) {
            // The coordinator refuses an invalid pattern.
            let matching = pattern::select(pattern, ctx.services.metadata.image().topics.names());
            topics.extend(matching.iter().flatten().map(ToString::to_string));
        }
        topics
    })
    .await
}

/// For consumers that assign their partitions themselves. Tools ask for all topics, and never wait.
pub(super) async fn offset_fetch(
    ctx: &RequestContext,
    request: &OffsetFetchRequestGroup,
) -> Result<(), GroupError> {
    // The gate of the other cluster asks for a topic that is promoted here. Asking back would make
    // the two gates wait for each other.
    let is_mirror = ctx.client_id.as_deref() == Some(source::CLIENT_ID);
    let topics = || {
        let image = ctx.services.metadata.image();
        let is_copy = |name: &str| {
            image
                .topic(name)
                .is_some_and(|it| image.mirrors.state(it.id).is_mirrored())
        };
        let names = request.topics.iter().flatten().map(|it| it.name.clone());
        names.filter(|it| !is_mirror || is_copy(it)).collect()
    };
    admit(ctx, &request.group_id, topics).await
}

async fn admit(
    ctx: &RequestContext,
    group: &str,
    topics: impl FnOnce() -> Vec<String>,
) -> Result<(), GroupError> {
    if ctx.services.metadata.image().mirrors.is_empty() {
        return Ok(());
    }
    Box::pin(ctx.services.mirrors.groups.admit(group, &topics())).await
}
