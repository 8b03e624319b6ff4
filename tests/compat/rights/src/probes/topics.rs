//! Requests about topics and their records.

use odradek_protocol::{
    messages::{
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreateTopicsRequest},
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_producers::{self, DescribeProducersRequest},
        describe_topic_partitions::{self, DescribeTopicPartitionsRequest},
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
        metadata::{MetadataRequest, MetadataRequestTopic},
        offset_for_leader_epoch::{
            OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
        },
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    },
    records::BatchBuilder,
};

use super::{CLUSTER, MISSING, TOPIC, TRANSACTION, probes, text};

probes! {
    "Produce", [TOPIC], [], up to 12: produce("topic", None, BatchBuilder::new());
    "Produce to a missing topic", [MISSING], [], up to 12:
        produce("missing", None, BatchBuilder::new());
    "Produce in a transaction", [TRANSACTION], [MISSING], up to 12:
        produce("missing", Some("transaction"), transactional());
    "Produce in an unnamed transaction", [TOPIC, TRANSACTION], [], up to 12:
        produce("topic", None, transactional());
    "Fetch", [TOPIC, CLUSTER], [], up to 12: fetch("topic", -1);
    "Fetch of a missing topic", [MISSING], [], up to 12: fetch("missing", -1);
    "Fetch as a follower", [TOPIC, CLUSTER], [], up to 12: fetch("topic", 9);
    "Metadata", [TOPIC], []: metadata(Some("topic"))
        => |it| it.topics.first().map(|topic| topic.topic_authorized_operations);
    "Metadata of a missing topic", [MISSING], []: metadata(Some("missing"));
    "Metadata of all topics", [TOPIC, CLUSTER], []: metadata(None) => |it| it.topics.len();
    "Metadata that would create a topic", [ILLEGAL, CLUSTER], []: MetadataRequest {
        allow_auto_topic_creation: true,
        ..metadata(Some(ILLEGAL.1))
    };
    "DescribeTopicPartitions of all topics", [TOPIC], []: DescribeTopicPartitionsRequest {
        response_partition_limit: 1,
        ..Default::default()
    } => |it| (it.topics.len(), it.next_cursor.map(|cursor| cursor.topic_name));
    "ListOffsets", [TOPIC], []: ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: text("topic"),
            partitions: vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }],
        }],
        ..Default::default()
    };
    "DescribeTopicPartitions", [TOPIC], []: DescribeTopicPartitionsRequest {
        topics: vec![describe_topic_partitions::TopicRequest { name: text("topic") }],
        ..Default::default()
    };
    "OffsetForLeaderEpoch", [TOPIC, CLUSTER], []: OffsetForLeaderEpochRequest {
        topics: vec![OffsetForLeaderTopic {
            topic: text("topic"),
            partitions: vec![OffsetForLeaderPartition::default()],
        }],
        ..Default::default()
    };
    "DescribeProducers", [TOPIC], []: DescribeProducersRequest {
        topics: vec![describe_producers::TopicRequest {
            name: text("topic"),
            partition_indexes: vec![0],
        }],
    };
    "CreateTopics", [MISSING, CLUSTER], []: CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: text("missing"),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        }],
        validate_only: true,
        ..Default::default()
    };
    "DeleteTopics", [MISSING, CLUSTER], []: DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: Some(text("missing")), ..Default::default() }],
        timeout_ms: 20_000,
        ..Default::default()
    };
    "CreatePartitions", [TOPIC], []: CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic {
            name: text("topic"),
            count: 2,
            assignments: None,
        }],
        timeout_ms: 20_000,
        validate_only: true,
    };
    "DeleteRecords", [TOPIC], []: DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: text("topic"),
            partitions: vec![DeleteRecordsPartition::default()],
        }],
        timeout_ms: 20_000,
    };
}

/// A topic that cannot be created, even with the right to.
const ILLEGAL: super::Resource = (TOPIC.0, "illegal?");

fn transactional() -> BatchBuilder {
    BatchBuilder::new().producer(77, 0, 0).transactional()
}

fn produce(topic: &str, transactional_id: Option<&str>, batch: BatchBuilder) -> ProduceRequest {
    let records = Some(batch.record(0, None, None).build().to_bytes());
    ProduceRequest {
        transactional_id: transactional_id.map(text),
        acks: -1,
        timeout_ms: 20_000,
        topic_data: vec![TopicProduceData {
            name: text(topic),
            partition_data: vec![PartitionProduceData { index: 0, records }],
            ..Default::default()
        }],
    }
}

fn fetch(topic: &str, replica_id: i32) -> FetchRequest {
    FetchRequest {
        replica_id,
        topics: vec![FetchTopic {
            topic: text(topic),
            partitions: vec![FetchPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn metadata(name: Option<&str>) -> MetadataRequest {
    let topic = |name| MetadataRequestTopic {
        name: Some(text(name)),
        ..Default::default()
    };
    MetadataRequest {
        topics: name.map(|name| vec![topic(name)]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    }
}
