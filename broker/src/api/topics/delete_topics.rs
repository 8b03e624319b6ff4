//! DeleteTopics: asks the controller, and returns a result for each topic.

use std::{collections::HashSet, time::Duration};

use odradek_metadata::decide::{
    Refusal,
    delete_topics::{DeletedTopic, TopicReference},
};
use odradek_protocol::{
    ErrorCode,
    messages::delete_topics::{
        DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
    },
};

use super::create_topics;
use crate::api::{
    context::RequestContext,
    error_code,
    throttle::{self, Excess},
    topic_log,
};

/// The first version that knows `TopicDeletionDisabled`.
const KNOWS_DELETION_DISABLED: i16 = 3;

/// The first version that knows `ThrottlingQuotaExceeded` (KIP-599).
const QUOTA_ERROR_FROM: i16 = 5;

/// Deletes topics, by name or by id.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let by_name = request.topic_names.into_iter();
    let by_name = by_name.map(|name| DeleteTopicState {
        name: Some(name),
        ..Default::default()
    });
    let states = request.topics.into_iter().chain(by_name).collect();
    let mut responses = delete(ctx, states, create_topics::wait(request.timeout_ms)).await;
    // A topic that is named more than once gets one entry, with an error about the duplicate.
    let mut seen = HashSet::new();
    responses.retain(|response| seen.insert((response.name.clone(), response.topic_id)));
    DeleteTopicsResponse {
        responses,
        ..Default::default()
    }
}

async fn delete(
    ctx: &RequestContext,
    states: Vec<DeleteTopicState>,
    timeout: Duration,
) -> Vec<DeletableTopicResult> {
    let references: Vec<_> = states.iter().map(|state| reference(ctx, state)).collect();
    let valid: Vec<_> = references.iter().flatten().cloned().collect();
    let asked = valid.len();
    let excess = Excess::RefuseFrom(QUOTA_ERROR_FROM);
    let delete = |topics| ctx.services.metadata.delete_topics(topics, timeout);
    let outcomes = match throttle::mutate(ctx, excess, valid, delete).await {
        Ok(outcomes) => {
            for DeletedTopic { name, id } in outcomes.iter().flatten() {
                topic_log::log(ctx, name, *id, "deleted");
            }
            outcomes
        }
        Err(error) => vec![Err(error_code::of_change(&error)); asked],
    };
    let mut outcomes = outcomes.into_iter();
    let outcome_of = |reference: Result<TopicReference, Refusal>| {
        reference.and_then(|_| outcomes.next().expect("one outcome for each asked"))
    };
    let outcomes = references.into_iter().map(outcome_of);
    states
        .into_iter()
        .zip(outcomes)
        .map(|(state, outcome)| result(state, outcome))
        .collect()
}

/// The name or id of the topic to delete. Fails if topic deletion is disabled, or if the entry has
/// both or neither.
fn reference(ctx: &RequestContext, state: &DeleteTopicState) -> Result<TopicReference, Refusal> {
    if !ctx.services.config.topics.delete {
        let code = if ctx.api_version < KNOWS_DELETION_DISABLED {
            ErrorCode::InvalidRequest
        } else {
            ErrorCode::TopicDeletionDisabled
        };
        return Err(Refusal::new(
            code,
            "Topic deletion is disabled (delete.topic.enable).",
        ));
    }
    match (&state.name, state.topic_id.is_nil()) {
        (Some(name), true) => Ok(TopicReference::Name(name.clone())),
        (None, false) => Ok(TopicReference::Id(state.topic_id)),
        (None, true) => {
            let message = "Neither topic name nor id were specified.";
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        }
        (Some(_), false) => {
            let message = "You may not specify both topic name and topic id.";
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        }
    }
}

fn result(state: DeleteTopicState, outcome: Result<DeletedTopic, Refusal>) -> DeletableTopicResult {
    match outcome {
        Ok(DeletedTopic { name, id }) => DeletableTopicResult {
            name: Some(name),
            topic_id: id,
            ..Default::default()
        },
        Err(refusal) => DeletableTopicResult {
            name: state.name,
            topic_id: state.topic_id,
            error_code: refusal.code,
            error_message: Some(refusal.message),
        },
    }
}
