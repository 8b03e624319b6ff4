//! AlterPartitionReassignments: partitions move to other brokers (KIP-455).

use odradek_metadata::decide::{Refusal, reassign_partitions::Reassignment};
use odradek_protocol::{
    BrokerId,
    messages::alter_partition_reassignments::{
        AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
        ReassignablePartitionResponse, ReassignableTopicResponse,
    },
};

use crate::api::{context::RequestContext, error_code, topic_log};

/// Starts or cancels the reassignments. The response has a result for each partition, in the order
/// of the request.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let may_change_factor = request.allow_replication_factor_change;
    let wanted = request.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|partition| Reassignment {
            topic: topic.name.clone(),
            partition: partition.partition_index,
            replicas: partition.replicas.as_deref().map(BrokerId::list_from_wire),
        })
    });
    let metadata = &ctx.services.metadata;
    let decided = metadata.reassign_partitions(wanted.collect(), may_change_factor);
    let mut outcomes = match decided.await {
        Ok(outcomes) => outcomes.into_iter(),
        Err(error) => {
            let refusal = error_code::of_change(&error);
            return AlterPartitionReassignmentsResponse {
                error_code: refusal.code,
                error_message: Some(refusal.message),
                ..Default::default()
            };
        }
    };
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut outcomes);
        let partitions = partitions.map(|(asked, outcome)| answer(asked.partition_index, outcome));
        let partitions: Vec<_> = partitions.collect();
        let moved = partitions.iter().filter(|it| it.error_message.is_none());
        let moved = moved.count();
        if 0 < moved {
            let what = format_args!("reassigned ({moved} partitions)");
            topic_log::log_by_name(ctx, &topic.name, what);
        }
        ReassignableTopicResponse {
            partitions,
            name: topic.name,
        }
    });
    AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: may_change_factor,
        responses: topics.collect(),
        ..Default::default()
    }
}

fn answer(partition_index: i32, outcome: Result<(), Refusal>) -> ReassignablePartitionResponse {
    match outcome {
        Ok(()) => ReassignablePartitionResponse {
            partition_index,
            ..Default::default()
        },
        Err(refusal) => ReassignablePartitionResponse {
            partition_index,
            error_code: refusal.code,
            error_message: Some(refusal.message),
        },
    }
}
