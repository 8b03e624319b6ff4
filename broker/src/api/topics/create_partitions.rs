//! CreatePartitions: asks the controller, and returns a result for each topic.

use std::collections::HashSet;

use odradek_metadata::decide::{Refusal, create_partitions::Growth};
use odradek_protocol::{
    BrokerId,
    messages::create_partitions::{
        CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
        CreatePartitionsTopicResult,
    },
};

use super::create_topics;
use crate::api::{
    context::RequestContext,
    error_code,
    throttle::{self, Excess},
    topic_log,
};

/// The first version that knows `ThrottlingQuotaExceeded` (KIP-599).
const QUOTA_ERROR_FROM: i16 = 3;

/// Adds partitions to topics, or only validates the request.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let asked: Vec<_> = request
        .topics
        .iter()
        .map(|topic| (topic.name.clone(), topic.count))
        .collect();
    let topics = request.topics.into_iter().map(growth).collect();
    let timeout = create_topics::wait(request.timeout_ms);
    let metadata = &ctx.services.metadata;
    let validate_only = request.validate_only;
    let excess = Excess::RefuseFrom(QUOTA_ERROR_FROM).unless(validate_only);
    let grow = |topics| metadata.create_partitions(topics, validate_only, timeout);
    let outcomes = match throttle::mutate(ctx, excess, topics, grow).await {
        Ok(outcomes) => outcomes,
        Err(error) => vec![Err(error_code::of_change(&error)); asked.len()],
    };
    let mut results: Vec<_> = asked
        .into_iter()
        .zip(outcomes)
        .map(|((name, count), outcome)| {
            if outcome.is_ok() && !request.validate_only {
                let what = format_args!("grown to {count} partitions");
                topic_log::log_by_name(ctx, &name, what);
            }
            result(name, outcome)
        })
        .collect();
    // A topic that is named more than once gets one entry, with an error about the duplicate.
    let mut seen = HashSet::new();
    results.retain(|result| seen.insert(result.name.clone()));
    CreatePartitionsResponse {
        results,
        ..Default::default()
    }
}

fn growth(topic: CreatePartitionsTopic) -> Growth {
    let assignments = topic.assignments.map(|partitions| {
        let partitions = partitions.iter();
        partitions
            .map(|partition| BrokerId::list_from_wire(&partition.broker_ids))
            .collect()
    });
    Growth {
        topic: topic.name,
        partitions: topic.count,
        assignments,
    }
}

fn result(name: String, outcome: Result<(), Refusal>) -> CreatePartitionsTopicResult {
    match outcome {
        Ok(()) => CreatePartitionsTopicResult {
            name,
            ..Default::default()
        },
        Err(refusal) => CreatePartitionsTopicResult {
            name,
            error_code: refusal.code,
            error_message: Some(refusal.message),
        },
    }
}
