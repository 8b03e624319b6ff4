//! The records of consumer groups and share groups in `__consumer_offsets`, with Kafka's names.

use bytes::Bytes;
use odradek_protocol::{
    membership_records::{
        CurrentAssignment, HeldPartitions, Kind, MemberMetadata, Record, StatePartitions,
    },
    messages::consumer_group_describe::TopicPartitions,
    primitives::DecodeError,
};

use super::json::{self, Object, base64};

/// A record as text. Only a corrupt key is an error.
pub(super) fn contents(
    offset: i64,
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<String, DecodeError> {
    let number = json::version(key);
    let Some((kind, group, tombstone)) = Record::decode(key, None)? else {
        return Ok(json::unknown(offset, number));
    };
    let named = Object::of("groupId", group);
    let named = match tombstone {
        Record::Member(id, _) | Record::Target(id, _) | Record::Current(id, _) => {
            named.with("memberId", id)
        }
        Record::Pattern(pattern, _) => named.with("regularExpression", pattern),
        Record::Group(_) | Record::TargetEpoch(_) | Record::StatePartitions(_) => named,
    };
    let value = Record::decode(key, value).map(|found| data(kind, found?.2));
    Ok(json::record(offset, number, &named, value))
}

fn data(kind: Kind, record: Record) -> Option<Object> {
    match record {
        Record::Group(group) => group.map(|it| {
            let has_hash = kind == Kind::Share || it.metadata_hash != 0;
            Object::of("epoch", it.epoch).with_if(has_hash, "metadataHash", it.metadata_hash)
        }),
        Record::Member(_, it) => Some(member(kind, it?)),
        Record::TargetEpoch(epoch) => epoch.map(|it| {
            let epoch = Object::of("assignmentEpoch", it.epoch);
            epoch.with_if(it.timestamp_ms != 0, "assignmentTimestamp", it.timestamp_ms)
        }),
        Record::Target(_, target) => target.map(|target| {
            Object::default().with_list("topicPartitions", &target.topic_partitions, |it| {
                Object::default()
                    .with_topic_id(it.topic_id)
                    .with("partitions", &it.partitions)
            })
        }),
        Record::Current(_, it) => Some(current(kind, &it?)),
        Record::StatePartitions(it) => Some(state_partitions(&it?)),
        Record::Pattern(_, resolved) => resolved.map(|it| {
            Object::of("topics", it.topics)
                .with("version", it.version)
                .with("timestamp", it.timestamp_ms)
        }),
    }
}

fn member(kind: Kind, it: MemberMetadata) -> Object {
    let is_consumer = kind == Kind::Consumer;
    let member = Object::default()
        .with_if(is_consumer, "instanceId", it.instance_id)
        .with("rackId", it.rack_id)
        .with("clientId", it.client_id)
        .with("clientHost", it.client_host)
        .with("subscribedTopicNames", it.topics)
        .with_if(is_consumer, "subscribedTopicRegex", it.pattern)
        .with_if(is_consumer, "rebalanceTimeoutMs", it.rebalance_timeout_ms)
        .with_if(is_consumer, "serverAssignor", it.assignor);
    let Some(classic) = it.classic else {
        return member;
    };
    let metadata = Object::of("sessionTimeoutMs", classic.session_timeout_ms);
    let metadata = metadata.with_list("supportedProtocols", &classic.protocols, |it| {
        Object::of("name", &it.name).with("metadata", base64(&it.metadata))
    });
    member.with_json("classicMemberMetadata", metadata)
}

fn current(kind: Kind, it: &CurrentAssignment) -> Object {
    let held = |it: &HeldPartitions| {
        Object::default()
            .with_topic_id(it.topic_id)
            .with("partitions", &it.partitions)
            .with_if(it.epochs.is_some(), "assignmentEpochs", &it.epochs)
    };
    let current = Object::of("memberEpoch", it.epoch)
        .with("previousMemberEpoch", it.previous_epoch)
        .with("state", it.state)
        .with_list("assignedPartitions", &it.assigned, held);
    match kind {
        Kind::Consumer => current.with_list("partitionsPendingRevocation", &it.revoking, held),
        Kind::Share => current,
    }
}

fn state_partitions(it: &StatePartitions) -> Object {
    let topic = |id, name: &str| Object::default().with_topic_id(id).with("topicName", name);
    let partitions = |it: &TopicPartitions| {
        topic(it.topic_id, &it.topic_name).with("partitions", &it.partitions)
    };
    Object::default()
        .with_list("initializingTopics", &it.initializing, partitions)
        .with_list("initializedTopics", &it.initialized, partitions)
        .with_list("deletingTopics", &it.deleting, |it| {
            topic(it.topic_id, &it.topic_name)
        })
}
