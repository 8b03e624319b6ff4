//! OffsetDelete: deletes individual committed offsets of a group (KIP-496).

use std::sync::Arc;

use odradek_protocol::{
    ErrorCode, TopicPartition,
    messages::offset_delete::{
        OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
        OffsetDeleteResponseTopic,
    },
};

use crate::api::{context::RequestContext, error_code};

/// Deletes committed offsets. After a group-level error the response has no partition results.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let positions = request.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        let name = Arc::<str>::from(topic.name.as_str());
        partitions.map(move |it| TopicPartition::new(Arc::clone(&name), it.partition_index))
    });
    let positions = positions.collect();
    let deleted = ctx
        .services
        .coordinator
        .delete_offsets(&request.group_id, positions)
        .await;
    let mut outcomes = match deleted {
        Ok(outcomes) => outcomes.into_iter(),
        Err(error) => {
            return OffsetDeleteResponse {
                error_code: error_code::of_group(&error),
                ..Default::default()
            };
        }
    };
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().zip(&mut outcomes);
        OffsetDeleteResponseTopic {
            name: topic.name,
            partitions: partitions
                .map(|(partition, outcome)| OffsetDeleteResponsePartition {
                    partition_index: partition.partition_index,
                    error_code: outcome.map_or_else(error_code::of_deletion, |()| ErrorCode::None),
                })
                .collect(),
        }
    });
    OffsetDeleteResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}
