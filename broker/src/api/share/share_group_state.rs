//! The five APIs with which brokers create, read, write, delete and summarize the stored state of
//! share partitions.

use std::sync::Arc;

use futures_util::{StreamExt, stream};

use crate::{
    api::context::RequestContext,
    coordinator::share_state::{operation::Key, wire::StateRequest},
};

/// The most partitions of one request that are worked on together, to bound its memory.
const CONCURRENT_MAX: usize = 512;

/// Answers each partition independently.
pub(in crate::api) async fn handle<R: StateRequest>(
    ctx: &RequestContext,
    mut request: R,
) -> R::Response {
    let (group, asked) = request.take();
    let group = Arc::<str>::from(group);
    let states = &ctx.services.share_states;
    let outcomes = stream::iter(asked).map(|(id, asked)| {
        let key = Key {
            group: Arc::clone(&group),
            id,
        };
        async move { (id, states.execute(&key, R::OPERATION, asked).await) }
    });
    R::respond(outcomes.buffered(CONCURRENT_MAX).collect().await)
}
