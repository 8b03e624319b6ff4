//! DescribeQuorum: the leader of the metadata log, and the progress of each node (KIP-595).
//!
//! The quorum knows the progress of the voters. Brokers that do not vote read the log from any
//! voter, so their progress comes from their heartbeats.

use bytes::Bytes;
use odradek_connection::Address;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::describe_quorum::{
        DescribeQuorumRequest, DescribeQuorumResponse, Listener, METADATA_TOPIC, Node,
        PartitionResponse, ReplicaState, TopicRequest, TopicResponse,
    },
};
use odradek_quorum::{Member, QuorumStatus, ReplicaKey};

use crate::{api::context::RequestContext, liveness::observer::Heard};

/// Describes the metadata log. If the request names any other partition, all its partitions get an
/// error.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    let services = &ctx.services;
    let controller = services.config.listeners.controller.as_ref();
    let quorum = services.metadata.quorum().status();
    let image = services.metadata.image();
    respond(
        &quorum,
        &followers(&quorum, &image, &services.observer.heard()),
        services.clock.now_ms(),
        controller.map_or("", |listener| &listener.name),
        request.topics,
    )
}

/// Brokers that follow the log without being members of the quorum.
fn followers(quorum: &QuorumStatus, image: &MetadataImage, heard: &[Heard]) -> Vec<Member> {
    let is_member = |id: BrokerId| quorum.members.iter().any(|it| it.key.node_id == id.0);
    let followers = heard.iter().filter(|heard| !is_member(heard.broker));
    let member = |heard: &Heard| {
        let broker = image.brokers.get(&heard.broker)?;
        let is_up_to_date = image.applied_index <= heard.acted_index;
        Some(Member {
            key: ReplicaKey {
                node_id: broker.id.0,
                directory_id: broker.directories.first().copied().unwrap_or_default(),
            },
            address: Bytes::new(),
            is_voter: false,
            // After the last metadata change, the log has only entries that no broker acts on.
            log_end: Some(if is_up_to_date {
                quorum.log_end
            } else {
                heard.acted_index + 1
            }),
            last_contact: Some(heard.ago),
        })
    };
    followers.filter_map(member).collect()
}

fn respond(
    quorum: &QuorumStatus,
    followers: &[Member],
    now_ms: i64,
    listener_name: &str,
    topics: Vec<TopicRequest>,
) -> DescribeQuorumResponse {
    if !is_metadata_log(&topics) {
        return DescribeQuorumResponse {
            topics: topics.into_iter().map(unknown).collect(),
            ..Default::default()
        };
    }
    let voters = quorum.members.iter().filter(|member| member.is_voter);
    let nodes = voters.map(|voter| Node {
        node_id: voter.key.node_id,
        listeners: listener(voter, listener_name).into_iter().collect(),
    });
    DescribeQuorumResponse {
        topics: vec![TopicResponse {
            topic_name: METADATA_TOPIC.to_owned(),
            partitions: vec![describe(quorum, followers, now_ms)],
        }],
        nodes: nodes.collect(),
        ..Default::default()
    }
}

/// The listener on which a voter accepts the other nodes. A single voter may have none. The address
/// comes from the quorum. The listener has the same name on all nodes.
fn listener(voter: &Member, name: &str) -> Option<Listener> {
    let address: Address = std::str::from_utf8(&voter.address).ok()?.parse().ok()?;
    Some(Listener {
        name: name.to_owned(),
        host: address.host,
        port: address.port,
    })
}

fn is_metadata_log(topics: &[TopicRequest]) -> bool {
    let [topic] = topics else {
        return false;
    };
    let [partition] = &*topic.partitions else {
        return false;
    };
    topic.topic_name == METADATA_TOPIC && partition.partition_index == 0
}

fn unknown(topic: TopicRequest) -> TopicResponse {
    let error_code = ErrorCode::UnknownTopicOrPartition;
    let partitions = topic.partitions.into_iter();
    TopicResponse {
        topic_name: topic.topic_name,
        partitions: partitions
            .map(|partition| PartitionResponse {
                partition_index: partition.partition_index,
                error_code,
                error_message: Some(error_code.text().to_owned()),
                ..Default::default()
            })
            .collect(),
    }
}

fn describe(quorum: &QuorumStatus, followers: &[Member], now_ms: i64) -> PartitionResponse {
    let known = quorum.members.iter().chain(followers);
    let (voters, observers): (Vec<_>, Vec<_>) = known.partition(|member| member.is_voter);
    let states = |members: Vec<&Member>| {
        let states = members.into_iter();
        states
            .map(|member| replica_state(member, quorum.log_end, now_ms))
            .collect()
    };
    PartitionResponse {
        leader_id: quorum.leader.map_or(-1, |leader| leader.node_id),
        leader_epoch: i32::try_from(quorum.epoch).unwrap_or(i32::MAX),
        // Another voter may be behind, and brokers rely on this value to catch up.
        high_watermark: quorum
            .active_epoch
            .map_or(-1, |_| offset(quorum.high_watermark)),
        current_voters: states(voters),
        observers: states(observers),
        ..Default::default()
    }
}

/// The leader's view of one member. -1 means unknown.
fn replica_state(member: &Member, leader_end: u64, now_ms: i64) -> ReplicaState {
    let heard_at = member.last_contact.map_or(-1, |since| {
        now_ms - i64::try_from(since.as_millis()).unwrap_or(now_ms)
    });
    let is_caught_up = member.log_end == Some(leader_end);
    ReplicaState {
        replica_id: member.key.node_id,
        replica_directory_id: member.key.directory_id,
        log_end_offset: member.log_end.map_or(-1, offset),
        last_fetch_timestamp: heard_at,
        last_caught_up_timestamp: if is_caught_up { heard_at } else { -1 },
    }
}

fn offset(index: u64) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX)
}
