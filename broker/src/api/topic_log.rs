//! Logs one line for each topic that a request creates, changes or deletes: the topic, the change,
//! and the client.
//!
//! The line is written together with the response. It is missing if the client disconnects, and the
//! change takes longer than the connection waits for its pending responses.

use std::fmt;

use uuid::Uuid;

use super::context::RequestContext;

/// Writes the line. `what` describes the change, such as `deleted`.
pub(super) fn log(ctx: &RequestContext, topic: &str, id: Uuid, what: impl fmt::Display) {
    tracing::info!(
        topic,
        %id,
        principal = %ctx.connection.principal(),
        client_id = ctx.client_id,
        peer = %ctx.connection.peer,
        "topic {what}"
    );
}

/// Like [`log`], when only the topic's name is known.
pub(super) fn log_by_name(ctx: &RequestContext, topic: &str, what: impl fmt::Display) {
    let image = ctx.services.metadata.image();
    // Another request may have deleted it meanwhile.
    let id = image.topic(topic).map_or(Uuid::nil(), |topic| topic.id);
    log(ctx, topic, id, what);
}

/// Warns about each of these new keys and values that has no effect.
pub(super) fn warn_of_ignored<'a>(topic: &str, set: impl Iterator<Item = (&'a str, &'a str)>) {
    for warning in set.filter_map(|(key, value)| odradek_config::topic::warning(key, value)) {
        tracing::warn!(topic, "{warning}");
    }
}
