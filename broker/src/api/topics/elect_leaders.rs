//! ElectLeaders: an operator triggers a preferred or unclean leader election (KIP-183, KIP-460).

use std::sync::Arc;

use odradek_metadata::{MetadataImage, TopicImage, decide::elect_leaders::Election};
use odradek_protocol::{
    ErrorCode, TopicPartition,
    messages::elect_leaders::{
        ElectLeadersRequest, ElectLeadersResponse, PREFERRED, PartitionResult,
        ReplicaElectionResult, UNCLEAN,
    },
};

use crate::api::{context::RequestContext, error_code};

/// Elects leaders for the partitions in the request. Without a list, it does so for all partitions
/// that need the election.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    let election = match request.election_type {
        PREFERRED => Election::Preferred,
        UNCLEAN => Election::Unclean,
        _ => return refused(ErrorCode::InvalidRequest),
    };
    let metadata = &ctx.services.metadata;
    let names_partitions = request.topic_partitions.is_some();
    let asked: Vec<(String, Vec<i32>)> = match request.topic_partitions {
        Some(topics) => topics
            .into_iter()
            .map(|topic| (topic.topic, topic.partitions))
            .collect(),
        None => all_partitions(&metadata.image()),
    };
    let partitions = asked.iter().flat_map(|(topic, partitions)| {
        let partitions = partitions.iter();
        partitions.map(|index| TopicPartition::new(topic.as_str(), *index))
    });
    let elected = metadata.elect_leaders(partitions.collect(), election).await;
    let mut outcomes = match elected {
        Ok(outcomes) => outcomes.into_iter(),
        Err(error) => return refused(error_code::of_change(&error).code),
    };
    let results = asked.into_iter().map(|(topic, partitions)| {
        let results = partitions.into_iter().zip(&mut outcomes);
        let results = results.map(|(partition_id, outcome)| match outcome {
            Ok(()) => PartitionResult {
                partition_id,
                ..Default::default()
            },
            Err(refusal) => PartitionResult {
                partition_id,
                error_code: refusal.code,
                error_message: Some(refusal.message),
            },
        });
        // A request for all partitions gets no entry for partitions that needed no election.
        let is_said = |result: &PartitionResult| {
            names_partitions || result.error_code != ErrorCode::ElectionNotNeeded
        };
        ReplicaElectionResult {
            topic,
            partition_result: results.filter(is_said).collect(),
        }
    });
    ElectLeadersResponse {
        replica_election_results: results.collect(),
        ..Default::default()
    }
}

fn all_partitions(image: &MetadataImage) -> Vec<(String, Vec<i32>)> {
    let of_topic = |topic: &Arc<TopicImage>| {
        let indexes = (0..).zip(&topic.partitions).map(|(index, _)| index);
        (topic.name.to_string(), indexes.collect())
    };
    image.topics.iter().map(of_topic).collect()
}

fn refused(error_code: ErrorCode) -> ElectLeadersResponse {
    ElectLeadersResponse {
        error_code,
        ..Default::default()
    }
}
