//! ListPartitionReassignments: the partitions that are moving to other brokers (KIP-455).
//!
//! **Invariant:** the answer has every reassignment that was started before the request. Tools
//! remove the throttles when the list is empty.

use odradek_metadata::{PartitionImage, TopicImage};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::list_partition_reassignments::{
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        OngoingPartitionReassignment, OngoingTopicReassignment,
    },
};

use crate::api::context::RequestContext;

/// Lists the requested reassignments, or all of them. As in Kafka, partitions that do not move or
/// do not exist are omitted.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Err(refusal) = ctx.services.metadata.catch_up().await {
        return ListPartitionReassignmentsResponse {
            error_code: ErrorCode::RequestTimedOut,
            error_message: Some(refusal.message),
            ..Default::default()
        };
    }
    let image = ctx.services.metadata.image();
    let topics: Vec<_> = match request.topics {
        None => {
            let all = image.topics.iter();
            all.filter_map(|topic| moves(topic, 0..topic.partitions.len() as i32))
                .collect()
        }
        Some(topics) => topics
            .into_iter()
            .filter_map(|asked| moves(image.topic(&asked.name)?, asked.partition_indexes))
            .collect(),
    };
    ListPartitionReassignmentsResponse {
        topics,
        ..Default::default()
    }
}

/// The reassignments among these partitions; `None` if there are none.
fn moves(
    topic: &TopicImage,
    partitions: impl IntoIterator<Item = i32>,
) -> Option<OngoingTopicReassignment> {
    let moving = partitions
        .into_iter()
        .filter_map(|index| ongoing(index, topic.partition(index)?));
    let partitions: Vec<_> = moving.collect();
    (!partitions.is_empty()).then(|| OngoingTopicReassignment {
        name: topic.name.to_string(),
        partitions,
    })
}

fn ongoing(
    partition_index: i32,
    partition: &PartitionImage,
) -> Option<OngoingPartitionReassignment> {
    let moving = partition.moving.as_deref()?;
    let adding = moving.to.iter().filter(|id| !moving.from.contains(id));
    let removing = partition.replicas.iter();
    let removing = removing.filter(|id| !moving.to.contains(id)).copied();
    let removing: Vec<_> = removing.collect();
    // Tools read the target replicas, in order, as `replicas` without `removing_replicas`.
    let replicas = moving.to.iter().chain(&removing);
    Some(OngoingPartitionReassignment {
        partition_index,
        replicas: replicas.map(|id| id.0).collect(),
        adding_replicas: adding.map(|id| id.0).collect(),
        removing_replicas: BrokerId::list_to_wire(&removing),
    })
}
